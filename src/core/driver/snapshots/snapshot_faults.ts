/**
 * Handles snapshot failures. The state is still in memory, so these failures lose no data, and the
 * node can usually create a new snapshot.
 *
 * - The newest snapshot is unreadable or corrupt when a follower or a backup needs it. The node
 *   takes a replacement, logs the fault, and shows it in its status for an hour. To detect
 *   corruption, the node reads the whole file once after a follower has rejected it. It also
 *   verifies an existing snapshot before a backup.
 * - The replacement cannot be written either, and the cause is not a lack of space. The disk is
 *   then considered broken and the node stops. A leader first transfers leadership, because the
 *   other nodes have their own snapshots.
 * - A backup needs a snapshot, but the disk cannot store one or the data directory is missing. The
 *   snapshot is streamed from memory instead.
 * - A snapshot from the leader cannot be stored, for example because the disk is full. The leader
 *   retries later. The node shows the fault in its status and logs it once.
 *
 * @module
 */
import { AssertionError } from "../../../base/assert.ts";
import { asError, ShutdownError, StorageError } from "../../../base/errors.ts";
import { SPACE_RETRY_MS_MAX } from "../../../base/limits.ts";
import type { SnapshotReadings } from "../node_readings.ts";
import { FileError, type TimerHandle } from "../../../base/runtime/runtime.ts";
import type {
  SnapshotReader,
  SnapshotStore,
  StoredSnapshot,
} from "../../storage/snapshots/snapshot_store.ts";
import { isResourceShortage, LostDirectoryError } from "../../storage/storage_errors.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Inbox } from "../inbox.ts";
import type { SnapshotTaker } from "./snapshot_taker.ts";

/** How long a failure to receive a snapshot stays in the status. */
const RECENT_MS = 60_000;

/** How long an unusable snapshot stays in the status, so that an operator checks the disk. */
const UNUSABLE_MS = 60 * 60_000;

/** An attempt to open a snapshot fails if a newer snapshot has just replaced the file. */
const OPEN_ATTEMPTS_MAX = 5;

type Taker = Pick<SnapshotTaker, "replace" | "trigger" | "openStreamed">;

type SnapshotFaultsOptions = Pick<DriverOptions, "clock" | "logger"> & {
  readonly snapshots: Pick<SnapshotStore, "latest" | "state" | "openReader">;
};

interface Fault {
  readonly reason: string;
  readonly atMs: number;
}

export class SnapshotFaults {
  readonly #options: SnapshotFaultsOptions;
  readonly #driver: Pick<Inbox, "fail">;
  readonly #taker: Taker;
  /** The latest failure to store a snapshot from the leader. Null after a success. */
  #receptionFault: Fault | null = null;
  /** The id of the last snapshot that was verified after a follower rejected it. */
  #lastVerifiedSnapshotId = "";
  /** Set while a replacement for the newest snapshot is being taken. */
  #pendingReplacement: Promise<void> | null = null;
  #retryTimer: TimerHandle | null = null;
  #lastUnusableFault: Fault | null = null;
  #unusableCount = 0;
  #receivedCount = 0;

  constructor(options: SnapshotFaultsOptions, driver: Pick<Inbox, "fail">, taker: Taker) {
    this.#options = options;
    this.#driver = driver;
    this.#taker = taker;
  }

  get notes(): Note[] {
    const fault = this.#recentReceptionFault;
    const unusable = this.#recentUnusableReason;
    return [
      ...(fault === null ? [] : [fault]),
      ...(unusable === null ? [] : [
        "a snapshot was of no use, because it is damaged or " +
        `unreadable; check the disk: ${unusable}`,
      ]),
    ].map((message) => ({ code: "snapshot_failed", message }));
  }

  get readings(): Omit<SnapshotReadings, "taken" | "takenSeconds" | "failed" | "lastFailed"> {
    return {
      received: this.#receivedCount,
      notReceived: this.#recentReceptionFault !== null,
      unusable: this.#unusableCount,
      recentlyUnusable: this.#recentUnusableReason !== null,
    };
  }

  recordReceived(): void {
    this.#receptionFault = null;
    this.#receivedCount += 1;
  }

  /** Records that a snapshot from the leader could not be stored. */
  recordReceiveFailure(error: unknown): void {
    if (error instanceof AssertionError || !(error instanceof Error)) {
      this.#driver.fail(asError(error));
      return;
    }
    const { clock, logger } = this.#options;
    const reason = error.message;
    // The leader keeps retrying, so do not log an error again if only its numbers differ.
    const isNew = withoutNumbers(this.#recentReceptionFault ?? "") !== withoutNumbers(reason);
    this.#receptionFault = { reason, atMs: clock.nowMs() };
    if (isNew) {
      logger.warn("Could not receive a snapshot: the leader will send it again", {
        event: "snapshot_receive_failed",
        reason,
      });
    }
  }

  /**
   * Verifies a snapshot that a follower has rejected, and replaces it if it is corrupt. Resolves
   * when sending may be retried.
   */
  async refused(snapshot: StoredSnapshot): Promise<void> {
    const { snapshotId } = snapshot.meta;
    if (!this.#isLatest(snapshot) || this.#lastVerifiedSnapshotId === snapshotId) return;
    this.#lastVerifiedSnapshotId = snapshotId;
    // Ignore the error, because `#verifyOrReplace` has already logged and handled it.
    await this.#verifyOrReplace(snapshot).catch(() => {});
  }

  /** Replaces the newest snapshot if it is corrupt. Never rejects. */
  async verifyNewest(signal: AbortSignal): Promise<void> {
    const { snapshots } = this.#options;
    const { latest } = snapshots;
    if (latest === null) return;
    try {
      for await (const _ of snapshots.state(latest)) if (signal.aborted) return;
    } catch (error) {
      while (!signal.aborted && this.#isLatest(latest)) await this.replaceUnusable(latest, error);
    }
  }

  /**
   * Resolves to the snapshot if it is intact, or else to its replacement. Rejects with the read
   * error if it cannot be replaced.
   */
  async #verifyOrReplace(snapshot: StoredSnapshot): Promise<StoredSnapshot> {
    try {
      const chunks = this.#options.snapshots.state(snapshot)[Symbol.asyncIterator]();
      while (!(await chunks.next()).done);
      return snapshot;
    } catch (error) {
      if (isDirectoryLost(error)) throw error;
      await this.replaceUnusable(snapshot, error);
      const { latest } = this.#options.snapshots;
      if (latest === null || this.#isLatest(snapshot)) throw error;
      return latest;
    }
  }

  /**
   * Opens an up-to-date snapshot for a backup. Takes a new snapshot unless the newest one is intact
   * and covers all applied entries. The caller must close the reader.
   *
   * @throws {InvalidRequestError} If no entry has been applied yet.
   * @throws {StorageError} If the snapshot cannot be written or read, and streaming it from memory
   *   also fails.
   */
  async openNewest(): Promise<SnapshotReader> {
    try {
      return await this.#openStoredSnapshot();
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      return await this.#taker.openStreamed().catch(() => {
        throw error;
      });
    }
  }

  async #openStoredSnapshot(): Promise<SnapshotReader> {
    const { snapshots } = this.#options;
    for (let attempt = 1;; attempt += 1) {
      const before = snapshots.latest;
      let snapshot = await this.#taker.trigger();
      try {
        // An existing file may have become corrupt on disk.
        if (snapshot === before) snapshot = await this.#verifyOrReplace(snapshot);
        return this.#withReplaceOnReadError(await snapshots.openReader(snapshot));
      } catch (error) {
        // Retry if the file is missing, because a newer snapshot has replaced it meanwhile.
        const isGone = error instanceof StorageError && error.cause instanceof FileError &&
          error.cause.code === "ENOENT";
        if (!isGone || attempt >= OPEN_ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** Wraps a reader so that a read error triggers the replacement of the snapshot. */
  #withReplaceOnReadError(reader: SnapshotReader): SnapshotReader {
    const { snapshot } = reader;
    // Closing the reader can make a read fail, although the file is intact.
    let isClosed = false;
    return {
      snapshot,
      read: async (offset, bytesMax) => {
        try {
          return await reader.read(offset, bytesMax);
        } catch (error) {
          // Do not wait for the replacement, so that the caller receives the error immediately.
          if (!isClosed) void this.replaceUnusable(snapshot, error);
          throw error;
        }
      },
      close: () => {
        isClosed = true;
        return reader.close();
      },
    };
  }

  /** Replaces a corrupt or unreadable snapshot. Resolves when sending may be retried. */
  replaceUnusable(snapshot: StoredSnapshot, error: unknown): Promise<void> {
    if (error instanceof AssertionError) this.#driver.fail(error);
    if (error instanceof AssertionError || !this.#isLatest(snapshot)) return Promise.resolve();
    // Share one replacement, because transfers to several followers may fail on the same file.
    this.#pendingReplacement ??= this.#replaceSnapshot(snapshot, asError(error)).finally(() => {
      this.#pendingReplacement = null;
    });
    return this.#pendingReplacement;
  }

  async #replaceSnapshot(snapshot: StoredSnapshot, error: Error): Promise<void> {
    if (isDirectoryLost(error)) return await this.#waitBeforeRetry();
    const { clock, logger } = this.#options;
    const { message: reason } = error;
    this.#lastUnusableFault = { reason, atMs: clock.nowMs() };
    this.#unusableCount += 1;
    logger.error("The newest snapshot is damaged or unreadable: a new snapshot will replace it", {
      event: "snapshot_damaged",
      reason,
      index: snapshot.meta.lastIncludedIndex,
    });
    try {
      await this.#taker.replace(snapshot);
    } catch (failure) {
      if (failure instanceof ShutdownError) return;
      const isFatal = failure instanceof StorageError && !isResourceShortage(failure.cause);
      if (isFatal) return this.#driver.fail(failure);
      await this.#waitBeforeRetry();
    }
  }

  #waitBeforeRetry(): Promise<void> {
    return new Promise((resolve) => {
      this.#retryTimer = this.#options.clock.setTimer(resolve, SPACE_RETRY_MS_MAX);
    });
  }

  close(): void {
    if (this.#retryTimer !== null) this.#options.clock.clearTimer(this.#retryTimer);
    this.#retryTimer = null;
  }

  get #recentReceptionFault(): string | null {
    return this.#faultReasonIfRecent(RECENT_MS, this.#receptionFault);
  }

  get #recentUnusableReason(): string | null {
    return this.#faultReasonIfRecent(UNUSABLE_MS, this.#lastUnusableFault);
  }

  #faultReasonIfRecent(durationMs: number, fault: Fault | null): string | null {
    const isRecent = fault !== null && this.#options.clock.nowMs() - fault.atMs < durationMs;
    return isRecent ? fault.reason : null;
  }

  #isLatest({ meta }: StoredSnapshot): boolean {
    return this.#options.snapshots.latest?.meta.snapshotId === meta.snapshotId;
  }
}

function isDirectoryLost(error: unknown): boolean {
  return error instanceof Error && error.cause instanceof LostDirectoryError;
}

function withoutNumbers(text: string): string {
  return text.replace(/\d+/g, "");
}
