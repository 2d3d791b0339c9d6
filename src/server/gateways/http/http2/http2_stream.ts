/**
 * The base class for an HTTP/2 stream, a connection's table of open streams, and its deadline
 * timer.
 *
 * @module
 */
import { RequestWindow } from "../../../../base/collections/request_window.ts";
import { UNREAD_MS_MAX, WATCH_UNREAD_BYTES_MAX } from "../../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../../base/runtime/runtime.ts";
import type { LargeRequest } from "../../../node/port/large_requests.ts";
import type { HttpClient } from "../calls.ts";
import { GRPC_STATUS, type GrpcStatus } from "../grpc_status.ts";
import type { HeaderList } from "./header_reader.ts";
import type { Http2Sender, SendState } from "./http2_sender.ts";
import type { RequestHead } from "./request_reader.ts";
import { FIRST_WINDOW_BYTES, type ReceiveState } from "./flow_control.ts";

export interface StreamOwner {
  readonly client: HttpClient;
  readonly sender: Http2Sender;
  readonly initialWindow: number;
  readonly nowMs: number;
  /** True if the server is at its memory limit. */
  readonly isMemoryFull: boolean;
  /** Schedules a check of the stream deadlines at `atMs` or earlier. */
  checkDeadlinesAt(atMs: number): void;
  /** Stops counting the stream's request data, except for `keptBytes`. */
  releaseBuffered(stream: Http2Stream, keptBytes?: number): void;
  /** Called after the stream has sent its last frame. */
  onResponseEnd(stream: Http2Stream): void;
  /** Called if the client has not read any of the queued response for `UNREAD_MS_MAX`. */
  onReadTimeout(stream: Http2Stream): void;
}

export interface StreamStart {
  readonly id: number;
  readonly head: RequestHead;
  readonly headers: HeaderList;
}

export abstract class Http2Stream implements SendState, ReceiveState {
  readonly id: number;
  readonly client: HttpClient;
  readonly path: string;
  sendWindow: number;
  readonly queue: Uint8Array[] = [];
  queueOffset = 0;
  queuedBytes = 0;
  /** Body bytes still expected. Infinity if the request has no `content-length`. */
  remainingBodyBytes: number;
  windowBytes = FIRST_WINDOW_BYTES;
  receiveWindow = FIRST_WINDOW_BYTES;
  heldBytes = 0;
  /** Set after the node has admitted a body that is not small, with the size `admittedBytes`. */
  largeRequest: LargeRequest | null = null;
  admittedBytes = 0;
  hasRequestEnded = false;
  /** True if the handler has received a gRPC message. */
  hasMessage = false;
  isLongLived = false;
  /** True if the server has finished the response. Part of it may still be in the send queue. */
  isResponseFinished = false;
  protected readonly owner: StreamOwner;
  protected readonly sender: Http2Sender;
  readonly #headers: HeaderList;
  readonly #deadlineMs: number;
  /** The client must read some queued data by this time. Infinity if nothing is queued. */
  #readDeadlineMs = Infinity;

  constructor(owner: StreamOwner, { id, head, headers }: StreamStart) {
    this.owner = owner;
    this.sender = owner.sender;
    this.client = owner.client;
    this.sendWindow = owner.initialWindow;
    this.id = id;
    this.path = head.path;
    this.#headers = headers;
    this.remainingBodyBytes = head.bodyBytes;
    this.#deadlineMs = head.timeoutMs === Infinity ? Infinity : owner.nowMs + head.timeoutMs;
    if (this.#deadlineMs !== Infinity) owner.checkDeadlinesAt(this.#deadlineMs);
  }

  get canAcceptMore(): boolean {
    return this.queuedBytes < WATCH_UNREAD_BYTES_MAX && !this.sender.isFull;
  }

  /** The earliest deadline on the monotonic clock, or Infinity. */
  get nextDeadlineMs(): number {
    return Math.min(this.isResponseFinished ? Infinity : this.#deadlineMs, this.#readDeadlineMs);
  }

  header(name: string): string | null {
    for (const field of this.#headers.fields) if (field.name === name) return field.value;
    return null;
  }

  onQueued(): void {
    this.#readDeadlineMs = this.owner.nowMs + UNREAD_MS_MAX;
    this.owner.checkDeadlinesAt(this.#readDeadlineMs);
  }

  onSent(bytes: number): void {
    this.#readDeadlineMs = this.queuedBytes === 0 ? Infinity : this.owner.nowMs + UNREAD_MS_MAX;
    if (this.isResponseFinished) {
      if (this.queuedBytes === 0) this.writeEnd();
    } else if (this.canAcceptMore && this.queuedBytes + bytes >= WATCH_UNREAD_BYTES_MAX) {
      this.drained();
    }
  }

  /** Called when the read timeout or the call deadline has expired. */
  expire(): void {
    if (this.owner.nowMs >= this.#readDeadlineMs) this.owner.onReadTimeout(this);
    else this.refuse(GRPC_STATUS.deadlineExceeded, "The deadline of the call has expired");
  }

  /** The last frame is sent after all queued data. */
  protected finishAfterQueue(): void {
    this.isResponseFinished = true;
    if (this.queuedBytes === 0) this.writeEnd();
    else this.owner.releaseBuffered(this);
  }

  /** The expected size of the message or body that is arriving. */
  abstract get expectedBytes(): number;
  /** The buffer is never modified afterwards. */
  abstract onBodyData(bytes: Uint8Array, start: number, end: number): void;
  abstract onRequestEnd(): void;
  /**
   * Called at most once if the client cancels or disconnects, and never after the response has
   * finished.
   */
  abstract cancelled(): void;
  abstract drained(): void;
  /** A plain HTTP request gets the closest equivalent of the gRPC status. */
  abstract refuse(status: GrpcStatus, message: string): void;
  protected abstract writeEnd(): void;
}

/** Clients use ascending odd ids with few gaps, so the streams are stored in a sliding window. */
export class OpenStreams<Stream extends { readonly id: number }> {
  readonly #streamSlots = new RequestWindow<Stream>();

  get size(): number {
    return this.#streamSlots.size;
  }

  get(id: number): Stream | null {
    return id % 2 === 0 ? null : this.#streamSlots.get((id + 1) / 2);
  }

  /** The id must be odd and greater than all previous ids. */
  add(stream: Stream): void {
    this.#streamSlots.skipTo((stream.id + 1) / 2);
    this.#streamSlots.add(stream);
  }

  delete({ id }: Stream): void {
    this.#streamSlots.take((id + 1) / 2);
  }

  /** Returns a copy, oldest first. */
  values(): Stream[] {
    return this.#streamSlots.correlationIds().map((number) => this.#streamSlots.get(number)!);
  }
}

/** Runtimes support timer delays of only a few weeks, but a deadline can be years away. */
const DELAY_MS_MAX = 24 * 60 * 60 * 1000;

/**
 * One timer for all streams of a connection. A timer per call would cost more than the call itself.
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

  wakeAt(atMs: number): void {
    if (atMs >= this.#wakeAtMs) return;
    this.close();
    this.#wakeAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.nowMs());
    this.#timer = this.#clock.setTimer(
      () => this.#expireDueStreams(),
      Math.min(delayMs, DELAY_MS_MAX),
    );
  }

  close(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#wakeAtMs = Infinity;
  }

  #expireDueStreams(): void {
    this.#timer = null;
    this.#wakeAtMs = Infinity;
    const nowMs = this.#clock.nowMs();
    let nextMs = Infinity;
    for (const stream of this.#streams.values()) {
      if (stream.nextDeadlineMs <= nowMs) stream.expire();
      else nextMs = Math.min(nextMs, stream.nextDeadlineMs);
    }
    if (nextMs !== Infinity) this.wakeAt(nextMs);
  }
}
