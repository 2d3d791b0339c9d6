/**
 * The files of the page machine: the database, the journal, and the record of the last save.
 *
 * A changed page goes to the journal first. A _save_ syncs the journal, and then replaces the
 * record, which lists the journal's pages. A _flush_ copies saved pages into the database file. The
 * record therefore covers every page that a crash can tear, and the files always open at exactly
 * the saved state. Every read is verified against the page's checksum.
 *
 * A failed sync of the database file or the journal is damage, so the node rebuilds the files.
 *
 * @module
 */
import { ELECTION_TIMEOUT_MS_DEFAULT } from "../../../base/limits.ts";
import { nextTurn, sleep } from "../../../base/runtime/next_turn.ts";
import { readBytes } from "../../../base/runtime/read_bytes.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import type { PersistentContext } from "../../../core/state_machine/persistent_state_machine.ts";
import type { DamageAlarm } from "../../../core/storage/directory/damage_alarm.ts";
import { removeTree } from "../../../core/storage/directory/machine_directory.ts";
import { replaceFile } from "../../../core/storage/directory/replace_file.ts";
import {
  type FailedSyncError,
  findDiskFullError,
  isDiskFull,
  NoSpaceError,
} from "../../../core/storage/storage_errors.ts";
import { truncateInSteps } from "../../../core/storage/sync_file.ts";
import type { Damage } from "../protocol/block_checksums.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { BulkWrites } from "./bulk_writes.ts";
import { FileSyncs, type SyncedFile } from "./file_syncs.ts";
import { FlushLag } from "./flush_lag.ts";
import type { PageAssertions } from "./page_assertions.ts";
import { pageChecksum } from "./page_change.ts";
import { PageCheck } from "./page_check.ts";
import { type JournalPage, type JournalPages, PageJournal } from "./page_journal.ts";
import { PageLoader } from "./page_loader.ts";
import { PageReader } from "./page_reader.ts";
import { endOfRun, inSlices, SLICE_PAGES, sliceFrom } from "./page_slices.ts";
import { copyState, decodeRecord, encodeRecord, newState, type PageState } from "./page_state.ts";

const DATABASE = "database";
const JOURNAL = "journal";
const RECORD = "record";

/** A flush of more than this is followed by a save, which frees its slots in the journal. */
const LARGE_FLUSH_BYTES = 32 * 1024 * 1024;

const ZERO_PAGE = new Uint8Array(PAGE_BYTES);

/** A page or a frame does not have its checksum. */
export class DamagedPageError extends Error {}

/** Hooks for a flush while SQLite has the database open, or is about to open it. */
export interface FlushHooks {
  /**
   * Called when the database file may be written. False cancels the flush, but the file is still
   * synced, because an incomplete checkpoint of SQLite has copied some pages.
   */
  beforeWrite?(): Promise<boolean>;
  /** Called when the file has all pages, before they are durable. */
  written?(): void;
}

export class PageFiles {
  state: PageState = newState({ version: 0, pageCount: 0, stagedId: 0, stagedParts: 0 });
  readonly context: PersistentContext & {
    readonly damageAlarm?: DamageAlarm | undefined;
    /** Makes the node test its disk, and report a shortage until a new file can be written. */
    checkSpace?(): void;
    readonly electionTimeoutMs?: number | undefined;
  };
  readonly journal: PageJournal;
  readonly syncs: FileSyncs;
  readonly flushLag: FlushLag;
  readonly bulkWrites: BulkWrites;
  readonly pageCheck: PageCheck;
  /** Must end every use of the files by SQLite. It is called before the damage is reported. */
  onFailedSync: () => void = () => {};
  /** The size of the last saved record. It has the mark, and a checksum of every page. */
  recordBytes = 0;
  /** True if the last save has failed for lack of space. */
  isTooFullToSave = false;
  /** The version of the database at which the leader's WAL has last failed, or null. */
  walFailureVersion: number | null = null;
  readonly #databaseFile: File;
  readonly #reader: PageReader;
  readonly #loader: PageLoader;
  readonly #assertions: PageAssertions;
  /** The states of the snapshots in progress. */
  readonly #snapshotStates = new Set<PageState>();
  /** The states that the record may describe after a crash. */
  #recoverableStates: PageState[] = [];
  /** True if a failed save may have replaced the record, whose slots the journal does not know. */
  #mayHaveReplacedRecord = false;
  #flushingState: PageState | null = null;
  #verifying: Promise<void> | null = null;
  #isSaving = false;
  #isClosed = false;

  private constructor(
    context: PersistentContext,
    database: File,
    journal: { readonly file: File; readonly bytes: number },
    { assertions, pageCheck }: { assertions: PageAssertions; pageCheck: PageCheck },
  ) {
    this.context = context;
    this.pageCheck = pageCheck;
    this.#databaseFile = database;
    this.syncs = new FileSyncs(database, journal.file, {
      onFailure: (error) => this.#reportFailedSync(error),
      onSuspectChanges: (sinceMs) => this.context.damageAlarm?.onSuspectChanges(sinceMs),
    });
    this.journal = new PageJournal(this.syncs.journal, journal.bytes, assertions);
    this.#reader = new PageReader(database, this.journal, this.verifyPageChecksum.bind(this));
    this.#loader = new PageLoader({
      clock: context.clock,
      database,
      journal: journal.file,
      timeoutMs: this.context.electionTimeoutMs ?? ELECTION_TIMEOUT_MS_DEFAULT,
    });
    this.flushLag = new FlushLag(context.clock);
    this.bulkWrites = new BulkWrites(context.clock);
    this.#assertions = assertions;
  }

  static async open(
    context: PersistentContext,
    assertions: PageAssertions,
    options: { readonly mode?: "read" | "write"; readonly pageCheck?: PageCheck } = {},
  ): Promise<PageFiles> {
    const { mode = "write", pageCheck = new PageCheck() } = options;
    const { files, dataPath } = context;
    const journalBytes = await files.size(`${dataPath}/${JOURNAL}`) ?? 0;
    const database = await files.open(`${dataPath}/${DATABASE}`, mode);
    try {
      const file = await files.open(`${dataPath}/${JOURNAL}`, mode);
      return new PageFiles(context, database, { file, bytes: journalBytes }, {
        assertions,
        pageCheck,
      });
    } catch (error) {
      await database.close();
      throw error;
    }
  }

  get databasePath(): string {
    return `${this.context.dataPath}/${DATABASE}`;
  }

  get hasRunningSnapshot(): boolean {
    return this.#snapshotStates.size > 0;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Returns the space that the WAL, the journal and the database file have beyond what the state
   * needs. Staged pages and the pages of open views cannot be freed.
   */
  async scratchBytes(): Promise<number> {
    const fileBytes = await this.#sizeOf(this.databasePath) + await this.walBytes();
    let neededPages = this.state.pageCount + this.state.stagedPages.size;
    for (const view of this.#snapshotStates) neededPages += view.dirtyPages.size;
    return fileBytes + this.journal.fileBytes - neededPages * PAGE_BYTES;
  }

  walBytes(): Promise<number> {
    return this.#sizeOf(`${this.databasePath}-wal`);
  }

  async #sizeOf(path: string): Promise<number> {
    return await this.context.files.size(path).catch(() => 0) ?? 0;
  }

  /** Loads the last save, and returns its mark. Returns null if there is none. */
  async load(): Promise<Uint8Array | null> {
    const { files, dataPath } = this.context;
    await this.syncs.database.startWatch();
    await this.#syncAfterCrash();
    await this.removeWal();
    // After a crash of the process, the record may be visible but not durable.
    await files.syncDirectory(dataPath);
    if (await files.size(`${dataPath}/${RECORD}`) === null) return null;
    const bytes = await readBytes(files, `${dataPath}/${RECORD}`);
    const { state, mark } = decodeRecord(bytes);
    this.recordBytes = bytes.length;
    this.state = state;
    this.flushLag.changed(state.version, state.dirtyPages.size);
    this.#recoverableStates = [copyState(state)];
    this.journal.adopt(this.#pagesInUse());
    await this.journal.keepOnly(this.#pagesInUse());
    return mark;
  }

  /**
   * Without a watch, only a sync reveals that a change can derive from lost pages. A leader that has
   * left its WAL has crashed before that sync, but Linux still reports the failure to a new descriptor.
   */
  async #syncAfterCrash(): Promise<void> {
    const { syncs } = this;
    const sinceMs = this.context.damageAlarm?.unsyncedChangesSinceMs ?? null;
    if (sinceMs === null || syncs.database.hasWatch || await this.walBytes() === 0) return;
    // The crash may have left only the WAL, without its index.
    await this.openWal(() => {}).catch(() => {});
    for (const file of [syncs.database, syncs.wal, syncs.walIndex]) {
      file?.noteProposal(sinceMs);
      // The file itself reports a failure.
      await file?.sync().catch(() => {});
    }
  }

  /** Opens the WAL and its index for their syncs. `onFailure` must end SQLite. */
  openWal(onFailure: (error: FailedSyncError) => void): Promise<void> {
    return this.syncs.openWal(this.context.files, (error) => {
      onFailure(error);
      if (isDiskFull(error)) this.context.checkSpace?.();
    });
  }

  /** SQLite's WAL is never needed after its processes have ended, and may have uncommitted pages. */
  async removeWal(): Promise<void> {
    this.pageCheck.close();
    // Windows cannot delete a file that is open.
    await this.syncs.closeWal();
    for (const suffix of ["-wal", "-shm"]) {
      await removeTree(this.context.files, this.databasePath + suffix);
    }
  }

  /** A page after the end of the database consists of zeros. Do not modify the result. */
  read(number: number, state: PageState = this.state): Uint8Array {
    if (number > state.pageCount) return ZERO_PAGE;
    const page = state.dirtyPages.get(number);
    return page === undefined ? this.#reader.copy([number], state) : this.readJournal(number, page);
  }

  /** Reads the slice of pages that starts at `first` into a new buffer. */
  readSlice(first: number, state: PageState): Uint8Array {
    return this.#reader.copy(sliceFrom(first, state.pageCount), state);
  }

  /**
   * Reads at most `SLICE_PAGES` pages into a reused buffer, which is fastest in ascending order. The
   * caller may modify them. They are valid until the next call, so do not keep them across `await`.
   */
  borrow(numbers: readonly number[], state: PageState = this.state): Uint8Array[] {
    return this.#reader.borrow(numbers, state);
  }

  /**
   * Keeps the following reads of these pages from waiting for a slow disk. Returns null if there is
   * nothing to wait for. The promise never rejects.
   */
  preload(numbers: readonly number[], state: PageState = this.state): Promise<void> | null {
    return this.#loader.load(numbers, state);
  }

  readJournal(number: number, page: JournalPage): Uint8Array {
    const bytes = this.journal.read(page);
    if (bytes !== page.content) this.verifyPageChecksum(number, bytes, page.checksum);
    return bytes;
  }

  /**
   * Starts a rebuild if the block that SQLite has rejected is the node's only copy of a page. The WAL
   * and the older versions of dirty pages are replaced anyway before SQLite runs again.
   */
  examineDamage({ file, index }: Damage): void {
    if (file !== "database" || this.#isClosed) return;
    try {
      this.read(index);
    } catch (error) {
      this.context.reportDamage(error as Error);
    }
  }

  /** Reads all pages in the background. Concurrent callers share one pass. */
  verify(): Promise<void> {
    return this.#verifying ??= this.#verifyAllPages().finally(() => this.#verifying = null);
  }

  async #verifyAllPages(): Promise<void> {
    const onIntact = this.context.damageAlarm?.beginCheck();
    for (let first = 1; first <= this.state.pageCount && !this.#isClosed; first += SLICE_PAGES) {
      await this.preload(sliceFrom(first, this.state.pageCount));
      if (this.#isClosed) return;
      const { pageCount, dirtyPages } = this.state;
      const numbers = sliceFrom(first, pageCount);
      // SQLite may have read a damaged page of the database file before the journal failed.
      const skipsJournal = this.syncs.journal.failure !== null;
      this.borrow(skipsJournal ? numbers.filter((number) => !dirtyPages.has(number)) : numbers);
      await sleep(this.context.clock, 1);
    }
    if (!this.#isClosed) onIntact?.();
  }

  /** Returns a copy of the state that stays readable until `closeView`. */
  openView(): PageState {
    const view = copyState(this.state);
    this.#snapshotStates.add(view);
    return view;
  }

  closeView(view: PageState): void {
    if (this.#snapshotStates.delete(view) && this.#isClosed) this.#closeIfUnused().catch(() => {});
  }

  /** Only one save may run at a time, because it frees the slots that it does not know about. */
  async save(mark: Uint8Array): Promise<void> {
    this.#assertions.throwIfFailed();
    this.syncs.throwIfDamaged();
    this.#assertions.assert(!this.#isSaving, "two saves run at the same time");
    this.#isSaving = true;
    try {
      await this.#replaceRecord(mark);
    } catch (error) {
      this.isTooFullToSave = findDiskFullError(error) !== null;
      // The journal itself may have taken the space that the next attempt needs.
      if (
        this.isTooFullToSave && !this.#mayHaveReplacedRecord && this.syncs.journal.failure === null
      ) {
        await this.journal.shrinkWithoutSave(() => this.#pagesInUse());
      }
      throw error;
    } finally {
      this.#isSaving = false;
    }
  }

  async #replaceRecord(mark: Uint8Array): Promise<void> {
    const { files, dataPath } = this.context;
    const state = copyState(this.state);
    const slots = this.journal.pagesToMove().map(({ content }) => content as number);
    const loading = this.#loader.loadSlots(slots);
    if (loading !== null) await loading;
    this.journal.compact();
    this.journal.write(journalPagesOf([state]));
    // Until the record is replaced, a crash can return to any of these states.
    journalPagesOf([...this.#recoverableStates, state])
      .forEach((page) => this.journal.assertInFile(page));
    await this.syncs.journal.sync();
    const bytes = encodeRecord(state, mark);
    this.recordBytes = bytes.length;
    try {
      await replaceFile(files, dataPath, { name: RECORD, bytes });
    } catch (error) {
      if (error instanceof NoSpaceError) throw error;
      this.#recoverableStates.push(state);
      this.#mayHaveReplacedRecord = true;
      throw error;
    }
    this.#recoverableStates = [state];
    this.#mayHaveReplacedRecord = false;
    this.isTooFullToSave = false;
    await this.journal.keepOnly(this.#pagesInUse());
  }

  /** Writes the current state into the database file. Only one flush may run at a time. */
  flush(hooks: FlushHooks = {}): Promise<void> {
    const pages = this.state.dirtyPages.size;
    return this.bulkWrites.trackFlush(this.#saveAndOverwrite(hooks), pages);
  }

  async #saveAndOverwrite(hooks: FlushHooks): Promise<void> {
    this.#assertions.throwIfFailed();
    this.syncs.throwIfDamaged();
    this.#assertions.assert(this.#flushingState === null, "two flushes run at the same time");
    const state = this.#flushingState = copyState(this.state);
    this.flushLag.flushStarted();
    try {
      if (state.dirtyPages.size > 0) await this.context.save();
      for (const view of [...this.#snapshotStates]) await this.#preserveSnapshotPages(view, state);
      this.#assertSafeToOverwrite(state);
      if (!await this.#overwriteDatabaseFile(state, hooks)) return;
    } catch (error) {
      if (isDiskFull(error)) this.context.checkSpace?.();
      throw error;
    } finally {
      this.#flushingState = null;
      this.syncs.database.forgetProposals();
      this.flushLag.flushEnded(this.state.dirtyPages.size);
    }
    this.flushLag.flushed(state.version);
    const { dirtyPages } = this.state;
    state.dirtyPages.forEach((page, number) =>
      dirtyPages.get(number) === page && dirtyPages.delete(number)
    );
    // Otherwise an idle node would keep a large journal, and no offline check would read the pages.
    const bytesMin = dirtyPages.size === 0 ? 0 : LARGE_FLUSH_BYTES;
    if (state.dirtyPages.size * PAGE_BYTES > bytesMin) await this.context.save();
  }

  /** Returns false if the flush was cancelled. Every outcome is followed by a sync. */
  async #overwriteDatabaseFile(state: PageState, hooks: FlushHooks): Promise<boolean> {
    try {
      if (await hooks.beforeWrite?.() === false) return false;
      await this.#writeChangedPages(state);
      this.pageCheck.onDatabaseWritten(state.checksums);
      hooks.written?.();
      return true;
    } finally {
      await this.syncs.database.sync();
    }
  }

  /**
   * Ends SQLite's use of the files if the system has lost a page that SQLite may have read. Call it
   * after SQLite has produced a result, and before that result leaves the node.
   */
  checkWriteBacks(): void {
    for (const file of this.#unsyncedFiles) file?.checkWatch();
  }

  /** Records that the leader proposes a change, which SQLite may have derived from unsynced pages. */
  noteProposal(): void {
    const wallMs = this.context.clock.wallMs();
    // The page check detects a lost page, but does not cover the WAL's index.
    const unchecked = this.pageCheck.isActive ? [this.syncs.walIndex] : this.#unsyncedFiles;
    for (const file of unchecked) file?.noteProposal(wallMs);
  }

  /** Only a flush writes the database file, and it ends with a sync. */
  get #unsyncedFiles(): (SyncedFile | null)[] {
    const { database, wal, walIndex } = this.syncs;
    return [wal, walIndex, this.#flushingState === null ? null : database];
  }

  #reportFailedSync(error: FailedSyncError): void {
    if (this.#isClosed) return;
    this.onFailedSync();
    this.context.reportDamage(error);
  }

  /** True if saves would shrink the journal, as after a discarded change or a snapshot. */
  get needsEarlySave(): boolean {
    if (this.#isClosed) return false;
    const counts = [this.state, ...this.#snapshotStates]
      .map(({ dirtyPages, stagedPages }) => dirtyPages.size + stagedPages.size);
    return this.journal.isLargerThanNeeded(counts.reduce((a, b) => a + b));
  }

  /** True if a flush would first copy more than `count` truncated pages for a running snapshot. */
  mustPreserve(count: number): boolean {
    return [...this.#snapshotStates].some((view) => view.pageCount > this.state.pageCount + count);
  }

  /** Deletes the files. Open views stay readable. */
  async remove(): Promise<void> {
    const { files, dataPath } = this.context;
    await removeTree(files, `${dataPath}/${RECORD}`);
    await files.syncDirectory(dataPath);
    for (const name of [DATABASE, JOURNAL]) await removeTree(files, `${dataPath}/${name}`);
  }

  /** The descriptors stay open until the last view is closed. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.pageCheck.close();
    await this.#closeIfUnused();
  }

  async #closeIfUnused(): Promise<void> {
    if (this.#snapshotStates.size > 0) return;
    await this.syncs.close();
  }

  /** Copies the pages that `view` reads from the database file, and that the flush will destroy. */
  async #preserveSnapshotPages(view: PageState, flushed: PageState): Promise<void> {
    const numbers = [...flushed.dirtyPages.keys()];
    for (let number = flushed.pageCount + 1; number <= view.pageCount; number += 1) {
      numbers.push(number);
    }
    const isOnlyInFile = (number: number): boolean =>
      number <= view.pageCount && !view.dirtyPages.has(number);
    for (const slice of inSlices(numbers.filter(isOnlyInFile))) {
      await this.preload(slice, view);
      if (!this.#snapshotStates.has(view)) return;
      const pages = this.borrow(slice, view)
        .map((content, at) => ({ checksum: view.checksums[slice[at]!]!, content }));
      const isFullSlice = slice.length === SLICE_PAGES;
      this.journal.addBorrowed(pages, isFullSlice);
      slice.forEach((number, at) => view.dirtyPages.set(number, pages[at]!));
      if (isFullSlice) await nextTurn(this.context.clock);
    }
  }

  /** No saved state and no snapshot may depend on a page of the file that the flush overwrites. */
  #assertSafeToOverwrite(flushed: PageState): void {
    if (flushed.dirtyPages.size === 0) return;
    const saved = this.#recoverableStates;
    const isSaved = saved.length > 0 && saved.every(({ version }) => version >= flushed.version);
    this.#assertions.assert(isSaved, "version {} is flushed before it is saved", flushed.version);
    for (const { pageCount, dirtyPages } of [...saved, ...this.#snapshotStates]) {
      flushed.dirtyPages.forEach((_, number) => {
        const isSafe = number > pageCount || dirtyPages.has(number);
        this.#assertions.assert(isSafe, "a flush overwrites the only copy of page {}", number);
      });
    }
  }

  async #writeChangedPages(state: PageState): Promise<void> {
    const { database } = this.syncs;
    // An ordinary flush needs only its final sync. A second one would double its time on a slow disk.
    const isLarge = state.dirtyPages.size * PAGE_BYTES >= 2 * database.syncBytes;
    const target = isLarge ? database : database.file;
    for (const numbers of inSlices(state.dirtyPages.keys())) {
      await this.preload(numbers, state);
      const pages = this.borrow(numbers, state);
      for (let start = 0; start < numbers.length;) {
        const end = endOfRun(numbers, start);
        target.write(pages.slice(start, end), (numbers[start]! - 1) * PAGE_BYTES);
        start = end;
      }
      await database.throttle();
      if (numbers.length === SLICE_PAGES) await nextTurn(this.context.clock);
    }
    await truncateInSteps(this.#databaseFile, state.pageCount * PAGE_BYTES);
  }

  #pagesInUse(): JournalPages {
    const copies = [this.#flushingState, ...this.#recoverableStates, ...this.#snapshotStates];
    return journalPagesOf([this.state, ...copies.filter((state) => state !== null)]);
  }

  verifyPageChecksum(number: number, bytes: Uint8Array, checksum: number): void {
    if (pageChecksum(number, bytes) === checksum) return;
    const { dataPath } = this.context;
    const error = new DamagedPageError(
      `Page ${number} of the SQL database in "${dataPath}" is corrupt`,
    );
    if (!this.#isClosed) this.context.reportDamage(error);
    throw error;
  }
}

function journalPagesOf(states: readonly PageState[]): JournalPages {
  const maps = states.flatMap(({ dirtyPages, stagedPages }) => [dirtyPages, stagedPages]);
  return { forEach: (visit) => maps.forEach((map) => map.forEach(visit)) };
}
