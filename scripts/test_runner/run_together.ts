/**
 * Runs test files in one Node or Deno process, as Bun does. By default both start a process or
 * worker per file, and spend a third of the time on startup and on recompiling the same modules.
 *
 * Usage: node scripts/test_runner/run_together.ts FILE…
 *        deno test -A scripts/test_runner/run_together.ts -- FILE…
 *
 * A marker test ({@linkcode FILE_MARK}) precedes each file, so the report can map tests to files.
 */
import { resolve } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { FILE_MARK } from "./node_report.ts";

// Node would start the first tests while later files load. Loading blocks the event loop for
// seconds, which expires the timeouts of real sockets, so the markers wait until all have loaded.
let endLoading = (): void => {};
const loading = new Promise<void>((resolve) => endLoading = resolve);

for (const file of process.argv.slice(2)) {
  // Bun prints the same heading. The lines that follow it name the file's missing tools.
  console.error(`${file}:`);
  test(`${FILE_MARK}${file}`, () => loading);
  try {
    await import(pathToFileURL(resolve(file)).href);
  } catch (error) {
    test(`${file} loads`, () => {
      throw error;
    });
  }
}
endLoading();
