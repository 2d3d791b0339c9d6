/**
 * The on-disk format of a write unit. A unit is a batch of log records that is written with one
 * fsync. A segment file grows by one unit at a time. All numbers are little endian.
 *
 * ```
 *  offset  size  field
 *       0     4  magic       "unit"
 *       4     4  checksum    CRC-32 of the bytes from 8 to 64, with the segment's seed (below)
 *       8     8  sequence    higher than that of every earlier write to this log
 *      16     8  position    offset of this header in its segment
 *      24     8  firstIndex  index of the first record; in a seal, first index of the next segment
 *      32     4  recordBytes, a multiple of 8; 0 in a seal
 *      36     4  recordCount
 *      40     4  recordChecksum  CRC-32 of the records
 *      44     4  previousChecksum  header checksum of the previous unit, or of the segment header
 *                for the first unit; this links the units into a chain
 *      48     4  mapBytes    without the padding
 *      52     4  mapChecksum CRC-32 of the map, or 0 if there is no map
 *      56     1  kind        1 records, 2 seal
 *      57     7  zero
 *      64     n  records (record.ts)
 *             m  map of the weak sectors (below), usually absent
 *             p  zeros
 *             8  trailer     the header's checksum, then the same with every bit inverted
 * ```
 *
 * A unit starts and ends at a multiple of 64, so a header never spans two sectors. After a crash,
 * the disk holds either the whole header or the zeros that were there before. The trailer ensures
 * that the last sector of a unit is never all zeros. The padding is short, so the trailer either
 * shares a sector with the end of the records or the map, or is alone in its sector.
 *
 * The header checksum is seeded with the log's random id and the segment's first index, and the
 * header stores its own position. So a copy of a unit in another location, such as inside a stored
 * value or in an old file, is not mistaken for a unit.
 *
 * Each unit is written and synced before the next one starts. So a unit that is chained to the
 * previous unit proves that the previous unit was durable. (With concurrent syncs this would not
 * hold, and a torn tail could not be distinguished from corruption.)
 *
 * A *seal* is a unit without records. It ends every segment that has a successor, so that a missing
 * successor can be detected.
 *
 * # Weak sectors
 *
 * A segment reads as zeros before it is used, and a disk writes a 512-byte sector atomically. So if
 * a sector of a unit is all zeros after a crash, the sector was not written, unless its data really
 * was zeros. A sector is *weak* if its data has fewer than two non-zero bytes. Finding a weak
 * sector empty does not prove a crash: an all-zero sector looks the same whether or not it was
 * written, and a single non-zero byte can be erased by one corrupt byte.
 *
 * Only sectors that lie completely inside the header and the records can be weak. The first sector
 * holds the header, and the sectors after the records hold the map or the trailer.
 *
 * The map is a sequence of pairs (gap, length): the number of sectors before the next run of weak
 * sectors, and the length of that run. The first gap counts from the sector that holds the header.
 * Both numbers are at least 1 and are encoded as LEB128 (7 bits per byte, lowest bits first,
 * highest bit set in all bytes but the last). So no byte of a map is ever zero. A unit without weak
 * sectors has no map.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64, isZero, putUint32, putUint64 } from "../../../base/bytes.ts";
import { ENTRY_BYTES_MAX, UNIT_BYTES_MAX } from "../../../base/limits.ts";
import { crc32, crc32OfWords } from "../../../base/crypto/checksum.ts";
import { type Index, INTEGER_MAX } from "../../../base/types.ts";
import { recordBytes } from "./record.ts";

/** The size of a unit header. Units are also aligned to this size. */
export const UNIT_HEADER_BYTES = 64;

export const UNIT_TRAILER_BYTES = 8;

export const SEAL_BYTES = alignUnit(UNIT_HEADER_BYTES + UNIT_TRAILER_BYTES);

export const UNIT_RECORD_BYTES_MAX = Math.max(UNIT_BYTES_MAX, recordBytes(ENTRY_BYTES_MAX));

const MAGIC = 0x74696e75;

export const UnitKind = { records: 1, seal: 2 } as const;

export type UnitKind = (typeof UnitKind)[keyof typeof UnitKind];

export interface WriteUnitHeader {
  readonly checksum: number;
  readonly sequence: number;
  readonly position: number;
  readonly firstIndex: Index;
  readonly recordBytes: number;
  readonly recordCount: number;
  readonly recordChecksum: number;
  readonly previousChecksum: number;
  readonly mapBytes: number;
  readonly mapChecksum: number;
  readonly kind: UnitKind;
}

interface WriteUnitOptions {
  readonly seed: number;
  readonly sequence: number;
  readonly position: number;
  readonly previousChecksum: number;
  readonly firstIndex: Index;
  readonly recordCount: number;
  /** The encoded records. Empty for a seal. */
  readonly parts: readonly Uint8Array[];
}

export interface EncodedWriteUnit {
  /** The record buffers are the caller's, not copies. */
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  readonly checksum: number;
  readonly recordsEnd: number;
}

function alignUnit(bytes: number): number {
  return Math.ceil(bytes / UNIT_HEADER_BYTES) * UNIT_HEADER_BYTES;
}

/** Returns the seed for the header checksums of all units in one segment. */
export function segmentSeed(logId: Uint8Array, segmentFirstIndex: Index): number {
  assert(logId.length === 16, () => `the log id has ${logId.length} bytes, expected 16`);
  assert(segmentFirstIndex >= 1, () => `first index ${segmentFirstIndex} is below 1`);
  const location = new Uint8Array(24);
  location.set(logId);
  putUint64(location, 16, segmentFirstIndex);
  return crc32(location);
}

/** Returns the size of a write unit on disk, including its header, trailer and padding. */
export function unitBytes(header: Pick<WriteUnitHeader, "recordBytes" | "mapBytes">): number {
  const mapEnd = UNIT_HEADER_BYTES + header.recordBytes + align8(header.mapBytes);
  return alignUnit(mapEnd + UNIT_TRAILER_BYTES);
}

/**
 * The maximum size of a unit without its records and its map. In the worst case, every second
 * sector is weak, and the map has one byte per sector.
 */
const UNIT_OVERHEAD_BYTES = UNIT_HEADER_BYTES + 16 + UNIT_TRAILER_BYTES + UNIT_HEADER_BYTES;

/** Returns an upper bound on the size of a unit with `recordBytes` of records. */
export function unitBytesFor(recordBytes: number): number {
  return recordBytes + Math.ceil(recordBytes / SECTOR_BYTES) + 8 + UNIT_OVERHEAD_BYTES;
}

/**
 * Returns how many bytes of records always fit into a unit of `unitBytes`. The result may be
 * negative.
 */
export function recordBytesFor(unitBytes: number): number {
  const bytes = (unitBytes - UNIT_OVERHEAD_BYTES) * (SECTOR_BYTES / (SECTOR_BYTES + 1));
  return Math.floor(bytes / 8) * 8;
}

/**
 * Encodes a write unit, which frames the records of one write to a segment. Without records, the
 * result is a seal.
 */
export function encodeUnit(options: WriteUnitOptions): EncodedWriteUnit {
  const { seed, sequence, position, parts } = options;
  assert(position % UNIT_HEADER_BYTES === 0, "the position {} is not aligned", position);
  assert(sequence >= 1 && sequence <= INTEGER_MAX, "sequence number {} is out of range", sequence);
  let bytesOfRecords = 0;
  let recordChecksum = 0;
  for (const part of parts) {
    bytesOfRecords += part.length;
    recordChecksum = crc32(part, recordChecksum);
  }
  assert(bytesOfRecords % 8 === 0, "{} bytes of records are not aligned", bytesOfRecords);
  assert(
    bytesOfRecords <= UNIT_RECORD_BYTES_MAX,
    "the records are too large: {} bytes",
    bytesOfRecords,
  );
  const map = mapWeakSectors(parts, position + UNIT_HEADER_BYTES);
  const bytes = unitBytes({ recordBytes: bytesOfRecords, mapBytes: map.length });
  const header = new Uint8Array(UNIT_HEADER_BYTES);
  putUint32(header, 0, MAGIC);
  putUint64(header, 8, sequence);
  putUint64(header, 16, position);
  putUint64(header, 24, options.firstIndex);
  putUint32(header, 32, bytesOfRecords);
  putUint32(header, 36, options.recordCount);
  putUint32(header, 40, recordChecksum);
  putUint32(header, 44, options.previousChecksum);
  putUint32(header, 48, map.length);
  putUint32(header, 52, map.length === 0 ? 0 : crc32(map));
  header[56] = bytesOfRecords === 0 ? UnitKind.seal : UnitKind.records;
  const checksum = crc32OfWords(header, 8, UNIT_HEADER_BYTES, seed);
  putUint32(header, 4, checksum);
  const tail = encodeTail(bytes - UNIT_HEADER_BYTES - bytesOfRecords, { map, checksum });
  const recordsEnd = position + UNIT_HEADER_BYTES + bytesOfRecords;
  return { parts: [header, ...parts, tail], bytes, checksum, recordsEnd };
}

function encodeTail(
  bytes: number,
  { map, checksum }: { map: Uint8Array; checksum: number },
): Uint8Array {
  assert(bytes >= map.length + UNIT_TRAILER_BYTES, "a tail of {} bytes is too short", bytes);
  assert(bytes % 8 === 0, "a tail of {} bytes is not aligned", bytes);
  const tail = new Uint8Array(bytes);
  tail.set(map);
  putUint32(tail, bytes - 8, checksum);
  putUint32(tail, bytes - 4, ~checksum);
  return tail;
}

/** Returns `blank` if the bytes at `offset` are all zeros, or `bad` if they are invalid. */
export function decodeUnitHeader(
  bytes: Uint8Array,
  offset: number,
  location: { readonly seed: number; readonly position: number },
): WriteUnitHeader | "blank" | "bad" {
  assert(offset + UNIT_HEADER_BYTES <= bytes.length, () => `the header at ${offset} is truncated`);
  assert(
    location.position % UNIT_HEADER_BYTES === 0,
    () => `the position ${location.position} is not aligned`,
  );
  if (getUint32(bytes, offset) !== MAGIC) {
    return isZero(bytes, offset, offset + UNIT_HEADER_BYTES) ? "blank" : "bad";
  }
  const checksum = getUint32(bytes, offset + 4);
  if (crc32(bytes.subarray(offset + 8, offset + UNIT_HEADER_BYTES), location.seed) !== checksum) {
    return "bad";
  }
  const header: WriteUnitHeader = {
    checksum,
    sequence: getUint64(bytes, offset + 8),
    position: getUint64(bytes, offset + 16),
    firstIndex: getUint64(bytes, offset + 24),
    recordBytes: getUint32(bytes, offset + 32),
    recordCount: getUint32(bytes, offset + 36),
    recordChecksum: getUint32(bytes, offset + 40),
    previousChecksum: getUint32(bytes, offset + 44),
    mapBytes: getUint32(bytes, offset + 48),
    mapChecksum: getUint32(bytes, offset + 52),
    kind: bytes[offset + 56] as UnitKind,
  };
  return header.position === location.position && isHeaderPlausible(header) ? header : "bad";
}

/** True if the sizes in the header are safe to use. */
function isHeaderPlausible(header: WriteUnitHeader): boolean {
  if (header.sequence < 1 || header.sequence > INTEGER_MAX) return false;
  if (header.firstIndex < 1 || header.firstIndex > INTEGER_MAX) return false;
  if (header.recordBytes > UNIT_RECORD_BYTES_MAX || header.recordBytes % 8 !== 0) return false;
  if (header.mapBytes > Math.ceil(header.recordBytes / SECTOR_BYTES) + 8) return false;
  if (header.kind === UnitKind.seal) return header.recordBytes === 0 && header.recordCount === 0;
  return header.kind === UnitKind.records && header.recordCount >= 1;
}

/** Verifies a whole unit against its header. Returns the first problem, or null. */
export function unitBodyFault(unit: Uint8Array, header: WriteUnitHeader): string | null {
  assert(
    unit.length === unitBytes(header),
    () => `the unit has ${unit.length} bytes, which does not match its header`,
  );
  const recordsEnd = UNIT_HEADER_BYTES + header.recordBytes;
  const computed = crc32(unit.subarray(UNIT_HEADER_BYTES, recordsEnd));
  if (computed !== header.recordChecksum) {
    return `checksum mismatch in the records: stored ${header.recordChecksum}, computed ${computed}`;
  }
  if (weakSectorMap(unit, header) === null) return "the checksum of the sector map is wrong";
  const trailer = unit.length - UNIT_TRAILER_BYTES;
  if (!isZero(unit, recordsEnd + header.mapBytes, trailer)) return "the padding is not zero";
  if (getUint32(unit, trailer) !== header.checksum) return "the trailer is damaged";
  if (getUint32(unit, trailer + 4) !== (~header.checksum >>> 0)) return "the trailer is damaged";
  return null;
}

/** Returns the bytes of a unit's weak sector map, or null if their checksum is wrong. */
export function weakSectorMap(unit: Uint8Array, header: WriteUnitHeader): Uint8Array | null {
  const start = UNIT_HEADER_BYTES + header.recordBytes;
  assert(
    start + header.mapBytes <= unit.length,
    () => `the sector map does not fit in a unit of ${unit.length} bytes`,
  );
  const map = unit.subarray(start, start + header.mapBytes);
  if (map.length === 0) return header.mapChecksum === 0 ? map : null;
  return crc32(map) === header.mapChecksum ? map : null;
}

function align8(bytes: number): number {
  return (bytes + 7) & ~7;
}

export const SECTOR_BYTES = 512;

const NO_MAP = new Uint8Array(0);

/** The minimum number of non-zero bytes in a sector that is not weak. */
const NON_ZERO_MIN = 2;

export function sectorOf(position: number): number {
  return Math.floor(position / SECTOR_BYTES);
}

/**
 * Encodes the weak sector map for the records in `parts`, which will be written at the offset
 * `recordsPosition` of the segment.
 */
export function mapWeakSectors(parts: readonly Uint8Array[], recordsPosition: number): Uint8Array {
  assert(recordsPosition > 0, "records at {} have no header before them", recordsPosition);
  const headerSector = sectorOf(recordsPosition - 1);
  const map: number[] = [];
  let afterRun = headerSector;
  let runStart = -1;
  let sector = headerSector + 1;
  const finder = new WeakSectorFinder(parts, recordsPosition);
  for (; (sector + 1) * SECTOR_BYTES <= finder.end; sector += 1) {
    if (finder.isWeak(sector * SECTOR_BYTES)) {
      if (runStart < 0) runStart = sector;
    } else if (runStart >= 0) {
      appendSectorRun(map, runStart - afterRun, sector - runStart);
      afterRun = sector;
      runStart = -1;
    }
  }
  if (runStart >= 0) appendSectorRun(map, runStart - afterRun, sector - runStart);
  return map.length === 0 ? NO_MAP : Uint8Array.from(map);
}

/** Returns one flag for each of the unit's `sectors`, or null if the map is malformed. */
export function readWeakSectors(map: Uint8Array, sectors: number): readonly boolean[] | null {
  const weak: boolean[] = new Array(sectors).fill(false);
  let sector = 0;
  let offset = 0;
  let inRun = false;
  while (offset < map.length) {
    let value = 0;
    let scale = 1;
    let byte = 0x80;
    while (byte >= 0x80) {
      if (offset === map.length || scale > 2 ** 28) return null;
      byte = map[offset]!;
      value += (byte & 0x7f) * scale;
      scale *= 128;
      offset += 1;
    }
    if (value === 0 || sector + value > sectors) return null;
    if (inRun) weak.fill(true, sector, sector + value);
    sector += value;
    inRun = !inRun;
  }
  return inRun ? null : weak;
}

function appendSectorRun(map: number[], gap: number, length: number): void {
  assert(gap >= 1, () => `the gap of ${gap} sectors is below 1`);
  assert(length >= 1, () => `the run has ${length} sectors, expected at least 1`);
  for (let value of [gap, length]) {
    for (; value >= 0x80; value = Math.floor(value / 128)) map.push((value % 128) | 0x80);
    map.push(value);
  }
}

/** Checks sectors in ascending order, without concatenating the record buffers. */
class WeakSectorFinder {
  readonly end: number;
  readonly #parts: readonly Uint8Array[];
  #partIndex = 0;
  #partPosition: number;

  constructor(parts: readonly Uint8Array[], position: number) {
    this.#parts = parts;
    this.#partPosition = position;
    this.end = parts.reduce((sum, part) => sum + part.length, position);
  }

  /** Calls must have ascending positions. */
  isWeak(position: number): boolean {
    let seen = 0;
    let at = position;
    while (at < position + SECTOR_BYTES) {
      const part = this.#parts[this.#partIndex]!;
      const partEnd = this.#partPosition + part.length;
      if (partEnd <= at) {
        this.#partIndex += 1;
        this.#partPosition = partEnd;
        continue;
      }
      const stop = Math.min(partEnd, position + SECTOR_BYTES);
      seen += countNonZero(part, at - this.#partPosition, stop - this.#partPosition);
      if (seen >= NON_ZERO_MIN) return false;
      at = stop;
    }
    return true;
  }
}

function countNonZero(bytes: Uint8Array, start: number, end: number): number {
  let seen = 0;
  for (let i = start; i < end && seen < NON_ZERO_MIN; i += 1) {
    if (bytes[i] !== 0) seen += 1;
  }
  return seen;
}
