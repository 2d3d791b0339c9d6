/**
 * The commands, queries and results of the key-value state machine as bytes and back. They are
 * flat: one segment without a segment table, as their length is known wherever they travel.
 * Commands and queries are decoded in kv_request_decoder.ts: a client does not need that. What is
 * decoded may hold views of the bytes that it was decoded from: copy what you keep.
 *
 * kv_tables.ts says where the fields are. Plain puts, gets and their results run hundreds of
 * thousands of times a second, and a table costs microseconds: they are placed by hand, in the
 * second half of this file. Their bytes are valid Cap'n Proto, cut after the last word that is not
 * zero; what is laid out otherwise is read by the table.
 *
 * ```
 * put                      get               result of a put        result of a get
 *   0  root pointer          0  root pointer   0  root pointer        0  root pointer
 *   8  pointer to the key    8  pointer        8  revision            8  revision
 *  16  pointer to the value 16  the key       16  created, if so     16  found, union tag
 *  24  the key                                                       24  createRevision
 *      the value                                                     32  version
 *                                                                    40  pointer to the value
 *                                                                    48  the value
 * ```
 *
 * @module
 */
import { getUint32, getUint64, putUint32 } from "../../../base/bytes.ts";
import { type Bytes, INTEGER_MAX } from "../../../base/types.ts";
import { ByteBuilder } from "../format/byte_builder.ts";
import {
  kvCommandLayout,
  kvQueryLayout,
  kvResultLayout,
  kvWatchLayout,
} from "../format/generated/layouts.ts";
import { Command_Which, Result_Which } from "../format/generated/tags.ts";
import {
  byteListSize,
  lastBytesCount,
  paddedBytes,
  putInteger,
  structSize,
} from "../format/hot_frame.ts";
import { StructView, viewFlat } from "../format/struct_view.ts";
import { buildFlat, type StructSize } from "../format/struct_writer.ts";
import { encodeKvChanges, readKvChanges } from "./kv_changes_codec.ts";
import type {
  KvCommand,
  KvGetResult,
  KvPutResult,
  KvQuery,
  KvResult,
  KvWatch,
} from "./kv_messages.ts";
import {
  COMMANDS,
  isLaterCommand,
  isLaterQuery,
  LATER_COMMANDS,
  LATER_QUERIES,
  QUERIES,
  RESULTS,
  WATCH,
} from "./kv_tables.ts";

/**
 * The frequent commands and results have a struct that is shorter than the schema's: what they do
 * not use of it is left out. These sizes stay, for nodes of different builds compare their answers.
 */
const SHORT_COMMAND: StructSize = { dataWords: 2, pointers: 3 };
const SHORT_RESULT: StructSize = { dataWords: 4, pointers: 1 };

/** Encodes a command. */
export function encodeKvCommand(command: KvCommand): Uint8Array {
  if (
    command.type === "put" && command.condition.type === "none" && !command.returnPrevious &&
    command.lifetime === undefined
  ) {
    // By hand: an option that is added to puts has to keep them out of this branch.
    return encodePlainPut(command.key, command.value);
  }
  return buildFlat(sizeOfCommand(command), (root) => {
    if (isLaterCommand(command)) LATER_COMMANDS.write(root, command);
    else COMMANDS.write(root, command);
  });
}

function sizeOfCommand(command: KvCommand): StructSize {
  switch (command.type) {
    case "increment":
      return SHORT_COMMAND;
    case "delete":
      return command.condition.type === "none" ? SHORT_COMMAND : kvCommandLayout;
    case "put": {
      const { condition, returnPrevious, lifetime } = command;
      const isShort = condition.type !== "value" && !returnPrevious && lifetime === undefined;
      return isShort ? SHORT_COMMAND : kvCommandLayout;
    }
    default:
      return kvCommandLayout;
  }
}

/** Which command any bytes are, if they are one: it may be one that this build does not know. */
export function tagOfKvCommand(bytes: Uint8Array): Command_Which {
  // A struct without a data section has no tag: so are plain puts written.
  const hasData = bytes.length >= 16 && (bytes[4] !== 0 || bytes[5] !== 0);
  return hasData ? StructView.at(bytes, 0).uint16(2) : Command_Which.PUT;
}

/** Encodes a query. */
export function encodeKvQuery(query: KvQuery): Uint8Array {
  if (query.type === "get") return encodeGet(query.key);
  return buildFlat(kvQueryLayout, (root) => {
    if (isLaterQuery(query)) LATER_QUERIES.write(root, query);
    else QUERIES.write(root, query);
  });
}

/** Encodes what a client wants to be told of. */
export function encodeKvWatch(watch: KvWatch): Uint8Array {
  return buildFlat(kvWatchLayout, (root) => WATCH.write(root, watch));
}

/**
 * Decodes what a client wants to be told of.
 *
 * @throws {ProtocolError} If the bytes are nothing of the kind.
 */
export function decodeKvWatch(bytes: Uint8Array): KvWatch {
  return WATCH.read(viewFlat(bytes, kvWatchLayout));
}

/** Encodes a result. */
export function encodeKvResult(result: KvResult): Uint8Array {
  // The three that are placed by hand.
  if (result.type === "put" && result.previous === null) {
    return encodePutResult(result.revision, result.created);
  }
  if (result.type === "get") return encodeGetResult(result);
  if (result.type === "changes") return encodeKvChanges(result);
  const { type } = result;
  const isShort = type === "delete" || type === "increment" || type === "conditionFailed";
  return buildFlat(isShort ? SHORT_RESULT : kvResultLayout, (root) => RESULTS.write(root, result));
}

/**
 * Decodes a result.
 *
 * @throws {ProtocolError} If the bytes are none.
 */
export function decodeKvResult(bytes: Uint8Array): KvResult {
  const plain = readPutResult(bytes) ?? readGetResult(bytes);
  if (plain !== null) return plain;
  const root = viewFlat(bytes, kvResultLayout);
  return root.uint16(10) === Result_Which.CHANGES ? readKvChanges(root) : RESULTS.read(root);
}

// Plain puts and gets, by hand.

const PUT_SIZE = structSize(0, 2);
const PUT_BYTES_OFFSET = 24;
const GET_SIZE = structSize(0, 1);
const GET_KEY_OFFSET = 16;
const PUT_RESULT_SIZE = structSize(1, 0);
const PUT_RESULT_CREATED_SIZE = structSize(2, 0);
const GET_RESULT_SIZE = structSize(4, 1);
const GET_RESULT_MISSING_SIZE = structSize(2, 0);
const GET_RESULT_VALUE_OFFSET = 48;
/** The word that holds `found` (bit 0) and the union tag 5 (bits 16 to 31). */
const GET_RESULT_WORD = 5 << 16;

/** V8 allocates arrays up to this size in 0.1 µs, and larger ones in more than 1 µs. */
const SMALL_ARRAY_BYTES = 64;

/** Larger arrays are cut from shared allocations. They are soon copied to a socket or a log. */
const slabs = new ByteBuilder();

/** Zeros to be filled by the caller. */
function allocate(count: number): Uint8Array {
  if (count <= SMALL_ARRAY_BYTES) return new Uint8Array(count);
  slabs.reserve(count);
  return slabs.take();
}

/** Where the bytes of a plain put are, as offsets. One object serves many calls. */
export interface PlainPut {
  keyStart: number;
  keyEnd: number;
  valueStart: number;
  valueEnd: number;
}

/** Where the key of a get is: offsets into the query. One object serves many calls. */
export interface PlainGet {
  keyStart: number;
  keyEnd: number;
}

/** Encodes a put without a condition that does not ask for the previous value. */
export function encodePlainPut(key: Uint8Array, value: Uint8Array): Uint8Array {
  const keyBytes = paddedBytes(key.length);
  const bytes = allocate(PUT_BYTES_OFFSET + keyBytes + paddedBytes(value.length));
  putUint32(bytes, 4, PUT_SIZE);
  putUint32(bytes, 8, (1 << 2) | 1);
  putUint32(bytes, 12, byteListSize(key.length));
  putUint32(bytes, 16, ((keyBytes >>> 3) << 2) | 1);
  putUint32(bytes, 20, byteListSize(value.length));
  bytes.set(key, PUT_BYTES_OFFSET);
  bytes.set(value, PUT_BYTES_OFFSET + keyBytes);
  return bytes;
}

/**
 * Finds key and value of a put as {@linkcode encodePlainPut} writes it, without copies or objects.
 *
 * @param bytes Bytes that hold the command from `start` to `end`.
 * @param target Gets the offsets of key and value in `bytes`.
 * @returns False if the command is anything else; `target` is undefined then.
 */
export function readPlainPut(
  bytes: Uint8Array,
  target: PlainPut,
  start = 0,
  end: number = bytes.length,
): boolean {
  if (end - start < PUT_BYTES_OFFSET || getUint32(bytes, start + 4) !== PUT_SIZE) return false;
  if (getUint32(bytes, start) !== 0 || getUint32(bytes, start + 8) !== 5) return false;
  const keyHigh = getUint32(bytes, start + 12);
  const valueHigh = getUint32(bytes, start + 20);
  if ((keyHigh & 7) !== 2 || (valueHigh & 7) !== 2) return false;
  const keyBytes = paddedBytes(keyHigh >>> 3);
  if (getUint32(bytes, start + 16) !== (((keyBytes >>> 3) << 2) | 1)) return false;
  target.keyStart = start + PUT_BYTES_OFFSET;
  target.keyEnd = target.keyStart + (keyHigh >>> 3);
  target.valueStart = target.keyStart + keyBytes;
  target.valueEnd = target.valueStart + (valueHigh >>> 3);
  return target.valueStart + paddedBytes(valueHigh >>> 3) === end;
}

/** Encodes a get. */
export function encodeGet(key: Uint8Array): Uint8Array {
  const bytes = allocate(GET_KEY_OFFSET + paddedBytes(key.length));
  putUint32(bytes, 4, GET_SIZE);
  putUint32(bytes, 8, 1);
  putUint32(bytes, 12, byteListSize(key.length));
  bytes.set(key, GET_KEY_OFFSET);
  return bytes;
}

/**
 * Finds the key of a get as {@linkcode encodeGet} writes it.
 *
 * @returns False if the query is anything else; `target` is undefined then.
 */
export function readPlainGet(query: Uint8Array, target: PlainGet): boolean {
  if (query.length < GET_KEY_OFFSET || getUint32(query, 4) !== GET_SIZE) return false;
  if (getUint32(query, 0) !== 0) return false;
  const count = lastBytesCount(query, 8);
  target.keyStart = GET_KEY_OFFSET;
  target.keyEnd = GET_KEY_OFFSET + count;
  return count >= 0;
}

/** Encodes the result of a put that does not carry the previous value. */
export function encodePutResult(revision: number, created: boolean): Uint8Array {
  const bytes = new Uint8Array(created ? 24 : 16);
  putUint32(bytes, 4, created ? PUT_RESULT_CREATED_SIZE : PUT_RESULT_SIZE);
  putInteger(bytes, 8, revision);
  if (created) bytes[16] = 1;
  return bytes;
}

/** Reads such a result, or returns null where the bytes are anything else. */
export function readPutResult(bytes: Uint8Array): KvPutResult | null {
  const created = bytes.length === 24;
  if (!created && bytes.length !== 16) return null;
  const size = created ? PUT_RESULT_CREATED_SIZE : PUT_RESULT_SIZE;
  if (getUint32(bytes, 0) !== 0 || getUint32(bytes, 4) !== size) return null;
  if (created && (getUint32(bytes, 16) !== 1 || getUint32(bytes, 20) !== 0)) return null;
  const revision = getUint64(bytes, 8);
  if (revision > INTEGER_MAX) return null;
  return { type: "put", revision, created, previous: null };
}

/** Encodes the result of a get. */
export function encodeGetResult(result: Omit<KvGetResult, "type">): Uint8Array {
  if (!result.found) {
    const missing = new Uint8Array(24);
    putUint32(missing, 4, GET_RESULT_MISSING_SIZE);
    putUint32(missing, 16, GET_RESULT_WORD);
    return missing;
  }
  const { value } = result;
  const bytes = allocate(GET_RESULT_VALUE_OFFSET + paddedBytes(value.length));
  putUint32(bytes, 4, GET_RESULT_SIZE);
  putInteger(bytes, 8, result.revision);
  putUint32(bytes, 16, GET_RESULT_WORD | 1);
  putInteger(bytes, 24, result.createRevision);
  putInteger(bytes, 32, result.version);
  putUint32(bytes, 40, 1);
  putUint32(bytes, 44, byteListSize(value.length));
  bytes.set(value, GET_RESULT_VALUE_OFFSET);
  return bytes;
}

/** Reads the result of a get as it is written here, or returns null where it is anything else. */
export function readGetResult(bytes: Uint8Array): KvGetResult | null {
  if (bytes.length === 24) return readMissing(bytes);
  if (bytes.length < GET_RESULT_VALUE_OFFSET || getUint32(bytes, 4) !== GET_RESULT_SIZE) {
    return null;
  }
  if (getUint32(bytes, 0) !== 0 || getUint32(bytes, 16) !== (GET_RESULT_WORD | 1)) return null;
  const count = lastBytesCount(bytes, 40);
  const revision = getUint64(bytes, 8);
  const createRevision = getUint64(bytes, 24);
  const version = getUint64(bytes, 32);
  if (count < 0 || revision > INTEGER_MAX) return null;
  if (createRevision > INTEGER_MAX || version > INTEGER_MAX) return null;
  const end = GET_RESULT_VALUE_OFFSET + count;
  const value = bytes.subarray(GET_RESULT_VALUE_OFFSET, end) as Bytes;
  return { type: "get", found: true, revision, createRevision, version, value };
}

/** Reads the result of a get that did not find its key. */
function readMissing(bytes: Uint8Array): KvGetResult | null {
  const isMissing = getUint32(bytes, 0) === 0 && getUint32(bytes, 4) === GET_RESULT_MISSING_SIZE &&
    getUint64(bytes, 8) === 0 && getUint32(bytes, 16) === GET_RESULT_WORD &&
    getUint32(bytes, 20) === 0;
  if (!isMissing) return null;
  const value = new Uint8Array(0);
  return { type: "get", found: false, revision: 0, createRevision: 0, version: 0, value };
}
