/**
 * Code written against the first release, which must work with every later release. Never change
 * this folder to suit the library. Deprecated names are used on purpose.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import {
  type Address,
  type ChangeMembershipOptions,
  type ClusterFormation,
  type ClusterId,
  type ClusterMember,
  type Configuration,
  detectRuntime,
  EntryKind,
  type Index,
  type InstanceId,
  type Logger,
  type LogTimeMs,
  type Member,
  type MemberAction,
  type MemberChange,
  type Membership,
  type MembershipOutcome,
  type NodeId,
  type NodeOptions,
  type OpenSessionOptions,
  type ProposeOptions,
  type Proposer,
  type QueryFreshness,
  type QueryOptions,
  Raft,
  RaftClient,
  type RaftClientOptions,
  type RaftOptions,
  type RaftStatus,
  type Readiness,
  type RunningNode,
  type Runtime,
  Session,
  silentLogger,
  startNode,
  type StatusOptions,
  type StopReason,
  type Term,
  type TermRun,
  type TransferOptions,
  type TransferOutcome,
  type TransferResult,
} from "raft";
import { Journal } from "./journal.ts";

const runtime: Runtime = await detectRuntime();
const folder = mkdtempSync(join(tmpdir(), "raft-released-"));
after(() => rmSync(folder, { recursive: true, force: true }));

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
const bytes = (content: string): Uint8Array => new TextEncoder().encode(content);
const commandId = (): Uint8Array => crypto.getRandomValues(new Uint8Array(16)).fill(0, 0, 6);
const alone: ClusterFormation = { kind: "bootstrap" };
const limit = { timeout: 60_000 };

class Lines implements Logger {
  readonly all: string[] = [];
  debug(_message: string, _fields?: Readonly<Record<string, unknown>>): void {}
  info(message: string, fields?: Readonly<Record<string, unknown>>): void {
    this.all.push(`${message} ${JSON.stringify(fields ?? {})}`);
  }
  warn(message: string): void {
    this.all.push(message);
  }
  error(message: string): void {
    this.all.push(message);
  }
}

/** Sets every node option except those that need a custom implementation. */
function optionsOf(name: string): RaftOptions {
  return {
    nodeId: 1,
    dataPath: join(folder, name),
    listen: { host: "127.0.0.1", port: 0 },
    clusterName: "released",
    formation: alone,
    stateMachine: new Journal(),
    heartbeatMs: 50,
    electionTimeoutMs: 500,
    leaseReads: true,
    segmentBytes: 1024 * 1024,
    snapshotEvery: 1000,
    snapshotBytes: 1024 * 1024,
    trailingEntries: 100,
    appendBytesMax: 64 * 1024,
    tailCacheBytesMax: 1024 * 1024,
    logger: silentLogger,
    version: "1.2.3",
  };
}

describe("an embedded node in code written for the first release", () => {
  it(
    "accepts commands and queries, reports its status, takes a snapshot and restarts",
    limit,
    async () => {
      const options = optionsOf("in_process");
      const raft: Raft = await Raft.start(runtime, options);
      const readiness: Readiness[] = ["listening", "joined", "leader"];
      for (const each of readiness) await raft.ready(each);
      const nodeId: NodeId = raft.nodeId;
      const address: Address = raft.address;
      const clusterId: ClusterId = raft.clusterId;
      const logTimeMs: LogTimeMs = raft.logTimeMs;
      assert.equal(nodeId, 1);
      assert.match(address, /^127\.0\.0\.1:\d+$/);
      assert.match(clusterId, /^[0-9a-f]{32}$/);
      assert.equal(typeof logTimeMs, "number");
      const leader: { readonly id: NodeId; readonly address: Address | "" } | null = raft.leader;
      assert.deepEqual(leader, { id: 1, address });

      const id = commandId();
      const first = await raft.propose(bytes("one"), id);
      const index: Index = first.index;
      const term: Term = first.term;
      const duplicate: boolean = first.duplicate;
      const result: Uint8Array = first.result;
      assert.ok(index > 0 && term > 0);
      assert.deepEqual([duplicate, text(result)], [false, "1"]);
      const again = await raft.propose(bytes("one"), id);
      assert.deepEqual([again.duplicate, again.index, text(again.result)], [true, index, "1"]);
      await raft.propose(bytes("two"));

      const fresh: QueryFreshness = { consistency: "linearizable", maxAgeMs: 0 };
      const stale: QueryFreshness = { consistency: "stale", maxAgeMs: 60_000 };
      const lease: QueryFreshness = { consistency: "lease", maxAgeMs: 0 };
      for (const freshness of [undefined, fresh, stale, lease]) {
        const answer = await raft.query(bytes(""), freshness);
        assert.deepEqual([text(answer.result), answer.servedBy], ["one\ntwo", 1]);
        assert.ok(answer.index > index && answer.ageMs >= 0);
      }

      const status: RaftStatus = raft.status();
      const { role, leaderId, leaderAddress, members, clusterName, version, notes, alarms } =
        status;
      assert.deepEqual([status.nodeId, role, leaderId, leaderAddress], [1, "leader", 1, address]);
      assert.deepEqual([status.clusterId, clusterName, version], [clusterId, "released", "1.2.3"]);
      assert.deepEqual([status.joint, status.promotions, status.transferTarget], [false, [], 0]);
      assert.deepEqual([notes, alarms, status.leaderContactAgeMs], [[], [], 0]);
      assert.ok(status.term === term && status.commitIndex >= again.index && status.uptimeMs >= 0);
      assert.ok(status.appliedIndex <= status.lastIndex && status.firstIndex === 1);
      assert.ok(
        status.configurationIndex > 0 && status.logTimeMs >= 0 && status.snapshotIndex === 0,
      );
      const [member] = members;
      assert.deepEqual([member?.id, member?.address, member?.voter], [1, address, true]);
      assert.deepEqual([member?.reachable, member?.version], [true, "1.2.3"]);
      assert.ok((member?.matchIndex ?? 0) > 0);

      const { raft: own, log, snapshotBytes } = raft.readings();
      assert.ok(own !== null && own.proposals.logged >= 2 && own.syncs.count > 0);
      assert.ok(log !== null && log.segments > 0 && snapshotBytes === 0);

      const stored = await raft.triggerSnapshot();
      assert.ok(stored.totalBytes > 0 && stored.meta.lastIncludedIndex >= again.index);
      const reader = await raft.openSnapshot("stale");
      assert.equal((await reader.read(0, 16)).length, 16);
      assert.ok(reader.snapshot.totalBytes > 0);
      await reader.close();

      const transfer: TransferResult = await raft.transferLeadership(1);
      assert.deepEqual(transfer, { leaderId: 1, term });
      await raft.stop({ handOver: true });
      const stopped: StopReason = await raft.stopped;
      assert.deepEqual(stopped, { error: null });

      const formation: ClusterFormation = { kind: "existing" };
      const restarted = await Raft.start(runtime, { ...options, formation });
      await restarted.ready("leader");
      assert.equal(text((await restarted.query(bytes(""))).result), "one\ntwo");
      await restarted.stop();
    },
  );

  it("adds a learner", limit, async () => {
    const raft = await Raft.start(runtime, optionsOf("members"));
    await raft.ready("leader");
    await raft.propose(bytes("one"));
    const action: MemberAction = "addLearner";
    const change: MemberChange = { action, id: 2, address: "127.0.0.1:9", instanceId: "" };
    const { configurationIndex } = await raft.changeMembership({ changes: [change], force: false });
    assert.ok(configurationIndex > 0);
    const listed = raft.status().members.map(({ id, voter }) => [id, voter]);
    assert.deepEqual(listed, [[1, true], [2, false]]);
    await raft.stop();
  });
});

describe("a client in code written for the first release", () => {
  it("sends commands and queries, and manages the cluster", limit, async () => {
    const lines = new Lines();
    const nodeOptions: NodeOptions = { ...optionsOf("served"), logger: lines };
    const node: RunningNode = await startNode(runtime, nodeOptions);
    await node.ready("leader");
    assert.deepEqual([node.nodeId, node.raft.nodeId, node.status().nodeId], [1, 1, 1]);
    assert.ok(lines.all.length > 0);
    const readings = node.readings();
    assert.deepEqual([readings.keys, readings.leases, readings.clientConnections], [null, null, 0]);

    const clientOptions: RaftClientOptions = {
      endpoints: [node.address],
      timeoutMs: 30_000,
      clusterName: "released",
      clusterId: node.clusterId,
    };
    const client: RaftClient = new RaftClient(runtime, clientOptions);
    const proposer: Proposer = client;
    const proposeOptions: ProposeOptions = { commandId: commandId(), timeoutMs: 20_000 };
    const outcome = await proposer.propose(bytes("one"), proposeOptions);
    assert.deepEqual([text(outcome.result), outcome.duplicate], ["1", false]);
    assert.deepEqual(outcome.commandId, proposeOptions.commandId);
    assert.ok(outcome.index > 0 && outcome.term > 0);
    assert.equal((await client.propose(bytes("one"), proposeOptions)).duplicate, true);
    const queryOptions: QueryOptions = {
      consistency: "stale",
      maxAgeMs: 60_000,
      timeoutMs: 20_000,
      endpoint: node.address,
      spread: true,
    };
    for (const options of [undefined, queryOptions]) {
      const { result, servedBy, index, ageMs } = await client.query(bytes(""), options);
      assert.deepEqual([text(result), servedBy], ["one", 1]);
      assert.ok(index >= outcome.index && ageMs >= 0);
    }

    assert.equal(client.clusterId, node.clusterId);
    const [observation] = client.observations;
    assert.deepEqual([observation?.address, observation?.nodeId], [node.address, 1]);
    const statusOptions: StatusOptions = { endpoint: node.address, timeoutMs: 20_000 };
    const status = await client.status(statusOptions);
    const bare: RaftStatus = status;
    assert.deepEqual([bare.leaderId, bare.role, bare.members.length], [1, "leader", 1]);
    const [of] = await client.statusOfAll({ timeoutMs: 20_000 });
    assert.deepEqual([of?.nodeId, of?.voter, of?.error], [1, true, null]);
    assert.equal(of?.address, node.address);
    assert.ok(of?.status?.role === "leader" && (of.roundTripMs ?? -1) >= 0);
    const leader = await client.leader({ timeoutMs: 20_000 });
    assert.deepEqual([leader.id, leader.address, leader.term], [1, node.address, outcome.term]);

    const membership: Membership = await client.members({ timeoutMs: 20_000 });
    const [member]: readonly (ClusterMember | undefined)[] = membership.members;
    assert.deepEqual([membership.clusterName, membership.leaderId], ["released", 1]);
    assert.deepEqual([membership.isJoint, membership.transferTarget], [false, 0]);
    assert.ok(membership.configurationIndex > 0 && membership.commitIndex >= outcome.index);
    assert.deepEqual([member?.id, member?.voter, member?.isPromoted], [1, true, false]);
    assert.ok(member?.reachable === true && member.matchIndex > 0 && membership.term > 0);
    const forced: ChangeMembershipOptions = { force: false, timeoutMs: 20_000 };
    const change: MemberChange = {
      action: "addLearner",
      id: 2,
      address: "127.0.0.1:9",
      instanceId: "",
    };
    const changed: MembershipOutcome = await client.changeMembership([change], forced);
    assert.ok(changed.configurationIndex > membership.configurationIndex);
    const transferOptions: TransferOptions = { target: 1, timeoutMs: 20_000 };
    const transferred: TransferOutcome = await client.transferLeadership(transferOptions);
    assert.deepEqual([transferred.leaderId, transferred.term], [1, outcome.term]);

    const { index } = await client.triggerSnapshot(statusOptions);
    assert.ok(index >= outcome.index);
    const download = await client.openSnapshot({ consistency: "stale", endpoint: node.address });
    let received = 0;
    for await (const chunk of download.chunks()) received += chunk.length;
    assert.deepEqual([received, download.source.nodeId], [download.source.totalBytes, 1]);
    assert.ok(download.source.index >= index && download.source.snapshotId !== "");
    download.close();
    client.close();
    await node.stop({ handOver: false });
    assert.deepEqual(await node.stopped, { error: null });
  });

  it("opens a session", limit, async () => {
    const node = await startNode(runtime, optionsOf("session"));
    await node.ready("leader");
    const client = new RaftClient(runtime, { endpoints: [node.address], timeoutMs: 30_000 });
    const options: OpenSessionOptions = { sessionTimeoutMs: 60_000, timeoutMs: 20_000 };
    const session: Session = await client.openSession(options);
    assert.ok(session instanceof Session && session.number > 0 && !session.isExpired);
    const { result } = await session.propose(bytes("in a session"), { timeoutMs: 20_000 });
    assert.equal(text(result), "1");
    assert.equal(text((await session.query(bytes(""))).result), "in a session");
    await session.close({ timeoutMs: 20_000 });
    client.close();
    await node.stop();
  });
});

it("the Raft types and entry kinds are the same as in the first release", () => {
  const instanceId: InstanceId = "00".repeat(16);
  const member: Member = { id: 1, address: "127.0.0.1:7238", instanceId };
  const listed = (configuration: Configuration): NodeId[] => [
    ...configuration.voters.map(({ id }) => id),
    ...configuration.votersOld.map(({ id }) => id),
    ...configuration.learners.map(({ id }) => id),
    ...configuration.promotions,
  ];
  assert.equal(typeof listed, "function");
  const run: TermRun = { term: 1, firstIndex: 1 };
  assert.deepEqual([member.id, run.term], [1, 1]);
  const kinds: EntryKind[] = [
    ...[EntryKind.noop, EntryKind.command, EntryKind.configuration, EntryKind.tick],
  ];
  assert.deepEqual(kinds, [1, 2, 3, 4]);
});
