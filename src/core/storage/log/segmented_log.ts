/**
 * The log implementation that stores entries in append-only segment files.
 *
 * # Files
 *
 * ```
 * DATA/log/00000000000000000001.segment    closed: sealed and immutable
 * DATA/log/00000000000000081244.segment    active: receives the next unit
 * DATA/spare/3.spare                       zero-filled, becomes the next segment
 * ```
 *
 * A segment (segment.ts) consists of a header, write units (unit.ts), and zeros up to its
 * preallocated size. A unit holds the records (record.ts) that one fsync makes durable. For how a
 * crash is distinguished from corruption, see segment_verdict.ts and log_recovery.ts.
 *
 * # Operations and crash safety
 *
 * - **append, sync**: One unit is written and synced at a time. Entries appended in the meantime
 *   form the next unit. A crash can tear only a unit that was not yet reported as durable.
 * - **roll**: If the next record does not fit, a spare file gets a header and is durably renamed
 *   into the log directory. The old segment is then sealed, before the first unit is written.
 * - **truncateSuffix**: A shortened copy replaces the segment that contains the truncation point.
 *   The rename is the commit point, because the copy's higher sequence number makes the later
 *   segments obsolete. Zeroing in place would not be atomic: a shortened unit needs a new header.
 * - **truncatePrefix**: Whole segments are durably removed, oldest first, so no gap can appear. To
 *   truncate past the end, a segment with the `startsLog` flag is created, which atomically makes
 *   all other segments obsolete.
 *
 * # Disk full
 *
 * Only a new segment needs disk space. If the allocation of its spare file fails, the log is
 * unchanged. The operation then waits (see `SpaceWatch`), and so do all later syncs and operations
 * except `truncatePrefix`. The spare is allocated early, so `shortage` reports a full disk while
 * the active segment still has space.
 *
 * If any other write or sync fails, its effect is unknown, and the node stops. A full disk can
 * cause this on file systems that allocate space for overwrites (copy-on-write, volume snapshots).
 */
import { assert } from "../../../base/assert.ts";
import { BadDataError, StorageError } from "../../../base/errors.ts";
import {
  SEGMENT_BYTES_DEFAULT,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  SPACE_RETRY_MS,
  SPACE_RETRY_MS_MAX,
  UNIT_BYTES_MAX,
} from "../../../base/limits.ts";
import type { Runtime, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { isFileInUse, LostDirectoryError, NoSpaceError, storageError } from "../storage_errors.ts";
import type { Log, LogRecovery, LogShortage, RecordBatch } from "./log.ts";
import { type LogFiles, openLogFiles } from "./log_recovery.ts";
import { type Operation, PendingRecords, WorkQueue } from "./pending_work.ts";
import { readFromSegment, ReadWindow, RecordCollector } from "./record_reader.ts";
import type { Segment } from "./segment.ts";
import type { SegmentStore } from "./segment_store.ts";
import { recordBytesFor } from "./unit.ts";

/** The options of {@linkcode SegmentedLog.open}. */
interface SegmentedLogOptions {
  /** The path of the data directory. The log uses its subdirectories `log` and `spare`. */
  readonly path: string;
  /** The size in bytes to which segment files grow. It must be a multiple of 512. */
  readonly segmentBytes?: number;
  /** If true, a missing log is created. If false, a missing log is an error. */
  readonly create: boolean;
  /** True if this process has just created the log and nothing has been written to it. */
  readonly isNew?: boolean;
  /**
   * True for a small log that is often emptied, like that of a witness. Segments then restart at
   * the minimum size, to avoid writing unused zeros.
   */
  readonly isOftenEmptied?: boolean;
  /** If true, the first spare waits for `keepFree` or a write, so that it obeys the first reserve. */
  readonly awaitsReserve?: boolean;
}

/**
 * The first spare is prepared after this fraction of the active segment is filled. A short-lived
 * node never reaches it, which halves its disk writes and disk usage.
 */
const FIRST_SPARE_AT = 1 / 16;

type OpenedFiles = LogFiles & { readonly path: string; readonly isOftenEmptied: boolean };

/** A log that stores its entries in segment files. It follows the contract in log.ts. */
export class SegmentedLog implements Log {
  /** The state that was found when the log was opened. */
  readonly recovery: LogRecovery;
  readonly #runtime: Runtime;
  readonly #store: SegmentStore;
  readonly #isOftenEmptied: boolean;
  readonly #segments: Segment[];
  readonly #pendingRecords = new PendingRecords();
  readonly #workQueue = new WorkQueue();
  readonly #readWindow = new ReadWindow();
  /** The new first index while a truncation past the end of the log is pending. */
  #pendingFirstIndex: Index | null = null;
  #lastIndex: Index;
  /** The last index that has been written to a file, synced or not. */
  #writtenIndex: Index;
  /** Invariant: durable ≤ written ≤ last. */
  #durableIndex: Index;
  /** Work that a sync callback requests must wait until the remaining callbacks have run. */
  #isNotifying = false;
  /** True while a write unit or an operation is in progress. Nothing else may modify the files. */
  #isBusy = false;
  /** Resolves after the files of all compacted segments are closed. */
  #retiring: Promise<void> = Promise.resolve();
  readonly #spaceWatch: SpaceWatch;
  #needsSpace = false;
  #onShortageChanged: (() => void) | null = null;
  #preparesSpares = false;
  #failure: StorageError | null = null;
  #isClosed = false;
  #onIdle: (() => void) | null = null;

  private constructor(runtime: Runtime, files: OpenedFiles) {
    this.#runtime = runtime;
    this.#store = files.store;
    this.#isOftenEmptied = files.isOftenEmptied;
    this.#store.spares.onPrepared = (error) => this.#onSparePrepared(error);
    this.#spaceWatch = new SpaceWatch(runtime, {
      directory: files.path,
      retry: () => this.#prepareSpare(),
      onShortageChanged: () => this.#onShortageChanged?.(),
    });
    this.#segments = [...files.segments];
    this.recovery = files.recovery;
    this.#lastIndex = this.#activeSegment.lastIndex;
    this.#writtenIndex = this.#lastIndex;
    this.#durableIndex = this.#lastIndex;
    assert(
      this.firstIndex <= this.#lastIndex + 1,
      () => `the log ends at ${this.#lastIndex}, before its start`,
    );
  }

  /**
   * Opens the log, or creates it if `options.create` is set.
   *
   * @throws {BadDataError} If the log is corrupt or unexpectedly missing.
   * @throws {StorageError} If the files cannot be read or written.
   */
  static async open(runtime: Runtime, options: SegmentedLogOptions): Promise<SegmentedLog> {
    const { path, segmentBytes = SEGMENT_BYTES_DEFAULT, create, isNew = false } = options;
    assert(segmentBytes >= SEGMENT_BYTES_MIN, () => `segment size ${segmentBytes} is too small`);
    assert(segmentBytes <= SEGMENT_BYTES_MAX, () => `segment size ${segmentBytes} is too large`);
    assert(segmentBytes % 512 === 0, () => `segment size ${segmentBytes} is not a multiple of 512`);
    try {
      const files = await openLogFiles(runtime, {
        path,
        segmentBytes,
        firstIndex: create ? 1 : null,
        isNew,
      });
      const { isOftenEmptied = false } = options;
      const log = new SegmentedLog(runtime, { ...files, path, isOftenEmptied });
      if (options.awaitsReserve !== true) log.#prepareFirstSpare();
      return log;
    } catch (error) {
      if (error instanceof BadDataError) throw error;
      throw storageError(`Cannot open the log in "${path}"`, error);
    }
  }

  /** The index of the first stored entry. */
  get firstIndex(): Index {
    return this.#pendingFirstIndex ?? this.#segments[0]!.firstIndex;
  }

  /** The index of the last appended entry. */
  get lastIndex(): Index {
    return this.#lastIndex;
  }

  /** The number of segments and their total size on disk. */
  get usage(): { readonly segments: number; readonly bytes: number } {
    const bytes = this.#segments.reduce((sum, { header }) => sum + header.segmentBytes, 0);
    return { segments: this.#segments.length, bytes };
  }

  /**
   * See {@linkcode Log.segmentBytes}.
   *
   * @ignore
   */
  get segmentBytes(): number {
    return this.#store.spares.fullSegmentBytes;
  }

  /**
   * See {@linkcode Log.expectColdBlocks}.
   *
   * @ignore
   */
  expectColdBlocks(): void {
    this.#store.fillsBlocks = true;
  }

  /**
   * See {@linkcode Log.bytesAfter}.
   *
   * @ignore
   */
  bytesAfter(index: Index): number {
    return this.#segments.filter(({ firstIndex }) => firstIndex > index)
      .reduce((sum, { header }) => sum + header.segmentBytes, 0);
  }

  /**
   * Returns the lowest index to keep so that the segments before the one containing `lastIndex` use
   * at most `bytesMax`.
   */
  firstIndexWithin(lastIndex: Index, bytesMax: number): Index {
    assert(bytesMax >= 0, () => `the byte limit ${bytesMax} is negative`);
    let bytes = 0;
    let first = lastIndex + 1;
    for (const { firstIndex, header } of [...this.#segments].reverse()) {
      if (firstIndex > lastIndex) continue;
      // The segment that contains `lastIndex` is not counted, because it cannot be removed.
      if (first <= lastIndex) bytes += header.segmentBytes;
      if (bytes > bytesMax) break;
      first = firstIndex;
    }
    return first;
  }

  /** The reason why the next segment cannot be allocated, or null. */
  get shortage(): LogShortage | null {
    return this.#spaceWatch.shortage;
  }

  /**
   * Registers a callback for the start and end of a shortage. See {@linkcode Log.watchShortage}.
   */
  watchShortage(changed: () => void): void {
    assert(this.#onShortageChanged === null, "the log already has a shortage listener");
    this.#onShortageChanged = changed;
  }

  /** Leaves `bytes` of disk space for other uses. During a shortage, retries the allocation. */
  keepFree(bytes: number): void {
    assert(bytes >= 0, () => `cannot reserve a negative number of bytes: ${bytes}`);
    this.#store.spares.keptFreeBytes = bytes;
    if (this.#spaceWatch.shortage !== null) this.#prepareSpare();
    else if (!this.#isClosed) this.#prepareFirstSpare();
  }

  /**
   * See {@linkcode Log.watchAllocations}.
   *
   * @ignore
   */
  watchAllocations(prepare: () => Promise<void>): void {
    this.#store.spares.updateKeptFreeBytes = prepare;
  }

  /** Appends records without waiting. */
  append(batch: RecordBatch): void {
    this.#checkUsable();
    const wanted = this.#lastIndex + 1;
    assert(
      batch.firstIndex === wanted,
      "the batch starts at index {}, expected {}",
      batch.firstIndex,
      wanted,
    );
    assert(
      batch.lastIndex >= batch.firstIndex,
      "the batch ends at {}, before its start",
      batch.lastIndex,
    );
    this.#pendingRecords.push(batch);
    this.#lastIndex = batch.lastIndex;
    // Start writing, so that a caller that never syncs cannot exhaust memory.
    if (this.#pendingRecords.bytes >= UNIT_BYTES_MAX) this.#processQueue();
  }

  /** Calls `done` after all entries appended so far are durable. */
  sync(done: (error: Error | null) => void): void {
    assert(!this.#isClosed, "the log is closed");
    const failure = this.#failure;
    if (failure !== null) {
      this.#runtime.clock.defer(() => done(failure));
      return;
    }
    const target = this.#lastIndex;
    this.#workQueue.add({ target, done });
    if (this.#isBusy) return;
    if (this.#durableIndex < target) this.#processQueue();
    else this.#runtime.clock.defer(() => this.#processQueue());
  }

  /** Removes the entries after `lastIndexKept`. */
  truncateSuffix(lastIndexKept: Index): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    assert(!this.#isClosed, "the log is closed");
    assert(
      lastIndexKept >= this.firstIndex - 1,
      () => `cannot truncate to index ${lastIndexKept}, before the start of the log`,
    );
    if (lastIndexKept >= this.#lastIndex) return Promise.resolve();
    // If only unwritten records are removed, the queued operation must not truncate the files. By
    // the time it runs, the files may contain new entries at the same indexes.
    const isInFiles = lastIndexKept < this.#writtenIndex;
    this.#pendingRecords.truncateSuffix(lastIndexKept);
    this.#workQueue.clampSyncTargets(lastIndexKept);
    this.#lastIndex = lastIndexKept;
    this.#writtenIndex = Math.min(this.#writtenIndex, lastIndexKept);
    this.#durableIndex = Math.min(this.#durableIndex, lastIndexKept);
    const run = () => isInFiles ? this.#removeSuffix(lastIndexKept) : Promise.resolve();
    return this.#enqueueOperation(run);
  }

  /** Removes the segments that contain only entries before `firstIndexKept`. */
  truncatePrefix(firstIndexKept: Index): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    assert(!this.#isClosed, "the log is closed");
    assert(firstIndexKept >= 1, () => `the first index to keep, ${firstIndexKept}, is below 1`);
    if (firstIndexKept <= this.#lastIndex + 1) return this.#compact(firstIndexKept);
    const lastIndex = firstIndexKept - 1;
    this.#pendingRecords.truncateSuffix(0);
    this.#pendingFirstIndex = firstIndexKept;
    this.#lastIndex = lastIndex;
    this.#writtenIndex = lastIndex;
    this.#durableIndex = lastIndex;
    if (!this.#isOftenEmptied) {
      return this.#enqueueOperation(() => this.#restartLogAt(firstIndexKept));
    }
    // The log's own entries may have filled the disk, so remove the old segments first. Work that
    // was waiting for space has been discarded or is retried.
    this.#needsSpace = false;
    return this.#enqueueOperation(() =>
      this.#removePrefixSegments(firstIndexKept).then(() => this.#restartLogAt(firstIndexKept))
    );
  }

  /** Reads the records in a range of indexes, limited by `bytesMax`. */
  async read(
    range: { readonly firstIndex: Index; readonly lastIndex: Index; readonly bytesMax: number },
  ): Promise<RecordBatch> {
    this.#checkUsable();
    const { firstIndex, lastIndex } = range;
    assert(
      firstIndex >= this.firstIndex,
      () => `index ${firstIndex} is before the first index ${this.firstIndex}`,
    );
    assert(
      lastIndex <= this.#lastIndex,
      () => `index ${lastIndex} is after the last index ${this.#lastIndex}`,
    );
    const collector = new RecordCollector(range, this.#readWindow);
    // Capture all state that may change during the asynchronous file reads.
    const written = Math.min(lastIndex, this.#writtenIndex);
    const pending = written < lastIndex
      ? this.#pendingRecords.slices(Math.max(firstIndex, written + 1), lastIndex)
      : [];
    const segments = this.#segments
      .filter((segment) => segment.firstIndex <= written && segment.lastIndex >= firstIndex)
      .map((segment) => ({ segment, lastIndex: Math.min(written, segment.lastIndex) }));
    for (const { segment } of segments) segment.retain();
    try {
      for (const { segment, lastIndex } of segments) {
        if (!collector.isDone) await readFromSegment(segment, { collector, lastIndex });
      }
    } catch (error) {
      throw storageError("Cannot read the log", error);
    } finally {
      for (const { segment } of segments) segment.release();
    }
    for (const { bytes } of pending) collector.add(bytes);
    return collector.take();
  }

  /** Waits for the write or operation in progress, and closes all files. */
  async close(): Promise<void> {
    assert(!this.#isClosed, "the log is already closed");
    this.#isClosed = true;
    if (this.#isBusy) await new Promise<void>((resolve) => this.#onIdle = resolve);
    assert(!this.#isBusy, "another log operation is in progress");
    this.#spaceWatch.close();
    const closed = this.#failure ??
      new StorageError("Cannot complete the operation because the log is closed");
    this.#workQueue.fail(closed);
    await this.#store.spares.close();
    await this.#retiring;
    for (const segment of this.#segments) await segment.closeWhenUnused();
  }

  get #activeSegment(): Segment {
    return this.#segments.at(-1)!;
  }

  #checkUsable(): void {
    if (this.#failure !== null) throw this.#failure;
    assert(!this.#isClosed, "the log is closed");
  }

  /** If the log is idle, completes the finished syncs and starts the next write or operation. */
  #processQueue(): void {
    if (this.#isBusy || this.#isNotifying || this.#failure !== null) return;
    this.#isNotifying = true;
    this.#workQueue.completeSyncs(this.#durableIndex);
    this.#isNotifying = false;
    assert(!this.#isBusy, "a log operation started while callers were being notified");
    if (this.#isClosed) return;
    const hasSpace = !this.#needsSpace;
    const next = this.#workQueue.takeOperation(hasSpace);
    if (next !== null) {
      this.#runOperation(next);
    } else if (
      hasSpace && (this.#workQueue.hasSync || this.#pendingRecords.bytes >= UNIT_BYTES_MAX)
    ) {
      if (this.#pendingRecords.bytes > 0) this.#writeUnit();
    } else if (hasSpace && this.#spaceWatch.shortage !== null && this.#store.spares.isReady) {
      this.#spaceWatch.onAllocated();
    }
  }

  #enqueueOperation(run: () => Promise<void>, freesSpace = false): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#workQueue.add({ freesSpace, run, resolve, reject });
      this.#processQueue();
    });
  }

  #runOperation(operation: Operation): void {
    const { run, resolve, reject } = operation;
    assert(!this.#isBusy, "another log operation is in progress");
    this.#isBusy = true;
    run().then(() => {
      resolve();
      this.#finishOperation(null);
    }, (error) => {
      if (this.#canWaitForSpace(error)) this.#workQueue.requeue(operation);
      this.#finishOperation(error);
      if (this.#failure !== null) reject(this.#failure);
    });
  }

  /** Work waits for free space only if a shortage callback is registered. */
  #canWaitForSpace(error: unknown): error is NoSpaceError {
    return error instanceof NoSpaceError && this.#onShortageChanged !== null;
  }

  /** Handles the result of preallocating the next segment. */
  #onSparePrepared(error: NoSpaceError | null): void {
    if (error !== null) return this.#spaceWatch.onAllocationFailed(error);
    if (!this.#needsSpace) return this.#spaceWatch.onAllocated();
    this.#needsSpace = false;
    this.#processQueue();
  }

  #prepareFirstSpare(): void {
    const { end, header } = this.#activeSegment;
    if (this.#preparesSpares || end < header.segmentBytes * FIRST_SPARE_AT) return;
    this.#preparesSpares = true;
    this.#store.spares.prepare();
  }

  #prepareSpare(): void {
    if (this.#isClosed || this.#failure !== null) return;
    if (this.#store.spares.isReady) this.#onSparePrepared(null);
    else this.#store.spares.prepare();
  }

  /** Writes the next unit, or rolls to a new segment if no record fits. */
  #writeUnit(): void {
    assert(!this.#isBusy, "another log operation is in progress");
    assert(
      this.#durableIndex === this.#writtenIndex,
      "durable index {} differs from the written index",
      this.#durableIndex,
    );
    const segment = this.#activeSegment;
    const fits = recordBytesFor(segment.bytesLeft);
    const bytesMax = Math.max(UNIT_BYTES_MAX, this.#pendingRecords.firstRecordBytes);
    const batches = this.#pendingRecords.take(Math.max(0, Math.min(fits, bytesMax)));
    this.#isBusy = true;
    if (batches.length === 0) {
      this.#rollSegment().then(
        () => this.#finishOperation(null),
        (error) => this.#finishOperation(error),
      );
      return;
    }
    try {
      this.#store.writeUnit(segment, batches);
      this.#writtenIndex = segment.lastIndex;
      this.#prepareFirstSpare();
      segment.file.sync((error) => {
        // A truncation may have lowered `#writtenIndex` during the sync.
        if (error === null) this.#durableIndex = this.#writtenIndex;
        this.#finishOperation(error);
      });
    } catch (error) {
      this.#finishOperation(error);
    }
  }

  #finishOperation(error: unknown): void {
    assert(this.#isBusy, "no log operation was in progress");
    this.#isBusy = false;
    if (this.#canWaitForSpace(error)) {
      this.#needsSpace = true;
      this.#spaceWatch.onAllocationFailed(error);
    } else if (error !== null) this.#fail(error);
    this.#processQueue();
    if (!this.#isBusy && this.#onIdle !== null) this.#onIdle();
  }

  /** Fails all pending and future calls, because the state of the files is unknown. */
  #fail(error: unknown): void {
    assert(this.#failure === null, "the log has already failed");
    const failure = storageError("Cannot write the log", error);
    this.#failure = failure;
    this.#workQueue.failOperations(failure);
    // A `sync` that fails immediately must not call back before it returns.
    this.#runtime.clock.defer(() => this.#workQueue.fail(failure));
  }

  async #rollSegment(): Promise<void> {
    const old = this.#activeSegment;
    const recordBytes = this.#pendingRecords.firstRecordBytes;
    const firstIndex = old.lastIndex + 1;
    const isEmpty = old.lastIndex < old.firstIndex;
    assert(recordBytes > 0, "there are no records to write");
    assert(
      recordBytesFor(old.bytesLeft) < recordBytes,
      () => `tried to start a new segment, but ${recordBytes} bytes still fit`,
    );
    // A larger segment with the same name replaces an empty one that is too small for the record.
    const previousChecksum = isEmpty ? old.header.previousChecksum : old.lastChecksum;
    const startsLog = isEmpty && old.header.startsLog;
    const options = { firstIndex, previousChecksum, startsLog, recordBytes };
    const segment = await this.#store.create(options, isEmpty ? old : null);
    if (isEmpty) this.#segments.pop();
    else await this.#store.seal(old);
    this.#segments.push(segment);
    if (isEmpty) await old.closeWhenUnused();
    this.#store.spares.growTo(2 * segment.header.segmentBytes);
    this.#prepareSpare();
  }

  async #removeSuffix(requested: Index): Promise<void> {
    // If the log is being emptied for a restart, an earlier compaction may meanwhile have removed
    // the segments from `requested` on. The restart that follows sets the first index.
    const { firstIndex } = this.#segments[0]!;
    const restartsLater = this.#pendingFirstIndex !== null && this.#pendingFirstIndex > firstIndex;
    const lastIndexKept = restartsLater ? Math.max(requested, firstIndex - 1) : requested;
    const at = this.#segments.findIndex(({ lastIndex }) => lastIndex > lastIndexKept);
    if (at < 0) return;
    const old = this.#segments[at]!;
    // While a truncation past the end is pending, `#writtenIndex` includes all indexes before the
    // new start.
    assert(
      this.#writtenIndex <= lastIndexKept || this.#pendingFirstIndex !== null,
      () =>
        `truncating to index ${lastIndexKept} would remove ` +
        `entries written up to ${this.#writtenIndex}`,
    );
    assert(
      old.firstIndex <= lastIndexKept + 1,
      () => `"${old.name}" starts too far after index ${lastIndexKept}`,
    );
    const kept = await this.#store.rewriteTruncated(old, lastIndexKept);
    const [, ...later] = this.#segments.splice(at, this.#segments.length - at, kept);
    await this.#store.remove(later.map(({ name }) => name));
    for (const segment of [old, ...later]) await segment.closeWhenUnused();
    this.#prepareSpare();
  }

  /**
   * Removes one segment per operation, so that appends continue in between. Closing a removed file
   * frees its blocks, which can take tens of milliseconds, so no append waits for that.
   */
  async #compact(firstIndexKept: Index): Promise<void> {
    do {
      let retired = null as Promise<void> | null;
      await this.#enqueueOperation(async () => {
        retired = (await this.#removeFirstSegment(firstIndexKept))?.closeWhenUnused() ?? null;
        const earlier = this.#retiring;
        this.#retiring = retired?.catch(() => {}).then(() => earlier) ?? earlier;
      }, true);
      if (retired === null) return;
      await retired.catch((error) => {
        throw storageError("Cannot compact the log", error);
      });
      if (this.#failure !== null) throw this.#failure;
    } while (!this.#isClosed && this.#canRemoveFirstSegment(firstIndexKept));
  }

  async #removePrefixSegments(firstIndexKept: Index): Promise<void> {
    for (;;) {
      const removed = await this.#removeFirstSegment(firstIndexKept);
      if (removed === null) return;
      await removed.closeWhenUnused();
    }
  }

  #canRemoveFirstSegment(firstIndexKept: Index): boolean {
    return this.#segments.length > 1 && this.#segments[1]!.firstIndex <= firstIndexKept;
  }

  /** Removes the first segment unless it is needed. The caller must close the result. */
  async #removeFirstSegment(firstIndexKept: Index): Promise<Segment | null> {
    if (!this.#canRemoveFirstSegment(firstIndexKept)) return null;
    const first = this.#segments[0]!;
    assert(
      first.lastIndex < firstIndexKept,
      () =>
        `tried to remove "${first.name}", but entries ` +
        `from index ${firstIndexKept} are still needed`,
    );
    try {
      await this.#store.remove([first.name]);
    } catch (error) {
      // The data directory has disappeared, or the file is in use. Extra entries are harmless.
      if (error instanceof LostDirectoryError || isFileInUse(error)) return null;
      throw error;
    }
    return this.#segments.shift()!;
  }

  async #restartLogAt(firstIndex: Index): Promise<void> {
    assert(
      this.#activeSegment.lastIndex < firstIndex,
      () => `cannot restart the log at index ${firstIndex}, which is not after its end`,
    );
    if (this.#isOftenEmptied) this.#store.spares.shrink();
    const options = { firstIndex, previousChecksum: 0, startsLog: true, recordBytes: 0 };
    const segment = await this.#store.create(options);
    const old = this.#segments.splice(0, this.#segments.length, segment);
    if (this.#pendingFirstIndex === firstIndex) this.#pendingFirstIndex = null;
    await this.#store.remove(old.map(({ name }) => name));
    for (const before of old) await before.closeWhenUnused();
    this.#prepareSpare();
  }
}

interface SpaceWatchOptions {
  readonly directory: string;
  /** The retry must end with a call to `onAllocationFailed` or `onAllocated`. */
  readonly retry: () => void;
  readonly onShortageChanged: () => void;
}

/**
 * Tracks a shortage of disk space for the next segment, and polls the free space. If there is
 * enough but the allocation still fails (for example because of a quota), retries back off
 * exponentially, because each attempt may write a whole segment.
 */
class SpaceWatch {
  readonly #runtime: Runtime;
  readonly #options: SpaceWatchOptions;
  #shortage: LogShortage | null = null;
  #retryTimer: TimerHandle | null = null;
  #retryDelayMs = SPACE_RETRY_MS;
  #isClosed = false;

  constructor(runtime: Runtime, options: SpaceWatchOptions) {
    this.#runtime = runtime;
    this.#options = options;
  }

  get shortage(): LogShortage | null {
    return this.#shortage;
  }

  onAllocationFailed(error: NoSpaceError): void {
    const { message: reason, isDisk, lacksInodes, neededBytes } = error;
    assert(neededBytes > 0, () => `the shortage of ${neededBytes} bytes is not positive`);
    const isNew = this.#shortage === null;
    const freeBytes = this.#shortage?.freeBytes ?? null;
    const inUse = isFileInUse(error) && { isInUse: true };
    this.#shortage = { reason, isDisk, lacksInodes, neededBytes, freeBytes, ...inUse };
    if (this.#isClosed) return;
    // The delay is adjusted after the free space has been queried.
    if (this.#retryTimer === null) this.#armRetryTimer();
    if (isNew) this.#options.onShortageChanged();
    void this.#pollIsDiskFull();
  }

  onAllocated(): void {
    this.#clearRetryTimer();
    this.#retryDelayMs = SPACE_RETRY_MS;
    if (this.#shortage === null) return;
    this.#shortage = null;
    if (!this.#isClosed) this.#options.onShortageChanged();
  }

  close(): void {
    this.#isClosed = true;
    this.#clearRetryTimer();
  }

  /** Updates `freeBytes`. Returns true if it is less than is needed. */
  async #pollIsDiskFull(): Promise<boolean> {
    const { directory } = this.#options;
    const freeBytes = await this.#runtime.files.freeBytes(directory).catch(() => null);
    if (this.#shortage === null) return false;
    this.#shortage = { ...this.#shortage, freeBytes };
    const { isDisk, lacksInodes = false, neededBytes } = this.#shortage;
    return isDisk && !lacksInodes && freeBytes !== null && freeBytes < neededBytes;
  }

  #armRetryTimer(): void {
    assert(this.#retryTimer === null, "a timer is already set");
    this.#retryTimer = this.#runtime.clock.setTimer(
      () => void this.#onRetryTimer(),
      this.#retryDelayMs,
    );
  }

  async #onRetryTimer(): Promise<void> {
    this.#retryTimer = null;
    const isFull = await this.#pollIsDiskFull();
    if (this.#isClosed || this.#shortage === null || this.#retryTimer !== null) return;
    // If the file system is out of inodes, a retry fails before it writes anything. Such retries are
    // cheap, so their delay does not grow.
    if (isFull || this.#shortage.lacksInodes === true) this.#retryDelayMs = SPACE_RETRY_MS;
    else this.#retryDelayMs = Math.min(2 * this.#retryDelayMs, SPACE_RETRY_MS_MAX);
    if (isFull) this.#armRetryTimer();
    else this.#options.retry();
  }

  #clearRetryTimer(): void {
    if (this.#retryTimer !== null) this.#runtime.clock.clearTimer(this.#retryTimer);
    this.#retryTimer = null;
  }
}
