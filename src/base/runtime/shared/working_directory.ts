/**
 * Handles a deleted working directory, for example one that a deployment removed while a script was
 * running in it.
 *
 * Commands need the working directory only for relative paths. If Bun starts without one, it
 * resolves relative paths against the directory of its executable. Such paths are therefore
 * rejected before use.
 *
 * @module
 */
import { isAbsolute } from "node:path";
import process from "node:process";
import { FileError, NO_WORKING_DIRECTORY } from "../runtime.ts";

export function isWorkingDirectoryGone(): boolean {
  try {
    process.cwd();
    return false;
  } catch (error) {
    return (error as { readonly code?: unknown }).code === "ENOENT";
  }
}

/**
 * Only a deletion before startup needs special handling. A later one causes normal "not found"
 * errors.
 */
const wasGoneAtStart = isWorkingDirectoryGone();

/**
 * Throws a FileError if `path` is relative and the working directory was deleted before startup.
 */
export function checkReachable(path: string): void {
  if (!wasGoneAtStart || isAbsolute(path) || !isWorkingDirectoryGone()) return;
  const reason = "the path is relative, and the working directory was deleted";
  throw new FileError(NO_WORKING_DIRECTORY, path, `Cannot use "${path}": ${reason}`);
}
