/**
 * The most recent changes of the key-value store, for watches and reads at an earlier revision.
 *
 * **Storage.** A change records its revision, the entry that it wrote, and the key's previous
 * entry. The newest entry of a key is in the table. An older entry is a copy, owned by the change
 * that overwrote it:
 *
 * ```
 * change 7: previous –        written ─┐   key a, put
 * change 8: previous a at 7 ◄──────────┘   written ─┐   key a, put
 * change 9: previous a at 8 ◄───────────────────────┘   key a, deleted; written –
 * ```
 *
 * Each entry stores the number of the change that wrote it, so the versions of a key form a chain.
 * A deleted key stays in `KeyOrder` until its change is compacted. A read at an earlier revision
 * iterates over that order and follows each chain back.
 *
 * **One change per key and revision.** If a log entry expires a key and then writes it, the history
 * records a single write, at the position of the expiry.
 *
 * **Limits.** The oldest changes are compacted one whole revision at a time. The latest revision is
 * retained regardless of its size, so an up-to-date watcher receives every change. Only a
 * command removes it. Retention depends only on the log, so it is the same on every node.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { HISTORY_BYTES_DEFAULT, HISTORY_CHANGES_DEFAULT } from "../../base/limits.ts";
import type { Bytes, Index } from "../../base/types.ts";
import { finishHash, hashInteger } from "../../core/state_machine/content_hash.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import {
  type EntryId,
  type EntryPages,
  type KeyValueEntry,
  type MemoryPool,
  NO_ENTRY,
} from "./entry_pages.ts";
import type { KeyOrder } from "./key_order.ts";

/** Each change counts this overhead, plus its previous key and value, towards the size limit. */
export const CHANGE_BYTES = 80;

/** The maximum number of compacted changes that each new change frees. */
const RELEASES_PER_CHANGE = 32;

/** Must be a power of two. */
const RING_INITIAL = 256;
/** The size of one change in all arrays of the ring. */
const RING_SLOT_BYTES = 29;

/**
 * Indexed by the code in snapshots. Code 3 is a put that follows an expiry of the same key in the
 * same revision.
 */
const OPS = ["put", "delete", "expire", "put"] as const;
export type ChangeOp = typeof OPS[number];
const PUT = 0;
const DELETE = 1;
const PUT_AFTER_EXPIRY = 3;

/** Only valid until the next command. */
export interface Change {
  readonly op: ChangeOp;
  readonly key: Bytes;
  readonly revision: Index;
  /** Null if the key was deleted or expired. */
  readonly entry: KeyValueEntry | null;
  /** Null if the key did not exist. */
  readonly previous: KeyValueEntry | null;
}

export interface HistoryBounds {
  readonly changesMax: number;
  readonly bytesMax: number;
}

/** A point-in-time view for a snapshot. Each array has one element per change, oldest first. */
export interface HistoryView {
  readonly pages: EntryPages;
  readonly revisions: Float64Array;
  /** `NO_ENTRY` if the key did not exist. */
  readonly previous: Uint32Array;
  /** Read only the keys of these entries, because their values may have been overwritten. */
  readonly written: Uint32Array;
  readonly ops: Uint8Array;
  readonly end: number;
  readonly keptFrom: Index;
  readonly lastRevision: Index;
  readonly revisionOffset: number;
  readonly bounds: HistoryBounds;
  /** The reader increments this after each change, so that memory can be freed early. */
  drawnCount: number;
  /** Must be called exactly once. */
  readonly close: () => void;
}

interface EntryStorage {
  readonly pages: EntryPages;
  readonly order: KeyOrder;
}

export class KeyValueHistory {
  /**
   * The first change that this node's watches may still need. Compacting from there on calls
   * {@linkcode KeyValueHistory.beforeForget} first. This field is not replicated.
   */
  watchedFrom = Infinity;
  /**
   * Lets watches read the changes below `end` before they are compacted. The callback must set
   * {@linkcode KeyValueHistory.watchedFrom} to `end`. It runs in the middle of a log entry, so it
   * must not modify the store.
   */
  beforeForget: ((end: number) => void) | null = null;
  /**
   * A log entry's revision minus its index. Only an import raises it above 0 (cluster format 5).
   */
  revisionOffset = 0;

  /** The pool of the ring, whose unit is one change. */
  readonly ringPool: MemoryPool = { growthFor: (count) => this.#ringGrowth(count) };

  #pages: EntryPages;
  #keyOrder: KeyOrder;
  #isEnabled = false;
  #changesMax = HISTORY_CHANGES_DEFAULT;
  #bytesMax = HISTORY_BYTES_DEFAULT;
  #firstChangeNumber = 0;
  #nextChangeNumber = 0;
  /**
   * The first change whose memory is not freed yet. Freeing is gradual, because one revision can
   * have a million changes.
   */
  #firstUnfreedChange = 0;
  #retainedFromRevision: Index = 0;
  #lastRevision: Index = 0;
  /** The number of the first change of the latest revision. */
  #lastRevisionStart = 0;
  #bytes = 0;
  #hash = 0;
  #emptyValuesHash = 0;

  // A ring buffer of changes, stored as parallel arrays. A change's slot is `number & #mask`.
  #ringMask = RING_INITIAL - 1;
  #revisions = new Float64Array(RING_INITIAL);
  #previousEntries = new Uint32Array(RING_INITIAL);
  #writtenEntries = new Uint32Array(RING_INITIAL);
  #hashes = new Int32Array(RING_INITIAL);
  #keyHashesOfEmptyValues = new Int32Array(RING_INITIAL);
  #ops = new Uint8Array(RING_INITIAL);
  /**
   * `#linkOverwrittenEntries` has processed the changes before this number. Links are updated lazily, because only
   * readers need them.
   */
  #firstUnlinkedChange = 0;
  #sizes = new Uint32Array(RING_INITIAL);
  #views: HistoryView[] = [];

  /** The history records nothing until `begin` is called. */
  constructor({ pages, order }: EntryStorage) {
    this.#pages = pages;
    this.#keyOrder = order;
  }

  /** True if changes are being recorded, which requires cluster format 3 or later. */
  get isOn(): boolean {
    return this.#isEnabled;
  }

  /** The revision of the last change, or a later revision that was set by `leapTo`. */
  get lastRevision(): Index {
    return this.#lastRevision;
  }

  /** The first revision whose changes are retained. */
  get keptFrom(): Index {
    return this.#retainedFromRevision;
  }

  /** The oldest revision whose state can be reconstructed. */
  get readableFrom(): Index {
    return Math.max(0, this.#retainedFromRevision - 1);
  }

  /** The number of the oldest retained change. */
  get start(): number {
    return this.#firstChangeNumber;
  }

  /** The next change number. Numbers are never reused, and are the same on every node. */
  get end(): number {
    return this.#nextChangeNumber;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get ringBytes(): number {
    return RING_SLOT_BYTES * (this.#ringMask + 1);
  }

  get bounds(): HistoryBounds {
    return { changesMax: this.#changesMax, bytesMax: this.#bytesMax };
  }

  /** Covers the keys that `hash` misses because their previous values are empty. */
  get emptyValuesHash(): number {
    return this.#emptyValuesHash;
  }

  /** 0 if recording has not started. */
  get hash(): number {
    if (!this.#isEnabled) return 0;
    let hash = hashInteger(this.#hash, this.#nextChangeNumber);
    hash = hashInteger(hash, this.#retainedFromRevision);
    hash = hashInteger(hash, this.#lastRevision);
    if (this.revisionOffset > 0) hash = hashInteger(hash, this.revisionOffset);
    hash = hashInteger(hash, this.#changesMax);
    return hashInteger(hash, this.#bytesMax);
  }

  /** Returns the number of the first change at or after `revision`, or `end` if there is none. */
  firstOf(revision: Index): number {
    let start = this.#firstChangeNumber;
    let end = this.#nextChangeNumber;
    while (start < end) {
      const middle = Math.floor((start + end) / 2);
      if (this.#revisions[middle & this.#ringMask]! < revision) start = middle + 1;
      else end = middle;
    }
    return start;
  }

  /** The result is only valid until the next command. */
  change(number: number): Change {
    const slot = this.#ringSlot(number);
    this.#linkOverwrittenEntries();
    const pages = this.#pages;
    const written = this.#writtenEntries[slot]!;
    const previous = this.#previousEntries[slot]!;
    return {
      op: OPS[this.#ops[slot]!]!,
      key: pages.key(written === NO_ENTRY ? previous : written),
      revision: this.#revisions[slot]!,
      entry: written === NO_ENTRY ? null : pages.entry(written),
      previous: previous === NO_ENTRY ? null : pages.entry(previous),
    };
  }

  revisionOf(number: number): Index {
    return this.#revisions[this.#ringSlot(number)]!;
  }

  /** Does not copy. The bytes are valid until the next command. */
  keyOf(number: number): Bytes {
    return this.#pages.key(this.#entryAt(this.#ringSlot(number)));
  }

  begin(revision: Index): void {
    assert(!this.#isEnabled, "the history has already started");
    this.#isEnabled = true;
    this.#lastRevision = revision;
    this.#retainedFromRevision = revision + 1;
  }

  /** Advances the latest revision without recording a change. */
  leapTo(revision: Index): void {
    assert(
      revision > this.#lastRevision,
      () => `the last revision ${this.#lastRevision} is not before the new revision ${revision}`,
    );
    this.#lastRevision = revision;
  }

  compact(revision: Index): void {
    // The current log entry changes no more keys, so watches may read all changes.
    this.#lastRevisionStart = this.#nextChangeNumber;
    while (this.#firstChangeNumber < this.#nextChangeNumber) {
      if (this.#revisions[this.#firstChangeNumber & this.#ringMask]! >= revision) break;
      this.#compactOldest();
    }
    this.#retainedFromRevision = Math.max(this.#retainedFromRevision, revision);
  }

  keep({ changesMax, bytesMax }: HistoryBounds): void {
    this.#changesMax = changesMax;
    this.#bytesMax = bytesMax;
    this.#lastRevisionStart = this.#nextChangeNumber;
    while (this.#isOverLimit(0, 0)) this.#compactOldest();
  }

  /** Frees all compacted changes now, instead of gradually, and the slots that only they needed. */
  *giveBack(): LongWork<void> {
    for (; this.#firstUnfreedChange < this.#firstChangeNumber; yield) this.#freeOldestChange();
    const slotCount = ringSlotsFor(Math.max(this.#usedSlotCount, this.#changesMax));
    if (slotCount <= this.#ringMask) this.#resizeRing(slotCount);
  }

  /** Grows the ring in one step until it can hold this many changes. */
  reserve(changeCount: number): void {
    const slotCount = ringSlotsFor(changeCount);
    if (slotCount > this.#ringMask + 1) this.#resizeRing(slotCount);
  }

  /**
   * Returns the version of an entry at `revision`, or `NO_ENTRY`. `id` must come from `KeyOrder`,
   * and `revision` must be at least `readableFrom`.
   */
  versionOf(id: EntryId, revision: Index): EntryId {
    const pages = this.#pages;
    if (pages.createRevision(id) > revision) return NO_ENTRY;
    if (pages.isGone(id)) {
      const deletedAt = this.#revisions[pages.generation(id) & this.#ringMask]!;
      if (deletedAt <= revision) return NO_ENTRY;
    }
    let version = id;
    while (pages.revision(version) > revision) {
      version = this.#previousEntries[pages.change(version) & this.#ringMask]!;
    }
    return version;
  }

  /** Records the creation of a key, and returns the number of the change. */
  created(id: EntryId, revision: Index): number {
    if (revision === this.#lastRevision) {
      const number = this.#findExpiryChange(id);
      if (number !== null) return this.#replaceExpiryWithPut(number, id);
    }
    this.#makeSpace(revision, CHANGE_BYTES);
    return this.#appendChange(revision, PUT, NO_ENTRY, id, CHANGE_BYTES);
  }

  /**
   * Call this before overwriting an entry. Returns the number of the change. If the entry moves,
   * report its new id with `wrote`.
   */
  overwriting(id: EntryId, revision: Index): number {
    const pages = this.#pages;
    const before = pages.revision(id);
    assert(before < revision, "a key is written twice at revision {}", revision);
    const bytes = CHANGE_BYTES + pages.contentBytes(id);
    this.#makeSpace(revision, bytes);
    return this.#appendChange(revision, PUT, pages.copy(id), id, bytes);
  }

  /** Sets the entry that a change wrote, if the change is retained. */
  wrote(number: number, id: EntryId): void {
    if (number < this.#firstChangeNumber || number >= this.#nextChangeNumber) return;
    this.#writtenEntries[number & this.#ringMask] = id;
    this.#pages.setChange(id, number);
  }

  /** Call this before removing a key. The history takes ownership of its entry. */
  removing(id: EntryId, op: Exclude<ChangeOp, "put">, revision: Index): void {
    const pages = this.#pages;
    const before = pages.revision(id);
    assert(before < revision, "a key is written and removed at revision {}", revision);
    const bytes = CHANGE_BYTES + pages.contentBytes(id);
    this.#makeSpace(revision, bytes);
    pages.markGone(id, this.#appendChange(revision, OPS.indexOf(op), id, NO_ENTRY, bytes));
  }

  /** Switches to the new storage of a cleared table. */
  moveTo({ pages, order }: EntryStorage): void {
    assert(!this.#isEnabled, "tried to replace the storage of an active history");
    this.#pages = pages;
    this.#keyOrder = order;
  }

  /** Returns a point-in-time view, which pins the pages until it is closed. */
  view(): HistoryView {
    const pages = this.#pages;
    this.#linkOverwrittenEntries();
    pages.hold();
    const view: HistoryView = {
      pages,
      revisions: this.#copyRingInOrder(
        this.#revisions,
        new Float64Array(this.#nextChangeNumber - this.#firstChangeNumber),
      ),
      previous: this.#copyRingInOrder(
        this.#previousEntries,
        new Uint32Array(this.#nextChangeNumber - this.#firstChangeNumber),
      ),
      written: this.#copyRingInOrder(
        this.#writtenEntries,
        new Uint32Array(this.#nextChangeNumber - this.#firstChangeNumber),
      ),
      ops: this.#copyRingInOrder(
        this.#ops,
        new Uint8Array(this.#nextChangeNumber - this.#firstChangeNumber),
      ),
      end: this.#nextChangeNumber,
      keptFrom: this.#retainedFromRevision,
      lastRevision: this.#lastRevision,
      revisionOffset: this.revisionOffset,
      bounds: this.bounds,
      drawnCount: 0,
      close: () => {
        this.#views = this.#views.filter((other) => other !== view);
        pages.letGo();
      },
    };
    this.#views.push(view);
    return view;
  }

  /** Makes this history a placeholder for `other`, with the same metadata but no changes. */
  standFor(other: KeyValueHistory): void {
    if (other.isOn) this.restoreBeginning(other);
    this.#bytes = other.bytes;
    this.watchedFrom = other.watchedFrom;
    this.beforeForget = other.beforeForget;
  }

  /** Initializes the history from a snapshot header. Call `restore` for each change afterwards. */
  restoreBeginning(
    { start, keptFrom, lastRevision, bounds }:
      & Pick<HistoryView, "keptFrom" | "lastRevision" | "bounds">
      & {
        readonly start: number;
      },
  ): void {
    this.begin(lastRevision);
    this.#retainedFromRevision = keptFrom;
    this.#firstChangeNumber = this.#nextChangeNumber = this.#firstUnfreedChange = start;
    this.#changesMax = bounds.changesMax;
    this.#bytesMax = bounds.bytesMax;
  }

  /**
   * Appends a change from a snapshot, and returns its number. Report the entry that it wrote later
   * with `wrote`.
   *
   * @param op An index into `OPS`.
   * @param previous A newly allocated entry, or `NO_ENTRY`.
   */
  restore(revision: Index, op: number, previous: EntryId): number {
    const isNew = previous === NO_ENTRY;
    const bytes = CHANGE_BYTES + (isNew ? 0 : this.#pages.contentBytes(previous));
    if (op !== PUT) {
      this.#pages.markGone(previous, this.#nextChangeNumber);
      this.#keyOrder.add(previous);
    }
    return this.#appendChange(revision, op, previous, NO_ENTRY, bytes);
  }

  /** Copies the retained part of a ring buffer, oldest change first. */
  #copyRingInOrder<Numbers extends Float64Array | Uint32Array | Uint8Array>(
    from: Numbers,
    to: Numbers,
  ): Numbers {
    const first = this.#firstChangeNumber & this.#ringMask;
    to.set(from.subarray(first, first + to.length));
    const rest = first + to.length - from.length;
    if (rest > 0) to.set(from.subarray(0, rest), to.length - rest);
    return to;
  }

  /** Points `#writtenEntries` to the copies of entries that have since been overwritten. */
  #linkOverwrittenEntries(): void {
    const pages = this.#pages;
    const first = Math.max(this.#firstUnlinkedChange, this.#firstChangeNumber);
    for (let number = first; number < this.#nextChangeNumber; number += 1) {
      const previous = this.#previousEntries[number & this.#ringMask]!;
      if (previous === NO_ENTRY) continue;
      const writer = pages.change(previous) & this.#ringMask;
      // If the revisions differ, the writing change was compacted and its slot has been reused.
      if (this.#revisions[writer] === pages.revision(previous)) {
        this.#writtenEntries[writer] = previous;
      }
    }
    this.#firstUnlinkedChange = this.#nextChangeNumber;
  }

  #entryAt(slot: number): EntryId {
    this.#linkOverwrittenEntries();
    const written = this.#writtenEntries[slot]!;
    return written === NO_ENTRY ? this.#previousEntries[slot]! : written;
  }

  #ringSlot(number: number): number {
    assert(
      this.#firstChangeNumber <= number && number < this.#nextChangeNumber,
      () =>
        `change ${number} is outside the range ${this.#firstChangeNumber} to ${this.#nextChangeNumber}`,
    );
    return number & this.#ringMask;
  }

  /** Returns the change that expired this key in the current revision, if any. */
  #findExpiryChange(id: EntryId): number | null {
    const pages = this.#pages;
    const keyHash = pages.keyHash(id);
    for (let number = this.#lastRevisionStart; number < this.#nextChangeNumber; number += 1) {
      const slot = number & this.#ringMask;
      const op = this.#ops[slot]!;
      // Expiries come first in a revision, so stop here.
      if (op === PUT || op === DELETE) return null;
      if (this.#writtenEntries[slot] !== NO_ENTRY) continue;
      const previous = this.#previousEntries[slot]!;
      if (pages.keyHash(previous) === keyHash && pages.compareKeys(previous, id) === 0) {
        return number;
      }
    }
    return null;
  }

  /** Turns the expiry of a key into a put, because the same revision wrote the key again. */
  #replaceExpiryWithPut(number: number, id: EntryId): number {
    const slot = number & this.#ringMask;
    this.#writtenEntries[slot] = id;
    this.#ops[slot] = PUT_AFTER_EXPIRY;
    this.#subtractHash(slot);
    this.#setHash(number);
    return number;
  }

  #appendChange(
    revision: Index,
    op: number,
    previous: EntryId,
    written: EntryId,
    bytes: number,
  ): number {
    const number = this.#nextChangeNumber;
    if (this.#usedSlotCount > this.#ringMask) this.reserve(this.#usedSlotCount + 1);
    const slot = number & this.#ringMask;
    this.#revisions[slot] = revision;
    this.#previousEntries[slot] = previous;
    this.#writtenEntries[slot] = written;
    this.#ops[slot] = op;
    this.#sizes[slot] = bytes;
    this.#bytes += bytes;
    this.#setHash(number);
    this.#nextChangeNumber = number + 1;
    return number;
  }

  #setHash(number: number): void {
    const slot = number & this.#ringMask;
    const previous = this.#previousEntries[slot]!;
    const before = previous === NO_ENTRY ? 0 : this.#pages.hash(previous);
    const op = this.#ops[slot]!;
    // The hash of the written entry already covers a put's revision. An odd factor loses no bits.
    const hash = Math.imul(
      op === PUT ? before : finishHash(hashInteger(before + op, this.#revisions[slot]!)),
      2 * number + 1,
    );
    this.#hashes[slot] = hash;
    this.#hash = (this.#hash + hash) | 0;
    const ofKey = previous === NO_ENTRY ? 0 : this.#pages.emptyValueHash(previous);
    this.#keyHashesOfEmptyValues[slot] = ofKey;
    this.#emptyValuesHash = (this.#emptyValuesHash + ofKey) | 0;
  }

  #subtractHash(slot: number): void {
    this.#hash = (this.#hash - this.#hashes[slot]!) | 0;
    this.#emptyValuesHash = (this.#emptyValuesHash - this.#keyHashesOfEmptyValues[slot]!) | 0;
  }

  #ringGrowth(count: number): number {
    const slotCount = ringSlotsFor(Math.min(this.#usedSlotCount + count, this.#changesMax));
    return Math.max(0, RING_SLOT_BYTES * slotCount - this.ringBytes);
  }

  /** The changes that occupy a slot of the ring, including the compacted ones that are not freed. */
  get #usedSlotCount(): number {
    return this.#nextChangeNumber - this.#firstUnfreedChange;
  }

  /** Writes only the used slots, so that the others need no physical memory yet. */
  #resizeRing(slotCount: number): void {
    const oldMask = this.#ringMask;
    const mask = this.#ringMask = slotCount - 1;
    const end = this.#nextChangeNumber;
    const moved = <Numbers extends Float64Array | Uint32Array | Int32Array | Uint8Array>(
      old: Numbers,
      resized: Numbers,
    ): Numbers => {
      for (let number = this.#firstUnfreedChange; number < end;) {
        const [from, to] = [number & oldMask, number & mask];
        const count = Math.min(end - number, old.length - from, slotCount - to);
        resized.set(old.subarray(from, from + count), to);
        number += count;
      }
      return resized;
    };
    this.#revisions = moved(this.#revisions, new Float64Array(slotCount));
    this.#previousEntries = moved(this.#previousEntries, new Uint32Array(slotCount));
    this.#writtenEntries = moved(this.#writtenEntries, new Uint32Array(slotCount));
    this.#hashes = moved(this.#hashes, new Int32Array(slotCount));
    this.#keyHashesOfEmptyValues = moved(this.#keyHashesOfEmptyValues, new Int32Array(slotCount));
    this.#ops = moved(this.#ops, new Uint8Array(slotCount));
    this.#sizes = moved(this.#sizes, new Uint32Array(slotCount));
  }

  #isOverLimit(changes: number, bytes: number): boolean {
    return this.#nextChangeNumber - this.#firstChangeNumber + changes > this.#changesMax ||
      this.#bytes + bytes > this.#bytesMax;
  }

  /** Compacts earlier revisions until another change fits. */
  #makeSpace(revision: Index, bytes: number): void {
    if (revision !== this.#lastRevision) {
      this.#lastRevision = revision;
      this.#lastRevisionStart = this.#nextChangeNumber;
    }
    while (this.#firstChangeNumber < this.#lastRevisionStart && this.#isOverLimit(1, bytes)) {
      this.#compactOldest();
    }
    for (let left = RELEASES_PER_CHANGE; left > 0; left -= 1) {
      if (this.#firstUnfreedChange >= this.#firstChangeNumber) break;
      this.#freeOldestChange();
    }
  }

  #freeOldestChange(): void {
    const slot = this.#firstUnfreedChange & this.#ringMask;
    const previous = this.#previousEntries[slot]!;
    if (this.#ops[slot] !== PUT) this.#keyOrder.remove(previous);
    else if (previous !== NO_ENTRY) {
      // Only history views can refer to this copy, so ignore pins by key views and range reads.
      if (this.#isUnreadByView(this.#firstUnfreedChange)) this.#pages.releaseCopy(previous);
      else this.#pages.discard(previous);
    }
    this.#firstUnfreedChange += 1;
  }

  /** True if an open view has not read this change yet. Later changes do not need its copy. */
  #isUnreadByView(number: number): boolean {
    for (let at = 0; at < this.#views.length; at += 1) {
      const { end, ops, drawnCount } = this.#views[at]!;
      if (number < end && number >= end - ops.length + drawnCount) return true;
    }
    return false;
  }

  #compactOldest(): void {
    const revision = this.#revisions[this.#firstChangeNumber & this.#ringMask]!;
    if (this.#firstChangeNumber >= this.watchedFrom) this.beforeForget?.(this.#lastRevisionStart);
    let number = this.#firstChangeNumber;
    const end = this.#nextChangeNumber;
    do {
      const slot = number & this.#ringMask;
      this.#subtractHash(slot);
      this.#bytes -= this.#sizes[slot]!;
      number += 1;
    } while (number < end && this.#revisions[number & this.#ringMask] === revision);
    this.#firstChangeNumber = number;
    this.#retainedFromRevision = revision + 1;
  }
}

/** Returns the size of the smallest ring for this many changes. */
function ringSlotsFor(changeCount: number): number {
  let slotCount = RING_INITIAL;
  while (slotCount < changeCount) slotCount *= 2;
  return slotCount;
}
