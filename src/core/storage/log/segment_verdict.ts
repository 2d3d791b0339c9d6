/**
 * Checks a segment against its neighbors (see log_recovery.ts), and classifies the data after its
 * last valid write unit (unit.ts). That data is either a torn write (a write that a crash
 * interrupted) or corrupt data that may have been acknowledged.
 *
 * A segment contains only zeros before it is written. After a crash, any sector of an
 * unacknowledged unit may be missing, and a missing sector reads as zeros. All earlier units are
 * durable, and no unit follows. An invalid unit is therefore classified as follows:
 *
 * - A valid unit header follows it: *corruption*, because the later unit was started after this
 *   unit was durable.
 * - Its header is all zeros, and data follows within the maximum size of a unit: *torn*.
 * - Its header is invalid but not all zeros: *corruption*, because a header lies within one sector.
 * - The file is shorter than its preallocated size: *corruption*, because that size was durable
 *   before the file was renamed into the log.
 * - Its header is valid, and its part of some sector is all zeros: *torn*. Weak sectors (unit.ts)
 *   are excluded, because their data may really be zeros.
 * - Its header is valid, and its trailer is all zeros: *torn*. A killed process or a full disk can
 *   stop a write anywhere, even within a sector.
 * - Anything else: *corruption*. The whole unit was written, so it may have been acknowledged.
 */
import { assert } from "../../../base/assert.ts";
import { isZero } from "../../../base/bytes.ts";
import { type DecodedSegmentHeader, type Segment, segmentName } from "./segment.ts";
import {
  decodeUnitHeader,
  readWeakSectors,
  SECTOR_BYTES,
  sectorOf,
  UNIT_HEADER_BYTES,
  UNIT_RECORD_BYTES_MAX,
  UNIT_TRAILER_BYTES,
  unitBytes,
  unitBytesFor,
  weakSectorMap,
  type WriteUnitHeader,
} from "./unit.ts";
import { type SegmentScanEnd, type SegmentScanner, WINDOW_BYTES } from "./unit_cursor.ts";

export type SegmentEndVerdict =
  | { readonly state: "clean" }
  /** The bytes after the last valid unit must be discarded up to `end`. */
  | { readonly state: "torn"; readonly end: number }
  | {
    readonly state: "corrupt";
    readonly fault: string;
    /** A later unit proves that the invalid unit was durable. */
    readonly laterUnit: WriteUnitHeader | null;
  }
  /** The segment is sealed, so a later segment must have existed. */
  | { readonly state: "missing segment"; readonly fault: string };

/**
 * Decides from a scan of the last segment whether the log ends cleanly, is torn or corrupt, or
 * lacks a segment.
 */
export async function classifySegmentEnd(
  segment: Segment,
  scan: SegmentScanEnd,
  scanner: SegmentScanner,
): Promise<SegmentEndVerdict> {
  if (scan.stopReason === "seal") {
    const name = segmentName(segment.lastIndex + 1);
    const fault = `the segment is sealed, but the next segment, "${name}", is missing`;
    return { state: "missing segment", fault };
  }
  const verdict = await classifyTail(segment, { ...scan, stopReason: scan.stopReason }, scanner);
  const { segmentBytes } = segment.header;
  if (verdict.state === "corrupt" || scanner.end >= segmentBytes) return verdict;
  return corruptVerdict(
    `the file is truncated at ${scanner.end} of ${segmentBytes} bytes, and the missing part may ` +
      "have contained acknowledged writes",
  );
}

function corruptVerdict(
  fault: string,
  laterUnit: WriteUnitHeader | null = null,
): SegmentEndVerdict {
  return { state: "corrupt", fault, laterUnit };
}

async function classifyTail(
  segment: Segment,
  scan: SegmentScanEnd & { readonly stopReason: Exclude<SegmentScanEnd["stopReason"], "seal"> },
  scanner: SegmentScanner,
): Promise<SegmentEndVerdict> {
  const { stopReason, fault } = scan;
  const { end: position } = segment;
  const rest = await scanSegmentTail(segment, scan, scanner);
  if (rest.laterUnit !== null) {
    const { sequence, position: later } = rest.laterUnit;
    const proof =
      `this data was already synced, because write unit ${sequence} follows it at offset ${later}`;
    return corruptVerdict(`${fault}; ${proof}`, rest.laterUnit);
  }
  if (stopReason === "blank" || stopReason === "cut") {
    if (rest.end <= position) return { state: "clean" };
    if (rest.end - position > unitBytesFor(UNIT_RECORD_BYTES_MAX)) {
      return corruptVerdict(
        `${fault}; this is corruption, not an interrupted write, because there is data as far as ` +
          `offset ${rest.end - 1}`,
      );
    }
    return { state: "torn", end: rest.end };
  }
  if (stopReason === "bad header") return corruptVerdict(fault);
  const bytes = unitBytes(stopReason);
  if (!scanner.isBuffered(position, bytes)) await scanner.load(position, bytes);
  const unit = scanner.view(position, bytes);
  const lacksTrailer = isZero(unit, unit.length - UNIT_TRAILER_BYTES, unit.length);
  if (unit.length < bytes || lacksTrailer || hasMissingSector(unit, stopReason)) {
    assert(rest.end > position, () => `the unit header at ${position} was not seen`);
    return { state: "torn", end: rest.end };
  }
  return corruptVerdict(
    `${fault}; this is corruption, not an interrupted write, because no sector is missing`,
  );
}

/** True if the unit's part of a sector that is not weak is all zeros. */
function hasMissingSector(unit: Uint8Array, header: WriteUnitHeader): boolean {
  assert(
    unit.length === unitBytes(header),
    () => `the unit has ${unit.length} bytes, which does not match its header`,
  );
  const mapStart = header.position + UNIT_HEADER_BYTES + header.recordBytes;
  const firstSector = sectorOf(header.position);
  const sectors = sectorOf(header.position + unit.length - 1) - firstSector + 1;
  const map = weakSectorMap(unit, header);
  const weak = map === null ? null : readWeakSectors(map, sectors);
  // Without a readable map, check only from the start of the map on. Those sectors are never weak.
  const start = weak === null ? sectorOf(mapStart) - firstSector : 0;
  for (let sector = start; sector < sectors; sector += 1) {
    if (weak?.[sector]) continue;
    const sectorStart = (firstSector + sector) * SECTOR_BYTES - header.position;
    const from = Math.max(0, sectorStart);
    if (isZero(unit, from, Math.min(unit.length, sectorStart + SECTOR_BYTES))) return true;
  }
  return false;
}

/**
 * Finds the end of the non-zero data after the valid units. Stops at the header of a later unit.
 */
export async function scanSegmentTail(
  { end: position, checksumSeed: seed }: Segment,
  { sequence }: SegmentScanEnd,
  scanner: SegmentScanner,
): Promise<{ end: number; laterUnit: WriteUnitHeader | null }> {
  let end = position;
  for (let at = position; at < scanner.end;) {
    if (!scanner.isBuffered(at, WINDOW_BYTES)) await scanner.load(at, WINDOW_BYTES);
    const chunk = scanner.view(at, WINDOW_BYTES);
    if (chunk.length === 0) break;
    for (let offset = leadingZeros(chunk); offset < chunk.length; offset += UNIT_HEADER_BYTES) {
      const blockEnd = Math.min(offset + UNIT_HEADER_BYTES, chunk.length);
      if (isZero(chunk, offset, blockEnd)) continue;
      end = at + blockEnd;
      if (at + offset === position || blockEnd - offset < UNIT_HEADER_BYTES) continue;
      const header = decodeUnitHeader(chunk, offset, { seed, position: at + offset });
      if (header === "blank" || header === "bad") continue;
      if (header.sequence > sequence) return { end, laterUnit: header };
    }
    at += chunk.length;
  }
  return { end, laterUnit: null };
}

/** Returns how many bytes can be skipped as blank. Most of the last segment usually is. */
function leadingZeros({ buffer, byteOffset, length }: Uint8Array): number {
  if (byteOffset % 4 !== 0) return 0;
  const words = new Int32Array(buffer, byteOffset, length >>> 2);
  let count = 0;
  while (count < words.length && words[count] === 0) count += 1;
  return 4 * count - 4 * count % UNIT_HEADER_BYTES;
}

export function isSameLog(one: DecodedSegmentHeader, other: DecodedSegmentHeader): boolean {
  return one.logId.every((byte, at) => other.logId[at] === byte);
}

/** Separates the live segments from the obsolete ones, preserving their order. */
export function selectSegments<S extends { readonly header: DecodedSegmentHeader }>(
  found: readonly S[],
): { readonly segments: S[]; readonly obsolete: S[] } {
  const obsolete: S[] = [];
  let segments: S[] = [];
  for (const segment of found) {
    const last = segments.at(-1);
    if (last !== undefined && last.header.sequence > segment.header.sequence) {
      obsolete.push(segment);
    } else if (segment.header.startsLog) {
      obsolete.push(...segments);
      segments = [segment];
    } else {
      segments.push(segment);
    }
  }
  return { segments, obsolete };
}

interface SuccessorFault {
  readonly fault: string;
  /** True if the first segment is intact and its successor is missing. */
  readonly isMissing: boolean;
}

/**
 * Returns the reason why `next` does not continue the valid units of `segment`, or null if it does.
 */
export function successorFault(
  segment: Segment,
  next: Pick<Segment, "header" | "name" | "firstIndex">,
  scan: SegmentScanEnd,
): SuccessorFault | null {
  assert(
    next.firstIndex > segment.firstIndex,
    () => `segment ${next.name} does not start after ${segment.name}`,
  );
  const isChained = next.header.previousChecksum === segment.lastChecksum;
  if (isChained && next.firstIndex === segment.lastIndex + 1) return null;
  if (scan.stopReason === "seal" || scan.stopReason === "blank") {
    return { fault: `a segment is missing before "${next.name}"`, isMissing: true };
  }
  const fault = `${scan.fault}; this data was already synced, because "${next.name}" follows it`;
  return { fault, isMissing: false };
}
