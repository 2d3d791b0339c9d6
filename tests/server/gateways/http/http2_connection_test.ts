import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { FRAME_BYTES_MAX, STOP_GRACE_MS, STOP_TIMEOUT_MS } from "../../../../src/base/limits.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import { toText } from "../../../../src/base/text/escaped_text.ts";
import { drainMicrotasks } from "../../../kit/microtask_drain.ts";
import {
  blockOf,
  bytesOf,
  callHeaders,
  frameOf,
  Http2Peer,
  messageOf,
  numbers,
  setting,
} from "./http2_peer.ts";

const START = "headers :status=200 content-type=application/grpc";

describe("Http2Connection", () => {
  it("is paced only until its preface has arrived", () => {
    const peers = [new Http2Peer(), Http2Peer.opened()];
    assert.deepEqual(peers.map(({ stream }) => stream.isPaced), [true, false]);
  });

  it("accepts a call, and responds with headers, a message and a status", async () => {
    const peer = Http2Peer.opened();
    const { call, events, messages } = peer.call(1, "/etcdserverpb.KV/Range?", "key");
    assert.equal(call.path, "/etcdserverpb.KV/Range");
    assert.equal(call.header("te"), "trailers");
    assert.equal(call.header("authorization"), null);
    assert.deepEqual(events, ["message of 3", "ended"]);
    assert.deepEqual(messages, [bytesOf("key")]);
    call.send(bytesOf("value"));
    call.finish(0);
    assert.deepEqual(await peer.read(), [
      `1 ${START}`,
      "1 data 10",
      "1 headers grpc-status=0 end",
    ]);
    assert.equal(peer.stream.writeCount, 2, "one write for handshake, one for response");
  });

  it("sends headers and gRPC status in a single frame (trailers-only) if the call ends without a response message", async () => {
    const peer = Http2Peer.opened();
    peer.call(1, "/a", "").call.finish(9, "not a leader: 50 % é");
    const status = "grpc-status=9 grpc-message=not a leader: 50 %25 %C3%A9";
    assert.deepEqual(await peer.read(), [`1 ${START} ${status} end`]);
  });

  it("indexes common response headers if the client has a dynamic table", async () => {
    for (const [settings, bytes] of [[[], 12], [setting(1, 0), 44]] as const) {
      const peer = Http2Peer.opened(Uint8Array.from(settings));
      for (const streamId of [1, 3, 5]) {
        const { call } = peer.call(streamId, "/a", "");
        call.send(bytesOf(""));
        call.finish(0);
        const written = (await peer.read()).join();
        assert.equal(
          written,
          `${streamId} ${START},${streamId} data 5,${streamId} headers grpc-status=0 end`,
        );
      }
      const { call } = peer.call(7, "/a", "");
      call.finish(0);
      await drainMicrotasks();
      assert.equal(peer.stream.take().length, bytes);
    }
  });

  it("accepts continuations, padding, priorities and unknown frame types", async () => {
    const peer = Http2Peer.opened();
    const block = blockOf(callHeaders("/a"));
    const first = joinBytes([
      Uint8Array.of(2),
      numbers(0),
      Uint8Array.of(9),
      block.slice(0, 20),
      Uint8Array.of(0, 0),
    ]);
    const message = messageOf("key");
    peer.send(
      frameOf(FrameType.priority, 7, new Uint8Array(5)),
      frameOf(0x77, 9, bytesOf("anything")),
      frameOf(FrameType.headers, 1, first, Flag.padded | Flag.priority),
      frameOf(FrameType.continuation, 1, block.slice(20, 21)),
      frameOf(FrameType.continuation, 1, block.slice(21), Flag.endHeaders),
      frameOf(
        FrameType.data,
        1,
        joinBytes([Uint8Array.of(3), message, new Uint8Array(3)]),
        Flag.padded,
      ),
      frameOf(FrameType.headers, 1, blockOf([["x", "y"]]), Flag.endHeaders | Flag.endStream),
    );
    assert.deepEqual(peer.calls[0]?.events, ["message of 3", "ended"]);
    assert.deepEqual(await peer.read(), []);
  });

  it("parses the same messages for any chunk size", () => {
    const message = new Uint8Array(40_000).map((_, i) => i);
    const data = messageOf(message);
    const bytes = joinBytes([
      PREFACE,
      frameOf(FrameType.settings, 0),
      frameOf(FrameType.headers, 1, blockOf(callHeaders("/a")), Flag.endHeaders),
      frameOf(FrameType.data, 1, joinBytes([messageOf("first"), data.slice(0, 3)])),
      ...[3, 16_003, 32_003].map((at) => frameOf(FrameType.data, 1, data.slice(at, at + 16_000))),
      frameOf(FrameType.data, 1, messageOf(""), Flag.endStream),
    ]);
    for (const chunkBytes of [1, 13, 9_000, bytes.length]) {
      const peer = new Http2Peer();
      for (let at = 0; at < bytes.length; at += chunkBytes) {
        peer.stream.receive(bytes.subarray(at, at + chunkBytes));
      }
      assert.deepEqual(peer.calls[0]!.messages, [bytesOf("first"), message, new Uint8Array(0)]);
      assert.equal(peer.calls[0]!.events.at(-1), "ended");
    }
  });

  it("streams messages in both directions until the call ends", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/watch"));
    const { call, events } = peer.calls[0]!;
    for (const word of ["one", "two"]) {
      peer.send(frameOf(FrameType.data, 1, messageOf(word)));
      call.send(bytesOf(word));
    }
    assert.deepEqual(await peer.read(), [`1 ${START}`, "1 data 8", "1 data 8"]);
    call.finish(14, "server stopped");
    // The reset stops the client from sending more. Data in transit is discarded.
    assert.deepEqual(await peer.read(), [
      "1 headers grpc-status=14 grpc-message=server stopped end",
      "1 reset 0",
    ]);
    peer.send(frameOf(FrameType.data, 1, messageOf("three"), Flag.endStream));
    assert.deepEqual(events, ["message of 3", "message of 3"]);
    assert.deepEqual(await peer.read(), []);
  });

  it("cancels a call exactly once on a reset or disconnect", async () => {
    const peer = Http2Peer.opened();
    const heard = [1, 3, 5].map((id) => peer.call(id, "/a", "").events);
    peer.send(frameOf(FrameType.resetStream, 1, numbers(8)));
    assert.deepEqual(heard[0], ["message of 0", "ended", "cancelled"]);
    peer.calls[0]!.call.send(bytesOf("late"));
    peer.calls[0]!.call.finish(0);
    peer.calls[1]!.call.finish(0);
    assert.equal((await peer.read()).length, 1);
    peer.stream.end();
    assert.deepEqual(heard.map((events) => events.length), [3, 2, 3]);
    assert.equal(peer.closeError, null);
  });

  it("counts a call once, with its final status", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/a", [["grpc-timeout", "5m"]]), { isEnd: true });
    for (const id of [3, 5, 7]) peer.call(id, "/a", "");
    const ends: string[] = [];
    for (const [at, { call }] of peer.calls.entries()) {
      call.tally = {
        traffic: { sentBytes: 0, receivedBytes: 0 },
        end: (status) => void ends.push(`${at}: ${status}`),
      };
    }
    await peer.clock.pass(5);
    peer.calls[1]!.call.finish(13);
    peer.calls[1]!.call.finish(0);
    peer.send(frameOf(FrameType.resetStream, 5, numbers(8)));
    peer.stream.end();
    assert.deepEqual(ends, ["0: 4", "1: 13", "2: 1", "3: 1"]);
  });

  it("cancels a call after its grpc-timeout expires", async () => {
    const peer = Http2Peer.opened();
    for (const [id, timeout] of [[1, "5S"], [3, "200m"], [5, "100000u"], [7, "soon"]] as const) {
      peer.request(id, callHeaders("/a", [["grpc-timeout", timeout]]), { isEnd: true });
    }
    await peer.clock.pass(199);
    assert.deepEqual(peer.calls.map(({ events }) => events.at(-1)), [
      ...["ended", "ended", "cancelled", "ended"],
    ]);
    await peer.clock.pass(10_000);
    assert.deepEqual(peer.calls.map(({ events }) => events.at(-1)), [
      ...["cancelled", "cancelled", "cancelled", "ended"],
    ]);
    assert.match((await peer.read()).join("\n"), /^5 .*grpc-status=4.*\n3 .*\n1 .*$/);
    assert.equal(peer.clock.waiting, 0);
  });

  it("handles a grpc-timeout of years without overflowing the timer", async () => {
    const peer = Http2Peer.opened();
    const delays: number[] = [];
    const { setTimer } = peer.clock;
    peer.clock.setTimer = (callback, delayMs) => {
      delays.push(delayMs);
      return setTimer(callback, delayMs);
    };
    peer.request(1, callHeaders("/a", [["grpc-timeout", "99999999H"]]), { isEnd: true });
    await peer.clock.pass(5 * 24 * 60 * 60 * 1000);
    assert.deepEqual(peer.calls[0]!.events, ["ended"]);
    assert.ok(delays.length < 10 && Math.max(...delays) < 2 ** 31, delays.join());
  });

  it("rejects compressed, oversized and truncated messages", async () => {
    const peer = Http2Peer.opened();
    const tooLong = joinBytes([Uint8Array.of(0), numbers(FRAME_BYTES_MAX + 1)]);
    const bodies = [Uint8Array.of(1, 0, 0, 0, 0), tooLong, messageOf("whole").slice(0, 7)];
    for (const [i, body] of bodies.entries()) {
      peer.request(2 * i + 1, callHeaders("/a"));
      peer.send(frameOf(FrameType.data, 2 * i + 1, body, Flag.endStream));
    }
    assert.deepEqual(peer.calls.map(({ events }) => events), [1, 2, 3].map(() => ["cancelled"]));
    const statuses = (await peer.read()).map((line) => /grpc-status=\d+/.exec(line)?.[0]);
    assert.deepEqual(statuses, ["grpc-status=12", "grpc-status=8", "grpc-status=13"]);
  });

  it("acknowledges pings and settings immediately", async () => {
    const peer = Http2Peer.opened();
    peer.send(frameOf(FrameType.ping, 0, bytesOf("12345678")));
    const answer = peer.stream.take();
    assert.equal(toText(answer.slice(9)), "12345678");
    peer.send(
      frameOf(FrameType.settings, 0, setting(3, 100)),
      frameOf(FrameType.settings, 0, new Uint8Array(0), Flag.ack),
    );
    assert.deepEqual(await peer.read(), ["settings ack"]);
  });

  it("completes unary calls and cancels streams when it stops", async () => {
    const peer = Http2Peer.opened();
    const unary = peer.call(1, "/a", "");
    peer.request(3, callHeaders("/watch"));
    let isOver = false;
    void peer.connection.stop().then(() => isOver = true);
    assert.deepEqual(peer.calls[1]!.events, ["cancelled"]);
    const [goAway, status] = await peer.read();
    assert.equal(goAway, "goAway 3 code 0");
    assert.match(status!, /grpc-status=14/);
    // A call sent after GOAWAY is ignored, and the client retries it elsewhere.
    peer.call(5, "/a", "late");
    assert.equal(peer.calls.length, 2);
    assert.equal(isOver, false);
    unary.call.finish(0);
    assert.match((await peer.read()).join(), /^1 .*grpc-status=0 end$/);
    assert.equal(peer.stream.isClosed, true);
    assert.equal(isOver, true);
    assert.equal(peer.closeError, null);
  });

  it("serves only one request of a client that resends requests, and still ends it at a stop", async () => {
    const request = (userAgent: string) =>
      Object.entries({
        ":method": "POST",
        ":scheme": "http",
        ":path": "/a",
        "user-agent": userAgent,
      });
    for (const [userAgent, served] of [["Deno/2.9.9", 1], ["curl/8.0.0", 2]] as const) {
      const peer = Http2Peer.opened();
      for (const id of [1, 3]) peer.request(id, request(userAgent), { isEnd: true });
      assert.equal(peer.exchanges.length, served);
      assert.deepEqual(await peer.read(), served === 1 ? ["goAway 1 code 0"] : []);
      for (const exchange of peer.exchanges) exchange.respond(200, "text/plain", "");
      assert.equal(peer.stream.isClosed, served === 1);
    }
    const watching = Http2Peer.opened();
    watching.request(1, request("Deno/2.9.9"), { isEnd: true });
    watching.exchanges[0]!.isLongLived = true;
    void watching.connection.drain("stopped");
    await watching.clock.pass(STOP_GRACE_MS);
    assert.equal(watching.stream.isClosed, true);
  });

  it("stops immediately if no unary call is pending", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/watch"));
    const silent = new Http2Peer();
    silent.send(PREFACE);
    for (const { connection, clock } of [peer, silent]) {
      await connection.stop();
      assert.equal(clock.waiting, 0, "no timer keeps the process up");
    }
  });

  it("serves a request that the client sent before it received GOAWAY", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/watch"));
    peer.calls[0]!.call.isLongLived = true;
    const over = peer.connection.drain("stopped");
    assert.deepEqual(await peer.read(), [`goAway ${2 ** 31 - 1} code 0`, "ping"]);
    peer.request(3, callHeaders("/a"));
    peer.send(frameOf(FrameType.ping, 0, new Uint8Array(8), Flag.ack));
    assert.match((await peer.read()).join(), /^goAway 3 code 0,1 .*grpc-status=14.*stopped/);
    peer.send(frameOf(FrameType.data, 3, messageOf("late"), Flag.endStream));
    assert.deepEqual(peer.calls[1]!.events, ["message of 4", "ended"]);
    assert.equal(peer.stream.isClosed, false);
    peer.calls[1]!.call.finish(0);
    await over;
    assert.match((await peer.read()).join(), /^3 .*grpc-status=0 end$/);
    assert.deepEqual([peer.stream.isClosed, peer.clock.waiting], [true, 0]);
  });

  it("closes after the grace period if the shutdown ping is not acknowledged", async () => {
    const peer = Http2Peer.opened();
    void peer.connection.drain("stopped");
    await peer.clock.pass(STOP_GRACE_MS);
    assert.equal((await peer.read()).at(-1), "goAway 0 code 0");
    assert.deepEqual([peer.stream.isClosed, peer.clock.waiting], [true, 0]);
  });

  it("counts message bytes in both directions", () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/a"));
    const traffic = { sentBytes: 0, receivedBytes: 0 };
    peer.calls[0]!.call.tally = { traffic, end: () => {} };
    peer.send(frameOf(FrameType.data, 1, messageOf("abc")));
    peer.calls[0]!.call.send(bytesOf("de"), [bytesOf("fgh")]);
    assert.deepEqual(traffic, { sentBytes: 5, receivedBytes: 3 });
  });

  it("stops after a timeout if a call never completes", async () => {
    const peer = Http2Peer.opened();
    const { events } = peer.call(1, "/a", "");
    void peer.connection.stop();
    await peer.clock.pass(STOP_TIMEOUT_MS);
    assert.equal(events.at(-1), "cancelled");
    assert.equal(peer.stream.isClosed, true);
    assert.equal(peer.clock.waiting, 0);
  });
});

describe("ExchangeStream", () => {
  const page = (method: string, path: string) =>
    [[":method", method], [":scheme", "http"], [":path", path]] as const;

  it("serves requests that are not gRPC", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, [...page("POST", "/v3/kv/put?x=1"), ["content-type", "application/json"]]);
    const [exchange] = peer.exchanges;
    assert.equal(`${exchange!.method} ${exchange!.path}`, "POST /v3/kv/put");
    peer.send(
      frameOf(FrameType.data, 1, bytesOf(`{"a":`)),
      frameOf(FrameType.data, 1, bytesOf("1}"), Flag.endStream),
    );
    assert.equal(toText(await exchange!.body()), `{"a":1}`);
    exchange!.respond(200, "application/json", "{}");
    assert.deepEqual(await peer.read(), [
      "1 headers :status=200 content-type=application/json content-length=2",
      "1 data 2",
      "1 data 0 end",
    ]);
  });

  it("omits the body for HEAD, and supports streamed responses", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, page("HEAD", "/health"), { isEnd: true });
    peer.exchanges[0]!.respond(200, "text/plain", "ok");
    peer.request(3, page("GET", "/watch"), { isEnd: true });
    const exchange = peer.exchanges[1]!;
    exchange.beginStream(200, "application/json");
    exchange.write("one\n");
    exchange.write("two\n");
    exchange.end();
    assert.deepEqual(await peer.read(), [
      "1 headers :status=200 content-type=text/plain content-length=2",
      "1 data 0 end",
      "3 headers :status=200 content-type=application/json",
      ...["3 data 4", "3 data 4", "3 data 0 end"],
    ]);
  });

  it("rejects a body if it is too long or the client disconnects", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, page("POST", "/a"));
    peer.request(3, page("POST", "/b"));
    const bodies = peer.exchanges.map((exchange) => exchange.body());
    const piece = frameOf(FrameType.data, 1, new Uint8Array(16_384));
    for (let sent = 0; sent <= FRAME_BYTES_MAX; sent += 16_384) peer.send(piece);
    await assert.rejects(bodies[0]!, /^Error: The request has more than 16777216 bytes$/);
    peer.stream.end();
    await assert.rejects(bodies[1]!, /^Error: The client disconnected$/);
  });
});
