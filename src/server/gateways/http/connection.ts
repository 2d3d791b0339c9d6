/**
 * Accepts an HTTP connection and detects the HTTP version from the first bytes. When the client's
 * certificate expires or is no longer trusted, the connection sends its pending responses and
 * closes.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { EXPIRED_GRACE_MS, HANDSHAKE_TIMEOUT_MS, STOP_GRACE_MS } from "../../../base/limits.ts";
import { afterExpiry } from "../../../base/runtime/after_expiry.ts";
import { startInputTimeout } from "../../../base/runtime/input_timeout.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  NetworkError,
} from "../../../base/runtime/runtime.ts";
import { expiryReason } from "../../../wire/security/certificate_expiry.ts";
import { onDistrust } from "../../../wire/security/trusted_connections.ts";
import type { HttpOptions, HttpProtocol } from "./calls.ts";
import { Http1Connection } from "./http1/http1_connection.ts";
import { PREFACE } from "./http2/frames.ts";
import { Http2Connection } from "./http2/http2_connection.ts";

/** This many bytes distinguish the HTTP/2 preface (`PRI`) from every HTTP/1.1 method. */
const SNIFF_BYTES = 3;

/**
 * This long before the client's certificate expires, an HTTP/1.1 response closes the connection.
 * Otherwise a request could race with the close, and its outcome would be unknown.
 */
const EXPIRY_NOTICE_MS = 2_000;

export class HttpConnection implements ByteStreamHandler {
  readonly #stream: ByteStream;
  readonly #options: HttpOptions;
  readonly #onClosed: HttpOptions["closed"];
  #resolveFinished: () => void = () => {};
  readonly #finished = new Promise<void>((resolve) => this.#resolveFinished = resolve);
  #isFinished = false;
  /** The connection closes if the client does not send its first bytes in time. */
  #cancelFirstBytesTimeout: () => void;
  /** Null until the HTTP version is known. */
  #protocol: HttpProtocol | null = null;
  #firstBytes = new Uint8Array(0);
  /** Functions that cancel the certificate expiry timers. */
  readonly #expiryTimerCancels: (() => void)[] = [];
  #expiryReason: string | null = null;
  /** Null unless the connection is being drained. */
  #drainReason: string | null = null;

  constructor(stream: ByteStream, options: HttpOptions) {
    this.#stream = stream;
    this.#onClosed = options.closed;
    this.#options = { ...options, closed: (fault) => this.#finishClose(fault) };
    this.#cancelFirstBytesTimeout = startInputTimeout(stream, {
      clock: options.clock,
      timeoutMs: HANDSHAKE_TIMEOUT_MS,
      onTimeout: () => this.#close(),
    });
    stream.start(this);
    stream.setPaced?.(true);
  }

  data(chunk: Uint8Array): void {
    if (this.#isFinished) return;
    this.#options.received?.();
    if (this.#protocol !== null) return this.#protocol.data(chunk);
    const bytes = joinBytes([this.#firstBytes, chunk]);
    const prefix = bytes.subarray(0, SNIFF_BYTES);
    const isHttp2 = prefix.every((byte, i) => byte === PREFACE[i]);
    if (isHttp2 && prefix.length < SNIFF_BYTES) {
      this.#firstBytes = bytes;
      return;
    }
    if (isHttp2 && this.#options.acceptsCalls?.() === false) return this.cut();
    this.#cancelFirstBytesTimeout();
    // One HTTP/2 connection carries all requests of its client, including the lock renewals.
    if (isHttp2) this.#stream.setPaced?.(false);
    const Protocol = isHttp2 ? Http2Connection : Http1Connection;
    this.#protocol = new Protocol(this.#stream, this.#options);
    this.#closeAtCertificateExpiry(this.#protocol);
    if (this.#drainReason !== null) this.#protocol.drain(this.#drainReason);
    this.#protocol.data(bytes);
  }

  halfClosed(): void {
    if (this.#protocol !== null) this.#protocol.halfClosed();
    else this.#close();
  }

  closed(error: Error | null): void {
    this.#options.onSocketClosed?.();
    if (this.#protocol !== null) return this.#protocol.closed(error);
    // A failed TLS handshake sends no HTTP data, so the error is reported here.
    const isTlsError = error instanceof NetworkError && error.code.startsWith("ETLS");
    this.#finishClose(isTlsError ? error.message : null);
  }

  /** Approximate memory use of pending requests and unread responses. */
  get heldBytes(): number {
    return (this.#protocol?.heldBytes ?? 0) + this.#stream.writeBufferedBytes;
  }

  /** Excludes the queued remainder of completed responses. */
  get unreadBytes(): number {
    if (this.#isFinished) return 0;
    return (this.#protocol?.unreadBytes ?? 0) + this.#stream.writeBufferedBytes;
  }

  get unsentBytes(): number {
    return (this.#protocol?.unsentBytes ?? 0) + this.#stream.writeBufferedBytes;
  }

  cut(): void {
    this.#stream.destroy();
  }

  /** See {@linkcode HttpProtocol}. Resolves when the connection has ended. */
  stop(): Promise<void> {
    if (this.#protocol !== null) this.#protocol.stop();
    else this.#close();
    return this.#finished;
  }

  /** Ends an endless response with `reason`, and closes after the pending responses. */
  dismiss(reason: string): void {
    this.#protocol?.dismiss(reason);
  }

  /** Like `stop`, but also serves the requests that are still in transit. */
  drain(reason: string): Promise<void> {
    this.#drainReason = reason;
    // A request in transit has only a short time left, so it must not wait for a round.
    this.#stream.setPaced?.(false);
    if (this.#protocol !== null) this.#protocol.drain(reason);
    else if (!this.#isFinished) {
      const { clock } = this.#options;
      this.#cancelFirstBytesTimeout();
      const timer = clock.setTimer(() => this.#close(), STOP_GRACE_MS);
      this.#cancelFirstBytesTimeout = () => clock.clearTimer(timer);
    }
    return this.#finished;
  }

  #closeAtCertificateExpiry(protocol: HttpProtocol): void {
    const { certificate } = this.#stream;
    if (!certificate) return;
    onDistrust(this.#stream, (reason) => protocol.dismiss(reason));
    const { clock } = this.#options;
    const after = (laterMs: number, onExpired: () => void): void => {
      const expiresAtMs = certificate.expiresAtMs + laterMs;
      this.#expiryTimerCancels.push(afterExpiry({ expiresAtMs }, { clock, onExpired }));
    };
    after(EXPIRED_GRACE_MS, () => this.cut());
    after(-EXPIRY_NOTICE_MS, () => protocol.closeAfterResponse?.());
    after(0, () => protocol.dismiss(this.#expiryReason = expiryReason(certificate)));
  }

  #close(): void {
    if (this.#isFinished) return;
    this.#stream.close();
    this.#finishClose(null);
  }

  #finishClose(fault: string | null): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#cancelFirstBytesTimeout();
    for (const cancel of this.#expiryTimerCancels) cancel();
    this.#onClosed(fault ?? this.#expiryReason);
    this.#resolveFinished();
  }
}
