import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HashSchedule } from "../../../../src/core/driver/apply/apply_loop.ts";
import { StateComparison } from "../../../../src/core/driver/checks/state_comparison.ts";
import { NoQuorumError } from "../../../../src/base/errors.ts";
import { STATE_HASH_ENTRIES, STATE_HASH_INTERVAL_MS } from "../../../../src/base/limits.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import type { ApplyContext } from "../../../../src/core/state_machine/state_machine.ts";
import type { Configuration, Index, Member, NodeId } from "../../../../src/base/types.ts";
import { encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";
import { FakeDriver } from "../driver_world.ts";
import { configurationWith } from "../../../kit/configurations.ts";
import { encodePut } from "../../../kit/plain_put.ts";

function member(id: NodeId, instance = id): Member {
  return { id, address: `n${id}:1`, instanceId: String(instance).padStart(32, "0") };
}

function configurationOf(voters: readonly NodeId[], learners: readonly NodeId[]): Configuration {
  const members = (ids: readonly NodeId[]) => ids.map((id) => member(id));
  return { ...configurationWith(members(voters)), learners: members(learners) };
}

/** Fake nodes that exchange state hashes. The state of each node is a number. */
class HashGroup {
  readonly nodes = new Map<NodeId, { comparison: StateComparison; state: number; at: Index }>();
  readonly deviating: string[] = [];
  /** The hash version of each node. Default: 1. */
  readonly versions = new Map<NodeId, number>();
  readonly consensus: { configuration: Configuration; term: number };
  #inFlight: (() => void)[] = [];

  constructor(voters: readonly NodeId[], learners: readonly NodeId[] = []) {
    this.consensus = { configuration: configurationOf(voters, learners), term: 3 };
    for (const id of [...voters, ...learners]) this.start(id);
  }

  start(id: NodeId, deviatesSince = 0): void {
    const node = { state: 1, at: 0 };
    const driver = new FakeDriver();
    Object.defineProperty(driver, "readableIndex", { get: () => this.nodes.get(id)!.at });
    const comparison = new StateComparison(
      {
        clock: {
          nowMs: () => 0,
          wallMs: () => 0,
          setTimer: () => ({}),
          clearTimer: () => {},
          defer: () => {},
        },
        logger: silentLogger,
        consensus: Object.create(this.consensus, { nodeId: { value: id } }),
        transport: {
          send: (to, message) => {
            this.#inFlight.push(() => this.nodes.get(to)?.comparison.receive(id, message as never));
          },
          peerReply: () => null,
          isConnected: () => true,
          flush: () => {},
        },
        gate: {
          format: 1,
          coverage: null,
          store: { writeHistory: null } as never,
          stateHash: () => ({
            tables: 5,
            machine: { version: this.versions.get(id) ?? 1, value: this.nodes.get(id)!.state },
          }),
        },
        deviatesSince,
        node: { diverged: (index) => this.deviating.push(`${id} at ${index}`) },
      },
      driver,
      { refuseQueries: () => {} },
    );
    this.nodes.set(id, { ...node, comparison });
  }

  /** Makes the nodes hash their state at `index`, then delivers all pending messages. */
  agree(index: Index, ids: readonly NodeId[] = [...this.nodes.keys()]): void {
    for (const id of ids) {
      this.nodes.get(id)!.at = index;
      this.nodes.get(id)!.comparison.hashAndCompare(index);
    }
    for (const deliver of this.#inFlight.splice(0)) deliver();
  }

  alarms(id: NodeId): string[] {
    const { alarms } = this.nodes.get(id)!.comparison;
    return alarms.map(({ nodeId, index }) => `${nodeId} at ${index}`);
  }
}

describe("HashSchedule", () => {
  it("selects the same entries on every node, by entry count and by log time", () => {
    const one = new HashSchedule();
    const found: Index[] = [];
    const timeOf = (index: Index) => index < 9000 ? 0 : 3 * (index - 9000);
    for (let index = 1; index <= 20_000; index += 1) {
      if (one.advanceIfDue(index, timeOf(index))) found.push(index);
    }
    const gaps = found.map((index, i) => index - (found[i - 1] ?? 0));
    assert.ok(gaps.every((gap) => gap <= STATE_HASH_ENTRIES), gaps.join());
    assert.ok(found.includes(2 * STATE_HASH_ENTRIES));
    assert.ok(found.includes(9000 + Math.ceil(STATE_HASH_INTERVAL_MS / 3)));
    // A node that is restored from a snapshot selects the same entries.
    const start = 10_500;
    const other = new HashSchedule();
    other.startAfter(start, timeOf(start));
    const after: Index[] = [];
    for (let index = start + 1; index <= 20_000; index += 1) {
      if (other.advanceIfDue(index, timeOf(index))) after.push(index);
    }
    assert.deepEqual(after, found.filter((index) => index > start));
  });
});

describe("state_comparison", () => {
  it("raises an alarm only for a node whose state differs from the majority", () => {
    const group = new HashGroup([1, 2, 3], [4]);
    group.agree(10);
    assert.deepEqual([1, 2, 3, 4].map((id) => group.alarms(id)), [[], [], [], []]);
    group.nodes.get(2)!.state = 7;
    group.agree(20);
    for (const id of [1, 2, 3, 4]) assert.deepEqual(group.alarms(id), ["2 at 20"]);
    group.nodes.get(4)!.state = 8;
    group.agree(30);
    for (const id of [1, 3]) assert.deepEqual(group.alarms(id), ["2 at 20", "4 at 30"]);
    assert.deepEqual(group.deviating, ["2 at 20", "4 at 30"]);
  });

  it("raises an alarm but stops no node if the state hashes differ and no hash has a majority", () => {
    const group = new HashGroup([1, 2]);
    group.nodes.get(1)!.state = 7;
    group.agree(20);
    for (const id of [1, 2]) assert.deepEqual(group.alarms(id), ["0 at 20"]);
    assert.deepEqual(group.deviating, []);
  });

  it("identifies the diverged node once enough voters have reported, even late", () => {
    const group = new HashGroup([1, 2, 3]);
    group.nodes.get(1)!.state = 7;
    group.agree(20, [1, 2]);
    assert.deepEqual(group.alarms(1), [], "node 3 may still report");
    group.agree(30, [1, 2]);
    assert.deepEqual(group.alarms(1), ["0 at 20"]);
    assert.deepEqual(group.deviating, []);
    group.agree(20, [3]);
    for (const id of [1, 2, 3]) assert.deepEqual(group.alarms(id), ["1 at 20"]);
    assert.deepEqual(group.deviating, ["1 at 20"]);
  });

  it("also compares hashes at the last applied index of an idle cluster", () => {
    const group = new HashGroup([1, 2, 3]);
    group.nodes.get(3)!.state = 7;
    for (const node of group.nodes.values()) node.at = 25;
    group.agree(25, [1]);
    group.agree(25, []);
    group.agree(25, []);
    assert.deepEqual(group.deviating, ["3 at 25"]);
  });

  it("does not count a diverged node towards the majority", () => {
    const group = new HashGroup([1, 2, 3]);
    group.nodes.get(1)!.state = 7;
    group.agree(20);
    group.nodes.get(2)!.state = 7;
    group.agree(30);
    assert.deepEqual(group.deviating, ["1 at 20"]);
    for (const id of [1, 2, 3]) assert.deepEqual(group.alarms(id), ["1 at 20", "0 at 30"]);
  });

  it("does not count the hash of a peer's previous process", () => {
    const group = new HashGroup([1, 2, 3]);
    group.agree(20, [2, 3]);
    group.nodes.get(1)!.comparison.dropHashes(2);
    group.nodes.get(1)!.state = 7;
    group.agree(20, [1]);
    assert.deepEqual(group.deviating, []);
  });

  it("does not count learners towards the majority", () => {
    const group = new HashGroup([1, 2, 3], [4, 5, 6]);
    for (const id of [3, 4, 5, 6]) group.nodes.get(id)!.state = 7;
    group.agree(20);
    assert.deepEqual(group.deviating, ["3 at 20", "4 at 20", "5 at 20", "6 at 20"]);
  });

  it("does not compare hashes of different versions", () => {
    const group = new HashGroup([1, 2, 3]);
    group.versions.set(3, 2);
    group.nodes.get(3)!.state = 7;
    group.agree(20);
    assert.deepEqual(group.alarms(1), []);
  });

  it("keeps an alarm until the node rejoins with a new data directory", () => {
    const group = new HashGroup([1, 2, 3]);
    group.nodes.get(2)!.state = 7;
    group.agree(20);
    group.nodes.get(2)!.state = 1;
    group.agree(30);
    assert.deepEqual(group.alarms(1), ["2 at 20"]);
    // After a restart, node 2 still knows that it has diverged and notifies the others.
    group.start(1);
    group.start(2, 20);
    assert.deepEqual(group.alarms(2), ["2 at 20"]);
    group.agree(40);
    for (const id of [1, 2, 3]) assert.deepEqual(group.alarms(id), ["2 at 20"]);
    group.consensus.configuration = {
      ...group.consensus.configuration,
      voters: [member(1), member(3)],
      learners: [member(2, 9)],
    };
    group.start(2);
    for (const { comparison } of group.nodes.values()) comparison.membersChanged();
    group.agree(50);
    for (const id of [1, 2, 3]) assert.deepEqual(group.alarms(id), []);
  });

  it("raises no divergence alarm for a hash that was computed before the node's state was replaced by a snapshot", () => {
    const group = new HashGroup([1, 2, 3]);
    group.nodes.get(2)!.state = 7;
    group.agree(20, [2]);
    group.nodes.get(2)!.comparison.onRestored();
    group.nodes.get(2)!.state = 1;
    group.agree(30, [2]);
    group.agree(30, [1, 3]);
    assert.deepEqual(group.alarms(2), []);
  });
});

const text = (value: string) => new TextEncoder().encode(value);

const GET = encodeKvQuery({ type: "get", key: text("ghost") });

/** A store that diverges by making one extra write at or after `fromIndex`. */
class FaultyStore extends KeyValueStore {
  readonly #fromIndex: Index;
  #hasDiverged = false;

  constructor(fromIndex: Index) {
    super();
    this.#fromIndex = fromIndex;
  }

  override applyAt(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array {
    const answer = super.applyAt(bytes, start, end, context);
    if (!this.#hasDiverged && context.index >= this.#fromIndex) {
      this.#hasDiverged = true;
      super.apply(encodePut("ghost", "boo"), context);
    }
    return answer;
  }
}

/** A cluster of complete nodes, one of which diverges at index 10. */
class FaultyWorld extends ClusterWorld {
  constructor(nodeCount: number, faulty: NodeId) {
    const createMachine = (id: NodeId) => id === faulty ? new FaultyStore(10) : new KeyValueStore();
    super(7, { nodeCount, createMachine });
  }

  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) await this.propose(encodePut("k", "v"));
  }

  raft(id: NodeId) {
    const { running } = this.node(id);
    assert.ok(running !== null, `node ${id} is down`);
    return running.raft;
  }
}

describe("a node whose state has diverged", () => {
  it("stops leading and serving reads, even after a restart, while the others continue", async () => {
    const faulty = new FaultyWorld(3, 1);
    const { cluster } = faulty;
    await faulty.until(() => cluster.leader?.id === 1, {
      what: "node 1 leads, as it always does first",
    });
    await faulty.write(15);
    await faulty.until(() => cluster.alarms.length >= 3, { what: "an alarm at every node" });
    assert.deepEqual(new Set(cluster.alarms.map(({ nodeId }) => nodeId)), new Set([1]));
    await faulty.until(() => ![null, 1].includes(cluster.leader?.id ?? null), {
      what: "another leads",
    });
    const isRefused = async () => {
      for (const consistency of ["linearizable", "lease", "stale"] as const) {
        const outcome = await faulty.outcomeOf(
          faulty.raft(1).query(GET, { consistency, maxAgeMs: 0 }),
        );
        assert.ok(outcome instanceof NoQuorumError, String(outcome));
        assert.match(outcome.message, /node 1 has diverged from the majority.*recover rejoin/);
      }
      assert.deepEqual(faulty.raft(1).status().alarms.map(({ nodeId }) => nodeId), [1]);
      assert.equal(faulty.raft(1).readings().raft!.deviates, true);
    };
    assert.equal(faulty.raft(2).readings().raft!.deviates, false);
    await isRefused();
    await faulty.write(5);
    const read = await faulty.outcomeOf(faulty.raft(2).query(GET));
    assert.ok(!(read instanceof Error), String(read));
    const node = cluster.nodes[0]!;
    cluster.crash(node, "power_loss");
    cluster.start(node);
    await faulty.until(() => node.running?.raft.leader !== undefined, {
      what: "node 1 runs again",
    });
    await faulty.until(() => faulty.raft(1).leader !== null, { what: "node 1 knows the leader" });
    await isRefused();
    // Node 1 must not become leader, even if an election needs its vote.
    for (const other of cluster.nodes.slice(1)) cluster.crash(other, "kill");
    cluster.start(cluster.nodes[1]!);
    await faulty.until(() => cluster.leader?.id === 2, {
      what: "node 2 leads with the vote of node 1",
    });
  });

  it("cannot be identified in a two-node cluster: both raise an alarm and keep serving", async () => {
    const faulty = new FaultyWorld(2, 2);
    await faulty.write(15);
    await faulty.until(() => faulty.cluster.alarms.length >= 2, { what: "an alarm at both" });
    assert.deepEqual(faulty.cluster.alarms.map(({ nodeId }) => nodeId), [0, 0]);
    await faulty.write(3);
    const read = await faulty.outcomeOf(faulty.raft(2).query(GET));
    assert.ok(!(read instanceof Error), String(read));
  });
});
