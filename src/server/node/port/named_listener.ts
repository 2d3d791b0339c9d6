/**
 * A listener for a host name, which may need several addresses. The operating system would bind
 * only one address, and not always the one that other nodes connect to.
 *
 * - For `localhost`, it binds the IPv4 and IPv6 loopback addresses, if they exist.
 * - Debian and Ubuntu map the local host name only to 127.0.1.1, while other hosts resolve it to
 *   the real address. If the node advertises that name, it also binds the local addresses from
 *   which it reaches the other nodes. It keeps the loopback address, because local clients resolve
 *   the name to it.
 *
 * Without TLS, anyone who reaches the port can access all data. And if a VPN tunnel is down, the
 * route to the other nodes falls back to the default route, which may be public. So the listener
 * never adds a wildcard address, and never binds a public address for a peer that has a private
 * one. It switches to another local address only if the peer's address has changed.
 *
 * @module
 */
import {
  type HostAndPort,
  hostOf,
  isLoopbackHost,
  isLoopbackOrAlias,
  joinAddress,
} from "../../../base/address.ts";
import { errorMessage } from "../../../base/errors.ts";
import { hostNameFix } from "../advice/membership_advice.ts";
import { ROUTE_CACHE_MS, ROUTE_RETRY_MS } from "../../../base/limits.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  type Clock,
  NetworkError,
  type Routes,
  type TimerHandle,
} from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";

export interface OpenListener {
  readonly port: number;
  close(): Promise<void>;
}

export interface NamedListenerOptions<One extends OpenListener> {
  /** Rejects with a NetworkError. */
  readonly open: (at: HostAndPort) => Promise<One>;
  /** If undefined, the host is passed to `open` unresolved. */
  readonly routes: Routes | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface NodeAddresses {
  readonly own: Address;
  readonly all: () => readonly Address[];
}

/** The errors for binding an address that is not local, or whose family is not supported. */
export const ABSENT_CODES: readonly string[] = ["EADDRNOTAVAIL", "EAFNOSUPPORT", "EPROTONOSUPPORT"];

/** The number of attempts to get an ephemeral port that is free on all addresses. */
const PORT_CHOICES_MAX = 5;

/**
 * Returns the local addresses from which this host reaches `host`. Returns an empty list if `host`
 * resolves only to loopback, and null if no suitable route is known.
 */
export async function sourceIpsFor(
  routes: Omit<Routes, "lookUpOwn">,
  host: string,
): Promise<readonly string[] | null> {
  return await sourceIpsTo(routes, await routes.lookUp(host).catch(() => []));
}

/** Like `sourceIpsFor`, for addresses that are already resolved. */
async function sourceIpsTo(
  routes: Pick<Routes, "sourceFor">,
  addresses: readonly string[],
): Promise<readonly string[] | null> {
  if (addresses.length > 0 && addresses.every(isLoopbackHost)) return [];
  const external = addresses.filter(isExternal);
  const found = await Promise.all(external.map((one) => routes.sourceFor(one)));
  const sources = found.filter((source) => source !== null).filter(isExternal)
    .filter((source) => isPrivate(source) || !external.some(isPrivate));
  return sources.length === 0 ? null : [...new Set(sources)];
}

/** Matches RFC 1918, RFC 6598, RFC 4193 and IPv4 link-local addresses. */
function isPrivate(address: string): boolean {
  return /^(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01])|169\.254)\./.test(address) ||
    /^(?:100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.|f[cd][\da-f]{2}:)/i.test(address);
}

/** Excludes loopback, wildcards and IPv6 link-local addresses, which need an interface name. */
function isExternal(address: string): boolean {
  return !isLoopbackHost(address) && !/^(?:fe80:|0\.0\.0\.0$|::$)/i.test(address);
}

/** The cached route to a host. `hosts` has the local source addresses, or null if unknown. */
interface CachedRoute {
  hosts: readonly string[] | null;
  /** The remote host's addresses when the route was looked up, sorted and joined. */
  to: string;
  /** The time of the next lookup. */
  nextLookupMs: number;
}

export class NamedListener<One extends OpenListener> {
  readonly firstListener: One;
  readonly #host: string;
  readonly #options: NamedListenerOptions<One>;
  /** The listeners on the addresses that the host name resolves to. */
  readonly #hostListeners: ReadonlyMap<string, One>;
  /** The listeners on the interfaces that route to other nodes. */
  readonly #external = new Map<string, One>();
  readonly #routes = new Map<string, CachedRoute>();
  /** The addresses whose bind failure has already been logged. */
  readonly #failedHosts = new Set<string>();
  /** Serializes the opening and closing of listeners. */
  #updateQueue: Promise<void> = Promise.resolve();
  #timer: TimerHandle | null = null;
  #isClosed = false;

  private constructor(host: string, named: Map<string, One>, options: NamedListenerOptions<One>) {
    this.#host = host;
    this.#hostListeners = named;
    this.firstListener = [...named.values()][0]!;
    this.#options = options;
  }

  /** Rejects with a NetworkError. */
  static async open<One extends OpenListener>(
    { host, port }: HostAndPort,
    options: NamedListenerOptions<One>,
  ): Promise<NamedListener<One>> {
    // If the lookup fails, the bind reports the error.
    const found = await options.routes?.lookUpOwn(host).catch(() => []) ?? [];
    const hosts = isLoopbackHost(found[0] ?? "") ? found.filter(isLoopbackHost) : [host];
    for (let choices = 1;; choices += 1) {
      try {
        return new NamedListener(
          host,
          await openAll(new Set(hosts), { ...options, port }),
          options,
        );
      } catch (error) {
        const isTaken = error instanceof NetworkError && error.code === "EADDRINUSE";
        if (port !== 0 || !isTaken || choices === PORT_CHOICES_MAX) throw error;
      }
    }
  }

  get address(): Address {
    return this.#addressOn(this.#host);
  }

  /**
   * Maintains listeners on the interfaces that route to the other nodes, if the host is the node's
   * advertised name and resolves only to loopback. Resolves after the first lookups have finished
   * or timed out.
   */
  async follow({ own, all }: NodeAddresses): Promise<void> {
    const { routes, clock, logger } = this.#options;
    const name = this.#host.toLowerCase();
    const isOwnName = hostOf(own).toLowerCase() === name && !isLoopbackOrAlias(name);
    if (routes === undefined || !isOwnName || this.#isClosed) return;
    if (![...this.#hostListeners.keys()].every(isLoopbackHost)) return;
    const others = (): string[] =>
      all().map((address) => hostOf(address).toLowerCase()).filter((host) => host !== name);
    await new Promise<void>((resolve) => {
      const again = (): void => {
        resolve();
        if (this.#isClosed) return;
        this.#timer = clock.setTimer(again, ROUTE_RETRY_MS);
        void this.#refreshRoutes(routes, others());
      };
      this.#timer = clock.setTimer(again, ROUTE_RETRY_MS);
      void this.#refreshRoutes(routes, others()).then(resolve);
    });
    const unknown = [...this.#routes].filter(([, { hosts }]) => hosts === null);
    if (this.#external.size > 0 || this.#failedHosts.size > 0) return;
    // All nodes run on this host.
    if (unknown.length === 0 && all().some((address) => address !== own)) return;
    logger.warn(
      "Other machines cannot reach this node: its host name resolves only to a loopback address",
      {
        event: "name_is_loopback",
        address: this.address,
        listens: [...this.#hostListeners.keys()].join(", "),
        ...unknown.length === 0 ? { fix: hostNameFix(this.#host) } : {
          next: "the node will listen on a network interface when there is a route to " +
            `${unknown.map(([host]) => host).join(", ")}`,
        },
      },
    );
  }

  /** The underlying listeners decide what happens to established connections. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
    const closing = [...this.#hostListeners.values()].map((one) => one.close());
    await Promise.all([...closing, this.#syncListeners()]);
  }

  #addressOn(host: string): Address {
    return joinAddress({ host, port: this.firstListener.port });
  }

  /**
   * Refreshes each route independently, so that one hanging DNS lookup does not delay the others.
   */
  async #refreshRoutes(routes: Routes, hosts: readonly string[]): Promise<void> {
    const { clock } = this.#options;
    for (const host of this.#routes.keys()) if (!hosts.includes(host)) this.#routes.delete(host);
    await Promise.all(hosts.map(async (host) => {
      const known = this.#routes.get(host) ?? { hosts: null, to: "", nextLookupMs: -Infinity };
      if (known.nextLookupMs > clock.nowMs()) return;
      known.nextLookupMs = Infinity;
      this.#routes.set(host, known);
      const addresses = await routes.lookUp(host).catch(() => []);
      const to = [...addresses].sort((a, b) => a < b ? -1 : 1).join();
      const isKnown = known.hosts !== null && to === known.to;
      const found = isKnown ? known.hosts : await sourceIpsTo(routes, addresses);
      // Keep the previous route during a DNS outage.
      if (found !== null) [known.hosts, known.to] = [found, to];
      known.nextLookupMs = clock.nowMs() + (found === null ? 0 : ROUTE_CACHE_MS);
      await this.#syncListeners();
    }));
  }

  #syncListeners(): Promise<void> {
    return this.#updateQueue = this.#updateQueue.then(async () => {
      const sources = this.#isClosed ? [] : [...this.#routes.values()];
      const wanted = new Set(sources.flatMap(({ hosts }) => hosts ?? []));
      for (const [host, one] of this.#external) {
        if (wanted.has(host)) continue;
        this.#external.delete(host);
        await one.close();
      }
      for (const host of wanted) if (!this.#external.has(host)) await this.#openExternal(host);
    });
  }

  async #openExternal(host: string): Promise<void> {
    const { open, logger } = this.#options;
    const fields = { name: this.#host, address: this.#addressOn(host) };
    try {
      this.#external.set(host, await open({ host, port: this.firstListener.port }));
    } catch (error) {
      if (this.#failedHosts.has(host)) return;
      this.#failedHosts.add(host);
      const reason = errorMessage(error);
      logger.error("Cannot listen on the interface that routes to the other nodes, retrying", {
        event: "listen_failed",
        ...fields,
        reason,
      });
      return;
    }
    this.#failedHosts.delete(host);
    logger.info(
      "Also listening on a network interface, because the host name resolves only to loopback",
      { event: "listening", ...fields },
    );
  }
}

/** Listens on those `hosts` that are local, all on the same port. Throws if none is local. */
async function openAll<One extends OpenListener>(
  hosts: ReadonlySet<string>,
  { open, port }: Pick<NamedListenerOptions<One>, "open"> & { readonly port: number },
): Promise<Map<string, One>> {
  const opened = new Map<string, One>();
  let absence: unknown = null;
  for (const host of hosts) {
    try {
      opened.set(host, await open({ host, port: [...opened.values()][0]?.port ?? port }));
    } catch (error) {
      if (error instanceof NetworkError && ABSENT_CODES.includes(error.code)) absence ??= error;
      else {
        await Promise.all([...opened.values()].map((one) => one.close()));
        throw error;
      }
    }
  }
  if (opened.size === 0) throw absence;
  return opened;
}
