/**
 * The leader's view of the other servers' priorities, and of which servers could take over.
 *
 * @module
 */
import { type Index, type LeaderPriority, type NodeId, outranks } from "../../../base/types.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { Dependencies } from "../dependencies.ts";
import type { OwnCandidacy } from "./own_candidacy.ts";
import type { TargetObstacle } from "./priority_advice.ts";
import { otherServers, unfitnessOf } from "./target_fitness.ts";

interface Deps extends Dependencies<"transport" | "driver"> {
  readonly ownCandidacy: OwnCandidacy;
}

export class LeaderPriorities {
  readonly #deps: Deps;
  /** The ends of this node's log at the last two samples. */
  #olderLastIndex: Index = Infinity;
  #newerLastIndex: Index = Infinity;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** False if this node and all connected voters have the normal priority. */
  get areInUse(): boolean {
    if (this.#deps.ownCandidacy.priority !== "normal") return true;
    const voters = this.#deps.driver()?.consensus.configuration.voters ?? [];
    return voters.some(({ id }) => this.#priorityOf(id) !== "normal");
  }

  /** Call this twice per election timeout. See `obstacleOf`. */
  sampleLog(driver: DriverLoop): void {
    this.#olderLastIndex = this.#newerLastIndex;
    this.#newerLastIndex = driver.consensus.status().lastIndex;
  }

  /** Returns the connected voting servers that outrank this node, the best first. */
  preferredServers(driver: DriverLoop): NodeId[] {
    const own = this.#deps.ownCandidacy.priority;
    return this.#rankedServers(driver).filter((id) => outranks(this.#priorityOf(id), own));
  }

  /**
   * Returns the target for a transfer that names none. Null if the priorities are equal, or if no
   * server is fit.
   */
  bestSuccessor(driver: DriverLoop): NodeId | null {
    const servers = this.#rankedServers(driver);
    const isEqual = (id: NodeId) => this.#priorityOf(id) === this.#deps.ownCandidacy.priority;
    if (!driver.isLeader || servers.every(isEqual)) return null;
    // A transfer without a target joins a pending one, but a named target would replace it.
    if (driver.consensus.status().transferTarget !== null) return null;
    return servers.find((id) => this.obstacleOf(driver, id) === null) ?? null;
  }

  /** Returns why the server must not be chosen because of its priority, or null. */
  obstacleOf(driver: DriverLoop, id: NodeId): TargetObstacle | null {
    const { ownCandidacy, transport } = this.#deps;
    const unfitness = unfitnessOf(transport, driver, id);
    // Under load, the core considers every follower behind for one round trip after each quorum
    // check. That alone must not restart a server's wait.
    const keepsUp = unfitness === "log_behind" && matchIndexOf(driver, id) >= this.#olderLastIndex;
    if (unfitness !== null && !keepsUp) return unfitness;
    if (transport.stateOf(id)?.lacksMemory) return "no_memory";
    const candidacy = transport.stateOf(id)?.candidacy;
    if (candidacy === undefined) return "unreported";
    if (candidacy.declinesLeadership) return "declines";
    // With fewer connections, the server could depose the leader and then lose the election.
    return candidacy.connectedVoters < ownCandidacy.connectedVoters ? "few_connections" : null;
  }

  /** Sorts the connected voting servers by priority, and then by the length of their logs. */
  #rankedServers(driver: DriverLoop): NodeId[] {
    const servers = otherServers(driver).filter((id) => this.#deps.transport.isConnected(id));
    return servers.sort((a, b) => {
      const [first, second] = [this.#priorityOf(a), this.#priorityOf(b)];
      if (first !== second) return outranks(first, second) ? -1 : 1;
      return matchIndexOf(driver, b) - matchIndexOf(driver, a);
    });
  }

  #priorityOf(id: NodeId): LeaderPriority {
    return this.#deps.transport.stateOf(id)?.candidacy?.leaderPriority ?? "normal";
  }
}

function matchIndexOf({ consensus }: DriverLoop, id: NodeId): Index {
  return consensus.status().followers.find((follower) => follower.id === id)?.matchIndex ?? 0;
}
