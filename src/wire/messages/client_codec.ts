/**
 * Encodes and decodes the messages between clients and nodes, using the field tables in
 * client_messages.ts.
 *
 * Five message types make up nearly all traffic, and have a hand-written fast path with a fixed
 * layout (see hot_frame.ts). They are decoded with the tables only if the sender used a different
 * layout. The fixed layouts are:
 *
 * ```
 * propose, 2 pointers          query, 2 words, 1 pointer     proposeAnswer / queryAnswer,
 *                                                            3 words, 1 pointer
 *     40  pointer: commandId       40  consistency (16 bits)     40  index     / servedBy
 *     48  pointer: command         48  maxAgeMs                  48  term      / index
 *     56  commandId                56  pointer: query            56  duplicate / ageMs
 *     72  command                  64  query                     64  pointer: result
 *                                                                72  result
 * ```
 *
 * A watchAnswer has `servedBy` at offset 40 and the pointers to `others` and `result` at offsets 48
 * and 56. The bytes of `others` and `result` follow.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { getUint32, getUint64, putUint32 } from "../../base/bytes.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import type { ByteBuilder } from "../format/byte_builder.ts";
import { CHECKSUM_OFFSET, sealFrame, sealFrameAt, verifyFrame } from "../format/frame.ts";
import { clientClientMessageLayout } from "../format/generated/layouts.ts";
import { ClientMessage_Which as Which } from "../format/generated/tags.ts";
import {
  byteListSize,
  envelopeId,
  hasUnionMember,
  ID_OFFSET,
  paddedBytes,
  putInteger,
  startFrame,
  structSize,
  TAG_OFFSET,
  trailingDataLength,
  type UnionMember,
} from "../format/hot_frame.ts";
import { ID_BYTES } from "../format/id_bytes.ts";
import { viewFramed } from "../format/struct_view.ts";
import { buildFramed, roundUpMs } from "../format/struct_writer.ts";
import {
  type ClientMessage,
  CONSISTENCIES,
  MESSAGES,
  type ProposeRequest,
  type ProposeResponse,
  type QueryRequest,
  type QueryResponse,
  readCorrelationIds,
  type WatchResponse,
} from "./client_messages.ts";
import { fillHandshake, readHandshake } from "./hello_codec.ts";

const PROPOSE: UnionMember = { tag: Which.PROPOSE, size: structSize(0, 2) };
const PROPOSE_ID_OFFSET = 56;
const PROPOSE_COMMAND_OFFSET = 72;
const QUERY: UnionMember = { tag: Which.QUERY, size: structSize(2, 1) };
const QUERY_OFFSET = 64;
const PROPOSE_ANSWER: UnionMember = { tag: Which.PROPOSE_ANSWER, size: structSize(3, 1) };
const QUERY_ANSWER: UnionMember = { tag: Which.QUERY_ANSWER, size: structSize(3, 1) };
const RESULT_OFFSET = 72;
const WATCH_ANSWER: UnionMember = { tag: Which.WATCH_ANSWER, size: structSize(1, 2) };
const WATCH_OTHERS_OFFSET = 64;

/**
 * The decoder copies results up to this size, because such a copy is cheaper than a view, and a
 * caller can keep it. Larger results are views of the frame.
 */
export const RESULT_COPIED_BYTES_MAX = 32;

export function writeClientMessage(target: ByteBuilder, message: ClientMessage): void {
  switch (message.type) {
    case "propose":
      return writePropose(target, message);
    case "query":
      return writeQuery(target, message);
    case "proposeAnswer":
      return writeProposeResponse(target, message);
    case "queryAnswer":
      return writeQueryResponse(target, message);
    case "watchAnswer":
      return writeWatchResponse(target, message);
    default: {
      const frame = buildFramed(clientClientMessageLayout, (root) => {
        if (message.type === "hello" || message.type === "helloReply") fillHandshake(root, message);
        else MESSAGES.write(root, message);
      });
      sealFrame(frame);
      target.append(frame);
    }
  }
}

/** Appends a copy of a frame from {@linkcode writeClientMessage}, with another correlation id. */
export function copyClientMessage(
  target: ByteBuilder,
  frame: Uint8Array,
  correlationId: number,
): void {
  const offset = target.reserve(frame.length);
  const { bytes } = target;
  bytes.set(frame, offset);
  putUint32(bytes, offset + CHECKSUM_OFFSET, 0);
  putInteger(bytes, offset + ID_OFFSET, correlationId);
  sealFrameAt(bytes, offset, frame.length);
}

/**
 * Decodes one complete frame. Byte arrays in the message may be views of the frame.
 *
 * @throws {ProtocolError} If the message is invalid. The caller must then close the connection.
 */
export function decodeClientMessage(frame: Uint8Array): ClientMessage {
  verifyFrame(frame);
  return readFixedLayout(frame) ?? readAnyLayout(frame);
}

/** Returns null unless the frame has one of the fixed layouts. */
function readFixedLayout(frame: Uint8Array): ClientMessage | null {
  switch (frame[TAG_OFFSET]) {
    case Which.PROPOSE:
      return readPropose(frame);
    case Which.QUERY:
      return readQuery(frame);
    case Which.PROPOSE_ANSWER:
      return readProposeResponse(frame);
    case Which.QUERY_ANSWER:
      return readQueryResponse(frame);
    default:
      return readWatchResponse(frame);
  }
}

function readAnyLayout(frame: Uint8Array): ClientMessage {
  const root = viewFramed(frame, clientClientMessageLayout);
  return readHandshake(root) ?? MESSAGES.read(root);
}

function writePropose(target: ByteBuilder, request: ProposeRequest): void {
  const { commandId, command } = request;
  if (commandId.length !== ID_BYTES) {
    assert(false, `the command id has ${commandId.length} bytes, expected 16`);
  }
  const frameBytes = PROPOSE_COMMAND_OFFSET + paddedBytes(command.length);
  const offset = startFrame(target, frameBytes, PROPOSE, request.correlationId);
  const bytes = target.bytes;
  putUint32(bytes, offset + 40, (1 << 2) | 1);
  putUint32(bytes, offset + 44, byteListSize(ID_BYTES));
  putUint32(bytes, offset + 48, (2 << 2) | 1);
  putUint32(bytes, offset + 52, byteListSize(command.length));
  bytes.set(commandId, offset + PROPOSE_ID_OFFSET);
  bytes.set(command, offset + PROPOSE_COMMAND_OFFSET);
  sealFrameAt(bytes, offset, frameBytes);
}

function readPropose(frame: Uint8Array): ProposeRequest | null {
  if (frame.length < PROPOSE_COMMAND_OFFSET || !hasUnionMember(frame, PROPOSE)) return null;
  const correlationId = envelopeId(frame);
  if (correlationId > INTEGER_MAX) return null;
  if (getUint32(frame, 40) !== 5 || getUint32(frame, 44) !== byteListSize(ID_BYTES)) return null;
  const high = getUint32(frame, 52);
  const end = PROPOSE_COMMAND_OFFSET + (high >>> 3);
  if (getUint32(frame, 48) !== 9 || (high & 7) !== 2) return null;
  if (PROPOSE_COMMAND_OFFSET + paddedBytes(high >>> 3) !== frame.length) return null;
  const commandId = frame.subarray(PROPOSE_ID_OFFSET, PROPOSE_COMMAND_OFFSET);
  const command = frame.subarray(PROPOSE_COMMAND_OFFSET, end);
  return { type: "propose", correlationId, commandId, command };
}

function writeQuery(target: ByteBuilder, request: QueryRequest): void {
  const { query } = request;
  const consistency = CONSISTENCIES.indexOf(request.consistency);
  if (consistency < 0) assert(false, `"${request.consistency}" is not a consistency level`);
  const frameBytes = QUERY_OFFSET + paddedBytes(query.length);
  const offset = startFrame(target, frameBytes, QUERY, request.correlationId);
  const bytes = target.bytes;
  bytes[offset + 40] = consistency;
  putInteger(bytes, offset + 48, roundUpMs(request.maxAgeMs));
  putUint32(bytes, offset + 56, 1);
  putUint32(bytes, offset + 60, byteListSize(query.length));
  bytes.set(query, offset + QUERY_OFFSET);
  sealFrameAt(bytes, offset, frameBytes);
}

function readQuery(frame: Uint8Array): QueryRequest | null {
  if (frame.length < QUERY_OFFSET || !hasUnionMember(frame, QUERY)) return null;
  const correlationId = envelopeId(frame);
  if (correlationId > INTEGER_MAX) return null;
  const consistency = CONSISTENCIES[getUint32(frame, 40)];
  const maxAgeMs = getUint64(frame, 48);
  const count = trailingDataLength(frame, 56);
  if (consistency === undefined || maxAgeMs > INTEGER_MAX || count < 0) return null;
  const query = frame.subarray(QUERY_OFFSET, QUERY_OFFSET + count);
  return { type: "query", correlationId, consistency, maxAgeMs, query };
}

function writeProposeResponse(target: ByteBuilder, response: ProposeResponse): void {
  const { result } = response;
  const frameBytes = RESULT_OFFSET + paddedBytes(result.length);
  const offset = startFrame(target, frameBytes, PROPOSE_ANSWER, response.correlationId);
  const bytes = target.bytes;
  putInteger(bytes, offset + 40, response.index);
  putInteger(bytes, offset + 48, response.term);
  bytes[offset + 56] = response.duplicate ? 1 : 0;
  putResult(bytes, offset, result);
  sealFrameAt(bytes, offset, frameBytes);
}

function readProposeResponse(frame: Uint8Array): ProposeResponse | null {
  const result = readResult(frame, PROPOSE_ANSWER);
  if (result === null) return null;
  const correlationId = envelopeId(frame);
  const index = getUint64(frame, 40);
  const term = getUint64(frame, 48);
  const duplicate = getUint32(frame, 56);
  if (correlationId > INTEGER_MAX || index > INTEGER_MAX || term > INTEGER_MAX) return null;
  if (duplicate > 1) return null;
  return { type: "proposeAnswer", correlationId, index, term, duplicate: duplicate === 1, result };
}

function writeQueryResponse(target: ByteBuilder, response: QueryResponse): void {
  const { result } = response;
  const frameBytes = RESULT_OFFSET + paddedBytes(result.length);
  const offset = startFrame(target, frameBytes, QUERY_ANSWER, response.correlationId);
  const bytes = target.bytes;
  putInteger(bytes, offset + 40, response.servedBy);
  putInteger(bytes, offset + 48, response.index);
  putInteger(bytes, offset + 56, roundUpMs(response.ageMs));
  putResult(bytes, offset, result);
  sealFrameAt(bytes, offset, frameBytes);
}

function readQueryResponse(frame: Uint8Array): QueryResponse | null {
  const result = readResult(frame, QUERY_ANSWER);
  if (result === null) return null;
  const correlationId = envelopeId(frame);
  const servedBy = getUint64(frame, 40);
  const index = getUint64(frame, 48);
  const ageMs = getUint64(frame, 56);
  if (correlationId > INTEGER_MAX || servedBy > INTEGER_MAX) return null;
  if (index > INTEGER_MAX || ageMs > INTEGER_MAX) return null;
  return { type: "queryAnswer", correlationId, servedBy, index, ageMs, result };
}

function writeWatchResponse(target: ByteBuilder, response: WatchResponse): void {
  const { others, result } = response;
  const resultOffset = WATCH_OTHERS_OFFSET + 8 * others.length;
  const frameBytes = resultOffset + paddedBytes(result.length);
  const offset = startFrame(target, frameBytes, WATCH_ANSWER, response.correlationId);
  const bytes = target.bytes;
  putInteger(bytes, offset + 40, response.servedBy);
  putUint32(bytes, offset + 48, (1 << 2) | 1);
  putUint32(bytes, offset + 52, byteListSize(8 * others.length));
  putUint32(bytes, offset + 56, (others.length << 2) | 1);
  putUint32(bytes, offset + 60, byteListSize(result.length));
  for (let i = 0; i < others.length; i += 1) {
    putInteger(bytes, offset + WATCH_OTHERS_OFFSET + 8 * i, others[i]!);
  }
  bytes.set(result, offset + resultOffset);
  sealFrameAt(bytes, offset, frameBytes);
}

function readWatchResponse(frame: Uint8Array): WatchResponse | null {
  if (frame.length < WATCH_OTHERS_OFFSET || !hasUnionMember(frame, WATCH_ANSWER)) return null;
  const correlationId = envelopeId(frame);
  const servedBy = getUint64(frame, 40);
  const othersHigh = getUint32(frame, 52);
  const othersBytes = othersHigh >>> 3;
  const resultHigh = getUint32(frame, 60);
  const start = WATCH_OTHERS_OFFSET + othersBytes;
  const end = start + (resultHigh >>> 3);
  const isFixed = getUint32(frame, 48) === 5 && (othersHigh & 7) === 2 && othersBytes % 8 === 0 &&
    getUint32(frame, 56) === ((othersBytes >>> 1) | 1) && (resultHigh & 7) === 2 &&
    start + paddedBytes(resultHigh >>> 3) === frame.length;
  if (!isFixed || correlationId > INTEGER_MAX || servedBy > INTEGER_MAX) return null;
  const others = readCorrelationIds(frame.subarray(WATCH_OTHERS_OFFSET, start));
  return {
    type: "watchAnswer",
    correlationId,
    servedBy,
    others,
    result: frame.subarray(start, end),
  };
}

function putResult(bytes: Uint8Array, offset: number, result: Uint8Array): void {
  putUint32(bytes, offset + 64, 1);
  putUint32(bytes, offset + 68, byteListSize(result.length));
  bytes.set(result, offset + RESULT_OFFSET);
}

function readResult(frame: Uint8Array, member: UnionMember): Uint8Array | null {
  if (frame.length < RESULT_OFFSET || !hasUnionMember(frame, member)) return null;
  const count = trailingDataLength(frame, 64);
  if (count < 0) return null;
  if (count > RESULT_COPIED_BYTES_MAX) {
    return frame.subarray(RESULT_OFFSET, RESULT_OFFSET + count);
  }
  const result = new Uint8Array(count);
  for (let i = 0; i < count; i += 1) result[i] = frame[RESULT_OFFSET + i]!;
  return result;
}
