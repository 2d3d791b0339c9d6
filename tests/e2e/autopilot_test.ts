/** Runs nodes of the binary whose command lines differ only in ports and data directories. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { KeyValueClient, RaftClient } from "../../mod.ts";
import { sliceOf } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, type Json, runRaft } from "./kit/run_raft.ts";
import { assertStopped } from "./kit/test_node.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

const SERVICES = ["listen", "http", "etcd"] as const;

/** Three simulated machines on loopback, listed in a discovery file. */
class Machines {
  readonly bench = new Workbench();
  readonly running: OwnProcess[] = [];
  readonly #ports: readonly number[];

  constructor(ports: readonly number[]) {
    this.#ports = ports;
    writeFileSync(this.bench.path("nodes"), this.endpoints.join("\r\n"));
  }

  get endpoints(): string[] {
    return [0, 1, 2].map((at) => `localhost:${this.port(at, "listen")}`);
  }

  port(at: number, service: (typeof SERVICES)[number]): number {
    return this.#ports[3 * SERVICES.indexOf(service) + at]!;
  }

  start(at: number, flags: readonly string[]): OwnProcess {
    const ports = SERVICES.flatMap((name) => [`--${name}`, `127.0.0.1:${this.port(at, name)}`]);
    const words = ["--find", "./nodes", "--voters", "3", "--self-repair", "--data", `data-${at}`];
    const all = [...words, ...ports, ...flags];
    return this.running[at] = this.bench.start(`${at}`, all, plainVariables);
  }

  /** Runs a `raft` command, asserts that it succeeds, and returns its standard output. */
  async run(line: string): Promise<string> {
    const environment = { ...plainVariables, RAFT_ENDPOINTS: this.endpoints.join(",") };
    const answer = await runRaft(line.split(" "), { folder: this.bench.folder, environment });
    assertExit(answer, 0);
    return answer.stdout;
  }

  /** The HTTP status of a page, or null if the node is unreachable. */
  page(at: number, path: string): Promise<number | null> {
    return fetch(`http://127.0.0.1:${this.port(at, "http")}${path}`)
      .then((answer) => answer.text().then(() => answer.status), () => null);
  }

  async etcd(at: number, path: string, body: object): Promise<Json> {
    const url = `http://127.0.0.1:${this.port(at, "etcd")}/v3/${path}`;
    return await (await fetch(url, { method: "POST", body: JSON.stringify(body) })).json();
  }

  async waitForLog(at: number, pattern: RegExp): Promise<void> {
    const look = (): true | null => {
      const log = this.bench.log(`${at}`);
      assert.ok(pattern.test(log) || this.running[at]!.isRunning, log);
      return pattern.test(log) || null;
    };
    await eventually({ what: `${pattern} in the log`, look });
  }

  /** Corrupts a few bytes in the node's first log segment. */
  damage(at: number): void {
    const folder = this.bench.path(`data-${at}/log`);
    const path = `${folder}/${readdirSync(folder).sort((a, b) => a < b ? -1 : 1)[0]}`;
    writeFileSync(path, readFileSync(path).fill(0x5a, 600, 608));
  }
}

async function withMachines(test: (machines: Machines) => Promise<void>): Promise<void> {
  const machines = new Machines(await findFreePorts(3 * SERVICES.length));
  await test(machines).finally(() => machines.bench.dispose());
}

async function withCertificates(machines: Machines): Promise<void> {
  const { bench, endpoints } = machines;
  for (const line of ["ca", "host localhost", "issue 1", "client ann --role operator"]) {
    await machines.run(`tls ${line}`);
  }
  assert.equal((await machines.start(0, ["--tls-dir", "tls/node-1"]).ended).code, 8);
  assert.match(
    bench.log("0"),
    /is valid only for node 1, but this node's id is assigned[^]*raft tls host HOST/,
  );
  const flags = ["--tls-dir", "tls/host-localhost"];
  for (const at of [0, 1, 2]) machines.start(at, flags);
  const tls = { directory: bench.path("tls/ann") };
  using client = new RaftClient({ endpoints, tls, timeoutMs: WAIT_MAX_MS });
  const store = new KeyValueClient(client);
  // Once an access rule exists, a node has only the rights that its certificate proves.
  await machines.run("access allow ann write a --tls-dir tls/ann");
  for (let count = 0; count < 10; count += 1) await store.put("a", "kept");
  await machines.run("wait healthy --voters 3 --tls-dir tls/ann");
  machines.running[2]!.signal("SIGTERM");
  assertStopped(await machines.running[2]!.ended, bench.log("2"));
  machines.damage(2);
  machines.start(2, [...flags, "--leave-on-stop"]);
  await machines.waitForLog(2, /Repaired the data directory/);
  await machines.run("wait healthy --voters 3 --tls-dir tls/ann");
  assert.match(await machines.run("events --tls-dir tls/ann"), /node 3 has repaired its data/);
  machines.running[2]!.signal("SIGTERM");
  assertStopped(await machines.running[2]!.ended, bench.log("2"));
  rmSync(bench.path("data-2"), { recursive: true });
  machines.start(2, flags);
  await machines.run("wait healthy --voters 3 --tls-dir tls/ann");
  const { members } = await client.members();
  assert.deepEqual(members.map(({ id }) => id), [1, 2, 4]);
  assert.deepEqual(members.map(({ address }) => address), endpoints);
  assert.equal(await store.getText("a", { endpoint: endpoints[2]! }), "kept");
}

async function withReplacement(machines: Machines): Promise<void> {
  const { bench, endpoints } = machines;
  machines.start(0, []);
  await machines.waitForLog(0, /Waiting to join or create a cluster/);
  const pages = (at: number) =>
    Promise.all(["/livez", "/readyz", "/health"].map((path) => machines.page(at, path)));
  assert.deepEqual(await pages(0), [200, 200, 503]);
  for (const at of [1, 2]) machines.start(at, []);
  using client = new RaftClient({ endpoints, timeoutMs: WAIT_MAX_MS });
  const store = new KeyValueClient(client);
  for (let count = 0; count < 10; count += 1) await store.put("a", "before");
  await machines.run("wait healthy --voters 3");
  await machines.running[2]!.kill();
  rmSync(bench.path("data-2"), { recursive: true });
  machines.start(2, []);
  await machines.run("wait member 4 caught-up");
  await machines.etcd(2, "kv/put", { key: btoa("a"), value: btoa("by the heir") });
  assert.equal(await store.getText("a"), "by the heir");
  for (const at of [0, 2]) {
    const { members } = await machines.etcd(at, "cluster/member/list", { linearizable: true });
    assert.deepEqual(members.slice(2).map((one: Json) => [one.ID, one.isLearner, one.clientURLs]), [
      ["3", undefined, undefined],
      ["4", true, [`http://127.0.0.1:${machines.port(2, "etcd")}`]],
    ]);
  }
  assert.match(await machines.run("leave 3"), /node 4 replaces it as a voter/);
  await machines.run("wait healthy --voters 3");
  // Repair needs a leader. Without one, the process stays alive but is not ready.
  await Promise.all(machines.running.map((one) => one.kill()));
  machines.damage(0);
  machines.start(0, []);
  await machines.waitForLog(0, /Waiting to repair/);
  assert.deepEqual(await pages(0), [200, 503, 503]);
}

const SCENARIOS = [
  ["bootstraps, repairs, leaves and joins with a host certificate", withCertificates],
  ["serves probes before it joins, and etcd clients while a member is down", withReplacement],
] as const;

describe("raft start --find", () => {
  for (const [name, scenario] of sliceOf(SCENARIOS, { oneIn: 2 })) {
    it(name, { timeout: TEST_TIMEOUT_MS }, () => withMachines(scenario));
  }
});
