/**
 * A listener on a host that may be a name, and so several addresses. The system would take one of
 * them, and not always one that others dial.
 *
 * - `localhost` is both loopbacks, as far as the machine has them.
 * - Debian and Ubuntu map a machine's own name to 127.0.1.1 alone, while other machines know its
 *   real address. Where that name is the node's own, it also listens on the addresses from which
 *   this machine reaches the other nodes. Loopback stays, as the name leads the clients of this
 *   machine there.
 *
 * Without certificates an open port is an open store, and where a tunnel is down the default route
 * seems to lead to its nodes. So it never takes a wildcard, nor a public address for a node that
 * has a private one, and another address only where that node has moved.
 *
 * @module
 */
import {
  type HostAndPort,
  hostOf,
  isLoopbackHost,
  isNameOfLoopback,
  joinAddress,
} from "../../../base/address.ts";
import { ownNameFix } from "../membership_advice.ts";
import { ROUTE_KEPT_MS, ROUTE_RETRY_MS } from "../../../base/limits.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import {
  type Clock,
  NetworkError,
  type Routes,
  type TimerHandle,
} from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";

/** What listens on one address. */
export interface Opened {
  readonly port: number;
  close(): Promise<void>;
}

/** How to listen. */
export interface NamedListenerOptions<One extends Opened> {
  /** Listens on one address; rejects with a NetworkError. */
  readonly open: (at: HostAndPort) => Promise<One>;
  /** Without them the host is left to `open`. */
  readonly routes: Routes | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Who is to reach a listener. */
export interface Neighbours {
  /** Where they are told that the node is. */
  readonly own: Address;
  /** Where the nodes are, as far as that is known now. */
  readonly all: () => readonly Address[];
}

/** What the system says of an address that is not this machine's, or of a kind that it lacks. */
export const ABSENT_CODES: readonly string[] = ["EADDRNOTAVAIL", "EAFNOSUPPORT", "EPROTONOSUPPORT"];

/** How often the system may choose a port, until one is free on all addresses. */
const PORT_CHOICES_MAX = 5;

/** From where this machine reaches a host: nowhere for itself, null where that is not known. */
export async function sourcesFor(
  routes: Omit<Routes, "lookUpOwn">,
  host: string,
): Promise<readonly string[] | null> {
  return await sourcesTo(routes, await routes.lookUp(host).catch(() => []));
}

/** The same for the addresses of a host. */
async function sourcesTo(
  routes: Pick<Routes, "sourceFor">,
  addresses: readonly string[],
): Promise<readonly string[] | null> {
  if (addresses.length > 0 && addresses.every(isLoopbackHost)) return [];
  const outer = addresses.filter(isOuter);
  const found = await Promise.all(outer.map((one) => routes.sourceFor(one)));
  const sources = found.filter((source) => source !== null).filter(isOuter)
    .filter((source) => isPrivate(source) || !outer.some(isPrivate));
  return sources.length === 0 ? null : [...new Set(sources)];
}

/** Whether the internet does not lead there: RFC 1918, 6598 and 4193, and IPv4 of one link. */
function isPrivate(address: string): boolean {
  return /^(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01])|169\.254)\./.test(address) ||
    /^(?:100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.|f[cd][\da-f]{2}:)/i.test(address);
}

/** Whether other machines can dial an address as it stands: one of a link lacks its interface. */
function isOuter(address: string): boolean {
  return !isLoopbackHost(address) && !/^(?:fe80:|0\.0\.0\.0$|::$)/i.test(address);
}

/** From where a host of the others is reached. */
interface Way {
  hosts: readonly string[] | null;
  /** Its addresses when that was found. */
  to: string;
  /** When to ask again. */
  dueMs: number;
}

export class NamedListener<One extends Opened> {
  /** The listener on the first address. */
  readonly first: One;
  readonly #host: string;
  readonly #options: NamedListenerOptions<One>;
  /** On what the name stands for, by host. */
  readonly #named: ReadonlyMap<string, One>;
  /** Toward the other nodes, by host. */
  readonly #outer = new Map<string, One>();
  readonly #sources = new Map<string, Way>();
  /** The addresses that could not be listened on: that is said once. */
  readonly #failed = new Set<string>();
  #exposed: (address: Address) => void = () => {};
  /** Listeners are opened and closed one after the other. */
  #changing: Promise<void> = Promise.resolve();
  #timer: TimerHandle | null = null;
  #isClosed = false;

  private constructor(host: string, named: Map<string, One>, options: NamedListenerOptions<One>) {
    this.#host = host;
    this.#named = named;
    this.first = [...named.values()][0]!;
    this.#options = options;
  }

  /** Listens on what the host stands for; rejects with a NetworkError. */
  static async open<One extends Opened>(
    { host, port }: HostAndPort,
    options: NamedListenerOptions<One>,
  ): Promise<NamedListener<One>> {
    // Who listens on a name that is not found is told so by the system.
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

  /** The host as it was given, and the port in use. */
  get address(): Address {
    return this.#at(this.#host);
  }

  /** Calls `exposed` for each address that other machines may reach, now and later. */
  onExposed(exposed: (address: Address) => void): void {
    this.#exposed = exposed;
    for (const host of [...this.#named.keys(), ...this.#outer.keys()]) {
      if (!isLoopbackHost(host)) exposed(this.#at(host));
    }
  }

  /**
   * Listens toward the other nodes from now on, if its host is the node's own name and leads to
   * loopback alone. Resolves when it does, or when their names take too long.
   */
  async follow({ own, all }: Neighbours): Promise<void> {
    const { routes, clock, logger } = this.#options;
    const name = this.#host.toLowerCase();
    const isOwnName = hostOf(own).toLowerCase() === name && !isNameOfLoopback(name);
    if (routes === undefined || !isOwnName || this.#isClosed) return;
    if (![...this.#named.keys()].every(isLoopbackHost)) return;
    const others = (): string[] =>
      all().map((address) => hostOf(address).toLowerCase()).filter((host) => host !== name);
    await new Promise<void>((resolve) => {
      const again = (): void => {
        resolve();
        if (this.#isClosed) return;
        this.#timer = clock.setTimer(again, ROUTE_RETRY_MS);
        void this.#look(routes, others());
      };
      this.#timer = clock.setTimer(again, ROUTE_RETRY_MS);
      void this.#look(routes, others()).then(resolve);
    });
    const unknown = [...this.#sources].filter(([, { hosts }]) => hosts === null);
    if (this.#outer.size > 0 || this.#failed.size > 0) return;
    // All nodes are on this machine.
    if (unknown.length === 0 && all().some((address) => address !== own)) return;
    logger.warn(
      "Other machines cannot reach this node: its host name resolves only to a loopback address",
      {
        address: this.address,
        listens: [...this.#named.keys()].join(", "),
        ...unknown.length === 0 ? { fix: ownNameFix(this.#host) } : {
          next: "the node will listen on a network interface when there is a route to " +
            `${unknown.map(([host]) => host).join(", ")}`,
        },
      },
    );
  }

  /** Stops accepting; connections that were accepted are up to each listener. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
    const closing = [...this.#named.values()].map((one) => one.close());
    await Promise.all([...closing, this.#change()]);
  }

  #at(host: string): Address {
    return joinAddress({ host, port: this.first.port });
  }

  /** Asks for each host by itself: a name that hangs holds up no other. */
  async #look(routes: Routes, hosts: readonly string[]): Promise<void> {
    const { clock } = this.#options;
    for (const host of this.#sources.keys()) if (!hosts.includes(host)) this.#sources.delete(host);
    await Promise.all(hosts.map(async (host) => {
      const known = this.#sources.get(host) ?? { hosts: null, to: "", dueMs: -Infinity };
      if (known.dueMs > clock.nowMs()) return;
      known.dueMs = Infinity;
      this.#sources.set(host, known);
      const addresses = await routes.lookUp(host).catch(() => []);
      const to = [...addresses].sort((a, b) => a < b ? -1 : 1).join();
      const isKnown = known.hosts !== null && to === known.to;
      const found = isKnown ? known.hosts : await sourcesTo(routes, addresses);
      // Names may fail while the hosts are well.
      if (found !== null) [known.hosts, known.to] = [found, to];
      known.dueMs = clock.nowMs() + (found === null ? 0 : ROUTE_KEPT_MS);
      await this.#change();
    }));
  }

  #change(): Promise<void> {
    return this.#changing = this.#changing.then(async () => {
      const sources = this.#isClosed ? [] : [...this.#sources.values()];
      const wanted = new Set(sources.flatMap(({ hosts }) => hosts ?? []));
      for (const [host, one] of this.#outer) {
        if (wanted.has(host)) continue;
        this.#outer.delete(host);
        await one.close();
      }
      for (const host of wanted) if (!this.#outer.has(host)) await this.#openOuter(host);
    });
  }

  async #openOuter(host: string): Promise<void> {
    const { open, logger } = this.#options;
    const fields = { name: this.#host, address: this.#at(host) };
    try {
      this.#outer.set(host, await open({ host, port: this.first.port }));
    } catch (error) {
      if (this.#failed.has(host)) return;
      this.#failed.add(host);
      const reason = error instanceof Error ? error.message : String(error);
      logger.error("Cannot listen on the interface that routes to the other nodes, retrying", {
        ...fields,
        reason,
      });
      return;
    }
    this.#failed.delete(host);
    logger.info(
      "Also listening on a network interface, because the host name resolves only to loopback",
      fields,
    );
    this.#exposed(fields.address);
  }
}

/** Listens on those of the hosts that this machine has, all on one port; on one at least. */
async function openAll<One extends Opened>(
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
