/**
 * The commands, queries and results of the built-in key-value state machine, as data. Keys are
 * 1 byte to KEY_BYTES_MAX, values 0 bytes to VALUE_BYTES_MAX; both are any bytes. A revision is the
 * index of the log entry that wrote, 0 for "never".
 *
 * @module
 */
import type { Bytes, Index, LogTimeMs } from "../../../base/types.ts";

/** What must hold of a key for a command to take effect. */
export type KvCondition =
  | { readonly type: "none" }
  /** The key has this revision; 0: it does not exist. */
  | { readonly type: "revision"; readonly revision: Index }
  /** The key exists and holds exactly these bytes. */
  | { readonly type: "value"; readonly value: Uint8Array }
  | { readonly type: "absent" }
  | { readonly type: "present" };

/** No condition: the command always takes effect. */
export const NO_CONDITION: KvCondition = { type: "none" };

/** What lets a key go away by itself. */
export type KvLifetime =
  /** The key lives so many milliseconds of log time, from 1 on. */
  | { readonly type: "ttl"; readonly ttlMs: number }
  /** The key lives as long as this lease. */
  | { readonly type: "lease"; readonly leaseId: Index };

/** Sets a key. Whatever was to expire it before does so no more. */
export interface KvPut {
  readonly type: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly condition: KvCondition;
  /** Whether to answer with what the key held before. */
  readonly returnPrevious: boolean;
  /** Until when the key lives; until it is deleted where this is missing. */
  readonly lifetime?: KvLifetime;
}

/** Removes a key. */
export interface KvDelete {
  readonly type: "delete";
  readonly key: Uint8Array;
  readonly condition: KvCondition;
}

/** Removes every key that starts with `prefix`, which may be empty. */
export interface KvDeletePrefix {
  readonly type: "deletePrefix";
  readonly prefix: Uint8Array;
  /** True to count and change nothing. */
  readonly dryRun: boolean;
}

/** Adds to a key that holds a decimal integer; a missing key counts as 0. */
export interface KvIncrement {
  readonly type: "increment";
  readonly key: Uint8Array;
  /** An integer within ±(2^53 − 1). */
  readonly amount: number;
}

/** Creates a lease, whose id is the index of the command. */
export interface KvLeaseGrant {
  readonly type: "leaseGrant";
  /** How long it lives after each keep-alive, in milliseconds of log time, from 1 on. */
  readonly ttlMs: number;
}

/**
 * Creates a lease, and gives it another id than the index of the command, by which clients of
 * etcd's API know it.
 */
export interface KvLeaseGrantAs {
  readonly type: "leaseGrantAs";
  /** As in {@linkcode KvLeaseGrant}. */
  readonly ttlMs: number;
  /** Any integer of 64 bits but 0. */
  readonly etcdId: bigint;
  /** How long it lives at first, for one that comes from elsewhere; `ttlMs` unless given. */
  readonly remainingSeconds?: number | undefined;
}

/** Lets a lease live for its full time from now on. */
export interface KvLeaseKeepAlive {
  readonly type: "leaseKeepAlive";
  readonly leaseId: Index;
}

/** Ends a lease and removes its keys. */
export interface KvLeaseRevoke {
  readonly type: "leaseRevoke";
  readonly leaseId: Index;
}

/** A command about a lease that is there. */
export type KvLeaseChange = KvLeaseKeepAlive | KvLeaseRevoke;

/**
 * Names several keys: where `end` is empty the one key, where it is a single zero byte all from
 * `key` on, else those from `key` on that are less than `end`, byte by byte.
 */
export interface KvKeys {
  readonly key: Uint8Array;
  readonly end: Uint8Array;
}

/** What is compared of a key, and with what. */
export type KvCompareOperand =
  | {
    readonly target: "version" | "createRevision" | "revision" | "lease";
    readonly operand: number;
  }
  | { readonly target: "value"; readonly operand: Uint8Array };

/**
 * What must hold of each of some keys. One that does not exist has revisions, version and lease 0,
 * and no value: no comparison of that holds, "!=" neither.
 */
export type KvCompare = KvCompareOperand & {
  readonly keys: KvKeys;
  /** What is found, in relation to the operand. */
  readonly relation: "=" | ">" | "<" | "!=";
};

/** By what keys are sorted; those that are equal in it, by key. */
export interface KvOrder {
  /** What is compared. */
  readonly by: "key" | "version" | "createRevision" | "revision" | "value";
  /** Whether the largest comes first. */
  readonly descending: boolean;
}

/** Reads keys. What is found is filtered, sorted and cut, in this order. */
export interface KvRange {
  readonly type: "range";
  readonly keys: KvKeys;
  /** Reads them as they were at this revision; 0 for the newest. */
  readonly revision: Index;
  /** The most entries in the answer; 0 for the state machine's own limit. */
  readonly limit: number;
  /** Whether entries carry values. */
  readonly withValues: boolean;
  /**
   * Whether to count all keys, also where the limit leaves some out: it takes as long as to read
   * them.
   */
  readonly withCount: boolean;
  /** Whether to leave out all entries, and count. */
  readonly countOnly: boolean;
  readonly order: KvOrder;
  /** Only entries within these bounds; 0 for none. */
  readonly revisionMin: Index;
  readonly revisionMax: Index;
  readonly createRevisionMin: Index;
  readonly createRevisionMax: Index;
}

/** Reads keys in their order, as many as a node gives at a time. */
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

/** Sets a key, as a step of a transaction. */
export interface KvPutOperation {
  readonly type: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Whether to answer with what the key held before. */
  readonly returnPrevious: boolean;
  /** To leave the value as it is; the key must exist. */
  readonly keepValue: boolean;
  /** To leave as it is what is to expire the key; the key must exist. */
  readonly keepLease: boolean;
  /** Until when the key lives; until it is deleted where this is missing. */
  readonly lifetime?: KvLifetime;
}

/** Removes keys, as a step of a transaction. */
export interface KvDeleteOperation {
  readonly type: "delete";
  readonly keys: KvKeys;
  /** Whether to answer with what the keys held before. */
  readonly returnPrevious: boolean;
}

/** A step of a transaction. */
export type KvOperation = KvRange | KvPutOperation | KvDeleteOperation | KvTransaction;

/** Reads and changes several keys at once, or nothing at all. */
export interface KvTransaction {
  readonly type: "transaction";
  /** What decides between the next two; without any, the first. */
  readonly compares: readonly KvCompare[];
  /** The steps for when all compares hold. */
  readonly then: readonly KvOperation[];
  /** The steps for when one of them does not. */
  readonly else: readonly KvOperation[];
}

/** Forgets the changes before a revision. */
export interface KvCompact {
  readonly type: "compact";
  readonly revision: Index;
}

/** Says how many changes are kept; where both are 0, none is. */
export interface KvKeepHistory {
  readonly type: "keepHistory";
  readonly changesMax: number;
  readonly bytesMax: number;
}

/** What somebody may do with the keys that start with a prefix. */
export interface KvAccessRule {
  /** That of a certificate; `*` is anybody who has one. */
  readonly name: string;
  /** Whoever may write may read, too. */
  readonly may: "read" | "write";
  /** May be empty: every key. */
  readonly prefix: Uint8Array;
}

/** Says who may do what. */
export interface KvSetAccess {
  readonly type: "setAccess";
  /** All rules, in place of those that there are. */
  readonly rules: readonly KvAccessRule[];
  /** The revision of those that they replace, 0 where there have been none. */
  readonly revision: Index;
}

/** Says how large the store may get. */
export interface KvSetQuota {
  readonly type: "setQuota";
  /** 0 for no bound. */
  readonly quotaBytes: number;
}

/** Goes on far above a revision of another store, and forgets the changes before. */
export interface KvRaiseRevision {
  readonly type: "raiseRevision";
  readonly above: Index;
  /** Else a store that has keys keeps its revisions. */
  readonly despiteKeys: boolean;
}

/** What changes the state. */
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
  | KvRaiseRevision;

/** Reads one key. */
export interface KvGet {
  readonly type: "get";
  readonly key: Uint8Array;
}

/**
 * Reads keys with a prefix, ascending byte by byte: the older name of a {@linkcode KvRange}, which
 * also nodes of 0.1.0 know. It gets no more fields: a count, an order or a revision is a range.
 */
export interface KvList {
  readonly type: "list";
  /** May be empty: every key. */
  readonly prefix: Uint8Array;
  /** Only keys greater than this one; empty for all. */
  readonly after: Uint8Array;
  /** The most items in the answer; 0 for the state machine's own limit. */
  readonly limit: number;
  /** Whether items carry values. */
  readonly withValues: boolean;
}

/** Reads one lease and its keys. */
export interface KvLeaseQuery {
  readonly type: "lease";
  readonly leaseId: Index;
  /** Only keys greater than this one; empty for all. */
  readonly after: Uint8Array;
  /** The most keys in the answer; 0 for the state machine's own limit. */
  readonly limit: number;
}

/** Reads the leases, ascending by id. */
export interface KvLeasesQuery {
  readonly type: "leases";
  /** Only those with a greater id; 0 for all. */
  readonly afterId: Index;
  /** The most leases in the answer; 0 for the state machine's own limit. */
  readonly limit: number;
}

/** Asks what is kept of the last changes. */
export interface KvHistoryQuery {
  readonly type: "history";
}

/** Asks who may do what. */
export interface KvAccessQuery {
  readonly type: "access";
}

/** Asks how large the store is, and may get. */
export interface KvQuotaQuery {
  readonly type: "quota";
}

/** Reads keys, ascending, with all that it takes to put them back. */
export interface KvCopyQuery extends Pick<KvRange, "keys" | "revision"> {
  readonly type: "copy";
}

/** What reads the state. A transaction that is one of these writes nothing. */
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
  | KvCopyQuery;

/** Asks to be told of changes. */
export interface KvWatch {
  readonly keys: KvKeys;
  /** Changes from this revision on; 0 for those after now. */
  readonly from: Index;
  /** Whether to tell what a key held before. */
  readonly withPrevious: boolean;
  readonly withoutPuts: boolean;
  /** Whether to leave out that keys went; expiries are among that. */
  readonly withoutDeletes: boolean;
}

/** A key and what is known of it. */
export interface KvItem {
  /** Empty where the question named it. */
  readonly key: Bytes;
  /** Empty where it was not asked for. */
  readonly value: Bytes;
  /** The index that last wrote it. */
  readonly revision: Index;
  /** The index that created it. */
  readonly createRevision: Index;
  /** How often it was written since then, from 1 on. */
  readonly version: number;
}

/** A key and all that is known of it. */
export interface KvEntry extends KvItem {
  /** The lease that it belongs to; 0 for none. */
  readonly leaseId: Index;
}

/** What became of a key at a revision. Where it went, only `key` and `revision` are set. */
export interface KvChange extends KvEntry {
  /** Whether it was written, removed, or went away by itself. */
  readonly op: "put" | "delete" | "expire";
  /**
   * What it held before that revision; null where it did not exist or that was not asked for, and
   * where the two values are too large for one message: `version` is above 1 then.
   */
  readonly previous: KvEntry | null;
  /**
   * See {@linkcode KvCopiedEntry}; missing for none.
   *
   * @ignore
   */
  readonly deadlineMs?: LogTimeMs;
}

/** A key, and what ends it. */
export interface KvCopiedEntry extends Pick<KvEntry, "key" | "value" | "leaseId"> {
  /** When it ends by a time of its own; 0 for none. */
  readonly deadlineMs: LogTimeMs;
}

/** A lease and what is known of it. */
export interface KvLease {
  /** The index of the command that granted it. */
  readonly id: Index;
  /** How long it lives after each keep-alive, in milliseconds of log time. */
  readonly ttlMs: number;
  /** How long it still lives unless it is kept alive; 0 where its end is due. */
  readonly remainingMs: number;
  /** How many keys belong to it. */
  readonly keyCount: number;
  /**
   * The id by which clients of etcd's API know it, as `etcdctl` writes it; missing where they know
   * it by its own.
   */
  readonly etcdId?: string;
}

/** The key was set. */
export interface KvPutResult {
  /** Tells the results apart. */
  readonly type: "put";
  /** The revision that the key has now: the index of the command. */
  readonly revision: Index;
  /** True if it did not exist before. */
  readonly created: boolean;
  /** What it held before, where that was asked for and it existed; else null. */
  readonly previous: KvItem | null;
}

/** Keys were removed, or (dry run) would be. */
export interface KvDeleteResult {
  /** Tells the results apart. */
  readonly type: "delete";
  /** The index of the command. */
  readonly revision: Index;
  /** How many, 0 where there were none. */
  readonly count: number;
}

/** The key was counted up or down. */
export interface KvIncrementResult {
  /** Tells the results apart. */
  readonly type: "increment";
  /** The revision that the key has now: the index of the command. */
  readonly revision: Index;
  /** What it holds now, an integer within ±(2^53 − 1). */
  readonly value: number;
}

/** The condition did not hold and nothing was changed. */
export interface KvConditionFailed {
  readonly type: "conditionFailed";
  /** The revision of the key, 0 where it does not exist. */
  readonly revision: Index;
  /** What the key holds (its `key` is empty), or null where it does not exist. */
  readonly current: KvItem | null;
}

/** The command or query cannot be carried out: it changed nothing. */
export interface KvInvalid {
  readonly type: "invalid";
  /** Why, for people, such as an increment beyond 2^53 − 1 or of a value that is no integer. */
  readonly message: string;
}

/** One key. */
export interface KvGetResult {
  /** Tells the results apart. */
  readonly type: "get";
  /** Whether the key exists. */
  readonly found: boolean;
  /** The revision of the key; 0 where it was not found, and so are the next two. */
  readonly revision: Index;
  /** The index that created it. */
  readonly createRevision: Index;
  /** How often it was written since then, from 1 on. */
  readonly version: number;
  /** What it holds; empty where it was not found. */
  readonly value: Bytes;
}

/** Keys, ascending. */
export interface KvListResult {
  /** Tells the results apart. */
  readonly type: "list";
  /** The last index that was applied when this was read. */
  readonly revision: Index;
  /** The keys, with their values where those were asked for. */
  readonly items: readonly KvItem[];
  /** True if there is more behind the last item. */
  readonly more: boolean;
}

/** One lease: as it is now, or as the command left it. */
export interface KvLeaseResult {
  /** Tells the results apart. */
  readonly type: "lease";
  /** The last index that was applied. */
  readonly revision: Index;
  /** The lease itself. */
  readonly lease: KvLease;
  /** Its keys without their values, ascending; none in the answer to a command. */
  readonly items: readonly KvItem[];
  /** True if there are more behind the last item. */
  readonly more: boolean;
}

/** Leases, ascending by id. */
export interface KvLeasesResult {
  readonly type: "leases";
  /** The last index that was applied. */
  readonly revision: Index;
  readonly leases: readonly KvLease[];
  /** True if there are more behind the last one. */
  readonly more: boolean;
}

/** There is no such lease: nothing was changed. */
export interface KvLeaseNotFound {
  readonly type: "leaseNotFound";
  /** The last index that was applied. */
  readonly revision: Index;
  readonly leaseId: Index;
}

/**
 * A number names another lease already: nothing was changed. It is the id that the new one was to
 * have, or else the index of the command, which is to be sent again then, as a new one.
 */
export interface KvLeaseIdTaken {
  readonly type: "leaseIdTaken";
  /** The last index that was applied. */
  readonly revision: Index;
  readonly etcdId: bigint;
}

/** Keys, in the order that was asked for. */
export interface KvRangeResult {
  /** Tells the results apart. */
  readonly type: "range";
  /** That of the last change of the store; within a transaction, of that. */
  readonly revision: Index;
  readonly entries: readonly KvEntry[];
  /** How many keys there are, before filters and limit; 0 where that was not asked for. */
  readonly count: number;
  /** True if the limit left some out. */
  readonly more: boolean;
}

/** A step of a transaction set a key. */
export interface KvPutOperationResult extends KvPutResult {
  /** What it held before, where that was asked for and it existed; else null. */
  readonly previous: KvEntry | null;
}

/** A step of a transaction removed keys. */
export interface KvDeleteOperationResult extends KvDeleteResult {
  /** What they held before, ascending by key, where that was asked for. */
  readonly previous: readonly KvEntry[];
}

/** What a step of a transaction found. */
export type KvOperationResult =
  | KvRangeResult
  | KvPutOperationResult
  | KvDeleteOperationResult
  | KvTransactionResult;

/** What a transaction found. */
export interface KvTransactionResult {
  /** Tells the results apart. */
  readonly type: "transaction";
  /** The revision that it made; where it changed nothing, that of the last change of the store. */
  readonly revision: Index;
  /** Whether all its compares held: which steps were taken. */
  readonly succeeded: boolean;
  /** One for each of those steps. */
  readonly results: readonly KvOperationResult[];
}

/** What is kept of the last changes. */
export interface KvHistoryResult {
  /** Tells the results apart. */
  readonly type: "history";
  /** That of the last change. */
  readonly revision: Index;
  /** The most changes that are kept. */
  readonly changesMax: number;
  /** The most bytes that they may take. */
  readonly bytesMax: number;
  /** How many changes are kept. */
  readonly changes: number;
  /** The bytes that they take. */
  readonly bytes: number;
  /** Changes from this revision on are kept, and keys can be read as they were at it and later. */
  readonly keptFrom: Index;
}

/** The revision that was asked for is no longer kept: nothing was changed. */
export interface KvCompacted {
  readonly type: "compacted";
  /** That of the last change. */
  readonly revision: Index;
  /** The first revision that is kept. */
  readonly keptFrom: Index;
}

/** There has been no such revision yet: nothing was changed. */
export interface KvFutureRevision {
  readonly type: "futureRevision";
  /** The last one that there is: the last index that was applied. */
  readonly revision: Index;
}

/** A key whose value or lease was to be kept does not exist: nothing was changed. */
export interface KvKeyNotFound {
  readonly type: "keyNotFound";
  /** That of the last change. */
  readonly revision: Index;
  readonly key: Bytes;
}

/** What a watch tells. */
export interface KvChanges {
  readonly type: "changes";
  /** All changes up to and with this revision have been told. */
  readonly revision: Index;
  readonly changes: readonly KvChange[];
}

/** Who may do what. */
export interface KvAccessResult {
  /** Tells the results apart. */
  readonly type: "access";
  /** That of the command that said so; 0 where there was none. */
  readonly revision: Index;
  /** Without any, everybody may do what the role in their certificate allows. */
  readonly rules: readonly KvAccessRule[];
}

/** How large the store is, and may get. */
export interface KvQuotaResult {
  /** Tells the results apart. */
  readonly type: "quota";
  /** The last index that was applied. */
  readonly revision: Index;
  /** The most bytes; 0 for no bound. */
  readonly quotaBytes: number;
  /** What it takes: keys and values with what surrounds them. */
  readonly usedBytes: number;
  /** Whether writes are refused: from the quota on, until a twentieth of it is free. */
  readonly isFull: boolean;
}

/** Keys, ascending, with all that it takes to put them back. */
export interface KvCopyResult
  extends Pick<KvHistoryResult, "revision" | "changesMax" | "bytesMax"> {
  readonly type: "copy";
  readonly entries: readonly KvCopiedEntry[];
  /** True if there is more behind the last one. */
  readonly more: boolean;
  /** The log time now. */
  readonly logTimeMs: LogTimeMs;
}

/** The answer to a command, a query or a watch. */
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
