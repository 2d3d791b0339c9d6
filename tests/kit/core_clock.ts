/**
 * A manual clock that fires the timers of a cluster of cores. Each tick delivers the messages in
 * flight, completes pending disk work and fires the timers that are due.
 */
import { assert } from "../../src/base/assert.ts";
import type { Timer } from "../../src/core/consensus/input.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";
import type { NodeId } from "../../src/base/types.ts";
import type { ManualCluster } from "./core_manual_cluster.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";

export const ELECTION_TIMEOUT_TICKS = 20;

/** The timer durations that a real driver would use. */
const durationTicks: Record<Timer, number> = {
  election: ELECTION_TIMEOUT_TICKS,
  leaderContact: ELECTION_TIMEOUT_TICKS,
  succession: 1,
  heartbeat: 4,
  quorum: ELECTION_TIMEOUT_TICKS,
  commitNotice: 1,
  promise: ELECTION_TIMEOUT_TICKS,
  transfer: ELECTION_TIMEOUT_TICKS,
};

interface Deadline {
  readonly arming: number;
  readonly tick: number;
}

export class CoreClock {
  /** Elapsed ticks. */
  now = 0;
  /** Ticks per disk sync, by node. The default is 1. */
  readonly diskTicks = new Map<NodeId, number>();
  readonly #cluster: ManualCluster;
  readonly #prng: Prng;
  readonly #deadlines = new Map<NodeId, Map<Timer, Deadline>>();
  /** How often each node's succession timer has fired since the node last had a leader. */
  readonly #turns = new Map<NodeId, number>();

  /** `prng` provides the election jitter. */
  constructor(cluster: ManualCluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
    for (const id of cluster.nodes.keys()) this.#deadlines.set(id, new Map());
  }

  tick(): void {
    this.now += 1;
    this.#cluster.deliver();
    for (const node of this.#cluster.nodesUp) {
      while (node.fetches.length > 0) {
        node.stepFetch();
        node.flushEffects();
      }
      while (node.snapshotSends.length > 0 || node.receptions.length > 0) {
        if (node.snapshotSends.length > 0) node.stepSnapshotSend();
        else node.stepSnapshotInstall();
        node.flushEffects();
      }
      if (node.unsyncedBatchCount > 0 && this.now % (this.diskTicks.get(node.id) ?? 1) === 0) {
        node.sync(1);
      }
      this.#fireDue(node);
    }
  }

  /** Ticks until `condition` holds, and returns the number of ticks. */
  runUntil(condition: () => boolean, options: { readonly ticksMax: number; what: string }): number {
    const start = this.now;
    while (!condition()) {
      const passed = this.now - start;
      assert(
        passed < options.ticksMax,
        () => `progress: after ${passed} ticks still not so: ${options.what}`,
      );
      this.tick();
    }
    return this.now - start;
  }

  run(ticks: number): void {
    for (let passed = 0; passed < ticks; passed += 1) this.tick();
  }

  #fireDue(node: CoreNode): void {
    const deadlines = this.#deadlines.get(node.id)!;
    if (node.core.leaderId !== null) this.#turns.delete(node.id);
    for (const timer of deadlines.keys()) if (!node.timers.has(timer)) deadlines.delete(timer);
    for (const [timer, arming] of [...node.timers]) {
      const deadline = deadlines.get(timer);
      if (deadline?.arming !== arming) {
        deadlines.set(timer, { arming, tick: this.now + this.#draw(timer, node) });
      } else if (deadline.tick <= this.now && node.timers.get(timer) === arming) {
        deadlines.delete(timer);
        if (timer === "succession") this.#turns.set(node.id, (this.#turns.get(node.id) ?? 0) + 1);
        node.fire(timer);
      }
    }
  }

  #draw(timer: Timer, node: CoreNode): number {
    const ticks = durationTicks[timer];
    if (timer === "succession") return ticks * node.id * 2 ** (this.#turns.get(node.id) ?? 0);
    if (timer !== "election") return ticks;
    // One to two election timeouts, as input.ts specifies. A witness campaigns last.
    return this.#prng.range(ticks, 2 * ticks) + (node.isWitness ? ticks : 0);
  }
}
