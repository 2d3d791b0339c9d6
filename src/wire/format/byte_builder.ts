/**
 * A growable buffer that batches many frames into one socket write.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { ByteStream } from "../../base/runtime/runtime.ts";

/** Many small messages share one allocation, called a slab. */
const SLAB_BYTES_DEFAULT = 64 * 1024;

/** The first slab is small, because many connections send little data. Later slabs double. */
const FIRST_SLAB_BYTES = 1024;

const EMPTY = new Uint8Array(0);

/**
 * An append-only byte buffer. Bytes returned by {@linkcode take} are never modified again, so a
 * socket can safely hold on to them. Later writes go after those bytes or into a new allocation.
 * @example
 * ```ts
 * import { ByteBuilder } from "./byte_builder.ts";
 *
 * const builder = new ByteBuilder();
 * const offset = builder.reserve(8);
 * builder.bytes[offset] = 1;
 * builder.take(); // 8 bytes: 1 and seven zeros
 * ```
 */
export class ByteBuilder {
  readonly #slabBytes: number;
  #nextSlabBytes: number;
  #bytes: Uint8Array = EMPTY;
  /** Offset of the first byte that `take` has not returned yet. */
  #pendingStart = 0;
  /** Offset after the last written byte. All bytes from this offset on are zero. */
  #pendingEnd = 0;
  /** A view from `#pendingStart` that `sendTo` can use again, because replies often have the same size. */
  #reusableSendView: Uint8Array = EMPTY;

  constructor(slabBytes: number = SLAB_BYTES_DEFAULT) {
    assert(slabBytes > 0, () => `slab size ${slabBytes} is not positive`);
    this.#slabBytes = slabBytes;
    this.#nextSlabBytes = Math.min(FIRST_SLAB_BYTES, slabBytes);
  }

  /** The number of bytes that {@linkcode take} would return. */
  get length(): number {
    return this.#pendingEnd - this.#pendingStart;
  }

  /** Read this after {@linkcode reserve}, because that call can replace the buffer. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  /** Appends `count` zero bytes for the caller to overwrite. Returns their offset in `bytes`. */
  reserve(count: number): number {
    assert(count >= 0, "count {} is negative", count);
    if (this.#pendingEnd + count > this.#bytes.length) this.#grow(count);
    const offset = this.#pendingEnd;
    this.#pendingEnd = offset + count;
    return offset;
  }

  append(bytes: Uint8Array): void {
    const offset = this.reserve(bytes.length);
    this.#bytes.set(bytes, offset);
  }

  take(): Uint8Array {
    const isSameView = this.#reusableSendView !== EMPTY &&
      this.#reusableSendView.length === this.length;
    const taken = isSameView
      ? this.#reusableSendView
      : this.#bytes.subarray(this.#pendingStart, this.#pendingEnd);
    this.#reusableSendView = EMPTY;
    this.#pendingStart = this.#pendingEnd;
    // Release an oversized buffer, so that later small messages do not keep it in memory.
    if (this.#bytes.length > this.#slabBytes) {
      this.#bytes = EMPTY;
      this.#pendingStart = 0;
      this.#pendingEnd = 0;
    }
    return taken;
  }

  /**
   * Writes all pending bytes to `stream`. If the stream consumes the bytes synchronously, their
   * memory is reused, because new memory costs a page fault for every 4 KiB.
   */
  sendTo(stream: Pick<ByteStream, "write">): void {
    const bytes = this.#bytes;
    const start = this.#pendingStart;
    const taken = this.take();
    const end = start + taken.length;
    const isDone = stream.write(taken);
    // Do not reuse the memory if `take` released the buffer, or if a callback of the write appended
    // more bytes.
    if (!isDone || this.#bytes !== bytes || this.#pendingEnd !== end) return;
    taken.fill(0);
    this.#reusableSendView = taken;
    this.#pendingStart = start;
    this.#pendingEnd = start;
  }

  /** Grows to at least twice the pending bytes, so that total copying stays linear. */
  #grow(count: number): void {
    const length = this.length;
    const wanted = length + count;
    const capacity = Math.max(wanted, 2 * length, this.#nextSlabBytes);
    this.#nextSlabBytes = Math.min(2 * this.#nextSlabBytes, this.#slabBytes);
    const grown = new Uint8Array(capacity);
    grown.set(this.#bytes.subarray(this.#pendingStart, this.#pendingEnd));
    this.#bytes = grown;
    this.#reusableSendView = EMPTY;
    this.#pendingStart = 0;
    this.#pendingEnd = length;
    assert(
      this.#pendingEnd + count <= grown.length,
      () => `${wanted} bytes do not fit in ${grown.length}`,
    );
  }
}
