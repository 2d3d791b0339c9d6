/**
 * The expiry of keys in the key-value store: leases, which many keys can belong to, and times to
 * live of single keys. The rules:
 *
 * 1. All times are log time; the clock of this file is that of the last entry that was applied.
 * 2. A lease or a key whose deadline is not later than that has *expired*. Each entry, a tick or a
 *    command, first removes what has expired, but at most {@linkcode EXPIRIES_PER_ENTRY_MAX} keys
 *    and leases. What is left is due for the next entry, which follows at once.
 * 3. A key is there until it is removed, also in the eyes of queries and conditions.
 * 4. A lease that has expired is gone at once. Its keys go with it; where they are too many for one
 *    entry the lease is *ending*, known by nobody, until the last of them went.
 *
 * What is removed first does not depend on history: leases in the order of their deadlines and ids,
 * keys of ending leases by the id of the lease and the key, other keys by deadline and key. So
 * replicas that were restored from a snapshot stay equal to the others.
 *
 * Clients of etcd's API know a lease by its id, or by another one that they have chosen. A number
 * names one lease at most: both kinds of clients make the names of locks of it.
 *
 * What a key belongs to is an *attachment*, which the table keeps with the key: see
 * key_value_table.ts. Most keys have none and cost nothing here.
 *
 * @module
 */
import * as sortedBtree from "sorted-btree";
import { assert } from "../../../base/assert.ts";
import { EXPIRIES_PER_ENTRY_MAX, LEASES_MAX } from "../../../base/limits.ts";
import type { Index, LogTimeMs } from "../../../base/types.ts";
import { halvesOf } from "../../wire/messages/etcd_id.ts";
import { endOfPrefix } from "../byte_string.ts";
import { finishHash, HASH_SEED, hashInteger } from "../content_hash.ts";
import { DeadlineQueue, type QueuedDeadline } from "../../../base/collections/deadline_queue.ts";
import type { LeaseIds } from "../lease_ids.ts";
import type { LongWork } from "../long_work.ts";

/** The default of a CommonJS module, which type checkers too see wrapped once or twice. */
type Unwrapped<Module> = Module extends { default: infer Inner } ? Inner : Module;
type BTreeClass = Unwrapped<typeof sortedBtree.default>;

/** The class itself: some runtimes wrap the default of a CommonJS module once more. */
function unwrapClass(): BTreeClass {
  const exported = sortedBtree.default as unknown as { readonly default?: unknown };
  return (exported.default ?? exported) as BTreeClass;
}

const BTree = unwrapClass();

/**
 * A map whose keys are texts in the ascending order of their UTF-16 code units: the B+ tree of
 * `sorted-btree`.
 */
type OrderedMap<Value> = InstanceType<typeof BTree<string, Value>>;

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Creates an empty map. */
function createOrderedMap<Value>(): OrderedMap<Value> {
  return new BTree<string, Value>(undefined, compareTexts);
}

/** What expires a key. It is replaced and never changed, so that views may hold it. */
export interface KeyAttachment extends QueuedDeadline {
  /** The key as a byte string. */
  readonly key: string;
  /** The lease that the key belongs to; 0 where it has a deadline of its own. */
  readonly leaseId: Index;
  /** The deadline of its own; 0 where it belongs to a lease. */
  readonly deadlineMs: LogTimeMs;
}

/** A lease. */
export interface KeyLease {
  /** The index of the command that granted it. */
  readonly id: Index;
  readonly ttlMs: number;
  readonly deadlineMs: LogTimeMs;
  readonly keyCount: number;
  /** The id by which clients of etcd's API know it, where that is another one; else 0. */
  readonly etcdId: bigint;
}

/** A lease in a view. */
export interface KeyLeaseView {
  readonly id: Index;
  readonly ttlMs: number;
  readonly deadlineMs: LogTimeMs;
  readonly isEnding: boolean;
}

interface OwnedLease extends KeyLease, QueuedDeadline {
  etcdId: bigint;
  deadlineMs: LogTimeMs;
  keyCount: number;
}

/** Removes a key of the table, which has an attachment that is dealt with here. */
type RemoveKey = (key: string) => void;

/** How many keys of a lease are looked up at once to be removed. */
const KEYS_AT_ONCE = 256;

/** The digits of 2^53 − 1: ids as texts of one length are in the order of the numbers. */
const ID_DIGITS = 14;

/** Creates what {@linkcode KeyValueLeases.replace} attaches. */
export function createAttachment(
  key: string,
  until: { readonly leaseId: Index } | { readonly deadlineMs: LogTimeMs },
): KeyAttachment {
  const leaseId = "leaseId" in until ? until.leaseId : 0;
  const deadlineMs = "deadlineMs" in until ? until.deadlineMs : 0;
  return { key, leaseId, deadlineMs, queuedMs: 0, queuePlace: -1 };
}

export class KeyValueLeases implements LeaseIds {
  /** By id, ascending, for ids only grow. */
  readonly #leases = new Map<Index, OwnedLease>();
  /** The ids of those that have another one, by that. */
  readonly #etcdIds = new Map<bigint, Index>();
  /** The other ids of the last leases that are gone: older versions of keys name them still. */
  readonly #formerIds = new Map<Index, bigint>();
  /** By {@linkcode idText}. */
  #ending: OrderedMap<OwnedLease> = createOrderedMap();
  /** The attachments to leases by the text of the id and the key. */
  #leaseKeys: OrderedMap<KeyAttachment> = createOrderedMap();
  readonly #leaseQueue = new DeadlineQueue<OwnedLease>((a, b) => a.id < b.id);
  #keyQueue = createKeyQueue();
  #nowMs: LogTimeMs = 0;
  /** The sum of what {@linkcode hashOf} says of the leases, ending ones included. */
  #hash = 0;

  /** The hash of all leases (content_hash.ts); which keys belong to them the table hashes. */
  get hash(): number {
    return this.#hash;
  }

  /** The log time of the last entry that was applied. */
  get nowMs(): LogTimeMs {
    return this.#nowMs;
  }

  /** How many leases there are. */
  get count(): number {
    return this.#leases.size;
  }

  /** How many keys something expires. */
  get attachmentCount(): number {
    return this.#keyQueue.count + this.#leaseKeys.size;
  }

  /** The log time at which the next key or lease expires; 0 for now, infinity for never. */
  get nextDeadlineMs(): LogTimeMs {
    if (!this.#ending.isEmpty) return 0;
    const leaseMs = this.#leaseQueue.first()?.deadlineMs ?? Infinity;
    const keyMs = this.#keyQueue.first()?.deadlineMs ?? Infinity;
    return Math.min(leaseMs, keyMs);
  }

  /**
   * Sets the clock to the log time of the next entry.
   *
   * @returns Whether something has expired by it, which is to be removed first.
   */
  advance(logTimeMs: LogTimeMs): boolean {
    if (logTimeMs > this.#nowMs) this.#nowMs = logTimeMs;
    return this.nextDeadlineMs <= this.#nowMs;
  }

  /** Removes what has expired, as much as one entry may. */
  *expire(removeKey: RemoveKey): LongWork<void> {
    let left = EXPIRIES_PER_ENTRY_MAX;
    for (; left > 0; left -= 1) {
      const lease = this.#leaseQueue.first();
      if (lease === undefined || lease.deadlineMs > this.#nowMs) break;
      this.#end(lease);
      yield;
    }
    while (left > 0 && !this.#ending.isEmpty) {
      const lease = this.#ending.get(this.#ending.minKey()!)!;
      const countMax = Math.min(left, lease.keyCount);
      yield* this.#removeKeysOf(lease, { countMax, removeKey });
      left -= countMax;
    }
    for (; left > 0; left -= 1) {
      const attachment = this.#keyQueue.first();
      if (attachment === undefined || attachment.deadlineMs > this.#nowMs) return;
      this.#keyQueue.remove(attachment);
      removeKey(attachment.key);
      yield;
    }
  }

  /** A lease that has not expired. */
  get(id: Index): KeyLease | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined || lease.deadlineMs <= this.#nowMs ? undefined : lease;
  }

  /** The leases that have not expired, ascending by id. */
  *values(): Generator<KeyLease, void> {
    for (const lease of this.#leases.values()) if (lease.deadlineMs > this.#nowMs) yield lease;
  }

  /** See {@linkcode LeaseIds}. */
  ours(etcdId: bigint): Index | null {
    const chosen = this.get(this.#etcdIds.get(etcdId) ?? 0);
    return (chosen ?? this.get(Number(etcdId)))?.id ?? null;
  }

  /** See {@linkcode LeaseIds}. */
  theirs(leaseId: Index): bigint {
    const etcdId = this.#leases.get(leaseId)?.etcdId ?? this.#formerIds.get(leaseId);
    return etcdId || BigInt(leaseId);
  }

  /** Creates a lease, of whose ids neither names another one. */
  grant(
    { id, ttlMs, etcdId, remainingMs }: Pick<KeyLease, "id" | "ttlMs" | "etcdId"> & {
      readonly remainingMs: number;
    },
  ): KeyLease {
    const lease = this.#insert({ id, ttlMs, deadlineMs: this.#nowMs + remainingMs });
    if (etcdId !== 0n && etcdId !== BigInt(id)) this.#giveEtcdId(lease, etcdId);
    return lease;
  }

  /** Lets a lease live for its full time from now on. */
  keepAlive(id: Index): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, () => `lease ${id} is not there to be kept alive`);
    this.#hash -= hashOf(lease, false);
    lease.deadlineMs = this.#nowMs + lease.ttlMs;
    this.#hash = (this.#hash + hashOf(lease, false)) | 0;
    this.#leaseQueue.moved(lease);
  }

  /** Ends a lease, removes its keys and returns how many there were. */
  *revoke(id: Index, removeKey: RemoveKey): LongWork<number> {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, () => `lease ${id} is not there to be revoked`);
    const count = lease.keyCount;
    this.#end(lease);
    while (lease.keyCount > 0) {
      const countMax = Math.min(lease.keyCount, KEYS_AT_ONCE);
      yield* this.#removeKeysOf(lease, { countMax, removeKey });
    }
    return count;
  }

  /** Notes that a key has another attachment, or none, than before. */
  replace(before: KeyAttachment | null, after: KeyAttachment | null): void {
    if (before !== null) this.#detach(before);
    if (after === null) return;
    if (after.leaseId === 0) {
      this.#keyQueue.add(after);
      return;
    }
    const lease = this.#leaseOf(after);
    lease.keyCount += 1;
    this.#leaseKeys.set(idText(lease.id) + after.key, after);
  }

  /** Notes that all keys were removed. */
  detachAll(): void {
    this.#keyQueue = createKeyQueue();
    this.#leaseKeys = createOrderedMap();
    for (const lease of this.#ending.values()) this.#subtract(lease, true);
    this.#ending = createOrderedMap();
    for (const lease of this.#leases.values()) lease.keyCount = 0;
  }

  /** Calls `visit` with the keys of a lease that are behind `after`, until it returns false. */
  visitKeys(
    id: Index,
    options: { readonly after: string; readonly visit: (key: string) => boolean },
  ): void {
    const prefix = idText(id);
    const { after, visit } = options;
    this.#leaseKeys.forRange(prefix + after, endOfPrefix(prefix), false, (_, { key }) => {
      if (key !== after && !visit(key)) return { break: true };
    });
  }

  /** The leases as they are now, ascending by id; what comes later does not change the view. */
  view(): KeyLeaseView[] {
    const views: KeyLeaseView[] = [];
    for (const lease of this.#leases.values()) views.push(viewOf(lease, false));
    if (this.#ending.isEmpty) return views;
    for (const lease of this.#ending.values()) views.push(viewOf(lease, true));
    return views.sort((a, b) => a.id - b.id);
  }

  /**
   * The other ids of leases by their own, also of those that are gone and may still be named. To be
   * restored in this order, which says who is forgotten first.
   */
  etcdIds(): ReadonlyMap<Index, bigint> {
    const ids = new Map(this.#formerIds);
    for (const leases of [this.#ending, this.#leases]) {
      for (const { id, etcdId } of leases.values()) if (etcdId !== 0n) ids.set(id, etcdId);
    }
    return ids;
  }

  /** Sets the clock where the state is being restored from a snapshot. */
  restoreNow(nowMs: LogTimeMs): void {
    this.#nowMs = nowMs;
  }

  /**
   * Adds a lease of a snapshot, ascending by id. Its keys follow, by {@linkcode replace}, and its
   * other id behind all of them.
   */
  restore(view: KeyLeaseView): void {
    const lease = this.#insert(view);
    if (!view.isEnding) return;
    this.#leases.delete(lease.id);
    this.#leaseQueue.remove(lease);
    this.#beginEnding(lease);
  }

  /** Gives a lease of a snapshot its other id, or notes that of one that is gone. */
  restoreEtcdId(id: Index, etcdId: bigint): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) return this.#giveEtcdId(lease, etcdId);
    this.#formerIds.set(id, etcdId);
    const ending = this.#ending.get(idText(id));
    if (ending === undefined) return;
    this.#subtract(ending, true);
    ending.etcdId = etcdId;
    this.#hash = (this.#hash + hashOf(ending, true)) | 0;
  }

  /** Whether keys may belong to a lease: it is there, or ending. */
  isKnown(id: Index): boolean {
    return this.#leases.has(id) || this.#ending.has(idText(id));
  }

  #insert(fields: Pick<KeyLease, "id" | "ttlMs" | "deadlineMs">): OwnedLease {
    const { id, ttlMs, deadlineMs } = fields;
    assert(!this.#leases.has(id), () => `lease ${id} is granted twice`);
    const lease: OwnedLease = {
      id,
      ttlMs,
      deadlineMs,
      keyCount: 0,
      etcdId: 0n,
      queuedMs: 0,
      queuePlace: -1,
    };
    this.#leases.set(id, lease);
    this.#hash = (this.#hash + hashOf(lease, false)) | 0;
    this.#leaseQueue.add(lease);
    return lease;
  }

  #giveEtcdId(lease: OwnedLease, etcdId: bigint): void {
    this.#subtract(lease, false);
    lease.etcdId = etcdId;
    this.#hash = (this.#hash + hashOf(lease, false)) | 0;
    // It may have been that of a lease that has expired and is still to be removed.
    this.#etcdIds.set(etcdId, lease.id);
  }

  #leaseOf({ leaseId, key }: KeyAttachment): OwnedLease {
    const lease = this.#leases.get(leaseId) ?? this.#ending.get(idText(leaseId));
    assert(lease !== undefined, () => `key "${key}" belongs to lease ${leaseId}, which is gone`);
    return lease;
  }

  #detach(attachment: KeyAttachment): void {
    if (attachment.leaseId === 0) {
      this.#keyQueue.remove(attachment);
      return;
    }
    const lease = this.#leaseOf(attachment);
    const id = idText(lease.id);
    const wasThere = this.#leaseKeys.delete(id + attachment.key);
    assert(wasThere, () => `key "${attachment.key}" is not among those of lease ${lease.id}`);
    lease.keyCount -= 1;
    if (lease.keyCount === 0 && this.#ending.delete(id)) this.#subtract(lease, true);
  }

  /** The lease is gone, but for its keys. */
  #end(lease: OwnedLease): void {
    this.#leases.delete(lease.id);
    this.#leaseQueue.remove(lease);
    if (lease.etcdId !== 0n) this.#forgetEtcdId(lease);
    if (lease.keyCount > 0) this.#beginEnding(lease);
    else this.#subtract(lease, false);
  }

  #forgetEtcdId({ id, etcdId }: OwnedLease): void {
    if (this.#etcdIds.get(etcdId) === id) this.#etcdIds.delete(etcdId);
    this.#formerIds.set(id, etcdId);
    if (this.#formerIds.size <= LEASES_MAX) return;
    const [oldest] = this.#formerIds.keys();
    this.#formerIds.delete(oldest!);
  }

  /** A lease that is among the others no more lives on until the last of its keys is removed. */
  #beginEnding(lease: OwnedLease): void {
    this.#subtract(lease, false);
    this.#ending.set(idText(lease.id), lease);
    this.#hash = (this.#hash + hashOf(lease, true)) | 0;
  }

  #subtract(lease: OwnedLease, isEnding: boolean): void {
    this.#hash = (this.#hash - hashOf(lease, isEnding)) | 0;
  }

  /** Removes the first `countMax` keys of an ending lease. */
  *#removeKeysOf(
    lease: OwnedLease,
    { countMax, removeKey }: { readonly countMax: number; readonly removeKey: RemoveKey },
  ): LongWork<void> {
    const found: KeyAttachment[] = [];
    const prefix = idText(lease.id);
    this.#leaseKeys.forRange(prefix, endOfPrefix(prefix), false, (_, attachment) => {
      found.push(attachment);
      if (found.length === countMax) return { break: true };
    });
    assert(found.length === countMax, () => `lease ${lease.id} has ${found.length} of its keys`);
    for (const attachment of found) {
      this.#detach(attachment);
      removeKey(attachment.key);
      yield;
    }
  }
}

function createKeyQueue(): DeadlineQueue<KeyAttachment> {
  return new DeadlineQueue((a, b) => a.key < b.key);
}

function idText(id: Index): string {
  return id.toString(16).padStart(ID_DIGITS, "0");
}

function viewOf({ id, ttlMs, deadlineMs }: KeyLease, isEnding: boolean): KeyLeaseView {
  return { id, ttlMs, deadlineMs, isEnding };
}

function hashOf({ id, ttlMs, deadlineMs, etcdId }: KeyLease, isEnding: boolean): number {
  let hash = hashInteger(HASH_SEED, id);
  hash = hashInteger(hash, ttlMs);
  hash = hashInteger(hash, deadlineMs);
  if (etcdId !== 0n) hash = halvesOf(etcdId).reduce(hashInteger, hash);
  return finishHash(hashInteger(hash, isEnding ? 1 : 0));
}
