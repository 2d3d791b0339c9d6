/**
 * Downloads the next chunks of an archive while the caller handles the current one. Most chunks are
 * small, so a reader that requested one at a time would mostly wait for the round trips to S3.
 *
 * @module
 */
import {
  ARCHIVE_READ_AHEAD_BYTES_MAX,
  ARCHIVE_READ_AHEAD_CHUNKS_MAX,
} from "../../../base/limits.ts";
import type { Chunk } from "./archive_chunk.ts";
import type { DestinationIo } from "../destination/destination.ts";

interface ChunkDownload {
  readonly chunk: Chunk;
  /** The bytes of the chunk's file. */
  readonly stored: Promise<Uint8Array>;
}

/**
 * Yields the download of each chunk, in order. A failed download rejects only its own `stored`, so
 * it does not affect a caller that stops before that chunk. The remaining downloads end when the
 * caller leaves its loop.
 */
export async function* readAhead(
  io: DestinationIo,
  chunks: Iterable<Chunk> | AsyncIterable<Chunk>,
): AsyncGenerator<ChunkDownload, void> {
  const cancel = new AbortController();
  const downloads: ChunkDownload[] = [];
  try {
    for await (const chunk of chunks) {
      while (!canAdd(downloads, chunk)) {
        yield downloads[0]!;
        downloads.shift();
      }
      const stored = io.read(chunk.file, { offset: 0, bytes: chunk.bytes }, cancel.signal);
      // The download can fail before the caller awaits it.
      stored.catch(() => {});
      downloads.push({ chunk, stored });
    }
    yield* downloads;
  } finally {
    cancel.abort();
    await Promise.allSettled(downloads.map(({ stored }) => stored));
  }
}

/** A chunk that exceeds the limit on bytes is downloaded alone. */
function canAdd(downloads: readonly ChunkDownload[], next: Chunk): boolean {
  if (downloads.length === 0) return true;
  const bytes = downloads.reduce((sum, { chunk }) => sum + chunk.bytes, next.bytes);
  return downloads.length < ARCHIVE_READ_AHEAD_CHUNKS_MAX && bytes <= ARCHIVE_READ_AHEAD_BYTES_MAX;
}
