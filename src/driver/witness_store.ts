/**
 * The store of a witness (consensus/witness.ts): how much its log holds, measured against the room
 * that it was given. That is no hard limit: what comes is stored, and its leader is told.
 *
 * @module
 */
import { formatSize } from "../config/units.ts";
import { WITNESS_STORE_BYTES_DEFAULT } from "../limits.ts";
import type { RecordBatch } from "../storage/log/log.ts";
import { recordHeader } from "../storage/log/record.ts";
import type { LogTimeMs } from "../types.ts";
import type { WitnessStatus } from "../wire/messages/node_status.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { LogTime } from "./log_time.ts";

type WitnessStoreOptions = Pick<
  DriverOptions,
  "log" | "logger" | "snapshots" | "witnessStoreBytes"
>;

export class WitnessStore {
  readonly #options: WitnessStoreOptions;
  readonly #logTime: LogTime;
  readonly #bytesMax: number;
  /** Entries that a leader has replaced count on until the next base. */
  #bytes = 0;
  /** The log time of the first entry. */
  #sinceMs: LogTimeMs = 0;

  /** Starts from what the log holds. */
  constructor(options: WitnessStoreOptions, logTime: LogTime) {
    const { log, snapshots, witnessStoreBytes = WITNESS_STORE_BYTES_DEFAULT } = options;
    this.#options = options;
    this.#logTime = logTime;
    this.#bytesMax = witnessStoreBytes;
    if (log.lastIndex < log.firstIndex) return;
    // Of a program's own log there may be no more than an estimate.
    const { held } = log.recovery;
    this.#bytes = held?.bytes ?? log.usage?.bytes ?? 0;
    this.#sinceMs = held?.firstTimestampMs ?? snapshots.latest?.meta.logTimeMs ?? 0;
  }

  /** Whether its room is used up. */
  get isFull(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  /** What the witness says of itself. */
  get status(): Pick<
    WitnessStatus,
    "isCalled" | "isFull" | "storedBytes" | "storeBytesMax" | "storingMs"
  > {
    const isCalled = this.#bytes > 0;
    return {
      isCalled,
      isFull: this.isFull,
      storedBytes: this.#bytes,
      storeBytesMax: this.#bytesMax,
      storingMs: isCalled ? Math.max(0, this.#logTime.lastEntryMs - this.#sinceMs) : 0,
    };
  }

  /** Notes entries that were appended; true where they have used up the room. */
  appended({ bytes }: RecordBatch): boolean {
    const wasFull = this.isFull;
    if (this.#bytes === 0) this.#sinceMs = recordHeader(bytes, 0).timestampMs;
    this.#bytes += bytes.length;
    if (wasFull || !this.isFull) return false;
    this.#options.logger.warn(
      "The witness has used up its room: a server that is away loses its vote",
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
