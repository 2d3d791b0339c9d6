/**
 * Detects etcd data directories. Users who migrate from etcd may pass one as a data directory or as
 * a backup by mistake.
 *
 * @module
 */
import { ETCD_DIRECTORY_FIX } from "./etcd_directory_advice.ts";
import { BadDataError } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/runtime/runtime.ts";

/** The path of etcd's database, relative to its data directory and to its `member` subdirectory. */
const DATABASES = ["member/snap/db", "snap/db"];

/**
 * @throws {BadDataError} If `path` is an etcd data directory. The error explains how to import the
 *   keys.
 */
export async function refuseEtcdDirectory(files: FileSystem, path: string): Promise<void> {
  for (const database of DATABASES) {
    // Ignore other problems with the path, because the caller reports them.
    if (await files.size(`${path}/${database}`).catch(() => null) === null) continue;
    throw new BadDataError(
      `Cannot use "${path}": it is an etcd data directory, which only etcd can read`,
      ETCD_DIRECTORY_FIX,
    );
  }
}
