/**
 * A slab allocator for copies of small byte arrays, which the application may retain.
 *
 * @module
 */

import type { Bytes } from "../../base/types.ts";
import { RESULT_COPIED_BYTES_MAX } from "../../wire/messages/client_codec.ts";

/** A retained small copy keeps at most this much memory alive. */
const SLAB_BYTES = 8 * 1024;

const SMALL_BYTES = 1024;

const EMPTY = new Uint8Array(0);

/**
 * If a received chunk holds many small responses, copies it into slab-sized buffers, so that no
 * response needs its own copy.
 */
export function splitChunk(chunk: Uint8Array, responseCount: number): Uint8Array[] {
  if (chunk.length <= SLAB_BYTES || chunk.length > responseCount * SMALL_BYTES) return [chunk];
  const parts: Uint8Array[] = [];
  for (let start = 0; start < chunk.length; start += SLAB_BYTES) {
    parts.push(new Uint8Array(chunk.subarray(start, start + SLAB_BYTES)));
  }
  return parts;
}

/**
 * Copies results out of the network buffer in which they arrived, because a retained result would
 * keep that whole buffer alive. Small copies share a slab, because an allocation costs half a
 * microsecond on some runtimes.
 */
export class ByteSlab {
  #slab = EMPTY;
  #usedBytes = 0;
  #zeroCopyBytes: Uint8Array = EMPTY;

  /**
   * Returns result bytes that are safe to retain. The codec has already copied the smallest
   * results.
   */
  retainResult(view: Uint8Array): Bytes {
    // The cast is safe, because no runtime receives data into a `SharedArrayBuffer`.
    const bytes = view as Bytes;
    const { length } = bytes;
    if (length <= RESULT_COPIED_BYTES_MAX) return bytes;
    const keptBytes = bytes.buffer.byteLength;
    return keptBytes <= Math.max(SLAB_BYTES, 2 * length) ? bytes : this.copy(bytes);
  }

  /**
   * Lets the next `retainRequest` call use these bytes without a copy. The caller must not modify them until
   * the request has finished.
   */
  handOver(bytes: Uint8Array): void {
    this.#zeroCopyBytes = bytes;
  }

  /** Returns request bytes that stay unchanged for retries. */
  retainRequest(bytes: Uint8Array): Uint8Array {
    if (bytes !== this.#zeroCopyBytes) return this.copy(bytes);
    this.#zeroCopyBytes = EMPTY;
    return bytes;
  }

  copy(bytes: Uint8Array): Bytes {
    const { length } = bytes;
    // Do not use `slice`, because `Buffer.slice` shares memory instead of copying.
    if (length > SMALL_BYTES) return new Uint8Array(bytes);
    if (this.#usedBytes + length > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#usedBytes = 0;
    }
    const start = this.#usedBytes;
    this.#usedBytes = start + length;
    this.#slab.set(bytes, start);
    return this.#slab.subarray(start, this.#usedBytes);
  }
}
