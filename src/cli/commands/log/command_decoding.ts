/**
 * Decodes log entries for the `raft log` commands, as text and as JSON. It supports key-value
 * commands, session commands and configurations. Long values are truncated.
 *
 * @module
 */
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { counted } from "../../../base/text/counted.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import {
  COMMAND_ID_BYTES,
  decodeOpenSession,
  decodeSessionControl,
  formatRequestId,
  isSessionCommand,
  readSessionCommandId,
  SessionControl,
} from "../../../wire/messages/command_id.ts";
import { hasSqlMagic } from "../../../core/state_machine/sql_magic.ts";
import type { StoredEntry } from "../../../server/inspection/log_walk.ts";
import {
  type Configuration,
  EntryKind,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type Member,
} from "../../../base/types.ts";
import { formatEtcdId } from "../../../wire/key_value/etcd_id.ts";
import { decodeKvCommand } from "../../../wire/key_value/kv_request_decoder.ts";
import type {
  KvCompact,
  KvCompare,
  KvCondition,
  KvKeepHistory,
  KvKeys,
  KvLeaseChange,
  KvLeaseGrant,
  KvLifetime,
  KvOperation,
  KvPut,
  KvSetQuota,
  KvTransaction,
} from "../../../wire/key_value/kv_messages.ts";
import { decodeConfiguration } from "../../../wire/messages/storage_codec.ts";
import { keyFields, keyFieldsAs, printable, valueFields } from "../../bytes_text.ts";
import type { JsonObject } from "../../format/json.ts";
import { transactionFields } from "../txn/transaction_json.ts";

const SHOWN_BYTES = 60;

export interface DecodedEntry {
  readonly document: JsonObject;
  readonly text: string;
}

/**
 * Describes a log entry as JSON and as text. Returns null for unknown commands, and for entries
 * that are neither commands nor configurations. With `isFull`, the JSON form includes complete
 * values. The text form always truncates them.
 */
export function decodeEntry(
  entry: StoredEntry,
  { isFull }: { isFull: boolean },
): DecodedEntry | null {
  const { kind, payload } = entry;
  try {
    if (kind === EntryKind.configuration) {
      const configuration = decodeConfiguration(payload.slice());
      return {
        document: { configuration: configurationFields(configuration) },
        text: configurationText(configuration) + machineVersionText(configuration),
      };
    }
    if (kind !== EntryKind.command || payload.length < COMMAND_ID_BYTES) return null;
    const bytes = payload.subarray(COMMAND_ID_BYTES);
    if (isSessionCommand(payload)) return describeSessionCommand(payload, bytes, isFull);
    const requestId = formatRequestId(payload.slice(0, COMMAND_ID_BYTES));
    if (hasSqlMagic(bytes)) {
      return { document: { command: { type: "sqlPages" } }, text: "pages of the SQL database" };
    }
    const { document, text } = describeKeyValueCommand(bytes, isFull);
    return { document: { requestId, command: document }, text };
  } catch (error) {
    // The command belongs to a custom state machine, or was written by a newer release.
    if (error instanceof ProtocolError) return null;
    throw error;
  }
}

export function configurationFields(configuration: Configuration): JsonObject {
  const { voters, votersOld, learners, promotions, witness } = configuration;
  const machineVersion = machineVersionOf(configuration);
  const list = (members: readonly Member[]): JsonObject[] =>
    members.map(({ id, address, instanceId }) => ({ id, address, instanceId }));
  return {
    voters: list(voters),
    ...(votersOld.length === 0 ? {} : { votersOld: list(votersOld) }),
    ...(learners.length === 0 ? {} : { learners: list(learners) }),
    ...(promotions.length === 0 ? {} : { promotions }),
    ...(witness === undefined ? {} : { witness }),
    ...(machineVersion === MACHINE_VERSION_MIN ? {} : { machineVersion }),
  };
}

/** Returns a suffix with the state machine version, or "" if the version was never upgraded. */
export function machineVersionText(configuration: Configuration): string {
  const version = machineVersionOf(configuration);
  return version === MACHINE_VERSION_MIN ? "" : `; state machine version ${version}`;
}

/** Returns a row with the state machine version, or none if the version was never upgraded. */
export function machineVersionRows(configuration: Configuration): (readonly [string, string])[] {
  const version = machineVersionOf(configuration);
  return version === MACHINE_VERSION_MIN ? [] : [["machine", `version ${version}`]];
}

export function configurationText(configuration: Configuration): string {
  const { voters, votersOld, learners } = configuration;
  const list = (members: readonly Member[]): string =>
    members.map(({ id, address }) => `${id} ${address || "?"}`).join(", ") || "none";
  return [
    `voters ${list(voters)}`,
    ...(votersOld.length === 0 ? [] : [`previous voters ${list(votersOld)}`]),
    ...(learners.length === 0 ? [] : [`learners ${list(learners)}`]),
    ...(configuration.witness === undefined ? [] : [`witness ${configuration.witness}`]),
  ].join("; ");
}

function describeSessionCommand(
  payload: Uint8Array,
  bytes: Uint8Array,
  isFull: boolean,
): DecodedEntry | null {
  const id = readSessionCommandId(payload);
  if (id === null) return null;
  const { session, sequence } = id;
  if (session === 0) {
    const timeoutMs = decodeOpenSession(bytes);
    if (timeoutMs === null) return null;
    const text = `open a session, timeout ${formatDuration(timeoutMs)}`;
    return { document: { command: { type: "openSession", timeoutMs } }, text };
  }
  if (sequence === 0) {
    const control = decodeSessionControl(bytes);
    if (control === null) return null;
    const isClose = control === SessionControl.close;
    const type = isClose ? "closeSession" : "keepSessionAlive";
    const text = `${isClose ? "close" : "keep alive"} session ${session}`;
    return { document: { session, command: { type } }, text };
  }
  const { document, text } = describeKeyValueCommand(bytes, isFull);
  return { document: { session, sequence, command: document }, text };
}

function describeKeyValueCommand(bytes: Uint8Array, isFull: boolean): DecodedEntry {
  const command = decodeKvCommand(bytes);
  const { type } = command;
  switch (command.type) {
    case "put": {
      const { key, value, condition, lifetime } = command;
      const life = lifetimeText(lifetime);
      const conditionPart = conditionText(condition);
      const text = `put ${bytesPreview(key)} = ${bytesPreview(value)}${life}${conditionPart}`;
      return { document: putFields(command, isFull), text };
    }
    case "delete": {
      const { key, condition } = command;
      const document = { type, ...keyFields(key), ...conditionFields(condition, isFull) };
      return { document, text: `del ${bytesPreview(key)}${conditionText(condition)}` };
    }
    case "deletePrefix": {
      const { prefix, dryRun } = command;
      const text = `del --prefix ${bytesPreview(prefix)}${dryRun ? " (dry run)" : ""}`;
      return { document: { type, ...keyFieldsAs("prefix", prefix), dryRun }, text };
    }
    case "increment": {
      const { key, amount } = command;
      return {
        document: { type, ...keyFields(key), amount },
        text: `incr ${bytesPreview(key)} by ${amount}`,
      };
    }
    case "transaction": {
      const showValue = (value: Uint8Array): JsonObject => truncatedValue(value, isFull);
      const document = { type, ...transactionFields(command, showValue) };
      return { document, text: transactionText(command) };
    }
    case "setAccess": {
      const rules = command.rules.map(({ name, may, prefix }) => ({
        name,
        may,
        ...keyFieldsAs("prefix", prefix),
      }));
      const document = { type, rules, revision: command.revision };
      return { document, text: `set ${counted(rules.length, "access rule")}` };
    }
    case "leaseGrantAs": {
      const etcdId = formatEtcdId(command.etcdId);
      const text = `grant etcd lease ${etcdId} for ${formatDuration(command.ttlMs)}`;
      return { document: { ...command, etcdId }, text };
    }
    case "discardHistory":
      return { document: { ...command }, text: "discard the history" };
    case "raiseRevision": {
      const when = command.despiteKeys ? "" : " if the store is empty";
      return { document: { ...command }, text: `raise the revision above ${command.above}${when}` };
    }
    default:
      return { document: { ...command }, text: numericCommandText(command) };
  }
}

/** Formats the commands that have only numeric fields. */
function numericCommandText(
  command: KvLeaseGrant | KvLeaseChange | KvCompact | KvKeepHistory | KvSetQuota,
): string {
  switch (command.type) {
    case "leaseGrant":
      return `grant a lease for ${formatDuration(command.ttlMs)}`;
    case "leaseKeepAlive":
      return `keep lease ${command.leaseId} alive`;
    case "leaseRevoke":
      return `revoke lease ${command.leaseId}`;
    case "compact":
      return `compact the history before revision ${command.revision}`;
    case "keepHistory":
      return `limit the history to ${counted(command.changesMax, "change")} and ` +
        `${formatSize(command.bytesMax)}`;
    case "setQuota":
      return `set the quota to ${
        command.quotaBytes === 0 ? "none" : formatSize(command.quotaBytes)
      }`;
  }
}

function putFields(command: KvPut, isFull: boolean): JsonObject {
  const { type, key, value, condition, lifetime } = command;
  return {
    type,
    ...keyFields(key),
    ...truncatedValue(value, isFull),
    ...conditionFields(condition, isFull),
    ...(lifetime?.type === "ttl" ? { ttlMs: lifetime.ttlMs } : {}),
    ...(lifetime?.type === "lease" ? { leaseId: lifetime.leaseId } : {}),
  };
}

function truncatedValue(value: Uint8Array, isFull: boolean): JsonObject {
  if (isFull || value.length <= SHOWN_BYTES) return valueFields(value);
  return { ...valueFields(leadingBytes(value)), valueBytes: value.length, valueIsCut: true };
}

function conditionFields(condition: KvCondition, isFull: boolean): JsonObject {
  if (condition.type === "none") return {};
  if (condition.type === "value") {
    return { condition: { type: "value", ...truncatedValue(condition.value, isFull) } };
  }
  return { condition: { ...condition } };
}

/** Formats a transaction as one line, such as `if a = 1: put a = 2; get b; else get a`. */
function transactionText({ compares, then, else: otherwise }: KvTransaction): string {
  const steps = (list: readonly KvOperation[]) => list.map(stepText).join("; ") || "nothing";
  const when = compares.length === 0 ? "" : `if ${compares.map(compareText).join(", ")}: `;
  return `${when}${steps(then)}${otherwise.length === 0 ? "" : `; else ${steps(otherwise)}`}`;
}

function compareText(compare: KvCompare): string {
  const { keys, relation, target } = compare;
  if (target === "value") return `${keysText(keys)} ${relation} ${bytesPreview(compare.operand)}`;
  return `${keysText(keys)} ${target} ${relation} ${compare.operand}`;
}

function stepText(step: KvOperation): string {
  switch (step.type) {
    case "put":
      return `put ${bytesPreview(step.key)}` +
        (step.keepValue ? "" : ` = ${bytesPreview(step.value)}`) +
        lifetimeText(step.lifetime);
    case "delete":
      return `del ${keysText(step.keys)}`;
    case "range":
      return `get ${keysText(step.keys)}`;
    case "transaction":
      return `(${transactionText(step)})`;
  }
}

function keysText({ key, end }: KvKeys): string {
  return end.length === 0 ? bytesPreview(key) : `${bytesPreview(key)} to ${bytesPreview(end)}`;
}

function lifetimeText(lifetime: KvLifetime | undefined): string {
  if (lifetime === undefined) return "";
  return lifetime.type === "ttl"
    ? ` for ${formatDuration(lifetime.ttlMs)}`
    : ` with lease ${lifetime.leaseId}`;
}

function conditionText(condition: KvCondition): string {
  if (condition.type === "none") return "";
  if (condition.type === "revision") return ` if revision ${condition.revision}`;
  if (condition.type === "value") return ` if ${bytesPreview(condition.value)}`;
  return ` if ${condition.type}`;
}

function bytesPreview(bytes: Uint8Array): string {
  if (bytes.length === 0) return '""';
  if (bytes.length <= SHOWN_BYTES) return printable(bytes);
  return `${printable(leadingBytes(bytes))}… (${formatSize(bytes.length)})`;
}

/** Returns at most the first `SHOWN_BYTES` bytes, without splitting a UTF-8 character. */
function leadingBytes(bytes: Uint8Array): Uint8Array {
  for (let end = SHOWN_BYTES; end > SHOWN_BYTES - 4; end -= 1) {
    const start = bytes.subarray(0, end);
    if (toText(start) !== null) return start;
  }
  return bytes.subarray(0, SHOWN_BYTES);
}
