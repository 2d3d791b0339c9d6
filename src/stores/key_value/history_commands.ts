/**
 * The commands with which a leader discards the history (core/driver/history_discard.ts).
 *
 * A stored log of format 13 can end within a discard, which took two commands there: one set a
 * _temporary limit_, and one restored the limit. The temporary limit encodes the limit that it has
 * replaced, in whole MiB.
 *
 * @module
 */
import { HISTORY_BYTES_MAX } from "../../base/limits.ts";
import { encodeKvCommand } from "../../wire/key_value/kv_codec.ts";
import type { KeyValueHistory } from "./key_value_history.ts";

const MIB = 1024 * 1024;

/**
 * Temporary limits are the odd numbers above this one, which no operator would choose. They are all
 * below the size from which a leader discards the history.
 */
const TEMPORARY_BYTES_BASE = 600_064;

/** Implements `StoreHistory.discardCommand`. */
export function discardCommand(): Uint8Array {
  return encodeKvCommand({ type: "discardHistory" });
}

/** Implements `StoreHistory.repairCommand`. */
export function repairCommand({ bounds }: KeyValueHistory): Uint8Array | null {
  const mib = (bounds.bytesMax - TEMPORARY_BYTES_BASE - 1) / 2;
  const isTemporary = Number.isInteger(mib) && mib >= 0 && mib * MIB <= HISTORY_BYTES_MAX;
  if (!isTemporary) return null;
  return encodeKvCommand({ type: "keepHistory", ...bounds, bytesMax: mib * MIB });
}
