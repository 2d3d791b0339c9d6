/**
 * The verdict on a segment, with its faults as values: its header, its place among the others, what
 * follows its last good unit. Recovery makes a refusal of what is said here, a reader beside a
 * running node a line in a list. The rules for headers and places are written in log_recovery.ts.
 *
 * # The tail
 *
 * Behind the last good unit of the last segment there is nothing, or the torn remains of a write
 * that a crash cut short, or damage to what may have been acknowledged.
 *
 * What a crash can leave of a unit that was never reported durable, on a file that read as zeros
 * before: any of its sectors may be missing, and a missing sector is zero. Everything before it is
 * durable and nothing is behind it. So, of a bad unit:
 *
 * - A good unit header behind it is *corruption*: that one was begun after this one was durable.
 * - Its header is blank, and something follows within the reach of one unit: *torn*, for the sector
 *   of the header is missing.
 * - Its header is neither blank nor good: *corruption*, for a header lies in one sector.
 * - The file ends before the size that it was made with: *corruption*, for that size was durable
 *   before the file got its name.
 * - Its header is good, and a sector that is not weak (unit.ts) is zero, as far as it
 *   belongs to the unit: *torn*.
 * - Its header is good, and its trailer is zero, which is never given as zeros: *torn*. A kernel
 *   takes a write from its beginning on, and the end of the process, or a full disk, may stop it
 *   behind any part, also in the middle of a sector.
 * - Anything else is *corruption*: all of it was written, so it may have been acknowledged.
 *
 * @module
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
  type UnitHeader,
  unitMap,
} from "./unit.ts";
import { type ScanEnd, type SegmentScanner, WINDOW_BYTES } from "./unit_cursor.ts";

/** What is to be said of the end of the last segment. */
export type EndVerdict =
  | { readonly state: "clean" }
  /** Everything from the end of the last good unit to `end` is to be cut. */
  | { readonly state: "torn"; readonly end: number }
  | {
    readonly state: "corrupt";
    readonly fault: string;
    /** The first unit behind the bad one that proves that it was durable, or null. */
    readonly laterUnit: UnitHeader | null;
  }
  /** The segment is sealed, so there was another one behind it. */
  | { readonly state: "missing segment"; readonly fault: string };

/** Judges the end of the last segment, of which everything good was read. */
export async function judgeEnd(
  segment: Segment,
  scan: ScanEnd,
  scanner: SegmentScanner,
): Promise<EndVerdict> {
  if (scan.stop === "seal") {
    const name = segmentName(segment.lastIndex + 1);
    const fault = `the segment is sealed, but the next segment, "${name}", is missing`;
    return { state: "missing segment", fault };
  }
  const verdict = await judgeTail(segment, { ...scan, stop: scan.stop }, scanner);
  const { segmentBytes } = segment.header;
  if (verdict.state === "corrupt" || scanner.end >= segmentBytes) return verdict;
  // Its whole size was durable before it got its name: no crash makes it shorter.
  return corrupt(
    `the file is truncated at ${scanner.end} of ${segmentBytes} bytes, and the missing part may ` +
      "have contained acknowledged writes",
  );
}

function corrupt(fault: string, laterUnit: UnitHeader | null = null): EndVerdict {
  return { state: "corrupt", fault, laterUnit };
}

async function judgeTail(
  segment: Segment,
  scan: ScanEnd & { readonly stop: Exclude<ScanEnd["stop"], "seal"> },
  scanner: SegmentScanner,
): Promise<EndVerdict> {
  const { stop, fault } = scan;
  const { end: position } = segment;
  const rest = await surveyRest(segment, scan, scanner);
  if (rest.laterUnit !== null) {
    const { sequence, position: later } = rest.laterUnit;
    const proof =
      `this data was already synced, because write unit ${sequence} follows it at offset ${later}`;
    return corrupt(`${fault}; ${proof}`, rest.laterUnit);
  }
  if (stop === "blank" || stop === "cut") {
    if (rest.end <= position) return { state: "clean" };
    if (rest.end - position > unitBytesFor(UNIT_RECORD_BYTES_MAX)) {
      return corrupt(
        `${fault}; this is corruption, not an interrupted write, because there is data as far as ` +
          `offset ${rest.end - 1}`,
      );
    }
    return { state: "torn", end: rest.end };
  }
  if (stop === "bad header") return corrupt(fault);
  const bytes = unitBytes(stop);
  if (!scanner.holds(position, bytes)) await scanner.load(position, bytes);
  const unit = scanner.view(position, bytes);
  const lacksTrailer = isZero(unit, unit.length - UNIT_TRAILER_BYTES, unit.length);
  if (unit.length < bytes || lacksTrailer || hasMissingSector(unit, stop)) {
    assert(rest.end > position, () => `the unit header at ${position} was not seen`);
    return { state: "torn", end: rest.end };
  }
  return corrupt(
    `${fault}; this is corruption, not an interrupted write, because no sector is missing`,
  );
}

/** Whether the part of a unit in some sector is zero although it was not given as zeros. */
function hasMissingSector(unit: Uint8Array, header: UnitHeader): boolean {
  assert(unit.length === unitBytes(header), () => `the unit has ${unit.length} bytes`);
  const mapStart = header.position + UNIT_HEADER_BYTES + header.recordBytes;
  const firstSector = sectorOf(header.position);
  const sectors = sectorOf(header.position + unit.length - 1) - firstSector + 1;
  const map = unitMap(unit, header);
  const weak = map === null ? null : readWeakSectors(map, sectors);
  // Without its map only the sectors of the map itself, which holds no zero byte, tell something.
  const start = weak === null ? sectorOf(mapStart) - firstSector : 0;
  for (let sector = start; sector < sectors; sector += 1) {
    if (weak?.[sector]) continue;
    const sectorStart = (firstSector + sector) * SECTOR_BYTES - header.position;
    const from = Math.max(0, sectorStart);
    if (isZero(unit, from, Math.min(unit.length, sectorStart + SECTOR_BYTES))) return true;
  }
  return false;
}

/** Looks through everything behind the good units for data, and for a unit that follows. */
export async function surveyRest(
  { end: position, seed }: Segment,
  { sequence }: ScanEnd,
  scanner: SegmentScanner,
): Promise<{ end: number; laterUnit: UnitHeader | null }> {
  let end = position;
  for (let at = position; at < scanner.end;) {
    if (!scanner.holds(at, WINDOW_BYTES)) await scanner.load(at, WINDOW_BYTES);
    const chunk = scanner.view(at, WINDOW_BYTES);
    if (chunk.length === 0) break;
    for (let offset = 0; offset < chunk.length; offset += UNIT_HEADER_BYTES) {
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

/** Whether two segments are of one log. */
export function isSameLog(one: DecodedSegmentHeader, other: DecodedSegmentHeader): boolean {
  return one.logId.every((byte, at) => other.logId[at] === byte);
}

/** Tells the segments that count from those that are obsolete; both stay in their order. */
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

/** Damage between two segments, or to the end of the first. */
interface SuccessorFault {
  readonly fault: string;
  /** Whether the first segment is whole, and one behind it is missing. */
  readonly isMissing: boolean;
}

/** What is wrong where `next` does not continue what was read of `segment`; else null. */
export function successorFault(
  segment: Segment,
  next: Pick<Segment, "header" | "name" | "firstIndex">,
  scan: ScanEnd,
): SuccessorFault | null {
  assert(next.firstIndex > segment.firstIndex, () => `segment ${next.name} after ${segment.name}`);
  const isChained = next.header.previousChecksum === segment.lastChecksum;
  if (isChained && next.firstIndex === segment.lastIndex + 1) return null;
  if (scan.stop === "seal" || scan.stop === "blank") {
    return { fault: `a segment is missing before "${next.name}"`, isMissing: true };
  }
  const fault = `${scan.fault}; this data was already synced, because "${next.name}" follows it`;
  return { fault, isMissing: false };
}
