/**
 * A test of whether a data directory accepts writes, for a node that is otherwise idle.
 *
 * The probe file is in `spare/`, which every release empties at startup and never reads.
 *
 * @module
 */
import { type FileSystem, NoInodesError } from "../../../base/runtime/runtime.ts";
import { syncFile } from "../sync_file.ts";

/** One file system block, so that the kernel does not have to read before it writes. */
const PROBE_BYTES = 4096;

/**
 * `open` makes an empty write, which detects a read-only or frozen file system without using the
 * device. `write` overwrites one block, which also detects a device that fails or hangs on writes.
 */
export type ProbeDepth = "open" | "write";

/**
 * Throws a FileError if the directory does not accept writes. Stays pending while the disk hangs.
 */
export async function probeWrites(
  files: FileSystem,
  { path, depth }: { readonly path: string; readonly depth: ProbeDepth },
): Promise<void> {
  const file = await files.open(`${path}/spare/write_probe`, "write");
  try {
    if (depth === "write") {
      // Not zeros: a compressing file system would store those as a hole.
      const block = new Uint8Array(PROBE_BYTES).fill(0xa5);
      if (file.writeAside === undefined) file.write([block], 0);
      else await file.writeAside(block, 0);
    } else {
      // On Linux, an empty write blocks on a frozen file system. Opening and syncing do not.
      await file.writeAside?.(new Uint8Array(0), 0);
    }
    await syncFile(file);
  } finally {
    await file.close();
  }
  // Overwriting a file needs no inode, but a log segment or a snapshot does.
  if (await files.lacksInodes?.(path) === true) {
    const message = `Cannot create files in "${path}": no inodes are left on the device`;
    throw new NoInodesError("ENOSPC", path, message);
  }
}
