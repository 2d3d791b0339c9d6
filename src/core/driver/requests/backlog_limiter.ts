/**
 * Limits the unapplied commands in the leader's log to the number needed to keep the node and the
 * network busy. The order of the log is fixed, so a new client would have to wait for the whole
 * backlog. Commands that are held in the queue can instead be scheduled round-robin across clients.
 *
 * Commands differ in their cost, so the limit also follows the measured speed of the state machine.
 * It is measured in _periods_, each of which has `BACKLOG_APPLY_MS` of apply time.
 *
 * @module
 */
import {
  BACKLOG_APPLY_MS,
  PROPOSALS_BATCH_MAX,
  PROPOSALS_PER_MS_MAX,
} from "../../../base/limits.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import type { AppliedPosition } from "../inbox.ts";
import type { Proposals } from "./proposals.ts";

/** One pause of the process must not fill a period, because cheap commands would then look costly. */
const SAMPLE_MS_MAX = BACKLOG_APPLY_MS / 4;

type Progress = Pick<AppliedPosition, "index" | "applyMs">;

export class BacklogLimiter {
  /** The number and the sum of all observed times from appending a command to applying it. */
  readonly commitTimings: { count: number; totalMs: number } = { count: 0, totalMs: 0 };
  readonly #clock: Clock;
  readonly #proposals: Pick<Proposals, "inLogCount">;
  /** True while queued commands must wait until some commands in the log are applied. */
  #isHoldingProposals = false;
  /** The shortest observed time from appending a command to applying it. */
  #minCommitLatencyMs = 0;
  /**
   * The last two times from appending a command to committing it. They exclude the wait behind the
   * backlog, which would otherwise sustain itself.
   */
  #commitMs = { previous: 0, latest: 0 };
  #timedEntry: { readonly index: Index; readonly atMs: number; isCommitted: boolean } | null = null;
  #period: { readonly startIndex: Index; applyMs: number } = { startIndex: 0, applyMs: 0 };
  /** The total apply time at the last call of `applied`. */
  #lastApplyMs = 0;
  #entriesPerPeriod = Infinity;

  constructor(clock: Clock, proposals: Pick<Proposals, "inLogCount">) {
    this.#clock = clock;
    this.#proposals = proposals;
  }

  shouldHoldProposals(mayHold: boolean): boolean {
    this.#isHoldingProposals = mayHold && this.#isFull;
    return this.#isHoldingProposals;
  }

  /** How many commands the next batch may have. It is at least one. */
  get batchCountMax(): number {
    const count = Math.ceil(this.#affordableCount - this.#proposals.inLogCount);
    return Math.max(1, Math.min(PROPOSALS_BATCH_MAX, count));
  }

  onAppended(index: Index): void {
    this.#timedEntry ??= { index, atMs: this.#clock.nowMs(), isCommitted: false };
  }

  onCommitted(index: Index): void {
    const timed = this.#timedEntry;
    if (timed === null || timed.isCommitted || index < timed.index) return;
    timed.isCommitted = true;
    this.#commitMs = { previous: this.#commitMs.latest, latest: this.#clock.nowMs() - timed.atMs };
  }

  /** Returns true if held commands can now proceed. */
  applied({ index, applyMs }: Progress): boolean {
    this.#measureSpeed(index, applyMs);
    if (this.#timedEntry !== null && index >= this.#timedEntry.index) {
      const tookMs = this.#clock.nowMs() - this.#timedEntry.atMs;
      this.#timedEntry = null;
      this.commitTimings.count += 1;
      this.commitTimings.totalMs += tookMs;
      this.#minCommitLatencyMs = this.#minCommitLatencyMs === 0
        ? tookMs
        : Math.min(this.#minCommitLatencyMs, tookMs);
    }
    return this.#isHoldingProposals && !this.#isFull;
  }

  /**
   * Resets the latency, which may differ under a new leader. Returns true if commands were being
   * held, which this node may now have to reject.
   */
  roleChanged(): boolean {
    this.#timedEntry = null;
    this.#minCommitLatencyMs = 0;
    this.#commitMs = { previous: 0, latest: 0 };
    return this.#isHoldingProposals;
  }

  #measureSpeed(index: Index, totalApplyMs: number): void {
    this.#period.applyMs += Math.min(totalApplyMs - this.#lastApplyMs, SAMPLE_MS_MAX);
    this.#lastApplyMs = totalApplyMs;
    const count = index - this.#period.startIndex;
    if (this.#period.applyMs >= BACKLOG_APPLY_MS) {
      this.#entriesPerPeriod = count;
      this.#period = { startIndex: index, applyMs: 0 };
    } else {
      // Cheap commands raise the limit at once, because very many are needed to complete a period.
      this.#entriesPerPeriod = Math.max(this.#entriesPerPeriod, count);
    }
  }

  /** Enough commands to keep the state machine busy during one commit, and for one more period. */
  get #affordableCount(): number {
    // One long commit may only be a pause of the process.
    const latencyMs = Math.min(this.#commitMs.previous, this.#commitMs.latest);
    const periods = 1 + latencyMs / BACKLOG_APPLY_MS;
    return periods * Math.max(1, this.#entriesPerPeriod);
  }

  get #isFull(): boolean {
    const inFlightMax = PROPOSALS_PER_MS_MAX * this.#minCommitLatencyMs;
    const countMax = Math.max(PROPOSALS_BATCH_MAX, inFlightMax);
    return this.#proposals.inLogCount >= Math.min(countMax, this.#affordableCount);
  }
}
