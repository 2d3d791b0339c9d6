/**
 * Removes a large file without stalling the disk.
 *
 * ext4 frees all blocks of a deleted file at once. For gigabytes, that can delay every sync on the
 * disk by hundreds of milliseconds. So the file stays open while its name is removed, and is then
 * truncated in steps.
 *
 * The truncation must not damage data that is still in use. It starts only if the removal is
 * durable, the file has no other name, and no process has it open for reading or writing.
 *
 * @module
 */
import { constants } from "node:fs";
import { type FileHandle, lstat, open, statfs } from "node:fs/promises";

/** Smaller files, such as log segments, are removed at once. */
export const LARGE_FILE_BYTES = 64 * 1024 * 1024;
export const STEP_BYTES = 8 * 1024 * 1024;

/** Only ext4 is handled. On a network file system, the kernel does not know all readers. */
const EXT4_TYPE = 0xef53;

export interface GradualRemoval {
  /** Removes the file's name. */
  readonly unlink: () => Promise<void>;
  /** Makes the removal of the name durable. */
  readonly syncParent: () => Promise<void>;
  /** Returns true only if nothing else has the file open for reading or writing. */
  readonly isOnlyDescriptor: (descriptor: number) => boolean;
}

/**
 * Deletes a file, and frees the space of a large one in steps. Resolves after the last step, so
 * that the caller can use the freed space.
 */
export async function removeGradually(path: string, removal: GradualRemoval): Promise<void> {
  const file = await openIfSuitable(path).catch(() => null);
  if (file === null) return await removal.unlink();
  try {
    await removal.unlink();
    // Do not ignore a failure, because the system may not report it to the caller's own sync.
    await removal.syncParent();
    // Ignore errors, because closing the file frees whatever is left.
    await truncateIfUnused(file, removal).catch(() => {});
  } finally {
    await file.close().catch(() => {});
  }
}

async function openIfSuitable(path: string): Promise<FileHandle | null> {
  const status = await lstat(path);
  if (!status.isFile() || status.size <= LARGE_FILE_BYTES) return null;
  // Closing a file that has another name would release this process's SQLite locks on it.
  if (status.nlink > 1) return null;
  if ((await statfs(path)).type !== EXT4_TYPE) return null;
  // Without O_NONBLOCK, the call would wait for a lease of another program, such as a file server.
  return await open(path, constants.O_RDWR | constants.O_NOFOLLOW | constants.O_NONBLOCK);
}

async function truncateIfUnused(file: FileHandle, removal: GradualRemoval): Promise<void> {
  const { nlink, size } = await file.stat();
  const hasGainedName = nlink > 0;
  if (hasGainedName || !removal.isOnlyDescriptor(file.fd)) return;
  for (let left = size - STEP_BYTES; left > 0; left -= STEP_BYTES) await file.truncate(left);
}
