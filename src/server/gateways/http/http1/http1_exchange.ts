/**
 * One HTTP/1.1 request and its response.
 *
 * @module
 */
import { toBytes } from "../../../../base/checks.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { ByteBuilder } from "../../../../wire/format/byte_builder.ts";
import type {
  BodyPart,
  ExchangeListener,
  HttpClient,
  HttpExchange,
  HttpOptions,
  LazyChunk,
} from "../calls.ts";
import { HALF_CLOSED, NO_LISTENER, RequestBody, totalLength } from "../exchange.ts";
import type { RequestHead } from "./request_reader.ts";

const encoder = new TextEncoder();
const LINE_END = encoder.encode("\r\n");
const scratch = new Uint8Array(2048);
const LAST_CHUNK = encoder.encode("0\r\n\r\n");

const REASONS: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  409: "Conflict",
  410: "Gone",
  412: "Precondition Failed",
  413: "Content Too Large",
  414: "URI Too Long",
  415: "Unsupported Media Type",
  422: "Unprocessable Content",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  507: "Insufficient Storage",
};

/** The encoded status line and the headers that rarely change, which include `Date`. */
interface HeadPrefix {
  readonly contentType: string;
  readonly fixedLines: string;
  readonly second: number;
  readonly bytes: Uint8Array;
}

/** The most recent one for each status. */
const headStarts = new Map<number, HeadPrefix>();

type Body = string | Uint8Array | readonly BodyPart[];

function chunksOf(body: Body): readonly (Uint8Array | LazyChunk)[] {
  if (typeof body === "string" || body instanceof Uint8Array) return [toBytes(body)];
  return body.map((part) => typeof part === "string" ? toBytes(part) : part);
}

/** A response is also over if the client has disconnected. */
type ResponseState = "pending" | "streaming" | "finished";

export interface ExchangeOwner {
  readonly client: HttpClient;
  readonly clock: Clock;
  readonly canAcceptMore: boolean;
  /** True if the connection closes after the current response. */
  readonly isStopping: boolean;
  readonly signal: AbortSignal;
  readonly builder: ByteBuilder;
  readonly errorPage: HttpOptions["errorPage"];
  appendBody(chunk: Uint8Array | LazyChunk): void;
  flush(): void;
  abortIfHalfClosed(): void;
  onResponseEnd(exchange: Http1Exchange): void;
}

export class Http1Exchange implements HttpExchange {
  readonly client: HttpClient;
  readonly method: string;
  readonly path: string;
  readonly query: string;
  isLongLived = false;
  readonly #owner: ExchangeOwner;
  readonly #head: RequestHead;
  readonly #builder: ByteBuilder;
  readonly #body = new RequestBody();
  #listener: ExchangeListener = NO_LISTENER;
  #state: ResponseState = "pending";
  #endsConnection = false;
  #extraHeaders: Readonly<Record<string, string>> = {};
  #fixedHeaderLines = "";

  constructor(owner: ExchangeOwner, head: RequestHead) {
    this.#owner = owner;
    this.#head = head;
    this.#builder = owner.builder;
    this.client = owner.client;
    this.method = head.method;
    this.path = head.path;
    this.query = head.query;
  }

  get state(): ResponseState {
    return this.#state;
  }

  get heldBytes(): number {
    return this.#body.heldBytes;
  }

  get isKeptAlive(): boolean {
    return this.#head.isKeptAlive;
  }

  /** True if the response included `connection: close`. */
  get endsConnection(): boolean {
    return this.#endsConnection;
  }

  get canAcceptMore(): boolean {
    return this.#owner.canAcceptMore;
  }

  /** Aborted when the client has gone. The requests of a connection share it. */
  get signal(): AbortSignal {
    return this.#owner.signal;
  }

  /** Aborts `signal` without the usual delay if the client has closed its sending side. */
  abortIfHalfClosed(): void {
    this.#owner.abortIfHalfClosed();
  }

  header(name: string): string | null {
    return this.#head.headers.get(name) ?? null;
  }

  body(): Promise<Uint8Array> {
    return this.#body.read();
  }

  dropBody(): void {
    this.#body.fail("The request body was discarded");
  }

  /**
   * The names must be in lower case. `headers` is read when the response starts. `fixedLines` has
   * further headers that are already formatted, each with its line end.
   */
  addHeaders(headers: Readonly<Record<string, string>>, fixedLines: string = ""): void {
    this.#fixedHeaderLines = fixedLines;
    this.#extraHeaders = headers;
  }

  /** Does nothing if a response has already started. */
  respond(status: number, contentType: string, body: Body): void {
    if (this.#state !== "pending") return;
    const chunks = chunksOf(body);
    this.#appendHead(status, contentType, `content-length: ${totalLength(chunks)}`);
    if (this.method !== "HEAD") { for (const chunk of chunks) this.#owner.appendBody(chunk); }
    this.#finish();
  }

  respondError(status: number, reason: string): void {
    const page = this.#owner.errorPage?.(status, reason, this) ??
      { status, contentType: "text/plain", body: `${reason}\n` };
    this.respond(page.status, page.contentType, page.body);
  }

  beginStream(status: number, contentType: string): void {
    if (this.#state !== "pending") return;
    this.#state = "streaming";
    this.#appendHead(status, contentType, "transfer-encoding: chunked");
    this.#owner.flush();
  }

  write(body: Body): void {
    const chunks = chunksOf(body);
    const length = totalLength(chunks);
    // A zero-length chunk would end a chunked response.
    if (this.#state !== "streaming" || this.method === "HEAD" || length === 0) return;
    if (!this.#head.isHttp10) {
      this.#builder.append(encoder.encode(`${length.toString(16)}\r\n`));
    }
    for (const chunk of chunks) this.#owner.appendBody(chunk);
    if (!this.#head.isHttp10) this.#builder.append(LINE_END);
    this.#owner.flush();
  }

  end(): void {
    if (this.#state !== "streaming") return;
    if (!this.#head.isHttp10 && this.method !== "HEAD") this.#builder.append(LAST_CHUNK);
    this.#finish();
  }

  /** Ends a streaming response after a delay, unless it is cancelled earlier. */
  endAfter(delayMs: number): void {
    if (this.#state !== "streaming") return;
    const { clock } = this.#owner;
    const timer = clock.setTimer(() => this.end(), delayMs);
    this.listen({ cancelled: () => clock.clearTimer(timer), drained: () => {} });
  }

  listen(listener: ExchangeListener): void {
    this.#listener = listener;
  }

  onBodyData(bytes: Uint8Array): void {
    // After the response has finished, no handler will read the body.
    if (this.#state !== "finished") this.#body.push(bytes);
  }

  onRequestEnd(): void {
    this.#body.end();
  }

  /** Called at node shutdown. Ends the response if it is streaming. */
  stop(): void {
    if (this.#state !== "streaming") return;
    this.end();
    this.#listener.cancelled();
  }

  /** Responds with 503, or ends a streaming response. Also cancels the handler. */
  refuse(reason: string): void {
    if (this.#owner.isStopping) this.#listener.stopping?.(reason);
    this.respondError(503, reason);
    this.end();
    this.#body.fail(reason);
    this.#listener.cancelled();
  }

  /** See `isLongLived` and `filler`. */
  halfClosed(): void {
    const { filler, halfClosed } = this.#listener;
    if (halfClosed !== undefined) halfClosed();
    else if (filler === undefined) this.refuse(HALF_CLOSED);
    else if (this.canAcceptMore) this.write(filler);
  }

  /** Abandons the exchange after a disconnect or an invalid request. Sends nothing. */
  cancelled(reason: string): void {
    this.#body.fail(reason);
    if (this.#state === "finished") return;
    this.#state = "finished";
    this.#listener.cancelled();
  }

  drained(): void {
    if (this.#state !== "finished") this.#listener.drained();
  }

  #cachedHeadPrefix(status: number, contentType: string): Uint8Array {
    const fixedLines = this.#fixedHeaderLines;
    const second = Math.floor(this.#owner.clock.wallMs() / 1000);
    const last = headStarts.get(status);
    if (
      last?.second === second && last.contentType === contentType && last.fixedLines === fixedLines
    ) {
      return last.bytes;
    }
    const bytes = encoder.encode(
      `HTTP/1.1 ${status} ${REASONS[status] ?? ""}\r\ncontent-type: ${contentType}\r\n` +
        `${fixedLines}date: ${new Date(1000 * second).toUTCString()}\r\n`,
    );
    headStarts.set(status, { contentType, fixedLines, second, bytes });
    return bytes;
  }

  #appendHead(status: number, contentType: string, length: string): void {
    const { isHttp10, isKeptAlive } = this.#head;
    this.#builder.append(this.#cachedHeadPrefix(status, contentType));
    let head = "";
    // HTTP/1.0 has no chunked encoding, so a streaming response ends by closing the connection.
    const endsByClosing = isHttp10 && this.#state === "streaming";
    // The length in a 304 response would describe the omitted body.
    if (!endsByClosing && status !== 304) head += `${length}\r\n`;
    const more = this.#extraHeaders;
    for (const name of Object.keys(more)) head += `${name}: ${more[name]}\r\n`;
    this.#endsConnection = endsByClosing || !isKeptAlive || this.#owner.isStopping;
    if (this.#endsConnection) head += "connection: close\r\n";
    else if (isHttp10 || "keep-alive" in more) head += "connection: keep-alive\r\n";
    this.#appendText(`${head}\r\n`);
  }

  /** Avoids a typed array for each short text, which would cost more than the encoding. */
  #appendText(text: string): void {
    const { read, written } = encoder.encodeInto(text, scratch);
    this.#builder.append(
      read === text.length ? scratch.subarray(0, written) : encoder.encode(text),
    );
  }

  #finish(): void {
    this.#state = "finished";
    this.#owner.flush();
    this.#owner.onResponseEnd(this);
  }
}
