/**
 * The working directory, which a deployment may have removed under a script. Commands need nothing
 * of it, but a relative path does. Bun, when it starts without one, resolves such paths against the
 * folder of its executable, so they are refused before anything is done with them.
 *
 * @module
 */
import { isAbsolute } from "node:path";
import process from "node:process";
import { FileError, NO_WORKING_DIRECTORY } from "../runtime.ts";

/** Whether it was deleted. */
export function isWorkingDirectoryGone(): boolean {
  try {
    process.cwd();
    return false;
  } catch (error) {
    return (error as { readonly code?: unknown }).code === "ENOENT";
  }
}

/** One that goes later is missed like any other directory. */
const wasGoneAtStart = isWorkingDirectoryGone();

/** Throws a FileError for a relative path, in a process that has no working directory. */
export function checkReachable(path: string): void {
  if (!wasGoneAtStart || isAbsolute(path) || !isWorkingDirectoryGone()) return;
  const reason = "the path is relative, and the working directory was deleted";
  throw new FileError(NO_WORKING_DIRECTORY, path, `Cannot use "${path}": ${reason}`);
}
