/**
 * Estimates the size of a command's result before the command enters the log. A short transaction
 * can return megabytes, and every node has to build that result.
 *
 * @module
 */
import { TRANSACTION_RESULT_BYTES_MAX } from "../../base/limits.ts";
import { tryDecode } from "../../wire/key_value/kv_codec.ts";
import type { KvOperation } from "../../wire/key_value/kv_messages.ts";
import { decodeKvCommand, isKvTransaction } from "../../wire/key_value/kv_request_decoder.ts";
import { type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";

/** Counts only the first key of a range, because a search for the others could take long. */
export function expectedResultBytes(table: KeyValueTable, bytes: Uint8Array): number {
  if (!table.hasLargeEntries || !isKvTransaction(bytes)) return 0;
  const command = tryDecode(() => decodeKvCommand(bytes));
  if (command?.type !== "transaction") return 0;
  return Math.min(readBytes(table, command), TRANSACTION_RESULT_BYTES_MAX);
}

function readBytes(table: KeyValueTable, step: KvOperation): number {
  if (step.type === "transaction") {
    const ofBranch = (steps: readonly KvOperation[]): number =>
      steps.reduce((sum, inner) => sum + readBytes(table, inner), 0);
    return Math.max(ofBranch(step.then), ofBranch(step.else));
  }
  if (step.type !== "range" || !step.withValues) return 0;
  const found = table.find(step.keys.key);
  return found === NO_ENTRY ? 0 : table.contentBytesOf(found);
}
