/**
 * The snapshot format of the key-value store's history, which has its own frames from cluster
 * format 3 on. A header is followed by one record per change, oldest first:
 *
 * ```
 * header: number of the next change, keptFrom, lastRevision, changesMax, bytesMax, change count
 *
 * record: the change's revision, as the difference from the previous change
 *         the kind: 0 put, 1 delete, 2 expiry, 3 put after expiry
 *         key length, value length, createRevision
 *         the key's revision, as the difference from createRevision
 *         version, or 0 if the key did not exist
 *         lease id or 0, deadlineMs of the key's TTL or 0
 *         the bytes of the key and of the value
 * ```
 *
 * Each record holds the state of the key *before* the change. The state after the change is in the
 * key's next record or, for the latest change, in the key table.
 *
 * If revisions are higher than log indexes (cluster format 5 and later), a final record holds the
 * difference. It is stored here because older clients skip the history frames, whereas they parse
 * the settings frames to the end.
 *
 * @module
 */
import { isOrAre } from "../../base/text/counted.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import { fromByteString, toByteString } from "../../base/text/byte_string.ts";
import {
  badSnapshotError,
  type SnapshotFormat,
  type SnapshotFrameMemory,
  SnapshotFrameWriter,
  SnapshotRecordReader,
} from "../../core/state_machine/snapshot_frames.ts";
import type { HistoryView } from "./key_value_history.ts";
import { createAttachment } from "./key_value_leases.ts";
import { type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";

export const HISTORY_FORMAT: SnapshotFormat = { name: "key history", kind: 4, version: 1 };

const PUT = 0;
const PUT_AFTER_EXPIRY = 3;

/** Yields the snapshot frames of the store's history. Equal histories give identical bytes. */
export function* encodeHistory(
  view: HistoryView,
  memory?: SnapshotFrameMemory,
): Generator<Uint8Array, void> {
  const { pages, revisions, previous, written, ops, end, keptFrom, lastRevision, bounds } = view;
  const writer = new SnapshotFrameWriter(HISTORY_FORMAT, memory);
  writer.putIntegers(end, keptFrom, lastRevision, bounds.changesMax, bounds.bytesMax, ops.length);
  let revision = 0;
  for (let at = 0; at < ops.length; at += 1) {
    writer.putInteger(revisions[at]! - revision);
    revision = revisions[at]!;
    writer.putInteger(ops[at]!);
    const before = previous[at]!;
    const isNew = before === NO_ENTRY;
    const entry = isNew ? written[at]! : before;
    const createRevision = isNew ? 0 : pages.createRevision(before);
    const attachment = isNew ? null : pages.attachmentOf(before);
    writer.putInteger(pages.keyBytes(entry));
    writer.putInteger(isNew ? 0 : pages.valueBytes(before));
    writer.putInteger(createRevision);
    writer.putInteger(isNew ? 0 : pages.revision(before) - createRevision);
    writer.putInteger(isNew ? 0 : pages.version(before));
    writer.putInteger(attachment?.leaseId ?? 0);
    writer.putInteger(attachment?.deadlineMs ?? 0);
    pages.writeTo(writer, entry, !isNew);
    view.drawnCount = at + 1;
    for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
  }
  if (view.revisionOffset > 0) writer.putInteger(view.revisionOffset);
  writer.finish();
  for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
}

/** The table's keys must already be restored. */
export class HistoryRestorer {
  readonly #table: KeyValueTable;
  readonly #revision: Index;
  readonly #reader = new SnapshotRecordReader(HISTORY_FORMAT);
  /** The latest change of each key, unless that change removed the key. */
  readonly #lastChangeByKey = new Map<string, number>();
  #lastRevision: Index = 0;
  /** The number of unread changes, or -1 before the header. */
  #changesLeft = -1;

  constructor(table: KeyValueTable, revision: Index) {
    this.#table = table;
    this.#revision = revision;
  }

  /** @throws {BadDataError} If the frame body is invalid. */
  push(body: Uint8Array): void {
    this.#reader.push(body);
    if (this.#changesLeft < 0 && !this.#readHeader()) return;
    while (this.#changesLeft > 0 && this.#readChange()) this.#changesLeft -= 1;
  }

  /** @throws {BadDataError} If changes are missing or do not match the table's keys. */
  finish(): void {
    if (this.#changesLeft === 0) this.#readRevisionOffset();
    if (this.#changesLeft !== 0 || !this.#reader.isEmpty) {
      throw this.#corruptError(`${this.#changesLeft} ${isOrAre(this.#changesLeft)} missing`);
    }
    const table = this.#table;
    for (const [key, number] of this.#lastChangeByKey) {
      const id = table.find(fromByteString(key));
      if (id === NO_ENTRY || table.revisionOf(id) !== table.history.revisionOf(number)) {
        throw this.#corruptError(`change ${number} is not the latest change of its key`);
      }
      table.history.wrote(number, id);
    }
  }

  #readRevisionOffset(): void {
    const [offset] = this.#reader.peekIntegers(1) ?? [];
    if (offset === undefined) return;
    if (offset === 0 || offset >= this.#revision) {
      throw this.#corruptError(
        `revision ${this.#revision} has an invalid offset of ${offset} from its log index`,
      );
    }
    this.#reader.takeBytes(0);
    this.#table.history.revisionOffset = offset;
  }

  #readHeader(): boolean {
    const integers = this.#reader.peekIntegers(6);
    if (integers === null) return false;
    this.#reader.takeBytes(0);
    const [end = 0, keptFrom = 0, lastRevision = 0, changesMax = 0, bytesMax = 0] = integers;
    const count = integers[5]!;
    if (count > end || lastRevision > this.#revision) {
      throw this.#corruptError(
        `invalid header: ${count} of ${end} changes, up to revision ${lastRevision}`,
      );
    }
    const bounds = { changesMax, bytesMax };
    const start = end - count;
    this.#table.history.restoreBeginning({ start, keptFrom, lastRevision, bounds });
    this.#lastRevision = 0;
    this.#changesLeft = count;
    return true;
  }

  #readChange(): boolean {
    const integers = this.#reader.peekIntegers(9);
    if (integers === null) return false;
    const [step = 0, op = 0, keyBytes = 0, valueBytes = 0, createRevision = 0] = integers;
    const [, , , , , age = 0, version = 0, leaseId = 0, deadlineMs = 0] = integers;
    if (keyBytes < 1 || keyBytes > KEY_BYTES_MAX || valueBytes > VALUE_BYTES_MAX) {
      throw this.#corruptError(
        `a change has invalid sizes: the key has ${keyBytes} bytes, the value ${valueBytes}`,
      );
    }
    const bytes = this.#reader.takeBytes(keyBytes + valueBytes);
    if (bytes === null) return false;
    const revision = this.#lastRevision + step;
    const { history } = this.#table;
    const isInOrder = revision >= history.keptFrom && revision <= history.lastRevision;
    if (!isInOrder || op > PUT_AFTER_EXPIRY || (version === 0 && op !== PUT)) {
      throw this.#corruptError(
        `the change at revision ${revision} is invalid: kind ${op}, version ${version}`,
      );
    }
    this.#lastRevision = revision;
    const key = bytes.subarray(0, keyBytes);
    const name = toByteString(key);
    let previous = NO_ENTRY;
    const writer = this.#lastChangeByKey.get(name);
    if (version > 0) {
      const isAttached = leaseId !== 0 || deadlineMs !== 0;
      const until = leaseId === 0 ? { deadlineMs } : { leaseId };
      previous = this.#table.restoreOldVersion(key, bytes.subarray(keyBytes), {
        createRevision,
        revision: createRevision + age,
        version,
        attachment: isAttached ? createAttachment(name, until) : null,
      });
      if (writer !== undefined) history.wrote(writer, previous);
    }
    const number = history.restore(revision, op, previous);
    if (op === PUT || op === PUT_AFTER_EXPIRY) this.#lastChangeByKey.set(name, number);
    else this.#lastChangeByKey.delete(name);
    return true;
  }

  #corruptError(fault: string): Error {
    return badSnapshotError(HISTORY_FORMAT, fault);
  }
}
