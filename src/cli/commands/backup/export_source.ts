/**
 * Opens the snapshot that an export command reads: from the cluster, a file or a backup destination.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { SettingValues } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { refuseWitnessSnapshot } from "../../../core/storage/directory/witness_files.ts";
import {
  type BackupListener,
  readBackup,
  readBackupInfo,
  verifyBackup,
} from "../../../core/storage/snapshots/snapshot_file.ts";
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import { withBackupFile } from "../../../server/backup/destination/backup_file.ts";
import { chooseBackup } from "../../../server/backup/restore/choose_backup.ts";
import type { Destination } from "../../../server/backup/destination/destination.ts";
import { isDirectory } from "../../../server/backup/destination/saved_file.ts";
import type { CommandContext } from "../../command.ts";
import { type ProgressCallback, withProgress } from "../../output/progress_bar.ts";
import { explainOutage } from "./backup_arguments.ts";
import { isBucket, openDestination } from "./open_destination.ts";
import type { sourceSettings } from "./source_settings.ts";
import { openDownload, streamMachineState } from "../snapshot/open_download.ts";
import { readSnapshotFile } from "../snapshot/snapshot_contents.ts";

export interface SourceOptions extends SettingValues<typeof sourceSettings> {
  /** Like `from`, but always a file. */
  readonly snapshot?: string | undefined;
  /** The destination `from`, if it is already open. A pipe with a secret can be read only once. */
  readonly opened?: Destination | undefined;
  /** If true, a file is read twice, so that nothing is exported from a corrupt one. */
  readonly verifiesFirst?: boolean;
  /** The time to find a node. Default: the rest of the command's timeout. */
  readonly findNodeMs?: number;
}

/** Reads the state in a snapshot. */
type StateReader<Result> = (
  state: AsyncIterable<Uint8Array>,
  controls: {
    readonly progress: ProgressCallback;
    /** Set for a download from the cluster, which it ends. */
    readonly abort?: () => void;
    /** Set for a file or a backup. */
    readonly meta?: SnapshotMeta;
  },
) => Promise<Result>;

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
      return { result: await read(state, { progress, meta }), index: meta.lastIncludedIndex, from };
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
      return await readFile(withBackupFile(runtime, stored), path);
    }
    if (file !== undefined) {
      throw new UsageError("Cannot use --file unless --from is a backup directory or bucket");
    }
    if (snapshot !== undefined) {
      return await readSnapshotFile(context, snapshot, (path) => readFile(runtime, path, snapshot));
    }
    const download = await openDownload(context, {
      timeoutMs: values.findNodeMs ?? context.remainingMs(),
    });
    const close = () => download.close();
    const state = streamMachineState(download, progress);
    const result = await read(state, { progress, abort: close }).finally(close);
    return { result, index: download.source.index, from: `node ${download.source.nodeId}` };
  }).catch(explainOutage);
}
