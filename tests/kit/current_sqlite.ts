/**
 * Import this in a test that starts SQLite processes from the source. Bun rebuilds their program
 * before it loads a test, but Node and Deno do not.
 */
import assert from "node:assert/strict";
import { isChildProgramCurrent } from "../../scripts/sqlite/child_program.ts";

assert.ok(isChildProgramCurrent(), "the SQLite child program is outdated: run `npm run sqlite`");
