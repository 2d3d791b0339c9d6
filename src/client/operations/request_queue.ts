/**
 * The queue of requests that wait in the client for their turn: a cluster answers no sooner for
 * being sent more, so beyond {@linkcode CLIENT_REQUESTS_MAX} requests under way the next ones stay
 * here, in their order.
 *
 * @module
 */
import { counted } from "../../base/counted.ts";
import { OverloadedError } from "../../base/errors.ts";
import { REQUESTS_QUEUED_BYTES_MAX, REQUESTS_QUEUED_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { Fifo } from "../../base/collections/fifo.ts";
import type { Operation } from "./operation.ts";

/**
 * What times out here may hear of it so late, in milliseconds: each look goes through the whole
 * queue.
 */
const LATE_MS_MAX = 25;

/** Operations in the order in which they came. */
export class RequestQueue {
  readonly #clock: Clock;
  readonly #timer: EarliestTimer;
  readonly #operations = new Fifo<Operation>();
  #bytes = 0;

  /** Creates an empty queue; `expired` ends an operation whose time is over. */
  constructor(clock: Clock, expired: (operation: Operation) => void) {
    this.#clock = clock;
    this.#timer = new EarliestTimer(clock, () => this.#expire(expired));
  }

  /** How many wait. */
  get size(): number {
    return this.#operations.size;
  }

  /** Whether nobody waits. */
  get isEmpty(): boolean {
    return this.size === 0;
  }

  /** Takes an operation in; one too many is refused, but no watch: that may have run for long. */
  add(operation: Operation): void {
    const count = this.#operations.size;
    const isFull = count >= REQUESTS_QUEUED_MAX ||
      (count > 0 && this.#bytes + operation.bytes > REQUESTS_QUEUED_BYTES_MAX);
    if (isFull && !operation.isLasting) {
      const message = `The client's request queue is full with ${counted(count, "request")} ` +
        `(${counted(this.#bytes, "byte")}): await responses before you send more`;
      return operation.fail(new OverloadedError(message, operation.causedBy()));
    }
    this.#operations.add(operation);
    this.#bytes += operation.bytes;
    this.#timer.arm(operation.deadlineMs);
  }

  /** Who is next, or null. */
  get first(): Operation | null {
    return this.#operations.first;
  }

  /** Takes an operation out; false where it is not here. */
  remove(operation: Operation): boolean {
    if (!this.#operations.delete(operation)) return false;
    this.#bytes -= operation.bytes;
    if (this.isEmpty) this.#timer.clear();
    return true;
  }

  #expire(expired: (operation: Operation) => void): void {
    const nowMs = this.#clock.nowMs();
    let earliestMs = Infinity;
    for (const operation of this.#operations.toArray()) {
      if (operation.deadlineMs <= nowMs) expired(operation);
      else earliestMs = Math.min(earliestMs, operation.deadlineMs);
    }
    if (!this.isEmpty) this.#timer.arm(Math.max(earliestMs, nowMs + LATE_MS_MAX));
  }
}
