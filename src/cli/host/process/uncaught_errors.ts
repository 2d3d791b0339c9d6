/**
 * Exits the process on an uncaught error. Such an error is a bug, and a node must not keep running
 * after it.
 *
 * Node and Deno exit by default. Bun does not exit while a top-level `await` is pending, and cli.ts
 * has one pending for as long as a command runs.
 *
 * @module
 */
import process from "node:process";

/** Makes Bun print an uncaught exception and exit with code 1. Does nothing on other runtimes. */
export function exitOnUncaughtErrors(): void {
  if (process.versions["bun"] === undefined) return;
  process.on("uncaughtException", (error) => {
    console.error(error);
    process.exit(1);
  });
}
