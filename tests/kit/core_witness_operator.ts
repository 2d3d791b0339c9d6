/**
 * Simulates the operator in a random run with a witness. It changes the membership, destroys nodes
 * and their disks if a quorum remains, and replaces them.
 */
import { allMembers, hasQuorum, memberOf } from "../../src/core/consensus/quorum.ts";
import { votingServers } from "../../src/core/consensus/witness_quorum.ts";
import { memberChange } from "../../src/tools/simulator/cores/cluster.ts";
import type { ManualCluster } from "./core_manual_cluster.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";
import type { Configuration, InstanceId, MemberChange } from "../../src/base/types.ts";

/** The caller must perform all pending effects before each call. Methods perform their own. */
export class WitnessOperator {
  /** How many nodes rejoined with a new data directory. */
  replacements = 0;
  readonly #cluster: ManualCluster;
  readonly #prng: Prng;
  readonly #witness: CoreNode;
  /** The new data directory for each destroyed node that is not replaced yet. */
  readonly #successors = new Map<CoreNode, InstanceId>();

  /** The cluster must have a witness. */
  constructor(cluster: ManualCluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#witness = [...cluster.nodes.values()].find(({ isWitness }) => isWitness)!;
  }

  get isReplacing(): boolean {
    return this.#successors.size > 0;
  }

  /** Requests one or two random changes. The core rejects invalid ones. */
  change(leader: CoreNode): void {
    // A forced change could make the quorum depend on a destroyed node.
    if (this.isReplacing) return this.replace();
    const nodes = this.#prng.shuffle([...this.#cluster.nodes.values()]);
    const changes = nodes.slice(0, this.#prng.pick([1, 1, 2])).flatMap((node) =>
      this.#anyChangeOf(node, leader.core.configuration)
    );
    if (changes.length === 0) return;
    const [force, isDrain] = [this.#prng.chance(0.5), this.#prng.chance(0.3)];
    leader.run({ type: "changeMembership", changes, force, isDrain, source: null });
  }

  /** Requests the next change towards an even number of servers plus the witness. */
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
   * Destroys a voter if the others form a quorum in every configuration that may still commit.
   * "furthest" picks the server with the longest log. Returns false if no voter qualifies.
   */
  destroy(which: "any" | "furthest"): boolean {
    const cluster = this.#cluster;
    const configurations = this.#possibleConfigurations();
    const victims = this.#prng.shuffle([...cluster.nodes.values()]).filter((node) =>
      !node.isDestroyed &&
      configurations.every((one) =>
        // Skip learners, because an earlier acknowledgement could still get one promoted.
        one.voters.some(({ id }) => id === node.id) &&
        hasQuorum(one, (id) => id !== node.id && !cluster.node(id).isDestroyed)
      )
    );
    const stored = (node: CoreNode): number => node.isWitness ? -1 : node.storage.entries.length;
    if (which === "furthest") victims.sort((a, b) => stored(b) - stored(a));
    const [victim] = victims;
    if (victim === undefined) return false;
    cluster.destroy(victim.id);
    this.#successors.set(victim, cluster.newInstanceId());
    // A machine that loses power does not close its connections.
    if (this.#prng.chance(0.5)) return true;
    const peers = [...cluster.nodes.keys()].filter((id) => id !== victim.id);
    for (const peer of peers) cluster.disconnect(victim.id, peer);
    cluster.notifyPeerExited(victim.id, peers);
    return true;
  }

  /** Demotes the destroyed servers if writes wait for them, because the witness is full. */
  demoteIfAwaited(): void {
    const { leader } = this.#cluster;
    const changes = (leader?.core.serversAwaitedByFullWitness ?? [])
      .filter((id) => this.#cluster.node(id).isDestroyed)
      .map((id) => memberChange({ action: "demote", id }));
    if (changes.length === 0) return;
    leader!.run({ type: "changeMembership", changes, force: false, source: null });
  }

  /** Advances the replacement of each destroyed node by one step. */
  replace(): void {
    const cluster = this.#cluster;
    for (const [node, instanceId] of this.#successors) {
      const { id, isWitness } = node;
      // The replacement starts only after its rejoin, or the removal, has committed.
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

  /** The committed configuration, plus later ones that are in a log or in flight. */
  #possibleConfigurations(): Configuration[] {
    const { checker, nodes, inFlight } = this.#cluster;
    const { length: committed } = checker.committed;
    // A removed node can keep entries of an older term, which can never commit.
    const termMin = checker.committed.at(-1)?.term ?? 0;
    const inLogs = [...nodes.values()].flatMap(({ log, storage }) =>
      [...log.slice(committed), ...storage.entries.slice(committed)]
        .flatMap(({ configuration, term }) => term < termMin ? [] : configuration ?? [])
    );
    const inMessages = inFlight.flatMap(({ message }) =>
      message.type === "appendEntriesRequest" ? message.entries?.configurations ?? [] : []
    ).filter(({ index }) => index > committed).map(({ configuration }) => configuration);
    return [checker.configuration!, ...inLogs, ...inMessages];
  }
}
