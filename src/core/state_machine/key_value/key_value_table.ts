/**
 * The entries of the key-value store: their bytes lie in pages (entry_pages.ts), an index finds one
 * by its key (the way of every command), and the order of the keys is kept aside
 * (key_order.ts) for whoever walks through them.
 *
 * **Copy on write.** An entry is changed in place. Each view starts a new generation; an entry of
 * an earlier one that is changed or removed while a view is drawn is first copied for that view. So
 * nothing outside may keep an entry or its value beyond the call that got it.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { LongWork } from "../long_work.ts";
import type { Index } from "../../../base/types.ts";
import type { PlainPut } from "../../wire/messages/kv_codec.ts";
import type { KvKeys } from "../../wire/messages/kv_messages.ts";
import { finishHash, HASH_SEED, hashInteger, hashKey } from "../content_hash.ts";
import { type EntryId, EntryPages, type KeyValueEntry, NO_ENTRY } from "./entry_pages.ts";
import { KeyCursor, KeyOrder, type KeyRun } from "./key_order.ts";
import { endOfRange, isOneKey } from "./key_range.ts";
import { type ChangeOp, KeyValueHistory } from "./key_value_history.ts";
import type { KeyAttachment } from "./key_value_leases.ts";

export { type EntryId, type KeyValueEntry, NO_ENTRY };

const PART_BITS = 8;
const PARTS = 1 << PART_BITS;
const PLACES_INITIAL = 8;

/** What a put writes. */
interface KeyValueWrite {
  /** What {@linkcode KeyValueTable.find} said of the key, which has not changed since. */
  readonly found: EntryId;
  readonly value: Uint8Array;
  readonly revision: Index;
  readonly attachment: KeyAttachment | null;
}

/** Why an entry is removed, and when. */
interface KeyRemoval {
  readonly op: Exclude<ChangeOp, "put">;
  readonly revision: Index;
}

/** What an entry holds besides key and value. */
type EntryFields = Pick<
  KeyValueEntry,
  "createRevision" | "revision" | "version" | "attachment"
>;

/** The same, and the number of the change that writes it. */
type WrittenFields = EntryFields & { readonly change: number };

/** A value where it comes from. */
interface BytesOfValue {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

export class KeyValueTable {
  #pages = new EntryPages();
  #index = new KeyIndex(this.#pages);
  #order = new KeyOrder(this.#pages);
  /** The last changes, once it has begun. */
  readonly history: KeyValueHistory = new KeyValueHistory({
    pages: this.#pages,
    order: this.#order,
  });
  /** Those that are drawn. */
  #views: KeyValueView[] = [];
  #generation = 0;
  #hash = 0;
  #contentBytes = 0;
  #lastSum = 0;

  /** The hash of key and value of the entry written last. */
  get lastSum(): number {
    return this.#lastSum;
  }

  /** The hash of all entries with all that they hold (content_hash.ts). */
  get hash(): number {
    return this.#hash;
  }

  /** How many keys there are. */
  get count(): number {
    return this.#index.count;
  }

  /** The bytes of all keys and values, as they are now. */
  get contentBytes(): number {
    return this.#contentBytes;
  }

  /** The bytes of the pages that hold the entries. */
  get pageBytes(): number {
    return this.#pages.bytes;
  }

  /** The entry of a key, or none. */
  find(key: Uint8Array): EntryId {
    return this.#index.find(hashKey(HASH_SEED, key), key, 0, key.length);
  }

  /** What an entry holds. */
  entryOf(id: EntryId): KeyValueEntry {
    return this.#pages.entry(id);
  }

  /** How long key and value of an entry are together. */
  contentBytesOf(id: EntryId): number {
    return this.#pages.contentBytes(id);
  }

  /** What expires an entry. */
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
    } else this.#overwrite(found, { bytes: value, start: 0, end: value.length }, write);
  }

  /**
   * Sets a key to a value that lie in `bytes`, as {@linkcode KeyValueTable.put} does, without an
   * object for the way.
   *
   * @returns Whether the key was created; null, and nothing was done, where something expires it.
   */
  putPlain(bytes: Uint8Array, place: PlainPut, revision: Index): boolean | null {
    const { keyStart, keyEnd, valueStart, valueEnd } = place;
    const pages = this.#pages;
    const keyHash = hashKey(HASH_SEED, bytes, keyStart, keyEnd);
    const found = this.#index.find(keyHash, bytes, keyStart, keyEnd);
    if (found !== NO_ENTRY) {
      if (pages.isAttached(found)) return null;
      const value = { bytes, start: valueStart, end: valueEnd };
      this.#overwrite(found, value, { revision, attachment: null });
      return false;
    }
    const id = pages.allocate(keyEnd - keyStart, valueEnd - valueStart);
    this.#contentBytes += keyEnd - keyStart + valueEnd - valueStart;
    pages.writeKey(id, keyHash, bytes, keyStart);
    const sum = pages.writeValue(id, bytes, valueStart, valueEnd);
    const change = this.history.isOn ? this.history.created(id, revision) : 0;
    const fields = { createRevision: revision, revision, version: 1, attachment: null, change };
    this.#write(id, sum, fields);
    this.#index.add(keyHash, id);
    this.#order.add(id);
    return true;
  }

  /**
   * Reads what a search for the keys with these hashes reads, so that it lies in the processor's
   * cache when they are put. Returns what it read, or it would not be.
   */
  touch(hashes: Int32Array, count: number): number {
    this.#index.touch(hashes, count);
    return this.#pages.touch(hashes, count);
  }

  /** Adds an entry of a snapshot, with copies of key and value. */
  restore(
    key: Uint8Array,
    value: Uint8Array,
    fields: EntryFields,
  ): void {
    this.#insert(key, value, fields);
  }

  /**
   * Makes an entry that only the history knows: what a key held before a change, in a snapshot.
   */
  restoreOlder(key: Uint8Array, value: Uint8Array, fields: EntryFields): EntryId {
    const pages = this.#pages;
    const id = pages.allocate(key.length, value.length);
    pages.writeKey(id, hashKey(HASH_SEED, key), key);
    const hash = hashOfEntry(pages.writeValue(id, value), fields);
    pages.writeFields(id, { ...fields, generation: 0, change: 0 });
    pages.setHash(id, hash);
    return id;
  }

  /** Removes an entry. */
  delete(id: EntryId, { op, revision }: KeyRemoval): void {
    if (this.#views.length > 0) this.#keepForViews(id);
    const pages = this.#pages;
    this.#contentBytes -= pages.contentBytes(id);
    this.#hash = (this.#hash - pages.hash(id)) | 0;
    this.#index.remove(pages.keyHash(id), id);
    if (this.history.isOn) this.history.removing(id, op, revision);
    else this.#order.remove(id);
  }

  /** Removes every key at once. Without a history alone: that would have to know each of them. */
  clear(): void {
    assert(!this.history.isOn, "the table is cleared without a word to its history");
    // Views go on reading what there was.
    this.#pages = new EntryPages();
    this.#index = new KeyIndex(this.#pages);
    this.#order = new KeyOrder(this.#pages);
    this.#views = [];
    this.#hash = 0;
    this.#contentBytes = 0;
    this.history.moveTo({ pages: this.#pages, order: this.#order });
  }

  /** A table that tells the size and the revisions of this one, and has none of its entries. */
  outline(): KeyValueTable {
    const outline = new KeyValueTable();
    outline.#index = new KeyIndex(outline.#pages, this.count);
    outline.#contentBytes = this.#contentBytes;
    outline.history.standFor(this.history);
    return outline;
  }

  /**
   * The entries of a range, ascending: as they were as of a revision that the history has readable,
   * or as they are, where it is 0. For a key that is not there any more it tells none, as there may
   * be millions in a row: whoever walks wants to rest there, too. The table must not change until
   * the walk has ended.
   */
  *walk(keys: KvKeys, revision: Index = 0): Generator<EntryId, void> {
    const pages = this.#pages;
    const { history } = this;
    const isNow = revision === 0 || revision >= history.lastRevision;
    assert(isNow || revision >= history.readableFrom, () => `revision ${revision} was forgotten`);
    if (isNow && isOneKey(keys)) {
      yield this.find(keys.key);
      return;
    }
    const cursor = new KeyCursor(pages, this.#order.runs(), keys.key, endOfRange(keys));
    // Other readers may have the order of the keys rid of entries that are still to be passed here.
    pages.hold();
    try {
      for (let id = cursor.next(); id !== NO_ENTRY; id = cursor.next()) {
        if (isNow) yield pages.isThere(id) ? id : NO_ENTRY;
        else yield pages.isDead(id) ? NO_ENTRY : history.versionOf(id, revision);
      }
    } finally {
      pages.letGo();
    }
  }

  /** Counts the keys that `walk` finds, in no order: a tenth of the work. */
  *countIn(keys: KvKeys, revision: Index = 0): LongWork<number> {
    const pages = this.#pages;
    const { history } = this;
    const isNow = revision === 0 || revision >= history.lastRevision;
    const cursor = new KeyCursor(pages, this.#order.runs(), keys.key, endOfRange(keys));
    let count = 0;
    pages.hold();
    try {
      for (const ids of cursor.rest()) {
        for (const id of ids) {
          const isThere = isNow
            ? pages.isThere(id)
            : !pages.isDead(id) && history.versionOf(id, revision) !== NO_ENTRY;
          if (isThere) count += 1;
        }
        yield;
      }
    } finally {
      pages.letGo();
    }
    return count;
  }

  /** All entries as they are now; what comes later does not change the view. */
  view(): KeyValueView {
    const view = new KeyValueView({
      pages: this.#pages,
      runs: this.#order.runs(),
      count: this.count,
      generation: this.#generation,
      ended: (view) => this.#views = this.#views.filter((other) => other !== view),
    });
    this.#generation += 1;
    this.#views.push(view);
    return view;
  }

  #overwrite(
    found: EntryId,
    value: BytesOfValue,
    { revision, attachment }: Pick<KeyValueEntry, "revision" | "attachment">,
  ): void {
    const pages = this.#pages;
    if (this.#views.length > 0) this.#keepForViews(found);
    const createRevision = pages.createRevision(found);
    const version = pages.version(found) + 1;
    this.#contentBytes += value.end - value.start - pages.valueBytes(found);
    this.#hash = (this.#hash - pages.hash(found)) | 0;
    const change = this.history.isOn ? this.history.overwriting(found, revision) : 0;
    const fields = { createRevision, revision, version, attachment, change };
    if (pages.fits(found, value.end - value.start)) {
      this.#write(found, pages.writeValue(found, value.bytes, value.start, value.end), fields);
    } else this.#move(found, value, fields);
  }

  /** Makes an entry of a key that has none; the change that does so is to be noted. */
  #insert(key: Uint8Array, value: Uint8Array, fields: EntryFields): EntryId {
    const keyHash = hashKey(HASH_SEED, key);
    const id = this.#pages.allocate(key.length, value.length);
    this.#contentBytes += key.length + value.length;
    this.#pages.writeKey(id, keyHash, key);
    this.#write(id, this.#pages.writeValue(id, value), { ...fields, change: 0 });
    this.#index.add(keyHash, id);
    this.#order.add(id);
    return id;
  }

  /** Writes a value where there is room for it. */
  #move(from: EntryId, value: BytesOfValue, fields: WrittenFields): void {
    const pages = this.#pages;
    const key = pages.key(from);
    const keyHash = pages.keyHash(from);
    const to = pages.allocate(key.length, value.end - value.start);
    pages.writeKey(to, keyHash, key);
    this.#write(to, pages.writeValue(to, value.bytes, value.start, value.end), fields);
    this.#index.replace(keyHash, { from, to });
    this.#order.remove(from);
    this.#order.add(to);
    if (this.history.isOn) this.history.wrote(fields.change, to);
  }

  /**
   * Writes all but key and value of an entry whose hash was subtracted before, if it had one; `sum`
   * is the hash of those.
   */
  #write(
    id: EntryId,
    sum: number,
    fields: WrittenFields,
  ): void {
    const { createRevision, revision, version, attachment, change } = fields;
    const generation = this.#generation;
    const pages = this.#pages;
    pages.writeFields(id, { createRevision, revision, version, attachment, generation, change });
    this.#lastSum = sum;
    const hash = hashOfEntry(sum, fields);
    pages.setHash(id, hash);
    this.#hash = (this.#hash + hash) | 0;
  }

  #keepForViews(id: EntryId): void {
    const generation = this.#pages.generation(id);
    for (const view of this.#views) {
      if (generation <= view.generation) view.keep(id);
    }
  }
}

/** The hash of an entry, of which `sum` is that of its key and value. */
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

/** What a view is of. */
interface KeyValueViewOptions {
  readonly pages: EntryPages;
  readonly runs: readonly KeyRun[];
  /** How many entries there are. */
  readonly count: number;
  readonly generation: number;
  /** Called once, when nobody draws it any more. */
  readonly ended: (view: KeyValueView) => void;
}

const FIRST_KEY = new Uint8Array(0);

/**
 * The entries as they were at one moment, while later commands change them.
 *
 * A view has the runs of ids of that moment, which never change, and keeps copies of the entries
 * that are about to be changed or removed before they are drawn: in the pages, as they may be many.
 * While it is drawn no room of an entry is used again, but for that of a copy.
 *
 * Nothing here makes an object for an entry: a million of them in a second or two is what keeps a
 * collector of garbage busy.
 */
export class KeyValueView {
  /** How many entries there are. */
  readonly count: number;
  /** Entries that were written last in this generation, or before, are as they were. */
  readonly generation: number;
  /** Where the entries are. */
  readonly pages: EntryPages;
  readonly #options: KeyValueViewOptions;
  readonly #cursor: KeyCursor;
  /** Copies of entries that were changed or removed before they were drawn. */
  readonly #kept = new Map<EntryId, EntryId>();
  /** The entry that was drawn last, as the runs know it. */
  #last: EntryId = NO_ENTRY;
  /** The copy that was drawn last. */
  #drawnCopy: EntryId = NO_ENTRY;
  #isOver = false;

  /** Begins; it is to be drawn to its end or closed. */
  constructor(options: KeyValueViewOptions) {
    this.#options = options;
    this.pages = options.pages;
    this.count = options.count;
    this.generation = options.generation;
    this.#cursor = new KeyCursor(options.pages, options.runs, FIRST_KEY);
    options.pages.hold();
  }

  /** The next entry, ascending by key, valid until the table changes; none at the end. */
  next(): EntryId {
    if (this.#isOver) return NO_ENTRY;
    const { pages } = this;
    this.#discardDrawn();
    for (let id = this.#cursor.next(); id !== NO_ENTRY; id = this.#cursor.next()) {
      const copy = this.#kept.get(id);
      if (copy !== undefined) {
        this.#kept.delete(id);
        this.#last = id;
        this.#drawnCopy = copy;
        return copy;
      }
      const isAsItWas = pages.isThere(id) && pages.generation(id) <= this.generation;
      if (!isAsItWas) continue;
      this.#last = id;
      return id;
    }
    this.close();
    return NO_ENTRY;
  }

  /** What expires an entry that {@linkcode KeyValueView.next} told. */
  attachmentOf(id: EntryId): KeyAttachment | null {
    return this.pages.attachmentOf(id);
  }

  /** Keeps an entry of this view that is about to be changed, unless it was drawn already. */
  keep(id: EntryId): void {
    const { pages } = this;
    if (this.#last !== NO_ENTRY && pages.compareKeys(id, this.#last) <= 0) return;
    this.#kept.set(id, pages.copy(id));
  }

  /** Ends it early. */
  close(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#discardDrawn();
    for (const copy of this.#kept.values()) this.pages.discard(copy);
    this.#kept.clear();
    this.pages.letGo();
    this.#options.ended(this);
  }

  #discardDrawn(): void {
    const copy = this.#drawnCopy;
    if (copy === NO_ENTRY) return;
    this.#drawnCopy = NO_ENTRY;
    this.pages.discard(copy);
  }
}

/**
 * Finds the entry of a key: a hash table (open addressing, linear probing) over typed arrays.
 *
 * ```
 * pair  | hash of the key | id of the entry, 0 for a free place |
 * ```
 *
 * The table is many small ones, chosen by the low bits of the hash, of which each grows by itself:
 * so no command ever pays for the growth of all. They are not more than that, for each is an object
 * of its own, and where few commands find the same one, none finds it in the processor's cache. The
 * order of the pairs depends on history; nothing that is replicated may be read from it. Both
 * numbers are signed in the table, for engines keep those that do not fit into 31 bits as another
 * kind of number, and compile everything twice.
 */
class KeyIndex {
  readonly #pages: EntryPages;
  readonly #parts: (Int32Array | null)[] = Array.from({ length: PARTS }, () => null);
  readonly #counts = new Uint32Array(PARTS);
  #count: number;

  /** Creates an empty table of entries in `pages`; that of an outline counts what it has not. */
  constructor(pages: EntryPages, count = 0) {
    this.#pages = pages;
    this.#count = count;
  }

  /** How many keys there are. */
  get count(): number {
    return this.#count;
  }

  /** The entry of the key with this hash that `bytes` have from `start` to `end`, or none. */
  find(hash: number, bytes: Uint8Array, start: number, end: number): EntryId {
    const pairs = this.#parts[hash & (PARTS - 1)]!;
    if (pairs === null) return NO_ENTRY;
    const mask = (pairs.length >>> 1) - 1;
    const wanted = hash | 0;
    for (let place = (hash >>> PART_BITS) & mask;; place = (place + 1) & mask) {
      const id = pairs[2 * place + 1]! >>> 0;
      if (id === NO_ENTRY) return NO_ENTRY;
      if (pairs[2 * place] === wanted && this.#pages.hasKey(id, bytes, start, end)) return id;
    }
  }

  /** Puts in the place of each hash the first entry that a search for it looks at, or none. */
  touch(hashes: Int32Array, count: number): void {
    const parts = this.#parts;
    for (let at = 0; at < count; at += 1) {
      const hash = hashes[at]!;
      const pairs = parts[hash & (PARTS - 1)]!;
      hashes[at] = pairs === null
        ? NO_ENTRY
        : pairs[2 * ((hash >>> PART_BITS) & ((pairs.length >>> 1) - 1)) + 1]!;
    }
  }

  /** Adds an entry; the caller knows that its key is not there. */
  add(hash: number, id: EntryId): void {
    const part = hash & (PARTS - 1);
    let pairs = this.#parts[part]!;
    if (pairs === null) this.#parts[part] = pairs = new Int32Array(2 * PLACES_INITIAL);
    // At most three places of four are taken.
    if (8 * this.#counts[part]! >= 3 * pairs.length) {
      this.#parts[part] = pairs = grown(pairs);
    }
    put(pairs, hash, id);
    this.#counts[part]! += 1;
    this.#count += 1;
  }

  /** Tells the place of an entry that it has another id now. */
  replace(hash: number, change: { readonly from: EntryId; readonly to: EntryId }): void {
    const pairs = this.#parts[hash & (PARTS - 1)]!;
    pairs[2 * placeOf(pairs, hash, change.from) + 1] = change.to;
  }

  /** Removes an entry and moves those behind it forward, so that no search ends too early. */
  remove(hash: number, id: EntryId): void {
    const part = hash & (PARTS - 1);
    const pairs = this.#parts[part]!;
    const mask = (pairs.length >>> 1) - 1;
    let free = placeOf(pairs, hash, id);
    let scan = (free + 1) & mask;
    for (let next = pairs[2 * scan + 1]!; next !== NO_ENTRY; next = pairs[2 * scan + 1]!) {
      // A pair may move to the free place if that is not in front of where its search starts.
      const fromHome = (scan - (pairs[2 * scan]! >>> PART_BITS)) & mask;
      if (fromHome >= ((scan - free) & mask)) {
        pairs[2 * free] = pairs[2 * scan]!;
        pairs[2 * free + 1] = next;
        free = scan;
      }
      scan = (scan + 1) & mask;
    }
    pairs[2 * free + 1] = NO_ENTRY;
    this.#counts[part]! -= 1;
    this.#count -= 1;
  }
}

function placeOf(pairs: Int32Array, hash: number, id: EntryId): number {
  const mask = (pairs.length >>> 1) - 1;
  let place = (hash >>> PART_BITS) & mask;
  while (pairs[2 * place + 1] !== (id | 0)) {
    assert(pairs[2 * place + 1] !== NO_ENTRY, "entry {} is not in the index", id);
    place = (place + 1) & mask;
  }
  return place;
}

function put(pairs: Int32Array, hash: number, id: EntryId): void {
  const mask = (pairs.length >>> 1) - 1;
  let place = (hash >>> PART_BITS) & mask;
  while (pairs[2 * place + 1] !== NO_ENTRY) place = (place + 1) & mask;
  pairs[2 * place] = hash;
  pairs[2 * place + 1] = id;
}

function grown(outgrown: Int32Array): Int32Array {
  const pairs = new Int32Array(2 * outgrown.length);
  for (let at = 0; at < outgrown.length; at += 2) {
    if (outgrown[at + 1] !== NO_ENTRY) put(pairs, outgrown[at]!, outgrown[at + 1]!);
  }
  return pairs;
}
