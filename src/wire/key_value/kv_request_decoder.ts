/**
 * Decodes the commands and queries of the key-value store.
 *
 * Any client that can reach the port can get arbitrary bytes into the log as a command. All nodes
 * must interpret those bytes identically, whichever build they run. For malformed input, such as
 * overlapping fields, the behaviour of capnp-ts 0.9.3 (used by release 0.1.0) therefore defines the
 * meaning. That library has two quirks: it relocates structs that are shorter than the schema while
 * it reads them, and it can fail on pointers in them that no field uses.
 *
 * So capnp-ts ({@linkcode LibraryView}) decodes every command and query that 0.1.0 knows, unless
 * the bytes have the layout that our encoder writes. kv_acceptance_test.ts verifies this
 * compatibility. Message types that were added after 0.1.0 are always read in place with
 * {@linkcode StructView}.
 *
 * Decoded values may hold views of the input bytes, so copy any data that you keep.
 *
 * @module
 */
import { Message, ObjectSize, Struct } from "capnp-ts";
import { getUint32 } from "../../base/bytes.ts";
import { ProtocolError } from "../../base/errors.ts";
import { type Format, FORMAT_MAX, FORMAT_MIN } from "../../base/types.ts";
import { kvCommandLayout, kvConditionLayout, kvQueryLayout } from "../format/generated/layouts.ts";
import { paddedBytes, structSize } from "../format/hot_frame.ts";
import { checkMessage, type StructLayout, UnknownMemberError } from "../format/message_check.ts";
import { Command_Which, Query_Which } from "../format/generated/tags.ts";
import { type Codec, unionTagField } from "../format/struct_codec.ts";
import { StructView } from "../format/struct_view.ts";
import {
  type PlainGet,
  type PlainPut,
  readPlainGet,
  readPlainPut,
  tagOfKvCommand,
} from "./kv_codec.ts";
import { type KvCommand, type KvQuery, NO_CONDITION } from "./kv_messages.ts";
import { COMMAND_TAG, COMMANDS, LATER_COMMANDS, LATER_QUERIES, QUERIES } from "./kv_tables.ts";

const QUERY_TAG = unionTagField(kvQueryLayout);

const plainPut: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
const plainGet: PlainGet = { keyStart: 0, keyEnd: 0 };

/** True if the bytes contain an unknown union member or enum value. False if they are malformed. */
export function isNewerKvCommand(bytes: Uint8Array): boolean {
  if (readPlainPut(bytes, plainPut)) return false;
  try {
    checkMessage(bytes, { segmentStart: 0, layout: kvCommandLayout });
    return false;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return error instanceof UnknownMemberError;
  }
}

/**
 * The minimum cluster format for each command. Every new command needs a new format, because a node
 * stops if it finds an unknown command in its log. See {@linkcode FORMAT_MAX}.
 */
const COMMAND_FORMATS: Readonly<Record<Command_Which, Format>> = {
  [Command_Which.PUT]: 1,
  [Command_Which.DELETE]: 1,
  [Command_Which.DELETE_PREFIX]: 1,
  [Command_Which.INCREMENT]: 1,
  [Command_Which.PUT_EXPIRING]: 1,
  [Command_Which.LEASE_GRANT]: 1,
  [Command_Which.LEASE_KEEP_ALIVE]: 1,
  [Command_Which.LEASE_REVOKE]: 1,
  [Command_Which.TRANSACTION]: 3,
  [Command_Which.COMPACT]: 3,
  [Command_Which.KEEP_HISTORY]: 3,
  [Command_Which.SET_ACCESS]: 3,
  [Command_Which.SET_QUOTA]: 3,
  [Command_Which.LEASE_GRANT_AS]: 4,
  [Command_Which.RAISE_REVISION]: 5,
  [Command_Which.DISCARD_HISTORY]: 14,
};

export function isKvTransaction(bytes: Uint8Array): boolean {
  return tagOfKvCommand(bytes) === Command_Which.TRANSACTION;
}

/** Returns the minimum cluster format that an encoded command requires. */
export function formatOfKvCommand(bytes: Uint8Array): Format {
  return COMMAND_FORMATS[tagOfKvCommand(bytes)] ?? FORMAT_MAX;
}

/**
 * @throws {UnknownMemberError} If the command may be from a newer build.
 * @throws {ProtocolError} If it is malformed. The state machine then returns an `invalid` result.
 */
export function decodeKvCommand(bytes: Uint8Array): KvCommand {
  if (readPlainPut(bytes, plainPut)) {
    const key = bytes.subarray(plainPut.keyStart, plainPut.keyEnd);
    const value = bytes.subarray(plainPut.valueStart, plainPut.valueEnd);
    return { type: "put", key, value, condition: NO_CONDITION, returnPrevious: false };
  }
  checkMessage(bytes, { segmentStart: 0, layout: kvCommandLayout });
  const view = StructView.at(bytes, 0);
  if (COMMAND_TAG.read(view) >= Command_Which.TRANSACTION) return LATER_COMMANDS.read(view);
  if (hasSequentialLayout(bytes)) return COMMANDS.read(view);
  return readWithCapnpLibrary(bytes, COMMAND, COMMANDS);
}

/** The struct sizes that our encoder writes for a full command and for a short command. */
const COMMAND_SIZES = [structSize(3, 3), structSize(2, 3)];
const CONDITION_SIZE = structSize(2, 1);

/**
 * True if a command has the layout that our encoder writes: the pointer targets follow the struct
 * in pointer order, without gaps, up to the end. No fields can overlap then, so reading in place
 * gives the same result as capnp-ts and saves every node several microseconds.
 */
function hasSequentialLayout(bytes: Uint8Array): boolean {
  const size = getUint32(bytes, 4);
  return getUint32(bytes, 0) === 0 && COMMAND_SIZES.includes(size) &&
    sequentialLayoutEnd(bytes, { start: 8, size }) === bytes.length;
}

/** Returns the end offset of a struct and its pointer targets, or -1 if they are out of order. */
function sequentialLayoutEnd(
  bytes: Uint8Array,
  { start, size }: { readonly start: number; readonly size: number },
): number {
  const pointersStart = start + 8 * (size & 0xffff);
  const pointersEnd = pointersStart + 8 * (size >>> 16);
  let end = pointersEnd;
  for (let at = pointersStart; at < pointersEnd && end >= 0; at += 8) {
    const low = getUint32(bytes, at);
    const high = getUint32(bytes, at + 4);
    if (low === 0 && high === 0) continue;
    // A pointer holds a word offset from its own end. Its low two bits are 0 (struct) or 1 (list).
    const toEnd = 4 * ((end - at - 8) / 8);
    const isBytes = low === toEnd + 1 && (high & 7) === 2;
    const isCondition = low === toEnd && high === CONDITION_SIZE && size !== CONDITION_SIZE;
    if (isBytes) end += paddedBytes(high >>> 3);
    else end = isCondition ? sequentialLayoutEnd(bytes, { start: end, size: high }) : -1;
  }
  return end;
}

/** @throws {ProtocolError} If the query is malformed. */
export function decodeKvQuery(bytes: Uint8Array): KvQuery {
  if (readPlainGet(bytes, plainGet)) {
    return { type: "get", key: bytes.subarray(plainGet.keyStart, plainGet.keyEnd) };
  }
  checkMessage(bytes, { segmentStart: 0, layout: kvQueryLayout });
  const view = StructView.at(bytes, 0);
  if (QUERY_TAG.read(view) >= Query_Which.RANGE) return LATER_QUERIES.read(view);
  return readWithCapnpLibrary(bytes, QUERY, QUERIES);
}

/** Returns the minimum cluster format that an encoded query requires. */
export function formatOfKvQuery(bytes: Uint8Array): Format {
  const isLater = bytes.length >= 16 &&
    QUERY_TAG.read(StructView.at(bytes, 0)) >= Query_Which.RANGE;
  return isLater ? 3 : FORMAT_MIN;
}

function capnpStructClass({ name, dataWords, pointers }: StructLayout): StructClass {
  const size = new ObjectSize(8 * dataWords, pointers);
  return class extends Struct {
    static override readonly _capnp = { displayName: name, id: "", size };
  };
}

type StructClass = Parameters<typeof Message.getRoot<Struct>>[0];

const COMMAND = capnpStructClass(kvCommandLayout);
const QUERY = capnpStructClass(kvQueryLayout);
const CONDITION = capnpStructClass(kvConditionLayout);

function readWithCapnpLibrary<Value>(
  bytes: Uint8Array,
  structClass: StructClass,
  { read }: Codec<Value>,
): Value {
  try {
    const view = new LibraryView(new Message(bytes, false, true).getRoot(structClass));
    // The cast is safe because these commands and queries have no text or list fields.
    return read(view as unknown as StructView);
  } catch (cause) {
    if (cause instanceof ProtocolError) throw cause;
    // If fields overlap, capnp-ts may have overwritten the union tag after it was validated.
    throw new ProtocolError(`Cannot read a "${structClass._capnp.displayName}": ${cause}`, {
      cause,
    });
  }
}

/**
 * Provides the methods of {@linkcode StructView} on top of capnp-ts. Reading with capnp-ts can
 * modify the message. So if fields overlap, the result depends on their order in the field tables.
 */
class LibraryView {
  readonly #struct: Struct;

  constructor(struct: Struct) {
    this.#struct = struct;
  }

  integer(byte: number): number {
    return toSafeInteger(Struct.getUint64(byte, this.#struct));
  }

  signedInteger(byte: number): number {
    return toSafeInteger(Struct.getInt64(byte, this.#struct));
  }

  uint32(byte: number): number {
    return Struct.getUint32(byte, this.#struct);
  }

  uint16(byte: number): number {
    return Struct.getUint16(byte, this.#struct);
  }

  bool(bit: number): boolean {
    return Struct.getBit(bit, this.#struct);
  }

  data(slot: number): Uint8Array {
    return Struct.getData(slot, this.#struct).toUint8Array();
  }

  has(slot: number): boolean {
    return !Struct.isNull(Struct.getPointer(slot, this.#struct));
  }

  /** Reads a Condition, which is the only nested struct in these commands and queries. */
  struct(slot: number): LibraryView {
    return new LibraryView(Struct.getStruct(slot, CONDITION, this.#struct));
  }
}

function toSafeInteger(value: bigint): number {
  const number = Number(value);
  if (Number.isSafeInteger(number)) return number;
  throw new ProtocolError(`Cannot use the integer ${value}: expected a value within ±(2^53 − 1)`);
}
