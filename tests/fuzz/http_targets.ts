/** Fuzz targets for HTTP/2 as gRPC clients use it: header blocks and entire connections. */
import assert from "node:assert/strict";
import { joinBytes } from "../../src/base/bytes.ts";
import { Flag, FrameType, PREFACE } from "../../src/server/gateways/http/http2/frames.ts";
import {
  type HeaderList,
  HeaderReader,
} from "../../src/server/gateways/http/http2/header_reader.ts";
import { Http2Error } from "../../src/server/gateways/http/http2/http2_error.ts";
import { fromByteString } from "../../src/base/text/byte_string.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { HeaderPacker } from "../server/gateways/http/header_packer.ts";
import {
  blockOf,
  bytesOf,
  callHeaders,
  frameOf,
  Http2Peer,
  integer,
  messageOf,
  numbers,
  setting,
} from "../server/gateways/http/http2_peer.ts";
import type { Target } from "./fuzzer.ts";

const PAYLOAD_BYTES_MAX = 16_384;

function headerBlocks(): Uint8Array[] {
  const prng = new Prng("header blocks");
  return Array.from({ length: 8 }, () => {
    const packer = new HeaderPacker(prng);
    return packer.pack(Array.from({ length: 9 }, () => packer.draw()));
  });
}

/** Encodes the headers as HPACK literals, without compression. */
function writeHeaders({ fields }: HeaderList): Uint8Array {
  const text = (value: string): Uint8Array[] => [
    Uint8Array.from(integer(0, 7, value.length)),
    fromByteString(value),
  ];
  return joinBytes(
    fields.flatMap(({ name, value }) => [Uint8Array.of(0), ...text(name), ...text(value)]),
  );
}

const { data, headers, priority, resetStream, settings, ping, goAway } = FrameType;
const { windowUpdate, continuation } = FrameType;
const request = blockOf(callHeaders("/a", [["grpc-timeout", "5S"]]));
const page = blockOf([[":method", "POST"], [":scheme", "http"], [":path", "/v3/kv/put"]]);
const whole = Flag.endHeaders | Flag.endStream;

const conversations: readonly (readonly Uint8Array[])[] = [
  [
    frameOf(headers, 1, request, Flag.endHeaders),
    frameOf(data, 1, messageOf("key"), Flag.endStream),
    frameOf(headers, 3, page, Flag.endHeaders),
    frameOf(data, 3, bytesOf("{}"), Flag.endStream),
    frameOf(headers, 5, page, whole),
    frameOf(windowUpdate, 0, numbers(10_000)),
    frameOf(ping, 0, bytesOf("12345678")),
  ],
  [
    frameOf(settings, 0, joinBytes([setting(1, 0), setting(4, 3)])),
    frameOf(priority, 9, new Uint8Array(5)),
    frameOf(headers, 1, request.slice(0, 9)),
    frameOf(continuation, 1, request.slice(9), Flag.endHeaders),
    frameOf(data, 1, joinBytes([messageOf("one"), messageOf("two").slice(0, 6)])),
    frameOf(data, 1, joinBytes([Uint8Array.of(1), bytesOf("wo"), bytesOf("x")]), Flag.padded),
    frameOf(windowUpdate, 1, numbers(20)),
    frameOf(settings, 0, setting(4, 100)),
    frameOf(headers, 3, request, Flag.endHeaders),
    frameOf(resetStream, 3, numbers(8)),
    frameOf(headers, 1, blockOf([["x", "y"]]), whole),
    frameOf(goAway, 0, numbers(0, 0)),
  ],
];
const hello = joinBytes([PREFACE, frameOf(settings, 0)]);

/** Restores the connection preface and shortens frames that are too long. */
function repairFrames(input: Uint8Array): Uint8Array {
  const bytes = joinBytes([hello, input.subarray(hello.length)]);
  for (let at = hello.length; at + 9 <= bytes.length;) {
    const left = bytes.length - at - 9;
    let length = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!;
    if (length > Math.min(left, PAYLOAD_BYTES_MAX)) {
      length = Math.min(left, PAYLOAD_BYTES_MAX);
      bytes.set([length >>> 16, length >>> 8, length], at);
    }
    at += 9 + length;
  }
  return bytes;
}

/** Feeds the input in chunks to a server that echoes it. Returns what it received and sent. */
async function runConnection(input: Uint8Array, chunkBytes: number): Promise<unknown> {
  const peer = new Http2Peer();
  for (let at = 0; at < input.length; at += chunkBytes) {
    peer.send(input.subarray(at, at + chunkBytes));
  }
  const heard = peer.calls.map(({ events, messages }) => [...events, ...messages]);
  for (const { call, messages } of peer.calls) {
    for (const message of messages) call.send(message);
    call.finish(0);
  }
  for (const exchange of peer.exchanges) exchange.respond(200, "text/plain", exchange.path);
  const said = peer.stream.take();
  peer.stream.end();
  await peer.clock.runUntilIdle();
  assert.equal(peer.clock.waiting, 0, "no timer is left");
  assert.notEqual(peer.closeError, undefined);
  return { heard, paths: peer.exchanges.map(({ path }) => path), said, complaint: peer.closeError };
}

export const httpTargets: readonly Target[] = [
  {
    name: "http2-headers",
    samples: headerBlocks,
    read: (input) => {
      const list = new HeaderReader().read(input, 0, input.length);
      return list.isTruncated ? { fields: [], bytes: 0, isTruncated: false } : list;
    },
    write: writeHeaders,
    refusals: [Http2Error],
  },
  {
    name: "http2",
    samples: () => conversations.map((frames) => joinBytes([hello, ...frames])),
    repair: repairFrames,
    // The result must not depend on the chunk boundaries.
    read: async (input) => {
      const whole = await runConnection(input, Math.max(1, input.length));
      assert.deepEqual(await runConnection(input, 7), whole);
    },
    refusals: [],
    share: 0.5,
    fixedBytes: 512 * 1024,
  },
];
