import assert from "node:assert/strict";
import {
  machineName,
  SimulatedCluster,
  type SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { SimulatedWorld } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { decodeKvResult, encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import { decodePeerFrame } from "../../../../src/core/transport/peer_codec.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { LIST_ALL } from "../../../stores/key_value/store_replica.ts";
import { encodePut } from "../../../kit/plain_put.ts";
import { until } from "../../../kit/waiting.ts";

const VALUE_BYTES = 8 * 1024;
const KEYS = 200;
/** The number of writes, beyond one per key, that are made while a node is down. */
const MORE_PUTS = 60;
/** After this time, the leader treats a node as unreachable and keeps no entries for it. */
const NOTICED_MS = 3_000;
const WAIT_MS = 60_000;

/** Three nodes that compact early. Their snapshots span several chunks. */
export class SnapshotTransferWorld {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  /** The size of all chunks sent so far. */
  bytesSent = 0;
  /** The size of the snapshot that was sent last. */
  snapshotBytes = Infinity;
  disconnects = 0;
  readonly #errors: unknown[] = [];
  readonly #keys: number;
  readonly #actions = new Map<number, () => void>();
  #puts = 0;

  /** `keys` determines the snapshot size and the duration of the test. */
  constructor(
    seed: string,
    { keys = KEYS, tailCacheBytesMax }: {
      readonly keys?: number;
      readonly tailCacheBytesMax?: number;
    } = {},
  ) {
    this.#keys = keys;
    this.world = new SimulatedWorld({ seed, drain, onError: (error) => this.#errors.push(error) });
    this.world.network.faults.frameFault = ({ bytes }) => {
      this.#watch(bytes);
      return { kind: "deliver" };
    };
    this.cluster = new SimulatedCluster({
      world: this.world,
      nodeCount: 3,
      segmentBytes: 64 * 1024,
      snapshotEvery: 50,
      trailingEntries: 5,
      ...(tailCacheBytesMax === undefined ? {} : { tailCacheBytesMax }),
    });
  }

  /** Starts all nodes, and waits for a leader. */
  async formed(): Promise<this> {
    this.cluster.startAll();
    await this.until(() => this.cluster.leader !== null);
    return this;
  }

  /** Stops a follower and writes until its entries are compacted. */
  async leaveBehind(): Promise<SimulatedNode> {
    await this.put(10);
    const lagging = this.cluster.nodes.find((node) => node !== this.cluster.leader)!;
    const { lastIndex } = lagging.watch;
    this.cluster.crash(lagging, "power_loss");
    await this.pass(NOTICED_MS);
    await this.put(this.#keys + MORE_PUTS);
    const isCompacted = () =>
      this.cluster.nodes.every((node) =>
        node === lagging || (node.running?.status().firstIndex ?? 0) > lastIndex + 1
      );
    assert.ok(isCompacted(), "the log still has what the node lacks");
    return lagging;
  }

  /** Writes `count` values in sequence, and retries across leader changes. */
  async put(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      this.#puts += 1;
      const key = `key ${this.#puts % this.#keys}`;
      const value = new Uint8Array(VALUE_BYTES).fill(this.#puts);
      const command = encodePut(key, value);
      let done = false;
      while (!done) {
        await this.until(() => this.cluster.leader !== null);
        const { raft } = this.cluster.leader!.running!;
        let failed = false;
        raft.propose(command).then(() => done = true, () => failed = true);
        await this.until(() => done || failed || this.cluster.leader?.running?.raft !== raft);
      }
    }
  }

  /** Runs `action` after the chunks that were sent have reached this share of the snapshot's size. */
  atShare(share: number, action: () => void): void {
    this.#actions.set(share, action);
  }

  async pass(durationMs: number): Promise<void> {
    const endMs = this.world.scheduler.nowMs + durationMs;
    this.after(durationMs, () => {});
    await this.until(() => this.world.scheduler.nowMs >= endMs);
  }

  after(delayMs: number, action: () => void): void {
    this.world.scheduler.schedule(action, delayMs);
  }

  disconnect(node: SimulatedNode): void {
    this.disconnects += 1;
    this.world.network.reset({ hosts: [machineName(node.id)] });
  }

  /** Waits until every node has applied everything. */
  async caughtUp(): Promise<void> {
    await this.until(() => {
      const lastIndex = this.cluster.leader?.watch.lastIndex;
      return this.cluster.nodes.every(({ running, watch }) =>
        running !== null && watch.lastApplied === lastIndex &&
        running.status().appliedIndex === lastIndex
      );
    });
    this.cluster.checkers.checkAtRest(this.cluster.logs());
  }

  /** Asserts that all nodes return the same state. */
  async checkStates(): Promise<void> {
    const query = encodeKvQuery({ ...LIST_ALL, withValues: false });
    const states: unknown[] = [];
    for (const node of this.cluster.nodes) {
      const freshness = { consistency: "stale", maxAgeMs: 0 } as const;
      const ask = (): void => {
        // A node that has just caught up rejects stale reads until the next heartbeats.
        node.running!.raft.query(query, freshness).then(
          ({ result }) => states.push(decodeKvResult(result)),
          () => this.after(10, ask),
        );
      };
      ask();
      await this.until(() => states.length === node.id);
    }
    assert.deepEqual(states[1], states[0]);
    assert.deepEqual(states[2], states[0]);
  }

  /** Runs the simulation until `condition` holds. */
  async until(condition: () => boolean): Promise<void> {
    const describe = (): string => {
      const { nodes } = this.cluster;
      const errors = nodes.map(({ lastError }) => lastError?.message);
      const status = nodes.map(({ running }) => JSON.stringify(running?.status()));
      return `${condition}; errors: ${errors.join("; ")}\n${status.join("\n")}`;
    };
    const errors = () => this.#errors.length > 0 ? this.#errors : this.cluster.defects;
    await until(this.world, condition, { withinMs: WAIT_MS, errors, what: describe });
  }

  #watch(frame: Uint8Array): void {
    // Small frames, such as empty snapshot probes, are not counted.
    if (frame.length < 4096) return;
    const message = decodePeerFrame(frame);
    if (message.type !== "installSnapshotRequest") return;
    this.bytesSent += message.data.length;
    this.snapshotBytes = message.totalBytes;
    for (const [share, action] of this.#actions) {
      if (this.bytesSent < share * message.totalBytes) continue;
      this.#actions.delete(share);
      this.after(0, action);
    }
  }
}
