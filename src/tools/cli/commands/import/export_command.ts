/**
 * `raft export`: prints the keys or the typed state as JSON.
 *
 * @module
 */
import { data, optional, settings, text } from "../../../../core/config/settings.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { counted } from "../../../../base/counted.ts";
import { MachineKind } from "../../../../base/types.ts";
import { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { SNAPSHOT_FRAME_BYTES_MAX } from "../../../../core/state_machine/snapshot_frames.ts";
import { kindOfSnapshot } from "../../../../server/node/options/machine_kind.ts";
import {
  type ExportedItem,
  exportKeyValues,
  skipTables,
} from "../../../../stores/key_value/export_key_values.ts";
import { readTypedState, stateToJson } from "../../../../stores/typed/export_state.ts";
import type { Container } from "../../../../stores/typed/state/values.ts";
import { withArchivedKeys } from "./archived_keys.ts";
import type { ExportPage } from "./export_pages.ts";
import { exportPrefix } from "./export_prefix.ts";
import { keyDocument } from "./key_line.ts";
import { startsWithBytes, toBytes } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { BROKEN_PIPE_EXIT } from "../../errors/exit_codes.ts";
import { explainOutage } from "../backup/backup_arguments.ts";
import { planExport } from "../backup/plan_export.ts";
import { readExportSource, type SourceOptions, sourceSettings } from "../backup/export_source.ts";
import { escapeControls, type JsonObject } from "../../format/json.ts";
import { interruptible } from "../../terminal.ts";
import { skipPages } from "../../../../core/state_machine/sql_magic.ts";

/** Returns the number of printed keys, or null if the output pipe closed early. */
async function printExportedKeys(
  context: CommandContext,
  batches: AsyncIterable<readonly ExportedItem[]>,
  prefix: Uint8Array,
): Promise<number | null> {
  const sink = context.itemPrinter();
  let keys = 0;
  for await (const items of batches) {
    for (const item of items) {
      if (!startsWithBytes(item.key, prefix)) continue;
      const document = (): JsonObject => keyDocument(item);
      sink.add({ document, line: () => JSON.stringify(document()) });
      keys += 1;
      if (sink.isFull) await sink.flush();
    }
    if (sink.isPipeClosed) return null;
  }
  await sink.flush();
  return sink.isPipeClosed ? null : keys;
}

/** Prints keys while they arrive. Typed state is returned, because it must be complete first. */
async function readState(
  context: CommandContext,
  source: ByteSource,
  prefix: string | undefined,
): Promise<{ readonly keys: number | null } | { readonly root: Container }> {
  const etcdIds = await skipTables(source);
  const kind = kindOfSnapshot(await source.peek(SNAPSHOT_FRAME_BYTES_MAX));
  const hasBoth = kind === MachineKind.sql && await skipPages(source);
  if (hasBoth) {
    context.warn("the export does not contain the SQL database; save it with raft sql export FILE");
  }
  if (hasBoth || kind === MachineKind.keyValue) {
    const batches = exportKeyValues(source, etcdIds);
    return { keys: await printExportedKeys(context, batches, toBytes(prefix ?? "")) };
  }
  if (kind === MachineKind.sql) {
    throw new UsageError("Cannot export the SQL store as JSON", {
      fix: ["save the database as a SQLite file: raft sql export FILE"],
    });
  }
  const root = await readTypedState(source);
  if (root === null) {
    throw new UsageError(
      "Cannot export a custom state machine: only its own code can read its data",
      {
        fix: ["read the data with raft query, or save it with raft snapshot save FILE"],
      },
    );
  }
  if (prefix === undefined && context.globals.field === undefined) return { root };
  throw new UsageError("Cannot use --prefix or --field with a typed state machine", {
    fix: ["select a part with a JSON tool: raft export | jq .state"],
  });
}

/** Returns false if the output pipe closed early. */
async function printState(
  { host }: CommandContext,
  root: Container,
  index: number,
): Promise<boolean> {
  for (const part of stateToJson(root, index)) {
    await host.standardOutput.write(escapeControls(part));
    if (host.standardOutput.readerIsGone) return false;
  }
  return true;
}

async function printSnapshot(
  context: CommandContext,
  values: SourceOptions,
  { prefix, onOpened }: { readonly prefix: string | undefined; readonly onOpened?: () => void },
): Promise<CommandResult> {
  const { source, replay } = await planExport(context, { ...values, verifiesFirst: true })
    .catch(explainOutage);
  const read = (state: AsyncIterable<Uint8Array>): ReturnType<typeof readState> => {
    onOpened?.();
    const bytes = new ByteSource(state);
    return readState(context, bytes, prefix).finally(() => bytes.close());
  };
  const exported = await readExportSource(context, source, async (state, controls) => {
    const { abort, meta, progress } = controls;
    if (abort !== undefined) return await interruptible(context, () => read(state), abort);
    if (replay === null) return await read(state);
    return await withArchivedKeys(context, {
      machineKind: replay.machineKind,
      state,
      configuration: meta!.configuration,
      entries: replay.entries(progress),
    }, read);
  });
  const { result, from } = exported;
  const index = replay?.lastIndex ?? exported.index;
  const isTyped = "root" in result;
  const document = isTyped ? { index } : { ...result, index };
  const isComplete = isTyped ? await printState(context, result.root, index) : result.keys !== null;
  if (!isComplete) return { document, exit: BROKEN_PIPE_EXIT, isPrinted: true };
  const what = isTyped ? "the state" : counted(result.keys!, "key");
  context.info(`exported ${what} as of index ${index}, from ${from}`);
  return { document, isPrinted: true };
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
