/**
 * The file of a black box, which has each page at its place. It is written beside the loop, one
 * write at a time, and synced only after trouble: a process that is killed leaves it, a machine
 * that loses power what the system had written by then. A disk that is full, slow or broken costs
 * the node nothing here: pages stay unsaved, and are tried again with the next ones.
 *
 * @module
 */
import type { File } from "../runtime/runtime.ts";
import { PAGE_BYTES, type Pages } from "./pages.ts";

/** What an earlier process has left in a file, of which no more than `bytesMax` stay. */
export async function readLeftPages(file: File, bytesMax: number): Promise<Uint8Array> {
  const size = await file.size();
  const bytes = new Uint8Array(Math.floor(Math.min(size, bytesMax) / PAGE_BYTES) * PAGE_BYTES);
  if (size > bytes.length) await file.truncate(bytes.length);
  return bytes.subarray(0, await file.read(bytes, 0));
}

export class BoxFile {
  readonly #file: File;
  readonly #pages: Pages;
  #saving: Promise<void> | null = null;
  /** It was asked to save again while it did. */
  #isAsked = false;
  #isSyncAsked = false;

  /** Keeps `pages` in `file`. */
  constructor(file: File, pages: Pages) {
    this.#file = file;
    this.#pages = pages;
  }

  /** Begins to write the pages that are unsaved, and with `isSynced` to make all durable. */
  save({ isSynced = false }: { readonly isSynced?: boolean } = {}): void {
    this.#isAsked = true;
    this.#isSyncAsked ||= isSynced;
    this.#saving ??= this.#saveWhileAsked();
  }

  /** Writes them, and closes; never rejects. */
  async close(): Promise<void> {
    this.save();
    await this.#saving;
    await this.#file.close().catch(() => {});
  }

  async #saveWhileAsked(): Promise<void> {
    while (this.#isAsked) {
      this.#isAsked = false;
      const isSynced = this.#isSyncAsked;
      this.#isSyncAsked = false;
      await this.#saveAll([...this.#pages.unsaved].sort((a, b) => a - b));
      if (isSynced) await new Promise((resolve) => this.#file.sync(resolve)).catch(() => {});
    }
    this.#saving = null;
  }

  /** Pages that are neighbours share a write. */
  async #saveAll(places: readonly number[]): Promise<void> {
    const { unsaved } = this.#pages;
    for (let end = 0; end < places.length;) {
      const start = end++;
      while (places[end] === places[end - 1]! + 1) end += 1;
      const neighbours = places.slice(start, end);
      const bytes = this.#pages.copy(neighbours);
      const position = neighbours[0]! * PAGE_BYTES;
      for (const place of neighbours) unsaved.delete(place);
      try {
        if (this.#file.writeAside === undefined) this.#file.write([bytes], position);
        else await this.#file.writeAside(bytes, position);
      } catch {
        for (const place of neighbours) unsaved.add(place);
        return;
      }
    }
  }
}
