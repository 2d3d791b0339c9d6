/**
 * The client of the key-value store, with a typed method for each command and query.
 *
 * @module
 */
import {
  checkBytes,
  checkEnum,
  checkIndex,
  checkObject,
  checkOptions,
  checkText,
  invalidArgument,
  reportUnknownOptions,
  toBytes,
} from "../../base/checks.ts";
import {
  AbortedError,
  InvalidRequestError,
  RefusedError,
  RevisionCompactedError,
} from "../../base/errors.ts";
import { LEASE_GRANT_TRIES } from "../../base/limits.ts";
import { comesBefore } from "../../base/text/byte_string.ts";
import { prefixRange, rangeOfList, singleKeyRange } from "./key_range.ts";
import type { Bytes, BytesOrText, Index, NodeId, Term } from "../../base/types.ts";
import type { Consistency, QueryOutcome } from "../../wire/messages/client_messages.ts";
import { encodeKvCommand, encodeKvQuery } from "../../wire/key_value/kv_codec.ts";
import {
  type KvAccessResult,
  type KvCondition,
  type KvCopyQuery,
  type KvCopyResult,
  type KvDeleteResult,
  type KvGetResult,
  type KvHistoryResult,
  type KvIncrementResult,
  type KvItem,
  type KvKeys,
  type KvLease,
  type KvLeaseChange,
  type KvLeaseGrant,
  type KvLeaseResult,
  type KvLifetime,
  type KvList,
  type KvListResult,
  type KvPutResult,
  type KvQuery,
  type KvQuotaResult,
  type KvRange,
  type KvRangeResult,
  NO_CONDITION,
  PLAIN_RANGE,
} from "../../wire/key_value/kv_messages.ts";
import type { FirstReleaseCommand, LaterReleaseCommand } from "../../wire/key_value/kv_tables.ts";
import { hasWrites } from "../../wire/key_value/kv_transaction_codec.ts";
import { isNewerCommand } from "../../base/message_text.ts";
import { OPTIONS, warnOnce } from "../known_options.ts";
import {
  clusterClientOf,
  handOver,
  type ProposeOptions,
  type ProposeOutcome,
  type Proposer,
  type QueryOptions,
  type ZeroCopyProposer,
} from "../proposer.ts";
import { pinCluster } from "../cluster_pin.ts";
import { type WatchOpener, watchOpenerOf } from "../watch_opener.ts";
import {
  ConditionFailedError,
  expectResult,
  olderNodeError,
  readResult,
} from "./key_value_response.ts";
import { KeyValueWatch, type WatchOptions } from "./key_value_watch.ts";
import { type CountedPage, itemsBytes, type ListOptions, listPages, readAhead } from "./listing.ts";
import {
  checkLifetime,
  encodeTransaction,
  toTransactionResult,
  type Transaction,
  type TransactionResult,
  type TransactionStep,
} from "./transaction.ts";
import { SQL_RULE_PREFIX } from "./sql_rule.ts";
import { isUrgent } from "../retry_error.ts";

/** Grants a client access to the keys that start with a prefix. */
export interface AccessRule {
  /** The common name of the client's certificate. `*` matches every certificate. */
  readonly name: string;
  /** The permission to grant. `write` includes `read`. */
  readonly may: "read" | "write";
  /** The key prefix. An empty prefix matches every key, and also grants SQL. */
  readonly prefix: BytesOrText;
}

/** Details of how a write was applied. */
export interface AppliedCommand {
  /** The term of the command's log entry. */
  readonly term: Term;
  /** The index of the command's log entry. */
  readonly index: Index;
  /** True if an earlier attempt had applied the command. The result is then the original one. */
  readonly duplicate: boolean;
  /** The 16-byte id of the command, which is used to deduplicate retries. */
  readonly commandId: Bytes;
}

/** The state of a lease after it was granted or renewed. */
export interface LeaseOutcome extends KvLease, AppliedCommand {
  /** The log index of the command. */
  readonly revision: Index;
}

/** Details of how a read was served. */
export interface AnsweredQuery {
  /** The id of the node that served the read. */
  readonly servedBy: NodeId;
  /** The milliseconds since the node last had all committed writes. 0 unless the read is stale. */
  readonly ageMs: number;
}

/**
 * Options for a conditional write. If the condition is not met, the write rejects with a
 * {@linkcode ConditionFailedError}. Default: no condition.
 */
export interface ConditionOptions extends ProposeOptions {
  /**
   * Writes only if the key has not changed since {@linkcode KeyValueClient.getItem} returned this
   * item. With null, writes only if the key does not exist. An explicit `undefined` means no
   * condition, and logs a warning once.
   */
  readonly ifUnchanged?: Pick<KvItem, "revision"> | null;
  /** A general condition. It cannot be combined with `ifUnchanged`. */
  readonly condition?: KvCondition;
}

/** The options of {@linkcode KeyValueClient.put}. */
export interface PutOptions extends ConditionOptions {
  /** If true, the result includes the previous value of the key. Default: false. */
  readonly returnPrevious?: boolean;
  /**
   * Makes the key expire after a time to live, or with a lease. Default: the key does not expire,
   * even if it had a lifetime before.
   */
  readonly lifetime?: KvLifetime;
}

/** The options of {@linkcode KeyValueClient.delete}. */
export type DeleteOptions = ConditionOptions;

/** The options of {@linkcode KeyValueClient.deletePrefix}. */
export interface DeletePrefixOptions extends ProposeOptions {
  /** If true, only counts the matching keys and deletes nothing. Default: false. */
  readonly dryRun?: boolean;
}

/** The options of {@linkcode KeyValueClient.increment}. */
export interface IncrementOptions extends ProposeOptions {
  /** The amount to add, an integer within ±(2^53 − 1). Default: 1. */
  readonly amount?: number;
}

/** The options of {@linkcode KeyValueClient.getItem} and the other read methods. */
export interface ReadOptions extends QueryOptions {
  /** Reads the data at this revision, which must not be compacted. Default: the current data. */
  readonly revision?: Index;
}

/** The options of {@linkcode KeyValueClient.transaction}. */
export interface TransactionOptions extends ProposeOptions {
  /** The consistency of a read-only transaction. Default: `linearizable`. */
  readonly consistency?: Consistency;
  /** For a stale read, the maximum age of the data in milliseconds. Default: no limit. */
  readonly maxAgeMs?: number;
}

export type { ListOptions };

/**
 * Reads and writes the key-value store of a cluster.
 *
 * Keys and values are arbitrary bytes, and strings are encoded as UTF-8. A key is 1 byte to 64 KiB
 * long, and a value is at most 8 MiB. On failure, every method rejects with a
 * {@linkcode RaftError}. Its `applied` field shows whether a write took effect.
 *
 * @example Use the store through any local node, leader or not (a `RaftClient` also works)
 * ```ts
 * import { KeyValueClient, Raft } from "raft";
 *
 * await using raft = await Raft.start({
 *   nodeId: 1,
 *   dataPath: "data/1",
 *   listen: "127.0.0.1:0",
 *   formation: { kind: "bootstrap" },
 * });
 * await raft.ready();
 * const store = new KeyValueClient(raft);
 * const { value } = await store.increment("visits");
 * ```
 *
 * @example Read-modify-write, with a retry if another client changed the key
 * ```ts
 * import { ConditionFailedError } from "raft";
 *
 * for (;;) {
 *   const item = await store.getItem("tags");
 *   const tags = item === null ? "new" : `${new TextDecoder().decode(item.value)},new`;
 *   try {
 *     await store.put("tags", tags, { ifUnchanged: item });
 *     break;
 *   } catch (error) {
 *     if (!(error instanceof ConditionFailedError)) throw error;
 *   }
 * }
 * ```
 */
export class KeyValueClient {
  /** As the `prefix` of an {@linkcode AccessRule}, grants access to the SQL database, and to no key. */
  static readonly SQL_PREFIX: string = SQL_RULE_PREFIX;

  readonly #client: ZeroCopyProposer;

  /**
   * Sends requests through a `RaftClient`, a `Session` or a node in this process. The caller
   * remains responsible for closing that object.
   */
  constructor(client: Proposer) {
    this.#client = clusterClientOf(client);
  }

  /**
   * Reads the value and revision of a key. Pass the result as {@linkcode PutOptions.ifUnchanged}
   * for a conditional write.
   *
   * @returns The item, or null if the key does not exist.
   * @example
   * ```ts
   * const item = await store.getItem("owner");
   * // Throws a ConditionFailedError if another client creates the key first.
   * if (item === null) await store.put("owner", "me", { ifUnchanged: item });
   * ```
   *
   * @example Read an earlier value
   * ```ts
   * const { revision } = await store.put("color", "red");
   * await store.put("color", "blue");
   * const item = await store.getItem("color", { revision });
   * console.log(new TextDecoder().decode(item?.value)); // red
   * ```
   */
  async getItem(key: BytesOrText, options: ReadOptions = {}): Promise<KvItem | null> {
    reportUnknownOptions(options, OPTIONS.get);
    // Copy the key, because the caller may reuse its buffer before the response arrives.
    const name = typeof key === "string" ? toBytes(key) as Bytes : new Uint8Array(toBytes(key));
    if (options.revision !== undefined) {
      const range = { keys: singleKeyRange(name), revision: options.revision };
      const { entries } = await this.#readRange(range, options);
      return entries[0] ?? null;
    }
    const outcome = await this.#query({ type: "get", key: name }, options);
    const { found, value, revision, createRevision, version } = expectResult(outcome, "get");
    return found ? { key: name, value, revision, createRevision, version } : null;
  }

  /**
   * Reads the value of a key as UTF-8 text. Invalid bytes are replaced with U+FFFD.
   *
   * @returns The text, or null if the key does not exist.
   * @example
   * ```ts
   * await store.put("greeting", "hello");
   * console.log(await store.getText("greeting")); // hello
   * ```
   */
  async getText(key: BytesOrText, options: ReadOptions = {}): Promise<string | null> {
    const item = await this.getItem(key, options);
    return item && decoder.decode(item.value);
  }

  /**
   * Reads the value of a key and parses it as JSON. Write such a value with `put(key,
   * JSON.stringify(value))`.
   *
   * @typeParam Value The expected type of the value. It is not validated.
   * @returns The parsed value, or null if the key does not exist.
   * @throws {InvalidRequestError} If the value is not valid JSON.
   * @example
   * ```ts
   * await store.put("user/1", JSON.stringify({ name: "Ada" }));
   * const user = await store.getJson<{ name: string }>("user/1");
   * console.log(user?.name); // Ada
   * ```
   */
  async getJson<Value = unknown>(
    key: BytesOrText,
    options: ReadOptions = {},
  ): Promise<Value | null> {
    const text = await this.getText(key, options);
    if (text === null) return null;
    try {
      // Strip the byte order mark that some editors add, because it is not valid JSON.
      return JSON.parse(text.replace(/^\ufeff/, ""));
    } catch (cause) {
      const name = typeof key === "string" ? `"${key}"` : "the key";
      const message = `Cannot read ${name} as JSON: ${(cause as SyntaxError).message}`;
      throw new InvalidRequestError(message, { cause });
    }
  }

  /**
   * Reads a key in the form of the wire. Applications use {@linkcode KeyValueClient.getItem}.
   *
   * @returns A result with `found: false` and an empty value if the key does not exist.
   *
   * @ignore
   */
  async get(
    key: BytesOrText,
    options: ReadOptions = {},
  ): Promise<KvGetResult & AnsweredQuery> {
    reportUnknownOptions(options, OPTIONS.get);
    if (options.revision !== undefined) {
      const range = { keys: singleKeyRange(toBytes(key)), revision: options.revision };
      const { entries, servedBy, ageMs } = await this.#readRange(range, options);
      const { revision, createRevision, version, value } = entries[0] ?? MISSING_KEY;
      const found = entries.length > 0;
      return { type: "get", found, revision, createRevision, version, value, servedBy, ageMs };
    }
    const outcome = await this.#query({ type: "get", key: toBytes(key) }, options);
    const { type, found, revision, createRevision, version, value } = expectResult(outcome, "get");
    const { servedBy, ageMs } = outcome;
    return { type, found, revision, createRevision, version, value, servedBy, ageMs };
  }

  /**
   * Sets the value of a key.
   *
   * @throws {ConditionFailedError} If the condition is not met.
   * @throws {LeaseNotFoundError} If `lifetime` refers to a lease that does not exist.
   * @example
   * ```ts
   * const { revision } = await store.put("greeting", "hello");
   * await store.put("greeting", "hi", { condition: { type: "revision", revision } });
   * await store.put("code", "1234", { lifetime: { type: "ttl", ttlMs: 60_000 } });
   * ```
   */
  async put(
    key: BytesOrText,
    value: BytesOrText,
    options: PutOptions = {},
  ): Promise<KvPutResult & AppliedCommand> {
    checkOptions(options, OPTIONS.put);
    const { returnPrevious = false, lifetime } = options;
    const condition = conditionFromOptions(options);
    if (lifetime !== undefined) checkLifetime(lifetime);
    const put = {
      type: "put" as const,
      key: toBytes(key),
      value: toBytes(value),
      condition,
      returnPrevious,
    };
    const command: FirstReleaseCommand = lifetime === undefined ? put : { ...put, lifetime };
    const outcome = await this.#propose(command, options);
    const { type, revision, created, previous } = expectResult(outcome, "put");
    const { term, index, duplicate, commandId } = outcome;
    return { type, revision, created, previous, term, index, duplicate, commandId };
  }

  /**
   * Deletes a key. `count` in the result is 0 if the key did not exist.
   *
   * @throws {ConditionFailedError} If the condition is not met.
   * @example
   * ```ts
   * const { count } = await store.delete("greeting");
   * ```
   */
  async delete(
    key: BytesOrText,
    options: DeleteOptions = {},
  ): Promise<KvDeleteResult & AppliedCommand> {
    checkOptions(options, OPTIONS.delete);
    const condition = conditionFromOptions(options);
    return await this.#delete({ type: "delete", key: toBytes(key), condition }, options);
  }

  /**
   * Deletes every key that starts with `prefix`. An empty prefix deletes all keys.
   *
   * @example
   * ```ts
   * const { count } = await store.deletePrefix("tmp/", { dryRun: true });
   * console.log(`${count} keys would be deleted`);
   * ```
   */
  async deletePrefix(
    prefix: BytesOrText,
    options: DeletePrefixOptions = {},
  ): Promise<KvDeleteResult & AppliedCommand> {
    checkOptions(options, OPTIONS.deletePrefix);
    const dryRun = options.dryRun ?? false;
    return await this.#delete({ type: "deletePrefix", prefix: toBytes(prefix), dryRun }, options);
  }

  /**
   * Atomically adds to a value that is a decimal integer. A missing key counts as 0.
   *
   * @throws {InvalidRequestError} If the value is not an integer, or the sum is outside ±(2^53 −
   *   1).
   * @example
   * ```ts
   * const { value } = await store.increment("visits");
   * await store.increment("visits", { amount: -value }); // back to 0
   * ```
   */
  async increment(
    key: BytesOrText,
    options: IncrementOptions = {},
  ): Promise<KvIncrementResult & AppliedCommand> {
    checkOptions(options, OPTIONS.increment);
    const amount = options.amount ?? 1;
    if (!Number.isSafeInteger(amount)) {
      throw new InvalidRequestError(`Cannot add ${amount}: expected an integer within ±(2^53 - 1)`);
    }
    const command: FirstReleaseCommand = { type: "increment", key: toBytes(key), amount };
    const outcome = await this.#propose(command, options);
    const { type, revision, value } = expectResult(outcome, "increment");
    const { term, index, duplicate, commandId } = outcome;
    return { type, revision, value, term, index, duplicate, commandId };
  }

  /**
   * Reads and writes several keys atomically. Runs the `then` steps if every comparison in
   * `compare` is true, and the `else` steps otherwise. All writes get the same revision. A
   * transaction can write each key only once.
   *
   * @typeParam Then The steps of `then`. They determine the type of `results`, which has one result
   *   per step.
   * @typeParam Else The steps of `else`.
   * @throws {LeaseNotFoundError} If a step attaches a key to a lease that does not exist.
   * @throws {RevisionCompactedError} If a step reads a revision that has been compacted.
   * @example
   * ```ts
   * await store.put("balance/ada", "7");
   * const { succeeded, results } = await store.transaction({
   *   compare: [{ key: "balance/ada", value: "7" }, { key: "balance/bob", exists: false }],
   *   then: [{ put: "balance/ada", value: "3" }, { put: "balance/bob", value: "4" }],
   *   else: [{ list: "balance/" }],
   * });
   * if (!succeeded) console.log(`the balances have changed: ${results[0].items.length} accounts`);
   * ```
   */
  async transaction<
    Then extends readonly TransactionStep[] | [] = [],
    Else extends readonly TransactionStep[] | [] = [],
  >(
    transaction: Transaction<Then, Else>,
    options: TransactionOptions = {},
  ): Promise<TransactionResult<Then, Else>> {
    checkOptions(options, OPTIONS.transaction);
    const command = encodeTransaction(transaction);
    const isApplied = hasWrites(command);
    const outcome = isApplied
      ? await this.#proposeVersionGated(command, options)
      : await this.#query(command, options);
    const result = expectResult(outcome, "transaction");
    return toTransactionResult(transaction, result, isApplied) as TransactionResult<Then, Else>;
  }

  /**
   * Reads one page of the keys that start with `prefix`, in ascending byte order. To read all pages
   * as one state, use {@linkcode KeyValueClient.items}, or pass the first page's `revision`.
   *
   * @example
   * ```ts
   * const { items, more } = await store.list("user/", { limit: 10, withValues: false });
   * ```
   */
  async list(
    prefix: BytesOrText = "",
    options: ListOptions = {},
  ): Promise<KvListResult & AnsweredQuery> {
    checkOptions(options, OPTIONS.list);
    const { after = "", limit = 0, withValues = true, revision } = options;
    checkIndex("limit", limit);
    const query: KvList = {
      type: "list",
      prefix: toBytes(prefix),
      after: toBytes(after),
      limit,
      withValues,
    };
    if (revision !== undefined) {
      const range = { ...rangeOfList(query), revision };
      const { entries, more, servedBy, ageMs } = await this.#readRange(range, options);
      return { type: "list", revision, items: entries, more, servedBy, ageMs };
    }
    const outcome = await this.#query(query, options);
    return { ...expectResult(outcome, "list"), servedBy: outcome.servedBy, ageMs: outcome.ageMs };
  }

  /**
   * Iterates over the keys that start with `prefix`, as they were when the iteration started. Later
   * writes do not appear. Up to 64 MiB of items are read ahead.
   *
   * @throws {RevisionCompactedError} If keys that were not read yet have changed, and the history
   *   no longer has their earlier state. The items so far are then incomplete.
   * @example
   * ```ts
   * const text = new TextDecoder();
   * for await (const { key, value } of store.items("user/")) {
   *   console.log(text.decode(key), text.decode(value));
   * }
   * ```
   */
  async *items(
    prefix: BytesOrText = "",
    options: ListOptions = {},
  ): AsyncGenerator<KvItem, void> {
    checkOptions(options, OPTIONS.list);
    const pages = listPages({
      list: (page) => this.list(prefix, page),
      listAndCount: (page) => this.listAndCount(prefix, page),
    }, options);
    const { signal } = options;
    for await (const { items } of readAhead(pages, (page) => itemsBytes(page.items))) {
      if (signal?.aborted === true) throw new AbortedError(signal, "no");
      yield* items;
    }
  }

  /**
   * Reads a page like {@linkcode KeyValueClient.list}, and counts its keys and those of later pages.
   *
   * @ignore
   */
  async listAndCount(prefix: BytesOrText, options: ListOptions = {}): Promise<CountedPage> {
    const { after = "", limit = 0, withValues = true, revision = 0 } = options;
    const keys = { prefix: toBytes(prefix), after: toBytes(after) };
    const range = rangeOfList({ type: "list", ...keys, limit, withValues });
    const page = await this.#readRange({ ...range, revision, withCount: true }, options);
    const { entries: items, more, count } = page;
    return { type: "list", revision: revision || page.revision, items, more, count };
  }

  /**
   * Watches a key. Delivers every change exactly once and in order, until you leave the loop. The
   * watch resumes automatically after a node failure, even if no node is reachable for a while.
   *
   * @throws {RevisionCompactedError} If undelivered changes have been compacted. This happens if
   *   the watch starts too far in the past, or if the application reads much more slowly than
   *   clients write.
   * @example
   * ```ts
   * await store.put("color", "red");
   * const text = new TextDecoder();
   * // Delivers the current value first, and then each change.
   * for await (const { op, value } of store.watch("color", { initial: true })) {
   *   console.log(op, text.decode(value)); // put red, put blue
   *   if (text.decode(value) === "blue") break;
   *   await store.put("color", "blue");
   * }
   * ```
   *
   * @example Receive every change after a write
   * ```ts
   * const { revision } = await store.put("job/1", "begun");
   * const watch = store.watch("job/1", { from: revision + 1, withPrevious: true });
   * await store.delete("job/1");
   * const { value: change } = await watch.next();
   * console.log(change?.op, change?.previous?.revision === revision); // delete true
   * watch.close();
   * ```
   */
  watch(key: BytesOrText, options: WatchOptions = {}): KeyValueWatch {
    return this.#watch(singleKeyRange(new Uint8Array(toBytes(key))), options);
  }

  /**
   * Watches the keys that start with `prefix`. An empty prefix watches all keys. See
   * {@linkcode KeyValueClient.watch} for the guarantees.
   *
   * @example
   * ```ts
   * const watch = store.watchPrefix("user/");
   * await watch.ready(); // Every change after this point is delivered.
   * await store.put("user/1", "Ada");
   * for await (const { op, key } of watch) {
   *   console.log(op, new TextDecoder().decode(key)); // put user/1
   *   break;
   * }
   * ```
   *
   * @example Resume a closed watch from its `revision`, not from the revision of its last change
   * ```ts
   * const first = store.watchPrefix("job/");
   * await first.ready();
   * await store.transaction({ then: [{ put: "job/1", value: "" }, { put: "job/2", value: "" }] });
   * await first.next(); // job/1; job/2 has the same revision
   * first.close();
   * await using second = store.watchPrefix("job/", { from: first.revision + 1 });
   * const { value: change } = await second.next();
   * console.log(new TextDecoder().decode(change?.key)); // job/1
   * ```
   */
  watchPrefix(prefix: BytesOrText, options: WatchOptions = {}): KeyValueWatch {
    return this.#watch(prefixRange(new Uint8Array(toBytes(prefix))), options);
  }

  /**
   * Watches the keys from `key` (inclusive) to `end` (exclusive), in byte order. See
   * {@linkcode KeyValueClient.watch} for the guarantees.
   *
   * @example
   * ```ts
   * const { revision } = await store.put("2026-04-01", "a day in spring");
   * const watch = store.watchRange("2026-01", "2026-07", { from: revision });
   * const { value: change } = await watch.next();
   * console.log(new TextDecoder().decode(change?.key)); // 2026-04-01
   * watch.close();
   * ```
   */
  watchRange(key: BytesOrText, end: BytesOrText, options: WatchOptions = {}): KeyValueWatch {
    const keys = { key: new Uint8Array(toBytes(key)), end: new Uint8Array(toBytes(end)) };
    if (!comesBefore(keys.key, keys.end)) {
      throw new InvalidRequestError(
        "Cannot watch an empty range: the end must sort after the start key",
      );
    }
    return this.#watch(keys, options);
  }

  async #readRange(
    range: Pick<KvRange, "keys" | "revision"> & Partial<KvRange>,
    options: QueryOptions,
  ): Promise<KvRangeResult & AnsweredQuery> {
    checkIndex("revision", range.revision);
    const outcome = await this.#query({ ...PLAIN_RANGE, ...range }, options);
    return { ...expectResult(outcome, "range"), servedBy: outcome.servedBy, ageMs: outcome.ageMs };
  }

  /**
   * Reads keys with all the data that is needed to restore them. Used by `raft del` and `raft
   * undelete`.
   *
   * @ignore
   */
  async copy(range: Omit<KvCopyQuery, "type">, options: QueryOptions = {}): Promise<KvCopyResult> {
    const query: KvQuery = { type: "copy", ...range };
    return expectResult(await this.#query(query, options), "copy");
  }

  #watch(keys: KvKeys, options: WatchOptions): KeyValueWatch {
    // A watch reopens its stream after a slow consumer has caught up.
    const pin = pinCluster();
    const opener = watchOpenerOf(this.#client);
    const open: WatchOpener = (reader, send) => opener(reader, { ...send, ...pin });
    const read = (part: KvKeys, revision: Index) =>
      this.#readRange({ keys: part, revision }, { ...options, ...pin });
    return new KeyValueWatch({ open, read }, keys, options);
  }

  /**
   * Returns the state of the change history, which serves watches and reads at earlier revisions.
   *
   * @example
   * ```ts
   * const { keptFrom } = await store.history();
   * console.log(`the oldest readable revision is ${keptFrom}`);
   * ```
   */
  async history(options: QueryOptions = {}): Promise<KvHistoryResult> {
    return expectResult(await this.#query({ type: "history" }, options), "history");
  }

  /**
   * Sets the retention limits of the change history. The store keeps the most recent changes that
   * fit both limits. It keeps the latest revision regardless of its size. While the cluster rejects
   * writes for lack of disk space or memory, the leader discards the whole history.
   *
   * @example
   * ```ts
   * await store.keepHistory({ changesMax: 1_000_000, bytesMax: 256 * 1024 * 1024 });
   * ```
   */
  async keepHistory(
    { changesMax, bytesMax }: Pick<KvHistoryResult, "changesMax" | "bytesMax">,
    options: ProposeOptions = {},
  ): Promise<KvHistoryResult> {
    checkIndex("changesMax", changesMax);
    checkIndex("bytesMax", bytesMax);
    const command = { type: "keepHistory", changesMax, bytesMax } as const;
    return expectResult(await this.#proposeVersionGated(command, options), "history");
  }

  /**
   * Discards the change history before `revision`. Has no effect if that part is already compacted.
   *
   * @example
   * ```ts
   * const { revision } = await store.put("greeting", "hello");
   * await store.compactHistory(revision); // Earlier revisions can no longer be read.
   * ```
   */
  async compactHistory(revision: Index, options: ProposeOptions = {}): Promise<KvHistoryResult> {
    checkIndex("revision", revision);
    const outcome = await this.#proposeVersionGated({ type: "compact", revision }, options);
    try {
      return expectResult(outcome, "history");
    } catch (error) {
      if (!(error instanceof RevisionCompactedError)) throw error;
      return await this.history(options);
    }
  }

  /**
   * Returns the current size of the key-value store and its quota.
   *
   * @example
   * ```ts
   * const { usedBytes, quotaBytes, isFull } = await store.quota();
   * console.log(usedBytes, quotaBytes === 0 ? "unlimited" : quotaBytes, isFull);
   * ```
   */
  async quota(options: QueryOptions = {}): Promise<KvQuotaResult> {
    return expectResult(await this.#query({ type: "quota" }, options), "quota");
  }

  /**
   * Sets the maximum size of the key-value store. A full store rejects writes until 5% of the quota
   * is free again. Reads, deletes and lease expiry keep working. Only the current data counts,
   * because the change history has its own limits.
   *
   * @param quotaBytes The maximum size in bytes, or 0 for no limit.
   * @example
   * ```ts
   * await store.setQuota(512 * 1024 * 1024);
   * ```
   */
  async setQuota(quotaBytes: number, options: ProposeOptions = {}): Promise<KvQuotaResult> {
    checkIndex("quotaBytes", quotaBytes);
    return expectResult(
      await this.#proposeVersionGated({ type: "setQuota", quotaBytes }, options),
      "quota",
    );
  }

  /**
   * Returns the access rules. If there are no rules, only the role in a client's certificate limits
   * its access.
   *
   * @example
   * ```ts
   * const { rules } = await store.access();
   * for (const { name, may, prefix } of rules) console.log(name, may, prefix);
   * ```
   */
  async access(options: QueryOptions = {}): Promise<KvAccessResult> {
    return expectResult(await this.#query({ type: "access" }, options), "access");
  }

  /**
   * Replaces the access rules. As soon as there is a rule, clients may do only what a rule allows.
   * Operators and applications that run inside a node are exempt, and only they may change the
   * rules.
   *
   * @param access The new rules, and the `revision` of the rules that you read. The call is
   *   rejected if another client has changed the rules since that revision.
   * @example
   * ```ts
   * const { rules, revision } = await store.access();
   * const rule = { name: "web", may: "write", prefix: "web/" } as const;
   * await store.setAccess({ rules: [...rules, rule], revision });
   * ```
   */
  async setAccess(
    access: { readonly rules: readonly AccessRule[]; readonly revision: Index },
    options: ProposeOptions = {},
  ): Promise<KvAccessResult> {
    checkObject("the access", access);
    const { revision } = access;
    checkIndex("revision", revision);
    if (!Array.isArray(access.rules)) throw invalidArgument("rules", access.rules, "an array");
    const rules = access.rules.map((rule: AccessRule) => {
      checkObject("a rule", rule);
      const { name, may, prefix } = rule;
      checkText("name", name);
      checkEnum("may", may, ["read", "write"]);
      return { name, may, prefix: toBytes(prefix) };
    });
    const outcome = await this.#proposeVersionGated(
      { type: "setAccess", rules, revision },
      options,
    );
    try {
      return expectResult(outcome, "access");
    } catch (error) {
      if (!(error instanceof ConditionFailedError)) throw error;
      throw new RefusedError("Cannot replace the access rules: another client has changed them", [
        `the rules are now at revision ${error.revision}, but you read revision ${revision}`,
      ], { fix: ["read the rules again, and repeat your change"] });
    }
  }

  /**
   * Creates a lease. The keys that are attached to a lease are deleted when it expires or is
   * revoked. The lease id is the log index of this command.
   *
   * @param ttlMs The time to live after the grant and after each keep-alive, in milliseconds of log
   *   time.
   * @example
   * ```ts
   * const { id: leaseId } = await store.grantLease(10_000);
   * await store.put("worker/1", "busy", { lifetime: { type: "lease", leaseId } });
   * // The key is deleted 10 seconds after the last keep-alive.
   * await store.keepLeaseAlive(leaseId);
   * ```
   */
  async grantLease(ttlMs: number, options: ProposeOptions = {}): Promise<LeaseOutcome> {
    if (!Number.isSafeInteger(ttlMs) || ttlMs < 1) {
      throw new InvalidRequestError(
        `Cannot grant a lease of ${ttlMs} ms: expected a positive integer`,
      );
    }
    return await this.#changeLease({ type: "leaseGrant", ttlMs }, options);
  }

  /**
   * Renews a lease, which restarts its full time to live.
   *
   * @throws {LeaseNotFoundError} If the lease does not exist or has expired.
   * @example
   * ```ts
   * const { id } = await store.grantLease(10_000);
   * const { remainingMs } = await store.keepLeaseAlive(id);
   * ```
   */
  async keepLeaseAlive(leaseId: Index, options: ProposeOptions = {}): Promise<LeaseOutcome> {
    checkIndex("leaseId", leaseId);
    checkOptions(options, OPTIONS.propose);
    const urgently = { ...options, [isUrgent]: true };
    return await this.#changeLease({ type: "leaseKeepAlive", leaseId }, urgently);
  }

  /**
   * Revokes a lease and deletes the keys that are attached to it.
   *
   * @throws {LeaseNotFoundError} If the lease does not exist or has expired.
   * @example
   * ```ts
   * const { id } = await store.grantLease(10_000);
   * await store.revokeLease(id);
   * ```
   */
  async revokeLease(
    leaseId: Index,
    options: ProposeOptions = {},
  ): Promise<KvDeleteResult & AppliedCommand> {
    checkIndex("leaseId", leaseId);
    return await this.#delete({ type: "leaseRevoke", leaseId }, options);
  }

  /**
   * Reads a lease and one page of its keys, in ascending order.
   *
   * @throws {LeaseNotFoundError} If the lease does not exist or has expired.
   * @example
   * ```ts
   * const { id } = await store.grantLease(10_000);
   * const { lease, items } = await store.lease(id);
   * console.log(lease.remainingMs, items.length);
   * ```
   */
  async lease(
    leaseId: Index,
    options: QueryOptions & { readonly after?: BytesOrText; readonly limit?: number } = {},
  ): Promise<KvLeaseResult & AnsweredQuery> {
    checkOptions(options, OPTIONS.lease);
    const { after = "", limit = 0 } = options;
    checkIndex("leaseId", leaseId);
    checkIndex("limit", limit);
    const query: KvQuery = { type: "lease", leaseId, after: toBytes(after), limit };
    const outcome = await this.#query(query, options);
    return { ...expectResult(outcome, "lease"), servedBy: outcome.servedBy, ageMs: outcome.ageMs };
  }

  /**
   * Iterates over all leases in ascending order of id. They are fetched page by page.
   *
   * @example
   * ```ts
   * for await (const { id, keyCount } of store.leases()) console.log(id, keyCount);
   * ```
   */
  async *leases(options: QueryOptions = {}): AsyncGenerator<KvLease, void> {
    let afterId = 0;
    for (;;) {
      const query: KvQuery = { type: "leases", afterId, limit: 0 };
      const result = expectResult(await this.#query(query, options), "leases");
      yield* result.leases;
      const last = result.leases.at(-1);
      if (!result.more || last === undefined) return;
      afterId = last.id;
    }
  }

  #query(query: KvQuery, options: QueryOptions): Promise<QueryOutcome<Uint8Array>> {
    const bytes = encodeKvQuery(query);
    this.#client[handOver]?.handOver(bytes);
    return this.#client.query(bytes, options);
  }

  /**
   * Proposes a command that every release supports. Callers build their results field by field,
   * because an object spread is slower.
   */
  #propose(command: FirstReleaseCommand, options: ProposeOptions): Promise<ProposeOutcome> {
    const bytes = encodeKvCommand(command);
    this.#client[handOver]?.handOver(bytes);
    // A Proposer may declare its result as Uint8Array, but never returns shared memory.
    return this.#client.propose(bytes, options) as Promise<ProposeOutcome>;
  }

  /** Proposes a command that an older leader may not support. */
  #proposeVersionGated(
    command: LaterReleaseCommand,
    options: ProposeOptions,
  ): Promise<ProposeOutcome> {
    const bytes = encodeKvCommand(command);
    this.#client[handOver]?.handOver(bytes);
    const outcome = this.#client.propose(bytes, options);
    return outcome.catch(explainNewerCommand) as Promise<ProposeOutcome>;
  }

  async #changeLease(
    command: KvLeaseGrant | KvLeaseChange,
    options: ProposeOptions,
    triesLeft = LEASE_GRANT_TRIES,
  ): Promise<LeaseOutcome> {
    const outcome = await this.#propose(command, options);
    // An etcd client may already use the command's log index as a lease id. A retry gets a
    // different index.
    const isTaken = readResult(outcome.result, "no").type === "leaseIdTaken";
    if (isTaken && (options.commandId ?? options.idempotencyKey) === undefined && triesLeft > 1) {
      return await this.#changeLease(command, options, triesLeft - 1);
    }
    const result = expectResult(outcome, "lease");
    const { term, index, duplicate, commandId } = outcome;
    return { ...result.lease, revision: result.revision, term, index, duplicate, commandId };
  }

  async #delete(
    command: FirstReleaseCommand,
    options: ProposeOptions,
  ): Promise<KvDeleteResult & AppliedCommand> {
    const outcome = await this.#propose(command, options);
    const { type, revision, count } = expectResult(outcome, "delete");
    const { term, index, duplicate, commandId } = outcome;
    return { type, revision, count, term, index, duplicate, commandId };
  }
}

const MISSING_KEY = { revision: 0, createRevision: 0, version: 0, value: new Uint8Array(0) };

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Rethrows `error`, or advises an upgrade if an older leader did not recognize the command. */
export function explainNewerCommand(error: unknown): never {
  if (!(error instanceof InvalidRequestError) || !isNewerCommand(error)) throw error;
  throw olderNodeError("the leader runs an older raft");
}

const UNDEFINED_CONDITION = "The option ifUnchanged is undefined, so the key is overwritten or " +
  "deleted unconditionally. Pass the result of getItem, or null if the key must not exist. " +
  "Omit the option if you need no condition";

function conditionFromOptions(options: ConditionOptions): KvCondition {
  const { ifUnchanged, condition } = options;
  if (ifUnchanged === undefined) {
    if (condition !== undefined) {
      checkCondition(condition);
      return condition;
    }
    // An explicit `undefined` may be a bug, but may also be a harmless pass-through from a wrapper.
    if ("ifUnchanged" in options) warnOnce("ifUnchanged undefined", () => UNDEFINED_CONDITION);
    return NO_CONDITION;
  }
  if (condition !== undefined) {
    throw new InvalidRequestError("Cannot use both ifUnchanged and condition: specify only one");
  }
  const revision = ifUnchanged === null ? 0 : ifUnchanged.revision;
  checkIndex("ifUnchanged.revision", revision);
  return { type: "revision", revision };
}

function checkCondition(condition: KvCondition): void {
  checkEnum("condition.type", condition?.type, CONDITIONS);
  if (condition.type === "revision") checkIndex("condition.revision", condition.revision);
  if (condition.type === "value") checkBytes("condition.value", condition.value);
}

const CONDITIONS = ["none", "revision", "value", "absent", "present"];
