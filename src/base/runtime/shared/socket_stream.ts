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
import { joinAddress } from "../../address.ts";
import { plainBytes } from "../../bytes.ts";
import { KEEP_ALIVE_MS } from "../../limits.ts";
import type { ByteStream, ByteStreamHandler, PeerCertificate } from "../runtime.ts";
import { Linger } from "./linger.ts";
import {
  type AcceptedConnection,
  acceptedConnections,
  watchSocket,
} from "./stalled_connections.ts";
import { networkError } from "./system_error.ts";

export interface Dialing {
  readonly socket: net.Socket;
  /** The event that signals an established connection. */
  readonly opened: "connect" | "secureConnect";
  /** Call it after that event. Throws if the peer's certificate is rejected. */
  readonly open: () => ByteStream;
}

export interface SocketStreamOptions {
  readonly certificate?: PeerCertificate | null;
  /** True if inbound. Only inbound connections can be half-closed, and are monitored for stalls. */
  readonly isAccepted?: boolean;
}

export class SocketStream implements ByteStream {
  readonly remoteAddress: string;
  readonly certificate: PeerCertificate | null;
  readonly #socket: net.Socket;
  #handler: ByteStreamHandler | null = null;
  /** Stores how the stream ended, in case no handler is attached yet. */
  #ending: { readonly error: Error | null } | null = null;
  /** True after `handler.closed` was called. */
  #ended = false;
  /** True after `close` or `destroy` was called. No more data is written or delivered. */
  #closing = false;
  readonly #accepted: AcceptedConnection | null;
  #lingering: Linger | null = null;

  constructor(socket: net.Socket, options: SocketStreamOptions = {}) {
    const { certificate = null, isAccepted = false } = options;
    this.#socket = socket;
    this.#accepted = isAccepted ? watchSocket(socket, this) : null;
    socket.allowHalfOpen = isAccepted;
    this.certificate = certificate;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    this.remoteAddress = joinAddress({
      host: socket.remoteAddress ?? "?",
      port: socket.remotePort ?? 0,
    });
    socket.on("error", (error: Error) => {
      this.#end(networkError(`Connection to "${this.remoteAddress}" failed`, error));
    });
    socket.on("end", () => {
      if (!isAccepted) {
        this.#end(null);
        this.#linger();
      } else if (!this.#closing && this.#handler?.halfClosed !== undefined) {
        this.#handler.halfClosed();
      } else {
        if (socket.writableLength === 0) this.#end(null);
        this.close();
      }
    });
    socket.on("close", () => {
      this.#end(null);
      this.#lingering?.cancel();
      if (this.#accepted !== null) acceptedConnections.remove(this.#accepted);
    });
  }

  get writeBufferedBytes(): number {
    return this.#socket.writableLength;
  }

  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
    const ending = this.#ending;
    if (ending !== null) {
      // The handler must not be called before `start` returns.
      queueMicrotask(() => this.#end(ending.error));
      return;
    }
    this.#socket.on("data", (chunk: Uint8Array) => {
      if (!this.#closing && !this.#ended) handler.data(plainBytes(chunk));
      else if (this.#lingering !== null) this.#lingering.hasReceived = true;
    });
  }

  write(bytes: Uint8Array): boolean {
    if (this.#closing || this.#ended || this.#ending !== null || bytes.length === 0) return true;
    this.#socket.write(bytes);
    // `writableLength` is zero only after the kernel has accepted all the bytes.
    return this.#socket.writableLength === 0;
  }

  unref(): void {
    if (!this.#closing) this.#socket.unref();
  }

  pause(): void {
    if (!this.#closing) this.#socket.pause();
  }

  /** Does nothing before `start`, because the data would be lost without a handler. */
  resume(): void {
    if (!this.#closing && this.#handler !== null) this.#socket.resume();
  }

  close(): void {
    if (this.#closing) return;
    this.#closing = true;
    // Keep the process alive until the buffered data has been sent.
    this.#socket.ref();
    this.#socket.resume();
    this.#linger();
    this.#socket.end();
  }

  destroy(): void {
    this.#closing = true;
    this.#socket.destroy();
  }

  #end(error: Error | null): void {
    if (this.#ended) return;
    this.#ending ??= { error };
    if (this.#handler === null) return;
    this.#ended = true;
    this.#handler.closed(this.#closing ? null : this.#ending.error);
  }

  #linger(): void {
    if (this.#socket.destroyed) return;
    this.#lingering ??= new Linger(this.#accepted, () => this.#socket.destroy());
  }
}
