/**
 * Lists the backup destination while a node is starting. The listing is refreshed in the
 * background, so that a destination that hangs does not prevent the node from joining a running
 * cluster.
 *
 * @module
 */
import { listOutline } from "../backup/archive/archive_listing.ts";
import type { Backup } from "../backup/destination/backup_names.ts";
import { ScanCache, scanDestination } from "../backup/restore/destination_survey.ts";
import { ADDRESS_CHECK_TIMEOUT_MS, DISCOVERY_MS } from "../../base/limits.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { BackupFacts, BackupListing } from "../startup/startup_facts.ts";
import type { AutopilotOptions, BackupOptions } from "./autopilot_options.ts";

export interface ListingResult {
  readonly facts: BackupFacts;
  /** The backup that `--restore latest` would restore. */
  readonly latest: Backup | null;
  readonly error: Error | null;
}

export class StartupListing {
  readonly #options: AutopilotOptions;
  readonly #backups: BackupOptions;
  readonly #cache = new ScanCache();
  readonly #closing = new AbortController();
  #lastListing: ListingResult;
  /** The earliest time for the next listing. Infinity while a listing is in progress. */
  #nextListingAtMs = -Infinity;
  /** The backups and the newest chunks in the last successful listing. */
  #knownBackupFiles: ReadonlySet<string> | null = null;
  #newBackupAtMs: number | null = null;

  constructor(options: AutopilotOptions, backups: BackupOptions) {
    this.#options = options;
    this.#backups = backups;
    this.#lastListing = this.#buildListingResult({ kind: "pending" });
  }

  /** Returns the most recent listing. If a refresh is due, starts it and waits briefly. */
  async read(): Promise<ListingResult> {
    const { clock } = this.#options.runtime;
    if (clock.nowMs() >= this.#nextListingAtMs) await this.#refresh();
    const listed = this.#lastListing;
    if (this.#newBackupAtMs === null) return listed;
    const newBackupAgeMs = clock.nowMs() - this.#newBackupAtMs;
    return { ...listed, facts: { ...listed.facts, newBackupAgeMs } };
  }

  close(): void {
    this.#closing.abort();
  }

  async #refresh(): Promise<void> {
    const { clock } = this.#options.runtime;
    this.#nextListingAtMs = Infinity;
    const done = new AbortController();
    void this.#listDestination().catch((error: Error) =>
      this.#buildListingResult({ kind: "unreadable" }, { error })
    )
      .then((listed) => {
        this.#lastListing = listed;
        this.#nextListingAtMs = clock.nowMs() + DISCOVERY_MS;
        done.abort();
      });
    await pause(ADDRESS_CHECK_TIMEOUT_MS, { clock, signal: done.signal });
  }

  #noteNewFiles(backups: readonly Pick<Backup, "file" | "clusterId">[]): void {
    const { runtime, logger } = this.#options;
    const before = this.#knownBackupFiles;
    this.#knownBackupFiles = new Set(backups.map(({ file }) => file));
    const added = backups.findLast((one) => before?.has(one.file) === false);
    if (added === undefined) return;
    this.#newBackupAtMs = runtime.clock.nowMs();
    logger.info(
      "A running cluster has written to the backup destination, so the delay before an " +
        "automatic restore starts again",
      {
        event: "restore_wait_reset",
        clusterId: added.clusterId,
        file: added.file,
      },
    );
  }

  async #listDestination(): Promise<ListingResult> {
    const { runtime, clusterName } = this.#options;
    const visit = this.#backups.destination.open(this.#closing.signal, { failsFast: true });
    const { backups, latest, clusters } = await scanDestination(visit, {
      runtime,
      clusterName: this.#backups.restoreFrom ?? clusterName,
      cache: this.#cache,
    });
    // The files of a drill's original are no sign that this node's cluster is running.
    if (this.#backups.restoreFrom === undefined) {
      const chunks = [];
      for (const { clusterId } of clusters.filter(({ isCurrent }) => isCurrent)) {
        const from = backups.findLast((one) => one.clusterId === clusterId)?.index;
        const range = { from, isApproximate: true };
        // An unreadable archive fails a restore later, but must not prevent a join.
        const last = (await listOutline(visit, clusterId, range).catch(() => [])).at(-1);
        if (last !== undefined) chunks.push({ clusterId, file: last.file });
      }
      this.#noteNewFiles([...backups, ...chunks]);
    }
    return this.#buildListingResult({
      kind: "listed",
      latest: latest.kind,
      backupClusterIds: [...new Set(backups.map(({ clusterId }) => clusterId))],
      clusters: clusters.map(({ clusterId, isCurrent, members }) => ({
        clusterId,
        isCurrent,
        addresses: members.map(({ address }) => address).filter((address) => address !== ""),
      })),
    }, { latest: latest.kind === "backup" ? latest.backup : null });
  }

  #buildListingResult(
    listing: BackupListing,
    { latest = null, error = null }: Partial<ListingResult> = {},
  ): ListingResult {
    const { restoreLatest, allowNew, restoreAfterMs, restoreFrom } = this.#backups;
    const facts = { restoreLatest, allowNew, restoreAfterMs, restoreFrom, listing };
    return { facts, latest, error };
  }
}
