/**
 * The binary encoding of one section of the flight recording. It needs about five bytes per row
 * (see rows.ts). Each item starts with a tag byte:
 *
 * - 0: A timestamp, as the difference from the previous timestamp in units of 0.1 ms. It ends a
 *   turn.
 * - 31: A JSON record, prefixed with its length in bytes.
 * - Any other value: A row. The low five bits are the row's kind. If the row has a peer, the high
 *   three bits are the low three bits of the peer's id.
 *
 * A row is delta-encoded against the previous row with the same tag: a bitmask of the changed
 * fields, followed by the difference for each changed field. The first row with a given tag has its
 * length before the bitmask.
 *
 * Numbers are signed varints. The first byte has the sign in its lowest bit, and six value bits
 * above it. Each further byte has seven value bits. The highest bit of a byte is set if another
 * byte follows.
 *
 * @module
 */
import type { BoxRecord } from "./box_record.ts";
import type { BufferItem } from "./record_buffer.ts";
import { FIRST_PEER_KIND, type IntegerRow } from "./rows.ts";

const TIME = 0;
const JSON_TEXT = 31;
const TICKS_PER_MS = 10;

const ITEM_BYTES_MAX = 256;

export type StoredRecord = IntegerRow | BoxRecord;

/** The records that share one timestamp. */
export interface StoredTurn {
  /** The timestamp, on the flight recorder's clock. */
  readonly atMs: number;
  readonly records: readonly StoredRecord[];
}

/** All packers share this buffer, because `pack` flushes it before it returns. */
const scratch = new Uint8Array(4096);
const encoder = new TextEncoder();

export class RecordPacker {
  readonly #append: (bytes: Uint8Array) => void;
  /** The previous row for each tag byte. */
  readonly #lastRows = new Array<IntegerRow | undefined>(256);
  #lastTicks = 0;

  /** `append` must copy the bytes, because the buffer is reused. */
  constructor(append: (bytes: Uint8Array) => void) {
    this.#append = append;
  }

  pack(items: readonly BufferItem[]): void {
    let at = 0;
    for (let i = 0; i < items.length; i += 1) {
      const item = items[i]!;
      if (typeof item === "object") at = this.#putRow(at, item);
      else if (typeof item === "number") {
        const ticks = Math.floor(item * TICKS_PER_MS);
        scratch[at] = TIME;
        at = putSignedVarint(at + 1, ticks - this.#lastTicks);
        this.#lastTicks = ticks;
      } else {
        const text = encoder.encode(item);
        scratch[at] = JSON_TEXT;
        this.#append(scratch.subarray(0, putSignedVarint(at + 1, text.length)));
        this.#append(text);
        at = 0;
      }
      if (at < scratch.length - ITEM_BYTES_MAX) continue;
      this.#append(scratch.subarray(0, at));
      at = 0;
    }
    this.#append(scratch.subarray(0, at));
  }

  #putRow(start: number, row: IntegerRow): number {
    const kind = row[0]!;
    const head = kind < FIRST_PEER_KIND ? kind : kind | (row[1]! & 7) << 5;
    scratch[start] = head;
    let at = start + 1;
    let last = this.#lastRows[head];
    this.#lastRows[head] = row;
    if (last === undefined) {
      at = putSignedVarint(at, row.length);
      last = row.map(() => 0);
    }
    let changed = 0;
    for (let i = 1; i < row.length; i += 1) if (row[i] !== last[i]) changed |= 1 << (i - 1);
    at = putSignedVarint(at, changed);
    for (let i = 1; changed !== 0; i += 1, changed >>= 1) {
      if ((changed & 1) === 1) at = putSignedVarint(at, row[i]! - last[i]!);
    }
    return at;
  }
}

function putSignedVarint(start: number, value: number): number {
  let at = start;
  let rest = Math.abs(value);
  let byte = (rest & 63) << 1 | (value < 0 ? 1 : 0);
  for (rest = Math.floor(rest / 64); rest > 0; rest = Math.floor(rest / 128)) {
    scratch[at++] = byte | 128;
    byte = rest & 127;
  }
  scratch[at] = byte;
  return at + 1;
}

/**
 * Yields the turns that are packed in a section of the flight recorder. Stops after the last
 * complete turn, because a crash may have truncated the section anywhere.
 */
export function* unpack(bytes: Uint8Array): Generator<StoredTurn> {
  const reader = new PackedRecordReader(bytes);
  let records: StoredRecord[] = [];
  let ticks = 0;
  while (reader.inBounds) {
    const head = reader.byte();
    if (head === TIME) {
      ticks += reader.number();
      if (reader.inBounds) yield { atMs: ticks / TICKS_PER_MS, records };
      records = [];
    } else {
      const item = head === JSON_TEXT ? reader.json() : reader.row(head);
      if (item === null) return;
      records.push(item);
    }
  }
}

/** The bitmask of changed fields must fit in a 32-bit integer. */
const ROW_LENGTH_MAX = 31;

class PackedRecordReader {
  readonly #bytes: Uint8Array;
  readonly #lastRows = new Array<IntegerRow | undefined>(256);
  #readOffset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get inBounds(): boolean {
    return this.#readOffset <= this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.#readOffset++] ?? 0;
  }

  number(): number {
    const first = this.byte();
    let value = (first & 127) >> 1;
    let byte = first;
    for (let unit = 64; byte > 127; unit *= 128) {
      byte = this.byte();
      value += (byte & 127) * unit;
    }
    return (first & 1) === 1 ? -value : value;
  }

  row(head: number): IntegerRow | null {
    let row = this.#lastRows[head]?.slice();
    if (row === undefined) {
      const length = this.number();
      if (!(length >= 1 && length <= ROW_LENGTH_MAX)) return null;
      row = Array.from({ length }, (_, i) => i === 0 ? head & 31 : 0);
    }
    const changed = this.number();
    for (let i = 1; i < row.length; i += 1) if (changed >> (i - 1) & 1) row[i]! += this.number();
    return this.#lastRows[head] = row;
  }

  json(): BoxRecord | null {
    const length = this.number();
    const start = this.#readOffset;
    this.#readOffset += length;
    if (!(length > 0) || !this.inBounds) return null;
    try {
      return JSON.parse(new TextDecoder().decode(this.#bytes.subarray(start, this.#readOffset)));
    } catch {
      return null;
    }
  }
}
