/**
 * Reads disk space, file ownership and the open file limit of this host.
 *
 * @module
 */
import { readFile, stat, statfs } from "node:fs/promises";
import process from "node:process";
import type { HostResources } from "../process.ts";

const MODE_BITS = 0o777;

async function orNull<Result>(read: () => Promise<Result>): Promise<Result | null> {
  try {
    return await read();
  } catch {
    return null;
  }
}

export const systemMachine: HostResources = {
  diskSpace: (path) =>
    orNull(async () => {
      const { bavail, blocks, bsize, ffree, files } = await statfs(path);
      const inodes = files > 0 ? { inodes: { free: ffree, total: files } } : {};
      return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, ...inodes };
    }),

  ownership: (path) =>
    orNull(async () => {
      const { uid, mode } = await stat(path);
      return { isOwn: process.getuid?.() === uid, mode: mode & MODE_BITS };
    }),

  openFilesMax,
};

const OPEN_FILES = /^Max open files +(\d+)/m;

/** Returns `ulimit -n`, or null if it is unlimited or unknown. */
export async function openFilesMax(): Promise<number | null> {
  // Only Linux reports the limit in a file, and no runtime exposes getrlimit.
  const limits = await readFile("/proc/self/limits", "utf8").catch(() => "");
  const limit = OPEN_FILES.exec(limits)?.[1];
  return limit === undefined ? null : Number(limit);
}
