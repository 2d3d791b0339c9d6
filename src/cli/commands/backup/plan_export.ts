/**
 * Chooses the backup and the archived entries for an export from a backup destination.
 *
 * @module
 */
import type { Index, MachineKind } from "../../../base/types.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { checkStart } from "../../../server/backup/archive/archive.ts";
import type { Entry, Point } from "../../../server/backup/archive/archive_chunk.ts";
import { chunksOf, readEntries } from "../../../server/backup/archive/archive_entries.ts";
import { chooseBackup } from "../../../server/backup/restore/choose_backup.ts";
import { isDirectory } from "../../../server/backup/destination/saved_file.ts";
import {
  planChosenPoint,
  warnAboutEarlierRestores,
} from "../../../server/backup/restore/manual_restore.ts";
import { readBackupContents } from "../../../server/backup/restore/restore_backup.ts";
import type { CommandContext } from "../../command.ts";
import type { ProgressCallback } from "../../output/progress_bar.ts";
import { parseAt } from "./parse_at.ts";
import type { SourceOptions } from "./export_source.ts";
import { isBucket, openDestination } from "./open_destination.ts";

interface ExportPlan {
  /** The options for `readExportSource`, with the backup from which the replay starts. */
  readonly source: SourceOptions;
  /** Null if the export reads no archive. */
  readonly replay: ExportReplay | null;
}

interface ExportReplay {
  readonly start: Point;
  readonly lastIndex: Index;
  readonly machineKind: MachineKind | undefined;
  entries(progress: ProgressCallback): AsyncIterable<Entry>;
}

/** Chooses the same point as `raft backup restore`, if the source is a backup destination. */
export async function planExport(
  context: CommandContext,
  options: SourceOptions,
): Promise<ExportPlan> {
  const { at, from, file } = options;
  const { signal, globals: { cluster: clusterName } } = context;
  const runtime = await context.runtime();
  const target = at === undefined ? undefined : parseAt(at, runtime);
  if (from === undefined || !(isBucket(from, options) || await isDirectory(runtime, from))) {
    if (at === undefined) return { source: options, replay: null };
    throw new UsageError("Cannot use --at unless --from is a backup directory or bucket");
  }
  const destination = await openDestination(context, { pathOrUrl: from, values: options });
  const chosen = await chooseBackup(destination, { runtime, signal, clusterName, file });
  const warn = (message: string): void => context.warn(`warning: ${message}`);
  const replay = await planChosenPoint({ runtime, destination, signal }, {
    target,
    backup: chosen,
    isNamed: file !== undefined,
    warn,
  });
  const first = replay?.backup ?? chosen;
  const end = { latest: first, index: replay?.index ?? chosen.index, warn };
  await warnAboutEarlierRestores(destination.open(signal), end).catch((error) =>
    warn(`cannot check for earlier restores: ${error.message}`)
  );
  const source = { ...options, opened: destination, file: first.file };
  if (replay === undefined) return { source, replay: null };
  const { archive, backup, index: lastIndex } = replay;
  if (at === undefined && lastIndex === backup.index) return { source, replay: null };
  const start = { index: backup.index, timeMs: await checkStart(archive, backup) };
  const totalBytes = chunksOf(replay).reduce((sum, { bytes }) => sum + bytes, 0);
  async function* entries(progress: ProgressCallback): AsyncGenerator<Entry, void> {
    let doneBytes = 0;
    for await (const entry of readEntries(replay!)) {
      progress(doneBytes += entry.record.length, totalBytes, "replaying");
      yield entry;
    }
  }
  const contents = await readBackupContents({ runtime, destination, signal }, backup);
  return { source, replay: { start, lastIndex, machineKind: contents?.machineKind, entries } };
}
