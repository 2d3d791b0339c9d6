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
import { ByteBuilder } from "../../../../core/wire/format/byte_builder.ts";
import { Flag, FRAME_HEADER_BYTES, FrameType, PAYLOAD_BYTES_MAX } from "./frames.ts";
import { HeaderWriter } from "./header_writer.ts";
import type { ErrorCode } from "./http2_error.ts";
import { MESSAGE_HEADER_BYTES } from "./message_reader.ts";

/**
 * The initial flow control window of the connection and of each stream, until the client changes
 * it.
 */
export const WINDOW_BYTES_FIRST = 65_535;
/** The largest flow control window that the protocol allows. */
export const WINDOW_BYTES_MAX = 0x7fff_ffff;

/** Sending of DATA frames pauses if the socket's write buffer exceeds this size. */
const SOCKET_BYTES_MAX = 1024 * 1024;
/** Polling interval for a full socket write buffer, in milliseconds. */
const SOCKET_CHECK_MS = 5;
/** Estimated memory overhead of each queued chunk, in bytes. */
const PIECE_BYTES = 128;
/** A message up to this size is copied together with its gRPC prefix, and queued as one chunk. */
const SMALL_BYTES = 1024;
/** The output buffer is flushed at this size, so that it does not have to grow. */
const WRITE_BYTES = 48 * 1024;

/** The send state of one stream. */
export interface Sending {
  readonly id: number;
  /**
   * The stream's flow control window, in bytes. It can be negative if the client has reduced the
   * initial window size.
   */
  sendWindow: number;
  /**
   * The chunks waiting to be sent, in order. `queueAt` bytes of the first chunk have already been
   * sent.
   */
  readonly queue: Uint8Array[];
  queueAt: number;
  queuedBytes: number;
  /** Called when data is added to the empty queue. */
  waits(): void;
  /** Called after `bytes` bytes from the queue have been sent. */
  sent(bytes: number): void;
}

export class Http2Sender {
  readonly headers: HeaderWriter;
  readonly #builder = new ByteBuilder();
  readonly #stream: ByteStream;
  readonly #clock: Clock;
  /** Called when the socket's write buffer becomes full, and again when it has drained. */
  readonly #fullChanged: (isFull: boolean) => void;
  /**
   * Streams that have queued data and an open window of their own. They wait for the connection's
   * window or for the socket.
   */
  readonly #ready = new Fifo<Sending>();
  #window = WINDOW_BYTES_FIRST;
  #queuedBytes = 0;
  #pieceCount = 0;
  #paidWindows = 0;
  /** The length of the output buffer at the start of the current HEADERS frame. */
  #headersAt = 0;
  #isFull = false;
  #isHeld = false;
  #isFlushScheduled = false;
  #isClosed = false;
  readonly #flushDeferred = (): void => {
    this.#isFlushScheduled = false;
    this.flush();
  };

  constructor(stream: ByteStream, clock: Clock, fullChanged: (isFull: boolean) => void) {
    this.#stream = stream;
    this.#clock = clock;
    this.#fullChanged = fullChanged;
    this.headers = new HeaderWriter(this.#builder);
  }

  /** Memory used by the send queues of all streams, in bytes. */
  get heldBytes(): number {
    return this.#queuedBytes + PIECE_BYTES * this.#pieceCount;
  }

  /** Number of bytes in the output buffer that have not been written to the socket yet. */
  get readyBytes(): number {
    return this.#builder.length;
  }

  /**
   * Accounts for a received WINDOW_UPDATE. Each DATA frame sent earns two credits, one for its
   * stream and one for the connection. Returns false if no credit is left, which means that the
   * update was unnecessary.
   */
  payForWindow(): boolean {
    this.#paidWindows -= 1;
    if (this.#paidWindows >= 0) return true;
    this.#paidWindows = 0;
    return false;
  }

  /** True if the socket's write buffer is full because the client reads too slowly. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Suspends automatic flushing until `release` is called, to batch frames into one write. */
  hold(): void {
    this.#isHeld = true;
  }

  /** Resumes automatic flushing, and flushes the buffered frames. */
  release(): void {
    this.#isHeld = false;
    this.flush();
  }

  /** Appends a frame with a zero-filled payload, and returns the payload's offset in `bytes`. */
  frame(type: number, flags: number, streamId: number, payloadBytes: number): number {
    const at = this.#builder.reserve(FRAME_HEADER_BYTES + payloadBytes);
    this.#putHeader(at, type, flags, streamId, payloadBytes);
    this.#scheduleFlush();
    return at + FRAME_HEADER_BYTES;
  }

  /**
   * The buffer that the offsets from `frame` refer to. Read it again after each call of `frame`,
   * because the buffer may be reallocated.
   */
  get bytes(): Uint8Array {
    return this.#builder.bytes;
  }

  /** Sends a frame whose payload is one 32-bit integer. */
  sendNumber(type: number, streamId: number, value: number): void {
    const at = this.frame(type, 0, streamId, 4);
    putUint32BigEndian(this.bytes, at, value);
  }

  /** Sends RST_STREAM. */
  reset(streamId: number, code: ErrorCode): void {
    this.sendNumber(FrameType.resetStream, streamId, code);
  }

  /**
   * Starts a HEADERS frame. It contains everything that is written to `headers` until `endHeaders`
   * is called.
   */
  beginHeaders(): void {
    this.#headersAt = this.#builder.length;
    this.#builder.reserve(FRAME_HEADER_BYTES);
  }

  /** Completes the HEADERS frame. If `isEnd` is true, the frame also ends the stream. */
  endHeaders(streamId: number, isEnd: boolean): void {
    const frameBytes = this.#builder.length - this.#headersAt;
    const flags = isEnd ? Flag.endHeaders | Flag.endStream : Flag.endHeaders;
    // Compute the frame's offset from the end, because the buffer may have been reallocated.
    const at = this.#builder.reserve(0) - frameBytes;
    this.#putHeader(at, FrameType.headers, flags, streamId, frameBytes - FRAME_HEADER_BYTES);
    this.#scheduleFlush();
  }

  /**
   * Sends a gRPC message that consists of `message` followed by `rest`. `messageBytes` is their
   * total size. The parameters are positional to avoid allocating an options object per response.
   */
  sendMessage(
    stream: Sending,
    messageBytes: number,
    message: Uint8Array,
    rest: readonly Uint8Array[],
  ): void {
    const frameBytes = MESSAGE_HEADER_BYTES + messageBytes;
    if (this.#mayPass(stream, frameBytes)) {
      let at = this.frame(FrameType.data, 0, stream.id, frameBytes);
      putUint32BigEndian(this.bytes, at + 1, messageBytes);
      at += MESSAGE_HEADER_BYTES;
      this.bytes.set(message, at);
      at += message.length;
      for (const piece of rest) {
        this.bytes.set(piece, at);
        at += piece.length;
      }
      this.#spend(stream, frameBytes);
      return;
    }
    const isSmall = message.length <= SMALL_BYTES;
    const first = new Uint8Array(MESSAGE_HEADER_BYTES + (isSmall ? message.length : 0));
    putUint32BigEndian(first, 1, messageBytes);
    if (isSmall) first.set(message, MESSAGE_HEADER_BYTES);
    this.#queue(stream, first);
    if (!isSmall) this.#queue(stream, message);
    for (const piece of rest) this.#queue(stream, piece);
    this.#pumpFrom(stream);
  }

  /** Sends bytes in DATA frames, without a gRPC message prefix. */
  sendData(stream: Sending, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#queue(stream, bytes);
    this.#pumpFrom(stream);
  }

  /** Discards the queued data of a closed stream. */
  forget(stream: Sending): void {
    if (stream.queuedBytes === 0) return;
    this.#ready.delete(stream);
    this.#queuedBytes -= stream.queuedBytes;
    this.#pieceCount -= stream.queue.length;
    stream.queuedBytes = 0;
    stream.queue.length = 0;
  }

  /**
   * Increases the connection's window and sends queued data. Returns false if the window exceeds
   * the protocol's maximum.
   */
  widen(bytes: number): boolean {
    this.#window += bytes;
    this.#pump();
    return this.#window <= WINDOW_BYTES_MAX;
  }

  /**
   * Adjusts a stream's window by `bytes`, which may be negative, and sends queued data. Returns
   * false if the window exceeds the protocol's maximum.
   */
  widenStream(stream: Sending, bytes: number): boolean {
    stream.sendWindow += bytes;
    if (stream.sendWindow <= 0) this.#ready.delete(stream);
    else if (stream.queuedBytes > 0) {
      this.#ready.add(stream);
      this.#pump();
    }
    return stream.sendWindow <= WINDOW_BYTES_MAX;
  }

  /** Writes the buffered frames to the socket. */
  flush(): void {
    if (this.#isClosed || this.#builder.length === 0) return;
    this.#builder.sendTo(this.#stream);
    if (this.#isFull || this.#stream.writeBufferedBytes <= SOCKET_BYTES_MAX) return;
    this.#isFull = true;
    this.#fullChanged(true);
    this.#clock.setTimer(() => this.#checkSocket(), SOCKET_CHECK_MS);
  }

  /** Disables all further writes. */
  close(): void {
    this.#isClosed = true;
  }

  /**
   * Polls a full socket until half of its buffer has drained. A `ByteStream` has no drain event.
   */
  #checkSocket(): void {
    if (this.#isClosed) return;
    if (this.#stream.writeBufferedBytes > SOCKET_BYTES_MAX / 2) {
      this.#clock.setTimer(() => this.#checkSocket(), SOCKET_CHECK_MS);
      return;
    }
    this.#isFull = false;
    this.#pump();
    if (!this.#isFull) this.#fullChanged(false);
  }

  #mayPass(stream: Sending, bytes: number): boolean {
    return stream.queuedBytes === 0 && !this.#isFull && bytes <= PAYLOAD_BYTES_MAX &&
      bytes <= stream.sendWindow && bytes <= this.#window;
  }

  #spend(stream: Sending, bytes: number): void {
    stream.sendWindow -= bytes;
    this.#window -= bytes;
    this.#paidWindows += 2;
  }

  #queue(stream: Sending, piece: Uint8Array): void {
    if (stream.queuedBytes === 0) stream.waits();
    stream.queue.push(piece);
    stream.queuedBytes += piece.length;
    this.#queuedBytes += piece.length;
    this.#pieceCount += 1;
  }

  /** Schedules a stream that has newly queued data, and sends as much as flow control allows. */
  #pumpFrom(stream: Sending): void {
    if (stream.sendWindow <= 0) return;
    this.#ready.add(stream);
    this.#pump();
  }

  /** Sends queued data from the ready streams, round-robin, as far as flow control allows. */
  #pump(): void {
    while (this.#window > 0 && !this.#isFull) {
      const stream = this.#ready.first;
      if (stream === null) return;
      this.#ready.delete(stream);
      const bytes = Math.min(stream.queuedBytes, stream.sendWindow, this.#window);
      const frameBytes = Math.min(bytes, PAYLOAD_BYTES_MAX);
      this.#sendQueued(stream, frameBytes);
      if (stream.queuedBytes > 0 && stream.sendWindow > 0) this.#ready.add(stream);
      stream.sent(frameBytes);
      if (this.#builder.length >= WRITE_BYTES) this.flush();
    }
  }

  /** Writes one DATA frame of `frameBytes` bytes from the front of the stream's queue. */
  #sendQueued(stream: Sending, frameBytes: number): void {
    let at = this.frame(FrameType.data, 0, stream.id, frameBytes);
    const end = at + frameBytes;
    let sentCount = 0;
    while (at < end) {
      const piece = stream.queue[sentCount]!;
      const taken = piece.subarray(stream.queueAt, stream.queueAt + end - at);
      this.bytes.set(taken, at);
      at += taken.length;
      stream.queueAt += taken.length;
      if (stream.queueAt < piece.length) break;
      stream.queueAt = 0;
      sentCount += 1;
    }
    stream.queue.splice(0, sentCount);
    this.#pieceCount -= sentCount;
    stream.queuedBytes -= frameBytes;
    this.#queuedBytes -= frameBytes;
    this.#spend(stream, frameBytes);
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
    if (this.#isHeld || this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    Promise.resolve().then(this.#flushDeferred);
  }
}
