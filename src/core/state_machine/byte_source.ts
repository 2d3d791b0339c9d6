/**
 * Reads exact numbers of bytes from a stream of chunks, regardless of the chunk boundaries.
 *
 * @module
 */

/** A buffered reader for a stream of chunks. Concurrent reads are not supported. */
export class ByteSource implements AsyncIterable<Uint8Array> {
  readonly #iterator: AsyncIterator<Uint8Array>;
  #chunk: Uint8Array = new Uint8Array(0);
  #offset = 0;
  /**
   * The error that the stream threw. Later reads throw it again, so that they do not mistake the
   * failure for the end of the stream.
   */
  #failure: { readonly error: unknown } | null = null;

  /** Takes ownership of `chunks`. The caller must not iterate over it afterwards. */
  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#iterator = chunks[Symbol.asyncIterator]();
  }

  /**
   * Returns the next `length` bytes, or fewer if the stream ends first. The result may share memory
   * with a chunk.
   */
  async read(length: number): Promise<Uint8Array> {
    if (this.#chunk.length - this.#offset >= length) return this.#take(length);
    const bytes = new Uint8Array(length);
    let filled = 0;
    while (filled < length && await this.#advance()) {
      const part = this.#take(Math.min(length - filled, this.#chunk.length - this.#offset));
      bytes.set(part, filled);
      filled += part.length;
    }
    return bytes.subarray(0, filled);
  }

  async isAtEnd(): Promise<boolean> {
    return !await this.#advance();
  }

  /**
   * Reads and discards the rest of the stream, because the stream may report corruption only at its
   * end.
   */
  async finish(): Promise<void> {
    while (await this.#advance()) this.#offset = this.#chunk.length;
  }

  /** Closes the underlying iterator, so that the producer can release its resources. */
  async close(): Promise<void> {
    await this.#iterator.return?.();
  }

  /** Yields the remaining bytes in chunks. Leaving the loop early does not close this reader. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    while (await this.#advance()) yield this.#take(this.#chunk.length - this.#offset);
  }

  #take(length: number): Uint8Array {
    const start = this.#offset;
    this.#offset += length;
    return this.#chunk.subarray(start, this.#offset);
  }

  /**
   * Fetches chunks until the current chunk has unread bytes. Returns false at the end of the
   * stream.
   */
  async #advance(): Promise<boolean> {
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
