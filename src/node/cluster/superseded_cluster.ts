/**
 * The detection of a superseded cluster or data directory: the nodes at the addresses of the
 * members belong to another cluster, or the cluster knows another data directory under the id of
 * this node.
 *
 * Who may say so:
 *
 * - A member of which an operator has made the start of another cluster when this one had lost its
 *   quorum: one is enough, for it knows this cluster by its id.
 * - Several nodes of one other cluster, which has taken the place of this one, when those that
 *   answer so leave no quorum. A single one stops nobody, also in a cluster of two: a member whose
 *   directory is not mounted may have founded a cluster anew, and this one has the data.
 * - Members that know this node with another directory, when they leave no quorum: one that was
 *   started on the wrong directory itself stops nobody. The same where they do not take its
 *   certificate for that of this node.
 *
 * A node that hears of a leader goes on all the same: then its cluster has a quorum, and the other
 * one was made by mistake. So does a node that was told for less than a few election timeouts. A
 * member that answers as one is believed again.
 *
 * @module
 */
import {
  certificateFix,
  joinSuccessorFix,
  keepingKind,
  lostDirectoryFix,
  WRONG_CLUSTER_FIX,
} from "../../advice.ts";
import { hasQuorum } from "../../consensus/quorum.ts";
import { DeniedError } from "../../errors.ts";
import type { Configuration, NodeId } from "../../types.ts";
import type { HelloRefusal, HelloReply } from "../../wire/messages/hello.ts";
import type { ThisNode } from "../this_node.ts";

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

  /** Creates it for a node that was told nothing. */
  constructor(node: ThisNode) {
    this.#node = node;
  }

  /**
   * A peer refused this node for its cluster or its directory, while `configuration` is in effect
   * here. Returns why to stop, or null for going on.
   */
  told(peer: NodeId, reply: HelloReply, configuration: Configuration): DeniedError | null {
    const { clock, leader, timing } = this.#node;
    // So long it must have known no leader.
    const patienceMs = 3 * timing.electionTimeoutMs;
    if (leader !== null) {
      this.#told.clear();
      return null;
    }
    const { refusal } = reply;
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
    return sure.length > 1 ? this.#foreign(reply, sure) : null;
  }

  /** A peer answered as a member of this cluster. */
  accepted(peer: NodeId): void {
    this.#told.delete(peer);
  }

  #recovered({ reason, address }: HelloReply): DeniedError {
    const { nodeId } = this.#node.identity;
    return new DeniedError(`Node ${nodeId} belongs to a cluster that is over: ${reason}`, {
      fix: keepingKind(
        this.#node.identity,
        joinSuccessorFix(
          nodeId,
          address,
          "it may hold writes that the new cluster does not have",
        ),
      ),
    });
  }

  #replaced({ reason, address }: HelloReply, sure: readonly NodeId[]): DeniedError {
    const { nodeId } = this.#node.identity;
    const ids = sure.join(", ");
    return new DeniedError(
      `This node is refused by nodes ${ids}, without whom no quorum is left: ${reason}`,
      {
        fix: [
          ...keepingKind(this.#node.identity, lostDirectoryFix(nodeId, address || "HOST:PORT")),
          `or the directories of nodes ${ids} were mixed up? start them with their own`,
        ],
      },
    );
  }

  #uncertified({ reason }: HelloReply, sure: readonly NodeId[]): DeniedError {
    const ids = sure.join(", ");
    return new DeniedError(
      `This node is refused by nodes ${ids}, without whom no quorum is left: ${reason}`,
      { fix: [certificateFix(this.#node.identity.nodeId), WRONG_CLUSTER_FIX] },
    );
  }

  #foreign(reply: HelloReply, sure: readonly NodeId[]): DeniedError {
    const { clusterId: otherId, clusterName: otherName, address } = reply;
    const { nodeId, clusterId, clusterName } = this.#node.identity;
    const ids = sure.join(", ");
    return new DeniedError(
      `Node ${nodeId} belongs to cluster "${clusterName}" (${clusterId}), and those who ` +
        `answer as nodes ${ids} to another one, "${otherName}" (${otherId}): no quorum is left`,
      {
        fix: [
          ...keepingKind(
            this.#node.identity,
            joinSuccessorFix(
              nodeId,
              address,
              "nothing of it gets into a cluster that was restored",
            ),
          ),
          `else bring nodes ${ids} back with their own directories, and start this one again`,
        ],
      },
    );
  }
}
