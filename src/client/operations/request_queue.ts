/**
 * The client's FIFO queue for requests beyond the limit of {@linkcode CLIENT_REQUESTS_MAX} requests
 * in flight. Sending more requests at once would not make the cluster respond sooner.
 *
 * @module
 */
import { counted } from "../../base/text/counted.ts";
import { OverloadedError } from "../../base/errors.ts";
import { REQUESTS_QUEUED_BYTES_MAX, REQUESTS_QUEUED_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { Fifo } from "../../base/collections/fifo.ts";
import type { Operation } from "./operation.ts";

/** Each scan for expired requests walks the whole queue, so a timeout may be this late. */
const LATE_MS_MAX = 25;

export class RequestQueue {
  readonly #clock: Clock;
  readonly #deadlineTimer: EarliestTimer;
  readonly #operations = new Fifo<Operation>();
  #queuedBytes = 0;

  constructor(clock: Clock, expired: (operation: Operation) => void) {
    this.#clock = clock;
    this.#deadlineTimer = new EarliestTimer(clock, () => this.#expireOverdueOperations(expired));
  }

  get size(): number {
    return this.#operations.size;
  }

  get isEmpty(): boolean {
    return this.size === 0;
  }

  /**
   * Fails the operation if the queue is full. A watch is always accepted, because it may only be
   * reconnecting.
   */
  add(operation: Operation): void {
    const count = this.#operations.size;
    const isFull = count >= REQUESTS_QUEUED_MAX ||
      (count > 0 && this.#queuedBytes + operation.bytes > REQUESTS_QUEUED_BYTES_MAX);
    if (isFull && !operation.isLongLived) {
      const message = `The client's request queue is full with ${counted(count, "request")} ` +
        `(${counted(this.#queuedBytes, "byte")}): await responses before you send more`;
      return operation.fail(new OverloadedError(message, operation.errorOptions()));
    }
    this.#operations.add(operation);
    this.#queuedBytes += operation.bytes;
    this.#deadlineTimer.arm(operation.deadlineMs);
  }

  get first(): Operation | null {
    return this.#operations.first;
  }

  /** Returns false if the operation was not in the queue. */
  remove(operation: Operation): boolean {
    if (!this.#operations.delete(operation)) return false;
    this.#queuedBytes -= operation.bytes;
    if (this.isEmpty) this.#deadlineTimer.clear();
    return true;
  }

  #expireOverdueOperations(expired: (operation: Operation) => void): void {
    const nowMs = this.#clock.nowMs();
    let earliestMs = Infinity;
    for (const operation of this.#operations.toArray()) {
      if (operation.deadlineMs <= nowMs) expired(operation);
      else earliestMs = Math.min(earliestMs, operation.deadlineMs);
    }
    if (!this.isEmpty) this.#deadlineTimer.arm(Math.max(earliestMs, nowMs + LATE_MS_MAX));
  }
}
