/**
 * Finds the periods in which no write could commit, by looking for proofs that a write could
 * commit. There are two kinds of proof:
 *
 * - The leader commits and stores new entries.
 * - The leader is idle, and a majority of voters with free disk space acknowledges its heartbeats.
 *
 * outage_report.ts decides whether the time between two proofs is an outage.
 *
 * @module
 */
import { TIMELINE_EVENTS_MAX } from "../../../base/limits.ts";
import type { Index, NodeId, Term } from "../../../base/types.ts";
import type { IncidentRecord } from "../incident_file.ts";
import { findOutages, type UnprovenPeriod } from "./outage_report.ts";
import type { AnalysisContext, Analyzer, NodeView } from "./context.ts";
import { type LinkOutage, type Outage, WEIGHTS } from "./report.ts";

/** A time at which a write could commit. The start of the recording is stored with a null term. */
interface QuorumProof {
  readonly atMs: number;
  readonly term: Term | null;
  readonly leaderId: NodeId | null;
}

export class Outages implements Analyzer {
  /** The outages, oldest first. Set by `finish`. */
  detectedOutages: readonly Outage[] = [];
  /** True if the recording proves at least once that a write could commit. */
  wasWritable = false;
  readonly #context: AnalysisContext;
  readonly #network: { readonly cuts: readonly LinkOutage[] };
  readonly #unprovenPeriods: UnprovenPeriod[] = [];
  /** The time at which each node last acknowledged the leader of the latest term. */
  readonly #lastAckMsByNode = new Map<NodeId, number>();
  #lastQuorumProof: QuorumProof | null = null;
  /** True if there was a time after the last proof at which no node was recording. */
  #hasRecordingGap = false;
  #commitIndex: Index = 0;

  constructor(context: AnalysisContext, network: { readonly cuts: readonly LinkOutage[] }) {
    this.#context = context;
    this.#network = network;
  }

  visit(record: IncidentRecord, node: NodeView): void {
    const context = this.#context;
    const { nowMs } = context;
    if (record.type === "log" && context.isInitialState) {
      this.#commitIndex = Math.max(this.#commitIndex, record.commitIndex);
      // The first election of a new cluster is not an outage.
      if (node.isNew && node.startTimesMs.at(-1) === nowMs) return;
      this.#lastQuorumProof ??= { atMs: nowMs, term: null, leaderId: null };
    } else if (record.type === "effects") {
      const { leaderId } = node;
      if (leaderId !== null && leaderId !== node.id && context.node(leaderId).isRecording) return;
      const doneIndex = Math.min(record.commitIndex, record.durableIndex);
      if (doneIndex > this.#commitIndex) {
        this.#commitIndex = doneIndex;
        this.#recordQuorumProof(nowMs, node);
      } else if (node.role === "leader" && !node.isFull && doneIndex === record.lastIndex) {
        const times = context.voters.map((id) =>
          id === node.id ? nowMs : this.#lastAckMsByNode.get(id) ?? -Infinity
        );
        this.#recordQuorumProof(times.sort((a, b) => b - a)[times.length >> 1] ?? 0, node);
      }
    } else if (record.type === "input" && record.input.type === "message") {
      const { from, message } = record.input;
      if (message.term !== node.term || message.term < this.#proofTermMin) return;
      if (message.type === "appendEntriesResponse" && !message.storageFull) {
        this.#lastAckMsByNode.set(from, nowMs);
      }
      // If the leader has no recording, treat its heartbeat to a caught-up follower as proof that a
      // write could commit. An idle witness stores no entries, so it is never caught up.
      if (message.type !== "appendEntriesRequest" || context.node(from).isRecording) return;
      const isWitness = context.members.at(-1)?.witness === node.id && !node.isFull;
      const isCaughtUp = message.leaderCommit >= node.lastIndex &&
        node.termRuns.at(-1)?.term === node.term;
      if (isWitness || isCaughtUp) this.#recordQuorumProof(nowMs, node);
    } else if (record.type === "end") {
      this.#hasRecordingGap ||= [...context.nodes.values()].every((one) =>
        one === node || !one.isRecording
      );
    }
  }

  /** Must run after all other analyzers have finished, because their events explain the outages. */
  finish(): void {
    const context = this.#context;
    if (this.#lastQuorumProof !== null) this.#addUnprovenPeriod(this.#lastQuorumProof, null);
    const evidence = { context, moments: context.sortedEvents(), cuts: this.#network.cuts };
    this.detectedOutages = this.#unprovenPeriods.flatMap((period) => findOutages(period, evidence));
    for (const { span, isUndated, durationMs, cause, headline } of this.detectedOutages) {
      const isSerious = durationMs >= context.electionTimeoutMs || cause === "quorum_lost";
      context.addEvent({
        kind: isUndated ? "undated_outage" : "no_commit",
        atMs: span[0],
        untilMs: span[1],
        nodes: [],
        weight: isSerious ? WEIGHTS.trouble : WEIGHTS.notable,
        text: headline,
      });
    }
  }

  /**
   * The lowest term that can still prove that a write could commit. After a gap in the recordings
   * any term counts, because a recovered cluster may have a lower term.
   */
  get #proofTermMin(): Term {
    return this.#hasRecordingGap ? 0 : this.#lastQuorumProof?.term ?? 0;
  }

  #recordQuorumProof(atMs: number, { term, leaderId }: NodeView): void {
    const { nowMs, electionTimeoutMs } = this.#context;
    // Ignore acknowledgements older than an election timeout. They may date from before a gap in
    // the recordings.
    if (atMs < nowMs - electionTimeoutMs) return;
    const last = this.#lastQuorumProof;
    if (atMs < (last?.atMs ?? 0) || term < this.#proofTermMin) return;
    const proof = { atMs, term, leaderId };
    if (last !== null) {
      const isLate = atMs - last.atMs > electionTimeoutMs;
      if (isLate || this.#hasRecordingGap || term !== last.term) {
        this.#addUnprovenPeriod(last, proof);
      }
    }
    this.#lastQuorumProof = proof;
    this.#hasRecordingGap = false;
    this.wasWritable = true;
  }

  /** `next` is null if the recording ends without another proof. */
  #addUnprovenPeriod(last: QuorumProof, next: QuorumProof | null): void {
    if (next !== null && this.#unprovenPeriods.length === TIMELINE_EVENTS_MAX) {
      this.#context.droppedCount += 1;
      return;
    }
    const isNewTerm = next !== null && last.term !== null && next.term! > last.term;
    this.#unprovenPeriods.push({
      span: [last.atMs, next?.atMs ?? this.#context.nowMs],
      isStartProven: last.term !== null,
      isEndProven: next !== null,
      leaderId: last.leaderId,
      newLeaderId: isNewTerm ? next.leaderId : null,
    });
  }
}
