/** A simulated cluster whose nodes and operator both use the CLI, on virtual time. */
import assert from "node:assert/strict";
import type { PeerCertificate } from "../../../src/base/runtime/runtime.ts";
import { z } from "zod";
import { readTlsFacts } from "../../../src/adapters/tls/tls_facts.ts";
import { FileError, NetworkError, type TlsOptions } from "../../../src/base/runtime/runtime.ts";
import { DEFAULT_SQL_LIMITS } from "../../../src/stores/sql/protocol/sql_limits.ts";
import { pipelineOf, type Reply, StandIn } from "../../stores/sql/simulation/stand_in.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import type { StateMachine } from "../../../src/core/state_machine/state_machine.ts";
import { helloOfClient } from "../../../src/wire/connection/dial.ts";
import { encodeHandshake } from "../../../src/wire/messages/hello_codec.ts";
import type { HealthVerdict } from "../../../src/wire/messages/health_verdict.ts";
import { loadLeave, loadSupervisor } from "../../../src/server/library/optional_parts.ts";
import type { SimulatedMachine } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import { sendCall } from "../../../src/client/proposer.ts";
import { encodeOperatorCall, type OperatorCall } from "../../../src/wire/messages/operator_call.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";
import { simulatedPageCheck } from "../../stores/sql/simulation/simulated_page_check.ts";
import { LineWorld, type RunningLine, textOf } from "../line_world.ts";
import { nodeAddress } from "../node_lines.ts";
import { SqlWithKeys } from "../../../src/server/sql/sql_with_keys.ts";

await Promise.all([loadSupervisor(), loadLeave()]);

export const JOIN = `--join ${nodeAddress(1)}`;
export const PEERS = `--peers ${[1, 2, 3].map((id) => `${id}=${nodeAddress(id)}`).join(",")}`;
export const FIND = `--find ${[1, 2, 3].map(nodeAddress).join(",")}`;

/** The number of the host on which `flood` runs. */
export const APPLICATION = 9;

const POLL_MS = 500;
const WAIT_MS_MAX = 120_000;

/** Counts commands by `step`. With a step of 0, it throws on every command. */
function counter(step: number): StateMachine {
  let total = 0;
  return {
    apply() {
      if (step === 0) throw new Error("A bug in the state machine");
      return Uint8Array.of(total += step);
    },
    query: () => Uint8Array.of(total),
    takeSnapshot: () => [Uint8Array.of(total)].values() as Iterator<Uint8Array, void>,
    async restoreSnapshot(chunks) {
      for await (const chunk of chunks) total = chunk[0] ?? total;
    },
    stateHash: () => ({ version: 1, value: total }),
  };
}

export const SQL = "--state-machine sql.ts";
export const TYPED = "--state-machine typed.ts";

/** A typed state machine. `store` does not return its value, so only a hash of writes covers it. */
// deno-lint-ignore explicit-module-boundary-types -- The type is inferred from the handlers.
export function typedMachine(produce: () => unknown = () => 1, fields: object = {}) {
  return defineStateMachine({ values: [] as unknown[], count: 0, ...fields })
    .command("store", ({ values }) => void values.push(produce()))
    .command("count", (state) => ++state.count)
    .effect("produce", z.null(), produce)
    .command("request", (_, { effects }) => effects.produce(null))
    .command("now", () => Date.now())
    .query("values", ({ values }) => values);
}

export class AdviceWorld extends LineWorld {
  /** The hosts whose certificates no node trusts. */
  readonly untrusted = new Set<string>();
  /** The hosts that `raft health` cannot reach. */
  readonly hiddenFromClients = new Set<string>();
  /** The step of `counter.ts` on each host. The default is 1. */
  readonly steps = new Map<number, number>();
  /** The typed state machine on each host. The default is `typedMachine()`. */
  readonly definitions = new Map<number, ReturnType<typeof typedMachine>>();
  canStartProcesses = true;
  killsNewProcesses = false;
  /** The outcome of the page check's self-test in `sql.ts`. Null omits the check. */
  pageSelfTest: StandIn["selfTest"] | null = null;
  readonly sqlExtensions = new Map<number, string[]>();
  /** The size limit of `sql.ts`. */
  sqlMaxBytes = Infinity;
  readonly #machines = new Map<number, SimulatedMachine>();
  readonly #authority = new FakeHost();
  readonly #flags = new Map<number, string>();

  constructor(seed = 1) {
    super(seed, { nodeCount: 0 });
    this.endpoints = [nodeAddress(1)];
  }

  /** Starts `count` voters, each with `flags`. Node 1 is the leader. */
  async form(count = 3, flags = ""): Promise<void> {
    for (let id = 1; id <= count; id += 1) {
      this.up(id, `--id ${id} ${id === 1 ? "--bootstrap" : JOIN} ${flags}`);
    }
    await this.ready(count);
  }

  /** Starts servers 1 and 2, and witness 3 with a capacity of 64 KiB. */
  async formWithWitness(serverFlags = "", storeSize = "64KiB"): Promise<void> {
    await this.form(2, serverFlags);
    this.up(3, `--id 3 --witness --witness-store ${storeSize} ${JOIN}`);
    await this.ready(3);
    await this.pass(3_000);
  }

  /** Starts `count` nodes with discovery. Each gets the number of its host as its id. */
  async formByDiscovery(count: number, flags: string): Promise<void> {
    this.endpoints = [1, 2, 3].map(nodeAddress);
    for (let id = 1; id <= count; id += 1) {
      this.up(id, `${FIND} --expect 3 ${flags}`);
      if (id >= 3) await this.exec(`wait member ${id} caught-up -t 20s`);
    }
    await this.exec("wait healthy -t 20s");
    await this.exec("transfer 1");
  }

  async ready(voters: number): Promise<void> {
    this.endpoints = Array.from({ length: voters }, (_, at) => nodeAddress(at + 1));
    await this.exec(`wait healthy --voters ${voters} -t 25s`);
    await this.exec("transfer 1");
  }

  host(number: number): SimulatedMachine {
    const machine = this.#machines.get(number) ?? this.world.addMachine(`node-${number}`);
    this.#machines.set(number, machine);
    return machine;
  }

  /** Starts or restarts the node on a host, by default with its previous flags. */
  up(number: number, flags = this.#flags.get(number)!): RunningLine {
    this.#flags.set(number, flags);
    const data = flags.includes("--data") ? "" : "--data data";
    const advertise = flags.includes("--find") ? `--advertise ${nodeAddress(number)}` : "";
    return this.startOn(
      number,
      `start --listen ${nodeAddress(number)} ${advertise} ${data} ${flags}`,
    );
  }

  /** Runs a `raft start` line on a host. */
  startOn(number: number, line: string): RunningLine {
    this.kill(number);
    const running = this.start(
      `${line} --log-level error`.split(/ +/),
      this.host(number),
    );
    const { host } = running;
    host.files.set("counter.ts", "");
    const step = this.steps.get(number) ?? 1;
    host.modules.set("counter.ts", () => Promise.resolve({ default: counter(step) }));
    host.files.set("store.ts", "");
    host.modules.set("store.ts", () => Promise.resolve({ default: new KeyValueStore() }));
    host.files.set("typed.ts", "");
    const definition = this.definitions.get(number) ?? typedMachine();
    host.modules.set("typed.ts", () => Promise.resolve({ default: definition }));
    host.files.set("sql.ts", "");
    const standIn = new StandIn(running.machine.runtime!);
    const start: typeof standIn.start = (...args) => {
      assert.ok(this.canStartProcesses, "Too many processes");
      const process = standIn.start(...args);
      if (this.killsNewProcesses) process.kill();
      return process;
    };
    const sql = new SqlWithKeys(start, { ...DEFAULT_SQL_LIMITS, maxBytes: this.sqlMaxBytes });
    if (this.pageSelfTest !== null) {
      sql.pageCheck = simulatedPageCheck();
      standIn.selfTest = this.pageSelfTest;
    }
    sql.extensionNames = this.sqlExtensions.get(number) ?? [];
    host.modules.set("sql.ts", () => Promise.resolve({ default: sql }));
    const { network } = running.machine.runtime!;
    const { connect, listen } = network;
    // The node checks its certificate, but the simulated connections are not encrypted.
    Object.assign(network, { examineTls: (tls: TlsOptions) => Promise.resolve(readTlsFacts(tls)) });
    network.listen = ({ tls: _, ...options }) => listen(options);
    network.connect = ({ tls: _, ...options }) =>
      this.untrusted.has(options.host)
        ? Promise.reject(new NetworkError("ETLSCERTIFICATE", "The certificate is not trusted"))
        : connect(options);
    return running;
  }

  /** Returns a client of the typed state machine on a new machine. */
  // deno-lint-ignore explicit-module-boundary-types -- The type is inferred from the handlers.
  typedClient() {
    const runtime = this.world.addMachine(`client-${this.world.machines.length}`).boot();
    const { endpoints } = this;
    return typedMachine().client(new RaftClient({ runtime, endpoints, timeoutMs: 20_000 }));
  }

  operate(call: OperatorCall): Promise<unknown> {
    return this.call(encodeOperatorCall({ requestId: `${this.world.machines.length}`, ...call }));
  }

  /** Sends a call from a new machine, and resolves with the reply. */
  async call(request: Uint8Array): Promise<unknown> {
    const name = `client-${this.world.machines.length}`;
    const { endpoints } = this;
    const client = new RaftClient({ runtime: this.world.addMachine(name).boot(), endpoints });
    const reply = await client[sendCall](request, { timeoutMs: 20_000 });
    return JSON.parse(new TextDecoder().decode(reply));
  }

  /** Runs one statement of the stand-in for SQLite from a new machine. */
  async sql(statement: string): Promise<Reply> {
    return await this.settle(this.call(pipelineOf([statement, "close"]))) as Reply;
  }

  /** Grows or shrinks the database of `sql.ts`. Resolves with the error code, or with "ok". */
  async resizeDatabase(bytes: number): Promise<string> {
    const reply = await this.sql(`INSERT 1 ${bytes / 4096 - 2}`);
    return reply.code ?? reply.results![0]!.error?.code ?? "ok";
  }

  kill(...numbers: number[]): void {
    for (const number of numbers) this.host(number).crash("kill");
  }

  /** Returns a machine for a second process on the disk of a host. */
  beside(number: number): SimulatedMachine {
    const machine = this.world.addMachine(`shell-${this.world.machines.length}`);
    return Object.assign(machine, { disk: this.host(number).disk });
  }

  async execOn(number: number, line: string): Promise<string> {
    return textOf(await this.outcome(this.start(line, this.beside(number))), 0);
  }

  async makeDirectory(number: number, path: string): Promise<void> {
    await this.settle(this.beside(number).boot().files.makeDirectory(path));
  }

  async rename(number: number, from: string, to: string): Promise<void> {
    await this.settle(this.beside(number).boot().files.rename(from, to));
  }

  /** Runs `raft tls` lines on the machine of the CA, and copies the files of node 1 to its host. */
  async issue(...lines: string[]): Promise<void> {
    const runtime = this.beside(1).boot();
    for (const line of lines) {
      const { exit, errors } = await runLine(line, { host: this.#authority, runtime });
      assert.equal(exit, 0, errors);
    }
    await this.installCertificate(1);
  }

  /** Copies the files that `issue` has created for a node to its host. */
  async installCertificate(id: number): Promise<void> {
    for (const name of ["ca.crt", "node.crt", "node.key"]) {
      await this.writeFile(id, name, await this.#authority.files.read(`tls/node-${id}/${name}`));
    }
  }

  async writeFile(number: number, name: string, content: Uint8Array): Promise<void> {
    const { files } = this.beside(number).boot();
    const file = await this.settle(files.open("new", "create"));
    file.write([content], 0);
    await this.settle(files.rename("new", name));
  }

  /** Makes every host present an operator's certificate from now on. */
  certifyClients(dates: Pick<PeerCertificate, "startsAtMs" | "expiresAtMs"> | null = null): void {
    const { network } = this.world;
    const operator = {
      commonName: "admin",
      organization: "raft",
      units: ["operator"],
      hosts: [],
      isForServers: false,
      expiresAtMs: Infinity,
    };
    network.onConnect = (from) => {
      const node = { ...operator, commonName: from, units: [], hosts: [from], isForServers: true };
      network.certificates.set(from, /^node-\d+$/.test(from) ? node : { ...operator, ...dates });
    };
  }

  /** Restarts the nodes with empty data directories. The old ones are kept as `unmounted`. */
  async wipe(...numbers: number[]): Promise<void> {
    this.kill(...numbers);
    for (const number of numbers) await this.rename(number, "data", "unmounted");
    await this.pass(5_000);
    for (const number of numbers) this.up(number);
  }

  /** Makes the writes below `folder` fail on a host. Null repairs the disk. */
  breakWrites(number: number, folder: string | null): void {
    this.host(number).disk.faults.onCall = ({ kind, path }) =>
      folder !== null && path.includes(folder) &&
        ["open", "write", "rename", "reserve"].includes(kind)
        ? new FileError("EROFS", path, "Read-only file system")
        : "ok";
  }

  cut(one: number, ...others: number[]): void {
    this.world.network.cut({ from: [`node-${one}`], to: others.map((other) => `node-${other}`) });
  }

  /** Starts an application that opens more connections to each node than a small limit allows. */
  async flood(...numbers: number[]): Promise<void> {
    const { network } = this.host(APPLICATION).boot();
    const hello = helloOfClient({ clusterId: "", clusterName: "" });
    for (const number of numbers) {
      for (let count = 0; count < 40; count += 1) {
        const options = { host: `node-${number}`, port: 7238, timeoutMs: 1_000 };
        const stream = await this.settle(network.connect(options));
        stream.start({ data: () => {}, closed: () => {} });
        stream.write(encodeHandshake({ type: "hello", hello }));
      }
    }
  }

  /** Writes `count` values of 40 KiB, and ignores whether they are accepted. */
  async fill(count = 1): Promise<void> {
    for (let at = 0; at < count; at += 1) {
      await this.run(`put large${at} ${"x".repeat(40 * 1024)} -t 5s`);
      await this.pass(3_000);
    }
  }

  /** Runs `raft health` until its verdict satisfies `holds`. */
  async healthUntil(
    holds: (verdict: HealthVerdict) => boolean,
    what: string,
  ): Promise<HealthVerdict> {
    for (const endMs = this.nowMs + WAIT_MS_MAX;; await this.pass(POLL_MS)) {
      const running = this.start("health -o json");
      this.world.network.cut({ from: [running.machine.name], to: [...this.hiddenFromClients] });
      const { output, errors } = await this.outcome(running);
      const verdict: HealthVerdict = JSON.parse(output || "null") ?? assert.fail(errors);
      if (holds(verdict)) return verdict;
      assert.ok(this.nowMs < endMs, `expected ${what}, but the verdict is ${output}`);
    }
  }
}
