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
  description: "For the key-value store, prints one line per key, sorted by key, with the " +
    "fields key, value, revision, createRevision and version. Keys that expire also have ttlMs " +
    "(the remaining time) and, if they have one, lease. If an etcd client chose the lease id, " +
    "lease is an object with id, etcdId and the full ttlMs. Data that is not UTF-8 is printed as " +
    'base64, with keyEncoding or encoding set to "base64".\n\n' +
    "For a typed state machine, prints one JSON object with the fields index, state and shared. " +
    "The command needs memory for the whole state, but not the application's code. A Map is " +
    '{"$map":[[KEY,VALUE]]}, a Set is {"$set":[VALUE]}, a Date is {"$date":TEXT} and a bigint is ' +
    '{"$bigint":TEXT}. An object that is stored in several places, or is nested 64 levels deep, ' +
    'is {"$ref":N}, where N is its position in shared.\n\n' +
    "The export is consistent even during writes. It contains every write acknowledged before " +
    "the command started, and is read from a snapshot that the leader takes. With --prefix, the " +
    "command reads only those keys if it can, and needs only the permission to read them. With " +
    "--consistency stale, any node can supply the snapshot, as for raft snapshot save. " +
    "With --from, the command reads a backup and needs no running cluster. It applies the " +
    "archived changes of keys up to their end or to --at, which needs memory for all keys, and " +
    "space in TMPDIR for a SQL database. With --file and no --at, it reads exactly that " +
    "backup.\n\n" +
    "--timeout limits the time to find a node and to read one page, not the whole export.",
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
