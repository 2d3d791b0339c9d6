/**
 * The full sync of files, for Bun on macOS. There fsync and fdatasync hand the bytes to the drive,
 * which may keep them in its cache through a loss of power. Node and Deno ask for F_FULLFSYNC in
 * their place, and Bun does not.
 *
 * Where a file system has no such command, the next best is tried, as by Node: F_BARRIERFSYNC, then
 * fsync. Unlike there, any other failure is that of the sync: the system may have dropped what it
 * could not write, and a second call would succeed.
 *
 * @module
 */
import { fsync } from "node:fs";
import type { SyncCall } from "../shared/system_files.ts";
import { ControlThreads } from "./control_threads.ts";

const F_FULLFSYNC = 51;
const F_BARRIERFSYNC = 85;

/** What file systems say of a command that they lack. A descriptor that is bad is so for fsync. */
const UNSUPPORTED: readonly string[] = [
  ...["ENOTSUP", "EOPNOTSUPP", "ENOTTY", "EINVAL", "ENOSYS", "ENODEV", "EBADF"],
];

/** The sync for files and directories; `last` is for file systems without the commands. */
export function fullSync(
  threads: Pick<ControlThreads, "control">,
  last: SyncCall = fsync,
): SyncCall {
  /** Whether one of the commands has done it. */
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
    // Outside the promise: what `done` throws is no rejection.
    const end = (error: Error | null): void => queueMicrotask(() => done(error));
    flush(descriptor).then((isDone) => isDone ? end(null) : last(descriptor, done)).catch(end);
  };
}

/** That of macOS, with the same threads for all runtimes of a process. */
export const macosSync: SyncCall = fullSync(
  new ControlThreads({ path: "libSystem.B.dylib", errnoFunction: "__error" }),
);
