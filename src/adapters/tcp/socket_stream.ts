/**
 * A `ByteStream` over a node:net or node:tls socket.
 *
 * A stream ends in one of two ways:
 *
 * - If the peer's FIN arrives, data that was already written is still sent, followed by this side's
 *   FIN. The handler gets `closed(null)` immediately, except on an accepted connection with unsent
 *   data, which must still count towards the server's limits. On an accepted connection, a handler
 *   with the method `halfClosed` can keep writing instead.
 * - A local `close` sends the written data and a FIN, then discards incoming data until the peer's
 *   FIN arrives. Closing a socket with unread data would make the kernel send a reset, which
 *   destroys data that the peer has not read yet.
 *
 * In both cases linger.ts limits the wait.
 *
 * @module
 */
import type * as net from "node:net";
import { joinAddress } from "../../base/address.ts";
import { plainBytes } from "../../base/bytes.ts";
import { KEEP_ALIVE_MS } from "../../base/limits.ts";
import type { ByteStream, ByteStreamHandler, PeerCertificate } from "../../base/runtime/runtime.ts";
import { SocketInput } from "./input_pacing.ts";
import { Linger } from "./linger.ts";
import {
  type AcceptedConnection,
  acceptedConnections,
  watchForStall,
} from "./stalled_connections.ts";
import { liftUnsentLimit, type SocketHandle } from "../process/system_calls.ts";
import { networkError } from "../system_error.ts";

export interface ConnectingSocket {
  readonly socket: net.Socket;
  /** The event that signals an established connection. */
  readonly connectEvent: "connect" | "secureConnect";
  /** Call it after that event. Throws if the peer's certificate is rejected. */
  readonly createStream: () => ByteStream;
}

/**
 * Returns a faster stream over the runtime's native socket, or null if that is unavailable. A TLS
 * socket comes with the verified certificate of its peer.
 */
export type TakeOver = (socket: net.Socket, certificate?: PeerCertificate) => ByteStream | null;

export interface SocketStreamOptions {
  readonly certificate?: PeerCertificate | null;
  /** True if inbound. Only inbound connections can be half-closed, and are monitored for stalls. */
  readonly isAccepted?: boolean;
}

export class SocketStream implements ByteStream {
  readonly remoteAddress: string;
  readonly certificate: PeerCertificate | null;
  readonly #socket: net.Socket;
  readonly #input = new SocketInput({
    pause: () => this.pauseSocket(),
    resume: () => this.resumeSocket(),
  });
  #handler: ByteStreamHandler | null = null;
  /** Stores how the stream ended, in case no handler is attached yet. */
  #closeResult: { readonly error: Error | null } | null = null;
  /** True after `handler.closed` was called. */
  #isCloseReported = false;
  /** True after `close` or `destroy` was called. No more data is written or delivered. */
  #isClosing = false;
  readonly #acceptedConnection: AcceptedConnection | null;
  #lingerTimer: Linger | null = null;

  constructor(socket: net.Socket, options: SocketStreamOptions = {}) {
    const { certificate = null, isAccepted = false } = options;
    this.#socket = socket;
    this.#acceptedConnection = isAccepted ? watchForStall(socket, this) : null;
    socket.allowHalfOpen = isAccepted;
    this.certificate = certificate;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    this.remoteAddress = joinAddress({
      host: socket.remoteAddress ?? "?",
      port: socket.remotePort ?? 0,
    });
    socket.on("error", (error: Error) => {
      this.#reportClosed(networkError(`Connection to "${this.remoteAddress}" failed`, error));
    });
    socket.on("end", () => {
      this.#input.onEnd();
      if (!isAccepted) {
        this.#reportClosed(null);
        this.#startLingerTimer();
      } else if (!this.#isClosing && this.#handler?.halfClosed !== undefined) {
        this.#handler.halfClosed();
      } else {
        if (socket.writableLength === 0) this.#reportClosed(null);
        this.close();
      }
    });
    socket.on("close", () => {
      this.#input.onEnd();
      this.#reportClosed(null);
      this.#lingerTimer?.cancel();
      if (this.#acceptedConnection !== null) acceptedConnections.remove(this.#acceptedConnection);
    });
  }

  get writeBufferedBytes(): number {
    return this.#socket.writableLength;
  }

  get heldTurnCount(): number {
    return this.#input.heldTurnCount;
  }

  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
    const ending = this.#closeResult;
    if (ending !== null) {
      // The handler must not be called before `start` returns.
      queueMicrotask(() => this.#reportClosed(ending.error));
      return;
    }
    this.#socket.on("data", (chunk: Uint8Array) => {
      this.#input.onInput();
      if (!this.#isClosing && !this.#isCloseReported) handler.data(plainBytes(chunk));
      else if (this.#lingerTimer !== null) this.#lingerTimer.hasDiscardedInput = true;
    });
  }

  write(bytes: Uint8Array): boolean {
    if (
      this.#isClosing || this.#isCloseReported || this.#closeResult !== null || bytes.length === 0
    ) return true;
    this.#socket.write(bytes);
    // `writableLength` is zero only after the kernel has accepted all the bytes.
    return this.#socket.writableLength === 0;
  }

  unref(): void {
    if (!this.#isClosing) this.#socket.unref();
  }

  pause(): void {
    if (!this.#isClosing) this.#input.pause();
  }

  /** Does nothing before `start`, because the data would be lost without a handler. */
  resume(): void {
    if (!this.#isClosing && this.#handler !== null) this.#input.resume();
  }

  setPaced(isPaced: boolean): void {
    if (!this.#isClosing) this.#input.setPaced(isPaced);
  }

  liftUnsentLimit(): void {
    // The handle of a TLS socket wraps that of its TCP socket.
    const { _handle } = this.#socket as { _handle?: SocketHandle & { _parent?: SocketHandle } };
    liftUnsentLimit(_handle?._parent ?? _handle);
  }

  close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    // Keep the process alive until the buffered data has been sent.
    this.#socket.ref();
    this.#input.setPaced(this.#acceptedConnection !== null);
    this.#input.resume();
    this.#startLingerTimer();
    this.#socket.end();
  }

  destroy(): void {
    this.#isClosing = true;
    this.#socket.destroy();
  }

  protected pauseSocket(): void {
    this.#socket.pause();
  }

  protected resumeSocket(): void {
    this.#socket.resume();
  }

  #reportClosed(error: Error | null): void {
    if (this.#isCloseReported) return;
    this.#closeResult ??= { error };
    if (this.#handler === null) return;
    this.#isCloseReported = true;
    this.#handler.closed(this.#isClosing ? null : this.#closeResult.error);
  }

  #startLingerTimer(): void {
    if (this.#socket.destroyed) return;
    this.#lingerTimer ??= new Linger(this.#acceptedConnection, () => this.#socket.destroy());
  }
}
