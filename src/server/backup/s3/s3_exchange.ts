/**
 * Sends one HTTP request to an S3 server, with an inactivity timeout and a limit on the response
 * size. There is no overall deadline as long as the request makes progress. Redirects are not
 * followed.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { S3_BYTES_PER_MS_MIN, S3_TIMEOUT_MS } from "../../../base/limits.ts";
import { type Clock, NetworkError, type TimerHandle } from "../../../base/runtime/runtime.ts";

/** A signed request. */
export interface S3Request {
  readonly url: URL;
  readonly method: string;
  readonly headers: Headers;
  readonly body: Uint8Array | null;
  readonly responseBytesMax: number;
  readonly signal: AbortSignal | null;
}

export interface S3Response {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

export interface ExchangeOptions {
  readonly clock: Clock;
  /** Upload progress can be observed only if the body is streamed. */
  readonly streamsUploads: boolean;
}

const CHUNK_BYTES = 65_536;

/** @throws {NetworkError} If no complete response arrives. The message may contain secrets. */
export async function sendS3Request(
  { url, method, headers, body, responseBytesMax, signal }: S3Request,
  { clock, streamsUploads }: ExchangeOptions,
): Promise<S3Response> {
  const ending = new AbortController();
  const end = (): void => ending.abort();
  let timer: TimerHandle | null = null;
  let timeoutMs = 0;
  let phase: "sending" | "receiving" | "done" = "sending";
  // Extend the timeout for bytes that may still be in transit. Socket buffers and proxies accept
  // megabytes at once, and then deliver them without visible progress.
  const restartTimer = (unconfirmedBytes: number): void => {
    if (timer !== null) clock.clearTimer(timer);
    timeoutMs = S3_TIMEOUT_MS + Math.floor(unconfirmedBytes / S3_BYTES_PER_MS_MIN);
    timer = clock.setTimer(end, timeoutMs);
  };
  const isStreamed = streamsUploads && body !== null && body.length > CHUNK_BYTES;
  const onSent = (sentBytes: number): void => {
    // The upload may continue after an early response, but no longer counts as progress.
    if (phase === "sending") restartTimer(sentBytes);
  };
  restartTimer(isStreamed ? 0 : body?.length ?? 0);
  signal?.addEventListener("abort", end);
  try {
    const content = isStreamed
      ? {
        headers: [...headers, ["content-length", String(body.length)]],
        body: streamWithProgress(body, onSent),
        duplex: "half",
      }
      : { headers, body };
    const request = { ...content, method, redirect: "manual", signal: ending.signal };
    const response = await fetch(url, request as RequestInit);
    phase = "receiving";
    restartTimer(0);
    const bytes = await readBody(response, responseBytesMax, () => restartTimer(0));
    return { status: response.status, headers: response.headers, body: bytes };
  } catch (error) {
    if (error instanceof NetworkError) throw error;
    if (ending.signal.aborted) {
      throw new NetworkError("ETIMEDOUT", `no activity for ${formatDuration(timeoutMs)}`);
    }
    const { message, cause } = error as Error;
    const reason = cause instanceof Error && cause.message !== "" ? cause.message : message;
    throw new NetworkError("EIO", reason);
  } finally {
    phase = "done";
    clock.clearTimer(timer);
    signal?.removeEventListener("abort", end);
  }
}

/** Calls `onSent` with the total number of bytes consumed so far. */
function streamWithProgress(
  body: Uint8Array,
  onSent: (bytes: number) => void,
): ReadableStream<Uint8Array> {
  let sentBytes = 0;
  return new ReadableStream({
    pull(controller): void {
      const chunk = body.subarray(sentBytes, sentBytes + CHUNK_BYTES);
      sentBytes += chunk.length;
      controller.enqueue(chunk);
      if (sentBytes === body.length) controller.close();
      onSent(sentBytes);
    },
  }, { highWaterMark: 0 });
}

async function readBody(
  { body }: Response,
  bytesMax: number,
  onReceived: () => void,
): Promise<Uint8Array> {
  const reader = body?.getReader();
  const chunks: Uint8Array[] = [];
  for (let bytes = 0; reader !== undefined;) {
    const { done, value } = await reader.read();
    if (done) break;
    onReceived();
    chunks.push(value);
    bytes += value.length;
    if (bytes <= bytesMax) continue;
    await reader.cancel();
    throw new NetworkError("EMSGSIZE", `a response of more than ${formatSize(bytesMax)}`);
  }
  return joinBytes(chunks);
}
