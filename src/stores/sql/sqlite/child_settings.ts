/**
 * The settings that start_process.ts has passed to this child process.
 *
 * @module
 */
import { scriptArgs } from "../../../adapters/process/script_host.ts";
import type { QuotedStrings } from "../text/quoted_names.ts";

export const quotedStrings: QuotedStrings = scriptArgs[0] as QuotedStrings;
export const requiresPageCheck: boolean = scriptArgs[1] === "true";
export const extensions: readonly string[] = scriptArgs.slice(2);
