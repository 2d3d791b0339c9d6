import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EXPIRED_GRACE_MS } from "../../../../src/base/limits.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import { Http1Peer, post } from "./http1_peer.ts";
import { bytesOf, callHeaders, frameOf, Http2Peer, messageOf } from "./http2_peer.ts";

const LEFT_MS = 10_000;

function withCert<Peer extends Http1Peer | Http2Peer>(peer: Peer, leftMs = LEFT_MS): Peer {
  const expiresAtMs = peer.clock.wallMs() + leftMs;
  Object.assign(peer.stream, { certificate: { commonName: "alice", expiresAtMs } });
  return peer;
}

function openPeer(): Http2Peer {
  const peer = withCert(new Http2Peer());
  peer.send(PREFACE, frameOf(FrameType.settings, 0));
  peer.stream.take();
  return peer;
}

describe("an HTTP/2 connection whose client certificate expires", () => {
  it("sends GOAWAY, ends long-lived streams, and completes in-flight calls", async () => {
    const peer = openPeer();
    peer.call(1, "/watch", "").call.isLongLived = true;
    peer.request(3, callHeaders("/put"));
    peer.send(frameOf(FrameType.data, 3, messageOf("whole, and not ended")));
    peer.request(5, callHeaders("/put"));
    await peer.clock.pass(LEFT_MS - 1);
    assert.deepEqual(await peer.read(), []);
    await peer.clock.pass(1);
    const [goAway, watch, ...others] = await peer.read();
    assert.equal(goAway, "goAway 5 code 0");
    assert.match(watch!, /^1 headers .*grpc-status=14 .*"alice".* expired at .* end$/);
    assert.deepEqual(others, ["5 reset 7"]);
    peer.send(frameOf(FrameType.data, 5, messageOf("late"), Flag.endStream));
    peer.call(7, "/put", "late");
    assert.deepEqual(peer.calls.map(({ messages }) => messages.length), [1, 1, 0]);
    await peer.clock.pass(EXPIRED_GRACE_MS - 1);
    assert.equal(peer.stream.isClosed, false);
    peer.calls[1]!.call.finish(0);
    assert.match((await peer.read())[0]!, /^3 headers .*grpc-status=0/);
    assert.equal(peer.stream.isClosed, true);
  });

  it("closes after a timeout if a call never completes", async () => {
    const peer = openPeer();
    peer.call(1, "/put", "");
    await peer.clock.pass(LEFT_MS + EXPIRED_GRACE_MS);
    assert.equal(peer.stream.isClosed, true);
  });
});

describe("an HTTP/2 connection that the client half-closes", () => {
  it("ends long-lived streams, and closes after the other responses", async () => {
    const peer = openPeer();
    peer.call(1, "/watch", "").call.isLongLived = true;
    const { call } = peer.call(3, "/put", "");
    peer.stream.halfClose();
    assert.match((await peer.read())[1]!, /^1 headers .*grpc-status=14/);
    call.finish(0);
    assert.match((await peer.read())[0]!, /^3 headers .*grpc-status=0/);
    assert.equal(peer.stream.isClosed, true);
  });
});

describe("an HTTP/1.1 connection whose client certificate expires", () => {
  it("closes after the in-flight response is sent", async () => {
    const peer = withCert(new Http1Peer());
    const exchange = peer.send(post("first"));
    await peer.clock.pass(LEFT_MS);
    peer.send(post("second"));
    exchange.respond(200, "text/plain", bytesOf("done"));
    assert.match(peer.read(), /^HTTP\/1.1 200 [^]*connection: close[^]*done$/);
    assert.deepEqual([peer.stream.isClosed, peer.exchanges.length], [true, 1]);
  });

  it("rejects long-lived and partially received requests", async () => {
    for (const isLongLived of [true, false]) {
      const peer = withCert(new Http1Peer());
      peer.send(post("body").slice(0, isLongLived ? undefined : -1)).isLongLived = isLongLived;
      await peer.clock.pass(LEFT_MS);
      assert.match(peer.read(), /^HTTP\/1.1 503 [^]*"alice".* expired at/);
      assert.equal(peer.stream.isClosed, true);
    }
  });

  it("makes an active client reconnect shortly before the expiry", async () => {
    const peer = withCert(new Http1Peer((exchange) => exchange.respond(200, "text/plain", "")));
    peer.send(post(""));
    assert.doesNotMatch(peer.read(), /connection: close/);
    await peer.clock.pass(LEFT_MS - 1_000);
    peer.send(post(""));
    assert.match(peer.read(), /^HTTP\/1.1 200 [^]*connection: close/);
  });

  it("rejects a first request that arrives after the expiry", () => {
    const peer = withCert(new Http1Peer(), 0);
    peer.send(post(""));
    assert.deepEqual([peer.stream.isClosed, peer.exchanges.length], [true, 0]);
  });
});
