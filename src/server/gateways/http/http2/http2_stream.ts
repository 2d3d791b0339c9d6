/**
 * One stream of a connection: a request and its answer. What kind of request it is, its subclass
 * knows. Behind it stands how a connection keeps its streams, and sees to their deadlines.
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

/** The connection of a stream. */
export interface StreamOwner {
  readonly client: HttpClient;
  readonly sender: Http2Sender;
  /** How much the client takes on a new stream. */
  readonly sendWindowFirst: number;
  readonly nowMs: number;
  /** Whether no large answer should wait behind others. */
  readonly isCrowded: boolean;
  /** The stream is to be looked at again at this time. */
  wakeAt(atMs: number): void;
  /** What the client has sent on the stream so far is answered, but for so many bytes. */
  release(stream: Http2Stream, keptBytes?: number): void;
  /** The stream has sent its last frame. */
  answered(stream: Http2Stream): void;
  /** The client takes nothing of the answer. */
  unread(stream: Http2Stream): void;
}

/** A request that begins. */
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
  /** How much of the body is still to come; infinite if the client has not said. */
  missingBytes: number;
  windowBytes = FIRST_WINDOW_BYTES;
  receiveWindow = FIRST_WINDOW_BYTES;
  heldBytes = 0;
  hasEnded = false;
  /** Whether a whole message was handed on before that. */
  hasMessage = false;
  /** See {@linkcode Incoming}. */
  isEndless = false;
  /** The node has said all that it will; some of it may wait in the queue. */
  isFinished = false;
  protected readonly owner: StreamOwner;
  protected readonly sender: Http2Sender;
  readonly #headers: HeaderList;
  readonly #waitsUntilMs: number;
  /** Until when the client has to take some of what waits. */
  #readsUntilMs = Infinity;

  /** A request that has begun. */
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

  /** See {@linkcode Incoming}. */
  get takesMore(): boolean {
    return this.queuedBytes < WATCH_UNREAD_BYTES_MAX && !this.sender.isFull;
  }

  /** When its time is over, on the monotonic clock; infinite for never. */
  get dueMs(): number {
    return Math.min(this.isFinished ? Infinity : this.#waitsUntilMs, this.#readsUntilMs);
  }

  /** A header by its name in lower case. */
  header(name: string): string | null {
    for (const field of this.#headers.fields) if (field.name === name) return field.value;
    return null;
  }

  /** Some of the answer has to wait. */
  waits(): void {
    this.#readsUntilMs = this.owner.nowMs + UNREAD_MS_MAX;
    this.owner.wakeAt(this.#readsUntilMs);
  }

  /** Some of it is sent. */
  sent(bytes: number): void {
    this.#readsUntilMs = this.queuedBytes === 0 ? Infinity : this.owner.nowMs + UNREAD_MS_MAX;
    if (this.isFinished) {
      if (this.queuedBytes === 0) this.writeEnd();
    } else if (this.takesMore && this.queuedBytes + bytes >= WATCH_UNREAD_BYTES_MAX) this.drained();
  }

  /** Its time is over. */
  expire(): void {
    if (this.owner.nowMs >= this.#readsUntilMs) this.owner.unread(this);
    else this.refuse(GRPC_STATUS.deadlineExceeded, "The deadline of the call has expired");
  }

  /** Ends the answer, behind what waits. */
  protected finishQueued(): void {
    this.isFinished = true;
    if (this.queuedBytes === 0) this.writeEnd();
    else this.owner.release(this);
  }

  /** Data has come: a part of `bytes`, to which nobody writes afterwards. */
  abstract received(bytes: Uint8Array, start: number, end: number): void;
  /** The client has sent all that it will. */
  abstract ended(): void;
  /** The client is gone or wants no answer. Called once, and never after the answer. */
  abstract cancelled(): void;
  /** `takesMore` is true again. */
  abstract drained(): void;
  /** Ends the answer with a status of gRPC, or what comes closest to it. */
  abstract refuse(status: GrpcStatus, message: string): void;
  /** Writes the last frame. */
  protected abstract writeEnd(): void;
}

/**
 * The open streams of a connection by their ids. A client gives them odd ones, ascending, and
 * nearly always each: so they lie in a window, as the requests of this project's own client do.
 */
export class OpenStreams<Stream extends { readonly id: number }> {
  readonly #window = new RequestWindow<Stream>();

  /** How many there are. */
  get size(): number {
    return this.#window.size;
  }

  /** The stream with an id; null where there is none. */
  get(id: number): Stream | null {
    return id % 2 === 0 ? null : this.#window.get((id + 1) / 2);
  }

  /** Takes one in, whose id is odd and greater than those of all before. */
  add(stream: Stream): void {
    this.#window.skipTo((stream.id + 1) / 2);
    this.#window.add(stream);
  }

  /** Forgets one. */
  delete({ id }: Stream): void {
    this.#window.take((id + 1) / 2);
  }

  /** All that are open now, in the order in which they began. */
  values(): Stream[] {
    return this.#window.requestIds().map((number) => this.#window.get(number)!);
  }
}

/** It looks at least so often: runtimes have timers for some days, and clients may say years. */
const LOOK_MS_MAX = 24 * 60 * 60 * 1000;

/**
 * The timer that looks at the streams of a connection when the time of one of them may be over. One
 * serves all: nearly every call is answered long before its time, and a timer of its own would cost
 * more than the call.
 */
export class StreamDeadlines {
  readonly #clock: Clock;
  readonly #streams: OpenStreams<Http2Stream>;
  #timer: TimerHandle | null = null;
  #wakeAtMs = Infinity;

  /** Watches these streams. */
  constructor(clock: Clock, streams: OpenStreams<Http2Stream>) {
    this.#clock = clock;
    this.#streams = streams;
  }

  /** Something is due at `atMs`. */
  wakeAt(atMs: number): void {
    if (atMs >= this.#wakeAtMs) return;
    this.close();
    this.#wakeAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.nowMs());
    this.#timer = this.#clock.setTimer(() => this.#look(), Math.min(delayMs, LOOK_MS_MAX));
  }

  /** Nothing is due any more. */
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
