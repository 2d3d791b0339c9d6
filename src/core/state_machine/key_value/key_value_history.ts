/**
 * The history of the key-value store: its most recent changes, in order. The history feeds watches
 * and allows reads at an earlier revision.
 *
 * **Storage.** A change records its revision, the entry that it wrote, and the key's previous
 * entry. The newest entry of a key is the entry in the table. An older entry is a copy, which was
 * made when the entry was overwritten and is owned by the overwriting change:
 *
 * ```
 * change 7: previous –        written ─┐   key a, put
 * change 8: previous a at 7 ◄──────────┘   written ─┐   key a, put
 * change 9: previous a at 8 ◄───────────────────────┘   key a, deleted; written –
 * ```
 *
 * Each entry also stores the number of the change that wrote it, so the versions of a key form a
 * chain from newest to oldest. The entry of a deleted key stays in `KeyOrder` until its change is
 * compacted. A read at an earlier revision therefore iterates over the same key order, and follows
 * the chain back from each entry.
 *
 * **One change per key and revision.** If a log entry expires a key and then writes it, the history
 * records a single write, at the position of the expiry. There is no revision at which the key was
 * absent.
 *
 * **Limits.** If the history exceeds its count or size limit, the oldest changes are compacted, one
 * whole revision at a time. The latest revision is retained regardless of its size until the next
 * revision needs the space, so an up-to-date watcher receives every change. Retention depends only
 * on the log, so it is the same on every node.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { HISTORY_BYTES_DEFAULT, HISTORY_CHANGES_DEFAULT } from "../../../base/limits.ts";
import type { Bytes, Index } from "../../../base/types.ts";
import { finishHash, hashInteger } from "../content_hash.ts";
import type { LongWork } from "../long_work.ts";
import { type EntryId, type EntryPages, type KeyValueEntry, NO_ENTRY } from "./entry_pages.ts";
import type { KeyOrder } from "./key_order.ts";

/**
 * The overhead that each change counts towards the size limit, in addition to the key and value of
 * its previous entry.
 */
export const CHANGE_BYTES = 80;

/** The maximum number of compacted changes whose memory is freed for each new change. */
const RELEASES_PER_CHANGE = 32;

/** The initial capacity of the ring buffer of changes. Must be a power of two. */
const ROOM_FIRST = 256;

/**
 * The kinds of change, indexed by their code in snapshots. Code 3 is a put that follows an expiry
 * of the same key in the same revision. Its previous entry belongs to the expired key.
 */
const OPS = ["put", "delete", "expire", "put"] as const;
export type ChangeOp = typeof OPS[number];
const PUT = 0;
const DELETE = 1;
const PUT_ANEW = 3;

/** One change of a key. It is only valid until the next command. */
export interface Change {
  readonly op: ChangeOp;
  readonly key: Bytes;
  readonly revision: Index;
  /** The key's entry after the change, or null if the key was deleted or expired. */
  readonly entry: KeyValueEntry | null;
  /** The key's entry before the change, or null if the key did not exist. */
  readonly previous: KeyValueEntry | null;
}

/** The retention limits of the history. */
export interface HistoryBounds {
  readonly changesMax: number;
  /** The size limit. Each change counts as its previous key and value, plus a fixed overhead. */
  readonly bytesMax: number;
}

/**
 * A point-in-time view of the history, used to write a snapshot. Each array has one element per
 * change, oldest first.
 */
export interface HistoryView {
  readonly pages: EntryPages;
  readonly revisions: Float64Array;
  /** The id of each change's previous entry, or `NO_ENTRY` if the key did not exist. */
  readonly previous: Uint32Array;
  /**
   * The id of the entry that each change wrote. Only read the keys of these entries, because their
   * values may have been overwritten since the view was created.
   */
  readonly written: Uint32Array;
  readonly ops: Uint8Array;
  /** The number that the next change will get. */
  readonly end: number;
  readonly keptFrom: Index;
  readonly lastRevision: Index;
  readonly revisionOffset: number;
  readonly bounds: HistoryBounds;
  /**
   * The number of changes that the reader has finished with. The reader increments it, so that
   * their memory can be freed early.
   */
  drawnCount: number;
  /** Releases the view. Must be called exactly once. */
  readonly close: () => void;
}

/** The table's entry storage and key order, which the history shares. */
interface EntryPlaces {
  readonly pages: EntryPages;
  readonly order: KeyOrder;
}

export class KeyValueHistory {
  /**
   * The number of the first change that this node's watches may still need.
   * {@linkcode KeyValueHistory.beforeForget} is called before compacting a revision that starts at
   * or after this change. This field is not replicated.
   */
  watchedFrom = Infinity;
  /**
   * Lets watches read changes before they are compacted. The callback must read everything it needs
   * from the changes below `end`, and set {@linkcode KeyValueHistory.watchedFrom} to `end`. Changes
   * from `end` on belong to the log entry that is still being applied. The callback runs in the
   * middle of that entry, so it must not modify the store.
   */
  beforeForget: ((end: number) => void) | null = null;
  /**
   * The difference between a log entry's revision and its index. It is 0 unless an import has
   * raised the revisions, which requires cluster format 5.
   */
  revisionOffset = 0;

  #pages: EntryPages;
  #order: KeyOrder;
  #isOn = false;
  #changesMax = HISTORY_CHANGES_DEFAULT;
  #bytesMax = HISTORY_BYTES_DEFAULT;
  #start = 0;
  #end = 0;
  /**
   * The number of the first change whose memory has not been freed. Freeing lags behind compaction,
   * because one revision can have a million changes, which are compacted at once but freed
   * gradually.
   */
  #heldFrom = 0;
  #keptFrom: Index = 0;
  #lastRevision: Index = 0;
  /** The number of the first change of the latest revision. */
  #lastStart = 0;
  #bytes = 0;
  #hash = 0;

  // A ring buffer of changes, stored as parallel arrays. A change's slot is `number & #mask`.
  #mask = ROOM_FIRST - 1;
  #revisions = new Float64Array(ROOM_FIRST);
  #previous = new Uint32Array(ROOM_FIRST);
  #written = new Uint32Array(ROOM_FIRST);
  #hashes = new Int32Array(ROOM_FIRST);
  #ops = new Uint8Array(ROOM_FIRST);
  /**
   * `#link` has processed the changes before this number. If a later change overwrote an entry,
   * `#written` still points to the entry and not to its copy. Writers do not update that pointer,
   * because only readers need it.
   */
  #linkedTo = 0;
  /** The number of bytes that each change counts towards the size limit. */
  #sizes = new Uint32Array(ROOM_FIRST);
  /** The open views. */
  #views: HistoryView[] = [];

  /** The history records nothing until `begin` is called. */
  constructor({ pages, order }: EntryPlaces) {
    this.#pages = pages;
    this.#order = order;
  }

  /** True if changes are being recorded, which requires cluster format 3 or later. */
  get isOn(): boolean {
    return this.#isOn;
  }

  /** The revision of the last change, or a later revision that was set by `leapTo`. */
  get lastRevision(): Index {
    return this.#lastRevision;
  }

  /**
   * The first revision whose changes are retained. The changes of all later revisions are retained
   * too.
   */
  get keptFrom(): Index {
    return this.#keptFrom;
  }

  /**
   * The oldest revision at which keys can be read. All changes after it are retained, so its state
   * can be reconstructed.
   */
  get readableFrom(): Index {
    return Math.max(0, this.#keptFrom - 1);
  }

  /** The number of the oldest retained change. */
  get start(): number {
    return this.#start;
  }

  /**
   * The number that the next change will get. Change numbers are never reused, and are the same on
   * every node.
   */
  get end(): number {
    return this.#end;
  }

  /** The size of the retained changes, as counted towards the size limit. */
  get bytes(): number {
    return this.#bytes;
  }

  get bounds(): HistoryBounds {
    return { changesMax: this.#changesMax, bytesMax: this.#bytesMax };
  }

  /** A hash of the history (see content_hash.ts), or 0 if recording has not started. */
  get hash(): number {
    if (!this.#isOn) return 0;
    let hash = hashInteger(this.#hash, this.#end);
    hash = hashInteger(hash, this.#keptFrom);
    hash = hashInteger(hash, this.#lastRevision);
    if (this.revisionOffset > 0) hash = hashInteger(hash, this.revisionOffset);
    hash = hashInteger(hash, this.#changesMax);
    return hashInteger(hash, this.#bytesMax);
  }

  /** Returns the number of the first change at or after `revision`, or `end` if there is none. */
  firstOf(revision: Index): number {
    let start = this.#start;
    let end = this.#end;
    while (start < end) {
      const middle = Math.floor((start + end) / 2);
      if (this.#revisions[middle & this.#mask]! < revision) start = middle + 1;
      else end = middle;
    }
    return start;
  }

  /** Returns the change with this number. The result is only valid until the next command. */
  change(number: number): Change {
    const place = this.#placeOf(number);
    this.#link();
    const pages = this.#pages;
    const written = this.#written[place]!;
    const previous = this.#previous[place]!;
    return {
      op: OPS[this.#ops[place]!]!,
      key: pages.key(written === NO_ENTRY ? previous : written),
      revision: this.#revisions[place]!,
      entry: written === NO_ENTRY ? null : pages.entry(written),
      previous: previous === NO_ENTRY ? null : pages.entry(previous),
    };
  }

  revisionOf(number: number): Index {
    return this.#revisions[this.#placeOf(number)]!;
  }

  /** Returns the key of a change without copying it. The bytes are valid until the next command. */
  keyOf(number: number): Bytes {
    return this.#pages.key(this.#entryAt(this.#placeOf(number)));
  }

  /** Starts recording the changes after `revision`. */
  begin(revision: Index): void {
    assert(!this.#isOn, "the history begins twice");
    this.#isOn = true;
    this.#lastRevision = revision;
    this.#keptFrom = revision + 1;
  }

  /** Advances the latest revision without recording a change. */
  leapTo(revision: Index): void {
    assert(revision > this.#lastRevision, () => `from ${this.#lastRevision} to ${revision}`);
    this.#lastRevision = revision;
  }

  /** Discards the changes before `revision`. */
  compact(revision: Index): void {
    // The current log entry changes no more keys, so watches may read all changes.
    this.#lastStart = this.#end;
    while (this.#start < this.#end && this.#revisions[this.#start & this.#mask]! < revision) {
      this.#forgetRevision();
    }
    this.#keptFrom = Math.max(this.#keptFrom, revision);
  }

  /**
   * Sets the retention limits, and compacts the oldest changes until the history is within them.
   */
  keep({ changesMax, bytesMax }: HistoryBounds): void {
    this.#changesMax = changesMax;
    this.#bytesMax = bytesMax;
    this.#lastStart = this.#end;
    while (this.#isBeyond(0, 0)) this.#forgetRevision();
  }

  /**
   * Frees the memory of all compacted changes. Without this call, new changes free it gradually.
   */
  *giveBack(): LongWork<void> {
    for (; this.#heldFrom < this.#start; yield) this.#release();
  }

  /**
   * Returns the version of an entry that was current at `revision`, or `NO_ENTRY` if it did not
   * exist then. `id` must come from `KeyOrder`, and `revision` must be at least `readableFrom`.
   */
  versionOf(id: EntryId, revision: Index): EntryId {
    const pages = this.#pages;
    if (pages.createRevision(id) > revision) return NO_ENTRY;
    if (pages.isGone(id)) {
      const goneAt = this.#revisions[pages.generation(id) & this.#mask]!;
      if (goneAt <= revision) return NO_ENTRY;
    }
    let version = id;
    while (pages.revision(version) > revision) {
      version = this.#previous[pages.change(version) & this.#mask]!;
    }
    return version;
  }

  /** Records the creation of a key, and returns the number of the change. */
  created(id: EntryId, revision: Index): number {
    if (revision === this.#lastRevision) {
      const number = this.#expiryOf(id);
      if (number !== null) return this.#revive(number, id);
    }
    this.#makeRoom(revision, CHANGE_BYTES);
    return this.#add(revision, { previous: NO_ENTRY, written: id, op: PUT, bytes: CHANGE_BYTES });
  }

  /**
   * Records that an entry is about to be overwritten, and returns the number of the change. If the
   * new value moves the entry to another id, the caller must report that id with `wrote`.
   */
  overwriting(id: EntryId, revision: Index): number {
    const pages = this.#pages;
    const before = pages.revision(id);
    assert(before < revision, "a key is written twice at {}", revision);
    const bytes = CHANGE_BYTES + pages.contentBytes(id);
    this.#makeRoom(revision, bytes);
    return this.#add(revision, { previous: pages.copy(id), written: id, op: PUT, bytes });
  }

  /** Sets the id of the entry that a change wrote. Does nothing if the change is not retained. */
  wrote(number: number, id: EntryId): void {
    if (number < this.#start || number >= this.#end) return;
    this.#written[number & this.#mask] = id;
    this.#pages.setChange(id, number);
  }

  /**
   * Records that a key is about to be deleted or expired. The history takes ownership of its entry.
   */
  removing(id: EntryId, op: Exclude<ChangeOp, "put">, revision: Index): void {
    const pages = this.#pages;
    const before = pages.revision(id);
    assert(before < revision, "a key is written and removed at {}", revision);
    const bytes = CHANGE_BYTES + pages.contentBytes(id);
    this.#makeRoom(revision, bytes);
    const change = { previous: id, written: NO_ENTRY, op: OPS.indexOf(op), bytes };
    pages.markGone(id, this.#add(revision, change));
  }

  /**
   * Switches to the new entry storage of a cleared table. Only allowed before recording has
   * started.
   */
  moveTo({ pages, order }: EntryPlaces): void {
    assert(!this.#isOn, "the history loses its entries");
    this.#pages = pages;
    this.#order = order;
  }

  /**
   * Returns a point-in-time view. Later changes do not affect it. Until the view is closed, the
   * memory of compacted changes is not reused, except for copies that the view has already read or
   * does not contain.
   */
  view(): HistoryView {
    const pages = this.#pages;
    this.#link();
    pages.hold();
    const view: HistoryView = {
      pages,
      revisions: this.#inOrder(this.#revisions, new Float64Array(this.#end - this.#start)),
      previous: this.#inOrder(this.#previous, new Uint32Array(this.#end - this.#start)),
      written: this.#inOrder(this.#written, new Uint32Array(this.#end - this.#start)),
      ops: this.#inOrder(this.#ops, new Uint8Array(this.#end - this.#start)),
      end: this.#end,
      keptFrom: this.#keptFrom,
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

  /**
   * Makes this history a placeholder for `other`, with the same revisions, size and watch callback,
   * but without any changes.
   */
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
    this.#keptFrom = keptFrom;
    this.#start = this.#end = this.#heldFrom = start;
    this.#changesMax = bounds.changesMax;
    this.#bytesMax = bounds.bytesMax;
  }

  /**
   * Appends a change from a snapshot, and returns its number. The caller must later report the
   * entry that the change wrote with `wrote`.
   *
   * @param op The code of the kind of change, an index into `OPS`.
   * @param previous A newly allocated entry with the key's previous state, or `NO_ENTRY`.
   */
  restore(revision: Index, op: number, previous: EntryId): number {
    const isNew = previous === NO_ENTRY;
    const bytes = CHANGE_BYTES + (isNew ? 0 : this.#pages.contentBytes(previous));
    if (op !== PUT) {
      this.#pages.markGone(previous, this.#end);
      this.#order.add(previous);
    }
    return this.#add(revision, { previous, written: NO_ENTRY, op, bytes });
  }

  /** Copies the retained part of the ring buffer `from` into `to`, oldest change first. */
  #inOrder<Numbers extends Float64Array | Uint32Array | Uint8Array>(
    from: Numbers,
    to: Numbers,
  ): Numbers {
    const first = this.#start & this.#mask;
    to.set(from.subarray(first, first + to.length));
    const rest = first + to.length - from.length;
    if (rest > 0) to.set(from.subarray(0, rest), to.length - rest);
    return to;
  }

  /**
   * Updates `#written` for changes whose entry has since been overwritten, so that it points to the
   * copy of that entry.
   */
  #link(): void {
    const pages = this.#pages;
    for (let number = Math.max(this.#linkedTo, this.#start); number < this.#end; number += 1) {
      const previous = this.#previous[number & this.#mask]!;
      if (previous === NO_ENTRY) continue;
      const writer = pages.change(previous) & this.#mask;
      // If the revisions differ, the writing change was compacted and its slot has been reused.
      if (this.#revisions[writer] === pages.revision(previous)) this.#written[writer] = previous;
    }
    this.#linkedTo = this.#end;
  }

  #entryAt(place: number): EntryId {
    this.#link();
    const written = this.#written[place]!;
    return written === NO_ENTRY ? this.#previous[place]! : written;
  }

  #placeOf(number: number): number {
    assert(
      this.#start <= number && number < this.#end,
      () => `change ${number} is not among those from ${this.#start} to ${this.#end}`,
    );
    return number & this.#mask;
  }

  /**
   * Returns the number of the change that expired this entry's key in the current revision, or null
   * if there is none.
   */
  #expiryOf(id: EntryId): number | null {
    const pages = this.#pages;
    const keyHash = pages.keyHash(id);
    for (let number = this.#lastStart; number < this.#end; number += 1) {
      const place = number & this.#mask;
      const op = this.#ops[place]!;
      // Expiries come first in a revision, so stop here. A transaction may have added many deletes
      // after them.
      if (op === PUT || op === DELETE) return null;
      if (this.#written[place] !== NO_ENTRY) continue;
      const previous = this.#previous[place]!;
      if (pages.keyHash(previous) === keyHash && pages.compareKeys(previous, id) === 0) {
        return number;
      }
    }
    return null;
  }

  /** Turns the expiry of a key into a put, because the same revision wrote the key again. */
  #revive(number: number, id: EntryId): number {
    const place = number & this.#mask;
    this.#written[place] = id;
    this.#ops[place] = PUT_ANEW;
    this.#hash = (this.#hash - this.#hashes[place]!) | 0;
    this.#setHash(number);
    return number;
  }

  #add(
    revision: Index,
    { previous, written, op, bytes }: {
      readonly previous: EntryId;
      readonly written: EntryId;
      readonly op: number;
      readonly bytes: number;
    },
  ): number {
    const number = this.#end;
    if (number - this.#heldFrom > this.#mask) this.#grow();
    const place = number & this.#mask;
    this.#revisions[place] = revision;
    this.#previous[place] = previous;
    this.#written[place] = written;
    this.#ops[place] = op;
    this.#sizes[place] = bytes;
    this.#bytes += bytes;
    this.#setHash(number);
    this.#end = number + 1;
    return number;
  }

  #setHash(number: number): void {
    const place = number & this.#mask;
    const previous = this.#previous[place]!;
    const before = previous === NO_ENTRY ? 0 : this.#pages.hash(previous);
    const op = this.#ops[place]!;
    // A put's revision is already covered by the hash of the entry that it wrote. The factor is odd
    // so that the multiplication loses no bits.
    const hash = Math.imul(
      op === PUT ? before : finishHash(hashInteger(before + op, this.#revisions[place]!)),
      2 * number + 1,
    );
    this.#hashes[place] = hash;
    this.#hash = (this.#hash + hash) | 0;
  }

  #grow(): void {
    const to = this.#mask = 2 * this.#mask + 1;
    // The new mask has one more bit, so each change moves to either half. Copy the old array into
    // both.
    const moved = <Numbers extends Float64Array | Uint32Array | Int32Array | Uint8Array>(
      old: Numbers,
      grown: Numbers,
    ): Numbers => {
      grown.set(old);
      grown.set(old, old.length);
      return grown;
    };
    this.#revisions = moved(this.#revisions, new Float64Array(to + 1));
    this.#previous = moved(this.#previous, new Uint32Array(to + 1));
    this.#written = moved(this.#written, new Uint32Array(to + 1));
    this.#hashes = moved(this.#hashes, new Int32Array(to + 1));
    this.#ops = moved(this.#ops, new Uint8Array(to + 1));
    this.#sizes = moved(this.#sizes, new Uint32Array(to + 1));
  }

  #isBeyond(changes: number, bytes: number): boolean {
    return this.#end - this.#start + changes > this.#changesMax ||
      this.#bytes + bytes > this.#bytesMax;
  }

  /**
   * Compacts old revisions until another change fits. Changes of the current revision are never
   * compacted.
   */
  #makeRoom(revision: Index, bytes: number): void {
    if (revision !== this.#lastRevision) {
      this.#lastRevision = revision;
      this.#lastStart = this.#end;
    }
    while (this.#start < this.#lastStart && this.#isBeyond(1, bytes)) this.#forgetRevision();
    for (let left = RELEASES_PER_CHANGE; left > 0 && this.#heldFrom < this.#start; left -= 1) {
      this.#release();
    }
  }

  /** Frees the memory of the oldest compacted change. */
  #release(): void {
    const place = this.#heldFrom & this.#mask;
    const previous = this.#previous[place]!;
    if (this.#ops[place] !== PUT) this.#order.remove(previous);
    else if (previous !== NO_ENTRY) {
      // Only history views can refer to this copy, so ignore pins by key views and range reads.
      if (this.#isToBeDrawn(this.#heldFrom)) this.#pages.releaseCopy(previous);
      else this.#pages.discard(previous);
    }
    this.#heldFrom += 1;
  }

  /**
   * True if an open view has not read this change yet. After that, the view does not need the
   * change's copy, because only earlier changes read their key from it.
   */
  #isToBeDrawn(number: number): boolean {
    for (let at = 0; at < this.#views.length; at += 1) {
      const { end, ops, drawnCount } = this.#views[at]!;
      if (number < end && number >= end - ops.length + drawnCount) return true;
    }
    return false;
  }

  /** Compacts all changes of the oldest revision. */
  #forgetRevision(): void {
    const revision = this.#revisions[this.#start & this.#mask]!;
    if (this.#start >= this.watchedFrom) this.beforeForget?.(this.#lastStart);
    let number = this.#start;
    do {
      const place = number & this.#mask;
      this.#hash = (this.#hash - this.#hashes[place]!) | 0;
      this.#bytes -= this.#sizes[place]!;
      number += 1;
    } while (number < this.#end && this.#revisions[number & this.#mask] === revision);
    this.#start = number;
    this.#keptFrom = revision + 1;
  }
}
