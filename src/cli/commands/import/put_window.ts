/**
 * Pipelines puts, with limits on the number of puts and bytes in flight.
 *
 * Two puts of the same key are never in flight together, because a retry could change their order.
 *
 * @module
 */
import { IMPORT_INFLIGHT_BYTES_MAX, IMPORT_INFLIGHT_PUTS_MAX } from "../../../base/limits.ts";
import { toByteString } from "../../../base/text/byte_string.ts";

/** `recordNumber` is the position of the record in the input. */
export interface LinePut {
  readonly recordNumber: number;
  readonly key: Uint8Array;
  readonly bytes: number;
  readonly send: () => Promise<unknown>;
}

export class PutWindow {
  /** The failed put with the lowest record number. */
  failure: { readonly number: number; readonly error: unknown } | null = null;
  readonly #inFlight = new Map<string, Promise<void>>();
  #inFlightBytes = 0;

  /**
   * Waits for capacity, but not for the response. Sends nothing and returns false if an earlier put
   * has failed.
   */
  async add(put: LinePut): Promise<boolean> {
    const key = toByteString(put.key);
    await this.#inFlight.get(key);
    while (this.#isFull(put.bytes) && this.failure === null) {
      await Promise.race(this.#inFlight.values());
    }
    if (this.failure !== null) return false;
    this.#inFlightBytes += put.bytes;
    const sent = put.send().catch((error) => {
      const isFirst = this.failure === null || put.recordNumber < this.failure.number;
      if (isFirst) this.failure = { number: put.recordNumber, error };
    }).then(() => {
      this.#inFlightBytes -= put.bytes;
      this.#inFlight.delete(key);
    });
    this.#inFlight.set(key, sent);
    return true;
  }

  async drain(): Promise<void> {
    await Promise.all(this.#inFlight.values());
  }

  #isFull(bytes: number): boolean {
    const count = this.#inFlight.size;
    if (count === 0) return false;
    return count >= IMPORT_INFLIGHT_PUTS_MAX ||
      this.#inFlightBytes + bytes > IMPORT_INFLIGHT_BYTES_MAX;
  }
}
