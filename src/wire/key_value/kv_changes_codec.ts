/**
 * Encodes and decodes the batches of key changes that are sent to watches. Used by kv_codec.ts. The
 * encoder writes valid Cap'n Proto by hand, because a field table would be several times slower per
 * change.
 *
 * ```
 * offset
 *      0  root pointer
 *      8  revision
 *     16  union tag
 *     24  pointer to the list of changes
 *     32  list tag: the number of changes and their size
 *     40  24 bytes per change: operation, deadline, pointers to the new and previous entry
 * ```
 *
 * The entries follow in the same order. Each has four integer words, the pointers to its key and
 * value, the key, and the value.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { putUint32, putUint64 } from "../../base/bytes.ts";
import { kvChangeLayout, kvResultLayout } from "../format/generated/layouts.ts";
import { Result_Which } from "../format/generated/tags.ts";
import { byteListSize, paddedBytes, structSize } from "../format/hot_frame.ts";
import {
  choice,
  integer,
  list,
  nullable,
  struct,
  structField,
  uint16,
  uint32,
} from "../format/struct_codec.ts";
import type { StructView } from "../format/struct_view.ts";
import type { KvChange, KvChanges, KvEntry } from "./kv_messages.ts";
import { ENTRY } from "./kv_transaction_codec.ts";

const OPS = ["put", "delete", "expire"] as const;
const LIST_OFFSET = 40;
const CHANGE_BYTES = 24;
const ENTRY_BYTES = 48;
/** The Cap'n Proto element size code for a list of structs. */
const COMPOSITE = 7;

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

/** Writes an entry at `start` and a pointer to it at `pointer`. Returns the entry's end offset. */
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

/** Returns the lower 32 bits of a struct pointer at offset `pointer` that points to `target`. */
function pointerTo(target: number, pointer: number): number {
  return ((target - pointer - 8) >>> 3) << 2;
}

const op = structField(kvChangeLayout, "op", choice(OPS));
const entry = structField(kvChangeLayout, "entry", struct(ENTRY));
const previous = structField(kvChangeLayout, "previous", nullable(ENTRY));
const deadlineHigh = structField(kvChangeLayout, "deadlineHigh", uint16);
const deadlineLow = structField(kvChangeLayout, "deadlineLow", uint32);

const revision = structField(kvResultLayout, "revision", integer);
const changes = structField(
  kvResultLayout,
  "changes",
  list<KvChange>({
    size: kvChangeLayout,
    read: readChange,
    write: () => assert(false, "tried to write changes without encodeKvChanges"),
  }),
);

/** Reads the changes of a watch from the root of a validated result, in any valid layout. */
export function readKvChanges(root: StructView): KvChanges {
  return { type: "changes", revision: revision.read(root), changes: changes.read(root) };
}

function readChange(view: StructView): KvChange {
  const change = { op: op.read(view), ...entry.read(view), previous: previous.read(view) };
  const deadlineMs = deadlineHigh.read(view) * 2 ** 32 + deadlineLow.read(view);
  return deadlineMs === 0 ? change : { ...change, deadlineMs };
}
