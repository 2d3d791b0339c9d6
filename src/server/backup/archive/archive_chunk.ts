/**
 * A chunk of the archive: consecutive log entries with their dates. See docs/internals/formats.md.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { getUint64, joinBytes, putUint64 } from "../../../base/bytes.ts";
import { BadDataError } from "../../../base/errors.ts";
import type { ClusterId, Index } from "../../../base/types.ts";
import {
  CHECKED_HEADER_BYTES,
  decodeChecksummed,
  encodeChecksummed,
} from "../../../core/storage/checked_message.ts";
import type { RecordBatch } from "../../../core/storage/log/log.ts";
import { recordDateMs, recordEnd } from "../../../core/storage/log/record.ts";
import * as codec from "../../../wire/messages/storage_codec.ts";
import { DENIED_CHUNK_FIX } from "../destination/backup_advice.ts";
import { BackupKeyError, DecryptionError } from "../encryption/backup_keys.ts";
import { KEY_ID_HEAD_BYTES, parseKeyId, parseLabel } from "../encryption/cipher.ts";
import { type DestinationIo, PolicyDeniedError } from "../destination/destination.ts";
import { writeProtected } from "../destination/encryption_marker.ts";
import { contentOf, type FileContent, readWhole } from "../file_content.ts";
import { isUnreadable } from "../destination/file_head.ts";
import type { KnownMembers } from "../destination/foreign_backups.ts";

const MAGIC = "RAFTARCH";
/** Has the layout of version 1. It keeps older releases from replaying entries of format 12. */
const DATED_VERSION = 2;
/**
 * The message is a whole chunk of an earlier version, as an age file. The envelope makes older
 * releases fail a restore. They would treat a bare age file as a hole, and omit its entries.
 */
const ENCRYPTED_VERSION = 3;
const CHUNK_FILE = /\/(\d{16})\.(\d{16})\.(\d{1,15})\.(\d{1,8})(\.gap)?\.chunk$/;

/** A log index, and the date of its entry. */
export type Point = { readonly index: Index; readonly timeMs: number };
export type Entry = Point & { readonly record: Uint8Array };
type Content = { readonly entries: Entry[]; readonly members: KnownMembers };
/** The reason why a chunk cannot be used, such as "its checksum is wrong". */
type Problem = string;

const isProblem = (result: object | Problem): result is Problem => typeof result === "string";

/** `index` is the last index in the chunk, and `timeMs` is the latest date in it. */
export interface Chunk extends Point {
  /** Empty for the merged chunks of an outline (archive_listing.ts). */
  readonly file: string;
  readonly firstIndex: Index;
  readonly bytes: number;
  /** True if the writer no longer had the entries before this chunk. */
  readonly followsGap: boolean;
}

export const archiveFolder = (clusterId: ClusterId): string => `archive.${clusterId}.changes/`;
const padded = (index: Index): string => String(index).padStart(16, "0");

export const isChunkFile = (file: string): boolean => CHUNK_FILE.test(file);

/** Returns the start of the name of each chunk with that first index. */
export function chunkPrefix(id: ClusterId, firstIndex: Index): string {
  return archiveFolder(id) + padded(firstIndex);
}

export function chunkOf(file: string): Chunk {
  const fields = CHUNK_FILE.exec(file)!.slice(1);
  const [firstIndex = 0, index = 0, timeMs = 0, bytes = 0] = fields.map(Number);
  return { file, firstIndex, index, timeMs, bytes, followsGap: fields[4] !== undefined };
}

/** The members identify the cluster. */
interface ChunkBatch extends RecordBatch, KnownMembers {
  readonly id: ClusterId;
  readonly clusterName: string;
  /** One element for each entry. */
  readonly dates: number[];
  readonly followsGap: boolean;
}

export async function writeChunk(
  io: DestinationIo,
  batch: ChunkBatch,
): Promise<Chunk> {
  const { id, clusterName, firstIndex, lastIndex, dates, followsGap, sinceIndex: generation } =
    batch;
  const table = new Uint8Array(8 * dates.length);
  dates.forEach((timeMs, at) => putUint64(table, 8 * at, timeMs));
  const range = `${padded(firstIndex)}.${padded(lastIndex)}`;
  const stem = `${archiveFolder(id)}${range}.${dates.reduce((a, b) => Math.max(a, b))}`;
  const members = codec.encodeConfiguration(batch.configuration);
  const message = joinBytes([table, batch.bytes, members, new TextEncoder().encode(stem)]);
  const formatVersion = hasDatedRecord(batch.bytes) ? DATED_VERSION : 1;
  const plain = encodeChecksummed({ magic: MAGIC, formatVersion, generation }, message);
  const write = async (stored: FileContent): Promise<Chunk> => {
    const envelope = { magic: MAGIC, formatVersion: ENCRYPTED_VERSION, generation };
    const content = io.keys.isConfigured
      ? encodeChecksummed(envelope, await readWhole(stored))
      : plain;
    const file = `${stem}.${content.length}${followsGap ? ".gap" : ""}.chunk`;
    await io.write(file, contentOf(content));
    return chunkOf(file);
  };
  const header = new Uint8Array();
  return await writeProtected(io, { clusterName, plain: contentOf(plain), header }, write);
}

function hasDatedRecord(records: Uint8Array): boolean {
  for (let offset = 0; offset < records.length; offset = recordEnd(records, offset)) {
    if (recordDateMs(records, offset) > 0) return true;
  }
  return false;
}

/** The chunk may be intact, so a restore must not treat it as a hole. */
class UnreadChunkError extends BadDataError {
  readonly problem: string;

  constructor(file: string, problem: string, fix: readonly Words[]) {
    super(`Cannot read the chunk ${file}: ${problem}`, fix);
    this.problem = problem;
  }
}

/**
 * Returns an error message if the chunk is damaged, unreadable or from a newer release. If its key
 * is missing, this calls `onMissingKey` before it returns the message.
 */
export function readChunk(
  io: DestinationIo,
  chunk: Chunk,
  onMissingKey?: (error: BackupKeyError) => void,
  stored?: Promise<Uint8Array>,
): Promise<Content | Problem> {
  return readChunkOrFail(io, chunk, stored).catch((error) => {
    if (error instanceof UnreadChunkError) return error.problem;
    if (!(error instanceof BackupKeyError)) throw error;
    onMissingKey?.(error);
    return error.message;
  });
}

/** Returns null if the chunk is plain. Reads only its start, and verifies no checksum. */
export async function readChunkKeyId(io: DestinationIo, chunk: Chunk): Promise<string | null> {
  const bytes = Math.min(chunk.bytes, CHECKED_HEADER_BYTES + KEY_ID_HEAD_BYTES);
  const head = await io.read(chunk.file, { offset: 0, bytes });
  return parseKeyId(head.subarray(CHECKED_HEADER_BYTES));
}

/** The envelope's checksum has shown that `message` is as it was written, so no failure is damage. */
async function decryptChunk(
  io: DestinationIo,
  file: string,
  message: Uint8Array,
): Promise<Uint8Array> {
  const unread = (problem: string): Error =>
    new UnreadChunkError(file, problem, [
      "try again; or choose an earlier point with --at in raft backup restore or raft sql export",
    ]);
  const label = parseLabel(message);
  if (label === null) throw unread("it does not name its key");
  try {
    return await readWhole(await io.keys.decrypt(file, label, contentOf(message)));
  } catch (error) {
    throw error instanceof DecryptionError ? unread(error.message) : error;
  }
}

/**
 * Returns an error message only if the chunk is damaged.
 *
 * @param stored The download of the chunk's file, if the caller has already started it.
 * @throws {BackupKeyError} If the chunk's key is not available.
 */
export async function readChunkOrFail(
  io: DestinationIo,
  chunk: Chunk,
  stored: Promise<Uint8Array> = io.read(chunk.file, { offset: 0, bytes: chunk.bytes }),
): Promise<Content | Problem> {
  const { file, firstIndex, index: lastIndex, bytes } = chunk;
  const content = await stored.catch((error) => {
    if (error instanceof PolicyDeniedError) {
      throw new UnreadChunkError(file, error.message, DENIED_CHUNK_FIX);
    }
    const fix = "make the file readable; if it is lost, choose an earlier point with --at in " +
      "raft backup restore or raft sql export";
    throw isUnreadable(error) ? new UnreadChunkError(file, error.message, [fix]) : error;
  });
  let checked = decodeChecksummed(MAGIC, content);
  if (!isProblem(checked) && checked.formatVersion === ENCRYPTED_VERSION) {
    checked = decodeChecksummed(MAGIC, await decryptChunk(io, file, checked.message));
  }
  if (isProblem(checked)) return checked;
  const { formatVersion, generation: sinceIndex, message } = checked;
  if (formatVersion > DATED_VERSION) {
    throw new UnreadChunkError(file, "a newer release has written it", ["use that release"]);
  }
  const stem = file.slice(0, file.lastIndexOf(`.${bytes}.`));
  if (new TextDecoder().decode(message.subarray(-stem.length)) !== stem) return "it was renamed";
  // The message has a table with one date for each entry, then the records, members and stem.
  const entryCount = lastIndex + 1 - firstIndex;
  const tableBytes = 8 * entryCount;
  const entries: Entry[] = [];
  let offset = tableBytes;
  for (let at = 0; at < entryCount; at += 1) {
    const record = message.subarray(offset, recordEnd(message, offset));
    entries.push({ index: firstIndex + at, timeMs: getUint64(message, 8 * at), record });
    offset += record.length;
  }
  const configuration = codec.decodeConfiguration(message.slice(offset, -stem.length));
  return { entries, members: { configuration, sinceIndex } };
}
