/**
 * Limits how long a closing socket stays open to send its data and receive the peer's FIN.
 *
 * An outbound socket gets {@linkcode LINGER_MS}, so that a server cannot keep a client process
 * alive. An accepted socket stays open longer in two cases:
 *
 * - The client is still receiving a large response. The watchdog in stalled_connections.ts closes
 *   the socket after the client has received everything, or has stopped reading.
 * - The client is still sending, for example a request that was rejected early. Closing the socket
 *   would reset the connection before the client reads the response.
 *
 * Discarded input still costs memory and garbage collections. Hundreds of rejected uploads could
 * block the event loop for seconds. After the accepted sockets have together discarded 4 MiB, they
 * therefore all pause until the next timer runs.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import type { AcceptedConnection } from "./stalled_connections.ts";

export const LINGER_MS = 2_000;

/** Silence is counted in ticks, so that a stall of this process counts as one tick at most. */
const TICK_MS = 250;

/** Incoming data extends the wait only up to this time. */
const RECEIVING_MS_MAX = 30_000;

/** This much fits into the peer's receive buffer, so it arrives even if the peer reads slowly. */
const SMALL_BYTES = 64 * 1024;

export const DISCARDED_BYTES_PER_PAUSE: number = 4 * 1024 * 1024;

interface ClosingSocket {
  pause(): void;
  resume(): void;
  destroy(): void;
}

export class Linger {
  /** The lingers of all accepted sockets. The socket that has waited longest resumes first. */
  static readonly #accepted = new Set<Linger>();
  /** The input that those sockets have discarded since their last pause. */
  static #discardedBytes = 0;
  static #isPaused = false;
  #hasDiscardedInput = false;
  readonly #acceptedConnection: AcceptedConnection | null;
  readonly #socket: ClosingSocket;
  #timer: ReturnType<typeof setTimeout>;
  #waitedMs = 0;
  #idleMs = 0;

  /** `accepted` is null for an outbound socket. */
  constructor(accepted: AcceptedConnection | null, socket: ClosingSocket) {
    this.#acceptedConnection = accepted;
    this.#socket = socket;
    this.#timer = setTimeout(
      () => this.#checkLingerTimeout(),
      accepted === null ? LINGER_MS : TICK_MS,
    );
    if (accepted === null) return;
    Linger.#accepted.add(this);
    if (Linger.#isPaused) socket.pause();
  }

  onDiscarded(bytes: number): void {
    if (!Linger.#accepted.delete(this)) return;
    Linger.#accepted.add(this);
    this.#hasDiscardedInput = true;
    Linger.#discardedBytes += bytes;
    if (Linger.#discardedBytes >= DISCARDED_BYTES_PER_PAUSE) Linger.#pauseAllBriefly();
  }

  cancel(): void {
    clearTimeout(this.#timer);
    Linger.#accepted.delete(this);
  }

  static #pauseAllBriefly(): void {
    if (Linger.#isPaused) return;
    Linger.#isPaused = true;
    for (const linger of Linger.#accepted) linger.#socket.pause();
    setTimeout(() => {
      Linger.#isPaused = false;
      Linger.#discardedBytes = 0;
      for (const linger of [...Linger.#accepted]) {
        // Do not count the pause as idle time, because this socket may have unread input.
        linger.#hasDiscardedInput = true;
        linger.#socket.resume();
      }
    }, 0);
  }

  #checkLingerTimeout(): void {
    const accepted = this.#acceptedConnection;
    if (accepted === null) return this.#socket.destroy();
    this.#waitedMs += TICK_MS;
    this.#idleMs = this.#hasDiscardedInput ? 0 : this.#idleMs + TICK_MS;
    this.#hasDiscardedInput = false;
    if (this.#idleMs < LINGER_MS && this.#waitedMs < RECEIVING_MS_MAX) {
      this.#timer = setTimeout(() => this.#checkLingerTimeout(), TICK_MS);
    } else if (accepted.unsentBytes > 0 || accepted.writtenBytes > SMALL_BYTES) {
      accepted.isClosing = true;
    } else this.#socket.destroy();
  }
}
