/**
 * The snapshot format of the table of chosen ids: a preamble, followed by the table's records
 * (chosen_ids.ts), oldest first. deduplication_snapshot.ts stores these bytes at the end of its
 * frames.
 *
 * `raft export` of releases up to 0.11.0 expects the settings of the key-value store after the cached
 * results, and ignores what follows them. Typed state and SQL store no settings there, so the
 * preamble is a frame with empty settings.
 *
 * @module
 */
import {
  badSnapshotError,
  type SnapshotFormat,
  SnapshotFrameWriter,
  SnapshotRecordReader,
} from "../snapshot_frames.ts";
import { CHOSEN_RECORD_BYTES, type ChosenIds } from "./chosen_ids.ts";

const PREAMBLE_FORMAT: SnapshotFormat = { name: "chosen request ids", kind: 5, version: 1 };

function encodePreamble(): Uint8Array {
  const writer = new SnapshotFrameWriter(PREAMBLE_FORMAT);
  writer.putIntegers(0, 0, 0, 0);
  writer.finish();
  return writer.takeReady()!;
}

/** Returns chunks that later changes of the table do not affect. An empty table has none. */
export function encodeChosenIds(table: ChosenIds): Uint8Array[] {
  return table.count === 0 ? [] : [encodePreamble(), ...table.view()];
}

/** Fills an empty table from the result of `encodeChosenIds`, which may be split at any offset. */
export class ChosenIdsRestorer {
  readonly #table: ChosenIds;
  readonly #reader = new SnapshotRecordReader(PREAMBLE_FORMAT);
  #isAfterPreamble = false;

  constructor(table: ChosenIds) {
    this.#table = table;
  }

  /** @throws {BadDataError} If the records exceed the table's limit. */
  push(bytes: Uint8Array): void {
    this.#reader.push(bytes);
    this.#isAfterPreamble ||= this.#take(encodePreamble().length) !== null;
    while (this.#isAfterPreamble) {
      const record = this.#take(CHOSEN_RECORD_BYTES);
      if (record === null) return;
      const { count, limits: { idsMax } } = this.#table;
      if (count === idsMax) throw badSnapshotError(PREAMBLE_FORMAT, `it has over ${idsMax} ids`);
      this.#table.restoreRecord(record);
    }
  }

  /** @throws {BadDataError} If the last record is incomplete. */
  finish(): void {
    if (!this.#reader.isEmpty) throw badSnapshotError(PREAMBLE_FORMAT, "it ends within an id");
  }

  #take(length: number): Uint8Array | null {
    this.#reader.peekIntegers(0);
    return this.#reader.takeBytes(length);
  }
}
