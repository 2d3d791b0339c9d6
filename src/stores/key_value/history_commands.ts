/**
 * Chooses the commands with which a leader discards the history (core/driver/history_discard.ts).
 *
 * In format 13, only a lower size limit removes the latest revision, so a discard takes two commands:
 * one sets a _temporary limit_, and one restores the limit. A new leader may have received only the
 * first. The temporary limit therefore encodes the limit that it has replaced, in whole MiB.
 *
 * @module
 */
import { HISTORY_BYTES_MAX } from "../../base/limits.ts";
import type { Format } from "../../base/types.ts";
import { encodeKvCommand } from "../../core/wire/messages/kv_codec.ts";
import { formatOfKvCommand } from "../../core/wire/messages/kv_request_decoder.ts";
import type { HistoryBounds, KeyValueHistory } from "./key_value_history.ts";

const MIB = 1024 * 1024;

/**
 * Temporary limits are the odd numbers above this one, which no operator would choose. They are all
 * below the size from which a leader discards the history.
 */
const TEMPORARY_BYTES_BASE = 600_064;

/** Implements `StoreHistory.discardCommands`. */
export function discardCommands(
  { bounds, lastRevision }: KeyValueHistory,
  format: Format,
  isLogApplied: boolean,
): Uint8Array[] {
  const discard = encodeKvCommand({ type: "discardHistory" });
  if (format >= formatOfKvCommand(discard)) return [discard];
  // An unapplied entry may change the limits, so they cannot be restored now.
  if (!isLogApplied) return [encodeKvCommand({ type: "compact", revision: lastRevision })];
  const temporaryBytes = TEMPORARY_BYTES_BASE + 2 * Math.ceil(bounds.bytesMax / MIB) + 1;
  return [keepCommand({ ...bounds, bytesMax: temporaryBytes }), keepCommand(bounds)];
}

/** Implements `StoreHistory.repairCommand`. */
export function repairCommand({ bounds }: KeyValueHistory): Uint8Array | null {
  const mib = (bounds.bytesMax - TEMPORARY_BYTES_BASE - 1) / 2;
  const isTemporary = Number.isInteger(mib) && mib >= 0 && mib * MIB <= HISTORY_BYTES_MAX;
  return isTemporary ? keepCommand({ ...bounds, bytesMax: mib * MIB }) : null;
}

function keepCommand(bounds: HistoryBounds): Uint8Array {
  return encodeKvCommand({ type: "keepHistory", ...bounds });
}
