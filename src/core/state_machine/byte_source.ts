/**
 * Reads exact numbers of bytes from a stream of chunks, regardless of the chunk boundaries.
 *
 * @module
 */
import { joinBytes } from "../../base/bytes.ts";

/** Concurrent reads are not supported. */
export class ByteSource implements AsyncIterable<Uint8Array> {
  readonly #iterator: AsyncIterator<Uint8Array>;
  #chunk: Uint8Array = new Uint8Array(0);
  #offset = 0;
  /** Later reads rethrow the stream's error, so that it is not mistaken for the end. */
  #failure: { readonly error: unknown } | null = null;

  /** Takes ownership of `chunks`. */
  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#iterator = chunks[Symbol.asyncIterator]();
  }

  /**
   * Returns the next `length` bytes, or fewer if the stream ends first. The result may share memory
   * with a chunk.
   */
  async read(length: number): Promise<Uint8Array> {
    // Fetch the next chunk first, because it may have all the bytes. That avoids a copy.
    if (length > 0 && this.#offset === this.#chunk.length) await this.#ensureUnreadBytes();
    if (this.#chunk.length - this.#offset >= length) return this.#takeFromChunk(length);
    const bytes = new Uint8Array(length);
    let filled = 0;
    while (filled < length && await this.#ensureUnreadBytes()) {
      const part = this.#takeFromChunk(
        Math.min(length - filled, this.#chunk.length - this.#offset),
      );
      bytes.set(part, filled);
      filled += part.length;
    }
    return bytes.subarray(0, filled);
  }

  /** Like `read`, but discards the bytes without copying them. */
  async skip(length: number): Promise<void> {
    for (let left = length; left > 0 && await this.#ensureUnreadBytes();) {
      left -= this.#takeFromChunk(Math.min(left, this.#chunk.length - this.#offset)).length;
    }
  }

  /** Like `read`, but leaves the bytes in the stream. */
  async peek(length: number): Promise<Uint8Array> {
    const bytes = await this.read(length);
    this.#chunk = joinBytes([bytes, this.#chunk.subarray(this.#offset)]);
    this.#offset = 0;
    return bytes;
  }

  async isAtEnd(): Promise<boolean> {
    return !await this.#ensureUnreadBytes();
  }

  /** Discards the rest of the stream, which may report corruption only at its end. */
  async drain(): Promise<void> {
    while (await this.#ensureUnreadBytes()) this.#offset = this.#chunk.length;
  }

  async close(): Promise<void> {
    await this.#iterator.return?.();
  }

  /** Leaving the loop early does not close this reader. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    while (await this.#ensureUnreadBytes()) {
      yield this.#takeFromChunk(this.#chunk.length - this.#offset);
    }
  }

  #takeFromChunk(length: number): Uint8Array {
    const start = this.#offset;
    this.#offset += length;
    return this.#chunk.subarray(start, this.#offset);
  }

  /** Fetches chunks until one has unread bytes. Returns false at the end of the stream. */
  async #ensureUnreadBytes(): Promise<boolean> {
    while (this.#offset === this.#chunk.length) {
      if (this.#failure !== null) throw this.#failure.error;
      const next = await this.#iterator.next().catch((error) => {
        this.#failure = { error };
        throw error;
      });
      if (next.done === true) return false;
      this.#chunk = next.value;
      this.#offset = 0;
    }
    return true;
  }
}
