/**
 * Lets `raft wait` sleep until a key changes. Uses a watch on the key, and falls back to polling if
 * the watch is unavailable.
 *
 * @module
 */
import type { KeyValueWatch } from "../../../../client/key_value/key_value_watch.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";

export class KeyAlarm {
  readonly #clock: Clock;
  readonly #watch: KeyValueWatch;
  /** True while the watch is established, so every change will be reported. */
  #isSet = false;
  #hasRung = false;
  #wake = (): void => {};

  /**
   * Starts reading from the watch. The waiter is also woken once when the watch is established,
   * because the key may have changed before that.
   */
  constructor(clock: Clock, watch: KeyValueWatch) {
    this.#clock = clock;
    this.#watch = watch;
    void this.#listen();
  }

  /**
   * Resolves after the key may have changed since the previous call, or after a timeout. The
   * timeout is `leftMs` while the watch is established, and the polling interval `pauseMs`
   * otherwise.
   */
  async wait({ pauseMs, leftMs }: { pauseMs: number; leftMs: number }): Promise<void> {
    if (!this.#hasRung) {
      await new Promise<void>((resolve) => {
        const timer = this.#clock.setTimer(resolve, this.#isSet ? leftMs : pauseMs);
        this.#wake = () => {
          this.#clock.clearTimer(timer);
          resolve();
        };
      });
    }
    this.#hasRung = false;
  }

  close(): void {
    this.#watch.close();
  }

  async #listen(): Promise<void> {
    try {
      await this.#watch.ready();
      this.#isSet = true;
      this.#ring();
      for await (const _ of this.#watch) this.#ring();
    } catch {
      // The watch failed, for example because an older cluster does not support watches. Fall back
      // to polling.
    }
    this.#isSet = false;
    this.#ring();
  }

  #ring(): void {
    this.#hasRung = true;
    this.#wake();
  }
}
