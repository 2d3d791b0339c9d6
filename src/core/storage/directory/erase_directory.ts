/**
 * Deletes the data of a disposable node, for `raft dev` and `raft demo`. All other files in its
 * directory stay, and the next start creates a new node beside them.
 *
 * @module
 */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import {
  createMarkerFile,
  CREATING_MARK,
  REJOINING_MARK,
  resetSubdirectories,
  withLock,
} from "./directory_steps.ts";
import { MACHINE_DIRECTORY, removeTree } from "./machine_directory.ts";

/**
 * The files that a node keeps at the top of its directory, apart from its identity. `hard_state`
 * (the term and the vote) is deleted first, so that no node starts on a partly erased directory.
 */
const ERASED_FILES: readonly string[] = [
  "hard_state",
  "black_box",
  "sql_alarm",
  "sql_alarm_unsaved",
  "state-machine",
  "tls_revoked",
  "tls_settings",
  "write_hash",
  "ran_with_open_log",
  REJOINING_MARK,
];

/**
 * Deletes a node's data and identity from the directory, so that a new node can use it. The caller
 * must have proved that its own node created the directory.
 *
 * @throws {BadDataError} If another process uses the directory.
 */
export function eraseNodeData(files: FileSystem, path: string): Promise<void> {
  return withLock(files, path, async () => {
    const names = await files.readDirectory(path);
    for (const name of ERASED_FILES) {
      if (names.includes(name)) await files.remove(`${path}/${name}`);
    }
    await removeTree(files, `${path}/${MACHINE_DIRECTORY}`);
    // This marker declares an unfinished creation. With it, the next node accepts a directory that
    // has other files but no identity.
    await createMarkerFile(files, path, CREATING_MARK);
    if (names.includes("identity")) await files.remove(`${path}/identity`);
    // This deletes the log and the snapshots.
    await resetSubdirectories(files, path);
  });
}
