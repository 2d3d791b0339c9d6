/** A client's protocol error resets one stream if possible, and otherwise ends the connection. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import {
  blockOf,
  bytesOf,
  callHeaders,
  frameOf,
  type Headers,
  Http2Peer,
  messageOf,
  numbers,
  setting,
} from "./http2_peer.ts";

const CODES = {
  protocol: 1,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  compression: 9,
} as const;
type Code = keyof typeof CODES;

const { data, headers, priority, resetStream, settings, pushPromise } = FrameType;
const { ping, goAway, windowUpdate, continuation } = FrameType;
const call = blockOf(callHeaders("/a"));
const endFlags = Flag.endHeaders | Flag.endStream;
const begin = (id: number) => frameOf(headers, id, call, Flag.endHeaders);
const setWindow = (bytes: number) => frameOf(settings, 0, setting(4, bytes));

/** Each case has the error code that the server must send. */
const endConnection: readonly (readonly [what: string, code: Code, ...frames: Uint8Array[]])[] = [
  ["DATA on stream 0", "protocol", frameOf(data, 0, bytesOf("x"))],
  ["DATA on an idle stream", "protocol", frameOf(data, 1, bytesOf("x"))],
  [
    "padding that is longer than its frame",
    "protocol",
    begin(1),
    frameOf(data, 1, Uint8Array.of(2, 0), Flag.padded),
  ],
  [
    "a padded frame without a pad length",
    "protocol",
    begin(1),
    frameOf(data, 1, undefined, Flag.padded),
  ],
  ["a frame that is too long", "frameSize", begin(1), frameOf(data, 1, new Uint8Array(16_385))],
  ["HEADERS on stream 0", "protocol", begin(0)],
  ["an even stream id", "protocol", begin(2)],
  ["a decreasing stream id", "protocol", begin(5), begin(3)],
  [
    "an invalid HPACK block",
    "compression",
    frameOf(headers, 1, Uint8Array.of(0x80), endFlags),
  ],
  [
    "another frame inside a header block",
    "protocol",
    frameOf(headers, 1, call),
    frameOf(ping, 0, new Uint8Array(8)),
  ],
  [
    "CONTINUATION on another stream",
    "protocol",
    frameOf(headers, 1, call),
    frameOf(continuation, 3, call),
  ],
  ["CONTINUATION after END_HEADERS", "protocol", begin(1), frameOf(continuation, 1, call)],
  ["PRIORITY on stream 0", "protocol", frameOf(priority, 0, new Uint8Array(5))],
  ["a short PRIORITY frame", "frameSize", frameOf(priority, 1, new Uint8Array(4))],
  ["RST_STREAM on stream 0", "protocol", frameOf(resetStream, 0, numbers(0))],
  ["RST_STREAM on an idle stream", "protocol", frameOf(resetStream, 1, numbers(0))],
  ["a short RST_STREAM frame", "frameSize", begin(1), frameOf(resetStream, 1, new Uint8Array(3))],
  ["SETTINGS on a stream", "protocol", frameOf(settings, 1)],
  ["a truncated SETTINGS frame", "frameSize", frameOf(settings, 0, new Uint8Array(5))],
  [
    "a SETTINGS ack with a payload",
    "frameSize",
    frameOf(settings, 0, setting(3, 1), Flag.ack),
  ],
  ["an invalid ENABLE_PUSH value", "protocol", frameOf(settings, 0, setting(2, 2))],
  ["an INITIAL_WINDOW_SIZE above the limit", "flowControl", setWindow(2 ** 31)],
  ["a MAX_FRAME_SIZE below the limit", "protocol", frameOf(settings, 0, setting(5, 16_383))],
  ["a MAX_FRAME_SIZE above the limit", "protocol", frameOf(settings, 0, setting(5, 2 ** 24))],
  ["PUSH_PROMISE from a client", "protocol", frameOf(pushPromise, 1, numbers(2))],
  ["PING on a stream", "protocol", frameOf(ping, 1, new Uint8Array(8))],
  ["a short PING frame", "frameSize", frameOf(ping, 0, new Uint8Array(7))],
  ["GOAWAY on a stream", "protocol", frameOf(goAway, 1, new Uint8Array(8))],
  ["a window increment of 0", "protocol", frameOf(windowUpdate, 0, numbers(0))],
  ["a short WINDOW_UPDATE frame", "frameSize", frameOf(windowUpdate, 0, new Uint8Array(3))],
  ["a connection window overflow", "flowControl", frameOf(windowUpdate, 0, numbers(2 ** 31 - 1))],
  ["WINDOW_UPDATE on an idle stream", "protocol", frameOf(windowUpdate, 1, numbers(1))],
  [
    ...["SETTINGS that overflow a stream window", "flowControl"] as const,
    ...[begin(1), frameOf(windowUpdate, 1, numbers(2 ** 30)), setWindow(2 ** 31 - 1)],
  ],
];

const request = (...others: Headers) => {
  const block = blockOf(others);
  return frameOf(headers, 1, block, endFlags);
};
const line: Headers = [[":method", "POST"], [":scheme", "http"], [":path", "/"]];

const endStream: readonly (readonly [what: string, code: Code, ...frames: Uint8Array[]])[] = [
  ["a request without a path", "protocol", request(...line.slice(0, 2))],
  ["an empty path", "protocol", request(...line.slice(0, 2), [":path", ""])],
  ["two paths", "protocol", request(...line, [":path", "/b"])],
  ["an unknown pseudo-header", "protocol", request(...line, [":x", "y"])],
  [":status in a request", "protocol", request(...line, [":status", "200"])],
  [
    "a pseudo-header after a regular header",
    "protocol",
    request(...line.slice(0, 2), ["a", "b"], [":path", "/"]),
  ],
  ["an uppercase header name", "protocol", request(...line, ["Accept", "x"])],
  ["a line break in a header value", "protocol", request(...line, ["a", "b\r\nc: d"])],
  ["a connection-specific header", "protocol", request(...line, ["connection", "close"])],
  ["a TE header other than trailers", "protocol", request(...line, ["te", "gzip"])],
  ["a body shorter than content-length", "protocol", request(...line, ["content-length", "1"])],
  [
    ...["a body longer than content-length", "protocol"] as const,
    frameOf(headers, 1, blockOf([...line, ["content-length", "1"]]), Flag.endHeaders),
    frameOf(data, 1, bytesOf("two"), Flag.endStream),
  ],
  ["trailers without END_STREAM", "protocol", begin(1), begin(1)],
  [
    ...["a pseudo-header in trailers", "protocol"] as const,
    ...[begin(1), frameOf(headers, 1, blockOf([[":path", "/"]]), endFlags)],
  ],
  [
    "a stream window increment of 0",
    "protocol",
    begin(1),
    frameOf(windowUpdate, 1, numbers(0)),
  ],
  [
    ...["a stream window overflow", "flowControl"] as const,
    ...[begin(1), frameOf(windowUpdate, 1, numbers(2 ** 31 - 1))],
  ],
  [
    "DATA after END_STREAM",
    "streamClosed",
    frameOf(headers, 1, call, endFlags),
    frameOf(data, 1, messageOf("x")),
  ],
  [
    "HEADERS after END_STREAM",
    "streamClosed",
    frameOf(headers, 1, call, endFlags),
    frameOf(headers, 1, call, endFlags),
  ],
];

describe("Http2Connection, after a protocol error,", () => {
  for (const [what, code, ...frames] of endConnection) {
    it(`ends the connection for ${what}`, async () => {
      const peer = Http2Peer.opened();
      peer.send(...frames);
      assert.match((await peer.read()).at(-1)!, new RegExp(`^goAway \\d+ code ${CODES[code]}$`));
      assert.equal(peer.stream.isClosed, true);
      assert.equal(typeof peer.closeError, "string");
    });
  }

  for (const [what, code, ...frames] of endStream) {
    it(`resets only the stream for ${what}`, async () => {
      const peer = Http2Peer.opened();
      peer.send(...frames);
      assert.deepEqual(await peer.read(), [`1 reset ${CODES[code]}`]);
      const { events } = peer.call(3, "/a", "goes on");
      assert.deepEqual(events, ["message of 7", "ended"]);
    });
  }

  it("ends the connection for an invalid preface or first frame", async () => {
    const first = [
      joinBytes([PREFACE.slice(0, -1), bytesOf("x")]),
      joinBytes([PREFACE, frameOf(ping, 0, new Uint8Array(8))]),
      joinBytes([PREFACE, frameOf(settings, 0, undefined, Flag.ack)]),
    ];
    for (const bytes of first) {
      const peer = new Http2Peer();
      peer.send(bytes);
      assert.deepEqual((await peer.read()).slice(2), ["goAway 0 code 1"]);
    }
  });
});
