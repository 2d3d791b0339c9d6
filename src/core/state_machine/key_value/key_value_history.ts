/**
 * The last changes of the key-value store, in their order: what watches are told, and what lets a
 * range be read as of an older revision.
 *
 * **What is kept.** A change has its revision, the entry that it wrote, and the one before. The
 * newest entry of a key is that of the table; an older one is a copy, made when it was overwritten,
 * which belongs to the change that did so:
 *
 * ```
 * change 7: previous –        written ─┐   key a, put
 * change 8: previous a at 7 ◄──────────┘   written ─┐   key a, put
 * change 9: previous a at 8 ◄───────────────────────┘   key a, deleted; written –
 * ```
 *
 * An entry knows the number of the change that wrote it, so there is a way back as well. The entry
 * of a key that was deleted keeps its place in the order of the keys until its change is forgotten:
 * a reader of an older revision walks the same order, and goes back from each entry.
 *
 * **One change a key and revision.** Where an entry of the log first expires a key and then writes
 * it, the two are one change, the write, with the place of the first: at no revision was the key
 * absent.
 *
 * **Bounds.** The oldest changes are forgotten, whole revisions at a time, as soon as there are too
 * many or their entries have too many bytes. The last revision is kept whatever its size, until the
 * next one needs room: so whoever is up to date hears of every change. What is kept depends on the
 * log alone and is the same on every node.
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

/** What a change costs besides key and value of the entry that it keeps, in bytes. */
export const CHANGE_BYTES = 80;

/** How many entries of forgotten changes are given back with each new change. */
const RELEASES_PER_CHANGE = 32;

/** How many changes there is room for at first, a power of two. */
const ROOM_FIRST = 256;

/**
 * What happened to a key, by the numbers that snapshots have. The last is a write behind an expiry
 * of the same revision: what was before belongs to a key that went.
 */
const OPS = ["put", "delete", "expire", "put"] as const;
/** See {@linkcode Change.op}. */
export type ChangeOp = typeof OPS[number];
const PUT = 0;
const DELETE = 1;
const PUT_ANEW = 3;

/** What became of a key at a revision; valid until the next command. */
export interface Change {
  readonly op: ChangeOp;
  readonly key: Bytes;
  readonly revision: Index;
  /** What the key holds since; null where it went. */
  readonly entry: KeyValueEntry | null;
  /** What it held before that revision; null where it did not exist. */
  readonly previous: KeyValueEntry | null;
}

/** How much is kept. */
export interface HistoryBounds {
  readonly changesMax: number;
  /** Of the entries that changes keep: their keys, their values, and a little more each. */
  readonly bytesMax: number;
}

/** The changes as they were at one moment, in their order. */
export interface HistoryView {
  readonly pages: EntryPages;
  readonly revisions: Float64Array;
  /** What the keys held before. */
  readonly previous: Uint32Array;
  /** What they wrote, by the ids of that moment: only the keys there stay as they were. */
  readonly written: Uint32Array;
  readonly ops: Uint8Array;
  /** The number of the next change. */
  readonly end: number;
  readonly keptFrom: Index;
  readonly lastRevision: Index;
  readonly revisionOffset: number;
  readonly bounds: HistoryBounds;
  /** How many of the changes nobody reads any more: whoever draws them counts on. */
  drawnCount: number;
  /** Is to be called once. */
  readonly close: () => void;
}

/** Where entries are. */
interface EntryPlaces {
  readonly pages: EntryPages;
  readonly order: KeyOrder;
}

export class KeyValueHistory {
  /**
   * Of this node alone: {@linkcode KeyValueHistory.beforeForget} is called before the change of
   * this number is forgotten, the first of a revision, or a later one.
   */
  watchedFrom = Infinity;
  /**
   * Has to read what it wants of all changes below `end`, which may be gone afterwards, and to set
   * {@linkcode KeyValueHistory.watchedFrom} to `end`. What is behind that is of the present entry,
   * which is not yet applied to its end. So it is called in the middle, and must change nothing.
   */
  beforeForget: ((end: number) => void) | null = null;
  /**
   * By how much the revision of an entry is higher than its index: 0 until an import raises it,
   * from format 5 of the cluster on.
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
   * The changes from this number on still have their entries. What a command did to a million keys
   * is forgotten at once with the next one, and given back little by little.
   */
  #heldFrom = 0;
  #keptFrom: Index = 0;
  #lastRevision: Index = 0;
  /** The number of the first change of the last revision. */
  #lastStart = 0;
  #bytes = 0;
  #hash = 0;

  // The changes, each at the place that the low bits of its number say.
  #mask = ROOM_FIRST - 1;
  #revisions = new Float64Array(ROOM_FIRST);
  #previous = new Uint32Array(ROOM_FIRST);
  #written = new Uint32Array(ROOM_FIRST);
  #hashes = new Int32Array(ROOM_FIRST);
  #ops = new Uint8Array(ROOM_FIRST);
  /**
   * The changes before this number know where what they wrote is now. A later one may have the
   * place that it had before it was overwritten: whoever writes does not look for the change that
   * wrote before, as only readers need it.
   */
  #linkedTo = 0;
  /** What they add to the bytes. */
  #sizes = new Uint32Array(ROOM_FIRST);
  /** Those that are not closed. */
  #views: HistoryView[] = [];

  /** Creates the history of these entries; it keeps nothing until it begins. */
  constructor({ pages, order }: EntryPlaces) {
    this.#pages = pages;
    this.#order = order;
  }

  /** Whether changes are kept: from format 3 of the cluster on. */
  get isOn(): boolean {
    return this.#isOn;
  }

  /** The revision of the last change, or of a leap behind it. */
  get lastRevision(): Index {
    return this.#lastRevision;
  }

  /** All changes from this revision on are kept. */
  get keptFrom(): Index {
    return this.#keptFrom;
  }

  /** Ranges can be read as of this revision and later ones: of what came since all is known. */
  get readableFrom(): Index {
    return Math.max(0, this.#keptFrom - 1);
  }

  /** The number of the first change that is kept. */
  get start(): number {
    return this.#start;
  }

  /**
   * The number that the next change gets. Changes are numbered for ever, and have the same numbers
   * on every node.
   */
  get end(): number {
    return this.#end;
  }

  /** The bytes of what is kept, as the bounds count them. */
  get bytes(): number {
    return this.#bytes;
  }

  /** How much is kept at most. */
  get bounds(): HistoryBounds {
    return { changesMax: this.#changesMax, bytesMax: this.#bytesMax };
  }

  /** The hash of all that is kept (content_hash.ts); 0 while it has not begun. */
  get hash(): number {
    if (!this.#isOn) return 0;
    let hash = hashInteger(this.#hash, this.#end);
    hash = hashInteger(hash, this.#keptFrom);
    hash = hashInteger(hash, this.#lastRevision);
    if (this.revisionOffset > 0) hash = hashInteger(hash, this.revisionOffset);
    hash = hashInteger(hash, this.#changesMax);
    return hashInteger(hash, this.#bytesMax);
  }

  /** The number of the first change at a revision or behind it; the end where there is none. */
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

  /** What a change did; valid until the next command. */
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

  /** The revision of a change. */
  revisionOf(number: number): Index {
    return this.#revisions[this.#placeOf(number)]!;
  }

  /** The key of a change: a view, valid until the next command. */
  keyOf(number: number): Bytes {
    return this.#pages.key(this.#entryAt(this.#placeOf(number)));
  }

  /** Begins: changes behind this revision are kept. */
  begin(revision: Index): void {
    assert(!this.#isOn, "the history begins twice");
    this.#isOn = true;
    this.#lastRevision = revision;
    this.#keptFrom = revision + 1;
  }

  /** Makes a later revision the last one, by which nothing changes. */
  leapTo(revision: Index): void {
    assert(revision > this.#lastRevision, () => `from ${this.#lastRevision} to ${revision}`);
    this.#lastRevision = revision;
  }

  /** Forgets the changes before a revision. */
  compact(revision: Index): void {
    // The present entry changes no key from here on.
    this.#lastStart = this.#end;
    while (this.#start < this.#end && this.#revisions[this.#start & this.#mask]! < revision) {
      this.#forgetRevision();
    }
    this.#keptFrom = Math.max(this.#keptFrom, revision);
  }

  /** Sets the bounds, and forgets what is beyond them. */
  keep({ changesMax, bytesMax }: HistoryBounds): void {
    this.#changesMax = changesMax;
    this.#bytesMax = bytesMax;
    this.#lastStart = this.#end;
    while (this.#isBeyond(0, 0)) this.#forgetRevision();
  }

  /** Gives back the memory of all that was forgotten, which new changes do little by little. */
  *giveBack(): LongWork<void> {
    for (; this.#heldFrom < this.#start; yield) this.#release();
  }

  /**
   * The version of an entry that was there as of a revision, or none; `id` is one of those in the
   * order of the keys, and the revision a readable one.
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

  /**
   * A new entry was made for a key that had none.
   *
   * @returns The number of its change.
   */
  created(id: EntryId, revision: Index): number {
    if (revision === this.#lastRevision) {
      const number = this.#expiryOf(id);
      if (number !== null) return this.#revive(number, id);
    }
    this.#makeRoom(revision, CHANGE_BYTES);
    return this.#add(revision, { previous: NO_ENTRY, written: id, op: PUT, bytes: CHANGE_BYTES });
  }

  /**
   * An entry is about to be overwritten, and has another id then if it does not fit.
   *
   * @returns The number of the change.
   */
  overwriting(id: EntryId, revision: Index): number {
    const pages = this.#pages;
    const before = pages.revision(id);
    assert(before < revision, "a key is written twice at {}", revision);
    const bytes = CHANGE_BYTES + pages.contentBytes(id);
    this.#makeRoom(revision, bytes);
    return this.#add(revision, { previous: pages.copy(id), written: id, op: PUT, bytes });
  }

  /** An entry that a change wrote has this id. */
  wrote(number: number, id: EntryId): void {
    if (number < this.#start || number >= this.#end) return;
    this.#written[number & this.#mask] = id;
    this.#pages.setChange(id, number);
  }

  /** A key is about to go; its entry stays here. */
  removing(id: EntryId, op: Exclude<ChangeOp, "put">, revision: Index): void {
    const pages = this.#pages;
    const before = pages.revision(id);
    assert(before < revision, "a key is written and removed at {}", revision);
    const bytes = CHANGE_BYTES + pages.contentBytes(id);
    this.#makeRoom(revision, bytes);
    const change = { previous: id, written: NO_ENTRY, op: OPS.indexOf(op), bytes };
    pages.markGone(id, this.#add(revision, change));
  }

  /** Entries are in other places from now on. */
  moveTo({ pages, order }: EntryPlaces): void {
    assert(!this.#isOn, "the history loses its entries");
    this.#pages = pages;
    this.#order = order;
  }

  /**
   * The changes as they are now; what comes later does not change the view. Until it is closed the
   * rooms of what was forgotten are not used again, but for copies that it has drawn or never had.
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

  /** Tells the revisions and the bytes of another one, and has none of its changes. */
  standFor(other: KeyValueHistory): void {
    if (other.isOn) this.restoreBeginning(other);
    this.#bytes = other.bytes;
    this.watchedFrom = other.watchedFrom;
    this.beforeForget = other.beforeForget;
  }

  /** Begins as a snapshot says; the changes that are kept follow, by `restore`. */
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
   * Adds a change of a snapshot.
   *
   * @param op Its number in the view.
   * @param previous What the key held before, an entry made for this; or none.
   * @returns The number of the change. What it wrote is to be told, by `wrote`.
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

  /** Fills `to` with what a field of the changes has, oldest first. */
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

  /** Tells the changes whose entries were overwritten since where those are. */
  #link(): void {
    const pages = this.#pages;
    for (let number = Math.max(this.#linkedTo, this.#start); number < this.#end; number += 1) {
      const previous = this.#previous[number & this.#mask]!;
      if (previous === NO_ENTRY) continue;
      const writer = pages.change(previous) & this.#mask;
      // Else that change was forgotten, and its place may be that of another one.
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

  /** The change by which the key of a new entry has expired at the present revision. */
  #expiryOf(id: EntryId): number | null {
    const pages = this.#pages;
    const keyHash = pages.keyHash(id);
    for (let number = this.#lastStart; number < this.#end; number += 1) {
      const place = number & this.#mask;
      const op = this.#ops[place]!;
      // What expires does so first; a transaction may have deleted many keys since.
      if (op === PUT || op === DELETE) return null;
      if (this.#written[place] !== NO_ENTRY) continue;
      const previous = this.#previous[place]!;
      if (pages.keyHash(previous) === keyHash && pages.compareKeys(previous, id) === 0) {
        return number;
      }
    }
    return null;
  }

  /** Makes the expiry of a key the write that followed it. */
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
    // What a put wrote has its revision in its own hash. An odd factor loses nothing of the other.
    const hash = Math.imul(
      op === PUT ? before : finishHash(hashInteger(before + op, this.#revisions[place]!)),
      2 * number + 1,
    );
    this.#hashes[place] = hash;
    this.#hash = (this.#hash + hash) | 0;
  }

  #grow(): void {
    const to = this.#mask = 2 * this.#mask + 1;
    // A place is in the first half or in the second, by one more bit of the number.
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

  /** Forgets so much that another change fits, but for what the present entry did. */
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

  /** Gives back what the oldest change has that was forgotten. */
  #release(): void {
    const place = this.#heldFrom & this.#mask;
    const previous = this.#previous[place]!;
    if (this.#ops[place] !== PUT) this.#order.remove(previous);
    else if (previous !== NO_ENTRY) {
      // Views of the keys and walks hold the pages too, but know no copy of a forgotten change.
      if (this.#isToBeDrawn(this.#heldFrom)) this.#pages.releaseCopy(previous);
      else this.#pages.discard(previous);
    }
    this.#heldFrom += 1;
  }

  /** Whether a view has yet to draw a change. Only earlier ones take their key from its copy. */
  #isToBeDrawn(number: number): boolean {
    for (let at = 0; at < this.#views.length; at += 1) {
      const { end, ops, drawnCount } = this.#views[at]!;
      if (number < end && number >= end - ops.length + drawnCount) return true;
    }
    return false;
  }

  /** Forgets the changes of the oldest revision. */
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
