/**
 * The recovery of a segmented log, which opens its files after a clean stop or a crash: it decides
 * which segments count, tells what a crash may have left from damage, repairs the one and refuses
 * the other.
 *
 * # Which segments count
 *
 * Every segment header has a sequence number that is larger than that of everything written before,
 * so along the names the numbers ascend. Two things break the order, each in one durable step:
 *
 * - `truncateSuffix` replaces a segment by a copy with a new, larger number. Those behind it then
 *   have smaller ones: they are obsolete, for what they held was cut.
 * - `truncatePrefix` past the end makes a segment that says "the log starts here": those before it
 *   are obsolete.
 *
 * Obsolete segments are left over where a crash interrupted their removal; they are removed here.
 *
 * # Whether they are whole
 *
 * Of the segments that count, each must start at the index behind the last entry of the one before
 * it, and name the checksum of that one's last unit. If it does not, a unit was damaged or a
 * segment is missing: the log is refused. The first one has nothing to be compared with; whoever
 * cut the prefix has a snapshot that reaches up to it.
 *
 * The end of the last segment is judged by segment_verdict.ts. A torn tail is overwritten with
 * zeros, durably, before anything new is written there. If the last segment is sealed, the one
 * behind it is missing: the log is refused.
 *
 * # What a crash leaves of a roll
 *
 * A roll makes the new segment durable, then seals the old one, then writes the first unit. So the
 * old one's seal may be missing or torn; it is written again where the last segment is empty.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError } from "../../../base/errors.ts";
import { ENTRY_BYTES_MAX, UNIT_BYTES_MAX } from "../../../base/limits.ts";
import type { File, Runtime } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { newerFormatError } from "../storage_errors.ts";
import { rewriteFile, zeroFile } from "../sync_file.ts";
import type { LogRecovery } from "./log.ts";
import {
  type DecodedSegmentHeader,
  readSegmentHeader,
  Segment,
  SEGMENT_FORMAT_VERSION,
  segmentFirstIndex,
} from "./segment.ts";
import { SegmentStore } from "./segment_store.ts";
import { isSameLog, judgeEnd, selectSegments, successorFault } from "./segment_verdict.ts";
import { RecoveredEntries, type ScanEnd, SegmentScanner, UnitCursor } from "./unit_cursor.ts";

/** A log as it was found. */
interface RecoveredLog {
  readonly recovery: LogRecovery;
  /** The segments that count, ascending; the last one takes the next unit. */
  readonly segments: readonly Segment[];
  /** The names of the segments that are to be removed. */
  readonly obsolete: readonly string[];
  /** Whether the segment before the last needs its seal again. */
  readonly needsSeal: boolean;
  /** The first sequence number that was never used. */
  readonly nextSequence: number;
}

/** How a log is read. */
interface RecoverLogOptions {
  readonly directory: string;
  /** With `read` nothing is left that may be written to. */
  readonly mode: "read" | "write";
  /** See {@linkcode OpenLogFilesOptions.isNew}. */
  readonly isNew?: boolean;
}

/** Reads the segments in a directory, and changes nothing; null where there is none. */
export async function recoverLog(
  runtime: Runtime,
  { directory, mode, isNew = false }: RecoverLogOptions,
): Promise<RecoveredLog | null> {
  const names = await runtime.files.readDirectory(directory);
  const opened: File[] = [];
  const found: Segment[] = [];
  try {
    for (const name of names) {
      const firstIndex = segmentFirstIndex(name);
      if (firstIndex === null) continue;
      const file = await runtime.files.open(`${directory}/${name}`, mode);
      opened.push(file);
      found.push(new Segment(file, await readHeader(file, firstIndex)));
    }
    if (found.length === 0) return null;
    checkSameLog(found, directory);
    const { segments, obsolete } = selectSegments(found);
    const recovered = await readEntries(segments, isNew);
    for (const { file } of obsolete) await file.close();
    return { ...recovered, segments, obsolete: obsolete.map(({ name }) => name) };
  } catch (error) {
    for (const file of opened) await file.close();
    throw error;
  }
}

async function readHeader(file: File, firstIndex: number): Promise<DecodedSegmentHeader> {
  const header = await readSegmentHeader(file, firstIndex);
  if (!("fault" in header)) return header;
  const { newerVersion: found } = header;
  if (found !== undefined) {
    throw newerFormatError(file.path, { found, known: SEGMENT_FORMAT_VERSION });
  }
  throw corruptLogError(file, { ...header, index: firstIndex });
}

/** Refuses the segments of two logs in one directory. */
function checkSameLog(found: readonly Segment[], directory: string): void {
  const first = found[0]!.header;
  for (const { header, name } of found) {
    if (isSameLog(header, first)) continue;
    throw new BadDataError(
      `Cannot use "${directory}": segment "${name}" belongs to another log`,
      ["keep only this node's own log segments in its data directory"],
    );
  }
}

/** Reads all entries. */
async function readEntries(
  segments: readonly Segment[],
  isNew: boolean,
): Promise<Omit<RecoveredLog, "segments" | "obsolete">> {
  const entries = new RecoveredEntries(segments[0]!.firstIndex);
  let tornTailBytes = 0;
  let nextSequence = 1;
  let needsSeal = false;
  for (const [at, segment] of segments.entries()) {
    const end = Math.min(await segment.file.size(), segment.header.segmentBytes);
    const scanner = new SegmentScanner(segment.file, { end });
    const scan = await scanSegment(segment, scanner, entries);
    const next = segments[at + 1];
    if (next !== undefined) {
      const found = successorFault(segment, next, scan);
      if (found !== null) throw damagedBehind(segment, found.fault);
      needsSeal = scan.stop !== "seal";
    } else if (!isNew) {
      const verdict = await judgeEnd(segment, scan, scanner);
      if (verdict.state === "torn") tornTailBytes = verdict.end - segment.end;
      else if (verdict.state !== "clean") throw damagedBehind(segment, verdict.fault);
    }
    // A torn unit's number may have been seen by nobody but this scan; it is not used again.
    const torn = typeof scan.stop === "object" ? scan.stop.sequence : 0;
    nextSequence = Math.max(nextSequence, scan.sequence + 1, torn + 1);
  }
  return { recovery: entries.recovery(tornTailBytes), needsSeal, nextSequence };
}

/**
 * Reads the units of `segment`, adds their records to `entries`, and moves the segment's end, last
 * index and last checksum behind the last good one.
 */
async function scanSegment(
  segment: Segment,
  scanner: SegmentScanner,
  entries: RecoveredEntries,
): Promise<ScanEnd> {
  const { firstIndex } = segment;
  assert(firstIndex === entries.nextIndex, () => `${firstIndex} comes, not ${entries.nextIndex}`);
  const cursor = new UnitCursor(segment, scanner);
  for (;;) {
    const step = cursor.next();
    if (step.type === "end") return step.end;
    if (step.type === "load") {
      await cursor.load();
      continue;
    }
    const { header, bytes } = step.unit;
    const fault = entries.addUnit(bytes, { header, index: segment.index });
    if (fault !== null) {
      throw damagedBehind(
        segment,
        `write unit ${header.sequence} was written incorrectly: ${fault}`,
      );
    }
    cursor.take(header, entries.nextIndex - 1);
  }
}

/** The error for a segment that cannot be trusted behind what was read of it. */
function damagedBehind({ file, end, lastIndex }: Segment, fault: string): BadDataError {
  return corruptLogError(file, { offset: end, index: lastIndex + 1, fault });
}

function corruptLogError(
  { path }: File,
  { offset, index, fault }: {
    readonly offset: number;
    readonly index: Index;
    readonly fault: string;
  },
): BadDataError {
  return new BadDataError(
    `The log in "${path}" is damaged at offset ${offset}, starting at index ${index}: ${fault}`,
    DAMAGED_DIRECTORY_FIX,
  );
}

/** The open files of a log. */
interface LogFiles {
  readonly store: SegmentStore;
  readonly segments: readonly Segment[];
  readonly recovery: LogRecovery;
}

/** Where a log lies, and what a new one begins with. */
interface OpenLogFilesOptions {
  /** The data directory. */
  readonly path: string;
  readonly segmentBytes: number;
  /** The index that the first entry of a new log gets; null where there must be a log already. */
  readonly firstIndex: Index | null;
  /**
   * Whether this process has just created it. Then no crash has left anything behind its end, and
   * all of it is durable: a node that is born need not read and write a whole segment.
   */
  readonly isNew?: boolean;
}

/** Opens or creates the log; what it resolves to is durable. */
export async function openLogFiles(
  runtime: Runtime,
  { path, segmentBytes, firstIndex, isNew = false }: OpenLogFilesOptions,
): Promise<LogFiles> {
  const logDirectory = `${path}/log`;
  const spareDirectory = `${path}/spare`;
  const { files } = runtime;
  // Whoever moved the data directory may have left out an empty one. Names that a killed process
  // changed need not be durable yet: they are made so before anything is built upon them.
  await files.makeDirectory(logDirectory);
  await files.makeDirectory(spareDirectory);
  for (const directory of [path, logDirectory, spareDirectory]) {
    await files.syncDirectory(directory);
  }
  const recovered = await recoverLog(runtime, { directory: logDirectory, mode: "write", isNew });
  if (recovered === null && firstIndex === null) {
    throw new BadDataError(
      `Cannot find the log: "${logDirectory}" contains no segment file`,
      DAMAGED_DIRECTORY_FIX,
    );
  }
  const logId = recovered?.segments[0]?.header.logId ?? runtime.random.fill(new Uint8Array(16));
  const nextSequence = recovered?.nextSequence ?? 1;
  const directories = { logDirectory, spareDirectory, segmentBytes };
  const store = new SegmentStore(runtime, { ...directories, logId, nextSequence });
  await store.spares.clear();
  if (recovered !== null) {
    // The files get into the state that they would have without the crash.
    const { segments, recovery, obsolete, needsSeal } = recovered;
    store.spares.growTo(segments.at(-1)!.header.segmentBytes);
    await store.remove(obsolete);
    if (!isNew) await repairTail(segments.at(-1)!, recovery.tornTailBytes);
    if (needsSeal) await store.seal(segments.at(-2)!);
    return { store, segments, recovery };
  }
  const first = { firstIndex: firstIndex!, previousChecksum: 0, startsLog: true, recordBytes: 0 };
  const segment = await store.create(first);
  return { store, segments: [segment], recovery: new RecoveredEntries(firstIndex!).recovery(0) };
}

/** Creates a log whose first entry will be `firstIndex`, durably, where there is none. */
export async function createLog(
  runtime: Runtime,
  options: OpenLogFilesOptions & { readonly firstIndex: Index },
): Promise<void> {
  const { store, segments } = await openLogFiles(runtime, options);
  assert(segments.length === 1, () => `the new log has ${segments.length} segments`);
  for (const segment of segments) await segment.retire();
  await store.spares.close();
}

/**
 * Overwrites the torn tail of the last segment with zeros, and makes durable what was read of it.
 *
 * What can be read need not be durable. A process that was killed between a write and its sync
 * leaves pages that only memory holds; a sync that failed leaves pages that the kernel takes for
 * clean and never writes again. So the end of the segment, where alone a unit or a cut may lack its
 * sync, is written once more, and synced.
 */
async function repairTail({ file, end, header }: Segment, tornTailBytes: number): Promise<void> {
  await zeroFile(file, { start: end, end: end + tornTailBytes });
  await rewriteFile(file, {
    start: Math.max(0, end - UNIT_BYTES_MAX - ENTRY_BYTES_MAX),
    end: header.segmentBytes,
  });
}
