/**
 * Encodes and decodes the commands, queries and results of the key-value store. The decoders for
 * commands and queries are in kv_request_decoder.ts, because clients do not need them. Decoded
 * values may hold views of the input bytes, so copy any data that you keep.
 *
 * The messages are "flat": one Cap'n Proto segment without a segment table, because the enclosing
 * message or log record already has the length.
 *
 * Most messages use the field tables in kv_tables.ts, which cost microseconds per message. Plain
 * puts, gets and their results occur hundreds of thousands of times per second, so the second half
 * of this file encodes them by hand. The output is valid Cap'n Proto, with the trailing zero words
 * of each struct omitted. Input with any other layout is decoded with the tables.
 *
 * ```
 * put                      get               result of a put        result of a get
 *   0  root pointer          0  root pointer   0  root pointer        0  root pointer
 *   8  pointer to the key    8  pointer        8  revision            8  revision
 *  16  pointer to the value 16  the key       16  created, if true   16  found, union tag
 *  24  the key                                                       24  createRevision
 *      the value                                                     32  version
 *                                                                    40  pointer to the value
 *                                                                    48  the value
 * ```
 *
 * @module
 */
import { getUint32, getUint64, putUint32 } from "../../base/bytes.ts";
import { ProtocolError } from "../../base/errors.ts";
import { type Bytes, INTEGER_MAX } from "../../base/types.ts";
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
  paddedBytes,
  putInteger,
  structSize,
  trailingDataLength,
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
  COMMAND_TAG,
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
 * Frequent commands and results use shorter structs than the schema, omitting the words that they
 * do not need. Never change these sizes, because nodes that run different builds compare their
 * results.
 */
const SHORT_COMMAND: StructSize = { dataWords: 2, pointers: 3 };
const SHORT_RESULT: StructSize = { dataWords: 4, pointers: 1 };

export function encodeKvCommand(command: KvCommand): Uint8Array {
  if (
    command.type === "put" && command.condition.type === "none" && !command.returnPrevious &&
    command.lifetime === undefined
  ) {
    // Fast path. If you add an option to puts, exclude it in the condition above.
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

/** Returns the union tag of a command without validating it. This build may not know the tag. */
export function tagOfKvCommand(bytes: Uint8Array): Command_Which {
  // Plain puts are encoded without a data section, so they have no tag.
  const hasData = bytes.length >= 16 && (bytes[4] !== 0 || bytes[5] !== 0);
  return hasData ? COMMAND_TAG.read(StructView.at(bytes, 0)) as Command_Which : Command_Which.PUT;
}

export function encodeKvQuery(query: KvQuery): Uint8Array {
  if (query.type === "get") return encodeGet(query.key);
  return buildFlat(kvQueryLayout, (root) => {
    if (isLaterQuery(query)) LATER_QUERIES.write(root, query);
    else QUERIES.write(root, query);
  });
}

export function encodeKvWatch(watch: KvWatch): Uint8Array {
  return buildFlat(kvWatchLayout, (root) => WATCH.write(root, watch));
}

/** @throws {ProtocolError} If the bytes are not a valid watch request. */
export function decodeKvWatch(bytes: Uint8Array): KvWatch {
  return WATCH.read(viewFlat(bytes, kvWatchLayout));
}

export function encodeKvResult(result: KvResult): Uint8Array {
  if (result.type === "put" && result.previous === null) {
    return encodePutResult(result.revision, result.created);
  }
  if (result.type === "get") return encodeGetResult(result);
  if (result.type === "changes") return encodeKvChanges(result);
  const { type } = result;
  const isShort = type === "delete" || type === "increment" || type === "conditionFailed";
  return buildFlat(isShort ? SHORT_RESULT : kvResultLayout, (root) => RESULTS.write(root, result));
}

/** @throws {ProtocolError} If the bytes are not a valid result. */
export function decodeKvResult(bytes: Uint8Array): KvResult {
  const plain = readPutResult(bytes) ?? readGetResult(bytes);
  if (plain !== null) return plain;
  const root = viewFlat(bytes, kvResultLayout);
  const isChanges = root.uint16(kvResultLayout.body.tagByte) === Result_Which.CHANGES;
  return isChanges ? readKvChanges(root) : RESULTS.read(root);
}

// Fast path: hand-written codecs for plain puts and gets.

const PUT_SIZE = structSize(0, 2);
const PUT_BYTES_OFFSET = 24;
const GET_SIZE = structSize(0, 1);
const GET_KEY_OFFSET = 16;
const PUT_RESULT_SIZE = structSize(1, 0);
const PUT_RESULT_CREATED_SIZE = structSize(2, 0);
const GET_RESULT_SIZE = structSize(4, 1);
const GET_RESULT_MISSING_SIZE = structSize(2, 0);
const GET_RESULT_VALUE_OFFSET = 48;
/** The 32 bits of a get result with its union tag in bits 16 to 31. Bit 0 is the `found` flag. */
const GET_RESULT_WORD = Result_Which.GET << 16;

/** V8 allocates a typed array up to this size in 0.1 µs, but needs over 1 µs for a larger one. */
const SMALL_ARRAY_BYTES = 64;

/**
 * Larger arrays are views of shared slabs. They are short-lived, because they are soon copied to a
 * socket or to the log.
 */
const slabs = new ByteBuilder();

function allocate(count: number): Uint8Array {
  if (count <= SMALL_ARRAY_BYTES) return new Uint8Array(count);
  slabs.reserve(count);
  return slabs.take();
}

/** Offsets of the key and value in an encoded plain put. Callers reuse one object. */
export interface PlainPut {
  keyStart: number;
  keyEnd: number;
  valueStart: number;
  valueEnd: number;
}

/** Offsets of the key in an encoded get. Callers reuse one object. */
export interface PlainGet {
  keyStart: number;
  keyEnd: number;
}

/** Encodes a plain put, which has no condition, no lifetime and no `returnPrevious`. */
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
 * Locates the key and value in the output of {@linkcode encodePlainPut}, and stores their offsets
 * in `target`.
 *
 * @returns False for any other command or layout. The contents of `target` are then unspecified.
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

export function encodeGet(key: Uint8Array): Uint8Array {
  const bytes = allocate(GET_KEY_OFFSET + paddedBytes(key.length));
  putUint32(bytes, 4, GET_SIZE);
  putUint32(bytes, 8, 1);
  putUint32(bytes, 12, byteListSize(key.length));
  bytes.set(key, GET_KEY_OFFSET);
  return bytes;
}

/**
 * Locates the key in the output of {@linkcode encodeGet}, and stores its offsets in `target`.
 * Returns false for any other query or layout.
 */
export function readPlainGet(query: Uint8Array, target: PlainGet): boolean {
  if (query.length < GET_KEY_OFFSET || getUint32(query, 4) !== GET_SIZE) return false;
  if (getUint32(query, 0) !== 0) return false;
  const count = trailingDataLength(query, 8);
  target.keyStart = GET_KEY_OFFSET;
  target.keyEnd = GET_KEY_OFFSET + count;
  return count >= 0;
}

export function encodePutResult(revision: number, created: boolean): Uint8Array {
  const bytes = new Uint8Array(created ? 24 : 16);
  putUint32(bytes, 4, created ? PUT_RESULT_CREATED_SIZE : PUT_RESULT_SIZE);
  putInteger(bytes, 8, revision);
  if (created) bytes[16] = 1;
  return bytes;
}

/** Encodes like {@linkcode encodePutResult}, but each call overwrites the previous result. */
export class ReusedPutResult {
  readonly #createdResult = encodePutResult(0, true);
  readonly #overwrittenResult = encodePutResult(0, false);

  encode(revision: number, created: boolean): Uint8Array {
    const bytes = created ? this.#createdResult : this.#overwrittenResult;
    putInteger(bytes, 8, revision);
    return bytes;
  }
}

/** Decodes the output of {@linkcode encodePutResult}. Returns null for any other input. */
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

/** Decodes the output of {@linkcode encodeGetResult}. Returns null for any other input. */
export function readGetResult(bytes: Uint8Array): KvGetResult | null {
  if (bytes.length === 24) return readMissingKeyResult(bytes);
  if (bytes.length < GET_RESULT_VALUE_OFFSET || getUint32(bytes, 4) !== GET_RESULT_SIZE) {
    return null;
  }
  if (getUint32(bytes, 0) !== 0 || getUint32(bytes, 16) !== (GET_RESULT_WORD | 1)) return null;
  const count = trailingDataLength(bytes, 40);
  const revision = getUint64(bytes, 8);
  const createRevision = getUint64(bytes, 24);
  const version = getUint64(bytes, 32);
  if (count < 0 || revision > INTEGER_MAX) return null;
  if (createRevision > INTEGER_MAX || version > INTEGER_MAX) return null;
  const end = GET_RESULT_VALUE_OFFSET + count;
  const value = bytes.subarray(GET_RESULT_VALUE_OFFSET, end) as Bytes;
  return { type: "get", found: true, revision, createRevision, version, value };
}

function readMissingKeyResult(bytes: Uint8Array): KvGetResult | null {
  const isMissing = getUint32(bytes, 0) === 0 && getUint32(bytes, 4) === GET_RESULT_MISSING_SIZE &&
    getUint64(bytes, 8) === 0 && getUint32(bytes, 16) === GET_RESULT_WORD &&
    getUint32(bytes, 20) === 0;
  if (!isMissing) return null;
  const value = new Uint8Array(0);
  return { type: "get", found: false, revision: 0, createRevision: 0, version: 0, value };
}

/** Returns the result of `decode`, or null if it throws a ProtocolError. */
export function tryDecode<Value>(decode: () => Value): Value | null {
  try {
    return decode();
  } catch (error) {
    if (error instanceof ProtocolError) return null;
    throw error;
  }
}
