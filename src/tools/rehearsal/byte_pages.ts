/**
 * An arena that stores copies of many small byte arrays in a few large pages. A separate allocation
 * for each command and result would double the duration of a rehearsal.
 *
 * @module
 */

const PAGE_BYTES = 256 * 1024;

export class BytePages {
  #page = new Uint8Array(0);
  #usedBytes = 0;

  /** Copies `bytes` into a page and returns a view of the copy. */
  storeCopy(bytes: Uint8Array): Uint8Array {
    if (this.#usedBytes + bytes.length > this.#page.length) {
      this.#page = new Uint8Array(Math.max(PAGE_BYTES, bytes.length));
      this.#usedBytes = 0;
    }
    this.#page.set(bytes, this.#usedBytes);
    return this.#page.subarray(this.#usedBytes, this.#usedBytes += bytes.length);
  }
}
