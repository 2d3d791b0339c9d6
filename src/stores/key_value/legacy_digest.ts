/**
 * The digests of key-value commands in formats 2 to 8. Replicas of different releases must compute
 * the same digests in these formats, so they must not change.
 *
 * These digests ignore the fields before an empty field, the reads of a transaction, and options
 * that only change the response. Format 9 replaces them (see key_value_digest.ts).
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import type {
  KvAccessRule,
  KvCommand,
  KvCompare,
  KvCondition,
  KvKeys,
  KvLifetime,
  KvOperation,
  KvTransaction,
} from "../../wire/key_value/kv_messages.ts";
import { splitEtcdId } from "../../wire/key_value/etcd_id.ts";
import {
  HASH_SEED,
  hashBytes,
  hashInteger,
  hashKey,
  toDigest,
} from "../../core/state_machine/content_hash.ts";

// A plain put has no tag, so that its digest can reuse the table's hash of the key and value.
const TAGS = {
  delete: 1,
  deletePrefix: 2,
  increment: 3,
  leaseGrant: 4,
  leaseKeepAlive: 5,
  leaseRevoke: 6,
  revision: 7,
  value: 8,
  absent: 9,
  present: 10,
  ttl: 11,
  lease: 12,
  transaction: 13,
  compact: 14,
  keepHistory: 15,
  range: 16,
  version: 17,
  createRevision: 18,
  "=": 19,
  ">": 20,
  "<": 21,
  "!=": 22,
  keepValue: 23,
  keepLease: 24,
  put: 25,
  setAccess: 26,
  setQuota: 27,
  read: 28,
  write: 29,
  leaseGrantAs: 30,
  raiseRevision: 31,
  discardHistory: 32,
} as const;

const UTF_8 = new TextEncoder();

type LegacyCommand = Extract<KvCommand, { readonly type: keyof typeof TAGS }>;

/** A command that is added later needs no legacy digest, because formats 2 to 8 reject it. */
export function hasLegacyDigest(command: KvCommand): command is LegacyCommand {
  return command.type in TAGS;
}

export function legacyDigestOfCommand(command: LegacyCommand): number {
  return toDigest(hashCommand(command));
}

function hashCommand(command: LegacyCommand): number {
  switch (command.type) {
    case "put": {
      const hash = hashBytes(hashKey(HASH_SEED, command.key), command.value);
      return hashLifetime(hashCondition(hash, command.condition), command.lifetime);
    }
    case "delete":
      return hashCondition(hashTaggedKey(command.type, command.key), command.condition);
    case "deletePrefix":
      return hashInteger(hashTaggedKey(command.type, command.prefix), command.dryRun ? 1 : 0);
    case "increment":
      return hashInteger(hashTaggedKey(command.type, command.key), command.amount);
    case "leaseGrant":
      return hashFields(command.type, command.ttlMs);
    case "leaseGrantAs": {
      const { ttlMs, etcdId, remainingSeconds = 0 } = command;
      return hashFields(command.type, ttlMs, ...splitEtcdId(etcdId), remainingSeconds);
    }
    case "leaseKeepAlive":
    case "leaseRevoke":
      return hashFields(command.type, command.leaseId);
    case "transaction":
      return hashTransaction(HASH_SEED, command);
    case "compact":
      return hashFields(command.type, command.revision);
    case "keepHistory":
      return hashFields(command.type, command.changesMax, command.bytesMax);
    case "setAccess":
      return hashInteger(
        legacyHashRules(hashFields(command.type), command.rules),
        command.revision,
      );
    case "setQuota":
      return hashFields(command.type, command.quotaBytes);
    case "discardHistory":
      return hashFields(command.type);
    case "raiseRevision":
      return hashFields(command.type, command.above, command.despiteKeys ? 1 : 0);
    default:
      return unreachable(command);
  }
}

export function legacyHashRules(hash: number, rules: readonly KvAccessRule[]): number {
  let sum = hashInteger(hash, rules.length);
  for (const { name, may, prefix } of rules) {
    sum = hashBytes(hashBytes(sum, UTF_8.encode(name)), prefix);
    sum = hashInteger(sum, TAGS[may]);
  }
  return sum;
}

function hashTaggedKey(type: keyof typeof TAGS, bytes: Uint8Array): number {
  return hashInteger(hashKey(HASH_SEED, bytes), TAGS[type]);
}

function hashCondition(hash: number, condition: KvCondition): number {
  if (condition.type === "none") return hash;
  const sum = hashInteger(hash, TAGS[condition.type]);
  if (condition.type === "revision") return hashInteger(sum, condition.revision);
  return condition.type === "value" ? hashBytes(sum, condition.value) : sum;
}

function hashLifetime(hash: number, lifetime: KvLifetime | undefined): number {
  if (lifetime === undefined) return hash;
  const sum = hashInteger(hash, TAGS[lifetime.type]);
  return hashInteger(sum, lifetime.type === "ttl" ? lifetime.ttlMs : lifetime.leaseId);
}

/** Includes step tags and list lengths, so that the hash depends on the structure. */
function hashTransaction(hash: number, transaction: KvTransaction): number {
  let sum = hashInteger(hash, TAGS.transaction);
  sum = hashInteger(sum, transaction.compares.length);
  for (const compare of transaction.compares) sum = hashCompare(sum, compare);
  for (const steps of [transaction.then, transaction.else]) {
    sum = hashInteger(sum, steps.length);
    for (const step of steps) sum = hashStep(sum, step);
  }
  return sum;
}

function hashCompare(hash: number, compare: KvCompare): number {
  let sum = hashInteger(hashKeyRange(hash, compare.keys), TAGS[compare.relation]);
  sum = hashInteger(sum, TAGS[compare.target]);
  return compare.target === "value"
    ? hashBytes(sum, compare.operand)
    : hashInteger(sum, compare.operand);
}

function hashStep(hash: number, step: KvOperation): number {
  switch (step.type) {
    case "range":
      // A read only affects the response, so its keys are not part of the digest.
      return hashInteger(hash, TAGS.range);
    case "put": {
      let sum = hashInteger(hashBytes(hashKey(hash, step.key), step.value), TAGS.put);
      if (step.keepValue) sum = hashInteger(sum, TAGS.keepValue);
      if (step.keepLease) sum = hashInteger(sum, TAGS.keepLease);
      return hashLifetime(sum, step.lifetime);
    }
    case "delete":
      return hashInteger(hashKeyRange(hash, step.keys), TAGS.delete);
    case "transaction":
      return hashTransaction(hash, step);
    default:
      return unreachable(step);
  }
}

function hashKeyRange(hash: number, { key, end }: KvKeys): number {
  return hashBytes(hashKey(hash, key), end);
}

function hashFields(type: keyof typeof TAGS, ...fields: readonly number[]): number {
  return fields.reduce(hashInteger, hashInteger(HASH_SEED, TAGS[type]));
}
