/**
 * The addresses at which the members are dialed. The configuration names them; but nodes that moved
 * cannot change that before they have a quorum, and have none before they find each other. So where
 * a member is not reached, other addresses have their turns: the one that it says of itself when it
 * dials this node, those that this node was started with, and where it has found it. Whoever
 * answers there is the member only if it is of its cluster and on its data directory; anybody else
 * counts for nothing.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { ThisNode } from "../this_node.ts";

/** How long an address has its turn: short at first, later as long as a dial may take. */
const TURN_MS_MIN = 500;
const TURN_MS_MAX = 5_000;

interface Way {
  configured: Address;
  /** What the member says of itself; empty before it did. */
  told: Address | "";
  /** The address in use. */
  address: Address;
  /** Where it was reached last; empty before. */
  reached: Address | "";
  turnMs: number;
  timer: TimerHandle | null;
}

/** The addresses of the peers of one node. */
export class PeerAddresses {
  readonly #node: ThisNode;
  readonly #changed: () => void;
  readonly #ways = new Map<NodeId, Way>();
  #isClosed = false;

  /** Knows nobody yet; `changed` hears that a member is to be dialed elsewhere from now on. */
  constructor(node: ThisNode, changed: () => void) {
    this.#node = node;
    this.#changed = changed;
  }

  /** Where to dial a member that the configuration has at `configured`. */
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

  /** A member says where it is: it is dialed there if it is not reached where it was. */
  told(id: NodeId, address: Address): void {
    const way = this.#ways.get(id);
    if (way === undefined || way.told === address) return;
    way.told = address;
    if (way.address === address || this.#node.transport.isConnected(id)) return;
    way.address = address;
    this.#clear(way);
    this.#changed();
  }

  /** A member was reached. */
  reached(id: NodeId): void {
    const way = this.#ways.get(id);
    if (way === undefined) return;
    way.reached = way.address;
    way.turnMs = TURN_MS_MIN;
  }

  /** The connection to a member ended, or did not come about. */
  lost(id: NodeId): void {
    const way = this.#ways.get(id);
    if (way !== undefined) this.#arm(id, way);
  }

  /** Whether a member is dialed where it is known to be: what happens there means something. */
  isAtHome(id: NodeId): boolean {
    const way = this.#ways.get(id);
    return way === undefined || way.address === (way.reached || way.configured);
  }

  /** The members that are connected, but not where the configuration has them. */
  get elsewhere(): NodeId[] {
    return [...this.#ways].flatMap(([id, { configured, reached }]) =>
      reached !== "" && reached !== configured && this.#node.transport.isConnected(id) ? [id] : []
    );
  }

  /** Whether there is any other address at which a member may be. */
  hasOthers(id: NodeId): boolean {
    const way = this.#ways.get(id);
    return way !== undefined && this.#candidates(id, way).length > 1;
  }

  /** Forgets who is no peer any more. */
  keep(ids: ReadonlySet<NodeId>): void {
    for (const [id, way] of this.#ways) {
      if (ids.has(id)) continue;
      this.#clear(way);
      this.#ways.delete(id);
    }
  }

  /** Changes nothing any more. */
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

  /** Gives the next address its turn after a while, unless the member is reached by then. */
  #arm(id: NodeId, way: Way): void {
    const { clock, transport } = this.#node;
    if (this.#isClosed || way.timer !== null) return;
    if (transport.isConnected(id) || !this.hasOthers(id)) return;
    way.timer = clock.setTimer(() => {
      way.timer = null;
      if (transport.isConnected(id)) return;
      const candidates = this.#candidates(id, way);
      way.address = candidates[(candidates.indexOf(way.address) + 1) % candidates.length]!;
      // Each had its turn: a line may be slow.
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
