/**
 * The content of one simulated file, both in the page cache and on disk.
 *
 * The kernel writes 512-byte sectors back to disk at any time and in any order. After a power loss,
 * each unsynced sector independently has its old, its new or an intermediate content. A single
 * sector is never torn. The file size lies between the old and the new size.
 *
 * After a failed write-back, the kernel marks the pages as clean and never writes them, as Linux
 * does. Reads return the new bytes until the pages are evicted, and the older bytes afterwards.
 *
 * For speed, pages that have only ever held zeros are not allocated, the cache and the disk share
 * pages copy-on-write, and freed pages are reused.
 */
import { assert } from "../../../base/assert.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { Prng } from "../prng.ts";
import { type FileLoss, RandomPowerLoss, SECTOR_BYTES } from "./power_loss.ts";

const PAGE_BYTES = 4096;
const SECTORS_PER_PAGE = PAGE_BYTES / SECTOR_BYTES;
const ALL_SECTORS = (1 << SECTORS_PER_PAGE) - 1;
const ZERO_PAGE_CHECKSUM = crc32(new Uint8Array(PAGE_BYTES));

/** Page contents by page number. A missing page contains only zeros. */
type Pages = Map<number, Uint8Array>;

/** `sectorMask` has one bit for each changed sector. Null `bytes` means a page of zeros. */
interface PageChange {
  readonly sectorMask: number;
  readonly bytes: Uint8Array | null;
}

/** The dirty pages and the file size at the start of a sync. */
export interface SyncBatch {
  readonly pages: ReadonlyMap<number, PageChange>;
  readonly sizeBytes: number;
}

/** A failed write-back. Each descriptor reports it to one sync. */
export interface WriteBackFailure {
  readonly error: Error;
  /** After a report, a descriptor that is opened later misses the failure. */
  isReported: boolean;
}

export class SimulatedInode {
  readonly #prng: Prng;
  #cachedPages: Pages = new Map();
  #durablePages: Pages = new Map();
  #sizeBytes = 0;
  #durableSizeBytes = 0;
  /**
   * For each page, the sectors that changed since the last sync started. Invariant: the cached
   * buffer of such a page is not shared, so it can be modified in place.
   */
  #dirtySectorMasks = new Map<number, number>();
  /** The syncs in progress, oldest first. */
  #pendingSyncs: SyncBatch[] = [];
  /** Pages that a failed write-back marked as clean, although they differ from the disk. */
  readonly #failedPages = new Set<number>();
  /** Pages that count as absent from the cache. This only makes their next read slower. */
  #coldPages = new Set<number>();
  /** A forked file shares page buffers with its copy, so they must never be reused. */
  #isForked = false;
  readonly #pagePool: Uint8Array[];
  /** The handles of a crashed process stay counted. */
  openCount = 0;
  /** The latest failed write-back since the host has booted. */
  lastFailure: WriteBackFailure | null = null;

  /** All files of one disk share the buffer pool `sparePages`. */
  constructor(prng: Prng, sparePages: Uint8Array[] = []) {
    this.#prng = prng;
    this.#pagePool = sparePages;
  }

  /** Includes unsynced changes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The number of allocated pages in the cache. */
  get pageCount(): number {
    return this.#cachedPages.size;
  }

  /** Writes only to the page cache. */
  write(bytes: Uint8Array, position: number): void {
    assert(position >= 0, () => `position ${position} is negative`);
    const end = position + bytes.length;
    let zero: boolean | null = null;
    for (let at = position; at < end;) {
      const page = Math.floor(at / PAGE_BYTES);
      const pageEnd = Math.min(end, (page + 1) * PAGE_BYTES);
      this.#coldPages.delete(page);
      if (!this.#cachedPages.has(page) && !this.#durablePages.has(page)) zero ??= isZero(bytes);
      const skip = zero === true && !this.#cachedPages.has(page) && !this.#durablePages.has(page);
      if (!skip) {
        const isWhole = at === position && pageEnd === end;
        const part = isWhole ? bytes : bytes.subarray(at - position, pageEnd - position);
        this.#writePage(page, at, part);
      }
      at = pageEnd;
    }
    if (end > this.#sizeBytes) this.#sizeBytes = end;
  }

  read(target: Uint8Array, position: number): number {
    assert(position >= 0, () => `position ${position} is negative`);
    const end = Math.min(position + target.length, this.#sizeBytes);
    for (let at = position; at < end;) {
      const page = Math.floor(at / PAGE_BYTES);
      const pageEnd = Math.min(end, (page + 1) * PAGE_BYTES);
      const bytes = this.#cachedPages.get(page);
      this.#coldPages.delete(page);
      if (bytes === undefined) target.fill(0, at - position, pageEnd - position);
      else if (pageEnd - at === PAGE_BYTES) target.set(bytes, at - position);
      else {
        const offset = at - page * PAGE_BYTES;
        target.set(bytes.subarray(offset, offset + pageEnd - at), at - position);
      }
      at = pageEnd;
    }
    return Math.max(0, end - position);
  }

  /** Makes the next read of each synced page go to the disk. */
  dropCache(): void {
    const pages = Array.from({ length: this.#durableSizeBytes / PAGE_BYTES }, (_, page) => page);
    this.#coldPages = new Set(pages.filter((page) => !this.#dirtySectorMasks.has(page)));
  }

  /** True if a range has a page that was neither read nor written since `dropCache`. */
  isCold(position: number, bytes: number): boolean {
    if (this.#coldPages.size === 0) return false;
    const end = position + bytes;
    for (let page = Math.floor(position / PAGE_BYTES); page * PAGE_BYTES < end; page++) {
      if (this.#coldPages.has(page)) return true;
    }
    return false;
  }

  /** Returns the bytes on the disk, without the changes that only the cache has. */
  durableContent(): Uint8Array {
    const content = new Uint8Array(this.#durableSizeBytes);
    for (const [page, bytes] of this.#durablePages) {
      const at = page * PAGE_BYTES;
      if (at < content.length) content.set(bytes.subarray(0, content.length - at), at);
    }
    return content;
  }

  truncate(sizeBytes: number): void {
    assert(sizeBytes >= 0, () => `sizeBytes ${sizeBytes} is negative`);
    if (sizeBytes < this.#sizeBytes) {
      const firstPage = Math.ceil(sizeBytes / PAGE_BYTES);
      const cut = (pages: Pages) => [...pages.keys()].filter((page) => page >= firstPage);
      for (const page of new Set([...cut(this.#cachedPages), ...cut(this.#durablePages)])) {
        this.#cachedPages.delete(page);
        this.#dirtySectorMasks.set(page, ALL_SECTORS);
      }
      const tail = firstPage * PAGE_BYTES - sizeBytes;
      if (tail > 0 && this.#cachedPages.has(firstPage - 1)) {
        this.#writePage(firstPage - 1, sizeBytes, new Uint8Array(tail));
      }
    }
    this.#sizeBytes = sizeBytes;
  }

  /** Pass the result to `completeSync` or `failSync`. */
  beginSync(): SyncBatch {
    const batch: SyncBatch = { pages: this.#dirtyPages(), sizeBytes: this.#sizeBytes };
    this.#dirtySectorMasks = new Map();
    this.#pendingSyncs.push(batch);
    return batch;
  }

  /** Makes `batch` and all earlier batches durable. */
  completeSync(batch: SyncBatch): void {
    for (const done of this.#takeSyncsUpTo(batch)) {
      for (const [page, change] of done.pages) {
        const whole = change.sectorMask === ALL_SECTORS || !this.#failedPages.has(page);
        if (change.sectorMask === ALL_SECTORS) this.#failedPages.delete(page);
        if (whole) this.#replaceDurablePage(page, change.bytes);
        else mergePage(this.#durablePages, page, change);
      }
      this.#durableSizeBytes = done.sizeBytes;
    }
    assert(!this.#pendingSyncs.includes(batch), "the completed sync batch is still pending");
  }

  failSync(batch: SyncBatch): void {
    for (const failed of this.#takeSyncsUpTo(batch)) {
      for (const page of failed.pages.keys()) this.#failedPages.add(page);
      // The size is metadata, so the journal persists it even though the data write failed.
      this.#durableSizeBytes = failed.sizeBytes;
    }
  }

  /** Marks some or all of the dirty pages as clean, without writing them. */
  failWriteBack(): void {
    const share = this.#prng.pick([0.5, 1]);
    for (const page of this.#dirtySectorMasks.keys()) {
      // A page without cached bytes stands for a truncation, which is metadata.
      if (!this.#cachedPages.has(page) || !this.#prng.chance(share)) continue;
      this.#dirtySectorMasks.delete(page);
      this.#failedPages.add(page);
    }
  }

  /** Replaces the cached bytes whose write-back has failed with the bytes on the disk. */
  evictFailedPages(): void {
    for (const page of this.#failedPages) {
      let clean = ALL_SECTORS & ~(this.#dirtySectorMasks.get(page) ?? 0);
      for (const later of this.#pendingSyncs) clean &= ~(later.pages.get(page)?.sectorMask ?? 0);
      if (clean === 0 || !this.#cachedPages.has(page)) continue;
      mergePage(this.#cachedPages, page, {
        sectorMask: clean,
        bytes: this.#durablePages.get(page) ?? null,
      });
    }
  }

  /** Writes a random subset of the dirty sectors to disk, as the kernel does in the background. */
  writeBack(): void {
    for (const [page, mask] of this.#dirtySectorMasks) {
      const chosen = mask & this.#prng.uint32() & ALL_SECTORS;
      if (chosen === 0) continue;
      const change = { sectorMask: chosen, bytes: this.#cachedPages.get(page) ?? null };
      const own = this.#isForked ? undefined : this.#durablePages.get(page);
      if (own === undefined) mergePage(this.#durablePages, page, change);
      else copySectors(own, change);
    }
  }

  losePower(loss: FileLoss = new RandomPowerLoss(this.#prng).nextFileLoss()): void {
    const last = this.beginSync();
    const sizes = [this.#durableSizeBytes];
    for (const batch of this.#takeSyncsUpTo(last)) {
      sizes.push(batch.sizeBytes);
      for (const [page, { sectorMask, bytes }] of batch.pages) {
        const changed = changedSectors(this.#durablePages.get(page) ?? null, { sectorMask, bytes });
        let kept = 0;
        for (let sector = 0; sector < SECTORS_PER_PAGE; sector++) {
          const bit = 1 << sector;
          if (loss.keepsSector((changed & bit) !== 0)) kept |= bit;
        }
        if ((kept & changed) === 0) continue;
        mergePage(this.#durablePages, page, { sectorMask: kept & changed, bytes });
      }
    }
    this.#cachedPages = new Map(this.#durablePages);
    this.#dirtySectorMasks.clear();
    this.#failedPages.clear();
    this.lastFailure = null;
    this.#resetSize(loss.survivingSize(sizes));
  }

  /** Recycles the pages after the removal of the file is durable. */
  recyclePages(): void {
    if (this.openCount > 0 || this.#isForked || this.#pendingSyncs.length > 0) return;
    for (const bytes of this.#cachedPages.values()) this.#pagePool.push(bytes);
    this.#cachedPages.clear();
    this.#durablePages.clear();
  }

  fork(prng: Prng): SimulatedInode {
    const copy = new SimulatedInode(prng);
    this.#isForked = copy.#isForked = true;
    copy.#cachedPages = new Map(this.#cachedPages);
    for (const page of this.#dirtySectorMasks.keys()) {
      const bytes = this.#cachedPages.get(page);
      if (bytes !== undefined) copy.#cachedPages.set(page, bytes.slice());
    }
    copy.#durablePages = new Map(this.#durablePages);
    copy.#sizeBytes = this.#sizeBytes;
    copy.#durableSizeBytes = this.#durableSizeBytes;
    copy.#dirtySectorMasks = new Map(this.#dirtySectorMasks);
    copy.#pendingSyncs = [...this.#pendingSyncs];
    for (const page of this.#failedPages) copy.#failedPages.add(page);
    copy.lastFailure = this.lastFailure && { ...this.lastFailure };
    return copy;
  }

  /** Two files with the same fingerprint behave identically from now on. */
  fingerprint(): string {
    const last = { pages: this.#dirtyPages(), sizeBytes: this.#sizeBytes };
    const pending = new Set<number>();
    const batches = [...this.#pendingSyncs, last].map(({ pages, sizeBytes }) => {
      const changes = [];
      for (const [page, change] of pages) {
        // Skip a write that matches the disk, unless an earlier change to this page is pending.
        const durable = this.#durablePages.get(page) ?? null;
        if (!pending.has(page) && changedSectors(durable, change) === 0) continue;
        pending.add(page);
        changes.push(`${page}:${change.sectorMask}:${pageChecksum(change.bytes)}`);
      }
      return `${sizeBytes}(${changes.join(" ")})`;
    });
    const forsaken = [...this.#failedPages].map((page) =>
      `${page}:${pageChecksum(this.#cachedPages.get(page) ?? null)}`
    );
    return [
      `${this.#durableSizeBytes}(${describePages(this.#durablePages)})`,
      ...batches.filter((batch) => batch !== `${this.#durableSizeBytes}()`),
      ...forsaken,
    ].join(" ");
  }

  corrupt(position: number, mask: number): void {
    assert(
      position < this.#sizeBytes,
      () => `position ${position} is outside the file of ${this.#sizeBytes} bytes`,
    );
    assert((mask & 0xff) !== 0, () => `mask ${mask} flips no bit`);
    const page = Math.floor(position / PAGE_BYTES);
    for (const pages of [this.#cachedPages, this.#durablePages]) {
      const bytes = (pages.get(page) ?? new Uint8Array(PAGE_BYTES)).slice();
      bytes[position - page * PAGE_BYTES] = (bytes[position - page * PAGE_BYTES] as number) ^ mask;
      pages.set(page, bytes);
    }
  }

  #dirtyPages(): SyncBatch["pages"] {
    const pages = new Map<number, PageChange>();
    for (const [page, sectorMask] of this.#dirtySectorMasks) {
      pages.set(page, { sectorMask, bytes: this.#cachedPages.get(page) ?? null });
    }
    return pages;
  }

  #writePage(page: number, at: number, bytes: Uint8Array): void {
    let target = this.#cachedPages.get(page);
    const owned = this.#dirtySectorMasks.get(page);
    if (target === undefined) {
      target = this.#pagePool.pop()?.fill(0) ?? new Uint8Array(PAGE_BYTES);
      this.#cachedPages.set(page, target);
    } else if (owned === undefined) {
      target = this.#copyPage(target);
      this.#cachedPages.set(page, target);
    }
    const offset = at - page * PAGE_BYTES;
    assert(
      offset >= 0 && offset + bytes.length <= PAGE_BYTES,
      () => `the write at offset ${offset} does not fit into the page`,
    );
    target.set(bytes, offset);
    const first = Math.floor(offset / SECTOR_BYTES);
    const last = Math.floor((offset + bytes.length - 1) / SECTOR_BYTES);
    this.#dirtySectorMasks.set(page, (owned ?? 0) | ((2 << last) - (1 << first)));
  }

  #copyPage(bytes: Uint8Array): Uint8Array {
    const copy = this.#pagePool.pop() ?? new Uint8Array(PAGE_BYTES);
    copy.set(bytes);
    return copy;
  }

  /** The old buffer can be reused, because the cache copied the page before modifying it. */
  #replaceDurablePage(page: number, bytes: Uint8Array | null): void {
    const old = this.#durablePages.get(page);
    if (old !== undefined && !this.#isForked) this.#pagePool.push(old);
    if (bytes === null) this.#durablePages.delete(page);
    else this.#durablePages.set(page, bytes);
  }

  /** Removes the batches up to and including `batch`. Returns none if a power loss discarded it. */
  #takeSyncsUpTo(batch: SyncBatch): SyncBatch[] {
    return this.#pendingSyncs.splice(0, this.#pendingSyncs.indexOf(batch) + 1);
  }

  #resetSize(sizeBytes: number): void {
    this.#sizeBytes = Infinity;
    this.truncate(sizeBytes);
    this.#durablePages = new Map(this.#cachedPages);
    this.#durableSizeBytes = sizeBytes;
    this.#dirtySectorMasks.clear();
  }
}

function changedSectors(durable: Uint8Array | null, change: PageChange): number {
  let changed = 0;
  for (let sector = 0; sector < SECTORS_PER_PAGE; sector++) {
    if ((change.sectorMask & (1 << sector)) === 0) continue;
    for (let at = sector * SECTOR_BYTES; at < (sector + 1) * SECTOR_BYTES; at++) {
      if ((durable?.[at] ?? 0) === (change.bytes?.[at] ?? 0)) continue;
      changed |= 1 << sector;
      break;
    }
  }
  return changed;
}

function describePages(pages: Pages): string {
  return [...pages]
    .map(([page, bytes]) => [page, pageChecksum(bytes)] as const)
    .filter(([, checksum]) => checksum !== ZERO_PAGE_CHECKSUM)
    .sort(([one], [other]) => one - other)
    .map(([page, checksum]) => `${page}:${checksum}`)
    .join(" ");
}

function pageChecksum(bytes: Uint8Array | null): number {
  return bytes === null ? ZERO_PAGE_CHECKSUM : crc32(bytes);
}

/** Replaces the page with a modified copy, because the old buffer may be shared. */
function mergePage(pages: Pages, page: number, change: PageChange): void {
  const merged = pages.get(page)?.slice() ?? new Uint8Array(PAGE_BYTES);
  copySectors(merged, change);
  pages.set(page, merged);
}

function copySectors(target: Uint8Array, { sectorMask, bytes }: PageChange): void {
  for (let sector = 0; sector < SECTORS_PER_PAGE; sector++) {
    if ((sectorMask & (1 << sector)) === 0) continue;
    const start = sector * SECTOR_BYTES;
    const end = start + SECTOR_BYTES;
    if (bytes === null) target.fill(0, start, end);
    else target.set(bytes.subarray(start, end), start);
  }
}

function isZero(bytes: Uint8Array): boolean {
  let position = 0;
  if (bytes.byteOffset % 4 === 0) {
    const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length >> 2);
    for (let word = 0; word < words.length; word++) if (words[word] !== 0) return false;
    position = words.length * 4;
  }
  for (; position < bytes.length; position++) if (bytes[position] !== 0) return false;
  return true;
}
