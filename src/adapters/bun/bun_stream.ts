/**
 * A `ByteStream` over a native Bun socket. It follows the rules for closing a connection that
 * socket_stream.ts describes.
 *
 * @module
 */
import { joinAddress } from "../../base/address.ts";
import { plainBytes } from "../../base/bytes.ts";
import { KEEP_ALIVE_MS } from "../../base/limits.ts";
import type { ByteStream, ByteStreamHandler, PeerCertificate } from "../../base/runtime/runtime.ts";
import { SocketInput } from "../tcp/input_pacing.ts";
import { Linger } from "../tcp/linger.ts";
import {
  type AcceptedConnection,
  acceptedConnections,
  watchForStall,
} from "../tcp/stalled_connections.ts";
import { liftUnsentLimit } from "../process/system_calls.ts";
import { networkError } from "../system_error.ts";

interface BunStreamOptions {
  readonly certificate?: PeerCertificate | null;
  /**
   * True if outbound. Only inbound connections can be half-closed, and are monitored for stalls.
   */
  readonly isDialed?: boolean;
}

export class BunStream implements ByteStream, BunSocketEvents {
  readonly remoteAddress: string;
  readonly certificate: PeerCertificate | null;
  readonly #socket: BunSocket;
  readonly #input: SocketInput;
  readonly #acceptedConnection: AcceptedConnection | null;
  /** The chunks that the kernel has not accepted yet. */
  readonly #writeQueue: Uint8Array[] = [];
  #queuedBytes = 0;
  #handler: ByteStreamHandler | null = null;
  /** True after `handler.closed` was called. */
  #isCloseReported = false;
  /** True after `close` or `destroy` was called. No more data is written or delivered. */
  #isClosing = false;
  #isClosed = false;
  #hasRemoteEnded = false;
  /** True if the FIN has been sent, or will be sent after the queued data. */
  #isSendingFin = false;
  #lingerTimer: Linger | null = null;
  /** The chunks that arrived before `start`. Reading is paused until they are delivered. */
  readonly #chunksBeforeStart: Uint8Array[] = [];
  /** Stores how the stream ended, in case no handler is attached yet. */
  #closeResult: { readonly error: Error | null } | null = null;

  constructor(socket: BunSocket, { certificate = null, isDialed = false }: BunStreamOptions = {}) {
    this.#socket = socket;
    this.#input = new SocketInput(socket);
    socket.data = this;
    this.certificate = certificate;
    this.remoteAddress = remoteAddressOf(socket);
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    this.#acceptedConnection = isDialed ? null : watchForStall(socket, this);
  }

  get writeBufferedBytes(): number {
    return this.#queuedBytes;
  }

  get heldTurnCount(): number {
    return this.#input.heldTurnCount;
  }

  start(handler: ByteStreamHandler): void {
    const hasEvents = this.#chunksBeforeStart.length > 0 || this.#closeResult !== null ||
      this.#hasRemoteEnded;
    if (!hasEvents) return void (this.#handler = handler);
    // The handler must not be called before `start` returns.
    queueMicrotask(() => {
      this.#handler = handler;
      this.resume();
      // Bypass `received`, in which a subclass may queue these chunks behind later events.
      for (const chunk of this.#chunksBeforeStart.splice(0)) this.#deliver(chunk);
      if (this.#closeResult !== null) this.#reportClosed(this.#closeResult.error);
      else if (this.#hasRemoteEnded) this.#onRemoteEnd();
    });
  }

  write(bytes: Uint8Array): boolean {
    if (this.#isClosing || this.#isClosed || this.#closeResult !== null) return true;
    if (bytes.length === 0) return true;
    const taken = this.#writeQueue.length === 0 ? Math.max(0, this.#socket.write(bytes)) : 0;
    if (taken === bytes.length) return true;
    this.#writeQueue.push(taken === 0 ? bytes : bytes.subarray(taken));
    this.#queuedBytes += bytes.length - taken;
    return false;
  }

  unref(): void {
    if (!this.#isClosing) this.#socket.unref();
  }

  pause(): void {
    if (!this.#isClosing) this.#input.pause();
  }

  resume(): void {
    if (!this.#isClosing) this.#input.resume();
  }

  setPaced(isPaced: boolean): void {
    if (!this.#isClosing) this.#input.setPaced(isPaced);
  }

  liftUnsentLimit(): void {
    liftUnsentLimit(this.#socket);
    if (this.#writeQueue.length > 0) this.drained();
  }

  close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    // Keep the process alive until the queued data has been sent.
    this.#socket.ref();
    this.#input.setPaced(this.#acceptedConnection !== null);
    this.#input.resume();
    this.#startLingerTimer();
    this.#sendFinAfterFlush();
  }

  destroy(): void {
    this.#isClosing = true;
    if (this.#isClosed) return;
    // A reset would discard the kernel's send buffer, which can hold the end of a response.
    const isFinished = this.#isSendingFin && this.#writeQueue.length === 0;
    if (this.#acceptedConnection === null || isFinished) this.#socket.close();
    else this.#socket.terminate();
  }

  received(chunk: Uint8Array): void {
    this.#deliver(chunk);
  }

  #deliver(chunk: Uint8Array): void {
    this.#input.onInput();
    if (this.#isClosing || this.#isCloseReported) {
      if (this.#lingerTimer !== null) this.#lingerTimer.hasDiscardedInput = true;
      return;
    }
    if (this.#handler !== null) return this.#handler.data(plainBytes(chunk));
    this.#chunksBeforeStart.push(chunk);
    this.pause();
  }

  drained(): void {
    for (let bytes = this.#writeQueue[0]; bytes !== undefined; bytes = this.#writeQueue[0]) {
      // `write` returns -1 on a closed socket, which the `close` callback reports.
      const taken = Math.max(0, this.#socket.write(bytes));
      this.#queuedBytes -= taken;
      if (taken < bytes.length) {
        this.#writeQueue[0] = bytes.subarray(taken);
        return;
      }
      this.#writeQueue.shift();
    }
    if (this.#isSendingFin) this.#socket.shutdown();
  }

  remoteEnded(): void {
    this.#hasRemoteEnded = true;
    this.#input.onEnd();
    if (this.#handler !== null || this.#acceptedConnection === null) this.#onRemoteEnd();
  }

  #onRemoteEnd(): void {
    const isAccepted = this.#acceptedConnection !== null;
    if (isAccepted && !this.#isClosing && this.#handler?.halfClosed !== undefined) {
      return this.#handler.halfClosed();
    }
    this.#startLingerTimer();
    if (isAccepted && this.#writeQueue.length > 0) this.#isClosing = true;
    else this.#reportClosed(null);
    this.#sendFinAfterFlush();
  }

  #sendFinAfterFlush(): void {
    if (this.#isSendingFin || this.#isClosed) return;
    this.#isSendingFin = true;
    if (this.#writeQueue.length === 0) this.#socket.shutdown();
  }

  #startLingerTimer(): void {
    if (this.#isClosed) return;
    this.#lingerTimer ??= new Linger(this.#acceptedConnection, () => this.destroy());
  }

  closed(error: Error | null): void {
    if (this.#acceptedConnection !== null) acceptedConnections.remove(this.#acceptedConnection);
    this.#isClosed = true;
    this.#input.onEnd();
    // Pending requests may refer to this stream for a long time, and no budget counts it any more.
    this.#writeQueue.length = 0;
    this.#queuedBytes = 0;
    this.#lingerTimer?.cancel();
    const failure = error === null
      ? null
      : networkError(`Connection to "${this.remoteAddress}" failed`, error);
    // Defer, because the handler may have called `terminate`, which calls this synchronously.
    queueMicrotask(() => this.#reportClosed(this.#isClosing ? null : failure));
  }

  #reportClosed(error: Error | null): void {
    this.#closeResult ??= { error };
    if (this.#isCloseReported || this.#handler === null) return;
    this.#isCloseReported = true;
    this.#handler.closed(this.#closeResult.error);
  }
}

export function remoteAddressOf(socket: BunSocket): string {
  return joinAddress({ host: socket.remoteAddress ?? "?", port: socket.remotePort ?? 0 });
}

/**
 * Rethrows an exception as an uncaught error, because it is a bug that must stop the process. Bun
 * would otherwise pass it to the socket's `error` callback.
 */
function rethrowAsUncaught(callback: () => void): void {
  try {
    callback();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

export interface BunSocketEvents {
  received(chunk: Uint8Array): void;
  drained(): void;
  remoteEnded(): void;
  closed(error: Error | null): void;
}

/** Forwards each event to `socket.data`, which `enter` must set for each new socket. */
export function socketHandler(enter: (socket: BunSocket) => void): BunSocketHandler {
  return {
    binaryType: "uint8array",
    open: (socket) => rethrowAsUncaught(() => enter(socket)),
    data: (socket, chunk) => rethrowAsUncaught(() => socket.data.received(chunk)),
    drain: (socket) => socket.data.drained(),
    end: (socket) => rethrowAsUncaught(() => socket.data.remoteEnded()),
    close: (socket, error) => socket.data.closed(error ?? null),
    // System errors are reported through `close`, and `guard` catches exceptions.
    error: () => {},
  };
}

export interface BunSocket {
  /** The receiver of this socket's events. */
  data: BunSocketEvents;
  readonly fd?: number;
  readonly localAddress: string | undefined;
  readonly localPort: number;
  /** The remote address and port are undefined after a reset. */
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  /** The total number of bytes that the kernel has accepted. */
  readonly bytesWritten: number;
  setNoDelay(on: boolean): void;
  setKeepAlive(on: boolean, delayMs: number): void;
  /** Returns the number of bytes that the kernel accepted, or -1 if the socket is closed. */
  write(bytes: Uint8Array): number;
  pause(): void;
  resume(): void;
  ref(): void;
  unref(): void;
  /** Sends the FIN. If the peer's FIN has already arrived, this closes the socket. */
  shutdown(): void;
  /** Closes the socket. The kernel still sends the data in its buffer. */
  close(): void;
  /** Closes the socket with a TCP reset. Calls the `close` callback synchronously. */
  terminate(): void;
}

export interface BunSocketHandler {
  /** Converting a Buffer to a plain Uint8Array would cost more than Bun's copy does. */
  readonly binaryType: "uint8array";
  open(socket: BunSocket): void;
  /** Receives a private copy of the data. */
  data(socket: BunSocket, chunk: Uint8Array): void;
  drain(socket: BunSocket): void;
  /** Called when the remote side's FIN arrives. */
  end(socket: BunSocket): void;
  close(socket: BunSocket, error?: Error): void;
  error(socket: BunSocket, error: Error): void;
}
