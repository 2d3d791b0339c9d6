/**
 * The detection of a superseded cluster or data directory: the nodes at the addresses of the
 * members belong to another cluster, or the cluster knows another data directory under the id of
 * this node.
 *
 * These refusals stop the node:
 *
 * - One member that an operator has recovered or restored as a new cluster. It knows this cluster
 *   by its id.
 * - Several nodes of one other cluster, if they leave no quorum. One node is not enough: a member
 *   whose directory is not mounted may have bootstrapped a new cluster, and this node has the data.
 *   A cluster of the same name may come from an automatic restore. It counts only if an operator
 *   made it from this cluster; otherwise it is a fork (fork_watch.ts).
 * - For a witness, which has no state: all voters, if they are in another cluster of the same name.
 * - Members that know this node with another directory, or reject its certificate, if they leave
 *   no quorum.
 *
 * A node that has contact with a leader keeps running, because its cluster has a quorum. A refusal
 * counts after it has lasted for a few election timeouts, and until the member accepts this node.
 *
 * @module
 */
import { certificateFix } from "../../../base/security_advice.ts";
import {
  joinSuccessorFix,
  keepingKind,
  lostDirectoryFix,
  WRONG_CLUSTER_FIX,
} from "../membership_advice.ts";
import { hasQuorum } from "../../../core/consensus/quorum.ts";
import { DeniedError } from "../../../base/errors.ts";
import type { ClusterId, Configuration, NodeId } from "../../../base/types.ts";
import type { HelloRefusal, HelloReply } from "../../../core/wire/messages/hello.ts";
import type { ThisNode } from "../this_node.ts";
import { abandonedWitnessText } from "../../../client/administration/fork_advice.ts";
import { RemovedError } from "./removed_error.ts";

/** How much longer than its patience a node remembers what it was told; peers are dialed often. */
const MEMORY_MS = 5_000;

/** What a peer answered: first, and last without anything else in between. */
interface Told {
  readonly refusal: HelloRefusal;
  /** The cluster of a foreign node; empty where it is of the same. */
  readonly clusterId: string;
  readonly firstMs: number;
  readonly lastMs: number;
}

/** What one node was told of its cluster. */
export class SupersededCluster {
  readonly #node: ThisNode;
  /** Who refuses this node so, since no leader is known. */
  readonly #told = new Map<NodeId, Told>();

  /** The last cluster that reported that an operator made it from this one. */
  successorId: ClusterId | null = null;

  /** Creates it for a node that was told nothing. */
  constructor(node: ThisNode) {
    this.#node = node;
  }

  /**
   * A peer refused this node for its cluster or its directory, while `configuration` is in effect
   * here. Returns why to stop, or null for going on.
   */
  told(peer: NodeId, reply: HelloReply, configuration: Configuration): DeniedError | null {
    const { clock, identity, leader, running, timing } = this.#node;
    // So long it must have known no leader.
    const patienceMs = 3 * timing.electionTimeoutMs;
    // A learner never campaigns, so it remembers its leader however long that is unreachable.
    if (leader !== null && (running?.driver.contact.ageMs ?? 0) < patienceMs) {
      this.#told.clear();
      return null;
    }
    const { refusal, clusterName } = reply;
    const clusterId = refusal === "wrongInstance" ? "" : reply.clusterId;
    const isSame = (told: Told) => told.refusal === refusal && told.clusterId === clusterId;
    const nowMs = clock.nowMs();
    for (const [id, { lastMs }] of this.#told) {
      if (nowMs - lastMs > patienceMs + MEMORY_MS) this.#told.delete(id);
    }
    const before = this.#told.get(peer);
    const firstMs = before !== undefined && isSame(before) ? before.firstMs : nowMs;
    this.#told.set(peer, { refusal, clusterId, firstMs, lastMs: nowMs });
    const sure = [...this.#told].filter(([, told]) =>
      isSame(told) && nowMs - told.firstMs >= patienceMs
    ).map(([id]) => id).sort((a, b) => a - b);
    if (refusal === "formerCluster") return sure.includes(peer) ? this.#recovered(reply) : null;
    // A node that was taken in and has no log yet asks again, and is told by the leader.
    const isQuorumLeft = configuration.voters.length === 0 ||
      hasQuorum(configuration, (id) => !sure.includes(id));
    if (isQuorumLeft) return null;
    if (refusal === "wrongInstance") return this.#replaced(reply, sure);
    if (refusal === "wrongCertificate") return this.#uncertified(reply, sure);
    if (clusterName !== "" && clusterName === identity.clusterName) {
      const isAlone = configuration.voters.every(({ id }) =>
        id === identity.nodeId || sure.includes(id)
      );
      if (identity.isWitness === true && isAlone) return this.#abandoned(reply);
      if (clusterId !== this.successorId) return null;
    }
    return sure.length > 1 ? this.#foreign(reply, sure) : null;
  }

  /** A peer answered as a member of this cluster. */
  accepted(peer: NodeId): void {
    this.#told.delete(peer);
  }

  #recovered({ reason, address }: HelloReply): DeniedError {
    const { nodeId } = this.#node.identity;
    return new DeniedError(
      `Node ${nodeId} belongs to a former cluster that has been replaced: ${reason}`,
      { fix: this.#joinFix(address, "it may hold writes that the new cluster does not have") },
    );
  }

  /** With discovery, this error makes the node quarantine its files and join again. */
  #abandoned({ clusterId, address }: HelloReply): RemovedError {
    const { identity } = this.#node;
    return new RemovedError(abandonedWitnessText(identity, clusterId), {
      fix: this.#joinFix(address, "it may hold the last writes of the old cluster"),
    });
  }

  #replaced({ reason, address }: HelloReply, sure: readonly NodeId[]): DeniedError {
    const { nodeId } = this.#node.identity;
    const ids = sure.join(", ");
    return new DeniedError(
      `Nodes ${ids} rejected this node, and there is no quorum without them: ${reason}`,
      {
        fix: [
          ...keepingKind(this.#node.identity, lostDirectoryFix(nodeId, address || "HOST:PORT")),
          `or, if the data directories of nodes ${ids} were mixed up, restart those nodes ` +
          "with their own",
        ],
      },
    );
  }

  #uncertified({ reason }: HelloReply, sure: readonly NodeId[]): DeniedError {
    const ids = sure.join(", ");
    return new DeniedError(
      `Nodes ${ids} rejected this node, and there is no quorum without them: ${reason}`,
      { fix: [certificateFix(this.#node.identity.nodeId), WRONG_CLUSTER_FIX] },
    );
  }

  #foreign(reply: HelloReply, sure: readonly NodeId[]): DeniedError {
    const { clusterId: otherId, clusterName: otherName, address } = reply;
    const { nodeId, clusterId, clusterName } = this.#node.identity;
    const ids = sure.join(", ");
    return new DeniedError(
      `Node ${nodeId} belongs to cluster "${clusterName}" (${clusterId}), but nodes ${ids} ` +
        `now belong to another cluster, "${otherName}" (${otherId}): there is no quorum ` +
        "without them",
      {
        fix: [
          ...this.#joinFix(address, "its data is not merged into a restored cluster"),
          `otherwise restart nodes ${ids} with their original data directories, and start ` +
          "this node again",
        ],
      },
    );
  }

  /** The steps to join the cluster at `address`; `why` is the reason to keep the old directory. */
  #joinFix(address: HelloReply["address"], why: string): ReturnType<typeof keepingKind> {
    const { identity } = this.#node;
    return keepingKind(identity, joinSuccessorFix(identity.nodeId, address, why));
  }
}
