/**
 * Error messages and fix steps for a node that cannot bootstrap, join or reach its cluster. Most
 * have one wording for the library and one for the CLI.
 */
import { cliOnlyAdvice, libraryStartAdvice, type Words } from "../../../base/advice.ts";
import {
  type ConflictingMember,
  describeConflict,
  emptyStartAdvice,
  type EmptyStartSettings,
  idInUseFix,
  setAddressCommand,
} from "../../../base/advice/join_advice.ts";
import { NEW_SERVER_FIX } from "../../../base/advice/server_advice.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { Address, ClusterId, NodeId } from "../../../base/types.ts";

function joinAdvice(
  before: string,
  { id, data, join, listen = "HOST:PORT" }: {
    readonly id: NodeId | "NEW";
    readonly data: string;
    readonly join: Address;
    readonly listen?: Address;
  },
): Words {
  const who = id === "NEW" ? "a new nodeId" : `nodeId ${id}`;
  const options = `${who} and formation { kind: "join", endpoints: ["${join}"], learner: false }`;
  return {
    ...libraryStartAdvice(before, options),
    command: `${before}: raft start --id ${id} --data ${shellQuote(data)} ` +
      `--join ${shellQuote(join)} --listen ${shellQuote(listen)}`,
    manualId: "member",
  };
}

/** Completes the steps that start a new node with the settings that its role needs. */
export function withRoleFlags(
  { isWitness }: { readonly isWitness?: boolean },
  fix: readonly Words[],
): readonly Words[] {
  if (isWitness !== true) return [...fix, NEW_SERVER_FIX];
  return fix.map((step) =>
    typeof step === "string" ? step : {
      ...step,
      program: step.witnessProgram ?? step.program,
      command: step.command.replace(
        /raft start --id \S+(?!\S|.* --witness(?: |$))/,
        "$& --witness",
      ),
    }
  );
}

/** Returns the error message for a node that has no cluster, and no option to form or join one. */
export function noFormation(id: NodeId, path: string): Words {
  const what = `Cannot start node ${id}, because the data directory "${path}" does not belong to ` +
    "a cluster yet";
  return {
    program: `${what}: set formation.kind to "bootstrap" for a new single-node cluster, "peers" ` +
      'for a new multi-node cluster, or "join" for an existing cluster',
    command: `${what}: pass --bootstrap, --peers or --join`,
  };
}

export const FORMATION_FIX: readonly Words[] = [
  {
    program: "if this node was a member before, its data is in another directory: check dataPath",
    command: "to create a single-node cluster: --bootstrap; to join an existing cluster: --join " +
      "HOST:PORT",
  },
  {
    program: "if this node is new, set the formation option (see ClusterFormation)",
    command: "if this node was a member before, its data is in another directory: --data DIR",
  },
];

export const UNKNOWN_MEMBER_FIX =
  "check its id, and that every node was started with the same peers; a new node must join instead";

export const WRONG_CLUSTER_FIX: Words = {
  program: "check the addresses, and that clusterName and formation are the same on every node",
  command: "check the addresses, and that the cluster name and --peers are the same on every node",
};

export const WRONG_JOIN_FIX: Words = {
  program: "check formation.endpoints and clusterName",
  command: "check --join and --cluster",
};

/**
 * Returns the fix for a joining node that reached only other clusters. `whose` describes the right
 * cluster.
 */
export function findMembersFix(id: NodeId, whose: string): Words {
  const what = `use the current addresses of members of ${whose}`;
  return {
    program: `${what}: formation { kind: "join", endpoints: ["HOST:PORT"], learner: false }`,
    command: `${what}: raft start --id ${id} --data DIR --join HOST:PORT`,
    manualId: "member",
  };
}

export function rejoinFix(id: NodeId, member: Address): Words[] {
  return [
    "keep the old data directory: it may contain data that no other node has",
    joinAdvice("to join again, with an empty directory", { id, data: "NEW_DIR", join: member }),
  ];
}

/**
 * Returns the fix for a witness that is registered as a server, or the reverse. `isWitness` is the
 * registered role.
 */
export function wrongRoleFix(id: NodeId, member: Address, isWitness: boolean): readonly Words[] {
  const before = `to join as ${isWitness ? "the witness" : "a server"}, with an empty directory`;
  return [
    ...withRoleFlags({ isWitness }, [joinAdvice(before, { id, data: "NEW_DIR", join: member })]),
    cliOnlyAdvice(
      "if it was added with the wrong role, remove it first",
      `raft member remove ${id}`,
    ),
  ];
}

/**
 * Returns the fix for a node whose cluster was replaced. `why` is the reason to keep the old data
 * directory.
 */
export function joinSuccessorFix(id: NodeId, member: Address, why: string): Words[] {
  return [
    `keep the old data directory: ${why}`,
    joinAdvice("to join the new cluster, with an empty directory", {
      id,
      data: "NEW",
      join: member,
    }),
  ];
}

/** Returns the fix that adds a removed node again. `own` is its previous address. */
export function removedFix(id: NodeId, member: Address, own: Address): Words {
  return joinAdvice("to add it again", { id, data: "NEW", join: member, listen: own });
}

function checkNodeFix(id: NodeId, member: Address): Words {
  const check = `first check where node ${id} runs and whether it is reachable`;
  return {
    program: `${check}: call statusOfAll() on a client connected to ${member}`,
    command: `${check}: raft status -e ${shellQuote(member)}`,
  };
}

/** The steps are conditional, because this node cannot know whether the member is still running. */
function replaceLostFix(id: NodeId, member: Address): Words[] {
  const lost = `only if node ${id} is permanently down and its data directory is lost, and the ` +
    "other voters have a quorum";
  return [{
    program: `${lost}: remove member ${id} with changeMembership`,
    command: `${lost}: raft member replace ${id} NEW HOST:PORT -e ${shellQuote(member)}`,
    manualId: "member",
  }, joinAdvice("then, with an empty directory", { id: "NEW", data: "DIR", join: member })];
}

/**
 * Returns the fix for a node that has lost its data, while the other voters cannot commit its
 * replacement.
 */
export function noQuorumToReplaceFix(id: NodeId, member: Address): Words[] {
  return [
    `start node ${id} with its original data directory, which may have been moved or not mounted`,
    `the other voters have no quorum, so node ${id} cannot be replaced now: start the ` +
    "unreachable voters, then start this node again to see the next steps",
    cliOnlyAdvice(
      "if a majority of the disks is permanently lost, see the steps for a recovery",
      `raft health -e ${shellQuote(member)}`,
    ),
  ];
}

/**
 * Returns the fix for a node whose id is registered with another data directory, if no details are
 * available.
 */
export function lostDirectoryFix(id: NodeId, member: Address): Words[] {
  return [
    checkNodeFix(id, member),
    joinAdvice("if it is running, this node needs its own id and an empty directory", {
      id: "NEW",
      data: "DIR",
      join: member,
    }),
    "if the original data directory was only moved or is not mounted, start the node with " +
    "that directory",
    ...replaceLostFix(id, member),
  ];
}

/**
 * Returns the fix for a member of another cluster that bootstrapped cluster `clusterId` in `path`
 * by mistake.
 */
export function wrongBootstrapFix(
  id: NodeId,
  { member, path, clusterId }: {
    readonly member: Address;
    readonly path: string;
    readonly clusterId: ClusterId;
  },
): Words[] {
  return [
    `mount or find the original data directory of node ${id}, and start the node with it`,
    checkNodeFix(id, member),
    ...replaceLostFix(id, member),
    cliOnlyAdvice(
      "if you intended a new cluster, use an empty directory and an id or address that the " +
        "other cluster does not use; or, to keep the data that was written here",
      `raft recover apply --data ${shellQuote(path)} --id ${id} --confirm ${clusterId}`,
    ),
    NEW_SERVER_FIX,
  ];
}

interface NamedCluster {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
}

/**
 * Returns the message for a node whose configured peers belong to another cluster than its data.
 */
export function twoClusters(
  own: NamedCluster & { readonly nodeId: NodeId; readonly path: string },
  other: NamedCluster & { readonly addresses: readonly Address[] },
): Words {
  const text = (by: string): string =>
    `Node ${own.nodeId} belongs to cluster "${own.clusterName}" (${own.clusterId}) according ` +
    `to its data directory "${own.path}", but ${by} points to ${other.addresses.join(", ")} ` +
    `in cluster "${other.clusterName}" (${other.clusterId}): the two clusters do not share ` +
    "data";
  return { program: text("the formation option"), command: text("--join or --peers") };
}

/** The fix for `twoClusters` if the node should stay in its current cluster. */
export const OWN_CLUSTER_FIX: Words = {
  program: 'to keep this node in its current cluster, start it with formation { kind: "existing" }',
  command: "to keep this node in its current cluster, start it without --join and --peers " +
    "(RAFT_JOIN, RAFT_PEERS)",
};

/** The warning that the TLS error `reason` hides the cluster of a configured peer. */
export function untrustedPeerMessage(own: NamedCluster, reason: string): Words {
  const text = (by: string, without: string): string =>
    `This node stays in cluster "${own.clusterName}" (${own.clusterId}); ${by} points to a ` +
    `node whose cluster cannot be checked (${reason}); fix that TLS error to allow the check; ` +
    `or, if this node is already in the right cluster, stop the check: start it ${without}`;
  return {
    program: text("the formation option", 'with formation { kind: "existing" }'),
    command: text("--join or --peers", "without --join and --peers (RAFT_JOIN, RAFT_PEERS)"),
  };
}

/** The fix for `twoClusters` if the other cluster responds at the address of member `id`. */
export function strayMemberFix(id: NodeId, address: Address): string {
  return `node ${id} of this cluster is registered at ${address}: if it was started there with ` +
    "the wrong data directory, restart it with its own, and keep both directories";
}

/** The fix for `twoClusters` if this cluster was restored or recovered from the other one. */
export const FORMER_CLUSTER_FIX = "this cluster was restored or recovered to replace the other " +
  "cluster: let clients write to only one of them; to use this cluster, stop the nodes of the " +
  "other cluster and keep their data directories";

/** The settings with which a node could join the other cluster that its options point to. */
export interface JoinAdvice {
  readonly start: EmptyStartSettings;
  /** `join` with a member's address, or `peers` with the list if that cluster is bootstrapping. */
  readonly joinFlag: readonly ["join" | "peers", string];
  /** The member that the other cluster has registered at this node's address. */
  readonly holder: ConflictingMember | null;
}

/**
 * The fix for `twoClusters` if the node should move to the other cluster. `served` is the current
 * cluster if it may contain data. No step deletes or overwrites that data.
 */
export function switchClusterFix(
  { start, joinFlag: how, holder }: JoinAdvice,
  served: { readonly clusterId: ClusterId; readonly isAlone: boolean } | null,
): Words[] {
  const meant = "to move to the other cluster,";
  const stop = served?.isAlone === false ? "every node of this cluster" : "this node";
  const before = served === null
    ? `${meant} join it with an empty directory`
    : `then stop ${stop}, keep the old data, and join with an empty directory`;
  const join = holder === null ? emptyStartAdvice(before, { ...start, how }) : [
    `${before}; the other cluster reports: ${describeConflict(holder)}`,
    ...idInUseFix(holder, { member: how[1], start }),
  ];
  if (!start.flags.includes("--witness")) join.push(NEW_SERVER_FIX);
  if (served === null) return join;
  const file = `cluster-${served.clusterId.slice(0, 8)}.snapshot`;
  return [
    cliOnlyAdvice(
      `${meant} redirect the clients that write here, and save this cluster's data`,
      `raft snapshot save ${file} -e ${shellQuote(start.address)}`,
    ),
    ...join,
    cliOnlyAdvice(
      "keys are not copied automatically, and an import overwrites keys with the same name; " +
        "review them first",
      `raft export --snapshot ${file}`,
    ),
  ];
}

/** Returns the fix for a member whose address has changed. */
export function movedFix(id: NodeId, address: Address): string {
  const command = setAddressCommand(id, address);
  return `the leader normally updates the address; otherwise run ${command}; if ` +
    "there is no leader, restart all nodes with their current addresses in --peers";
}

/** Returns the fix for a node whose host name resolves only to a loopback address. */
export function hostNameFix(name: string): string {
  return `map ${name} to this machine's network address in /etc/hosts, and restart the node`;
}
