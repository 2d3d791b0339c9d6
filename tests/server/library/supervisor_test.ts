/** Tests the operational options and functions of the library through its public API. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  defineStateMachine,
  type DiscoveryStartOptions,
  KeyValueClient,
  planRecovery,
  Raft,
  RaftClient,
  type RaftError,
  RaftMonitor,
  RaftPort,
  recoverDirectory,
  restoreBackup,
  type Runtime,
  verifyBackups,
} from "../../../mod.ts";
import { MemoryLog } from "../../../src/core/storage/log/memory_log.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import {
  loadHealth,
  loadLeave,
  loadSupervisor,
} from "../../../src/server/library/optional_parts.ts";
import type { SimulatedMachine } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { CounterMachine, decodeSum } from "../../core/state_machine/counter_machine.ts";
import { WaitingWorld } from "../../kit/waiting_world.ts";

await Promise.all([loadSupervisor(), loadLeave(), loadHealth()]);

const ONE = Uint8Array.of(1);
const SUM = new Uint8Array();
const DISCOVERY = { find: ["n1", "n2", "n3"], voters: 3, replaceAfterMs: 5_000 };

const FIXED = { find: DISCOVERY.find, expect: 3 };
const COUNTER = { stateMachine: () => new CounterMachine() };
const TYPED = defineStateMachine({ total: 0 })
  .command("add", (state) => state.total += 1)
  .query("total", (state) => state.total);

type Options = Partial<DiscoveryStartOptions>;

class AppWorld extends WaitingWorld {
  readonly #machines = new Map<number, SimulatedMachine>();

  machine(number: number): SimulatedMachine {
    const machine = this.#machines.get(number) ?? this.world.addMachine(`n${number}`);
    this.#machines.set(number, machine);
    return machine;
  }

  runtime(number: number): Runtime {
    return this.machine(number).runtime ?? this.machine(number).boot();
  }

  start(number: number, options: Options = {}): Promise<Raft> {
    return Raft.start({
      runtime: this.runtime(number),
      dataPath: "data",
      listen: `n${number}:7238`,
      advertise: `n${number}:7238`,
      discovery: DISCOVERY,
      segmentBytes: 64 * 1024,
      logger: silentLogger,
      ...options,
    });
  }

  async three(optionsOf: (number: number) => Options = () => ({})): Promise<[Raft, Raft, Raft]> {
    const rafts = await this.settle(Promise.all([1, 2, 3].map((n) => this.start(n, optionsOf(n)))));
    await this.settle(Promise.all(rafts.map((raft) => raft.caughtUp())));
    return rafts as [Raft, Raft, Raft];
  }

  /** Runs `work`, which also waits for real events such as a dynamic import. */
  async slowly<Result>(work: Promise<Result>): Promise<Result> {
    let isDone = false;
    work.finally(() => isDone = true).catch(() => {});
    while (!isDone) {
      await new Promise((resolve) => setTimeout(resolve));
      await this.pass(50);
    }
    return await work;
  }

  async failure(promise: Promise<unknown>): Promise<RaftError> {
    return await this.settle(promise.then(() => assert.fail("it succeeded"), (error) => error));
  }
}

async function probe(monitor: RaftMonitor, ...paths: string[]): Promise<number[]> {
  const get = (path: string) => monitor.handle(new Request(`http://app${path}`));
  return (await Promise.all(paths.map(get))).map(({ status }) => status);
}

/** Records what an application sees through the references that it took before a restart. */
function observe(raft: Raft) {
  const seen = {
    raft,
    client: raft.client,
    restarts: [] as number[],
    applied: 0,
    hasStopped: false,
  };
  raft.addEventListener("restart", ({ nodeId }) => seen.restarts.push(nodeId));
  raft.addEventListener("applied", ({ index }) => seen.applied = index);
  void raft.stopped.then(() => seen.hasStopped = true);
  return seen;
}

async function assertStillWorks(world: AppWorld, seen: ReturnType<typeof observe>, sum: number) {
  const { raft, client } = seen;
  const { index } = await world.settle(client.propose(ONE));
  await world.settle(raft.caughtUp());
  await world.until(() => seen.applied >= index);
  const { result } = await world.settle(raft.query(SUM, { consistency: "stale" }));
  assert.deepEqual([decodeSum(result), raft.client === client, seen.hasStopped], [
    sum,
    true,
    false,
  ]);
}

describe("Raft.start with discovery", () => {
  it("serves probes while it waits, and rejects if the signal aborts", async () => {
    const world = new AppWorld("waiting");
    const monitor = await RaftMonitor.open({ runtime: world.runtime(1), basePath: "/raft/" });
    const stopping = new AbortController();
    const reasons: (string | null)[] = [];
    const onWait = (reason: string | null): void => void reasons.push(reason);
    const failed = world.start(1, { monitor, onWait, signal: stopping.signal }).catch((e) => e);
    await world.until(() => reasons.some((reason) => reason?.includes("discovery.find")));
    const paths = ["/raft/livez", "/raft/readyz", "/raft/health", "/raft", "/livez"];
    assert.deepEqual(await probe(monitor, ...paths), [200, 200, 503, 308, 404]);
    assert.equal((await world.failure(world.start(2, { monitor }))).code, "invalid_request");
    stopping.abort();
    assert.equal((await world.settle(failed)).code, "aborted");
    assert.deepEqual(await probe(monitor, "/raft/livez"), [503]);
    assert.equal(await world.settle(world.runtime(1).files.size("data/identity")), null);
  });

  it("logs a failure of onWait, and still starts", async () => {
    const world = new AppWorld("onWait");
    const errors: string[] = [];
    const logger = { ...silentLogger, error: (message: string) => void errors.push(message) };
    const throws = (): never => assert.fail("a fault in the application");
    const callbacks = [throws, () => Promise.resolve().then(throws), undefined];
    await world.three((n) => ({ logger, onWait: callbacks[n - 1] }));
    assert.ok(errors.length > 0);
  });

  it("keeps its client, listeners and monitor if the cluster replaces the node", async () => {
    const world = new AppWorld("replaced");
    const monitor = await RaftMonitor.open({ runtime: world.runtime(3) });
    const [first, , third] = await world.three((n) => ({ ...COUNTER, ...n === 3 && { monitor } }));
    const spare = await world.settle(world.start(4, COUNTER));
    const watched = observe(third);
    await world.settle(watched.client.propose(ONE));
    world.world.network.cut({ from: ["n3"], to: ["n1", "n2", "n4"] });
    await world.untilStable(() => !first.status().members.some(({ id }) => id === 3));
    world.world.network.mendAll();
    await world.until(() => watched.restarts.length > 0);
    assert.deepEqual([watched.restarts, third.nodeId, spare.nodeId], [[5], 5, 4]);
    await assertStillWorks(world, watched, 2);
    assert.deepEqual(await probe(monitor, "/livez", "/health"), [200, 200]);
  });

  it("continues a live query after its node restarts with an empty state", async () => {
    const world = new AppWorld("live");
    const [first, , third] = await world.three(() => ({ stateMachine: TYPED }));
    await world.settle(world.start(4, { stateMachine: TYPED }));
    await world.settle(TYPED.client(first).add());
    await world.settle(third.caughtUp());
    const live = TYPED.client(third).total.subscribe({ consistency: "stale" });
    assert.equal((await world.settle(live.next())).value, 1);
    const [next, { restarts }] = [live.next(), observe(third)];
    world.world.network.cut({ from: ["n3"], to: ["n1", "n2", "n4"] });
    await world.untilStable(() => !first.status().members.some(({ id }) => id === 3));
    world.world.network.mendAll();
    await world.until(() => restarts.length > 0);
    await world.settle(third.caughtUp());
    await world.settle(TYPED.client(first).add());
    assert.equal((await world.settle(next)).value, 2);
    await world.settle(third.stop());
    assert.equal((await world.failure(live.next())).code, "shutdown");
  });

  it("ends a live query if a cluster with a new id takes over the addresses", async () => {
    const world = new AppWorld("new id");
    const old = await world.three(() => ({ stateMachine: TYPED }));
    const client = new RaftClient({ runtime: world.runtime(9), endpoints: ["n1:7238"] });
    const live = TYPED.client(client).total.subscribe();
    await world.settle(live.next());
    await world.settle(Promise.all(old.map((raft) => raft.stop())));
    await world.three(() => ({ stateMachine: TYPED, dataPath: "new" }));
    assert.equal((await world.failure(live.next())).code, "denied");
  });

  it("keeps its client, listeners and monitor across a self-repair", async () => {
    const world = new AppWorld("repair");
    const monitor = await RaftMonitor.open({ runtime: world.runtime(1) });
    const options = { ...COUNTER, selfRepair: true, tailCacheBytesMax: 1 };
    const [first, second] = await world.three((n) => ({ ...options, ...n === 1 && { monitor } }));
    await world.settle(first.client.transferLeadership({ target: 1 }));
    const watched = observe(first);
    await world.settle(watched.client.propose(ONE));
    // The leader finds the damage when it reads its log for a new member.
    const { disk } = world.machine(1);
    const path = `data/log/${disk.list("data/log")[0]}`;
    const content = new TextDecoder("latin1").decode(disk.content(path)!);
    disk.corrupt({ path, offset: content.indexOf("n2:7238"), mask: 1 });
    void world.start(4, options);
    await world.until(() => !first.isLeader);
    const ready = first.ready("leader");
    assert.deepEqual(await probe(monitor, "/livez"), [200]);
    await world.settle(ready);
    assert.deepEqual(watched.restarts, [1]);
    assert.ok(disk.list("data").some((name) => name.startsWith("replaced-")));
    await assertStillWorks(world, watched, 2);
    assert.equal(decodeSum((await world.settle(second.query(SUM))).result), 2);
    assert.deepEqual(await probe(monitor, "/health", "/metrics"), [200, 200]);
  });

  it("rejects invalid options before it writes a file", async () => {
    const world = new AppWorld("invalid");
    const backup = { destination: "backups" };
    const named = { clusterName: "shop" };
    const s3 = { endpoint: "http://n9", region: "x", credentials: { accessKeyId: "a" } };
    const cases: [object, RegExp][] = [
      [{ nodeId: 1 }, /nodeId/],
      [{ listen: "n1:0" }, /listen/],
      [{ discovery: { find: "n1" } }, /voters/],
      [{ discovery: { find: [], voters: 3 } }, /discovery\.find/],
      [{ discovery: { ...DISCOVERY, expect: 5 } }, /expect/],
      [{ discovery: { ...DISCOVERY, replaceAfterMs: 100 } }, /replaceAfterMs/],
      [{ stateMachine: new CounterMachine() }, /function/],
      [{ stateMachine: CounterMachine }, /class/],
      [{ stateMachine: () => {} }, /result of stateMachine/],
      [{ openLog: () => new MemoryLog() }, /openLog/],
      [{ selfRepair: "yes" }, /selfRepair/],
      [{ heartbeatMs: -1 }, /heartbeatMs/],
      [{ monitor: {} }, /monitor/],
      [{ backups: backup }, /backups/],
      [{ backup }, /clusterName/],
      [{ ...named, backup: { ...backup, keep: "7" } }, /backup\.keep/],
      [{ ...named, backup: { ...backup, restore: true } }, /backup\.restore/],
      [{ ...named, backup: { ...backup, restoreFrom: true } }, /backup\.restoreFrom/],
      [{ ...named, backup: { ...backup, restoreFrom: named.clusterName } }, /clusterName/],
      [{ ...named, backup: { destination: "s3://bucket" } }, /endpoint/],
      [{ ...named, backup: { destination: "s3://bucket", s3 } }, /secretAccessKey/],
    ];
    for (const [options, name] of cases) {
      const { code, message, fix } = await world.failure(world.start(1, options));
      assert.equal(code, "invalid_request", message);
      assert.match([message, ...fix].join(), name);
    }
    assert.equal(await world.settle(world.runtime(1).files.size("data")), null);
    const shared = { runtime: world.runtime(2), nodeId: 1, listen: "n2:7238" };
    const port = await world.settle(RaftPort.open(shared));
    const group = { port, dataPath: "data", formation: { kind: "bootstrap" }, selfRepair: true };
    assert.equal((await world.failure(Raft.start(group as never))).code, "invalid_request");
  });
});

describe("the signal of Raft.start", () => {
  it("stops a bootstrap at any step without accessing the disk afterwards", async () => {
    let hasLeader = false;
    for (let step = 1; !hasLeader; step += 1) {
      const world = new AppWorld("abort");
      const stopping = new AbortController();
      const late: string[] = [];
      let hasStopped = false;
      world.machine(1).disk.faults.onCall = ({ kind, path, number }) => {
        if (number === step) queueMicrotask(() => stopping.abort());
        if (hasStopped) late.push(`${kind} ${path}`);
        return "ok";
      };
      const run = async (): Promise<void> => {
        const raft = await Raft.start({
          runtime: world.runtime(1),
          nodeId: 1,
          dataPath: "data",
          listen: "n1:7238",
          formation: { kind: "bootstrap" },
          segmentBytes: 64 * 1024,
          signal: stopping.signal,
        });
        hasLeader = await raft.ready().then(() => true, () => false);
        await raft.stop();
      };
      const ended = run().catch(({ code }) => assert.equal(code, "aborted"));
      await world.settle(ended.then(() => hasStopped = true));
      await world.pass(1_000);
      assert.deepEqual(late, [], `step ${step}`);
    }
  });
});

describe("Raft.leave", () => {
  it("gives the vote to a spare and stops, but refuses to lose the quorum", async () => {
    const world = new AppWorld("leave");
    const [first, second, third] = await world.three();
    const spare = await world.settle(world.start(4));
    await world.settle(spare.caughtUp());
    await world.settle(first.leave());
    assert.deepEqual(await first.stopped, { error: null });
    const { members } = await world.settle(second.client.members());
    assert.deepEqual(members.map(({ id, voter }) => voter && id), [2, 3, 4]);
    await world.settle(third.stop());
    await world.pass(3_000);
    assert.equal((await world.failure(second.leave())).code, "refused");
    await world.settle(new KeyValueClient(second).put("still", "running"));
  });

  it("is not interrupted by a call to stop() with leaveOnStop", async () => {
    const world = new AppWorld("leave, then stop");
    const rafts = await world.three(() => ({ leaveOnStop: true }));
    const [leaving, staying] = rafts.filter(({ isLeader }) => !isLeader) as [Raft, Raft];
    const left = leaving.leave();
    await loadLeave();
    await world.settle(Promise.all([left, leaving.stop()]));
    assert.equal((await world.settle(staying.client.members())).members.length, 2);
  });

  it("is skipped if stop() is called with handOver: false during a restart", async () => {
    const world = new AppWorld("stop during restart");
    let onCreate = (): void => {};
    const stateMachine = (): CounterMachine => (onCreate(), new CounterMachine());
    const [first, , third] = await world.three(() => ({ stateMachine, leaveOnStop: true }));
    await world.settle(world.start(4, COUNTER));
    onCreate = () => void third.stop({ handOver: false });
    world.world.network.cut({ from: ["n3"], to: ["n1", "n2", "n4"] });
    await world.untilStable(() => !first.status().members.some(({ id }) => id === 3));
    world.world.network.mendAll();
    assert.deepEqual(await world.settle(third.stopped), { error: null });
    assert.ok((await world.settle(first.client.members())).members.some(({ id }) => id === 5));
  });

  it("runs as part of stop() if leaveOnStop is set", async () => {
    const world = new AppWorld("leave on stop");
    const [first, second] = await world.three(() => ({ leaveOnStop: true }));
    await world.settle(Promise.all([first.stop(), first.stop()]));
    assert.deepEqual(await first.stopped, { error: null });
    assert.deepEqual((await world.settle(second.client.members())).members.length, 2);
  });
});

describe("Raft.health and Raft.caughtUp", () => {
  it("reflect the current state of the cluster", async () => {
    const world = new AppWorld("health");
    const [first, second, third] = await world.three(() => ({ discovery: FIXED }));
    const health = async () => (await world.settle(first.health())).status;
    assert.equal(await health(), "healthy");
    await world.settle(third.stop());
    assert.equal(await health(), "degraded");
    const { findings } = await world.settle(first.health());
    const starts = findings.flatMap(({ actions }) => actions)
      .filter(({ code }) => code === "start_node");
    assert.deepEqual(starts.map(({ command }) => command), [null], "the nodes are embedded");
    const { index } = await world.settle(new KeyValueClient(first).put("a", "1"))
      .then(() => world.settle(first.caughtUp()));
    await world.settle(second.stop());
    assert.equal(await health(), "no_quorum");
    assert.equal((await world.failure(first.caughtUp({ timeoutMs: 9_000 }))).code, "no_quorum");
    const again = await world.settle(world.start(3, { discovery: FIXED }));
    assert.ok(again.status().appliedIndex < index);
    assert.ok((await world.settle(again.caughtUp())).index >= index);
    assert.equal((await world.failure(second.caughtUp())).code, "shutdown");
  });
});

describe("the recovery functions", () => {
  it("verify and restore a scheduled backup", async () => {
    const world = new AppWorld("backup");
    const runtime = world.runtime(1);
    await world.settle(runtime.files.makeDirectory("backups"));
    const node = { runtime, nodeId: 1, listen: "n1:7238", clusterName: "shop" };
    const location = { runtime, destination: "backups" };
    const raft = await world.settle(Raft.start({
      ...node,
      dataPath: "data",
      formation: { kind: "bootstrap" },
      backup: { destination: "backups", everyMs: 2_000 },
    }));
    await world.settle(new KeyValueClient(raft).put("a", "1"));
    await world.pass(5_000);
    await world.settle(raft.stop());
    const [latest] = await world.slowly(verifyBackups({ ...location, latest: true }));
    assert.equal(latest!.problem, null);
    const restored = await world.slowly(restoreBackup({ ...location, nodeId: 1, dataPath: "new" }));
    assert.equal(restored.file, latest!.file);
    const formation = { kind: "existing" } as const;
    const next = await world.settle(Raft.start({ ...node, dataPath: "new", formation }));
    assert.equal(await world.settle(new KeyValueClient(next).getText("a")), "1");
    world.machine(1).disk.corrupt({ path: `backups/${latest!.file}`, offset: 200, mask: 1 });
    const all = await world.slowly(verifyBackups(location));
    assert.deepEqual(all.flatMap(({ file, problem }) => problem ? [file] : []), [latest!.file]);
  });

  it("recover a cluster from its only surviving directory", async () => {
    const world = new AppWorld("recover");
    const rafts = await world.three();
    await world.settle(new KeyValueClient(rafts[0]).put("a", "1"));
    await world.settle(rafts[0].caughtUp());
    await world.settle(Promise.all(rafts.map((raft) => raft.stop({ handOver: false }))));
    const runtime = world.runtime(1);
    const { keep, clusterId, hasQuorum } = await world.slowly(planRecovery(["data"], { runtime }));
    assert.deepEqual([keep, hasQuorum], [{ dataPath: "data", nodeId: 1 }, false]);
    const recover = (confirm: string) => recoverDirectory({ ...keep!, runtime, confirm });
    assert.equal((await world.slowly(recover("other").catch((error) => error))).code, "refused");
    assert.deepEqual((await world.slowly(recover(clusterId))).lockedOut, [2, 3]);
    const raft = await world.settle(world.start(1));
    assert.equal(await world.settle(new KeyValueClient(raft).getText("a")), "1");
  });
});
