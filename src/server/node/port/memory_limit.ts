/**
 * The limit on the memory that the connections of all clients take in a node: requests that are not
 * answered, and answers that are not read. Each connection has bounds of its own, but there may be
 * thousands.
 *
 * Beyond the limit the client that holds most loses connections, the largest first, and all others
 * are served on. The sum is taken from time to time, as to count each byte would cost every
 * request, and before another large answer has to wait behind others.
 *
 * @module
 */
import { CLIENTS_HELD_BYTES_MAX } from "../../../base/limits.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";

/** How often the sum is taken, in milliseconds. */
const CHECK_MS = 250;

/** A connection. */
export interface Holder {
  /** The name in the certificate of the client, else its address. */
  readonly clientName?: string | undefined;
  /** About what it takes in memory. */
  readonly heldBytes: number;
  /** Ends it at once. */
  cut(): void;
}

export class MemoryLimit {
  readonly #holders = new Set<Holder>();
  readonly #clock: Clock;
  readonly #reports: LimitReports;
  #timer: TimerHandle | null = null;

  /** Nobody is connected. */
  constructor(clock: Clock, reports: LimitReports) {
    this.#clock = clock;
    this.#reports = reports;
  }

  /** What all of them hold now. */
  get heldBytes(): number {
    let heldBytes = 0;
    for (const holder of this.#holders) heldBytes += holder.heldBytes;
    return heldBytes;
  }

  /** Whether nothing more should be held. */
  get isReached(): boolean {
    return this.heldBytes > CLIENTS_HELD_BYTES_MAX;
  }

  /** A connection has begun. */
  add(holder: Holder): void {
    this.#holders.add(holder);
  }

  /** A connection has ended. */
  delete(holder: Holder): void {
    this.#holders.delete(holder);
  }

  /** A connection holds something: the sum is taken from now on, until none does. */
  begin(): void {
    this.#timer ??= this.#clock.setTimer(() => {
      this.#timer = null;
      this.#look();
    }, CHECK_MS);
  }

  /** Looks no more. */
  stop(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
  }

  #look(): void {
    let heldBytes = 0;
    const clients = new Map<string, number>();
    for (const { clientName = "", heldBytes: bytes } of this.#holders) {
      heldBytes += bytes;
      clients.set(clientName, (clients.get(clientName) ?? 0) + bytes);
    }
    if (heldBytes > 0) this.begin();
    if (heldBytes <= CLIENTS_HELD_BYTES_MAX) return;
    const [client, bytes] = [...clients].reduce((a, b) => b[1] > a[1] ? b : a);
    const reason = `this client uses ${bytes} of the ${heldBytes} bytes buffered for all clients`;
    const fix = "check this client: it sends incomplete requests, or does not read its responses";
    const largestFirst = [...this.#holders]
      .filter(({ clientName = "" }) => clientName === client)
      .toSorted((a, b) => b.heldBytes - a.heldBytes);
    for (const holder of largestFirst) {
      if (heldBytes <= CLIENTS_HELD_BYTES_MAX) return;
      heldBytes -= holder.heldBytes;
      this.#reports.refused("bytes_of_clients", { client, reason, fix });
      holder.cut();
    }
  }
}
