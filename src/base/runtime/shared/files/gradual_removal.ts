/**
 * Removes a large file without stalling the disk.
 *
 * ext4 frees all blocks of a deleted file at once. For gigabytes, that can delay every sync on the
 * disk by hundreds of milliseconds. So the file stays open while its name is removed, and is then
 * truncated in steps.
 *
 * The truncation must not be observable. It starts only if the removal is durable, the file has no
 * other name, and no process has it open.
 *
 * @module
 */
import { constants } from "node:fs";
import { type FileHandle, lstat, open, statfs } from "node:fs/promises";

/** Smaller files, such as log segments, are removed at once. */
export const LARGE_FILE_BYTES = 64 * 1024 * 1024;
const STEP_BYTES = 8 * 1024 * 1024;

/** On a network file system, the kernel does not know the readers on other machines. */
const EXT4_TYPE = 0xef53;

export interface GradualRemoval {
  /** Removes the file's name. */
  readonly unlink: () => Promise<void>;
  /** Makes the removal of the name durable. */
  readonly syncParent: () => Promise<void>;
  /** Returns true only if the file is certainly not open anywhere else, in any process. */
  readonly isOnlyDescriptor: (descriptor: number) => boolean;
}

/** Fails only if `unlink` fails. The space is free when this resolves, as after a plain unlink. */
export async function removeGradually(path: string, removal: GradualRemoval): Promise<void> {
  const file = await openIfLarge(path).catch(() => null);
  if (file === null) return await removal.unlink();
  try {
    await removal.unlink();
    // Ignore errors, because closing the file frees whatever is left.
    await truncateIfUnused(file, removal).catch(() => {});
  } finally {
    await file.close().catch(() => {});
  }
}

async function openIfLarge(path: string): Promise<FileHandle | null> {
  const status = await lstat(path);
  if (!status.isFile() || status.size <= LARGE_FILE_BYTES) return null;
  if ((await statfs(path)).type !== EXT4_TYPE) return null;
  return await open(path, constants.O_RDWR | constants.O_NOFOLLOW);
}

async function truncateIfUnused(file: FileHandle, removal: GradualRemoval): Promise<void> {
  const { nlink, size } = await file.stat();
  const hasOtherName = nlink > 0;
  if (hasOtherName) return;
  await removal.syncParent();
  if (!removal.isOnlyDescriptor(file.fd)) return;
  for (let left = size - STEP_BYTES; left > 0; left -= STEP_BYTES) await file.truncate(left);
}
