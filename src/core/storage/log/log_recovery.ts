/**
 * Opens a segmented log after a clean stop or a crash. Recovery selects the live segments, repairs
 * the effects of a crash, and rejects a log that is corrupt.
 *
 * # Live and obsolete segments
 *
 * Each segment header has a sequence number that is larger than that of everything written before.
 * In file name order, the numbers therefore ascend. Two operations break this order, each in one
 * durable step:
 *
 * - `truncateSuffix` replaces a segment with a copy that has a new, larger number. The following
 *   segments then have smaller numbers, which marks them as obsolete. Their entries were truncated.
 * - `truncatePrefix` past the end of the log creates a segment with the `startsLog` flag. All
 *   earlier segments are obsolete.
 *
 * Obsolete segments remain on disk if a crash interrupted their removal. Recovery removes them.
 *
 * # Integrity
 *
 * Each live segment must start right after the last entry of the previous segment, and must record
 * the checksum of that segment's last write unit (unit.ts). Otherwise a unit is corrupt or a
 * segment is missing, and the log is rejected. The first segment has no predecessor to check. The
 * node that truncated the prefix has a snapshot that reaches up to that segment.
 *
 * segment_verdict.ts classifies the end of the last segment. A torn tail is durably overwritten
 * with zeros before anything new is written there. If the last segment is sealed, its successor is
 * missing, and the log is rejected.
 *
 * # A crash during a segment roll
 *
 * A roll makes the new segment durable, then seals the old segment, and then writes the first unit.
 * After a crash, the old segment's seal may therefore be missing or torn. Recovery rewrites the
 * seal in that case.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX, ONE_FILE_SYSTEM_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, StorageError } from "../../../base/errors.ts";
import { ENTRY_BYTES_MAX, UNIT_BYTES_MAX } from "../../../base/limits.ts";
import {
  type File,
  FileError,
  type FileSystem,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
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
import {
  classifySegmentEnd,
  isSameLog,
  selectSegments,
  successorFault,
} from "./segment_verdict.ts";
import {
  RecoveredEntries,
  type SegmentScanEnd,
  SegmentScanner,
  WriteUnitCursor,
} from "./unit_cursor.ts";

interface RecoveredLog {
  readonly recovery: LogRecovery;
  /** The live segments, in ascending order. */
  readonly segments: readonly Segment[];
  /** The names of the segments to remove. */
  readonly obsolete: readonly string[];
  /** True if the second-to-last segment has no valid seal. */
  readonly needsSeal: boolean;
  /** The lowest sequence number that has never been used. */
  readonly nextSequence: number;
}

interface RecoverLogOptions {
  readonly directory: string;
  readonly mode: "read" | "write";
  readonly isNew?: boolean;
}

/** Verifies the segments without modifying them. Returns null if there are none. */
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
  if (found !== undefined) throw newerFormatError(file.path, found, SEGMENT_FORMAT_VERSION);
  throw corruptLogError(file, header.offset, firstIndex, header.fault);
}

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
      if (found !== null) throw corruptSegmentEndError(segment, found.fault);
      needsSeal = scan.stopReason !== "seal";
    } else if (!isNew) {
      const verdict = await classifySegmentEnd(segment, scan, scanner);
      if (verdict.state === "torn") tornTailBytes = verdict.end - segment.end;
      else if (verdict.state !== "clean") throw corruptSegmentEndError(segment, verdict.fault);
    }
    // Do not reuse the sequence number of a torn unit.
    const torn = typeof scan.stopReason === "object" ? scan.stopReason.sequence : 0;
    nextSequence = Math.max(nextSequence, scan.sequence + 1, torn + 1);
  }
  return { recovery: entries.recovery(tornTailBytes), needsSeal, nextSequence };
}

/**
 * Adds the records of `segment` to `entries`, and advances the segment past its last valid unit.
 */
async function scanSegment(
  segment: Segment,
  scanner: SegmentScanner,
  entries: RecoveredEntries,
): Promise<SegmentScanEnd> {
  const { firstIndex } = segment;
  assert(
    firstIndex === entries.nextIndex,
    () => `the segment starts at index ${firstIndex}, expected ${entries.nextIndex}`,
  );
  const cursor = new WriteUnitCursor(segment, scanner);
  for (;;) {
    const step = cursor.peek();
    if (step.type === "end") return step.end;
    if (step.type === "load") {
      await cursor.load();
      continue;
    }
    const { header, bytes } = step.unit;
    const fault = entries.addUnit(bytes, { header, index: segment.positionIndex });
    if (fault !== null) {
      throw corruptSegmentEndError(
        segment,
        `write unit ${header.sequence} was written incorrectly: ${fault}`,
      );
    }
    cursor.advancePast(header, entries.nextIndex - 1);
  }
}

function corruptSegmentEndError({ file, end, lastIndex }: Segment, fault: string): BadDataError {
  return corruptLogError(file, end, lastIndex + 1, fault);
}

function corruptLogError(
  { path }: File,
  offset: number,
  index: Index,
  fault: string,
): BadDataError {
  return new BadDataError(
    `The log in "${path}" is damaged at offset ${offset}, starting at index ${index}: ${fault}`,
    DAMAGED_DIRECTORY_FIX,
  );
}

export interface LogFiles {
  readonly store: SegmentStore;
  readonly segments: readonly Segment[];
  readonly recovery: LogRecovery;
}

interface OpenLogFilesOptions {
  readonly path: string;
  readonly segmentBytes: number;
  /** The first index of a new log. Null if the log must already exist. */
  readonly firstIndex: Index | null;
  /** True if this process has just created the log. The repair of a torn tail is then skipped. */
  readonly isNew?: boolean;
}

/** Opens or creates the log. All contents of the returned log are durable. */
export async function openLogFiles(
  runtime: Runtime,
  { path, segmentBytes, firstIndex, isNew = false }: OpenLogFilesOptions,
): Promise<LogFiles> {
  const logDirectory = `${path}/log`;
  const spareDirectory = `${path}/spare`;
  const { files } = runtime;
  // Empty subdirectories may have been omitted when the data directory was moved. The syncs are
  // needed because the renames of a killed process may not be durable yet.
  await files.makeDirectory(logDirectory);
  await files.makeDirectory(spareDirectory);
  if (!isNew) await checkSameFileSystem(files, path);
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
    // Finish or undo the operations that a crash interrupted.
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

/**
 * Throws a StorageError if a spare segment cannot be renamed into the log, which would stop the node
 * at its next segment. Only a real rename shows this: a bind mount or a project quota also prevents
 * it, although the device is the same. Ignores other errors, so that a node starts on a full disk.
 */
async function checkSameFileSystem(files: FileSystem, path: string): Promise<void> {
  // No real spare has the number 0. If a crash leaves the file, the next start removes it.
  const [from, to] = [`${path}/spare/0.spare`, `${path}/log/0.spare`];
  await files.open(from, "write").then((file) => file.close()).catch(() => {});
  const failure = await files.rename(from, to).then(() => null, (error: unknown) => error);
  await files.remove(failure === null ? to : from).catch(() => {});
  if (!(failure instanceof FileError && failure.code === "EXDEV")) return;
  throw new StorageError(
    `Cannot use "${path}": its folders "log" and "spare" are on different file systems or ` +
      "mounts, so the node cannot move new segments into the log",
    { fix: [ONE_FILE_SYSTEM_FIX] },
  );
}

export async function createLog(
  runtime: Runtime,
  options: OpenLogFilesOptions & { readonly firstIndex: Index },
): Promise<void> {
  const { store, segments } = await openLogFiles(runtime, { ...options, isNew: true });
  assert(segments.length === 1, () => `the new log has ${segments.length} segments, expected 1`);
  for (const segment of segments) await segment.closeWhenUnused();
  await store.spares.close();
}

/**
 * Zeroes the torn tail of the last segment, and makes the recovered data durable.
 *
 * Readable data may exist only in the page cache. After a failed sync, the kernel even marks the
 * pages as clean and never writes them again. Only the end of the segment can contain an unsynced
 * unit or truncation, so that part is rewritten.
 */
async function repairTail({ file, end, header }: Segment, tornTailBytes: number): Promise<void> {
  await zeroFile(file, { start: end, end: end + tornTailBytes });
  await rewriteFile(file, {
    start: Math.max(0, end - UNIT_BYTES_MAX - ENTRY_BYTES_MAX),
    end: header.segmentBytes,
  });
}
