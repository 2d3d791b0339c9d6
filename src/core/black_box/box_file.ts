/**
 * The file of a black box, which has each page at its place. It is written beside the loop, one
 * write at a time, and synced only after trouble: a process that is killed leaves it, a machine
 * that loses power what the system had written by then. A disk that is full, slow or broken costs
 * the node nothing here: pages stay unsaved, and are tried again with the next ones.
 *
 * @module
 */
import { BLACK_BOX_BYTES_MAX } from "../../base/limits.ts";
import type { Clock, File } from "../../base/runtime/runtime.ts";
import { newestPages, PAGE_BYTES, type Pages } from "./pages.ts";

/** So many pages at most are copied for one write. */
const WRITE_PAGES_MAX = 64;

/** For so many milliseconds a node that stops waits for the file. */
const CLOSE_MS_MAX = 250;

/** An open file, and the pages that an earlier process has left in it. */
export interface LeftFile {
  readonly file: File;
  readonly left: Uint8Array;
}

/** Reads a file; one of more than `bytesMax` is shortened to its newest stretches. */
export async function readLeftFile(file: File, bytesMax: number): Promise<LeftFile> {
  const size = await file.size();
  const bytes = new Uint8Array(Math.min(size, BLACK_BOX_BYTES_MAX));
  const all = bytes.subarray(0, await file.read(bytes, 0));
  if (size <= bytesMax) return { file, left: all };
  const left = newestPages(all, bytesMax);
  file.write([left], 0);
  await file.truncate(left.length);
  return { file, left };
}

export class BoxFile {
  /** The log lacks room, and is to get what is freed: the file does not grow. */
  isDiskFull = false;
  readonly #file: File;
  readonly #pages: Pages;
  /** How many pages long it is. */
  #length: number;
  #saving: Promise<void> | null = null;
  /** It was asked to save again while it did. */
  #isAsked = false;
  #isSyncAsked = false;
  /** Nobody waits for it any more, and the next process may have it. */
  #isGivenUp = false;

  /** Keeps `pages` in the file. */
  constructor({ file, left }: LeftFile, pages: Pages) {
    this.#file = file;
    this.#pages = pages;
    this.#length = Math.floor(left.length / PAGE_BYTES);
  }

  /** Begins to write the pages that are unsaved, and with `isSynced` to make all durable. */
  save({ isSynced = false }: { readonly isSynced?: boolean } = {}): void {
    this.#isAsked = true;
    this.#isSyncAsked ||= isSynced;
    this.#saving ??= this.#saveWhileAsked();
  }

  /** Makes them durable and closes, or soon gives up waiting for that; never rejects. */
  async close(clock: Clock): Promise<void> {
    this.save({ isSynced: true });
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(resolve, CLOSE_MS_MAX);
      void this.#saving!.then(() => this.#file.close()).catch(() => {}).then(() => {
        clock.clearTimer(timer);
        resolve();
      });
    });
    this.#isGivenUp = true;
  }

  async #saveWhileAsked(): Promise<void> {
    while (this.#isAsked) {
      const isSynced = this.#isSyncAsked;
      this.#isAsked = false;
      this.#isSyncAsked = false;
      const places = [...this.#pages.unsaved].sort((a, b) => a - b);
      await this.#saveAll(places.filter((place) => place < this.#length || !this.isDiskFull));
      if (isSynced) await new Promise((resolve) => this.#file.sync(resolve)).catch(() => {});
    }
    this.#saving = null;
  }

  /** Pages that are neighbours share a write. */
  async #saveAll(places: readonly number[]): Promise<void> {
    const { unsaved } = this.#pages;
    for (let end = 0; end < places.length && !this.#isGivenUp;) {
      const start = end++;
      while (places[end] === places[end - 1]! + 1 && end - start < WRITE_PAGES_MAX) end += 1;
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
      this.#length = Math.max(this.#length, neighbours.at(-1)! + 1);
    }
  }
}
