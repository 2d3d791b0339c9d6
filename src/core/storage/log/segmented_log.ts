/**
 * The log as files that are only ever appended to.
 *
 * # Files
 *
 * ```
 * DATA/log/00000000000000000001.segment    closed: sealed, never changed again
 * DATA/log/00000000000000081244.segment    open: takes the next unit
 * DATA/spare/3.spare                       zeros, to become the next segment
 * ```
 *
 * A segment (segment.ts) is a header and a row of units (unit.ts), each of which is what one
 * sync made durable: a header, records (record.ts) and a trailer. Behind the last unit there are
 * zeros up to the size that the file got when it was made. A unit never spans segments.
 *
 * Every unit has a sequence number that no other unit or segment header of this log ever had, and
 * the checksum of the one before it; so has every segment header. A unit counts only as part of
 * this chain. What a crash may leave behind the chain, and how that is told from damage, is written
 * in segment_verdict.ts for units and in log_recovery.ts for segments.
 *
 * # Operations, and what a crash in the middle leaves
 *
 * - **append, sync**: one unit is under way at a time. It is written in one go and synced; whatever
 *   is appended meanwhile is the next one. Crash: the unit is there, or torn, or not there; nobody
 *   was told that it is durable.
 * - **roll**, when the next record does not fit: a spare gets its header and is synced; it is
 *   renamed into the directory, which is synced; the old segment is sealed and synced; then the
 *   first unit may be written. Crash: before the rename there is one more spare, after it an empty
 *   last segment, with or without a seal before it. Without units it holds nothing that counts.
 * - **truncateSuffix**: the segment in which the cut lies is copied up to there into a spare, which
 *   replaces it by a rename and a sync of the directory; then the segments behind it are removed.
 *   Crash: before the rename nothing happened; after it the old units are gone for good, and the
 *   new header's sequence number, larger than those behind it, makes these obsolete. (Zeroing in
 *   place would need a rewritten header for a unit that is cut in its middle; a copy is one step.)
 * - **truncatePrefix** removes whole segments from the first on, each durably before the next, so
 *   that no gap can appear. Past the end it makes a segment that "starts the log", which makes all
 *   others obsolete in one step, and removes them.
 *
 * # Without room
 *
 * Room is needed for a new segment only: what is written lies in a file that has its room already.
 * So each step that needs some (a roll, a truncation's copy, a start elsewhere) begins with a whole
 * new file among the spares. Where there is no room for it, that file is removed, nothing has
 * happened to the log, and the step waits (RoomWatch), with every sync and operation behind it,
 * but for `truncatePrefix`, which makes room. The spare is made early: that it cannot be made is
 * known, and told by `shortage`, while the last segment still has room.
 *
 * A write or sync that fails elsewhere, for whatever reason, is of unknown effect. That happens
 * without room as well on a file system that asks for new room where a file is overwritten (copy on
 * write, snapshots of a volume): then the node ends, unharmed.
 *
 * # In memory
 *
 * Records that are not written yet, and points into the files: one for every 64 KiB, and where the
 * last reads ended. A read looks into both. After a failed write or sync nothing is known of the
 * files, and the log only closes.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { BadDataError, StorageError } from "../../../base/errors.ts";
import {
  ROOM_RETRY_MS,
  ROOM_RETRY_MS_MAX,
  SEGMENT_BYTES_DEFAULT,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  UNIT_BYTES_MAX,
} from "../../../base/limits.ts";
import type { Runtime, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { LostDirectoryError, NoRoomError, storageError } from "../storage_errors.ts";
import type { Log, LogRecovery, LogShortage, RecordBatch } from "./log.ts";
import { openLogFiles } from "./log_recovery.ts";
import { type Operation, PendingRecords, WorkQueue } from "./pending_work.ts";
import { readFromSegment, ReadWindow, RecordCollector } from "./record_reader.ts";
import type { Segment } from "./segment.ts";
import type { SegmentStore } from "./segment_store.ts";
import { recordBytesFor } from "./unit.ts";

/** The options of {@linkcode SegmentedLog.open}. */
interface SegmentedLogOptions {
  /** The data directory; the log lies in its `log` and `spare`. */
  readonly path: string;
  /** The size that segment files grow to (spare_segments.ts), a multiple of 512. */
  readonly segmentBytes?: number;
  /** Whether to create the log where there is none, rather than to refuse. */
  readonly create: boolean;
  /** Whether this process has just created it, and nobody has written to it. */
  readonly isNew?: boolean;
  /**
   * Whether it is often emptied and seldom holds much, as that of a witness. Then its segments
   * begin with the least size each time: whole ones would be megabytes of zeros for nothing.
   */
  readonly isOftenEmptied?: boolean;
}

/**
 * The part of its last segment that a log fills before it prepares the next one. A node that runs
 * for a test or a trial never gets there, and writes and takes half of what it would.
 */
const UNPREPARED_PART = 1 / 16;

/** A log in segment files; see the contract in log.ts. */
export class SegmentedLog implements Log {
  /** What was found at opening. */
  readonly recovery: LogRecovery;
  readonly #runtime: Runtime;
  readonly #store: SegmentStore;
  readonly #isOftenEmptied: boolean;
  /** Ascending; the last one takes the next unit. */
  readonly #segments: Segment[];
  readonly #pending = new PendingRecords();
  readonly #queue = new WorkQueue();
  readonly #window = new ReadWindow();
  /** Where the log starts as soon as an operation that is under way is done; else null. */
  #startsAt: Index | null = null;
  #lastIndex: Index;
  /** The last index that is in a file, durable or not. */
  #writtenIndex: Index;
  /** The last index that is durable. Invariant: durable ≤ written ≤ last. */
  #durableIndex: Index;
  /** Whether somebody is being answered, who may ask for more before the next one is. */
  #isAnswering = false;
  /** Whether a unit or an operation is under way: nothing else touches the files meanwhile. */
  #isBusy = false;
  readonly #room: RoomWatch;
  /** What is to be done next lacks room. */
  #isWaitingForRoom = false;
  #shortageChanged: (() => void) | null = null;
  /** Whether a spare was wanted since the log was opened. */
  #preparesSpares = false;
  #failure: StorageError | null = null;
  #isClosed = false;
  /** Called when nothing is under way any more. */
  #onIdle: (() => void) | null = null;

  private constructor(
    runtime: Runtime,
    files: {
      store: SegmentStore;
      segments: readonly Segment[];
      recovery: LogRecovery;
      path: string;
      isOftenEmptied: boolean;
    },
  ) {
    this.#runtime = runtime;
    this.#store = files.store;
    this.#isOftenEmptied = files.isOftenEmptied;
    this.#store.spares.onPrepared = (error) => this.#prepared(error);
    this.#room = new RoomWatch(runtime, {
      directory: files.path,
      retry: () => this.#prepareSpare(),
      changed: () => this.#shortageChanged?.(),
    });
    this.#segments = [...files.segments];
    this.recovery = files.recovery;
    this.#lastIndex = this.#active.lastIndex;
    this.#writtenIndex = this.#lastIndex;
    this.#durableIndex = this.#lastIndex;
    assert(this.firstIndex <= this.#lastIndex + 1, () => `the log ends at ${this.#lastIndex}`);
  }

  /**
   * Opens the log, or creates it.
   *
   * @throws {BadDataError} If what is there cannot be trusted, or nothing is and it should.
   * @throws {StorageError} If the files cannot be read or written.
   */
  static async open(runtime: Runtime, options: SegmentedLogOptions): Promise<SegmentedLog> {
    const { path, segmentBytes = SEGMENT_BYTES_DEFAULT, create, isNew = false } = options;
    assert(segmentBytes >= SEGMENT_BYTES_MIN, () => `the segment size is ${segmentBytes}`);
    assert(segmentBytes <= SEGMENT_BYTES_MAX, () => `the segment size is ${segmentBytes}`);
    assert(segmentBytes % 512 === 0, () => `the segment size is ${segmentBytes}`);
    try {
      const files = await openLogFiles(runtime, {
        path,
        segmentBytes,
        firstIndex: create ? 1 : null,
        isNew,
      });
      const { isOftenEmptied = false } = options;
      const log = new SegmentedLog(runtime, { ...files, path, isOftenEmptied });
      log.#prepareFirstSpare();
      return log;
    } catch (error) {
      if (error instanceof BadDataError) throw error;
      throw storageError(`Cannot open the log in "${path}"`, error);
    }
  }

  /** The index of the first entry held. */
  get firstIndex(): Index {
    return this.#startsAt ?? this.#segments[0]!.firstIndex;
  }

  /** The index of the last entry appended. */
  get lastIndex(): Index {
    return this.#lastIndex;
  }

  /** What it takes on disk. */
  get usage(): { readonly segments: number; readonly bytes: number } {
    const bytes = this.#segments.reduce((sum, { header }) => sum + header.segmentBytes, 0);
    return { segments: this.#segments.length, bytes };
  }

  /** How far back `bytesMax` of segments reach from the one with `lastIndex`. */
  firstIndexWithin(lastIndex: Index, bytesMax: number): Index {
    assert(bytesMax >= 0, () => `${bytesMax} bytes are kept`);
    let bytes = 0;
    let first = lastIndex + 1;
    for (const { firstIndex, header } of [...this.#segments].reverse()) {
      if (firstIndex > lastIndex) continue;
      // The first of them holds later entries too, or is the last of the log.
      if (first <= lastIndex) bytes += header.segmentBytes;
      if (bytes > bytesMax) break;
      first = firstIndex;
    }
    return first;
  }

  /** Why the next segment cannot be prepared, or null. */
  get shortage(): LogShortage | null {
    return this.#room.shortage;
  }

  /** From now on what lacks room waits. */
  watchShortage(changed: () => void): void {
    assert(this.#shortageChanged === null, "the room is watched already");
    this.#shortageChanged = changed;
  }

  /** Leaves room to somebody else, and looks at once whether the rest is enough now. */
  keepFree(bytes: number): void {
    assert(bytes >= 0, () => `${bytes} bytes are kept free`);
    this.#store.spares.keptFreeBytes = bytes;
    if (this.#room.shortage !== null) this.#prepareSpare();
  }

  /** Takes records without waiting. */
  append(batch: RecordBatch): void {
    this.#checkUsable();
    const wanted = this.#lastIndex + 1;
    assert(batch.firstIndex === wanted, "{} comes, not {}", batch.firstIndex, wanted);
    assert(batch.lastIndex >= batch.firstIndex, "the batch ends at {}", batch.lastIndex);
    this.#pending.push(batch);
    this.#lastIndex = batch.lastIndex;
    // A caller that never syncs must not fill the memory.
    if (this.#pending.bytes >= UNIT_BYTES_MAX) this.#pump();
  }

  /** Calls `done` when everything appended so far is durable. */
  sync(done: (error: Error | null) => void): void {
    assert(!this.#isClosed, "the log is closed");
    const failure = this.#failure;
    if (failure !== null) {
      this.#runtime.clock.defer(() => done(failure));
      return;
    }
    const target = this.#lastIndex;
    this.#queue.add({ target, done });
    if (this.#isBusy) return;
    if (this.#durableIndex < target) this.#pump();
    else this.#runtime.clock.defer(() => this.#pump());
  }

  /** Removes the entries after `lastIndexKept`. */
  truncateSuffix(lastIndexKept: Index): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    assert(!this.#isClosed, "the log is closed");
    assert(lastIndexKept >= this.firstIndex - 1, () => `a cut at ${lastIndexKept}`);
    if (lastIndexKept >= this.#lastIndex) return Promise.resolve();
    // What waits to be written is gone at once, and the files hold nothing to be cut: before its
    // turn comes they may hold what took the place.
    const isInFiles = lastIndexKept < this.#writtenIndex;
    this.#pending.truncateSuffix(lastIndexKept);
    this.#queue.clip(lastIndexKept);
    this.#lastIndex = lastIndexKept;
    this.#writtenIndex = Math.min(this.#writtenIndex, lastIndexKept);
    this.#durableIndex = Math.min(this.#durableIndex, lastIndexKept);
    const run = () => isInFiles ? this.#cutSuffix(lastIndexKept) : Promise.resolve();
    return this.#enqueue(run);
  }

  /** Removes segments that hold only entries before `firstIndexKept`. */
  truncatePrefix(firstIndexKept: Index): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    assert(!this.#isClosed, "the log is closed");
    assert(firstIndexKept >= 1, () => `the first index to keep is ${firstIndexKept}`);
    if (firstIndexKept <= this.#lastIndex + 1) {
      return this.#enqueue(() => this.#cutPrefix(firstIndexKept), true);
    }
    const lastIndex = firstIndexKept - 1;
    this.#pending.truncateSuffix(0);
    this.#startsAt = firstIndexKept;
    this.#lastIndex = lastIndex;
    this.#writtenIndex = lastIndex;
    this.#durableIndex = lastIndex;
    if (!this.#isOftenEmptied) return this.#enqueue(() => this.#restart(firstIndexKept));
    // Its own entries may have filled the disk, and nothing else removes them: the room for the
    // new segment comes from the old ones. What waited for room is gone, or tries again.
    this.#isWaitingForRoom = false;
    return this.#enqueue(() =>
      this.#cutPrefix(firstIndexKept).then(() => this.#restart(firstIndexKept))
    );
  }

  /** Reads records of a range. */
  async read(
    range: { readonly firstIndex: Index; readonly lastIndex: Index; readonly bytesMax: number },
  ): Promise<RecordBatch> {
    this.#checkUsable();
    const { firstIndex, lastIndex } = range;
    assert(firstIndex >= this.firstIndex, () => `${firstIndex} is before ${this.firstIndex}`);
    assert(lastIndex <= this.#lastIndex, () => `${lastIndex} is after ${this.#lastIndex}`);
    const collector = new RecordCollector(range, this.#window);
    // Everything that may change while files are read is looked at now.
    const written = Math.min(lastIndex, this.#writtenIndex);
    const pending = written < lastIndex
      ? this.#pending.slices(Math.max(firstIndex, written + 1), lastIndex)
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

  /** Waits for what is under way and closes all files. */
  async close(): Promise<void> {
    assert(!this.#isClosed, "the log is closed already");
    this.#isClosed = true;
    if (this.#isBusy) await new Promise<void>((resolve) => this.#onIdle = resolve);
    assert(!this.#isBusy, "something is under way");
    this.#room.close();
    const closed = this.#failure ?? new StorageError("Cannot continue because the log is closed");
    this.#queue.fail(closed);
    await this.#store.spares.close();
    for (const segment of this.#segments) await segment.retire();
  }

  /** The segment that takes the next unit. */
  get #active(): Segment {
    return this.#segments.at(-1)!;
  }

  #checkUsable(): void {
    if (this.#failure !== null) throw this.#failure;
    assert(!this.#isClosed, "the log is closed");
  }

  /** Starts what is to be done next, if nothing is under way, and answers who is served. */
  #pump(): void {
    if (this.#isBusy || this.#isAnswering || this.#failure !== null) return;
    this.#isAnswering = true;
    this.#queue.answer(this.#durableIndex);
    this.#isAnswering = false;
    assert(!this.#isBusy, "something was begun while callers were answered");
    if (this.#isClosed) return;
    const hasRoom = !this.#isWaitingForRoom;
    const next = this.#queue.takeOperation(hasRoom);
    if (next !== null) {
      this.#run(next);
    } else if (hasRoom && (this.#queue.hasSync || this.#pending.bytes >= UNIT_BYTES_MAX)) {
      if (this.#pending.bytes > 0) this.#writeUnit();
    } else if (hasRoom && this.#room.shortage !== null && this.#store.spares.isReady) {
      this.#room.found();
    }
  }

  #enqueue(run: () => Promise<void>, makesRoom = false): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#queue.add({ makesRoom, run, resolve, reject });
      this.#pump();
    });
  }

  #run(operation: Operation): void {
    const { run, resolve, reject } = operation;
    assert(!this.#isBusy, "something is under way");
    this.#isBusy = true;
    run().then(() => {
      resolve();
      this.#settle(null);
    }, (error) => {
      if (this.#mayWait(error)) this.#queue.putBack(operation);
      this.#settle(error);
      if (this.#failure !== null) reject(this.#failure);
    });
  }

  /** Whether a failure is no more than a want of room that somebody knows how to bear. */
  #mayWait(error: unknown): error is NoRoomError {
    return error instanceof NoRoomError && this.#shortageChanged !== null;
  }

  /** The next segment lacks room, or does not: what waits for it goes on. */
  #prepared(error: NoRoomError | null): void {
    if (error !== null) return this.#room.lacks(error);
    if (!this.#isWaitingForRoom) return this.#room.found();
    this.#isWaitingForRoom = false;
    this.#pump();
  }

  /** Prepares the next segment as soon as the log is in use. */
  #prepareFirstSpare(): void {
    const { end, header } = this.#active;
    if (this.#preparesSpares || end < header.segmentBytes * UNPREPARED_PART) return;
    this.#preparesSpares = true;
    this.#store.spares.prepare();
  }

  /** Prepares the next segment, unless it is. */
  #prepareSpare(): void {
    if (this.#isClosed || this.#failure !== null) return;
    if (this.#store.spares.isReady) this.#prepared(null);
    else this.#store.spares.prepare();
  }

  /** Writes the next unit, or rolls where nothing more fits. */
  #writeUnit(): void {
    assert(!this.#isBusy, "something is under way");
    assert(this.#durableIndex === this.#writtenIndex, "durable to {}", this.#durableIndex);
    const segment = this.#active;
    const fits = recordBytesFor(segment.bytesLeft);
    const bytesMax = Math.max(UNIT_BYTES_MAX, this.#pending.firstRecordBytes);
    const batches = this.#pending.take(Math.max(0, Math.min(fits, bytesMax)));
    this.#isBusy = true;
    if (batches.length === 0) {
      this.#roll().then(() => this.#settle(null), (error) => this.#settle(error));
      return;
    }
    try {
      this.#store.writeUnit(segment, batches);
      this.#writtenIndex = segment.lastIndex;
      this.#prepareFirstSpare();
      segment.file.sync((error) => {
        // A truncation may have lowered it meanwhile.
        if (error === null) this.#durableIndex = this.#writtenIndex;
        this.#settle(error);
      });
    } catch (error) {
      this.#settle(error);
    }
  }

  /** Ends what was under way. */
  #settle(error: unknown): void {
    assert(this.#isBusy, "nothing was under way");
    this.#isBusy = false;
    if (this.#mayWait(error)) {
      this.#isWaitingForRoom = true;
      this.#room.lacks(error);
    } else if (error !== null) this.#fail(error);
    this.#pump();
    if (!this.#isBusy && this.#onIdle !== null) this.#onIdle();
  }

  /** Nothing is known of the files any more: answers everybody, and refuses everything. */
  #fail(error: unknown): void {
    assert(this.#failure === null, "the log failed before");
    const failure = storageError("Cannot write the log", error);
    this.#failure = failure;
    this.#queue.failOperations(failure);
    // A sync that fails at once is not answered before it returns.
    this.#runtime.clock.defer(() => this.#queue.fail(failure));
  }

  /** Makes the next segment and seals the one before it. */
  async #roll(): Promise<void> {
    const old = this.#active;
    const recordBytes = this.#pending.firstRecordBytes;
    const firstIndex = old.lastIndex + 1;
    const isEmpty = old.lastIndex < old.firstIndex;
    assert(recordBytes > 0, "nothing is to be written");
    assert(recordBytesFor(old.bytesLeft) < recordBytes, () => `${recordBytes} bytes fit still`);
    // An empty segment, too small for this one record, is replaced under its own name.
    const previousChecksum = isEmpty ? old.header.previousChecksum : old.lastChecksum;
    const startsLog = isEmpty && old.header.startsLog;
    const segment = await this.#store.create({
      firstIndex,
      previousChecksum,
      startsLog,
      recordBytes,
    });
    if (isEmpty) this.#segments.pop();
    else await this.#store.seal(old);
    this.#segments.push(segment);
    if (isEmpty) await old.retire();
    this.#store.spares.growTo(2 * segment.header.segmentBytes);
    this.#prepareSpare();
  }

  async #cutSuffix(lastIndexKept: Index): Promise<void> {
    const at = this.#segments.findIndex(({ lastIndex }) => lastIndex > lastIndexKept);
    if (at < 0) return;
    const old = this.#segments[at]!;
    // A log that is to start elsewhere counts what comes before its start as written.
    assert(
      this.#writtenIndex <= lastIndexKept || this.#startsAt !== null,
      () => `a cut at ${lastIndexKept} would take what was written up to ${this.#writtenIndex}`,
    );
    assert(old.firstIndex <= lastIndexKept + 1, () => `"${old.name}" is behind ${lastIndexKept}`);
    const kept = await this.#store.rewrite(old, lastIndexKept);
    const [, ...behind] = this.#segments.splice(at, this.#segments.length - at, kept);
    await this.#store.remove(behind.map(({ name }) => name));
    for (const segment of [old, ...behind]) await segment.retire();
    this.#prepareSpare();
  }

  async #cutPrefix(firstIndexKept: Index): Promise<void> {
    while (this.#segments.length > 1) {
      const first = this.#segments[0]!;
      if (this.#segments[1]!.firstIndex > firstIndexKept) return;
      assert(first.lastIndex < firstIndexKept, () => `"${first.name}" holds ${firstIndexKept}`);
      try {
        await this.#store.remove([first.name]);
      } catch (error) {
        // Nothing is lost where the log keeps more than it has to.
        if (error instanceof LostDirectoryError) return;
        throw error;
      }
      this.#segments.shift();
      await first.retire();
    }
  }

  async #restart(firstIndex: Index): Promise<void> {
    assert(this.#active.lastIndex < firstIndex, () => `${firstIndex} is held`);
    if (this.#isOftenEmptied) this.#store.spares.shrink();
    const options = { firstIndex, previousChecksum: 0, startsLog: true, recordBytes: 0 };
    const segment = await this.#store.create(options);
    const old = this.#segments.splice(0, this.#segments.length, segment);
    if (this.#startsAt === firstIndex) this.#startsAt = null;
    await this.#store.remove(old.map(({ name }) => name));
    for (const before of old) await before.retire();
    this.#prepareSpare();
  }
}

/** What a watch works with. */
interface RoomWatchOptions {
  /** A directory on the file system that is watched. */
  readonly directory: string;
  /** Called where there may be room again; ends in `lacks` or in `found`. */
  readonly retry: () => void;
  /** Called when the shortage begins, and when it ends. */
  readonly changed: () => void;
}

/**
 * Keeps in mind that a log has no room for its next segment, and looks again in a while.
 *
 * To look costs next to nothing as long as the file system itself says that too little is free:
 * then nothing is written. Where it says that there is enough and it fails all the same (a quota,
 * say), the next look is later, for each one may write a whole segment.
 */
class RoomWatch {
  readonly #runtime: Runtime;
  readonly #options: RoomWatchOptions;
  #shortage: LogShortage | null = null;
  #timer: TimerHandle | null = null;
  #pauseMs = ROOM_RETRY_MS;
  #isClosed = false;

  /** Watches nothing yet. */
  constructor(runtime: Runtime, options: RoomWatchOptions) {
    this.#runtime = runtime;
    this.#options = options;
  }

  /** What is lacking, or null. */
  get shortage(): LogShortage | null {
    return this.#shortage;
  }

  /** There was no room. */
  lacks({ message: reason, isDisk, lacksInodes, neededBytes }: NoRoomError): void {
    assert(neededBytes > 0, () => `${neededBytes} bytes are lacking`);
    const isNew = this.#shortage === null;
    const freeBytes = this.#shortage?.freeBytes ?? null;
    this.#shortage = { reason, isDisk, lacksInodes, neededBytes, freeBytes };
    if (this.#isClosed) return;
    // Whether to look sooner is known once the file system was asked.
    if (this.#timer === null) this.#arm();
    if (isNew) this.#options.changed();
    void this.#look();
  }

  /** There is room, and a segment is ready. */
  found(): void {
    this.#clear();
    this.#pauseMs = ROOM_RETRY_MS;
    if (this.#shortage === null) return;
    this.#shortage = null;
    if (!this.#isClosed) this.#options.changed();
  }

  /** Looks no more. */
  close(): void {
    this.#isClosed = true;
    this.#clear();
  }

  /** Asks the file system; true where it says that there is not enough. */
  async #look(): Promise<boolean> {
    const { directory } = this.#options;
    const freeBytes = await this.#runtime.files.freeBytes(directory).catch(() => null);
    if (this.#shortage === null) return false;
    this.#shortage = { ...this.#shortage, freeBytes };
    const { isDisk, lacksInodes = false, neededBytes } = this.#shortage;
    return isDisk && !lacksInodes && freeBytes !== null && freeBytes < neededBytes;
  }

  #arm(): void {
    assert(this.#timer === null, "a timer is set already");
    this.#timer = this.#runtime.clock.setTimer(() => void this.#fire(), this.#pauseMs);
  }

  async #fire(): Promise<void> {
    this.#timer = null;
    const isFull = await this.#look();
    if (this.#isClosed || this.#shortage === null || this.#timer !== null) return;
    // Without an inode a try ends before anything is written.
    if (isFull || this.#shortage.lacksInodes === true) this.#pauseMs = ROOM_RETRY_MS;
    else this.#pauseMs = Math.min(2 * this.#pauseMs, ROOM_RETRY_MS_MAX);
    if (isFull) this.#arm();
    else this.#options.retry();
  }

  #clear(): void {
    if (this.#timer !== null) this.#runtime.clock.clearTimer(this.#timer);
    this.#timer = null;
  }
}
