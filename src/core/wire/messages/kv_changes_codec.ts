/**
 * The changes that watches are told, as bytes and back, for kv_codec.ts. They are placed by hand,
 * as valid Cap'n Proto: by a table each would cost several times as much.
 *
 * ```
 *   0  root pointer                    40  for each change 24 bytes: its kind and deadline, and
 *   8  revision                            pointers to what the key holds and to what it held
 *  16  union tag                       then for each of those, in this order: 4 words of numbers,
 *  24  pointer to the list             pointers to key and value, key, value
 *  32  how many changes, and their size
 * ```
 *
 * @module
 */
import { putUint32, putUint64 } from "../../../base/bytes.ts";
import { Result_Which } from "../format/generated/tags.ts";
import { byteListSize, paddedBytes, structSize } from "../format/hot_frame.ts";
import { nullable } from "../format/struct_codec.ts";
import { enumName, type StructView } from "../format/struct_view.ts";
import type { KvChange, KvChanges, KvEntry } from "./kv_messages.ts";
import { ENTRY } from "./kv_transaction_codec.ts";

const OPS = ["put", "delete", "expire"] as const;
const LIST_OFFSET = 40;
const CHANGE_BYTES = 24;
const ENTRY_BYTES = 48;
/** A pointer to a composite list has this kind of element. */
const COMPOSITE = 7;

/** Encodes changes and how far they go. */
export function encodeKvChanges({ revision, changes }: KvChanges): Uint8Array {
  let size = LIST_OFFSET;
  for (const change of changes) {
    size += CHANGE_BYTES + entryBytes(change);
    if (change.previous !== null) size += entryBytes(change.previous);
  }
  const bytes = new Uint8Array(size);
  putUint32(bytes, 4, structSize(2, 1));
  putUint64(bytes, 8, revision);
  putUint32(bytes, 16, Result_Which.CHANGES << 16);
  putUint32(bytes, 24, 1);
  putUint32(bytes, 28, (changes.length * CHANGE_BYTES) | COMPOSITE);
  putUint32(bytes, 32, changes.length << 2);
  putUint32(bytes, 36, structSize(1, 2));
  let at = LIST_OFFSET;
  let end = at + changes.length * CHANGE_BYTES;
  for (const change of changes) {
    const { deadlineMs = 0 } = change;
    putUint32(bytes, at, OPS.indexOf(change.op) | (deadlineMs / 2 ** 32) << 16);
    putUint32(bytes, at + 4, deadlineMs >>> 0);
    end = putEntry(bytes, at + 8, end, change);
    if (change.previous !== null) end = putEntry(bytes, at + 16, end, change.previous);
    at += CHANGE_BYTES;
  }
  return bytes;
}

function entryBytes({ key, value }: KvEntry): number {
  return ENTRY_BYTES + paddedBytes(key.length) + paddedBytes(value.length);
}

/** Writes an entry at `start`, and the pointer to it; returns where the next one starts. */
function putEntry(bytes: Uint8Array, pointer: number, start: number, entry: KvEntry): number {
  const { key, value } = entry;
  const keyStart = start + ENTRY_BYTES;
  const valueStart = keyStart + paddedBytes(key.length);
  putUint32(bytes, pointer, pointerTo(start, pointer));
  putUint32(bytes, pointer + 4, structSize(4, 2));
  putUint64(bytes, start, entry.revision);
  putUint64(bytes, start + 8, entry.createRevision);
  putUint64(bytes, start + 16, entry.version);
  putUint64(bytes, start + 24, entry.leaseId);
  putUint32(bytes, start + 32, pointerTo(keyStart, start + 32) | 1);
  putUint32(bytes, start + 36, byteListSize(key.length));
  putUint32(bytes, start + 40, pointerTo(valueStart, start + 40) | 1);
  putUint32(bytes, start + 44, byteListSize(value.length));
  bytes.set(key, keyStart);
  bytes.set(value, valueStart);
  return valueStart + paddedBytes(value.length);
}

/** The low half of a pointer to a struct. */
function pointerTo(target: number, pointer: number): number {
  return ((target - pointer - 8) >>> 3) << 2;
}

const previous = nullable(1, ENTRY);

/** Reads them from the root of a result that was checked, whatever its layout. */
export function readKvChanges(root: StructView): KvChanges {
  return { type: "changes", revision: root.integer(0), changes: root.structs(0).map(readChange) };
}

function readChange(struct: StructView): KvChange {
  const change = {
    op: enumName(OPS, struct.uint16(0)),
    ...ENTRY.read(struct.struct(0)),
    previous: previous.read(struct),
  };
  const deadlineMs = struct.uint16(2) * 2 ** 32 + struct.uint32(4);
  return deadlineMs === 0 ? change : { ...change, deadlineMs };
}
