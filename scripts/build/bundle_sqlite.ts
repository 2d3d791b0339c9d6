/**
 * Bundles the program of the SQL store's child processes into src/stores/sql/sqlite/generated. Git
 * ignores the result. `npm ci`, every npm script of this project and `bun test` update it.
 *
 * Usage: npm run sqlite
 */
import { readOptions } from "../command_line.ts";
import { bundleChildProgram } from "../sqlite/child_program.ts";

readOptions(import.meta.url, {});
await bundleChildProgram();
