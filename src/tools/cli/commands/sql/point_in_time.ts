/**
 * Chooses the backup and the archived entries for `raft sql export --at`.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import { checkStart } from "../../../../server/backup/archive.ts";
import type { Entry, Point } from "../../../../server/backup/archive_chunk.ts";
import { chunksOf, readEntries } from "../../../../server/backup/archive_entries.ts";
import { chooseBackup } from "../../../../server/backup/choose_backup.ts";
import type { Destination } from "../../../../server/backup/destination.ts";
import { isDirectory } from "../../../../server/backup/saved_file.ts";
import { planReplay } from "../../../../server/backup/replay_plan.ts";
import type { CommandContext } from "../../command.ts";
import type { ProgressCallback } from "../../output/progress_bar.ts";
import { parseAt } from "../backup/at_setting.ts";
import type { SourceOptions } from "../backup/export_source.ts";
import { isBucket, openDestination } from "../backup/open_destination.ts";

interface ExportPlan {
  readonly destination: Destination;
  /** The backup from which the replay starts. */
  readonly file: string;
  readonly start: Point;
  entries(progress: ProgressCallback): AsyncIterable<Entry>;
}

/** Plans the export of a database at the point `at`. Returns null if `at` is not set. */
export async function planExport(
  context: CommandContext,
  { at, from, file, ...values }: SourceOptions & { readonly at?: string | undefined },
): Promise<ExportPlan | null> {
  if (at === undefined) return null;
  const { signal, globals: { cluster: clusterName } } = context;
  const runtime = await context.runtime();
  const target = parseAt(at, runtime);
  if (from === undefined || !(isBucket(from, values) || await isDirectory(runtime, from))) {
    throw new UsageError("Cannot use --at unless --from is a backup directory or bucket");
  }
  const destination = await openDestination(context, { pathOrUrl: from, values });
  const io = destination.open(signal);
  const chosen = await chooseBackup(destination, { runtime, signal, clusterName, file });
  const warn = (message: string): void => context.warn(`warning: ${message}`);
  const replay = await planReplay(io, {
    target,
    backup: chosen,
    isNamed: file !== undefined,
    warn,
  });
  const { archive, backup } = replay;
  const start = { index: backup.index, timeMs: await checkStart(archive, backup) };
  const totalBytes = chunksOf(replay).reduce((sum, { bytes }) => sum + bytes, 0);
  async function* entries(progress: ProgressCallback): AsyncGenerator<Entry, void> {
    let doneBytes = 0;
    for await (const entry of readEntries(replay)) {
      progress(doneBytes += entry.record.length, totalBytes, "replaying");
      yield entry;
    }
  }
  return { destination, file: backup.file, start, entries };
}
