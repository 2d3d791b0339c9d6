/**
 * The backups that run beside the nodes of one process, one node at a time.
 *
 * @module
 */
import type { KeepRule } from "../../core/config/keep_rule.ts";
import { SNAPSHOT_SEND_BYTES_MAX } from "../../base/limits.ts";
import type { BackedUpNode, NodeBackups } from "../node/options/node_wiring.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { BackupKeeper } from "./backup_keeper.ts";
import type { BackupPlace } from "./backup_place.ts";
import { DestinationWatch } from "./destination_watch.ts";
import { retireCluster } from "./membership_record.ts";
import type { OpenedSnapshot } from "./take_backup.ts";

/** How long a stopped node waits for an upload to be aborted, in milliseconds. */
const CLEARING_MS = 1_000;

/** Where backups go, how often they are taken, and which are kept. */
export interface ScheduleOptions {
  readonly runtime: Runtime;
  readonly place: BackupPlace;
  readonly everyMs: number;
  /** Null keeps all backups. */
  readonly keep: KeepRule | null;
  /** True if the node was started with `--new` and without `--restore`. */
  readonly startsNewHistory: boolean;
}

/** Runs the backups and the membership records for each node that the process starts. */
export class BackupSchedule {
  readonly #options: ScheduleOptions;
  /** Resolves when the work for the last node has ended. */
  #kept: Promise<unknown> = Promise.resolve();

  constructor(options: ScheduleOptions) {
    this.#options = options;
  }

  /** Runs the schedule beside a node until that node stops. */
  keep(node: BackedUpNode): NodeBackups {
    const { place, everyMs } = this.#options;
    const watch = new DestinationWatch(node, this.#options);
    const openSnapshot = async (): Promise<OpenedSnapshot> => {
      await watch.beforeBackup();
      return await snapshotOf(node);
    };
    const keeper = new BackupKeeper({
      ...this.#options,
      logger: node.logger,
      writes: node.leads,
      source: () => Promise.resolve({ ...node.cluster, openSnapshot }),
    });
    this.#kept = Promise.all([keeper.run(node.stopping), watch.run()]);
    return {
      everyMs,
      get notes() {
        return [...watch.notes, ...keeper.notes];
      },
      get readings() {
        return { ...keeper.readings, hasConflict: watch.notes.length > 0 };
      },
      get otherClusters() {
        return watch.otherClusters;
      },
      retire: () => retireCluster(place.visit(new AbortController().signal), node.cluster),
    };
  }

  /** Resolves when unfinished writes are cleaned up, or after a short timeout. */
  async cleared(): Promise<void> {
    const done = new AbortController();
    void this.#kept.finally(() => done.abort());
    await pause(CLEARING_MS, { clock: this.#options.runtime.clock, signal: done.signal });
  }
}

async function snapshotOf(node: BackedUpNode): Promise<OpenedSnapshot> {
  const reader = await node.openSnapshot();
  const { meta, totalBytes } = reader.snapshot;
  return {
    origin: "this node",
    index: meta.lastIncludedIndex,
    totalBytes,
    async *chunks() {
      for (let offset = 0; offset < totalBytes; offset += SNAPSHOT_SEND_BYTES_MAX) {
        yield await reader.read(offset, SNAPSHOT_SEND_BYTES_MAX);
      }
    },
    close: () => reader.close(),
  };
}
