/**
 * The store of a witness (consensus/witness.ts): how much its log holds, measured against the room
 * that it was given. That is no hard limit: what comes is stored, and its leader is told.
 *
 * At rest it writes nothing, so no write would show that another program has filled its disk: it
 * looks. Its room is half of what is free at most, as files take more than their entries, and the
 * change of the voters must still fit.
 *
 * @module
 */
import { formatSize } from "../config/units.ts";
import {
  WITNESS_FREE_BYTES_MIN,
  WITNESS_LOOK_MS,
  WITNESS_STORE_BYTES_DEFAULT,
} from "../../base/limits.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import type { RecordBatch } from "../storage/log/log.ts";
import { recordHeader } from "../storage/log/record.ts";
import type { LogTimeMs } from "../../base/types.ts";
import type { WitnessDiskFault, WitnessStatus } from "../wire/messages/node_status.ts";
import type { Note } from "../wire/messages/note_codes.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { LogTime } from "./log_time.ts";

type WitnessStoreOptions = Pick<
  DriverOptions,
  "clock" | "log" | "logger" | "snapshots" | "witnessStoreBytes"
>;

/** The result of a failed check of the disk. */
export interface WriteFault {
  readonly code: WitnessDiskFault;
  /** For people. */
  readonly reason: string;
}

export class WitnessStore {
  readonly #options: WitnessStoreOptions;
  readonly #logTime: LogTime;
  readonly #givenBytes: number;
  /** What was free on its disk when it stored nothing, or would have been. */
  #freeBytes = Infinity;
  #timer: TimerHandle | null = null;
  #isClosed = false;
  #writeFault: WriteFault | null = null;
  /** Entries that a leader has replaced count on until the next base. */
  #bytes = 0;
  /** The log time of the first entry. */
  #sinceMs: LogTimeMs = 0;

  /** Starts from what the log holds. */
  constructor(options: WitnessStoreOptions, logTime: LogTime) {
    const { log, snapshots, witnessStoreBytes = WITNESS_STORE_BYTES_DEFAULT } = options;
    this.#options = options;
    this.#logTime = logTime;
    this.#givenBytes = witnessStoreBytes;
    if (log.lastIndex < log.firstIndex) return;
    // Of a program's own log there may be no more than an estimate.
    const { held } = log.recovery;
    this.#bytes = held?.bytes ?? log.usage?.bytes ?? 0;
    this.#sinceMs = held?.firstTimestampMs ?? snapshots.latest?.meta.logTimeMs ?? 0;
  }

  /** Looks how much is free on its disk, now and from time to time. */
  async watchDisk(): Promise<void> {
    const { clock, logger, snapshots } = this.#options;
    const freeBytes = await snapshots.freeBytes();
    if (this.#isClosed) return;
    const wasShort = this.isDiskShort;
    // What it has stored since is counted entry by entry.
    const isDue = this.#bytes === 0 || this.#timer === null;
    if (isDue && freeBytes !== null) this.#freeBytes = freeBytes + 2 * this.#bytes;
    if (this.isDiskShort && !wasShort) {
      const fields = { event: "disk_full", freeBytes: this.#freeBytes };
      logger.error(
        "The disk of the witness is full: the witness cannot cover for a failed server",
        fields,
      );
    }
    this.#timer = clock.setTimer(() => void this.watchDisk(), WITNESS_LOOK_MS);
  }

  /** Records the result of a check of the disk, and logs a change. */
  diskChecked(fault: WriteFault | null): void {
    const { logger } = this.#options;
    const before = this.#writeFault;
    this.#writeFault = fault;
    if (fault?.code === before?.code) return;
    if (fault === null) {
      logger.info("The disk of the witness accepts writes again", { event: "witness_disk_ok" });
      return;
    }
    const fields = { event: "witness_disk", fault: fault.code, reason: fault.reason };
    logger.error("The disk of the witness does not accept writes", fields);
  }

  /** Looks no more. */
  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  /** Whether it may be unable to store as much as a base. */
  get isDiskShort(): boolean {
    return this.#freeBytes < WITNESS_FREE_BYTES_MIN;
  }

  /** What people should know of it, a sentence each. */
  get notes(): Note[] {
    if (this.#writeFault !== null) {
      const message = "the disk of the witness does not accept writes, so the witness cannot " +
        "cover for a failed server: repair the disk or replace the witness " +
        `(${this.#writeFault.reason})`;
      return [{ code: "witness_disk", message }];
    }
    if (!this.isDiskShort) return [];
    const free = formatSize(this.#freeBytes);
    const message =
      `the disk of the witness has only ${free} free: if a server fails, writes may become ` +
      "unavailable";
    return [{ code: "witness_disk", message }];
  }

  get #bytesMax(): number {
    return Math.min(this.#givenBytes, Math.max(1, Math.floor(this.#freeBytes / 2)));
  }

  /** Whether its room is used up. */
  get isFull(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  /** What the witness says of itself. */
  get status(): Pick<
    WitnessStatus,
    "isCalled" | "isFull" | "storedBytes" | "storeBytesMax" | "storingMs" | "diskFault"
  > {
    const diskFault = this.#writeFault?.code ?? (this.isDiskShort ? "full" : null);
    const isCalled = this.#bytes > 0;
    return {
      isCalled,
      isFull: this.isFull,
      storedBytes: this.#bytes,
      storeBytesMax: this.#bytesMax,
      storingMs: isCalled ? Math.max(0, this.#logTime.lastEntryMs - this.#sinceMs) : 0,
      ...(diskFault !== null && { diskFault }),
    };
  }

  /** Notes entries that were appended; true where they have used up the room. */
  appended({ bytes }: RecordBatch): boolean {
    const wasFull = this.isFull;
    if (this.#bytes === 0) this.#sinceMs = recordHeader(bytes, 0).timestampMs;
    this.#bytes += bytes.length;
    if (wasFull || !this.isFull) return false;
    this.#options.logger.warn(
      "The witness store is full: the unreachable server will lose its vote",
      {
        event: "witness_full",
        room: formatSize(this.#bytesMax),
      },
    );
    return true;
  }

  /** Notes that a base has replaced the log; true where there was no room before. */
  cleared(): boolean {
    const wasFull = this.isFull;
    this.#bytes = 0;
    return wasFull;
  }
}
