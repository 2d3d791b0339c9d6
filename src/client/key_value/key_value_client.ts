/**
 * The client of the key-value store: a typed method for each of its commands and queries.
 *
 * @module
 */
import {
  checkBytes,
  checkIndex,
  checkNames,
  checkObject,
  checkOptions,
  checkText,
  checkWord,
  invalid,
  toBytes,
} from "../../base/checks.ts";
import { InvalidRequestError, RefusedError, RevisionCompactedError } from "../../base/errors.ts";
import { LEASE_GRANT_TRIES } from "../../base/limits.ts";
import { comesBefore } from "../../core/state_machine/byte_string.ts";
import {
  keyRange,
  prefixRange,
  rangeOfList,
} from "../../core/state_machine/key_value/key_range.ts";
import type { Bytes, BytesOrText, Index, NodeId, Term } from "../../base/types.ts";
import type { Consistency, QueryOutcome } from "../../core/wire/messages/client_messages.ts";
import { encodeKvCommand, encodeKvQuery } from "../../core/wire/messages/kv_codec.ts";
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
} from "../../core/wire/messages/kv_messages.ts";
import type { FirstCommand, LaterCommand } from "../../core/wire/messages/kv_tables.ts";
import { isWriting } from "../../core/wire/messages/kv_transaction_codec.ts";
import { isNewerCommand } from "../../core/wire/messages/legacy_text.ts";
import { OPTIONS, warnOnce } from "../known_options.ts";
import {
  clusterOf,
  handOver,
  type ProposeOptions,
  type ProposeOutcome,
  type Proposer,
  type QueryOptions,
  type TakingProposer,
} from "../proposer.ts";
import { watchOpenerOf } from "../watch_opener.ts";
import { ConditionFailedError, olderNodeError, readResult, resultOf } from "./key_value_answer.ts";
import { KeyValueWatch, type WatchOptions } from "./key_value_watch.ts";
import {
  checkLifetime,
  describeResult,
  encodeTransaction,
  type Transaction,
  type TransactionResult,
  type TransactionStep,
} from "./transaction.ts";

/** What somebody may do with the keys that start with a prefix. */
export interface AccessRule {
  /** The common name of a certificate; `*` is anybody who has one. */
  readonly name: string;
  /** Whoever may write may read, too. */
  readonly may: "read" | "write";
  /** May be empty: every key. */
  readonly prefix: BytesOrText;
}

/** How a command was applied. */
export interface AppliedCommand {
  /** The term of its entry. */
  readonly term: Term;
  /** The index of its entry. */
  readonly index: Index;
  /** True if it had been applied before and this is its first answer. */
  readonly duplicate: boolean;
  /** The 16 bytes that name the command. */
  readonly commandId: Bytes;
}

/** A lease as a command left it. */
export interface LeaseOutcome extends KvLease, AppliedCommand {
  /** The index of the command. */
  readonly revision: Index;
}

/** How a query was answered. */
export interface AnsweredQuery {
  /** The node that answered. */
  readonly servedBy: NodeId;
  /** For a stale read, milliseconds since the state there held all that was committed; else 0. */
  readonly ageMs: number;
}

/** What must hold of a key, else a {@linkcode ConditionFailedError}; nothing by default. */
export interface ConditionOptions extends ProposeOptions {
  /**
   * What {@linkcode KeyValueClient.getItem} said of the key: it must not have been written since.
   * With null it must still not exist. Undefined is no condition, and is warned of once.
   */
  readonly ifUnchanged?: Pick<KvItem, "revision"> | null;
  /** Any other condition, in place of `ifUnchanged`. */
  readonly condition?: KvCondition;
}

/** The options of {@linkcode KeyValueClient.put}. */
export interface PutOptions extends ConditionOptions {
  /** Whether to answer with what the key held before. */
  readonly returnPrevious?: boolean;
  /**
   * What lets the key go away by itself: a time to live, or a lease. Nothing by default, also where
   * the key had one before.
   */
  readonly lifetime?: KvLifetime;
}

/** The options of {@linkcode KeyValueClient.delete}. */
export type DeleteOptions = ConditionOptions;

/** The options of {@linkcode KeyValueClient.deletePrefix}. */
export interface DeletePrefixOptions extends ProposeOptions {
  /** True to count and change nothing. */
  readonly dryRun?: boolean;
}

/** The options of {@linkcode KeyValueClient.increment}. */
export interface IncrementOptions extends ProposeOptions {
  /** How much to add, an integer within ±(2^53 − 1); 1 by default. */
  readonly amount?: number;
}

/** The options of {@linkcode KeyValueClient.getItem} and the like. */
export interface ReadOptions extends QueryOptions {
  /** Reads what there was at this revision: any index since which the history is kept. */
  readonly revision?: Index;
}

/** The options of {@linkcode KeyValueClient.transaction}. */
export interface TransactionOptions extends ProposeOptions {
  /** For one that writes nothing: how fresh the answer must be; `linearizable` by default. */
  readonly consistency?: Consistency;
  /** For a stale read: how old the state may be, in milliseconds; of any age by default. */
  readonly maxAgeMs?: number;
}

/** The options of {@linkcode KeyValueClient.list} and {@linkcode KeyValueClient.items}. */
export interface ListOptions extends ReadOptions {
  /** Only keys greater than this one. */
  readonly after?: BytesOrText;
  /** The most items of a page; the state machine's own limit by default. */
  readonly limit?: number;
  /** Whether items carry values; they do by default. */
  readonly withValues?: boolean;
}

/**
 * Reads and writes the keys of a cluster. A key has 1 byte to 64 KiB, a value up to 8 MiB, both of
 * any content; text stands for its UTF-8. Every method rejects with a {@linkcode RaftError}, whose
 * `applied` says what became of a write.
 *
 * @example In the process of a node, whether it leads or not; a `RaftClient` does as well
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
 * @example Read, change, and write what nobody else has written meanwhile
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
  readonly #client: TakingProposer;

  /**
   * Speaks to the cluster through a client or a session, which its owner closes, or through a node
   * in this process.
   */
  constructor(client: Proposer) {
    this.#client = clusterOf(client);
  }

  /**
   * Reads a key: what it holds, and the revision that {@linkcode PutOptions.ifUnchanged} takes.
   *
   * @returns Null where the key does not exist.
   * @example
   * ```ts
   * const item = await store.getItem("owner");
   * // Only where nobody was faster: else it is a ConditionFailedError.
   * if (item === null) await store.put("owner", "me", { ifUnchanged: item });
   * ```
   *
   * @example What it held before
   * ```ts
   * const { revision } = await store.put("color", "red");
   * await store.put("color", "blue");
   * const item = await store.getItem("color", { revision });
   * console.log(new TextDecoder().decode(item?.value)); // red
   * ```
   */
  async getItem(key: BytesOrText, options: ReadOptions = {}): Promise<KvItem | null> {
    checkNames(options, OPTIONS.get);
    // A copy: the caller may use the memory of a key again before the answer is there.
    const name = typeof key === "string" ? toBytes(key) as Bytes : new Uint8Array(toBytes(key));
    if (options.revision !== undefined) {
      const range = { keys: keyRange(name), revision: options.revision };
      const { entries } = await this.#range(range, options);
      return entries[0] ?? null;
    }
    const outcome = await this.#query({ type: "get", key: name }, options);
    const { found, value, revision, createRevision, version } = resultOf(outcome, "get");
    return found ? { key: name, value, revision, createRevision, version } : null;
  }

  /**
   * Reads a key that holds text; what is no UTF-8 becomes U+FFFD.
   *
   * @returns Null where the key does not exist.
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
   * Reads a key that holds JSON, as `put(key, JSON.stringify(value))` writes it.
   *
   * @typeParam Value What it is taken for; nothing checks that.
   * @returns Null where the key does not exist.
   * @throws {InvalidRequestError} If it holds something else.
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
      // Some editors put a mark in front of a text, which is no JSON.
      return JSON.parse(text.replace(/^\ufeff/, ""));
    } catch (cause) {
      const name = typeof key === "string" ? `"${key}"` : "the key";
      const message = `Cannot read ${name} as JSON: ${(cause as SyntaxError).message}`;
      throw new InvalidRequestError(message, { cause });
    }
  }

  /**
   * Reads a key.
   *
   * @returns `found: false` and an empty value where the key does not exist.
   * @deprecated Use {@linkcode KeyValueClient.getItem}, whose null cannot be taken for a value.
   * @ignore
   */
  async get(
    key: BytesOrText,
    options: ReadOptions = {},
  ): Promise<KvGetResult & AnsweredQuery> {
    checkNames(options, OPTIONS.get);
    if (options.revision !== undefined) {
      const range = { keys: keyRange(toBytes(key)), revision: options.revision };
      const { entries, servedBy, ageMs } = await this.#range(range, options);
      const { revision, createRevision, version, value } = entries[0] ?? NOTHING;
      const found = entries.length > 0;
      return { type: "get", found, revision, createRevision, version, value, servedBy, ageMs };
    }
    const outcome = await this.#query({ type: "get", key: toBytes(key) }, options);
    const { type, found, revision, createRevision, version, value } = resultOf(outcome, "get");
    const { servedBy, ageMs } = outcome;
    return { type, found, revision, createRevision, version, value, servedBy, ageMs };
  }

  /**
   * Sets a key.
   *
   * @throws {ConditionFailedError} If the condition does not hold.
   * @throws {LeaseNotFoundError} If it is to belong to a lease that does not exist.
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
    const condition = conditionOf(options);
    if (lifetime !== undefined) checkLifetime(lifetime);
    const put = {
      type: "put" as const,
      key: toBytes(key),
      value: toBytes(value),
      condition,
      returnPrevious,
    };
    const command: FirstCommand = lifetime === undefined ? put : { ...put, lifetime };
    const outcome = await this.#propose(command, options);
    const { type, revision, created, previous } = resultOf(outcome, "put");
    const { term, index, duplicate, commandId } = outcome;
    return { type, revision, created, previous, term, index, duplicate, commandId };
  }

  /**
   * Removes a key; `count` is 0 where it did not exist.
   *
   * @throws {ConditionFailedError} If the condition does not hold.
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
    const condition = conditionOf(options);
    const command: FirstCommand = { type: "delete", key: toBytes(key), condition };
    return await this.#delete(command, options);
  }

  /**
   * Removes every key that starts with `prefix`; the empty one removes all.
   *
   * @example
   * ```ts
   * const { count } = await store.deletePrefix("tmp/", { dryRun: true });
   * console.log(`${count} would go`);
   * ```
   */
  async deletePrefix(
    prefix: BytesOrText,
    options: DeletePrefixOptions = {},
  ): Promise<KvDeleteResult & AppliedCommand> {
    checkOptions(options, OPTIONS.deletePrefix);
    const dryRun = options.dryRun ?? false;
    const command: FirstCommand = { type: "deletePrefix", prefix: toBytes(prefix), dryRun };
    return await this.#delete(command, options);
  }

  /**
   * Adds to a key that holds a decimal integer; a missing one counts as 0.
   *
   * @throws {InvalidRequestError} If it holds something else, or the sum is beyond 2^53 − 1.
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
    const command: FirstCommand = { type: "increment", key: toBytes(key), amount };
    const outcome = await this.#propose(command, options);
    const { type, revision, value } = resultOf(outcome, "increment");
    const { term, index, duplicate, commandId } = outcome;
    return { type, revision, value, term, index, duplicate, commandId };
  }

  /**
   * Reads and changes several keys at once, or nothing at all: `compare` decides which steps are
   * taken. All of it is of one moment, and what is written gets one revision. Each key can be
   * written once.
   *
   * @typeParam Then The steps of `then`: `results` has what each of them answers.
   * @typeParam Else Those of `else`.
   * @throws {LeaseNotFoundError} If a key is to belong to a lease that does not exist.
   * @throws {RevisionCompactedError} If a step reads what is no longer kept.
   * @example
   * ```ts
   * await store.put("balance/ada", "7");
   * const { succeeded, results } = await store.transaction({
   *   compare: [{ key: "balance/ada", value: "7" }, { key: "balance/bob", exists: false }],
   *   then: [{ put: "balance/ada", value: "3" }, { put: "balance/bob", value: "4" }],
   *   else: [{ list: "balance/" }],
   * });
   * if (!succeeded) console.log(`somebody was faster: ${results[0].items.length} accounts`);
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
    const isApplied = isWriting(command);
    const outcome = isApplied
      ? await this.#proposeLater(command, options)
      : await this.#query(command, options);
    const result = resultOf(outcome, "transaction");
    return describeResult(transaction, result, isApplied) as TransactionResult<Then, Else>;
  }

  /**
   * Reads one page of the keys that start with `prefix`, ascending byte by byte.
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
      const { entries, more, servedBy, ageMs } = await this.#range(range, options);
      return { type: "list", revision, items: entries, more, servedBy, ageMs };
    }
    // A range under its older name, which every node knows. For anything more, such as a count,
    // send the range itself, as above.
    const outcome = await this.#query(query, options);
    const result = resultOf(outcome, "list");
    return { ...result, servedBy: outcome.servedBy, ageMs: outcome.ageMs };
  }

  /**
   * All keys that start with `prefix`, page by page. Each page is a read of its own: keys that are
   * written meanwhile may or may not appear.
   *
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
    let after = options.after ?? "";
    for (;;) {
      const page = await this.list(prefix, { ...options, after });
      yield* page.items;
      const last = page.items.at(-1);
      if (!page.more || last === undefined) return;
      after = last.key;
    }
  }

  /**
   * Tells what becomes of a key: every change once and in order, until the loop is left. It goes on
   * by itself where a node is lost, and after a while without any.
   *
   * @throws {RevisionCompactedError} Where changes that it has not told are no longer kept: when it
   * begins too far in the past, or its program was much slower than those who write.
   * @example
   * ```ts
   * await store.put("color", "red");
   * const text = new TextDecoder();
   * // What it holds now, and then what becomes of it.
   * for await (const { op, value } of store.watch("color", { initial: true })) {
   *   console.log(op, text.decode(value)); // put red, put blue
   *   if (text.decode(value) === "blue") break;
   *   await store.put("color", "blue");
   * }
   * ```
   *
   * @example Miss nothing that follows a write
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
    return this.#watch(keyRange(new Uint8Array(toBytes(key))), options);
  }

  /**
   * Tells what becomes of the keys that start with `prefix`, as {@linkcode KeyValueClient.watch}
   * does for one; the empty one stands for all.
   *
   * @example
   * ```ts
   * const watch = store.watchPrefix("user/");
   * await watch.ready(); // From here on it misses nothing.
   * await store.put("user/1", "Ada");
   * for await (const { op, key } of watch) {
   *   console.log(op, new TextDecoder().decode(key)); // put user/1
   *   break;
   * }
   * ```
   *
   * @example Go on behind another watch: by its revision, not by that of its last change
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
   * Tells what becomes of the keys from `key` on that are less than `end`, byte by byte, as
   * {@linkcode KeyValueClient.watch} does for one.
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

  /** Reads a page of keys, or counts them: all that is not given is as in `PLAIN_RANGE`. */
  async #range(
    range: Pick<KvRange, "keys" | "revision"> & Partial<KvRange>,
    options: QueryOptions,
  ): Promise<KvRangeResult & AnsweredQuery> {
    checkIndex("revision", range.revision);
    const outcome = await this.#query({ ...PLAIN_RANGE, ...range }, options);
    const result = resultOf(outcome, "range");
    return { ...result, servedBy: outcome.servedBy, ageMs: outcome.ageMs };
  }

  /**
   * Reads keys with all that it takes to put them back: for `raft del` and `raft undelete`.
   *
   * @ignore
   */
  async copy(range: Omit<KvCopyQuery, "type">, options: QueryOptions = {}): Promise<KvCopyResult> {
    const query: KvQuery = { type: "copy", ...range };
    return resultOf(await this.#query(query, options), "copy");
  }

  #watch(keys: KvKeys, options: WatchOptions): KeyValueWatch {
    const read = (part: KvKeys, revision: Index) => this.#range({ keys: part, revision }, options);
    return new KeyValueWatch({ open: watchOpenerOf(this.#client), read }, keys, options);
  }

  /**
   * Says what is kept of the last changes of keys, for watches and for reads of what was.
   *
   * @example
   * ```ts
   * const { keptFrom } = await store.history();
   * console.log(`what the keys held can be read back to revision ${keptFrom}`);
   * ```
   */
  async history(options: QueryOptions = {}): Promise<KvHistoryResult> {
    const outcome = await this.#query({ type: "history" }, options);
    return resultOf(outcome, "history");
  }

  /**
   * Says how many changes are kept: the last ones that are within both bounds, and the last
   * revision whatever its size.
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
    return resultOf(await this.#proposeLater(command, options), "history");
  }

  /**
   * Forgets the changes before a revision. Where they are gone already it changes nothing.
   *
   * @example
   * ```ts
   * const { revision } = await store.put("greeting", "hello");
   * await store.compactHistory(revision); // what was before cannot be read any more
   * ```
   */
  async compactHistory(revision: Index, options: ProposeOptions = {}): Promise<KvHistoryResult> {
    checkIndex("revision", revision);
    const outcome = await this.#proposeLater({ type: "compact", revision }, options);
    try {
      return resultOf(outcome, "history");
    } catch (error) {
      if (!(error instanceof RevisionCompactedError)) throw error;
      return await this.history(options);
    }
  }

  /**
   * Says how large the store is, and may get.
   *
   * @example
   * ```ts
   * const { usedBytes, quotaBytes, isFull } = await store.quota();
   * console.log(usedBytes, quotaBytes === 0 ? "without a bound" : quotaBytes, isFull);
   * ```
   */
  async quota(options: QueryOptions = {}): Promise<KvQuotaResult> {
    const outcome = await this.#query({ type: "quota" }, options);
    return resultOf(outcome, "quota");
  }

  /**
   * Sets how large the store may get: from then on a write that finds it full is refused, until a
   * twentieth is free again. Reads, deletes and the ends of leases go on. What counts is what the
   * keys hold now; what is kept of the past has bounds of its own.
   *
   * @param quotaBytes The most bytes; 0 for no bound.
   * @example
   * ```ts
   * await store.setQuota(512 * 1024 * 1024);
   * ```
   */
  async setQuota(quotaBytes: number, options: ProposeOptions = {}): Promise<KvQuotaResult> {
    checkIndex("quotaBytes", quotaBytes);
    return resultOf(await this.#proposeLater({ type: "setQuota", quotaBytes }, options), "quota");
  }

  /**
   * Says who may do what with the keys. Where there are no rules, everybody may do what the role in
   * their certificate allows.
   *
   * @example
   * ```ts
   * const { rules } = await store.access();
   * for (const { name, may, prefix } of rules) console.log(name, may, prefix);
   * ```
   */
  async access(options: QueryOptions = {}): Promise<KvAccessResult> {
    const outcome = await this.#query({ type: "access" }, options);
    return resultOf(outcome, "access");
  }

  /**
   * Replaces the rules that say who may do what. From the first one on nobody may do what none of
   * them allows, but for operators and for the programs of the nodes; so only those may set them.
   *
   * @param access `revision` is that of the rules which you have read: where somebody else has
   * changed them since, this is refused.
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
    if (!Array.isArray(access.rules)) throw invalid("rules", access.rules, "an array");
    const rules = access.rules.map((rule: AccessRule) => {
      checkObject("a rule", rule);
      const { name, may, prefix } = rule;
      checkText("name", name);
      checkWord("may", may, ["read", "write"]);
      return { name, may, prefix: toBytes(prefix) };
    });
    const outcome = await this.#proposeLater({ type: "setAccess", rules, revision }, options);
    try {
      return resultOf(outcome, "access");
    } catch (error) {
      if (!(error instanceof ConditionFailedError)) throw error;
      throw new RefusedError("Cannot replace the access rules: another client has changed them", [
        `the rules are now at revision ${error.revision}, but you read revision ${revision}`,
      ], { fix: ["read the rules again, and repeat your change"] });
    }
  }

  /**
   * Creates a lease: keys that belong to it go away with it. Its id is the index of the command.
   *
   * @param ttlMs How long it lives after each keep-alive, in milliseconds of log time.
   * @example
   * ```ts
   * const { id: leaseId } = await store.grantLease(10_000);
   * await store.put("worker/1", "busy", { lifetime: { type: "lease", leaseId } });
   * // The key goes away 10 seconds after the last of these.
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
   * Lets a lease live for its full time from now on.
   *
   * @throws {LeaseNotFoundError} If it does not exist.
   * @example
   * ```ts
   * const { id } = await store.grantLease(10_000);
   * const { remainingMs } = await store.keepLeaseAlive(id);
   * ```
   */
  async keepLeaseAlive(leaseId: Index, options: ProposeOptions = {}): Promise<LeaseOutcome> {
    checkIndex("leaseId", leaseId);
    return await this.#changeLease({ type: "leaseKeepAlive", leaseId }, options);
  }

  /**
   * Ends a lease and removes its keys.
   *
   * @throws {LeaseNotFoundError} If it does not exist.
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
   * Reads a lease and a page of its keys, ascending.
   *
   * @throws {LeaseNotFoundError} If it does not exist.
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
    const result = resultOf(outcome, "lease");
    return { ...result, servedBy: outcome.servedBy, ageMs: outcome.ageMs };
  }

  /**
   * All leases, ascending by id, page by page.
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
      const result = resultOf(await this.#query(query, options), "leases");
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

  /** (Results are put together field by field: spreading costs microseconds on Node 20.) */
  #propose(command: FirstCommand, options: ProposeOptions): Promise<ProposeOutcome> {
    const bytes = encodeKvCommand(command);
    this.#client[handOver]?.handOver(bytes);
    // Whoever implements a Proposer may say Uint8Array, and has no shared memory either.
    return this.#client.propose(bytes, options) as Promise<ProposeOutcome>;
  }

  /** The same for a command that an older leader does not know. */
  #proposeLater(command: LaterCommand, options: ProposeOptions): Promise<ProposeOutcome> {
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
    // The index of the command was taken by a client of etcd's API: the next one will be another.
    const isTaken = readResult(outcome.result, "no").type === "leaseIdTaken";
    if (isTaken && options.commandId === undefined && triesLeft > 1) {
      return await this.#changeLease(command, options, triesLeft - 1);
    }
    const result = resultOf(outcome, "lease");
    const { term, index, duplicate, commandId } = outcome;
    return { ...result.lease, revision: result.revision, term, index, duplicate, commandId };
  }

  async #delete(
    command: FirstCommand,
    options: ProposeOptions,
  ): Promise<KvDeleteResult & AppliedCommand> {
    const outcome = await this.#propose(command, options);
    const { type, revision, count } = resultOf(outcome, "delete");
    const { term, index, duplicate, commandId } = outcome;
    return { type, revision, count, term, index, duplicate, commandId };
  }
}

/** What there is of a key that does not exist. */
const NOTHING = { revision: 0, createRevision: 0, version: 0, value: new Uint8Array(0) };

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** An older node does not know the command. */
export function explainNewerCommand(error: unknown): never {
  if (!(error instanceof InvalidRequestError) || !isNewerCommand(error)) throw error;
  throw olderNodeError("the leader runs an older raft");
}

const UNDEFINED_CONDITION = "The option ifUnchanged is undefined, so the key is overwritten or " +
  "deleted unconditionally. Pass the result of getItem, or null if the key must not exist. " +
  "Omit the option if you need no condition";

/** The one condition that the options name. */
function conditionOf(options: ConditionOptions): KvCondition {
  const { ifUnchanged, condition } = options;
  if (ifUnchanged === undefined) {
    if (condition !== undefined) {
      checkCondition(condition);
      return condition;
    }
    // A wrapper may hand on what it was not given; or a Map had nothing for a key never read.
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
  checkWord("condition.type", condition?.type, CONDITIONS);
  if (condition.type === "revision") checkIndex("condition.revision", condition.revision);
  if (condition.type === "value") checkBytes("condition.value", condition.value);
}

const CONDITIONS = ["none", "revision", "value", "absent", "present"];
