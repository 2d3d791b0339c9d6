/**
 * Access to standard input, with a workaround for Bun. Bun cannot create the stream for a terminal
 * if the working directory has been deleted, so the process briefly changes to `/`. It then returns
 * to the deleted directory, which only fchdir(2) can do, so that child processes do not start in an
 * unexpected directory.
 *
 * @module
 */
import process from "node:process";
import { isatty } from "node:tty";
import { fs } from "../../../base/runtime/lazy_builtins.ts";
import { loadFunction } from "../../../adapters/foreign.ts";
import { isWorkingDirectoryGone } from "../../../adapters/working_directory.ts";

let isInputOpen = false;

/**
 * Returns `process.stdin`. On Bun, it also opens a terminal if the working directory was deleted.
 */
export function inputStream(): typeof process.stdin {
  const isStuck = "Bun" in globalThis && !isInputOpen && isatty(0) && isWorkingDirectoryGone();
  isInputOpen = true;
  const enter = isStuck ? loadFunction("fchdir", ["i32"]) : null;
  if (enter === null) return process.stdin;
  const [here, root] = [fs.openSync(".", "r"), fs.openSync("/", "r")];
  try {
    enter(root);
    return process.stdin;
  } finally {
    enter(here);
    fs.closeSync(here);
    fs.closeSync(root);
  }
}
