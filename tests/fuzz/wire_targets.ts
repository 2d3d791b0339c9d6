/** Fuzz targets for the wire protocol and the key-value encodings. */
import { decodeOperatorCall, encodeOperatorCall } from "../../src/wire/messages/operator_call.ts";
import assert from "node:assert/strict";
import { getUint32, putUint32 } from "../../src/base/bytes.ts";
import { ProtocolError } from "../../src/base/errors.ts";
import {
  CHECKSUM_OFFSET,
  FRAME_HEADER_BYTES,
  FrameDecoder,
  rootOffset,
  sealFrame,
} from "../../src/wire/format/frame.ts";
import { decodeClientMessage } from "../../src/wire/messages/client_codec.ts";
import type { Hello, HelloReply } from "../../src/wire/messages/hello.ts";
import { decodeHelloFrame, decodeHelloReplyFrame } from "../../src/wire/messages/hello_codec.ts";
import {
  decodeKvResult,
  decodeKvWatch,
  encodeKvCommand,
  encodeKvQuery,
  encodeKvResult,
  encodeKvWatch,
} from "../../src/wire/key_value/kv_codec.ts";
import type { KvResult } from "../../src/wire/key_value/kv_messages.ts";
import { decodeKvCommand, decodeKvQuery } from "../../src/wire/key_value/kv_request_decoder.ts";
import { decodePeerFrame, encodePeerMessage } from "../../src/core/transport/peer_codec.ts";
import {
  appendEntries,
  bytesOf,
  clientMessages,
  encodeClient,
  hello,
  helloReply,
  kvCommands,
  kvQueries,
  kvResults,
  kvWatches,
  newcomerReply,
  peerMessages,
  records,
  spareMessages,
} from "../wire/wire_samples.ts";
import type { Target } from "./fuzzer.ts";

const refusals = [ProtocolError];

/** Aligns the frame to 8-byte words, and repairs its segment table and checksum. */
export function repairFrame(input: Uint8Array): Uint8Array {
  const words = Math.max(2, Math.floor((input.length - FRAME_HEADER_BYTES) / 8));
  const frame = new Uint8Array(FRAME_HEADER_BYTES + 8 * words);
  frame.set(input.subarray(0, frame.length));
  putUint32(frame, 0, 0);
  putUint32(frame, 4, words);
  seal(frame);
  return frame;
}

/** Recomputes the checksum of a frame, even if its root struct is at an unusual offset. */
function seal(frame: Uint8Array): void {
  let offset: number;
  try {
    offset = rootOffset(frame);
  } catch (error) {
    if (error instanceof ProtocolError) return;
    throw error;
  }
  const before = getUint32(frame, CHECKSUM_OFFSET);
  putUint32(frame, offset, 0);
  sealFrame(frame);
  if (offset === CHECKSUM_OFFSET) return;
  // `sealFrame` wrote the checksum at the usual offset. Move it to the root struct.
  const checksum = getUint32(frame, CHECKSUM_OFFSET);
  putUint32(frame, CHECKSUM_OFFSET, before);
  putUint32(frame, offset, checksum);
}

const clientFrames = [...clientMessages, ...spareMessages].map(encodeClient);
export const peerFrames = [
  ...peerMessages.map((message) => encodePeerMessage(message)),
  encodePeerMessage(appendEntries(2), [records(42, [bytesOf("a"), bytesOf("b")])]),
];

/** Decodes a stream in chunks. If decoding fails, the last element is the error message. */
function framesOf(stream: Uint8Array, chunkBytes: number): (Uint8Array | string)[] {
  const decoder = new FrameDecoder();
  const frames: (Uint8Array | string)[] = [];
  for (let start = 0; start < stream.length; start += chunkBytes) {
    decoder.push(stream.subarray(start, start + chunkBytes));
    try {
      for (let frame = decoder.next(); frame !== null; frame = decoder.next()) frames.push(frame);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return [...frames, error.message];
    }
  }
  return frames;
}

/** Unframed messages only need to be a multiple of 8 bytes. */
function wholeWords(input: Uint8Array): Uint8Array {
  return input.subarray(0, input.length & ~7);
}

/** Clears the other fields if the key was not found, because they are not encoded then. */
function readResult(input: Uint8Array): KvResult {
  const result = decodeKvResult(input);
  if (result.type !== "get" || result.found) return result;
  const value = new Uint8Array(0);
  return { type: "get", found: false, revision: 0, createRevision: 0, version: 0, value };
}

export const wireTargets: readonly Target[] = [
  {
    name: "operator-call",
    samples: () => [encodeOperatorCall({ action: "retry_work", name: "a", isFailedOnly: true })],
    read: decodeOperatorCall,
    refusals: [],
  },
  {
    name: "stream",
    samples: () => [Uint8Array.from(clientFrames.flatMap((frame) => [...frame]))],
    // The frames must not depend on the chunk boundaries.
    read: (input) => {
      const frames = framesOf(input, Math.max(1, input.length));
      for (const chunkBytes of [7, 100]) assert.deepEqual(framesOf(input, chunkBytes), frames);
    },
    refusals: [],
  },
  {
    name: "hello",
    samples: () => [encodePeerMessage({ type: "hello", hello })],
    repair: repairFrame,
    read: decodeHelloFrame,
    write: (value: Hello) => encodePeerMessage({ type: "hello", hello: value }),
    refusals,
  },
  {
    name: "hello-reply",
    samples: () =>
      [helloReply, newcomerReply].map((reply) => encodePeerMessage({ type: "helloReply", reply })),
    repair: repairFrame,
    read: decodeHelloReplyFrame,
    write: (reply: HelloReply) => encodePeerMessage({ type: "helloReply", reply }),
    refusals,
  },
  {
    name: "peer-message",
    samples: () => peerFrames,
    repair: repairFrame,
    read: decodePeerFrame,
    refusals,
  },
  {
    name: "client-message",
    samples: () => clientFrames,
    repair: repairFrame,
    read: decodeClientMessage,
    write: encodeClient,
    refusals,
  },
  {
    name: "kv-command",
    samples: () => kvCommands.map(encodeKvCommand),
    repair: wholeWords,
    read: decodeKvCommand,
    write: encodeKvCommand,
    refusals,
  },
  {
    name: "kv-query",
    samples: () => kvQueries.map(encodeKvQuery),
    repair: wholeWords,
    read: decodeKvQuery,
    write: encodeKvQuery,
    refusals,
  },
  {
    name: "kv-watch",
    samples: () => kvWatches.map(encodeKvWatch),
    repair: wholeWords,
    read: decodeKvWatch,
    write: encodeKvWatch,
    refusals,
  },
  {
    name: "kv-result",
    samples: () => kvResults.map(encodeKvResult),
    repair: wholeWords,
    read: readResult,
    write: encodeKvResult,
    refusals,
  },
];
