/**
 * `raft sql export`: extracts the SQLite file from a snapshot of the cluster, or from a backup.
 *
 * @module
 */
import { RefusedError } from "../../../../base/errors.ts";
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import {
  optional,
  settings,
  type SettingValues,
  text,
  toggle,
} from "../../../../core/config/settings.ts";
import { storeSettings } from "../../../../core/config/store_settings.ts";
import { formatSize } from "../../../../core/config/units.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../../core/state_machine/exactly_once/session_table.ts";
import { refuseWitnessSnapshot } from "../../../../core/storage/directory/witness_files.ts";
import { readBackup, readBackupInfo } from "../../../../core/storage/snapshots/snapshot_file.ts";
import { withBackupFile } from "../../../../server/backup/backup_file.ts";
import { chooseBackup } from "../../../../server/backup/choose_backup.ts";
import { isDirectory } from "../../../../server/backup/saved_file.ts";
import { snapshotToDatabase } from "../../../../stores/sql/pages/page_snapshot.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { openTarget, type SaveTarget } from "../../output/save_target.ts";
import { interruptible } from "../../terminal.ts";
import { explainOutage } from "../backup/backup_arguments.ts";
import { isBucket, openDestination } from "../backup/open_destination.ts";
import { openDownload, streamMachineState } from "../snapshot/open_download.ts";
import { readSnapshotFile } from "../snapshot/snapshot_contents.ts";

const exportSettings = {
  from: optional(text({
    placeholder: "FILE|DIR|URL",
    summary: "Read a snapshot file, a backup directory or s3://BUCKET/PREFIX",
    defaultNote: "the cluster",
  })),
  file: optional(text({
    placeholder: "NAME",
    summary: "The backup to read in that directory or bucket",
    defaultNote: "the latest",
  })),
  overwrite: toggle({ summary: "Replace the file if it exists" }),
  ...storeSettings,
};

interface ExportSummary {
  readonly bytes: number;
  readonly index: number;
  readonly from: string;
}

/** Returns the size of the database. */
async function writeDatabase(
  state: AsyncIterable<Uint8Array>,
  target: SaveTarget,
): Promise<number> {
  const source = new ByteSource(state);
  let bytes = 0;
  try {
    await restoreSessions(source, SESSION_LIMITS);
    await restoreDeduplication(source, DEDUPLICATION_LIMITS);
    for await (const chunk of snapshotToDatabase(source)) {
      await target.write(chunk);
      bytes += chunk.length;
    }
    await source.drain();
  } finally {
    await source.close();
  }
  return bytes;
}

function exportTo(
  context: CommandContext,
  target: SaveTarget,
  values: SettingValues<typeof exportSettings>,
): Promise<ExportSummary> {
  const { from: pathOrUrl, file } = values;
  const { signal, globals: { cluster: clusterName } } = context;
  return withProgress(context, "exporting", async (progress) => {
    const exportFile = async (
      runtime: Runtime,
      path: string,
      from = path,
    ): Promise<ExportSummary> => {
      const { meta } = await readBackupInfo(runtime, path);
      refuseWitnessSnapshot(from, meta);
      const state = readBackup(runtime, path, (read) => progress(read.bytes, read.totalBytes));
      return { bytes: await writeDatabase(state, target), index: meta.lastIncludedIndex, from };
    };
    const runtime = await context.runtime();
    if (
      pathOrUrl !== undefined &&
      (isBucket(pathOrUrl, values) || await isDirectory(runtime, pathOrUrl))
    ) {
      const destination = await openDestination(context, { pathOrUrl, values });
      const backup = await chooseBackup(destination, { runtime, signal, clusterName, file });
      const stored = {
        io: destination.open(signal),
        backup,
        path: `${destination.name}/${backup.file}`,
      };
      return await exportFile(withBackupFile(runtime, stored), stored.path);
    }
    if (file !== undefined) {
      throw new UsageError("Cannot use --file unless --from is a backup directory or bucket");
    }
    if (pathOrUrl !== undefined) {
      return await readSnapshotFile(
        context,
        pathOrUrl,
        (path) => exportFile(runtime, path, pathOrUrl),
      );
    }
    const download = await openDownload(context);
    const bytes = await writeDatabase(streamMachineState(download, progress), target)
      .finally(() => download.close());
    return { bytes, index: download.source.index, from: `node ${download.source.nodeId}` };
  }).catch(explainOutage);
}

async function refuseJournals({ files }: Runtime, file: string): Promise<void> {
  for (const journal of [`${file}-wal`, `${file}-journal`]) {
    if (!await files.size(journal)) continue;
    throw new RefusedError(`SQLite would apply "${journal}" to the export and corrupt it`, [], {
      fix: ["choose another file name, or close the programs that use the old database"],
    });
  }
}

export const sqlExport = declareCommand({
  name: "sql export",
  isConfirmationOnly: true,
  summary: "Save the SQL database as a plain SQLite file",
  description: "The file contains every transaction that was acknowledged before the command " +
    "started. It appears only when it is complete. With --consistency stale, the node in " +
    "--endpoints sends its own copy, as for raft snapshot save. With --from, the command reads " +
    "a backup and needs no running cluster.\n\n--timeout limits only the time to find a node.",
  examples: {
    "raft sql export app.db": "export from the leader",
    "raft sql export app.db --from /mnt/backups": "export from the latest backup",
  },
  canRunInShell: false,
  arguments: settings({
    named: text({ placeholder: "FILE", summary: "The file to write; - is standard output" }),
  }),
  options: settings(exportSettings),
  async run(context, { arguments: { named }, options }) {
    await refuseJournals(await context.runtime(), named);
    const { overwrite } = options;
    const { file, target } = await openTarget(context, { dataKind: "database", named, overwrite });
    let interrupt!: () => void;
    const interrupted = new Promise<never>((_, reject) => interrupt = reject);
    const exported = await interruptible(context, async () => {
      try {
        const exported = await Promise.race([exportTo(context, target, options), interrupted]);
        await target.finish();
        return exported;
      } finally {
        await target.discard();
      }
    }, interrupt);
    const { bytes, index, from } = exported;
    const line = `exported ${formatSize(bytes)} as of index ${index}, from ${from}`;
    if (file === "-") context.info(line);
    return {
      document: { file, ...exported },
      text: `${line}, to ${file}`,
      isPrinted: file === "-",
    };
  },
});
