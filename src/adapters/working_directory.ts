/**
 * Handles a deleted working directory. If Bun starts without one, it resolves relative paths
 * against the directory of its executable. Such paths are therefore rejected before use.
 *
 * @module
 */
import process from "node:process";
import { paths } from "../base/runtime/lazy_builtins.ts";
import { FileError, NO_WORKING_DIRECTORY } from "../base/runtime/runtime.ts";

export function isWorkingDirectoryGone(): boolean {
  try {
    process.cwd();
    return false;
  } catch (error) {
    return (error as { readonly code?: unknown }).code === "ENOENT";
  }
}

/** A deletion after startup causes normal "not found" errors. */
const wasGoneAtStart = isWorkingDirectoryGone();

/**
 * Throws a `FileError` if `path` is relative and the working directory was deleted before the
 * start.
 */
export function checkPathResolvable(path: string): void {
  if (!wasGoneAtStart || paths.isAbsolute(path) || !isWorkingDirectoryGone()) return;
  const reason = "the path is relative, and the working directory was deleted";
  throw new FileError(NO_WORKING_DIRECTORY, path, `Cannot use "${path}": ${reason}`);
}
