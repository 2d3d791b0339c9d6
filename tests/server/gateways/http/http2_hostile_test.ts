/** A hostile client must use only bounded resources, and each limit must be logged once. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import {
  CLIENT_REQUEST_BYTES_MAX,
  CLIENT_REQUESTS_MAX,
  HANDSHAKE_TIMEOUT_MS,
  HTTP_IDLE_FRAMES_MAX,
  UNREAD_MS_MAX,
  WRITE_BUFFER_BYTES_MAX,
} from "../../../../src/base/limits.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import type { LimitName } from "../../../../src/core/driver/limit_reports.ts";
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
} from "./http2_peer.ts";

const { data, headers, resetStream, settings, ping, continuation, windowUpdate } = FrameType;
const AT_ONCE = 512;
const request = blockOf(callHeaders("/a"));

/** Sends frames until the server disconnects. Returns the approximate number of rounds. */
function repeat(peer: Http2Peer, frames: (round: number) => Uint8Array): number {
  let round = 0;
  while (!peer.stream.isClosed && round < 2 ** 20) {
    peer.send(...Array.from({ length: AT_ONCE }, (_, i) => frames(round + i)));
    round += AT_ONCE;
  }
  return round;
}

/** Asserts that the limit was logged once and counted in the metrics. */
function assertLogged(peer: Http2Peer, limit: LimitName): void {
  assert.deepEqual(peer.logged.map((fields) => fields["limit"]), [limit]);
  assert.equal(peer.logged[0]!["client"], "10.0.0.7");
  assert.ok(peer.limitReports.rejectionCounts[limit] >= 1);
}

describe("Http2Connection, with a hostile client,", () => {
  it("disconnects on endless CONTINUATION frames of any size", async () => {
    for (const bytes of [0, 1, 16_384]) {
      const peer = Http2Peer.opened();
      peer.send(frameOf(headers, 1, request));
      repeat(peer, () => frameOf(continuation, 1, new Uint8Array(bytes)));
      assert.match((await peer.read()).at(-1)!, /^goAway 0 code 11$/);
      assertLogged(peer, bytes === 0 ? "http_idle_frames" : "http_headers");
      assert.equal(peer.closeError, null, "already logged");
    }
  });

  it("rejects an HPACK bomb and keeps the connection open", async () => {
    const peer = Http2Peer.opened();
    const large = [0x40, 1, 0x78, ...integer(0, 7, 4_000), ...new Uint8Array(4_000).fill(0x79)];
    const bomb = Uint8Array.from([...request, ...large, ...new Uint8Array(12_000).fill(0x80 | 62)]);
    peer.send(frameOf(headers, 1, bomb, Flag.endHeaders | Flag.endStream));
    assert.deepEqual(await peer.read(), ["1 headers :status=431 end"]);
    assertLogged(peer, "http_headers");
    // The dynamic table is still in sync with the client.
    const small = joinBytes([request, Uint8Array.of(0x80 | 62)]);
    peer.send(frameOf(headers, 3, small, Flag.endHeaders));
    const [next] = peer.calls;
    assert.equal(next?.call.header("x")?.length, 4_000);
  });

  it("rejects a dynamic table size above the limit", () => {
    const peer = Http2Peer.opened();
    const larger = Uint8Array.from([...integer(0x20, 5, 65_536), ...request]);
    peer.send(frameOf(headers, 1, larger, Flag.endHeaders));
    assert.match(peer.closeError!, /table size update to 65536 bytes/);
  });

  it("disconnects on a flood of resets, pings or other control frames", async () => {
    const floods: readonly ((round: number) => Uint8Array)[] = [
      (round) => {
        const id = 2 * round + 1;
        const begin = frameOf(headers, id, request, Flag.endHeaders);
        return joinBytes([begin, frameOf(resetStream, id, numbers(8))]);
      },
      () => frameOf(ping, 0, new Uint8Array(8)),
      () => frameOf(settings, 0, setting(4, 65_535)),
      () => frameOf(settings, 0, undefined, Flag.ack),
      () => frameOf(windowUpdate, 0, numbers(1)),
      () => frameOf(0x20, 0),
    ];
    for (const flood of floods) {
      const peer = Http2Peer.opened();
      const rounds = repeat(peer, flood);
      assert.ok(Math.abs(rounds - HTTP_IDLE_FRAMES_MAX) <= AT_ONCE, `${rounds} rounds`);
      assertLogged(peer, "http_idle_frames");
      assert.equal(peer.clock.waiting, 0);
    }
  });

  it("does not treat pings and small window updates as a flood if they are sent along with real calls", () => {
    const peer = Http2Peer.opened();
    const others = [frameOf(ping, 0, new Uint8Array(8)), frameOf(windowUpdate, 0, numbers(5))];
    const message = messageOf("");
    for (let i = 0; i < HTTP_IDLE_FRAMES_MAX / 2 + 10; i += 1) {
      const id = 2 * i + 1;
      peer.send(
        frameOf(headers, id, request, Flag.endHeaders),
        ...[frameOf(data, id, message, Flag.endStream), ...others],
      );
      peer.calls[i]!.call.finish(0);
    }
    assert.equal(peer.stream.isClosed, false);
  });

  it("rejects calls above the concurrency limit", async () => {
    const peer = Http2Peer.opened();
    for (let i = 0; i <= CLIENT_REQUESTS_MAX; i += 1) {
      peer.send(frameOf(headers, 2 * i + 1, request, Flag.endHeaders));
    }
    assert.equal(peer.calls.length, CLIENT_REQUESTS_MAX);
    assert.deepEqual(await peer.read(), [`${2 * CLIENT_REQUESTS_MAX + 1} reset 7`]);
  });

  it("limits the memory for incomplete requests, and still accepts new ones", () => {
    const peer = Http2Peer.opened();
    const begun = joinBytes([Uint8Array.of(0), numbers(2 ** 24), new Uint8Array(16_379)]);
    let sent = 0;
    for (let id = 1; sent < 1.5 * CLIENT_REQUEST_BYTES_MAX; id += 2) {
      peer.request(id, callHeaders("/a"));
      peer.send(...new Array<Uint8Array>(64).fill(frameOf(data, id, begun)));
      sent += 64 * 16_384;
    }
    const refused = peer.calls.filter(({ events }) => events.includes("cancelled")).length;
    assert.ok(refused >= peer.calls.length / 4, `${refused} of ${peer.calls.length} are refused`);
    assertLogged(peer, "bytes_in_flight");
    assert.deepEqual(peer.call(9_999, "/a", "next").events, ["message of 4", "ended"]);
  });

  it("rejects a second large response while total client memory is too high", async () => {
    const peer = Http2Peer.opened(setting(4, 0));
    peer.isMemoryFull = true;
    for (const [i, bytes] of [2 ** 20, 2 ** 20, 100].entries()) {
      const { call } = peer.call(2 * i + 1, "/a", "");
      call.send(new Uint8Array(bytes));
      call.finish(0);
    }
    assert.deepEqual(peer.calls.map(({ events }) => events.includes("cancelled")), [
      false,
      true,
      false,
    ]);
    assert.match((await peer.read()).join("\n"), /3 headers .*grpc-status=14/);
  });

  it("limits the size and lifetime of unread responses", async () => {
    const peer = Http2Peer.opened(setting(4, 0));
    const answer = new Uint8Array(2 ** 20);
    const count = 2 * WRITE_BUFFER_BYTES_MAX / answer.length;
    for (let id = 1; id < 2 * count; id += 2) {
      const { call } = peer.call(id, "/a", "");
      call.send(answer);
      call.finish(0);
    }
    const refused = peer.calls.filter(({ events }) => events.includes("cancelled"));
    assert.equal(refused.length, count / 2);
    await peer.read();
    await peer.clock.pass(UNREAD_MS_MAX);
    const resets = (await peer.read()).filter((line) => line.endsWith("reset 2"));
    assert.equal(resets.length, count / 2);
    assertLogged(peer, "http_unread_answers");
    assert.equal(peer.clock.waiting, 0);
  });

  it("stops reading from a client that does not read", async () => {
    const peer = Http2Peer.opened();
    peer.stream.writeBufferedBytes = 2 ** 21;
    peer.send(frameOf(ping, 0, new Uint8Array(8)));
    assert.equal(peer.stream.isPaused, true);
    peer.stream.end();
    await peer.clock.pass(10);
    assert.equal(peer.clock.waiting, 0);
  });

  it("disconnects if the handshake times out", async () => {
    for (const first of [[], bytesOf("PR"), PREFACE.slice(0, 10), PREFACE]) {
      const peer = new Http2Peer();
      if (first.length > 0) peer.send(Uint8Array.from(first));
      await peer.clock.pass(HANDSHAKE_TIMEOUT_MS - 1);
      assert.equal(peer.stream.isClosed, false);
      await peer.clock.pass(1);
      assert.equal(peer.stream.isClosed, true);
      assert.equal(peer.clock.waiting, 0);
    }
  });

  it("allocates for the bytes received, not for the declared length", () => {
    const peer = Http2Peer.opened();
    const announced = messageOf(new Uint8Array(2 ** 24)).slice(0, 6);
    const constructor = globalThis.Uint8Array;
    let allocated = 0;
    globalThis.Uint8Array = new Proxy(constructor, {
      construct: (target, values: readonly unknown[]) => {
        if (typeof values[0] === "number") allocated += values[0];
        return Reflect.construct(target, values) as Uint8Array;
      },
    });
    try {
      for (let id = 1; id < 200; id += 2) {
        peer.request(id, callHeaders("/a"));
        peer.send(frameOf(data, id, announced));
      }
    } finally {
      globalThis.Uint8Array = constructor;
    }
    assert.ok(allocated < 100 * 20_000, `${allocated} bytes`);
  });
});
