/**
 * Reads the archive of a cluster: finds the reachable periods, and checks the chunks.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import { BadDataError, NotFoundError } from "../../../base/errors.ts";
import type { Index } from "../../../base/types.ts";
import { recordHeader } from "../../../core/storage/log/record.ts";
import { type Chunk, type Entry, readChunk } from "./archive_chunk.ts";
import { eachChunk, listOutline } from "./archive_listing.ts";
import type { Backup } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { readSnapshotHeader } from "../destination/file_head.ts";
import { isForeign } from "../destination/foreign_backups.ts";
import { readAhead } from "./read_ahead.ts";

export interface Archive {
  readonly io: DestinationIo;
  /** The backups from which a replay may start, sorted by index. */
  readonly backups: readonly Backup[];
  /** All chunks that a replay needs, or else an outline (archive_listing.ts). */
  readonly chunks: readonly Chunk[];
}

type Moment = { readonly index: Index; readonly time: string };
type Period = { readonly clusterId: string; from: Moment; to: Moment };

/** Returns the outline of each cluster id, without the chunks that end before all its backups. */
export function openArchives(io: DestinationIo, all: readonly Backup[]): Promise<Archive[]> {
  return Promise.all([...new Set(all.map(({ clusterId }) => clusterId))].map(async (id) => {
    const backups = all.filter((one) => one.clusterId === id).sort((a, b) => a.index - b.index);
    const chunks = await listOutline(io, id, { from: backups[0]!.index, backups });
    return { io, backups, chunks };
  }));
}

/**
 * Returns the periods to which the archive can restore. Each period starts at a backup, and ends
 * before the first missing entry.
 */
export function periodsOf({ backups, chunks }: Archive): Period[] {
  const periods: Period[] = [];
  for (const backup of backups) {
    if (backup.index <= (periods.at(-1)?.to.index ?? -1)) continue;
    const start = { index: backup.index, time: new Date(backup.timeMs).toISOString() };
    const period: Period = { clusterId: backup.clusterId, from: start, to: start };
    for (const { firstIndex, index, timeMs } of chunks) {
      if (firstIndex > period.to.index + 1) break;
      if (index < period.to.index) continue;
      period.to = { index, time: new Date(timeMs).toISOString() };
      if (period.from === start) period.from = { ...period.to, index: start.index };
    }
    periods.push(period);
  }
  return periods;
}

/** Returns the newest backup from which all entries up to `index` exist. */
export function startingBackup(archive: Archive, index: Index): Backup {
  const backup = archive.backups.findLast((one) => one.index <= index);
  const end = backup && periodsOf({ ...archive, backups: [backup] })[0]!.to.index;
  if (end === undefined || end < index) throw unreachableError(archive, index);
  return backup!;
}

/** Returns the date of the backup's last entry. Rejects if its chunk is from another cluster. */
export async function checkStart({ io, chunks }: Archive, backup: Backup): Promise<number> {
  const chunk = chunks.find(({ index }) => index >= backup.index);
  const header = chunk && await readSnapshotHeader(io, backup);
  const read = chunk && await readChunk(io, chunk);
  if (!header || typeof read !== "object") return backup.timeMs;
  const entry = read.entries.find(({ index }) => index === backup.index);
  const differs = entry && recordHeader(entry.record, 0).timestampMs !== header.logTimeMs;
  if (!differs && !isForeign(header, read.members)) return (entry ?? backup).timeMs;
  throw new BadDataError(`${chunk!.file} is from another cluster than ${backup.file}`, [
    "move that chunk's folder out of the destination",
    `or use only the backup: add --file ${backup.file}, and no --at`,
  ]);
}

interface CheckedChunk {
  readonly chunk: Chunk;
  readonly entries: Entry[];
  readonly problem: string | null;
  /** True if the problem is a missing key. */
  readonly lacksKey: boolean;
}

/** Reads each chunk, and compares it with the earlier chunks. */
export async function* checkChunks(archive: Archive): AsyncGenerator<CheckedChunk, void> {
  const { clusterId, index: from } = archive.backups[0]!;
  // The chunks are sorted, so the one that reaches furthest contains every overlap.
  let furthest: (Chunk & { entries: Entry[] }) | undefined;
  const chunks = eachChunk(archive.io, clusterId, { from });
  for await (const { chunk, stored } of readAhead(archive.io, chunks)) {
    let lacksKey = false;
    const read = await readChunk(archive.io, chunk, () => lacksKey = true, stored);
    const entries = typeof read === "string" ? [] : read.entries;
    // No restore needs the key of a chunk that ends at the first backup.
    let problem = typeof read === "string" && !(lacksKey && chunk.index === from) ? read : null;
    if (furthest && chunk.firstIndex > furthest.index + 1 && !chunk.followsGap) {
      problem ??= "the chunk before it is missing";
    }
    for (const { index, record } of entries) {
      const other = furthest?.entries[index - furthest.firstIndex]?.record;
      if (other && !isSameBytes(other, record)) problem ??= `it differs from ${furthest!.file}`;
    }
    if (chunk.index > (furthest?.index ?? 0)) furthest = { ...chunk, entries };
    yield { chunk, entries, problem, lacksKey };
  }
}

/** Returns the error for a log index to which the archive cannot restore. */
export function unreachableError(archive: Archive, index: Index): NotFoundError {
  const fix = nearestPoints(archive, index);
  return new NotFoundError("That point is outside the archive, or a chunk is missing", { fix });
}

export function damageError(
  archive: Archive,
  { file, firstIndex, index }: Chunk,
  problem: string,
): Error {
  const chunks = archive.chunks.filter((one) => one.index < firstIndex || one.firstIndex > index);
  const fix = nearestPoints({ ...archive, chunks }, firstIndex);
  return new BadDataError(`Cannot use the chunk ${file}: ${problem}`, fix);
}

/** Returns fixes that suggest the restorable points before and after an unreachable `index`. */
export function nearestPoints(archive: Archive, index: Index): string[] {
  const periods = periodsOf(archive);
  const before = periods.findLast(({ from }) => from.index < index)?.to;
  const after = periods.find(({ from }) => from.index >= index)?.from;
  return [before, after].filter((point) => point !== undefined)
    .map((point) => `choose the nearest reachable point, ${point.time}, with --at ${point.index}`)
    .concat("or choose another backup or an earlier cluster with --file; see raft backup ls");
}
