/**
 * The _traits_ of each key-value command: what it adds to the store, which permission it needs, and
 * which fields its digest covers. The compiler requires all three for every command, and for every
 * kind of step in a transaction. key_value_commands.ts executes the commands.
 *
 * A digest covers every field of the decoded command. Each variant starts with its name and each list
 * with its length, so different commands never yield the same sequence of fields. If a command gets a
 * new field, commands that do not use the field must keep their digest.
 *
 * @module
 */
import { prefixRange, singleKeyRange } from "../../client/key_value/key_range.ts";
import type { Missing } from "../../core/state_machine/machine_access.ts";
import { splitEtcdId } from "../../wire/key_value/etcd_id.ts";
import type {
  KvAccessRule,
  KvCommand,
  KvCondition,
  KvKeys,
  KvLifetime,
  KvOperation,
  KvPut,
  KvPutOperation,
  KvTransaction,
} from "../../wire/key_value/kv_messages.ts";

interface Traits<Command> {
  /** Lists what the command can add. Both the quota and the memory limit use this list. */
  readonly growth: (command: Command) => readonly Addition[];
  /** Returns the permission that the client lacks, or null if the command is allowed. */
  readonly permission: (command: Command, client: AccessChecks) => Missing | null;
  /** Adds every field except `type` to the digest. */
  readonly digest: (command: Command, fields: DigestFields) => void;
}

type TraitsByType<Command extends { readonly type: string }> = {
  readonly [Type in Command["type"]]: Traits<Extract<Command, { readonly type: Type }>>;
};

/** Data that a command adds to the store, or overwrites. */
export type Addition =
  | {
    readonly kind: "value";
    readonly key: Uint8Array;
    readonly valueBytes: number;
    readonly lifetime: KvLifetime | undefined;
  }
  | { readonly kind: "counter"; readonly key: Uint8Array }
  | { readonly kind: "lease" }
  /** Only one of the branches runs. */
  | { readonly kind: "either"; readonly branches: readonly (readonly Addition[])[] };

/** The checks of one client's permissions. Each returns the missing permission, or null. */
export interface AccessChecks {
  checkKeyRange(may: "read" | "write", keys: KvKeys): Missing | null;
  /** Checks all keys that are attached to the lease. */
  checkLeaseKeys(may: "read" | "write", lease: { readonly leaseId: number }): Missing | null;
  writeAnything(): Missing | null;
  /** Allows only an anonymous client of a store without rules. Operators are never checked. */
  requireOperator(what: string): Missing | null;
}

export interface DigestFields {
  add(...fields: readonly (boolean | number | string | Uint8Array)[]): void;
}

const addsNothing = (): readonly Addition[] => [];
const addsLease = (): readonly Addition[] => [{ kind: "lease" }];

function addsValue({ key, value, lifetime }: KvPut | KvPutOperation): readonly Addition[] {
  return [{ kind: "value", key, valueBytes: value.length, lifetime }];
}

function writesKey({ key }: { readonly key: Uint8Array }, client: AccessChecks): Missing | null {
  return client.checkKeyRange("write", singleKeyRange(key));
}

const TRANSACTION: Traits<KvTransaction> = {
  growth: ({ then, else: otherwise }) => {
    const branches = [then, otherwise].map((steps) => steps.flatMap(growthOfStep));
    return [{ kind: "either", branches }];
  },
  permission: ({ compares, then, else: otherwise }, client) => {
    for (const { keys } of compares) {
      const missing = client.checkKeyRange("read", keys);
      if (missing !== null) return missing;
    }
    // Check both branches. Otherwise a denial would reveal the contents of keys.
    for (const step of [...then, ...otherwise]) {
      const missing = traitsOfStep(step).permission(step, client);
      if (missing !== null) return missing;
    }
    return null;
  },
  digest: ({ compares, then, else: otherwise }, fields) => {
    fields.add(compares.length, then.length, otherwise.length);
    for (const { keys, relation, target, operand } of compares) {
      fields.add(keys.key, keys.end, relation, target, operand);
    }
    for (const step of then) addStep(fields, step);
    for (const step of otherwise) addStep(fields, step);
  },
};

const COMMANDS: TraitsByType<KvCommand> = {
  put: {
    growth: addsValue,
    permission: writesKey,
    digest: ({ key, value, returnPrevious, condition, lifetime }, fields) => {
      fields.add(key, value, returnPrevious);
      addCondition(fields, condition);
      addLifetime(fields, lifetime);
    },
  },
  delete: {
    growth: addsNothing,
    permission: writesKey,
    digest: ({ key, condition }, fields) => {
      fields.add(key);
      addCondition(fields, condition);
    },
  },
  deletePrefix: {
    growth: addsNothing,
    permission: ({ prefix }, client) => client.checkKeyRange("write", prefixRange(prefix)),
    digest: ({ prefix, dryRun }, fields) => fields.add(prefix, dryRun),
  },
  increment: {
    growth: ({ key }) => [{ kind: "counter", key }],
    permission: writesKey,
    digest: ({ key, amount }, fields) => fields.add(key, amount),
  },
  leaseGrant: {
    growth: addsLease,
    permission: (_, client) => client.writeAnything(),
    digest: ({ ttlMs }, fields) => fields.add(ttlMs),
  },
  leaseGrantAs: {
    growth: addsLease,
    permission: (_, client) => client.writeAnything(),
    digest: ({ ttlMs, etcdId, remainingSeconds = 0 }, fields) =>
      fields.add(ttlMs, ...splitEtcdId(etcdId), remainingSeconds),
  },
  leaseKeepAlive: {
    growth: addsNothing,
    permission: (_, client) => client.writeAnything(),
    digest: ({ leaseId }, fields) => fields.add(leaseId),
  },
  leaseRevoke: {
    growth: addsNothing,
    permission: (command, client) =>
      client.writeAnything() ?? client.checkLeaseKeys("write", command),
    digest: ({ leaseId }, fields) => fields.add(leaseId),
  },
  transaction: TRANSACTION,
  compact: {
    growth: addsNothing,
    permission: (_, client) => client.requireOperator("the history"),
    digest: ({ revision }, fields) => fields.add(revision),
  },
  keepHistory: {
    growth: addsNothing,
    permission: (_, client) => client.requireOperator("the history"),
    digest: ({ changesMax, bytesMax }, fields) => fields.add(changesMax, bytesMax),
  },
  discardHistory: {
    growth: addsNothing,
    permission: (_, client) => client.requireOperator("the history"),
    digest: () => {},
  },
  raiseRevision: {
    growth: addsNothing,
    permission: (_, client) => client.requireOperator("the history"),
    digest: ({ above, despiteKeys }, fields) => fields.add(above, despiteKeys),
  },
  setAccess: {
    growth: addsNothing,
    // Unlike `requireOperator`, this also denies an anonymous client of a store without rules.
    permission: () => ({ may: "operate", what: "the access rules" }),
    digest: ({ revision, rules }, fields) => {
      fields.add(revision);
      addRules(fields, rules);
    },
  },
  setQuota: {
    growth: addsNothing,
    permission: (_, client) => client.requireOperator("the quota"),
    digest: ({ quotaBytes }, fields) => fields.add(quotaBytes),
  },
};

const STEPS: TraitsByType<KvOperation> = {
  range: {
    growth: addsNothing,
    permission: ({ keys }, client) => client.checkKeyRange("read", keys),
    digest: (step, fields) => {
      fields.add(step.keys.key, step.keys.end, step.revision, step.limit);
      fields.add(step.withValues, step.withCount, step.countOnly);
      fields.add(step.order.by, step.order.descending, step.revisionMin, step.revisionMax);
      fields.add(step.createRevisionMin, step.createRevisionMax);
    },
  },
  put: {
    growth: addsValue,
    permission: writesKey,
    digest: (step, fields) => {
      fields.add(step.key, step.value, step.returnPrevious, step.keepValue, step.keepLease);
      addLifetime(fields, step.lifetime);
    },
  },
  delete: {
    growth: addsNothing,
    permission: ({ keys }, client) => client.checkKeyRange("write", keys),
    digest: ({ keys, returnPrevious }, fields) => fields.add(keys.key, keys.end, returnPrevious),
  },
  transaction: TRANSACTION,
};

export function traitsOf({ type }: KvCommand): Traits<KvCommand> {
  return COMMANDS[type] as Traits<KvCommand>;
}

function traitsOfStep({ type }: KvOperation): Traits<KvOperation> {
  return STEPS[type] as Traits<KvOperation>;
}

function growthOfStep(step: KvOperation): readonly Addition[] {
  return traitsOfStep(step).growth(step);
}

function addStep(fields: DigestFields, step: KvOperation): void {
  fields.add(step.type);
  traitsOfStep(step).digest(step, fields);
}

function addCondition(fields: DigestFields, condition: KvCondition): void {
  fields.add(condition.type);
  if (condition.type === "revision") fields.add(condition.revision);
  if (condition.type === "value") fields.add(condition.value);
}

function addLifetime(fields: DigestFields, lifetime: KvLifetime | undefined): void {
  if (lifetime === undefined) fields.add("none");
  else fields.add(lifetime.type, lifetime.type === "ttl" ? lifetime.ttlMs : lifetime.leaseId);
}

export function addRules(fields: DigestFields, rules: readonly KvAccessRule[]): void {
  fields.add(rules.length);
  for (const { name, may, prefix } of rules) fields.add(name, may, prefix);
}
