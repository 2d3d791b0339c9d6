/**
 * A plain (non-gRPC) HTTP request and its response on an HTTP/2 stream.
 *
 * @module
 */
import { VALUE_BYTES_MAX, WRITE_BUFFER_BYTES_MAX } from "../../../../base/limits.ts";
import type { ExchangeListener, HttpExchange, ResponseBody } from "../calls.ts";
import { bodyChunks, NO_LISTENER, RequestBody, totalLength } from "../exchange.ts";
import { GRPC_STATUS, type GrpcStatus } from "../grpc_status.ts";
import { Flag, FrameType } from "./frames.ts";
import { Http2Stream, type StreamOwner, type StreamStart } from "./http2_stream.ts";

export class ExchangeStream extends Http2Stream implements HttpExchange {
  readonly method: string;
  readonly query: string;
  #listener: ExchangeListener = NO_LISTENER;
  readonly #body = new RequestBody();
  #hasSentHeaders = false;

  constructor(owner: StreamOwner, start: StreamStart) {
    super(owner, start);
    this.method = start.head.method;
    this.query = start.head.query;
  }

  body(): Promise<Uint8Array> {
    return this.#body.read();
  }

  respond(status: number, contentType: string, body: ResponseBody): void {
    const chunks = bodyChunks(body);
    this.#writeResponseHeaders(status, contentType, totalLength(chunks));
    this.#send(chunks);
    this.end();
  }

  beginStream(status: number, contentType: string): void {
    this.#writeResponseHeaders(status, contentType, null);
  }

  write(body: ResponseBody): void {
    this.#send(bodyChunks(body));
  }

  end(): void {
    if (!this.isResponseFinished) this.finishAfterQueue();
  }

  listen(listener: ExchangeListener): void {
    this.#listener = listener;
  }

  override get expectedBytes(): number {
    const bytes = this.heldBytes + this.remainingBodyBytes;
    return bytes === Infinity ? VALUE_BYTES_MAX : bytes;
  }

  override onBodyData(bytes: Uint8Array, start: number, end: number): void {
    this.#body.push(bytes.subarray(start, end));
  }

  override onRequestEnd(): void {
    this.#body.end();
  }

  override cancelled(): void {
    this.#body.fail("The client disconnected");
    this.#listener.cancelled();
  }

  override drained(): void {
    this.#listener.drained();
  }

  override refuse(_status: GrpcStatus, message: string): void {
    if (this.isResponseFinished) return;
    if (!this.#hasSentHeaders) this.respond(503, "text/plain", `${message}\n`);
    else this.end();
    this.cancelled();
  }

  protected override writeEnd(): void {
    this.sender.appendFrame(FrameType.data, Flag.endStream, this.id, 0);
    this.owner.onResponseEnd(this);
  }

  #send(chunks: readonly Uint8Array[]): void {
    if (this.isResponseFinished || this.method === "HEAD") return;
    for (const chunk of chunks) this.sender.sendData(this, chunk);
    if (this.sender.heldBytes <= 2 * WRITE_BUFFER_BYTES_MAX) return;
    this.refuse(GRPC_STATUS.unavailable, "The client is not reading its responses");
  }

  #writeResponseHeaders(status: number, contentType: string, length: number | null): void {
    if (this.isResponseFinished || this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.sender.beginHeaders();
    this.sender.headers.writeHttpStart(status, contentType, length);
    this.sender.endHeaders(this.id, false);
  }
}
