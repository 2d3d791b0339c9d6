/**
 * The subdirectory for the files of an application's state machine. Its contents are derived from
 * the snapshot and the log, and survive a restart only for a persistent state machine
 * (machine_files.ts).
 *
 * @module
 */
import { isDeletedFileName } from "../../../base/runtime/file_path.ts";
import { FileError, type FileSystem } from "../../../base/runtime/runtime.ts";

export const MACHINE_DIRECTORY = "machine_state";

/** The codes with which `unlink` rejects a directory: on Linux, on other systems, and on Deno. */
const IS_DIRECTORY: readonly string[] = ["EISDIR", "EPERM", "ENOTEMPTY"];

/** The codes with which `rmdir` rejects a directory that is not empty. */
const NOT_EMPTY: readonly string[] = ["ENOTEMPTY", "EEXIST"];

/**
 * Removes a file or a directory tree, if it exists. It never follows a symbolic link. On FUSE and
 * NFS, a file that is still open stays under a hidden name, and so do the directories above it.
 */
export async function removeTree(files: FileSystem, path: string): Promise<void> {
  try {
    return await files.remove(path);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    if (error.code === "ENOENT") return;
    if (error.code === "EBUSY" && isDeletedFileName(path.split("/").at(-1)!)) return;
    if (!IS_DIRECTORY.includes(error.code)) throw error;
  }
  for (const name of await files.readDirectory(path)) await removeTree(files, `${path}/${name}`);
  await files.removeDirectory?.(path).catch(async (error) => {
    if (!(error instanceof FileError)) throw error;
    // A mount point cannot be removed, but it is empty now.
    if (error.code === "EBUSY") return;
    if (!NOT_EMPTY.includes(error.code) || await containsFiles(files, path)) throw error;
  });
}

/** True if `path` is a file, or a directory tree with a file that has not been deleted. */
async function containsFiles(files: FileSystem, path: string): Promise<boolean> {
  const names = await files.readDirectory(path).catch(() => null);
  if (names === null) return true;
  for (const name of names) {
    if (!isDeletedFileName(name) && await containsFiles(files, `${path}/${name}`)) return true;
  }
  return false;
}
