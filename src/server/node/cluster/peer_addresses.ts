/**
 * Chooses the address at which each member is dialed.
 *
 * Normally this is the address in the configuration. But nodes that have moved need a quorum to
 * change the configuration, and must connect to each other to have a quorum. So while a member is
 * unreachable, this node also tries the address that the member advertised, the address that
 * discovery reported, and the addresses in the start options. A node there is ignored unless its
 * cluster id and instance id match.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { ThisNode } from "../this_node.ts";

/** The bounds of the time for which one address is tried. The time doubles after each round. */
const TURN_MS_MIN = 500;
const TURN_MS_MAX = 5_000;

interface Way {
  configured: Address;
  /** The address in the member's last hello, or "". */
  told: Address | "";
  address: Address;
  /** The address of the last successful connection, or "". */
  reached: Address | "";
  turnMs: number;
  timer: TimerHandle | null;
}

export class PeerAddresses {
  readonly #node: ThisNode;
  readonly #changed: () => void;
  readonly #ways = new Map<NodeId, Way>();
  #isClosed = false;

  /** `changed` is called whenever the address to dial changes for a member. */
  constructor(node: ThisNode, changed: () => void) {
    this.#node = node;
    this.#changed = changed;
  }

  of(id: NodeId, configured: Address): Address {
    let way = this.#ways.get(id);
    if (way === undefined || way.configured !== configured) {
      this.#clear(way);
      const told = way?.told ?? "";
      const isThere = way !== undefined && way.address === configured;
      const reached = isThere ? way!.reached : "";
      way = { configured, told, address: configured, reached, turnMs: TURN_MS_MIN, timer: null };
      this.#ways.set(id, way);
    }
    this.#arm(id, way);
    return way.address;
  }

  /** Switches to the address that a member advertises, unless the member is connected. */
  told(id: NodeId, address: Address): void {
    const way = this.#ways.get(id);
    if (way === undefined || way.told === address) return;
    way.told = address;
    if (way.address === address || this.#node.transport.isConnected(id)) return;
    way.address = address;
    this.#clear(way);
    this.#changed();
  }

  reached(id: NodeId): void {
    const way = this.#ways.get(id);
    if (way === undefined) return;
    way.reached = way.address;
    way.turnMs = TURN_MS_MIN;
  }

  /** Resumes the address rotation after a connection has closed or failed. */
  lost(id: NodeId): void {
    const way = this.#ways.get(id);
    if (way !== undefined) this.#arm(id, way);
  }

  /**
   * Returns true if a member is being dialed at its last working address, or at its configured
   * address if it was never reached.
   */
  isAtHome(id: NodeId): boolean {
    const way = this.#ways.get(id);
    return way === undefined || way.address === (way.reached || way.configured);
  }

  /** The members that are connected at a different address than the configured one. */
  get elsewhere(): NodeId[] {
    return [...this.#ways].flatMap(([id, { configured, reached }]) =>
      reached !== "" && reached !== configured && this.#node.transport.isConnected(id) ? [id] : []
    );
  }

  hasOthers(id: NodeId): boolean {
    const way = this.#ways.get(id);
    return way !== undefined && this.#candidates(id, way).length > 1;
  }

  /** Discards the state of all peers that are not in `ids`. */
  keep(ids: ReadonlySet<NodeId>): void {
    for (const [id, way] of this.#ways) {
      if (ids.has(id)) continue;
      this.#clear(way);
      this.#ways.delete(id);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.keep(new Set());
  }

  #candidates(id: NodeId, { configured, told }: Way): Address[] {
    const { otherAddresses = [], found } = this.#node.options;
    const named = otherAddresses.filter((one) => one.id === undefined || one.id === id);
    const all = [
      configured,
      told,
      found?.members().get(id) ?? "",
      ...named.map(({ address }) => address),
    ];
    return [...new Set(all)].filter((address) => address !== "");
  }

  /** Schedules the switch to the next candidate address. */
  #arm(id: NodeId, way: Way): void {
    const { clock, transport } = this.#node;
    if (this.#isClosed || way.timer !== null) return;
    if (transport.isConnected(id) || !this.hasOthers(id)) return;
    way.timer = clock.setTimer(() => {
      way.timer = null;
      if (transport.isConnected(id)) return;
      const candidates = this.#candidates(id, way);
      way.address = candidates[(candidates.indexOf(way.address) + 1) % candidates.length]!;
      // Allow more time in the next round, because the network may be slow.
      if (way.address === candidates[0]) way.turnMs = Math.min(TURN_MS_MAX, 2 * way.turnMs);
      this.#arm(id, way);
      this.#changed();
    }, way.turnMs);
  }

  #clear(way: Way | undefined): void {
    if (way === undefined || way.timer === null) return;
    this.#node.clock.clearTimer(way.timer);
    way.timer = null;
  }
}
