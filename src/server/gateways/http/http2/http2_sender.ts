/**
 * The sending side of a connection of HTTP/2: frames go into one buffer, which a socket write
 * empties at the end of each turn, and data as fast as the client takes it.
 *
 * Data is sent while three agree: the window of its stream, that of the connection, and the socket,
 * which a client may not read from. What has to wait stays in the stream's queue; streams that wait
 * for the last two take turns, a frame each.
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

/** The window of a connection, and of each stream, until a client gives another. */
export const WINDOW_BYTES_FIRST = 65_535;
/** A window can have no more. */
export const WINDOW_BYTES_MAX = 0x7fff_ffff;

/** With so many bytes at the socket that the system has not taken, no data follows. */
const SOCKET_BYTES_MAX = 1024 * 1024;
/** How soon the socket is looked at again, in milliseconds. */
const SOCKET_CHECK_MS = 5;
/** What a piece of a queue takes besides its bytes. */
const PIECE_BYTES = 128;
/** A message up to this size is copied behind its header, and is one piece with it. */
const SMALL_BYTES = 1024;
/** How much is written at a time: what the buffer has without growing. */
const WRITE_BYTES = 48 * 1024;

/** What belongs to one stream of it. */
export interface Sending {
  readonly id: number;
  /** How much the client takes on this stream; below zero where it has changed its mind. */
  sendWindow: number;
  /** What waits, in order; of the first piece so many bytes are sent. */
  readonly queue: Uint8Array[];
  queueAt: number;
  queuedBytes: number;
  /** There is something in the queue, which was empty. */
  waits(): void;
  /** So many bytes have left the queue. */
  sent(bytes: number): void;
}

export class Http2Sender {
  readonly headers: HeaderWriter;
  readonly #builder = new ByteBuilder();
  readonly #stream: ByteStream;
  readonly #clock: Clock;
  /** The socket takes data again, or does not. */
  readonly #fullChanged: (isFull: boolean) => void;
  /** Streams whose own window is open, and whose data waits all the same. */
  readonly #ready = new Fifo<Sending>();
  #window = WINDOW_BYTES_FIRST;
  #queuedBytes = 0;
  #pieceCount = 0;
  #paidWindows = 0;
  /** How much stood ready before the frame of headers that has begun. */
  #headersAt = 0;
  #isFull = false;
  #isHeld = false;
  #isFlushScheduled = false;
  #isClosed = false;
  readonly #flushDeferred = (): void => {
    this.#isFlushScheduled = false;
    this.flush();
  };

  /** Nothing is sent yet. */
  constructor(stream: ByteStream, clock: Clock, fullChanged: (isFull: boolean) => void) {
    this.#stream = stream;
    this.#clock = clock;
    this.#fullChanged = fullChanged;
    this.headers = new HeaderWriter(this.#builder);
  }

  /** What all queues take in memory. */
  get heldBytes(): number {
    return this.#queuedBytes + PIECE_BYTES * this.#pieceCount;
  }

  /** What is about to be written. */
  get readyBytes(): number {
    return this.#builder.length;
  }

  /**
   * The client gives more window. Each frame of data pays for two times, one for its stream and one
   * for the connection; false for one more.
   */
  payForWindow(): boolean {
    this.#paidWindows -= 1;
    if (this.#paidWindows >= 0) return true;
    this.#paidWindows = 0;
    return false;
  }

  /** Whether the client reads too little for more to be sent. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** From now on nothing is written before `release`. */
  hold(): void {
    this.#isHeld = true;
  }

  /** Writes what has come together. */
  release(): void {
    this.#isHeld = false;
    this.flush();
  }

  /** Begins a frame and returns where in `bytes` its payload goes, which is zeros. */
  frame(type: number, flags: number, streamId: number, payloadBytes: number): number {
    const at = this.#builder.reserve(FRAME_HEADER_BYTES + payloadBytes);
    this.#putHeader(at, type, flags, streamId, payloadBytes);
    this.#scheduleFlush();
    return at + FRAME_HEADER_BYTES;
  }

  /** Where `frame` gives offsets into; another one after each call of it. */
  get bytes(): Uint8Array {
    return this.#builder.bytes;
  }

  /** Sends a frame that carries one number. */
  sendNumber(type: number, streamId: number, value: number): void {
    const at = this.frame(type, 0, streamId, 4);
    putUint32BigEndian(this.bytes, at, value);
  }

  /** Ends a stream before its time. */
  reset(streamId: number, code: ErrorCode): void {
    this.sendNumber(FrameType.resetStream, streamId, code);
  }

  /** Begins a frame of headers: what goes into `headers` until `endHeaders` is in it. */
  beginHeaders(): void {
    this.#headersAt = this.#builder.length;
    this.#builder.reserve(FRAME_HEADER_BYTES);
  }

  /** Ends it; `isEnd` where it ends its stream as well. */
  endHeaders(streamId: number, isEnd: boolean): void {
    const frameBytes = this.#builder.length - this.#headersAt;
    const flags = isEnd ? Flag.endHeaders | Flag.endStream : Flag.endHeaders;
    // Counted from the end, as the buffer may have grown into another place.
    const at = this.#builder.reserve(0) - frameBytes;
    this.#putHeader(at, FrameType.headers, flags, streamId, frameBytes - FRAME_HEADER_BYTES);
    this.#scheduleFlush();
  }

  /**
   * Sends a message of gRPC, which has `messageBytes` with its `rest`. Four parameters, as an
   * object more would cost each answer.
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

  /** Sends data as it is. */
  sendData(stream: Sending, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#queue(stream, bytes);
    this.#pumpFrom(stream);
  }

  /** Forgets what waits for a stream that is over. */
  forget(stream: Sending): void {
    if (stream.queuedBytes === 0) return;
    this.#ready.delete(stream);
    this.#queuedBytes -= stream.queuedBytes;
    this.#pieceCount -= stream.queue.length;
    stream.queuedBytes = 0;
    stream.queue.length = 0;
  }

  /** The client takes more on the whole connection; false where that is more than there can be. */
  widen(bytes: number): boolean {
    this.#window += bytes;
    this.#pump();
    return this.#window <= WINDOW_BYTES_MAX;
  }

  /** The same for a stream; `bytes` may be negative. */
  widenStream(stream: Sending, bytes: number): boolean {
    stream.sendWindow += bytes;
    if (stream.sendWindow <= 0) this.#ready.delete(stream);
    else if (stream.queuedBytes > 0) {
      this.#ready.add(stream);
      this.#pump();
    }
    return stream.sendWindow <= WINDOW_BYTES_MAX;
  }

  /** Writes what stands ready. */
  flush(): void {
    if (this.#isClosed || this.#builder.length === 0) return;
    this.#builder.sendTo(this.#stream);
    if (this.#isFull || this.#stream.writeBufferedBytes <= SOCKET_BYTES_MAX) return;
    this.#isFull = true;
    this.#fullChanged(true);
    this.#clock.setTimer(() => this.#checkSocket(), SOCKET_CHECK_MS);
  }

  /** Nothing is written any more. */
  close(): void {
    this.#isClosed = true;
  }

  /** A stream does not say when it drained, so while one is full this looks. */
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

  /** Sends what can be sent at once of what was queued. */
  #pumpFrom(stream: Sending): void {
    if (stream.sendWindow <= 0) return;
    this.#ready.add(stream);
    this.#pump();
  }

  /** Sends what the client takes now. */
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

  /** One frame, of as many pieces as fit. */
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
