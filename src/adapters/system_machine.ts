/**
 * Reads disk space, file ownership and the open file limit of this host.
 *
 * @module
 */
import process from "node:process";
import { fs } from "../base/runtime/lazy_builtins.ts";
import type { HostResources } from "../base/runtime/process.ts";
import { diskBytes } from "./files/disk_bytes.ts";

const MODE_BITS = 0o777;

export const systemMachine: HostResources = {
  diskSpace: (path) =>
    fs.promises.statfs(path).then((found) => {
      const { ffree, files } = found;
      const inodes = files > 0 ? { inodes: { free: ffree, total: files } } : {};
      return { ...diskBytes(found), ...inodes };
    }, () => null),

  ownership: (path) =>
    fs.promises.stat(path).then(({ uid, mode }) => {
      return { isOwn: process.getuid?.() === uid, mode: mode & MODE_BITS };
    }, () => null),

  openFilesMax,
};

const OPEN_FILES = /^Max open files +(\d+)/m;

/** Returns `ulimit -n`, or null if it is unlimited or unknown. */
export async function openFilesMax(): Promise<number | null> {
  // Only Linux reports the limit in a file, and no runtime exposes getrlimit.
  const limits = await fs.promises.readFile("/proc/self/limits", "utf8").catch(() => "");
  const limit = OPEN_FILES.exec(limits)?.[1];
  return limit === undefined ? null : Number(limit);
}
