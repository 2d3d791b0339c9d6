/**
 * Closes the open TLS connections whose peer is no longer trusted, because its certificate was
 * revoked or its CA was removed. Validity dates are not checked here.
 *
 * @module
 */
import { DISTRUSTED_GRACE_MS, TLS_RELOAD_MS } from "../../base/limits.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  PeerCertificate,
  TimerHandle,
} from "../../base/runtime/runtime.ts";

const dismissals = new WeakMap<ByteStream, (reason: string) => void>();

/**
 * Calls `dismiss` if the peer of `stream` is no longer trusted. The protocol must then accept no
 * more requests. It has `DISTRUSTED_GRACE_MS` to send its pending responses, so that a CA rotation
 * fails no request. A stream without this callback is closed immediately.
 */
export function onDistrust(stream: ByteStream, dismiss: (reason: string) => void): void {
  dismissals.set(stream, dismiss);
}

/** The part of a logger that reports closed connections. */
export interface ClosureLogger {
  warn(message: string, fields: Readonly<Record<string, string>>): void;
}

export interface TrustedConnectionsOptions {
  readonly clock: Clock;
  readonly logger?: ClosureLogger | undefined;
  /** Returns the reason why the peer is no longer trusted, or null. */
  readonly distrustReason: (peer: PeerCertificate) => string | null;
  /** Called periodically while a connection is open. It must not reject. */
  readonly reload: (() => Promise<unknown>) | null;
}

export class TrustedConnections {
  readonly #options: TrustedConnectionsOptions;
  readonly #openStreams = new Set<ByteStream>();
  /** The dismissed streams, each with the timer that ends its grace period. */
  readonly #graceTimers = new Map<ByteStream, TimerHandle>();
  #reloadTimer: TimerHandle | null = null;

  constructor(options: TrustedConnectionsOptions) {
    this.#options = options;
  }

  /** Tracks `stream` from its `start` until it closes. Replaces only `start`, and returns it. */
  track(stream: ByteStream): ByteStream {
    const start = stream.start.bind(stream);
    stream.start = (handler) => {
      this.#openStreams.add(stream);
      this.#scheduleReload();
      start(this.#trustCheckingHandler(stream, handler));
    };
    return stream;
  }

  /** Call this after the trusted CAs or the revocation list have changed. */
  recheckAll(): void {
    for (const stream of this.#openStreams) this.#checkTrust(stream);
  }

  /** Gracefully closes the matching connections of clients. Those of peers stay open. */
  dismissClients(matches: (peer: PeerCertificate) => boolean, reason: string): void {
    for (const stream of this.#openStreams) {
      if (stream.certificate && matches(stream.certificate)) dismissals.get(stream)?.(reason);
    }
  }

  /** Ends the grace period of the matching connections. */
  cut(matches: (peer: PeerCertificate) => boolean): void {
    for (const stream of this.#graceTimers.keys()) {
      if (matches(stream.certificate!)) stream.destroy();
    }
  }

  *certificates(): Generator<PeerCertificate, void> {
    for (const { certificate } of this.#openStreams) if (certificate) yield certificate;
  }

  #trustCheckingHandler(stream: ByteStream, handler: ByteStreamHandler): ByteStreamHandler {
    let isChecked = false;
    return {
      data: (chunk) => {
        // The handshake may have started before the last review, with the previous files.
        if (!isChecked && !this.#checkTrust(stream)) return;
        isChecked = true;
        handler.data(chunk);
      },
      ...handler.halfClosed && { halfClosed: () => handler.halfClosed!() },
      closed: (error) => {
        this.#untrackStream(stream);
        handler.closed(error);
      },
    };
  }

  /** Returns false if the connection is being closed. */
  #checkTrust(stream: ByteStream): boolean {
    if (this.#graceTimers.has(stream)) return false;
    const { clock, logger, distrustReason } = this.#options;
    const { certificate, remoteAddress } = stream;
    const objection = certificate ? distrustReason(certificate) : null;
    if (objection === null) return true;
    const reason = `the certificate of "${certificate!.commonName}" ${objection}`;
    logger?.warn("Closing a connection that is no longer trusted", {
      event: "connection_distrusted",
      remoteAddress,
      reason,
    });
    this.#graceTimers.set(stream, clock.setTimer(() => stream.destroy(), DISTRUSTED_GRACE_MS));
    const dismiss = dismissals.get(stream);
    if (dismiss === undefined) stream.destroy();
    else dismiss(reason);
    return false;
  }

  #untrackStream(stream: ByteStream): void {
    const { clock } = this.#options;
    const timer = this.#graceTimers.get(stream);
    if (timer !== undefined) clock.clearTimer(timer);
    this.#graceTimers.delete(stream);
    this.#openStreams.delete(stream);
    if (this.#openStreams.size > 0 || this.#reloadTimer === null) return;
    clock.clearTimer(this.#reloadTimer);
    this.#reloadTimer = null;
  }

  #scheduleReload(): void {
    const { clock, reload } = this.#options;
    if (reload === null || this.#reloadTimer !== null) return;
    this.#reloadTimer = clock.setTimer(() => {
      this.#reloadTimer = null;
      this.#scheduleReload();
      void reload();
    }, TLS_RELOAD_MS);
    clock.unref?.(this.#reloadTimer);
  }
}
