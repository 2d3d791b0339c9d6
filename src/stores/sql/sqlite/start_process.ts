/**
 * Starts a child process that runs SQLite. Its program is child_main.ts, bundled into a string by
 * `npm run sqlite`.
 *
 * @module
 */
import { InvalidRequestError } from "../../../base/errors.ts";
import { loadSqlite } from "../../../base/runtime/shared/node_sqlite.ts";
import { missingRuntime, startScript } from "../../../base/runtime/shared/script_process.ts";
import type { SqlProcess, SqlProcessListener } from "../protocol/sql_process.ts";
import { decodeReport, encodeTask, FrameReader } from "./frames.ts";
import { program } from "./generated/child_program.ts";

/** Throws an `InvalidRequestError` if this runtime cannot run SQLite. */
export function requireSqlite(): void {
  if (loadSqlite() === null) {
    throw new InvalidRequestError(
      "The SQL store needs the module node:sqlite, which is missing or too old in this runtime",
      { fix: ["use Node 22.16, Bun 1.5, Deno 2.9 or a later version, or the compiled binary"] },
    );
  }
  const missing = missingRuntime();
  if (missing === null) return;
  throw new InvalidRequestError(
    `The SQL store runs SQLite in child processes, and this executable needs ${missing} for that`,
    { fix: [`install ${missing} in the PATH, or compile the application with Bun`] },
  );
}

export function startSqliteProcess(databasePath: string, listener: SqlProcessListener): SqlProcess {
  const reader = new FrameReader((frame) => listener.reported(decodeReport(frame)));
  const child = startScript(program, {
    name: "raft-sqlite",
    file: databasePath,
    onData: (chunk) => reader.push(chunk),
    onExit: (reason) => listener.exited(reason),
  });
  return { ...child, send: (task) => child.write(encodeTask(task)) };
}
