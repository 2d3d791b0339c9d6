/**
 * Copies of many small pieces of bytes, in a few large pages: an array with memory of its own for
 * each command and answer would double the time of a rehearsal.
 *
 * @module
 */

const PAGE_BYTES = 256 * 1024;

export class BytePages {
  #page = new Uint8Array(0);
  #usedBytes = 0;

  /** A copy, as a view into a page. */
  keep(bytes: Uint8Array): Uint8Array {
    if (this.#usedBytes + bytes.length > this.#page.length) {
      this.#page = new Uint8Array(Math.max(PAGE_BYTES, bytes.length));
      this.#usedBytes = 0;
    }
    this.#page.set(bytes, this.#usedBytes);
    return this.#page.subarray(this.#usedBytes, this.#usedBytes += bytes.length);
  }
}
