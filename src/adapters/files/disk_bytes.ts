/**
 * Converts the block counts of `statfs` to bytes.
 *
 * @module
 */

type Blocks = Record<"blocks" | "bavail" | "bsize", number> & { readonly frsize?: number };

/** The `type` of an XFS volume on Linux. */
const XFS_TYPE = 0x58465342;

/** XFS reports the blocks that it reserves for its metadata as used. These are upper bounds. */
const XFS_RESERVE = { bytes: 32 * 1024 * 1024, share: 0.02 };

/**
 * Converts the block counts of a file system into free and total bytes. The counts are in units of
 * `frsize`, if the system reports it. `bsize` is the preferred size of a transfer. It is
 * usually equal, but can be much larger on a shared folder.
 */
export function diskBytes(
  { blocks, bavail, bsize, frsize }: Blocks,
): { freeBytes: number; totalBytes: number } {
  const unitBytes = frsize || bsize;
  return { freeBytes: bavail * unitBytes, totalBytes: blocks * unitBytes };
}

/** Returns the space that files can use. It excludes what the file system reserves. */
export function bytesForFiles(counts: Blocks & Record<"bfree" | "type", number>): number {
  const rootBlocks = counts.bfree - counts.bavail;
  const { totalBytes } = diskBytes({ ...counts, blocks: counts.blocks - rootBlocks });
  if (counts.type !== XFS_TYPE) return totalBytes;
  return Math.max(0, Math.floor(totalBytes * (1 - XFS_RESERVE.share)) - XFS_RESERVE.bytes);
}
