/**
 * Guesses which live SQL queries a change affects. A query has a _hint_ if a changed row contains
 * one of its keys (live_keys.ts). A hint only makes the query run earlier.
 *
 * While the node applies a change, this class only keeps references to its pages. It decodes them
 * later, in small steps. It does nothing while no query has a key.
 *
 * @module
 */
import type { PageFiles } from "../pages/page_files.ts";
import type { PageMachine } from "../pages/page_machine.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { changedKeys, hasRecords, type PageVersions } from "./changed_cells.ts";
import type { SqlQuery } from "./live_query.ts";

/** An estimate of the memory for one key of one query. */
export const KEY_MEMORY_BYTES = 64;
/** A key of more queries, such as 0 or 'open', would select too many to be useful. */
const QUERIES_PER_KEY_MAX = 200;
/** A change is left to the sweep if it has more pages, or if the unread changes would have more. */
const PAGES_MAX = { change: 512, unread: 2_048 };
/** The time for reading the overflow pages of one change. On a slow disk, it could be seconds. */
const READ_MS_MAX = 100;

export type ChangeSource = Pick<
  PageMachine,
  "databaseVersion" | "files" | "changeListeners" | "onPagePatched"
>;

interface UnreadChange {
  /** The version of the database after the change. */
  readonly version: number;
  readonly pageCount: number;
  readonly keys: Iterator<readonly number[], void>;
}

export class LiveHints {
  readonly #machine: ChangeSource;
  /** Most keys have one query, for which a set would waste memory. */
  readonly #queriesByKey = new Map<number, SqlQuery | Set<SqlQuery>>();
  /** The pages of the change that is being applied. */
  #patchedPages: PageVersions[] = [];
  #unreadChanges: UnreadChange[] = [];
  #unreadPageCount = 0;

  constructor(machine: ChangeSource) {
    this.#machine = machine;
  }

  get hasUnreadChanges(): boolean {
    return this.#unreadChanges.length > 0;
  }

  /** `keys` must have no duplicates. */
  setKeys(query: SqlQuery, keys: readonly number[]): void {
    for (const key of query.keys) this.#removeKey(key, query);
    query.keys = keys;
    for (const key of keys) this.#addKey(key, query);
    if (this.#queriesByKey.size === 0) this.#stopObserving();
    else if (this.#machine.onPagePatched === null) this.#startObserving();
  }

  /** Decodes one page or cell of the oldest unread change. There must be such a change. */
  readNext(hint: (query: SqlQuery, version: number) => void): void {
    const { version, pageCount, keys } = this.#unreadChanges[0]!;
    const step = keys.next();
    if (step.done) {
      this.#unreadChanges.shift();
      this.#unreadPageCount -= pageCount;
      return;
    }
    for (const key of step.value) {
      const found = this.#queriesByKey.get(key);
      if (found === undefined) continue;
      if (!(found instanceof Set)) hint(found, version);
      else if (found.size <= QUERIES_PER_KEY_MAX) found.forEach((query) => hint(query, version));
    }
  }

  #addKey(key: number, query: SqlQuery): void {
    const found = this.#queriesByKey.get(key);
    if (found instanceof Set) found.add(query);
    else this.#queriesByKey.set(key, found === undefined ? query : new Set([found, query]));
  }

  #removeKey(key: number, query: SqlQuery): void {
    const found = this.#queriesByKey.get(key);
    if (found instanceof Set && found.size > 1) found.delete(query);
    else this.#queriesByKey.delete(key);
  }

  #startObserving(): void {
    this.#machine.onPagePatched = this.#onPagePatched;
    this.#machine.changeListeners.add(this.#onChangeApplied);
  }

  #stopObserving(): void {
    this.#machine.onPagePatched = null;
    this.#machine.changeListeners.delete(this.#onChangeApplied);
    this.#patchedPages = [];
    this.#unreadChanges = [];
    this.#unreadPageCount = 0;
  }

  readonly #onPagePatched = (before: Uint8Array, after: Uint8Array): void => {
    const isTooLarge = this.#patchedPages.length > PAGES_MAX.change;
    if (isTooLarge || !(hasRecords(before) || hasRecords(after))) return;
    this.#patchedPages.push({ before, after });
  };

  readonly #onChangeApplied = (): void => {
    const pages = this.#patchedPages;
    this.#patchedPages = [];
    const pageCount = pages.length;
    const pagesMax = Math.min(PAGES_MAX.change, PAGES_MAX.unread - this.#unreadPageCount);
    if (pageCount === 0 || pageCount > pagesMax) return;
    const { databaseVersion: version, files } = this.#machine;
    const keys = changedKeys(pages, createTimedReader(files));
    this.#unreadChanges.push({ version, pageCount, keys });
    this.#unreadPageCount += pageCount;
  };
}

/** Returns a function that reads pages. After `READ_MS_MAX` of reading, it returns zeros. */
function createTimedReader(files: PageFiles): (number: number) => Uint8Array {
  const { clock } = files.context;
  let spentMs = 0;
  return (number) => {
    if (spentMs >= READ_MS_MAX) return new Uint8Array(PAGE_BYTES);
    const startMs = clock.nowMs();
    const page = readIfPossible(files, number);
    spentMs += clock.nowMs() - startMs;
    return page;
  };
}

/** A snapshot may have replaced the files since the change. `read` itself reports any damage. */
function readIfPossible(files: PageFiles, number: number): Uint8Array {
  try {
    if (!files.isClosed) return files.read(number);
  } catch {
    // The sweep finds the change.
  }
  return new Uint8Array(PAGE_BYTES);
}
