/**
 * Turns a user's SQLite database or SQL script into one verified file with the store's page size.
 * SQLite opens only a copy, because even a read-only connection can write beside the original.
 *
 * @module
 */
import { BadDataError } from "../../../../base/errors.ts";
import type { File } from "../../../../base/runtime/runtime.ts";
import { prepareNative } from "../../../../adapters/process/node_sqlite.ts";
import { PAGE_BYTES } from "../../../../stores/sql/protocol/sql_limits.ts";
import { openNative } from "../../../../stores/sql/sqlite/open_native.ts";
import { sqlErrorCode } from "../../../../stores/sql/text/sql_error.ts";
import { refuseTerminalInput } from "../../../binary_data.ts";
import type { CommandContext } from "../../../command.ts";
import { withProgress } from "../../../output/progress_bar.ts";
import { writeChunks } from "../../../temporary_copy.ts";
import { buildDatabase, NoTableError } from "./build_database.ts";
import { type ImportCopies, syncCopy } from "./import_copies.ts";
import { convertVectorIndexes, withFailedCheck } from "./libsql_file.ts";
import { findMissingFunctions } from "./missing_functions.ts";
import { readUnchanged } from "../read_unchanged.ts";

/** A WAL has committed transactions. A rollback journal undoes an interrupted one. */
const SUFFIXES = ["", "-wal", "-journal"];
const CHECK_CACHE_KIB = 64 * 1024;
/** From this size, the steps without a progress bar take seconds, so the command names them. */
export const LARGE_FILE_BYTES: number = 32 * 1024 * 1024;

const PIPED_WAL_WARNING = "warning: the piped database uses WAL mode. If it has a -wal file, the " +
  "import omits the commits in that file. To include them, pass the database's path";

const NO_SPACE_FIX = ["set TMPDIR to a directory with free space for twice the size of the file"];
export const RUN_SCRIPT_FIX = "to add to the existing data, run the script: raft sql --file FILE";
const SCRIPT_FIX = [
  "if the file is CSV, add --table NAME",
  "correct the script, or import the database file instead",
  "if the file is compressed, encrypted or in another encoding, convert it first",
];
const DATABASE_FIX = [
  "if rows contradict their column, correct them or the column in the original database",
  "if the file is damaged, use a backup, or salvage its rows: sqlite3 FILE .recover",
  "if its schema uses custom functions or collations, remove them from the schema first",
];

function scriptFix(error: Error): readonly string[] {
  const needsTables = error instanceof NoTableError || error.message.includes("no such table");
  return needsTables ? [RUN_SCRIPT_FIX] : SCRIPT_FIX;
}

function importError(file: string, error: Error, advice: readonly string[]): BadDataError {
  const isFull = sqlErrorCode(error.cause ?? error) === "SQLITE_FULL";
  const fix = isFull ? NO_SPACE_FIX : [...advice, "if it needs an extension, add --sql-extensions"];
  return new BadDataError(`Cannot import "${file}": ${error.message}`, fix, { cause: error });
}

/** Returns null if the file is not a SQLite database. */
async function readHeader(
  { host }: CommandContext,
  path: string,
): Promise<{ readonly usesWal: boolean } | null> {
  for await (const chunk of host.files.chunks(path)) {
    const isDatabase = String.fromCharCode(...chunk.subarray(0, 16)) === "SQLite format 3\0";
    // Byte 18 is the write version. It stays 2 after a clean close, which deletes the WAL.
    return isDatabase ? { usesWal: chunk[18] === 2 } : null;
  }
  return null;
}

function warnAboutFunctions(context: CommandContext, missing: ReadonlyMap<string, string>): void {
  if (missing.size === 0) return;
  const list = Array.from(missing, ([name, table]) => `${name}() for ${JSON.stringify(table)}`);
  context.warn(
    `warning: the schema calls functions that are not built in: ${list.join(", ")}. Statements ` +
      "that need them will fail. Change the defaults, triggers and views that call them, or " +
      "start every node with --sql-extensions",
  );
}

interface PreparedImport {
  readonly path: string;
  readonly pageCount: number;
  /** The result of `buildDatabase`, or null if the input is not a script. */
  readonly newTables: readonly string[] | null;
}

interface ImportSource {
  readonly file: string;
  readonly directory: string;
  readonly extensions: string[];
  readonly copies: ImportCopies;
}

/** Copies the user's file to `input`, together with its WAL or journal. */
async function copyInput(
  context: CommandContext,
  { file, copies }: ImportSource,
  input: string,
): Promise<void> {
  const { files } = await context.runtime();
  await readUnchanged(context, { file, suffixes: SUFFIXES }, async (chunks, suffix) => {
    // A pipe has no size, so its bar uses the bytes read so far.
    const size = await files.size(file + suffix).catch(() => null);
    const fill = (copy: File): Promise<void> =>
      withProgress(
        context,
        "copying",
        (progress) => writeChunks(copy, chunks, (done) => progress(done, size || done)),
      );
    if (suffix === "") return await fill(await copies.create(input));
    // SQLite deletes the WAL and the journal, which Windows does not allow while they are open.
    const log = await files.open(input + suffix, "create");
    await fill(log).then(() => syncCopy(log)).finally(() => log.close());
  });
}

/**
 * Copies the user's file into `directory`, and turns the copy into a verified database. The caller
 * must sync `copies` before it trusts the result.
 */
export async function prepareImport(
  context: CommandContext,
  source: ImportSource,
): Promise<PreparedImport> {
  const { file, directory, extensions, copies } = source;
  const input = `${directory}/input`;
  await copyInput(context, source, input);
  const header = await readHeader(context, input);
  const isPiped = file === "-" || await context.host.files.isStream(file);
  if (isPiped && header?.usesWal) context.warn(PIPED_WAL_WARNING);
  const isScript = header === null;
  if (!isScript) {
    // A script is text, which a user may type or paste.
    refuseTerminalInput(context, file, "database");
    const checked = await checkDatabase(context, source, { copy: input, fix: DATABASE_FIX });
    return { ...checked, newTables: null };
  }
  const built = `${directory}/built`;
  await copies.create(built);
  const newTables = await buildDatabase(context.host.files.chunks(input), {
    path: built,
    extensions,
  })
    .catch((error) => Promise.reject(importError(file, error, scriptFix(error))));
  const checked = await checkDatabase(context, source, { copy: built, fix: SCRIPT_FIX });
  return { ...checked, newTables };
}

/** Verifies the database `copy`, and converts it if necessary. `fix` is the advice for a failure. */
async function checkDatabase(
  context: CommandContext,
  { file, directory, extensions, copies }: ImportSource,
  { copy, fix }: { readonly copy: string; readonly fix: readonly string[] },
): Promise<Pick<PreparedImport, "path" | "pageCount">> {
  const { files } = await context.runtime();
  const converted = `${directory}/converted`;
  const database = openNative(copy, extensions, { enableForeignKeyConstraints: false });
  const pragma = (text: string) => prepareNative(database, `PRAGMA ${text}`).all()[0]?.[0];
  try {
    const pageCount = Number(pragma("page_count"));
    // Leaving WAL mode moves the WAL into the file.
    pragma("journal_mode = DELETE");
    const pageBytes = Number(pragma("page_size"));
    if (pageCount * pageBytes >= LARGE_FILE_BYTES) {
      context.info("checking the integrity of the data");
    }
    // SQLite reads the missing part of a page as zeros, which the check below may not notice.
    if ((await files.size(copy))! < pageCount * pageBytes) throw new Error("the file is truncated");
    const hasConverted = convertVectorIndexes(database);
    // The check looks up each row in each index, and the default cache holds no large index.
    pragma(`cache_size = -${CHECK_CACHE_KIB}`);
    // A mapping saves a system call for each lookup. SQLite maps at most the first 2 GiB.
    pragma(`mmap_size = ${pageCount * pageBytes}`);
    const verdict = String(pragma("integrity_check(1)"));
    if (verdict !== "ok") {
      const problem = withFailedCheck(database, verdict.split("\n").at(-1)!);
      throw new Error(`the integrity check failed: ${problem}`);
    }
    warnAboutFunctions(context, findMissingFunctions(copy, extensions));
    // The dropped shadow tables of a vector index leave free pages, often most of the file.
    if (pageBytes === PAGE_BYTES && !hasConverted) return { path: copy, pageCount };
    pragma(`page_size = ${PAGE_BYTES}`);
    await copies.create(converted);
    // Unlike a plain VACUUM, VACUUM INTO keeps the rowids of all tables.
    prepareNative(database, "VACUUM INTO ?").run(converted);
    return { path: converted, pageCount: (await files.size(converted))! / PAGE_BYTES };
  } catch (error) {
    throw importError(file, error as Error, fix);
  } finally {
    database.close();
  }
}
