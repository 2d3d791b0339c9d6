/**
 * Issues the leader's tickets, and reports the outcome of a call whose reply was lost.
 *
 * A _ticket_ has this leader's random _epoch_ and the version of the database. A sender puts a
 * _stamp_ on each write: a ticket and a random id. The commit stores a _receipt_ with that id and
 * the reply. Changing the epoch invalidates all earlier tickets.
 *
 * @module
 */
import type { ArrayQueue } from "../../../base/collections/array_queue.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import { PartEncoder } from "../pages/page_change.ts";
import { encodeFailure } from "../protocol/sql_call.ts";
import { CLEAR_ALARM } from "../protocol/sql_limits.ts";
import { encodeNotRun, encodeTicket, NO_EPOCH, randomId, type Stamp } from "../protocol/stamp.ts";
import { leadershipLostError, MISSING_REPLY_MESSAGES, QUESTION_DENIED } from "./service_advice.ts";
import type { PipelineCall, ServiceParts } from "./service_parts.ts";

const CHECK_MS = 10;
/**
 * A change applies only to the database version that it names. No database reaches this version, so
 * the change has no effect. `CLEAR_ALARM` uses the reserved version below it.
 */
const VOID_CHANGE = { version: CLEAR_ALARM.version + 1, changeId: 0, part: 0, pageCount: 0 };

export class Tickets {
  readonly #parts: ServiceParts;
  readonly #pendingCalls: ArrayQueue<PipelineCall>;
  readonly #closed: AbortSignal;
  #epoch: string;
  #encoder: PartEncoder | null = null;

  constructor(parts: ServiceParts, pendingCalls: ArrayQueue<PipelineCall>, closed: AbortSignal) {
    this.#parts = parts;
    this.#pendingCalls = pendingCalls;
    this.#closed = closed;
    this.#epoch = randomId(parts.host.random);
  }

  /** A call with any other stamp must not commit. */
  accepts({ epoch }: Stamp): boolean {
    return epoch === this.#epoch;
  }

  /**
   * Returns the reply for a call that will never commit. It has a new ticket for the next attempt.
   */
  notRun(): Uint8Array {
    return encodeNotRun(encodeTicket(this.#epoch, this.#parts.machine.files.state.version));
  }

  /** Returns the original reply of the call with this stamp, `NOT_RUN` or `OUTCOME_UNKNOWN`. */
  async answer(stamp: Stamp, caller: ServiceCaller): Promise<Uint8Array> {
    // This method proposes an entry and can reveal the reply to a write, so it needs write access.
    if (caller.may === "read") return encodeFailure(QUESTION_DENIED);
    // The sender had no recent ticket, and no leader commits a call with such a stamp.
    if (stamp.epoch === NO_EPOCH) return this.notRun();
    await this.#makeOutcomeFinal(stamp);
    const { receipts, files } = this.#parts.machine;
    const outcome = receipts.find(stamp.id, stamp.version, files.state.version);
    if (outcome instanceof Uint8Array) return outcome;
    if (outcome === "not_run") return this.notRun();
    // Any other outcome names the reason why the receipts cannot supply the reply.
    return encodeFailure({ code: "OUTCOME_UNKNOWN", message: MISSING_REPLY_MESSAGES[outcome] });
  }

  /** Afterwards, this node has applied every change that can ever contain the call. */
  async #makeOutcomeFinal(stamp: Stamp): Promise<void> {
    const { host } = this.#parts;
    // The call may still be in the network. With a new epoch, this leader refuses it.
    if (this.accepts(stamp)) this.#epoch = randomId(host.random);
    // If the call has already arrived, it may still commit, so wait until it has finished.
    const call = this.#pendingCalls.toArray().find(({ receiptId }) => receiptId === stamp.id);
    while (call !== undefined && this.#pendingCalls.has(call)) {
      await sleep(host.clock, CHECK_MS);
      this.#throwIfClosed();
    }
    // A change that any leader has proposed earlier commits before this one, or never.
    this.#encoder ??= new PartEncoder();
    await host.propose(this.#encoder.finish(VOID_CHANGE));
    this.#throwIfClosed();
  }

  #throwIfClosed(): void {
    if (this.#closed.aborted) throw leadershipLostError();
  }
}
