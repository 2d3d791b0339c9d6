import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { jsonParts } from "../../../../src/server/gateways/api/lazy_json.ts";
import type { Http1Exchange } from "../../../../src/server/gateways/http/http1/http1_exchange.ts";
import { Http1Peer } from "../http/http1_peer.ts";

const GET = "GET / HTTP/1.1\r\nHost: node\r\n\r\n";

/** The characters have several sizes, so some of them cross the end of a chunk. */
const DOCUMENT = {
  absent: undefined,
  items: [null, { value: '\0"\\\né€😀x'.repeat(20_000), version: 1 }, {
    value: "\0".repeat(5_000),
  }],
  more: false,
};
const TEXT = JSON.stringify(DOCUMENT);

function slowPeer(request: string) {
  const peer = new Http1Peer();
  const exchange = peer.send(request) as Http1Exchange;
  peer.stream.writeBufferedBytes = 1_000_000;
  const readRest = async (): Promise<string> => {
    peer.stream.writeBufferedBytes = 0;
    await peer.clock.pass(100);
    return peer.read();
  };
  return { peer, exchange, readRest };
}

describe("JSON with long strings", () => {
  it("is encoded as the client reads it, and the connection closes afterwards", async () => {
    const { peer, exchange, readRest } = slowPeer(GET.replace("Host", "Connection: close\r\nHost"));
    exchange.respond(200, "application/json", jsonParts(DOCUMENT));
    await peer.clock.pass(1_000);
    assert.equal(peer.stream.isClosed, false);
    const waitingBytes = peer.connection.unsentBytes - peer.stream.writeBufferedBytes;
    assert.ok(waitingBytes > 200_000 && waitingBytes < 300_000, `${waitingBytes} bytes`);
    const [head, body] = (await readRest()).split("\r\n\r\n");
    assert.ok(body === TEXT);
    assert.ok(head!.includes(`content-length: ${new TextEncoder().encode(TEXT).length}\r\n`));
    assert.deepEqual([peer.stream.isClosed, peer.connection.unsentBytes], [true, 0]);
  });

  it("precedes later events and the response to a pipelined request", async () => {
    const { peer, exchange, readRest } = slowPeer(GET + GET);
    exchange.beginStream(200, "text/event-stream");
    exchange.write(jsonParts(DOCUMENT));
    exchange.write("later");
    exchange.end();
    assert.equal(peer.exchanges.length, 1);
    assert.ok((await readRest()).endsWith(`\r\n${TEXT}\r\n5\r\nlater\r\n0\r\n\r\n`));
    assert.equal(peer.exchanges.length, 2);
  });
});
