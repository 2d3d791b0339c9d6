/**
 * Tracks the size of a witness's log against its capacity (see consensus/witness.ts). The limit is
 * soft: the witness stores every entry that it receives, and reports to the leader that it is full.
 *
 * An idle witness writes nothing, so it would not notice if another program filled its disk. It
 * therefore polls the free space. Its capacity is at most half of the free space, because log files
 * are larger than their entries, and an operator's membership change must still fit
 * after the store is full.
 *
 * @module
 */
import { formatSize } from "../../base/text/units.ts";
import {
  WITNESS_FREE_BYTES_MIN,
  WITNESS_POLL_MS,
  WITNESS_STORE_BYTES_DEFAULT,
} from "../../base/limits.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import type { RecordBatch } from "../storage/log/log.ts";
import { recordHeader } from "../storage/log/record.ts";
import type { LogTimeMs } from "../../base/types.ts";
import type { WitnessDiskFault, WitnessStatus } from "../../wire/messages/node_status.ts";
import type { Note } from "../../base/note_codes.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { LogTime } from "./log_time.ts";

type WitnessStoreOptions = Pick<
  DriverOptions,
  "clock" | "log" | "logger" | "snapshots" | "witnessStoreBytes"
>;

export interface WriteFault {
  readonly code: WitnessDiskFault;
  readonly reason: string;
}

export class WitnessStore {
  readonly #options: WitnessStoreOptions;
  readonly #logTime: LogTime;
  readonly #configuredLimitBytes: number;
  /** The free disk space in bytes, as it would be if the witness stored no entries. */
  #freeBytes = Infinity;
  #timer: TimerHandle | null = null;
  #isClosed = false;
  #writeFault: WriteFault | null = null;
  /** Entries that a leader has overwritten still count until a base replaces the log. */
  #storedBytes = 0;
  /** The log time of the first stored entry. */
  #firstEntryLogTimeMs: LogTimeMs = 0;

  constructor(options: WitnessStoreOptions, logTime: LogTime) {
    const { log, snapshots, witnessStoreBytes = WITNESS_STORE_BYTES_DEFAULT } = options;
    this.#options = options;
    this.#logTime = logTime;
    this.#configuredLimitBytes = witnessStoreBytes;
    if (log.lastIndex < log.firstIndex) return;
    // A log supplied by the application may provide only an estimate.
    const { held } = log.recovery;
    this.#storedBytes = held?.bytes ?? log.usage?.bytes ?? 0;
    this.#firstEntryLogTimeMs = held?.firstTimestampMs ?? snapshots.latest?.meta.logTimeMs ?? 0;
  }

  /** Measures the free disk space now, and then periodically. */
  async pollFreeSpace(): Promise<void> {
    const { clock, logger, snapshots } = this.#options;
    const freeBytes = await snapshots.freeBytes();
    if (this.#isClosed) return;
    const wasShort = this.isDiskShort;
    // Update the free disk space only at the first poll, or while no entries are stored. `#storedBytes`
    // already accounts for the space that stored entries use.
    const isDue = this.#storedBytes === 0 || this.#timer === null;
    if (isDue && freeBytes !== null) this.#freeBytes = freeBytes + 2 * this.#storedBytes;
    if (this.isDiskShort && !wasShort) {
      const fields = { event: "disk_full", freeBytes: this.#freeBytes };
      logger.error(
        "The disk of the witness is full: the witness cannot cover for a failed server",
        fields,
      );
    }
    this.#timer = clock.setTimer(() => void this.pollFreeSpace(), WITNESS_POLL_MS);
  }

  setWriteFault(fault: WriteFault | null): void {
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

  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  /** True if the disk may be too full to store even a base. */
  get isDiskShort(): boolean {
    return this.#freeBytes < WITNESS_FREE_BYTES_MIN;
  }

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

  get #effectiveLimitBytes(): number {
    return Math.min(this.#configuredLimitBytes, Math.max(1, Math.floor(this.#freeBytes / 2)));
  }

  get isFull(): boolean {
    return this.#storedBytes >= this.#effectiveLimitBytes;
  }

  get status(): Pick<
    WitnessStatus,
    "isCalled" | "isFull" | "storedBytes" | "storeBytesMax" | "storingMs" | "diskFault"
  > {
    const diskFault = this.#writeFault?.code ?? (this.isDiskShort ? "full" : null);
    const isCalled = this.#storedBytes > 0;
    return {
      isCalled,
      isFull: this.isFull,
      storedBytes: this.#storedBytes,
      storeBytesMax: this.#effectiveLimitBytes,
      storingMs: isCalled ? Math.max(0, this.#logTime.lastEntryMs - this.#firstEntryLogTimeMs) : 0,
      ...(diskFault !== null && { diskFault }),
    };
  }

  /** Returns true if these entries made the store full. */
  onAppended({ bytes }: RecordBatch): boolean {
    const wasFull = this.isFull;
    if (this.#storedBytes === 0) this.#firstEntryLogTimeMs = recordHeader(bytes, 0).timestampMs;
    this.#storedBytes += bytes.length;
    if (wasFull || !this.isFull) return false;
    this.#options.logger.warn(
      "The witness store is full: writes now need two up-to-date servers",
      {
        event: "witness_full",
        room: formatSize(this.#effectiveLimitBytes),
      },
    );
    return true;
  }

  /** Called after a base has replaced the log. Returns true if the store was full. */
  onLogCleared(): boolean {
    const wasFull = this.isFull;
    this.#storedBytes = 0;
    return wasFull;
  }
}
