/**
 * Starts a child process that runs SQLite. Its program is child_main.ts, bundled into a string by
 * `npm run sqlite`.
 *
 * @module
 */
import { InvalidRequestError } from "../../../base/errors.ts";
import { paths } from "../../../base/runtime/lazy_builtins.ts";
import { loadSqlite } from "../../../adapters/process/node_sqlite.ts";
import { missingRuntime, startScript } from "../../../adapters/process/script_process.ts";
import { systemMemory } from "../../../adapters/process/system_memory.ts";
import type { PageCheckSettings } from "../protocol/block_checksums.ts";
import type { SqlProcess, SqlProcessListener } from "../protocol/sql_process.ts";
import type { QuotedStrings } from "../text/quoted_names.ts";
import { decodeReport, encodeTask, FrameReader } from "./frames.ts";
import { program, watchdog } from "./generated/child_program.ts";
import { openNative } from "./open_native.ts";

/**
 * Returns the absolute paths of the extensions. Throws an `InvalidRequestError` if this runtime
 * cannot run SQLite with them.
 */
export function requireSqlite(extensions: readonly string[] = []): string[] {
  if (loadSqlite() === null) {
    throw new InvalidRequestError(
      "The SQL store needs the module node:sqlite, which this runtime lacks",
      { fix: ["use an official build of the runtime, or the compiled binary"] },
    );
  }
  const missing = missingRuntime();
  if (missing !== null) {
    throw new InvalidRequestError(
      `The SQL store runs SQLite in child processes, and this executable needs ${missing} for that`,
      { fix: [`install ${missing} in the PATH, or compile the application with Bun`] },
    );
  }
  try {
    const files = extensions.map((file) => paths.resolve(file));
    if (files.length > 0) openNative(":memory:", files).close();
    return files;
  } catch (cause) {
    const message = `Cannot load the SQLite extensions ${extensions}: ${(cause as Error).message}`;
    const fix = ["list the paths of shared libraries for this platform, and do not use Deno"];
    throw new InvalidRequestError(message, { fix, cause });
  }
}

interface ProcessOptions {
  readonly extensions?: readonly string[] | undefined;
  readonly quotedStrings?: QuotedStrings | undefined;
  readonly systemRoot?: string | undefined;
}

export function startSqliteProcess(
  databasePath: string,
  listener: SqlProcessListener,
  pageCheck: PageCheckSettings | null = null,
  options: ProcessOptions = {},
): SqlProcess {
  const { extensions = [], quotedStrings = "refuse", systemRoot = systemMemory() && "/" } = options;
  const tables = pageCheck === null ? [] : [pageCheck.tables.database, pageCheck.tables.wal];
  let reportsInChunk = 0;
  const reader = new FrameReader((frame) => {
    reportsInChunk += 1;
    listener.reported(decodeReport(frame, reportsInChunk > 1));
  });
  const child = startScript(program, {
    name: "raft-sqlite",
    file: databasePath,
    args: [quotedStrings, String(pageCheck?.isRequired === true), ...extensions],
    descriptors: tables.map(({ descriptor }) => descriptor),
    watchdog,
    systemRoot,
    onData: (chunk) => {
      reportsInChunk = 0;
      reader.push(chunk, false);
    },
    onExit: (reason) => listener.exited(reason),
  });
  return { ...child, send: (task) => child.write(encodeTask(task)) };
}
