/**
 * Locks, and elections, which are locks whose holder says something.
 *
 * Who wants a lock puts a key below its name, which belongs to a lease: `NAME/LEASE`, with the id
 * of the lease in hexadecimal. The key that was created first holds the lock; the others wait in
 * the order in which they came, each for the one before it alone.
 *
 * Clients of etcd do the same, with the id by which they know their lease, and wait for these as
 * these do for them. So the names of the keys must stay as they are: whoever put others, or did not
 * see all of these, would hold a lock that somebody has.
 *
 * @module
 */
import { AbortedError, RevisionCompactedError } from "../../base/errors.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import type { Bytes, BytesOrText, Index } from "../../base/types.ts";
import type { KvEntry } from "../../core/wire/messages/kv_messages.ts";
import { ConditionFailedError, LeaseNotFoundError } from "../key_value/key_value_answer.ts";
import type { KeyValueClient } from "../key_value/key_value_client.ts";
import { OPTIONS, tellOfOptions, warnOnce } from "../known_options.ts";
import type { QueryOptions, RequestOptions } from "../proposer.ts";
import { keepLease, type KeptLease, type LeaseStore, revokeReleased } from "./kept_lease.ts";

/** What keeps locks: a {@linkcode KeyValueClient}, or something like it. */
export type LockStore =
  & LeaseStore
  & Pick<KeyValueClient, "getItem" | "lease" | "put" | "transaction" | "watchPrefix">;

/** The options of {@linkcode acquireLock}, {@linkcode tryLock} and {@linkcode campaign}. */
export interface LockOptions {
  /**
   * How long the lock lives without a renewal, in milliseconds; 10,000 unless given. So long it
   * stays taken where this process is killed.
   */
  readonly ttlMs?: number;
  /** What others read of who holds it or waits for it; nothing unless given. */
  readonly value?: BytesOrText;
  /** Gives up waiting. */
  readonly signal?: AbortSignal;
  /**
   * The time until it is in the queue, in milliseconds; that of the client unless given. Who is
   * there waits on, however long no node can be reached.
   */
  readonly timeoutMs?: number;
  /** Whose clock counts; that of the runtime at hand unless given. */
  readonly runtime?: Pick<Runtime, "clock">;
}

/** The options of {@linkcode breakLock}. */
export interface BreakOptions extends RequestOptions {
  readonly clock: Clock;
  /** How long its holder may take to end its work, in milliseconds. */
  readonly patienceMs: number;
}

/** Who holds a lock, or waits for it. */
export interface LockPlace {
  /** The key below the name of the lock. */
  readonly key: string;
  /** The lease that it belongs to. */
  readonly leaseId: Index;
  /** The fencing token: greater than that of everybody before. */
  readonly token: Index;
  /** What it says of itself. */
  readonly value: Bytes;
}

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Warns of what gives all who make the same mistake one lock, such as "undefined". A number,
 * and whatever else has a text of its own, names a lock by that text.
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

/** The key by which a lease has a place in the queue for a lock, as it is read again. */
function placeKey(name: string, leaseId: Index): string {
  return `${name}/${leaseId.toString(16)}`.toWellFormed();
}

/** What a key below the name of a lock stands for; null where it is something else. */
async function placeOf(
  store: LockStore,
  name: string,
  entry: KvEntry,
  options: QueryOptions,
): Promise<LockPlace | null> {
  const { value, createRevision, leaseId } = entry;
  const key = decoder.decode(entry.key);
  // There may be keys that somebody has put there, and below `a` another lock, such as `a/b`.
  const text = key.slice(name.length + 1);
  const isPlace = leaseId !== 0 && (key === placeKey(name, leaseId) ||
    (await etcdIdFor(store, { text, leaseId }, options))?.toString(16) === text);
  return isPlace ? { key, leaseId, token: createRevision, value } : null;
}

/** The id by which clients of etcd know a lease, if they have chosen one that `text` may spell. */
async function etcdIdFor(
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
    // It has ended, and the key with it.
    if (error instanceof LeaseNotFoundError) return null;
    throw error;
  }
}

/**
 * Whether a key is a place in the queue of any lock or election, or asks for one to be given up.
 *
 * @ignore
 */
export async function belongsToQueue(
  store: LockStore,
  { key, leaseId }: Pick<KvEntry, "key" | "leaseId">,
  options: QueryOptions,
): Promise<boolean> {
  const parts = decoder.decode(key).split("/");
  if (`/${parts.at(-1)}` === ASKED) parts.pop();
  const text = parts.at(-1)!;
  if (leaseId === 0 || parts.length < 2) return false;
  // The elections of etcd's client for Node have election/NAME/ID, with a decimal id.
  const mayBeDecimal = parts.slice(0, -2).some((part) => part.endsWith("election"));
  const isSpelled = (id: number | bigint | null): boolean =>
    text === id?.toString(16) || (mayBeDecimal && text === id?.toString());
  return isSpelled(leaseId) || isSpelled(await etcdIdFor(store, { text, leaseId }, options));
}

/** The places in the queue for a lock: first who came last, or with this token. */
async function* placesBackwards(
  store: LockStore,
  name: string,
  { token, limit, ...options }: QueryOptions & { readonly token?: Index; readonly limit?: number },
): AsyncGenerator<LockPlace, void> {
  const order = { by: "createRevision", descending: true } as const;
  const step = { list: `${name}/`, order, ...(limit === undefined ? {} : { limit }) };
  let bound = token === undefined ? {} : { createRevisionMax: token };
  for (;;) {
    const { results } = await store.transaction({ then: [{ ...step, ...bound }] }, options);
    const { items, more } = results[0]!;
    for (const item of items) {
      const place = await placeOf(store, name, item, options);
      if (place !== null) yield place;
    }
    const last = items.at(-1);
    if (!more || last === undefined) return;
    bound = { createRevisionMax: last.createRevision - 1 };
  }
}

/**
 * Who holds a lock, first, and who waits for it, in order.
 *
 * @example
 * ```ts
 * import { lockPlaces } from "raft";
 *
 * const [holder, ...waiting] = await lockPlaces(store, "backup");
 * console.log(holder === undefined ? "free" : `${waiting.length} wait`);
 * ```
 */
export async function lockPlaces(
  store: LockStore,
  name: string,
  options: QueryOptions = {},
): Promise<LockPlace[]> {
  checkLockName(name);
  const places: LockPlace[] = [];
  for await (const place of placesBackwards(store, name, options)) places.push(place);
  return places.reverse();
}

/** A lock that this process holds: {@linkcode acquireLock} and {@linkcode tryLock} give it. */
export class HeldLock implements LockPlace {
  /** What was locked. */
  readonly name: string;
  /** Its key, which lives as long as the lock is held. */
  readonly key: string;
  /** The fencing token: greater than that of everybody who held it before. */
  readonly token: Index;
  /** What others read of who holds it. */
  readonly value: Bytes;
  /** The lease that is kept alive for it. */
  readonly lease: KeptLease;
  /** Where its key is. */
  protected readonly store: LockStore;

  /**
   * Holds a lock by its key, which is the first one below the name.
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
  }

  /** The id of {@linkcode HeldLock.lease}. */
  get leaseId(): Index {
    return this.lease.id;
  }

  /**
   * Aborted when the lock may soon be held by somebody else: whatever needs it must end now. See
   * {@linkcode KeptLease.lost}.
   */
  get lost(): AbortSignal {
    return this.lease.lost;
  }

  /**
   * What holds as long as the lock does, for transactions: with it among their compares nothing is
   * written once somebody else has the lock, however late the write arrives.
   */
  get isHeld(): { readonly key: string; readonly createRevision: Index } {
    return { key: this.key, createRevision: this.token };
  }

  /** Gives the lock to who waits next. See {@linkcode KeptLease.release}. */
  async release(): Promise<void> {
    await this.lease.release();
  }

  /** Releases it at the end of the block that it was declared in by `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}

/** Behind the key of a holder: the key by which it is asked to give up the lock. */
const ASKED = "/break";

/**
 * Waits until a place is gone, however long no node can be reached.
 *
 * @param isHolder Whether it is one's own: then to be asked for it is enough, and to wait is no
 * reason for the process to live.
 */
async function untilGone(
  store: LockStore,
  key: string,
  signal: AbortSignal,
  isHolder = false,
): Promise<void> {
  const options = { signal, timeoutMs: Infinity };
  for (;;) {
    try {
      await using watch = store.watchPrefix(key, { ...options, keepsProcess: !isHolder });
      await watch.ready();
      // It may have gone before the watch began.
      if (await store.getItem(key, options) === null) return;
      for await (const { op, key: changed } of watch) {
        const isOwn = decoder.decode(changed) === key;
        if (isOwn ? op !== "put" : isHolder && decoder.decode(changed) === key + ASKED) return;
      }
    } catch (error) {
      // So much has changed at once that the history does not hold it: look again.
      if (!(error instanceof RevisionCompactedError)) throw error;
    }
  }
}

/** One who wants a lock. */
interface Wish extends LockOptions {
  readonly name: string;
  readonly isPatient: boolean;
  /** The time of each request: once in the queue, one who is patient has all that there is. */
  patience: { readonly timeoutMs?: number };
}

/**
 * Gets into the queue, unless the lease has its place there, and waits to be the first.
 *
 * @returns Null where somebody is ahead of one who does not wait; "late" where the lease has to be
 * renewed first, or has no place any more.
 */
async function queueUp(
  store: LockStore,
  lease: KeptLease,
  wish: Wish,
): Promise<LockPlace | null | "late"> {
  const { name, value = "", isPatient, signal: stop } = wish;
  const signal = AbortSignal.any([lease.lost, ...(stop === undefined ? [] : [stop])]);
  const key = placeKey(name, lease.id);
  const lifetime = { type: "lease", leaseId: lease.id } as const;
  const send = { condition: { type: "absent" }, lifetime, signal, ...wish.patience } as const;
  const token = await store.put(key, value, send).then(({ revision }) => revision, (error) => {
    if (!(error instanceof ConditionFailedError)) throw error;
    return error.current!.createRevision;
  });
  if (isPatient) wish.patience = { timeoutMs: Infinity };
  for (;;) {
    // This place, the one before it, and perhaps keys that are none.
    const queue = placesBackwards(store, name, { token, limit: 3, signal, ...wish.patience });
    const { value: own } = await queue.next();
    if (own?.key !== key) return "late";
    const { value: ahead } = await queue.next();
    if (!ahead) return lease.isFresh ? own : "late";
    if (!isPatient) return null;
    await untilGone(store, ahead.key, signal);
  }
}

/**
 * Takes a lock, or leaves its queue again. Where the cluster is away for longer than the lease
 * lives, its clock has stood still: the place is there yet, and is kept.
 */
async function take(
  store: LockStore,
  name: string,
  options: LockOptions & { readonly isPatient: boolean },
): Promise<HeldLock | null> {
  const { value: _value, isPatient: _isPatient, ...leasing } = options;
  const { timeoutMs, signal } = options;
  const wish: Wish = { ...options, name, patience: timeoutMs === undefined ? {} : { timeoutMs } };
  let lease = await keepLease(store, leasing);
  let lock: HeldLock | null = null;
  try {
    for (;;) {
      const place = await queueUp(store, lease, wish).catch((error) => {
        const isLost = lease.lost.aborted || error instanceof LeaseNotFoundError;
        if (!isLost || signal?.aborted === true) throw error;
        return "late" as const;
      });
      if (place === null) return null;
      if (place !== "late") {
        void lease.loseAfter((ended) => untilGone(store, place.key, ended, true));
        return lock = new HeldLock(store, name, place, lease);
      }
      lease = await lease.resume({ signal, ...wish.patience }) ??
        await keepLease(store, { ...leasing, ...wish.patience });
    }
  } finally {
    if (lock === null) await lease.release();
  }
}

/**
 * Takes a lock away from its holder, who is asked first: then nobody else has it before the work is
 * ended.
 *
 * @returns Whether the holder has given it up. One that has not within `patienceMs` may be at work
 * still.
 * @ignore
 */
export async function breakLock(
  store: LockStore,
  { key, leaseId }: LockPlace,
  { clock, patienceMs, ...options }: BreakOptions,
): Promise<boolean> {
  const stop = new AbortController();
  const timer = clock.setTimer(() => stop.abort(), patienceMs);
  try {
    await store.put(key + ASKED, "", { ...options, lifetime: { type: "lease", leaseId } });
    await untilGone(store, key, stop.signal);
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

/**
 * Waits for a lock, behind all who came before, and holds it until it is released or lost.
 *
 * One holder at a time does not mean that nothing of an earlier one is still under way: a process
 * can be stopped, and go on when its time is long over. What must not be written then takes
 * {@linkcode HeldLock.isHeld} into its transaction, or, outside of the cluster, refuses a `token`
 * that is smaller than one that it has seen.
 *
 * @throws {AbortedError} If its signal gave up waiting.
 * @example
 * ```ts
 * import { acquireLock } from "raft";
 *
 * await using lock = await acquireLock(store, "backup", { ttlMs: 10_000 });
 * // Fetched only as long as the lock is there, and written only where it still is.
 * const answer = await fetch("data:,state", { signal: lock.lost });
 * const { succeeded } = await store.transaction({
 *   compare: [lock.isHeld],
 *   then: [{ put: "backup/state", value: await answer.text() }],
 * });
 * console.log(succeeded, lock.token);
 * ```
 */
export async function acquireLock(
  store: LockStore,
  name: string,
  options: LockOptions = {},
): Promise<HeldLock> {
  checkLockName(name);
  tellOfOptions(options, OPTIONS.lock);
  return (await take(store, name, { ...options, isPatient: true }))!;
}

/**
 * Takes a lock that nobody holds.
 *
 * @returns Null where somebody does.
 * @example
 * ```ts
 * import { tryLock } from "raft";
 *
 * await using lock = await tryLock(store, "nightly");
 * console.log(lock === null ? "another machine does it" : "it is our turn");
 * ```
 */
export async function tryLock(
  store: LockStore,
  name: string,
  options: LockOptions = {},
): Promise<HeldLock | null> {
  checkLockName(name);
  tellOfOptions(options, OPTIONS.lock);
  const { signal } = options;
  await revokeReleased(store, { signal });
  // Where many try at once, most need not write for that.
  const places = await lockPlaces(store, name, { signal });
  return places.length > 0 ? null : await take(store, name, { ...options, isPatient: false });
}
