/**
 * The operator of a random run with a witness: changes the members, destroys nodes with their disks
 * where the others are a quorum, and has others take their places.
 *
 * @module
 */
import { allMembers, hasQuorum, memberOf } from "../../src/core/consensus/quorum.ts";
import { votingServers } from "../../src/core/consensus/witness_quorum.ts";
import { type CoreCluster, memberChange } from "../../src/tools/simulator/cores/cluster.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";
import type { Configuration, InstanceId, MemberChange } from "../../src/base/types.ts";

/** Every method wants all effects performed before, and performs its own. */
export class WitnessOperator {
  /** How many nodes came back on another data directory. */
  replacements = 0;
  readonly #cluster: CoreCluster;
  readonly #prng: Prng;
  readonly #witness: CoreNode;
  /** The data directories that wait to take the places of those that are destroyed. */
  readonly #successors = new Map<CoreNode, InstanceId>();

  /** Operates a cluster of which one node is a witness. */
  constructor(cluster: CoreCluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#witness = [...cluster.nodes.values()].find(({ isWitness }) => isWitness)!;
  }

  /** Whether a node is destroyed, and nobody runs in its place. */
  get isMourning(): boolean {
    return this.#successors.size > 0;
  }

  /** Asks for one or two changes; whatever is not possible is refused. */
  change(leader: CoreNode): void {
    // What is forced could make the cluster depend on one that never comes back.
    if (this.isMourning) return this.replace();
    const nodes = this.#prng.shuffle([...this.#cluster.nodes.values()]);
    const changes = nodes.slice(0, this.#prng.pick([1, 1, 2])).flatMap((node) =>
      this.#anyChangeOf(node, leader.core.configuration)
    );
    if (changes.length === 0) return;
    const [force, isDrain] = [this.#prng.chance(0.5), this.#prng.chance(0.3)];
    leader.run({ type: "changeMembership", changes, force, isDrain, source: null });
  }

  /** Asks for the next change on the way to an even number of servers and the witness. */
  makeEven(leader: CoreNode): void {
    const { configuration } = leader.core;
    const servers = votingServers(configuration).map(({ id }) => id);
    const others = [...this.#cluster.nodes.values()].filter(({ id, isWitness }) =>
      !isWitness && !servers.includes(id)
    );
    let change: MemberChange;
    if (configuration.witness === undefined) change = this.#addition(this.#witness);
    else if (servers.length % 2 === 0) return;
    else if (servers.length === 1 || (others.length > 0 && this.#prng.chance(0.3))) {
      const node = this.#prng.pick(others);
      const isLearner = memberOf(configuration, node.id) !== null;
      change = isLearner ? memberChange({ action: "promote", id: node.id }) : this.#addition(node);
    } else change = memberChange({ action: "remove", id: this.#prng.pick(servers) });
    const force = this.#prng.chance(0.5);
    leader.run({ type: "changeMembership", changes: [change], force, source: null });
  }

  /**
   * Destroys a voter where the others are a quorum whatever comes of the changes
   * under way. That is any, or a server that has the most.
   *
   * @returns Whether there was one.
   */
  destroy(which: "any" | "furthest"): boolean {
    const cluster = this.#cluster;
    const configurations = this.#possibleConfigurations();
    const victims = this.#prng.shuffle([...cluster.nodes.values()]).filter((node) =>
      !node.isDestroyed &&
      configurations.every((one) =>
        // A learner might be made a voter by what it has said before.
        one.voters.some(({ id }) => id === node.id) &&
        hasQuorum(one, (id) => id !== node.id && !cluster.node(id).isDestroyed)
      )
    );
    const stored = (node: CoreNode): number => node.isWitness ? -1 : node.storage.entries.length;
    if (which === "furthest") victims.sort((a, b) => stored(b) - stored(a));
    const [victim] = victims;
    if (victim === undefined) return false;
    cluster.destroy(victim.id);
    this.#successors.set(victim, cluster.newDirectory());
    // A machine that loses its power closes no connection.
    if (this.#prng.chance(0.5)) return true;
    const peers = [...cluster.nodes.keys()].filter((id) => id !== victim.id);
    for (const peer of peers) cluster.disconnect(victim.id, peer);
    cluster.notifyGone(victim.id, peers);
    return true;
  }

  /** Goes one step towards another node in the place of each that is destroyed. */
  replace(): void {
    const cluster = this.#cluster;
    for (const [node, instanceId] of this.#successors) {
      const { id, isWitness } = node;
      // It listens only once the change that takes it in is committed.
      if (cluster.checker.hasRejoined(id, instanceId) || !cluster.isNeeded(node)) {
        this.#successors.delete(node);
        cluster.startEmpty(id, instanceId);
        for (const peer of cluster.nodes.keys()) if (peer !== id) cluster.disconnect(id, peer);
        this.replacements += 1;
        continue;
      }
      const rejoin: MemberChange = { ...this.#addition(node), action: "rejoin", instanceId };
      const change = this.#prng.chance(0.85) ? rejoin : memberChange({ action: "remove", id });
      cluster.leader?.run({
        type: "changeMembership",
        changes: [change],
        force: false,
        replaces: [node.instanceId],
        isWitness,
        source: null,
      });
    }
  }

  #anyChangeOf(node: CoreNode, configuration: Configuration): MemberChange[] {
    const { id, isWitness } = node;
    if (!allMembers(configuration).some((member) => member.id === id)) {
      return [this.#addition(node)];
    }
    if (isWitness) return this.#prng.chance(0.2) ? [memberChange({ action: "remove", id })] : [];
    const hasVote = configuration.voters.some((voter) => voter.id === id);
    const action = hasVote ? this.#prng.pick(["demote", "remove"] as const) : "promote";
    return [memberChange({ action, id })];
  }

  #addition({ id, instanceId, isWitness }: CoreNode): MemberChange {
    return memberChange({ action: isWitness ? "addWitness" : "add", id, instanceId });
  }

  /** The committed one, and the later ones that are in a log or on their way to one. */
  #possibleConfigurations(): Configuration[] {
    const { checker, nodes, inFlight } = this.#cluster;
    const { length: committed } = checker.committed;
    const inLogs = [...nodes.values()].flatMap(({ log, storage }) =>
      [...log.slice(committed), ...storage.entries.slice(committed)]
        .flatMap(({ configuration }) => configuration ?? [])
    );
    const onTheirWay = inFlight.flatMap(({ message }) =>
      message.type === "appendEntriesRequest" ? message.entries?.configurations ?? [] : []
    ).filter(({ index }) => index > committed).map(({ configuration }) => configuration);
    return [checker.configuration!, ...inLogs, ...onTheirWay];
  }
}
