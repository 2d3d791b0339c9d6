/** The inactivity timeout of S3 requests, with a fake `fetch` and virtual time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type S3Response, sendS3Request } from "../../../../src/server/backup/s3/s3_exchange.ts";
import { S3_BYTES_PER_MS_MIN, S3_TIMEOUT_MS } from "../../../../src/base/limits.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";

/** Lets time pass, and throws if the request has timed out. */
type Wait = (delayMs: number) => void;

async function send(
  body: Uint8Array | null,
  serve: (wait: Wait, request: RequestInit) => Response | Promise<Response>,
): Promise<S3Response> {
  const clock = new ManualClock();
  const realFetch = globalThis.fetch;
  globalThis.fetch = (async (_: URL, request: RequestInit) =>
    await serve((delayMs) => {
      clock.advance(clock.atMs + delayMs);
      request.signal!.throwIfAborted();
    }, request)) as typeof fetch;
  const response = sendS3Request({
    url: new URL("http://127.0.0.1/bucket"),
    method: body === null ? "GET" : "PUT",
    headers: new Headers(),
    body,
    responseBytesMax: 100,
    signal: null,
  }, { clock, streamsUploads: true });
  // `sendS3Request` calls `fetch` before it first yields.
  globalThis.fetch = realFetch;
  return await response.finally(() => assert.equal(clock.waiting, 0));
}

/** A response that sends one byte after each delay. */
function trickle(wait: Wait, delaysMs: number[]): Response {
  const pull = (controller: ReadableStreamDefaultController): void => {
    if (delaysMs.length === 0) return controller.close();
    wait(delaysMs.shift()!);
    controller.enqueue(Uint8Array.of(32));
  };
  return { status: 200, body: new ReadableStream({ pull }, { highWaterMark: 0 }) } as Response;
}

describe("exchange", () => {
  const SLOW_MS = S3_TIMEOUT_MS - 1;
  const upload = new Uint8Array(1_048_576);
  const bufferedMs = upload.length / S3_BYTES_PER_MS_MIN;
  const receive = (chunkMs: number, responseMs: number) =>
    send(upload, async (wait, { body }) => {
      const reader = (body as ReadableStream).getReader();
      while (!(await reader.read()).done) wait(chunkMs);
      wait(responseMs);
      return new Response();
    });

  it("waits for a slow response while bytes arrive", async () => {
    const { body } = await send(null, (wait) => trickle(wait, Array(10).fill(SLOW_MS)));
    assert.equal(body.length, 10);
  });

  it("times out if a response stalls", async () => {
    const stalled = send(null, (wait) => trickle(wait, [1, S3_TIMEOUT_MS]));
    await assert.rejects(stalled, { code: "ETIMEDOUT" });
  });

  it("waits for a slow upload while bytes are sent", async () => {
    assert.equal((await receive(SLOW_MS, 0)).status, 200);
  });

  it("extends an upload's timeout by the time needed to send its buffered bytes, and fails with ETIMEDOUT after that", async () => {
    assert.equal((await receive(0, SLOW_MS + bufferedMs)).status, 200);
    await assert.rejects(receive(0, S3_TIMEOUT_MS + bufferedMs), { code: "ETIMEDOUT" });
  });
});
