/**
 * A connection over a socket of Bun's own. It ends as socket_stream.ts describes; the two share no
 * code but keep one contract.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { joinAddress } from "../../address.ts";
import { plainBytes } from "../../bytes.ts";
import { KEEP_ALIVE_MS } from "../../limits.ts";
import type { ByteStream, ByteStreamHandler, PeerCertificate } from "../runtime.ts";
import { LINGER_MS } from "../shared/socket_stream.ts";
import { watchSocket } from "../shared/stalled_connections.ts";
import { networkError } from "../shared/system_error.ts";

interface BunStreamOptions {
  /** Who the other side is, where the socket encrypts. */
  readonly certificate?: PeerCertificate | null;
  /** Only one that was accepted is ever reset, or ends where the other side takes nothing more. */
  readonly isDialed?: boolean;
}

export class BunStream implements ByteStream, BunSocketEvents {
  readonly remoteAddress: string;
  readonly certificate: PeerCertificate | null;
  readonly #socket: BunSocket;
  readonly #isDialed: boolean;
  /** What the kernel did not take yet, in order; `drain` says when it does. */
  readonly #queue: Uint8Array[] = [];
  /** The sum of the lengths in the queue. */
  #queuedBytes = 0;
  #handler: ByteStreamHandler | null = null;
  /** Whether the handler was told of the end, after which it hears nothing. */
  #ended = false;
  /** Whether `close` or `destroy` was called, after which nothing is written or delivered. */
  #closing = false;
  /** Whether the socket is gone. */
  #gone = false;
  /** Whether the FIN is sent, or due as soon as the queue is empty. */
  #finishing = false;
  #lingerTimer: ReturnType<typeof setTimeout> | null = null;
  /** Ends the watch over a stalled connection. */
  readonly #unwatch: () => void;
  /** What came before anybody listened; reading pauses then. */
  readonly #early: Uint8Array[] = [];
  /** Set once the stream ended by itself; kept until there is a handler to tell. */
  #ending: { readonly error: Error | null } | null = null;

  /** Takes over an open socket, and hears its events; see {@linkcode BunSocket.data}. */
  constructor(socket: BunSocket, { certificate = null, isDialed = false }: BunStreamOptions = {}) {
    this.#socket = socket;
    this.#isDialed = isDialed;
    socket.data = this;
    this.certificate = certificate;
    this.remoteAddress = remoteAddressOf(socket);
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    this.#unwatch = isDialed ? () => {} : watchSocket(socket, () => this.destroy());
  }

  /** Bytes that the kernel has not taken yet. */
  get writeBufferedBytes(): number {
    return this.#queuedBytes;
  }

  /** Starts delivery. */
  start(handler: ByteStreamHandler): void {
    if (this.#early.length === 0 && this.#ending === null) return void (this.#handler = handler);
    // Not from within start, which its caller has to finish.
    queueMicrotask(() => {
      this.#handler = handler;
      this.resume();
      for (const chunk of this.#early.splice(0)) this.received(chunk);
      if (this.#ending !== null) this.#end(this.#ending.error);
    });
  }

  /** Sends bytes; ignored after the end. */
  write(bytes: Uint8Array): boolean {
    if (this.#closing || this.#ending !== null || bytes.length === 0) return true;
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.length;
    if (this.#queue.length === 1) this.drained();
    return this.#queue.length === 0;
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
    if (!this.#closing) this.#socket.resume();
  }

  /** Sends what was written, then closes. */
  close(): void {
    if (this.#closing) return;
    this.#closing = true;
    // What was written is still to be sent.
    this.#socket.ref();
    this.#socket.resume();
    this.#linger();
    this.#finish();
  }

  /** Closes at once. */
  destroy(): void {
    this.#closing = true;
    if (this.#gone) return;
    // As on node:net. A reset would drop what the kernel has taken, and be a failure over there.
    if (this.#isDialed) this.#socket.close();
    else this.#socket.terminate();
  }

  /** Bytes have come. */
  received(chunk: Uint8Array): void {
    if (this.#closing || this.#ended) return;
    if (this.#handler !== null) return this.#handler.data(plainBytes(chunk));
    this.#early.push(chunk);
    this.pause();
  }

  /** The kernel takes bytes again. */
  drained(): void {
    for (let bytes = this.#queue[0]; bytes !== undefined; bytes = this.#queue[0]) {
      // The socket may be closed, which its own callback tells; nothing is taken then.
      const taken = Math.max(0, this.#socket.write(bytes));
      this.#queuedBytes -= taken;
      if (taken < bytes.length) {
        this.#queue[0] = bytes.subarray(taken);
        return;
      }
      this.#queue.shift();
    }
    if (this.#finishing) this.#socket.shutdown();
  }

  /** The other side sends no more. */
  otherSideEnded(): void {
    this.#linger();
    this.#end(null);
    this.#finish();
  }

  /** Sends the FIN once everything written is sent. */
  #finish(): void {
    if (this.#finishing || this.#gone) return;
    this.#finishing = true;
    if (this.#queue.length === 0) this.#socket.shutdown();
  }

  /**
   * Gives the other side a while to end its half, and this side's rest a while to be sent. What the
   * kernel has by then it goes on to send to a slow reader, as on node:net: a reset would drop it.
   */
  #linger(): void {
    if (this.#lingerTimer !== null || this.#gone) return;
    this.#lingerTimer = setTimeout(() => {
      this.#closing = true;
      if (this.#queue.length === 0) this.#socket.close();
      this.destroy();
    }, LINGER_MS);
  }

  /** The socket is gone. */
  closed(error: Error | null): void {
    this.#unwatch();
    this.#gone = true;
    if (this.#lingerTimer !== null) clearTimeout(this.#lingerTimer);
    const failure = error === null
      ? null
      : networkError(`Connection to "${this.remoteAddress}" failed`, error);
    // Bun calls this from within terminate, which the handler may have called itself.
    queueMicrotask(() => this.#end(this.#closing ? null : failure));
  }

  #end(error: Error | null): void {
    this.#ending ??= { error };
    if (this.#ended || this.#handler === null) return;
    this.#ended = true;
    this.#handler.closed(this.#ending.error);
  }
}

/** `HOST:PORT` of the other side, which may have reset the connection before anybody asked. */
export function remoteAddressOf(socket: BunSocket): string {
  return joinAddress({ host: socket.remoteAddress ?? "?", port: socket.remotePort ?? 0 });
}

/**
 * Runs a callback of the program. What it throws is a defect and must stop the program, as it does
 * on node:net; Bun would hand it to the socket's `error` callback.
 */
function guard(callback: () => void): void {
  try {
    callback();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

/** Hears what happens on a socket. */
export interface BunSocketEvents {
  received(chunk: Uint8Array): void;
  drained(): void;
  otherSideEnded(): void;
  closed(error: Error | null): void;
}

/** The callbacks of all sockets of a listener: `enter` says who hears of a new one. */
export function socketHandler(enter: (socket: BunSocket) => void): BunSocketHandler {
  return {
    binaryType: "uint8array",
    open: (socket) => guard(() => enter(socket)),
    data: (socket, chunk) => guard(() => socket.data.received(chunk)),
    drain: (socket) => socket.data.drained(),
    end: (socket) => guard(() => socket.data.otherSideEnded()),
    close: (socket, error) => socket.data.closed(error ?? null),
    // System errors come with `close`, and what the handler throws does not get here.
    error: () => {},
  };
}

/** A connection of Bun. */
export interface BunSocket {
  /** Who hears of it; set before anything can happen on it. */
  data: BunSocketEvents;
  readonly localPort: number;
  /** Neither is known of a connection that was reset. */
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  /** What the kernel has taken. */
  readonly bytesWritten: number;
  setNoDelay(on: boolean): void;
  /** Has the kernel probe a connection that was at rest for `delayMs`. */
  setKeepAlive(on: boolean, delayMs: number): void;
  /** Gives bytes to the kernel; returns how many it took, −1 where the socket is closed. */
  write(bytes: Uint8Array): number;
  pause(): void;
  resume(): void;
  ref(): void;
  unref(): void;
  /** Sends the FIN. Where the other side's was seen, this closes. */
  shutdown(): void;
  /** Closes, and leaves what the kernel has taken to it. */
  close(): void;
  /** Closes with a reset. Calls `close` before it returns. */
  terminate(): void;
}

/** The callbacks of all connections of a listener. */
export interface BunSocketHandler {
  /** A Buffer would have to be made a plain array, which costs more than the copy. */
  readonly binaryType: "uint8array";
  open(socket: BunSocket): void;
  /** The chunk is a copy of its own. What this throws goes to `error`. */
  data(socket: BunSocket, chunk: Uint8Array): void;
  /** The kernel takes bytes again. */
  drain(socket: BunSocket): void;
  /** The other side's FIN. */
  end(socket: BunSocket): void;
  close(socket: BunSocket, error?: Error): void;
  error(socket: BunSocket, error: Error): void;
}
