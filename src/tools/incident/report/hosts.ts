/**
 * Finds the host problems for the incident timeline: process pauses, slow, stalled or full disks,
 * and wrong clocks.
 *
 * @module
 */
import type { CoreOutputRecord } from "../../../server/black_box/box_record.ts";
import type { Timer } from "../../../core/consensus/input.ts";
import { TIMELINE_RUNS_MAX } from "../../../base/limits.ts";
import type { NodeId } from "../../../base/types.ts";
import type { IncidentRecord } from "../incident_file.ts";
import { nodeRoleLabel } from "./liveness.ts";
import type { AnalysisContext, Analyzer, NodeView } from "./context.ts";
import { type UnavailabilityReason, WEIGHTS } from "./report.ts";
import { durationText } from "./wording.ts";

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
interface ConditionOnset {
  readonly atMs: number;
  readonly nodeLabel: string;
}

class Host {
  /** The node's own settings, which determine when its timers are due. */
  timing = { heartbeatMs: 0, electionTimeoutMs: 0 };
  isWitness = false;
  /** The latest time at which each armed timer should fire. */
  readonly timerDeadlinesMs = new Map<Timer, number>();
  /**
   * The time of the last `effects` record. `storesVote` is true if that turn had to persist a term
   * or a vote.
   */
  lastTurnMs = 0;
  storesVote = false;
  willStoreVote = false;
  /**
   * The start of the pending fsync. `isDiskStalled` is true if the node has declared its disk stalled.
   */
  pendingSync: ConditionOnset | null = null;
  isDiskStalled = false;
  /** The start of the current disk-full period. `diskFullEndedMs` is the end of the previous one. */
  diskFullOnset: ConditionOnset | null = null;
  diskFullEndedMs = -Infinity;
  /**
   * The consensus core sees a missing data directory as a full disk. Only a `directory_gone` event
   * distinguishes the two.
   */
  isDirectoryGone = false;
}

export class Hosts implements Analyzer {
  readonly #context: AnalysisContext;
  readonly #hosts = new Map<NodeId, Host>();
  /** The last known offset of each node's wall clock from the incident's clock. */
  readonly #wallClockOffsetsMs = new Map<NodeId, number>();

  constructor(context: AnalysisContext) {
    this.#context = context;
  }

  visit(record: IncidentRecord, node: NodeView): void {
    const { nowMs, isInitialState } = this.#context;
    let host = this.#hosts.get(node.id);
    if (host === undefined) this.#hosts.set(node.id, host = new Host());
    switch (record.type) {
      case "input": {
        const { input } = record;
        this.#detectPause(node, host);
        if (input.type === "timer") host.timerDeadlinesMs.delete(input.timer);
        else if (input.type === "durable") this.#endSync(node, host, true);
        else if (input.type === "storageRoom") this.#setDiskFull(node, host, input.isFull);
        else if (input.type === "storageStalled") {
          host.pendingSync ??= { atMs: nowMs, nodeLabel: nodeRoleLabel(node) };
          host.isDiskStalled = true;
        }
        return;
      }
      case "role":
        host.willStoreVote = !isInitialState &&
          (record.term !== node.term || record.votedFor !== node.votedFor);
        return;
      case "effects":
        return this.#onEffects(node, host, record);
      case "members":
        host.isWitness = record.configuration.witness === node.id;
        return;
      case "begin":
        host.timing = record;
        // The disk may already have been full before the recording began.
        node.isFull = record.checkpoint?.fields?.storageFull === true;
        if (node.isFull) this.#setDiskFull(node, host, true);
        return this.#checkClock(node, record.wallMs);
      case "event":
        if (record.event === "directory_gone") host.isDirectoryGone = true;
        return;
      case "clock":
        return this.#reportClockJump(node, record.jumpMs);
      case "end":
        this.#endSync(node, host, false);
        this.#endDiskFull(node, host, false);
        this.#hosts.delete(node.id);
    }
  }

  get #slowThresholdMs(): number {
    return Math.max(LONG_MS, 2 * this.#context.heartbeatMs);
  }

  #onEffects(
    node: NodeView,
    host: Host,
    effects: CoreOutputRecord & { readonly type: "effects" },
  ): void {
    const { nowMs } = this.#context;
    const { heartbeatMs, electionTimeoutMs } = host.timing;
    // A witness waits one election timeout longer than a server (driver/timers.ts).
    const electionTimeouts = host.isWitness ? 3 : 2;
    for (const { timer, armed } of effects.timers) {
      const timeouts = timer === "election" ? electionTimeouts : timer === "leaderContact" ? 1 : 0;
      const afterMs = timer === "heartbeat" ? heartbeatMs : timeouts * electionTimeoutMs;
      if (armed && afterMs > 0) host.timerDeadlinesMs.set(timer, nowMs + afterMs);
      else host.timerDeadlinesMs.delete(timer);
    }
    host.lastTurnMs = nowMs;
    host.storesVote = host.willStoreVote;
    host.willStoreVote = false;
    if (effects.durableIndex < effects.lastIndex) {
      host.pendingSync ??= { atMs: nowMs, nodeLabel: nodeRoleLabel(node) };
    } else if (!host.isDiskStalled) host.pendingSync = null;
  }

  /** Reports a pause if a timer is long overdue and the node recorded no turn meanwhile. */
  #detectPause(node: NodeView, host: Host): void {
    const context = this.#context;
    const { nowMs } = context;
    const { lastTurnMs: atMs, timerDeadlinesMs } = host;
    if (
      nowMs - atMs < this.#slowThresholdMs ||
      nowMs - Math.min(...timerDeadlinesMs.values()) < this.#slowThresholdMs
    ) return;
    timerDeadlinesMs.clear();
    if (node.pauses.length < TIMELINE_RUNS_MAX) node.pauses.push([atMs, nowMs]);
    // Discard the pending fsync, because it may have finished at any time during the pause.
    if (host.pendingSync !== null && !host.isDiskStalled) host.pendingSync = null;
    const why = host.isDiskStalled
      ? "it was waiting for its disk"
      : host.storesVote
      ? "it had to store a term or a vote, so its disk or its process may have stalled"
      : "its process or its machine was suspended or overloaded";
    const isLong = nowMs - atMs >= context.electionTimeoutMs;
    context.addOrMergeEvent(`still ${node.id}`, {
      kind: "stood_still",
      condition: "paused",
      atMs,
      untilMs: nowMs,
      nodes: [node.id],
      weight: host.isDiskStalled ? WEIGHTS.detail : isLong ? WEIGHTS.fault : WEIGHTS.notable,
      text: `${nodeRoleLabel(node)} was paused for ${durationText(nowMs - atMs)}: ${why}.`,
    });
  }

  #endSync(node: NodeView, host: Host, isDone: boolean): void {
    const context = this.#context;
    const { pendingSync, isDiskStalled, diskFullEndedMs } = host;
    host.pendingSync = null;
    host.isDiskStalled = false;
    // The disk-full event already covers an fsync that waited for free space.
    if (
      pendingSync === null || host.diskFullOnset !== null || diskFullEndedMs >= pendingSync.atMs
    ) return;
    if ((!isDiskStalled && context.nowMs - pendingSync.atMs < this.#slowThresholdMs)) return;
    const tookMs = context.nowMs - pendingSync.atMs;
    const disk = `The disk of n${pendingSync.nodeLabel.slice(1)}`;
    const about = { atMs: pendingSync.atMs, untilMs: context.nowMs, nodes: [node.id] };
    const took = isDone
      ? `a sync took ${durationText(tookMs)}`
      : `a sync was still unfinished after ${durationText(tookMs)}, where the node's recorded ` +
        "events end";
    const cost = pendingSync.nodeLabel.includes("leader")
      ? " A leader must sync a write before it acknowledges it."
      : "";
    if (isDiskStalled) {
      const what = isDone ? "stalled" : "stalled or failed";
      const text = `${disk} ${what}: ${took}.${cost}`;
      const kind = "disk_stalled";
      context.addEvent({ ...about, kind, condition: kind, weight: WEIGHTS.fault, text });
      if (isDone) this.#reportRecovered(node, `The disk of node ${node.id} responded again.`);
      return;
    }
    const weight = tookMs >= context.electionTimeoutMs ? WEIGHTS.fault : WEIGHTS.notable;
    const text = `${disk} was slow: ${took}.${cost}`;
    const moment = { ...about, kind: "slow_sync", condition: "disk_slow", weight, text } as const;
    context.addOrMergeEvent(`sync ${node.id}`, moment);
  }

  #setDiskFull(node: NodeView, host: Host, isFull: boolean): void {
    const failedSync = host.isDiskStalled ? host.pendingSync : null;
    if (isFull) {
      host.diskFullOnset ??= failedSync ??
        { atMs: this.#context.nowMs, nodeLabel: nodeRoleLabel(node) };
    } else this.#endDiskFull(node, host, true);
  }

  #endDiskFull(node: NodeView, host: Host, hasSpace: boolean): void {
    const { diskFullOnset } = host;
    if (diskFullOnset === null) return;
    host.diskFullOnset = null;
    const { nowMs } = this.#context;
    host.diskFullEndedMs = nowMs;
    const later = `${durationText(nowMs - diskFullOnset.atMs)} later`;
    const isWitness = this.#context.members.at(-1)?.witness === node.id;
    const [condition, what]: [UnavailabilityReason, string] = host.isDirectoryGone
      ? ["directory_gone", `The data directory of n${diskFullOnset.nodeLabel.slice(1)} was missing`]
      : isWitness
      ? ["no_space", `The witness, node ${node.id}, had no space for entries`]
      : ["disk_full", `The disk of n${diskFullOnset.nodeLabel.slice(1)} was full`];
    host.isDirectoryGone = false;
    const recovery = condition === "directory_gone"
      ? "The directory was available, and the node could store entries again"
      : "The node could store entries again";
    const end = hasSpace
      ? `${recovery} ${later}`
      : `That had not changed ${later}, when the node's recording ended`;
    this.#context.addEvent({
      kind: "disk_full",
      condition,
      atMs: diskFullOnset.atMs,
      untilMs: nowMs,
      nodes: [node.id],
      weight: WEIGHTS.fault,
      text: `${what}. ${end}.`,
    });
    if (hasSpace) this.#reportRecovered(node, `Node ${node.id} could store entries again.`);
  }

  #reportRecovered({ id }: NodeView, text: string): void {
    this.#context.addNodeEvent(id, { kind: "recovered", weight: WEIGHTS.detail, text });
  }

  #reportClockJump({ id }: NodeView, jumpMs: number): void {
    this.#wallClockOffsetsMs.set(id, (this.#wallClockOffsetsMs.get(id) ?? 0) + jumpMs);
    const by = `${jumpMs > 0 ? "forward" : "back"} by ${durationText(Math.abs(jumpMs))}`;
    const why = jumpMs > 0
      ? "its time was changed, or the machine was suspended"
      : "its time was changed";
    this.#context.addOrMergeEvent(`jump ${id}`, {
      kind: "clock_jump",
      atMs: this.#context.nowMs,
      nodes: [id],
      weight: WEIGHTS.fault,
      text: `The clock of node ${id} jumped ${by}: ${why}. Elections do not depend on it.`,
    });
  }

  #checkClock({ id }: NodeView, wallMs: number): void {
    const { startsAtMs, tracks } = this.#context.header;
    const atMs = this.#context.nowMs;
    const aheadMs = wallMs - startsAtMs - atMs;
    const isChanged = Math.abs(aheadMs - (this.#wallClockOffsetsMs.get(id) ?? 0)) >= OFF_MS;
    if (!isChanged) return;
    this.#wallClockOffsetsMs.set(id, aheadMs);
    if (Math.abs(aheadMs) < OFF_MS || tracks.every((other) => other === id)) return;
    const off = `${durationText(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"}`;
    const text = `The clock of node ${id} was ${off} the times in this report. The timestamps in ` +
      "its log differ by that amount.";
    this.#context.addEvent({ kind: "clock_off", atMs, nodes: [id], weight: WEIGHTS.notable, text });
  }
}
