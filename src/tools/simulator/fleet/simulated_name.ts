/**
 * The name by which the machines of a simulated fleet find each other.
 *
 * Model: each machine has a resolver of its own. It learns of each address that comes or goes after
 * a while of its own, so no two need to see the same. For a time it may fail, or lack addresses.
 *
 * @module
 */
import type { Discovery } from "../../../server/autopilot/discovery.ts";
import type { Address } from "../../../base/types.ts";
import type { Prng } from "../prng.ts";
import type { SimulatedWorld } from "../world/simulated_runtime.ts";

/** What one machine makes of the name. */
export class Resolver {
  /** It gives no answer while this is set. */
  fails = false;
  /** Addresses that it keeps from its machine. */
  readonly hidden: Set<Address> = new Set();
  /** What it has learned; of each address the number of the last change, and what that said. */
  readonly known: Map<Address, { readonly change: number; readonly isListed: boolean }> = new Map();

  /** The entries of a `--find` list, which replace the name; null for a name. */
  list: readonly Address[] | null = null;

  /** The addresses that a lookup returns now. */
  get addresses(): readonly Address[] {
    return this.list ??
      [...this.known].flatMap(([address, { isListed }]) =>
        isListed && !this.hidden.has(address) ? [address] : []
      ).sort((a, b) => a < b ? -1 : 1);
  }

  /** The discovery of a node that listens at `own`, and knows that only from the name. */
  discovery(own: Address): Discovery {
    // A node with a list also has `--advertise`.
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

/** The addresses of a name, and who resolves it. */
export class SimulatedName {
  readonly #world: SimulatedWorld;
  readonly #prng: Prng;
  readonly #lateMsMax: number;
  readonly #listed = new Set<Address>();
  readonly #resolvers: Resolver[] = [];
  #changeCount = 0;

  /** Leads nowhere yet; a resolver learns of a change after at most `lateMsMax`. */
  constructor(world: SimulatedWorld, lateMsMax: number) {
    this.#world = world;
    this.#prng = world.prng.fork("name");
    this.#lateMsMax = lateMsMax;
  }

  /** That of a new machine, which knows nothing at first. */
  addResolver(): Resolver {
    const resolver = new Resolver();
    this.#resolvers.push(resolver);
    for (const address of this.#listed) this.#tell(resolver, address);
    return resolver;
  }

  /** The name leads to an address from now on, or no more. */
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
