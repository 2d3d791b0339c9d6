/**
 * Preloaded into test processes, so that their child processes do not inherit the settings. SQLite
 * processes, for example, have a memory limit that assumes the default allocator.
 */
import process from "node:process";
import { BUN_SETTINGS } from "./bun_settings.ts";

const names = Object.keys(BUN_SETTINGS);
// An end-to-end test has only some of these variables, and passes them on to its nodes.
if (names.every((name) => name in process.env)) {
  for (const name of names) delete process.env[name];
}
