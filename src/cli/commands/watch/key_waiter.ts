/**
 * Lets `raft wait` sleep until a key changes. Uses a watch on the key, and falls back to polling if
 * the watch is unavailable.
 *
 * @module
 */
import type { KeyValueWatch } from "../../../client/key_value/key_value_watch.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";

export class KeyWaiter {
  readonly #clock: Clock;
  readonly #watch: KeyValueWatch;
  #isWatching = false;
  #isNotified = false;
  #wake = (): void => {};

  /**
   * The waiter is also woken when the watch is established, because the key may have changed
   * earlier.
   */
  constructor(clock: Clock, watch: KeyValueWatch) {
    this.#clock = clock;
    this.#watch = watch;
    void this.#listen();
  }

  /** Resolves after the key may have changed since the previous call, or after a timeout. */
  async wait({ pauseMs, leftMs }: { pauseMs: number; leftMs: number }): Promise<void> {
    if (!this.#isNotified) {
      await new Promise<void>((resolve) => {
        const timer = this.#clock.setTimer(resolve, this.#isWatching ? leftMs : pauseMs);
        this.#wake = () => {
          this.#clock.clearTimer(timer);
          resolve();
        };
      });
    }
    this.#isNotified = false;
  }

  close(): void {
    this.#watch.close();
  }

  async #listen(): Promise<void> {
    try {
      await this.#watch.ready();
      this.#isWatching = true;
      this.#notify();
      for await (const _ of this.#watch) this.#notify();
    } catch {
      // Fall back to polling. For example, the node may have reached its limit of watches.
    }
    this.#isWatching = false;
    this.#notify();
  }

  #notify(): void {
    this.#isNotified = true;
    this.#wake();
  }
}
