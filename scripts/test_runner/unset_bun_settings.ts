/**
 * Preloaded into test processes, so that their child processes do not inherit the settings. SQLite
 * processes, for example, have a memory limit that assumes the default allocator.
 */
import process from "node:process";
import { BUN_SETTINGS } from "./bun_settings.ts";

for (const name of Object.keys(BUN_SETTINGS)) delete process.env[name];
