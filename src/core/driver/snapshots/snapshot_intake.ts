/**
 * The intake of a snapshot from the leader: it stores its chunks, says how much is stored, and
 * tells the core when all of it is there, verified and durable.
 *
 * One snapshot is received at a time; a chunk of another one, from the same leader or the next,
 * ends the one before. Bytes are taken only at the end of what is stored, so it does not matter
 * what is repeated or lost, or which leader sends it: the id names the bytes.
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
import type { NodeId } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Facts, Inbox } from "../inbox.ts";
import type { SnapshotTrouble } from "./snapshot_trouble.ts";

type SnapshotIntakeOptions = Pick<DriverOptions, "clock" | "transport" | "logger"> & {
  readonly snapshots: Pick<SnapshotStore, "receive"> & Partial<Pick<SnapshotStore, "latest">>;
  readonly consensus?: { readonly isWitness: boolean };
};

/** A whole snapshot, and how it came: the source of `snapshotReceived`. */
export interface ReceivedSnapshot {
  readonly stored: StoredSnapshot;
  /** Who sent the last chunk. */
  readonly from: NodeId;
  /** When this process got the first chunk. */
  readonly startMs: number;
}

/** Takes the chunks that the core lets through. */
export class SnapshotIntake {
  readonly #options: SnapshotIntakeOptions;
  readonly #driver: Inbox & Facts;
  readonly #trouble: Pick<SnapshotTrouble, "received" | "notReceived">;
  #queue: SnapshotChunk[] = [];
  #queuedBytes = 0;
  #receiver: SnapshotReceiver | null = null;
  #startMs = 0;
  #isBusy = false;
  #stopped = false;

  /** Creates an intake that receives nothing yet. */
  constructor(
    options: SnapshotIntakeOptions,
    driver: Inbox & Facts,
    trouble: Pick<SnapshotTrouble, "received" | "notReceived">,
  ) {
    this.#options = options;
    this.#driver = driver;
    this.#trouble = trouble;
  }

  /** Takes a chunk: stores it, and answers what is stored then. */
  take(chunk: SnapshotChunk): void {
    const { data: { length: bytes }, lastIncludedIndex } = chunk.request;
    // A leader repeats a base until it hears of one: each would cost a small disk its syncs.
    const storedIndex = this.#options.snapshots.latest?.meta.lastIncludedIndex ?? 0;
    if (this.#isWitness && (this.#isBusy || lastIncludedIndex <= storedIndex)) return;
    // More than a leader sends ahead: what is dropped is asked for again.
    if (bytes > 0 && this.#queuedBytes + bytes > 2 * SNAPSHOT_WINDOW_BYTES_MAX) return;
    this.#queue.push(chunk);
    this.#queuedBytes += bytes;
    if (!this.#isBusy) void this.#work();
  }

  /** Takes nothing more; what was received stays for the next start. */
  stop(): void {
    this.#stopped = true;
    this.#queue = [];
  }

  get #isWitness(): boolean {
    return this.#options.consensus?.isWitness ?? false;
  }

  async #work(): Promise<void> {
    this.#isBusy = true;
    while (this.#queue.length > 0 && !this.#stopped) {
      const chunk = this.#queue.shift()!;
      this.#queuedBytes -= chunk.request.data.length;
      // Its sender leads no longer; whoever leads now says what is to be received.
      if (chunk.request.term < this.#driver.term) continue;
      try {
        await this.#store(chunk);
      } catch (error) {
        this.#receiver = null;
        if (this.#stopped) break;
        this.#trouble.notReceived(error);
        this.#answer(chunk, { status: "refused", storedBytes: 0 });
      }
    }
    this.#isBusy = false;
  }

  async #store(chunk: SnapshotChunk): Promise<void> {
    const { snapshotId, totalBytes, offset, data } = chunk.request;
    if (this.#receiver?.snapshotId !== snapshotId) {
      this.#receiver = null;
      this.#receiver = await this.#begin(chunk);
    }
    const receiver = this.#receiver;
    if (offset === receiver.storedBytes && data.length > 0) await receiver.append(offset, data);
    if (this.#stopped) return;
    if (receiver.storedBytes < totalBytes) {
      this.#answer(chunk, { status: "receiving", storedBytes: receiver.storedBytes });
      return;
    }
    this.#receiver = null;
    const stored = await receiver.finish();
    if (this.#stopped) return;
    const source: ReceivedSnapshot = { stored, from: chunk.from, startMs: this.#startMs };
    this.#trouble.received();
    // The core answers.
    this.#driver.push({ type: "snapshotReceived", snapshot: stored.meta, source });
  }

  async #begin({ from, request }: SnapshotChunk): Promise<SnapshotReceiver> {
    const { clock, logger, snapshots } = this.#options;
    const { snapshotId, lastIncludedIndex, totalBytes } = request;
    this.#startMs = clock.nowMs();
    const reception = { snapshotId, lastIncludedIndex, totalBytes };
    if (this.#isWitness) return await snapshots.receive({ ...reception, isBase: true });
    const receiver = await snapshots.receive(reception);
    const { storedBytes } = receiver;
    logger.info("Receiving a snapshot", {
      index: lastIncludedIndex,
      from,
      bytes: totalBytes,
      storedBytes,
    });
    return receiver;
  }

  #answer(
    { from, request }: SnapshotChunk,
    outcome: { readonly status: SnapshotStatus; readonly storedBytes: number },
  ): void {
    const { term, snapshotId, lastIncludedIndex, session } = request;
    this.#options.transport.send(from, {
      type: "installSnapshotResponse",
      term,
      snapshotId,
      lastIncludedIndex,
      session,
      ...outcome,
    }, []);
    this.#options.transport.flush();
  }
}
