/**
 * The base class for an HTTP/2 stream, which carries one request and its response. Subclasses
 * implement gRPC calls and plain HTTP requests. This file also contains a connection's table of
 * open streams and its deadline timer.
 *
 * @module
 */
import { RequestWindow } from "../../../../base/collections/request_window.ts";
import { UNREAD_MS_MAX, WATCH_UNREAD_BYTES_MAX } from "../../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../../base/runtime/runtime.ts";
import type { HttpClient } from "../calls.ts";
import { GRPC_STATUS, type GrpcStatus } from "../grpc_status.ts";
import type { HeaderList } from "./header_reader.ts";
import type { Http2Sender, Sending } from "./http2_sender.ts";
import type { RequestHead } from "./request_reader.ts";
import { FIRST_WINDOW_BYTES, type Receiving } from "./request_room.ts";

/** The interface that a stream needs from its connection. */
export interface StreamOwner {
  readonly client: HttpClient;
  readonly sender: Http2Sender;
  /** The initial send window of a new stream, in bytes. */
  readonly sendWindowFirst: number;
  readonly nowMs: number;
  /**
   * True if the server is at its memory limit, so that a large response must not be queued behind
   * other responses.
   */
  readonly isCrowded: boolean;
  /** Schedules a check of the stream deadlines at `atMs` or earlier. */
  wakeAt(atMs: number): void;
  /**
   * Releases the request data that was counted for this stream, except for `keptBytes`. Called
   * after the server has responded to that data.
   */
  release(stream: Http2Stream, keptBytes?: number): void;
  /** Called after the stream has sent its last frame. */
  answered(stream: Http2Stream): void;
  /** Called if the client has not read any of the queued response for `UNREAD_MS_MAX`. */
  unread(stream: Http2Stream): void;
}

/** The id and the headers of a new stream. */
export interface StreamStart {
  readonly id: number;
  readonly head: RequestHead;
  readonly headers: HeaderList;
}

export abstract class Http2Stream implements Sending, Receiving {
  readonly id: number;
  readonly client: HttpClient;
  readonly path: string;
  sendWindow: number;
  readonly queue: Uint8Array[] = [];
  queueAt = 0;
  queuedBytes = 0;
  /** Number of body bytes still expected. Infinity if the request has no `content-length`. */
  missingBytes: number;
  windowBytes = FIRST_WINDOW_BYTES;
  receiveWindow = FIRST_WINDOW_BYTES;
  heldBytes = 0;
  hasEnded = false;
  /** True if at least one complete gRPC message has been delivered to the handler. */
  hasMessage = false;
  /** True if the response may never end, as with a watch. See {@linkcode Incoming}. */
  isEndless = false;
  /** True if the server has finished the response. Part of it may still be in the send queue. */
  isFinished = false;
  protected readonly owner: StreamOwner;
  protected readonly sender: Http2Sender;
  readonly #headers: HeaderList;
  readonly #waitsUntilMs: number;
  /**
   * The deadline by which the client must read some of the queued data. Infinity if nothing is
   * queued.
   */
  #readsUntilMs = Infinity;

  constructor(owner: StreamOwner, { id, head, headers }: StreamStart) {
    this.owner = owner;
    this.sender = owner.sender;
    this.client = owner.client;
    this.sendWindow = owner.sendWindowFirst;
    this.id = id;
    this.path = head.path;
    this.#headers = headers;
    this.missingBytes = head.bodyBytes;
    this.#waitsUntilMs = head.timeoutMs === Infinity ? Infinity : owner.nowMs + head.timeoutMs;
    if (this.#waitsUntilMs !== Infinity) owner.wakeAt(this.#waitsUntilMs);
  }

  /** Backpressure: false if the stream's queue or the socket's write buffer is full. */
  get takesMore(): boolean {
    return this.queuedBytes < WATCH_UNREAD_BYTES_MAX && !this.sender.isFull;
  }

  /** The stream's earliest deadline on the monotonic clock, or Infinity if it has none. */
  get dueMs(): number {
    return Math.min(this.isFinished ? Infinity : this.#waitsUntilMs, this.#readsUntilMs);
  }

  header(name: string): string | null {
    for (const field of this.#headers.fields) if (field.name === name) return field.value;
    return null;
  }

  /** Starts the read timeout. Called when data is added to the empty send queue. */
  waits(): void {
    this.#readsUntilMs = this.owner.nowMs + UNREAD_MS_MAX;
    this.owner.wakeAt(this.#readsUntilMs);
  }

  /**
   * Called after queued data has been sent. Restarts the read timeout, and then ends the stream or
   * signals `drained` if appropriate.
   */
  sent(bytes: number): void {
    this.#readsUntilMs = this.queuedBytes === 0 ? Infinity : this.owner.nowMs + UNREAD_MS_MAX;
    if (this.isFinished) {
      if (this.queuedBytes === 0) this.writeEnd();
    } else if (this.takesMore && this.queuedBytes + bytes >= WATCH_UNREAD_BYTES_MAX) this.drained();
  }

  /** Ends the stream because its read timeout or its call deadline has expired. */
  expire(): void {
    if (this.owner.nowMs >= this.#readsUntilMs) this.owner.unread(this);
    else this.refuse(GRPC_STATUS.deadlineExceeded, "The deadline of the call has expired");
  }

  /** Finishes the response. The last frame is sent after all queued data. */
  protected finishQueued(): void {
    this.isFinished = true;
    if (this.queuedBytes === 0) this.writeEnd();
    else this.owner.release(this);
  }

  /**
   * Called with request data in `bytes` from `start` to `end`. The buffer is never modified
   * afterwards.
   */
  abstract received(bytes: Uint8Array, start: number, end: number): void;
  /** Called when the client has finished sending. */
  abstract ended(): void;
  /**
   * Called if the client disconnects or cancels the request. Called at most once, and never after
   * the response has finished.
   */
  abstract cancelled(): void;
  /** Called when `takesMore` becomes true again. */
  abstract drained(): void;
  /**
   * Fails the request with a gRPC status, or with the closest equivalent for a plain HTTP request.
   */
  abstract refuse(status: GrpcStatus, message: string): void;
  /** Writes the frame that ends the stream. */
  protected abstract writeEnd(): void;
}

/**
 * The open streams of a connection, by id. Clients use ascending odd ids with few gaps, so the
 * streams are stored in a `RequestWindow`, a sliding window indexed by consecutive numbers.
 */
export class OpenStreams<Stream extends { readonly id: number }> {
  readonly #window = new RequestWindow<Stream>();

  get size(): number {
    return this.#window.size;
  }

  get(id: number): Stream | null {
    return id % 2 === 0 ? null : this.#window.get((id + 1) / 2);
  }

  /** Adds a stream. Its id must be odd and greater than all previous ids. */
  add(stream: Stream): void {
    this.#window.skipTo((stream.id + 1) / 2);
    this.#window.add(stream);
  }

  delete({ id }: Stream): void {
    this.#window.take((id + 1) / 2);
  }

  /** Returns a copy of the list of open streams, oldest first. */
  values(): Stream[] {
    return this.#window.requestIds().map((number) => this.#window.get(number)!);
  }
}

/**
 * Maximum timer delay. Runtimes support delays of only a few weeks, but a client can set a deadline
 * that is years away.
 */
const LOOK_MS_MAX = 24 * 60 * 60 * 1000;

/**
 * One shared timer for the deadlines of all streams of a connection. Nearly every call completes
 * long before its deadline, and a timer per call would cost more than the call itself.
 */
export class StreamDeadlines {
  readonly #clock: Clock;
  readonly #streams: OpenStreams<Http2Stream>;
  #timer: TimerHandle | null = null;
  #wakeAtMs = Infinity;

  constructor(clock: Clock, streams: OpenStreams<Http2Stream>) {
    this.#clock = clock;
    this.#streams = streams;
  }

  /** Makes sure that the timer fires at `atMs` or earlier. */
  wakeAt(atMs: number): void {
    if (atMs >= this.#wakeAtMs) return;
    this.close();
    this.#wakeAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.nowMs());
    this.#timer = this.#clock.setTimer(() => this.#look(), Math.min(delayMs, LOOK_MS_MAX));
  }

  /** Cancels the timer. */
  close(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#wakeAtMs = Infinity;
  }

  #look(): void {
    this.#timer = null;
    this.#wakeAtMs = Infinity;
    const nowMs = this.#clock.nowMs();
    let nextMs = Infinity;
    for (const stream of this.#streams.values()) {
      if (stream.dueMs <= nowMs) stream.expire();
      else nextMs = Math.min(nextMs, stream.dueMs);
    }
    if (nextMs !== Infinity) this.wakeAt(nextMs);
  }
}
