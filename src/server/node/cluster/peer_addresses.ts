/**
 * Chooses the address at which each member is dialed.
 *
 * Normally this is the address in the configuration. But nodes that have moved need a quorum to
 * change the configuration, and they must connect to each other to have a quorum. So while a member
 * is unreachable, this node rotates through alternative addresses:
 *
 * - the address that the member advertised when it connected to this node;
 * - the address that discovery reported;
 * - the addresses in this node's start options.
 *
 * A node at such an address is accepted as the member only if its cluster id and instance id match.
 * Any other node there is ignored.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { ThisNode } from "../this_node.ts";

/**
 * The minimum and maximum time for which one address is tried. The time doubles after each round,
 * up to the time that a connection attempt may take.
 */
const TURN_MS_MIN = 500;
const TURN_MS_MAX = 5_000;

interface Way {
  configured: Address;
  /** The address that the member advertised in its hello. Empty if it has sent none. */
  told: Address | "";
  /** The address that is currently dialed. */
  address: Address;
  /** The address of the last successful connection. Empty if there was none. */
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

  /**
   * Returns the address to dial for a member whose address in the configuration is `configured`.
   */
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

  /**
   * Records the address that a member advertises, and switches to it if the member is not
   * connected.
   */
  told(id: NodeId, address: Address): void {
    const way = this.#ways.get(id);
    if (way === undefined || way.told === address) return;
    way.told = address;
    if (way.address === address || this.#node.transport.isConnected(id)) return;
    way.address = address;
    this.#clear(way);
    this.#changed();
  }

  /** Records a successful connection to a member at the current address. */
  reached(id: NodeId): void {
    const way = this.#ways.get(id);
    if (way === undefined) return;
    way.reached = way.address;
    way.turnMs = TURN_MS_MIN;
  }

  /** Resumes the address rotation after a connection to a member has closed or failed. */
  lost(id: NodeId): void {
    const way = this.#ways.get(id);
    if (way !== undefined) this.#arm(id, way);
  }

  /**
   * Returns true if a member is being dialed at its last working address, or at its configured
   * address if it was never reached. Only a rejection from that address is meaningful.
   */
  isAtHome(id: NodeId): boolean {
    const way = this.#ways.get(id);
    return way === undefined || way.address === (way.reached || way.configured);
  }

  /** The ids of the members that are connected at a different address than the configured one. */
  get elsewhere(): NodeId[] {
    return [...this.#ways].flatMap(([id, { configured, reached }]) =>
      reached !== "" && reached !== configured && this.#node.transport.isConnected(id) ? [id] : []
    );
  }

  /** Returns true if there is more than one candidate address for a member. */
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

  /** Cancels the timers and stops the address rotation. */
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

  /**
   * Starts a timer that switches to the next candidate address, unless the member has connected by
   * then.
   */
  #arm(id: NodeId, way: Way): void {
    const { clock, transport } = this.#node;
    if (this.#isClosed || way.timer !== null) return;
    if (transport.isConnected(id) || !this.hasOthers(id)) return;
    way.timer = clock.setTimer(() => {
      way.timer = null;
      if (transport.isConnected(id)) return;
      const candidates = this.#candidates(id, way);
      way.address = candidates[(candidates.indexOf(way.address) + 1) % candidates.length]!;
      // All addresses have been tried. Allow more time in the next round, because the network may
      // be slow.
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
