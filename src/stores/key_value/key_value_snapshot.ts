/**
 * The snapshot format of the key-value store. A header is followed by one record per lease, in
 * ascending order of id, and one record per key, in ascending key order:
 *
 * ```
 * revision | nowMs | number of leases | number of keys
 *
 * id | ttlMs | deadlineMs | 1 if the lease has expired and only its keys remain, otherwise 0
 *
 * key length | value length | createRevision | revision − createRevision | version
 * | lease id or 0 | deadlineMs of the key's TTL or 0
 * key, value
 * ```
 *
 * From cluster format 3 on, the settings (key_value_settings.ts) and the history
 * (key_value_history_snapshot.ts) follow.
 *
 * @module
 */
import { CUSTOM_MACHINE_FIX } from "../../base/advice/state_machine_advice.ts";
import { counted } from "../../base/text/counted.ts";
import { KEY_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from "../../base/limits.ts";
import { type Index, INTEGER_MAX, type LogTimeMs } from "../../base/types.ts";
import type { PlainPut } from "../../wire/key_value/kv_codec.ts";
import { ByteSource } from "../../core/state_machine/byte_source.ts";
import { toByteString } from "../../base/text/byte_string.ts";
import {
  badSnapshotError,
  readSnapshotFrames,
  type SnapshotFormat,
  type SnapshotFrameMemory,
  SnapshotFrameWriter,
  SnapshotRecordReader,
} from "../../core/state_machine/snapshot_frames.ts";
import { HISTORY_FORMAT, HistoryRestorer } from "./key_value_history_snapshot.ts";
import { createAttachment, type KeyLeaseView, KeyValueLeases } from "./key_value_leases.ts";
import { KeyValueSettings, restoreSettings } from "./key_value_settings.ts";
import { type EntryId, KeyValueTable, type KeyValueView, NO_ENTRY } from "./key_value_table.ts";

export const KEY_VALUE_FORMAT: SnapshotFormat = {
  name: "key-value store",
  kind: 2,
  version: 2,
  firstFrameFix: CUSTOM_MACHINE_FIX,
};

export interface KeyValueState {
  readonly table: KeyValueTable;
  readonly leases: KeyValueLeases;
  readonly settings: KeyValueSettings;
  /** The revision of the last applied command or tick. */
  readonly revision: Index;
}

interface KeyValueStoreView {
  readonly entries: KeyValueView;
  readonly leases: readonly KeyLeaseView[];
  readonly nowMs: LogTimeMs;
  readonly revision: Index;
}

/** Yields the snapshot frames of the store's keys and leases. Equal stores give identical bytes. */
export function* encodeKeyValueStore(
  view: KeyValueStoreView,
  memory?: SnapshotFrameMemory,
): Generator<Uint8Array, void> {
  const { entries, leases, nowMs, revision } = view;
  const writer = new SnapshotFrameWriter(KEY_VALUE_FORMAT, memory);
  writer.putIntegers(revision, nowMs, leases.length, entries.count);
  for (const { id, ttlMs, deadlineMs, isEnding } of leases) {
    writer.putIntegers(id, ttlMs, deadlineMs, isEnding ? 1 : 0);
    for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
  }
  for (let id = entries.next(); id !== NO_ENTRY; id = entries.next()) {
    putEntry(writer, entries, id);
    for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
  }
  writer.finish();
  for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
}

function putEntry(writer: SnapshotFrameWriter, entries: KeyValueView, id: EntryId): void {
  const { pages } = entries;
  const createRevision = pages.createRevision(id);
  const attachment = entries.attachmentOf(id);
  writer.putInteger(pages.keyBytes(id));
  writer.putInteger(pages.valueBytes(id));
  writer.putInteger(createRevision);
  writer.putInteger(pages.revision(id) - createRevision);
  writer.putInteger(pages.version(id));
  writer.putInteger(attachment?.leaseId ?? 0);
  writer.putInteger(attachment?.deadlineMs ?? 0);
  pages.writeTo(writer, id, true);
}

export interface KeyValueRecord extends Readonly<PlainPut> {
  /** Contains the key and the value, until the next record is read. */
  readonly bytes: Uint8Array;
  readonly createRevision: Index;
  readonly revision: Index;
  readonly version: number;
  /** 0 if the key has no lease. */
  readonly leaseId: Index;
  /** 0 if the key has no TTL of its own. */
  readonly deadlineMs: LogTimeMs;
}

/** Receives the header, then the leases by id, then the keys in ascending order. */
export interface KeyValueRecordSink {
  begin(nowMs: LogTimeMs, keyCount: number): void;
  addLease(view: KeyLeaseView): void;
  addEntry(record: KeyValueRecord): void;
}

/** Parses snapshot frames and passes the records to a sink. */
export class KeyValueRecords {
  /** 0 until the header has been read. */
  revision: Index = 0;
  readonly #sink: KeyValueRecordSink;
  readonly #reader = new SnapshotRecordReader(KEY_VALUE_FORMAT);
  readonly #leaseIds = new Set<Index>();
  #leasesLeft = 0;
  #lastLeaseId: Index = 0;
  /** The expected number of keys, or -1 before the header. */
  #expectedKeyCount = -1;
  #keysRead = 0;
  readonly #lastKey = new Uint8Array(KEY_BYTES_MAX);
  #lastKeyBytes = 0;

  constructor(sink: KeyValueRecordSink) {
    this.#sink = sink;
  }

  /** @throws {BadDataError} If the frame body is invalid. */
  push(body: Uint8Array): void {
    this.#reader.push(body);
    if (this.#expectedKeyCount < 0 && !this.#readHeader()) return;
    while (this.#leasesLeft > 0) if (!this.#readLease()) return;
    while (this.#keysRead < this.#expectedKeyCount && this.#readEntry());
  }

  /** @throws {BadDataError} If records are missing. */
  finish(): void {
    const hasAllRecords = this.#keysRead === this.#expectedKeyCount && this.#leasesLeft === 0;
    if (hasAllRecords && this.#reader.isEmpty) return;
    const expected = Math.max(0, this.#expectedKeyCount);
    const problem = `it ends after ${counted(this.#keysRead, "key")}, expected ${expected}`;
    throw badSnapshotError(KEY_VALUE_FORMAT, problem);
  }

  #readHeader(): boolean {
    const integers = this.#reader.peekIntegers(4);
    if (integers === null) return false;
    const [revision = 0, nowMs = 0, leaseCount = 0, count = 0] = integers;
    this.#reader.takeBytes(0);
    this.revision = revision;
    this.#sink.begin(nowMs, count);
    this.#leasesLeft = leaseCount;
    this.#expectedKeyCount = count;
    return true;
  }

  #readLease(): boolean {
    const integers = this.#reader.peekIntegers(4);
    if (integers === null) return false;
    const [id = 0, ttlMs = 0, deadlineMs = 0, ending = 0] = integers;
    this.#reader.takeBytes(0);
    const isInOrder = id > this.#lastLeaseId && id <= this.revision;
    if (!isInOrder || ttlMs < 1 || ttlMs > TTL_MS_MAX || ending > 1) {
      throw badSnapshotError(
        KEY_VALUE_FORMAT,
        `lease ${id}, which follows lease ${this.#lastLeaseId}, has a field out of range`,
      );
    }
    this.#sink.addLease({ id, ttlMs, deadlineMs, isEnding: ending === 1 });
    this.#leaseIds.add(id);
    this.#lastLeaseId = id;
    this.#leasesLeft -= 1;
    return true;
  }

  #readEntry(): boolean {
    const integers = this.#reader.peekIntegers(7);
    if (integers === null) return false;
    const keyBytes = integers[0]!;
    const valueBytes = integers[1]!;
    const createRevision = integers[2]!;
    const revision = createRevision + integers[3]!;
    const version = integers[4]!;
    const leaseId = integers[5]!;
    const deadlineMs = integers[6]!;
    if (keyBytes < 1 || keyBytes > KEY_BYTES_MAX || valueBytes > VALUE_BYTES_MAX) {
      throw this.#corruptEntryError(
        `invalid sizes: the key has ${keyBytes} bytes, the value ${valueBytes}`,
      );
    }
    const keyStart = this.#reader.takeOffset(keyBytes + valueBytes);
    if (keyStart < 0) return false;
    if (createRevision < 1 || revision > Math.min(this.revision, INTEGER_MAX) || version < 1) {
      throw this.#corruptEntryError(`invalid revisions ${createRevision} and ${revision}`);
    }
    if (!this.#advanceKey(keyStart, keyBytes)) {
      throw this.#corruptEntryError("its key is out of order");
    }
    if (leaseId !== 0 && (deadlineMs !== 0 || !this.#leaseIds.has(leaseId))) {
      throw this.#corruptEntryError(`invalid lease ${leaseId} or deadline ${deadlineMs}`);
    }
    this.#sink.addEntry({
      bytes: this.#reader.bytes,
      keyStart,
      keyEnd: keyStart + keyBytes,
      valueStart: keyStart + keyBytes,
      valueEnd: keyStart + keyBytes + valueBytes,
      createRevision,
      revision,
      version,
      leaseId,
      deadlineMs,
    });
    this.#keysRead += 1;
    return true;
  }

  /** Replaces the last key. Returns false unless the new key is greater. */
  #advanceKey(start: number, length: number): boolean {
    const { bytes } = this.#reader;
    const last = this.#lastKey;
    const common = Math.min(length, this.#lastKeyBytes);
    let at = 0;
    while (at < common && last[at] === bytes[start + at]) at += 1;
    if (at === length || (at < common && last[at]! > bytes[start + at]!)) return false;
    for (; at < length; at += 1) last[at] = bytes[start + at]!;
    this.#lastKeyBytes = length;
    return true;
  }

  #corruptEntryError(fault: string): Error {
    return badSnapshotError(KEY_VALUE_FORMAT, `entry ${this.#keysRead} is corrupt: ${fault}`);
  }
}

/**
 * Builds the state of a store from its snapshot.
 *
 * @throws {BadDataError} If the chunks are not exactly one snapshot of a key-value store.
 */
export async function restoreKeyValueStore(
  chunks: AsyncIterable<Uint8Array>,
): Promise<KeyValueState> {
  const source = new ByteSource(chunks);
  const table = new KeyValueTable();
  const leases = new KeyValueLeases();
  const records = new KeyValueRecords({
    begin: (nowMs, keyCount) => {
      leases.restoreLogTime(nowMs);
      table.beginRestore(keyCount);
    },
    addLease: (view) => leases.restore(view),
    addEntry: (record) => {
      const { bytes, keyStart, keyEnd, leaseId, deadlineMs } = record;
      if (leaseId === 0 && deadlineMs === 0) return table.restore(bytes, record, null);
      const until = leaseId === 0 ? { deadlineMs } : { leaseId };
      const attachment = createAttachment(toByteString(bytes.subarray(keyStart, keyEnd)), until);
      table.restore(bytes, record, attachment);
      leases.replaceAttachment(null, attachment);
    },
  });
  try {
    for await (const body of readSnapshotFrames(source, KEY_VALUE_FORMAT)) records.push(body);
    records.finish();
    table.endRestore();
    const state = { table, leases, settings: new KeyValueSettings(), revision: records.revision };
    if (await source.isAtEnd()) return state;
    const settings = await restoreSettings(source, leases);
    const history = new HistoryRestorer(table, state.revision);
    for await (const body of readSnapshotFrames(source, HISTORY_FORMAT)) history.push(body);
    history.finish();
    if (await source.isAtEnd()) return { ...state, settings };
    throw badSnapshotError(KEY_VALUE_FORMAT, "there is unexpected data after its end");
  } finally {
    await source.close();
  }
}

export interface KeyValueSummary {
  /** The revision of the last applied command or tick. */
  readonly revision: Index;
  readonly keys: number;
  readonly leases: number;
}

/**
 * Reads only the header of a snapshot.
 *
 * @throws {BadDataError} If the bytes are not a snapshot of a key-value store.
 */
export async function readKeyValueSummary(source: ByteSource): Promise<KeyValueSummary> {
  const reader = new SnapshotRecordReader(KEY_VALUE_FORMAT);
  for await (const body of readSnapshotFrames(source, KEY_VALUE_FORMAT)) {
    reader.push(body);
    const integers = reader.peekIntegers(4);
    if (integers === null) continue;
    const [revision = 0, , leases = 0, keys = 0] = integers;
    return { revision, keys, leases };
  }
  throw badSnapshotError(KEY_VALUE_FORMAT, "its first record is missing");
}
