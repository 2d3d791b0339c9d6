/**
 * `raft sql import`: replaces the cluster's database with a SQLite file or the result of a script.
 *
 * @module
 */
import { nameList, optional, settings, text, toggle } from "../../../../core/config/settings.ts";
import { formatSize } from "../../../../core/config/units.ts";
import { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { encodeImport } from "../../../../stores/sql/protocol/sql_call.ts";
import { IMPORT_CHUNK_BYTES, PAGE_BYTES } from "../../../../stores/sql/protocol/sql_limits.ts";
import { requireSqlite } from "../../../../stores/sql/sqlite/start_process.ts";
import { declareCommand } from "../../command.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { withTemporaryDirectory } from "../../temporary_copy.ts";
import { prepareImport } from "./prepare_import.ts";
import { connectSql } from "./sql_stream.ts";

export const sqlImport = declareCommand({
  name: "sql import",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Load a SQLite file or a SQL dump into the cluster",
  description: "The file replaces the cluster's database atomically. If that database has " +
    "tables, the command needs --force.\n\n" +
    "A SQL script runs in a new file in TMPDIR, and cannot open other files. If it fails, ends " +
    "inside a transaction or creates no table, nothing is loaded.\n\n" +
    "Stop the programs that write to FILE first. The command copies FILE and its -wal or " +
    "-journal file to TMPDIR, checks the integrity of the copy, and converts it to pages of " +
    "4096 bytes. Rowids are kept. FILE itself is never modified.\n\n" +
    "--timeout limits only the time to find the leader.",
  examples: {
    "raft sql import app.db": "load a file into a new cluster",
    "raft sql import app.db --force": "replace all existing tables and their data",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "A database or a SQL script; - is standard input" }),
  }),
  options: settings({
    force: toggle({ summary: "Replace a database that has tables" }),
    sqlExtensions: optional(nameList({ placeholder: "FILE,…", summary: "Extensions to load" })),
  }),
  async run(context, { arguments: { file }, options: { force: replaces, sqlExtensions = [] } }) {
    const extensions = requireSqlite(sqlExtensions);
    const send = await connectSql(context);
    const importId = (await context.runtime()).random.uint32();
    return await withTemporaryDirectory(context, "raft-import-", async (directory) => {
      const { path, pageCount } = await prepareImport(context, { file, directory, extensions });
      const bytes = pageCount * PAGE_BYTES;
      const source = new ByteSource(context.host.files.chunks(path));
      await withProgress(context, "importing", async (progress) => {
        for (let offset = 0; offset < bytes; offset += IMPORT_CHUNK_BYTES) {
          const pages = await source.read(Math.min(IMPORT_CHUNK_BYTES, bytes - offset));
          const firstPage = 1 + offset / PAGE_BYTES;
          const call = encodeImport({ importId, firstPage, pageCount, replaces, pages });
          await send(call, { cannotCommit: offset + pages.length < bytes });
          progress(offset + pages.length, bytes);
        }
      }).finally(() => source.close());
      return { document: { file, bytes }, text: `imported ${formatSize(bytes)} from ${file}` };
    });
  },
});
