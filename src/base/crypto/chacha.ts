/**
 * ChaCha20-Poly1305 from Web Crypto, because Bun's node:crypto lacks the cipher.
 *
 * @module
 */
import { isSameBytes } from "../bytes.ts";
import type { Bytes } from "../types.ts";
import { Sha256 } from "./sha256.ts";

export const KEY_BYTES = 32;
export const NONCE_BYTES = 12;
export const TAG_BYTES = 16;

/** The cipher with one key. The results are never a `Buffer`, whose `slice` does not copy. */
export interface ChaCha {
  /** Returns the ciphertext, followed by its tag. */
  seal(nonce: Bytes, plain: Bytes): Promise<Uint8Array>;
  /** Rejects if the tag is wrong. */
  open(nonce: Bytes, sealed: Bytes): Promise<Uint8Array>;
}

export async function createChaCha(secret: Bytes): Promise<ChaCha> {
  const { subtle } = crypto;
  const name = "ChaCha20-Poly1305";
  // TypeScript's declarations lack this key format.
  const format = "raw-secret" as "raw";
  const key = await subtle.importKey(format, secret, name, false, ["encrypt", "decrypt"]);
  return {
    seal: async (iv, plain) => new Uint8Array(await subtle.encrypt({ name, iv }, key, plain)),
    open: async (iv, sealed) => new Uint8Array(await subtle.decrypt({ name, iv }, key, sealed)),
  };
}

/** The key, the nonce and the plaintext of the known vector all consist of the bytes 0, 1, 2 … */
const VECTOR_BYTES = 1_000;
/** The SHA-256 of the vector as OpenSSL seals it. */
const SEALED_VECTOR_SHA256 = "a159eb956732065b0f1774f8c38a911e85d442f39f2b1232f3f353de3aeb36b8";

/** A backup is written and verified with the same cipher, so only this test can find its faults. */
export async function passesSelfTest(create: typeof createChaCha): Promise<boolean> {
  const plain = Uint8Array.from({ length: VECTOR_BYTES }, (_, at) => at);
  const nonce = plain.slice(0, NONCE_BYTES);
  const cipher = await create(plain.slice(0, KEY_BYTES));
  const sealed = new Uint8Array(await cipher.seal(nonce, plain));
  const sum = new Sha256();
  sum.update(sealed);
  if (sum.digest() !== SEALED_VECTOR_SHA256) return false;
  if (!isSameBytes(await cipher.open(nonce, sealed), plain)) return false;
  sealed[sealed.length - 1]! ^= 1;
  return await cipher.open(nonce, sealed).then(() => false, () => true);
}
