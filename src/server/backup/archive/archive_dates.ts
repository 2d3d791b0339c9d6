/**
 * Converts a time to a log index, for a restore or an export with `--at TIME`. The dates of entries
 * can be wrong. A guess could then restore the wrong data, so this module rejects a doubtful time.
 *
 * The _archive_ is a copy of the log beside the backups. Each of its files is a _chunk_, with the
 * entries from `firstIndex` to `index`. The `timeMs` of a chunk is the latest date in it.
 *
 * An entry has a _date_ (`timeMs`) from a wall clock. A date can be wrong for two reasons:
 *
 * - The leader's clock has jumped.
 * - The log has no date for the entry, as in data formats before 12. The _archiver_, which writes
 *   the chunks, then uses the time at which its node applied the entry. After a restart, the node
 *   replays its log, so entries that were not archived yet get the time of that replay.
 *
 * The search has two steps. First, it finds each _boundary_: an entry that is not later than the
 * time, followed by one that is. With correct dates, there is exactly one. Here, the clock was an
 * hour ahead at entry 2, so the time 10:30 has boundaries after the entries 1 and 3:
 *
 *     index      1       2       3       4
 *     date       10:00   11:01   10:02   10:40
 *     log time   0 min   1 min   2 min   40 min
 *
 * Second, it discards each boundary whose dates are provably wrong. The main evidence is the _log
 * time_ of an entry (`timestampMs`), from a clock that never jumps. It shows that entry 2 was
 * written at 10:01, so the result is 3. Unless exactly one boundary remains, the user must choose
 * an index.
 *
 * @module
 */
import { BadDataError } from "../../../base/errors.ts";
import { EntryKind, type Index } from "../../../base/types.ts";
import type { EntryHeader } from "../../../core/storage/log/log.ts";
import { recordDateMs, recordHeader } from "../../../core/storage/log/record.ts";
import { type Archive, damageError, unreachableError } from "./archive.ts";
import { type Chunk, type Point, readChunk } from "./archive_chunk.ts";
import { listOutline } from "./archive_listing.ts";
import type { Backup } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";

/**
 * A date counts as wrong only if it is off by more than this. The archiver dates an entry after its
 * commit, so even its correct dates are slightly late.
 */
const TOLERANCE_MS = 500;
/** How far around a time to look for wrong dates. This covers a clock in the wrong time zone. */
const SEARCH_MARGIN_MS = 24 * 3_600_000;

interface DatedEntry extends Point, EntryHeader {
  /**
   * The date minus the log time. With correct dates, this _offset_ is constant within a term. It
   * can grow between terms, because log time stops without a leader. It never decreases.
   */
  readonly offsetMs: number;
  /** False if the archiver supplied the date. After a restart, such a date can be late. */
  readonly isFromLog: boolean;
}

interface Boundary {
  /** The last index before the boundary. */
  readonly index: Index;
  /** True if the entries after `index` are missing. */
  readonly isGap: boolean;
  /**
   * Empty if the boundary is plausible. If wrong dates have caused it, this holds the two indexes
   * between which the dates are wrong. The error message offers them to the user.
   */
  readonly wrongRange: readonly Index[];
}

/**
 * Lists the chunks that `indexAt` needs for this time. Chunks can be listed only by index, so the
 * backups, which have both an index and a date, translate the time to a range of indexes. `backups`
 * must be sorted by index.
 */
export async function openAroundTime(
  io: DestinationIo,
  backups: readonly Backup[],
  timeMs: number,
): Promise<Archive> {
  const startMs = timeMs - SEARCH_MARGIN_MS;
  const endMs = timeMs + SEARCH_MARGIN_MS;
  const firstNear = backups.findIndex((backup) => backup.timeMs > startMs);
  const lastNear = backups.findLastIndex((backup) => backup.timeMs <= endMs);
  // The range extends from the backup before the near ones to the backup after them.
  // If all backups are older (`firstNear` is -1), it starts at the last one. If all are newer
  // (`lastNear` is -1), it ends at the first one.
  const start = firstNear === -1 ? backups.at(-1)! : backups[Math.max(0, firstNear - 1)]!;
  const endIndex = backups[lastNear + 1]?.index ?? Infinity;
  const until = (chunk: Chunk): boolean => chunk.firstIndex > endIndex && chunk.timeMs > endMs;
  const range = { from: start.index, until, backups, timeMs };
  return { io, backups, chunks: await listOutline(io, start.clusterId, range) };
}

/** Returns the last index that was written by that time. Rejects if the dates leave it in doubt. */
export async function indexAt(archive: Archive, timeMs: number): Promise<Index> {
  // An infinite time stands for `--at latest`, which needs no dates.
  if (timeMs === Infinity) return lastIndexOf([...archive.chunks, ...archive.backups]);
  const boundaries = await findBoundaries(archive, timeMs);
  // Discard the boundaries that exist only because of wrong dates.
  const possible = boundaries.filter(({ wrongRange }) => wrongRange.length === 0);
  if (possible.length === 1) {
    const { index, isGap } = possible[0]!;
    if (isGap) throw unreachableError(archive, index + 1);
    return index;
  }
  throw wrongDatesError(archive, boundaries, timeMs);
}

function wrongDatesError(
  archive: Archive,
  boundaries: readonly Boundary[],
  timeMs: number,
): BadDataError {
  const indexes = boundaries.flatMap(({ index, wrongRange }) => [index, ...wrongRange]);
  // A restore starts from a backup, so the advice must not name an index before the first backup.
  const first = Math.max(Math.min(...indexes), archive.backups[0]!.index);
  const last = Math.max(first, ...indexes);
  return new BadDataError(
    `Cannot find ${new Date(timeMs).toISOString()} in the archive: the dates between index ` +
      `${first} and index ${last} are wrong, because a clock jumped or a restart lost them`,
    [`choose the point by its index: start with --at ${first} or --at ${last}, and check the data`],
  );
}

function lastIndexOf(points: readonly Point[]): Index {
  return points.reduce((last, { index }) => Math.max(last, index), -1);
}

/**
 * Walks through the chunks in the order of the log, and returns at least one boundary. The date of
 * a chunk is part of its file name, so only the chunks around a boundary need to be read.
 */
async function findBoundaries(archive: Archive, timeMs: number): Promise<Boundary[]> {
  const { backups, chunks } = archive;
  const boundaries = new Map<Index, Boundary>();
  /**
   * The furthest point so far that is not later than the time. Index -1 means that there is none. A
   * time before the whole archive thus becomes a gap after -1.
   */
  let reached: Point = { index: -1, timeMs: -Infinity };
  for (const chunk of chunks) {
    // Chunks can overlap, so this one may have no new entry.
    if (chunk.index <= reached.index) continue;
    if (chunk.timeMs <= timeMs) {
      reached = chunk;
      continue;
    }
    // This chunk has an entry that is later than the time. If the boundary after `reached` is
    // already known, skip such chunks until one with an earlier date has advanced `reached`.
    if (boundaries.has(reached.index)) continue;
    const entries = await readAround(archive, chunk);
    for (const [at, entry] of entries.entries()) {
      if (entry.index <= reached.index) continue;
      // False for the first entry that was read, and for an entry after a missing chunk.
      const hasReadBothSides = entries[at - 1]?.index === reached.index;
      if (entry.timeMs <= timeMs) {
        reached = entry;
      } else if (hasReadBothSides) {
        const wrongRange = findWrongRange(chunks, entries.slice(0, at), entries.slice(at), timeMs);
        boundaries.set(reached.index, { index: reached.index, isGap: false, wrongRange });
      } else if (!boundaries.has(reached.index)) {
        // The entry at `reached` was not read, so the dates at this boundary cannot be checked.
        const lacksEntries = entry.index !== reached.index + 1;
        boundaries.set(reached.index, boundaryAfter(reached, timeMs, lacksEntries));
      }
    }
  }
  if (!boundaries.has(reached.index)) {
    // The archive ends here. A later backup proves that the cluster wrote more entries.
    const lacksEntries = reached.index < backups.at(-1)!.index;
    boundaries.set(reached.index, boundaryAfter(reached, timeMs, lacksEntries));
  }
  return [...boundaries.values()];
}

/**
 * If entries after `point` are missing, some of them may have been written before the time, so the
 * boundary is a gap. The exception is a request for exactly the date of `point`.
 */
function boundaryAfter(point: Point, timeMs: number, lacksEntries: boolean): Boundary {
  return { index: point.index, isGap: lacksEntries && point.timeMs < timeMs, wrongRange: [] };
}

/**
 * Returns the entries of a chunk and of its intact neighbours. Overlapping chunks can have
 * different dates for one entry. The earliest is used, because the archiver dates an entry only
 * after it was written. Rejects if `chunk` is damaged, unless the neighbours have all of its
 * entries. Also rejects if the key of `chunk` is missing.
 */
async function readAround(archive: Archive, chunk: Chunk): Promise<DatedEntry[]> {
  const entries = new Map<Index, DatedEntry>();
  let problem = "";
  for (const other of archive.chunks) {
    const touchesChunk = other.index >= chunk.firstIndex - 1 && other.firstIndex <= chunk.index + 1;
    if (!touchesChunk) continue;
    const read = await readChunk(archive.io, other, (missingKey) => {
      if (other === chunk) throw missingKey;
    });
    const isDamaged = typeof read === "string";
    if (isDamaged) {
      if (other === chunk) problem = read;
      continue;
    }
    for (const { index, timeMs, record } of read.entries) {
      const earliestMs = entries.get(index)?.timeMs ?? Infinity;
      if (timeMs >= earliestMs) continue;
      const header = recordHeader(record, 0);
      const offsetMs = timeMs - header.timestampMs;
      entries.set(index, { ...header, timeMs, offsetMs, isFromLog: recordDateMs(record, 0) > 0 });
    }
  }
  for (let index = chunk.firstIndex; index <= chunk.index; index += 1) {
    if (!entries.has(index)) throw damageError(archive, chunk, problem);
  }
  return [...entries.values()].sort((a, b) => a.index - b.index);
}

/** Checks the boundary between the entries `before` and `after`, and returns its `wrongRange`. */
function findWrongRange(
  chunks: readonly Chunk[],
  before: readonly DatedEntry[],
  after: readonly DatedEntry[],
  timeMs: number,
): Index[] {
  const last = before.at(-1)!;
  const next = after[0]!;
  // With correct dates, nothing is dated between two consecutive entries. A chunk from elsewhere in
  // the log with such a date therefore proves that a clock was wrong.
  const between = chunks.filter((one) => last.timeMs <= one.timeMs && one.timeMs <= next.timeMs);
  const misdatedBefore = between.findLast((one) =>
    one.index < last.index && one.timeMs > last.timeMs + TOLERANCE_MS
  );
  const misdatedAfter = between.find((one) =>
    one.index > next.index && one.timeMs < next.timeMs - TOLERANCE_MS
  );
  // Within a term, log time shows how much time really passed between the two entries. Between
  // terms, a jump of the date may be a real outage, so other evidence is needed.
  const isWrong = last.term === next.term
    ? clockSkippedTime(before, next, timeMs)
    : misdatedBefore !== undefined || misdatedAfter !== undefined || wasDatedAtReplay(after);
  if (!isWrong) return [];
  // After a restart, the archiver gives nearly the same date to all replayed entries. If `next` is
  // one of them, the wrong range extends to the last one.
  const lastReplayed = after.findLast((one) =>
    !one.isFromLog && one.timeMs <= next.timeMs + TOLERANCE_MS
  );
  const start = misdatedBefore ?? last;
  const end = misdatedAfter ?? lastReplayed ?? next;
  return [start.index, end.index];
}

/**
 * True if `next` is later than the requested time only because its date is wrong. Its real date is
 * estimated from its log time and the offset of earlier entries in its term. In the example at the
 * top, entry 2 is dated 11:01 but expected at 10:01, so this is true for any time between those.
 */
function clockSkippedTime(
  before: readonly DatedEntry[],
  next: DatedEntry,
  timeMs: number,
): boolean {
  const sameTerm = before.filter(({ term }) => term === next.term);
  // If the archiver dated `next` during a replay, the previous entry may be dated late as well. The
  // lowest offset in the term is then the best reference, because a late date raises the offset.
  const references = next.isFromLog ? sameTerm.slice(-1) : sameTerm;
  const expectedMs = next.timestampMs + lowestOffsetMs(references);
  const isDatedLate = next.timeMs > expectedMs + TOLERANCE_MS;
  return isDatedLate && timeMs >= expectedMs - TOLERANCE_MS;
}

/**
 * True if the entries, which start a term, have the date of a replay after a restart. The sign is
 * that the archiver gave the first entry (the leader's no-op) and the first command nearly the same
 * date, and that this date is provably late.
 */
function wasDatedAtReplay(entries: readonly DatedEntry[]): boolean {
  const first = entries[0]!;
  const command = entries.find(({ kind }) => kind === EntryKind.command);
  // A replay cannot change a date that the log has stored. Without a command, there is no evidence.
  if (command === undefined || command.isFromLog) return false;
  const isDatedWithFirst = command.timeMs <= first.timeMs + TOLERANCE_MS;
  if (!isDatedWithFirst) return false;
  // A late no-op alone proves nothing, because a new leader may take long to commit it. The command
  // is therefore tested instead, unless the archiver dated both at the same instant.
  const suspect = command.timeMs === first.timeMs ? first : command;
  // Correct offsets never decrease, so a lower offset of a later entry proves a late date.
  const laterOffsetMs = lowestOffsetMs(entries.slice(entries.indexOf(suspect)));
  return suspect.offsetMs > laterOffsetMs + TOLERANCE_MS;
}

function lowestOffsetMs(entries: readonly DatedEntry[]): number {
  return entries.reduce((lowest, { offsetMs }) => Math.min(lowest, offsetMs), Infinity);
}
