/**
 * Incremental SHA-256.
 *
 * @module
 */
import { createHash } from "node:crypto";

export class Sha256 {
  readonly #hash = createHash("sha256");

  update(bytes: Uint8Array): void {
    this.#hash.update(bytes);
  }

  /** Returns the digest in hexadecimal. `update` must not be called afterwards. */
  digest(): string {
    return this.#hash.digest("hex");
  }
}

/** Returns the digest in hexadecimal. */
export function sha256OfText(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
