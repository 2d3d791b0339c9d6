/**
 * Takes backups on a schedule. Time is divided into periods of one backup interval, counted from
 * the Unix epoch. A backup is due if the destination has no verified backup from the current
 * period. The schedule has no other persistent state, so a leader change or a restart never skips
 * a backup.
 *
 * A backup that has begun finishes even if its node loses leadership, because the snapshot itself
 * may have caused the election. The next leader waits briefly for that backup before it starts its
 * own. Two writers may still overlap, which backup_names.ts and retention.ts allow for.
 *
 * Every server runs the schedule, but only the leader starts backups. The other servers monitor the
 * destination, so that they can raise the alarm if there is no leader or if the leader has no
 * backup settings.
 *
 * @module
 */
import { cliText } from "../../../base/advice.ts";
import type { RetentionPolicy } from "../../../base/text/retention_policy.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { errorText } from "../../../base/errors.ts";
import { BACKUP_POLL_MS, BACKUP_RETRY_MS_MAX, BACKUP_TICK_MS } from "../../../base/limits.ts";
import type { Logger } from "../../../base/logger.ts";
import type { BackupReadings } from "../../../core/driver/node_readings.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Note } from "../../../base/note_codes.ts";
import { shortRetentionAdvice } from "../destination/backup_advice.ts";
import { type Backup, backupsInListing } from "../destination/backup_names.ts";
import type { Destination, DestinationIo } from "../destination/destination.ts";
import type { PolledListing } from "../destination/polled_listing.ts";
import { longestRetentionMs } from "../destination/retention.ts";
import {
  type BackupSource,
  listBackups,
  pruneBackups,
  takeBackup,
  type TakenBackup,
} from "../take_backup.ts";

export interface BackupKeeperOptions {
  readonly runtime: Pick<Runtime, "clock" | "random">;
  readonly destination: Destination;
  readonly everyMs: number;
  /** Null keeps all backups. */
  readonly keep: RetentionPolicy | null;
  readonly logger: Logger;
  /** Returns false if this process should currently only monitor the destination. */
  readonly isWriter: () => boolean;
  /** Called once per attempt. */
  readonly source: () => Promise<BackupSource>;
  /** While this returns true, a due backup waits, for at most one interval. */
  readonly wouldEndangerTransfer?: (() => Promise<boolean>) | undefined;
  /** True on the node that has restored or recovered the cluster. */
  readonly isRestorer?: boolean;
  readonly onBackup?: (backup: TakenBackup) => void;
  /** A backup is due if none has reached `startIndex`. Without `lastChunk`, no chunk is deleted. */
  readonly archive?: { readonly startIndex: number; readonly lastChunk: unknown } | undefined;
  readonly archiveKeepMs?: number;
  /** Without it, each attempt lists all files. */
  readonly listing?: PolledListing;
}

type BackupAttemptOptions = Omit<
  Parameters<typeof takeBackup>[1],
  "runtime" | "prune" | "onPruneSkipped"
>;

/** The minimum time before a due backup counts as late. This leaves time for an election. */
const GRACE_MS_MIN = 5_000;

/** The maximum time before a due backup counts as late while attempts are failing. */
const FAILING_GRACE_MS = 60_000;

/** A new leader waits a quarter of the interval for its predecessor's backup, up to this limit. */
const TAKEOVER_MS_MAX = 60_000;

/** No write of a restored cluster can be restored before its first backup, so that is urgent. */
const FIRST_BACKUP_TICK_MS = 20;

const RETENTION_IGNORED = "The retention rule is ignored";

export class BackupKeeper {
  readonly #options: BackupKeeperOptions;
  /** The cluster's newest verified backup, as of the last listing or write. */
  #lastBackup: Backup | null = null;
  /** When the pending backup became due, by the monotonic clock. Null if no backup is due. */
  #dueSinceMs: number | null = null;
  #nextAttemptMs = 0;
  #attempt: { readonly controller: AbortController; readonly ended: Promise<void> } | null = null;
  #failure: string | null = null;
  #consecutiveFailures = 0;
  #failedCount = 0;
  #isLate = false;
  #isWriter = false;
  /** True if the current attempt has begun a backup. */
  #hasBegunBackup = false;
  /** True if backups have been up to date since this node last waited for a predecessor. */
  #mayWaitForPreviousLeader = false;
  /** The end of the wait for the previous leader's backup, by the monotonic clock. */
  #takeoverAtMs = 0;
  #waitsForTransfer = false;

  constructor(options: BackupKeeperOptions) {
    this.#options = options;
  }

  get notes(): Note[] {
    if (!this.#isLate) return [];
    return [{ code: "backup_late", message: `a backup is late: ${this.#latenessReason}` }];
  }

  get readings(): BackupReadings {
    const { keep, everyMs } = this.#options;
    // A rule that is shorter than the interval is ignored.
    const keepsAll = keep === null || longestRetentionMs(keep) < everyMs;
    return {
      ageMs: this.#lastBackupAgeMs,
      isLate: this.#isLate,
      failedCount: this.#failedCount,
      ...keepsAll && this.#lastBackup && { keptBytes: this.#lastBackup.bytes },
    };
  }

  /** Makes a backup due now, unless the next listing finds the last one. */
  forgetLastBackup(): void {
    this.#lastBackup = null;
  }

  /** Runs until `signal` is aborted, then cancels the current attempt and waits for its cleanup. */
  async run(signal: AbortSignal): Promise<void> {
    const { runtime: { clock }, keep, everyMs, logger } = this.#options;
    if (keep !== null && longestRetentionMs(keep) < everyMs) {
      const reason = shortRetentionAdvice(longestRetentionMs(keep), everyMs);
      logger.warn(RETENTION_IGNORED, { event: "backup_not_removed", reason });
    }
    for (; !signal.aborted; await pause(this.#tickMs, { clock, signal })) this.#tick();
    this.#attempt?.controller.abort();
    await this.#attempt?.ended;
  }

  get #tickMs(): number {
    const isUrgent = this.#options.isRestorer && this.#lastBackup === null && !this.#isLate;
    if (isUrgent) return FIRST_BACKUP_TICK_MS;
    return Math.min(BACKUP_TICK_MS, this.#options.everyMs / 10);
  }

  get #lastBackupAgeMs(): number | null {
    return this.#lastBackup &&
      Math.max(0, this.#options.runtime.clock.wallMs() - this.#lastBackup.timeMs);
  }

  get #isDue(): boolean {
    const { everyMs, runtime, archive: { startIndex = 0 } = {} } = this.#options;
    if (this.#lastBackup === null || this.#lastBackup.index < startIndex) return true;
    const nowMs = runtime.clock.wallMs();
    const { timeMs } = this.#lastBackup;
    // A backup dated in the future means that a clock is wrong. Do not wait for that date.
    return Math.floor(nowMs / everyMs) > Math.floor(timeMs / everyMs) || timeMs > nowMs + everyMs;
  }

  #tick(): void {
    const nowMs = this.#options.runtime.clock.nowMs();
    if (this.#isWriter !== this.#options.isWriter()) this.#toggleWriterRole(nowMs);
    this.#dueSinceMs = this.#isDue ? this.#dueSinceMs ?? nowMs : null;
    this.#mayWaitForPreviousLeader ||= this.#dueSinceMs === null;
    this.#updateAlarm();
    if (this.#dueSinceMs === null || this.#attempt !== null || nowMs < this.#nextAttemptMs) return;
    const controller = new AbortController();
    this.#attempt = {
      controller,
      ended: this.#attemptBackup(controller.signal).finally(() => this.#attempt = null),
    };
  }

  #toggleWriterRole(nowMs: number): void {
    this.#isWriter = !this.#isWriter;
    if (!this.#hasBegunBackup) this.#attempt?.controller.abort();
    this.#consecutiveFailures = 0;
    this.#nextAttemptMs = nowMs + this.#tickMs;
    if (!this.#isWriter || !this.#mayWaitForPreviousLeader) return;
    // Wait only once for each backup, so that frequent elections cannot postpone it forever.
    this.#mayWaitForPreviousLeader = false;
    this.#takeoverAtMs = nowMs + Math.min(this.#options.everyMs / 4, TAKEOVER_MS_MAX);
  }

  /** If the next backup is already due, it gets its own grace period. */
  #onNewBackup(): void {
    this.#dueSinceMs = null;
    this.#updateAlarm();
  }

  #updateAlarm(): void {
    const { everyMs, runtime: { clock }, logger, destination } = this.#options;
    const graceMs = Math.min(everyMs / 2, this.#failure === null ? Infinity : FAILING_GRACE_MS);
    const isOverdue = this.#dueSinceMs !== null &&
      (this.#isLate || clock.nowMs() - this.#dueSinceMs > Math.max(GRACE_MS_MIN, graceMs));
    if (isOverdue === this.#isLate) return;
    this.#isLate = isOverdue;
    if (isOverdue) {
      logger.error("A backup is late", { event: "backup_late", reason: this.#latenessReason });
    } else {
      const reason = `${destination.name} has a new verified backup`;
      logger.info("Backups are on time again", { event: "backup_on_time", reason });
    }
  }

  get #latenessReason(): string {
    const { destination, everyMs } = this.#options;
    const ageMs = this.#lastBackupAgeMs;
    const last = ageMs === null
      ? `no verified backup was found at ${destination.name}`
      : `the last verified backup at ${destination.name} is ${formatDuration(ageMs)} old`;
    const waiting = "the backup waits for an export or a joining server, because the disk is too " +
      "small for another snapshot";
    const why = this.#failure ?? (this.#waitsForTransfer ? waiting : null) ??
      (this.#isWriter || this.#hasBegunBackup
        ? "the current backup is still being written"
        : "the leader writes the backups: check its log, check that it has the same --backup " +
          "setting, and check that this setting points to the same storage on every node");
    return `${last}, and the backup interval is ${formatDuration(everyMs)}; ${why}`;
  }

  /** Never rejects. */
  async #attemptBackup(signal: AbortSignal): Promise<void> {
    const { runtime: { clock }, destination, everyMs, logger, listing } = this.#options;
    let pauseMs = Math.min(BACKUP_POLL_MS, everyMs / 10);
    try {
      const source = await this.#options.source();
      const io = destination.open(signal);
      const polling = destination.open(signal, { failsFast: true });
      const earlierBackups = listing === undefined
        ? await listBackups(polling, source.clusterName)
        : backupsInListing(await listing.list(polling));
      const isOwn = (one: Backup): boolean => one.isVerified && one.clusterId === source.clusterId;
      const known = this.#lastBackup;
      this.#lastBackup = earlierBackups.findLast(isOwn) ?? null;
      if (known !== null && (this.#lastBackup?.number ?? 0) > known.number) this.#onNewBackup();
      // Do not wait for a predecessor while the cluster has no backup at all.
      const waitsForLeader = this.#lastBackup !== null && clock.nowMs() < this.#takeoverAtMs;
      this.#waitsForTransfer = await this.#mustWaitForTransfer(pauseMs);
      const waits = waitsForLeader || this.#waitsForTransfer;
      this.#hasBegunBackup = this.#isWriter && this.#isDue && !waits && !signal.aborted;
      if (this.#hasBegunBackup) await this.#write(io, { source, earlierBackups, signal });
      this.#failure = null;
      this.#consecutiveFailures = 0;
    } catch (error) {
      if (signal.aborted) return;
      const reason = errorWithFix(error);
      const message = this.#isWriter || this.#hasBegunBackup
        ? "Backup failed"
        : "Cannot read the backup destination";
      // Only a new reason is recorded in the journal. Ignore hex digits, because file names and
      // request ids differ in every attempt.
      const [now, before] = [reason, this.#failure].map((one) => one?.replace(/[\da-f]/gi, ""));
      const event = now === before ? "backup_still_failing" : "backup_failed";
      logger.warn(message, { event, place: destination.name, reason });
      this.#failure = reason;
      this.#failedCount += 1;
      // The writer may back off for longer, because each of its attempts may create a snapshot.
      const longestMs = Math.min(everyMs, this.#isWriter ? BACKUP_RETRY_MS_MAX : BACKUP_POLL_MS);
      pauseMs = Math.min(longestMs, pauseMs * 2 ** this.#consecutiveFailures++);
    } finally {
      this.#hasBegunBackup = false;
    }
    this.#nextAttemptMs = clock.nowMs() + pauseMs;
  }

  /** True if the due backup should let a transfer continue until the attempt after `pauseMs`. */
  async #mustWaitForTransfer(pauseMs: number): Promise<boolean> {
    const { runtime: { clock }, everyMs, archive, wouldEndangerTransfer } = this.#options;
    // Without a backup from which the archive continues, no recent write can be restored.
    const isUrgent = this.#lastBackup === null ||
      this.#lastBackup.index < (archive?.startIndex ?? 0);
    if (!this.#isWriter || isUrgent || this.#dueSinceMs === null) return false;
    const nextAttemptMs = clock.nowMs() + pauseMs + this.#tickMs;
    if (nextAttemptMs >= this.#dueSinceMs + everyMs) return false;
    return await wouldEndangerTransfer?.() ?? false;
  }

  async #write(io: DestinationIo, attempt: BackupAttemptOptions): Promise<void> {
    const { runtime, destination, logger, everyMs, onBackup } = this.#options;
    const reason = this.#lastBackup === null
      ? "first backup of this cluster at the destination"
      : `scheduled every ${formatDuration(everyMs)}`;
    const startMs = runtime.clock.nowMs();
    await takeBackup(io, {
      ...attempt,
      runtime,
      verified: (backup) => {
        this.#lastBackup = backup;
        this.#onNewBackup();
        const { file, index, bytes } = backup;
        const tookMs = Math.round(runtime.clock.nowMs() - startMs);
        const fields = { place: destination.name, file, index, bytes, tookMs, reason };
        logger.info("Backup completed and verified", { event: "backup", ...fields });
        onBackup?.(backup);
      },
      prune: () => this.#prune(io, attempt),
      onPruneSkipped: (error) => {
        const fields = {
          event: "backup_not_removed",
          place: destination.name,
          reason: errorWithFix(error),
        };
        logger.warn(
          "Old backups were not deleted: the check for backups of another cluster failed",
          fields,
        );
      },
    });
  }

  async #prune(io: DestinationIo, attempt: BackupAttemptOptions): Promise<void> {
    const { runtime, destination, keep, logger, everyMs } = this.#options;
    const { clusterName, clusterId } = attempt.source;
    const gone = new Map<string, string[]>();
    // Months of chunks can expire at once, and their deletion must not delay the next backup.
    const deadlineMs = runtime.clock.nowMs() + everyMs / 2;
    await pruneBackups(io, {
      clusterName,
      clusterId,
      keep,
      everyMs,
      archiveKeepMs: this.#options.archive?.lastChunk ? this.#options.archiveKeepMs : 0,
      nowMs: runtime.clock.wallMs(),
      isOutOfTime: () => runtime.clock.nowMs() > deadlineMs,
      onRetentionIgnored: (reason) =>
        logger.warn(RETENTION_IGNORED, { event: "backup_retention_ignored", reason }),
      onRemoved: (file, reason) => gone.get(reason)?.push(file) ?? gone.set(reason, [file]),
    }).catch((error) => {
      if (attempt.signal.aborted) return;
      const fields = {
        event: "backup_not_removed",
        place: destination.name,
        reason: errorWithFix(error),
      };
      logger.warn("Cannot delete old backups", fields);
    });
    for (const [reason, files] of gone) {
      const fields = { count: files.length, last: files.at(-1), reason };
      logger.info("Deleted old backups", { event: "backup_removed", ...fields });
    }
  }
}

/** Formats an error as one line: its message, followed by the first suggested fix. */
export function errorWithFix(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { message, fix } = errorText(error);
  return [message, ...fix.slice(0, 1)].map(cliText).join("; ");
}
