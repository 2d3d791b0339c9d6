/**
 * Monitors the backup destination. Every node lists the destination periodically, and the leader
 * keeps its cluster's membership record (membership_record.ts) up to date.
 *
 * If a leader sees a new file from another cluster, it writes a new record in response. Two
 * clusters that cannot reach each other over the network therefore keep seeing each other's new
 * files for as long as both are running.
 *
 * @module
 */
import { BACKUP_POLL_MS } from "../../../base/limits.ts";
import type { BackedUpNode, ClusterAtDestination } from "../../node/options/node_wiring.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { ClusterId, Index } from "../../../base/types.ts";
import type { Note } from "../../../base/note_codes.ts";
import {
  emptyStartAdvice,
  foreignBackupAdvice,
  lostPeriodAdvice,
  retiredAdvice,
} from "../destination/backup_advice.ts";
import { type BackupKeeperOptions, errorWithFix } from "./backup_keeper.ts";
import {
  type Backup,
  clusterFilePrefix,
  latestVerifiedBackup,
} from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { readHistories, readRecordedMembers, ScanCache } from "../restore/destination_survey.ts";
import { findForeignBackup, ForeignBackupError } from "../destination/foreign_backups.ts";
import {
  ancestorsOf,
  firstLineage,
  forkRevisionOf,
  type History,
  lastWritePosition,
  nextLineage,
  outrankingHistories,
} from "../destination/histories.ts";
import {
  type ClusterLineage,
  encodeRecord,
  type MembershipRecord,
  parseRecordName,
  recordFileName,
  retiredMarkerName,
} from "../destination/membership_record.ts";
import type { PolledListing } from "../destination/polled_listing.ts";
import { endOf } from "../restore/replay_plan.ts";
import { RestoreCheck, type RestoreCheckOptions } from "./restore_check.ts";
import { DeniedError } from "../../../base/errors.ts";

/** How often to check whether the configuration or the leadership has changed. */
const TICK_MS = 250;

/** The listing interval after a failure, or while another cluster is writing. */
const BUSY_POLL_MS = 2_000;

/**
 * How long a cluster counts as running after a new file from it appears. The other cluster may list
 * the destination only every 10 s.
 */
const EVIDENCE_MS = BACKUP_POLL_MS + 3 * BUSY_POLL_MS;

export interface WatchOptions extends RestoreCheckOptions, Pick<BackupKeeperOptions, "everyMs"> {
  /** True if `--new` was given. */
  readonly allowNew: boolean;
  /** Without it, only the SQL store has an archive. */
  readonly archiveKeys?: boolean;
  readonly listing: PolledListing;
}

export class DestinationWatch {
  readonly #node: BackedUpNode;
  readonly #options: WatchOptions;
  readonly #io: DestinationIo;
  readonly #restoreCheck: RestoreCheck;
  readonly #cache = new ScanCache();
  /** The result of the last listing, plus any record that this node has written since. */
  #histories: readonly History[] = [];
  /**
   * The last known lineage. It is cached in case a different file system is mounted at the
   * destination.
   */
  #lineage: ClusterLineage | null = null;
  /** When each other cluster's newest file appeared, by the monotonic clock. */
  readonly #lastWriteSeenAtMs = new Map<ClusterId, number>();
  #otherClusters: readonly Omit<ClusterAtDestination, "isWriting">[] = [];
  /** True if a new record must be written even if its content is unchanged. */
  #needsRecord = true;
  /** True if any listing so far has contained no backups of other clusters. */
  #sawNoOtherBackups = false;
  #foreignBackup: Backup | null = null;
  #alarm: string | null = null;
  #lastLoggedConflict: string | null = null;
  #isFailing = false;
  #pollQueue: Promise<unknown> = Promise.resolve();

  constructor(node: BackedUpNode, options: WatchOptions) {
    this.#node = node;
    this.#options = options;
    this.#io = options.destination.open(node.stopping, { failsFast: true });
    this.#restoreCheck = new RestoreCheck(node, options);
  }

  /** Any note marks the cluster as unhealthy. */
  get notes(): Note[] {
    const { note, keys: { settingNote } } = this.#restoreCheck;
    const first: Note | null = this.#conflict === null
      ? note
      : { code: "backup_conflict", message: `ALARM: ${this.#conflict}` };
    return [first, settingNote].filter((one) => one !== null);
  }

  /** True if this node would refuse to write backups because of its key setting. */
  get lacksWritingKey(): boolean {
    return this.#restoreCheck.keys.refusesWrites;
  }

  /** A later restore does not end the finding about an earlier one. */
  get lossNotes(): Note[] {
    const ownId = this.#node.cluster.clusterId;
    return [ownId, ...this.ancestorIds].flatMap((id): Note[] => {
      const history = this.#histories.find(({ clusterId }) => clusterId === id);
      const lost = history?.record?.lineage.lost ?? (id === ownId ? this.#node.restore : undefined);
      if (!lost?.lostToMs || history?.isCleared) return [];
      const message = lostPeriodAdvice(this.#options.destination.name, id, lost);
      return [{ code: "restore_incomplete", message }];
    });
  }

  get ancestorIds(): ClusterId[] {
    return ancestorsOf(this.#node.cluster.clusterId, this.#histories);
  }

  get forkRevision(): Index {
    const own = this.#ownHistory;
    return own === undefined ? 0 : forkRevisionOf(own, this.#histories);
  }

  get otherClusters(): ClusterAtDestination[] {
    return this.#otherClusters.map((one) => ({
      ...one,
      isWriting: this.#hasWrittenRecently(one.clusterId),
    }));
  }

  /** Runs until the node stops. Never rejects. */
  async run(): Promise<void> {
    const { runtime: { clock }, everyMs } = this.#options;
    const { stopping: signal, leads, membership } = this.#node;
    let nextMs = 0;
    let polledMs = 0;
    let ledIndex = null;
    for (; !signal.aborted; await pause(TICK_MS, { clock, signal })) {
      const before: number | null = ledIndex;
      ledIndex = leads() ? membership().index : null;
      // Clear a finding soon after it is fixed.
      const { note, keys } = this.#restoreCheck;
      const hasFinding = note !== null || keys.settingNote !== null || this.lossNotes.length > 0;
      if (hasFinding) nextMs = Math.min(nextMs, polledMs + BUSY_POLL_MS);
      if (clock.nowMs() < nextMs && (ledIndex === null || ledIndex === before)) continue;
      await this.#enqueuePoll().catch(() => {});
      const isBusy = this.#isFailing || this.otherClusters.some(({ isWriting }) => isWriting);
      nextMs = clock.nowMs() + Math.min(everyMs, isBusy ? BUSY_POLL_MS : BACKUP_POLL_MS);
      polledMs = clock.nowMs();
    }
  }

  /**
   * Writes this cluster's membership record if it is missing. Rejects if that fails while another
   * cluster uses the destination, because a backup without a record could supersede that cluster's
   * backups. Also rejects if another cluster with the same id has written a backup. Returns the
   * index of this cluster's latest backup, or 0.
   */
  async beforeBackup(): Promise<Index> {
    this.#options.listing.forget();
    await this.#enqueuePoll().catch((error) => {
      const isAlone = this.#histories.every((one) => one === this.#ownHistory || one.isRetired);
      if (!isAlone && !this.#ownHistory?.record) throw error;
    });
    if (this.#foreignBackup !== null) throw new ForeignBackupError(this.#foreignBackup);
    return latestVerifiedBackup(this.#ownHistory?.backups ?? [])?.index ?? 0;
  }

  /**
   * Rejects on a former leader whose cluster has been restored or recovered in the meantime. Its
   * backup would look like a fork, and `--restore latest` could no longer choose a history.
   */
  async beforeBackupEnds(): Promise<void> {
    const { leads, cluster: { clusterId } } = this.#node;
    if (leads()) return;
    await this.#enqueuePoll().catch(() => {});
    const successor = this.#histories.find(({ isRetired, record }) =>
      !isRetired && record?.lineage.supersedes.some((one) => one.clusterId === clusterId)
    );
    if (successor === undefined) return;
    throw new DeniedError(
      `Cannot finish the backup: cluster ${successor.clusterId} has replaced this cluster`,
      { fix: ["stop this node, or join it to the new cluster"] },
    );
  }

  get #conflict(): string | null {
    const { note } = this.#restoreCheck;
    return this.#alarm ?? (note?.code === "backup_conflict" ? note.message : null);
  }

  get #ownHistory(): History | undefined {
    return this.#histories.find(({ clusterId }) => clusterId === this.#node.cluster.clusterId);
  }

  #hasWrittenRecently(clusterId: ClusterId): boolean {
    const seenMs = this.#lastWriteSeenAtMs.get(clusterId) ?? -Infinity;
    return this.#options.runtime.clock.nowMs() - seenMs < EVIDENCE_MS;
  }

  #enqueuePoll(): Promise<void> {
    const polled = this.#pollQueue.then(() => this.#poll());
    this.#pollQueue = polled.then(() => this.#isFailing = false, (error) => {
      if (this.#isFailing || this.#node.stopping.aborted) return;
      this.#isFailing = true;
      const fields = { place: this.#options.destination.name, reason: errorWithFix(error) };
      this.#node.logger.warn(
        "Cannot check the membership record at the backup destination; retrying",
        { event: "membership_record_failed", ...fields },
      );
    });
    return polled;
  }

  async #poll(): Promise<void> {
    const { listing } = this.#options;
    const { clusterName } = this.#node.cluster;
    const histories = await readHistories(this.#io, clusterName, this.#cache, listing)
      .catch((error) => {
        // During an outage, the numbers in new names can move past the ranges that are polled.
        listing.forget();
        this.#restoreCheck.listingFailed(error);
        throw error;
      });
    this.#detectOtherWriters(histories);
    this.#histories = histories;
    this.#sawNoOtherBackups ||= histories.every((one) =>
      one === this.#ownHistory || one.backups.length === 0
    );
    try {
      await this.#detectForeignBackup();
      // Leave the record unchanged if it describes another cluster with the same id.
      if (this.#foreignBackup === null) await this.#updateRecord();
    } finally {
      this.#updateAlarm();
      void this.#restoreCheck.checkListing(this.#histories, this.#cache).then(() =>
        this.#logConflict()
      );
    }
    for (const { clusterId, lastBackup } of this.#otherClusters) {
      const isRetired = histories.some((one) => one.clusterId === clusterId && one.isRetired);
      if (isRetired) this.#node.onRetired?.(clusterId, lastBackup?.index ?? 0);
    }
    const others = [];
    for (const history of this.#histories) {
      if (history === this.#ownHistory || history.isRetired) continue;
      const members = await readRecordedMembers(this.#io, history, this.#cache);
      const last = history.backups.findLast(({ isVerified }) => isVerified);
      others.push({
        clusterId: history.clusterId,
        addresses: members.map(({ address }) => address),
        lastBackup: last === undefined ? null : { timeMs: last.timeMs, index: last.index },
      });
    }
    this.#otherClusters = others;
  }

  /** Keeps the previous result while this node cannot confirm its membership. */
  async #detectForeignBackup(): Promise<void> {
    const backups = this.#ownHistory?.backups ?? [];
    const known = this.#node.confirmedMembership();
    if (known === null) return;
    const { headers } = this.#cache;
    this.#foreignBackup = await findForeignBackup(this.#io, { backups, known, headers });
  }

  /** Detects the other clusters that have written since the previous listing. */
  #detectOtherWriters(histories: readonly History[]): void {
    const ownBefore = this.#ownHistory;
    const own = histories.find(({ clusterId }) => clusterId === ownBefore?.clusterId);
    if (ownBefore === undefined || own === undefined) return;
    // Ignore files that are older than this cluster's own files. They may have appeared only
    // because a network share was mounted.
    const floor = lastWritePosition(ownBefore);
    if (floor.sequence === 0 || lastWritePosition(own).sequence < floor.sequence) return;
    for (const history of histories.filter((one) => one !== own && !one.isRetired)) {
      const { clusterId, sequence, backupNumber } = lastWritePosition(history);
      const earlier = this.#histories.find((one) => one.clusterId === clusterId);
      const before = earlier === undefined
        ? { sequence: 0, backupNumber: 0 }
        : lastWritePosition(earlier);
      const hasWritten = (sequence > before.sequence && sequence >= floor.sequence) ||
        (backupNumber > before.backupNumber && backupNumber >= floor.backupNumber);
      if (!hasWritten) continue;
      this.#lastWriteSeenAtMs.set(clusterId, this.#options.runtime.clock.nowMs());
      this.#needsRecord = true;
    }
  }

  async #updateRecord(): Promise<void> {
    const { leads, membership, formerClusterIds, restore } = this.#node;
    const own = this.#ownHistory;
    const stored = own?.record ?? null;
    // Only the node that ran the restore knows the source cluster, so it writes the record even as
    // a follower.
    const lacksSource = formerClusterIds.length > 0 && !stored?.lineage.sources.length;
    let lineage = stored === null || lacksSource
      ? { ...this.#firstLineage(), ...await this.#restoredPoint() }
      : nextLineage(own!, stored.lineage, this.#histories);
    // This also completes a record that release 0.5.0 has written.
    if (restore !== undefined) lineage = { ...lineage, createdMs: restore.timeMs };
    if (this.#options.archiveKeys || (stored?.lineage ?? this.#lineage)?.archivesKeys) {
      lineage = { ...lineage, archivesKeys: true };
    }
    if (stored !== null) this.#lineage = lineage;
    if (!leads() && !lacksSource) return;
    const record = { ...membership(), lineage };
    if (record.members.length === 0) return;
    if (!this.#needsRecord && JSON.stringify(record) === JSON.stringify(stored)) return;
    await this.#writeMembershipRecord(record);
  }

  #firstLineage(): ClusterLineage {
    const { cluster: { clusterId }, formerClusterIds } = this.#node;
    const known = this.#lineage;
    const sources = formerClusterIds.length > 0 ? formerClusterIds : known?.sources ?? [];
    const sinceMs = known?.sinceMs ?? Math.floor(this.#options.runtime.clock.wallMs());
    const origin = this.#inferClusterOrigin(sources.length > 0);
    return firstLineage({ clusterId, origin, sinceMs, sources }, this.#histories);
  }

  async #restoredPoint(): Promise<Pick<ClusterLineage, "cut" | "lost">> {
    const { restore } = this.#node;
    if (restore === undefined) return {};
    const { formerClusterId, index, lostFromMs, lostToMs } = restore;
    if (lostToMs) return { lost: { lostFromMs, lostToMs } };
    const old = this.#histories.find(({ clusterId }) => clusterId === formerClusterId);
    if (!old || restore.isAutomatic || restore.event !== "restored") return {};
    // An unreadable archive must not delay the first backup, which makes the cut unnecessary.
    const end = await endOf(this.#io, old).then((end) => ({ endIndex: end.index }), () => ({}));
    return { cut: { ...lastWritePosition(old), index, ...end } };
  }

  #inferClusterOrigin(hasSources: boolean): ClusterLineage["origin"] {
    const own = this.#ownHistory;
    const hasBackups = own?.backups.some(({ isVerified }) => isVerified) ?? false;
    const known = this.#lineage?.origin;
    if (hasSources) return hasBackups && known !== "restored" ? "existing" : "restored";
    if (known !== undefined) return known;
    if (own?.recordFiles.at(-1)?.isHeld) return "empty";
    if (hasBackups) return "existing";
    return this.#options.allowNew && !this.#options.restoreLatest ? "new" : "empty";
  }

  async #writeMembershipRecord(record: MembershipRecord): Promise<void> {
    const { clusterName, clusterId } = this.#node.cluster;
    const own = this.#ownHistory;
    // A record may refer to a cluster whose files were deleted by hand, so count those numbers too.
    const positions = this.#histories.flatMap((one) => [
      lastWritePosition(one),
      ...one.record?.lineage.supersedes ?? [],
    ]);
    const name = {
      sequence: Math.max(0, ...positions.map(({ sequence }) => sequence)) + 1,
      clusterId,
      token: this.#options.runtime.random.uint32().toString(16).padStart(8, "0"),
      isHeld: record.lineage.yieldsTo.length > 0,
    };
    const file = recordFileName(clusterName, name);
    const bytes = encodeRecord(record);
    this.#lineage = record.lineage;
    await this.#io.write(file, { totalBytes: bytes.length, chunks: [bytes] });
    this.#needsRecord = false;
    const { backups = [], isRetired = false, recordFiles: outdated = [] } = own ?? {};
    this.#histories = [
      ...this.#histories.filter((one) => one !== own),
      { ...own, clusterId, backups, isRetired, record, recordFiles: [{ ...name, file }] },
    ];
    // The credentials may lack delete permission, and an outdated record is harmless.
    try {
      for (const one of outdated) await this.#io.remove(one.file);
      const unfinished = await this.#io.listUnfinished(clusterFilePrefix(clusterName));
      for (const { name: left, discard } of unfinished) {
        const other = parseRecordName(left);
        if (other?.clusterId === clusterId && other.sequence < name.sequence) await discard();
      }
    } catch (error) {
      this.#node.logger.debug(
        "Cannot delete an outdated membership record from the backup destination",
        { event: "membership_record_not_deleted", reason: errorWithFix(error) },
      );
    }
  }

  #blockingClusterIds(): readonly ClusterId[] {
    const own = this.#ownHistory;
    if (own?.record) {
      return outrankingHistories(own, this.#histories).map(({ clusterId }) => clusterId);
    }
    // This cluster has no record, perhaps because the share is read-only or not yet mounted on the
    // leader. Use the lineage that its first record would have.
    return this.#sawNoOtherBackups ? this.#firstLineage().yieldsTo : [];
  }

  #logConflict(): void {
    const reason = this.#conflict;
    if (reason !== null && reason !== this.#lastLoggedConflict) {
      this.#node.logger.error(
        "Backup conflict: an automatic restore would not use this cluster's backups",
        { event: "backup_conflict", reason },
      );
    }
    this.#lastLoggedConflict = reason;
  }

  #updateAlarm(): void {
    const { clusterName, clusterId } = this.#node.cluster;
    const destination = this.#options.destination.name;
    const own = this.#ownHistory;
    const holderIds = this.#blockingClusterIds();
    let alarm = holderIds.length > 0 ? emptyStartAdvice(destination, holderIds) : null;
    if (own?.isRetired) {
      alarm = retiredAdvice(destination, retiredMarkerName(clusterName, clusterId));
    }
    if (this.#foreignBackup !== null) alarm = foreignBackupAdvice(destination, this.#foreignBackup);
    this.#alarm = alarm;
  }
}
