/**
 * The data directory of an etcd, which people who move in take for one of raft, or for a backup.
 *
 * @module
 */
import { ETCD_DIRECTORY_FIX } from "./etcd_directory_advice.ts";
import { BadDataError } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/runtime/runtime.ts";

/** Where its database is, from the directory and from the one of the member in it. */
const DATABASES = ["member/snap/db", "snap/db"];

/** @throws {BadDataError} If `path` is such a directory; it says how the keys get here. */
export async function refuseEtcdDirectory(files: FileSystem, path: string): Promise<void> {
  for (const database of DATABASES) {
    // Whatever else is wrong with the path is for the caller to tell.
    if (await files.size(`${path}/${database}`).catch(() => null) === null) continue;
    throw new BadDataError(
      `Cannot use "${path}": it is an etcd data directory, which only etcd can read`,
      ETCD_DIRECTORY_FIX,
    );
  }
}
