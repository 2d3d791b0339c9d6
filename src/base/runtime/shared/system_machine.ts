/**
 * The resources that this machine gives to programs, by node:fs, which Node, Deno and Bun share.
 *
 * @module
 */
import { readFile, stat, statfs } from "node:fs/promises";
import process from "node:process";
import type { MachineFacts } from "../process.ts";

const MODE_BITS = 0o777;

/** What `read` resolves to; null where the system cannot tell. */
async function orNull<Result>(read: () => Promise<Result>): Promise<Result | null> {
  try {
    return await read();
  } catch {
    return null;
  }
}

/** The facts of this machine. */
export const systemMachine: MachineFacts = {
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

/** The limit (`ulimit -n`), or null where the system does not tell it or has none. */
export async function openFilesMax(): Promise<number | null> {
  // Only Linux reports the limit in a file, and no runtime exposes getrlimit.
  const limits = await readFile("/proc/self/limits", "utf8").catch(() => "");
  const limit = OPEN_FILES.exec(limits)?.[1];
  return limit === undefined ? null : Number(limit);
}
