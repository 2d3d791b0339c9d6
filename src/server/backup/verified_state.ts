/**
 * The state in a snapshot, verified while its bytes stream by.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import { SnapshotScanner } from "../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault, type SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";

interface VerifiedPiece {
  readonly bytes: Uint8Array;
  readonly state: readonly Uint8Array[];
  /** What the snapshot covers, once its header has come. */
  readonly meta: SnapshotMeta | null;
}

/**
 * Verifies the bytes of a snapshot and hands them on, with the chunks of the state that they
 * complete.
 *
 * @param bytes The file, cut at any place.
 * @param origin Where it comes from, for messages.
 * @throws {BadDataError} If it is not a whole snapshot.
 */
export async function* verifySnapshot(
  bytes: AsyncIterable<Uint8Array>,
  origin: string,
): AsyncGenerator<VerifiedPiece, void> {
  const scanner = new SnapshotScanner();
  try {
    for await (const piece of bytes) {
      yield { bytes: piece, state: scanner.push(piece), meta: scanner.meta };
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
