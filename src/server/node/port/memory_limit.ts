/**
 * Limits the total memory that client connections use for pending requests and unread responses.
 * Each connection has its own limits, but there may be thousands of connections.
 *
 * If the total exceeds the limit, the node closes connections of the client that uses the most
 * memory, largest first. Other clients are not affected. The total is computed periodically,
 * because counting every byte would slow down every request. It is also computed before a large
 * response is queued behind other responses.
 *
 * @module
 */
import { CLIENTS_HELD_BYTES_MAX } from "../../../base/limits.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { Clock, MemoryGauge, TimerHandle } from "../../../base/runtime/runtime.ts";
import { LargeRequests } from "./large_requests.ts";

const CHECK_MS = 250;

/** A client connection whose memory counts towards the limit. */
export interface BufferHolder {
  /** The name in the client's certificate, or its address if it has no certificate. */
  readonly clientName?: string | undefined;
  /** An estimate. */
  readonly heldBytes: number;
  cut(): void;
}

export class MemoryLimit {
  readonly largeRequests: LargeRequests;
  readonly #bufferHolders = new Set<BufferHolder>();
  readonly #clock: Clock;
  readonly #reports: LimitReports;
  #timer: TimerHandle | null = null;

  constructor(clock: Clock, reports: LimitReports, memory?: MemoryGauge) {
    this.largeRequests = new LargeRequests(clock, reports, memory);
    this.#clock = clock;
    this.#reports = reports;
  }

  get heldBytes(): number {
    let heldBytes = 0;
    for (const holder of this.#bufferHolders) heldBytes += holder.heldBytes;
    return heldBytes;
  }

  get isReached(): boolean {
    return this.heldBytes > CLIENTS_HELD_BYTES_MAX;
  }

  add(holder: BufferHolder): void {
    this.#bufferHolders.add(holder);
  }

  delete(holder: BufferHolder): void {
    this.#bufferHolders.delete(holder);
  }

  /** Call this when a connection buffers data. The checks stop when no data is buffered. */
  startChecks(): void {
    this.#timer ??= this.#clock.setTimer(() => {
      this.#timer = null;
      this.#enforceLimit();
    }, CHECK_MS);
  }

  stop(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
  }

  #enforceLimit(): void {
    let heldBytes = 0;
    const clients = new Map<string, number>();
    for (const { clientName = "", heldBytes: bytes } of this.#bufferHolders) {
      heldBytes += bytes;
      clients.set(clientName, (clients.get(clientName) ?? 0) + bytes);
    }
    if (heldBytes > 0) this.startChecks();
    if (heldBytes <= CLIENTS_HELD_BYTES_MAX) return;
    const [client, bytes] = [...clients].reduce((a, b) => b[1] > a[1] ? b : a);
    const reason = `this client uses ${bytes} of the ${heldBytes} bytes buffered for all clients`;
    const fix = "check this client: it sends incomplete requests, or does not read its responses";
    const largestFirst = [...this.#bufferHolders]
      .filter(({ clientName = "" }) => clientName === client)
      .toSorted((a, b) => b.heldBytes - a.heldBytes);
    for (const holder of largestFirst) {
      if (heldBytes <= CLIENTS_HELD_BYTES_MAX) return;
      heldBytes -= holder.heldBytes;
      this.#reports.reportRejection("bytes_of_clients", { client, reason, fix });
      holder.cut();
    }
  }
}
