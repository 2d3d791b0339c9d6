/**
 * Chooses the backup and the archived entries for `raft sql export --at`.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import * as archives from "../../../../server/backup/archive.ts";
import type { Entry, Point } from "../../../../server/backup/archive_chunk.ts";
import { indexAt } from "../../../../server/backup/archive_dates.ts";
import { chooseBackup } from "../../../../server/backup/choose_backup.ts";
import { isDirectory } from "../../../../server/backup/saved_file.ts";
import { listBackups } from "../../../../server/backup/take_backup.ts";
import type { CommandContext } from "../../command.ts";
import type { SourceOptions } from "../backup/export_source.ts";
import { isBucket, openDestination } from "../backup/open_destination.ts";

const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/;

function parseTime(text: string): number {
  if (text === "latest") return Infinity;
  const [day, timeMs] = [ISO_TIME.exec(text)?.[1], Date.parse(text)];
  // `Date` would turn February 30 into a day in March.
  if (day && timeMs >= 0 && new Date(day).toISOString().startsWith(day)) return timeMs;
  throw new UsageError(`Invalid --at "${text}": expected a time with a zone, an index, or latest`, {
    fix: ["write a time as 2030-01-31T14:02:59Z or 2030-01-31T15:02:59+01:00"],
  });
}

export async function planReplay(
  context: CommandContext,
  { at, from, file, ...values }: SourceOptions & { readonly at?: string | undefined },
): Promise<{ file: string; start: Point; entries: AsyncIterable<Entry> } | null> {
  if (at === undefined) return null;
  const timeMs = /^\d+$/.test(at) ? null : parseTime(at);
  const { signal, globals: { cluster: clusterName } } = context;
  const runtime = await context.runtime();
  if (from === undefined || !(isBucket(from, values) || await isDirectory(runtime, from))) {
    throw new UsageError("Cannot use --at unless --from is a backup directory or bucket");
  }
  const destination = await openDestination(context, { pathOrUrl: from, values });
  const io = destination.open(signal);
  const chosen = await chooseBackup(destination, { runtime, signal, clusterName, file });
  const others = (await listBackups(io, chosen.clusterName))
    .filter((one) => file === undefined || one.index > chosen.index);
  const own = others.filter((one) => one.isVerified && one.clusterId === chosen.clusterId);
  const archive = (await archives.openArchives(io, [chosen, ...own]))[0]!;
  const index = timeMs === null ? Number(at) : await indexAt(archive, timeMs);
  // With `--file`, a later backup only shows that the last chunks are missing.
  const backup = archives.startingBackup(file ? { ...archive, backups: [chosen] } : archive, index);
  if (Number.isFinite(timeMs) && index === archive.chunks.at(-1)?.index) {
    context.warn(
      "warning: the archive ends before that time: either nothing was written since, or the " +
        "newest changes are not archived yet",
    );
  }
  const start = { index: backup.index, timeMs: await archives.checkStart(archive, backup) };
  return { file: backup.file, start, entries: archives.readEntries(archive, start.index, index) };
}
