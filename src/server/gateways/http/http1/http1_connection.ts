/**
 * The server side of an HTTP/1.1 connection. Requests are handled one at a time.
 *
 * Pipelined requests are buffered. If they exceed the buffer limit, the connection closes after the
 * current response, as the standard allows. If the client does not read its responses, no further
 * requests are processed. A body that is not small is read only while the node has memory for it.
 *
 * @module
 */
import {
  HANDSHAKE_TIMEOUT_MS,
  HTTP_AHEAD_BYTES_MAX,
  STOP_GRACE_MS,
  VALUE_BYTES_MAX,
  WATCH_UNREAD_BYTES_MAX,
} from "../../../../base/limits.ts";
import type { ByteStream, Clock, TimerHandle } from "../../../../base/runtime/runtime.ts";
import { startInputTimeout } from "../../../../base/runtime/input_timeout.ts";
import { SMALL_MESSAGE_BYTES } from "../../../../base/runtime/memory_budgets.ts";
import { ByteBuilder } from "../../../../wire/format/byte_builder.ts";
import { bytesToAdmit, type LargeRequest } from "../../../node/port/large_requests.ts";
import type { HttpClient, HttpOptions, HttpProtocol, LazyChunk } from "../calls.ts";
import { type ExchangeOwner, Http1Exchange } from "./http1_exchange.ts";
import { Http1Error, type RequestHead, type RequestPart, RequestReader } from "./request_reader.ts";

/** A `ByteStream` has no drain event, so a full write buffer is polled. */
const DRAIN_CHECK_MS = 50;

/** A body is sent in writes of at least this size, so that the output buffer stays small. */
const FLUSH_BYTES = 64 * 1024;

/** How often an endless request is checked after the client has closed its sending side. */
const HALF_CLOSED_CHECK_MS = 500;

/**
 * A disconnect and a half-close look the same. A client such as `nc -N` closes its sending side
 * within this time after its request, and still reads the response. So such a client counts as gone
 * only after `HALF_CLOSED_CHECK_MS`.
 */
const EARLY_HALF_CLOSE_MS = 20;

const CONTINUE = new TextEncoder().encode("HTTP/1.1 100 Continue\r\n\r\n");

/** A placeholder for sending an error response if no request could be parsed. */
const UNREADABLE: RequestHead = {
  method: "",
  path: "",
  query: "",
  headers: new Map(),
  isHttp10: false,
  isKeptAlive: false,
  expectsContinue: false,
};

export interface Http1Options extends
  Pick<
    HttpOptions,
    "clock" | "closed" | "errorPage" | "largeRequests" | "idleBufferBytes" | "responses"
  > {
  readonly handler: { http(exchange: Http1Exchange): void };
  /** Limits the request line and headers. Default: `HTTP_HEADERS_BYTES_MAX`. */
  readonly headBytesMax?: number;
}

export class Http1Connection implements HttpProtocol, ExchangeOwner {
  readonly client: HttpClient;
  readonly builder: ByteBuilder;
  readonly #stream: ByteStream;
  readonly #options: Http1Options;
  readonly #reader: RequestReader;
  /** Null until a handler needs the signal. */
  #clientGone: AbortController | null = null;
  #isClientGone = false;
  #requestEndMs = -Infinity;
  #exchange: Http1Exchange | null = null;
  #isRequestComplete = false;
  /** The received size of the current request's body. */
  #bodyBytes = 0;
  #largeRequest: LargeRequest | null = null;
  /** The size with which `#largeRequest` was admitted. */
  #admittedBytes = 0;
  #isAwaitingMemory = false;
  /** The part of the body that waits for memory. The exchange would copy it. */
  #waitingPart: Uint8Array | null = null;
  #isReading = false;
  #isWriteBufferFull = false;
  /** The output that follows the socket's buffer. It is empty unless that buffer is full. */
  readonly #backlog: LazyChunk[] = [];
  #backlogBytes = 0;
  #closesAfterBacklog = false;
  #isStopping = false;
  #isHalfClosed = false;
  #isClosed = false;
  #cancelHeaderTimeout: (() => void) | null = null;
  /** Limits how long a draining connection waits for the client's last request. */
  #drainTimer: TimerHandle | null = null;
  #halfClosedTimer: TimerHandle | null = null;
  #fault: string | null = null;

  constructor(stream: ByteStream, options: Http1Options) {
    this.#stream = stream;
    this.#options = options;
    this.builder = new ByteBuilder(options.idleBufferBytes);
    this.#reader = new RequestReader(options.headBytesMax);
    const { remoteAddress, certificate = null } = stream;
    this.client = { remoteAddress, certificate };
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  get signal(): AbortSignal {
    this.#clientGone ??= new AbortController();
    if (this.#isClientGone) this.#clientGone.abort();
    return this.#clientGone.signal;
  }

  get clock(): Clock {
    return this.#options.clock;
  }

  get errorPage(): HttpOptions["errorPage"] {
    return this.#options.errorPage;
  }

  get canAcceptMore(): boolean {
    return !this.#isWriteBufferFull;
  }

  get heldBytes(): number {
    return this.#reader.unparsedBytes + (this.#exchange?.heldBytes ?? 0) + this.#backlogBytes;
  }

  /** Usually 0, because responses go directly to the socket, whose buffer is counted separately. */
  get unreadBytes(): number {
    return this.builder.length + this.#backlogBytes;
  }

  get unsentBytes(): number {
    return this.unreadBytes;
  }

  data(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    const isPipelined = this.#isRequestComplete && this.#exchange !== null;
    if (isPipelined && this.#reader.unparsedBytes + chunk.length > HTTP_AHEAD_BYTES_MAX) {
      this.#isStopping = true;
    }
    // Drop pipelined data, because the connection closes after the current response.
    if (isPipelined && this.#isStopping) return;
    // A paused socket can still deliver data, above all after its client has disconnected. The
    // reader's buffer grows by doubling.
    const rejection = this.#isAwaitingMemory &&
      this.#largeRequest!.holdWhileWaiting(2 * chunk.length);
    if (rejection) this.#exchange!.refuse(rejection);
    if (this.#isClosed) return;
    this.#reader.push(chunk);
    this.#read();
  }

  halfClosed(): void {
    this.#isHalfClosed = true;
    this.#read();
    this.#checkHalfClosed();
  }

  closed(_error: Error | null): void {
    this.#finishClose();
  }

  stop(): void {
    if (this.#isClosed) return;
    this.#isStopping = true;
    const exchange = this.#exchange;
    if (exchange === null || exchange.state === "finished") this.#close();
    else exchange.stop();
  }

  /** HTTP/1.1 can announce the close only in a response, so one more request may arrive. */
  drain(reason: string): void {
    if (this.#isClosed) return;
    this.#isStopping = true;
    this.#drainTimer ??= this.#options.clock.setTimer(() => {
      const exchange = this.#exchange;
      // A client whose request races with the close reads this 408, and may safely retry (RFC 9110,
      // 15.5.9).
      if (exchange === null) {
        new Http1Exchange(this, UNREADABLE).respondError(408, reason);
      } else if (exchange.state === "finished") this.#close();
      else if (exchange.isLongLived) exchange.refuse(reason);
    }, STOP_GRACE_MS);
  }

  dismiss(reason: string): void {
    if (this.#isClosed) return;
    this.closeAfterResponse();
    const exchange = this.#exchange;
    if (exchange === null || exchange.state === "finished") this.#close();
    else if (exchange.isLongLived || !this.#isRequestComplete) exchange.refuse(reason);
  }

  abortIfHalfClosed(): void {
    if (this.#isHalfClosed) this.#abort();
  }

  closeAfterResponse(): void {
    this.#isStopping = true;
  }

  appendBody(chunk: Uint8Array | LazyChunk): void {
    const isLazy = !(chunk instanceof Uint8Array);
    if (isLazy && this.#isWriteBufferFull) {
      this.flush();
      return this.#addToBacklog(chunk);
    }
    this.builder.append(isLazy ? chunk.encode() : chunk);
    if (this.builder.length >= FLUSH_BYTES) this.flush();
  }

  flush(): void {
    if (this.#isClosed || this.builder.length === 0) return;
    if (this.#backlog.length === 0) return this.#send();
    const bytes = this.builder.take();
    this.#addToBacklog({ length: bytes.length, heldBytes: bytes.length, encode: () => bytes });
  }

  #addToBacklog(chunk: LazyChunk): void {
    this.#backlog.push(chunk);
    this.#backlogBytes += chunk.heldBytes;
  }

  #sendBacklog(): void {
    while (this.#backlog.length > 0 && !this.#isWriteBufferFull) {
      const chunk = this.#backlog.shift()!;
      this.#backlogBytes -= chunk.heldBytes;
      this.builder.append(chunk.encode());
      this.#send();
    }
  }

  /** Pauses reading if too much output is unsent. */
  #send(): void {
    const { length } = this.builder;
    this.builder.sendTo(this.#stream);
    if (length > SMALL_MESSAGE_BYTES) this.#options.responses?.add(length);
    if (this.#isWriteBufferFull || this.#stream.writeBufferedBytes <= WATCH_UNREAD_BYTES_MAX) {
      return;
    }
    this.#isWriteBufferFull = true;
    this.#stream.pause();
    this.#checkDrainedAfter(1);
  }

  onResponseEnd(exchange: Http1Exchange): void {
    if (this.#largeRequest !== null) this.#releaseLargeRequest();
    if (exchange.endsConnection || this.#isStopping) this.#close();
    else if (this.#isRequestComplete) {
      this.#exchange = null;
      this.#read();
    }
  }

  #read(): void {
    // A synchronous response re-enters this method from the loop below.
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      while (
        !this.#isClosed && !this.#isWriteBufferFull && !this.#isAwaitingMemory &&
        !(this.#isRequestComplete && this.#exchange !== null)
      ) {
        const part = this.#waitingPart ?? this.#reader.next();
        this.#waitingPart = null;
        if (part === null) break;
        this.#onPart(part);
      }
    } catch (error) {
      if (!(error instanceof Http1Error)) throw error;
      this.#refuse(error);
    } finally {
      this.#isReading = false;
    }
    if (this.#reader.unparsedBytes === 0) this.#reader.discardInput();
    const needsInput = this.#exchange === null
      ? !this.#isWriteBufferFull
      : !this.#isRequestComplete && !this.#isAwaitingMemory;
    if (this.#isHalfClosed && needsInput) this.#close();
    this.#updateHeaderTimer();
  }

  #onPart(part: RequestPart): void {
    if (part === "end") {
      this.#isRequestComplete = true;
      this.#requestEndMs = this.clock.nowMs();
      this.#exchange!.onRequestEnd();
      if (this.#exchange!.state === "finished") this.#exchange = null;
    } else if (part instanceof Uint8Array) {
      const exchange = this.#exchange!;
      const receivedBytes = this.#bodyBytes + part.length;
      if (receivedBytes > SMALL_MESSAGE_BYTES) this.#admitBody(exchange, receivedBytes);
      if (this.#isAwaitingMemory) this.#waitingPart = part;
      else {
        this.#bodyBytes = receivedBytes;
        exchange.onBodyData(part);
      }
    } else {
      this.#bodyBytes = 0;
      this.#admittedBytes = 0;
      this.#isRequestComplete = false;
      this.#exchange = new Http1Exchange(this, part);
      if (part.expectsContinue) this.#stream.write(CONTINUE);
      this.#options.handler.http(this.#exchange);
    }
  }

  #admitBody(exchange: Http1Exchange, receivedBytes: number): void {
    const { largeRequests } = this.#options;
    // After the response, the rest of the body is discarded.
    if (largeRequests === undefined || exchange.state === "finished") return;
    // A chunked body has no announced size.
    const expectedBytes = Number(exchange.header("content-length")) || VALUE_BYTES_MAX;
    const bytes = bytesToAdmit(expectedBytes, receivedBytes);
    if (bytes <= this.#admittedBytes) return this.#largeRequest?.received(receivedBytes);
    this.#releaseLargeRequest();
    this.#admittedBytes = bytes;
    const admission = largeRequests.enqueue(bytes, receivedBytes, (rejection) => {
      if (rejection !== null) exchange.refuse(rejection);
      this.#endMemoryWait();
    });
    if (typeof admission === "string") return exchange.refuse(admission);
    this.#largeRequest = admission.request;
    this.#isAwaitingMemory = admission.isWaiting;
    if (admission.isWaiting) this.#stream.pause();
  }

  #releaseLargeRequest(): void {
    this.#largeRequest?.release();
    this.#largeRequest = null;
    this.#endMemoryWait();
  }

  #endMemoryWait(): void {
    if (!this.#isAwaitingMemory || this.#isClosed) return;
    this.#isAwaitingMemory = false;
    if (!this.#isWriteBufferFull) this.#stream.resume();
    this.clock.defer(() => this.#read());
  }

  /** Repeats, because a handler can mark its request as endless at any time. */
  #checkHalfClosed(): void {
    if (this.clock.nowMs() - this.#requestEndMs > EARLY_HALF_CLOSE_MS) this.#abort();
    if (this.#exchange?.isLongLived) this.#exchange.halfClosed();
    if (this.#isClosed) return;
    const { clock } = this.#options;
    this.#halfClosedTimer = clock.setTimer(() => this.#checkHalfClosed(), HALF_CLOSED_CHECK_MS);
  }

  /** Starts or cancels the timeout for receiving the headers of a started request. */
  #updateHeaderTimer(): void {
    const { clock } = this.#options;
    const isWithinHead = !this.#isClosed && !this.#isWriteBufferFull && this.#exchange === null &&
      this.#reader.isReadingHead;
    if (isWithinHead === (this.#cancelHeaderTimeout !== null)) return;
    this.#cancelHeaderTimeout?.();
    this.#cancelHeaderTimeout = null;
    if (!isWithinHead) return;
    this.#cancelHeaderTimeout = startInputTimeout(this.#stream, {
      clock,
      timeoutMs: HANDSHAKE_TIMEOUT_MS,
      onTimeout: () => {
        const message = `The request headers did not arrive within ${HANDSHAKE_TIMEOUT_MS} ms`;
        this.#refuse(new Http1Error(408, message));
      },
    });
  }

  #refuse({ status, message }: Http1Error): void {
    if (this.#isClosed) return;
    this.#fault = message;
    const exchange = this.#exchange;
    const hasResponse = exchange !== null && exchange.state !== "pending";
    exchange?.cancelled(message);
    if (hasResponse) this.#close();
    else new Http1Exchange(this, UNREADABLE).respondError(status, message);
  }

  /** The first checks come early, because a fast client would otherwise wait for the backlog. */
  #checkDrainedAfter(delayMs: number): void {
    this.#options.clock.setTimer(() => {
      if (this.#isClosed) return;
      if (this.#stream.writeBufferedBytes <= WATCH_UNREAD_BYTES_MAX / 2) this.#onDrained();
      else this.#checkDrainedAfter(Math.min(2 * delayMs, DRAIN_CHECK_MS));
    }, delayMs);
  }

  #onDrained(): void {
    this.#isWriteBufferFull = false;
    this.#sendBacklog();
    if (this.#closesAfterBacklog) return this.#close();
    if (this.#isWriteBufferFull) return;
    if (!this.#isAwaitingMemory) this.#stream.resume();
    this.#exchange?.drained();
    this.#read();
  }

  #abort(): void {
    this.#isClientGone = true;
    this.#clientGone?.abort();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#closesAfterBacklog = this.#backlog.length > 0;
    if (this.#closesAfterBacklog) return;
    this.#stream.close();
    this.#finishClose();
  }

  #finishClose(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // The socket may linger.
    this.#reader.discardInput();
    this.#waitingPart = null;
    this.#backlog.length = 0;
    this.#backlogBytes = 0;
    this.#releaseLargeRequest();
    this.#updateHeaderTimer();
    for (const timer of [this.#drainTimer, this.#halfClosedTimer]) {
      if (timer !== null) this.#options.clock.clearTimer(timer);
    }
    this.#abort();
    this.#exchange?.cancelled("The client disconnected");
    this.#exchange = null;
    this.#options.closed(this.#fault);
  }
}
