/**
 * Waits for a file that is in use on Windows. On other systems, each call runs once.
 *
 * Windows cannot replace a file while any process has it open. That process can also prevent others
 * from opening or deleting the file. Virus scanners, backup programs and the node's own checks all
 * open files for a short time.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import { fs } from "../../base/runtime/lazy_builtins.ts";
import { isWindows } from "../../base/runtime/platform.ts";
import { FileInUseError } from "../../base/runtime/runtime.ts";
import { systemErrorCode } from "../system_error.ts";

const WAIT_MS_MAX = 10_000;
const RETRY_MS = 20;
const OWNER_CAN_WRITE = 0o200;

export interface FileAccess {
  readonly verb: "open" | "replace" | "remove";
  readonly path: string;
  /** True if the call removes a directory with its content. */
  readonly isTree?: boolean;
  /** Default: 10 seconds. */
  readonly waitMsMax?: number;
}

function isInUse({ verb, path, isTree }: FileAccess, error: unknown): boolean {
  if (!isWindows()) return false;
  const code = systemErrorCode(error);
  if (code === "EBUSY") return true;
  // Opening a file that is in use fails with EBUSY, so a denied open counts as a lack of
  // permission. Replacing or removing such a file can also fail with a denial.
  const isDenied = code === "EPERM" || code === "EACCES";
  if (!isDenied || verb === "open") return false;
  // The denial can concern any file in the tree, so the status of `path` proves nothing.
  if (isTree === true) return true;
  // Windows also denies access to a directory or a read-only file, where waiting would not help. A
  // denial therefore means "in use" only if the path is a writable file.
  const status = orElse(() => fs.lstatSync(path), null);
  return status !== null && status.isFile() && (status.mode & OWNER_CAN_WRITE) !== 0;
}

function throwUnlessRetryable(access: FileAccess, error: unknown, waitedMs: number): void {
  if (!isInUse(access, error)) throw error;
  const { verb, path, waitMsMax = WAIT_MS_MAX } = access;
  if (waitedMs < waitMsMax) return;
  const message = `Cannot ${verb} "${path}": another program has it open, or Windows denies ` +
    `access to it (${systemErrorCode(error)})`;
  throw new FileInUseError("EBUSY", path, message, { cause: error });
}

/**
 * Runs `call`, and retries it for a limited time while another program has the file open. Rejects
 * with a `FileInUseError` if the file stays in use. Other errors pass unchanged.
 */
export async function retryWhileInUse<Result>(
  access: FileAccess,
  call: () => Promise<Result>,
): Promise<Result> {
  for (let waitedMs = 0;; waitedMs += RETRY_MS) {
    try {
      return await call();
    } catch (error) {
      throwUnlessRetryable(access, error, waitedMs);
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

/** Like `retryWhileInUse`, but blocks the thread. */
export function retryWhileInUseSync(access: FileAccess, call: () => void): void {
  for (let waitedMs = 0;; waitedMs += RETRY_MS) {
    try {
      return call();
    } catch (error) {
      throwUnlessRetryable(access, error, waitedMs);
      // This is a synchronous sleep, because no other thread can notify the new buffer.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
    }
  }
}

/** Removes a file or a directory tree, if it exists. */
export function removeTreeSync(path: string): void {
  const remove = (): void => fs.rmSync(path, { recursive: true, force: true });
  retryWhileInUseSync({ verb: "remove", path, isTree: true }, remove);
}
