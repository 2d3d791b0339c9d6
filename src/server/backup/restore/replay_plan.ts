/**
 * Chooses the cluster, the backup and the last entry for the `--at` of a restore or an export.
 *
 * A _replay_ loads a backup, and applies later entries from the _archive_: a copy of the log, in
 * files called _chunks_. Both are stored at the _destination_, a folder or a bucket.
 *
 * Each restore creates a cluster with a new id, so one destination can hold a series of clusters,
 * the _timeline_. For example, B was restored from A on Monday, and C from A again on Tuesday. The
 * timeline of C is A, B, C. A is an _ancestor_ of C, and B is _abandoned_, but a time on Monday
 * night still belongs to B. One replay never combines the files of two clusters, so the plan first
 * chooses the cluster, then the index, and then the backup.
 *
 * A `History` describes the files of one cluster, and its `lineage` records where that cluster's
 * data came from. `isRetired` means that an operator has excluded it with `raft backup retire`.
 *
 * @module
 */
import { NotFoundError, RefusedError } from "../../../base/errors.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { Index } from "../../../base/types.ts";
import { parseDuration } from "../../../base/text/units.ts";
import { type Archive, nearestPoints, startingBackup } from "../archive/archive.ts";
import type { Point } from "../archive/archive_chunk.ts";
import { indexAt, openAroundTime } from "../archive/archive_dates.ts";
import type { Replay } from "../archive/archive_entries.ts";
import { listChunks, listRecent } from "../archive/archive_listing.ts";
import { type Backup, latestVerifiedBackup } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { readHistories } from "./destination_survey.ts";
import { ancestorsOf, type History } from "../destination/histories.ts";

/** An infinite time is the end of the archive. */
export type Target = { readonly index: Index } | { readonly timeMs: number };

export interface ReplayRequest {
  readonly target: Target;
  /** The latest backup, or the one that the user has named. */
  readonly backup: Backup;
  /** If true, the replay must start at `backup`. */
  readonly isNamed: boolean;
  readonly warn: (message: string) => void;
}

export const TARGET_FORMS = "a time with a zone, an age such as 10m, an index, or latest";
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/;

/** `Date` would turn February 30 into a day in March. */
function isCalendarDay(day: string): boolean {
  return new Date(day).toISOString().startsWith(day);
}

/**
 * Parses the point to restore: `latest`, a log index, an ISO time, or a duration before `nowMs`.
 * Returns null if the text is invalid.
 */
export function parseTarget(text: string, nowMs: number): Target | null {
  if (text === "latest") return { timeMs: Infinity };
  if (/^\d+$/.test(text)) return { index: Number(text) };
  const day = ISO_TIME.exec(text)?.[1];
  const timeMs = Date.parse(text);
  // For an invalid date, `timeMs` is NaN and fails the comparison.
  if (day !== undefined && timeMs >= 0 && isCalendarDay(day)) return { timeMs };
  try {
    return { timeMs: nowMs - parseDuration(text) };
  } catch {
    return null;
  }
}

/** Chooses a definite last index, even if the cluster is still writing. */
export async function planReplay(io: DestinationIo, request: ReplayRequest): Promise<Replay> {
  const { target, backup: chosen, isNamed, warn } = request;
  const all = await readHistories(io, chosen.clusterName);
  const own = all.find(({ clusterId }) => clusterId === chosen.clusterId);
  if (own === undefined) throw new NotFoundError(`The backup ${chosen.file} has been deleted`);
  // By naming a backup, the user has also chosen the cluster.
  const timeline = isNamed ? [own] : timelineOf(own, all);
  const usable = usableBackups(timeline, request);
  const matches = "index" in target
    ? await clustersWithIndex(io, timeline, target.index)
    : await clustersAtTime(io, timeline, target.timeMs);
  const backups = backupsOfOnlyMatch(matches, usable, target);
  let index: Index;
  if ("index" in target) {
    index = target.index;
  } else {
    const { timeMs } = target;
    const outline = await openAroundTime(io, backups, timeMs);
    index = await findIndex(outline, { timeMs, usable, warn });
  }
  // If the index precedes all backups, `startingBackup` below rejects it. The listing from the
  // first backup then serves only the advice in that error.
  const start = isNamed ? chosen : backups.findLast((one) => one.index <= index) ?? backups[0]!;
  const chunks = await listChunks(io, start.clusterId, {
    from: start.index,
    until: ({ firstIndex }) => firstIndex > index,
  });
  const archive = { io, backups, chunks };
  // A named backup must be the start, so `startingBackup` gets no other choice. The later backups
  // stay in `archive` only as evidence that the cluster wrote entries after the last chunk.
  const backup = startingBackup(isNamed ? { ...archive, backups: [chosen] } : archive, index);
  return { archive, backup, index };
}

/** Returns the request's backup and the verified ones. A named backup excludes all earlier ones. */
function usableBackups(
  timeline: readonly History[],
  { backup: chosen, isNamed }: ReplayRequest,
): Backup[] {
  return timeline.flatMap(({ backups }) => backups).filter(({ file, index, isVerified }) => {
    if (file === chosen.file) return true;
    const precedesNamed = isNamed && index <= chosen.index;
    return isVerified && !precedesNamed;
  });
}

/**
 * Returns the usable backups of the one cluster in `matches`, sorted by index. Throws if several
 * clusters match, or if there is no such backup.
 */
function backupsOfOnlyMatch(
  matches: readonly History[],
  usable: readonly Backup[],
  target: Target,
): Backup[] {
  const ids = matches.map(({ clusterId }) => clusterId);
  const fix = ["name a backup of the intended cluster with --file NAME; see raft backup ls"];
  if (ids.length > 1) {
    const why = [`it matches the clusters ${ids.join(" and ")}`];
    throw new RefusedError("That point is ambiguous", why, { fix });
  }
  const backups = usable.filter(({ clusterId }) => clusterId === ids[0]);
  if (backups.length === 0) {
    const message = `That point belongs to cluster ${ids[0]}, which has no verified backup`;
    const before = "index" in target ? [] : earlierClusterAdvice(usable, target.timeMs);
    throw new NotFoundError(message, { fix: [...fix, ...before] });
  }
  return backups.sort((a, b) => a.index - b.index);
}

/** Returns the highest index and the latest time in a cluster's backups and recent chunks. */
export async function endOf(io: DestinationIo, { clusterId, backups }: History): Promise<Point> {
  const chunks = await listRecent(io, clusterId, latestVerifiedBackup(backups)?.index ?? 0);
  const end = { index: 0, timeMs: 0 };
  for (const { index, timeMs } of [...backups, ...chunks]) {
    end.index = Math.max(end.index, index);
    end.timeMs = Math.max(end.timeMs, timeMs);
  }
  return end;
}

/**
 * Returns when the cluster first wrote to the destination. It may have been created earlier.
 * `record` is the file with its members and lineage, and is null if that is missing or damaged.
 */
function startMsOf({ record, backups }: History): number {
  return Math.min(record?.lineage.sinceMs ?? Infinity, backups[0]?.timeMs ?? Infinity);
}

/** Returns the ancestors of `own` and the abandoned clusters, oldest first, and then `own`. */
function timelineOf(own: History, all: readonly History[]): History[] {
  const ancestors = ancestorsOf(own.clusterId, all);
  const isAbandoned = (one: History): boolean =>
    !one.isRetired && startMsOf(one) < startMsOf(own) &&
    ancestorsOf(one.clusterId, all).some((id) => ancestors.includes(id));
  const earlier = all.filter((one) => ancestors.includes(one.clusterId) || isAbandoned(one));
  return [...earlier.sort((a, b) => startMsOf(a) - startMsOf(b)), own];
}

/**
 * Returns the clusters that may have been in use at that time. Normally, this is only the one that
 * started last before it. Several results mean that the time is ambiguous.
 */
async function clustersAtTime(
  io: DestinationIo,
  timeline: readonly History[],
  timeMs: number,
): Promise<History[]> {
  const started = timeline.filter((one) => startMsOf(one) <= timeMs);
  // A time before all clusters goes to the oldest one, whose archive then decides if it is
  // reachable.
  const candidate = started.pop() ?? timeline[0]!;
  const current = timeline.at(-1)!;
  if (candidate === current) return [current];

  // The next cluster may have accepted writes before it could reach the destination. If it already
  // existed at the time, and the candidate had stopped writing, the time belongs to the next
  // cluster.
  const next = timeline[timeline.indexOf(candidate) + 1]!;
  const nextExisted = (next.record?.lineage.createdMs ?? Infinity) <= timeMs;
  if (nextExisted && (await endOf(io, candidate)).timeMs < timeMs) return [next];

  // An older cluster also matches if it wrote after the time, because both were running then. An
  // abandoned candidate may have been only a trial, while the older cluster stayed in use but was
  // idle. In that case, any write since the candidate's start makes the older cluster match.
  const isAbandoned = !ancestorsOf(current.clusterId, timeline).includes(candidate.clusterId);
  const sinceMs = isAbandoned ? startMsOf(candidate) : timeMs;
  const matches = [candidate];
  for (const other of started.filter(({ isRetired }) => !isRetired)) {
    if ((await endOf(io, other)).timeMs > sinceMs) matches.push(other);
  }
  return matches;
}

/**
 * Returns the clusters that have the index. The current cluster takes precedence if it has a backup
 * at or before it. If none has the index, this returns the nearest cluster, so that the later error
 * can suggest reachable points from its archive.
 */
async function clustersWithIndex(
  io: DestinationIo,
  timeline: readonly History[],
  index: Index,
): Promise<History[]> {
  const started = timeline.filter(({ backups }) => backups.some((one) => one.index <= index));
  const nearest = started.at(-1) ?? timeline[0]!;
  if (nearest === timeline.at(-1)) return [nearest];
  const matches = [];
  for (const cluster of started) {
    const end = await endOf(io, cluster);
    if (end.index >= index) matches.push(cluster);
  }
  return matches.length > 0 ? matches : [nearest];
}

/**
 * Calls `indexAt`. If the archive does not cover the time, the error suggests the nearest points
 * that can be restored. If the archive ends before the time, this warns.
 */
async function findIndex(
  archive: Archive,
  { timeMs, usable, warn }: Pick<ReplayRequest, "warn"> & { timeMs: number; usable: Backup[] },
): Promise<Index> {
  const index = await indexAt(archive, timeMs).catch((error) => {
    if (!(error instanceof NotFoundError)) throw error;
    const before = archive.backups.findLast((one) => one.timeMs <= timeMs);
    // The search starts just after that backup, or at index 0 if the time precedes all backups.
    const nearest = nearestPoints(archive, (before?.index ?? -1) + 1);
    // After a backup, the first of the nearest points has at least the data of that backup.
    const fix = before === undefined
      ? [...earlierClusterAdvice(usable, timeMs), ...nearest]
      : nearest.toSpliced(1, 0, lastBackupAdvice(before));
    throw new NotFoundError(error.message, { fix });
  });
  // `--at latest` (an infinite time) requests the end of the archive, so it needs no warning.
  if (timeMs < Infinity && index === archive.chunks.at(-1)?.index) {
    warn(
      "the archive ends before that time: either nothing was written since, or the newest " +
        "changes are not archived yet",
    );
  }
  return index;
}

/**
 * Returns the ways to restore an earlier cluster, if the cluster of that time had no backup yet.
 * The way that loses less data is first.
 */
function earlierClusterAdvice(backups: readonly Backup[], timeMs: number): string[] {
  const last = backups.findLast((one) => one.timeMs <= timeMs);
  if (last === undefined) return [];
  return [
    `to apply the archive of the earlier cluster ${last.clusterId}, ` +
    `add --file ${shellQuote(last.file)}`,
    lastBackupAdvice(last),
  ];
}

function lastBackupAdvice({ timeMs, file }: Backup): string {
  const time = new Date(timeMs).toISOString();
  return `for the last backup before that time, ${time}, ` +
    `replace --at with --file ${shellQuote(file)}`;
}
