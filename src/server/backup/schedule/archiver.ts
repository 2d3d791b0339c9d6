/**
 * Copies committed log entries to the backup destination. Only the leader writes. A deposed leader
 * may finish its upload, because committed entries are the same on every node.
 *
 * From format 12, the log has the dates. Below it, every server remembers when it applied each
 * entry, so that it can continue after a failover.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import { BACKUP_READ_BYTES, BACKUP_TICK_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { APPLICATION_FORMAT, type Index } from "../../../base/types.ts";
import type { RecordBatch } from "../../../core/storage/log/log.ts";
import { recordDateMs, recordEnd } from "../../../core/storage/log/record.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { BackedUpNode } from "../../node/options/node_wiring.ts";
import { type Chunk, type Point, readChunk, writeChunk } from "../archive/archive_chunk.ts";
import { listRecent } from "../archive/archive_listing.ts";
import { errorWithFix } from "./backup_keeper.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { isMissing, isUnreadable } from "../destination/file_head.ts";

const EVERY_MS = 5_000;
const BEHIND_MS = 30_000;
/** Limits memory use in an outage: above this many marks, the entries of a second share one. */
const EXACT_MARKS_MAX = 100_000;

type ArchiverOptions = BackedUpNode & NonNullable<BackedUpNode["changes"]> & {
  readonly clock: Clock;
  readonly io: DestinationIo;
  /** Returns the index of the latest backup. Rejects if the destination has a foreign backup. */
  readonly checkDestination: () => Promise<Index>;
};

export class Archiver {
  /** The first index after the last gap. A replay needs a backup at or after it. */
  startIndex: Index = 0;
  /** Undefined if the archive is empty or foreign, or if this leader has not listed it yet. */
  lastChunk: Chunk | undefined;
  readonly #options: ArchiverOptions;
  /** The applied indexes with their dates. An entry has the date of the first mark that covers it. */
  #marks: Point[] = [];
  /** When this node last had nothing to archive, by the monotonic clock. */
  #caughtUpMs = Infinity;
  #failure: string | null = null;
  #lastAttempt: Promise<void> = Promise.resolve();
  /** Set on a stopping leader, which writes even after the handover: its successor may stop too. */
  #membersAtStop: ReturnType<BackedUpNode["confirmedMembership"]> = null;

  constructor(options: ArchiverOptions) {
    this.#options = options;
  }

  get notes(): Note[] {
    if (this.#options.clock.nowMs() - this.#caughtUpMs < BEHIND_MS) return [];
    const reason = this.#failure ?? "the backup destination is too slow";
    return [{ code: "archive_behind", message: `recent changes are not archived: ${reason}` }];
  }

  /** Runs until the node stops. Never rejects. */
  async run(): Promise<void> {
    const { leads, stopping: signal, clock, afterApplied, retainFrom } = this.#options;
    afterApplied.add(() => {
      if (this.#options.format() < APPLICATION_FORMAT) this.#mark();
    });
    retainFrom(() => this.#isWriter ? (this.lastChunk?.index ?? 0) + 1 : Infinity);
    this.#caughtUpMs = clock.nowMs();
    while (!signal.aborted) {
      const startMs = clock.nowMs();
      await this.#enqueueAttempt();
      const nextMs = startMs + (leads() ? EVERY_MS : BACKUP_TICK_MS);
      await pause(Math.max(0, nextMs - clock.nowMs()), { clock, signal });
    }
  }

  /** Archives a stopping leader's last changes. Waits at most `waitMs` after `drained`. */
  async flushAfter(drained: Promise<void>, waitMs: number): Promise<void> {
    const { leads, confirmedMembership, clock } = this.#options;
    if (leads()) this.#membersAtStop = confirmedMembership();
    // Start now, because a slow client can use up the time limit of the stop.
    void this.#enqueueAttempt();
    await drained;
    const done = new AbortController();
    void this.#enqueueAttempt().then(() => done.abort());
    await pause(waitMs, { clock, signal: done.signal });
  }

  get #isWriter(): boolean {
    return this.#membersAtStop === null ? this.#options.leads() : !this.#options.stopping.aborted;
  }

  #enqueueAttempt(): Promise<void> {
    return this.#lastAttempt = this.#lastAttempt.then(() => this.#attempt());
  }

  async #attempt(): Promise<void> {
    const { logger, stopping: signal, clock, log } = this.#options;
    const startMs = clock.nowMs();
    const firstIndex = Math.max(log.firstIndex, this.lastChunk?.index ?? 0);
    this.#marks = this.#marks.filter(({ index }) => index >= firstIndex);
    try {
      if (this.#isWriter) await this.#archiveUpTo(this.#mark());
      else this.lastChunk = undefined;
      this.#caughtUpMs = startMs;
      this.#failure = null;
    } catch (error) {
      if (signal.aborted) return;
      const fields = { event: "archive_failed", reason: errorWithFix(error) };
      if (this.#failure === null) logger.warn("Cannot archive the changes", fields);
      this.#failure = fields.reason;
      if (isMissing(error) || isUnreadable(error)) this.lastChunk = undefined;
    }
  }

  /** Dates the applied index, and returns it. */
  #mark(): Index {
    const index = this.#options.appliedIndex();
    const timeMs = Math.ceil(this.#options.clock.wallMs());
    const last = this.#marks.at(-1);
    if (index === last?.index) return index;
    const isSameSecond = last && Math.ceil(last.timeMs / 1000) === Math.ceil(timeMs / 1000);
    if (isSameSecond && this.#marks.length > EXACT_MARKS_MAX) this.#marks.pop();
    this.#marks.push({ index, timeMs });
    return index;
  }

  async #archiveUpTo(lastIndex: Index): Promise<void> {
    const { cluster: { clusterId: id, clusterName }, logger, log, io } = this.#options;
    if (this.lastChunk === undefined) await this.#findLastChunk();
    else if (this.lastChunk.index < lastIndex) {
      // This fails if the archive was deleted, or if another file system is mounted in its place.
      await io.read(this.lastChunk.file, { offset: 0, bytes: 1 });
    }
    while (this.#isWriter) {
      const nextIndex = (this.lastChunk?.index ?? 0) + 1;
      const firstIndex = Math.max(nextIndex, log.firstIndex);
      if (firstIndex > lastIndex) return;
      const members = this.#options.confirmedMembership() ?? this.#membersAtStop;
      if (members === null) throw new Error("This node is no longer a member of the cluster");
      const read = await log.read({ firstIndex, lastIndex, bytesMax: BACKUP_READ_BYTES });
      const batch = cutAtClockReset(read, this.#datesOf(read), this.lastChunk?.timeMs ?? 0);
      const followsGap = firstIndex > nextIndex;
      this.lastChunk = await writeChunk(io, { ...batch, ...members, id, clusterName, followsGap });
      if (followsGap) this.startIndex = firstIndex;
      if (!followsGap || nextIndex === 1) continue;
      const reason = `entries ${nextIndex} to ${firstIndex - 1} are no longer in the log`;
      logger.warn("The archive has a gap, so a backup follows", { event: "archive_gap", reason });
    }
  }

  #datesOf({ firstIndex, lastIndex, bytes }: RecordBatch): number[] {
    const dates: number[] = [];
    for (const { index, timeMs } of this.#marks) {
      while (firstIndex + dates.length <= Math.min(index, lastIndex)) dates.push(timeMs);
    }
    let undated = 0;
    let offset = 0;
    for (let at = 0; at < dates.length; at += 1, offset = recordEnd(bytes, offset)) {
      const dateMs = recordDateMs(bytes, offset);
      if (dateMs === 0) continue;
      // A mark can be late, but no entry was written after its successor.
      for (; undated < at; undated += 1) dates[undated] = Math.min(dates[undated]!, dateMs);
      dates[at] = dateMs;
      undated = at + 1;
    }
    return dates;
  }

  async #findLastChunk(): Promise<void> {
    const { cluster: { clusterId }, io, log, checkDestination } = this.#options;
    const chunks = await listRecent(io, clusterId, await checkDestination());
    const last = chunks.at(-1);
    if (last !== undefined && last.index >= log.firstIndex && await this.#contradictsLog(last)) {
      throw new Error(`${last.file} is from another cluster: move its folder away`);
    }
    for (const chunk of chunks) {
      const end = this.lastChunk?.index ?? (chunk.followsGap ? 0 : chunk.firstIndex - 1);
      if (chunk.firstIndex > end + 1) this.startIndex = chunk.firstIndex;
      if (chunk.index > end) this.lastChunk = chunk;
    }
  }

  /** Compares the chunk's last entry with the log. A damaged chunk contradicts nothing. */
  async #contradictsLog(chunk: Chunk): Promise<boolean> {
    const { io, log } = this.#options;
    let lacksKey = false;
    const read = await readChunk(io, chunk, () => lacksKey = true);
    if (typeof read === "string" && !lacksKey) return false;
    const { index } = chunk;
    if (index > log.lastIndex) return true;
    const { bytes: own } = await log.read({ firstIndex: index, lastIndex: index, bytesMax: 1 });
    if (typeof read === "object") return !isSameBytes(own, read.entries.at(-1)!.record);
    // Without the key, only the chunk's name is readable. It has the date of the last entry.
    const dateMs = recordDateMs(own, 0);
    return dateMs !== 0 && dateMs !== chunk.timeMs;
  }
}

/**
 * An entry that is dated before its predecessor gets a chunk of its own. The names of the chunks
 * then show every period that a clock has repeated.
 */
function cutAtClockReset(
  batch: RecordBatch,
  dates: number[],
  previousMs: number,
): RecordBatch & { dates: number[] } {
  const reset = dates.findIndex((timeMs, at) => timeMs < (at === 0 ? previousMs : dates[at - 1]!));
  if (reset === -1) return { ...batch, dates };
  const { firstIndex, bytes } = batch;
  const kept = dates.slice(0, Math.max(1, reset));
  const end = kept.reduce((offset) => recordEnd(bytes, offset), 0);
  const lastIndex = firstIndex + kept.length - 1;
  return { firstIndex, lastIndex, bytes: bytes.subarray(0, end), dates: kept };
}
