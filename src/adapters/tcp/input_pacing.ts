/**
 * Limits the time that one turn of the event loop spends on the input of _paced_ sockets.
 *
 * The runtime reads from every socket that has data before it runs a timer. With hundreds of busy
 * connections on a small machine, one turn takes seconds, and a lock renewal needs several turns.
 *
 * After `TURN_INPUT_MS`, all paced sockets are therefore held until the next turn. That starts a
 * _round_, in which each of them delivers input in at most one turn. The round ends with the first
 * turn that stays within the limit. Sockets that are not paced are read in every turn.
 *
 * A TLS handshake is not paced. On Bun, neither is the data that arrives together with it.
 *
 * @module
 */
import { setImmediate } from "node:timers";
import type { Clock } from "../../base/runtime/runtime.ts";

export const TURN_INPUT_MS = 50;

interface PausableSocket {
  pause(): void;
  resume(): void;
}

export class InputPacing {
  readonly #clock: Pick<Clock, "nowMs" | "defer">;
  readonly #inputs = new Set<SocketInput>();
  /** The inputs that wait for the next round. Outside a round, those of the current turn. */
  readonly #served = new Set<SocketInput>();
  /** The time of the turn's first input, or null before it. */
  #turnStartMs: number | null = null;
  #isTurnSpent = false;
  #isInRound = false;

  constructor(clock: Pick<Clock, "nowMs" | "defer">) {
    this.#clock = clock;
  }

  /** True while a silent socket may have unread input. */
  get isInRound(): boolean {
    return this.#isInRound;
  }

  /** During a round, a new socket is held. Otherwise new connections could prolong it forever. */
  add(input: SocketInput): void {
    if (this.#inputs.has(input)) return;
    this.#inputs.add(input);
    if (!this.#isInRound) return;
    this.#served.add(input);
    input.setHeld(true);
  }

  delete(input: SocketInput): void {
    this.#inputs.delete(input);
    this.#served.delete(input);
  }

  onInput(input: SocketInput): void {
    // Input from a held socket must not prolong the round. New sockets would starve all others.
    if (input.isHeld || !this.#inputs.has(input)) return;
    this.#served.add(input);
    const nowMs = this.#clock.nowMs();
    if (this.#turnStartMs === null && !this.#isInRound) this.#clock.defer(this.#endTurn);
    this.#turnStartMs ??= nowMs;
    if (nowMs - this.#turnStartMs < TURN_INPUT_MS) return;
    this.#isTurnSpent = this.#isInRound = true;
    for (const one of this.#inputs) one.setHeld(true);
  }

  readonly #endTurn = (): void => {
    const hasHeldInputs = this.#isInRound;
    this.#isInRound = this.#isTurnSpent;
    this.#isTurnSpent = false;
    this.#turnStartMs = null;
    if (this.#isInRound) this.#clock.defer(this.#endTurn);
    else this.#served.clear();
    if (!hasHeldInputs) return;
    for (const input of this.#inputs) input.setHeld(this.#served.has(input));
  };
}

/** All sockets of the process share one event loop. */
export const inputPacing: InputPacing = new InputPacing({
  nowMs: () => performance.now(),
  defer: setImmediate,
});

/** The reading side of one socket. It reads unless its stream has paused it, or the pacing holds it. */
export class SocketInput {
  /** See `ByteStream.heldTurnCount`. */
  heldTurnCount = 0;
  readonly #socket: PausableSocket;
  readonly #pacing: InputPacing;
  #isPaused = false;
  #isHeld = false;
  #hasEnded = false;

  constructor(socket: PausableSocket, pacing: InputPacing = inputPacing) {
    this.#socket = socket;
    this.#pacing = pacing;
  }

  get isHeld(): boolean {
    return this.#isHeld;
  }

  pause(): void {
    this.#isPaused = true;
    this.#socket.pause();
  }

  resume(): void {
    this.#isPaused = false;
    if (!this.#isHeld) this.#socket.resume();
  }

  setPaced(isPaced: boolean): void {
    if (isPaced && !this.#hasEnded) return this.#pacing.add(this);
    this.#pacing.delete(this);
    this.setHeld(false);
  }

  /** Call this before the stream handles a chunk. */
  onInput(): void {
    this.#pacing.onInput(this);
  }

  /** Call this after the peer's FIN, and after the socket has closed. */
  onEnd(): void {
    this.#hasEnded = true;
    this.#isHeld = false;
    this.#pacing.delete(this);
  }

  setHeld(isHeld: boolean): void {
    if (isHeld || this.#isHeld) this.heldTurnCount += 1;
    if (isHeld === this.#isHeld) return;
    this.#isHeld = isHeld;
    if (this.#isPaused) return;
    if (isHeld) this.#socket.pause();
    else this.#socket.resume();
  }
}
