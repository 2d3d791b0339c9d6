/**
 * Key expiry in the key-value store. A key can belong to a lease, which many keys can share, or
 * have its own TTL. The rules:
 *
 * 1. All times are log time. "Now" is the log time of the last applied log entry.
 * 2. A lease or key has *expired* if its deadline is now or earlier. Every tick or command first
 *    removes expired keys and leases, at most {@linkcode EXPIRIES_PER_ENTRY_MAX} of them. If more
 *    remain, another log entry follows immediately and continues.
 * 3. An expired key stays visible to queries and conditions until it is removed.
 * 4. An expired lease becomes invisible immediately, and its keys are removed. If it has too many
 *    keys for one log entry, it is kept internally as an *ending* lease until its last key is
 *    removed.
 *
 * The order of removal does not depend on insertion order, so a replica that was restored from a
 * snapshot behaves like the others. Leases are removed by deadline and id, the keys of ending
 * leases by lease id and key, and keys with a TTL by deadline and key.
 *
 * An etcd API client can choose its own id for a lease (the *etcd id*). Native ids and etcd ids
 * share one namespace, because both kinds of client derive lock names from lease ids.
 *
 * An *attachment* records a key's lease or TTL. The table stores it with the key (see
 * key_value_table.ts). Most keys have no attachment and use no memory in this module.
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

/**
 * Unwraps the default export of a CommonJS module. Type checkers, like runtimes, differ in whether
 * they wrap it once or twice.
 */
type Unwrapped<Module> = Module extends { default: infer Inner } ? Inner : Module;
type BTreeClass = Unwrapped<typeof sortedBtree.default>;

/**
 * Returns the `BTree` class. Some runtimes wrap the default export of a CommonJS module in an extra
 * `default` property.
 */
function unwrapClass(): BTreeClass {
  const exported = sortedBtree.default as unknown as { readonly default?: unknown };
  return (exported.default ?? exported) as BTreeClass;
}

const BTree = unwrapClass();

/** A map with string keys, sorted by UTF-16 code units. It is the B+ tree from `sorted-btree`. */
type OrderedMap<Value> = InstanceType<typeof BTree<string, Value>>;

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function createOrderedMap<Value>(): OrderedMap<Value> {
  return new BTree<string, Value>(undefined, compareTexts);
}

/**
 * The lease or TTL of a key. An attachment is replaced instead of modified, so snapshot views can
 * share it.
 */
export interface KeyAttachment extends QueuedDeadline {
  readonly key: string;
  /** The id of the key's lease, or 0 if the key has its own TTL. */
  readonly leaseId: Index;
  /** The log time at which the key's own TTL ends, or 0 if the key belongs to a lease. */
  readonly deadlineMs: LogTimeMs;
}

export interface KeyLease {
  /** The log index of the command that granted the lease. */
  readonly id: Index;
  readonly ttlMs: number;
  readonly deadlineMs: LogTimeMs;
  readonly keyCount: number;
  /** The id that an etcd API client chose for the lease, or 0 if etcd clients use `id`. */
  readonly etcdId: bigint;
}

/** A point-in-time copy of a lease, as stored in snapshots. */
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

/** A callback that deletes a key from the table. The key's attachment has already been removed. */
type RemoveKey = (key: string) => void;

/** The number of keys that are looked up per batch when a lease is revoked. */
const KEYS_AT_ONCE = 256;

/**
 * The number of hexadecimal digits in 2^53 − 1. Ids are padded to this length, so that they sort in
 * numeric order as strings.
 */
const ID_DIGITS = 14;

/**
 * Creates an attachment for a lease or a TTL. Register it with {@linkcode KeyValueLeases.replace}.
 */
export function createAttachment(
  key: string,
  until: { readonly leaseId: Index } | { readonly deadlineMs: LogTimeMs },
): KeyAttachment {
  const leaseId = "leaseId" in until ? until.leaseId : 0;
  const deadlineMs = "deadlineMs" in until ? until.deadlineMs : 0;
  return { key, leaseId, deadlineMs, queuedMs: 0, queuePlace: -1 };
}

export class KeyValueLeases implements LeaseIds {
  /** The leases by id. Ids only increase, so the map iterates in ascending order. */
  readonly #leases = new Map<Index, OwnedLease>();
  /** Maps ids that etcd API clients chose to lease ids. */
  readonly #etcdIds = new Map<bigint, Index>();
  /**
   * The etcd ids of recently removed leases, because older versions of keys in the history still
   * refer to those leases.
   */
  readonly #formerIds = new Map<Index, bigint>();
  /** Expired or revoked leases that still have keys, keyed by {@linkcode idText} of their id. */
  #ending: OrderedMap<OwnedLease> = createOrderedMap();
  /**
   * The attachments of all keys that belong to a lease, keyed by `idText` of the lease id followed
   * by the key.
   */
  #leaseKeys: OrderedMap<KeyAttachment> = createOrderedMap();
  readonly #leaseQueue = new DeadlineQueue<OwnedLease>((a, b) => a.id < b.id);
  #keyQueue = createKeyQueue();
  #nowMs: LogTimeMs = 0;
  /** The sum of {@linkcode hashOf} over all leases, including those in `#ending`. */
  #hash = 0;

  /**
   * A hash of all leases (see content_hash.ts). The table's hash covers which keys belong to them.
   */
  get hash(): number {
    return this.#hash;
  }

  /** The log time of the last applied log entry. */
  get nowMs(): LogTimeMs {
    return this.#nowMs;
  }

  get count(): number {
    return this.#leases.size;
  }

  /** The number of keys that have a lease or a TTL. */
  get attachmentCount(): number {
    return this.#keyQueue.count + this.#leaseKeys.size;
  }

  /**
   * The log time at which the next key or lease expires. It is 0 if an ended lease still has keys
   * to remove, and infinity if nothing expires.
   */
  get nextDeadlineMs(): LogTimeMs {
    if (!this.#ending.isEmpty) return 0;
    const leaseMs = this.#leaseQueue.first()?.deadlineMs ?? Infinity;
    const keyMs = this.#keyQueue.first()?.deadlineMs ?? Infinity;
    return Math.min(leaseMs, keyMs);
  }

  /**
   * Advances the clock to the log time of the next log entry. Returns true if a key or lease has
   * expired, in which case the caller must run `expire` first.
   */
  advance(logTimeMs: LogTimeMs): boolean {
    if (logTimeMs > this.#nowMs) this.#nowMs = logTimeMs;
    return this.nextDeadlineMs <= this.#nowMs;
  }

  /** Removes expired leases and keys, up to the limit for one log entry. */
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

  /** Returns the lease, or undefined if it does not exist or has expired. */
  get(id: Index): KeyLease | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined || lease.deadlineMs <= this.#nowMs ? undefined : lease;
  }

  /** Yields the leases that have not expired, in ascending order of id. */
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

  /** Creates a lease. The caller must check that no other lease uses `id` or `etcdId`. */
  grant(
    { id, ttlMs, etcdId, remainingMs }: Pick<KeyLease, "id" | "ttlMs" | "etcdId"> & {
      readonly remainingMs: number;
    },
  ): KeyLease {
    const lease = this.#insert({ id, ttlMs, deadlineMs: this.#nowMs + remainingMs });
    if (etcdId !== 0n && etcdId !== BigInt(id)) this.#giveEtcdId(lease, etcdId);
    return lease;
  }

  /** Renews a lease for its full TTL, starting now. */
  keepAlive(id: Index): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, () => `lease ${id} is not there to be kept alive`);
    this.#hash -= hashOf(lease, false);
    lease.deadlineMs = this.#nowMs + lease.ttlMs;
    this.#hash = (this.#hash + hashOf(lease, false)) | 0;
    this.#leaseQueue.moved(lease);
  }

  /** Revokes a lease, deletes its keys, and returns how many keys were deleted. */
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

  /** Records that a key's attachment changed from `before` to `after`. Null means no attachment. */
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

  /** Removes all attachments, after all keys have been deleted from the table. */
  detachAll(): void {
    this.#keyQueue = createKeyQueue();
    this.#leaseKeys = createOrderedMap();
    for (const lease of this.#ending.values()) this.#subtract(lease, true);
    this.#ending = createOrderedMap();
    for (const lease of this.#leases.values()) lease.keyCount = 0;
  }

  /**
   * Calls `visit` for each key of the lease that sorts after `after`, in order. Stops if `visit`
   * returns false.
   */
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

  /** Returns a point-in-time copy of the leases, in ascending order of id. */
  view(): KeyLeaseView[] {
    const views: KeyLeaseView[] = [];
    for (const lease of this.#leases.values()) views.push(viewOf(lease, false));
    if (this.#ending.isEmpty) return views;
    for (const lease of this.#ending.values()) views.push(viewOf(lease, true));
    return views.sort((a, b) => a.id - b.id);
  }

  /**
   * Returns a map from lease ids to etcd ids, including removed leases that the history may still
   * refer to. Restore the ids in the same order, because it determines which id is evicted first.
   */
  etcdIds(): ReadonlyMap<Index, bigint> {
    const ids = new Map(this.#formerIds);
    for (const leases of [this.#ending, this.#leases]) {
      for (const { id, etcdId } of leases.values()) if (etcdId !== 0n) ids.set(id, etcdId);
    }
    return ids;
  }

  /** Sets the log time from a snapshot. */
  restoreNow(nowMs: LogTimeMs): void {
    this.#nowMs = nowMs;
  }

  /**
   * Adds a lease from a snapshot. Leases must be restored in ascending order of id. Their keys are
   * added afterwards with {@linkcode replace}, and their etcd ids last.
   */
  restore(view: KeyLeaseView): void {
    const lease = this.#insert(view);
    if (!view.isEnding) return;
    this.#leases.delete(lease.id);
    this.#leaseQueue.remove(lease);
    this.#beginEnding(lease);
  }

  /** Restores an etcd id from a snapshot, for either an existing lease or a removed lease. */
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

  /**
   * True if keys may still belong to this lease: it exists, or it has ended and its keys are being
   * removed.
   */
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
    // This may take over the etcd id of a lease that has expired but has not been removed yet.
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

  /** Removes an expired or revoked lease. If it still has keys, it moves to `#ending`. */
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

  /** Keeps a removed lease in `#ending` until its last key has been deleted. */
  #beginEnding(lease: OwnedLease): void {
    this.#subtract(lease, false);
    this.#ending.set(idText(lease.id), lease);
    this.#hash = (this.#hash + hashOf(lease, true)) | 0;
  }

  #subtract(lease: OwnedLease, isEnding: boolean): void {
    this.#hash = (this.#hash - hashOf(lease, isEnding)) | 0;
  }

  /** Deletes the first `countMax` keys of an expired or revoked lease. */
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
