/**
 * The digest by which `raft doctor` compares revocation lists.
 *
 * @module
 */
import { Sha256 } from "../../base/runtime/sha256.ts";

const DIGITS = 12;

/** Depends only on the ids, and not on their order or on the comments of the list. */
export function revocationDigest(ids: ReadonlySet<string>): string {
  const sum = new Sha256();
  sum.update(new TextEncoder().encode([...ids].sort((a, b) => a < b ? -1 : 1).join()));
  return sum.digest().slice(0, DIGITS);
}
