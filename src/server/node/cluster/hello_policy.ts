/**
 * The policy for hellos, which decides who may connect to this node.
 *
 * Nodes learn late of changes of the members, so a peer tells the index of its latest
 * configuration:
 *
 * - A member on the data directory that is known is accepted. So is one on another directory whose
 *   configuration is newer than what is known here, for it may have joined anew; without that its
 *   directory was wiped, and it is refused.
 * - Who is no member is accepted, and dialed back, with a configuration newer than the committed
 *   one, told that it was removed with that one or an older one, and refused without any. So is who
 *   comes under an id whose place no data directory has taken yet.
 *
 * @module
 */
import { UNKNOWN_MEMBER_FIX } from "../membership_advice.ts";
import { describeVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import {
  type ClusterId,
  type Format,
  type Index,
  type InstanceId,
  MACHINE_VERSION_MIN,
  type MachineVersion,
  type NodeId,
  ONE_MACHINE_VERSION,
} from "../../../base/types.ts";
import {
  type Hello,
  type HelloRefusal,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
} from "../../../core/wire/messages/hello.ts";

/** How far a node's knowledge of the members goes. */
export interface Standing {
  /** By what it knows its peers: a list, nothing yet, or the configurations of its log. */
  readonly phase: "forming" | "joining" | "running";
  /** The latest configuration that it knows of; 0 for none. */
  readonly latestIndex: Index;
  /** The latest one that it knows to be committed, or null. */
  readonly committedIndex: Index | null;
}

/** What a hello is judged by. */
export interface HelloPolicy {
  readonly nodeId: NodeId;
  /** Empty while the node has not learned it. */
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly instanceId: InstanceId;
  /** The clusters that this one took the place of: their quorum was lost, or it was restored. */
  readonly formerClusterIds: readonly ClusterId[];
  /** The one of them that no operator has given up. It is refused like any other cluster. */
  readonly automaticOriginId?: ClusterId;
  /**
   * The data directory that holds `id`, as far as this node knows: "" for a place that none has
   * taken yet, null for an unknown id.
   */
  readonly instanceOf: (id: NodeId) => InstanceId | "" | null;
  /** Whether `id` is a member of the cluster, or one of the nodes that form it. */
  readonly isMember: (id: NodeId) => boolean;
  readonly standing: Standing;
  /** The format of the cluster. */
  readonly format: Format;
  /** The version of its state machine; the first one unless given. */
  readonly machineVersion?: MachineVersion;
}

/** The verdict: `none` accepts. */
export interface HelloVerdict {
  readonly refusal: HelloRefusal;
  /** For people: what is wrong and how to mend it. */
  readonly reason: string;
  /** Of a removed member: the committed configuration that it is not part of; else 0. */
  readonly configurationIndex: Index;
}

const ACCEPTED: HelloVerdict = { refusal: "none", reason: "", configurationIndex: 0 };

/** Judges the hello of a peer or a client. */
export function judgeHello(hello: Hello, policy: HelloPolicy): HelloVerdict {
  if (hello.protocolMin > PROTOCOL_VERSION_MAX || hello.protocolMax < PROTOCOL_VERSION_MIN) {
    return refuse(
      "noCommonVersion",
      `Node ${policy.nodeId} supports protocol versions ${PROTOCOL_VERSION_MIN} to ` +
        `${PROTOCOL_VERSION_MAX}, but the connecting side supports ${hello.protocolMin} to ` +
        `${hello.protocolMax}: upgrade the older one`,
    );
  }
  if (policy.clusterId === "") {
    return refuse("notReady", `Node ${policy.nodeId} is still joining its cluster`);
  }
  const isFormer = policy.formerClusterIds.includes(hello.clusterId);
  if (isFormer && hello.clusterId !== policy.automaticOriginId) return refuseFormer(hello, policy);
  const isOther = hello.clusterId !== policy.clusterId;
  // A client need not know which cluster it asks; a peer must.
  if (isOther && (hello.role !== "client" || hello.clusterId !== "")) {
    return refuse(
      "wrongCluster",
      `Node ${policy.nodeId} belongs to cluster "${policy.clusterName}" ` +
        `(${policy.clusterId}), but the connecting side expects "${hello.clusterName}" ` +
        `(${hello.clusterId}): check the addresses`,
    );
  }
  if (hello.targetNodeId !== 0 && hello.targetNodeId !== policy.nodeId) {
    return refuse(
      "wrongNode",
      `This is node ${policy.nodeId}, not node ${hello.targetNodeId}: check the addresses`,
    );
  }
  return hello.role === "client" ? ACCEPTED : judgePeer(hello, policy);
}

/** An operator has put this cluster, or a node of it, in the place of the dialer's. */
function refuseFormer(hello: Hello, policy: HelloPolicy): HelloVerdict {
  return refuse(
    "formerCluster",
    `Cluster ${hello.clusterId} was replaced by cluster ${policy.clusterId}, which was ` +
      `recovered or restored from the data on node ${policy.nodeId}; data on the old cluster's ` +
      "other nodes is obsolete",
  );
}

/** The newest protocol version that both sides speak; call it for an accepted hello only. */
export function commonProtocol(hello: Hello): number {
  return Math.min(hello.protocolMax, PROTOCOL_VERSION_MAX);
}

function judgePeer(hello: Hello, policy: HelloPolicy): HelloVerdict {
  const verdict = judgeMember(hello, policy);
  // One that was removed has to hear that, and not that it is to be upgraded.
  const older = verdict.refusal === "none" ? olderProgramMessage(hello, policy) : null;
  return older === null ? verdict : refuse("noCommonVersion", older);
}

function judgeMember(hello: Hello, policy: HelloPolicy): HelloVerdict {
  if (hello.nodeId === policy.nodeId) {
    return refuse(
      "wrongNode",
      `Both nodes have the id ${policy.nodeId}: give every node a unique id`,
    );
  }
  const { phase, latestIndex } = policy.standing;
  if (phase === "joining") {
    // Who goes by an older configuration than the one that took this node in may take it for the
    // one that had its id before, and count on promises of that one.
    return latestIndex > 0 && hello.configurationIndex >= latestIndex ? ACCEPTED : refuse(
      "notReady",
      `Node ${policy.nodeId} is joining, and accepts only peers that have ` +
        "the current membership",
    );
  }
  // A newer configuration than what is known here may have added or replaced the dialer.
  const isAhead = phase === "running" && hello.configurationIndex > latestIndex;
  if (!policy.isMember(hello.nodeId)) return isAhead ? ACCEPTED : judgeStranger(hello, policy);
  const known = policy.instanceOf(hello.nodeId);
  // A directory that held the id before: a new one takes the place by joining, never by a hello.
  if (known === "" && !isAhead) return judgeStranger(hello, policy);
  if (known === null || known === hello.instanceId || isAhead) return ACCEPTED;
  return refuse(
    "wrongInstance",
    `Node ${hello.nodeId} is registered with another data directory (${known}): a node whose ` +
      "data was lost or replaced must not reuse its id, because it has no record of its votes",
  );
}

/** Why a node cannot be a peer any more, and the way out; null where it can. */
export function olderProgramMessage(
  program: Pick<Hello, "nodeId" | "formatMax" | "machineVersions">,
  { format, machineVersion = MACHINE_VERSION_MIN }: Pick<HelloPolicy, "format" | "machineVersion">,
): string | null {
  const { nodeId, formatMax, machineVersions = ONE_MACHINE_VERSION } = program;
  if (formatMax < format) {
    return `Node ${nodeId} runs an older raft release that supports formats up to ${formatMax}, ` +
      `but the cluster was upgraded to format ${format}; start node ${nodeId} with the release ` +
      "that the other nodes run";
  }
  if (machineVersions.newest >= machineVersion) return null;
  return `Node ${nodeId} runs an older state machine that supports ` +
    `${describeVersions(machineVersions)}, but the cluster was upgraded to version ` +
    `${machineVersion}; start node ${nodeId} with the release that the other nodes run`;
}

/** A dialer that neither the latest nor the latest committed configuration names. */
function judgeStranger(hello: Hello, policy: HelloPolicy): HelloVerdict {
  const { nodeId, configurationIndex } = hello;
  const { phase, committedIndex } = policy.standing;
  if (phase === "forming" || configurationIndex === 0) {
    return refuse(
      "unknownMember",
      `Node ${nodeId} is not a member of this cluster: ${UNKNOWN_MEMBER_FIX}`,
    );
  }
  // Nothing says that it was removed; if it was, the next commitment shows it.
  if (committedIndex === null || configurationIndex > committedIndex) return ACCEPTED;
  return {
    ...refuse("removedMember", `Node ${nodeId} was removed from this cluster`),
    configurationIndex: committedIndex,
  };
}

function refuse(refusal: HelloRefusal, reason: string): HelloVerdict {
  return { refusal, reason, configurationIndex: 0 };
}
