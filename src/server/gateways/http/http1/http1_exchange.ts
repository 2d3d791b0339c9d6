/**
 * A request over HTTP/1.1, and its answer.
 *
 * @module
 */
import { toBytes } from "../../../../base/checks.ts";
import type { ByteBuilder } from "../../../../core/wire/format/byte_builder.ts";
import type { AnswerBody, ExchangeListener, HttpClient, HttpExchange } from "../calls.ts";
import { bodyPieces, lengthOf, NOBODY, RequestBody } from "../exchange.ts";
import type { RequestHead } from "./request_reader.ts";

const encoder = new TextEncoder();
const LINE_END = encoder.encode("\r\n");
const LAST_PIECE = encoder.encode("0\r\n\r\n");

/** What people read behind the number; programs do not look at it. */
const REASONS: Readonly<Record<number, string>> = {
  200: "OK",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  412: "Precondition Failed",
  413: "Content Too Large",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
};

/** How far an answer is; one that is over may be for want of a client. */
type AnswerState = "waits" | "goes on" | "is over";

/** The connection of a request. */
export interface ExchangeOwner {
  readonly client: HttpClient;
  readonly takesMore: boolean;
  /** Whether this is the last request. */
  readonly isStopping: boolean;
  /** Takes what is to be sent. */
  readonly builder: ByteBuilder;
  /** Sends it. */
  flush(): void;
  /** The answer is complete. */
  answered(exchange: Http1Exchange): void;
}

export class Http1Exchange implements HttpExchange {
  readonly client: HttpClient;
  readonly method: string;
  readonly path: string;
  readonly query: string;
  isEndless = false;
  readonly #owner: ExchangeOwner;
  readonly #head: RequestHead;
  readonly #builder: ByteBuilder;
  readonly #body = new RequestBody();
  #listener: ExchangeListener = NOBODY;
  #state: AnswerState = "waits";
  #endsConnection = false;
  #moreHeaders: Readonly<Record<string, string>> = {};

  /** A request whose head has come. */
  constructor(owner: ExchangeOwner, head: RequestHead) {
    this.#owner = owner;
    this.#head = head;
    this.#builder = owner.builder;
    this.client = owner.client;
    this.method = head.method;
    this.path = head.path;
    this.query = head.query;
  }

  /** How far the answer is. */
  get state(): AnswerState {
    return this.#state;
  }

  /** About what the body takes in memory. */
  get heldBytes(): number {
    return this.#body.heldBytes;
  }

  /** Whether the client may have another request for this connection. */
  get isKeptAlive(): boolean {
    return this.#head.isKeptAlive;
  }

  /** Whether the client was told that the connection ends with the answer. */
  get endsConnection(): boolean {
    return this.#endsConnection;
  }

  /** See {@linkcode HttpExchange}. */
  get takesMore(): boolean {
    return this.#owner.takesMore;
  }

  /** A header by its name in lower case. */
  header(name: string): string | null {
    return this.#head.headers.get(name) ?? null;
  }

  /** All that was sent with it. */
  body(): Promise<Uint8Array> {
    return this.#body.read();
  }

  /** Nobody will ask for that: nothing of it is kept. */
  dropBody(): void {
    this.#body.fail("The request body was discarded");
  }

  /** Has the answer say this too, by names in lower case; before it begins. */
  addHeaders(headers: Readonly<Record<string, string>>): void {
    this.#moreHeaders = headers;
  }

  /** Answers as a whole. */
  answer(status: number, contentType: string, body: AnswerBody): void {
    if (this.#state !== "waits") return;
    const pieces = bodyPieces(body);
    this.#writeHead(status, contentType, `content-length: ${lengthOf(pieces)}`);
    if (this.method !== "HEAD") {
      for (const [index, piece] of pieces.entries()) {
        // Where there are several each is long.
        if (index > 0) this.#owner.flush();
        this.#builder.append(piece);
      }
    }
    this.#finish();
  }

  /** Begins an answer that goes on until `end`. */
  begin(status: number, contentType: string): void {
    if (this.#state !== "waits") return;
    this.#state = "goes on";
    this.#writeHead(status, contentType, "transfer-encoding: chunked");
    this.#owner.flush();
  }

  /** Sends a piece of it. */
  write(piece: string | Uint8Array): void {
    const bytes = toBytes(piece);
    // A piece of no bytes would be the last one.
    if (this.#state !== "goes on" || this.method === "HEAD" || bytes.length === 0) return;
    if (!this.#head.isOld) {
      this.#builder.append(encoder.encode(`${bytes.length.toString(16)}\r\n`));
    }
    this.#builder.append(bytes);
    if (!this.#head.isOld) this.#builder.append(LINE_END);
    this.#owner.flush();
  }

  /** Ends it. */
  end(): void {
    if (this.#state !== "goes on") return;
    if (!this.#head.isOld && this.method !== "HEAD") this.#builder.append(LAST_PIECE);
    this.#finish();
  }

  /** Says who hears that the client is gone, or reads again. */
  listen(listener: ExchangeListener): void {
    this.#listener = listener;
  }

  /** A piece of the body has come. */
  received(bytes: Uint8Array): void {
    // Nobody will ask for it.
    if (this.#state !== "is over") this.#body.push(bytes);
  }

  /** The whole body has come. */
  ended(): void {
    this.#body.end();
  }

  /** The node stops: what would go on ends here. */
  stop(): void {
    if (this.#state !== "goes on") return;
    this.end();
    this.#listener.cancelled();
  }

  /** It gets no answer but the reason, or no more of one that goes on. */
  refuse(reason: string): void {
    this.answer(503, "text/plain", `${reason}\n`);
    this.end();
    this.#body.fail(reason);
    this.#listener.cancelled();
  }

  /** The client takes no answer, or gets no further one. */
  cancelled(reason: string): void {
    this.#body.fail(reason);
    if (this.#state === "is over") return;
    this.#state = "is over";
    this.#listener.cancelled();
  }

  /** The client reads again. */
  drained(): void {
    if (this.#state !== "is over") this.#listener.drained();
  }

  #writeHead(status: number, contentType: string, length: string): void {
    const { isOld, isKeptAlive } = this.#head;
    const lines = [
      `HTTP/1.1 ${status} ${REASONS[status] ?? ""}`,
      `content-type: ${contentType}`,
    ];
    // In HTTP/1.0 an answer in pieces ends with the connection.
    const endsByClosing = isOld && this.#state === "goes on";
    if (!endsByClosing) lines.push(length);
    for (const [name, value] of Object.entries(this.#moreHeaders)) lines.push(`${name}: ${value}`);
    this.#endsConnection = endsByClosing || !isKeptAlive || this.#owner.isStopping;
    if (this.#endsConnection) lines.push("connection: close");
    else if (isOld || "keep-alive" in this.#moreHeaders) lines.push("connection: keep-alive");
    this.#builder.append(encoder.encode(`${lines.join("\r\n")}\r\n\r\n`));
  }

  #finish(): void {
    this.#state = "is over";
    this.#owner.flush();
    this.#owner.answered(this);
  }
}
