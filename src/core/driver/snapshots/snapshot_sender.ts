/**
 * Sends the newest snapshot to a follower that needs compacted entries. The file is sent in chunks,
 * with a bounded window of unacknowledged bytes. Heartbeats use a separate connection
 * (transport/bulk_lane.ts).
 *
 * The window holds four chunks. It doubles if the follower stores a full window within a quarter of
 * the election timeout, and halves otherwise. Chunks therefore stay small on a slow network, where a
 * large one would outlast the probe timer and be sent twice.
 *
 * An attempt starts with an empty chunk as a probe. The follower responds with the number of bytes
 * that it already has, and sending resumes from there. The attempt ends if the follower installs or
 * rejects the snapshot, the connection breaks, the follower stops responding, or the file cannot be
 * read. The core requests the next attempt.
 *
 * The file stays open for a while, even if it is deleted, so that the next attempt can resume it if
 * it is still useful. After a rejection or a read error, the next attempt is delayed until it has a
 * chance to succeed (snapshot_faults.ts).
 *
 * Chunks and responses are matched to an attempt by term, session and snapshot id. The follower
 * accepts a chunk only at the end of its stored bytes, so duplicate or late chunks are harmless.
 *
 * @module
 */
import type { SendSnapshot } from "../../consensus/effects.ts";
import type { InstallSnapshotResponse } from "../../consensus/messages.ts";
import { SNAPSHOT_WINDOW_BYTES_MAX, SNAPSHOT_WINDOW_BYTES_MIN } from "../../../base/limits.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import { ReaderClosedError } from "../../storage/snapshots/open_readers.ts";
import type {
  SnapshotReader,
  SnapshotStore,
  StoredSnapshot,
} from "../../storage/snapshots/snapshot_store.ts";
import type { NodeId } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, Inbox } from "../inbox.ts";
import type { SnapshotFaults } from "./snapshot_faults.ts";

const PROBE_RETRIES_MAX = 5;
const CHUNKS_PER_WINDOW = 4;

/** How long the file stays open for the next attempt. */
const KEPT_ELECTION_TIMEOUTS = 10;

type SnapshotSenderOptions =
  & Pick<DriverOptions, "clock" | "log" | "transport" | "logger" | "electionTimeoutMs">
  & { readonly snapshots: Pick<SnapshotStore, "latest" | "openReader"> };

/** The transfer of one snapshot file to one follower. It may take several attempts. */
interface SnapshotTransfer {
  readonly to: NodeId;
  readonly snapshot: StoredSnapshot;
  readonly reader: Promise<SnapshotReader>;
  readonly startMs: number;
  /** The core's effect that started the current attempt, or null between attempts. */
  effect: SendSnapshot | null;
  /** True after the follower has reported the offset to resume from. */
  hasResumeOffset: boolean;
  /** The offset of the next byte to send. */
  nextOffset: number;
  /** The number of bytes that the follower has acknowledged as stored. */
  storedBytes: number;
  /** The limit for the bytes that are sent but not yet stored. */
  windowBytes: number;
  /** A chunk that filled the window. Its round trip decides the next size of the window. */
  timedChunk: { readonly endOffset: number; readonly sentAtMs: number } | null;
  isReading: boolean;
  retries: number;
  isRefused: boolean;
  timer: TimerHandle | null;
}

const NO_BYTES = new Uint8Array(0);

type Faults = Pick<SnapshotFaults, "replaceUnusable" | "refused">;

export class SnapshotSender {
  /** The connected followers that have rejected a snapshot, and have installed none since. */
  readonly rejectingFollowers: Set<NodeId> = new Set();
  readonly #options: SnapshotSenderOptions;
  readonly #driver: Inbox & DriverView;
  readonly #faults: Faults;
  readonly #transfers = new Map<NodeId, SnapshotTransfer>();
  /** Backoff timers that delay reporting the end of a failed attempt to the core. */
  readonly #backoffTimers = new Set<TimerHandle>();

  constructor(options: SnapshotSenderOptions, driver: Inbox & DriverView, faults: Faults) {
    this.#options = options;
    this.#driver = driver;
    this.#faults = faults;
  }

  /** If `mustWait` is true, the attempt ends at once. The core retries at the next heartbeat. */
  send(effect: SendSnapshot, mustWait = false): void {
    const { transport, snapshots } = this.#options;
    const { latest } = snapshots;
    if (mustWait || latest === null || !transport.isConnected(effect.to)) {
      return this.#reportAttemptEnded(effect);
    }
    const transfer = this.#resumableTransfer(effect.to) ?? this.#openTransfer(effect.to, latest);
    // An attempt still in progress belongs to an older session, so its end need not be reported.
    this.#clearTimer(transfer);
    transfer.effect = effect;
    transfer.hasResumeOffset = false;
    transfer.retries = 0;
    this.#probeStoredBytes(transfer);
  }

  onResponse(from: NodeId, response: InstallSnapshotResponse): void {
    const transfer = this.#transfers.get(from);
    const effect = transfer?.effect ?? null;
    // The follower has continued even if this response is too late for its attempt.
    if (response.status === "installed") this.rejectingFollowers.delete(from);
    if (transfer === undefined || effect === null) return;
    const { snapshotId } = transfer.snapshot.meta;
    if (response.term !== effect.term || response.session !== effect.session) return;
    if (response.snapshotId !== snapshotId) return;
    if (response.status === "refused") return this.#onSnapshotRejected(transfer);
    if (response.status === "installed") {
      this.#logInstalled(transfer);
      this.#endAttempt(transfer);
      this.#closeTransfer(transfer);
      return;
    }
    const { storedBytes } = response;
    if (!transfer.hasResumeOffset) {
      transfer.hasResumeOffset = true;
      resumeAt(transfer, storedBytes);
    } else if (storedBytes < transfer.storedBytes) {
      // The follower has lost stored bytes. End this attempt, so that the next one probes again.
      return this.#endAttempt(transfer);
    } else if (transfer.retries > 0) {
      // This responds to a retried probe. Chunks that were sent before the probe and are not stored
      // were lost, so rewind.
      resumeAt(transfer, storedBytes);
    }
    transfer.retries = 0;
    transfer.storedBytes = storedBytes;
    transfer.nextOffset = Math.max(transfer.nextOffset, storedBytes);
    this.#resizeWindow(transfer);
    this.#armProbeTimer(transfer);
    this.#sendMoreChunks(transfer);
  }

  /** Ends the attempt, because chunks in flight may be lost. */
  connectionLost(peer: NodeId): void {
    this.rejectingFollowers.delete(peer);
    const transfer = this.#transfers.get(peer);
    if (transfer !== undefined) this.#endAttempt(transfer);
  }

  /** Called when this node loses leadership or stops. */
  stop(): void {
    for (const transfer of this.#transfers.values()) {
      this.#endAttempt(transfer);
      this.#closeTransfer(transfer);
    }
    for (const timer of this.#backoffTimers) this.#options.clock.clearTimer(timer);
    this.#backoffTimers.clear();
    this.rejectingFollowers.clear();
  }

  #isCurrent(transfer: SnapshotTransfer): boolean {
    return this.#transfers.get(transfer.to) === transfer;
  }

  #resumableTransfer(to: NodeId): SnapshotTransfer | null {
    const transfer = this.#transfers.get(to);
    if (transfer === undefined) return null;
    // The follower can continue from the snapshot only if the log has all entries after it.
    const isUsable = transfer.snapshot.meta.lastIncludedIndex >= this.#options.log.firstIndex - 1;
    if (!isUsable) this.#closeTransfer(transfer);
    return isUsable ? transfer : null;
  }

  #logInstalled({ to, snapshot, startMs }: SnapshotTransfer): void {
    const { clock, logger } = this.#options;
    logger.info("A follower received the snapshot", {
      event: "snapshot_sent",
      index: snapshot.meta.lastIncludedIndex,
      to,
      bytes: snapshot.totalBytes,
      durationMs: Math.round(clock.nowMs() - startMs),
    });
  }

  #openTransfer(to: NodeId, snapshot: StoredSnapshot): SnapshotTransfer {
    const { meta, totalBytes } = snapshot;
    const { logger, clock } = this.#options;
    logger.info("Sending a snapshot", {
      event: "snapshot_sending",
      index: meta.lastIncludedIndex,
      to,
      bytes: totalBytes,
    });
    const transfer: SnapshotTransfer = {
      to,
      snapshot,
      reader: this.#options.snapshots.openReader(snapshot),
      startMs: clock.nowMs(),
      effect: null,
      hasResumeOffset: false,
      nextOffset: 0,
      storedBytes: 0,
      windowBytes: SNAPSHOT_WINDOW_BYTES_MIN,
      timedChunk: null,
      isReading: false,
      retries: 0,
      isRefused: false,
      timer: null,
    };
    this.#transfers.set(to, transfer);
    transfer.reader.catch((error) => this.#readFailed(transfer, error));
    return transfer;
  }

  /** The follower responds to an empty chunk with the number of bytes that it has stored. */
  #probeStoredBytes(transfer: SnapshotTransfer): void {
    this.#sendChunk(transfer, 0, NO_BYTES);
    this.#armProbeTimer(transfer);
  }

  #resizeWindow(transfer: SnapshotTransfer): void {
    const { clock, electionTimeoutMs } = this.#options;
    const { timedChunk, storedBytes, windowBytes } = transfer;
    if (timedChunk === null || storedBytes < timedChunk.endOffset) return;
    transfer.timedChunk = null;
    const isFast = clock.nowMs() - timedChunk.sentAtMs < electionTimeoutMs / 4;
    transfer.windowBytes = isFast
      ? Math.min(2 * windowBytes, SNAPSHOT_WINDOW_BYTES_MAX)
      : Math.max(windowBytes / 2, SNAPSHOT_WINDOW_BYTES_MIN);
  }

  #sendMoreChunks(transfer: SnapshotTransfer): void {
    const { snapshot: { totalBytes }, nextOffset, effect } = transfer;
    const isFull = isWindowFull(transfer);
    if (transfer.isReading || !transfer.hasResumeOffset || isFull || nextOffset >= totalBytes) {
      return;
    }
    transfer.isReading = true;
    const chunkBytes = chunkBytesOf(transfer);
    transfer.reader
      .then((reader) => reader.read(nextOffset, chunkBytes))
      .then((data) => {
        transfer.isReading = false;
        if (transfer.effect === null) return;
        // Discard the chunk if the attempt or the offset changed during the disk read.
        if (transfer.effect === effect && transfer.nextOffset === nextOffset) {
          if (!this.#sendChunk(transfer, nextOffset, data)) return;
          transfer.nextOffset = nextOffset + data.length;
          if (isWindowFull(transfer)) {
            const sentAtMs = this.#options.clock.nowMs();
            transfer.timedChunk ??= { endOffset: transfer.nextOffset, sentAtMs };
          }
        }
        this.#sendMoreChunks(transfer);
      }, (error) => this.#readFailed(transfer, error));
  }

  /** Returns false if the attempt has ended. */
  #sendChunk(transfer: SnapshotTransfer, offset: number, data: Uint8Array): boolean {
    const { transport } = this.#options;
    const { to, effect, snapshot: { meta, totalBytes } } = transfer;
    if (effect === null) return false;
    if (!this.#driver.isLeader || this.#driver.term !== effect.term) {
      this.#endAttempt(transfer);
      return false;
    }
    transport.send(to, {
      type: "installSnapshotRequest",
      term: effect.term,
      session: effect.session,
      snapshotId: meta.snapshotId,
      lastIncludedIndex: meta.lastIncludedIndex,
      lastIncludedTerm: meta.lastIncludedTerm,
      totalBytes,
      dataChecksum: crc32(data),
      offset,
      data,
    }, []);
    transport.flush();
    return true;
  }

  #endAttempt(transfer: SnapshotTransfer): void {
    this.#clearTimer(transfer);
    const { effect } = transfer;
    transfer.effect = null;
    transfer.storedBytes = 0;
    const { clock, electionTimeoutMs } = this.#options;
    transfer.timer = clock.setTimer(() => {
      transfer.timer = null;
      this.#closeTransfer(transfer);
    }, KEPT_ELECTION_TIMEOUTS * electionTimeoutMs);
    if (effect !== null && this.#isCurrent(transfer)) this.#reportAttemptEnded(effect);
  }

  #closeTransfer(transfer: SnapshotTransfer): void {
    this.#clearTimer(transfer);
    transfer.effect = null;
    if (this.#isCurrent(transfer)) this.#transfers.delete(transfer.to);
    transfer.reader.then((reader) => reader.close()).catch(() => {
      // Ignore the error. The file was only read, so no data can be lost.
    });
  }

  /** After a read error, the next attempt opens whichever snapshot is then the newest. */
  #readFailed(transfer: SnapshotTransfer, error: unknown): void {
    if (!this.#isCurrent(transfer)) return;
    const { to, effect, snapshot } = transfer;
    if (error instanceof ReaderClosedError) {
      const message = "Restarting a snapshot transfer: the disk cannot keep the replaced snapshot";
      this.#options.logger.warn(message, { event: "snapshot_restarted", to });
    }
    this.#closeTransfer(transfer);
    this.#reportEndedAfter(effect, this.#faults.replaceUnusable(snapshot, error));
  }

  /**
   * The follower cannot store the snapshot, or it is corrupt. An immediate retry would fail too.
   */
  #onSnapshotRejected(transfer: SnapshotTransfer): void {
    const { snapshots, logger } = this.#options;
    const { effect, snapshot: { meta } } = transfer;
    this.rejectingFollowers.add(transfer.to);
    transfer.effect = null;
    this.#endAttempt(transfer);
    if (!transfer.isRefused) {
      const message =
        "A follower rejected the snapshot: see the follower's log output for the reason";
      logger.warn(message, {
        event: "snapshot_rejected",
        index: meta.lastIncludedIndex,
        to: transfer.to,
      });
      transfer.isRefused = true;
    }
    if (snapshots.latest?.meta.snapshotId !== meta.snapshotId) this.#closeTransfer(transfer);
    const settled = [this.#waitForBackoff(), this.#faults.refused(transfer.snapshot)];
    this.#reportEndedAfter(effect, Promise.all(settled));
  }

  /** Resolves after one election timeout. Never resolves if `stop` is called first. */
  #waitForBackoff(): Promise<void> {
    const { clock, electionTimeoutMs } = this.#options;
    return new Promise((resolve) => {
      const timer = clock.setTimer(() => {
        this.#backoffTimers.delete(timer);
        resolve();
      }, electionTimeoutMs);
      this.#backoffTimers.add(timer);
    });
  }

  #reportEndedAfter(effect: SendSnapshot | null, settled: Promise<unknown>): void {
    void settled.then(() => {
      if (effect !== null) this.#reportAttemptEnded(effect);
    });
  }

  #reportAttemptEnded({ to: peer, term, session }: SendSnapshot): void {
    this.#driver.push({ type: "snapshotEnded", peer, term, session });
  }

  #armProbeTimer(transfer: SnapshotTransfer): void {
    const { clock, electionTimeoutMs } = this.#options;
    this.#clearTimer(transfer);
    transfer.timer = clock.setTimer(() => {
      transfer.timer = null;
      transfer.retries += 1;
      if (transfer.retries > PROBE_RETRIES_MAX) this.#endAttempt(transfer);
      else this.#probeStoredBytes(transfer);
    }, electionTimeoutMs);
  }

  #clearTimer(transfer: SnapshotTransfer): void {
    if (transfer.timer !== null) this.#options.clock.clearTimer(transfer.timer);
    transfer.timer = null;
  }
}

function chunkBytesOf({ windowBytes }: SnapshotTransfer): number {
  return windowBytes / CHUNKS_PER_WINDOW;
}

/** True if the window has no space for another chunk. */
function isWindowFull(transfer: SnapshotTransfer): boolean {
  const { nextOffset, storedBytes, windowBytes } = transfer;
  return nextOffset - storedBytes + chunkBytesOf(transfer) > windowBytes;
}

/** Continues at the offset that the follower has reported, with the smallest window. */
function resumeAt(transfer: SnapshotTransfer, offset: number): void {
  transfer.nextOffset = offset;
  transfer.windowBytes = SNAPSHOT_WINDOW_BYTES_MIN;
  transfer.timedChunk = null;
}
