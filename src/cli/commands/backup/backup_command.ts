/**
 * The commands `raft backup run`, `ls`, `retire` and `clear-alarm`.
 *
 * @module
 */
import { periodsOf } from "../../../server/backup/archive/archive.ts";
import { listOutline } from "../../../server/backup/archive/archive_listing.ts";
import { ambiguityAdvice } from "../../../server/backup/destination/backup_advice.ts";
import { BackupKeeper, errorWithFix } from "../../../server/backup/schedule/backup_keeper.ts";
import {
  type Backup,
  backupsInListing,
  clusterFilePrefix,
  parseBackupName,
  parseClusterName,
} from "../../../server/backup/destination/backup_names.ts";
import type { Destination } from "../../../server/backup/destination/destination.ts";
import { readHistories } from "../../../server/backup/restore/destination_survey.ts";
import {
  outrankingHistories,
  resolveHistories,
} from "../../../server/backup/destination/histories.ts";
import {
  clearLostPeriod,
  parseRecordName,
  retireCluster,
} from "../../../server/backup/destination/membership_record.ts";
import {
  type BackupSource,
  listBackups,
  pruneBackups,
  takeBackup,
  type TakenBackup,
} from "../../../server/backup/take_backup.ts";
import type { RetentionPolicy } from "../../../base/text/retention_policy.ts";
import { duration, optional, retention, settings, text } from "../../flags/settings.ts";
import { storeSettings } from "../../flags/store_settings.ts";
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { NotFoundError } from "../../../base/errors.ts";
import { BACKUP_EVERY_MS_MIN } from "../../../base/limits.ts";
import type { LogFields } from "../../../base/logger.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { type Cluster, connectCluster } from "../../cluster_client.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { interruptible, onStopSignals } from "../../terminal.ts";
import { destArgument, explainOutage } from "./backup_arguments.ts";
import { openDownload } from "../snapshot/open_download.ts";
import { openDestination } from "./open_destination.ts";
import { alignColumns } from "../../format/draw_table.ts";

/** A null `keep` retains all backups. */
interface BackupTarget {
  readonly destination: Destination;
  readonly keep: RetentionPolicy | null;
}

function backupFields(backup: Backup): JsonObject {
  const { file, clusterName: cluster, clusterId, number, timeMs, index, bytes } = backup;
  const time = new Date(timeMs).toISOString();
  return { file, cluster, clusterId, number, time, index, bytes, verified: backup.isVerified };
}

function backupResult({ name }: Destination, backup: TakenBackup): CommandResult {
  const { bytes, index, file, checksum } = backup;
  return {
    document: { place: name, ...backupFields(backup), checksum },
    text: `saved and verified ${formatSize(bytes)} up to index ${index}: ${name}/${file}`,
  };
}

/** The source rejects a snapshot from any cluster other than the one that responds now. */
async function clusterBackupSource(
  context: CommandContext,
  cluster: Cluster,
): Promise<BackupSource> {
  const { timeoutMs } = context.globals;
  const { clusterId, clusterName } = await cluster.status({ timeoutMs });
  return {
    clusterId,
    clusterName,
    openSnapshot: async (signal) => {
      const download = await openDownload(context, { timeoutMs, signal });
      const { address: origin, index, totalBytes } = download.source;
      if (download.source.clusterId !== clusterId) {
        download.close();
        throw new CommandFailure(
          `the snapshot source ${origin} belongs to a different cluster than the node ` +
            "contacted first",
          {
            exit: ExitCode.denied,
            fix: [
              "list the nodes of only one cluster in --endpoints; if the cluster is still " +
              "forming, wait and check with raft status",
            ],
          },
        );
      }
      const chunks = (): AsyncIterable<Uint8Array> => download.chunks();
      return { origin, index, totalBytes, chunks, close: () => download.close() };
    },
  };
}

async function runOnce(
  context: CommandContext,
  { destination, keep }: BackupTarget,
): Promise<CommandResult> {
  const runtime = await context.runtime();
  const stopping = new AbortController();
  const { signal } = stopping;
  const visit = destination.open(signal);
  const source = await clusterBackupSource(context, await context.cluster());
  const removed: string[] = [];
  const prune = (): Promise<void> =>
    pruneBackups(visit, {
      ...source,
      keep,
      everyMs: null,
      nowMs: runtime.clock.wallMs(),
      onRetentionIgnored: (reason) => context.warn(`warning: ${reason}`),
      onRemoved: (file) => removed.push(file),
    }).catch((error) => {
      if (!signal.aborted) {
        context.warn(`warning: cannot delete old backups: ${errorWithFix(error)}`);
      }
    });
  const onPruneSkipped = (error: unknown): void =>
    context.warn(`warning: old backups were not deleted: ${errorWithFix(error)}`);
  const work = async (): Promise<CommandResult> => {
    const earlierBackups = await listBackups(visit, source.clusterName);
    context.reportWaiting("the backup", "it is being written, then read back for verification");
    const backup = await takeBackup(visit, {
      runtime,
      source,
      earlierBackups,
      signal,
      prune,
      onPruneSkipped,
    });
    const { document, text } = backupResult(destination, backup);
    const lines = [text, ...removed.map((file) => `removed ${file}`)];
    return { document: { ...document, removed }, text: lines.join("\n") };
  };
  return await interruptible(context, work, () => stopping.abort()).catch(explainOutage);
}

async function runOnSchedule(
  context: CommandContext,
  { destination, keep, everyMs }: BackupTarget & { readonly everyMs: number },
): Promise<void> {
  const runtime = await context.runtime();
  const stopping = new AbortController();
  // Fail immediately if the destination is misconfigured. Network errors may be temporary.
  await destination.open(stopping.signal).list(clusterFilePrefix("")).catch((error) => {
    if (!(error instanceof NetworkError)) throw error;
  });
  let cluster = await connectCluster({ runtime, ...context.connection });
  const logTo = (print: (line: string) => void) => (message: string, fields: LogFields = {}) => {
    const time = new Date(runtime.clock.wallMs()).toISOString();
    if (fields["event"] !== "backup") print(`${time} ${message}: ${fields["reason"]}`);
  };
  const warn = logTo(context.warn);
  const keeper = new BackupKeeper({
    runtime,
    destination,
    everyMs,
    keep,
    logger: { debug: () => {}, info: logTo(context.info), warn, error: warn },
    isWriter: () => true,
    source: () =>
      clusterBackupSource(context, cluster).catch(async (error) => {
        // A client is pinned to the first cluster id that it sees, and a restore changes the id.
        cluster.close();
        cluster = await connectCluster({ runtime, ...context.connection });
        throw error;
      }),
    onBackup: (backup) => void context.print(backupResult(destination, backup)).catch(() => {}),
  });
  const release = onStopSignals(context, () => {
    stopping.abort();
    cluster.close();
  });
  const intervalText = formatDuration(everyMs);
  context.info(
    `writing a backup to ${destination.name} every ${intervalText}; press Ctrl-C to stop`,
  );
  await keeper.run(stopping.signal).finally(release);
  cluster.close();
}

export const backupRun = declareCommand({
  name: "backup run",
  isConfirmationOnly: true,
  summary: "Back up to a directory or S3, once or on a schedule",
  description: "Writes a snapshot file, reads it back, and adds a .verified file if every byte " +
    "is correct.\n\n" +
    "With --every, a backup is taken whenever the destination has none for the current interval, " +
    "so a restart neither skips nor repeats a backup. Failures are reported and retried. For " +
    "--keep, periods without backups do not count. --timeout limits only the time to find a node.",
  examples: {
    "raft backup run /mnt/backups": "take one backup now",
    "raft backup run /mnt/backups --every 1h --keep 24h,7d,4w":
      "back up hourly; keep all for 24 hours, one per day for 7 days, one per week for 4 weeks",
    "raft backup run s3://backups/raft --s3-endpoint https://s3.example --s3-region us-east-1":
      "back up to S3, with RAFT_S3_ACCESS_KEY_ID and RAFT_S3_SECRET_ACCESS_KEY set",
  },
  canRunInShell: false,
  arguments: destArgument,
  options: settings({
    everyMs: optional(duration({
      flag: "every",
      summary: "Keep running, and take a backup at this interval",
      min: BACKUP_EVERY_MS_MIN,
      defaultNote: "once",
    })),
    keep: optional(
      retention({ summary: "Retention rule: which backups to keep", defaultNote: "keep all" }),
    ),
    ...storeSettings,
  }),
  async run(context, { arguments: { destination: pathOrUrl }, options: values }) {
    const { everyMs, keep = null } = values;
    const destination = await openDestination(context, { pathOrUrl, values });
    if (everyMs === undefined) return await runOnce(context, { destination, keep });
    await runOnSchedule(context, { destination, keep, everyMs });
    return { document: { stopped: true }, isPrinted: true };
  },
});

/**
 * Finds the latest backup of each cluster name, and labels the ids that `--restore latest` skips.
 */
async function findLatestBackups(
  context: CommandContext,
  destination: Destination,
  clusterNames: readonly string[],
): Promise<{ latest: Set<string>; labels: Map<string, "retired" | "held" | "ambiguous"> }> {
  const files = new Set<string>();
  const labels = new Map<string, "retired" | "held" | "ambiguous">();
  for (const clusterName of clusterNames) {
    const histories = await readHistories(destination.open(context.signal), clusterName);
    for (const one of histories) {
      if (one.isRetired) labels.set(one.clusterId, "retired");
      else if (outrankingHistories(one, histories).length > 0) labels.set(one.clusterId, "held");
    }
    const { latest } = resolveHistories(histories);
    if (latest.kind === "backup") files.add(latest.backup.file);
    if (latest.kind !== "ambiguous") continue;
    for (const clusterId of latest.clusterIds) labels.set(clusterId, "ambiguous");
    context.warn(`warning: ${ambiguityAdvice(destination.name, latest.clusterIds)}`);
  }
  return { latest: files, labels };
}

export const backupLs = declareCommand({
  name: "backup ls",
  summary: "List the backups and archived periods in a directory or S3",
  description: "Lists the oldest backup first, and needs no running cluster. --restore latest " +
    'uses the backup marked "latest". An "unverified" backup is still being written, or its ' +
    "writer was interrupted.",
  examples: {
    "raft backup ls /mnt/backups": "list the backups of all clusters",
    "raft backup ls /mnt/backups --cluster shop -o json": "list the backups of one cluster as JSON",
  },
  arguments: destArgument,
  options: settings(storeSettings),
  async run(context, { arguments: { destination: pathOrUrl }, options: values }) {
    const destination = await openDestination(context, { pathOrUrl, values });
    const { cluster } = context.globals;
    const prefix = cluster === undefined ? "" : clusterFilePrefix(cluster);
    const files = await destination.open(context.signal).list(prefix).catch(explainOutage);
    const all = backupsInListing(files);
    const records = files.flatMap(({ name }) => parseRecordName(name) ?? []);
    const clusterIds = [...all, ...records].map(({ clusterId }) => clusterId);
    const ofEach = [...new Set(all.map(({ clusterName }) => clusterName))]
      .sort((a, b) => a < b ? -1 : 1)
      .map((name) => all.filter(({ clusterName }) => clusterName === name));
    const { latest, labels } = await findLatestBackups(
      context,
      destination,
      ofEach.map((one) => one[0]!.clusterName),
    )
      .catch(explainOutage);
    const backups = ofEach.flat();
    const stateOf = ({ file, clusterId, isVerified }: Backup): string =>
      [isVerified ? "verified" : "unverified", latest.has(file) ? "latest" : labels.get(clusterId)]
        .filter((word) => word !== undefined).join(", ");
    const nowMs = (await context.runtime()).clock.wallMs();
    const columns = ["cluster", "time", "age", "index", "size", "state", "file"];
    const rows = backups.map((one) => [
      one.clusterName,
      new Date(one.timeMs).toISOString().replace(/\.\d+/, ""),
      one.timeMs > nowMs ? "-" : formatDuration(nowMs - one.timeMs),
      String(one.index),
      formatSize(one.bytes),
      stateOf(one),
      one.file,
    ]);
    const io = destination.open(context.signal);
    const archives = await Promise.all([...new Set(clusterIds)].map(async (clusterId) => {
      const backups = all.filter((one) => one.clusterId === clusterId)
        .sort((a, b) => a.index - b.index);
      return { io, clusterId, backups, chunks: await listOutline(io, clusterId, { backups }) };
    })).catch((error) => {
      context.warn(`warning: cannot list the archived periods: ${errorWithFix(error)}`);
      return [];
    });
    const sizes = archives.map(({ clusterId, chunks }) => (
      { clusterId, bytes: chunks.reduce((sum, { bytes }) => sum + bytes, 0) }
    )).filter(({ bytes }) => bytes > 0);
    const periods = archives.flatMap(periodsOf).filter(({ from, to }) => from !== to);
    const periodLines = sizes.flatMap(({ clusterId, bytes }) => {
      const ranges = periods.filter((one) => one.clusterId === clusterId)
        .map(({ from, to }) => `${from.time} to ${to.time}, index ${from.index} to ${to.index}`);
      const last = `${ranges.pop() ?? "no reachable period"}; total size ${formatSize(bytes)}`;
      return [...ranges, last].map((range) => `\narchive of ${clusterId}: ${range}`);
    });
    const whose = cluster === undefined ? "" : ` of cluster "${cluster}"`;
    return {
      document: {
        place: destination.name,
        backups: backups.map((one) => ({
          ...backupFields(one),
          latest: latest.has(one.file),
          ...(labels.has(one.clusterId) && { history: labels.get(one.clusterId)! }),
        })),
        periods,
        archives: sizes,
      },
      text: rows.length === 0
        ? `no backups${whose} at ${destination.name}`
        : alignColumns([columns.map((column) => column.toUpperCase()), ...rows]) +
          periodLines.join(""),
      table: { columns, rows },
    };
  },
});

async function nameOfCluster(
  context: CommandContext,
  destination: Destination,
  clusterId: string,
): Promise<string> {
  const visit = destination.open(context.signal);
  const { cluster } = context.globals;
  const files = await visit.list(cluster === undefined ? "" : clusterFilePrefix(cluster))
    .catch(explainOutage);
  const found = files.find(({ name }) =>
    (parseBackupName(name) ?? parseRecordName(name))?.clusterId === clusterId
  );
  if (found === undefined) {
    throw new NotFoundError(
      `${destination.name} has no files of a cluster with id "${clusterId}"`,
      {
        fix: [`the file names contain the ids: raft backup ls ${shellQuote(destination.name)}`],
      },
    );
  }
  return parseClusterName(found.name);
}

export const backupRetire = declareCommand({
  name: "backup retire",
  isConfirmationOnly: true,
  summary: "Exclude the backups of one cluster id from --restore latest",
  description: "Use this command if two clusters with the same name have written to one " +
    "destination. It clears the alarms about the retired cluster's backups, deletes nothing and " +
    "stops no node. To undo it, delete the .retired file.",
  examples: {
    "raft backup retire /mnt/backups 5f0c1d7e9a3b4c6d8e2f1a0b9c8d7e6f":
      "make --restore latest skip this cluster id; raft backup ls shows the ids",
  },
  arguments: settings({
    ...destArgument.shape,
    clusterId: text({
      placeholder: "CLUSTER_ID",
      summary: "The id of the cluster whose backups are excluded",
    }),
  }),
  options: settings(storeSettings),
  async run(context, { arguments: { destination: pathOrUrl, clusterId }, options: values }) {
    const destination = await openDestination(context, { pathOrUrl, values });
    const visit = destination.open(context.signal);
    const clusterName = await nameOfCluster(context, destination, clusterId);
    await retireCluster(visit, { clusterName, clusterId }).catch(explainOutage);
    return {
      document: { place: destination.name, cluster: clusterName, clusterId, retired: true },
      text: `retired cluster ${clusterId} at ${destination.name}: --restore latest now skips its ` +
        "backups, which were not deleted",
    };
  },
});

export const backupClearAlarm = declareCommand({
  name: "backup clear-alarm",
  isConfirmationOnly: true,
  summary: "Clear the health finding about writes that a restore has lost",
  description: "Records at the destination that you accept the loss that raft health reports as " +
    "restore_incomplete. The nodes read that record within seconds.",
  examples: {
    "raft backup clear-alarm /mnt/backups 5f0c1d7e9a3b4c6d8e2f1a0b9c8d7e6f":
      "clear the finding; raft health prints this command with the id",
  },
  arguments: settings({
    ...destArgument.shape,
    clusterId: text({ placeholder: "CLUSTER_ID", summary: "The id of the restored cluster" }),
  }),
  options: settings(storeSettings),
  async run(context, { arguments: { destination: pathOrUrl, clusterId }, options: values }) {
    const destination = await openDestination(context, { pathOrUrl, values });
    const clusterName = await nameOfCluster(context, destination, clusterId);
    const io = destination.open(context.signal);
    const histories = await readHistories(io, clusterName).catch(explainOutage);
    const record = histories.find((one) => one.clusterId === clusterId)?.record;
    if (record && !record.lineage.lost) {
      throw new NotFoundError(`Cluster ${clusterId} has no finding restore_incomplete`, {
        fix: ["raft health prints this command with the id of the restored cluster"],
      });
    }
    await clearLostPeriod(io, { clusterName, clusterId }).catch(explainOutage);
    return {
      document: { place: destination.name, cluster: clusterName, clusterId, cleared: true },
      text: `cleared the finding restore_incomplete of cluster ${clusterId}`,
    };
  },
});
