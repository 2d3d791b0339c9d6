/**
 * The digest by which `raft doctor` compares revocation lists.
 *
 * @module
 */
import { sha256Of } from "../../base/crypto/sha256.ts";

const DIGITS = 12;

/**
 * Returns a short hash of a revocation list. It depends only on the ids, and not on their order or
 * on the comments of the list.
 */
export function revocationDigest(ids: ReadonlySet<string>): string {
  return sha256Of([...ids].sort((a, b) => a < b ? -1 : 1).join()).slice(0, DIGITS);
}
