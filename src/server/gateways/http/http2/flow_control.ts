/**
 * Flow control for incoming request data, per stream and per connection.
 *
 * A stream starts with a small window, and gets a large one after it has used half of that. Only a
 * limited number of streams have a large window at a time. Otherwise concurrent large requests
 * could fill the buffer before any of them completes.
 *
 * If more than CLIENT_REQUEST_BYTES_MAX is buffered, the connection's window is not replenished. If
 * only incomplete requests fill the buffer, the newest are rejected.
 *
 * @module
 */
import { CLIENT_REQUEST_BYTES_MAX } from "../../../../base/limits.ts";
import { FrameType } from "./frames.ts";
import { DEFAULT_WINDOW_BYTES, type Http2Sender } from "./http2_sender.ts";

export const FIRST_WINDOW_BYTES: number = 32 * 1024;
/** The large window. */
const STREAM_WINDOW_BYTES: number = 1024 * 1024;
const CONNECTION_WINDOW_BYTES: number = 16 * STREAM_WINDOW_BYTES;

/** The streams with a large window can together fill half of the connection's buffer limit. */
const WIDE_STREAMS_MAX = CLIENT_REQUEST_BYTES_MAX / 2 / STREAM_WINDOW_BYTES;

export interface ReceiveState {
  readonly id: number;
  /** The full size of the stream's window at its last update. */
  windowBytes: number;
  /** Number of bytes that the client may still send on this stream. */
  receiveWindow: number;
  /** Bytes received on this stream that have not been responded to yet. */
  heldBytes: number;
  readonly hasRequestEnded: boolean;
  readonly isResponseFinished: boolean;
}

export class FlowControl<Stream extends ReceiveState> {
  readonly #sender: Http2Sender;
  readonly #streams: { values(): readonly Stream[] };
  /** The callback must end the stream. */
  readonly #refuse: (stream: Stream, reason: string) => void;
  readonly #largeWindowStreams = new Set<Stream>();
  readonly #streamsAwaitingWindow = new Set<Stream>();
  /** Bytes received since the last WINDOW_UPDATE for the connection. */
  #bytesSinceWindowUpdate = 0;
  #bufferedRequestBytes = 0;
  #isSheddingLoad = false;

  /** Sends a WINDOW_UPDATE that enlarges the connection's window. */
  constructor(
    sender: Http2Sender,
    streams: { values(): readonly Stream[] },
    refuse: (stream: Stream, reason: string) => void,
  ) {
    this.#sender = sender;
    this.#streams = streams;
    this.#refuse = refuse;
    const more = CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW_BYTES;
    sender.sendUint32Frame(FrameType.windowUpdate, 0, more);
  }

  get heldBytes(): number {
    return this.#bufferedRequestBytes;
  }

  /** Must be called for every DATA frame, including those of closed streams. */
  countDataFrame(frameBytes: number): void {
    this.#bytesSinceWindowUpdate += frameBytes;
    if (this.#bytesSinceWindowUpdate >= CONNECTION_WINDOW_BYTES / 2) {
      this.#replenishConnectionWindow();
    }
  }

  /** Counts body or header bytes that stay in memory until the response. */
  countBuffered(stream: Stream, bytes: number): void {
    stream.heldBytes += bytes;
    this.#bufferedRequestBytes += bytes;
  }

  /**
   * Called for a stream that has more to send. The stream waits if no large window is available.
   */
  replenishWindow(stream: Stream): void {
    if (stream.receiveWindow >= stream.windowBytes / 2) return;
    if (
      !this.#largeWindowStreams.has(stream) && this.#largeWindowStreams.size === WIDE_STREAMS_MAX
    ) {
      this.#streamsAwaitingWindow.add(stream);
      return;
    }
    this.#largeWindowStreams.add(stream);
    const more = STREAM_WINDOW_BYTES - stream.receiveWindow;
    this.#sender.sendUint32Frame(FrameType.windowUpdate, stream.id, more);
    stream.receiveWindow = STREAM_WINDOW_BYTES;
    stream.windowBytes = STREAM_WINDOW_BYTES;
  }

  /** Passes the stream's large window to the next waiting stream. */
  passLargeWindow(stream: Stream): void {
    if (!this.#largeWindowStreams.delete(stream)) return;
    for (const next of this.#streamsAwaitingWindow) {
      this.#streamsAwaitingWindow.delete(next);
      return this.replenishWindow(next);
    }
  }

  /** Stops counting the stream's buffered data, except for `keptBytes`. */
  releaseBuffered(stream: Stream, keptBytes = 0): void {
    this.#bufferedRequestBytes += keptBytes - stream.heldBytes;
    stream.heldBytes = keptBytes;
    this.passLargeWindow(stream);
    if (this.#bytesSinceWindowUpdate >= CONNECTION_WINDOW_BYTES / 2) {
      this.#replenishConnectionWindow();
    }
  }

  forget(stream: Stream): void {
    this.#streamsAwaitingWindow.delete(stream);
    this.releaseBuffered(stream);
  }

  #replenishConnectionWindow(): void {
    if (this.#bufferedRequestBytes > CLIENT_REQUEST_BYTES_MAX) return this.#shedLoad();
    this.#sender.sendUint32Frame(FrameType.windowUpdate, 0, this.#bytesSinceWindowUpdate);
    this.#bytesSinceWindowUpdate = 0;
  }

  /**
   * Resolves a deadlock by rejecting the newest incomplete requests. Each rejection calls
   * `releaseBuffered`, which reopens the connection's window.
   */
  #shedLoad(): void {
    const isStuck = this.#bytesSinceWindowUpdate >= CONNECTION_WINDOW_BYTES * 0.75;
    if (!isStuck || this.#isSheddingLoad) return;
    const streams = this.#streams.values();
    if (
      streams.some(({ hasRequestEnded, isResponseFinished }) =>
        hasRequestEnded && !isResponseFinished
      )
    ) return;
    const reason =
      `Incomplete requests use too much buffer space: ${this.#bufferedRequestBytes} bytes`;
    this.#isSheddingLoad = true;
    for (const stream of streams.toReversed()) {
      if (this.#bufferedRequestBytes <= CLIENT_REQUEST_BYTES_MAX / 2) break;
      if (stream.heldBytes > 0) this.#refuse(stream, reason);
    }
    this.#isSheddingLoad = false;
  }
}
