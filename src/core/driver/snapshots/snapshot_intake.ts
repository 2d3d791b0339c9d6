/**
 * Receives a snapshot from the leader. It stores each chunk and responds with the number of stored
 * bytes. It notifies the core after the whole snapshot is verified and durable.
 *
 * Only one snapshot is received at a time. A chunk of a different snapshot aborts the current one,
 * whichever leader sent it. A chunk is accepted only if it starts exactly at the end of the stored
 * bytes, and the snapshot id identifies the content. Duplicate chunks, lost chunks and leader
 * changes are therefore harmless.
 *
 * @module
 */
import type { SnapshotChunk } from "../../consensus/effects.ts";
import type { SnapshotStatus } from "../../consensus/messages.ts";
import { SNAPSHOT_WINDOW_BYTES_MAX } from "../../../base/limits.ts";
import type {
  SnapshotReceiver,
  SnapshotStore,
  StoredSnapshot,
} from "../../storage/snapshots/snapshot_store.ts";
import type { Index, NodeId } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, Inbox } from "../inbox.ts";
import type { SnapshotFaults } from "./snapshot_faults.ts";

type SnapshotIntakeOptions = Pick<DriverOptions, "clock" | "transport" | "logger"> & {
  readonly snapshots:
    & Pick<SnapshotStore, "receive">
    & Partial<Pick<SnapshotStore, "latest" | "removeReception">>;
  readonly log?: { readonly lastIndex: Index };
  readonly consensus?: { readonly isWitness: boolean };
};

/** The `source` of the core's `snapshotReceived` input. */
export interface ReceivedSnapshot {
  readonly stored: StoredSnapshot;
  /** The node that sent the last chunk. */
  readonly from: NodeId;
  /** The monotonic time at which this process received the first chunk. */
  readonly startMs: number;
}

type IntakeDriver = Inbox & DriverView & {
  readonly diskSpace?: { makeRoomToReceive(bytes: number): Promise<void> };
};

type Faults = Pick<SnapshotFaults, "recordReceived" | "recordReceiveFailure">;

export class SnapshotIntake {
  readonly #options: SnapshotIntakeOptions;
  readonly #driver: IntakeDriver;
  readonly #faults: Faults;
  #chunkQueue: SnapshotChunk[] = [];
  #queuedBytes = 0;
  #receiver: SnapshotReceiver | null = null;
  #receptionStartMs = 0;
  /** The end of the log at the last chunk or at the start. Null after the chunks were discarded. */
  #lastIndexAtChunk: Index | null;
  #isBusy = false;
  #stopped = false;

  constructor(options: SnapshotIntakeOptions, driver: IntakeDriver, faults: Faults) {
    this.#options = options;
    this.#driver = driver;
    this.#faults = faults;
    this.#lastIndexAtChunk = options.log?.lastIndex ?? null;
  }

  get isReceiving(): boolean {
    return this.#receiver !== null;
  }

  /** Deletes a partly received snapshot if the node receives entries again, as from a new leader. */
  async discardIfAbandoned(): Promise<void> {
    const { log, snapshots } = this.#options;
    const hasNewEntries = (log?.lastIndex ?? 0) > (this.#lastIndexAtChunk ?? Infinity);
    if (!hasNewEntries || this.#isBusy) return;
    this.#receiver = this.#lastIndexAtChunk = null;
    await snapshots.removeReception?.();
  }

  enqueue(chunk: SnapshotChunk): void {
    const { data: { length: bytes }, lastIncludedIndex } = chunk.request;
    // The leader resends a base (a witness's snapshot) until it is acknowledged. Ignore duplicates,
    // because each would cost fsyncs on the witness's small disk.
    const storedIndex = this.#options.snapshots.latest?.meta.lastIncludedIndex ?? 0;
    if (this.#isWitness && (this.#isBusy || lastIncludedIndex <= storedIndex)) return;
    // Drop chunks far beyond the leader's send window. The leader will send them again.
    if (bytes > 0 && this.#queuedBytes + bytes > 2 * SNAPSHOT_WINDOW_BYTES_MAX) return;
    this.#chunkQueue.push(chunk);
    this.#queuedBytes += bytes;
    if (!this.#isBusy) void this.#drainChunkQueue();
  }

  /** The chunks that are already stored remain on disk for the next start. */
  stop(): void {
    this.#stopped = true;
    this.#chunkQueue = [];
  }

  get #isWitness(): boolean {
    return this.#options.consensus?.isWitness ?? false;
  }

  async #drainChunkQueue(): Promise<void> {
    this.#isBusy = true;
    while (this.#chunkQueue.length > 0 && !this.#stopped) {
      const chunk = this.#chunkQueue.shift()!;
      this.#queuedBytes -= chunk.request.data.length;
      // Skip chunks from a deposed leader. The current leader decides which snapshot to send.
      if (chunk.request.term < this.#driver.term) continue;
      try {
        await this.#storeChunk(chunk);
      } catch (error) {
        this.#receiver = null;
        if (this.#stopped) break;
        this.#faults.recordReceiveFailure(error);
        void this.#driver.diskSpace?.makeRoomToReceive(chunk.request.totalBytes);
        this.#respond(chunk, "refused", 0);
      }
    }
    this.#isBusy = false;
  }

  async #storeChunk(chunk: SnapshotChunk): Promise<void> {
    const { snapshotId, totalBytes, offset, data } = chunk.request;
    this.#lastIndexAtChunk = this.#options.log?.lastIndex ?? null;
    if (this.#receiver?.snapshotId !== snapshotId) {
      this.#receiver = null;
      this.#receiver = await this.#beginReception(chunk);
    }
    const receiver = this.#receiver;
    if (offset === receiver.storedBytes && data.length > 0) await receiver.append(offset, data);
    if (this.#stopped) return;
    const { storedBytes } = receiver;
    if (storedBytes < totalBytes) return this.#respond(chunk, "receiving", storedBytes);
    this.#receiver = null;
    const stored = await receiver.finish();
    if (this.#stopped) return;
    const source: ReceivedSnapshot = { stored, from: chunk.from, startMs: this.#receptionStartMs };
    this.#faults.recordReceived();
    // The core sends the final response to the leader.
    this.#driver.push({ type: "snapshotReceived", snapshot: stored.meta, source });
  }

  async #beginReception({ from, request }: SnapshotChunk): Promise<SnapshotReceiver> {
    const { clock, logger, snapshots } = this.#options;
    const { snapshotId, lastIncludedIndex, totalBytes } = request;
    this.#receptionStartMs = clock.nowMs();
    const reception = { snapshotId, lastIncludedIndex, totalBytes };
    if (this.#isWitness) return await snapshots.receive({ ...reception, isBase: true });
    const receiver = await snapshots.receive(reception);
    const fields = { index: lastIncludedIndex, from, bytes: totalBytes };
    logger.info("Receiving a snapshot", {
      event: "snapshot_receiving",
      ...fields,
      storedBytes: receiver.storedBytes,
    });
    return receiver;
  }

  #respond({ from, request }: SnapshotChunk, status: SnapshotStatus, storedBytes: number): void {
    const { term, snapshotId, lastIncludedIndex, session } = request;
    this.#options.transport.send(from, {
      type: "installSnapshotResponse",
      term,
      snapshotId,
      lastIncludedIndex,
      session,
      status,
      storedBytes,
    }, []);
    this.#options.transport.flush();
  }
}
