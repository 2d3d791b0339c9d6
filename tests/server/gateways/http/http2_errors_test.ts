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
  ["data of no stream", "protocol", frameOf(data, 0, bytesOf("x"))],
  ["data of a stream that has not begun", "protocol", frameOf(data, 1, bytesOf("x"))],
  [
    "padding that is longer than its frame",
    "protocol",
    begin(1),
    frameOf(data, 1, Uint8Array.of(2, 0), Flag.padded),
  ],
  ["padding of nothing", "protocol", begin(1), frameOf(data, 1, undefined, Flag.padded)],
  ["a frame that is too long", "frameSize", begin(1), frameOf(data, 1, new Uint8Array(16_385))],
  ["headers of no stream", "protocol", begin(0)],
  ["a stream of the server's", "protocol", begin(2)],
  ["a stream that begins too late", "protocol", begin(5), begin(3)],
  [
    "headers that nobody can read",
    "compression",
    frameOf(headers, 1, Uint8Array.of(0x80), endFlags),
  ],
  [
    "headers without an end, and something else",
    "protocol",
    frameOf(headers, 1, call),
    frameOf(ping, 0, new Uint8Array(8)),
  ],
  [
    "headers that go on at another stream",
    "protocol",
    frameOf(headers, 1, call),
    frameOf(continuation, 3, call),
  ],
  ["headers that go on after their end", "protocol", begin(1), frameOf(continuation, 1, call)],
  ["a priority of no stream", "protocol", frameOf(priority, 0, new Uint8Array(5))],
  ["a priority that is too short", "frameSize", frameOf(priority, 1, new Uint8Array(4))],
  ["a reset of no stream", "protocol", frameOf(resetStream, 0, numbers(0))],
  ["a reset of a stream that has not begun", "protocol", frameOf(resetStream, 1, numbers(0))],
  ["a reset that is too short", "frameSize", begin(1), frameOf(resetStream, 1, new Uint8Array(3))],
  ["settings of a stream", "protocol", frameOf(settings, 1)],
  ["settings that are cut", "frameSize", frameOf(settings, 0, new Uint8Array(5))],
  [
    "an answer to settings that has some",
    "frameSize",
    frameOf(settings, 0, setting(3, 1), Flag.ack),
  ],
  ["a push that is neither on nor off", "protocol", frameOf(settings, 0, setting(2, 2))],
  ["a window that is too large", "flowControl", setWindow(2 ** 31)],
  ["frames that are too small", "protocol", frameOf(settings, 0, setting(5, 16_383))],
  ["frames that are too large", "protocol", frameOf(settings, 0, setting(5, 2 ** 24))],
  ["a promise", "protocol", frameOf(pushPromise, 1, numbers(2))],
  ["a ping of a stream", "protocol", frameOf(ping, 1, new Uint8Array(8))],
  ["a ping that is too short", "frameSize", frameOf(ping, 0, new Uint8Array(7))],
  ["a farewell of a stream", "protocol", frameOf(goAway, 1, new Uint8Array(8))],
  ["a window that grows by nothing", "protocol", frameOf(windowUpdate, 0, numbers(0))],
  ["a window of no use", "frameSize", frameOf(windowUpdate, 0, new Uint8Array(3))],
  ["a window that grows too large", "flowControl", frameOf(windowUpdate, 0, numbers(2 ** 31 - 1))],
  ["a stream's window before it has begun", "protocol", frameOf(windowUpdate, 1, numbers(1))],
  [
    ...["windows of streams that grow too large by a setting", "flowControl"] as const,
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
  ["an unknown field of the request itself", "protocol", request(...line, [":x", "y"])],
  ["the status of an answer", "protocol", request(...line, [":status", "200"])],
  [
    "a path behind other headers",
    "protocol",
    request(...line.slice(0, 2), ["a", "b"], [":path", "/"]),
  ],
  ["a name in capitals", "protocol", request(...line, ["Accept", "x"])],
  ["a line end in a value", "protocol", request(...line, ["a", "b\r\nc: d"])],
  ["headers that belong to HTTP/1.1", "protocol", request(...line, ["connection", "close"])],
  ["a wish for more than trailers", "protocol", request(...line, ["te", "gzip"])],
  ["a body that is shorter than said", "protocol", request(...line, ["content-length", "1"])],
  [
    ...["a body that is longer than said", "protocol"] as const,
    frameOf(headers, 1, blockOf([...line, ["content-length", "1"]]), Flag.endHeaders),
    frameOf(data, 1, bytesOf("two"), Flag.endStream),
  ],
  ["headers within a body", "protocol", begin(1), begin(1)],
  [
    ...["trailers that say what the request is", "protocol"] as const,
    ...[begin(1), frameOf(headers, 1, blockOf([[":path", "/"]]), endFlags)],
  ],
  [
    "a stream's window that grows by nothing",
    "protocol",
    begin(1),
    frameOf(windowUpdate, 1, numbers(0)),
  ],
  [
    ...["a stream's window that grows too large", "flowControl"] as const,
    ...[begin(1), frameOf(windowUpdate, 1, numbers(2 ** 31 - 1))],
  ],
  [
    "data behind the end",
    "streamClosed",
    frameOf(headers, 1, call, endFlags),
    frameOf(data, 1, messageOf("x")),
  ],
  [
    "headers behind the end",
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
