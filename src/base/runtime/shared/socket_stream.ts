/**
 * A connection over a socket of node:net or node:tls.
 *
 * How a stream ends. The other side's FIN ends the stream at once: `closed(null)`; what was written
 * before is still sent, then this side sends its FIN. A local `close` sends what was written and
 * the FIN, and reads and drops what still arrives until the other side's FIN: closing a socket with
 * unread bytes would make the kernel send a reset, which destroys what the other side has not read
 * yet. All that has {@linkcode LINGER_MS}, then the socket is destroyed: a side that has stopped
 * reading must not keep this process from ending.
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

/** How long a socket that is to close has for what is unsent and for the other side's FIN. */
export const LINGER_MS = 2_000;

/** A dial that has begun. */
export interface Dialing {
  readonly socket: net.Socket;
  /** The socket's event when the connection stands. */
  readonly opened: "connect" | "secureConnect";
  /** The connection, once it stands. Throws where the other side cannot be trusted. */
  readonly open: () => ByteStream;
}

/** Ends an accepted socket where the other side takes nothing any more. */
export function watchAccepted(socket: net.Socket): void {
  socket.once("close", watchSocket(socket, () => void socket.destroy()));
}

/** A connection over a socket of node:net or node:tls. */
export class SocketStream implements ByteStream {
  readonly remoteAddress: string;
  readonly certificate: PeerCertificate | null;
  readonly #socket: net.Socket;
  #handler: ByteStreamHandler | null = null;
  /** Set once the stream ended by itself; kept until there is a handler to tell. */
  #ending: { readonly error: Error | null } | null = null;
  /** Whether the handler was told, after which it hears nothing. */
  #ended = false;
  /** Whether `close` or `destroy` was called, after which nothing is written or delivered. */
  #closing = false;
  #lingerTimer: ReturnType<typeof setTimeout> | null = null;

  /**
   * Takes over a connected socket.
   *
   * @param certificate Who the other side is, where the socket encrypts.
   */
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

  /** Bytes that the operating system has not taken yet. */
  get writeBufferedBytes(): number {
    return this.#socket.writableLength;
  }

  /** Starts delivery. */
  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
    const ending = this.#ending;
    if (ending !== null) {
      // It ended before anybody listened; not from within start, which its caller has to finish.
      queueMicrotask(() => this.#end(ending.error));
      return;
    }
    this.#socket.on("data", (chunk: Uint8Array) => {
      if (!this.#closing && !this.#ended) handler.data(plainBytes(chunk));
    });
  }

  /** Sends bytes; ignored after the end. */
  write(bytes: Uint8Array): boolean {
    if (this.#closing || this.#ended || this.#ending !== null || bytes.length === 0) return true;
    this.#socket.write(bytes);
    // Counted until the system has taken all of them.
    return this.#socket.writableLength === 0;
  }

  /** Has the process end without waiting for the connection. */
  unref(): void {
    if (!this.#closing) this.#socket.unref();
  }

  /** Stops reading. */
  pause(): void {
    if (!this.#closing) this.#socket.pause();
  }

  /** Reads again. */
  resume(): void {
    if (!this.#closing && this.#handler !== null) this.#socket.resume();
  }

  /** Sends what was written, then closes. */
  close(): void {
    if (this.#closing) return;
    this.#closing = true;
    // What was written is still to be sent.
    this.#socket.ref();
    this.#socket.resume();
    this.#linger();
    this.#socket.end();
  }

  /** Closes at once. */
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

  /** Gives the other side a while to end its half, and this side's rest a while to be sent. */
  #linger(): void {
    if (this.#lingerTimer !== null || this.#socket.destroyed) return;
    this.#lingerTimer = setTimeout(() => this.#socket.destroy(), LINGER_MS);
  }
}
