/**
 * The subdirectory for the files of an application's state machine. Its contents are derived from
 * the snapshot and the log, and survive a restart only for a persistent state machine
 * (machine_files.ts).
 *
 * @module
 */
import { FileError, type FileSystem } from "../../../base/runtime/runtime.ts";

export const MACHINE_DIRECTORY = "machine_state";

/** The codes with which `unlink` rejects a directory: on Linux, on other systems, and on Deno. */
const IS_DIRECTORY: readonly string[] = ["EISDIR", "EPERM", "ENOTEMPTY"];

/** Removes a file or a directory tree, if it exists. It never follows a symbolic link. */
export async function removeTree(files: FileSystem, path: string): Promise<void> {
  try {
    return await files.remove(path);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    if (error.code === "ENOENT") return;
    if (!IS_DIRECTORY.includes(error.code)) throw error;
  }
  for (const name of await files.readDirectory(path)) await removeTree(files, `${path}/${name}`);
  await files.removeDirectory?.(path).catch((error) => {
    // A mount point cannot be removed, but it is empty now.
    if (!(error instanceof FileError) || error.code !== "EBUSY") throw error;
  });
}
