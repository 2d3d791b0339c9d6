/**
 * A connection that speaks HTTP/1.1, as a server does. Its requests are answered one after the
 * other: what a client sends ahead waits, and where that is too much the connection ends with the
 * answer, as the standard allows. Whoever does not read the answers gets no further one.
 *
 * @module
 */
import {
  HELLO_TIMEOUT_MS,
  HTTP_AHEAD_BYTES_MAX,
  STOP_GRACE_MS,
  WATCH_UNREAD_BYTES_MAX,
} from "../../../../base/limits.ts";
import type { ByteStream, TimerHandle } from "../../../../base/runtime/runtime.ts";
import { ByteBuilder } from "../../../../core/wire/format/byte_builder.ts";
import type { HttpClient, HttpOptions, HttpProtocol } from "../calls.ts";
import { closeWhenSent } from "../close_when_sent.ts";
import { type ExchangeOwner, Http1Exchange } from "./http1_exchange.ts";
import { Http1Error, type RequestHead, type RequestPart, RequestReader } from "./request_reader.ts";

/** A stream does not say when it drained: so often one that is full is looked at. */
const DRAIN_CHECK_MS = 50;

const CONTINUE = new TextEncoder().encode("HTTP/1.1 100 Continue\r\n\r\n");

/** Stands for a request that could not be read. */
const UNREADABLE: RequestHead = {
  method: "",
  path: "",
  query: "",
  headers: new Map(),
  isOld: false,
  isKeptAlive: false,
  asksToContinue: false,
};

/** What it is made of, besides its stream. */
export interface Http1Options extends Pick<HttpOptions, "clock" | "closed"> {
  readonly handler: { http(exchange: Http1Exchange): void };
  /** The most bytes in front of a body; HTTP_HEADERS_BYTES_MAX unless given. */
  readonly headBytesMax?: number;
}

export class Http1Connection implements HttpProtocol, ExchangeOwner {
  readonly client: HttpClient;
  readonly builder: ByteBuilder = new ByteBuilder();
  readonly #stream: ByteStream;
  readonly #options: Http1Options;
  readonly #reader: RequestReader;
  /** The request that is read or answered. */
  #exchange: Http1Exchange | null = null;
  /** Whether all of it was read. */
  #isRead = false;
  #isReading = false;
  #isFull = false;
  #isStopping = false;
  #isDismissed = false;
  #isClosed = false;
  #headTimer: TimerHandle | null = null;
  /** Ends the wait for the last request of a client that is to leave. */
  #leaveTimer: TimerHandle | null = null;
  /** What the client did wrong. */
  #complaint: string | null = null;

  /** A connection whose first bytes are none of HTTP/2. */
  constructor(stream: ByteStream, options: Http1Options) {
    this.#stream = stream;
    this.#options = options;
    this.#reader = new RequestReader(options.headBytesMax);
    const { remoteAddress, certificate = null } = stream;
    this.client = { remoteAddress, certificate };
  }

  /** See {@linkcode ExchangeOwner}. */
  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** See {@linkcode ExchangeOwner}. */
  get takesMore(): boolean {
    return !this.#isFull;
  }

  /** See {@linkcode HttpProtocol}. */
  get heldBytes(): number {
    return this.#reader.waitingBytes + (this.#exchange?.heldBytes ?? 0);
  }

  /** See {@linkcode HttpProtocol}: the socket has all of it. */
  get unreadBytes(): number {
    return this.builder.length;
  }

  /** Bytes arrived. */
  data(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    const isAhead = this.#isRead && this.#exchange !== null;
    if (isAhead && this.#reader.waitingBytes + chunk.length > HTTP_AHEAD_BYTES_MAX) {
      this.#isStopping = true;
    }
    // Nothing of it will be answered.
    if (isAhead && this.#isStopping) return;
    this.#reader.push(chunk);
    this.#read();
  }

  /** The client is gone. */
  closed(_error: Error | null): void {
    this.#end();
  }

  /** See {@linkcode HttpProtocol}. */
  stop(): void {
    if (this.#isClosed) return;
    this.#isStopping = true;
    const exchange = this.#exchange;
    if (exchange === null || exchange.state === "is over") this.#close();
    else exchange.stop();
  }

  /** See {@linkcode HttpProtocol}: only an answer can tell it, so one more request may come. */
  leave(reason: string): void {
    if (this.#isClosed) return;
    this.#isStopping = true;
    this.#leaveTimer ??= this.#options.clock.setTimer(() => {
      const exchange = this.#exchange;
      // A request that crosses the end reads this, and may be repeated (RFC 9110, 15.5.9).
      if (exchange === null) {
        new Http1Exchange(this, UNREADABLE).answer(408, "text/plain", `${reason}\n`);
      } else if (exchange.state === "is over") this.#close();
      else if (exchange.isEndless) exchange.refuse(reason);
    }, STOP_GRACE_MS);
  }

  /** See {@linkcode HttpProtocol}. */
  dismiss(reason: string): void {
    if (this.#isClosed) return;
    this.dismissSoon();
    const exchange = this.#exchange;
    if (exchange === null || exchange.state === "is over") this.#close();
    else if (exchange.isEndless || !this.#isRead) exchange.refuse(reason);
  }

  /** See {@linkcode HttpProtocol}. */
  dismissSoon(): void {
    this.#isDismissed = true;
    this.#isStopping = true;
  }

  /** See {@linkcode ExchangeOwner}. */
  flush(): void {
    if (this.#isClosed) return;
    this.builder.sendTo(this.#stream);
    if (this.#isFull || this.#stream.writeBufferedBytes <= WATCH_UNREAD_BYTES_MAX) return;
    this.#isFull = true;
    this.#stream.pause();
    this.#options.clock.setTimer(() => this.#checkDrained(), DRAIN_CHECK_MS);
  }

  /** See {@linkcode ExchangeOwner}. */
  answered(exchange: Http1Exchange): void {
    if (exchange.endsConnection || this.#isStopping) this.#close();
    else if (this.#isRead) {
      this.#exchange = null;
      this.#read();
    }
  }

  #read(): void {
    // An answer that is given at once has the loop below go on.
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      while (!this.#isClosed && !this.#isFull && !(this.#isRead && this.#exchange !== null)) {
        const part = this.#reader.next();
        if (part === null) break;
        this.#take(part);
      }
    } catch (error) {
      if (!(error instanceof Http1Error)) throw error;
      this.#refuse(error);
    } finally {
      this.#isReading = false;
    }
    this.#limitHead();
  }

  #take(part: RequestPart): void {
    if (part === "end") {
      this.#isRead = true;
      this.#exchange!.ended();
      if (this.#exchange!.state === "is over") this.#exchange = null;
    } else if (part instanceof Uint8Array) this.#exchange!.received(part);
    else {
      this.#isRead = false;
      this.#exchange = new Http1Exchange(this, part);
      if (part.asksToContinue) this.#stream.write(CONTINUE);
      this.#options.handler.http(this.#exchange);
    }
  }

  /** Whoever begins a request has so long to say what it wants. */
  #limitHead(): void {
    const { clock } = this.#options;
    const isWithinHead = !this.#isClosed && !this.#isFull && this.#exchange === null &&
      this.#reader.isWithinHead;
    if (isWithinHead === (this.#headTimer !== null)) return;
    if (isWithinHead) {
      this.#headTimer = clock.setTimer(() => {
        this.#headTimer = null;
        this.#refuse(
          new Http1Error(408, `The request headers did not arrive within ${HELLO_TIMEOUT_MS} ms`),
        );
      }, HELLO_TIMEOUT_MS);
    } else {
      clock.clearTimer(this.#headTimer);
      this.#headTimer = null;
    }
  }

  #refuse({ status, message }: Http1Error): void {
    if (this.#isClosed) return;
    this.#complaint = message;
    const exchange = this.#exchange;
    const isAnswered = exchange !== null && exchange.state !== "waits";
    exchange?.cancelled(message);
    if (isAnswered) this.#close();
    else new Http1Exchange(this, UNREADABLE).answer(status, "text/plain", `${message}\n`);
  }

  #checkDrained(): void {
    if (this.#isClosed) return;
    if (this.#stream.writeBufferedBytes > WATCH_UNREAD_BYTES_MAX / 2) {
      this.#options.clock.setTimer(() => this.#checkDrained(), DRAIN_CHECK_MS);
      return;
    }
    this.#isFull = false;
    this.#stream.resume();
    this.#exchange?.drained();
    this.#read();
  }

  #close(): void {
    if (this.#isClosed) return;
    if (this.#isDismissed) closeWhenSent(this.#stream, this.#options.clock);
    else this.#stream.close();
    this.#end();
  }

  #end(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#limitHead();
    if (this.#leaveTimer !== null) this.#options.clock.clearTimer(this.#leaveTimer);
    this.#exchange?.cancelled("The client disconnected");
    this.#exchange = null;
    this.#options.closed(this.#complaint);
  }
}
