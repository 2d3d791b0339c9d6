/**
 * A connection of HTTP: the first bytes say which version its client speaks. It ends with the
 * certificate of that client, once the answers that are under way are sent.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { EXPIRED_PATIENCE_MS, HELLO_TIMEOUT_MS, STOP_GRACE_MS } from "../../../base/limits.ts";
import { afterExpiry } from "../../../base/runtime/after_expiry.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  NetworkError,
  type TimerHandle,
} from "../../../base/runtime/runtime.ts";
import { expiryReason } from "../../../core/transport/certificate_expiry.ts";
import type { HttpOptions, HttpProtocol } from "./calls.ts";
import { Http1Connection } from "./http1/http1_connection.ts";
import { PREFACE } from "./http2/frames.ts";
import { Http2Connection } from "./http2/http2_connection.ts";

/** So many bytes tell HTTP/2 from every method of HTTP/1.1: `PRI`. */
const TELLING_BYTES = 3;

/**
 * So long before its certificate expires, in milliseconds, a client of HTTP/1.1 is told with an
 * answer to connect anew: a request that crosses the end of a connection has no known outcome.
 */
const FOREWARN_MS = 2_000;

/** A connection that was taken. */
export interface HttpConnection {
  /** About what it takes in memory: requests without an answer, and answers that are not read. */
  readonly heldBytes: number;
  /** What waits for the client to read it, but for the rest of answers that are complete. */
  readonly unreadBytes: number;
  /** Ends it at once. */
  cut(): void;
  /**
   * Takes no new calls, finishes those that wait for an answer, and closes. Calls in which both
   * sides go on end with status 14.
   *
   * @returns A promise that settles when the connection is over.
   */
  stop(): Promise<void>;
  /** The same without losing a request that is on its way here; see {@linkcode HttpProtocol}. */
  leave(reason: string): Promise<void>;
}

/** Takes over a connection that has begun. */
export function acceptHttp(stream: ByteStream, options: HttpOptions): HttpConnection {
  return new Acceptor(stream, options);
}

class Acceptor implements ByteStreamHandler, HttpConnection {
  readonly #stream: ByteStream;
  /** Those of the protocol, which tells this when it is over. */
  readonly #options: HttpOptions;
  readonly #tellClosed: HttpOptions["closed"];
  readonly #over: Promise<void>;
  #tellOver: () => void = () => {};
  #isOver = false;
  /** Ends the connection of a client that says nothing. */
  #timer: TimerHandle;
  /** Null until the client has said enough. */
  #protocol: HttpProtocol | null = null;
  #first = new Uint8Array(0);
  /** Take back what is to happen when the certificate expires. */
  readonly #forget: (() => void)[] = [];
  /** Why the client was dismissed; null where it was not. */
  #dismissal: string | null = null;
  /** Why the client is to leave; null where it is not. */
  #farewell: string | null = null;

  constructor(stream: ByteStream, options: HttpOptions) {
    this.#stream = stream;
    this.#over = new Promise((resolve) => {
      this.#tellOver = resolve;
    });
    this.#tellClosed = options.closed;
    this.#options = { ...options, closed: (complaint) => this.#end(complaint) };
    this.#timer = options.clock.setTimer(() => this.#close(), HELLO_TIMEOUT_MS);
    stream.start(this);
  }

  data(chunk: Uint8Array): void {
    if (this.#isOver) return;
    this.#options.received?.();
    if (this.#protocol !== null) return this.#protocol.data(chunk);
    const bytes = joinBytes([this.#first, chunk]);
    const told = bytes.subarray(0, TELLING_BYTES);
    const isHttp2 = told.every((byte, i) => byte === PREFACE[i]);
    if (isHttp2 && told.length < TELLING_BYTES) {
      this.#first = bytes;
      return;
    }
    if (isHttp2 && this.#options.takesCalls?.() === false) return this.cut();
    this.#options.clock.clearTimer(this.#timer);
    const Protocol = isHttp2 ? Http2Connection : Http1Connection;
    this.#protocol = new Protocol(this.#stream, this.#options);
    this.#endAtExpiry(this.#protocol);
    if (this.#farewell !== null) this.#protocol.leave(this.#farewell);
    this.#protocol.data(bytes);
  }

  closed(error: Error | null): void {
    this.#options.gone?.();
    if (this.#protocol !== null) return this.#protocol.closed(error);
    // Whoever TLS keeps out has not come so far as to say anything.
    const isKeptOut = error instanceof NetworkError && error.code.startsWith("ETLS");
    this.#end(isKeptOut ? error.message : null);
  }

  get heldBytes(): number {
    return (this.#protocol?.heldBytes ?? 0) + this.#stream.writeBufferedBytes;
  }

  get unreadBytes(): number {
    if (this.#isOver) return 0;
    return (this.#protocol?.unreadBytes ?? 0) + this.#stream.writeBufferedBytes;
  }

  cut(): void {
    this.#stream.destroy();
  }

  stop(): Promise<void> {
    if (this.#protocol !== null) this.#protocol.stop();
    else this.#close();
    return this.#over;
  }

  leave(reason: string): Promise<void> {
    this.#farewell = reason;
    if (this.#protocol !== null) this.#protocol.leave(reason);
    else if (!this.#isOver) {
      const { clock } = this.#options;
      clock.clearTimer(this.#timer);
      this.#timer = clock.setTimer(() => this.#close(), STOP_GRACE_MS);
    }
    return this.#over;
  }

  #endAtExpiry(protocol: HttpProtocol): void {
    const { certificate } = this.#stream;
    if (!certificate) return;
    const { clock } = this.#options;
    const after = (laterMs: number, expired: () => void): void => {
      const expiresAtMs = certificate.expiresAtMs + laterMs;
      this.#forget.push(afterExpiry({ expiresAtMs }, { clock, expired }));
    };
    after(EXPIRED_PATIENCE_MS, () => this.cut());
    after(-FOREWARN_MS, () => protocol.dismissSoon?.());
    after(0, () => protocol.dismiss(this.#dismissal = expiryReason(certificate)));
  }

  #close(): void {
    if (this.#isOver) return;
    this.#stream.close();
    this.#end(null);
  }

  #end(complaint: string | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#options.clock.clearTimer(this.#timer);
    for (const forget of this.#forget) forget();
    this.#tellClosed(complaint ?? this.#dismissal);
    this.#tellOver();
  }
}
