/**
 * Field tables (see struct_codec.ts) for the commands, queries and results of the key-value store.
 *
 * @module
 */
import {
  kvAccessRuleLayout,
  kvCommandLayout,
  kvConditionLayout,
  kvCopiedEntryLayout,
  kvCopyLayout,
  kvEtcdIdLayout,
  kvHistoryLayout,
  kvItemLayout,
  kvLeaseLayout,
  kvQueryLayout,
  kvResultLayout,
  kvWatchLayout,
} from "../format/generated/layouts.ts";
import {
  Command_Which,
  Condition_Which,
  Query_Which,
  Result_Which,
} from "../format/generated/tags.ts";
import {
  bool,
  choice,
  type Codec,
  data,
  type Field,
  group,
  integer,
  list,
  listOf,
  memberOf,
  type Members,
  nullable,
  optional,
  signedInteger,
  structAt,
  structOf,
  text,
  uint16,
  uint32,
  unionOf,
} from "../format/struct_codec.ts";
import type { StructView } from "../format/struct_view.ts";
import type { StructWriter } from "../format/struct_writer.ts";
import { formatEtcdId, halvesOf, joinHalves, parseEtcdId } from "./etcd_id.ts";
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
  keysAt,
  lifetimeAt,
  RANGE,
  transaction,
  transactionResult,
} from "./kv_transaction_codec.ts";

const CONDITION = unionOf<KvCondition>(kvConditionLayout, {
  tagByte: 0,
  members: {
    none: group(Condition_Which.NONE, {}),
    revision: group(Condition_Which.REVISION, { revision: integer(8) }),
    value: group(Condition_Which.VALUE, { value: data(0) }),
    absent: group(Condition_Which.ABSENT, {}),
    present: group(Condition_Which.PRESENT, {}),
  },
});

/** The condition `none` is stored as a null pointer. */
const condition = (slot: number): Field<KvCondition> => ({
  read: (struct) => struct.has(slot) ? structAt(slot, CONDITION).read(struct) : NO_CONDITION,
  write: (struct, value) => {
    if (value.type !== "none") structAt(slot, CONDITION).write(struct, value);
  },
});

const LIFETIME = lifetimeAt(8);
/** A `putExpiring` without a TTL or lease decodes to TTL 0, which the store then rejects. */
const lifetime: Field<KvLifetime | undefined> = {
  read: (struct) => LIFETIME.read(struct) ?? { type: "ttl", ttlMs: 0 },
  write: LIFETIME.write,
};

const PUT = { key: data(0), value: data(1), condition: condition(2), returnPrevious: bool(0) };
/** Keep `lifetime` first: the read order matters for malformed input (kv_request_decoder.ts). */
const PUT_EXPIRING = group<Omit<KvPut, "type">>(Command_Which.PUT_EXPIRING, { lifetime, ...PUT });

/** The commands that release 0.1.0 supports. kv_request_decoder.ts decodes them specially. */
export type FirstCommand =
  | KvPut
  | KvDelete
  | KvDeletePrefix
  | KvIncrement
  | KvLeaseGrant
  | KvLeaseChange;
export type LaterCommand = Exclude<KvCommand, FirstCommand>;

/** The codec for all commands of release 0.1.0, except for puts with a TTL or lease. */
const PERMANENT = unionOf<Exclude<FirstCommand, KvPut> | Omit<KvPut, "lifetime">>(kvCommandLayout, {
  tagByte: 2,
  members: {
    put: group(Command_Which.PUT, PUT),
    delete: {
      ...group(Command_Which.DELETE, { key: data(0), condition: condition(1) }),
      // Read the condition before the key. The order matters: see kv_request_decoder.ts.
      read: group(Command_Which.DELETE, { condition: condition(1), key: data(0) }).read,
    },
    deletePrefix: group(Command_Which.DELETE_PREFIX, { prefix: data(0), dryRun: bool(0) }),
    increment: group(Command_Which.INCREMENT, { key: data(0), amount: signedInteger(8) }),
    leaseGrant: group(Command_Which.LEASE_GRANT, { ttlMs: integer(8) }),
    leaseKeepAlive: group(Command_Which.LEASE_KEEP_ALIVE, { leaseId: integer(8) }),
    leaseRevoke: group(Command_Which.LEASE_REVOKE, { leaseId: integer(8) }),
  },
});

export const COMMANDS: Codec<FirstCommand> = {
  size: kvCommandLayout,
  read: (struct) =>
    struct.uint16(2) === PUT_EXPIRING.tag
      ? { type: "put", ...PUT_EXPIRING.read(struct) }
      : PERMANENT.read(struct),
  write: (struct, command) => {
    if (command.type !== "put" || command.lifetime === undefined) {
      return PERMANENT.write(struct, command);
    }
    uint16(2).write(struct, PUT_EXPIRING.tag);
    PUT_EXPIRING.write(struct, command);
  },
};

const etcdIdAt = (byte: number): Field<bigint> => ({
  read: (struct) => joinHalves(struct.uint32(byte), struct.uint32(byte + 4)),
  write: (struct, etcdId) => {
    const [low, high] = halvesOf(etcdId);
    struct.uint32(byte, low);
    struct.uint32(byte + 4, high);
  },
});

const ACCESS_RULE = structOf<KvAccessRule>(kvAccessRuleLayout, {
  name: text(0),
  may: choice(0, ["read", "write"]),
  prefix: data(1),
});

const LATER_COMMAND_MEMBERS: Members<LaterCommand> = {
  transaction: { tag: Command_Which.TRANSACTION, ...transaction },
  compact: group(Command_Which.COMPACT, { revision: integer(8) }),
  keepHistory: group(Command_Which.KEEP_HISTORY, { changesMax: integer(8), bytesMax: integer(16) }),
  setAccess: group(Command_Which.SET_ACCESS, { rules: list(0, ACCESS_RULE), revision: integer(8) }),
  setQuota: group(Command_Which.SET_QUOTA, { quotaBytes: integer(8) }),
  leaseGrantAs: group<Omit<KvLeaseGrantAs, "type">>(Command_Which.LEASE_GRANT_AS, {
    ttlMs: integer(8),
    etcdId: etcdIdAt(16),
    remainingSeconds: optional(uint32(4), 0),
  }),
  raiseRevision: group(Command_Which.RAISE_REVISION, { above: integer(8), despiteKeys: bool(0) }),
};

export const LATER_COMMANDS = unionOf<LaterCommand>(kvCommandLayout, {
  tagByte: 2,
  members: LATER_COMMAND_MEMBERS,
});

export function isLaterCommand(command: KvCommand): command is LaterCommand {
  return command.type in LATER_COMMAND_MEMBERS;
}

/** The queries that release 0.1.0 supports. */
type FirstQuery = KvGet | KvList | KvLeaseQuery | KvLeasesQuery;
type LaterQuery = Exclude<KvQuery, FirstQuery>;

export const QUERIES = unionOf<FirstQuery>(kvQueryLayout, {
  tagByte: 0,
  members: {
    get: group(Query_Which.GET, { key: data(0) }),
    list: group(Query_Which.LIST, {
      prefix: data(0),
      after: data(1),
      limit: uint32(4),
      withValues: bool(16),
    }),
    lease: group(Query_Which.LEASE, { leaseId: integer(8), after: data(0), limit: uint32(4) }),
    leases: group(Query_Which.LEASES, { afterId: integer(8), limit: uint32(4) }),
  },
});

const LATER_QUERY_MEMBERS: Members<LaterQuery> = {
  range: memberOf(Query_Which.RANGE, RANGE),
  transaction: { tag: Query_Which.TRANSACTION, ...transaction },
  history: group(Query_Which.HISTORY, {}),
  access: group(Query_Which.ACCESS, {}),
  quota: group(Query_Which.QUOTA, {}),
  copy: group(Query_Which.COPY, { keys: keysAt(0), revision: integer(8) }),
};

export const LATER_QUERIES = unionOf<LaterQuery>(kvQueryLayout, {
  tagByte: 0,
  members: LATER_QUERY_MEMBERS,
});

export function isLaterQuery(query: KvQuery): query is LaterQuery {
  return query.type in LATER_QUERY_MEMBERS;
}

const ITEM = structOf<KvItem>(kvItemLayout, {
  revision: integer(0),
  createRevision: integer(8),
  version: integer(16),
  key: bytes(0),
  value: bytes(1),
});
/** The Lease struct is a list element and cannot grow, so the etcd id is stored separately. */
const LEASE = structOf<Omit<KvLease, "etcdId">>(kvLeaseLayout, {
  id: integer(0),
  ttlMs: integer(8),
  remainingMs: integer(16),
  keyCount: integer(24),
});
const ETCD_IDS = listOf(1, kvEtcdIdLayout, { etcdId: etcdIdAt(0) });

const withEtcdId = (lease: KvLease, etcdId = 0n): KvLease =>
  etcdId === 0n ? lease : { ...lease, etcdId: formatEtcdId(etcdId) };
const etcdIdOf = (lease: KvLease): bigint => parseEtcdId(lease.etcdId ?? "") ?? 0n;

const lease: Field<KvLease> = {
  read: (struct) => withEtcdId(structAt(0, LEASE).read(struct), etcdIdAt(16).read(struct)),
  write: (struct, value) => {
    structAt(0, LEASE).write(struct, value);
    etcdIdAt(16).write(struct, etcdIdOf(value));
  },
};

const leases: Field<readonly KvLease[]> = {
  read: (struct) => {
    const etcdIds = ETCD_IDS.read(struct);
    return list(0, LEASE).read(struct).map((one, at) => withEtcdId(one, etcdIds[at]?.etcdId));
  },
  write: (struct, values) => {
    list(0, LEASE).write(struct, values);
    if (!values.some(({ etcdId }) => etcdId !== undefined)) return;
    ETCD_IDS.write(struct, values.map((one) => ({ etcdId: etcdIdOf(one) })));
  },
};

const HISTORY = structOf<Omit<KvHistoryResult, "type" | "revision">>(kvHistoryLayout, {
  changesMax: integer(0),
  bytesMax: integer(8),
  changes: integer(16),
  bytes: integer(24),
  keptFrom: integer(32),
});

const COPY = structOf<Omit<KvCopyResult, "type" | "revision">>(kvCopyLayout, {
  entries: listOf(0, kvCopiedEntryLayout, {
    leaseId: integer(0),
    deadlineMs: integer(8),
    key: bytes(0),
    value: bytes(1),
  }),
  more: bool(0),
  logTimeMs: integer(8),
  changesMax: integer(16),
  bytesMax: integer(24),
});

const revision = integer(0);
const more = bool(64);

/** A result whose revision is in the root struct and whose other fields are in a nested struct. */
const withRevision = <Rest>(tag: number, rest: Field<Rest>) => ({
  tag,
  read: (struct: StructView) => ({ revision: revision.read(struct), ...rest.read(struct) }),
  write: (struct: StructWriter, value: Rest & { readonly revision: number }): void => {
    revision.write(struct, value.revision);
    rest.write(struct, value);
  },
});

/** kv_changes_codec.ts handles the changes for watches. */
export const RESULTS = unionOf<Exclude<KvResult, KvChanges>>(kvResultLayout, {
  tagByte: 10,
  members: {
    put: group(Result_Which.PUT, { revision, created: bool(64), previous: nullable(0, ITEM) }),
    delete: group(Result_Which.DELETE, { revision, count: integer(16) }),
    increment: group(Result_Which.INCREMENT, { revision, value: signedInteger(16) }),
    conditionFailed: group(Result_Which.CONDITION_FAILED, { revision, current: nullable(0, ITEM) }),
    invalid: group(Result_Which.INVALID, { message: text(0) }),
    get: group(Result_Which.GET, {
      found: bool(64),
      revision,
      createRevision: integer(16),
      version: integer(24),
      value: bytes(0),
    }),
    list: group(Result_Which.LIST, { revision, items: list(0, ITEM), more }),
    lease: group(Result_Which.LEASE, { revision, lease, items: list(1, ITEM), more }),
    leases: group(Result_Which.LEASES, { revision, leases, more }),
    leaseNotFound: group(Result_Which.LEASE_NOT_FOUND, { revision, leaseId: integer(16) }),
    leaseIdTaken: group(Result_Which.LEASE_ID_TAKEN, { revision, etcdId: etcdIdAt(16) }),
    range: group(Result_Which.RANGE, {
      revision,
      entries: list(0, ENTRY),
      count: integer(16),
      more,
    }),
    transaction: { tag: Result_Which.TRANSACTION, ...transactionResult },
    history: withRevision(Result_Which.HISTORY, structAt(0, HISTORY)),
    copy: withRevision(Result_Which.COPY, structAt(0, COPY)),
    compacted: group(Result_Which.COMPACTED, { revision, keptFrom: integer(16) }),
    futureRevision: group(Result_Which.FUTURE_REVISION, { revision }),
    keyNotFound: group(Result_Which.KEY_NOT_FOUND, { revision, key: bytes(0) }),
    access: group(Result_Which.ACCESS, { revision, rules: list(0, ACCESS_RULE) }),
    quota: group(Result_Which.QUOTA, {
      revision,
      quotaBytes: integer(16),
      usedBytes: integer(24),
      isFull: bool(64),
    }),
  },
});

export const WATCH = structOf<KvWatch>(kvWatchLayout, {
  keys: keysAt(0),
  from: integer(0),
  withPrevious: bool(64),
  withoutPuts: bool(65),
  withoutDeletes: bool(66),
});
