/**
 * Distributed locks. Elections (election.ts) are built on them.
 *
 * Each contender creates the key `NAME/LEASE` and attaches it to its lease. `LEASE` is the lease id
 * in hexadecimal. The key with the lowest create revision holds the lock. The other contenders form
 * a FIFO queue, in which each watches only its predecessor.
 *
 * etcd clients use the same scheme with their own lease ids, so both kinds of client can share a
 * lock. The key format must therefore not change. A client that wrote different keys, or overlooked
 * some of these keys, could acquire a lock that is already held.
 *
 * A semaphore is a lock with a limit above 1. Its contender also creates the key `NAME/LEASE/limit`
 * in the same transaction. An entry without that key has the limit 1. The first N entries hold the
 * lock if each of them has a limit of at least N. Entries only leave the queue or join at its end,
 * so a holder stays a holder. A client that knows nothing of limits waits until it is first, which
 * is the same rule for the limit 1.
 *
 * A waiter with the limit N watches the N entries before it, because it cannot hold the lock while
 * all of them exist. A deletion only wakes the waiter: the deleted entry may have been a waiter too,
 * so only a new read of the queue grants the lock. After a useless wake-up, the waiter watches 2N
 * entries until fewer than N remain. Otherwise each holder that leaves out of order would wake up
 * to N waiters.
 *
 * @module
 */
import { checkNumber } from "../../base/checks.ts";
import { AbortedError, InvalidRequestError, RevisionCompactedError } from "../../base/errors.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import type { Bytes, BytesOrText, Index } from "../../base/types.ts";
import type { KvEntry, KvItem } from "../../wire/key_value/kv_messages.ts";
import { ConditionFailedError, LeaseNotFoundError } from "../key_value/key_value_response.ts";
import type { KeyValueClient } from "../key_value/key_value_client.ts";
import { OPTIONS, warnAboutOptions, warnOnce } from "../known_options.ts";
import type { QueryOptions, RequestOptions } from "../proposer.ts";
import { keepLease, type KeptLease, type LeaseStore, revokeReleasedLeases } from "./kept_lease.ts";

/** The methods that locks need from a {@linkcode KeyValueClient}, or from a compatible object. */
export type LockStore =
  & LeaseStore
  & Pick<KeyValueClient, "getItem" | "lease" | "put" | "transaction" | "watchPrefix">;

/** The options of {@linkcode acquireLock}, {@linkcode tryLock} and {@linkcode campaign}. */
export interface LockOptions {
  /**
   * The TTL of the lock's lease, in milliseconds. If this process is killed, the lock stays held
   * for up to this long. Default: 10,000.
   */
  readonly ttlMs?: number;
  /** A value that other clients can read to identify this holder or waiter. Default: empty. */
  readonly value?: BytesOrText;
  /**
   * The maximum number of holders, which makes the lock a semaphore. If the contenders have
   * different limits, the smallest limit among the holders applies. Default: 1.
   */
  readonly limit?: number;
  /** Cancels waiting for the lock. */
  readonly signal?: AbortSignal;
  /**
   * The timeout for joining the lock's queue, in milliseconds. After joining, the caller waits
   * without a timeout, even if the cluster is unreachable. Default: the client's timeout.
   */
  readonly timeoutMs?: number;
  /** The provider of the clock. Default: the detected JavaScript runtime. */
  readonly runtime?: Pick<Runtime, "clock">;
}

export interface BreakOptions extends RequestOptions {
  readonly clock: Clock;
  /** How long to wait for the holder to release the lock voluntarily. */
  readonly graceMs: number;
}

/** An entry in the queue of a lock: a holder or a waiter. */
export interface LockPlace {
  /** The key of this entry, which starts with the lock's name and a slash. */
  readonly key: string;
  /** The id of the lease to which the key is attached. */
  readonly leaseId: Index;
  /** The fencing token. It is greater than the tokens of all earlier entries. */
  readonly token: Index;
  /** The `value` that the holder or waiter passed in its options. */
  readonly value: Bytes;
  /** The maximum number of holders while this entry is one of them. */
  readonly limit: number;
}

/** A semaphore's contender appends this to its key, to store its limit. */
export const LIMIT_SUFFIX = "/limit";

const QUEUE_PAGE_KEYS_MAX = 1_000;

/** The watches of one waiter. Without this bound, a large limit would use up those of the node. */
const WAITER_WATCHES_MAX = 16;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Warns if a lock name looks like a mistake, such as `undefined`, because all callers with that
 * mistake would share one lock.
 *
 * @ignore
 */
export function checkLockName(name: unknown): void {
  const text = String(name);
  const isNameless = name === undefined || name === null || name === "" || Number.isNaN(name) ||
    typeof name === "function" || (typeof name === "object" && text.startsWith("[object "));
  if (!isNameless) return;
  const message = `A lock has no valid name, so it shares the name "${text}" with all such ` +
    'locks: pass a string that identifies the locked resource, such as "backup"';
  warnOnce(`lock ${text}`, () => message);
}

/**
 * Returns the key under which a lease waits in the queue of a lock. The key is made well-formed, so
 * that it equals the key that is read back from the store.
 *
 * @ignore
 */
export function queueKey(name: string, leaseId: Index): string {
  return `${name}/${leaseId.toString(16)}`.toWellFormed();
}

/**
 * Returns the limit of a queue entry, given the item of its limit key. Anything but a limit that
 * was created with the entry counts as 1, which admits no other holder.
 *
 * @ignore
 */
export function limitOfEntry(token: Index, item: KvItem | null | undefined): number {
  if (item?.createRevision !== token) return 1;
  const limit = Number(decoder.decode(item.value));
  return Number.isSafeInteger(limit) && limit > 1 ? limit : 1;
}

/**
 * Returns how many of the first entries of a queue hold the lock.
 *
 * @ignore
 */
export function countHolders(queue: readonly Pick<LockPlace, "limit">[]): number {
  let smallestLimit = Infinity;
  for (const [aheadCount, { limit }] of queue.entries()) {
    smallestLimit = Math.min(smallestLimit, limit);
    if (aheadCount >= smallestLimit) return aheadCount;
  }
  return queue.length;
}

/**
 * True if a contender with this limit holds the lock, given all entries before it.
 *
 * @ignore
 */
export function isAdmitted(ahead: readonly LockPlace[], limit: number): boolean {
  return countHolders([...ahead, { limit }]) > ahead.length;
}

/** Returns null if the key is not a queue entry. */
async function parseQueueEntry(
  store: LockStore,
  name: string,
  entry: KvEntry,
  options: QueryOptions,
): Promise<Omit<LockPlace, "limit"> | null> {
  const { value, createRevision, leaseId } = entry;
  const key = decoder.decode(entry.key);
  // The prefix may also contain unrelated keys, or nested locks such as `a/b` under `a`.
  const text = key.slice(name.length + 1);
  const isQueued = leaseId !== 0 && (key === queueKey(name, leaseId) ||
    (await lookUpEtcdLeaseId(store, { text, leaseId }, options))?.toString(16) === text);
  return isQueued ? { key, leaseId, token: createRevision, value } : null;
}

/** Returns the id that an etcd client chose for the lease, if `text` could be such an id. */
async function lookUpEtcdLeaseId(
  store: LockStore,
  { text, leaseId }: { readonly text: string; readonly leaseId: Index },
  options: QueryOptions,
): Promise<bigint | null> {
  if (!/^-?[1-9a-f][0-9a-f]{0,18}$/.test(text)) return null;
  try {
    const { lease: { etcdId } } = await store.lease(leaseId, { ...options, limit: 1 });
    if (etcdId === undefined) return null;
    return etcdId.startsWith("-") ? -BigInt(`0x${etcdId.slice(1)}`) : BigInt(`0x${etcdId}`);
  } catch (error) {
    // The lease has ended, so its key is deleted too.
    if (error instanceof LeaseNotFoundError) return null;
    throw error;
  }
}

/**
 * True if the key is a queue entry of any lock or election, its limit, or a request to break it.
 *
 * @ignore
 */
export async function isLockQueueKey(
  store: LockStore,
  { key, leaseId }: Pick<KvEntry, "key" | "leaseId">,
  options: QueryOptions,
): Promise<boolean> {
  const parts = decoder.decode(key).split("/");
  if ([BREAK_SUFFIX, LIMIT_SUFFIX].includes(`/${parts.at(-1)}`)) parts.pop();
  const text = parts.at(-1)!;
  if (leaseId === 0 || parts.length < 2) return false;
  // The etcd client for Node.js uses `election/NAME/ID` with a decimal id for elections.
  const mayBeDecimal = parts.slice(0, -2).some((part) => part.endsWith("election"));
  const matchesId = (id: number | bigint | null): boolean =>
    text === id?.toString(16) || (mayBeDecimal && text === id?.toString());
  return matchesId(leaseId) ||
    matchesId(await lookUpEtcdLeaseId(store, { text, leaseId }, options));
}

/**
 * Reads a limit key. The key of an entry can be so long that no limit key can exist for it.
 *
 * @ignore
 */
export async function readLimitKey(
  store: LockStore,
  key: BytesOrText,
  options: QueryOptions,
): Promise<KvItem | null> {
  try {
    return await store.getItem(key, options);
  } catch (error) {
    if (error instanceof InvalidRequestError) return null;
    throw error;
  }
}

/**
 * Yields the queue entries of a lock from newest to oldest, starting at `token`. Each entry comes
 * with the revision at which it was read.
 */
async function* listQueueNewestFirst(
  store: LockStore,
  name: string,
  { token, limit, ...options }: QueryOptions & { readonly token?: Index; readonly limit?: number },
): AsyncGenerator<{ readonly place: LockPlace; readonly revision: Index }, void> {
  const order = { by: "createRevision", descending: true } as const;
  const step = { list: `${name}/`, order, ...(limit === undefined ? {} : { limit }) };
  let bound = token === undefined ? {} : { createRevisionMax: token };
  for (;;) {
    const then = [{ ...step, ...bound }];
    const { results, revision } = await store.transaction({ then }, options);
    const { items, more } = results[0]!;
    const last = items.at(-1);
    const itemsByKey = new Map(items.map((item) => [decoder.decode(item.key), item]));
    for (const item of items) {
      const entry = await parseQueueEntry(store, name, item, options);
      if (entry === null) continue;
      const limitKey = entry.key + LIMIT_SUFFIX;
      // The limit key sorts directly after its entry, so the page can end between the two.
      const limitItem = more && item === last
        ? await readLimitKey(store, limitKey, options)
        : itemsByKey.get(limitKey);
      yield { place: { ...entry, limit: limitOfEntry(entry.token, limitItem) }, revision };
    }
    if (!more || last === undefined) return;
    bound = { createRevisionMax: last.createRevision - 1 };
  }
}

interface QueuePosition {
  readonly own: LockPlace;
  /** The nearest entries before `own`. Empty if `own` holds the lock. */
  readonly blockers: readonly LockPlace[];
  /** A blocker can only be deleted after this revision. */
  readonly revision: Index;
}

/**
 * Reads the entry with this key and token, and the entries that it waits for: at most `depth` times
 * its limit. Returns null if the entry no longer exists.
 *
 * @ignore
 */
export async function queuePosition(
  store: LockStore,
  name: string,
  { key, limit = 1, depth = 1, ...options }:
    & QueryOptions
    & Pick<LockPlace, "key" | "token">
    & { readonly limit?: number; readonly depth?: number },
): Promise<QueuePosition | null> {
  // One page is usually enough: this entry and its blockers, each with its limit key.
  const pageSize = Math.min(2 * (depth * limit + 1), QUEUE_PAGE_KEYS_MAX);
  const queue = listQueueNewestFirst(store, name, { ...options, limit: pageSize });
  const { value: first } = await queue.next();
  if (first?.place.key !== key) return null;
  const { place: own, revision } = first;
  const ahead: LockPlace[] = [];
  for await (const { place } of queue) {
    ahead.unshift(place);
    if (ahead.length === depth * own.limit) break;
  }
  return { own, blockers: isAdmitted(ahead, own.limit) ? [] : ahead, revision };
}

/**
 * Returns the queue of a lock: the holder first, followed by the waiters in order. A semaphore can
 * have several holders, which `isHolder` marks.
 */
export async function lockPlaces(
  store: LockStore,
  name: string,
  options: QueryOptions = {},
): Promise<(LockPlace & { readonly isHolder: boolean })[]> {
  checkLockName(name);
  const places: LockPlace[] = [];
  for await (const { place } of listQueueNewestFirst(store, name, options)) places.push(place);
  const holderCount = countHolders(places.reverse());
  return places.map((place, position) => ({ ...place, isHolder: position < holderCount }));
}

/** A lock that this process holds. Returned by {@linkcode acquireLock} and {@linkcode tryLock}. */
export class HeldLock implements LockPlace {
  /** The name of the lock. */
  readonly name: string;
  /** The holder's key, which exists as long as the lock is held. */
  readonly key: string;
  /** The fencing token. It is greater than the tokens of all previous holders. */
  readonly token: Index;
  /** The value that other clients can read to identify the holder. */
  readonly value: Bytes;
  /** The maximum number of holders while this process is one of them. */
  readonly limit: number;
  /** The lock's lease, which is renewed in the background. */
  readonly lease: KeptLease;
  /** The store that contains the lock's key. */
  protected readonly store: LockStore;

  /**
   * Wraps an entry of the queue that holds the lock.
   *
   * @ignore
   */
  constructor(store: LockStore, name: string, place: LockPlace, lease: KeptLease) {
    this.store = store;
    this.name = name;
    this.lease = lease;
    this.key = place.key;
    this.token = place.token;
    this.value = place.value;
    this.limit = place.limit;
  }

  /** The id of {@linkcode HeldLock.lease}. */
  get leaseId(): Index {
    return this.lease.id;
  }

  /**
   * A signal that is aborted if another client may soon acquire the lock. Stop all work that
   * depends on the lock immediately. See {@linkcode KeptLease.lost}.
   */
  get lost(): AbortSignal {
    return this.lease.lost;
  }

  /**
   * A transaction condition that is true only while this lock is held. Add it to `compare`, so that
   * a delayed write is not applied after another client has acquired the lock.
   */
  get isHeld(): { readonly key: string; readonly createRevision: Index } {
    return { key: this.key, createRevision: this.token };
  }

  /** Releases the lock, so that the next waiter acquires it. See {@linkcode KeptLease.release}. */
  async release(): Promise<void> {
    await this.lease.release();
  }

  /** Releases the lock at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}

/** `breakLock` appends this to the holder's key to request a release. */
const BREAK_SUFFIX = "/break";

/**
 * Locks watch their queue on the leader. A follower learns of a release later, which would delay
 * each handover, and the client would need another connection for it.
 */
const ON_LEADER = { spread: false } as const;

/**
 * Waits until a queue key is deleted. Never times out, even if the cluster is unreachable.
 *
 * @param isHolder True if the key is the caller's own. A break request then also ends the wait, and
 *   the wait does not keep the process alive.
 */
async function waitForKeyDeletion(
  store: LockStore,
  key: string,
  signal: AbortSignal,
  isHolder = false,
): Promise<void> {
  const options = { signal, timeoutMs: Infinity, ...ON_LEADER };
  for (;;) {
    try {
      await using watch = store.watchPrefix(key, { ...options, keepsProcess: !isHolder });
      await watch.ready();
      // The key may have been deleted before the watch started.
      if (await store.getItem(key, options) === null) return;
      for await (const { op, key: changed } of watch) {
        const isOwn = decoder.decode(changed) === key;
        if (isOwn ? op !== "put" : isHolder && decoder.decode(changed) === key + BREAK_SUFFIX) {
          return;
        }
      }
    } catch (error) {
      // If the watch fell behind the retained history, start again from the current state.
      if (!(error instanceof RevisionCompactedError)) throw error;
    }
  }
}

/**
 * Returns at most `WAITER_WATCHES_MAX` prefixes that cover the keys, and few other keys. Neighbors
 * in a queue usually have similar lease ids, so their keys differ only in the last digits.
 */
function coveringPrefixes(keys: string[]): string[] {
  let prefixes = keys;
  while (prefixes.length > WAITER_WATCHES_MAX) {
    const longest = prefixes.reduce((length, prefix) => Math.max(length, prefix.length), 0);
    prefixes = [...new Set(prefixes.map((prefix) => prefix.slice(0, longest - 1)))];
  }
  return prefixes;
}

/**
 * Waits until the remaining blockers would admit the waiter. May return earlier. Never times out.
 */
async function waitForBlockers(
  store: LockStore,
  { own, blockers, revision }: QueuePosition,
  signal: AbortSignal,
): Promise<void> {
  const options = { from: revision + 1, signal, timeoutMs: Infinity, ...ON_LEADER };
  const remaining = new Map(blockers.map((place) => [place.key, place]));
  const prefixes = coveringPrefixes([...remaining.keys()]);
  const watches = prefixes.map((prefix) => store.watchPrefix(prefix, options));
  try {
    await Promise.race(watches.map(async (watch) => {
      for await (const { op, key } of watch) {
        if (op === "put" || !remaining.delete(decoder.decode(key))) continue;
        if (isAdmitted([...remaining.values()], own.limit)) return;
      }
    }));
  } catch (error) {
    if (!(error instanceof RevisionCompactedError)) throw error;
  } finally {
    for (const watch of watches) watch.close();
  }
}

interface LockRequest extends LockOptions {
  readonly name: string;
  readonly isBlocking: boolean;
  /** The request timeout. It becomes infinite after a blocking caller has joined the queue. */
  timeout: { readonly timeoutMs?: number };
}

/** Creates the queue entry of a lease unless it exists, and returns its token. */
async function joinQueue(
  store: LockStore,
  lease: KeptLease,
  { name, value = "", limit = 1, signal, timeout }: LockRequest,
): Promise<Index> {
  const key = queueKey(name, lease.id);
  const lifetime = { type: "lease", leaseId: lease.id } as const;
  const send = { signal, ...timeout, ...lease.pin };
  if (limit === 1) {
    const put = store.put(key, value, { condition: { type: "absent" }, lifetime, ...send });
    return await put.then(({ revision }) => revision, (error) => {
      if (!(error instanceof ConditionFailedError)) throw error;
      return error.current!.createRevision;
    });
  }
  const joined = await store.transaction({
    compare: [{ key, exists: false }],
    then: [
      { put: key, value, lifetime },
      { put: key + LIMIT_SUFFIX, value: String(limit), lifetime },
    ],
    else: [{ get: key }],
  }, send);
  return joined.succeeded ? joined.revision : joined.results[0]!.createRevision;
}

/**
 * Joins the lock's queue and waits until the caller's entry holds the lock.
 *
 * @returns Null if the lock is held and the caller does not wait. "late" if the lease must be
 * renewed first, or its entry no longer exists.
 */
async function waitInLockQueue(
  store: LockStore,
  lease: KeptLease,
  request: LockRequest,
): Promise<LockPlace | null | "late"> {
  const { name, limit = 1, isBlocking, signal: stop } = request;
  const signal = AbortSignal.any([lease.lost, ...(stop === undefined ? [] : [stop])]);
  const key = queueKey(name, lease.id);
  const token = await joinQueue(store, lease, { ...request, signal });
  if (isBlocking) request.timeout = { timeoutMs: Infinity };
  for (let depth = 1;; depth = 2) {
    const position = await queuePosition(store, name, {
      key,
      token,
      limit,
      depth,
      signal,
      ...request.timeout,
    });
    if (position === null) return "late";
    const { own, blockers } = position;
    if (blockers.length === 0) return lease.isFresh ? own : "late";
    if (!isBlocking) return null;
    await waitForBlockers(store, position, signal);
  }
}

/**
 * A waiter keeps its queue position through an outage that is longer than its TTL, because the
 * cluster's clock stops and the lease does not expire.
 */
async function acquire(
  store: LockStore,
  name: string,
  options: LockOptions & { readonly isBlocking: boolean },
): Promise<HeldLock | null> {
  const { value: _value, limit: _limit, isBlocking: _isBlocking, ...leasing } = options;
  const { timeoutMs, signal } = options;
  const request: LockRequest = {
    ...options,
    name,
    timeout: timeoutMs === undefined ? {} : { timeoutMs },
  };
  let lease = await keepLease(store, leasing);
  let lock: HeldLock | null = null;
  try {
    for (;;) {
      const place = await waitInLockQueue(store, lease, request).catch((error) => {
        const isLost = lease.lost.aborted || error instanceof LeaseNotFoundError;
        if (!isLost || signal?.aborted === true) throw error;
        return "late" as const;
      });
      if (place === null) return null;
      if (place !== "late") {
        void lease.loseAfter((ended) => waitForKeyDeletion(store, place.key, ended, true));
        return lock = new HeldLock(store, name, place, lease);
      }
      lease = await lease.resume({ signal, ...request.timeout }) ??
        await keepLease(store, { ...leasing, ...request.timeout });
    }
  } finally {
    if (lock === null) await lease.release();
  }
}

/**
 * Requests a voluntary release, so that the holder can stop its work before the next holder starts.
 * Revokes the holder's lease after `graceMs`.
 *
 * @returns True if the holder released the lock. If false, the holder may still be working.
 *
 * @ignore
 */
export async function breakLock(
  store: LockStore,
  { key, leaseId }: LockPlace,
  { clock, graceMs, ...options }: BreakOptions,
): Promise<boolean> {
  const stop = new AbortController();
  const timer = clock.setTimer(() => stop.abort(), graceMs);
  try {
    await store.put(key + BREAK_SUFFIX, "", { ...options, lifetime: { type: "lease", leaseId } });
    await waitForKeyDeletion(store, key, stop.signal);
    return true;
  } catch (error) {
    if (error instanceof LeaseNotFoundError) return true;
    if (!(error instanceof AbortedError)) throw error;
    await store.revokeLease(leaseId, options);
    return false;
  } finally {
    clock.clearTimer(timer);
  }
}

function checkLockArguments(name: string, options: LockOptions): void {
  checkLockName(name);
  warnAboutOptions(options, OPTIONS.lock);
  if (options?.limit !== undefined) {
    checkNumber("limit", options.limit, { min: 1, isInteger: true });
  }
}

/**
 * Acquires a lock, and holds it until it is released or lost. Waiters acquire the lock in FIFO
 * order.
 *
 * A previous holder can still be running, for example if its process was paused until after its
 * lease expired. To reject its late writes, add {@linkcode HeldLock.isHeld} to the conditions of
 * your transactions. An external system should instead reject any `token` that is smaller than the
 * largest token it has seen.
 *
 * With `limit`, up to that many clients hold the lock at a time. Each holder has its own token.
 *
 * @throws {AbortedError} If the signal is aborted while the call is waiting.
 * @example
 * ```ts
 * import { acquireLock } from "raft";
 *
 * await using lock = await acquireLock(store, "backup", { ttlMs: 10_000 });
 * // If the lock is lost, the fetch is cancelled and the transaction writes nothing.
 * const response = await fetch("data:,state", { signal: lock.lost });
 * const { succeeded } = await store.transaction({
 *   compare: [lock.isHeld],
 *   then: [{ put: "backup/state", value: await response.text() }],
 * });
 * console.log(succeeded, lock.token);
 * ```
 */
export async function acquireLock(
  store: LockStore,
  name: string,
  options: LockOptions = {},
): Promise<HeldLock> {
  checkLockArguments(name, options);
  return (await acquire(store, name, { ...options, isBlocking: true }))!;
}

/**
 * Acquires a lock if it is free, without waiting.
 *
 * @returns The lock, or null if the caller would have to wait.
 * @example
 * ```ts
 * import { tryLock } from "raft";
 *
 * await using lock = await tryLock(store, "nightly");
 * console.log(lock === null ? "another host holds the lock" : "acquired the lock");
 * ```
 */
export async function tryLock(
  store: LockStore,
  name: string,
  options: LockOptions = {},
): Promise<HeldLock | null> {
  checkLockArguments(name, options);
  const { signal, timeoutMs, limit = 1 } = options;
  const send = timeoutMs === undefined ? { signal } : { signal, timeoutMs };
  await revokeReleasedLeases(store, send);
  // Read first, so that most callers avoid a write if many try at the same time.
  const places = await lockPlaces(store, name, send);
  if (!isAdmitted(places, limit)) return null;
  return await acquire(store, name, { ...options, isBlocking: false });
}
