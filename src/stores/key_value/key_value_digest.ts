/**
 * Digests of key-value commands (see command_digest.ts). A digest covers every field of the decoded
 * command, so it does not depend on the encoding.
 *
 * Each variant starts with its name and each list with its length, so different commands never
 * yield the same sequence of fields. If a command type gets a new field, commands that do not use
 * the field must keep their digest.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { splitEtcdId } from "../../core/wire/messages/etcd_id.ts";
import type {
  KvAccessRule,
  KvCommand,
  KvCondition,
  KvLifetime,
  KvOperation,
  KvPut,
} from "../../core/wire/messages/kv_messages.ts";
import { type DigestKind, hashValueTail } from "../../core/state_machine/command_digest.ts";
import {
  finishHash,
  HASH_SEED,
  hashBytes,
  hashByteString,
  hashInteger,
  hashKey,
  toDigest,
} from "../../core/state_machine/content_hash.ts";
import { legacyDigestOfCommand } from "./legacy_digest.ts";

/** A quick digest uses the fast hash for fields of at least this size. */
const FAST_HASH_BYTES_MIN = 64;

const TWO_POW_32 = 4294967296;

export function digestOfCommand(command: KvCommand, kind: DigestKind): number {
  if (kind === "legacy") return legacyDigestOfCommand(command);
  if (kind === "quick" && isPlainPutWithValue(command)) {
    const { key, value } = command;
    return quickDigestOfPut(hashValueTail(hashBytes(hashKey(HASH_SEED, key), value), value));
  }
  const fields = new FieldHash(kind);
  addCommand(fields, command);
  return toDigest(fields.hash);
}

/**
 * Returns the quick digest of a plain put. `hash` is `hashValueTail` of the key table's hash of a
 * plain put, whose value must not be empty.
 */
export function quickDigestOfPut(hash: number): number {
  // The kinds must differ, or the legacy digest of another command could equal the quick one.
  return toDigest(finishHash(hash));
}

export function hashRules(rules: readonly KvAccessRule[]): number {
  const fields = new FieldHash("thorough");
  addRules(fields, rules);
  return fields.hash;
}

function isPlainPutWithValue(command: KvCommand): command is KvPut {
  return command.type === "put" && command.value.length > 0 && !command.returnPrevious &&
    command.condition.type === "none" && command.lifetime === undefined;
}

class FieldHash {
  hash: number = HASH_SEED;
  readonly #kind: DigestKind;

  constructor(kind: DigestKind) {
    this.#kind = kind;
  }

  add(...fields: readonly (boolean | number | string | Uint8Array)[]): void {
    for (const field of fields) {
      if (typeof field === "boolean") this.hash = hashInteger(this.hash, field ? 1 : 0);
      else if (typeof field === "number") {
        // `hashInteger` alone gives -1 and 2^32 - 1 the same hash.
        this.hash = hashInteger(hashInteger(this.hash, field | 0), Math.floor(field / TWO_POW_32));
      } else {
        const hash = hashInteger(this.hash, field.length);
        const isFast = this.#kind === "quick" && field.length >= FAST_HASH_BYTES_MIN;
        if (typeof field === "string") this.hash = hashByteString(hash, field);
        else if (isFast) this.hash = hashValueTail(hashBytes(hash, field), field);
        else this.hash = hashKey(hash, field);
      }
    }
  }
}

function addCommand(fields: FieldHash, command: KvCommand): void {
  if (command.type === "transaction") return addStep(fields, command);
  fields.add(command.type);
  switch (command.type) {
    case "put":
      fields.add(command.key, command.value, command.returnPrevious);
      addCondition(fields, command.condition);
      return addLifetime(fields, command.lifetime);
    case "delete":
      fields.add(command.key);
      return addCondition(fields, command.condition);
    case "deletePrefix":
      return fields.add(command.prefix, command.dryRun);
    case "increment":
      return fields.add(command.key, command.amount);
    case "leaseGrant":
      return fields.add(command.ttlMs);
    case "leaseGrantAs":
      return fields.add(
        command.ttlMs,
        ...splitEtcdId(command.etcdId),
        command.remainingSeconds ?? 0,
      );
    case "leaseKeepAlive":
    case "leaseRevoke":
      return fields.add(command.leaseId);
    case "compact":
      return fields.add(command.revision);
    case "keepHistory":
      return fields.add(command.changesMax, command.bytesMax);
    case "setAccess":
      fields.add(command.revision);
      return addRules(fields, command.rules);
    case "setQuota":
      return fields.add(command.quotaBytes);
    case "discardHistory":
      return fields.add();
    case "raiseRevision":
      return fields.add(command.above, command.despiteKeys);
    default:
      return unreachable(command);
  }
}

function addStep(fields: FieldHash, step: KvOperation): void {
  fields.add(step.type);
  switch (step.type) {
    case "range":
      fields.add(step.keys.key, step.keys.end, step.revision, step.limit);
      fields.add(step.withValues, step.withCount, step.countOnly);
      fields.add(step.order.by, step.order.descending, step.revisionMin, step.revisionMax);
      return fields.add(step.createRevisionMin, step.createRevisionMax);
    case "put":
      fields.add(step.key, step.value, step.returnPrevious, step.keepValue, step.keepLease);
      return addLifetime(fields, step.lifetime);
    case "delete":
      return fields.add(step.keys.key, step.keys.end, step.returnPrevious);
    case "transaction":
      fields.add(step.compares.length, step.then.length, step.else.length);
      for (const { keys, relation, target, operand } of step.compares) {
        fields.add(keys.key, keys.end, relation, target, operand);
      }
      for (const inner of step.then) addStep(fields, inner);
      for (const inner of step.else) addStep(fields, inner);
      return;
    default:
      return unreachable(step);
  }
}

function addCondition(fields: FieldHash, condition: KvCondition): void {
  fields.add(condition.type);
  if (condition.type === "revision") fields.add(condition.revision);
  if (condition.type === "value") fields.add(condition.value);
}

function addLifetime(fields: FieldHash, lifetime: KvLifetime | undefined): void {
  if (lifetime === undefined) fields.add("none");
  else fields.add(lifetime.type, lifetime.type === "ttl" ? lifetime.ttlMs : lifetime.leaseId);
}

function addRules(fields: FieldHash, rules: readonly KvAccessRule[]): void {
  fields.add(rules.length);
  for (const { name, may, prefix } of rules) fields.add(name, may, prefix);
}
