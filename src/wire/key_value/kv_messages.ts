/**
 * Types of the commands, queries and results of the built-in key-value store.
 *
 * Keys and values are arbitrary bytes. A key has 1 to `KEY_BYTES_MAX` bytes, and a value has 0 to
 * `VALUE_BYTES_MAX` bytes. A revision is the log index of the command that made a change, plus any
 * offset that {@linkcode KvRaiseRevision} has added. Revision 0 means "never written".
 *
 * @module
 */
import type { Bytes, Index, LogTimeMs } from "../../base/types.ts";

/** A precondition on a key. The command takes effect only if the condition is true. */
export type KvCondition =
  | { readonly type: "none" }
  /** The key has this revision. Revision 0 requires that the key does not exist. */
  | { readonly type: "revision"; readonly revision: Index }
  /** The key exists and has exactly this value. */
  | { readonly type: "value"; readonly value: Uint8Array }
  | { readonly type: "absent" }
  | { readonly type: "present" };

export const NO_CONDITION: KvCondition = { type: "none" };

/** Makes a key expire automatically, either after a time to live (TTL) or with a lease. */
export type KvLifetime =
  /** The key expires after `ttlMs` milliseconds of log time. The minimum is 1. */
  | { readonly type: "ttl"; readonly ttlMs: number }
  /** The key is deleted when this lease expires or is revoked. */
  | { readonly type: "lease"; readonly leaseId: Index };

/** Sets the value of a key, and clears any earlier TTL or lease of the key. */
export interface KvPut {
  readonly type: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly condition: KvCondition;
  readonly returnPrevious: boolean;
  /** If omitted, the key does not expire. */
  readonly lifetime?: KvLifetime;
}

export interface KvDelete {
  readonly type: "delete";
  readonly key: Uint8Array;
  readonly condition: KvCondition;
}

/** Deletes every key that starts with `prefix`. An empty prefix matches all keys. */
export interface KvDeletePrefix {
  readonly type: "deletePrefix";
  readonly prefix: Uint8Array;
  /** If true, the command only counts the matching keys. */
  readonly dryRun: boolean;
}

/** Adds `amount` to a value that is a decimal integer. A missing key counts as 0. */
export interface KvIncrement {
  readonly type: "increment";
  readonly key: Uint8Array;
  /** An integer within ±(2^53 − 1). */
  readonly amount: number;
}

/** Creates a lease. The lease id is the log index of this command. */
export interface KvLeaseGrant {
  readonly type: "leaseGrant";
  /** How long the lease lasts after each keep-alive, in milliseconds of log time. At least 1. */
  readonly ttlMs: number;
}

/** Like {@linkcode KvLeaseGrant}, but also gives the lease a second id for etcd API clients. */
export interface KvLeaseGrantAs {
  readonly type: "leaseGrantAs";
  readonly ttlMs: number;
  /** The lease id in the etcd API, which is any non-zero signed 64-bit integer. */
  readonly etcdId: bigint;
  /** The initial remaining time, for a lease that is imported. Default: the full TTL. */
  readonly remainingSeconds?: number | undefined;
}

/** Resets the remaining time of a lease to the full TTL. */
export interface KvLeaseKeepAlive {
  readonly type: "leaseKeepAlive";
  readonly leaseId: Index;
}

/** Revokes a lease and deletes its keys. */
export interface KvLeaseRevoke {
  readonly type: "leaseRevoke";
  readonly leaseId: Index;
}

export type KvLeaseChange = KvLeaseKeepAlive | KvLeaseRevoke;

/**
 * A range of keys in byte order, with the same convention as etcd.
 *
 * - If `end` is empty, the range is the single key `key`.
 * - If `end` is one zero byte, the range has all keys from `key` on.
 * - Otherwise the range extends from `key` (inclusive) to `end` (exclusive).
 */
export interface KvKeys {
  readonly key: Uint8Array;
  readonly end: Uint8Array;
}

/** The attribute of a key that is compared (`target`) and the value to compare with (`operand`). */
export type KvCompareOperand =
  | {
    readonly target: "version" | "createRevision" | "revision" | "lease";
    readonly operand: number;
  }
  | { readonly target: "value"; readonly operand: Uint8Array };

/**
 * A comparison in a transaction, which must be true for every key in `keys`. For a missing key, the
 * revisions, the version and the lease count as 0. Every comparison of a missing key's value is
 * false, even "!=".
 */
export type KvCompare = KvCompareOperand & {
  readonly keys: KvKeys;
  /** The operator. The key's attribute is on the left, and `operand` is on the right. */
  readonly relation: "=" | ">" | "<" | "!=";
};

/** The sort order of a listing. Ties are sorted by key. */
export interface KvOrder {
  /** The attribute to sort by. */
  readonly by: "key" | "version" | "createRevision" | "revision" | "value";
  /** If true, the largest value comes first. */
  readonly descending: boolean;
}

/** Reads a range of keys. The store filters first, then sorts, then applies the limit. */
export interface KvRange {
  readonly type: "range";
  readonly keys: KvKeys;
  /** Reads the keys as they were at this revision. 0 reads the current state. */
  readonly revision: Index;
  /** 0 uses the store's own limit. */
  readonly limit: number;
  readonly withValues: boolean;
  /**
   * If true, counts all keys in the range, even beyond the limit. This takes as long as reading
   * them.
   */
  readonly withCount: boolean;
  /** If true, returns only the count and no entries. */
  readonly countOnly: boolean;
  readonly order: KvOrder;
  /** This and the next three fields filter entries by revision. 0 means no bound. */
  readonly revisionMin: Index;
  readonly revisionMax: Index;
  readonly createRevisionMin: Index;
  readonly createRevisionMax: Index;
}

/** The defaults for a range read. */
export const PLAIN_RANGE = {
  type: "range",
  revision: 0,
  limit: 0,
  withValues: true,
  withCount: false,
  countOnly: false,
  order: { by: "key", descending: false },
  revisionMin: 0,
  revisionMax: 0,
  createRevisionMin: 0,
  createRevisionMax: 0,
} as const satisfies Omit<KvRange, "keys">;

export interface KvPutOperation {
  readonly type: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly returnPrevious: boolean;
  /** If true, keeps the current value. The key must exist. */
  readonly keepValue: boolean;
  /** If true, keeps the key's current TTL or lease. The key must exist. */
  readonly keepLease: boolean;
  /** If omitted, the key does not expire. */
  readonly lifetime?: KvLifetime;
}

export interface KvDeleteOperation {
  readonly type: "delete";
  readonly keys: KvKeys;
  readonly returnPrevious: boolean;
}

export type KvOperation = KvRange | KvPutOperation | KvDeleteOperation | KvTransaction;

/** Reads and writes several keys atomically. */
export interface KvTransaction {
  readonly type: "transaction";
  /** An empty list selects `then`. */
  readonly compares: readonly KvCompare[];
  /** The steps to run if all comparisons are true. */
  readonly then: readonly KvOperation[];
  /** The steps to run if any comparison is false. */
  readonly else: readonly KvOperation[];
}

/** Discards the history of changes before `revision`. */
export interface KvCompact {
  readonly type: "compact";
  readonly revision: Index;
}

/** Sets the retention limits for the history of changes. If both are 0, no history is kept. */
export interface KvKeepHistory {
  readonly type: "keepHistory";
  readonly changesMax: number;
  readonly bytesMax: number;
}

/** Grants a client access to the keys that start with a prefix. */
export interface KvAccessRule {
  /** The common name in the client's certificate. `*` matches every client with a certificate. */
  readonly name: string;
  /** The permission that is granted. `write` includes `read`. */
  readonly may: "read" | "write";
  /** The key prefix to which the rule applies. An empty prefix matches all keys. */
  readonly prefix: Uint8Array;
}

/** Replaces the access rules, if they have not changed since `revision`. */
export interface KvSetAccess {
  readonly type: "setAccess";
  readonly rules: readonly KvAccessRule[];
  /** The expected revision of the current rules, or 0 if rules were never set. */
  readonly revision: Index;
}

export interface KvSetQuota {
  readonly type: "setQuota";
  /** 0 means no limit. */
  readonly quotaBytes: number;
}

/**
 * Makes the store's revision jump far beyond `above`, so that revisions issued by another store are
 * not reused, for example after an import. Also discards the history before the jump.
 */
export interface KvRaiseRevision {
  readonly type: "raiseRevision";
  readonly above: Index;
  /** If false, the command has no effect on a store that already has keys. */
  readonly despiteKeys: boolean;
}

/** Discards the whole history, including the latest revision. The retention limits stay. */
export interface KvDiscardHistory {
  readonly type: "discardHistory";
}

export type KvCommand =
  | KvPut
  | KvDelete
  | KvDeletePrefix
  | KvIncrement
  | KvLeaseGrant
  | KvLeaseGrantAs
  | KvLeaseChange
  | KvTransaction
  | KvCompact
  | KvKeepHistory
  | KvSetAccess
  | KvSetQuota
  | KvRaiseRevision
  | KvDiscardHistory;

export interface KvGet {
  readonly type: "get";
  readonly key: Uint8Array;
}

/**
 * Lists the keys with a prefix in ascending byte order. This is the predecessor of {@linkcode
 * KvRange}, and every format supports it. Do not add fields: use a range instead.
 */
export interface KvList {
  readonly type: "list";
  readonly prefix: Uint8Array;
  /** Only keys after this key are returned. Empty for the first page. */
  readonly after: Uint8Array;
  /** 0 uses the store's own limit. */
  readonly limit: number;
  readonly withValues: boolean;
}

/** Reads one lease and its keys. */
export interface KvLeaseQuery {
  readonly type: "lease";
  readonly leaseId: Index;
  /** Only keys after this key are returned. Empty for the first page. */
  readonly after: Uint8Array;
  /** 0 uses the store's own limit. */
  readonly limit: number;
}

/** Lists the leases in ascending order of id. */
export interface KvLeasesQuery {
  readonly type: "leases";
  /** Only leases with a greater id are returned. 0 for the first page. */
  readonly afterId: Index;
  /** 0 uses the store's own limit. */
  readonly limit: number;
}

/** Reads the size and the retention limits of the history of changes. */
export interface KvHistoryQuery {
  readonly type: "history";
}

export interface KvAccessQuery {
  readonly type: "access";
}

export interface KvQuotaQuery {
  readonly type: "quota";
}

/** Reads keys in ascending order, including their leases and deadlines, so they can be restored. */
export interface KvCopyQuery extends Pick<KvRange, "keys" | "revision"> {
  readonly type: "copy";
}

/** Reads the keys that may belong to a lock or a job, like a range without values. */
export interface KvLockKeysQuery extends Pick<KvRange, "keys"> {
  readonly type: "lockKeys";
}

/** Any read-only request. A transaction that is sent as a query must not contain writes. */
export type KvQuery =
  | KvGet
  | KvList
  | KvLeaseQuery
  | KvLeasesQuery
  | KvRange
  | KvTransaction
  | KvHistoryQuery
  | KvAccessQuery
  | KvQuotaQuery
  | KvCopyQuery
  | KvLockKeysQuery;

export interface KvWatch {
  readonly keys: KvKeys;
  /** The first revision to report. 0 reports only future changes. */
  readonly from: Index;
  readonly withPrevious: boolean;
  readonly withoutPuts: boolean;
  /** If true, deletions and expirations are not reported. */
  readonly withoutDeletes: boolean;
}

/** A key with its value and metadata. */
export interface KvItem {
  /** The key. Empty if the request was for this single key. */
  readonly key: Bytes;
  /** The value. Empty if values were not requested. */
  readonly value: Bytes;
  /** The revision of the last write to the key. */
  readonly revision: Index;
  /** The revision at which the key was created. */
  readonly createRevision: Index;
  /** The number of writes to the key since it was created. A new key has version 1. */
  readonly version: number;
}

/** A key with its value, its metadata and its lease. */
export interface KvEntry extends KvItem {
  /** The id of the lease to which the key is attached, or 0 if it has no lease. */
  readonly leaseId: Index;
}

/**
 * One change of a key. For a deleted or expired key, the value is empty, and the metadata other
 * than `revision` is 0.
 */
export interface KvChange extends KvEntry {
  /** The kind of change: the key was written, was deleted, or expired. */
  readonly op: "put" | "delete" | "expire";
  /**
   * The entry before this change. Null if the key did not exist or the entry was not requested.
   * Also null if the two values together are too large for one message; `version` is then greater
   * than 1.
   */
  readonly previous: KvEntry | null;
  /**
   * The log time at which the key's own TTL expires. Omitted if the key has no TTL.
   *
   * @ignore
   */
  readonly deadlineMs?: LogTimeMs;
}

export interface KvCopiedEntry extends Pick<KvEntry, "key" | "value" | "leaseId"> {
  /** The log time at which the key's own TTL expires, or 0 if the key has no TTL. */
  readonly deadlineMs: LogTimeMs;
}

/** The state of a lease. */
export interface KvLease {
  /** The lease id, which is the log index of the command that granted the lease. */
  readonly id: Index;
  /** How long the lease lasts after each keep-alive, in milliseconds of log time. */
  readonly ttlMs: number;
  /** Milliseconds until the lease expires unless it is renewed. 0 if it is due to expire. */
  readonly remainingMs: number;
  /** The number of keys that are attached to the lease. */
  readonly keyCount: number;
  /**
   * The lease id in the etcd API, in the hexadecimal form that `etcdctl` prints. Omitted if etcd
   * clients use `id` for this lease.
   */
  readonly etcdId?: string;
}

/** The result of a successful put. */
export interface KvPutResult {
  /** Identifies the result type. */
  readonly type: "put";
  /** The key's new revision. */
  readonly revision: Index;
  /** True if the key did not exist before. */
  readonly created: boolean;
  /** The key's previous value and metadata. Null if not requested, or if the key did not exist. */
  readonly previous: KvItem | null;
}

/** The result of deleting a key or a prefix, or of a dry run. */
export interface KvDeleteResult {
  /** Identifies the result type. */
  readonly type: "delete";
  /** The revision of the delete command. */
  readonly revision: Index;
  /** The number of keys that were deleted, or that a dry run would delete. Can be 0. */
  readonly count: number;
}

/** The result of a successful increment. */
export interface KvIncrementResult {
  /** Identifies the result type. */
  readonly type: "increment";
  /** The key's new revision. */
  readonly revision: Index;
  /** The new value, an integer within ±(2^53 − 1). */
  readonly value: number;
}

/** The command's condition was false, so the store is unchanged. */
export interface KvConditionFailed {
  readonly type: "conditionFailed";
  /** The key's current revision, or 0 if the key does not exist. */
  readonly revision: Index;
  /** The key's current value and metadata, with an empty `key`. Null if the key does not exist. */
  readonly current: KvItem | null;
}

/** The command or query was invalid, so the store is unchanged. */
export interface KvInvalid {
  readonly type: "invalid";
  /** Human-readable reason, for example that the value to increment is not an integer. */
  readonly message: string;
}

/** The result of reading one key. */
export interface KvGetResult {
  /** Identifies the result type. */
  readonly type: "get";
  /** True if the key exists. */
  readonly found: boolean;
  /** The revision of the last write to the key. 0 if the key was not found. */
  readonly revision: Index;
  /** The revision at which the key was created. 0 if the key was not found. */
  readonly createRevision: Index;
  /** The number of writes to the key since it was created, from 1. 0 if the key was not found. */
  readonly version: number;
  /** The value. Empty if the key was not found. */
  readonly value: Bytes;
}

/** One page of keys, in ascending order. */
export interface KvListResult {
  /** Identifies the result type. */
  readonly type: "list";
  /** The revision at which the keys were read. */
  readonly revision: Index;
  /** The keys, and their values if values were requested. */
  readonly items: readonly KvItem[];
  /** True if more keys follow after the last item. */
  readonly more: boolean;
}

/** The result of a lease query, or the state of a lease after a command. */
export interface KvLeaseResult {
  /** Identifies the result type. */
  readonly type: "lease";
  /** The revision of the last applied log entry. */
  readonly revision: Index;
  /** The state of the lease. */
  readonly lease: KvLease;
  /** The attached keys in ascending order, without values. Empty in the result of a command. */
  readonly items: readonly KvItem[];
  /** True if more keys follow after the last item. */
  readonly more: boolean;
}

export interface KvLeasesResult {
  readonly type: "leases";
  /** The revision of the last applied log entry. */
  readonly revision: Index;
  readonly leases: readonly KvLease[];
  readonly more: boolean;
}

/** The lease does not exist, so the store is unchanged. */
export interface KvLeaseNotFound {
  readonly type: "leaseNotFound";
  /** The revision of the last applied log entry. */
  readonly revision: Index;
  readonly leaseId: Index;
}

/**
 * Another lease already uses the requested etcd id, or the log index of the command, as its id. In
 * the second case, the client must retry with a new command.
 */
export interface KvLeaseIdTaken {
  readonly type: "leaseIdTaken";
  /** The revision of the last applied log entry. */
  readonly revision: Index;
  readonly etcdId: bigint;
}

/** The result of a range read, in the requested order. */
export interface KvRangeResult {
  /** Identifies the result type. */
  readonly type: "range";
  /** The revision of the store's last change. Within a transaction, the transaction's revision. */
  readonly revision: Index;
  readonly entries: readonly KvEntry[];
  /** The number of keys in the range, before filters and limit. 0 if no count was requested. */
  readonly count: number;
  /** True if the limit excluded some entries. */
  readonly more: boolean;
}

/** The result of a put step in a transaction. */
export interface KvPutOperationResult extends KvPutResult {
  /** The key's previous entry. Null if not requested, or if the key did not exist. */
  readonly previous: KvEntry | null;
}

/** The result of a delete step in a transaction. */
export interface KvDeleteOperationResult extends KvDeleteResult {
  /** The deleted entries in key order, if they were requested. */
  readonly previous: readonly KvEntry[];
}

/** The result of one step of a transaction. */
export type KvOperationResult =
  | KvRangeResult
  | KvPutOperationResult
  | KvDeleteOperationResult
  | KvTransactionResult;

/** The result of a transaction. */
export interface KvTransactionResult {
  /** Identifies the result type. */
  readonly type: "transaction";
  /**
   * The revision of the transaction's writes. If the transaction wrote nothing, the revision of the
   * store's last change.
   */
  readonly revision: Index;
  /** True if all comparisons were true and the `then` steps ran. False if the `else` steps ran. */
  readonly succeeded: boolean;
  /** One result for each step that ran. */
  readonly results: readonly KvOperationResult[];
}

/** The size and the retention limits of the store's history of changes. */
export interface KvHistoryResult {
  /** Identifies the result type. */
  readonly type: "history";
  /** The revision of the store's last change. */
  readonly revision: Index;
  /** The maximum number of changes that are retained. */
  readonly changesMax: number;
  /** The maximum size of the retained changes, in bytes. */
  readonly bytesMax: number;
  /** The number of changes that are currently retained. */
  readonly changes: number;
  /** The current size of the retained changes, in bytes. */
  readonly bytes: number;
  /** The oldest revision from which you can watch changes, and at which you can read keys. */
  readonly keptFrom: Index;
}

/** The requested revision has been compacted. The store is unchanged. */
export interface KvCompacted {
  readonly type: "compacted";
  /** The revision of the store's last change. */
  readonly revision: Index;
  /** The oldest revision that is still available. */
  readonly keptFrom: Index;
}

/** The requested revision is in the future. The store is unchanged. */
export interface KvFutureRevision {
  readonly type: "futureRevision";
  /** The highest valid revision, which is that of the last applied log entry. */
  readonly revision: Index;
}

/** The key of a put with `keepValue` or `keepLease` does not exist. The store is unchanged. */
export interface KvKeyNotFound {
  readonly type: "keyNotFound";
  /** The revision of the store's last change. */
  readonly revision: Index;
  readonly key: Bytes;
}

export interface KvChanges {
  readonly type: "changes";
  /** The watch has received all changes up to and including this revision. */
  readonly revision: Index;
  readonly changes: readonly KvChange[];
}

/** The access rules of the store. */
export interface KvAccessResult {
  /** Identifies the result type. */
  readonly type: "access";
  /** The revision of the command that set the rules, or 0 if rules were never set. */
  readonly revision: Index;
  /** The rules. If the list is empty, only the role in its certificate restricts a client. */
  readonly rules: readonly KvAccessRule[];
}

/** The size and the quota of the store. */
export interface KvQuotaResult {
  /** Identifies the result type. */
  readonly type: "quota";
  /** The revision of the last applied log entry. */
  readonly revision: Index;
  /** The maximum size of the store in bytes. 0 means no limit. */
  readonly quotaBytes: number;
  /** The current size in bytes: keys and values, plus an overhead per key and per lease. */
  readonly usedBytes: number;
  /**
   * True if the store rejects writes that add data. This starts when the store reaches its quota,
   * and ends when 5% of the quota is free again.
   */
  readonly isFull: boolean;
}

/** One page of a {@linkcode KvCopyQuery}, with the keys in ascending order. */
export interface KvCopyResult
  extends Pick<KvHistoryResult, "revision" | "changesMax" | "bytesMax"> {
  readonly type: "copy";
  readonly entries: readonly KvCopiedEntry[];
  readonly more: boolean;
  /** The current log time, for comparison with the deadlines. */
  readonly logTimeMs: LogTimeMs;
}

export type KvResult =
  | KvPutResult
  | KvDeleteResult
  | KvIncrementResult
  | KvConditionFailed
  | KvInvalid
  | KvGetResult
  | KvListResult
  | KvLeaseResult
  | KvLeasesResult
  | KvLeaseNotFound
  | KvLeaseIdTaken
  | KvRangeResult
  | KvTransactionResult
  | KvHistoryResult
  | KvCompacted
  | KvFutureRevision
  | KvKeyNotFound
  | KvChanges
  | KvAccessResult
  | KvQuotaResult
  | KvCopyResult;
