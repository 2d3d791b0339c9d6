/**
 * The working directory, which a deployment may have removed under a script. Commands need nothing
 * of it, but a relative path does. Bun, when it starts without one, resolves such paths against the
 * folder of its executable, so they are refused before anything is done with them.
 *
 * @module
 */
import { closeSync, openSync } from "node:fs";
import { isAbsolute } from "node:path";
import process from "node:process";
import { isatty } from "node:tty";
import { findBunFunction } from "../bun/bun_system_calls.ts";
import { FileError, NO_WORKING_DIRECTORY } from "../runtime.ts";

function isGone(): boolean {
  try {
    process.cwd();
    return false;
  } catch (error) {
    return (error as { readonly code?: unknown }).code === "ENOENT";
  }
}

/** One that goes later is missed like any other directory. */
const wasGoneAtStart = isGone();

/** Throws a FileError for a relative path, in a process that has no working directory. */
export function checkReachable(path: string): void {
  if (!wasGoneAtStart || isAbsolute(path) || !isGone()) return;
  const reason = "the path is relative, and the working directory was deleted";
  throw new FileError(NO_WORKING_DIRECTORY, path, `Cannot use "${path}": ${reason}`);
}

let isInputOpen = false;

/**
 * The stream of standard input. Bun cannot make that of a terminal without a working directory, so
 * the process steps into another one for that moment. It comes back, which only the system's own
 * call can: the programs that it starts must not find themselves elsewhere.
 */
export function inputStream(): typeof process.stdin {
  const isStuck = !isInputOpen && isatty(0) && isGone();
  isInputOpen = true;
  const enter = isStuck ? findBunFunction("fchdir", ["int"]) : null;
  if (enter === null) return process.stdin;
  const [here, root] = [openSync(".", "r"), openSync("/", "r")];
  try {
    enter(root);
    return process.stdin;
  } finally {
    enter(here);
    closeSync(here);
    closeSync(root);
  }
}
