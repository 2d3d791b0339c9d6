/**
 * An additional listener for a node that listens on 0.0.0.0 but advertises an IPv6 address, or a
 * host name that has only IPv6 addresses. Without it, no other node could connect.
 *
 * It binds only the advertised addresses. Binding `::` would expose the port on every IPv6
 * interface, which an IPv4 firewall does not protect.
 *
 * @module
 */
import { hostOf, joinAddress } from "../../../base/address.ts";
import { errorMessage } from "../../../base/errors.ts";
import { ROUTE_CACHE_MS, ROUTE_RETRY_MS } from "../../../base/limits.ts";
import { NetworkError, type Routes, type TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import { ABSENT_CODES, type NamedListenerOptions, type OpenListener } from "./named_listener.ts";

export interface Ipv6ListenerOptions extends NamedListenerOptions<OpenListener> {
  readonly routes: Routes;
  readonly port: number;
}

export class Ipv6Listener {
  readonly #options: Ipv6ListenerOptions;
  readonly #listeners = new Map<string, OpenListener>();
  /** The hosts whose failure has been logged. */
  readonly #failedHosts = new Set<string>();
  /** The advertised host. Null until it is known, and after `close`. */
  #host: string | null = null;
  #isClosed = false;
  #refreshTimer: TimerHandle | null = null;
  /** Serializes the opening and closing of listeners. */
  #listenerUpdateQueue: Promise<void> = Promise.resolve();

  constructor(options: Ipv6ListenerOptions) {
    this.#options = options;
  }

  /** Updates the listeners in the background, because a DNS lookup can hang. */
  advertise(address: Address): void {
    const host = hostOf(address);
    if (this.#isClosed || host === this.#host) return;
    this.#host = host;
    void this.#refresh(host);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#host = null;
    this.#clearTimer();
    await this.#listenOn([]);
  }

  async #refresh(host: string): Promise<void> {
    const { routes, clock } = this.#options;
    const found = await routes.lookUp(host).catch(() => null);
    if (host !== this.#host) return;
    const hasIpv4 = found?.some((address) => !address.includes(":")) === true;
    // Keep the current listeners during a DNS outage.
    if (found !== null) await this.#listenOn(hasIpv4 ? [] : found);
    if (hasIpv4 || host !== this.#host) return;
    const delayMs = this.#listeners.size > 0 ? ROUTE_CACHE_MS : ROUTE_RETRY_MS;
    this.#clearTimer();
    this.#refreshTimer = clock.setTimer(() => void this.#refresh(host), delayMs);
  }

  #clearTimer(): void {
    if (this.#refreshTimer !== null) this.#options.clock.clearTimer(this.#refreshTimer);
    this.#refreshTimer = null;
  }

  #listenOn(hosts: readonly string[]): Promise<void> {
    return this.#listenerUpdateQueue = this.#listenerUpdateQueue.then(async () => {
      for (const [host, listener] of this.#listeners) {
        if (hosts.includes(host)) continue;
        this.#listeners.delete(host);
        await listener.close();
      }
      for (const host of hosts) if (!this.#listeners.has(host)) await this.#open(host);
    });
  }

  async #open(host: string): Promise<void> {
    const { open, port, logger } = this.#options;
    const address = joinAddress({ host, port });
    try {
      this.#listeners.set(host, await open({ host, port }));
    } catch (error) {
      // An address that this host lacks is no error. It may belong to a proxy or a previous host.
      const isAbsent = error instanceof NetworkError && ABSENT_CODES.includes(error.code);
      if (isAbsent || this.#failedHosts.has(host)) return;
      this.#failedHosts.add(host);
      const reason = errorMessage(error);
      logger.error("Cannot listen on the advertised IPv6 address, retrying", {
        event: "listen_failed",
        address,
        reason,
      });
      return;
    }
    this.#failedHosts.delete(host);
    logger.info("Also listening on the advertised IPv6 address", { event: "listening", address });
  }
}
