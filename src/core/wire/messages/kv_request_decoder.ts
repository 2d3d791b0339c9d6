/**
 * The decoder of what clients ask the key-value state machine.
 *
 * Whoever can reach the port can have any bytes written to the log as a command, and every node, of
 * whatever build, has to do the same with them. Bytes that no Cap'n Proto writer makes, such as
 * fields that overlap, mean what capnp-ts 0.9.3 takes them for: it moves structs that are shorter
 * than the schema's while it reads, and stumbles over pointers in them that no field uses. So
 * commands, and queries with them, are read by capnp-ts ({@linkcode LibraryView}) where they are
 * not laid out as ours. kv_acceptance_test.ts holds it to that. What 0.1.0 does not know is read
 * as it lies there, by {@linkcode StructView}.
 *
 * What is decoded may hold views of the bytes that it was decoded from: copy what you keep.
 *
 * @module
 */
import { Message, ObjectSize, Struct } from "capnp-ts";
import { getUint32 } from "../../../base/bytes.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { type Format, FORMAT_MAX, FORMAT_MIN } from "../../../base/types.ts";
import { kvCommandLayout, kvConditionLayout, kvQueryLayout } from "../format/generated/layouts.ts";
import { paddedBytes, structSize } from "../format/hot_frame.ts";
import { checkMessage, type StructLayout, UnknownMemberError } from "../format/message_check.ts";
import { Command_Which, Query_Which } from "../format/generated/tags.ts";
import type { Codec } from "../format/struct_codec.ts";
import { StructView } from "../format/struct_view.ts";
import {
  type PlainGet,
  type PlainPut,
  readPlainGet,
  readPlainPut,
  tagOfKvCommand,
} from "./kv_codec.ts";
import { type KvCommand, type KvQuery, NO_CONDITION } from "./kv_messages.ts";
import { COMMANDS, LATER_COMMANDS, LATER_QUERIES, QUERIES } from "./kv_tables.ts";

const plainPut: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
const plainGet: PlainGet = { keyStart: 0, keyEnd: 0 };

/**
 * Whether the bytes may be a command of a newer build: one with a union member or an enum value
 * that this one does not know. Bytes that are nothing at all are not.
 */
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
 * The format of a cluster that each command needs. A new one needs a new format, for a node that
 * finds a command in its log and does not know it stops: see {@linkcode FORMAT_MAX}.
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
};

/** The format of a cluster that a command needs. */
export function formatOfKvCommand(bytes: Uint8Array): Format {
  return COMMAND_FORMATS[tagOfKvCommand(bytes)] ?? FORMAT_MAX;
}

/**
 * Decodes a command.
 *
 * @throws {UnknownMemberError} If a newer build may know it; see {@linkcode isNewerKvCommand}.
 * @throws {ProtocolError} If the bytes are none: the state machine answers that it is invalid.
 */
export function decodeKvCommand(bytes: Uint8Array): KvCommand {
  if (readPlainPut(bytes, plainPut)) {
    const key = bytes.subarray(plainPut.keyStart, plainPut.keyEnd);
    const value = bytes.subarray(plainPut.valueStart, plainPut.valueEnd);
    return { type: "put", key, value, condition: NO_CONDITION, returnPrevious: false };
  }
  checkMessage(bytes, { segmentStart: 0, layout: kvCommandLayout });
  const view = StructView.at(bytes, 0);
  if (view.uint16(2) >= Command_Which.TRANSACTION) return LATER_COMMANDS.read(view);
  if (isInOrder(bytes)) return COMMANDS.read(view);
  return readByLibrary(bytes, COMMAND, COMMANDS);
}

/** The sizes that we write: of a command, of a short one, and of a condition. */
const COMMAND_SIZES = [structSize(3, 3), structSize(2, 3)];
const CONDITION_SIZE = structSize(2, 1);

/**
 * Whether a command is laid out as we write it: what its pointers lead to follows it in their
 * order, up to the end. Nothing overlaps then, so capnp-ts would find what lies there, and take
 * several microseconds of every node for it.
 */
function isInOrder(bytes: Uint8Array): boolean {
  const size = getUint32(bytes, 4);
  return getUint32(bytes, 0) === 0 && COMMAND_SIZES.includes(size) &&
    endInOrder(bytes, { start: 8, size }) === bytes.length;
}

/** Where a struct ends with all that its pointers lead to; -1 where that is not in their order. */
function endInOrder(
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
    // A pointer counts words from its own end; its last two bits are 0 for a struct, 1 for a list.
    const toEnd = 4 * ((end - at - 8) / 8);
    const isBytes = low === toEnd + 1 && (high & 7) === 2;
    const isCondition = low === toEnd && high === CONDITION_SIZE && size !== CONDITION_SIZE;
    if (isBytes) end += paddedBytes(high >>> 3);
    else end = isCondition ? endInOrder(bytes, { start: end, size: high }) : -1;
  }
  return end;
}

/**
 * Decodes a query.
 *
 * @throws {ProtocolError} If the bytes are none: the state machine answers that it is invalid.
 */
export function decodeKvQuery(bytes: Uint8Array): KvQuery {
  if (readPlainGet(bytes, plainGet)) {
    return { type: "get", key: bytes.subarray(plainGet.keyStart, plainGet.keyEnd) };
  }
  checkMessage(bytes, { segmentStart: 0, layout: kvQueryLayout });
  const view = StructView.at(bytes, 0);
  if (view.uint16(0) >= Query_Which.RANGE) return LATER_QUERIES.read(view);
  return readByLibrary(bytes, QUERY, QUERIES);
}

/** The format of a cluster that a query needs. */
export function formatOfKvQuery(bytes: Uint8Array): Format {
  const isLater = bytes.length >= 16 && StructView.at(bytes, 0).uint16(0) >= Query_Which.RANGE;
  return isLater ? 3 : FORMAT_MIN;
}

/** A struct as capnp-ts knows it. */
function libraryClass({ name, dataWords, pointers }: StructLayout): StructClass {
  const size = new ObjectSize(8 * dataWords, pointers);
  return class extends Struct {
    static override readonly _capnp = { displayName: name, id: "", size };
  };
}

type StructClass = Parameters<typeof Message.getRoot<Struct>>[0];

const COMMAND = libraryClass(kvCommandLayout);
const QUERY = libraryClass(kvQueryLayout);
const CONDITION = libraryClass(kvConditionLayout);

/** Reads a command or a query by capnp-ts. */
function readByLibrary<Value>(
  bytes: Uint8Array,
  structClass: StructClass,
  { read }: Codec<Value>,
): Value {
  try {
    const view = new LibraryView(new Message(bytes, false, true).getRoot(structClass));
    // It reads neither texts nor lists: commands and queries have none.
    return read(view as unknown as StructView);
  } catch (cause) {
    if (cause instanceof ProtocolError) throw cause;
    // Where fields overlap, a union tag may no longer be the one that was checked.
    throw new ProtocolError(`Cannot read a "${structClass._capnp.displayName}": ${cause}`, {
      cause,
    });
  }
}

/**
 * Reads a struct as {@linkcode StructView} does, but by capnp-ts. Reading may change the message:
 * where fields overlap, their order in the tables counts.
 */
class LibraryView {
  readonly #struct: Struct;

  constructor(struct: Struct) {
    this.#struct = struct;
  }

  integer(byte: number): number {
    return toNumber(Struct.getUint64(byte, this.#struct));
  }

  signedInteger(byte: number): number {
    return toNumber(Struct.getInt64(byte, this.#struct));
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

  /** A condition: commands and queries have no other structs in them. */
  struct(slot: number): LibraryView {
    return new LibraryView(Struct.getStruct(slot, CONDITION, this.#struct));
  }
}

function toNumber(value: bigint): number {
  const number = Number(value);
  if (Number.isSafeInteger(number)) return number;
  throw new ProtocolError(`Cannot use the integer ${value}: expected a value within ±(2^53 − 1)`);
}
