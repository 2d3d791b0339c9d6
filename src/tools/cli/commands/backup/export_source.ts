/**
 * Opens the snapshot that an export command reads: from the cluster, a file or a backup destination.
 *
 * @module
 */
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import {
  configurable,
  keyFile,
  optional,
  type SettingValues,
  text,
} from "../../../../core/config/settings.ts";
import { storeSettings } from "../../../../core/config/store_settings.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { refuseWitnessSnapshot } from "../../../../core/storage/directory/witness_files.ts";
import {
  type BackupListener,
  readBackup,
  readBackupInfo,
  verifyBackup,
} from "../../../../core/storage/snapshots/snapshot_file.ts";
import { listRecent } from "../../../../server/backup/archive_listing.ts";
import { withBackupFile } from "../../../../server/backup/backup_file.ts";
import type { Backup } from "../../../../server/backup/backup_names.ts";
import { chooseBackup } from "../../../../server/backup/choose_backup.ts";
import type { Destination, DestinationIo } from "../../../../server/backup/destination.ts";
import { isDirectory } from "../../../../server/backup/saved_file.ts";
import type { CommandContext } from "../../command.ts";
import { type ProgressCallback, withProgress } from "../../output/progress_bar.ts";
import { explainOutage } from "./backup_arguments.ts";
import { isBucket, openDestination } from "./open_destination.ts";
import { openDownload, streamMachineState } from "../snapshot/open_download.ts";
import { readSnapshotFile } from "../snapshot/snapshot_contents.ts";

export const sourceSettings = {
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
  ...storeSettings,
  ...configurable({
    backupKey: optional(keyFile({
      summary: "Key file that decrypts the backup in --from. The export itself is not encrypted",
    })),
  }),
};

export interface SourceOptions extends SettingValues<typeof sourceSettings> {
  /** Like `from`, but always a file. */
  readonly snapshot?: string | undefined;
  /** The destination `from`, if it is already open. A pipe with a secret can be read only once. */
  readonly opened?: Destination | undefined;
  /** If true, a file is read twice, so that nothing is exported from a corrupt one. */
  readonly verifiesFirst?: boolean;
}

/** Reads the state in a snapshot. `abort` ends a download from the cluster. */
type StateReader<Result> = (
  state: AsyncIterable<Uint8Array>,
  controls: { readonly progress: ProgressCallback; readonly abort?: () => void },
) => Promise<Result>;

/** Never rejects, because the backup can be exported without its archive. */
async function warnAboutArchive(
  { warn }: CommandContext,
  io: DestinationIo,
  backup: Backup,
): Promise<void> {
  try {
    const end = (await listRecent(io, backup.clusterId, backup.index)).at(-1);
    if (end === undefined || end.index <= backup.index) return;
    warn(
      `warning: the archive continues to index ${end.index} at ` +
        `${new Date(end.timeMs).toISOString()}, and the export omits those changes. To include ` +
        "them, use --at latest with raft sql export, or with raft backup restore",
    );
  } catch (error) {
    const { message } = error as Error;
    warn(`warning: cannot check whether the archive has later changes: ${message}`);
  }
}

/** Passes the state of a backup, a snapshot file or the running cluster to `read`. */
export function readExportSource<Result>(
  context: CommandContext,
  values: SourceOptions,
  read: StateReader<Result>,
): Promise<{ readonly result: Result; readonly index: number; readonly from: string }> {
  const { from: pathOrUrl, file, snapshot = pathOrUrl } = values;
  const { signal, globals: { cluster: clusterName } } = context;
  return withProgress(context, "exporting", async (progress) => {
    const onVerified: BackupListener = (read) => progress(read.bytes, read.totalBytes, "verifying");
    const readFile = async (runtime: Runtime, path: string, from = path) => {
      const { meta } = values.verifiesFirst
        ? await verifyBackup(runtime, path, onVerified)
        : await readBackupInfo(runtime, path);
      refuseWitnessSnapshot(from, meta);
      const state = readBackup(runtime, path, (read) => progress(read.bytes, read.totalBytes));
      return { result: await read(state, { progress }), index: meta.lastIncludedIndex, from };
    };
    const runtime = await context.runtime();
    if (
      pathOrUrl !== undefined &&
      (isBucket(pathOrUrl, values) || await isDirectory(runtime, pathOrUrl))
    ) {
      const destination = values.opened ?? await openDestination(context, { pathOrUrl, values });
      const backup = await chooseBackup(destination, { runtime, signal, clusterName, file });
      const path = `${destination.name}/${backup.file}`;
      const stored = { io: destination.open(signal), backup, path };
      if (file === undefined) await warnAboutArchive(context, stored.io, backup);
      return await readFile(withBackupFile(runtime, stored), path);
    }
    if (file !== undefined) {
      throw new UsageError("Cannot use --file unless --from is a backup directory or bucket");
    }
    if (snapshot !== undefined) {
      return await readSnapshotFile(context, snapshot, (path) => readFile(runtime, path, snapshot));
    }
    const download = await openDownload(context);
    const close = () => download.close();
    const state = streamMachineState(download, progress);
    const result = await read(state, { progress, abort: close }).finally(close);
    return { result, index: download.source.index, from: `node ${download.source.nodeId}` };
  }).catch(explainOutage);
}
