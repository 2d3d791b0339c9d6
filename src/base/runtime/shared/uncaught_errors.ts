/**
 * The end of the process at an error that nobody catches. It is a defect, behind which a node must
 * not go on. Node and Deno end by themselves; Bun does not while a top-level `await` is pending, as
 * that of cli.ts is for as long as a command runs.
 *
 * @module
 */
import process from "node:process";

/** Has the process say such an error, and end with 1, on every runtime. */
export function endAtUncaughtErrors(): void {
  if (process.versions["bun"] === undefined) return;
  process.on("uncaughtException", (error) => {
    console.error(error);
    process.exit(1);
  });
}
