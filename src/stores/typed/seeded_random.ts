/**
 * A cryptographically strong random generator: block N of its output is the SHA-256 of the text
 * `SEED/N`. Replaying a log depends on these values, so the algorithm must not change.
 *
 * @module
 */
import { sha256Of } from "../../base/crypto/sha256.ts";

/** The limit of `crypto.getRandomValues` in the Web Crypto standard. */
const FILL_BYTES_MAX = 65_536;

const INTEGER_ARRAY = /^(?:Big)?(?:Int|Uint)\d/;

export class SeededRandom {
  readonly #seed: string;
  #blockCount = 0;
  /** The unused hexadecimal digits of the blocks so far. */
  #unusedHexDigits = "";

  constructor(seed: string) {
    this.#seed = seed;
  }

  /** Returns a number from 0 to below 1, with 52 random bits. */
  fraction(): number {
    return Number.parseInt(this.#takeHexDigits(13), 16) / 2 ** 52;
  }

  /** Returns a version 4 UUID. */
  uuid(): `${string}-${string}-${string}-${string}-${string}` {
    const variant = "89ab"[Number.parseInt(this.#takeHexDigits(1), 16) & 3];
    const start = `${this.#takeHexDigits(8)}-${this.#takeHexDigits(4)}` as const;
    const middle = `4${this.#takeHexDigits(3)}-${variant}${this.#takeHexDigits(3)}` as const;
    return `${start}-${middle}-${this.#takeHexDigits(12)}`;
  }

  /** Validates the target itself, because the runtimes disagree on which targets are invalid. */
  fill<Target extends ArrayBufferView>(target: Target): Target {
    const isValid = ArrayBuffer.isView(target) && target.byteLength <= FILL_BYTES_MAX &&
      INTEGER_ARRAY.test(Reflect.get(target, Symbol.toStringTag) as string);
    if (!isValid) {
      throw new Error(`getRandomValues needs an integer array of at most ${FILL_BYTES_MAX} bytes`);
    }
    const bytes = new Uint8Array(target.buffer, target.byteOffset, target.byteLength);
    for (let at = 0; at < bytes.length; at += 1) {
      bytes[at] = Number.parseInt(this.#takeHexDigits(2), 16);
    }
    return target;
  }

  #takeHexDigits(count: number): string {
    if (this.#unusedHexDigits.length < count) {
      this.#unusedHexDigits += sha256Of(`${this.#seed}/${this.#blockCount++}`);
    }
    const taken = this.#unusedHexDigits.slice(0, count);
    this.#unusedHexDigits = this.#unusedHexDigits.slice(count);
    return taken;
  }
}
