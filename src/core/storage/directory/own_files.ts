/**
 * Distinguishes the files of a node from those of a user. A node deletes only its own files.
 *
 * @module
 */
import { isDeletedFileName } from "../../../base/runtime/file_path.ts";
import { FileError, type FileSystem } from "../../../base/runtime/runtime.ts";
import { segmentFirstIndex } from "../log/segment.ts";
import { isSpareName } from "../log/spare_segments.ts";
import { parseSnapshotName } from "../snapshots/snapshot_format.ts";
import { MACHINE_DIRECTORY } from "./machine_directory.ts";

/** The name of an empty file that marks the directory of a development server (`raft dev`). */
export const DEVELOPMENT_MARK = "development";

/** The name of a file that records that the node last ran with a custom log (stop_record.ts). */
export const CUSTOM_LOG_MARK = "ran_with_open_log";

const LOCK_NAME = /^lock\.\d+$/;

/**
 * The names that are expected in `MACHINE_DIRECTORY`, where a state machine keeps its own files
 * (machine_files.ts). `lost+found` appears if that folder is a separate volume.
 */
const MACHINE_NAMES: readonly string[] = ["complete", "files", "lost+found"];

/** True if a node gives this name to a file in `log/`, `spare/` or `snapshots/`. */
export function isDataFileName(name: string): boolean {
  return segmentFirstIndex(name) !== null || parseSnapshotName(name) !== null ||
    isSpareName(name);
}

/** Lists the node's own files in `log/`, `spare/` or `snapshots/`. The folder need not exist. */
export async function listDataFiles(files: FileSystem, folder: string): Promise<string[]> {
  return (await listIfFolder(files, folder) ?? []).filter(isDataFileName);
}

/**
 * True if the directory belongs to a development server (`raft dev`). Only an empty file counts,
 * because a user's folder or script may have the marker's name.
 */
export async function hasDevelopmentMark(files: FileSystem, path: string): Promise<boolean> {
  const mark = `${path}/${DEVELOPMENT_MARK}`;
  // Some file systems also report the size 0 for a folder.
  return await files.size(mark) === 0 && await listIfFolder(files, mark) === null;
}

/**
 * Returns the user's files and folders that happen to have a name that a node uses. A new node
 * would take them for its own, and might delete them. `names` lists the directory `path`, which has
 * no file `identity`, and so belongs to no node yet.
 */
export async function findLookalikes(
  files: FileSystem,
  path: string,
  names: readonly string[],
): Promise<string[]> {
  const found: string[] = [];
  if (names.includes(DEVELOPMENT_MARK) && !await hasDevelopmentMark(files, path)) {
    found.push(DEVELOPMENT_MARK);
  }
  // A new node empties `MACHINE_DIRECTORY`, so unexpected names in it count as the user's. The
  // exception is a directory with a lock file: a node has run there, and its state machine may have
  // left files with any name.
  const hasNodeRun = names.some((name) => LOCK_NAME.test(name));
  if (names.includes(MACHINE_DIRECTORY) && !hasNodeRun) {
    const inside = await listIfFolder(files, `${path}/${MACHINE_DIRECTORY}`);
    const isOwn = inside !== null &&
      inside.every((name) => MACHINE_NAMES.includes(name) || isDeletedFileName(name));
    if (!isOwn) found.push(MACHINE_DIRECTORY);
  }
  return found;
}

/** Returns null if `path` is a file or does not exist. */
async function listIfFolder(files: FileSystem, path: string): Promise<string[] | null> {
  try {
    return await files.readDirectory(path);
  } catch (error) {
    if (error instanceof FileError && ["ENOENT", "ENOTDIR"].includes(error.code)) return null;
    throw error;
  }
}
