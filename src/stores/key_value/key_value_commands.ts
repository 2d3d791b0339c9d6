/**
 * Executes the commands of the key-value store. These functions do not throw. A rejected command
 * also returns a result, which is the same on every replica.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { isSameBytes } from "../../base/bytes.ts";
import { counted } from "../../base/text/counted.ts";
import {
  HISTORY_BYTES_MAX,
  HISTORY_CHANGES_MAX,
  LEASES_MAX,
  REVISION_ABOVE_MAX,
  REVISION_LEAP,
} from "../../base/limits.ts";
import { orElse } from "../../base/or_else.ts";
import { type Index, INTEGER_MAX } from "../../base/types.ts";
import { decodeKvResult } from "../../wire/key_value/kv_codec.ts";
import type {
  KvCommand,
  KvCompact,
  KvCondition,
  KvConditionFailed,
  KvDelete,
  KvDeletePrefix,
  KvIncrement,
  KvItem,
  KvKeepHistory,
  KvLease,
  KvLeaseChange,
  KvLeaseGrant,
  KvLeaseGrantAs,
  KvPut,
  KvRaiseRevision,
  KvResult,
} from "../../wire/key_value/kv_messages.ts";
import { fromByteString, toByteString } from "../../base/text/byte_string.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import { prefixRange } from "../../client/key_value/key_range.ts";
import {
  countKeys,
  deleteKey,
  deleteKeys,
  invalidResult,
  keyFault,
  type KeyValueData,
  lifetimeAttachment,
  lifetimeRefusal,
  prefixFault,
  putKey,
  ttlFault,
  valueFault,
} from "./key_value_data.ts";
import { describeHistory, describeLease, describeQuota } from "./key_value_queries.ts";
import {
  type EntryId,
  type KeyValueEntry,
  type KeyValueTable,
  NO_ENTRY,
} from "./key_value_table.ts";
import { applyTransaction } from "./key_value_transaction.ts";
import { isFarAbove } from "./undone_revisions.ts";

const NO_BYTES = new Uint8Array(0);
const DECIMAL_INTEGER = /^(?:0|-?[1-9][0-9]{0,15})$/;
const DECIMAL_INTEGER_BYTES_MAX = 17;

const REJECTIONS: readonly KvResult["type"][] = [
  "conditionFailed",
  "invalid",
  "leaseNotFound",
  "leaseIdTaken",
  "keyNotFound",
  "compacted",
  "futureRevision",
];

/** True if the encoded result reports that the command at `revision` failed and changed nothing. */
export function isRejection(encoded: Uint8Array, revision: Index): boolean {
  // A subclass of the store can have results of its own.
  const result = orElse(() => decodeKvResult(encoded), null);
  if (result === null) return false;
  // A transaction reports an earlier revision if its `else` steps wrote nothing.
  if (result.type === "transaction") return !result.succeeded && result.revision < revision;
  return REJECTIONS.includes(result.type);
}

/**
 * Applies a command, and returns its result, or a generator for a long command. No other command or
 * query may run until that generator finishes.
 */
export function applyKeyValueCommand(
  data: KeyValueData,
  command: KvCommand,
  revision: Index,
  returnsOverwrittenRanges = false,
): KvResult | LongWork<KvResult> {
  switch (command.type) {
    case "put":
      return applyPut(data, command, revision);
    case "delete":
      return applyDelete(data, command, revision);
    case "deletePrefix":
      return applyDeletePrefix(data, command, revision);
    case "increment":
      return applyIncrement(data, command, revision);
    case "leaseGrant":
    case "leaseGrantAs":
      return applyLeaseGrant(data, command, revision);
    case "leaseKeepAlive":
      return applyLeaseKeepAlive(data, command, revision);
    case "leaseRevoke":
      return applyLeaseRevoke(data, command, revision);
    case "transaction":
      return applyTransaction(data, command, revision, { returnsOverwrittenRanges });
    case "compact":
      return applyCompact(data, command);
    case "keepHistory":
      return applyKeepHistory(data, command);
    case "discardHistory":
      return applyDiscardHistory(data);
    case "setAccess":
      return data.settings.setAccess(command, revision);
    case "setQuota":
      // Reset `fullness`, so that it is recomputed for the new quota.
      Object.assign(data.settings, { quotaBytes: command.quotaBytes, fullness: 0 });
      return describeQuota(data, revision);
    case "raiseRevision":
      return applyRaiseRevision(data, command, revision);
    default:
      return unreachable(command);
  }
}

function applyPut(data: KeyValueData, command: KvPut, revision: Index): KvResult {
  const { table, leases } = data;
  const fault = keyFault(command.key);
  if (fault !== null) return invalidResult(fault);
  const { value, condition } = command;
  const largeFault = valueFault(value);
  if (largeFault !== null) return invalidResult(largeFault);
  const { lifetime } = command;
  if (lifetime !== undefined) {
    const refusal = lifetimeRefusal(leases, lifetime, revision);
    if (refusal !== null) return refusal;
  }
  const { key } = command;
  const found = table.find(key);
  if (!conditionHolds(table, condition, found)) return conditionFailed(table, found);
  const created = found === NO_ENTRY;
  const previous = command.returnPrevious && !created ? itemWithoutKey(table.entryOf(found)) : null;
  putKey(data, key, {
    found,
    value,
    revision,
    attachment: lifetimeAttachment(leases, key, lifetime),
  });
  return { type: "put", revision, created, previous };
}

function applyDelete(data: KeyValueData, command: KvDelete, revision: Index): KvResult {
  const { table } = data;
  const fault = keyFault(command.key);
  if (fault !== null) return invalidResult(fault);
  const found = table.find(command.key);
  if (!conditionHolds(table, command.condition, found)) return conditionFailed(table, found);
  if (found === NO_ENTRY) return { type: "delete", revision, count: 0 };
  deleteKey(data, found, revision);
  return { type: "delete", revision, count: 1 };
}

function* applyDeletePrefix(
  data: KeyValueData,
  { prefix, dryRun }: KvDeletePrefix,
  revision: Index,
): LongWork<KvResult> {
  const fault = prefixFault(prefix);
  if (fault !== null) return invalidResult(fault);
  const keys = prefixRange(prefix);
  const count = yield* (dryRun ? countKeys(data, keys) : deleteKeys(data, keys, revision));
  return { type: "delete", revision, count };
}

function applyIncrement(data: KeyValueData, command: KvIncrement, revision: Index): KvResult {
  const { table } = data;
  const fault = keyFault(command.key);
  if (fault !== null) return invalidResult(fault);
  if (!Number.isSafeInteger(command.amount)) {
    return invalidResult(`The amount is not an integer within ±${INTEGER_MAX}`);
  }
  const found = table.find(command.key);
  const current = found === NO_ENTRY ? 0 : parseDecimalInteger(table.entryOf(found).value);
  if (current === null) {
    return invalidResult(`The value is not a decimal integer within ±${INTEGER_MAX}`);
  }
  const value = current + command.amount;
  if (!Number.isSafeInteger(value)) {
    return invalidResult(
      `Cannot add as the sum must be within ±${INTEGER_MAX}: the value is ${current}, ` +
        `the amount ${command.amount}`,
    );
  }
  // Unlike a put, an increment keeps the key's lease or TTL.
  const attachment = found === NO_ENTRY ? null : table.attachmentOf(found);
  table.put(command.key, { found, value: fromByteString(String(value)), revision, attachment });
  return { type: "increment", revision, value };
}

/** Returns null unless the value is a safe decimal integer. */
function parseDecimalInteger(value: Uint8Array): number | null {
  if (value.length > DECIMAL_INTEGER_BYTES_MAX) return null;
  const text = toByteString(value);
  if (!DECIMAL_INTEGER.test(text)) return null;
  const integer = Number(text);
  return Number.isSafeInteger(integer) ? integer : null;
}

function conditionHolds(table: KeyValueTable, condition: KvCondition, found: EntryId): boolean {
  switch (condition.type) {
    case "none":
      return true;
    case "revision":
      return (found === NO_ENTRY ? 0 : table.entryOf(found).revision) === condition.revision;
    case "value":
      return found !== NO_ENTRY && isSameBytes(table.entryOf(found).value, condition.value);
    case "absent":
      return found === NO_ENTRY;
    case "present":
      return found !== NO_ENTRY;
    default:
      return unreachable(condition);
  }
}

function conditionFailed(table: KeyValueTable, found: EntryId): KvConditionFailed {
  if (found === NO_ENTRY) return { type: "conditionFailed", revision: 0, current: null };
  const entry = table.entryOf(found);
  return { type: "conditionFailed", revision: entry.revision, current: itemWithoutKey(entry) };
}

/** Leaves the key empty, because the client already knows it. */
function itemWithoutKey(entry: KeyValueEntry): KvItem {
  const { revision, createRevision, version } = entry;
  return { key: NO_BYTES, value: entry.value.slice(), revision, createRevision, version };
}

function applyLeaseKeepAlive(
  { leases }: KeyValueData,
  { leaseId }: KvLeaseChange,
  revision: Index,
): KvResult {
  const lease = leases.get(leaseId);
  if (lease === undefined) return { type: "leaseNotFound", revision, leaseId };
  leases.keepAlive(leaseId);
  return leaseResult(describeLease(lease, leases.nowMs), revision);
}

function* applyLeaseRevoke(
  { table, leases }: KeyValueData,
  { leaseId }: KvLeaseChange,
  revision: Index,
): LongWork<KvResult> {
  if (leases.get(leaseId) === undefined) return { type: "leaseNotFound", revision, leaseId };
  const count = yield* leases.revoke(leaseId, (key) => {
    table.delete(table.find(fromByteString(key)), { op: "delete", revision });
  });
  return { type: "delete", revision, count };
}

function applyLeaseGrant(
  { table, leases }: KeyValueData,
  command: KvLeaseGrant | KvLeaseGrantAs,
  revision: Index,
): KvResult {
  const { ttlMs } = command;
  const fault = ttlFault(ttlMs);
  if (fault !== null) return invalidResult(fault);
  if (leases.count >= LEASES_MAX) {
    return invalidResult(`There are ${leases.count} leases already: want at most ${LEASES_MAX}`);
  }
  const { etcdId, remainingSeconds = 0 } = command.type === "leaseGrant" ? { etcdId: 0n } : command;
  // The lease id is the log index, not the revision, because nodes count each client's leases by
  // index.
  const id = revision - table.history.revisionOffset;
  for (const number of [etcdId, BigInt(id)]) {
    if (leases.ours(number) !== null) return { type: "leaseIdTaken", revision, etcdId: number };
  }
  const remainingMs = Math.min(1000 * remainingSeconds || ttlMs, ttlMs);
  const lease = leases.grant({ id, ttlMs, etcdId, remainingMs });
  return leaseResult(describeLease(lease, leases.nowMs), revision);
}

function* applyCompact({ table }: KeyValueData, { revision }: KvCompact): LongWork<KvResult> {
  const { history } = table;
  const { lastRevision, keptFrom } = history;
  if (revision > lastRevision) return { type: "futureRevision", revision: lastRevision };
  if (revision <= keptFrom) return { type: "compacted", revision: lastRevision, keptFrom };
  history.compact(revision);
  yield* history.giveBack();
  return describeHistory(table);
}

function* applyDiscardHistory({ table }: KeyValueData): LongWork<KvResult> {
  table.history.compact(table.history.lastRevision + 1);
  yield* table.history.giveBack();
  return describeHistory(table);
}

function* applyKeepHistory(
  { table }: KeyValueData,
  { changesMax, bytesMax }: KvKeepHistory,
): LongWork<KvResult> {
  if (changesMax > HISTORY_CHANGES_MAX || bytesMax > HISTORY_BYTES_MAX) {
    return invalidResult(
      `Cannot keep ${counted(changesMax, "change")} of ${counted(bytesMax, "byte")}: ` +
        `want at most ${HISTORY_CHANGES_MAX} of ${HISTORY_BYTES_MAX}`,
    );
  }
  table.history.keep({ changesMax, bytesMax });
  yield* table.history.giveBack();
  return describeHistory(table);
}

function applyRaiseRevision(
  { table }: KeyValueData,
  { above, despiteKeys }: KvRaiseRevision,
  revision: Index,
): KvResult {
  if (above > REVISION_ABOVE_MAX) {
    return invalidResult(
      `Cannot go on above revision ${above}: want at most ${REVISION_ABOVE_MAX}`,
    );
  }
  const { history } = table;
  if ((despiteKeys || table.count === 0) && !isFarAbove(history.lastRevision, above)) {
    const raised = Math.max(revision, above + REVISION_LEAP);
    history.revisionOffset += raised - revision;
    history.leapTo(raised);
    // Clients of the imported store know the earlier revisions with different contents.
    history.compact(raised);
  }
  return describeHistory(table);
}

function leaseResult(lease: KvLease, revision: Index): KvResult {
  return { type: "lease", revision, lease, items: [], more: false };
}
