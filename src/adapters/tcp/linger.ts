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
 * Discarded input still costs memory and garbage collections. A closing accepted socket is therefore
 * paced (input_pacing.ts).
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { inputPacing } from "./input_pacing.ts";
import type { AcceptedConnection } from "./stalled_connections.ts";

export const LINGER_MS = 2_000;

/** Silence is counted in ticks, so that a stall of this process counts as one tick at most. */
const TICK_MS = 250;

/** Incoming data extends the wait only up to this time. */
const RECEIVING_MS_MAX = 30_000;

/** This much fits into the peer's receive buffer, so it arrives even if the peer reads slowly. */
const SMALL_BYTES = 64 * 1024;

export class Linger {
  /** The stream sets this whenever it discards incoming data. */
  hasDiscardedInput = false;
  readonly #acceptedConnection: AcceptedConnection | null;
  readonly #closeSocket: () => void;
  #timer: ReturnType<typeof setTimeout>;
  #waitedMs = 0;
  #idleMs = 0;

  /** `accepted` is null for an outbound socket. */
  constructor(accepted: AcceptedConnection | null, close: () => void) {
    this.#acceptedConnection = accepted;
    this.#closeSocket = close;
    this.#timer = setTimeout(
      () => this.#checkLingerTimeout(),
      accepted === null ? LINGER_MS : TICK_MS,
    );
  }

  cancel(): void {
    clearTimeout(this.#timer);
  }

  #checkLingerTimeout(): void {
    const accepted = this.#acceptedConnection;
    if (accepted === null) return this.#closeSocket();
    this.#waitedMs += TICK_MS;
    const mayBeSending = this.hasDiscardedInput || inputPacing.isInRound;
    this.#idleMs = mayBeSending ? 0 : this.#idleMs + TICK_MS;
    this.hasDiscardedInput = false;
    if (this.#idleMs < LINGER_MS && this.#waitedMs < RECEIVING_MS_MAX) {
      this.#timer = setTimeout(() => this.#checkLingerTimeout(), TICK_MS);
    } else if (accepted.unsentBytes > 0 || accepted.writtenBytes > SMALL_BYTES) {
      accepted.isClosing = true;
    } else this.#closeSocket();
  }
}
