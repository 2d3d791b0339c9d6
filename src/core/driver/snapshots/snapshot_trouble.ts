/**
 * The handling of a node's snapshot failures. The state is in memory, so none of this is a loss
 * yet, and what can be made anew is:
 *
 * - The newest snapshot cannot be read, or has rotted, and a follower or a backup needs it: another
 *   one is taken in its place. A follower verifies what it gets, so rot shows when it refuses; then
 *   the file is read once to its end. So it is before it is saved elsewhere, if it lay there for a
 *   while. It shows in the status for an hour, and in the log.
 * - That one cannot be written either, for a reason that room does not mend: the disk is of no use.
 *   The node ends, and a leader hands over before: another one has a snapshot of its own.
 * - The disk takes none, or the data directory is gone, and a backup needs one: it is made while it
 *   is read.
 * - A snapshot of the leader's cannot be stored, for want of room, say: the leader asks again in a
 *   while. It shows in the status, and once in the log.
 *
 * @module
 */
import { AssertionError } from "../../../base/assert.ts";
import { ShutdownError, StorageError } from "../../../base/errors.ts";
import { ROOM_RETRY_MS_MAX } from "../../../base/limits.ts";
import type { SnapshotReadings } from "../../observability/node_readings.ts";
import { FileError, type TimerHandle } from "../../../base/runtime/runtime.ts";
import type {
  SnapshotReader,
  SnapshotStore,
  StoredSnapshot,
} from "../../storage/snapshots/snapshot_store.ts";
import { isShortage, LostDirectoryError } from "../../storage/storage_errors.ts";
import type { Note } from "../../wire/messages/note_codes.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Inbox } from "../inbox.ts";
import type { SnapshotTaker } from "./snapshot_taker.ts";

/** How long a fault is worth a word after it was met the last time, in milliseconds. */
const RECENT_MS = 60_000;

/**
 * How long a snapshot that was of no use is worth a word after another one took its place, in
 * milliseconds: somebody should look at the disk.
 */
const UNUSABLE_MS = 60 * 60_000;

/** How often a snapshot may be replaced between its taking and its opening. */
const OPEN_ATTEMPTS_MAX = 5;

type SnapshotTroubleOptions = Pick<DriverOptions, "clock" | "logger"> & {
  readonly snapshots: Pick<SnapshotStore, "latest" | "state" | "openReader">;
};

/** Something that went wrong, and when it did the last time. */
interface Fault {
  readonly reason: string;
  readonly atMs: number;
}

export class SnapshotTrouble {
  readonly #options: SnapshotTroubleOptions;
  readonly #driver: Pick<Inbox, "fail">;
  readonly #taker: Pick<SnapshotTaker, "replace" | "trigger" | "openPassing">;
  /** Why the leader's snapshot was not stored, and when that was the case the last time. */
  #receptionFault: Fault | null = null;
  /** The snapshot that was read to its end last. */
  #readId = "";
  /** Another one is being taken in the place of the newest. */
  #replacing: Promise<void> | null = null;
  #timer: TimerHandle | null = null;
  /** The last snapshot that was of no use, and when that was found. */
  #unusable: Fault | null = null;
  #unusableCount = 0;
  #receivedCount = 0;

  /** Knows of no trouble. */
  constructor(
    options: SnapshotTroubleOptions,
    driver: Pick<Inbox, "fail">,
    taker: Pick<SnapshotTaker, "replace" | "trigger" | "openPassing">,
  ) {
    this.#options = options;
    this.#driver = driver;
    this.#taker = taker;
  }

  /** What people should know of it, a sentence each. */
  get notes(): Note[] {
    const fault = this.#recentFault;
    const unusable = this.#recentlyUnusable;
    return [
      ...(fault === null ? [] : [fault]),
      ...(unusable === null ? [] : [
        "a snapshot was of no use, because it is damaged or " +
        `unreadable; check the disk: ${unusable}`,
      ]),
    ].map((message) => ({ code: "snapshot_failed", message }));
  }

  /** What became of the snapshots so far. */
  get readings(): Omit<SnapshotReadings, "taken" | "takenSeconds" | "failed" | "lastFailed"> {
    return {
      received: this.#receivedCount,
      notReceived: this.#recentFault !== null,
      unusable: this.#unusableCount,
      recentlyUnusable: this.#recentlyUnusable !== null,
    };
  }

  /** A snapshot of the leader's was stored. */
  received(): void {
    this.#receptionFault = null;
    this.#receivedCount += 1;
  }

  /** A snapshot of the leader's could not be stored. */
  notReceived(error: unknown): void {
    if (error instanceof AssertionError || !(error instanceof Error)) {
      this.#driver.fail(asError(error));
      return;
    }
    const { clock, logger } = this.#options;
    const reason = error.message;
    // It is sent again and again, and there is nothing new to say but other numbers.
    const isNew = withoutNumbers(this.#recentFault ?? "") !== withoutNumbers(reason);
    this.#receptionFault = { reason, atMs: clock.nowMs() };
    if (isNew) {
      logger.warn("Could not receive a snapshot: the leader will send it again", { reason });
    }
  }

  /** A follower refused this snapshot; resolves when it may be sent again, if it is still good. */
  async refused(snapshot: StoredSnapshot): Promise<void> {
    const { snapshotId } = snapshot.meta;
    if (!this.#isLatest(snapshot) || this.#readId === snapshotId) return;
    this.#readId = snapshotId;
    // What is wrong with it was told, and another one takes its place if it can.
    await this.#verified(snapshot).catch(() => {});
  }

  /**
   * Reads a snapshot to its end; resolves to it where it is good, else to the one that takes its
   * place. Rejects with what is wrong with it where none can.
   */
  async #verified(snapshot: StoredSnapshot): Promise<StoredSnapshot> {
    try {
      const chunks = this.#options.snapshots.state(snapshot)[Symbol.asyncIterator]();
      while (!(await chunks.next()).done);
      return snapshot;
    } catch (error) {
      if (isLost(error)) throw error;
      await this.unusable(snapshot, error);
      const { latest } = this.#options.snapshots;
      if (latest === null || this.#isLatest(snapshot)) throw error;
      return latest;
    }
  }

  /**
   * Takes a snapshot, unless the newest one is of everything that is applied and is good, and opens
   * it for somebody who saves it elsewhere. The caller closes the reader.
   *
   * @throws {InvalidRequestError} If nothing was applied yet.
   * @throws {StorageError} If it cannot be written or read, nor be made while it is read.
   */
  async openNewest(): Promise<SnapshotReader> {
    try {
      return await this.#openStored();
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      return await this.#taker.openPassing().catch(() => {
        throw error;
      });
    }
  }

  async #openStored(): Promise<SnapshotReader> {
    const { snapshots } = this.#options;
    for (let attempt = 1;; attempt += 1) {
      const before = snapshots.latest;
      let snapshot = await this.#taker.trigger();
      try {
        // What lies on the disk may have rotted, and a backup is no good if it has.
        if (snapshot === before) snapshot = await this.#verified(snapshot);
        return this.#replacingUnusable(await snapshots.openReader(snapshot));
      } catch (error) {
        // A newer one has replaced it meanwhile.
        const isGone = error instanceof StorageError && error.cause instanceof FileError &&
          error.cause.code === "ENOENT";
        if (!isGone || attempt >= OPEN_ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** A reader whose failures have another snapshot take the place of what cannot be read. */
  #replacingUnusable(reader: SnapshotReader): SnapshotReader {
    const { snapshot } = reader;
    return {
      snapshot,
      read: async (offset, bytesMax) => {
        try {
          return await reader.read(offset, bytesMax);
        } catch (error) {
          // Who saves it learns of this failure now, and may try again.
          void this.unusable(snapshot, error);
          throw error;
        }
      },
      close: () => reader.close(),
    };
  }

  /** This snapshot is of no use; resolves when it makes sense to send the newest one. */
  unusable(snapshot: StoredSnapshot, error: unknown): Promise<void> {
    if (error instanceof AssertionError) this.#driver.fail(error);
    if (error instanceof AssertionError || !this.#isLatest(snapshot)) return Promise.resolve();
    // Several followers may need it.
    this.#replacing ??= this.#replace(snapshot, asError(error)).finally(() => {
      this.#replacing = null;
    });
    return this.#replacing;
  }

  async #replace(snapshot: StoredSnapshot, error: Error): Promise<void> {
    if (isLost(error)) return await this.#pause();
    const { clock, logger } = this.#options;
    const { message: reason } = error;
    this.#unusable = { reason, atMs: clock.nowMs() };
    this.#unusableCount += 1;
    logger.error("The newest snapshot is damaged or unreadable: a new snapshot will replace it", {
      reason,
      index: snapshot.meta.lastIncludedIndex,
    });
    try {
      await this.#taker.replace(snapshot);
    } catch (failure) {
      if (failure instanceof ShutdownError) return;
      const isHopeless = failure instanceof StorageError && !isShortage(failure.cause);
      if (isHopeless) return this.#driver.fail(failure);
      await this.#pause();
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#timer = this.#options.clock.setTimer(resolve, ROOM_RETRY_MS_MAX);
    });
  }

  /** Waits for nothing any more. */
  close(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  /** The fault that a leader's last tries met; null where it tries no more. */
  get #recentFault(): string | null {
    return this.#reasonWithin(RECENT_MS, this.#receptionFault);
  }

  /** Why a snapshot was of no use of late, or null. */
  get #recentlyUnusable(): string | null {
    return this.#reasonWithin(UNUSABLE_MS, this.#unusable);
  }

  #reasonWithin(durationMs: number, fault: Fault | null): string | null {
    const isRecent = fault !== null && this.#options.clock.nowMs() - fault.atMs < durationMs;
    return isRecent ? fault.reason : null;
  }

  #isLatest({ meta }: StoredSnapshot): boolean {
    return this.#options.snapshots.latest?.meta.snapshotId === meta.snapshotId;
  }
}

/** Whether the snapshot may be good, and only the data directory is not where it was. */
function isLost(error: unknown): boolean {
  return error instanceof Error && error.cause instanceof LostDirectoryError;
}

function withoutNumbers(text: string): string {
  return text.replace(/\d+/g, "");
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
