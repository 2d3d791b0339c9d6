import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { HANDSHAKE_TIMEOUT_MS } from "../../../../src/base/limits.ts";
import { EtcdConnection } from "../../../../src/server/gateways/etcd/etcd_connection.ts";
import type { EtcdGateway } from "../../../../src/server/gateways/etcd/etcd_gateway.ts";
import { MemoryLimit } from "../../../../src/server/node/port/memory_limit.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import { LimitReports } from "../../../../src/core/driver/limit_reports.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { ManualStream } from "../http/manual_stream.ts";
import { blockOf, bytesOf, callHeaders, frameOf, type Headers } from "../http/http2_peer.ts";
import { drainMicrotasks } from "../../../kit/microtask_drain.ts";

const REFUSAL = "the dialer has shown no certificate";

/** Creates a rejected connection. The fake node has only a clock, so it can serve nothing. */
function refusedWorld() {
  const stream = Object.assign(new ManualStream(), { refusal: REFUSAL });
  const clock = new DriverClock();
  const httpOptions = { clock, limitReports: new LimitReports(clock, silentLogger) };
  const closeErrors: (string | null)[] = [];
  new EtcdConnection(stream, { httpOptions } as unknown as EtcdGateway, {
    closed: (complaint) => void closeErrors.push(complaint),
    onSocketClosed: () => {},
    memory: new MemoryLimit(clock, httpOptions.limitReports),
    knownHosts: null,
    acceptsCalls: () => true,
  });
  const send = async (...chunks: readonly Uint8Array[]): Promise<string> => {
    stream.receive(joinBytes(chunks));
    await drainMicrotasks();
    return new TextDecoder().decode(stream.take());
  };
  return { stream, clock, complaints: closeErrors, say: send };
}

function requestOf(headers: Headers): readonly Uint8Array[] {
  const flags = Flag.endHeaders | Flag.endStream;
  const hello = [PREFACE, frameOf(FrameType.settings, 0)];
  return [...hello, frameOf(FrameType.headers, 1, blockOf(headers), flags)];
}

describe("EtcdConnection", () => {
  const get: Headers = [[":method", "GET"], [":scheme", "https"], [":path", "/version"]];
  const questions: Readonly<Record<string, readonly Uint8Array[]>> = {
    "HTTP/1.1": [bytesOf("GET /version HTTP/1.1\r\nHost: a\r\n\r\n")],
    "HTTP/2": requestOf(get),
    gRPC: requestOf(callHeaders("/etcdserverpb.KV/Range")),
  };
  for (const [protocol, question] of Object.entries(questions)) {
    it(`sends a rejected client the reason over ${protocol}, then closes`, async () => {
      const { stream, complaints: closeErrors, say: send } = refusedWorld();
      const answer = await send(...question);
      assert.match(answer, /the dialer has shown no certificate.*raft help tls client/);
      assert.equal(stream.isClosed, true);
      assert.deepEqual(closeErrors, [REFUSAL]);
    });
  }

  it("disconnects a rejected client that sends no request before the timeout", async () => {
    const { stream, clock, say: send } = refusedWorld();
    await send(PREFACE, frameOf(FrameType.settings, 0));
    await clock.pass(HANDSHAKE_TIMEOUT_MS - 1);
    assert.equal(stream.isClosed, false);
    await clock.pass(1);
    assert.equal(stream.isClosed, true);
  });
});
