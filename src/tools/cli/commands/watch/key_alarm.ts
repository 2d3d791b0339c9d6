/**
 * An alarm that wakes whoever waits for a key: by a watch, and where the cluster knows none, every
 * now and then.
 *
 * @module
 */
import type { KeyValueWatch } from "../../../../client/key_value/key_value_watch.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";

export class KeyAlarm {
  readonly #clock: Clock;
  readonly #watch: KeyValueWatch;
  /** Whether the watch tells every change. */
  #isSet = false;
  #hasRung = false;
  #wake = (): void => {};

  /** Begins to listen. It rings when the watch has begun: something may have come before. */
  constructor(clock: Clock, watch: KeyValueWatch) {
    this.#clock = clock;
    this.#watch = watch;
    void this.#listen();
  }

  /**
   * Resolves when the key has changed since the last call, at the latest after `leftMs`; after
   * `pauseMs` where nobody would tell.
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

  /** Ends the watch. */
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
      // A cluster of an older version, say: who waits looks again and again.
    }
    this.#isSet = false;
    this.#ring();
  }

  #ring(): void {
    this.#hasRung = true;
    this.#wake();
  }
}
