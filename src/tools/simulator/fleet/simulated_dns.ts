/**
 * The simulated DNS name through which the hosts of a fleet discover each other. Each host's
 * resolver sees a change after a random delay, so hosts can get different results.
 */
import type { Discovery } from "../../../server/autopilot/discovery.ts";
import type { Address } from "../../../base/types.ts";
import type { Prng } from "../prng.ts";
import type { SimulatedWorld } from "../world/simulated_runtime.ts";

/** One host's view of the DNS name. */
export class Resolver {
  isFailing = false;
  readonly hiddenAddresses: Set<Address> = new Set();
  /** The latest change that this resolver has seen for each address. */
  readonly seenChanges: Map<Address, { readonly change: number; readonly isListed: boolean }> =
    new Map();

  /** A static `--find` address list, or null if the host uses DNS. */
  list: readonly Address[] | null = null;

  get addresses(): readonly Address[] {
    return this.list ??
      [...this.seenChanges].flatMap(([address, { isListed }]) =>
        isListed && !this.hiddenAddresses.has(address) ? [address] : []
      ).sort((a, b) => a < b ? -1 : 1);
  }

  /** A new node learns its own address only after `own` appears in the DNS results. */
  discovery(own: Address): Discovery {
    // A node with a static list gets its own address from `--advertise`.
    const knowsOwn = (): boolean =>
      this.list !== null || (!this.isFailing && this.addresses.includes(own));
    return {
      source: "raft.example",
      addresses: () =>
        this.isFailing
          ? Promise.reject(new Error("the name server does not respond"))
          : Promise.resolve(this.addresses),
      ownAddress: (stored) => Promise.resolve(stored !== null || knowsOwn() ? own : null),
    };
  }
}

export class SimulatedDns {
  readonly #world: SimulatedWorld;
  readonly #prng: Prng;
  readonly #delayMsMax: number;
  readonly #listedAddresses = new Set<Address>();
  readonly #resolvers: Resolver[] = [];
  #changeCount = 0;

  constructor(world: SimulatedWorld, delayMsMax: number) {
    this.#world = world;
    this.#prng = world.prng.fork("name");
    this.#delayMsMax = delayMsMax;
  }

  /** The new resolver starts empty, and sees the current addresses after a delay. */
  addResolver(): Resolver {
    const resolver = new Resolver();
    this.#resolvers.push(resolver);
    for (const address of this.#listedAddresses) this.#propagateToResolver(resolver, address);
    return resolver;
  }

  setListed(address: Address, isListed: boolean): void {
    if (isListed) this.#listedAddresses.add(address);
    else this.#listedAddresses.delete(address);
    for (const resolver of this.#resolvers) this.#propagateToResolver(resolver, address);
  }

  #propagateToResolver({ seenChanges }: Resolver, address: Address): void {
    const update = { change: this.#changeCount += 1, isListed: this.#listedAddresses.has(address) };
    this.#world.scheduler.schedule(() => {
      if ((seenChanges.get(address)?.change ?? 0) < update.change) seenChanges.set(address, update);
    }, this.#prng.range(0, this.#delayMsMax));
  }
}
