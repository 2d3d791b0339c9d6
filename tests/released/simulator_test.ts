/** Compatibility with the first release. See node_and_client_test.ts. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { RaftClient, type Runtime } from "raft";
import {
  type AcknowledgedDurability,
  type AcknowledgeObservation,
  type AppendObservation,
  type ApplyObservation,
  checkLinearizability,
  type ClockSettings,
  type CommitObservation,
  type CrashKind,
  type DiskCall,
  type DiskCallKind,
  type DiskFaults,
  type DiskVerdict,
  type ElectionSafety,
  type FaultEvent,
  type FaultKind,
  faultKinds,
  type FrameFault,
  type FrameVerdict,
  History,
  type KeyValueCondition,
  type KeyValueInput,
  keyValueModel,
  type KeyValueOutput,
  type KeyValueSeen,
  type KeyValueState,
  type Latency,
  type LeaderCompleteness,
  type LeaderObservation,
  type LinearizabilityOptions,
  type LinearizabilityReport,
  type LinkSelection,
  type LogMatching,
  type NetworkFaults,
  type Observations,
  type ObservedEntry,
  type ObservedFrame,
  type ObservedLog,
  type Operation,
  type PendingOperation,
  Prng,
  PropertyViolation,
  type RestoreObservation,
  type RunEnd,
  type RunOptions,
  SafetyCheckers,
  type SequentialModel,
  simulate,
  SimulatedClock,
  SimulatedCluster,
  type SimulatedClusterOptions,
  SimulatedCrashError,
  SimulatedDisk,
  SimulatedMachine,
  SimulatedNetwork,
  type SimulatedNode,
  SimulatedProcess,
  SimulatedRuntime,
  SimulatedScheduler,
  SimulatedWorld,
  type SimulatedWorldOptions,
  SimulationFailure,
  type SimulationOptions,
  type SimulationReport,
  type StateMachineSafety,
  TraceHash,
} from "raft/testing";
import { Journal } from "./journal.ts";

const bytes = (content: string): Uint8Array => new TextEncoder().encode(content);
const quick: Latency = { minMs: 0.1, typicalMs: 0.2, tailChance: 0, tailMs: 1 };

it("code written for the first release can still run a custom state machine in a simulated cluster", async () => {
  const frameFault: FrameFault = (frame: ObservedFrame): FrameVerdict =>
    frame.bytes.length > 0 ? { kind: "deliver" } : { kind: "drop" };
  const network: Partial<NetworkFaults> = { latency: quick, frameFault, splitChance: 0.1 };
  const worldOptions: SimulatedWorldOptions = { seed: "released", network };
  const world: SimulatedWorld = new SimulatedWorld(worldOptions);
  const options: SimulatedClusterOptions = {
    world,
    nodeCount: 3,
    heartbeatMs: 50,
    electionTimeoutMs: 500,
    segmentBytes: 64 * 1024,
    snapshotEvery: 50,
    trailingEntries: 5,
    leaseReads: false,
    createMachine: () => new Journal(),
  };
  const cluster = new SimulatedCluster(options);
  const waitUntil = async (until: () => boolean): Promise<void> => {
    const run: RunOptions = { untilMs: world.scheduler.nowMs + 60_000, until, eventsMax: 1e6 };
    const end: RunEnd = await world.scheduler.run(run);
    assert.equal(end, "until");
  };
  cluster.startAll();
  await waitUntil(() => cluster.hasFormed && cluster.leader !== null);

  const runtime: Runtime = world.addMachine("client").boot();
  const client = new RaftClient(runtime, { endpoints: cluster.addresses, timeoutMs: 30_000 });
  const propose = async (line: string): Promise<string> => {
    let answer: string | null = null;
    client.propose(bytes(line)).then(({ result }) => {
      answer = new TextDecoder().decode(result);
    });
    await waitUntil(() => answer !== null);
    return answer!;
  };
  assert.equal(await propose("one"), "1");

  const leader: SimulatedNode = cluster.leader!;
  const cut: LinkSelection = { from: [leader.machine.name], to: ["client"], bothWays: true };
  world.network.cut(cut);
  world.network.mend(cut);
  const kind: CrashKind = "power_loss";
  cluster.crash(leader, kind);
  assert.equal(leader.up, false);
  assert.equal(await propose("two"), "2");
  cluster.startAfter(leader, 100);
  await waitUntil(() => cluster.nodes.every(({ watch }) => watch.lastApplied >= 4));
  cluster.checkers.checkAtRest(cluster.logs());
  assert.deepEqual(cluster.defects, []);
  client.close();

  const parts = [
    ...[leader.machine instanceof SimulatedMachine, runtime instanceof SimulatedRuntime],
    ...[leader.machine.disk instanceof SimulatedDisk, runtime.clock instanceof SimulatedClock],
    ...[world.network instanceof SimulatedNetwork, world.trace instanceof TraceHash],
    ...[world.scheduler instanceof SimulatedScheduler, world.prng instanceof Prng],
    ...[leader.machine.runtime?.process instanceof SimulatedProcess],
  ];
  assert.ok(parts.every((part) => part));
  const clock: ClockSettings = leader.machine.clock;
  clock.setRate(1.01);
  clock.stepWall(1000);
  assert.equal(clock.rate, 1.01);
  assert.match(world.trace.digest(), /^[0-9a-f]{16}$/);
});

it("code written for the first release can still simulate disk faults", async () => {
  const world = new SimulatedWorld({ seed: 7 });
  const kinds: DiskCallKind[] = [];
  const onCall = ({ kind, path, number }: DiskCall): DiskVerdict => {
    assert.ok(path !== "" && number > 0);
    kinds.push(kind);
    return "ok";
  };
  const faults: Partial<DiskFaults> = { syncLatency: quick, onCall, capacityBytes: 1e6 };
  const machine = world.addMachine("one", faults);
  const { files, process } = machine.boot();
  const written = files.open("/file", "write").then((file) => file.write([bytes("hello")], 0));
  await world.scheduler.run();
  await written;
  assert.deepEqual([machine.disk.content("/file"), kinds[0]], [bytes("hello"), "open"]);
  machine.crash("power_loss");
  assert.equal(process.alive, false);
  assert.equal(new SimulatedCrashError("one").name, "SimulatedCrashError");
});

it("code written for the first release can still run a simulation and read its report", async () => {
  const kinds: FaultKind[] = ["kill", "partition"];
  assert.ok(kinds.every((kind) => faultKinds.includes(kind)));
  const options: SimulationOptions = {
    seed: 3,
    durationMs: 1000,
    nodeCount: 3,
    clientCount: 2,
    kinds,
  };
  const report: SimulationReport = await simulate(options);
  const events: readonly FaultEvent[] = report.faults;
  assert.ok(events.every(({ kind, number, atMs }) => kinds.includes(kind) && number + atMs >= 0));
  assert.deepEqual([report.seed, report.plan.nodeCount], ["3", 3]);
  assert.ok(report.operationCount >= report.answeredCount && report.eventCount > 0);
  assert.ok(report.lastIndex > 0 && report.lastTerm > 0 && report.virtualMs >= 1000);
  assert.match(report.traceHash, /^[0-9a-f]{16}$/);
  const { plan, faults, timeline } = report;
  const failure = new SimulationFailure({
    options,
    plan,
    faults,
    timeline,
    atMs: 1,
    operations: [],
    cause: new Error("A"),
  });
  assert.deepEqual([failure.name, failure.fields.atMs], ["SimulationFailure", 1]);
  assert.ok(failure.violation.includes("A"));
});

it("code written for the first release can still check a history for linearizability", () => {
  let nowMs = 0;
  const history = new History<KeyValueInput, KeyValueOutput>(() => nowMs++);
  const condition: KeyValueCondition = { kind: "absent" };
  const put: PendingOperation<KeyValueOutput> = history.call({
    client: "one",
    key: "color",
    input: { kind: "put", value: "red", condition },
  });
  put.returned({ kind: "written", created: true });
  const seen: KeyValueSeen = { value: "red", revision: 3 };
  const get = history.call({ client: "two", key: "color", input: { kind: "get" } });
  get.returned({ kind: "found", ...seen });
  history.call({ client: "two", key: "color", input: { kind: "delete" } }).notApplied();
  const operations: readonly Operation<KeyValueInput, KeyValueOutput>[] = history.operations;
  const model: SequentialModel<KeyValueState, KeyValueInput, KeyValueOutput> = keyValueModel;
  const options: LinearizabilityOptions<KeyValueState, KeyValueInput, KeyValueOutput> = {
    model,
    operations,
    stepsMax: 1000,
  };
  const report: LinearizabilityReport = checkLinearizability(options);
  assert.deepEqual([report.keyCount, report.operationCount], [1, 2]);
  assert.deepEqual(report.undecidedKeys, []);

  const stale = history.call({ client: "one", key: "color", input: { kind: "get" } });
  stale.returned({ kind: "absent" });
  const check = () => checkLinearizability({ model, operations: history.operations });
  assert.throws(check, PropertyViolation);
});

it("code written for the first release can still use the checkers of Raft's safety properties", () => {
  const checkers = new SafetyCheckers();
  const observations: Observations = checkers;
  const entry: ObservedEntry = { index: 1, term: 1, payloadHash: "a" };
  const log: ObservedLog = { lastIncludedIndex: 0, lastIncludedTerm: 0, entries: [] };
  const leader: LeaderObservation = { nodeId: 1, term: 1, log };
  const append: AppendObservation = { ...entry, nodeId: 1, previousTerm: 0 };
  const commit: CommitObservation = { ...entry, nodeId: 1, commitTerm: 1 };
  const apply: ApplyObservation = { ...entry, nodeId: 1 };
  const restore: RestoreObservation = { nodeId: 2, lastApplied: 0 };
  const acknowledge: AcknowledgeObservation = { index: 1, payloadHash: "a", label: "put" };
  observations.onLeader(leader);
  observations.onAppended(append);
  observations.onCommitted(commit);
  observations.onApplied(apply);
  observations.onRestored(restore);
  observations.onAcknowledged(acknowledge);
  const election: ElectionSafety = checkers.electionSafety;
  const matching: LogMatching = checkers.logMatching;
  const completeness: LeaderCompleteness = checkers.leaderCompleteness;
  const machines: StateMachineSafety = checkers.stateMachineSafety;
  const durability: AcknowledgedDurability = checkers.acknowledgedDurability;
  assert.deepEqual([election.termCount, durability.acknowledgedCount], [1, 1]);
  assert.deepEqual([machines.lastApplied(1), machines.appliedAt(1)?.payloadHash], [1, "a"]);
  matching.checkLogs(new Map([[1, { ...log, entries: [entry] }]]));
  completeness.onCommitted(commit);
  assert.throws(() => observations.onLeader({ ...leader, nodeId: 2 }), (error: unknown) => {
    assert.ok(error instanceof PropertyViolation && error.property !== "");
    return true;
  });
});
