/**
 * The keys of the key-value store: entry pages (entry_pages.ts), a hash index for lookups, and a
 * sorted order for range reads (key_order.ts).
 *
 * **Copy on write.** Entries are modified in place, so callers must not keep an entry or its value.
 * Each snapshot view starts a new generation. Before an entry of an earlier generation changes, it
 * is copied for each open view that still needs it. A deleted entry needs no copy, because a view
 * pins the pages.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { HISTORY_CHANGES_DEFAULT } from "../../base/limits.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import type { Index } from "../../base/types.ts";
import type { PlainPut } from "../../wire/key_value/kv_codec.ts";
import type { KvKeys } from "../../wire/key_value/kv_messages.ts";
import {
  finishHash,
  HASH_SEED,
  hashInteger,
  hashKey,
} from "../../core/state_machine/content_hash.ts";
import {
  type EntryId,
  EntryPages,
  HEAP,
  type KeyValueEntry,
  type MemoryDemand,
  type MemoryPool,
  NO_ENTRY,
} from "./entry_pages.ts";
import { EntryIdSet } from "./entry_id_set.ts";
import { KeyCursor, KeyOrder, type KeyRun } from "./key_order.ts";
import { endOfRange, isOneKey } from "../../client/key_value/key_range.ts";
import { type ChangeOp, KeyValueHistory } from "./key_value_history.ts";
import type { KeyAttachment } from "./key_value_leases.ts";
import { copiedBytesOf, LockKeys } from "./lock_keys.ts";

export { type EntryId, type KeyValueEntry, NO_ENTRY };

const PART_BITS = 8;
const PARTS = 1 << PART_BITS;
const SLOTS_INITIAL = 8;
/** The memory of one slot of the index, with an estimate for the key order, which grows with it. */
const INDEX_SLOT_BYTES = 24;

/** A deletion needs this much per key: for its list, its change, and a snapshot of that change. */
const DELETION_BYTES_PER_KEY = 48;

/** Restored keys enter the index in groups, so that their CPU cache misses overlap. */
const RESTORE_GROUP_KEYS = 128;

/** Limits what a restore allocates in advance, because the key count in a file may be wrong. */
const RESERVED_KEYS_MAX = 2 ** 24;

interface KeyValueWrite {
  /** The result of {@linkcode KeyValueTable.find}, which must still be current. */
  readonly found: EntryId;
  readonly value: Uint8Array;
  readonly revision: Index;
  readonly attachment: KeyAttachment | null;
}

interface KeyRemoval {
  readonly op: Exclude<ChangeOp, "put">;
  readonly revision: Index;
}

type EntryFields = Pick<KeyValueEntry, "createRevision" | "revision" | "version" | "attachment">;

/** The metadata of the entry that is being written. */
interface WrittenFields {
  createRevision: Index;
  revision: Index;
  version: number;
  attachment: KeyAttachment | null;
  generation: number;
  /** The number of the history change that writes the entry. */
  change: number;
}

/** What the commands that are not applied yet may do to a key. */
interface PendingChanges {
  readonly mayMove: boolean;
  /** The largest value that they write, or undefined if they write none. */
  readonly pendingValueBytes: number | undefined;
}

type ValueRange = Pick<PlainPut, "valueStart" | "valueEnd">;

export class KeyValueTable {
  #pages = new EntryPages();
  #keyIndex = new KeyIndex(this.#pages);
  #keyOrder = new KeyOrder(this.#pages);
  #lockKeys = new LockKeys(this.#pages);
  /** Empty until recording starts with cluster format 3. */
  readonly history: KeyValueHistory = new KeyValueHistory({
    pages: this.#pages,
    order: this.#keyOrder,
  });
  #views: KeyValueView[] = [];
  #generation = 0;
  #hash = 0;
  #emptyValuesHash = 0;
  #contentBytes = 0;
  #lastPutHash = 0;
  /** The restored entries that are not in the index yet. */
  #unindexedRestoredIds: EntryId[] = [];
  /** The pool of `deletionBytes`, whose unit is one key. */
  readonly #deletionPool: MemoryPool = {
    growthFor: (count) => deletionBytesFor(this.count + count) - this.deletionBytes,
  };
  /** Reused for every write, to avoid allocations. */
  readonly #reusedFields: WrittenFields = {
    createRevision: 0,
    revision: 0,
    version: 0,
    attachment: null,
    generation: 0,
    change: 0,
  };

  /** The combined hash of the key and value that were written last. */
  get lastPutHash(): number {
    return this.#lastPutHash;
  }

  get hash(): number {
    return this.#hash;
  }

  /** Covers the keys that `hash` misses because their values are empty. */
  get emptyValuesHash(): number {
    return this.#emptyValuesHash;
  }

  get count(): number {
    return this.#keyIndex.count;
  }

  get contentBytes(): number {
    return this.#contentBytes;
  }

  /** Includes unused space. */
  get pageBytes(): number {
    return this.#pages.bytes;
  }

  /** The memory of the entries, the indexes, the key order and the history, plus `deletionBytes`. */
  get memoryBytes(): number {
    const indexBytes = this.#keyIndex.bytes + this.#lockKeys.bytes;
    return this.#pages.bytes + indexBytes + this.history.ringBytes + this.deletionBytes;
  }

  /** The new memory that a deletion of all keys would need, because the history records each key. */
  get deletionBytes(): number {
    return deletionBytesFor(this.count);
  }

  /** Returns the most that a put can need. */
  demandsOfPut(key: Uint8Array, valueBytes: number, pending: PendingChanges): MemoryDemand[] {
    const pages = this.#pages;
    const found = this.find(key);
    const isNew = found === NO_ENTRY;
    const demands: MemoryDemand[] = [];
    if (isNew) {
      const indexPool = this.#keyIndex.poolOf(hashKey(HASH_SEED, key));
      demands.push({ pool: indexPool, amount: 1 }, { pool: this.#deletionPool, amount: 1 });
      const copiedBytes = copiedBytesOf(key);
      if (copiedBytes > 0) demands.push({ pool: HEAP, amount: copiedBytes });
    }
    if (isNew || pending.mayMove || !pages.fits(found, valueBytes)) {
      demands.push(pages.demandOf("entry", key.length, valueBytes));
    }
    if (!this.history.isOn) return demands;
    demands.push({ pool: this.history.ringPool, amount: 1 });
    const oldValues = [isNew ? undefined : pages.valueBytes(found), pending.pendingValueBytes]
      .filter((bytes) => bytes !== undefined);
    if (oldValues.length > 0) {
      demands.push(pages.demandOf("copy", key.length, Math.max(...oldValues)));
    }
    return demands;
  }

  find(key: Uint8Array): EntryId {
    return this.#keyIndex.find(hashKey(HASH_SEED, key), key, 0, key.length);
  }

  entryOf(id: EntryId): KeyValueEntry {
    return this.#pages.entry(id);
  }

  revisionOf(id: EntryId): Index {
    return this.#pages.revision(id);
  }

  createRevisionOf(id: EntryId): Index {
    return this.#pages.createRevision(id);
  }

  /** True if an entry, or its copy in the history, is too large for a slot. */
  get hasLargeEntries(): boolean {
    return this.#pages.hasDedicatedPages;
  }

  contentBytesOf(id: EntryId): number {
    return this.#pages.contentBytes(id);
  }

  attachmentOf(id: EntryId): KeyAttachment | null {
    return this.#pages.attachmentOf(id);
  }

  /** Sets a key to a copy of `value`. */
  put(key: Uint8Array, write: KeyValueWrite): void {
    const { found, value, revision, attachment } = write;
    if (found === NO_ENTRY) {
      const fields = { createRevision: revision, revision, version: 1, attachment };
      const id = this.#insert(key, value, fields);
      if (this.history.isOn) this.#pages.setChange(id, this.history.created(id, revision));
    } else {
      // The key can gain or lose a lease.
      this.#lockKeys.remove(found);
      this.#lockKeys.add(found, attachment);
      const range = { valueStart: 0, valueEnd: value.length };
      this.#overwrite(found, value, range, revision, attachment);
    }
  }

  /**
   * A `put` that reads directly from the encoded command, to avoid allocations.
   *
   * @returns True if the key was created, and false if it was overwritten. Null, with no effect, if
   * the key has a lease or TTL.
   */
  putPlain(bytes: Uint8Array, pos: PlainPut, revision: Index): boolean | null {
    const { keyStart, keyEnd, valueStart, valueEnd } = pos;
    const pages = this.#pages;
    const keyHash = hashKey(HASH_SEED, bytes, keyStart, keyEnd);
    const found = this.#keyIndex.find(keyHash, bytes, keyStart, keyEnd);
    if (found !== NO_ENTRY) {
      if (pages.isAttached(found)) return null;
      this.#overwrite(found, bytes, pos, revision, null);
      return false;
    }
    const id = pages.allocate(keyEnd - keyStart, valueEnd - valueStart);
    this.#contentBytes += keyEnd - keyStart + valueEnd - valueStart;
    pages.writeKey(id, keyHash, bytes, keyStart);
    const sum = pages.writeValue(id, bytes, valueStart, valueEnd);
    const fields = this.#fillReusedFields(revision, revision, 1, null);
    if (this.history.isOn) fields.change = this.history.created(id, revision);
    this.#writeFieldsAndHash(id, sum, fields);
    this.#keyIndex.add(keyHash, id);
    this.#keyOrder.add(id);
    this.#lockKeys.add(id, null);
    return true;
  }

  /**
   * Prefetches index slots and entries into the CPU cache, and overwrites `hashes`. The return
   * value only prevents the compiler from removing the reads.
   */
  prefetch(hashes: Int32Array, count: number): number {
    this.#keyIndex.prefetch(hashes, count);
    return this.#pages.touch(hashes, count);
  }

  /** The table must be empty. It cannot be read until `endRestore` has been called. */
  beginRestore(keyCount: number): void {
    const count = Math.min(keyCount, RESERVED_KEYS_MAX);
    this.#keyIndex.reserve(count);
    this.#keyOrder.reserveSorted(count);
  }

  /** The keys must arrive in ascending order. */
  restore(
    bytes: Uint8Array,
    record: PlainPut & Omit<EntryFields, "attachment">,
    attachment: KeyAttachment | null,
  ): void {
    const { keyStart, keyEnd, valueStart, valueEnd, createRevision, revision, version } = record;
    const pages = this.#pages;
    const id = pages.allocate(keyEnd - keyStart, valueEnd - valueStart);
    this.#contentBytes += keyEnd - keyStart + valueEnd - valueStart;
    pages.writeKey(id, hashKey(HASH_SEED, bytes, keyStart, keyEnd), bytes, keyStart);
    const sum = pages.writeValue(id, bytes, valueStart, valueEnd);
    this.#writeFieldsAndHash(
      id,
      sum,
      this.#fillReusedFields(createRevision, revision, version, attachment),
    );
    this.#keyOrder.addSorted(id);
    this.#lockKeys.add(id, attachment);
    if (this.#unindexedRestoredIds.push(id) === RESTORE_GROUP_KEYS) this.#indexRestoredEntries();
  }

  endRestore(): void {
    this.#indexRestoredEntries();
  }

  #indexRestoredEntries(): void {
    const ids = this.#unindexedRestoredIds;
    this.#unindexedRestoredIds = [];
    const hashes = new Int32Array(ids.length);
    for (let at = 0; at < ids.length; at += 1) hashes[at] = this.#pages.keyHash(ids[at]!);
    this.#keyIndex.prefetch(hashes, ids.length);
    for (const id of ids) this.#keyIndex.add(this.#pages.keyHash(id), id);
  }

  /** Allocates an older version of a key for the history, without indexing it. */
  restoreOldVersion(key: Uint8Array, value: Uint8Array, fields: EntryFields): EntryId {
    const pages = this.#pages;
    const id = pages.allocate(key.length, value.length);
    pages.writeKey(id, hashKey(HASH_SEED, key), key);
    const hash = hashOfEntry(pages.writeValue(id, value), fields);
    const { createRevision, revision, version, attachment } = fields;
    pages.writeFields(id, this.#fillReusedFields(createRevision, revision, version, attachment));
    pages.setHash(id, hash);
    return id;
  }

  delete(id: EntryId, { op, revision }: KeyRemoval): void {
    for (const view of this.#views) view.keepDeleted(id);
    const pages = this.#pages;
    this.#contentBytes -= pages.contentBytes(id);
    this.#subtractHash(id);
    this.#keyIndex.remove(pages.keyHash(id), id);
    this.#lockKeys.remove(id);
    if (this.history.isOn) this.history.removing(id, op, revision);
    else this.#keyOrder.remove(id);
  }

  /**
   * Frees some entries that are no longer needed, and returns false if there are no more. Otherwise
   * only later writes free them. Call it between commands.
   */
  reclaimSome(): boolean {
    const isHistoryDone = this.history.giveBack().next().done === true;
    return !isHistoryDone || this.#keyOrder.dropSomeRemoved() || this.#pages.freeSomeUnpinned();
  }

  /** Only allowed without a history, because the history must record each deleted key. */
  clear(): void {
    assert(!this.history.isOn, "tried to clear the table while its history is active");
    // Replace the storage instead of clearing it, so that open views can keep reading it.
    this.#pages = new EntryPages();
    this.#keyIndex = new KeyIndex(this.#pages);
    this.#keyOrder = new KeyOrder(this.#pages);
    this.#lockKeys = new LockKeys(this.#pages);
    this.#views = [];
    this.#hash = 0;
    this.#emptyValuesHash = 0;
    this.#contentBytes = 0;
    this.history.moveTo({ pages: this.#pages, order: this.#keyOrder });
  }

  /** Returns an empty table that reports the same key count, size and revisions. */
  placeholder(): KeyValueTable {
    const placeholder = new KeyValueTable();
    placeholder.#keyIndex = new KeyIndex(placeholder.#pages, this.count);
    placeholder.#contentBytes = this.#contentBytes;
    placeholder.history.standFor(this.history);
    return placeholder;
  }

  /**
   * Yields the entries of a range in key order or its reverse, as of a readable `revision` (0 means
   * now). The table must not change until the iteration ends.
   *
   * Yields `NO_ENTRY` after skipping some entries, so that the caller can pause even within millions
   * of deleted keys.
   */
  *walk(keys: KvKeys, revision: Index = 0, isDescending = false): Generator<EntryId, void> {
    const pages = this.#pages;
    const { history } = this;
    const isNow = revision === 0 || revision >= history.lastRevision;
    assert(isNow || revision >= history.readableFrom, () => `revision ${revision} was compacted`);
    if (isNow && isOneKey(keys)) {
      yield this.find(keys.key);
      return;
    }
    const runs = this.#keyOrder.sortedRuns();
    const cursor = new KeyCursor(pages, runs, keys.key, endOfRange(keys), isDescending);
    // Another reader can trigger a merge that frees entries that this cursor has yet to visit.
    pages.hold();
    try {
      for (let id = cursor.next(); id !== NO_ENTRY; id = cursor.next()) {
        if (!isNow) yield pages.isDead(id) ? NO_ENTRY : history.versionOf(id, revision);
        else if (pages.isThere(id)) yield id;
        else {
          // A busy lock or queue leaves as many deleted keys as the history retains.
          cursor.skipDeleted();
          yield NO_ENTRY;
        }
      }
    } finally {
      pages.letGo();
    }
  }

  /** Like `walk`, but visits only the current keys that may belong to a lock or a job. */
  *walkLockKeys(keys: KvKeys): Generator<EntryId, void> {
    for (const key of this.#lockKeys.keysIn(keys)) yield this.find(key);
  }

  /** About ten times faster than counting with `walk`, because it ignores the key order. */
  *countIn(keys: KvKeys, revision: Index = 0): LongWork<number> {
    const pages = this.#pages;
    const { history } = this;
    const isNow = revision === 0 || revision >= history.lastRevision;
    const cursor = new KeyCursor(pages, this.#keyOrder.sortedRuns(), keys.key, endOfRange(keys));
    let count = 0;
    pages.hold();
    try {
      for (const ids of cursor.rest()) {
        for (const id of ids) {
          const exists = isNow
            ? pages.isThere(id)
            : !pages.isDead(id) && history.versionOf(id, revision) !== NO_ENTRY;
          if (exists) count += 1;
        }
        yield;
      }
    } finally {
      pages.letGo();
    }
    return count;
  }

  view(): KeyValueView {
    const view = new KeyValueView({
      pages: this.#pages,
      sortedRuns: this.#keyOrder.sortedRuns(),
      count: this.count,
      generation: this.#generation,
      onClosed: (view) => this.#views = this.#views.filter((other) => other !== view),
    });
    this.#generation += 1;
    this.#views.push(view);
    return view;
  }

  #overwrite(
    found: EntryId,
    bytes: Uint8Array,
    value: ValueRange,
    revision: Index,
    attachment: KeyAttachment | null,
  ): void {
    const pages = this.#pages;
    const { valueStart, valueEnd } = value;
    if (this.#views.length > 0) this.#copyForViews(found);
    const version = pages.version(found) + 1;
    const fields = this.#fillReusedFields(
      pages.createRevision(found),
      revision,
      version,
      attachment,
    );
    this.#contentBytes += valueEnd - valueStart - pages.valueBytes(found);
    this.#subtractHash(found);
    if (this.history.isOn) fields.change = this.history.overwriting(found, revision);
    if (pages.fits(found, valueEnd - valueStart)) {
      this.#writeFieldsAndHash(found, pages.writeValue(found, bytes, valueStart, valueEnd), fields);
    } else this.#reallocateEntry(found, bytes.subarray(valueStart, valueEnd), fields);
  }

  /** The returned object is valid until the next call. */
  #fillReusedFields(
    createRevision: Index,
    revision: Index,
    version: number,
    attachment: KeyAttachment | null,
  ): WrittenFields {
    const fields = this.#reusedFields;
    fields.createRevision = createRevision;
    fields.revision = revision;
    fields.version = version;
    fields.attachment = attachment;
    fields.generation = this.#generation;
    fields.change = 0;
    return fields;
  }

  /** The caller must record the change in the history. */
  #insert(key: Uint8Array, value: Uint8Array, fields: EntryFields): EntryId {
    const keyHash = hashKey(HASH_SEED, key);
    const id = this.#pages.allocate(key.length, value.length);
    this.#contentBytes += key.length + value.length;
    this.#pages.writeKey(id, keyHash, key);
    const { createRevision, revision, version, attachment } = fields;
    const written = this.#fillReusedFields(createRevision, revision, version, attachment);
    this.#writeFieldsAndHash(id, this.#pages.writeValue(id, value), written);
    this.#keyIndex.add(keyHash, id);
    this.#keyOrder.add(id);
    this.#lockKeys.add(id, attachment);
    return id;
  }

  /** Reallocates an entry whose new value needs a different slot size. */
  #reallocateEntry(from: EntryId, value: Uint8Array, fields: WrittenFields): void {
    const pages = this.#pages;
    const key = pages.key(from);
    const keyHash = pages.keyHash(from);
    const to = pages.allocate(key.length, value.length);
    pages.writeKey(to, keyHash, key);
    this.#writeFieldsAndHash(to, pages.writeValue(to, value), fields);
    this.#keyIndex.replace(keyHash, { from, to });
    this.#keyOrder.remove(from);
    this.#keyOrder.add(to);
    if (this.history.isOn) this.history.wrote(fields.change, to);
  }

  /** For an existing entry, the caller must have subtracted the old hash from the table's hash. */
  #writeFieldsAndHash(id: EntryId, sum: number, fields: WrittenFields): void {
    const pages = this.#pages;
    pages.writeFields(id, fields);
    this.#lastPutHash = sum;
    const hash = hashOfEntry(sum, fields);
    pages.setHash(id, hash);
    this.#hash = (this.#hash + hash) | 0;
    this.#emptyValuesHash = (this.#emptyValuesHash + pages.emptyValueHash(id)) | 0;
  }

  #subtractHash(id: EntryId): void {
    const pages = this.#pages;
    this.#hash = (this.#hash - pages.hash(id)) | 0;
    this.#emptyValuesHash = (this.#emptyValuesHash - pages.emptyValueHash(id)) | 0;
  }

  #copyForViews(id: EntryId): void {
    const generation = this.#pages.generation(id);
    for (const view of this.#views) {
      if (generation <= view.generation) view.copyBeforeWrite(id);
    }
  }
}

/** A smaller deletion fits the usual history, or else the node's reserves. */
function deletionBytesFor(keyCount: number): number {
  return DELETION_BYTES_PER_KEY * Math.max(0, keyCount - HISTORY_CHANGES_DEFAULT);
}

/** `sum` is the combined hash of the key and value. */
function hashOfEntry(sum: number, fields: EntryFields): number {
  const { createRevision, revision, version, attachment } = fields;
  let hash = hashInteger(sum, createRevision);
  hash = hashInteger(hash, revision);
  hash = hashInteger(hash, version);
  if (attachment !== null) {
    hash = hashInteger(hashInteger(hash, attachment.leaseId), attachment.deadlineMs);
  }
  return finishHash(hash);
}

interface KeyValueViewOptions {
  readonly pages: EntryPages;
  readonly sortedRuns: readonly KeyRun[];
  readonly count: number;
  readonly generation: number;
  readonly onClosed: (view: KeyValueView) => void;
}

const FIRST_KEY = new Uint8Array(0);

/**
 * A point-in-time view of the table, which can be read while later commands modify the table.
 *
 * The view holds the immutable sorted runs, and copies each unread entry before the table changes
 * it. It allocates no object per entry, to avoid overloading the garbage collector.
 */
export class KeyValueView {
  readonly count: number;
  /** Entries up to this generation are unchanged since the view was created. */
  readonly generation: number;
  readonly pages: EntryPages;
  readonly #options: KeyValueViewOptions;
  readonly #cursor: KeyCursor;
  /** Copies of entries that changed before the view read them, keyed by the original id. */
  readonly #preservedCopies = new Map<EntryId, EntryId>();
  readonly #deletedIds = new EntryIdSet();
  /** The original id of the entry that `next` returned last. */
  #lastReturnedId: EntryId = NO_ENTRY;
  /** The copy that `next` returned last. The next call frees it. */
  #lastCopy: EntryId = NO_ENTRY;
  #isClosed = false;

  /** Pins the pages. The caller must read the view to its end or close it. */
  constructor(options: KeyValueViewOptions) {
    this.#options = options;
    this.pages = options.pages;
    this.count = options.count;
    this.generation = options.generation;
    this.#cursor = new KeyCursor(options.pages, options.sortedRuns, FIRST_KEY);
    options.pages.hold();
  }

  /** Returns the next entry in key order, or `NO_ENTRY`. It is valid until the table changes. */
  next(): EntryId {
    if (this.#isClosed) return NO_ENTRY;
    const { pages } = this;
    this.#freeLastCopy();
    for (let id = this.#cursor.next(); id !== NO_ENTRY; id = this.#cursor.next()) {
      const copy = this.#preservedCopies.get(id);
      if (copy !== undefined) {
        this.#preservedCopies.delete(id);
        this.#lastReturnedId = id;
        this.#lastCopy = copy;
        return copy;
      }
      const isUnchanged = pages.isThere(id) && pages.generation(id) <= this.generation;
      if (!isUnchanged && !this.#deletedIds.has(id)) continue;
      this.#lastReturnedId = id;
      return id;
    }
    this.close();
    return NO_ENTRY;
  }

  attachmentOf(id: EntryId): KeyAttachment | null {
    return this.pages.attachmentOf(id);
  }

  /** Copies an entry that is about to change, unless the view has already read it. */
  copyBeforeWrite(id: EntryId): void {
    const { pages } = this;
    if (this.#lastReturnedId !== NO_ENTRY && pages.compareKeys(id, this.#lastReturnedId) <= 0) {
      return;
    }
    this.#preservedCopies.set(id, pages.copy(id));
  }

  /** Call this before a key is deleted, so that the view still returns its entry. */
  keepDeleted(id: EntryId): void {
    this.#deletedIds.add(id);
  }

  /** Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#freeLastCopy();
    for (const copy of this.#preservedCopies.values()) this.pages.discard(copy);
    this.#preservedCopies.clear();
    this.pages.letGo();
    this.#options.onClosed(this);
  }

  #freeLastCopy(): void {
    const copy = this.#lastCopy;
    if (copy === NO_ENTRY) return;
    this.#lastCopy = NO_ENTRY;
    this.pages.discard(copy);
  }
}

/**
 * A hash table from keys to entry ids, with open addressing and linear probing.
 *
 * ```
 * slot  | key hash | entry id, or 0 if the slot is free |
 * ```
 *
 * The table has 256 partitions that grow independently, so no command has to rehash all keys. More
 * partitions would cause more CPU cache misses.
 *
 * The order of the slots can differ between replicas, so replicated state must not depend on it.
 *
 * Hashes and ids are signed, because large unsigned values make engines compile the code twice.
 */
class KeyIndex {
  readonly #pages: EntryPages;
  readonly #partitions: (Int32Array | null)[] = Array.from({ length: PARTS }, () => null);
  readonly #partitionEntryCounts = new Uint32Array(PARTS);
  readonly #pools: MemoryPool[] = [];
  #count: number;
  #slotCount = SLOTS_INITIAL * PARTS;

  /** Only a placeholder table passes `count`. */
  constructor(pages: EntryPages, count = 0) {
    this.#pages = pages;
    this.#count = count;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return INDEX_SLOT_BYTES * this.#slotCount;
  }

  /** Returns the pool of a key's partition, whose unit is one key. */
  poolOf(hash: number): MemoryPool {
    const part = hash & (PARTS - 1);
    return this.#pools[part] ??= { growthFor: (count) => this.#growthOf(part, count) };
  }

  #growthOf(part: number, count: number): number {
    const slots = (this.#partitions[part]?.length ?? 2 * SLOTS_INITIAL) / 2;
    let neededSlots = slots;
    while (3 * neededSlots < 4 * (this.#partitionEntryCounts[part]! + count)) neededSlots *= 2;
    return INDEX_SLOT_BYTES * (neededSlots - slots);
  }

  find(hash: number, bytes: Uint8Array, start: number, end: number): EntryId {
    const pairs = this.#partitions[hash & (PARTS - 1)]!;
    if (pairs === null) return NO_ENTRY;
    const mask = (pairs.length >>> 1) - 1;
    const wanted = hash | 0;
    for (let pos = (hash >>> PART_BITS) & mask;; pos = (pos + 1) & mask) {
      const id = pairs[2 * pos + 1]! >>> 0;
      if (id === NO_ENTRY) return NO_ENTRY;
      if (pairs[2 * pos] === wanted && this.#pages.hasKey(id, bytes, start, end)) return id;
    }
  }

  /** Replaces each hash with the entry id in its first probe slot, which prefetches that slot. */
  prefetch(hashes: Int32Array, count: number): void {
    const parts = this.#partitions;
    for (let at = 0; at < count; at += 1) {
      const hash = hashes[at]!;
      const pairs = parts[hash & (PARTS - 1)]!;
      hashes[at] = pairs === null
        ? NO_ENTRY
        : pairs[2 * ((hash >>> PART_BITS) & ((pairs.length >>> 1) - 1)) + 1]!;
    }
  }

  /** Sizes the empty index for `count` keys, so that adding them needs little rehashing. */
  reserve(count: number): void {
    let slots = SLOTS_INITIAL;
    while (3 * slots * PARTS < 4 * count) slots *= 2;
    if (slots === SLOTS_INITIAL) return;
    this.#slotCount = slots * PARTS;
    for (let part = 0; part < PARTS; part += 1) this.#partitions[part] = new Int32Array(2 * slots);
  }

  /** The key must not be in the index yet. */
  add(hash: number, id: EntryId): void {
    const part = hash & (PARTS - 1);
    let pairs = this.#partitions[part]!;
    if (pairs === null) this.#partitions[part] = pairs = new Int32Array(2 * SLOTS_INITIAL);
    // Keep the load factor at or below 3/4.
    if (8 * this.#partitionEntryCounts[part]! >= 3 * pairs.length) {
      this.#slotCount += pairs.length / 2;
      this.#partitions[part] = pairs = growPartition(pairs);
    }
    insertIntoPartition(pairs, hash, id);
    this.#partitionEntryCounts[part]! += 1;
    this.#count += 1;
  }

  replace(hash: number, change: { readonly from: EntryId; readonly to: EntryId }): void {
    const pairs = this.#partitions[hash & (PARTS - 1)]!;
    pairs[2 * findIndexSlot(pairs, hash, change.from) + 1] = change.to;
  }

  /** Shifts later entries back into the gap, so that lookups do not stop early. */
  remove(hash: number, id: EntryId): void {
    const part = hash & (PARTS - 1);
    const pairs = this.#partitions[part]!;
    const mask = (pairs.length >>> 1) - 1;
    let free = findIndexSlot(pairs, hash, id);
    let scan = (free + 1) & mask;
    for (let next = pairs[2 * scan + 1]!; next !== NO_ENTRY; next = pairs[2 * scan + 1]!) {
      // An entry must not move before its first probe slot.
      const fromHome = (scan - (pairs[2 * scan]! >>> PART_BITS)) & mask;
      if (fromHome >= ((scan - free) & mask)) {
        pairs[2 * free] = pairs[2 * scan]!;
        pairs[2 * free + 1] = next;
        free = scan;
      }
      scan = (scan + 1) & mask;
    }
    pairs[2 * free + 1] = NO_ENTRY;
    this.#partitionEntryCounts[part]! -= 1;
    this.#count -= 1;
  }
}

function findIndexSlot(pairs: Int32Array, hash: number, id: EntryId): number {
  const mask = (pairs.length >>> 1) - 1;
  let pos = (hash >>> PART_BITS) & mask;
  while (pairs[2 * pos + 1] !== (id | 0)) {
    assert(pairs[2 * pos + 1] !== NO_ENTRY, "entry {} is not in the index", id);
    pos = (pos + 1) & mask;
  }
  return pos;
}

function insertIntoPartition(pairs: Int32Array, hash: number, id: EntryId): void {
  const mask = (pairs.length >>> 1) - 1;
  let pos = (hash >>> PART_BITS) & mask;
  while (pairs[2 * pos + 1] !== NO_ENTRY) pos = (pos + 1) & mask;
  pairs[2 * pos] = hash;
  pairs[2 * pos + 1] = id;
}

function growPartition(old: Int32Array): Int32Array {
  const pairs = new Int32Array(2 * old.length);
  for (let at = 0; at < old.length; at += 2) {
    if (old[at + 1] !== NO_ENTRY) insertIntoPartition(pairs, old[at]!, old[at + 1]!);
  }
  return pairs;
}
