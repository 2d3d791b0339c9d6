/**
 * Builds batches of log records for tests. Each record's content is derived from its index and
 * term.
 */
import type { RecordBatch } from "../../core/storage/log/log.ts";
import {
  RECORD_HEADER_BYTES,
  recordBytes,
  recordEnd,
  recordHeader,
  recordPayload,
  sealRecord,
} from "../../core/storage/log/record.ts";
import { EntryKind, type Index, type LogTimeMs, type Term } from "../../base/types.ts";

export interface BatchOptions {
  readonly firstIndex: Index;
  readonly count: number;
  readonly term: Term;
  /** Default: 100. */
  readonly payloadBytes?: number;
  readonly kind?: EntryKind;
}

export function batchTimestampMs(index: Index): LogTimeMs {
  return index * 10;
}

/** Returns the byte value that fills the payload of an entry. */
export function payloadFillByte(index: Index, term: Term): number {
  return 1 + ((index * 7 + term * 31) % 255);
}

export function createBatch(options: BatchOptions): RecordBatch {
  const { firstIndex, count, term, payloadBytes = 100, kind = EntryKind.command } = options;
  const size = recordBytes(payloadBytes);
  const bytes = new Uint8Array(size * count);
  for (let at = 0; at < count; at += 1) {
    const index = firstIndex + at;
    const start = at * size + RECORD_HEADER_BYTES;
    bytes.fill(payloadFillByte(index, term), start, start + payloadBytes);
    const timestampMs = batchTimestampMs(index);
    sealRecord(bytes, at * size, { index, term, timestampMs, kind, payloadBytes });
  }
  return { firstIndex, lastIndex: firstIndex + count - 1, bytes };
}

/** `byte` is the value that fills the payload. */
export interface BatchEntry {
  readonly index: Index;
  readonly term: Term;
  readonly payloadBytes: number;
  readonly byte: number;
}

export function readBatch({ bytes }: RecordBatch): BatchEntry[] {
  const entries: BatchEntry[] = [];
  for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset)) {
    const { index, term } = recordHeader(bytes, offset);
    const payload = recordPayload(bytes, offset);
    entries.push({ index, term, payloadBytes: payload.length, byte: payload[0] ?? 0 });
  }
  return entries;
}
