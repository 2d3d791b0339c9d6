/**
 * Runs scheduled backups alongside a node. A process may start several nodes in sequence, but only
 * one runs at a time.
 *
 * @module
 */
import type { RetentionPolicy } from "../../../base/text/retention_policy.ts";
import { SNAPSHOT_READ_BYTES } from "../../../core/storage/snapshots/snapshot_file.ts";
import type { BackedUpNode, NodeBackups } from "../../node/options/node_wiring.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Note } from "../../../base/note_codes.ts";
import { openArchives, periodsOf } from "../archive/archive.ts";
import { Archiver } from "./archiver.ts";
import { BackupKeeper } from "./backup_keeper.ts";
import type { Destination, DestinationIo } from "../destination/destination.ts";
import { DestinationWatch, type WatchOptions } from "./destination_watch.ts";
import { retireCluster } from "../destination/membership_record.ts";
import { PolledListing } from "../destination/polled_listing.ts";
import { listBackups, type OpenedSnapshot } from "../take_backup.ts";

/** How long to wait for the cleanup of an aborted upload after the node stops. */
const CLEANUP_MS = 1_000;
/** A list of periods is reused for this long, plus a multiple of the time that the listing took. */
const PERIODS_MS = 10_000;
const PERIODS_REUSE_FACTOR = 5;

export interface ScheduleOptions
  extends Pick<WatchOptions, "restoreLatest" | "allowNew" | "archiveKeys" | "refusesRestore"> {
  readonly runtime: Runtime;
  readonly destination: Destination;
  readonly everyMs: number;
  /** Null keeps all backups. */
  readonly keep: RetentionPolicy | null;
  /** Without it, or with 0, nothing is archived. */
  readonly archiveKeepMs?: number;
}

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  /** Resolves when the backup tasks of the most recently started node have finished. */
  #tasksFinished: Promise<unknown> = Promise.resolve();

  constructor(options: ScheduleOptions) {
    this.#options = options;
  }

  /** Starts the backup tasks, which run until the node stops. */
  start(node: BackedUpNode): NodeBackups {
    const { runtime: { clock }, destination, everyMs, archiveKeepMs, archiveKeys } = this.#options;
    const listing = new PolledListing(node.cluster.clusterName, clock);
    const watch = new DestinationWatch(node, {
      ...this.#options,
      listing,
      onNoBackup: () => keeper.forgetLastBackup(),
    });
    const openSnapshot = async (): Promise<OpenedSnapshot> => {
      await watch.beforeBackup();
      return await openNodeSnapshot(node, watch);
    };
    const io = destination.open(node.stopping, { failsFast: true });
    const deps = { ...node, clock, io, checkDestination: () => watch.beforeBackup() };
    const { changes } = node;
    const isArchived = changes && archiveKeepMs && (changes.hasDatabase || archiveKeys);
    const archive = isArchived ? new Archiver({ ...deps, ...changes }) : undefined;
    const keeper: BackupKeeper = new BackupKeeper({
      ...this.#options,
      archive,
      listing,
      logger: node.logger,
      isWriter: node.leads,
      wouldEndangerTransfer: node.wouldEndangerTransfer,
      isRestorer: node.formerClusterIds.length > 0,
      source: () => Promise.resolve({ ...node.cluster, openSnapshot }),
    });
    this.#tasksFinished = Promise.all([keeper.run(node.stopping), watch.run(), archive?.run()]);
    const lateNotes = (): Note[] => [...keeper.notes, ...archive?.notes ?? []];
    return {
      everyMs,
      hasArchive: archive !== undefined,
      get notes() {
        // The keeper's note on a late backup has the more specific reason.
        const late = lateNotes();
        return [
          ...watch.notes.filter(({ code }) => code !== late[0]?.code),
          // The remedy for a missing key is a rolling restart, which the other codes would block.
          ...late.map((note): Note =>
            watch.lacksWritingKey ? { ...note, code: "backup_key" } : note
          ),
          ...watch.lossNotes,
        ];
      },
      get readings() {
        const codes = this.notes.map(({ code }) => code);
        return {
          ...keeper.readings,
          isLate: lateNotes().length > 0 || codes.includes("backup_late"),
          hasConflict: codes.includes("backup_conflict"),
          hasKeyProblem: codes.includes("backup_key"),
        };
      },
      get otherClusters() {
        return watch.otherClusters;
      },
      get ancestorIds() {
        return watch.ancestorIds;
      },
      get forkRevision() {
        return watch.forkRevision;
      },
      listPeriods: periodLister(node, io, clock),
      flushAfter: (drained, waitMs) => archive?.flushAfter(drained, waitMs) ?? drained,
      retire: () => {
        const unstoppable = destination.open(new AbortController().signal, { failsFast: true });
        return retireCluster(unstoppable, node.cluster);
      },
    };
  }

  /** Resolves when unfinished writes are cleaned up, or after a short timeout. */
  async awaitCleanup(): Promise<void> {
    const done = new AbortController();
    void this.#tasksFinished.finally(() => done.abort());
    await pause(CLEANUP_MS, { clock: this.#options.runtime.clock, signal: done.signal });
  }
}

function periodLister(
  { cluster }: BackedUpNode,
  io: DestinationIo,
  clock: Runtime["clock"],
): NodeBackups["listPeriods"] {
  let periods: ReturnType<NodeBackups["listPeriods"]>;
  let expiresAtMs = -Infinity;
  return () => {
    if (clock.nowMs() < expiresAtMs) return periods;
    expiresAtMs = Infinity;
    const startMs = clock.nowMs();
    return periods = listBackups(io, cluster.clusterName)
      .then((all) => openArchives(io, all.filter((one) => one.clusterId === cluster.clusterId)))
      .then((archives) => archives.flatMap(periodsOf))
      .finally(() => {
        const tookMs = clock.nowMs() - startMs;
        expiresAtMs = clock.nowMs() + PERIODS_MS + PERIODS_REUSE_FACTOR * tookMs;
      });
  };
}

async function openNodeSnapshot(
  node: BackedUpNode,
  watch: DestinationWatch,
): Promise<OpenedSnapshot> {
  const reader = await node.openSnapshot();
  const { meta, totalBytes } = reader.snapshot;
  return {
    origin: "this node",
    index: meta.lastIncludedIndex,
    totalBytes,
    async *chunks() {
      for (let offset = 0; offset < totalBytes; offset += SNAPSHOT_READ_BYTES) {
        if (offset + SNAPSHOT_READ_BYTES >= totalBytes) await watch.beforeBackupEnds();
        yield await reader.read(offset, SNAPSHOT_READ_BYTES);
      }
    },
    close: () => reader.close(),
  };
}
