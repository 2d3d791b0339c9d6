/**
 * A slab for copies of small byte strings that may be kept for long.
 *
 * @module
 */

import type { Bytes } from "../../base/types.ts";
import { RESULT_COPIED_BYTES_MAX } from "../../core/wire/messages/client_codec.ts";

/** Small copies share allocations of this size; one that is kept holds no more in memory. */
const SLAB_BYTES = 8 * 1024;

/** A copy is small up to this size. */
const SMALL_BYTES = 1024;

const EMPTY = new Uint8Array(0);

/**
 * A chunk that has arrived, with about so many answers, in the pieces that it is read in. Where
 * they are many and small, it is copied a slab at a time, so that none needs a copy of its own.
 */
export function piecesOf(chunk: Uint8Array, answerCount: number): Uint8Array[] {
  if (chunk.length <= SLAB_BYTES || chunk.length > answerCount * SMALL_BYTES) return [chunk];
  const pieces: Uint8Array[] = [];
  for (let start = 0; start < chunk.length; start += SLAB_BYTES) {
    pieces.push(new Uint8Array(chunk.subarray(start, start + SLAB_BYTES)));
  }
  return pieces;
}

/**
 * Detaches what a caller may keep from the chunk that it arrived in, which would stay in memory as
 * long. An allocation for each copy costs half a microsecond on some runtimes, so they share some.
 */
export class ByteSlab {
  #slab = EMPTY;
  #used = 0;
  #handedOver: Uint8Array = EMPTY;

  /**
   * The bytes of an answer's result in other memory, unless they are most of the memory that they
   * lie in, that is no larger than a slab, or the codec has copied them already.
   */
  detach(view: Uint8Array): Bytes {
    // No runtime receives into shared memory.
    const bytes = view as Bytes;
    const { length } = bytes;
    if (length <= RESULT_COPIED_BYTES_MAX) return bytes;
    const keptBytes = bytes.buffer.byteLength;
    return keptBytes <= Math.max(SLAB_BYTES, 2 * length) ? bytes : this.copy(bytes);
  }

  /** Nobody changes these bytes while their request, which is made next, has no outcome. */
  handOver(bytes: Uint8Array): void {
    this.#handedOver = bytes;
  }

  /** The bytes of a request, to be sent later and again: a copy, unless they were handed over. */
  keep(bytes: Uint8Array): Uint8Array {
    if (bytes !== this.#handedOver) return this.copy(bytes);
    this.#handedOver = EMPTY;
    return bytes;
  }

  /** A copy of bytes that somebody else may change. */
  copy(bytes: Uint8Array): Bytes {
    const { length } = bytes;
    // Not by `slice`: that of a Buffer shares its memory.
    if (length > SMALL_BYTES) return new Uint8Array(bytes);
    if (this.#used + length > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#used = 0;
    }
    const start = this.#used;
    this.#used = start + length;
    this.#slab.set(bytes, start);
    return this.#slab.subarray(start, this.#used);
  }
}
