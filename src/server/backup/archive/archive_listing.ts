/**
 * Lists the chunks of an archive. The _archive_ is a copy of the log beside the backups. Each of
 * its files is a _chunk_, with the entries from `firstIndex` to `index`. The file name holds both
 * indexes and the latest date in the chunk (`timeMs`), so a listing reads no file.
 *
 * A year can have six million chunks, and S3 returns a _page_ of 1,000 names for each request. A
 * caller therefore lists only a range (`listChunks`), handles one chunk at a time (`eachChunk`), or
 * keeps only an outline (`listOutline`).
 *
 * An _outline_ shows which entries exist, in little memory. It keeps only the chunks near a
 * _landmark_, such as the first chunk, a backup or a gap. It merges each run of other chunks into
 * one element, which has no file. For example, the chunks 1 to 900 with a backup in chunk 500
 * become:
 *
 *     1, 2, 3, 4-497, 498, 499, 500, 501, 502, 503-898, 899, 900
 *
 * @module
 */
import { BACKUP_READ_BYTES } from "../../../base/limits.ts";
import type { ClusterId, Index } from "../../../base/types.ts";
import { RECORD_HEADER_BYTES } from "../../../core/storage/log/record.ts";
import { archiveFolder, type Chunk, chunkOf, chunkPrefix, isChunkFile } from "./archive_chunk.ts";
import { DENIED_LISTING_FIX } from "../destination/backup_advice.ts";
import { type DestinationIo, PolicyDeniedError } from "../destination/destination.ts";

/**
 * The most entries that fit into a chunk. Names sort by their first index, so a listing must start
 * this far before an entry to be sure to include the chunk that contains it.
 */
const CHUNK_ENTRIES_MAX = Math.ceil(BACKUP_READ_BYTES / RECORD_HEADER_BYTES);
/** How far `listRecent` looks back at first. Even with one entry per chunk, it is half a page. */
const RECENT_ENTRIES = 500;
/** The unmerged chunks on each side of a landmark. archive_dates.ts needs to read their files. */
const NEIGHBOURS = 2;
/** A run keeps the neighbours of both landmarks, with one merged element between them. */
const RUN_ELEMENTS_MAX = 2 * NEIGHBOURS + 1;

interface ChunkRange {
  /** Omits the chunks that end before this index. */
  readonly from?: Index | undefined;
  /**
   * Starts the listing at `from`, instead of `CHUNK_ENTRIES_MAX` before it. This saves up to 105
   * requests to S3, but may miss a chunk that starts before `from` and contains it.
   */
  readonly isApproximate?: boolean;
  /** The listing ends after a page whose last chunk meets this condition. */
  readonly until?: (chunk: Chunk) => boolean;
}

/** An outline keeps the chunks at these points, and at each gap, overlap and clock reset. */
interface Landmarks {
  readonly backups?: readonly { readonly index: Index }[];
  readonly timeMs?: number;
}

/** Yields pages that are not empty, sorted by the first index. */
async function* chunkPages(
  io: DestinationIo,
  id: ClusterId,
  { from = 0, isApproximate = false, until }: ChunkRange = {},
): AsyncGenerator<Chunk[], void> {
  const earliest = chunkPrefix(id, Math.max(0, from - CHUNK_ENTRIES_MAX));
  const after = isApproximate ? chunkPrefix(id, from) : earliest;
  try {
    for await (const files of io.listFolder(archiveFolder(id), after)) {
      // `after` is only a hint: a local folder also returns the earlier names.
      const page = files.filter((file) => file > earliest && isChunkFile(file)).map(chunkOf)
        .filter(({ index }) => index >= from).sort(byName);
      if (page.length === 0) continue;
      yield page;
      if (until?.(page.at(-1)!)) return;
    }
  } catch (cause) {
    if (!(cause instanceof PolicyDeniedError)) throw cause;
    const message = `Cannot list the archive (archive.*): ${cause.message}`;
    throw new PolicyDeniedError(message, { fix: DENIED_LISTING_FIX, cause });
  }
}

export async function* eachChunk(
  io: DestinationIo,
  id: ClusterId,
  range: ChunkRange = {},
): AsyncGenerator<Chunk, void> {
  for await (const page of chunkPages(io, id, range)) yield* page;
}

function byName(one: Chunk, other: Chunk): number {
  return one.file < other.file ? -1 : 1;
}

/**
 * Lists the archive chunks of a cluster in a range, sorted by name. It holds all of them in memory.
 */
export async function listChunks(
  io: DestinationIo,
  id: ClusterId,
  range: ChunkRange = {},
): Promise<Chunk[]> {
  const pages = [];
  for await (const page of chunkPages(io, id, range)) pages.push(page);
  return pages.flat().sort(byName);
}

/**
 * Returns an outline of the archive, in which each long run of ordinary chunks is one element. It
 * merges while it lists, so that such a run needs constant memory.
 */
export async function listOutline(
  io: DestinationIo,
  id: ClusterId,
  { backups = [], timeMs = Infinity, ...range }: ChunkRange & Landmarks,
): Promise<Chunk[]> {
  const outline: Chunk[] = [];
  let furthestIndex = 0;
  // The number of ordinary chunks since the last landmark.
  let runLength = 0;
  for await (const page of chunkPages(io, id, range)) {
    const pageEnd = page.reduce((end, { index }) => Math.max(end, index), 0);
    // Filtering once for each page avoids a scan of all backups for each chunk.
    const nearBackups = backups.filter(({ index }) => furthestIndex < index && index <= pageEnd);
    for (const chunk of page) {
      // Infinity makes the first chunk count as a clock reset, and thus as a landmark.
      const previousMs = outline.at(-1)?.timeMs ?? Infinity;
      const isGapOrOverlap = chunk.firstIndex !== furthestIndex + 1;
      const isClockReset = chunk.timeMs < previousMs;
      const crossesTime = previousMs <= timeMs && timeMs < chunk.timeMs;
      const hasBackup = nearBackups.some(({ index }) =>
        furthestIndex < index && index <= chunk.index
      );
      const isLandmark = isGapOrOverlap || isClockReset || crossesTime || hasBackup;
      runLength = isLandmark ? 0 : runLength + 1;
      furthestIndex = Math.max(furthestIndex, chunk.index);
      outline.push(chunk);
      if (runLength > RUN_ELEMENTS_MAX) shortenLastRun(outline);
    }
  }
  return outline;
}

/** Merges the two elements before the last neighbours: `4-7, 8, 9, 10` becomes `4-8, 9, 10`. */
function shortenLastRun(outline: Chunk[]): void {
  const at = outline.length - NEIGHBOURS - 2;
  const first = outline[at]!;
  const { index, timeMs, bytes } = outline[at + 1]!;
  outline.splice(at, 2, { ...first, file: "", index, timeMs, bytes: first.bytes + bytes });
}

/**
 * Returns an outline from shortly before `index` to the end. If the archive ends earlier, this
 * looks further and further back, so the result is empty only if the whole archive is.
 */
export async function listRecent(io: DestinationIo, id: ClusterId, index: Index): Promise<Chunk[]> {
  for (let distance = RECENT_ENTRIES;; distance *= 100) {
    const from = Math.max(0, index - distance);
    const outline = await listOutline(io, id, { from, isApproximate: true });
    if (outline.length > 0 || from === 0) return outline;
  }
}
