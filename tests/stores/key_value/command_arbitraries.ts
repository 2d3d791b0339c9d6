/** Generators of every key-value command, and the commands that differ from one in a single field. */
import type {
  KvCommand,
  KvCompare,
  KvCondition,
  KvLifetime,
  KvOperation,
  KvTransaction,
} from "../../../src/wire/key_value/kv_messages.ts";
import { fc } from "../../kit/fast_check.ts";
import { tagged } from "../../kit/tagged_record.ts";

// Few distinct values make it likely that two commands are nearly equal. Empty fields are frequent.
const bytes = fc.oneof(
  { weight: 6, arbitrary: fc.uint8Array({ max: 2, maxLength: 2 }) },
  { weight: 1, arbitrary: fc.constantFrom(9, 64, 2048).map((size) => new Uint8Array(size)) },
);
const integer = fc.constantFrom(0, 1, 2, 2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1);
const positive = integer.map((value) => value || 3);
const small = fc.nat(2);
const flag = fc.boolean();
const keys = fc.record({ key: bytes, end: bytes });

const condition: fc.Arbitrary<KvCondition> = fc.oneof(
  fc.constantFrom({ type: "none" }, { type: "absent" }, { type: "present" }),
  tagged("revision", { revision: integer }),
  tagged("value", { value: bytes }),
);

const lifetime: fc.Arbitrary<KvLifetime> = fc.oneof(
  tagged("ttl", { ttlMs: positive }),
  tagged("lease", { leaseId: positive }),
);

function withOptionalLifetime<Put>(put: fc.Arbitrary<Put>): fc.Arbitrary<Put> {
  return fc.oneof(put, fc.tuple(put, lifetime).map(([one, lifetime]) => ({ ...one, lifetime })));
}

const relation = fc.constantFrom("=", ">", "<", "!=");
const compare: fc.Arbitrary<KvCompare> = fc.oneof(
  fc.record({ keys, relation, target: fc.constant("value"), operand: bytes }),
  fc.record({
    keys,
    relation,
    target: fc.constantFrom("version", "createRevision", "revision", "lease"),
    operand: integer,
  }),
);

const simpleStep: fc.Arbitrary<KvOperation> = fc.oneof(
  tagged("range", {
    keys,
    revision: integer,
    limit: small,
    withValues: flag,
    withCount: flag,
    countOnly: flag,
    order: fc.record({
      by: fc.constantFrom("key", "version", "createRevision", "revision", "value"),
      descending: flag,
    }),
    revisionMin: integer,
    revisionMax: integer,
    createRevisionMin: integer,
    createRevisionMax: integer,
  }),
  withOptionalLifetime(
    tagged("put", {
      key: bytes,
      value: bytes,
      returnPrevious: flag,
      keepValue: flag,
      keepLease: flag,
    }),
  ),
  tagged("delete", { keys, returnPrevious: flag }),
);

function transactionOf(step: fc.Arbitrary<KvOperation>): fc.Arbitrary<KvTransaction> {
  const steps = fc.array(step, { maxLength: 2 });
  const compares = fc.array(compare, { maxLength: 2 });
  return tagged("transaction", { compares, then: steps, else: steps });
}

const rule = fc.record({
  name: fc.constantFrom("", "a", "é"),
  may: fc.constantFrom("read", "write"),
  prefix: bytes,
});

/** The type requires a generator for each command. */
export const COMMANDS: {
  [Type in KvCommand["type"]]: fc.Arbitrary<Extract<KvCommand, { type: Type }>>;
} = {
  put: withOptionalLifetime(
    tagged("put", { key: bytes, value: bytes, condition, returnPrevious: flag }),
  ),
  delete: tagged("delete", { key: bytes, condition }),
  deletePrefix: tagged("deletePrefix", { prefix: bytes, dryRun: flag }),
  increment: tagged("increment", { key: bytes, amount: fc.oneof(integer, fc.constant(-1)) }),
  leaseGrant: tagged("leaseGrant", { ttlMs: positive }),
  leaseGrantAs: tagged("leaseGrantAs", {
    ttlMs: positive,
    etcdId: fc.constantFrom(1n, -1n, 2n ** 32n - 1n, 2n ** 32n + 1n),
    remainingSeconds: fc.integer({ min: 1, max: 3 }),
  }),
  leaseKeepAlive: tagged("leaseKeepAlive", { leaseId: integer }),
  leaseRevoke: tagged("leaseRevoke", { leaseId: integer }),
  transaction: transactionOf(fc.oneof(simpleStep, simpleStep, transactionOf(simpleStep))),
  compact: tagged("compact", { revision: integer }),
  keepHistory: tagged("keepHistory", { changesMax: integer, bytesMax: integer }),
  setAccess: tagged("setAccess", { rules: fc.array(rule, { maxLength: 3 }), revision: integer }),
  setQuota: tagged("setQuota", { quotaBytes: integer }),
  discardHistory: fc.constant({ type: "discardHistory" }),
  raiseRevision: tagged("raiseRevision", { above: integer, despiteKeys: flag }),
};

const CHOICES: Readonly<Record<string, readonly string[]>> = {
  relation: ["=", ">", "<", "!="],
  target: ["version", "createRevision", "revision", "lease"],
  by: ["key", "version", "createRevision", "revision", "value"],
  may: ["read", "write"],
  type: ["none", "absent", "present"],
};

/** Yields copies of `value` that each differ in one field, for every field at any depth. */
export function* variantsOf<Value>(value: Value, name = ""): Generator<Value> {
  const as = (variant: unknown) => variant as Value;
  if (typeof value === "boolean") yield as(!value);
  else if (typeof value === "bigint") yield* [value + 2n, value + 2n ** 32n].map(as);
  else if (typeof value === "number") {
    yield as(value + 1);
    if (name !== "limit" && name !== "remainingSeconds") yield as(value + 2 ** 32);
  } else if (typeof value === "string") {
    const choices = name === "name" ? [value, `${value}x`] : CHOICES[name]!;
    if (choices.includes(value)) yield* choices.filter((other) => other !== value).map(as);
  } else if (value instanceof Uint8Array) {
    yield as(Uint8Array.of(...value, 0));
    if (value.length > 0) yield* [value.slice(1), value.map((byte) => byte ^ 1)].map(as);
  } else if (Array.isArray(value)) {
    for (const [at, item] of value.entries()) {
      yield as(value.toSpliced(at, 1));
      for (const variant of variantsOf(item)) yield as(value.with(at, variant));
    }
  } else {
    for (const [field, content] of Object.entries(value as object)) {
      for (const variant of variantsOf(content, field)) yield { ...value, [field]: variant };
    }
  }
}
