/**
 * Tests of whether a data directory accepts writes.
 *
 * The probe file is in `spare/`, which every release empties at startup and never reads.
 *
 * @module
 */
import { type FileSystem, NoInodesError } from "../../../base/runtime/runtime.ts";
import { openInFolder, syncFile } from "../sync_file.ts";
import { removeTree } from "./machine_directory.ts";

const PROBE_FILE = "spare/write_probe";

/** One file system block, so that the kernel does not have to read before it writes. */
const PROBE_BYTES = 4096;

/**
 * `open` makes an empty write, which detects a read-only or frozen file system without using the
 * device. `write` overwrites one block, which also detects a device that fails or hangs on writes.
 */
export type ProbeDepth = "open" | "write";

/**
 * Tests the disk by syncing a probe file, after a write if `depth` requests one. Throws a FileError
 * if the directory does not accept writes. Stays pending while the disk hangs.
 */
export async function probeWrites(
  files: FileSystem,
  { path, depth }: { readonly path: string; readonly depth: ProbeDepth },
): Promise<void> {
  const file = await openInFolder(files, `${path}/${PROBE_FILE}`, "write");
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

interface NewFileProbe {
  /** The data directory. */
  readonly path: string;
  /** It is repeated until the file has at least `bytes`. */
  readonly block: Uint8Array;
  readonly bytes: number;
  /** Ends the writing early. */
  readonly signal: AbortSignal;
}

/**
 * Writes, syncs and removes a new file. Throws a FileError if the disk has no space for it.
 * Overwriting a file would succeed under a quota or in a thin pool, because it needs no new blocks.
 */
export async function probeNewFile(
  files: FileSystem,
  { path, block, bytes, signal }: NewFileProbe,
): Promise<void> {
  const probePath = `${path}/${PROBE_FILE}`;
  await removeTree(files, probePath);
  const file = await openInFolder(files, probePath, "create");
  try {
    for (let at = 0; at < bytes && !signal.aborted; at += block.length) {
      if (file.writeAside === undefined) file.write([block], at);
      else await file.writeAside(block, at);
    }
    await syncFile(file);
  } finally {
    await file.close().finally(() => removeTree(files, probePath));
  }
}
