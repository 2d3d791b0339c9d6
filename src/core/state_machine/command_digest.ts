/**
 * The digest of a command has 32 bits, and distinguishes a retry from a different command that
 * reuses the request id. Digests are replicated state, so each kind must be the same in all
 * releases.
 *
 * @module
 */
import { HASH_SEED, hashBytes, hashKey, toDigest } from "./content_hash.ts";

/**
 * - `legacy` is the digest of formats 2 to 8. It ignores some fields of key-value commands.
 * - `quick` covers every field, and is used for ids that a client library generated. It shares the
 *   fast hash of values with the state hash, so that a put reads its value only once.
 * - `thorough` is used for ids that a user chose, which are far more likely to be reused. It avoids
 *   the fast hash, which has predictable collisions: for example, large values that contain their
 *   own CRC-32 all have the same CRC-32.
 */
export type DigestKind = "legacy" | "quick" | "thorough";

/** Hashes a command without parsing it. Never returns 0. */
export function digestOfBytes(bytes: Uint8Array, kind: DigestKind = "quick"): number {
  return toDigest(kind === "thorough" ? hashKey(HASH_SEED, bytes) : hashBytes(HASH_SEED, bytes));
}
