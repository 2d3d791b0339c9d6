/**
 * Incremental SHA-256.
 *
 * @module
 */
import { nodeCrypto } from "../runtime/lazy_builtins.ts";

type Hash = Pick<import("node:crypto").Hash, "update" | "digest">;

/** Bun's own class spares a command the loading of node:crypto, which loads node:stream. */
function createHash(name: "sha256"): Hash {
  const { Bun } = globalThis as { Bun?: { CryptoHasher: new (name: string) => Hash } };
  return Bun ? new Bun.CryptoHasher(name) : nodeCrypto.createHash(name);
}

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
export function sha256Of(content: string | Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}
