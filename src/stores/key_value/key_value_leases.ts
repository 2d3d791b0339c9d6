/**
 * Key expiry in the key-value store. A key can belong to a shared lease or have its own TTL. An
 * *attachment* records which of these applies. The rules:
 *
 * 1. All times are log time. "Now" is the log time of the last applied log entry.
 * 2. A lease or key has *expired* if its deadline is now or earlier. Every tick or command first
 *    removes up to {@linkcode EXPIRIES_PER_ENTRY_MAX} of them. If more remain, another log entry
 *    follows immediately.
 * 3. An expired key stays visible until it is removed.
 * 4. An expired lease becomes invisible immediately. It is kept internally as an *ending* lease
 *    until its last key is removed.
 *
 * The order of removal does not depend on insertion order, so a replica that was restored from a
 * snapshot behaves like the others.
 *
 * An etcd API client can choose its own id for a lease (the *etcd id*). Native ids and etcd ids
 * share one namespace, because both kinds of client derive lock names from lease ids.
 *
 * @module
 */
import * as sortedBtree from "sorted-btree";
import { assert } from "../../base/assert.ts";
import { EXPIRIES_PER_ENTRY_MAX, LEASES_MAX } from "../../base/limits.ts";
import type { Index, LogTimeMs } from "../../base/types.ts";
import { splitEtcdId } from "../../wire/key_value/etcd_id.ts";
import { endOfPrefix } from "../../base/text/byte_string.ts";
import { finishHash, HASH_SEED, hashInteger } from "../../core/state_machine/content_hash.ts";
import { DeadlineQueue, type QueuedDeadline } from "../../base/collections/deadline_queue.ts";
import type { LeaseIds } from "../../core/state_machine/lease_ids.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";

/** Type checkers and runtimes wrap a CommonJS default export either once or twice. */
type Unwrapped<Module> = Module extends { default: infer Inner } ? Inner : Module;
type BTreeClass = Unwrapped<typeof sortedBtree.default>;

const exported = sortedBtree.default as unknown as { readonly default?: unknown };
const BTree = (exported.default ?? exported) as BTreeClass;

type OrderedMap<Value> = InstanceType<typeof BTree<string, Value>>;

function compareStrings(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function createOrderedMap<Value>(): OrderedMap<Value> {
  return new BTree<string, Value>(undefined, compareStrings);
}

/** The lease or TTL of a key. It is never modified, so snapshot views can share it. */
export interface KeyAttachment extends QueuedDeadline {
  readonly key: string;
  /** 0 if the key has its own TTL. */
  readonly leaseId: Index;
  /** 0 if the key belongs to a lease. */
  readonly deadlineMs: LogTimeMs;
}

export interface KeyLease {
  /** The log index of the command that granted the lease. */
  readonly id: Index;
  readonly ttlMs: number;
  readonly deadlineMs: LogTimeMs;
  readonly keyCount: number;
  /** The id that an etcd API client chose, or 0. */
  readonly etcdId: bigint;
}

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

/** Deletes a key from the table. Its attachment has already been removed. */
type RemoveKey = (key: string) => void;

const KEYS_PER_BATCH = 256;

/** Ids are padded to the hexadecimal length of 2^53 − 1, so that they sort numerically. */
const ID_DIGITS = 14;

/**
 * Creates the record that ties a key to a lease or a deadline. Register the result with
 * {@linkcode KeyValueLeases.replaceAttachment}.
 */
export function createAttachment(
  key: string,
  until: { readonly leaseId: Index } | { readonly deadlineMs: LogTimeMs },
): KeyAttachment {
  const leaseId = "leaseId" in until ? until.leaseId : 0;
  const deadlineMs = "deadlineMs" in until ? until.deadlineMs : 0;
  return { key, leaseId, deadlineMs, heapDeadlineMs: 0, queuePlace: -1 };
}

export class KeyValueLeases implements LeaseIds {
  /** Sorted by id, so that a page of the lease list can start at any lease. */
  readonly #leases = new BTree<Index, OwnedLease>(undefined, (a, b) => a - b);
  readonly #leaseIdByEtcdId = new Map<bigint, Index>();
  /** The etcd ids of recently removed leases, to which the history may still refer. */
  readonly #retiredEtcdIds = new Map<Index, bigint>();
  /** Expired or revoked leases that still have keys, keyed by `sortableLeaseId`. */
  #endingLeases: OrderedMap<OwnedLease> = createOrderedMap();
  /** Keyed by `sortableLeaseId` of the lease id followed by the key. */
  #leaseKeys: OrderedMap<KeyAttachment> = createOrderedMap();
  readonly #leaseExpiryQueue = new DeadlineQueue<OwnedLease>((a, b) => a.id < b.id);
  #keyExpiryQueue = createKeyQueue();
  #nowMs: LogTimeMs = 0;
  #hash = 0;

  /** Covers only the leases. The table's hash covers which keys belong to them. */
  get hash(): number {
    return this.#hash;
  }

  get nowMs(): LogTimeMs {
    return this.#nowMs;
  }

  get count(): number {
    return this.#leases.size;
  }

  get attachmentCount(): number {
    return this.#keyExpiryQueue.count + this.#leaseKeys.size;
  }

  /** 0 if an ending lease still has keys, and infinity if nothing expires. */
  get nextDeadlineMs(): LogTimeMs {
    if (!this.#endingLeases.isEmpty) return 0;
    const leaseMs = this.#leaseExpiryQueue.first()?.deadlineMs ?? Infinity;
    const keyMs = this.#keyExpiryQueue.first()?.deadlineMs ?? Infinity;
    return Math.min(leaseMs, keyMs);
  }

  /** Advances the clock. If this returns true, the caller must run `expire` first. */
  advanceClock(logTimeMs: LogTimeMs): boolean {
    if (logTimeMs > this.#nowMs) this.#nowMs = logTimeMs;
    return this.nextDeadlineMs <= this.#nowMs;
  }

  *expire(removeKey: RemoveKey): LongWork<void> {
    let left = EXPIRIES_PER_ENTRY_MAX;
    for (; left > 0; left -= 1) {
      const lease = this.#leaseExpiryQueue.first();
      if (lease === undefined || lease.deadlineMs > this.#nowMs) break;
      this.#endLease(lease);
      yield;
    }
    while (left > 0 && !this.#endingLeases.isEmpty) {
      const lease = this.#endingLeases.get(this.#endingLeases.minKey()!)!;
      const countMax = Math.min(left, lease.keyCount);
      yield* this.#removeKeysOf(lease, { countMax, removeKey });
      left -= countMax;
    }
    for (; left > 0; left -= 1) {
      const attachment = this.#keyExpiryQueue.first();
      if (attachment === undefined || attachment.deadlineMs > this.#nowMs) return;
      this.#keyExpiryQueue.remove(attachment);
      removeKey(attachment.key);
      yield;
    }
  }

  /** Returns undefined if the lease does not exist or has expired. */
  get(id: Index): KeyLease | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined || lease.deadlineMs <= this.#nowMs ? undefined : lease;
  }

  /** Yields the unexpired leases with an id above `afterId`, in ascending order of id. */
  *values(afterId: Index = 0): Generator<KeyLease, void> {
    for (const lease of this.#leases.values(afterId + 1)) {
      if (lease.deadlineMs > this.#nowMs) yield lease;
    }
  }

  ours(etcdId: bigint): Index | null {
    const chosen = this.get(this.#leaseIdByEtcdId.get(etcdId) ?? 0);
    return (chosen ?? this.get(Number(etcdId)))?.id ?? null;
  }

  theirs(leaseId: Index): bigint {
    const etcdId = this.#leases.get(leaseId)?.etcdId ?? this.#retiredEtcdIds.get(leaseId);
    return etcdId || BigInt(leaseId);
  }

  /** The caller must check that no other lease uses `id` or `etcdId`. */
  grant(
    { id, ttlMs, etcdId, remainingMs }: Pick<KeyLease, "id" | "ttlMs" | "etcdId"> & {
      readonly remainingMs: number;
    },
  ): KeyLease {
    const lease = this.#insert({ id, ttlMs, deadlineMs: this.#nowMs + remainingMs });
    if (etcdId !== 0n && etcdId !== BigInt(id)) this.#setEtcdId(lease, etcdId);
    return lease;
  }

  keepAlive(id: Index): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, () => `cannot renew the unknown lease ${id}`);
    this.#hash -= hashLease(lease, false);
    lease.deadlineMs = this.#nowMs + lease.ttlMs;
    this.#hash = (this.#hash + hashLease(lease, false)) | 0;
    this.#leaseExpiryQueue.deadlineChanged(lease);
  }

  *revoke(id: Index, removeKey: RemoveKey): LongWork<number> {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, () => `cannot revoke the unknown lease ${id}`);
    const count = lease.keyCount;
    this.#endLease(lease);
    while (lease.keyCount > 0) {
      const countMax = Math.min(lease.keyCount, KEYS_PER_BATCH);
      yield* this.#removeKeysOf(lease, { countMax, removeKey });
    }
    return count;
  }

  replaceAttachment(before: KeyAttachment | null, after: KeyAttachment | null): void {
    if (before !== null) this.#detachKey(before);
    if (after === null) return;
    if (after.leaseId === 0) {
      this.#keyExpiryQueue.add(after);
      return;
    }
    const lease = this.#leaseOf(after);
    lease.keyCount += 1;
    this.#leaseKeys.set(sortableLeaseId(lease.id) + after.key, after);
  }

  /** Call this after all keys have been deleted from the table. */
  detachAll(): void {
    this.#keyExpiryQueue = createKeyQueue();
    this.#leaseKeys = createOrderedMap();
    for (const lease of this.#endingLeases.values()) this.#subtractHash(lease, true);
    this.#endingLeases = createOrderedMap();
    for (const lease of this.#leases.values()) lease.keyCount = 0;
  }

  /** Visits the lease's keys after `after` in order, until `visit` returns false. */
  visitKeys(
    id: Index,
    options: { readonly after: string; readonly visit: (key: string) => boolean },
  ): void {
    const prefix = sortableLeaseId(id);
    const { after, visit } = options;
    this.#leaseKeys.forRange(prefix + after, endOfPrefix(prefix), false, (_, { key }) => {
      if (key !== after && !visit(key)) return { break: true };
    });
  }

  /** Returns a point-in-time copy of the leases, in ascending order of id. */
  view(): KeyLeaseView[] {
    const views: KeyLeaseView[] = [];
    for (const lease of this.#leases.values()) views.push(toLeaseView(lease, false));
    if (this.#endingLeases.isEmpty) return views;
    for (const lease of this.#endingLeases.values()) views.push(toLeaseView(lease, true));
    return views.sort((a, b) => a.id - b.id);
  }

  /**
   * Includes removed leases. Restore the ids in the same order, which determines their eviction.
   */
  etcdIds(): ReadonlyMap<Index, bigint> {
    const ids = new Map(this.#retiredEtcdIds);
    for (const leases of [this.#endingLeases, this.#leases]) {
      for (const { id, etcdId } of leases.values()) if (etcdId !== 0n) ids.set(id, etcdId);
    }
    return ids;
  }

  restoreLogTime(nowMs: LogTimeMs): void {
    this.#nowMs = nowMs;
  }

  /**
   * Restore leases in ascending order of id, then their keys with {@linkcode replaceAttachment}, and then
   * their etcd ids.
   */
  restore(view: KeyLeaseView): void {
    const lease = this.#insert(view);
    if (!view.isEnding) return;
    this.#leases.delete(lease.id);
    this.#leaseExpiryQueue.remove(lease);
    this.#markLeaseEnding(lease);
  }

  /** The lease may have been removed. */
  restoreEtcdId(id: Index, etcdId: bigint): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) return this.#setEtcdId(lease, etcdId);
    this.#retiredEtcdIds.set(id, etcdId);
    const ending = this.#endingLeases.get(sortableLeaseId(id));
    if (ending === undefined) return;
    this.#subtractHash(ending, true);
    ending.etcdId = etcdId;
    this.#hash = (this.#hash + hashLease(ending, true)) | 0;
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
      heapDeadlineMs: 0,
      queuePlace: -1,
    };
    this.#leases.set(id, lease);
    this.#hash = (this.#hash + hashLease(lease, false)) | 0;
    this.#leaseExpiryQueue.add(lease);
    return lease;
  }

  #setEtcdId(lease: OwnedLease, etcdId: bigint): void {
    this.#subtractHash(lease, false);
    lease.etcdId = etcdId;
    this.#hash = (this.#hash + hashLease(lease, false)) | 0;
    // This may take over the etcd id of an expired lease that is not removed yet.
    this.#leaseIdByEtcdId.set(etcdId, lease.id);
  }

  #leaseOf({ leaseId, key }: KeyAttachment): OwnedLease {
    const lease = this.#leases.get(leaseId) ?? this.#endingLeases.get(sortableLeaseId(leaseId));
    assert(lease !== undefined, () => `key "${key}" belongs to the unknown lease ${leaseId}`);
    return lease;
  }

  #detachKey(attachment: KeyAttachment): void {
    if (attachment.leaseId === 0) {
      this.#keyExpiryQueue.remove(attachment);
      return;
    }
    const lease = this.#leaseOf(attachment);
    const id = sortableLeaseId(lease.id);
    const existed = this.#leaseKeys.delete(id + attachment.key);
    assert(existed, () => `key "${attachment.key}" is not attached to lease ${lease.id}`);
    lease.keyCount -= 1;
    if (lease.keyCount === 0 && this.#endingLeases.delete(id)) this.#subtractHash(lease, true);
  }

  #endLease(lease: OwnedLease): void {
    this.#leases.delete(lease.id);
    this.#leaseExpiryQueue.remove(lease);
    if (lease.etcdId !== 0n) this.#retireEtcdId(lease);
    if (lease.keyCount > 0) this.#markLeaseEnding(lease);
    else this.#subtractHash(lease, false);
  }

  #retireEtcdId({ id, etcdId }: OwnedLease): void {
    if (this.#leaseIdByEtcdId.get(etcdId) === id) this.#leaseIdByEtcdId.delete(etcdId);
    this.#retiredEtcdIds.set(id, etcdId);
    if (this.#retiredEtcdIds.size <= LEASES_MAX) return;
    const [oldest] = this.#retiredEtcdIds.keys();
    this.#retiredEtcdIds.delete(oldest!);
  }

  #markLeaseEnding(lease: OwnedLease): void {
    this.#subtractHash(lease, false);
    this.#endingLeases.set(sortableLeaseId(lease.id), lease);
    this.#hash = (this.#hash + hashLease(lease, true)) | 0;
  }

  #subtractHash(lease: OwnedLease, isEnding: boolean): void {
    this.#hash = (this.#hash - hashLease(lease, isEnding)) | 0;
  }

  *#removeKeysOf(
    lease: OwnedLease,
    { countMax, removeKey }: { readonly countMax: number; readonly removeKey: RemoveKey },
  ): LongWork<void> {
    const found: KeyAttachment[] = [];
    const prefix = sortableLeaseId(lease.id);
    this.#leaseKeys.forRange(prefix, endOfPrefix(prefix), false, (_, attachment) => {
      found.push(attachment);
      if (found.length === countMax) return { break: true };
    });
    assert(
      found.length === countMax,
      () => `lease ${lease.id} is missing keys: found only ${found.length}`,
    );
    for (const attachment of found) {
      this.#detachKey(attachment);
      removeKey(attachment.key);
      yield;
    }
  }
}

function createKeyQueue(): DeadlineQueue<KeyAttachment> {
  return new DeadlineQueue((a, b) => a.key < b.key);
}

function sortableLeaseId(id: Index): string {
  return id.toString(16).padStart(ID_DIGITS, "0");
}

function toLeaseView({ id, ttlMs, deadlineMs }: KeyLease, isEnding: boolean): KeyLeaseView {
  return { id, ttlMs, deadlineMs, isEnding };
}

function hashLease({ id, ttlMs, deadlineMs, etcdId }: KeyLease, isEnding: boolean): number {
  let hash = hashInteger(HASH_SEED, id);
  hash = hashInteger(hash, ttlMs);
  hash = hashInteger(hash, deadlineMs);
  if (etcdId !== 0n) hash = splitEtcdId(etcdId).reduce(hashInteger, hash);
  return finishHash(hashInteger(hash, isEnding ? 1 : 0));
}
