/**
 * Checks, on a running node, whether `--restore latest` would bring this cluster's data back. It
 * calls the functions that the restore itself uses, so the two cannot disagree. If the backups are
 * encrypted, it checks the keys even without `--restore latest`.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { ClusterId } from "../../../base/types.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { BackedUpNode } from "../../node/options/node_wiring.ts";
import { archiveFolder, type Chunk } from "../archive/archive_chunk.ts";
import { eachChunk } from "../archive/archive_listing.ts";
import { competitorsAdvice, unrestorableAdvice } from "../destination/backup_advice.ts";
import { errorWithFix } from "./backup_keeper.ts";
import { BackupKeyError } from "../encryption/backup_keys.ts";
import type { Backup } from "../destination/backup_names.ts";
import {
  type Destination,
  type DestinationIo,
  withoutDeniedFolders,
} from "../destination/destination.ts";
import { type ScanCache, verifyUnmarkedBackups } from "../restore/destination_survey.ts";
import { isMissing } from "../destination/file_head.ts";
import { type History, type LatestBackup, resolveHistories } from "../destination/histories.ts";
import { lacksKeyAdvice } from "../encryption/key_advice.ts";
import { KeyCheck } from "./key_check.ts";
import { openBackup } from "../restore/restore_backup.ts";

/** A single failed listing may be a network glitch. */
const FAILED_LISTINGS_MIN = 2;

/** Limits the requests of one check. An archive usually grows by two chunks between two checks. */
const CHUNKS_PER_CHECK = 4;

/** A backup counts as in progress for as long as it would take at this low rate, 1 MB/s. */
const BACKUP_BYTES_PER_MS_MIN = 1_000;

export interface RestoreCheckOptions {
  /** True if `--restore latest` was given. */
  readonly restoreLatest: boolean;
  /** Returns true if the startup decision would refuse to restore, given this latest backup. */
  readonly refusesRestore: (latest: LatestBackup["kind"]) => boolean;
  /** Without it, or with 0, nothing is archived. */
  readonly archiveKeepMs?: number;
  readonly runtime: Runtime;
  readonly destination: Destination;
  /** Called if the destination has no usable backup. */
  readonly onNoBackup: () => void;
}

export class RestoreCheck {
  /** Why a restore would fail or use another cluster's data, or null. */
  note: Note | null = null;
  readonly keys: KeyCheck;
  readonly #node: BackedUpNode;
  readonly #options: RestoreCheckOptions;
  readonly #io: DestinationIo;
  /** The name and size of the backup that was last opened successfully. */
  #lastOpenedBackupKey = "";
  /** The next check continues after this chunk. */
  #lastOpenedChunk: Chunk | null = null;
  #failedListings = 0;
  #isChecking = false;
  /** True after the destination has shown that a leader of this cluster writes to it. */
  #isDestinationInUse = false;

  constructor(node: BackedUpNode, options: RestoreCheckOptions) {
    this.#node = node;
    this.#options = options;
    const io = options.destination.open(node.stopping, { failsFast: true });
    this.#io = options.archiveKeepMs === 0 ? withoutDeniedFolders(io) : io;
    this.keys = new KeyCheck(this.#io, options.destination.name);
  }

  listingFailed(error: unknown): void {
    this.#failedListings += 1;
    if (this.#failedListings >= FAILED_LISTINGS_MIN) {
      this.note = this.#unrestorableNote(errorWithFix(error));
    }
  }

  /** Never rejects. It may read a whole backup, so the caller should not wait for it. */
  async checkListing(histories: readonly History[], cache: ScanCache): Promise<void> {
    this.#failedListings = 0;
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      const { runtime } = this.#options;
      await this.keys.checkSetting(this.#node.cluster.clusterName, cache.hasEncryptionMarker);
      const settled = histories.map((history) => this.#withoutBackupsInProgress(history));
      this.note = await this.#check(
        await verifyUnmarkedBackups(this.#io, settled, { runtime, cache }),
      );
    } catch (error) {
      // The leader may have deleted a file after the listing.
      const isStale = isMissing(error) || isMissing((error as Error).cause);
      if (!isStale) this.note = this.#failureNote(error);
    } finally {
      this.#isChecking = false;
    }
  }

  /**
   * The writer of a new, unmarked backup is still verifying it, so no other server needs to read it.
   * A restore must not omit such a backup, because it may be the only one.
   */
  #withoutBackupsInProgress(history: History): History {
    if (history.clusterId !== this.#node.cluster.clusterId) return history;
    const nowMs = this.#options.runtime.clock.wallMs();
    // The writer's clock may be ahead of this one.
    const isInProgress = ({ isVerified, timeMs, bytes }: Backup): boolean =>
      !isVerified && Math.abs(nowMs - timeMs) < bytes / BACKUP_BYTES_PER_MS_MIN;
    return { ...history, backups: history.backups.filter((backup) => !isInProgress(backup)) };
  }

  async #check(histories: readonly History[]): Promise<Note | null> {
    const { clusterId } = this.#node.cluster;
    const { latest, currentIds } = resolveHistories(histories);
    const own = histories.find((one) => one.clusterId === clusterId);
    this.#isDestinationInUse ||= own !== undefined;
    if (latest.kind === "ambiguous") return this.#conflictNote(latest.clusterIds);
    if (latest.kind === "backup") {
      if (own !== undefined && !currentIds.includes(clusterId)) {
        return this.#conflictNote(currentIds);
      }
      const isArchived = this.#node.changes?.hasDatabase || own?.record?.lineage.archivesKeys;
      return await this.#checkFiles(latest.backup, isArchived === true);
    }
    // While backups are being enabled node by node, the leader may have no destination yet.
    if (!this.#isDestinationInUse) return null;
    this.#options.onNoBackup();
    if (!this.#options.refusesRestore(latest.kind)) return null;
    return this.#unrestorableNote("it has no intact backup of this cluster");
  }

  async #checkFiles(backup: Backup, isArchived: boolean): Promise<Note | null> {
    const { expectsEncryption } = this.keys;
    const note = expectsEncryption ? await this.keys.checkNewestFiles(backup, isArchived) : null;
    await this.#checkBackupOpens(backup);
    const checksChunks = isArchived && (this.#options.restoreLatest || expectsEncryption);
    if (checksChunks) await this.#checkChunksOpen(backup);
    return note;
  }

  async #checkBackupOpens(backup: Backup): Promise<void> {
    const key = `${backup.file} ${backup.bytes}`;
    if (key === this.#lastOpenedBackupKey || !this.#options.restoreLatest) return;
    await openBackup({ ...this.#options, io: this.#io }, { backup, adviceIfDamaged: null });
    this.#lastOpenedBackupKey = key;
  }

  /** Opens the chunks in rotation, and stays at one that fails. Damage does not fail a restore. */
  async #checkChunksOpen(backup: Backup): Promise<void> {
    const { clusterId, index } = backup;
    const last = this.#lastOpenedChunk;
    const after = last?.file.startsWith(archiveFolder(clusterId)) ? last : null;
    const from = Math.max(index, after?.firstIndex ?? 0);
    const chunks: Chunk[] = [];
    for await (const chunk of eachChunk(this.#io, clusterId, { from, isApproximate: true })) {
      if (after === null || chunk.file > after.file) chunks.push(chunk);
      if (chunks.length > CHUNKS_PER_CHECK) break;
    }
    const isReplayed = chunks.some((one) => one.index > index);
    for (const chunk of isReplayed ? chunks.slice(0, CHUNKS_PER_CHECK) : []) {
      await this.keys.checkChunk(chunk, backup);
      this.#lastOpenedChunk = chunk;
    }
    const hasReachedEnd = chunks.length <= CHUNKS_PER_CHECK;
    if (hasReachedEnd) this.#lastOpenedChunk = null;
  }

  /** Also applies without `--restore latest`, because a manual restore makes the same choice. */
  #conflictNote(clusterIds: readonly ClusterId[]): Note {
    const otherIds = clusterIds.filter((id) => id !== this.#node.cluster.clusterId)
      .sort((a, b) => a < b ? -1 : 1);
    const message = competitorsAdvice(this.#options.destination.name, otherIds);
    return { code: "backup_conflict", message };
  }

  #failureNote(error: unknown): Note | null {
    const reason = errorWithFix(error);
    if (!(error instanceof BackupKeyError)) return this.#unrestorableNote(reason);
    return { code: "backup_key", message: lacksKeyAdvice(this.#options.destination.name, reason) };
  }

  #unrestorableNote(reason: string): Note | null {
    const { restoreLatest, destination } = this.#options;
    if (!restoreLatest) return null;
    return { code: "backup_late", message: unrestorableAdvice(destination.name, reason) };
  }
}
