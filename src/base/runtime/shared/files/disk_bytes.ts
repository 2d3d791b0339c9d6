/**
 * Converts the block counts of `statfs` to bytes.
 *
 * @module
 */

type Blocks = Record<"blocks" | "bavail" | "bsize", number> & { readonly frsize?: number };

/**
 * Converts the block counts of a file system into free and total bytes. The counts are in units of
 * `frsize`, which older runtimes do not report. `bsize` is the preferred size of a transfer. It is
 * usually equal, but can be much larger on a shared folder.
 */
export function diskBytes(
  { blocks, bavail, bsize, frsize }: Blocks,
): { freeBytes: number; totalBytes: number } {
  const unitBytes = frsize || bsize;
  return { freeBytes: bavail * unitBytes, totalBytes: blocks * unitBytes };
}
