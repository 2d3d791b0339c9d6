/** Detects an etcd data directory that a user passes as a data directory or a backup by mistake. */
import { ETCD_DIRECTORY_FIX } from "./etcd_directory_advice.ts";
import { BadDataError } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/runtime/runtime.ts";

/** The path of etcd's database, relative to its data directory and to its `member` subdirectory. */
const DATABASES = ["member/snap/db", "snap/db"];

/** Throws a BadDataError if `path` is a data directory of etcd. */
export async function refuseEtcdDirectory(files: FileSystem, path: string): Promise<void> {
  for (const database of DATABASES) {
    // The caller reports other problems with the path.
    if (await files.size(`${path}/${database}`).catch(() => null) === null) continue;
    throw new BadDataError(
      `Cannot use "${path}": it is an etcd data directory, which only etcd can read`,
      ETCD_DIRECTORY_FIX,
    );
  }
}
