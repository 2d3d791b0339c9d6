/**
 * Tests unattended operation of five machines that all run the same command. They bootstrap a
 * cluster and are replaced one by one with empty machines. Then one data directory is corrupted,
 * and the leader is destroyed. A client writes throughout.
 *
 * Usage: bun scripts/cluster/fleet.ts [--replace-after 5s] [--logs]
 *
 * Needs Linux, root, unshare, nsenter and ip. Each machine is a network namespace on a bridge. The
 * run has its own namespaces, without outside access, and a private /etc/hosts that resolves one
 * name to all current machines.
 *
 * Exits with code 0 if the cluster is healthy after each step and has every acknowledged write.
 * Prints the machines' logs on failure or with --logs. Runs dist/raft; see
 * tests/e2e/kit/run_raft.ts to use another binary.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { KeyValueClient, RaftClient } from "../../mod.ts";
import { elapse, eventually, WAIT_MAX_MS } from "../../tests/e2e/kit/eventually.ts";
import { KeyWriter } from "../../tests/e2e/kit/key_writer.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { assertExit, raftCommand, runRaft } from "../../tests/e2e/kit/run_raft.ts";
import { readDuration, readOptions, refuse } from "../command_line.ts";

const NAME = "raft.fleet.test";
const MACHINES = 5;
const VOTERS = 3;

/** Reserved for documentation (RFC 5737), so it is not routed anywhere. */
const SUBNET = "192.0.2";

/** A private tmpfs is mounted here. `ip netns` also stores its names in it. */
const FOLDER = "/run";

/** This environment variable is set for the process inside the namespaces. */
const INSIDE = "FLEET_INSIDE";

const values = readOptions(import.meta.url, {
  "replace-after": { type: "string", default: "5s" },
  "logs": { type: "boolean", default: false },
});

const COMMAND = [
  ...["start", "--cluster", "fleet", "--find", NAME, "--voters", `${VOTERS}`, "--self-repair"],
  "--insecure",
  ...["--replace-after", `${readDuration(values, "replace-after")}ms`, "--log-format", "text"],
];

function run(line: string): void {
  const [program, ...args] = line.split(" ");
  execFileSync(program!, args, { stdio: "inherit" });
}

function log(line: string): void {
  console.log(`${(performance.now() / 1000).toFixed(1).padStart(6)}s  ${line}`);
}

/** A simulated machine with its own network namespace and folder. */
class Machine {
  readonly name: string;
  readonly host: string;
  readonly folder: string;
  #process: OwnProcess | null = null;

  constructor(number: number, host: string) {
    const name = this.name = `m${number}`;
    this.host = host;
    this.folder = join(FOLDER, name);
    mkdirSync(this.folder);
    run(`ip netns add ${name}`);
    run(`ip link add name ${name} type veth peer name eth0 netns ${name}`);
    run(`ip link set dev ${name} master fleet up`);
    for (const line of [`address add ${host}/24 dev eth0`, "link set eth0 up", "link set lo up"]) {
      run(`nsenter --net=/run/netns/${name} ip ${line}`);
    }
  }

  get address(): string {
    return `${this.host}:7238`;
  }

  get isRunning(): boolean {
    return this.#process?.isRunning ?? false;
  }

  start(): void {
    this.#process = new OwnProcess({
      command: ["nsenter", `--net=/run/netns/${this.name}`, ...raftCommand, ...COMMAND],
      logPath: `${this.folder}.log`,
      environment: { PATH: process.env["PATH"] },
      folder: this.folder,
    });
  }

  /** Kills the node and overwrites all its files with random bytes. */
  async corrupt(): Promise<void> {
    await this.#process?.kill();
    for (const name of readdirSync(this.folder, { recursive: true })) {
      const path = join(this.folder, String(name));
      if (statSync(path).isFile()) writeFileSync(path, randomBytes(statSync(path).size));
    }
  }

  /** Removes the network link first, so that peers do not see the connections close. */
  async destroy(): Promise<void> {
    run(`ip link delete dev ${this.name}`);
    await this.#process?.kill();
    run(`ip netns delete ${this.name}`);
    rmSync(this.folder, { recursive: true });
  }
}

/** The current machines and the host name that resolves to them. */
class Fleet {
  readonly machines = new Set<Machine>();
  #count = 0;

  constructor() {
    run(`mount -t tmpfs fleet ${FOLDER}`);
    this.#publish();
    run(`mount --bind ${FOLDER}/hosts /etc/hosts`);
    run("ip link set lo up");
    run("ip link add name fleet type bridge");
    run(`ip address add ${SUBNET}.1/24 dev fleet`);
    run("ip link set dev fleet up");
  }

  /** Starts an empty machine, by default at a new address. */
  add(host = `${SUBNET}.${11 + this.#count}`): Machine {
    const machine = new Machine(++this.#count, host);
    this.machines.add(machine);
    this.#publish();
    machine.start();
    return machine;
  }

  async remove(machine: Machine): Promise<void> {
    await machine.destroy();
    this.machines.delete(machine);
    this.#publish();
  }

  at(address: string): Machine {
    return [...this.machines].find((machine) => machine.address === address)!;
  }

  #publish(): void {
    const lines = [...this.machines].map(({ host }) => `${host} ${NAME}\n`);
    writeFileSync(`${FOLDER}/hosts`, `127.0.0.1 localhost\n${lines.join("")}`);
  }
}

/** Waits until the members match the current machines and the cluster is healthy. */
async function awaitHealth(fleet: Fleet, client: RaftClient, gone: number): Promise<void> {
  const look = async (): Promise<string | null> => {
    await elapse(250);
    for (const { name, isRunning } of fleet.machines) assert.ok(isRunning, `${name} has exited`);
    const { members, isJoint } = await client.members();
    const isComplete = !isJoint && members.length === fleet.machines.size &&
      members.every(({ id, reachable }) => reachable && id !== gone) &&
      members.filter(({ voter }) => voter).length === VOTERS;
    const names = members.map(({ id, voter }) => `${id}${voter ? "" : " (spare)"}`);
    return isComplete ? names.join(", ") : null;
  };
  const members = await eventually({ what: "exactly one member per machine", look });
  assertExit(await runRaft(["wait", "healthy", "--voters", `${VOTERS}`, "-e", NAME]), 0);
  log(`  healthy: ${members}`);
}

async function runScenario(fleet: Fleet): Promise<void> {
  log(`on each of ${MACHINES} machines: raft ${COMMAND.join(" ")}`);
  const first = Array.from({ length: MACHINES }, () => fleet.add());
  using client = new RaftClient({ endpoints: [`${NAME}:7238`], timeoutMs: WAIT_MAX_MS });
  await awaitHealth(fleet, client, 0);
  const { clusterId } = await client.status();
  const store = new KeyValueClient(client);
  const writer = new KeyWriter(store, { prefix: "load/", count: 2, pauseMs: 100 });
  for (const [at, old] of first.entries()) {
    const { members } = await client.members();
    const { id, voter } = members.find(({ address }) => address === old.address)!;
    await fleet.remove(old);
    // Every second replacement reuses the old address.
    const { name, host } = fleet.add(at % 2 === 0 ? undefined : old.host);
    log(`${old.name} (${voter ? "voter" : "spare"} ${id}) is replaced by ${name} at ${host}`);
    await awaitHealth(fleet, client, id);
  }
  const { members, leaderId } = await client.members();
  const voter = members.find(({ id, voter }) => voter && id !== leaderId)!;
  const corrupted = fleet.at(voter.address);
  await corrupted.corrupt();
  corrupted.start();
  log(`${corrupted.name} (voter ${voter.id}) has corrupt data in every file`);
  await awaitHealth(fleet, client, voter.id);
  const leader = await client.leader();
  log(`${fleet.at(leader.address).name} (leader ${leader.id}) is permanently destroyed`);
  await fleet.remove(fleet.at(leader.address));
  await awaitHealth(fleet, client, leader.id);
  await writer.stop();
  for (const { address: endpoint } of fleet.machines) {
    assert.equal((await client.status({ endpoint })).clusterId, clusterId);
    await writer.assertKept(store, endpoint);
  }
  const { acknowledged, refused, unknown } = writer;
  log(
    `each machine has all ${acknowledged.size} acknowledged writes; ${refused.size} were ` +
      `refused, and the outcome of ${unknown.size} is not known`,
  );
}

function printLogs(): void {
  const names = readdirSync(FOLDER).filter((name) => name.endsWith(".log"));
  for (const name of names.sort((a, b) => a.localeCompare(b, "en", { numeric: true }))) {
    console.log(`\n== ${name}\n${readFileSync(join(FOLDER, name), "utf8")}`);
  }
}

// Mount only as PID 1 of a new namespace. All other processes in it exit with PID 1.
if (process.pid !== 1 || process.env[INSIDE] === undefined) {
  if (process.platform !== "linux" || process.getuid?.() !== 0) refuse("requires root on Linux");
  const apart = ["--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"];
  const { status, error } = spawnSync("unshare", [...apart, ...process.argv], {
    stdio: "inherit",
    env: { ...process.env, [INSIDE]: "1" },
  });
  if (error !== undefined) refuse(`requires unshare from util-linux: ${error.message}`);
  process.exit(status ?? 1);
}
// PID 1 has no default signal handlers.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const fleet = new Fleet();
const failure = await runScenario(fleet).then(() => null, (error: Error) => error);
if (values.logs || failure !== null) printLogs();
if (failure !== null) console.error(failure);
process.exit(failure === null ? 0 : 1);
