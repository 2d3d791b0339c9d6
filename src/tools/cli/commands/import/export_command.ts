/**
 * `raft export`: prints each key of a snapshot as one line of JSON.
 *
 * @module
 */
import { data, optional, settings, text } from "../../../../core/config/settings.ts";
import { counted } from "../../../../base/counted.ts";
import {
  type ExportedItem,
  exportKeyValues,
} from "../../../../stores/key_value/export_key_values.ts";
import { readBackup, verifyBackup } from "../../../../core/storage/snapshots/snapshot_file.ts";
import { keyDocument } from "./key_line.ts";
import { startsWithBytes, toBytes } from "../../bytes_text.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { BROKEN_PIPE_EXIT } from "../../errors/exit_codes.ts";
import { openDownload, streamMachineState } from "../snapshot/open_download.ts";
import { readSnapshotFile } from "../snapshot/snapshot_contents.ts";
import type { JsonObject } from "../../format/json.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { interruptible } from "../../terminal.ts";
import { refuseWitnessSnapshot } from "../../../../core/storage/directory/witness_files.ts";

interface ExportSummary {
  /** Number of printed keys, or null if the output pipe closed early. */
  readonly keys: number | null;
  readonly index: number;
  readonly origin: string;
}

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

async function exportCluster(context: CommandContext, prefix: Uint8Array): Promise<ExportSummary> {
  const download = await openDownload(context);
  const { source } = download;
  const keys = await withProgress(context, `exporting from ${source.address}`, (progress) => {
    const batches = exportKeyValues(streamMachineState(download, progress));
    return interruptible(
      context,
      () => printExportedKeys(context, batches, prefix),
      () => download.close(),
    );
  }).finally(() => download.close());
  return { keys, index: source.index, origin: `node ${source.nodeId}` };
}

async function exportFile(
  context: CommandContext,
  file: string,
  prefix: Uint8Array,
): Promise<ExportSummary> {
  const runtime = await context.runtime();
  return await readSnapshotFile(context, file, async (path) => {
    // Verify the whole file first, so that no keys are printed from a corrupt snapshot.
    const { meta } = await verifyBackup(runtime, path);
    refuseWitnessSnapshot(file, meta);
    const batches = exportKeyValues(readBackup(runtime, path));
    const keys = await printExportedKeys(context, batches, prefix);
    return { keys, index: meta.lastIncludedIndex, origin: file };
  });
}

export const exportKeys = declareCommand({
  name: "export",
  summary: "Print every key as a line of JSON",
  description: "Prints one line per key, sorted by key, with the fields key, value, revision, " +
    "createRevision and version. Keys that expire also have ttlMs (the remaining time) and, if " +
    "they have one, lease. If an etcd client chose the lease id, lease is an object with id, " +
    "etcdId and the full ttlMs. Data that is not UTF-8 is printed as base64, with keyEncoding " +
    'or encoding set to "base64".\n\n' +
    "The export is consistent even during writes. It is read from a snapshot that the leader " +
    "takes, and contains every write acknowledged before the command started. With " +
    "--consistency stale, any node can supply the snapshot, as for raft snapshot save. " +
    "--snapshot reads a file written by raft snapshot save instead of a cluster.\n\n" +
    "--timeout limits only the time to find a node.",
  examples: {
    "raft export > all.jsonl": "export all keys",
    "raft export --prefix users/ --field key": "print only the keys",
    "raft export --snapshot backup.snapshot": "export a saved snapshot, offline",
  },
  canRunInShell: false,
  options: settings({
    prefix: optional(data({ placeholder: "P", summary: "Export only keys with this prefix" })),
    snapshot: optional(text({ placeholder: "FILE", summary: "Read this snapshot file" })),
  }),
  async run(context, { options: { prefix = "", snapshot: file } }) {
    const bytes = toBytes(prefix);
    const exported = file === undefined
      ? await exportCluster(context, bytes)
      : await exportFile(context, file, bytes);
    const { keys, index, origin } = exported;
    const document = { keys, index };
    if (keys === null) return { document, exit: BROKEN_PIPE_EXIT, isPrinted: true };
    context.info(`exported ${counted(keys, "key")} as of index ${index}, from ${origin}`);
    return { document, isPrinted: true };
  },
});
