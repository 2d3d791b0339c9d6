/**
 * A `ByteStream` over a node:net or node:tls socket.
 *
 * A stream ends in one of two ways:
 *
 * - If the peer's FIN arrives, the handler gets `closed(null)` immediately. Data that was already
 *   written is still sent, followed by this side's FIN.
 * - A local `close` sends the written data and a FIN, then discards incoming data until the peer's
 *   FIN arrives. Closing a socket with unread data would make the kernel send a reset, which
 *   destroys data that the peer has not read yet.
 *
 * In both cases the socket is destroyed after {@linkcode LINGER_MS}, so that a peer that has
 * stopped reading cannot keep this process alive.
 *
 * @module
 */
import type * as net from "node:net";
import { clearTimeout, setTimeout } from "node:timers";
import { joinAddress } from "../../address.ts";
import { plainBytes } from "../../bytes.ts";
import { KEEP_ALIVE_MS } from "../../limits.ts";
import type { ByteStream, ByteStreamHandler, PeerCertificate } from "../runtime.ts";
import { watchSocket } from "./stalled_connections.ts";
import { networkError } from "./system_error.ts";

/** How long a closing socket may take to flush its data and receive the peer's FIN. */
export const LINGER_MS = 2_000;

export interface Dialing {
  readonly socket: net.Socket;
  /** The event that signals an established connection. */
  readonly opened: "connect" | "secureConnect";
  /** Call it after that event. Throws if the peer's certificate is rejected. */
  readonly open: () => ByteStream;
}

export function watchAccepted(socket: net.Socket): void {
  socket.once("close", watchSocket(socket, () => void socket.destroy()));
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
  #lingerTimer: ReturnType<typeof setTimeout> | null = null;

  constructor(socket: net.Socket, certificate: PeerCertificate | null = null) {
    this.#socket = socket;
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
      this.#end(null);
      this.#linger();
    });
    socket.on("close", () => {
      this.#end(null);
      if (this.#lingerTimer !== null) clearTimeout(this.#lingerTimer);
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
    if (this.#lingerTimer !== null || this.#socket.destroyed) return;
    this.#lingerTimer = setTimeout(() => this.#socket.destroy(), LINGER_MS);
  }
}
