/**
 * A splitter of a stream of bytes into Cap'n Proto frames, for faults that hit whole messages.
 *
 * Model: a frame of the standard stream encoding starts with the count of its segments less one and
 * the size of each segment in 8-byte words, all little-endian 32-bit numbers, padded to a whole
 * word; the segments follow. A stream that does not look like this (HTTP, TLS, rubbish) is passed
 * on as it is, and so is a large frame that is written bit by bit: whoever writes it may wait for
 * an answer to what is there.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, joinBytes } from "../../../base/bytes.ts";
import { FRAME_BYTES_MAX } from "../../../base/limits.ts";

const NOTHING = new Uint8Array(0);

/** More segments than this are no frame of ours. */
const SEGMENTS_MAX = 512;

/** So much of a frame that is not whole goes on its way. */
const HELD_BYTES_MAX = 16 * 1024;

/** What goes on: a frame, or bytes that are none. */
export interface Passage {
  readonly bytes: Uint8Array;
  readonly isFrame: boolean;
}

/** Cuts one direction of one connection. */
export class FrameSplitter {
  #pending: Uint8Array = NOTHING;
  /** The stream turned out not to consist of frames. */
  #broken = false;
  /** What is still to come of a frame whose beginning was passed on. */
  #passingBytes = 0;

  /** Bytes that wait for the rest of their frame. */
  get pendingBytes(): number {
    return this.#pending.length;
  }

  /** Takes the next bytes and returns the frames that are whole now, and what passes as it is. */
  push(bytes: Uint8Array): Passage[] {
    if (this.#broken) return [{ bytes, isFrame: false }];
    const joined = this.#join(bytes);
    const passages: Passage[] = [];
    let position = 0;
    const pass = (length: number, isFrame: boolean): void => {
      const isAll = length === joined.length;
      passages.push({
        bytes: isAll ? joined : joined.subarray(position, position + length),
        isFrame,
      });
      position += length;
    };
    while (position < joined.length) {
      const available = joined.length - position;
      if (this.#passingBytes > 0) {
        const length = Math.min(this.#passingBytes, available);
        this.#passingBytes -= length;
        pass(length, false);
        continue;
      }
      const length = frameBytes(joined, position);
      if (length === "broken") {
        this.#broken = true;
        pass(available, false);
      } else if (length === "short") break;
      else if (length <= available) {
        assert(length % 8 === 0 && length > 0, () => `frame of ${length} bytes is whole words`);
        pass(length, true);
      } else if (available < HELD_BYTES_MAX) break;
      else this.#passingBytes = length;
    }
    this.#pending = position === joined.length ? NOTHING : joined.slice(position);
    return passages;
  }

  /** What waits, and then `bytes`: as they are where nothing waits, which is nearly always. */
  #join(bytes: Uint8Array): Uint8Array {
    return this.#pending.length === 0 ? bytes : joinBytes([this.#pending, bytes]);
  }
}

/** The length of the frame at `position`, as far as its table is there. */
function frameBytes(bytes: Uint8Array, position: number): number | "short" | "broken" {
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
