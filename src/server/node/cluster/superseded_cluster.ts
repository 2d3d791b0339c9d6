/**
 * Detects that this node's cluster or data directory has been superseded. Either the nodes at the
 * members' addresses belong to another cluster, or the cluster has a different data directory
 * registered for this node's id.
 *
 * The node stops if its handshake is rejected by:
 *
 * - One member that an operator has recovered or restored as a new cluster. That member recognizes
 *   this cluster by its id.
 * - Several nodes of one other cluster, if the remaining members are not a quorum. One such node is
 *   not enough: a member whose directory is not mounted may have bootstrapped a new cluster, while
 *   this node has the real data. A cluster with the same name may come from an automatic restore,
 *   so it counts only if an operator created it from this cluster. Otherwise it is a fork (see
 *   fork_watch.ts).
 * - All other voters, if this node is a witness without discovery and they belong to another
 *   cluster with the same name. For a witness with discovery, see restore_follower.ts.
 * - Members that have a different data directory registered for this node, or that reject its
 *   certificate, if the remaining members are not a quorum.
 *
 * A node that has contact with a leader keeps running, because its cluster has a quorum. A
 * rejection counts after it has lasted for three election timeouts, and until that member accepts
 * this node.
 *
 * @module
 */
import { certificateFix } from "../../../base/advice/security_advice.ts";
import {
  joinSuccessorFix,
  lostDirectoryFix,
  withRoleFlags,
  WRONG_CLUSTER_FIX,
} from "../advice/membership_advice.ts";
import { hasQuorum } from "../../../core/consensus/quorum.ts";
import { DeniedError } from "../../../base/errors.ts";
import type { ClusterId, Configuration, NodeId } from "../../../base/types.ts";
import type { HelloRefusal, HelloReply } from "../../../wire/messages/hello.ts";
import { abandonedWitnessText } from "../../../client/administration/fork_advice.ts";
import { RemovedError } from "./removed_error.ts";
import type { Dependencies } from "../dependencies.ts";

/** A rejection expires if it is not repeated within three election timeouts plus this margin. */
const MEMORY_MS = 5_000;

/** An uninterrupted series of identical rejections from one peer. */
interface RejectionSeries {
  readonly refusal: HelloRefusal;
  /** The peer's cluster id. Empty if the peer rejected this node's data directory. */
  readonly clusterId: string;
  readonly firstMs: number;
  readonly lastMs: number;
}

type Deps = Dependencies<"clock" | "discovery" | "timing" | "directory" | "driver">;

export class SupersededCluster {
  readonly #deps: Deps;
  /** The rejections from each peer since this node lost contact with a leader. */
  readonly #rejections = new Map<NodeId, RejectionSeries>();

  /** The last cluster that reported being recovered or restored from this one by an operator. */
  successorId: ClusterId | null = null;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Records a peer's rejection. Returns the error with which the node must stop, or null. */
  onRejectedBy(peer: NodeId, reply: HelloReply, configuration: Configuration): DeniedError | null {
    const { clock, directory: { identity }, discovery, timing } = this.#deps;
    const leaderContact = this.#deps.driver()?.leaderContact;
    const timeoutMs = 3 * timing.electionTimeoutMs;
    // A learner never campaigns, so it keeps its leader id however old the last contact is.
    if (leaderContact?.leader && leaderContact.ageMs < timeoutMs) {
      this.#rejections.clear();
      return null;
    }
    const { refusal, clusterName } = reply;
    const clusterId = refusal === "wrongInstance" ? "" : reply.clusterId;
    const isSame = (rejected: RejectionSeries) =>
      rejected.refusal === refusal && rejected.clusterId === clusterId;
    const nowMs = clock.nowMs();
    for (const [id, { lastMs }] of this.#rejections) {
      if (nowMs - lastMs > timeoutMs + MEMORY_MS) this.#rejections.delete(id);
    }
    const before = this.#rejections.get(peer);
    const firstMs = before !== undefined && isSame(before) ? before.firstMs : nowMs;
    this.#rejections.set(peer, { refusal, clusterId, firstMs, lastMs: nowMs });
    const peers = [...this.#rejections].filter(([, rejected]) =>
      isSame(rejected) && nowMs - rejected.firstMs >= timeoutMs
    ).map(([id]) => id).sort((a, b) => a - b);
    if (refusal === "formerCluster") {
      return peers.includes(peer) ? this.#recoveredError(reply) : null;
    }
    // A node that has joined but has no log yet knows no voters. It repeats its join request.
    const isQuorumLeft = configuration.voters.length === 0 ||
      hasQuorum(configuration, (id) => !peers.includes(id));
    if (isQuorumLeft) return null;
    if (refusal === "wrongInstance" || refusal === "wrongCertificate") {
      return this.#deniedError(reply, peers);
    }
    if (clusterName !== "" && clusterName === identity.clusterName) {
      const isAlone = configuration.voters.every(({ id }) =>
        id === identity.nodeId || peers.includes(id)
      );
      const isFixedWitness = identity.isWitness === true && discovery === undefined;
      if (isFixedWitness && isAlone) return this.#abandonedWitnessError(reply);
      if (clusterId !== this.successorId) return null;
    }
    return peers.length > 1 ? this.#otherClusterError(reply, peers) : null;
  }

  onAcceptedBy(peer: NodeId): void {
    this.#rejections.delete(peer);
  }

  #recoveredError({ reason, address }: HelloReply): DeniedError {
    const { nodeId } = this.#deps.directory.identity;
    return new DeniedError(
      `Node ${nodeId} belongs to a former cluster that has been replaced: ${reason}`,
      { fix: this.#joinFix(address, "it may hold writes that the new cluster does not have") },
    );
  }

  #abandonedWitnessError({ clusterId, address }: HelloReply): RemovedError {
    const { identity } = this.#deps.directory;
    return new RemovedError(abandonedWitnessText(identity, clusterId), {
      fix: this.#joinFix(address, "it may hold the last writes of the old cluster"),
    });
  }

  /** The peers reject this node's data directory or its certificate. */
  #deniedError(
    { refusal, reason, address }: HelloReply,
    peers: readonly NodeId[],
  ): DeniedError {
    const { identity } = this.#deps.directory;
    const ids = peers.join(", ");
    const message = `Nodes ${ids} rejected this node, and there is no quorum without them`;
    const fix = refusal === "wrongCertificate"
      ? [certificateFix(identity.nodeId), WRONG_CLUSTER_FIX]
      : [
        ...withRoleFlags(identity, lostDirectoryFix(identity.nodeId, address || "HOST:PORT")),
        `or, if the data directories of nodes ${ids} were mixed up, restart those nodes ` +
        "with their own",
      ];
    return new DeniedError(`${message}: ${reason}`, { fix });
  }

  #otherClusterError(reply: HelloReply, peers: readonly NodeId[]): DeniedError {
    const { clusterId: otherId, clusterName: otherName, address } = reply;
    const { nodeId, clusterId, clusterName } = this.#deps.directory.identity;
    const ids = peers.join(", ");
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

  #joinFix(address: HelloReply["address"], why: string): ReturnType<typeof withRoleFlags> {
    const { identity } = this.#deps.directory;
    return withRoleFlags(identity, joinSuccessorFix(identity.nodeId, address, why));
  }
}
