/**
 * Finds the host problems for the incident timeline: process pauses, slow, stalled or full disks,
 * and wrong clocks.
 *
 * @module
 */
import type { Output } from "../../../core/black_box/happening.ts";
import type { Timer } from "../../../core/consensus/input.ts";
import { STORY_RUNS_MAX } from "../../../base/limits.ts";
import type { Index, NodeId } from "../../../base/types.ts";
import type { IncidentHappening, IncidentHeader } from "../incident_file.ts";
import { whoIs } from "./lives.ts";
import type { Figure, Scene, Watcher } from "./scene.ts";
import { type Condition, WEIGHTS } from "./story.ts";
import { lasting } from "./wording.ts";

/**
 * The threshold for reporting a timer delay or an fsync. It is raised to two heartbeat intervals if
 * that is longer.
 */
const LONG_MS = 250;

/**
 * Smaller wall-clock differences are not reported, because the recordings are not aligned precisely
 * enough.
 */
const OFF_MS = 2_000;

/** The start of a condition, and the node's label at that time. */
interface Begun {
  readonly atMs: number;
  readonly who: string;
}

class Machine {
  /** The latest time at which each armed timer should fire. */
  readonly dueMs = new Map<Timer, number>();
  /**
   * The time of the last `effects` record. `storesVote` is true if that turn had to persist a term
   * or a vote.
   */
  turnMs = 0;
  storesVote = false;
  willStoreVote = false;
  durableIndex: Index = 0;
  /**
   * The start of the pending fsync. `isStalled` is true if the node has declared its disk stalled.
   */
  sync: Begun | null = null;
  isStalled = false;
  /** The start of the current disk-full period. `fullMs` is the end of the previous one. */
  full: Begun | null = null;
  fullMs = -Infinity;
  /**
   * The consensus core sees a missing data directory as a full disk. Only a `directory_gone` event
   * distinguishes the two.
   */
  isDirectoryGone = false;
}

export class Machines implements Watcher {
  readonly #scene: Scene;
  readonly #header: IncidentHeader;
  readonly #machines = new Map<NodeId, Machine>();
  /** The last known offset of each node's wall clock from the incident's clock. */
  readonly #aheadMs = new Map<NodeId, number>();

  constructor(scene: Scene, header: IncidentHeader) {
    this.#scene = scene;
    this.#header = header;
  }

  see(happening: IncidentHappening, node: Figure): void {
    const { nowMs, isStanding } = this.#scene;
    let machine = this.#machines.get(node.id);
    if (machine === undefined) this.#machines.set(node.id, machine = new Machine());
    switch (happening.type) {
      case "input": {
        const { input } = happening;
        this.#checkTimers(node, machine);
        if (input.type === "timer") machine.dueMs.delete(input.timer);
        else if (input.type === "durable") this.#endSync(node, machine, true);
        else if (input.type === "storageRoom") this.#room(node, machine, input.isFull);
        else if (input.type === "storageStalled") {
          machine.sync ??= { atMs: nowMs, who: whoIs(node) };
          machine.isStalled = true;
        }
        return;
      }
      case "role":
        machine.willStoreVote = !isStanding &&
          (happening.term !== node.term || happening.votedFor !== node.votedFor);
        return;
      case "effects":
        return this.#effects(node, machine, happening);
      case "begin":
        // The disk may already have been full before the recording began.
        node.isFull = happening.checkpoint?.fields?.storageFull === true;
        if (node.isFull) this.#room(node, machine, true);
        return this.#checkClock(node, happening.wallMs);
      case "event":
        if (happening.event === "directory_gone") machine.isDirectoryGone = true;
        return;
      case "clock":
        return this.#jump(node, happening.jumpMs);
      case "end":
        this.#endSync(node, machine, false);
        this.#endFull(node, machine, false);
        this.#machines.delete(node.id);
    }
  }

  get #longMs(): number {
    return Math.max(LONG_MS, 2 * this.#scene.heartbeatMs);
  }

  #effects(node: Figure, machine: Machine, effects: Output & { readonly type: "effects" }): void {
    const { nowMs, heartbeatMs, electionTimeoutMs } = this.#scene;
    for (const { timer, armed } of effects.timers) {
      const timeouts = timer === "election" ? 2 : timer === "leaderContact" ? 1 : 0;
      const afterMs = timer === "heartbeat" ? heartbeatMs : timeouts * electionTimeoutMs;
      if (armed && afterMs > 0) machine.dueMs.set(timer, nowMs + afterMs);
      else machine.dueMs.delete(timer);
    }
    machine.turnMs = nowMs;
    machine.storesVote = machine.willStoreVote;
    machine.willStoreVote = false;
    if (effects.durableIndex < effects.lastIndex) {
      machine.sync ??= { atMs: nowMs, who: whoIs(node) };
    } else if (!machine.isStalled) machine.sync = null;
  }

  /** Reports a pause if a timer is long overdue and the node recorded no turn meanwhile. */
  #checkTimers(node: Figure, machine: Machine): void {
    const scene = this.#scene;
    const { nowMs } = scene;
    const { turnMs: atMs, dueMs } = machine;
    if (nowMs - atMs < this.#longMs || nowMs - Math.min(...dueMs.values()) < this.#longMs) return;
    dueMs.clear();
    if (node.standstills.length < STORY_RUNS_MAX) node.standstills.push([atMs, nowMs]);
    // Discard the pending fsync, because it may have finished at any time during the pause.
    if (machine.sync !== null && !machine.isStalled) machine.sync = null;
    const why = machine.isStalled
      ? "it was waiting for its disk"
      : machine.storesVote
      ? "it had to store a term or a vote, so its disk or its process may have stalled"
      : "its process or its machine was suspended or overloaded";
    const isLong = nowMs - atMs >= scene.electionTimeoutMs;
    scene.tellOnce(`still ${node.id}`, {
      kind: "stood_still",
      condition: "paused",
      atMs,
      untilMs: nowMs,
      nodes: [node.id],
      weight: machine.isStalled ? WEIGHTS.detail : isLong ? WEIGHTS.fault : WEIGHTS.notable,
      text: `${whoIs(node)} was paused for ${lasting(nowMs - atMs)}: ${why}.`,
    });
  }

  #endSync(node: Figure, machine: Machine, isDone: boolean): void {
    const scene = this.#scene;
    const { sync, isStalled, fullMs } = machine;
    machine.sync = null;
    machine.isStalled = false;
    // The disk-full event already covers an fsync that waited for free space.
    if (sync === null || machine.full !== null || fullMs >= sync.atMs) return;
    if ((!isStalled && scene.nowMs - sync.atMs < this.#longMs)) return;
    const tookMs = scene.nowMs - sync.atMs;
    const disk = `The disk of n${sync.who.slice(1)}`;
    const about = { atMs: sync.atMs, untilMs: scene.nowMs, nodes: [node.id] };
    const took = isDone
      ? `a sync took ${lasting(tookMs)}`
      : `a sync was still unfinished after ${lasting(tookMs)}, where the node's recorded ` +
        "events end";
    const cost = sync.who.includes("leader")
      ? " A leader must sync a write before it acknowledges it."
      : "";
    if (isStalled) {
      const what = isDone ? "stalled" : "stalled or failed";
      const text = `${disk} ${what}: ${took}.${cost}`;
      scene.tell({
        ...about,
        kind: "disk_stalled",
        condition: "disk_stalled",
        weight: WEIGHTS.fault,
        text,
      });
      if (isDone) this.#recovered(node, `The disk of node ${node.id} responded again.`);
      return;
    }
    const weight = tookMs >= scene.electionTimeoutMs ? WEIGHTS.fault : WEIGHTS.notable;
    const text = `${disk} was slow: ${took}.${cost}`;
    scene.tellOnce(`sync ${node.id}`, {
      ...about,
      kind: "slow_sync",
      condition: "disk_slow",
      weight,
      text,
    });
  }

  #room(node: Figure, machine: Machine, isFull: boolean): void {
    const failedSync = machine.isStalled ? machine.sync : null;
    if (isFull) machine.full ??= failedSync ?? { atMs: this.#scene.nowMs, who: whoIs(node) };
    else this.#endFull(node, machine, true);
  }

  #endFull(node: Figure, machine: Machine, hasRoom: boolean): void {
    const { full } = machine;
    if (full === null) return;
    machine.full = null;
    const { nowMs } = this.#scene;
    machine.fullMs = nowMs;
    const later = `${lasting(nowMs - full.atMs)} later`;
    const isWitness = this.#scene.members.at(-1)?.witness === node.id;
    const [condition, what]: [Condition, string] = machine.isDirectoryGone
      ? ["directory_gone", `The data directory of n${full.who.slice(1)} was missing`]
      : isWitness
      ? ["no_space", `The witness, node ${node.id}, had no space for entries`]
      : ["disk_full", `The disk of n${full.who.slice(1)} was full`];
    machine.isDirectoryGone = false;
    const recovery = condition === "directory_gone"
      ? "The directory was back, and the node could store entries again"
      : "The node could store entries again";
    const end = hasRoom
      ? `${recovery} ${later}`
      : `That had not changed ${later}, where the node's recorded events end`;
    this.#scene.tell({
      kind: "disk_full",
      condition,
      atMs: full.atMs,
      untilMs: nowMs,
      nodes: [node.id],
      weight: WEIGHTS.fault,
      text: `${what}. ${end}.`,
    });
    if (hasRoom) this.#recovered(node, `Node ${node.id} could store entries again.`);
  }

  #recovered({ id }: Figure, text: string): void {
    const atMs = this.#scene.nowMs;
    this.#scene.tell({ kind: "recovered", atMs, nodes: [id], weight: WEIGHTS.detail, text });
  }

  #jump({ id }: Figure, jumpMs: number): void {
    this.#aheadMs.set(id, (this.#aheadMs.get(id) ?? 0) + jumpMs);
    const by = `${jumpMs > 0 ? "forward" : "back"} by ${lasting(Math.abs(jumpMs))}`;
    const why = jumpMs > 0
      ? "its time was changed, or the machine was suspended"
      : "its time was changed";
    this.#scene.tellOnce(`jump ${id}`, {
      kind: "clock_jump",
      atMs: this.#scene.nowMs,
      nodes: [id],
      weight: WEIGHTS.fault,
      text: `The clock of node ${id} jumped ${by}: ${why}. Elections do not depend on it.`,
    });
  }

  #checkClock({ id }: Figure, wallMs: number): void {
    const { startsAtMs, tracks } = this.#header;
    const atMs = this.#scene.nowMs;
    const aheadMs = wallMs - startsAtMs - atMs;
    const isNews = Math.abs(aheadMs - (this.#aheadMs.get(id) ?? 0)) >= OFF_MS;
    if (!isNews) return;
    this.#aheadMs.set(id, aheadMs);
    if (Math.abs(aheadMs) < OFF_MS || tracks.every((other) => other === id)) return;
    const off = `${lasting(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"}`;
    const text = `The clock of node ${id} was ${off} the times in this report. The timestamps in ` +
      "its log differ by that amount.";
    this.#scene.tell({ kind: "clock_off", atMs, nodes: [id], weight: WEIGHTS.notable, text });
  }
}
