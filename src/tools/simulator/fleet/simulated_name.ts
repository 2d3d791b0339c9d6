/**
 * The simulated DNS name through which the hosts of a fleet discover each other.
 *
 * Each host has its own resolver. A resolver sees each added or removed address after a random
 * delay, so hosts can get different results. A resolver can also temporarily fail or omit
 * addresses.
 *
 * @module
 */
import type { Discovery } from "../../../server/autopilot/discovery.ts";
import type { Address } from "../../../base/types.ts";
import type { Prng } from "../prng.ts";
import type { SimulatedWorld } from "../world/simulated_runtime.ts";

/** One host's view of the DNS name. */
export class Resolver {
  /** While this is true, lookups fail. */
  fails = false;
  /** Addresses to omit from lookup results. */
  readonly hidden: Set<Address> = new Set();
  /**
   * For each address, the latest change that this resolver has seen: its sequence number, and
   * whether the address is listed.
   */
  readonly known: Map<Address, { readonly change: number; readonly isListed: boolean }> = new Map();

  /** A static `--find` address list that is used instead of DNS. Null if the host uses DNS. */
  list: readonly Address[] | null = null;

  /** The addresses that a lookup returns now. */
  get addresses(): readonly Address[] {
    return this.list ??
      [...this.known].flatMap(([address, { isListed }]) =>
        isListed && !this.hidden.has(address) ? [address] : []
      ).sort((a, b) => a < b ? -1 : 1);
  }

  /**
   * Returns the `Discovery` for a node that listens at `own`. A new node learns its own address
   * only after that address appears in the DNS results.
   */
  discovery(own: Address): Discovery {
    // A node with a static list gets its own address from `--advertise`.
    const knowsOwn = (): boolean =>
      this.list !== null || (!this.fails && this.addresses.includes(own));
    return {
      source: "raft.example",
      addresses: () =>
        this.fails
          ? Promise.reject(new Error("the name server does not respond"))
          : Promise.resolve(this.addresses),
      ownAddress: (stored) => Promise.resolve(stored !== null || knowsOwn() ? own : null),
    };
  }
}

/** A DNS name with its current addresses and its resolvers. */
export class SimulatedName {
  readonly #world: SimulatedWorld;
  readonly #prng: Prng;
  readonly #lateMsMax: number;
  readonly #listed = new Set<Address>();
  readonly #resolvers: Resolver[] = [];
  #changeCount = 0;

  /** Creates a name without addresses. A resolver sees each change after at most `lateMsMax`. */
  constructor(world: SimulatedWorld, lateMsMax: number) {
    this.#world = world;
    this.#prng = world.prng.fork("name");
    this.#lateMsMax = lateMsMax;
  }

  /**
   * Creates a resolver for a new host. It starts empty, and sees the current addresses after a
   * delay.
   */
  addResolver(): Resolver {
    const resolver = new Resolver();
    this.#resolvers.push(resolver);
    for (const address of this.#listed) this.#tell(resolver, address);
    return resolver;
  }

  /** Adds an address to the DNS name, or removes it. */
  set(address: Address, isListed: boolean): void {
    if (isListed) this.#listed.add(address);
    else this.#listed.delete(address);
    for (const resolver of this.#resolvers) this.#tell(resolver, address);
  }

  #tell({ known }: Resolver, address: Address): void {
    const news = { change: this.#changeCount += 1, isListed: this.#listed.has(address) };
    this.#world.scheduler.schedule(() => {
      if ((known.get(address)?.change ?? 0) < news.change) known.set(address, news);
    }, this.#prng.range(0, this.#lateMsMax));
  }
}
