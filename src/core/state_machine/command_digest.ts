/**
 * The digest of a command has 32 bits, and distinguishes a retry from a different command that
 * reuses the request id. Digests are replicated state, so each kind must be the same in all
 * releases.
 *
 * @module
 */
import { HASH_SEED, hashBytes, hashKey, LARGE_BYTES, toDigest } from "./content_hash.ts";

/**
 * - `legacy` is the digest of formats 2 to 8. It ignores some fields of key-value commands.
 * - `quick` covers every field, and is used for ids that a client library generated. It shares the
 *   fast hash of values with the state hash, so that a put reads its value only once.
 * - `thorough` is used for ids that a user chose, which are far more likely to be reused. It avoids
 *   the fast hash, which has predictable collisions: it uses CRC-32 for large values, and CRC-32
 *   ignores the content of a record that is followed by its own CRC-32.
 */
export type DigestKind = "legacy" | "quick" | "thorough";

const TAIL_BYTES = 64;

/** Hashes a command without parsing it. Never returns 0. */
export function digestOfBytes(bytes: Uint8Array, kind: DigestKind = "legacy"): number {
  if (kind === "thorough") return toDigest(hashKey(HASH_SEED, bytes));
  const hash = hashBytes(HASH_SEED, bytes);
  return toDigest(kind === "legacy" ? hash : hashValueTail(hash, bytes));
}

/**
 * Adds the end of a large value to its fast hash. All values of one length that end with their own
 * CRC-32 have the same fast hash.
 */
export function hashValueTail(
  hash: number,
  bytes: Uint8Array,
  start = 0,
  end: number = bytes.length,
): number {
  return end - start < LARGE_BYTES ? hash : hashBytes(hash, bytes, end - TAIL_BYTES, end);
}
