/**
 * The leader lease (dissertation §6.4.1). Followers promise not to elect another leader for some
 * time. This module tracks, on the leader's clock, how long the promises of a quorum remain valid.
 * The core reports which round of messages the promises belong to: see consensus/confirmation.ts.
 *
 * A follower's promise starts when the follower receives the round. The leader starts the lease
 * before it sends the round, and subtracts a safety margin. The lease therefore expires before the
 * promises do, provided that the clocks drift apart by less than the margin during one promise.
 * Lease reads depend on this assumption, and ReadIndex does not.
 *
 * Only a broken clock drifts by 10%. However, a monotonic clock can also stop, for example while a
 * virtual machine is suspended. The wall clock may still advance in that case, so the lease expires
 * as soon as either clock passes the deadline.
 *
 * @module
 */
import type { RoundPromised, RoundStarted } from "../consensus/effects.ts";
import { LEASE_DRIFT_MS, LEASE_DRIFT_SHARE, LEASE_ROUNDS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Term } from "../../base/types.ts";

interface HeartbeatRound {
  readonly readSequence: number;
  /** The monotonic time just before the round was sent. */
  readonly atMs: number;
  readonly wallMs: number;
}

/**
 * Returns the duration of the leader's lease: the followers' promise minus a margin for clock
 * drift. It counts from when the round was sent.
 */
export function leaseDurationMs(promiseMs: number): number {
  return Math.max(0, promiseMs * (1 - LEASE_DRIFT_SHARE) - LEASE_DRIFT_MS);
}

export class LeaderLease {
  readonly #clock: Clock;
  #term: Term = 0;
  /** The message rounds that a quorum has not acknowledged yet, oldest first. */
  #unackedRounds: HeartbeatRound[] = [];
  #quorumPromise: { readonly round: HeartbeatRound; readonly durationMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Must be called before the round's messages are sent. */
  roundStarted({ term, readSequence }: RoundStarted): void {
    if (term !== this.#term) {
      this.#term = term;
      this.#unackedRounds = [];
      this.#quorumPromise = null;
    }
    const clock = this.#clock;
    this.#unackedRounds.push({ readSequence, atMs: clock.nowMs(), wallMs: clock.wallMs() });
    // Dropping the oldest round is safe: the lease then relies on an even older round, or is not
    // held.
    if (this.#unackedRounds.length > LEASE_ROUNDS_MAX) this.#unackedRounds.shift();
  }

  /** Extends the lease after a quorum has acknowledged this round and all earlier rounds. */
  onQuorumAck({ term, readSequence, promiseMs }: RoundPromised): void {
    if (term !== this.#term) return;
    let acked: HeartbeatRound | null = null;
    while (this.#unackedRounds.length > 0 && this.#unackedRounds[0]!.readSequence <= readSequence) {
      acked = this.#unackedRounds.shift()!;
    }
    if (acked === null) return;
    this.#quorumPromise = { round: acked, durationMs: leaseDurationMs(promiseMs) };
  }

  isHeldIn(term: Term): boolean {
    const promised = this.#quorumPromise;
    if (promised === null || term !== this.#term) return false;
    const { round, durationMs } = promised;
    return this.#clock.nowMs() - round.atMs < durationMs &&
      this.#clock.wallMs() - round.wallMs < durationMs;
  }
}
