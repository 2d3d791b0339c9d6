/**
 * The room for what a client sends: on each stream, and on all of a connection together.
 *
 * A stream begins with a small window, which holds most requests, and gets a large one when half of
 * that is used. Only some have that at a time: if very many large requests went on together, none
 * would end before there is no room for any. Beyond CLIENT_REQUEST_BYTES_MAX the whole connection
 * waits. If nothing but unfinished requests fills it, the last of them are refused.
 *
 * @module
 */
import { CLIENT_REQUEST_BYTES_MAX } from "../../../../base/limits.ts";
import { FrameType } from "./frames.ts";
import { type Http2Sender, WINDOW_BYTES_FIRST } from "./http2_sender.ts";

/** The window that a stream begins with. */
export const FIRST_WINDOW_BYTES: number = 32 * 1024;
/** The window of a stream that goes on. */
const STREAM_WINDOW_BYTES: number = 1024 * 1024;
/** That of the connection. */
const CONNECTION_WINDOW_BYTES: number = 16 * STREAM_WINDOW_BYTES;

/** How many streams have that at a time: half of what the connection holds. */
const WIDE_STREAMS_MAX = CLIENT_REQUEST_BYTES_MAX / 2 / STREAM_WINDOW_BYTES;

/** What belongs to one stream of it. */
export interface Receiving {
  readonly id: number;
  /** Its window when it was last opened. */
  windowBytes: number;
  /** How much of that the client may still send. */
  receiveWindow: number;
  /** What has come and was not answered. */
  heldBytes: number;
  /** The client has sent all that it will. */
  readonly hasEnded: boolean;
  /** The answer is complete. */
  readonly isFinished: boolean;
}

export class RequestRoom<Stream extends Receiving> {
  readonly #sender: Http2Sender;
  readonly #streams: { values(): readonly Stream[] };
  /** Has to make an end of the stream. */
  readonly #refuse: (stream: Stream, reason: string) => void;
  /** Those that go on with a large window, and those that wait for one. */
  readonly #wide = new Set<Stream>();
  readonly #waiting = new Set<Stream>();
  /** What came since the client was last allowed to send more on the connection. */
  #receivedBytes = 0;
  #heldBytes = 0;
  #isRefusing = false;

  /** Nothing has come; tells the client of the window of the connection. */
  constructor(
    sender: Http2Sender,
    streams: { values(): readonly Stream[] },
    refuse: (stream: Stream, reason: string) => void,
  ) {
    this.#sender = sender;
    this.#streams = streams;
    this.#refuse = refuse;
    const more = CONNECTION_WINDOW_BYTES - WINDOW_BYTES_FIRST;
    sender.sendNumber(FrameType.windowUpdate, 0, more);
  }

  /** What has to be kept of all streams. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** A frame with data has come, whether its stream is open or not. */
  receive(frameBytes: number): void {
    this.#receivedBytes += frameBytes;
    if (this.#receivedBytes >= CONNECTION_WINDOW_BYTES / 2) this.#widen();
  }

  /** So much of it, or of its headers, has to be kept until there is an answer. */
  hold(stream: Stream, bytes: number): void {
    stream.heldBytes += bytes;
    this.#heldBytes += bytes;
  }

  /** A stream goes on: it needs a window for the rest. */
  goOn(stream: Stream): void {
    if (stream.receiveWindow >= stream.windowBytes / 2) return;
    if (!this.#wide.has(stream) && this.#wide.size === WIDE_STREAMS_MAX) {
      this.#waiting.add(stream);
      return;
    }
    this.#wide.add(stream);
    const more = STREAM_WINDOW_BYTES - stream.receiveWindow;
    this.#sender.sendNumber(FrameType.windowUpdate, stream.id, more);
    stream.receiveWindow = STREAM_WINDOW_BYTES;
    stream.windowBytes = STREAM_WINDOW_BYTES;
  }

  /** A stream needs no window any more, or not soon: the next one has its turn. */
  pass(stream: Stream): void {
    if (!this.#wide.delete(stream)) return;
    for (const next of this.#waiting) {
      this.#waiting.delete(next);
      return this.goOn(next);
    }
  }

  /** What has come on a stream is answered, or nobody waits for it, but for so many bytes. */
  release(stream: Stream, keptBytes = 0): void {
    this.#heldBytes += keptBytes - stream.heldBytes;
    stream.heldBytes = keptBytes;
    this.pass(stream);
    if (this.#receivedBytes >= CONNECTION_WINDOW_BYTES / 2) this.#widen();
  }

  /** A stream is over. */
  forget(stream: Stream): void {
    this.#waiting.delete(stream);
    this.release(stream);
  }

  #widen(): void {
    if (this.#heldBytes > CLIENT_REQUEST_BYTES_MAX) return this.#makeRoom();
    this.#sender.sendNumber(FrameType.windowUpdate, 0, this.#receivedBytes);
    this.#receivedBytes = 0;
  }

  /** What is refused calls `release`, and the last of it opens the window again. */
  #makeRoom(): void {
    const isStuck = this.#receivedBytes >= CONNECTION_WINDOW_BYTES * 0.75;
    if (!isStuck || this.#isRefusing) return;
    const streams = this.#streams.values();
    if (streams.some(({ hasEnded, isFinished }) => hasEnded && !isFinished)) return;
    const reason = `Incomplete requests occupy ${this.#heldBytes} bytes of buffer space`;
    this.#isRefusing = true;
    for (const stream of streams.toReversed()) {
      if (this.#heldBytes <= CLIENT_REQUEST_BYTES_MAX / 2) break;
      if (stream.heldBytes > 0) this.#refuse(stream, reason);
    }
    this.#isRefusing = false;
  }
}
