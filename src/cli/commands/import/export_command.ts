/**
 * `raft export`: prints the keys or the typed state as JSON.
 *
 * @module
 */
import { data, optional, settings, text } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import type { ExportedItem } from "../../../stores/key_value/export_key_values.ts";
import type { ExportPage } from "./export_pages.ts";
import { exportPrefix } from "./export_prefix.ts";
import type { SnapshotSelection } from "./export_snapshot.ts";
import { loadSnapshotCode } from "./load_snapshot_code.ts";
import { printExportedKeys } from "./print_exported_keys.ts";
import { toBytes } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { BROKEN_PIPE_EXIT } from "../../errors/exit_codes.ts";
import type { SourceOptions } from "../backup/export_source.ts";
import { sourceSettings } from "../backup/source_settings.ts";

async function printSnapshot(
  context: CommandContext,
  values: SourceOptions,
  selection: SnapshotSelection,
): Promise<CommandResult> {
  const { exportSnapshot } = await loadSnapshotCode();
  return await exportSnapshot(context, values, selection);
}

async function printPages(
  context: CommandContext,
  pages: Iterable<ExportPage> | AsyncIterable<ExportPage>,
): Promise<CommandResult> {
  let revision = 0;
  let servedBy = 0;
  async function* batches(): AsyncGenerator<readonly ExportedItem[], void> {
    for await (const page of pages) {
      ({ revision, servedBy } = page);
      yield page.items;
    }
  }
  const keys = await printExportedKeys(context, batches(), toBytes(""));
  const document = { keys, revision };
  if (keys === null) return { document, exit: BROKEN_PIPE_EXIT, isPrinted: true };
  context.info(
    `exported ${counted(keys, "key")} as of revision ${revision}, from node ${servedBy}`,
  );
  return { document, isPrinted: true };
}

export const exportKeys = declareCommand({
  name: "export",
  summary: "Print all keys, or the typed state, as JSON",
  description: "The export is consistent, and contains every write that was acknowledged before " +
    "the command started. With --consistency stale, any node can supply it.\n\n" +
    "Each key is one line, in key order, with the fields key, value, revision, createRevision " +
    "and version. Keys that expire also have ttlMs (the remaining time) and any lease. If an " +
    "etcd client chose the lease id, lease is an object with id, etcdId and the full ttlMs. Data " +
    'that is not UTF-8 has keyEncoding or encoding set to "base64".\n\n' +
    "Typed state is one object with the fields index, state and shared, and with values in the " +
    "JSON form of raft query. An object that is stored in several places, or is nested 64 levels " +
    'deep, is {"$ref":N}, where N is its position in shared. The command needs memory for the ' +
    "whole state, but not the application's code.\n\n" +
    "--from needs no running cluster. Applying an archive needs memory for all keys, and space " +
    "in TMPDIR for a SQL database.\n\n" +
    "--timeout limits the time to find a node and to read one page.",
  examples: {
    "raft export > all.jsonl": "export all keys",
    "raft export --prefix users/ --field key": "print only the keys",
    "raft export --snapshot backup.snapshot": "export a saved snapshot, offline",
    "raft export --from /mnt/backups > state.json": "export the latest backup and its archive",
  },
  canRunInShell: false,
  options: settings({
    prefix: optional(data({ placeholder: "P", summary: "Export only keys with this prefix" })),
    snapshot: optional(text({ placeholder: "FILE", summary: "Read this snapshot file" })),
    ...sourceSettings,
  }),
  async run(context, { options: { prefix, ...values } }) {
    if (values.snapshot !== undefined && values.from !== undefined) {
      throw new UsageError("Cannot use --snapshot together with --from");
    }
    const isFromCluster = [values.snapshot, values.from, values.file, values.at]
      .every((value) => value === undefined);
    if (!isFromCluster || !prefix) return await printSnapshot(context, values, { prefix });
    // The pages may have used up the timeout.
    const fallback = { ...values, findNodeMs: context.globals.timeoutMs };
    return await exportPrefix(context, toBytes(prefix), {
      printPages: (pages) => printPages(context, pages),
      printSnapshot: (onOpened) => printSnapshot(context, fallback, { prefix, onOpened }),
    });
  },
});
