/**
 * Durable file sync for Bun on macOS, where fsync only passes the data to the drive's volatile
 * cache. Node and Deno use F_FULLFSYNC, but Bun does not.
 *
 * If F_FULLFSYNC is unsupported, this module falls back to F_BARRIERFSYNC and then to fsync, as
 * Node does. Unlike in Node, any other error fails the sync. The kernel may have dropped the
 * unwritten pages, so a second call would falsely report success.
 *
 * @module
 */
import { fsync } from "node:fs";
import type { SyncCall } from "../files/system_files.ts";
import { ControlThreads } from "./control_threads.ts";

const F_FULLFSYNC = 51;
const F_BARRIERFSYNC = 85;

/** EBADF is safe to include, because a really bad descriptor also fails the fallback fsync. */
const UNSUPPORTED: readonly string[] = [
  ...["ENOTSUP", "EOPNOTSUPP", "ENOTTY", "EINVAL", "ENOSYS", "ENODEV", "EBADF"],
];

/**
 * Returns a sync function for macOS that also flushes the drive's cache. It calls `fallback` if the
 * file system supports neither `F_FULLFSYNC` nor `F_BARRIERFSYNC`.
 */
export function fullSync(
  threads: Pick<ControlThreads, "control">,
  fallback: SyncCall = fsync,
): SyncCall {
  /** Resolves to false if neither command is supported. */
  const flush = async (descriptor: number): Promise<boolean> => {
    for (const command of [F_FULLFSYNC, F_BARRIERFSYNC]) {
      let code: string | null;
      do code = await threads.control(descriptor, command); while (code === "EINTR");
      if (code === null) return true;
      if (!UNSUPPORTED.includes(code)) throw Object.assign(new Error("fcntl failed"), { code });
    }
    return false;
  };
  return (descriptor, done) => {
    // Call `done` outside the promise chain, so that its exceptions do not become rejections.
    const end = (error: Error | null): void => queueMicrotask(() => done(error));
    flush(descriptor).then((isDone) => isDone ? end(null) : fallback(descriptor, done)).catch(end);
  };
}

/** All `Runtime` instances of a process share these threads. */
export const macosSync: SyncCall = fullSync(
  new ControlThreads({ path: "libSystem.B.dylib", errnoFunction: "__error" }),
);
