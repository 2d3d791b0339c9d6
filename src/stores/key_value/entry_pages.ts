/**
 * A slab allocator for the entries (key, value and metadata) of the key-value store. Entries are
 * not objects, so the garbage collector does not have to scan millions of keys.
 *
 * Each page holds slots of one size class. An entry gets a *dedicated page* if it is larger than
 * the largest slot, or if no slot page numbers are left. An entry id is a non-zero 32-bit integer:
 *
 * ```
 * id in a slot page       | page number: 18 bits, top 6 not all ones | offset / 16: 14 bits |
 * id of a dedicated page  | six ones | page number: 26 bits |
 *
 * entry    0  key hash      4  entry hash     8  createRevision    16  revision
 *         24  version      32  key length    36  value length
 *         40  generation   44  flags: 3 bits, number of the change that wrote it: 29 bits
 *         48  key, then the value at the next multiple of 4
 * ```
 *
 * The history and snapshot views copy entries. Copies are freed roughly in order of creation, so
 * they are appended to *copy pages*, which are reused once they are empty.
 *
 * While a reader has pinned the pages, freed memory is not reused, so its ids stay readable.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Bytes, Index } from "../../base/types.ts";
import {
  copyAndHashBytes,
  finishHash,
  hashInteger,
} from "../../core/state_machine/content_hash.ts";
import type { SnapshotFrameWriter } from "../../core/state_machine/snapshot_frames.ts";
import type { KeyAttachment } from "./key_value_leases.ts";

/** The location of an entry. 0 means no entry. */
export type EntryId = number;

export const NO_ENTRY: EntryId = 0;

/** Only valid until the table changes. */
export interface KeyValueEntry {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly createRevision: Index;
  readonly revision: Index;
  readonly version: number;
  /** 0 if the key has no lease. */
  readonly leaseId: Index;
  /** The key's lease or TTL, or null if the key never expires. */
  readonly attachment: KeyAttachment | null;
}

/** A supply of memory whose free space serves only one purpose. */
export interface MemoryPool {
  /** Returns the new memory, in bytes, that the pool needs to supply `amount` of its units. */
  growthFor(amount: number): number;
}

export interface MemoryDemand {
  readonly pool: MemoryPool;
  readonly amount: number;
}

/** Supplies bytes for separate allocations, and so never has free space. */
export const HEAP: MemoryPool = { growthFor: (bytes) => bytes };

const UNIT_BYTES = 16;
/** This holds a value of 16 KiB with its key, which is a common size. A dedicated page wastes more. */
const SLOT_BYTES_MAX = 17 * 1024;

const SLOT_BYTES_MIN = 64;
/** Slot sizes grow by `UNIT_BYTES` up to this size, and by one eighth above it. */
const FINE_BYTES_MAX = 512;

/** The slot size of each size class, in ascending order. */
const SLOT_SIZES: readonly number[] = slotSizes();

/** Maps a size, in multiples of `UNIT_BYTES`, to the smallest size class that can hold it. */
const SIZE_CLASSES = buildSizeClassTable();

const SLOT_BITS = 14;
const SLOT_MASK = (1 << SLOT_BITS) - 1;
const PAGE_BYTES = UNIT_BYTES << SLOT_BITS;
const DEDICATED_BITS = 26;
const DEDICATED_MASK = (1 << DEDICATED_BITS) - 1;
/** For values that fit no slot, these pages hold at least 1 TiB. */
const DEDICATED_MAX = 1 << DEDICATED_BITS;
/** These slot pages hold about 63 GiB. Higher page numbers mark dedicated pages. */
const PAGES_MAX = 2 ** (32 - SLOT_BITS) - 2 ** (DEDICATED_BITS - SLOT_BITS);
const HEADER_BYTES = 48;
/** The offset of the value if the key were empty, in 4-byte words. */
const VALUE_WORD = HEADER_BYTES / 4;

/** The number of deferred frees per allocation, limited so that no command is slow. */
const RELEASES_PER_ENTRY = 16;
const DEDICATED = -1;
const COPIES = -2;
/** Page numbers start at 1. */
const NO_PAGE = 0;
const NO_SLOT = 0xffffffff;

/** Flag: the entry was removed, but `KeyOrder` may still list its id. */
const DEAD = 1;
/** Flag: the key has a lease or a TTL. */
const ATTACHED = 2;
/** Flag: the key was deleted, and only the history still uses the entry. */
const DELETED = 4;
const CHANGE_SHIFT = 3;

// Field offsets within an entry, in elements of the typed array that reads the field.
const KEY_HASH = 0;
const HASH = 1;
const CREATE_REVISION = 1;
const REVISION = 2;
const VERSION = 3;
const KEY_BYTES = 8;
const VALUE_BYTES = 9;
const GENERATION = 10;
const FLAGS = 11;

interface Page {
  readonly bytes: Bytes;
  readonly words: Uint32Array;
  readonly numbers: Float64Array;
  readonly sizeClass: number;
  entryCount: number;
  /** The byte offset of the never-used part of the page. */
  unusedOffset: number;
  /** The head of the free list. Each free slot stores the offset of the next one. */
  freeSlot: number;
  /** True if the page is in its size class's list of pages with free slots. */
  isInFreeList: boolean;
}

interface EntryFields {
  readonly createRevision: Index;
  readonly revision: Index;
  readonly version: number;
  readonly generation: number;
  readonly attachment: KeyAttachment | null;
  /** The number of the history change that wrote the entry. */
  readonly change: number;
}

/** A placeholder that appears full, so that the first copy allocates a real page. */
const FULL_PAGE: Page = { ...makePage(0, COPIES), unusedOffset: PAGE_BYTES };

export class EntryPages {
  /** The slot pages and copy pages, by page number. */
  readonly #pages: (Page | null)[] = [null];
  readonly #freePageNumbers: number[] = [];
  readonly #dedicatedPages: (Page | null)[] = [];
  readonly #freeDedicatedIds: number[] = [];
  readonly #pagesMax: number;
  /** For each size class, the numbers of the pages that have free slots. */
  readonly #pagesWithFreeSlots: number[][] = SLOT_SIZES.map(() => []);
  /** The page to which copies are appended. */
  #copyPage = FULL_PAGE;
  #copyPageNumber = NO_PAGE;
  #spareCopyPage: Page | null = null;
  readonly #attachments = new Map<EntryId, KeyAttachment>();
  /** Entries whose free was deferred because the pages were pinned. */
  readonly #deferredFrees: EntryId[] = [];
  #pinCount = 0;
  #allocatedBytes = 0;
  /** For each size class, a pool whose unit is one slot. */
  readonly #slotPools: MemoryPool[] = SLOT_SIZES.map((_, sizeClass) => ({
    growthFor: (count) => this.#slotGrowth(sizeClass, count),
  }));
  /** The pool of the copy pages, whose unit is one byte. */
  readonly #copyPool: MemoryPool = { growthFor: (bytes) => this.#copyGrowth(bytes) };

  /** `pagesMax` limits the number of slot pages. Only tests lower it. */
  constructor(pagesMax: number = PAGES_MAX) {
    this.#pagesMax = pagesMax;
  }

  get bytes(): number {
    return this.#allocatedBytes;
  }

  /** Pins the pages until {@linkcode EntryPages.letGo} is called. */
  hold(): void {
    this.#pinCount += 1;
  }

  letGo(): void {
    assert(this.#pinCount > 0, "tried to unpin pages that are not pinned");
    this.#pinCount -= 1;
  }

  /** Performs some deferred frees. Returns false if none is possible. */
  freeSomeUnpinned(): boolean {
    if (this.#deferredFrees.length === 0 || this.#pinCount > 0) return false;
    this.#freeSomeDeferred();
    return true;
  }

  /** Returns what `allocate` or `copy` needs for an entry of this size. */
  demandOf(purpose: "entry" | "copy", keyBytes: number, valueBytes: number): MemoryDemand {
    const size = HEADER_BYTES + align4(keyBytes) + align4(valueBytes);
    if (size > SLOT_BYTES_MAX) return { pool: HEAP, amount: Math.ceil(size / 8) * 8 };
    const amount = (size + UNIT_BYTES - 1) & -UNIT_BYTES;
    if (purpose === "copy") return { pool: this.#copyPool, amount };
    return { pool: this.#slotPools[sizeClassOf(size)]!, amount: 1 };
  }

  /** Initializes only the key and value lengths. */
  allocate(keyBytes: number, valueBytes: number): EntryId {
    if (this.#deferredFrees.length > 0 && this.#pinCount === 0) this.#freeSomeDeferred();
    const size = HEADER_BYTES + align4(keyBytes) + align4(valueBytes);
    const id = size > SLOT_BYTES_MAX
      ? this.#allocateDedicatedPage(size)
      : this.#allocateSlot(sizeClassOf(size));
    const page = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    page.words[word + KEY_BYTES] = keyBytes;
    page.words[word + VALUE_BYTES] = valueBytes;
    return id;
  }

  /** Frees a removed entry. If the pages are pinned, this is deferred. */
  release(id: EntryId): void {
    if (this.#pinCount > 0) this.#deferredFrees.push(id);
    else this.#freeEntry(id);
  }

  copy(id: EntryId): EntryId {
    if (this.#deferredFrees.length > 0 && this.#pinCount === 0) this.#freeSomeDeferred();
    const { words } = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    const size = HEADER_BYTES + align4(words[word + KEY_BYTES]!) +
      align4(words[word + VALUE_BYTES]!);
    let copy: EntryId;
    if (size > SLOT_BYTES_MAX) {
      copy = this.#allocateDedicatedPage(size);
      this.#pageOf(copy).words.set(words.subarray(word, word + (size >>> 2)));
    } else {
      if (this.#copyPage.unusedOffset + size > PAGE_BYTES) this.#nextCopyPage();
      const page = this.#copyPage;
      const start = page.unusedOffset;
      page.unusedOffset = start + ((size + UNIT_BYTES - 1) & -UNIT_BYTES);
      page.entryCount += 1;
      copyWords(words, word, page.words, start >>> 2, size >>> 2);
      copy = ((this.#copyPageNumber << SLOT_BITS) | (start / UNIT_BYTES)) >>> 0;
    }
    if ((words[word + FLAGS]! & ATTACHED) !== 0) {
      this.#attachments.set(copy, this.#attachments.get(id)!);
    }
    return copy;
  }

  /** Frees a copy. If the pages are pinned, this is deferred. */
  releaseCopy(copy: EntryId): void {
    if (this.#pinCount === 0) return this.discard(copy);
    this.markDead(copy);
    this.#deferredFrees.push(copy);
  }

  /** Frees a copy even if the pages are pinned. No reader may still hold its id. */
  discard(copy: EntryId): void {
    if (this.#attachments.size > 0) this.#attachments.delete(copy);
    const number = copy >>> SLOT_BITS;
    if (number >= PAGES_MAX) return this.#freeDedicatedPage(copy);
    const page = this.#pages[number]!;
    if (page.sizeClass !== COPIES) {
      // Copies that were restored from a snapshot are stored in ordinary slots.
      this.markDead(copy);
      return this.#freeEntry(copy);
    }
    page.entryCount -= 1;
    if (page.entryCount > 0) return;
    page.unusedOffset = 0;
    if (number === this.#copyPageNumber) return;
    if (this.#spareCopyPage === null) this.#spareCopyPage = page;
    else this.#allocatedBytes -= PAGE_BYTES;
    this.#pages[number] = null;
    this.#freePageNumbers.push(number);
  }

  /** True if a value of this length can overwrite the entry in place. */
  fits(id: EntryId, valueBytes: number): boolean {
    const { words, sizeClass } = this.#pageOf(id);
    const size = HEADER_BYTES + align4(words[wordOffsetInPage(id) + KEY_BYTES]!) +
      align4(valueBytes);
    if (sizeClass === DEDICATED) return words[wordOffsetInPage(id) + VALUE_BYTES] === valueBytes;
    return size <= SLOT_BYTES_MAX && sizeClassOf(size) === sizeClass;
  }

  writeKey(id: EntryId, keyHash: number, bytes: Uint8Array, start = 0): void {
    const page = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    const end = start + page.words[word + KEY_BYTES]!;
    assert(end <= bytes.length, "a key ends at {}, but the buffer has {} bytes", end, bytes.length);
    page.words[word + KEY_HASH] = keyHash;
    let at = 4 * word + HEADER_BYTES;
    for (let i = start; i < end; i += 1) page.bytes[at++] = bytes[i]!;
  }

  /**
   * Prefetches three cache lines per entry. The return value only prevents the compiler from
   * removing the reads.
   */
  touch(ids: Int32Array, count: number): number {
    let sum = 0;
    for (let at = 0; at < count; at += 1) {
      if (ids[at] === NO_ENTRY) continue;
      const { words } = this.#pageOf(ids[at]!);
      const word = wordOffsetInPage(ids[at]!);
      const last = words.length - 1;
      sum ^= words[word]! ^ words[Math.min(word + 16, last)]! ^ words[Math.min(word + 32, last)]!;
    }
    return sum;
  }

  /** Returns the combined hash of the key and the value. The value must fit in the entry. */
  writeValue(id: EntryId, bytes: Uint8Array, start = 0, end: number = bytes.length): number {
    const { words } = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    words[word + VALUE_BYTES] = end - start;
    const toWord = word + VALUE_WORD + (align4(words[word + KEY_BYTES]!) >>> 2);
    return copyAndHashBytes(words[word + KEY_HASH]! | 0, bytes, start, end, words, toWord);
  }

  writeFields(id: EntryId, fields: EntryFields): void {
    const page = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    const number = word >>> 1;
    const { attachment } = fields;
    if (attachment !== null) this.#attachments.set(id, attachment);
    else if ((page.words[word + FLAGS]! & ATTACHED) !== 0) this.#attachments.delete(id);
    page.numbers[number + CREATE_REVISION] = fields.createRevision;
    page.numbers[number + REVISION] = fields.revision;
    page.numbers[number + VERSION] = fields.version;
    page.words[word + GENERATION] = fields.generation;
    const flags = attachment === null ? 0 : ATTACHED;
    page.words[word + FLAGS] = flags | (fields.change << CHANGE_SHIFT);
  }

  /** The entry stays readable until it is released. */
  markDead(id: EntryId): void {
    const { words } = this.#pageOf(id);
    const word = wordOffsetInPage(id) + FLAGS;
    // A reader that has pinned the pages may still need the attachment.
    if (this.#pinCount === 0 && (words[word]! & ATTACHED) !== 0) this.#removeAttachment(id);
    words[word]! |= DEAD;
  }

  /** Marks a key as deleted by history change number `change`. */
  markGone(id: EntryId, change: number): void {
    const { words } = this.#pageOf(id);
    words[wordOffsetInPage(id) + FLAGS]! |= DELETED;
    words[wordOffsetInPage(id) + GENERATION] = change;
  }

  isDead(id: EntryId): boolean {
    return (this.#pageOf(id).words[wordOffsetInPage(id) + FLAGS]! & DEAD) !== 0;
  }

  isGone(id: EntryId): boolean {
    return (this.#pageOf(id).words[wordOffsetInPage(id) + FLAGS]! & DELETED) !== 0;
  }

  /** True if the entry holds the current value of an existing key. */
  isThere(id: EntryId): boolean {
    return (this.#pageOf(id).words[wordOffsetInPage(id) + FLAGS]! & (DEAD | DELETED)) === 0;
  }

  isAttached(id: EntryId): boolean {
    return (this.#pageOf(id).words[wordOffsetInPage(id) + FLAGS]! & ATTACHED) !== 0;
  }

  attachmentOf(id: EntryId): KeyAttachment | null {
    return this.isAttached(id) ? this.#attachments.get(id)! : null;
  }

  /** Returns the low 29 bits of the number of the history change that wrote the entry. */
  change(id: EntryId): number {
    return this.#pageOf(id).words[wordOffsetInPage(id) + FLAGS]! >>> CHANGE_SHIFT;
  }

  setChange(id: EntryId, change: number): void {
    const { words } = this.#pageOf(id);
    const word = wordOffsetInPage(id) + FLAGS;
    words[word] = (words[word]! & ((1 << CHANGE_SHIFT) - 1)) | (change << CHANGE_SHIFT);
  }

  keyHash(id: EntryId): number {
    return this.#pageOf(id).words[wordOffsetInPage(id) + KEY_HASH]! | 0;
  }

  hash(id: EntryId): number {
    return this.#pageOf(id).words[wordOffsetInPage(id) + HASH]! | 0;
  }

  /** Supplements `hash`, which does not cover the key if the value is empty. Otherwise 0. */
  emptyValueHash(id: EntryId): number {
    return this.valueBytes(id) > 0 ? 0 : finishHash(hashInteger(this.keyHash(id), this.hash(id)));
  }

  setHash(id: EntryId, hash: number): void {
    this.#pageOf(id).words[wordOffsetInPage(id) + HASH] = hash;
  }

  createRevision(id: EntryId): Index {
    return this.#pageOf(id).numbers[(wordOffsetInPage(id) >>> 1) + CREATE_REVISION]!;
  }

  revision(id: EntryId): Index {
    return this.#pageOf(id).numbers[(wordOffsetInPage(id) >>> 1) + REVISION]!;
  }

  version(id: EntryId): number {
    return this.#pageOf(id).numbers[(wordOffsetInPage(id) >>> 1) + VERSION]!;
  }

  /**
   * Returns the number of snapshot views created before the entry was last written. After
   * `markGone`, returns the number of the deleting change instead.
   */
  generation(id: EntryId): number {
    return this.#pageOf(id).words[wordOffsetInPage(id) + GENERATION]!;
  }

  /** Does not copy. The bytes are valid until the entry is released. */
  key(id: EntryId): Bytes {
    const { bytes, words } = this.#pageOf(id);
    const start = 4 * wordOffsetInPage(id) + HEADER_BYTES;
    return bytes.subarray(start, start + words[wordOffsetInPage(id) + KEY_BYTES]!);
  }

  /** Does not copy. The bytes are valid until the entry is overwritten or released. */
  value(id: EntryId): Bytes {
    const { bytes, words } = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    const start = 4 * word + HEADER_BYTES + align4(words[word + KEY_BYTES]!);
    return bytes.subarray(start, start + words[word + VALUE_BYTES]!);
  }

  /** The key and value are only valid until the entry is overwritten or released. */
  entry(id: EntryId): KeyValueEntry {
    const attachment = this.attachmentOf(id);
    return {
      key: this.key(id),
      value: this.value(id),
      createRevision: this.createRevision(id),
      revision: this.revision(id),
      version: this.version(id),
      leaseId: attachment === null ? 0 : attachment.leaseId,
      attachment,
    };
  }

  keyBytes(id: EntryId): number {
    return this.#pageOf(id).words[wordOffsetInPage(id) + KEY_BYTES]!;
  }

  valueBytes(id: EntryId): number {
    return this.#pageOf(id).words[wordOffsetInPage(id) + VALUE_BYTES]!;
  }

  contentBytes(id: EntryId): number {
    const { words } = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    return words[word + KEY_BYTES]! + words[word + VALUE_BYTES]!;
  }

  /** Appends the key, and optionally the value, to a snapshot. */
  writeTo(writer: SnapshotFrameWriter, id: EntryId, withValue: boolean): void {
    const { words } = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    const keyBytes = words[word + KEY_BYTES]!;
    writer.putWords(words, word + VALUE_WORD, keyBytes);
    if (!withValue) return;
    writer.putWords(
      words,
      word + VALUE_WORD + (align4(keyBytes) >>> 2),
      words[word + VALUE_BYTES]!,
    );
  }

  hasKey(id: EntryId, other: Uint8Array, start: number, end: number): boolean {
    const { bytes, words } = this.#pageOf(id);
    const word = wordOffsetInPage(id);
    if (words[word + KEY_BYTES] !== end - start) return false;
    let at = 4 * word + HEADER_BYTES;
    for (let i = start; i < end; i += 1) if (bytes[at++] !== other[i]) return false;
    return true;
  }

  /** Applies `bigEndianWord` to the key at `offset`. */
  keyWord(id: EntryId, offset: number): number {
    const { bytes, words } = this.#pageOf(id);
    const start = 4 * wordOffsetInPage(id) + HEADER_BYTES;
    return bigEndianWord(bytes, start + offset, start + words[wordOffsetInPage(id) + KEY_BYTES]!);
  }

  compareKeys(one: EntryId, other: EntryId): number {
    const first = this.#pageOf(one);
    const second = this.#pageOf(other);
    const firstBytes = first.words[wordOffsetInPage(one) + KEY_BYTES]!;
    const secondBytes = second.words[wordOffsetInPage(other) + KEY_BYTES]!;
    const length = Math.min(firstBytes, secondBytes);
    const start = 4 * wordOffsetInPage(one) + HEADER_BYTES;
    const otherStart = 4 * wordOffsetInPage(other) + HEADER_BYTES;
    // Keys often share a long prefix, which is skipped four bytes at a time.
    let i = 0;
    for (; i + 4 <= length; i += 4) {
      if (first.words[(start + i) >> 2] !== second.words[(otherStart + i) >> 2]) break;
    }
    for (; i < length; i += 1) {
      const difference = first.bytes[start + i]! - second.bytes[otherStart + i]!;
      if (difference !== 0) return difference;
    }
    return firstBytes - secondBytes;
  }

  compareTo(id: EntryId, key: Uint8Array): number {
    const { bytes, words } = this.#pageOf(id);
    const keyBytes = words[wordOffsetInPage(id) + KEY_BYTES]!;
    const length = Math.min(keyBytes, key.length);
    const start = 4 * wordOffsetInPage(id) + HEADER_BYTES;
    for (let i = 0; i < length; i += 1) {
      const difference = bytes[start + i]! - key[i]!;
      if (difference !== 0) return difference;
    }
    return keyBytes - key.length;
  }

  #slotGrowth(sizeClass: number, count: number): number {
    const slotsPerPage = Math.floor(PAGE_BYTES / SLOT_SIZES[sizeClass]!);
    let missing = count;
    for (const number of this.#pagesWithFreeSlots[sizeClass]!) {
      missing -= slotsPerPage - this.#pages[number]!.entryCount;
      if (missing <= 0) return 0;
    }
    return PAGE_BYTES * Math.ceil(missing / slotsPerPage);
  }

  #copyGrowth(bytes: number): number {
    if (this.#copyPage.unusedOffset + bytes <= PAGE_BYTES) return 0;
    // A copy that does not fit leaves the end of its page unused.
    const pageCount = Math.ceil(bytes / (PAGE_BYTES - SLOT_BYTES_MAX));
    return PAGE_BYTES * (this.#spareCopyPage === null ? pageCount : pageCount - 1);
  }

  #removeAttachment(id: EntryId): void {
    this.#attachments.delete(id);
    this.#pageOf(id).words[wordOffsetInPage(id) + FLAGS]! &= ~ATTACHED;
  }

  #pageOf(id: EntryId): Page {
    const number = id >>> SLOT_BITS;
    return number < PAGES_MAX ? this.#pages[number]! : this.#dedicatedPages[id & DEDICATED_MASK]!;
  }

  #freeSomeDeferred(): void {
    const countMin = Math.max(0, this.#deferredFrees.length - RELEASES_PER_ENTRY);
    while (this.#deferredFrees.length > countMin) this.#freeEntry(this.#deferredFrees.pop()!);
  }

  #nextCopyPage(): void {
    const number = this.#freePageNumbers.pop() ?? this.#pages.length;
    assert(number < PAGES_MAX, () => `there are more than ${PAGES_MAX} pages`);
    if (this.#spareCopyPage === null) this.#allocatedBytes += PAGE_BYTES;
    this.#copyPage = this.#spareCopyPage ?? makePage(PAGE_BYTES, COPIES);
    this.#spareCopyPage = null;
    this.#copyPageNumber = number;
    this.#pages[number] = this.#copyPage;
  }

  #freeEntry(id: EntryId): void {
    const number = id >>> SLOT_BITS;
    const page = this.#pageOf(id);
    assert(this.isDead(id), () => `entry ${id} was released before it was removed`);
    if (this.isAttached(id)) this.#removeAttachment(id);
    if (page.sizeClass === COPIES) return this.discard(id);
    if (page.sizeClass === DEDICATED) return this.#freeDedicatedPage(id);
    page.words[wordOffsetInPage(id) + KEY_HASH] = page.freeSlot;
    page.freeSlot = id & SLOT_MASK;
    page.entryCount -= 1;
    assert(
      page.entryCount >= 0,
      () => `page ${number} has a negative entry count: ${page.entryCount}`,
    );
    if (page.entryCount === 0) this.#freePage(number);
    else if (!page.isInFreeList) this.#markPageAvailable(page, number);
  }

  #allocateSlot(sizeClass: number): EntryId {
    const listed = this.#pagesWithFreeSlots[sizeClass]!;
    const size = SLOT_SIZES[sizeClass]!;
    const number = listed[listed.length - 1] ?? this.#newPage(sizeClass);
    if (number === NO_PAGE) return this.#allocateDedicatedPage(size);
    const page = this.#pages[number]!;
    let slot = page.freeSlot;
    if (slot === NO_SLOT) {
      slot = page.unusedOffset / UNIT_BYTES;
      page.unusedOffset += size;
    } else page.freeSlot = page.words[(slot * UNIT_BYTES) >>> 2]!;
    page.entryCount += 1;
    if (page.freeSlot === NO_SLOT && page.unusedOffset + size > PAGE_BYTES) {
      page.isInFreeList = false;
      listed.pop();
    }
    return ((number << SLOT_BITS) | slot) >>> 0;
  }

  get hasDedicatedPages(): boolean {
    return this.#dedicatedPages.length > this.#freeDedicatedIds.length;
  }

  #allocateDedicatedPage(size: number): EntryId {
    const number = this.#freeDedicatedIds.pop() ?? this.#dedicatedPages.length;
    assert(
      number < DEDICATED_MAX,
      () => `more than ${DEDICATED_MAX} entries have pages of their own`,
    );
    const page = makePage(Math.ceil(size / 8) * 8, DEDICATED);
    this.#dedicatedPages[number] = page;
    this.#allocatedBytes += page.bytes.length;
    return ((PAGES_MAX << SLOT_BITS) | number) >>> 0;
  }

  #freeDedicatedPage(id: EntryId): void {
    const number = id & DEDICATED_MASK;
    this.#allocatedBytes -= this.#dedicatedPages[number]!.bytes.length;
    this.#dedicatedPages[number] = null;
    this.#freeDedicatedIds.push(number);
  }

  /** Returns `NO_PAGE` if no page numbers are left. */
  #newPage(sizeClass: number): number {
    const number = this.#freePageNumbers.pop() ?? this.#pages.length;
    if (number >= this.#pagesMax) return NO_PAGE;
    const page = makePage(PAGE_BYTES, sizeClass);
    this.#pages[number] = page;
    this.#allocatedBytes += PAGE_BYTES;
    this.#markPageAvailable(page, number);
    return number;
  }

  #markPageAvailable(page: Page, number: number): void {
    page.isInFreeList = true;
    this.#pagesWithFreeSlots[page.sizeClass]!.push(number);
  }

  #freePage(number: number): void {
    const { isInFreeList, sizeClass } = this.#pages[number]!;
    if (isInFreeList) {
      const listed = this.#pagesWithFreeSlots[sizeClass]!;
      // Keep the last available page, so that a single key does not repeatedly allocate and free
      // it.
      if (listed.length === 1) return;
      listed.splice(listed.indexOf(number), 1);
    }
    this.#allocatedBytes -= PAGE_BYTES;
    this.#pages[number] = null;
    this.#freePageNumbers.push(number);
  }
}

/** Reads four bytes, padded with zeros from `end` on. Integer order matches byte order. */
export function bigEndianWord(bytes: Uint8Array, at: number, end: number): number {
  if (at + 4 <= end) {
    return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) |
      bytes[at + 3]!) >>> 0;
  }
  let word = 0;
  for (let i = at; i < at + 4; i += 1) word = (word << 8) | (i < end ? bytes[i]! : 0);
  return word >>> 0;
}

function copyWords(
  from: Uint32Array,
  fromWord: number,
  to: Uint32Array,
  toWord: number,
  count: number,
): void {
  for (let at = 0; at < count; at += 1) to[toWord + at] = from[fromWord + at]!;
}

function makePage(bytes: number, sizeClass: number): Page {
  const buffer = new ArrayBuffer(bytes);
  return {
    bytes: new Uint8Array(buffer),
    words: new Uint32Array(buffer),
    numbers: new Float64Array(buffer),
    sizeClass,
    entryCount: 0,
    unusedOffset: 0,
    freeSlot: NO_SLOT,
    isInFreeList: false,
  };
}

function align4(bytes: number): number {
  return (bytes + 3) & ~3;
}

function wordOffsetInPage(id: EntryId): number {
  return id >>> SLOT_BITS < PAGES_MAX ? (id & SLOT_MASK) << 2 : 0;
}

function sizeClassOf(bytes: number): number {
  return SIZE_CLASSES[(bytes + UNIT_BYTES - 1) >>> 4]!;
}

function slotSizes(): number[] {
  const sizes: number[] = [];
  for (let size = SLOT_BYTES_MIN; size <= FINE_BYTES_MAX; size += UNIT_BYTES) sizes.push(size);
  while (sizes.at(-1)! < SLOT_BYTES_MAX) {
    const size = Math.ceil((sizes.at(-1)! * 9) / 8 / UNIT_BYTES) * UNIT_BYTES;
    sizes.push(Math.min(size, SLOT_BYTES_MAX));
  }
  return sizes;
}

function buildSizeClassTable(): Uint8Array {
  const numbers = new Uint8Array(SLOT_BYTES_MAX / UNIT_BYTES + 1);
  let number = 0;
  for (let units = 0; units < numbers.length; units += 1) {
    while (SLOT_SIZES[number]! < units * UNIT_BYTES) number += 1;
    numbers[units] = number;
  }
  return numbers;
}
