import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  FRAME_BYTES_MAX,
  HANDSHAKE_TIMEOUT_MS,
  HTTP_AHEAD_BYTES_MAX,
  STOP_GRACE_MS,
} from "../../../../src/base/limits.ts";
import { INPUT_RECHECK_MS } from "../../../../src/base/runtime/input_timeout.ts";
import type { HttpExchange } from "../../../../src/server/gateways/http/calls.ts";
import type { Http1Exchange } from "../../../../src/server/gateways/http/http1/http1_exchange.ts";
import { Http1Peer, post } from "./http1_peer.ts";

const GET = "GET /version HTTP/1.1\r\nHost: node\r\n\r\n";

async function bodyOf(exchange: HttpExchange): Promise<string> {
  return new TextDecoder().decode(await exchange.body());
}

describe("Http1Connection", () => {
  it("serves consecutive requests on one connection", async () => {
    const peer = new Http1Peer();
    const first = peer.send(post('{"key":"YQ=="}'));
    assert.deepEqual([first.method, first.path], ["POST", "/v3/kv/range"]);
    assert.equal(first.header("host"), "node");
    assert.equal(await bodyOf(first), '{"key":"YQ=="}');
    first.respond(200, "application/json", "{}");
    assert.equal(
      peer.read(),
      "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 2\r\n\r\n{}",
    );
    peer.send(GET.replace("/version", "http://node/version?pretty")).respond(404, "text/plain", "");
    assert.equal(peer.exchanges[1]!.path, "/version");
    assert.match(peer.read(), /^HTTP\/1.1 404 Not Found\r\n/);
    assert.equal(peer.closeError, undefined);
  });

  it("closes after each response to a client that would resend a POST", () => {
    const resending = ["Bun/1.2.23", "Bun/1.3.2", "Bun/1.3.13", "Deno/2.7.6", "Deno/2.10.0"];
    const others = ["Bun/1.3.14", "Bun/1.4.0", "Bun/1.10.0", "Deno/2.7.5", "Bun/", "node"];
    for (const agent of [...resending, ...others]) {
      const peer = new Http1Peer((exchange) => exchange.respond(404, "text/plain", ""));
      // The next request may be a POST, whatever the method of this one is.
      const request = GET.replace("Host", `User-Agent: ${agent}\r\nHost`);
      peer.send(request + request);
      assert.deepEqual(
        [peer.read().includes("connection: close"), peer.stream.isClosed, peer.exchanges.length],
        resending.includes(agent) ? [true, true, 1] : [false, false, 2],
        agent,
      );
    }
  });

  it("sends the current time as the Date header", async () => {
    const peer = new Http1Peer((exchange) => exchange.respond(200, "text/plain", ""));
    for (const laterMs of [0, 10, 1_000]) {
      await peer.clock.pass(laterMs);
      peer.send(GET);
      const line = `\r\ndate: ${new Date(peer.clock.wallMs()).toUTCString()}\r\n`;
      assert.ok(new TextDecoder().decode(peer.stream.take()).includes(line));
    }
  });

  it("responds with 414 to a URL that is too long", () => {
    const peer = new Http1Peer();
    peer.send(GET.replace("version", "v".repeat(40_000)));
    assert.match(peer.read(), /^HTTP\/1.1 414 /);
  });

  it("responds to the complete requests of a half-closed client, and then closes", async () => {
    const peer = new Http1Peer();
    peer.send(GET + GET + post("incomplete").slice(0, -1));
    peer.stream.halfClose();
    await peer.clock.pass(5_000);
    for (const at of [0, 1]) peer.exchanges[at]!.respond(200, "text/plain", `<${at}>`);
    assert.match(peer.read(), /<0>[^]*<1>$/);
    await assert.rejects(peer.exchanges[2]!.body());
    assert.deepEqual([peer.stream.isClosed, peer.closeError], [true, null]);
  });

  it("aborts the signal when the client has gone, but later if it half-closed with its request", async () => {
    for (
      const [afterMs, end, expected] of [
        [0, "end", [true, true]],
        [100, "halfClose", [true, true]],
        [0, "halfClose", [false, true]],
      ] as const
    ) {
      const peer = new Http1Peer();
      const { signal } = peer.send(GET) as Http1Exchange;
      await peer.clock.pass(afterMs);
      peer.stream[end]();
      const isAbortedAtOnce = signal.aborted;
      await peer.clock.pass(500);
      assert.deepEqual([isAbortedAtOnce, signal.aborted], expected);
    }
  });

  it("cancels a long-lived request of a half-closed client, even if it becomes long-lived later", async () => {
    for (const isLate of [false, true]) {
      const peer = new Http1Peer();
      const exchange = peer.send(GET);
      let isCancelled = false;
      exchange.listen({ cancelled: () => isCancelled = true, drained: () => {} });
      exchange.isLongLived = !isLate;
      peer.stream.halfClose();
      assert.equal(isCancelled, !isLate);
      exchange.isLongLived = true;
      await peer.clock.pass(1_000);
      assert.deepEqual([isCancelled, peer.stream.isClosed], [true, true]);
    }
  });

  it("continues a stream to a half-closed client, and writes filler text to detect a disconnect", () => {
    const peer = new Http1Peer();
    const exchange = peer.send(GET);
    exchange.isLongLived = true;
    exchange.listen({ cancelled: () => {}, drained: () => {}, filler: "~" });
    exchange.beginStream(200, "text/plain");
    peer.stream.halfClose();
    exchange.write("event");
    assert.match(peer.read(), /~[^]*event\r\n$/);
    assert.equal(peer.stream.isClosed, false);
  });

  it("parses requests that arrive byte by byte, and chunked bodies", async () => {
    const peer = new Http1Peer();
    const chunks = "3\r\nabc\r\nA;note=1\r\n0123456789\r\n0\r\nLast: header\r\n\r\n";
    const text = post(chunks, "transfer-encoding: Chunked\r\n") + post("xyz");
    for (const character of text) peer.send(character);
    assert.equal(await bodyOf(peer.exchanges[0]!), "abc0123456789");
    peer.exchanges[0]!.respond(200, "text/plain", "");
    assert.equal(await bodyOf(peer.exchanges[1]!), "xyz");
  });

  it("buffers pipelined requests until the previous response is complete", () => {
    const peer = new Http1Peer();
    peer.send(GET + GET);
    assert.equal(peer.exchanges.length, 1);
    peer.exchanges[0]!.respond(200, "text/plain", "1");
    assert.equal(peer.exchanges.length, 2);
    peer.send("x".repeat(HTTP_AHEAD_BYTES_MAX + 1));
    peer.exchanges[1]!.respond(200, "text/plain", "2");
    assert.match(peer.read(), /1HTTP.*connection: close\r\n\r\n2$/s);
    assert.ok(peer.stream.isClosed);
  });

  it("pauses while the client does not read", async () => {
    const peer = new Http1Peer();
    peer.stream.writeBufferedBytes = 1e6;
    peer.send(GET + GET).respond(200, "text/plain", "large");
    await peer.clock.pass(2 * HANDSHAKE_TIMEOUT_MS);
    assert.deepEqual([peer.exchanges.length, peer.stream.isPaused], [1, true]);
    peer.stream.writeBufferedBytes = 0;
    await peer.clock.pass(100);
    assert.deepEqual([peer.exchanges.length, peer.stream.isPaused], [2, false]);
    assert.equal(peer.closeError, undefined);
  });

  it("streams a chunked response, and reports a client disconnect", async () => {
    const peer = new Http1Peer();
    const exchange = peer.send(post("{}"));
    const events: string[] = [];
    exchange.listen({
      cancelled: () => events.push("cancelled"),
      drained: () => events.push("drained"),
    });
    exchange.beginStream(200, "application/json");
    exchange.write('{"result":1}\n');
    exchange.write("");
    assert.match(peer.read(), /transfer-encoding: chunked\r\n\r\nd\r\n{"result":1}\n\r\n$/);
    peer.stream.writeBufferedBytes = 1e6;
    exchange.write("2");
    assert.equal(exchange.canAcceptMore, false);
    peer.stream.writeBufferedBytes = 0;
    await peer.clock.pass(100);
    assert.equal(exchange.canAcceptMore, true);
    peer.stream.end();
    assert.deepEqual(events, ["drained", "cancelled"]);
    assert.equal(peer.closeError, null);
  });

  it("ends streams and completes pending requests when the node stops", async () => {
    const watching = new Http1Peer();
    watching.send(GET).beginStream(200, "application/json");
    watching.read();
    await watching.connection.stop();
    assert.equal(watching.read(), "0\r\n\r\n");
    const waiting = new Http1Peer();
    const exchange = waiting.send(GET);
    const isOver = waiting.connection.stop();
    exchange.respond(200, "text/plain", "done");
    await isOver;
    assert.match(waiting.read(), /connection: close\r\n\r\ndone$/);
    const sending = new Http1Peer();
    sending.send(post("", "Content-Length: 5\r\n")).respond(404, "text/plain", "");
    await sending.connection.stop();
  });

  it("sends 408 on closing an idle connection, in case a request is in transit", async () => {
    const peer = new Http1Peer();
    peer.send(GET).respond(200, "text/plain", "");
    peer.read();
    void peer.connection.drain("stopped");
    await peer.clock.pass(STOP_GRACE_MS);
    assert.match(peer.read(), /^HTTP\/1.1 408 .*connection: close\r\n\r\nstopped\n$/s);
    assert.deepEqual([peer.stream.isClosed, peer.closeError], [true, null]);
  });

  it("supports 100-continue, HEAD and HTTP/1.0", () => {
    const peer = new Http1Peer();
    peer.send(post("", "Content-Length: 2\r\nExpect: 100-continue\r\n"));
    assert.equal(peer.read(), "HTTP/1.1 100 Continue\r\n\r\n");
    peer.send("{}").respond(200, "text/plain", "");
    peer.read();
    peer.send(GET.replace("GET", "HEAD")).respond(200, "text/plain", "four");
    assert.match(peer.read(), /content-length: 4\r\n\r\n$/);
    const old = "GET / HTTP/1.0\r\n\r\n";
    peer.send(old.replace("\r\n\r\n", "\r\nConnection: Keep-Alive\r\n\r\n")).respond(200, "a", "b");
    assert.match(peer.read(), /connection: keep-alive\r\n\r\nb$/);
    const last = peer.send(old);
    last.beginStream(200, "text/plain");
    last.write("to the end");
    last.end();
    assert.match(peer.read(), /text\/plain\r\nconnection: close\r\n\r\nto the end$/);
    assert.ok(peer.stream.isClosed);
  });

  it("rejects malformed, ambiguous and oversized requests", () => {
    const refusals: [string, RegExp][] = [
      ["nonsense\r\n", /^HTTP\/1.1 400 .*Malformed HTTP\/1.1 request line\n$/s],
      ["GET / HTTP/1.1\n", /400 .*without a carriage return/s],
      ["GET / HTTP/1.1\r\n\r\n", /400 .*The Host header is missing/s],
      ["GET / HTTP/1.1\r\nHost : a\r\n", /400 .*Malformed header line/s],
      ["GET / HTTP/1.1\r\nHost: a\r\n b: c\r\n", /400 .*Malformed header line/s],
      [post("", "Content-Length: -1\r\n"), /400 .*"-1", expected a number/s],
      [post("", "Content-Length: 1\r\nContent-Length: 2\r\n"), /400 .*"1, 2", expected a number/s],
      [
        post("", "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n"),
        /400 .*not allowed with Content-Length/s,
      ],
      [post("", "Transfer-Encoding: gzip, chunked\r\n"), /501 .*expected "chunked"/s],
      [post("-1\r\n", "Transfer-Encoding: chunked\r\n"), /400 .*has no valid size/s],
      [
        post("1\r\nabc\r\n", "Transfer-Encoding: chunked\r\n"),
        /400 .*longer than its declared size/s,
      ],
      [post("", `Content-Length: ${FRAME_BYTES_MAX + 1}\r\n`), /413 .*more than 16777216 bytes/s],
      [post("FFFFFFFF\r\n", "Transfer-Encoding: chunked\r\n"), /413 /],
      [post("", `Long: ${"x".repeat(40_000)}\r\n`), /431 .*more than 32768 bytes/s],
      [post("", "a:\r\n".repeat(10_000)), /431 /],
    ];
    for (const [text, answer] of refusals) {
      const peer = new Http1Peer();
      peer.send(text);
      assert.match(peer.read(), answer);
      assert.deepEqual([peer.stream.isClosed, typeof peer.closeError], [true, "string"]);
    }
  });

  it("does not time out a client while the pacing holds its input", async () => {
    for (const sent of ["", "GET / HTTP/1.1\r\n"]) {
      const peer = new Http1Peer();
      if (sent !== "") peer.send(sent);
      peer.stream.heldTurnCount += 1;
      await peer.clock.pass(HANDSHAKE_TIMEOUT_MS);
      peer.stream.heldTurnCount += 1;
      await peer.clock.pass(2 * INPUT_RECHECK_MS - 1);
      assert.equal(peer.stream.isClosed, false);
      await peer.clock.pass(1);
      assert.equal(peer.stream.isClosed, true);
    }
  });

  it("is not paced while it drains", () => {
    const peer = new Http1Peer();
    void peer.connection.drain("The node is stopping");
    assert.equal(peer.stream.isPaced, false);
  });

  it("times out on incomplete headers", async () => {
    const peer = new Http1Peer();
    peer.send(GET).respond(200, "text/plain", "");
    await peer.clock.pass(10 * HANDSHAKE_TIMEOUT_MS);
    assert.equal(peer.closeError, undefined, "an idle connection does not time out");
    peer.read();
    peer.send("GET / HTTP/1.1\r\n");
    await peer.clock.pass(HANDSHAKE_TIMEOUT_MS - 1);
    peer.send("Host: a\r\n");
    await peer.clock.pass(1);
    assert.match(peer.read(), /^HTTP\/1.1 408 /);
    assert.ok(peer.stream.isClosed);
  });
});
