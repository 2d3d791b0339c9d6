/**
 * Field tables (see struct_codec.ts) for the commands, queries and results of the key-value store.
 *
 * @module
 */
import {
  kvAccessRuleLayout,
  kvCommandLayout,
  kvConditionLayout,
  kvCopyLayout,
  kvHistoryLayout,
  kvItemLayout,
  kvLeaseLayout,
  kvQueryLayout,
  kvResultLayout,
  kvWatchLayout,
} from "../format/generated/layouts.ts";
import {
  bool,
  choice,
  type Codec,
  converted,
  data,
  type FieldEncoding,
  group,
  integer,
  list,
  named,
  nullable,
  omittable,
  optional,
  signedInteger,
  struct,
  structCodec,
  text,
  uint32,
  unionCodec,
  type UnionEncodings,
  unionMember,
  unionTagField,
} from "../format/struct_codec.ts";
import { formatEtcdId, joinEtcdId, parseEtcdId, splitEtcdId } from "./etcd_id.ts";
import {
  type KvAccessRule,
  type KvChanges,
  type KvCommand,
  type KvCondition,
  type KvCopyResult,
  type KvDelete,
  type KvDeletePrefix,
  type KvGet,
  type KvHistoryResult,
  type KvIncrement,
  type KvItem,
  type KvLease,
  type KvLeaseChange,
  type KvLeaseGrant,
  type KvLeaseGrantAs,
  type KvLeaseQuery,
  type KvLeasesQuery,
  type KvLifetime,
  type KvList,
  type KvPut,
  type KvQuery,
  type KvResult,
  type KvWatch,
  NO_CONDITION,
} from "./kv_messages.ts";
import {
  bytes,
  ENTRY,
  keys,
  lifetime,
  RANGE,
  transaction,
  transactionResult,
} from "./kv_transaction_codec.ts";

const CONDITION = unionCodec<KvCondition>(kvConditionLayout, {
  none: group({}),
  revision: group({ revision: integer }),
  value: group({ value: data }),
  absent: group({}),
  present: group({}),
});

/** The condition `none` is stored as a null pointer. */
const condition = converted(
  nullable(CONDITION),
  (value) => value ?? NO_CONDITION,
  (value) => value.type === "none" ? null : value,
);

/** A `putExpiring` without a TTL or lease decodes to TTL 0, which the store then rejects. */
const requiredLifetime = converted(
  lifetime,
  (value): KvLifetime | undefined => value ?? { type: "ttl", ttlMs: 0 },
  (value) => value,
);

const PUT = { key: data, value: data, condition, returnPrevious: bool };
/** Keep `lifetime` first: the read order matters for malformed input (kv_request_decoder.ts). */
const PUT_EXPIRING = unionMember(
  kvCommandLayout,
  "putExpiring",
  group<Omit<KvPut, "type">>({ lifetime: requiredLifetime, ...PUT }),
);

export const COMMAND_TAG = unionTagField(kvCommandLayout);

/** The commands that release 0.1.0 supports. kv_request_decoder.ts decodes them specially. */
export type FirstReleaseCommand =
  | KvPut
  | KvDelete
  | KvDeletePrefix
  | KvIncrement
  | KvLeaseGrant
  | KvLeaseChange;
export type LaterReleaseCommand = Exclude<KvCommand, FirstReleaseCommand>;

/** The codec for all commands of release 0.1.0, except for puts with a TTL or lease. */
const PERMANENT = unionCodec<Exclude<FirstReleaseCommand, KvPut> | Omit<KvPut, "lifetime">>(
  kvCommandLayout,
  {
    put: group(PUT),
    delete: (scope, name) => ({
      write: group({ key: data, condition })(scope, name).write,
      // Read the condition before the key. The order matters: see kv_request_decoder.ts.
      read: group({ condition, key: data })(scope, name).read,
    }),
    deletePrefix: group({ prefix: data, dryRun: bool }),
    increment: group({ key: data, amount: signedInteger }),
    leaseGrant: group({ ttlMs: integer }),
    leaseKeepAlive: group({ leaseId: integer }),
    leaseRevoke: group({ leaseId: integer }),
  },
);

export const COMMANDS: Codec<FirstReleaseCommand> = {
  size: kvCommandLayout,
  read: (struct) =>
    COMMAND_TAG.read(struct) === PUT_EXPIRING.tag
      ? { type: "put", ...PUT_EXPIRING.read(struct) }
      : PERMANENT.read(struct),
  write: (struct, command) => {
    if (command.type !== "put" || command.lifetime === undefined) {
      return PERMANENT.write(struct, command);
    }
    COMMAND_TAG.write(struct, PUT_EXPIRING.tag);
    PUT_EXPIRING.write(struct, command);
  },
};

const etcdIdEncoding = (lowName: string, highName: string): FieldEncoding<bigint> =>
  converted(
    group({ low: named(lowName, uint32), high: named(highName, uint32) }),
    ({ low, high }) => joinEtcdId(low, high),
    (value) => {
      const [low, high] = splitEtcdId(value);
      return { low, high };
    },
  );

const etcdId = etcdIdEncoding("etcdIdLow", "etcdIdHigh");

const ACCESS_RULE = structCodec<KvAccessRule>(kvAccessRuleLayout, {
  name: text,
  may: choice(["read", "write"]),
  prefix: data,
});

const LATER_COMMAND_MEMBERS: UnionEncodings<LaterReleaseCommand> = {
  transaction,
  compact: group({ revision: integer }),
  keepHistory: group({ changesMax: integer, bytesMax: integer }),
  setAccess: group({ rules: list(ACCESS_RULE), revision: integer }),
  setQuota: group({ quotaBytes: integer }),
  leaseGrantAs: group<Omit<KvLeaseGrantAs, "type">>({
    ttlMs: integer,
    etcdId,
    remainingSeconds: optional(uint32, 0),
  }),
  raiseRevision: group({ above: integer, despiteKeys: bool }),
  discardHistory: group({}),
};

export const LATER_COMMANDS = unionCodec<LaterReleaseCommand>(
  kvCommandLayout,
  LATER_COMMAND_MEMBERS,
);

/** True if the command's type was added after release 0.1.0. */
export function isLaterCommand(command: KvCommand): command is LaterReleaseCommand {
  return command.type in LATER_COMMAND_MEMBERS;
}

/** The queries that release 0.1.0 supports. */
type FirstReleaseQuery = KvGet | KvList | KvLeaseQuery | KvLeasesQuery;
type LaterReleaseQuery = Exclude<KvQuery, FirstReleaseQuery>;

export const QUERIES = unionCodec<FirstReleaseQuery>(kvQueryLayout, {
  get: group({ key: data }),
  list: group({
    prefix: data,
    after: data,
    limit: uint32,
    withValues: bool,
  }),
  lease: group({ leaseId: integer, after: data, limit: uint32 }),
  leases: group({ afterId: integer, limit: uint32 }),
});

const LATER_QUERY_MEMBERS: UnionEncodings<LaterReleaseQuery> = {
  range: struct(RANGE),
  transaction,
  history: group({}),
  access: group({}),
  quota: group({}),
  copy: group({ keys, revision: integer }),
  lockKeys: group({ keys }),
};

export const LATER_QUERIES = unionCodec<LaterReleaseQuery>(kvQueryLayout, LATER_QUERY_MEMBERS);

/** True if the query's type was added after release 0.1.0. */
export function isLaterQuery(query: KvQuery): query is LaterReleaseQuery {
  return query.type in LATER_QUERY_MEMBERS;
}

const ITEM = structCodec<KvItem>(kvItemLayout, {
  revision: integer,
  createRevision: integer,
  version: integer,
  key: bytes,
  value: bytes,
});
/** The Lease struct is a list element and cannot grow, so the etcd id is stored separately. */
const LEASE = structCodec<Omit<KvLease, "etcdId">>(kvLeaseLayout, {
  id: integer,
  ttlMs: integer,
  remainingMs: integer,
  keyCount: integer,
});

const withEtcdId = (lease: KvLease, etcdId = 0n): KvLease =>
  etcdId === 0n ? lease : { ...lease, etcdId: formatEtcdId(etcdId) };
const leaseEtcdId = (lease: KvLease): bigint => parseEtcdId(lease.etcdId ?? "") ?? 0n;

const lease = converted(
  group({ lease: struct(LEASE), etcdId }),
  (stored) => withEtcdId(stored.lease, stored.etcdId),
  (value) => ({ lease: value, etcdId: leaseEtcdId(value) }),
);

const leases = converted(
  group({
    leases: list(LEASE),
    etcdIds: omittable(list({ etcdId: etcdIdEncoding("low", "high") })),
  }),
  (stored): readonly KvLease[] =>
    stored.leases.map((one, at) => withEtcdId(one, stored.etcdIds?.[at]?.etcdId)),
  (values) => ({
    leases: values,
    etcdIds: values.some((one) => one.etcdId !== undefined)
      ? values.map((one) => ({ etcdId: leaseEtcdId(one) }))
      : undefined,
  }),
);

const HISTORY = structCodec<Omit<KvHistoryResult, "type" | "revision">>(kvHistoryLayout, {
  changesMax: integer,
  bytesMax: integer,
  changes: integer,
  bytes: integer,
  keptFrom: integer,
});

const COPY = structCodec<Omit<KvCopyResult, "type" | "revision">>(kvCopyLayout, {
  entries: list({
    leaseId: integer,
    deadlineMs: integer,
    key: bytes,
    value: bytes,
  }),
  more: bool,
  logTimeMs: integer,
  changesMax: integer,
  bytesMax: integer,
});

const revision = integer;
const more = bool;

/** A result whose revision is in the root struct and whose other fields are in a nested struct. */
const withRevision =
  <Rest>(rest: Codec<Rest>): FieldEncoding<Rest & { readonly revision: number }> =>
  (
    scope,
    name,
  ) => {
    const outer = integer(scope, "revision");
    const inner = struct(rest)(scope, name);
    return {
      read: (root) => ({ revision: outer.read(root), ...inner.read(root) }),
      write: (root, value) => {
        outer.write(root, value.revision);
        inner.write(root, value);
      },
    };
  };

/** kv_changes_codec.ts handles the changes for watches. */
export const RESULTS = unionCodec<Exclude<KvResult, KvChanges>>(kvResultLayout, {
  put: group({ revision, created: bool, previous: nullable(ITEM) }),
  delete: group({ revision, count: integer }),
  increment: group({ revision, value: signedInteger }),
  conditionFailed: group({ revision, current: nullable(ITEM) }),
  invalid: group({ message: named("invalid", text) }),
  get: group({
    found: bool,
    revision,
    createRevision: integer,
    version: integer,
    value: bytes,
  }),
  list: group({ revision, items: list(ITEM), more }),
  lease: group({ revision, lease, items: list(ITEM), more }),
  leases: group({ revision, leases, more }),
  leaseNotFound: group({ revision, leaseId: integer }),
  leaseIdTaken: group({ revision, etcdId }),
  range: group({
    revision,
    entries: list(ENTRY),
    count: integer,
    more,
  }),
  transaction: transactionResult,
  history: withRevision(HISTORY),
  copy: withRevision(COPY),
  compacted: group({ revision, keptFrom: integer }),
  futureRevision: group({ revision }),
  keyNotFound: group({ revision, key: bytes }),
  access: group({ revision, rules: named("access", list(ACCESS_RULE)) }),
  quota: group({
    revision,
    quotaBytes: integer,
    usedBytes: integer,
    isFull: bool,
  }),
});

export const WATCH = structCodec<KvWatch>(kvWatchLayout, {
  keys,
  from: integer,
  withPrevious: bool,
  withoutPuts: bool,
  withoutDeletes: bool,
});
