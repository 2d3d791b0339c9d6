/**
 * MD5, for protocols that require it as a checksum. It gives no protection against an attacker.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { orElse } from "../or_else.ts";
import { nextTurn } from "../runtime/next_turn.ts";
import type { Clock } from "../runtime/runtime.ts";

/** Bytes hashed per event loop iteration, because WebCrypto has no asynchronous MD5. */
const SLICE_BYTES = 262_144;

/**
 * Returns the MD5 digest in base64, and yields to the event loop between slices. Returns null if
 * the runtime forbids MD5, as it does in FIPS mode.
 */
export async function md5Base64(
  bytes: Uint8Array,
  clock: Pick<Clock, "defer">,
): Promise<string | null> {
  const hash = orElse(() => createHash("md5"), null);
  if (hash === null) return null;
  for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
    if (at > 0) await nextTurn(clock);
    hash.update(bytes.subarray(at, at + SLICE_BYTES));
  }
  return hash.digest("base64");
}
