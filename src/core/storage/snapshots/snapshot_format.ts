/**
 * The format and the names of snapshot files.
 *
 * A file consists of a header, the state machine data in chunks, and a trailer that marks the file
 * as complete. Chunks and the trailer are called parts. The leader sends the same bytes to a
 * follower. All numbers are little endian.
 *
 * ```
 * header    a checked message (checked_message.ts), magic "snapshot", with a SnapshotHeader of
 *           schema/storage.capnp
 * chunk 0   a 16-byte part header, then state machine data
 * chunk 1   …
 * trailer   a 16-byte part header, then the totals of the file
 *
 * layout of every part
 * offset  size  field
 *      0     4  checksum  CRC-32 of the bytes from offset 4 to the end of the part, seeded with the
 *                         checksum of the previous part, or of the file header for the first part
 *      4     4  length    of the body
 *      8     4  number    0, 1, 2 …
 *     12     1  kind      1 a chunk, 2 the trailer
 *     13     3  zero
 *     16     n  body
 *
 * body of the trailer
 *     16     8  chunkCount
 *     24     8  stateBytes        total size of all chunk bodies
 *     32     8  totalBytes        size of the file, including this trailer
 *     40     4  previousChecksum  of the previous part, or of the file header
 *     44     4  zero
 * ```
 *
 * The checksums form a chain, so the trailer's checksum depends on every byte before it. This
 * detects missing, duplicated and reordered parts. The trailer can also be validated on its own,
 * without reading the rest of the file.
 *
 * # Names in `DATA/snapshots`
 *
 * ```
 * 00000000000000100000-0c1d….snapshot    complete and immutable
 * 00000000000000200000-93ab….writing     being written; removed at startup
 * 00000000000000200000-93ab….receiving   being received; kept so that the transfer can resume
 * ```
 *
 * A name starts with the last index that the snapshot covers, so names sort from oldest to newest.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64, joinBytes, putUint32, putUint64 } from "../../../base/bytes.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { SNAPSHOT_CHUNK_BYTES_MAX } from "../../../base/limits.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import {
  type Configuration,
  type Index,
  INTEGER_MAX,
  type LogTimeMs,
  type SnapshotId,
  type Term,
} from "../../../base/types.ts";
import {
  decodeSnapshotHeader,
  encodeSnapshotHeader,
} from "../../../wire/messages/storage_codec.ts";
import { checksummedSize, decodeChecksummed, encodeChecksummed } from "../checked_message.ts";

/** This build writes this format version, and reads no newer one. */
export const SNAPSHOT_FORMAT_VERSION = 1;

export const PART_HEADER_BYTES = 16;

export const TRAILER_BYTES: number = PART_HEADER_BYTES + 32;

/**
 * A larger file header is treated as corruption. The label of an encrypted backup holds the header
 * in base64, so this must stay below three quarters of `LABEL_HEAD_BYTES`.
 */
const SNAPSHOT_HEADER_BYTES_MAX: number = 92 * 1024;

const MAGIC = "snapshot";
const CHUNK = 1;
const TRAILER = 2;

export interface SnapshotMeta {
  /** 16 random bytes in hexadecimal, generated when the snapshot was taken. */
  readonly snapshotId: SnapshotId;
  /** The id of the cluster in which the snapshot was taken. */
  readonly clusterId: string;
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /** The log time of the entry at `lastIncludedIndex`. */
  readonly logTimeMs: LogTimeMs;
  /** The index of the entry that contained `configuration`. */
  readonly configurationIndex: Index;
  /** The latest configuration at or before `lastIncludedIndex`. */
  readonly configuration: Configuration;
  /** True for a "base": a witness's snapshot, which records a log position but no state. */
  readonly isBase?: true;
  /** True if the node that took the snapshot used TLS. */
  readonly usesTls?: true;
}

interface PartHeader {
  readonly kind: "chunk" | "trailer";
  readonly checksum: number;
  readonly length: number;
  readonly number: number;
}

interface Trailer {
  readonly chunkCount: number;
  readonly stateBytes: number;
  readonly totalBytes: number;
  readonly previousChecksum: number;
}

/** Thrown if the bytes of a snapshot are corrupt or have an unsupported format version. */
export class SnapshotFault extends Error {
  override readonly name = "SnapshotFault";
  readonly offset: number;
  /** The file's format version if it is too new for this build. Otherwise null. */
  readonly newerVersion: number | null;

  constructor(offset: number, fault: string, newerVersion: number | null = null) {
    super(fault);
    this.offset = offset;
    this.newerVersion = newerVersion;
  }
}

export function encodeHeader(meta: SnapshotMeta): Uint8Array {
  const { lastIncludedIndex, configurationIndex } = meta;
  assert(lastIncludedIndex >= 1, () => `last included index ${lastIncludedIndex} is below 1`);
  assert(
    configurationIndex <= lastIncludedIndex,
    () => `configuration index ${configurationIndex} is after the snapshot`,
  );
  const message = encodeSnapshotHeader({ ...meta, formatVersion: SNAPSHOT_FORMAT_VERSION });
  const bytes = encodeChecksummed(
    { magic: MAGIC, formatVersion: SNAPSHOT_FORMAT_VERSION, generation: 0 },
    message,
  );
  assert(
    bytes.length <= SNAPSHOT_HEADER_BYTES_MAX,
    () => `the header is too large: ${bytes.length} bytes`,
  );
  return bytes;
}

/**
 * Returns the length of the file header at the start of `bytes`. Needs only the first 32 bytes.
 *
 * @throws {SnapshotFault} If the bytes do not start a valid header.
 */
export function headerBytes(bytes: Uint8Array): number {
  const length = checksummedSize(MAGIC, bytes);
  if (typeof length === "string") throw new SnapshotFault(0, `the header is damaged: ${length}`);
  if (length <= SNAPSHOT_HEADER_BYTES_MAX) return length;
  throw new SnapshotFault(12, `the header has an invalid size of ${length} bytes`);
}

/**
 * Decodes and validates a complete file header.
 *
 * @throws {SnapshotFault} If the header is invalid or has a newer format.
 */
export function decodeHeader(bytes: Uint8Array): SnapshotMeta {
  const checked = decodeChecksummed(MAGIC, bytes);
  if (typeof checked === "string") throw new SnapshotFault(0, `the header is damaged: ${checked}`);
  const { formatVersion, message } = checked;
  if (formatVersion > SNAPSHOT_FORMAT_VERSION) {
    throw new SnapshotFault(8, `its format version is ${formatVersion}`, formatVersion);
  }
  let header;
  try {
    header = decodeSnapshotHeader(message);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    throw new SnapshotFault(0, `the header is damaged: ${error.message}`);
  }
  const { formatVersion: _, ...meta } = header;
  const { lastIncludedIndex, configurationIndex, lastIncludedTerm } = meta;
  if (meta.snapshotId === "" || meta.clusterId === "") {
    throw new SnapshotFault(0, "the header has no snapshot id or no cluster id");
  }
  if (lastIncludedIndex >= configurationIndex && configurationIndex >= 1 && lastIncludedTerm >= 1) {
    return meta;
  }
  throw new SnapshotFault(
    0,
    `the header is inconsistent: index ${lastIncludedIndex}, term ${lastIncludedTerm}, ` +
      `configuration index ${configurationIndex}`,
  );
}

export function encodeChunkHeader(
  body: Uint8Array,
  { number, previousChecksum }: { readonly number: number; readonly previousChecksum: number },
): { readonly bytes: Uint8Array; readonly checksum: number } {
  assert(body.length > 0, "the chunk is empty");
  assert(
    body.length <= SNAPSHOT_CHUNK_BYTES_MAX,
    () => `the chunk is too large: ${body.length} bytes`,
  );
  assert(number < 2 ** 32, () => `chunk number ${number} does not fit in 32 bits`);
  const bytes = new Uint8Array(PART_HEADER_BYTES);
  putUint32(bytes, 4, body.length);
  putUint32(bytes, 8, number);
  bytes[12] = CHUNK;
  const checksum = crc32(body, crc32(bytes.subarray(4), previousChecksum));
  putUint32(bytes, 0, checksum);
  return { bytes, checksum };
}

export function encodeTrailer(trailer: Trailer): Uint8Array {
  const bytes = new Uint8Array(TRAILER_BYTES);
  putUint32(bytes, 4, TRAILER_BYTES - PART_HEADER_BYTES);
  putUint32(bytes, 8, trailer.chunkCount);
  bytes[12] = TRAILER;
  putUint64(bytes, 16, trailer.chunkCount);
  putUint64(bytes, 24, trailer.stateBytes);
  putUint64(bytes, 32, trailer.totalBytes);
  putUint32(bytes, 40, trailer.previousChecksum);
  putUint32(bytes, 0, crc32(bytes.subarray(4), trailer.previousChecksum));
  return bytes;
}

/** Encodes the snapshot file of a witness (a "base"). */
export function encodeWitnessBase(meta: Omit<SnapshotMeta, "isBase">): Uint8Array {
  const header = encodeHeader({ ...meta, isBase: true });
  const totalBytes = header.length + TRAILER_BYTES;
  const previousChecksum = crc32(header);
  return joinBytes([
    header,
    encodeTrailer({ chunkCount: 0, stateBytes: 0, totalBytes, previousChecksum }),
  ]);
}

/**
 * Decodes the header of a snapshot's chunk or trailer. Returns null if the kind or the length in
 * the header is invalid.
 */
export function decodePartHeader(bytes: Uint8Array): PartHeader | null {
  assert(
    bytes.length >= PART_HEADER_BYTES,
    () => `${bytes.length} bytes are too few for a part header`,
  );
  const length = getUint32(bytes, 4);
  const kind = bytes[12];
  const isChunk = kind === CHUNK && length >= 1 && length <= SNAPSHOT_CHUNK_BYTES_MAX;
  const isTrailer = kind === TRAILER && length === TRAILER_BYTES - PART_HEADER_BYTES;
  if (!isChunk && !isTrailer) return null;
  return {
    kind: isChunk ? "chunk" : "trailer",
    checksum: getUint32(bytes, 0),
    length,
    number: getUint32(bytes, 8),
  };
}

export function partChecksum(part: Uint8Array, previousChecksum: number): number {
  return crc32(part.subarray(4), previousChecksum);
}

/** The caller must verify the trailer's checksum. */
export function decodeTrailer(bytes: Uint8Array): Trailer {
  assert(
    bytes.length === TRAILER_BYTES,
    () => `the trailer has the wrong size: ${bytes.length} bytes`,
  );
  return {
    chunkCount: getUint64(bytes, 16),
    stateBytes: getUint64(bytes, 24),
    totalBytes: getUint64(bytes, 32),
    previousChecksum: getUint32(bytes, 40),
  };
}

export interface SnapshotName {
  readonly lastIncludedIndex: Index;
  readonly snapshotId: SnapshotId;
  readonly state: "snapshot" | "writing" | "receiving";
}

const INDEX_DIGITS = 20;
const PATTERN = /^(\d{20})-([0-9a-f]{32})\.(snapshot|writing|receiving)$/;

export function snapshotName({ lastIncludedIndex, snapshotId, state }: SnapshotName): string {
  const name = `${String(lastIncludedIndex).padStart(INDEX_DIGITS, "0")}-${snapshotId}.${state}`;
  assert(PATTERN.test(name), () => `"${name}" is not a snapshot name`);
  return name;
}

export function snapshotPath(
  dataPath: string,
  { lastIncludedIndex, snapshotId }: Omit<SnapshotName, "state">,
  state: SnapshotName["state"],
): string {
  return `${dataPath}/snapshots/${snapshotName({ lastIncludedIndex, snapshotId, state })}`;
}

export function parseSnapshotName(name: string): SnapshotName | null {
  const match = PATTERN.exec(name);
  if (match === null) return null;
  const lastIncludedIndex = Number(match[1]);
  if (lastIncludedIndex > INTEGER_MAX) return null;
  return { lastIncludedIndex, snapshotId: match[2]!, state: match[3] as SnapshotName["state"] };
}
