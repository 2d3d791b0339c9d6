/**
 * Builds everything that the source imports and git ignores: the web pages, and the program of the
 * SQL store's child processes.
 *
 * Usage: bun scripts/build/bundle.ts
 */
import { readOptions } from "../command_line.ts";

readOptions(import.meta.url, {});
await Promise.all([import("./bundle_pages.ts"), import("./bundle_sqlite.ts")]);
