/**
 * Chooses the address at which each member is dialed.
 *
 * Normally this is the address in the configuration. But nodes that have moved need a quorum to
 * change the configuration, and must connect to each other to have a quorum. So while a member is
 * unreachable, this node also tries the last address that worked, the address that the member
 * advertised, the address that discovery reported, and the addresses in the start options. A node
 * there is ignored unless its cluster id and instance id match.
 *
 * The rotation always returns to the address in the configuration, but only while the member is
 * disconnected. A working connection to another address stays open.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { Dependencies } from "../dependencies.ts";

/** The bounds of the time for which one address is tried. The time doubles after each round. */
const DIAL_MS_MIN = 500;
const DIAL_MS_MAX = 5_000;

interface PeerRoute {
  configured: Address;
  /** The address in the member's last hello, or "". */
  advertised: Address | "";
  address: Address;
  /** The address of the last successful connection, or "". */
  reached: Address | "";
  dialMs: number;
  timer: TimerHandle | null;
}

interface Deps extends Dependencies<"clock" | "options" | "discovery" | "transport"> {
  /** Called whenever the address to dial changes for a member. */
  readonly changed: () => void;
}

export class PeerAddresses {
  readonly #deps: Deps;
  readonly #routes = new Map<NodeId, PeerRoute>();
  #isClosed = false;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  dialAddress(id: NodeId, configured: Address): Address {
    let route = this.#routes.get(id);
    if (route === undefined || route.configured !== configured) {
      this.#clearRouteTimer(route);
      const reached = route?.address === configured ? route.reached : "";
      const known = { configured, advertised: route?.advertised ?? "", reached };
      route = { ...known, address: configured, dialMs: DIAL_MS_MIN, timer: null };
      this.#routes.set(id, route);
    }
    this.#scheduleNextAddress(id, route);
    return route.address;
  }

  /** Switches to the address that a member advertises, unless the member is connected. */
  onAdvertised(id: NodeId, address: Address): void {
    const route = this.#routes.get(id);
    if (route === undefined || route.advertised === address) return;
    route.advertised = address;
    if (route.address === address || this.#deps.transport.isConnected(id)) return;
    route.address = address;
    this.#clearRouteTimer(route);
    this.#deps.changed();
  }

  onConnected(id: NodeId): void {
    const route = this.#routes.get(id);
    if (route === undefined) return;
    route.reached = route.address;
    route.dialMs = DIAL_MS_MIN;
  }

  /** Resumes the address rotation after a connection has closed or failed. */
  onDisconnected(id: NodeId): void {
    const route = this.#routes.get(id);
    if (route !== undefined) this.#scheduleNextAddress(id, route);
  }

  /**
   * Returns true if a member is being dialed at its last working address, or at its configured
   * address if it was never reached.
   */
  isAtKnownAddress(id: NodeId): boolean {
    const route = this.#routes.get(id);
    return route === undefined || route.address === (route.reached || route.configured);
  }

  /** The members that are connected at a different address than the configured one. */
  get movedIds(): NodeId[] {
    return [...this.#routes].flatMap(([id, { configured, reached }]) =>
      reached !== "" && reached !== configured && this.#deps.transport.isConnected(id) ? [id] : []
    );
  }

  hasAlternatives(id: NodeId): boolean {
    const route = this.#routes.get(id);
    return route !== undefined && this.#candidateAddresses(id, route).length > 1;
  }

  /** Discards the state of all peers that are not in `ids`. */
  retainPeers(ids: ReadonlySet<NodeId>): void {
    for (const [id, route] of this.#routes) {
      if (ids.has(id)) continue;
      this.#clearRouteTimer(route);
      this.#routes.delete(id);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.retainPeers(new Set());
  }

  #candidateAddresses(id: NodeId, { configured, reached, advertised }: PeerRoute): Address[] {
    const { discovery, options: { otherAddresses = [] } } = this.#deps;
    const named = otherAddresses.filter((one) => one.id === undefined || one.id === id);
    const all = [
      configured,
      // Discovery stops reporting a connected member. Without this entry, the configured address
      // could be the only candidate, and no rotation would lead back to it.
      reached,
      advertised,
      discovery?.members().get(id) ?? "",
      ...named.map(({ address }) => address),
    ];
    return [...new Set(all)].filter((address) => address !== "");
  }

  /** Schedules the switch to the next candidate address. */
  #scheduleNextAddress(id: NodeId, route: PeerRoute): void {
    const { clock, transport } = this.#deps;
    if (this.#isClosed || route.timer !== null) return;
    if (transport.isConnected(id) || !this.hasAlternatives(id)) return;
    route.timer = clock.setTimer(() => {
      route.timer = null;
      if (transport.isConnected(id)) return;
      const candidates = this.#candidateAddresses(id, route);
      route.address = candidates[(candidates.indexOf(route.address) + 1) % candidates.length]!;
      // Allow more time in the next round, because the network may be slow.
      if (route.address === candidates[0]) route.dialMs = Math.min(DIAL_MS_MAX, 2 * route.dialMs);
      this.#scheduleNextAddress(id, route);
      this.#deps.changed();
    }, route.dialMs);
  }

  #clearRouteTimer(route: PeerRoute | undefined): void {
    if (route === undefined || route.timer === null) return;
    this.#deps.clock.clearTimer(route.timer);
    route.timer = null;
  }
}
