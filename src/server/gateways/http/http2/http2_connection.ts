/**
 * The server side of an HTTP/2 connection (RFC 9113). It implements what gRPC needs, without server
 * push or priorities.
 *
 * The runtimes' built-in HTTP/2 module costs several times as much per call, and it aborts Deno if
 * a client disconnects in the middle of calls.
 *
 * The resources per client are bounded:
 *
 * - {@linkcode FlowControl} limits the buffered request data.
 * - HTTP_IDLE_FRAMES_MAX limits the frames that do not advance a request.
 * - WRITE_BUFFER_BYTES_MAX and UNREAD_MS_MAX limit the size and age of unread responses.
 * - The server stops reading from a client that is not reading from its socket.
 *
 * @module
 */
import { hostOf } from "../../../../base/address.ts";
import { getUint32BigEndian, joinBytes, putUint32BigEndian } from "../../../../base/bytes.ts";
import {
  CLIENT_REQUESTS_MAX,
  HANDSHAKE_TIMEOUT_MS,
  HTTP_HEADERS_BYTES_MAX,
  HTTP_IDLE_FRAMES_MAX,
  HTTP_IDLE_FRAMES_PER_MS,
  STOP_GRACE_MS,
  STOP_TIMEOUT_MS,
  UNREAD_MS_MAX,
} from "../../../../base/limits.ts";
import type { LimitName } from "../../../../core/driver/limit_reports.ts";
import { bytesToAdmit, LARGE_BODY_BYTES } from "../../../node/port/large_requests.ts";
import type { ByteStream, TimerHandle } from "../../../../base/runtime/runtime.ts";
import { SMALL_MESSAGE_BYTES } from "../../../../base/runtime/memory_budgets.ts";
import type { HttpClient, HttpOptions, HttpProtocol } from "../calls.ts";
import { HALF_CLOSED } from "../exchange.ts";
import { GRPC_STATUS } from "../grpc_status.ts";
import { resendsPosts } from "../resending_clients.ts";
import { ExchangeStream } from "./exchange_stream.ts";
import { checkFrame, Flag, type Frame, FrameReader, FrameType, PREFACE, unpad } from "./frames.ts";
import { GrpcStream } from "./grpc_stream.ts";
import { ErrorCode, Http2Error, protocolError } from "./http2_error.ts";
import { DEFAULT_WINDOW_BYTES, Http2Sender, WINDOW_BYTES_MAX } from "./http2_sender.ts";
import {
  type Http2Stream,
  OpenStreams,
  StreamDeadlines,
  type StreamOwner,
} from "./http2_stream.ts";
import { areTrailers, type DecodedHeaders, RequestReader } from "./request_reader.ts";
import { FIRST_WINDOW_BYTES, FlowControl } from "./flow_control.ts";

/** Identifiers in a SETTINGS frame (RFC 9113, 6.5.2). */
const Setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;
const SETTING_BYTES = 6;

/** Upper estimate of the memory per stream, including its timers but excluding headers and data. */
const STREAM_BYTES = 8192;

/**
 * Each completed call allows this many more idle frames, because some clients send a PING or a
 * WINDOW_UPDATE with every call.
 */
const IDLE_FRAMES_PER_CALL = 4;

const STREAM_ID_MAX = 2 ** 31 - 1;

/** Sent when the connection is drained. The server sends no other PING. */
const LAST_PING = new TextEncoder().encode("farewell");

/** A header block that is waiting for CONTINUATION frames. */
interface PartialHeaders {
  readonly streamId: number;
  readonly endsStream: boolean;
  readonly chunks: Uint8Array[];
  bytes: number;
}

export class Http2Connection implements HttpProtocol, StreamOwner {
  readonly client: HttpClient;
  readonly sender: Http2Sender;
  initialWindow = DEFAULT_WINDOW_BYTES;
  readonly #stream: ByteStream;
  readonly #options: HttpOptions;
  readonly #frames = new FrameReader();
  readonly #requestReader = new RequestReader();
  readonly #streams = new OpenStreams<Http2Stream>();
  readonly #deadlines: StreamDeadlines;
  readonly #flow: FlowControl<Http2Stream>;
  /** A client delays further calls by itself. */
  readonly #streamsMax: number;
  #prefaceBytes = 0;
  #hasSettings = false;
  #lastStreamId = 0;
  #partialHeaders: PartialHeaders | null = null;
  /** The idle frames counted against the limit, and the time when they last exceeded it. */
  #idleFrameCount = 0;
  #idleLimitExceededAtMs: number;
  #isStopping = false;
  /** True after a request of a client that would resend a later request on this connection. */
  #isSingleUse = false;
  /**
   * Set while the connection is being drained. The timer limits the wait for the PING
   * acknowledgement.
   */
  #draining: { readonly reason: string; readonly timer: TimerHandle } | null = null;
  #isClosed = false;
  /** The handshake timeout at first, and later the timeout for pending calls after `stop`. */
  #handshakeOrStopTimer: TimerHandle;

  constructor(stream: ByteStream, options: HttpOptions) {
    const { clock } = options;
    this.#stream = stream;
    this.#options = options;
    const { remoteAddress, certificate = null } = stream;
    this.client = { remoteAddress, certificate };
    this.sender = new Http2Sender(stream, clock, (isFull) => this.#onBackpressureChange(isFull));
    this.#deadlines = new StreamDeadlines(clock, this.#streams);
    this.#idleLimitExceededAtMs = clock.nowMs();
    this.#handshakeOrStopTimer = clock.setTimer(() => this.#checkHandshake(), HANDSHAKE_TIMEOUT_MS);
    const { streamsBytesMax = Infinity } = options;
    this.#streamsMax = Math.min(CLIENT_REQUESTS_MAX, Math.ceil(streamsBytesMax / STREAM_BYTES));
    this.#sendSettings();
    this.#flow = new FlowControl(this.sender, this.#streams, (refused, reason) => {
      this.#reportLimitExceeded("bytes_in_flight", reason);
      refused.refuse(GRPC_STATUS.resourceExhausted, reason);
    });
  }

  get nowMs(): number {
    return this.#options.clock.nowMs();
  }

  get isMemoryFull(): boolean {
    return this.#options.isMemoryFull?.() ?? false;
  }

  get heldBytes(): number {
    // Request data counts twice, because the buffer of an incomplete message grows by doubling.
    return 2 * this.#flow.heldBytes + this.sender.heldBytes + STREAM_BYTES * this.#streams.size;
  }

  get unreadBytes(): number {
    let { unflushedBytes: bytes } = this.sender;
    for (const stream of this.#streams.values()) {
      if (!stream.isResponseFinished) bytes += stream.queuedBytes;
    }
    return bytes;
  }

  get unsentBytes(): number {
    return this.sender.heldBytes;
  }

  data(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    this.sender.suspendFlush();
    try {
      this.#frames.push(this.#prefaceBytes < PREFACE.length ? this.#readPreface(chunk) : chunk);
      for (let frame = this.#frames.next(); frame !== null; frame = this.#frames.next()) {
        this.#onFrame(frame);
        if (this.#isClosed) return;
      }
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      this.#fail(error);
    } finally {
      this.sender.resumeFlush();
    }
  }

  halfClosed(): void {
    this.dismiss(HALF_CLOSED);
  }

  closed(_error: Error | null): void {
    this.#finishClose(null);
  }

  stop(): void {
    if (this.#isClosed || this.#isStopping) return;
    this.#isStopping = true;
    const { clock } = this.#options;
    clock.clearTimer(this.#handshakeOrStopTimer);
    this.#handshakeOrStopTimer = clock.setTimer(() => this.#close(null), STOP_TIMEOUT_MS);
    this.#sendGoAway(ErrorCode.noError, "");
    for (const stream of this.#streams.values()) {
      if (!stream.hasRequestEnded) stream.refuse(GRPC_STATUS.unavailable, "The node is stopping");
    }
    this.#closeIfDone();
  }

  /**
   * Sends a GOAWAY with the maximum stream id, and a PING (RFC 9113, 6.8). The client opens no more
   * streams after it acknowledges the PING, so the final GOAWAY rejects no request.
   */
  drain(reason: string): void {
    if (this.#isClosed || this.#isStopping || this.#draining !== null) return;
    const timer = this.#options.clock.setTimer(() => this.#finishDrain(), STOP_GRACE_MS);
    this.#draining = { reason, timer };
    // A second GOAWAY must not raise the stream id.
    if (!this.#isSingleUse) this.#sendGoAway(ErrorCode.noError, "", STREAM_ID_MAX);
    const at = this.sender.appendFrame(FrameType.ping, 0, 0, LAST_PING.length);
    this.sender.bytes.set(LAST_PING, at);
  }

  dismiss(reason: string): void {
    if (this.#isClosed || this.#isStopping) return;
    this.#isStopping = true;
    // Send GOAWAY before ending any stream, so that the client retries on another connection.
    this.#sendGoAway(ErrorCode.noError, reason);
    for (const stream of [...this.#streams.values()]) {
      if (stream.isLongLived) stream.refuse(GRPC_STATUS.unavailable, reason);
      else if (!stream.hasRequestEnded && !stream.hasMessage && !stream.isResponseFinished) {
        // REFUSED_STREAM guarantees that the request was not processed, so the client can retry it.
        this.sender.resetStream(stream.id, ErrorCode.refusedStream);
        this.#cancel(stream);
      }
    }
    this.#closeIfDone();
  }

  checkDeadlinesAt(atMs: number): void {
    this.#deadlines.wakeAt(atMs);
  }

  releaseBuffered(stream: Http2Stream, keptBytes = 0): void {
    this.#flow.releaseBuffered(stream, keptBytes);
  }

  onResponseEnd(stream: Http2Stream): void {
    // The response is complete, so the client can stop sending the rest of the request.
    if (!stream.hasRequestEnded) this.sender.resetStream(stream.id, ErrorCode.noError);
    this.#idleFrameCount = Math.max(0, this.#idleFrameCount - IDLE_FRAMES_PER_CALL);
    this.#removeStream(stream);
    if (this.#ignoresNewStreams) this.#closeIfDone();
  }

  onReadTimeout(stream: Http2Stream): void {
    this.#reportLimitExceeded(
      "http_unread_answers",
      `The client left ${stream.queuedBytes} bytes of a response unread for ` +
        `${UNREAD_MS_MAX / 1000} s`,
    );
    // After INTERNAL_ERROR, a watch client that resumes reading restarts its watch.
    this.sender.resetStream(stream.id, ErrorCode.internal);
    this.#cancel(stream);
  }

  get #ignoresNewStreams(): boolean {
    return this.#isStopping || this.#isSingleUse;
  }

  #sendSettings(): void {
    const settings = [
      [Setting.maxConcurrentStreams, this.#streamsMax],
      [Setting.initialWindowSize, FIRST_WINDOW_BYTES],
      [Setting.maxHeaderListSize, HTTP_HEADERS_BYTES_MAX],
    ] as const;
    let at = this.sender.appendFrame(FrameType.settings, 0, 0, SETTING_BYTES * settings.length);
    for (const [name, value] of settings) {
      this.sender.bytes[at + 1] = name;
      putUint32BigEndian(this.sender.bytes, at + 2, value);
      at += SETTING_BYTES;
    }
  }

  #checkHandshake(): void {
    if (!this.#hasSettings) {
      this.#fail(protocolError("The client did not complete the HTTP/2 handshake in time"));
    }
  }

  /** Validates the preface, and returns the bytes that follow it. */
  #readPreface(chunk: Uint8Array): Uint8Array {
    const count = Math.min(chunk.length, PREFACE.length - this.#prefaceBytes);
    for (let i = 0; i < count; i += 1) {
      if (chunk[i] === PREFACE[this.#prefaceBytes + i]) continue;
      throw protocolError("Invalid HTTP/2 connection preface");
    }
    this.#prefaceBytes += count;
    return chunk.subarray(count);
  }

  #onFrame(frame: Frame): void {
    const { type, flags, streamId } = frame;
    checkFrame(frame);
    if ((this.#partialHeaders !== null) !== (type === FrameType.continuation)) {
      throw protocolError(`A frame of type ${type} is not allowed inside a header block`);
    }
    if (!this.#hasSettings && (type !== FrameType.settings || (flags & Flag.ack) !== 0)) {
      throw protocolError("The first frame is not a SETTINGS frame");
    }
    const mayBegin = type === FrameType.headers || type === FrameType.priority;
    const isIdle = streamId > this.#lastStreamId && !this.#ignoresNewStreams;
    if (isIdle && !mayBegin && type < FrameType.continuation) {
      throw protocolError(`Stream ${streamId} is not open yet`);
    }
    switch (type) {
      case FrameType.data:
        return this.#onData(frame);
      case FrameType.headers:
        return this.#onHeaders(frame);
      case FrameType.continuation:
        return this.#onContinuation(frame);
      case FrameType.resetStream:
        return this.#onReset(streamId);
      case FrameType.settings:
        return this.#onSettings(frame);
      case FrameType.ping:
        return this.#onPing(frame);
      case FrameType.windowUpdate:
        return this.#onWindowUpdate(frame);
      default:
        return this.#countIdleFrame();
    }
  }

  #onData(frame: Frame): void {
    const length = frame.end - frame.start;
    this.#flow.countDataFrame(length);
    unpad(frame);
    const bodyBytes = frame.end - frame.start;
    const stream = this.#streams.get(frame.streamId);
    const isEnd = (frame.flags & Flag.endStream) !== 0;
    // Data for a closed stream is not an error, because it may have been in flight.
    if (stream === null || (bodyBytes === 0 && !isEnd)) this.#countIdleFrame();
    if (stream === null) return;
    if (stream.hasRequestEnded) return this.#resetStream(frame.streamId, ErrorCode.streamClosed);
    stream.hasRequestEnded = isEnd;
    stream.remainingBodyBytes -= bodyBytes;
    stream.receiveWindow -= length;
    this.#flow.countBuffered(stream, bodyBytes);
    if (isEnd) this.#flow.passLargeWindow(stream);
    else this.#flow.replenishWindow(stream);
    if (bodyBytes > 0 && stream.heldBytes > SMALL_MESSAGE_BYTES) this.#admitBody(stream);
    if (bodyBytes > 0 && !stream.isResponseFinished) {
      stream.onBodyData(frame.bytes, frame.start, frame.end);
    }
    if (isEnd) this.#requestEnded(stream);
  }

  #admitBody(stream: Http2Stream): void {
    const { largeRequests } = this.#options;
    if (largeRequests === undefined || stream.isResponseFinished) return;
    // The size of a gRPC message is unknown until the stream has read its first frame.
    const expectedBytes = stream.expectedBytes || Math.min(stream.heldBytes, LARGE_BODY_BYTES);
    const bytes = bytesToAdmit(expectedBytes, stream.heldBytes);
    // A stream of lease renewals must not end because several of them have arrived together.
    if (stream.isLongLived && bytes <= LARGE_BODY_BYTES) return;
    if (bytes <= stream.admittedBytes) return stream.largeRequest?.received(stream.heldBytes);
    stream.largeRequest?.release();
    stream.admittedBytes = bytes;
    const admitted = largeRequests.admit(bytes);
    if (typeof admitted === "string") stream.refuse(GRPC_STATUS.resourceExhausted, admitted);
    else stream.largeRequest = admitted;
  }

  #onHeaders(frame: Frame): void {
    const { flags, streamId, bytes } = frame;
    const endsStream = (flags & Flag.endStream) !== 0;
    unpad(frame);
    if ((flags & Flag.endHeaders) !== 0) {
      const block = this.#requestReader.read(bytes, frame.start, frame.end);
      return this.#headersEnded(streamId, endsStream, block);
    }
    const first = bytes.slice(frame.start, frame.end);
    this.#partialHeaders = { streamId, endsStream, chunks: [first], bytes: first.length };
  }

  #onContinuation({ flags, streamId, bytes, start, end }: Frame): void {
    const partial = this.#partialHeaders!;
    if (partial.streamId !== streamId) {
      throw protocolError(
        `The header block of stream ${partial.streamId} continues on stream ${streamId}`,
      );
    }
    this.#countIdleFrame();
    partial.chunks.push(bytes.slice(start, end));
    partial.bytes += end - start;
    if (partial.bytes > HTTP_HEADERS_BYTES_MAX) {
      const reason = `The headers have more than ${HTTP_HEADERS_BYTES_MAX} bytes`;
      throw new Http2Error(ErrorCode.enhanceYourCalm, reason, "http_headers");
    }
    if ((flags & Flag.endHeaders) === 0) return;
    this.#partialHeaders = null;
    const block = this.#requestReader.read(joinBytes(partial.chunks), 0, partial.bytes);
    this.#headersEnded(streamId, partial.endsStream, block);
  }

  #headersEnded(id: number, isEnd: boolean, block: DecodedHeaders): void {
    if (id > this.#lastStreamId) return this.#openStream(id, isEnd, block);
    const stream = this.#streams.get(id);
    if (stream === null) {
      // Trailers may have been in flight when the stream closed, so they are ignored.
      this.#countIdleFrame();
      if (areTrailers(block.headers)) return;
      throw protocolError(`Stream id ${id} is not higher than the earlier stream ids`);
    }
    if (stream.hasRequestEnded) return this.#resetStream(id, ErrorCode.streamClosed);
    if (!isEnd || !areTrailers(block.headers)) return this.#resetStream(id, ErrorCode.protocol);
    stream.hasRequestEnded = true;
    this.#requestEnded(stream);
  }

  #openStream(id: number, isEnd: boolean, { headers, head }: DecodedHeaders): void {
    if (id % 2 === 0) {
      throw protocolError(`A client must not open the even-numbered stream ${id}`);
    }
    // Ignore new streams after GOAWAY. The client retries them on another connection.
    if (this.#ignoresNewStreams) return;
    this.#lastStreamId = id;
    if (headers.isTruncated) return this.#refuseHeaders(id, isEnd, headers);
    if (head === null) return this.#resetStream(id, ErrorCode.protocol);
    if (this.#streams.size >= this.#streamsMax) {
      return this.#resetStream(id, ErrorCode.refusedStream);
    }
    const start = { id, head, headers };
    const stream = head.isGrpc ? new GrpcStream(this, start) : new ExchangeStream(this, start);
    stream.hasRequestEnded = isEnd;
    this.#streams.add(stream);
    this.#flow.countBuffered(stream, headers.bytes);
    if (!head.isGrpc && resendsPosts(stream.header("user-agent") ?? "")) this.#preventReuse();
    if (stream instanceof GrpcStream) this.#options.handler.grpc(stream);
    else this.#options.handler.http(stream);
    if (isEnd) this.#requestEnded(stream);
  }

  /** Completes the open streams, but ignores later ones, also those that are already in flight. */
  #preventReuse(): void {
    this.#isSingleUse = true;
    this.#sendGoAway(ErrorCode.noError, "");
    this.#options.onResendingClient?.();
  }

  #requestEnded(stream: Http2Stream): void {
    if (stream.isResponseFinished) return;
    const { remainingBodyBytes } = stream;
    if (remainingBodyBytes === 0 || remainingBodyBytes === Infinity) stream.onRequestEnd();
    else this.#resetStream(stream.id, ErrorCode.protocol);
  }

  #refuseHeaders(id: number, isEnd: boolean, { bytes }: DecodedHeaders["headers"]): void {
    this.#countIdleFrame();
    this.#reportLimitExceeded("http_headers", `The request headers are too large: ${bytes} bytes`);
    this.sender.beginHeaders();
    this.sender.headers.writeHttpStart(431, "", null);
    this.sender.endHeaders(id, true);
    if (!isEnd) this.sender.resetStream(id, ErrorCode.noError);
  }

  #onReset(id: number): void {
    this.#countIdleFrame();
    const stream = this.#streams.get(id);
    if (stream !== null) this.#cancel(stream);
  }

  #onPing({ flags, bytes, start, end }: Frame): void {
    this.#countIdleFrame();
    if ((flags & Flag.ack) !== 0) return this.#finishDrain();
    const at = this.sender.appendFrame(FrameType.ping, Flag.ack, 0, end - start);
    this.sender.bytes.set(bytes.subarray(start, end), at);
  }

  #onSettings({ flags, bytes, start, end }: Frame): void {
    this.#countIdleFrame();
    if (!this.#hasSettings) {
      this.#hasSettings = true;
      this.#options.clock.clearTimer(this.#handshakeOrStopTimer);
    }
    if ((flags & Flag.ack) !== 0) {
      if (start === end) return;
      throw new Http2Error(ErrorCode.frameSize, "A SETTINGS acknowledgement must be empty");
    }
    // Acknowledge first, because a larger window may send queued data. Clients reset a stream if
    // that data precedes the acknowledgement.
    this.sender.appendFrame(FrameType.settings, Flag.ack, 0, 0);
    for (let at = start; at < end; at += SETTING_BYTES) {
      const name = (bytes[at]! << 8) | bytes[at + 1]!;
      this.#applySetting(name, getUint32BigEndian(bytes, at + 2));
    }
  }

  /** Also validates unused settings, because an invalid value indicates a broken client. */
  #applySetting(name: number, value: number): void {
    switch (name) {
      case Setting.headerTableSize:
        return this.sender.headers.limitTable(value);
      case Setting.enablePush:
        if (value <= 1) return;
        throw protocolError(`SETTINGS_ENABLE_PUSH is ${value}, expected 0 or 1`);
      case Setting.maxFrameSize:
        if (value >= 2 ** 14 && value < 2 ** 24) return;
        throw protocolError(`Invalid maximum frame size of ${value} bytes`);
      case Setting.initialWindowSize:
        return this.#setInitialWindowSize(value);
    }
  }

  /** The send window of every open stream changes by the difference, and may become negative. */
  #setInitialWindowSize(bytes: number): void {
    const change = bytes - this.initialWindow;
    this.initialWindow = bytes;
    const areValid = [...this.#streams.values()].every((stream) =>
      this.sender.increaseStreamWindow(stream, change)
    );
    if (areValid && bytes <= WINDOW_BYTES_MAX) return;
    throw new Http2Error(ErrorCode.flowControl, `Invalid initial window size of ${bytes} bytes`);
  }

  #onWindowUpdate({ streamId, bytes, start }: Frame): void {
    const more = getUint32BigEndian(bytes, start) & WINDOW_BYTES_MAX;
    const stream = this.#streams.get(streamId);
    if (!this.sender.spendUpdateCredit()) this.#countIdleFrame();
    if (streamId === 0) {
      if (more > 0 && this.sender.increaseWindow(more)) return;
      const code = more === 0 ? ErrorCode.protocol : ErrorCode.flowControl;
      throw new Http2Error(code, `Invalid connection window increment of ${more}`);
    }
    if (stream === null) return;
    if (more === 0) this.#resetStream(streamId, ErrorCode.protocol);
    else if (!this.sender.increaseStreamWindow(stream, more)) {
      this.#resetStream(streamId, ErrorCode.flowControl);
    }
  }

  #resetStream(id: number, code: ErrorCode): void {
    this.#countIdleFrame();
    this.sender.resetStream(id, code);
    const stream = this.#streams.get(id);
    if (stream !== null) this.#cancel(stream);
  }

  #cancel(stream: Http2Stream): void {
    const isAwaited = !stream.isResponseFinished;
    stream.isResponseFinished = true;
    this.#removeStream(stream);
    if (isAwaited) stream.cancelled();
    if (this.#ignoresNewStreams) this.#closeIfDone();
  }

  #removeStream(stream: Http2Stream): void {
    this.#streams.delete(stream);
    stream.largeRequest?.release();
    this.sender.forget(stream);
    this.#flow.forget(stream);
  }

  /**
   * Rate-limits frames that advance no request, such as PING, SETTINGS and RST_STREAM. A client
   * could otherwise flood the server with them.
   */
  #countIdleFrame(): void {
    this.#idleFrameCount += 1;
    if (this.#idleFrameCount <= HTTP_IDLE_FRAMES_MAX) return;
    const { nowMs } = this;
    const regained = (nowMs - this.#idleLimitExceededAtMs) * HTTP_IDLE_FRAMES_PER_MS;
    this.#idleLimitExceededAtMs = nowMs;
    this.#idleFrameCount = Math.max(0, this.#idleFrameCount - Math.floor(regained));
    if (this.#idleFrameCount <= HTTP_IDLE_FRAMES_MAX) return;
    const reason =
      `The client sent a burst of more than ${HTTP_IDLE_FRAMES_MAX} frames without a request`;
    throw new Http2Error(ErrorCode.enhanceYourCalm, reason, "http_idle_frames");
  }

  #onBackpressureChange(isFull: boolean): void {
    if (isFull) return this.#stream.pause();
    this.#stream.resume();
    for (const stream of this.#streams.values()) {
      if (!stream.isResponseFinished && stream.canAcceptMore) stream.drained();
    }
  }

  #reportLimitExceeded(limit: LimitName, reason: string): void {
    const client = hostOf(this.#stream.remoteAddress);
    const fix = "investigate this client: normal clients do not reach this limit";
    this.#options.limitReports.reportRejection(limit, { client, reason, fix });
  }

  /** The second phase of draining, after the PING acknowledgement or the grace period. */
  #finishDrain(): void {
    if (this.#draining === null || this.#isStopping) return;
    this.#isStopping = true;
    this.#sendGoAway(ErrorCode.noError, "");
    for (const stream of this.#streams.values()) {
      if (stream.isLongLived) stream.refuse(GRPC_STATUS.unavailable, this.#draining.reason);
    }
    this.#closeIfDone();
  }

  #sendGoAway(code: ErrorCode, reason: string, lastStreamId = this.#lastStreamId): void {
    const text = new TextEncoder().encode(reason);
    const at = this.sender.appendFrame(FrameType.goAway, 0, 0, 8 + text.length);
    putUint32BigEndian(this.sender.bytes, at, lastStreamId);
    putUint32BigEndian(this.sender.bytes, at + 4, code);
    this.sender.bytes.set(text, at + 8);
  }

  #fail(error: Http2Error): void {
    if (this.#isClosed) return;
    this.#sendGoAway(error.code, error.message);
    if (error.limit !== null) this.#reportLimitExceeded(error.limit, error.message);
    this.#close(error.limit === null ? error.message : null);
  }

  #closeIfDone(): void {
    if (this.#streams.size === 0) this.#close(null);
  }

  #close(fault: string | null): void {
    if (this.#isClosed) return;
    this.sender.flush();
    this.#stream.close();
    this.#finishClose(fault);
  }

  #finishClose(fault: string | null): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.sender.close();
    for (const stream of this.#streams.values()) this.#cancel(stream);
    this.#deadlines.close();
    this.#options.clock.clearTimer(this.#handshakeOrStopTimer);
    if (this.#draining !== null) this.#options.clock.clearTimer(this.#draining.timer);
    this.#options.closed(fault);
  }
}
