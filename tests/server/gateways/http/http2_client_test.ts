/** Tests the server over real sockets with the strict node:http2 client. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as http2 from "node:http2";
import process from "node:process";
import { describe, it } from "node:test";
import type { GrpcCall } from "../../../../src/server/gateways/http/calls.ts";
import { HttpConnection } from "../../../../src/server/gateways/http/connection.ts";
import { LimitReports } from "../../../../src/core/driver/limit_reports.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { messageOf } from "./http2_peer.ts";

const skip = "deno" in process.versions ? "a client of node:http2 may abort Deno" : false;

const HEADERS = { ":method": "POST", "content-type": "application/grpc", te: "trailers" };

function echo(call: GrpcCall): void {
  call.listen({
    message: (bytes) => call.send(bytes),
    ended: () => call.finish(0),
    cancelled: () => {},
    drained: () => {},
  });
}

interface Reply {
  readonly body: Buffer;
  readonly status: unknown;
}

function ask(session: http2.ClientHttp2Session, body: Uint8Array): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const stream = session.request({ ...HEADERS, ":path": "/echo" });
    const chunks: Buffer[] = [];
    let status: unknown;
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("trailers", (trailers) => status = trailers["grpc-status"]);
    stream.on("end", () => resolve({ body: Buffer.concat(chunks), status }));
    stream.on("error", reject);
    stream.end(body);
  });
}

describe("HttpConnection", () => {
  it(
    "serves many concurrent and large calls from node:http2, then stops",
    { skip },
    async () => {
      const { network, clock } = await detectRuntime();
      const connections: HttpConnection[] = [];
      const closeErrors: (string | null)[] = [];
      const listener = await network.listen({
        host: "127.0.0.1",
        port: 0,
        onConnection: (stream) => {
          connections.push(
            new HttpConnection(stream, {
              clock,
              limitReports: new LimitReports(clock, silentLogger),
              handler: { grpc: echo, http: (exchange) => exchange.respond(404, "text/plain", "") },
              closed: (complaint) => closeErrors.push(complaint),
            }),
          );
        },
      });
      const session = http2.connect(`http://127.0.0.1:${listener.port}`);
      const bodies = Array.from(
        { length: 300 },
        (_, i) => messageOf(new Uint8Array(i % 100 === 99 ? 1_500_000 : i * 7).fill(i)),
      );
      const answers = await Promise.all(bodies.map((body) => ask(session, body)));
      for (const [i, { body, status }] of answers.entries()) {
        assert.equal(status, "0");
        assert.equal(Buffer.compare(body, bodies[i]!), 0, `reply ${i}`);
      }
      const closed = new Promise((resolve) => session.on("close", resolve));
      await Promise.all(connections.map((connection) => connection.stop()));
      await closed;
      assert.deepEqual(closeErrors, [null]);
      await listener.close();
    },
  );
});
