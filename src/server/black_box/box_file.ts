/**
 * Persists the flight recorder's pages. Each page slot has a fixed offset in the file.
 *
 * Writes run outside the event loop, one at a time. The file is synced only after a fault or on
 * close, so a power loss can lose recent pages. A full, slow or broken disk never affects the node
 * through this file: pages that could not be written stay dirty, and are retried with the next
 * write.
 *
 * @module
 */
import { BLACK_BOX_BYTES_MAX } from "../../base/limits.ts";
import type { Clock, File } from "../../base/runtime/runtime.ts";
import { newestPages, PAGE_BYTES, type RecorderPages } from "./pages.ts";

const WRITE_PAGES_MAX = 64;

const CLOSE_MS_MAX = 250;

/** The open recorder file, with the pages that the previous process wrote to it. */
export interface SavedFile {
  readonly file: File;
  readonly previousBytes: Uint8Array;
}

/** Reads the recorder file. If it is larger than `bytesMax`, shrinks it to its newest sections. */
export async function readSavedFile(file: File, bytesMax: number): Promise<SavedFile> {
  const size = await file.size();
  const bytes = new Uint8Array(Math.min(size, BLACK_BOX_BYTES_MAX));
  const all = bytes.subarray(0, await file.read(bytes, 0));
  if (size <= bytesMax) return { file, previousBytes: all };
  const previousBytes = newestPages(all, bytesMax);
  file.write([previousBytes], 0);
  await file.truncate(previousBytes.length);
  return { file, previousBytes };
}

export class BoxFile {
  /** While the disk is full the file does not grow, so that the Raft log gets any freed space. */
  isDiskFull = false;
  readonly #file: File;
  readonly #pages: RecorderPages;
  /** The length of the file, in pages. */
  #lengthInPages: number;
  /** The slots that were written since the last sync. */
  readonly #unsyncedSlots = new Set<number>();
  #saving: Promise<void> | null = null;
  #needsSave = false;
  #needsSync = false;
  #hasLastSyncFailed = false;
  /** No write may start after `close` has returned, because the next process may own the file. */
  #isClosed = false;

  constructor({ file, previousBytes }: SavedFile, pages: RecorderPages) {
    this.#file = file;
    this.#pages = pages;
    this.#lengthInPages = Math.floor(previousBytes.length / PAGE_BYTES);
  }

  save({ isSynced = false }: { readonly isSynced?: boolean } = {}): void {
    this.#needsSave = true;
    this.#needsSync ||= isSynced;
    this.#saving ??= this.#saveLoop();
  }

  /** Saves, syncs and closes the file. Waits at most `CLOSE_MS_MAX`, and never rejects. */
  async close(clock: Clock): Promise<void> {
    this.save({ isSynced: true });
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(resolve, CLOSE_MS_MAX);
      void this.#saving!.then(() => this.#file.close()).catch(() => {}).then(() => {
        clock.clearTimer(timer);
        resolve();
      });
    });
    this.#isClosed = true;
  }

  async #saveLoop(): Promise<void> {
    while (this.#needsSave) {
      const isSynced = this.#needsSync;
      this.#needsSave = false;
      this.#needsSync = false;
      const slots = [...this.#pages.dirtySlots].sort((a, b) => a - b);
      await this.#writeSlots(
        slots.filter((slot) => slot < this.#lengthInPages || !this.isDiskFull),
      );
      if (isSynced) await this.#sync();
    }
    this.#saving = null;
  }

  /**
   * Syncs the file. A failed sync can lose the pages that were written before it, so they become
   * dirty again. They are saved again at once, unless the previous sync has failed too.
   */
  async #sync(): Promise<void> {
    const failure = await new Promise((resolve) => this.#file.sync(resolve))
      .catch((error) => error);
    if (failure !== null) {
      for (const slot of this.#unsyncedSlots) this.#pages.dirtySlots.add(slot);
      if (!this.#hasLastSyncFailed && !this.#isClosed) this.save({ isSynced: true });
    }
    this.#hasLastSyncFailed = failure !== null;
    this.#unsyncedSlots.clear();
  }

  /** Issues one write for each run of adjacent pages. */
  async #writeSlots(slots: readonly number[]): Promise<void> {
    const { dirtySlots } = this.#pages;
    for (let end = 0; end < slots.length && !this.#isClosed;) {
      const start = end++;
      while (slots[end] === slots[end - 1]! + 1 && end - start < WRITE_PAGES_MAX) end += 1;
      const adjacent = slots.slice(start, end);
      const bytes = this.#pages.copy(adjacent);
      const position = adjacent[0]! * PAGE_BYTES;
      for (const slot of adjacent) dirtySlots.delete(slot);
      try {
        if (this.#file.writeAside === undefined) this.#file.write([bytes], position);
        else await this.#file.writeAside(bytes, position);
      } catch {
        for (const slot of adjacent) dirtySlots.add(slot);
        return;
      }
      for (const slot of adjacent) this.#unsyncedSlots.add(slot);
      this.#lengthInPages = Math.max(this.#lengthInPages, adjacent.at(-1)! + 1);
    }
  }
}
