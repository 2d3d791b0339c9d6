/**
 * Verifies a snapshot while it is streamed, and extracts the state that it contains.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import { SnapshotScanner } from "../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault, type SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";

interface VerifiedChunk {
  readonly bytes: Uint8Array;
  readonly stateChunks: readonly Uint8Array[];
  /** Null until the whole header has been received. */
  readonly meta: SnapshotMeta | null;
}

/**
 * Yields each input chunk together with the state data that the chunk completes.
 *
 * @param origin The snapshot's source, for error messages.
 * @throws {BadDataError} If the snapshot is corrupt or truncated.
 */
export async function* verifySnapshot(
  bytes: AsyncIterable<Uint8Array>,
  origin: string,
): AsyncGenerator<VerifiedChunk, void> {
  const scanner = new SnapshotScanner();
  try {
    for await (const chunk of bytes) {
      yield { bytes: chunk, stateChunks: scanner.push(chunk), meta: scanner.meta };
    }
    checkComplete(scanner);
  } catch (error) {
    if (!(error instanceof SnapshotFault)) throw error;
    throw new BadDataError(
      `The snapshot from ${origin} is invalid at offset ${error.offset}: ${error.message}`,
      [
        "get the snapshot from another node: --consistency stale -e HOST:PORT",
        "check the disk of the node that sent it",
      ],
      { cause: error },
    );
  }
}

/** @throws {SnapshotFault} If the scanner has not reached the end of the snapshot. */
export function checkComplete({ isComplete, verifiedBytes }: SnapshotScanner): void {
  if (isComplete) return;
  throw new SnapshotFault(verifiedBytes, "the file is truncated (its trailer is missing)");
}
