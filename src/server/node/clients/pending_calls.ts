/**
 * The pending calls of one client connection. A call's signal is aborted when its caller has gone.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";

const CHECK_MS = 1_000;

/**
 * A forwarding node that waits for a reply sends a status probe every second, unless it is
 * receiving data. It counts as dead after this many checks without traffic, because a host that
 * loses power does not close its connections. Counting checks tolerates a pause of this process.
 */
const QUIET_CHECKS_MAX = 4;

export class PendingCalls {
  readonly #clock: Clock;
  readonly #connection: { readonly unreadBytes: number };
  readonly #isFromNode: boolean;
  readonly #controllers = new Map<number, AbortController>();
  #quietChecks = 0;
  #timer: TimerHandle | null = null;

  constructor(clock: Clock, connection: { readonly unreadBytes: number }, isFromNode: boolean) {
    this.#clock = clock;
    this.#connection = connection;
    this.#isFromNode = isFromNode;
  }

  add(correlationId: number): AbortSignal {
    const controller = new AbortController();
    this.#controllers.set(correlationId, controller);
    if (this.#isFromNode) this.#timer ??= this.#clock.setTimer(() => this.#check(), CHECK_MS);
    return controller.signal;
  }

  delete(correlationId: number): void {
    this.#controllers.delete(correlationId);
  }

  noteTraffic(): void {
    this.#quietChecks = 0;
  }

  abort(correlationId: number): void {
    this.#controllers.get(correlationId)?.abort();
  }

  /** The newest call is first, so that no call starts when an earlier one frees its resources. */
  abortAll(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    for (const controller of [...this.#controllers.values()].reverse()) controller.abort();
  }

  #check(): void {
    this.#timer = null;
    if (this.#controllers.size === 0) return;
    this.#quietChecks = this.#connection.unreadBytes > 0 ? 0 : this.#quietChecks + 1;
    if (this.#quietChecks >= QUIET_CHECKS_MAX) this.abortAll();
    else this.#timer = this.#clock.setTimer(() => this.#check(), CHECK_MS);
  }
}
