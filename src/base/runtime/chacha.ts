/**
 * Selects an implementation of ChaCha20-Poly1305. Node and Deno have a native one in node:crypto,
 * and Bun has one in WebCrypto. Older runtimes get one in JavaScript, which is five times slower.
 *
 * @module
 */
import { isSameBytes, joinBytes, plainBytes } from "../bytes.ts";
import type { Bytes } from "../types.ts";
import { nodeCrypto } from "./lazy_builtins.ts";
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

export type ChaChaSource = (key: Bytes) => Promise<ChaCha>;

async function fromNodeCrypto(key: Bytes): Promise<ChaCha> {
  const name = "chacha20-poly1305";
  const options = { authTagLength: TAG_BYTES };
  return {
    async seal(nonce, plain) {
      const cipher = nodeCrypto.createCipheriv(name, key, nonce, options);
      return joinBytes([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
    },
    async open(nonce, sealed) {
      const cipher = nodeCrypto.createDecipheriv(name, key, nonce, options);
      cipher.setAuthTag(sealed.subarray(-TAG_BYTES));
      const start = cipher.update(sealed.subarray(0, -TAG_BYTES));
      // This call checks the tag.
      const rest = cipher.final();
      return rest.length === 0 ? plainBytes(start) : joinBytes([start, rest]);
    },
  };
}

async function fromWebCrypto(secret: Bytes): Promise<ChaCha> {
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

async function fromJavaScript(key: Bytes): Promise<ChaCha> {
  const { chacha20poly1305 } = await import("@noble/ciphers/chacha.js");
  return {
    seal: async (nonce, plain) => chacha20poly1305(key, nonce).encrypt(plain),
    open: async (nonce, sealed) => chacha20poly1305(key, nonce).decrypt(sealed),
  };
}

/** The fastest source is first. */
export const CHACHA_SOURCES: readonly ChaChaSource[] = [
  fromNodeCrypto,
  fromWebCrypto,
  fromJavaScript,
];

/** The key, the nonce and the plaintext of the known vector all consist of the bytes 0, 1, 2 … */
const VECTOR_BYTES = 1_000;
/** The SHA-256 of the vector as OpenSSL seals it. */
const SEALED_VECTOR_SHA256 = "a159eb956732065b0f1774f8c38a911e85d442f39f2b1232f3f353de3aeb36b8";

/** A backup is written and verified with the same source, so only this test can find its faults. */
async function passesSelfTest(source: ChaChaSource): Promise<boolean> {
  const plain = Uint8Array.from({ length: VECTOR_BYTES }, (_, at) => at);
  const nonce = plain.slice(0, NONCE_BYTES);
  const cipher = await source(plain.slice(0, KEY_BYTES));
  const sealed = new Uint8Array(await cipher.seal(nonce, plain));
  const sum = new Sha256();
  sum.update(sealed);
  if (sum.digest() !== SEALED_VECTOR_SHA256) return false;
  if (!isSameBytes(await cipher.open(nonce, sealed), plain)) return false;
  sealed[sealed.length - 1]! ^= 1;
  return await cipher.open(nonce, sealed).then(() => false, () => true);
}

/** Returns the first ChaCha20-Poly1305 implementation that passes the self-test, or null. */
export async function firstWorkingSource(
  sources: readonly ChaChaSource[],
): Promise<ChaChaSource | null> {
  for (const source of sources) {
    // A source throws if the runtime lacks it.
    if (await passesSelfTest(source).catch(() => false)) return source;
  }
  return null;
}

let selection: Promise<ChaChaSource | null> | undefined;

/**
 * Returns the ChaCha20-Poly1305 implementation of this process. Throws if none passes the
 * self-test. The choice is final for the process, so a wrong tag never gets a second try.
 */
export async function selectedSource(): Promise<ChaChaSource> {
  const source = await (selection ??= firstWorkingSource(CHACHA_SOURCES));
  if (source === null) throw new Error("ChaCha20-Poly1305 fails its self-test on this runtime");
  return source;
}
