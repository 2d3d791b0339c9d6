/**
 * The stream of standard input. Bun cannot make that of a terminal without a working directory, so
 * the process steps into another one for that moment. It comes back, which only the system's own
 * call can: the programs that it starts must not find themselves elsewhere.
 *
 * @module
 */
import { closeSync, openSync } from "node:fs";
import process from "node:process";
import { isatty } from "node:tty";
import { findBunFunction } from "./bun_system_calls.ts";
import { isWorkingDirectoryGone } from "./working_directory.ts";

let isInputOpen = false;

/** The same stream each time. */
export function inputStream(): typeof process.stdin {
  const isStuck = !isInputOpen && isatty(0) && isWorkingDirectoryGone();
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
