/**
 * A fingerprint of a run. Two runs with the same digest executed the same events in the same order.
 * The hash has two 32-bit multiply-and-rotate lanes, and is not cryptographic.
 */
import { assert } from "../../base/assert.ts";

const doubleView = new Float64Array(1);
const wordView = new Uint32Array(doubleView.buffer);

/** An order-sensitive hash over the events of a run. */
export class TraceHash {
  #firstHashWord = 0x243f6a88 | 0;
  #secondHashWord = 0x85a308d3 | 0;
  #count = 0;

  /** The number of 32-bit words added so far. Compare this first if two runs differ. */
  get count(): number {
    return this.#count;
  }

  /** Adds the low 32 bits of an integer. */
  addWord(word: number): void {
    let first = Math.imul(this.#firstHashWord ^ word, 0xcc9e2d51);
    first = (first << 15) | (first >>> 17);
    this.#firstHashWord = (Math.imul(first, 5) + 0x64654f3c) | 0;
    let second = Math.imul(this.#secondHashWord + word | 0, 0x1b873593);
    second = (second << 13) | (second >>> 19);
    this.#secondHashWord = (Math.imul(second, 9) ^ first) | 0;
    this.#count++;
  }

  /** Adds all 64 bits of a number. The number must not be NaN. */
  addNumber(value: number): void {
    assert(!Number.isNaN(value), "cannot hash NaN, whose bits differ between engines");
    doubleView[0] = value;
    this.addWord(wordView[0] as number);
    this.addWord(wordView[1] as number);
  }

  /** Adds a string and its length. */
  addText(text: string): void {
    this.addWord(text.length);
    for (let position = 0; position < text.length; position++) {
      this.addWord(text.charCodeAt(position));
    }
  }

  /** Adds a byte array and its length. */
  addBytes(bytes: Uint8Array): void {
    this.addWord(bytes.length);
    for (let position = 0; position < bytes.length; position += 4) {
      const low = (bytes[position] ?? 0) | ((bytes[position + 1] ?? 0) << 8);
      this.addWord(low | ((bytes[position + 2] ?? 0) << 16) | ((bytes[position + 3] ?? 0) << 24));
    }
  }

  /** Returns the current hash as 16 hexadecimal digits. You can add more data afterwards. */
  digest(): string {
    let first = Math.imul(this.#firstHashWord ^ (this.#firstHashWord >>> 16), 0x85ebca6b);
    first = Math.imul(first ^ (first >>> 13) ^ this.#count, 0xc2b2ae35);
    let second = Math.imul(this.#secondHashWord ^ (this.#secondHashWord >>> 15), 0x2c1b3c6d);
    second = Math.imul(second ^ (second >>> 12) ^ first, 0x297a2d39);
    const hexadecimal = (word: number) => (word >>> 0).toString(16).padStart(8, "0");
    return hexadecimal(first ^ (first >>> 16)) + hexadecimal(second ^ (second >>> 15));
  }
}
