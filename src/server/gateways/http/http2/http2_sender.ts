/**
 * The sending side of an HTTP/2 connection, including flow control. Frames are collected in one
 * buffer, which is written to the socket after the current event has been handled.
 *
 * DATA frames are sent only while the stream's window, the connection's window and the socket
 * buffer all have capacity. Other data waits in its stream's queue. Streams that wait for the
 * connection's window or for the socket are served round-robin, one frame each.
 *
 * @module
 */
import { putUint32BigEndian } from "../../../../base/bytes.ts";
import { Fifo } from "../../../../base/collections/fifo.ts";
import type { ByteStream, Clock } from "../../../../base/runtime/runtime.ts";
import { ByteBuilder } from "../../../../wire/format/byte_builder.ts";
import { Flag, FRAME_HEADER_BYTES, FrameType, PAYLOAD_BYTES_MAX } from "./frames.ts";
import { HeaderWriter } from "./header_writer.ts";
import type { ErrorCode } from "./http2_error.ts";
import { MESSAGE_HEADER_BYTES } from "./message_reader.ts";

/** The protocol's default flow control window, for the connection and for each stream. */
export const DEFAULT_WINDOW_BYTES = 65_535;
export const WINDOW_BYTES_MAX = 0x7fff_ffff;

/** DATA frames pause while the socket's write buffer exceeds this size. */
const SOCKET_BYTES_MAX = 1024 * 1024;
const SOCKET_CHECK_MS = 5;
/** Estimated memory overhead of each queued chunk. */
const CHUNK_BYTES = 128;
/** A message up to this size is copied into one chunk with its gRPC prefix. */
const SMALL_BYTES = 1024;
/** The output buffer is flushed at this size, so that it does not have to grow. */
const WRITE_BYTES = 48 * 1024;

export interface SendState {
  readonly id: number;
  /** In bytes. It can be negative if the client has reduced the initial window size. */
  sendWindow: number;
  /** `queueOffset` bytes of the first chunk have already been sent. */
  readonly queue: Uint8Array[];
  queueOffset: number;
  queuedBytes: number;
  /** Called when data is added to the empty queue. */
  onQueued(): void;
  onSent(bytes: number): void;
}

export class Http2Sender {
  readonly headers: HeaderWriter;
  readonly #builder = new ByteBuilder();
  readonly #stream: ByteStream;
  readonly #clock: Clock;
  /** Called when the socket's write buffer fills or drains. */
  readonly #onBackpressureChange: (isFull: boolean) => void;
  /** Streams with queued data that wait only for the connection's window or for the socket. */
  readonly #readyStreams = new Fifo<SendState>();
  #connectionWindow = DEFAULT_WINDOW_BYTES;
  #queuedBytes = 0;
  #chunkCount = 0;
  #windowUpdateCredits = 0;
  /** The length of the output buffer at the start of the current HEADERS frame. */
  #headersFrameOffset = 0;
  #isSocketFull = false;
  #isFlushSuspended = false;
  #isFlushScheduled = false;
  #isClosed = false;
  readonly #flushDeferred = (): void => {
    this.#isFlushScheduled = false;
    this.flush();
  };

  constructor(stream: ByteStream, clock: Clock, fullChanged: (isFull: boolean) => void) {
    this.#stream = stream;
    this.#clock = clock;
    this.#onBackpressureChange = fullChanged;
    this.headers = new HeaderWriter(this.#builder);
  }

  /** Memory used by the send queues of all streams. */
  get heldBytes(): number {
    return this.#queuedBytes + CHUNK_BYTES * this.#chunkCount;
  }

  /** Bytes in the output buffer that have not been written to the socket yet. */
  get unflushedBytes(): number {
    return this.#builder.length;
  }

  /**
   * Accounts for a received WINDOW_UPDATE. Each DATA frame earns two credits, for its stream and
   * for the connection. Returns false if none is left, so the update was unnecessary.
   */
  spendUpdateCredit(): boolean {
    this.#windowUpdateCredits -= 1;
    if (this.#windowUpdateCredits >= 0) return true;
    this.#windowUpdateCredits = 0;
    return false;
  }

  get isFull(): boolean {
    return this.#isSocketFull;
  }

  /** Suspends automatic flushing until `resumeFlush`, to batch frames into one write. */
  suspendFlush(): void {
    this.#isFlushSuspended = true;
  }

  resumeFlush(): void {
    this.#isFlushSuspended = false;
    this.flush();
  }

  /** Appends a frame with a zero-filled payload, and returns the payload's offset in `bytes`. */
  appendFrame(type: number, flags: number, streamId: number, payloadBytes: number): number {
    const at = this.#builder.reserve(FRAME_HEADER_BYTES + payloadBytes);
    this.#putHeader(at, type, flags, streamId, payloadBytes);
    this.#scheduleFlush();
    return at + FRAME_HEADER_BYTES;
  }

  /** Read this again after each call of `appendFrame`, which may reallocate the buffer. */
  get bytes(): Uint8Array {
    return this.#builder.bytes;
  }

  sendUint32Frame(type: number, streamId: number, value: number): void {
    const at = this.appendFrame(type, 0, streamId, 4);
    putUint32BigEndian(this.bytes, at, value);
  }

  resetStream(streamId: number, code: ErrorCode): void {
    this.sendUint32Frame(FrameType.resetStream, streamId, code);
  }

  /** The frame contains everything that is written to `headers` until `endHeaders`. */
  beginHeaders(): void {
    this.#headersFrameOffset = this.#builder.length;
    this.#builder.reserve(FRAME_HEADER_BYTES);
  }

  endHeaders(streamId: number, isEnd: boolean): void {
    const frameBytes = this.#builder.length - this.#headersFrameOffset;
    const flags = isEnd ? Flag.endHeaders | Flag.endStream : Flag.endHeaders;
    // The buffer may have been reallocated, so compute the offset from the end.
    const at = this.#builder.reserve(0) - frameBytes;
    this.#putHeader(at, FrameType.headers, flags, streamId, frameBytes - FRAME_HEADER_BYTES);
    this.#scheduleFlush();
  }

  /**
   * Sends `message` followed by `rest`, `messageBytes` in total, as one gRPC message. The
   * parameters are positional to avoid an allocation per response.
   */
  sendMessage(
    stream: SendState,
    messageBytes: number,
    message: Uint8Array,
    rest: readonly Uint8Array[],
  ): void {
    const frameBytes = MESSAGE_HEADER_BYTES + messageBytes;
    if (this.#maySendNow(stream, frameBytes)) {
      let at = this.appendFrame(FrameType.data, 0, stream.id, frameBytes);
      putUint32BigEndian(this.bytes, at + 1, messageBytes);
      at += MESSAGE_HEADER_BYTES;
      this.bytes.set(message, at);
      at += message.length;
      for (const chunk of rest) {
        this.bytes.set(chunk, at);
        at += chunk.length;
      }
      this.#consumeSendWindow(stream, frameBytes);
      return;
    }
    const isSmall = message.length <= SMALL_BYTES;
    const first = new Uint8Array(MESSAGE_HEADER_BYTES + (isSmall ? message.length : 0));
    putUint32BigEndian(first, 1, messageBytes);
    if (isSmall) first.set(message, MESSAGE_HEADER_BYTES);
    this.#queue(stream, first);
    if (!isSmall) this.#queue(stream, message);
    for (const chunk of rest) this.#queue(stream, chunk);
    this.#markReadyAndSend(stream);
  }

  sendData(stream: SendState, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#queue(stream, bytes);
    this.#markReadyAndSend(stream);
  }

  forget(stream: SendState): void {
    if (stream.queuedBytes === 0) return;
    this.#readyStreams.delete(stream);
    this.#queuedBytes -= stream.queuedBytes;
    this.#chunkCount -= stream.queue.length;
    stream.queuedBytes = 0;
    stream.queue.length = 0;
  }

  /** Returns false if the connection's window exceeds the protocol's maximum. */
  increaseWindow(bytes: number): boolean {
    this.#connectionWindow += bytes;
    this.#sendReadyStreams();
    return this.#connectionWindow <= WINDOW_BYTES_MAX;
  }

  /** `bytes` may be negative. Returns false if the window exceeds the protocol's maximum. */
  increaseStreamWindow(stream: SendState, bytes: number): boolean {
    stream.sendWindow += bytes;
    if (stream.sendWindow <= 0) this.#readyStreams.delete(stream);
    else if (stream.queuedBytes > 0) {
      this.#readyStreams.add(stream);
      this.#sendReadyStreams();
    }
    return stream.sendWindow <= WINDOW_BYTES_MAX;
  }

  flush(): void {
    if (this.#isClosed || this.#builder.length === 0) return;
    this.#builder.sendTo(this.#stream);
    if (this.#isSocketFull || this.#stream.writeBufferedBytes <= SOCKET_BYTES_MAX) return;
    this.#isSocketFull = true;
    this.#onBackpressureChange(true);
    this.#clock.setTimer(() => this.#pollSocketDrain(), SOCKET_CHECK_MS);
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Polls a full socket, because a `ByteStream` has no drain event. */
  #pollSocketDrain(): void {
    if (this.#isClosed) return;
    if (this.#stream.writeBufferedBytes > SOCKET_BYTES_MAX / 2) {
      this.#clock.setTimer(() => this.#pollSocketDrain(), SOCKET_CHECK_MS);
      return;
    }
    this.#isSocketFull = false;
    this.#sendReadyStreams();
    if (!this.#isSocketFull) this.#onBackpressureChange(false);
  }

  #maySendNow(stream: SendState, bytes: number): boolean {
    return stream.queuedBytes === 0 && !this.#isSocketFull && bytes <= PAYLOAD_BYTES_MAX &&
      bytes <= stream.sendWindow && bytes <= this.#connectionWindow;
  }

  #consumeSendWindow(stream: SendState, bytes: number): void {
    stream.sendWindow -= bytes;
    this.#connectionWindow -= bytes;
    this.#windowUpdateCredits += 2;
  }

  #queue(stream: SendState, chunk: Uint8Array): void {
    if (stream.queuedBytes === 0) stream.onQueued();
    stream.queue.push(chunk);
    stream.queuedBytes += chunk.length;
    this.#queuedBytes += chunk.length;
    this.#chunkCount += 1;
  }

  #markReadyAndSend(stream: SendState): void {
    if (stream.sendWindow <= 0) return;
    this.#readyStreams.add(stream);
    this.#sendReadyStreams();
  }

  #sendReadyStreams(): void {
    while (this.#connectionWindow > 0 && !this.#isSocketFull) {
      const stream = this.#readyStreams.first;
      if (stream === null) return;
      this.#readyStreams.delete(stream);
      const bytes = Math.min(stream.queuedBytes, stream.sendWindow, this.#connectionWindow);
      const frameBytes = Math.min(bytes, PAYLOAD_BYTES_MAX);
      this.#sendQueued(stream, frameBytes);
      if (stream.queuedBytes > 0 && stream.sendWindow > 0) this.#readyStreams.add(stream);
      stream.onSent(frameBytes);
      if (this.#builder.length >= WRITE_BYTES) this.flush();
    }
  }

  #sendQueued(stream: SendState, frameBytes: number): void {
    let at = this.appendFrame(FrameType.data, 0, stream.id, frameBytes);
    const end = at + frameBytes;
    let sentCount = 0;
    while (at < end) {
      const chunk = stream.queue[sentCount]!;
      const taken = chunk.subarray(stream.queueOffset, stream.queueOffset + end - at);
      this.bytes.set(taken, at);
      at += taken.length;
      stream.queueOffset += taken.length;
      if (stream.queueOffset < chunk.length) break;
      stream.queueOffset = 0;
      sentCount += 1;
    }
    stream.queue.splice(0, sentCount);
    this.#chunkCount -= sentCount;
    stream.queuedBytes -= frameBytes;
    this.#queuedBytes -= frameBytes;
    this.#consumeSendWindow(stream, frameBytes);
  }

  #putHeader(at: number, type: number, flags: number, streamId: number, bytes: number): void {
    const frame = this.#builder.bytes;
    frame[at] = bytes >>> 16;
    frame[at + 1] = bytes >>> 8;
    frame[at + 2] = bytes;
    frame[at + 3] = type;
    frame[at + 4] = flags;
    putUint32BigEndian(frame, at + 5, streamId);
  }

  #scheduleFlush(): void {
    if (this.#isFlushSuspended || this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    Promise.resolve().then(this.#flushDeferred);
  }
}
