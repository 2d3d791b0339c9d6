/**
 * Splits a byte stream into Cap'n Proto frames, so that faults can be applied to whole messages.
 *
 * A frame starts with a segment table: the number of segments minus one, and the size of each
 * segment in 8-byte words. These are little-endian 32-bit integers, padded to a whole word.
 *
 * Other formats (HTTP, TLS, garbage) are passed through unchanged. So is a large frame that is
 * written in parts, because the writer may wait for a response before it writes the rest.
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, joinBytes } from "../../../base/bytes.ts";
import { FRAME_BYTES_MAX } from "../../../base/limits.ts";

const EMPTY = new Uint8Array(0);

/** A header with more segments than this is not a frame of our protocol. */
const SEGMENTS_MAX = 512;

const HELD_BYTES_MAX = 16 * 1024;

export interface Chunk {
  readonly bytes: Uint8Array;
  readonly isFrame: boolean;
}

export class FrameSplitter {
  #partialFrame: Uint8Array = EMPTY;
  /** True after the stream turned out not to consist of frames. */
  #isUnframed = false;
  /** The number of bytes still expected for a large frame that is being passed through. */
  #passThroughBytesLeft = 0;

  get pendingBytes(): number {
    return this.#partialFrame.length;
  }

  /** Returns the completed frames and the bytes to pass through, in stream order. */
  push(bytes: Uint8Array): Chunk[] {
    if (this.#isUnframed) return [{ bytes, isFrame: false }];
    const joined = this.#prependPartialFrame(bytes);
    const chunks: Chunk[] = [];
    let position = 0;
    const pass = (length: number, isFrame: boolean): void => {
      const isAll = length === joined.length;
      chunks.push({
        bytes: isAll ? joined : joined.subarray(position, position + length),
        isFrame,
      });
      position += length;
    };
    while (position < joined.length) {
      const available = joined.length - position;
      if (this.#passThroughBytesLeft > 0) {
        const length = Math.min(this.#passThroughBytesLeft, available);
        this.#passThroughBytesLeft -= length;
        pass(length, false);
        continue;
      }
      const length = readFrameLength(joined, position);
      if (length === "broken") {
        this.#isUnframed = true;
        pass(available, false);
      } else if (length === "short") break;
      else if (length <= available) {
        assert(length % 8 === 0 && length > 0, () =>
          `frame length ${length} is not a positive ` +
          "multiple of 8");
        pass(length, true);
      } else if (available < HELD_BYTES_MAX) break;
      else this.#passThroughBytesLeft = length;
    }
    this.#partialFrame = position === joined.length ? EMPTY : joined.slice(position);
    return chunks;
  }

  #prependPartialFrame(bytes: Uint8Array): Uint8Array {
    return this.#partialFrame.length === 0 ? bytes : joinBytes([this.#partialFrame, bytes]);
  }
}

/** Returns "short" if the segment table is incomplete, and "broken" if it is invalid. */
function readFrameLength(bytes: Uint8Array, position: number): number | "short" | "broken" {
  const available = bytes.length - position;
  if (available < 4) return "short";
  const segments = getUint32(bytes, position) + 1;
  if (segments > SEGMENTS_MAX) return "broken";
  const tableBytes = (4 + 4 * segments + 7) & ~7;
  if (available < tableBytes) return "short";
  let words = 0;
  for (let segment = 0; segment < segments; segment++) {
    words += getUint32(bytes, position + 4 + 4 * segment);
  }
  const length = tableBytes + 8 * words;
  return length > FRAME_BYTES_MAX ? "broken" : length;
}
