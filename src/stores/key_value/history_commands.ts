/**
 * Chooses the commands with which a leader discards the history (core/driver/history_discard.ts).
 *
 * @module
 */
import type { Format } from "../../base/types.ts";
import { encodeKvCommand } from "../../core/wire/messages/kv_codec.ts";
import { formatOfKvCommand } from "../../core/wire/messages/kv_request_decoder.ts";
import type { KeyValueHistory } from "./key_value_history.ts";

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
  // In format 13, only a lower limit removes the latest revision.
  return [{ ...bounds, bytesMax: 0 }, bounds]
    .map((limits) => encodeKvCommand({ type: "keepHistory", ...limits }));
}
