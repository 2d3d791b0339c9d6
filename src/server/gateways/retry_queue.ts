/**
 * Limits the time that one turn of the event loop spends on the retries of a gateway.
 *
 * If a turn takes longer than the retry delay, every waiting request is due again in the next turn.
 * Hundreds of rejected requests would therefore keep all turns long, and delay lock renewals.
 * Connections take turns, so that one with many requests does not delay the others.
 *
 * @module
 */
import { WorkQueue } from "../../base/collections/work_queue.ts";
import type { Clock } from "../../base/runtime/runtime.ts";

export const TURN_RETRY_MS = 10;

/** A connection that has requests whose retry is due. */
export interface RetryingConnection {
  /** Retries the oldest of those requests. Returns true if more are due. */
  retryNext(): boolean;
}

export class RetryQueue {
  readonly #clock: Pick<Clock, "nowMs" | "defer">;
  readonly #connections = new WorkQueue<RetryingConnection>();
  /** The end of this turn's time for retries, or null before its first retry. */
  #endMs: number | null = null;

  constructor(clock: Pick<Clock, "nowMs" | "defer">) {
    this.#clock = clock;
  }

  /** Runs the retries of the connection now, or in later turns. */
  add(connection: RetryingConnection): void {
    this.#connections.add(connection);
    this.#run();
  }

  #run(): void {
    if (this.#endMs === null) this.#clock.defer(() => this.#endTurn());
    const endMs = this.#endMs ??= this.#clock.nowMs() + TURN_RETRY_MS;
    while (this.#connections.size > 0 && this.#clock.nowMs() < endMs) {
      const connection = this.#connections.take();
      if (connection.retryNext()) this.#connections.add(connection);
    }
  }

  #endTurn(): void {
    this.#endMs = null;
    if (this.#connections.size > 0) this.#run();
  }
}
