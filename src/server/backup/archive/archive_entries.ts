/**
 * Reads the archived entries that follow a backup, up to the first hole.
 *
 * The _archive_ is a copy of the log beside the backups. Each of its files is a _chunk_, with the
 * entries from `firstIndex` to `index`. Chunks can overlap. A _hole_ is an entry that no intact
 * chunk of the cluster has, or on which two chunks disagree. An I/O error or a missing key is
 * thrown, and never counts as a hole.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import { BadDataError } from "../../../base/errors.ts";
import { EntryKind, type Index } from "../../../base/types.ts";
import { recordHeader, recordPayload } from "../../../core/storage/log/record.ts";
import { decodeConfiguration } from "../../../wire/messages/storage_codec.ts";
import { type Archive, damageError, unreachableError } from "./archive.ts";
import { type Chunk, type Entry, readChunkOrFail } from "./archive_chunk.ts";
import { BackupKeyError } from "../encryption/backup_keys.ts";
import type { Backup } from "../destination/backup_names.ts";
import { readSnapshotHeader } from "../destination/file_head.ts";
import { isForeign } from "../destination/foreign_backups.ts";
import { readAhead } from "./read_ahead.ts";

/** A backup, and the entries after it up to `index`. */
export interface Replay {
  readonly archive: Archive;
  readonly backup: Backup;
  readonly index: Index;
}

interface LoadedChunk extends Chunk {
  readonly entries: readonly Entry[];
}

interface DamagedChunk {
  readonly chunk: Chunk;
  readonly problem: string;
}

/**
 * Returns the chunks that the replay reads. They include the one with the backup's last entry, so
 * that `readEntries` can check that the archive and the backup come from the same log.
 */
export function chunksOf({ archive, backup, index }: Replay): Chunk[] {
  // The backup alone reaches the target, so the archive is not needed.
  if (index === backup.index) return [];
  return archive.chunks.filter((one) => backup.index <= one.index && one.firstIndex <= index);
}

function failAtHole(error: Error): never {
  throw error;
}

/**
 * Yields each entry once and in order. It holds at most two decoded chunks, and the downloads of
 * `readAhead`. At a hole, it calls `onHole` with the last usable index, and ends.
 *
 * That index can be lower than the last yielded one. For example, the chunk 1-10 is yielded before
 * the chunk 8-15 is read. If they disagree on entry 9, `onHole` receives 8, and the caller must
 * discard the entries 9 and 10.
 */
export async function* readEntries(
  replay: Replay,
  onHole: (error: Error, lastIndex: Index) => void = failAtHole,
): AsyncGenerator<Entry, void> {
  const { archive, backup, index: end } = replay;
  if (end === backup.index) return;
  const header = await readSnapshotHeader(archive.io, backup);
  if (header === null) throw new BadDataError(`Cannot read the header of ${backup.file}`, []);
  // The index, the term and the configuration after the last yielded entry.
  const position = { ...header };
  // The intact chunk with the highest last index so far. Chunks are sorted by their first index, so
  // if the next chunk repeats an entry, this one has it too. No other needs to stay in memory.
  let furthestChunk: LoadedChunk | undefined;
  // A later chunk may still supply the entries of a damaged one, so the error waits until the end.
  let damaged: DamagedChunk | undefined;
  for await (const { chunk, stored } of readAhead(archive.io, chunksOf(replay))) {
    // No later chunk starts earlier, so this gap is a hole. It is reported after the loop.
    if (chunk.firstIndex > position.lastIncludedIndex + 1) break;
    // For a damaged chunk, the result is a text that describes the damage.
    const read = await readChunkOrFail(archive.io, chunk, stored).catch((error) => {
      // A chunk that ends at the backup adds no entry, and its key may have been retired.
      if (error instanceof BackupKeyError && chunk.index === backup.index) return null;
      throw error;
    });
    if (read === null) continue;
    if (typeof read === "string" || isForeign(position, read.members)) {
      const problem = typeof read === "string" ? read : "it is from another cluster";
      // Keep the one that reaches furthest. If any damaged chunk covers the hole, that one does.
      if (chunk.index > (damaged?.chunk.index ?? 0)) damaged = { chunk, problem };
      continue;
    }
    for (const entry of read.entries.filter(({ index }) => backup.index <= index && index <= end)) {
      const { index, term, kind, timestampMs } = recordHeader(entry.record, 0);
      const isNew = index > position.lastIncludedIndex;
      // A backup does not contain its last entry, but it has that entry's timestamp.
      const differsFromBackup = index === backup.index && timestampMs !== header.logTimeMs;
      // Terms never decrease within one Raft log.
      const lowersTerm = isNew && term < position.lastIncludedTerm;
      if (hasOtherRecord(furthestChunk, index, entry.record) || differsFromBackup || lowersTerm) {
        const error = damageError(
          archive,
          chunk,
          `it contradicts ${(furthestChunk ?? backup).file}`,
        );
        // The backup stays usable, even if the chunk contradicts its last entry.
        return onHole(error, Math.max(backup.index, index - 1));
      }
      if (!isNew) continue;
      position.lastIncludedIndex = index;
      position.lastIncludedTerm = term;
      // `isForeign` recognizes another cluster's chunk by its members, so it needs the current
      // ones.
      if (kind === EntryKind.configuration) {
        position.configuration = decodeConfiguration(recordPayload(entry.record, 0).slice());
      }
      yield entry;
    }
    if (chunk.index > (furthestChunk?.index ?? 0)) {
      furthestChunk = { ...chunk, entries: read.entries };
    }
  }
  const last = position.lastIncludedIndex;
  if (last !== end) onHole(holeError(archive, last + 1, damaged), last);
}

/** False if the chunk does not contain that index. */
function hasOtherRecord(chunk: LoadedChunk | undefined, index: Index, record: Uint8Array): boolean {
  const other = chunk?.entries[index - chunk.firstIndex]?.record;
  return other !== undefined && !isSameBytes(other, record);
}

/** Names the damaged chunk if that chunk should have supplied the missing entry. */
function holeError(
  archive: Archive,
  missingIndex: Index,
  damaged: DamagedChunk | undefined,
): Error {
  return damaged !== undefined && damaged.chunk.index >= missingIndex
    ? damageError(archive, damaged.chunk, damaged.problem)
    : unreachableError(archive, missingIndex);
}
