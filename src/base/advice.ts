/**
 * Advice for people that names a command, a flag or an option: the way out of an error, and of a
 * state that a node warns of.
 *
 * Whoever finds a fault knows the facts, and hands them over; the sentences stand here, so that one
 * file follows when commands or options change. They are made where the error is, not where it is
 * shown, and some travel on the wire. What an error can tell a program that uses the library stands
 * here twice: `program` speaks of options and methods, and of a command only behind "with the
 * command line"; `command` is what `raft` shows. `src/core/config` and `src/tools/cli` are the command line,
 * and name it themselves.
 *
 * @module
 */
import { hostOf } from "./address.ts";
import { counted } from "./counted.ts";
import { type Address, ANY_ID, type ClusterId, type Index, type NodeId } from "./types.ts";
import { isOrAre, namedNodes } from "./counted.ts";

/**
 * What people are told: the same to all, or to who writes a program (options, methods) other words
 * than to who types commands (flags).
 */
export type Words = string | {
  readonly program: string;
  readonly command: string;
  /**
   * Replaces `program` if the node to be started is a witness.
   *
   * @ignore
   */
  readonly witnessProgram?: string;
};

/** Words for who writes a program. */
export function programWords(words: Words): string {
  return typeof words === "string" ? words : words.program;
}

/** Words for who types commands. */
export function commandWords(words: Words): string {
  return typeof words === "string" ? words : words.command;
}

/** The advice to start a node with `options` in a program, as a server and as a witness. */
function startWithOptions(
  before: string,
  options: string,
): { readonly program: string; readonly witnessProgram: string } {
  return {
    program: `${before}: start it with ${options}`,
    witnessProgram: `${before}: start it with witness: true, ${options}`,
  };
}

/** How an empty directory joins a cluster, behind what `before` says. */
function startJoining(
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
    ...startWithOptions(before, options),
    command: `${before}: raft start --id ${id} --data ${data} --join ${join} --listen ${listen}`,
  };
}

/** The same advice for a node that may be a witness, and is to start as one again. */
export function keepingKind(
  { isWitness }: { readonly isWitness?: boolean },
  fix: readonly Words[],
): readonly Words[] {
  if (isWitness !== true) return fix;
  return fix.map((words) => ({
    program: typeof words === "string" ? words : words.witnessProgram ?? words.program,
    command: commandWords(words).replace(
      /raft start --id \S+(?!\S|.* --witness(?: |$))/,
      "$& --witness",
    ),
  }));
}

/** What takes a command in any case, behind what `before` says. */
function byCommand(before: string, command: string): Words {
  return {
    program: `${before}, with the command line: ${command}`,
    command: `${before}: ${command}`,
  };
}

// Data directories.

const PUT_RIGHT = "if the data directory was moved, is not mounted or is not readable, fix that " +
  "and start the node again";

/** The repair of a damaged data directory, for the command line. */
export const REPAIR_FIX = "if the other members are a majority, the cluster stays available and " +
  "loses no acknowledged write: repair this node from them (raft recover rejoin --data DIR)";

/** The repair of a damaged data directory, or the replacement of its node. */
export const REPAIR_OR_REPLACE_FIX: Words = {
  program: "if the other members are a majority, the cluster stays available and loses no " +
    "acknowledged write: replace this node, or repair it from them, with the command line: " +
    "raft recover rejoin --data DIR",
  command: `${REPAIR_FIX}, or replace it (raft member replace OLD NEW HOST:PORT)`,
};

/** For a data directory that cannot be trusted, one step an element. */
export const DAMAGED_DIRECTORY_FIX: readonly Words[] = [
  PUT_RIGHT,
  {
    program: "otherwise list all damaged files, with the command line: raft log verify DIR",
    command: "otherwise list all damaged files: raft log verify DIR",
  },
  "keep this node stopped, and keep its data directory: an older copy or an empty directory " +
  "would lack votes and acknowledged writes",
  REPAIR_OR_REPLACE_FIX,
];

/** The same where the identity itself is bad or missing: nothing else says who the node is. */
export const DAMAGED_IDENTITY_FIX: readonly Words[] = [
  PUT_RIGHT,
  {
    program: "keep this node stopped, and keep its data directory: the other members cannot " +
      "repair it, because only the identity file records which member it is",
    command: "keep this node stopped, and keep its data directory; raft recover rejoin cannot " +
      "repair it, because only the identity file records which member it is",
  },
  {
    program: "if the other members are a majority, replace this node: remove it with " +
      'changeMembership, then start a node with an empty directory and formation.kind "join"',
    command: "if the other members are a majority, replace this node (raft status lists its id " +
      "as the unreachable member): raft member replace ID NEW_ID HOST:PORT",
  },
  byCommand(
    "if there is no quorum without this node, compare the data directories of the other nodes",
    "raft recover plan DIR…",
  ),
  byCommand(
    "only if no other data directory is left, restore a backup (later writes are lost)",
    "raft snapshot restore FILE --data NEW_DIR --id ID",
  ),
];

/** For a snapshot that the state machine cannot read. */
export const BAD_SNAPSHOT_FIX: Words = {
  program: "keep this node stopped, keep its data directory, and repair it from the other " +
    "members, with the command line: raft recover rejoin --data DIR",
  command: "keep this node stopped, keep its data directory, and repair it from the other " +
    "members: raft recover rejoin",
};

/** For a snapshot that does not start like one of the key-value store. */
export const CUSTOM_MACHINE_FIX: Words = {
  program: "if the cluster uses a custom state machine, pass it as stateMachine",
  command: "if the cluster uses a custom state machine, start the node with --state-machine FILE",
};

/** For a path without a data directory. */
export const NO_DIRECTORY_FIX = "use the directory that was passed to raft start with --data";

/** For a data directory whose node has no id yet. */
export const NEWCOMER_FIX = "the log of raft start --find shows what the node is waiting for";

/** For a node that the name of its cluster does not lead to. */
export const ADVERTISE_FIX =
  "set --advertise to the address at which other nodes reach this machine";

/** What brings a cluster back that has lost its majority. */
export const NO_QUORUM_FIX: string = "start a majority of the voters with their data " +
  "directories; if those are permanently lost, stop the nodes that still have data and run " +
  "raft recover plan DIR on them";

/** For a voter that is not replaced while others are silent. */
export function silentVotersFix(id: NodeId): string {
  return `start one of the unreachable nodes, or run raft member remove ${id}`;
}

/** For a node that has forgotten its id, and does not know which silent member it is. */
export const FORGOTTEN_ID_FIX =
  "start the members that are down, and remove those that are permanently lost: raft member " +
  "remove ID";

/** For one that has forgotten whether it is a witness. */
export function forgottenPartFix(isWitness: boolean): string {
  return `if this node is that member, start it ${isWitness ? "with" : "without"} --witness`;
}

/** For one that has forgotten the name of its cluster, and meets a cluster of this name. */
export function forgottenNameFix(clusterName: string): string {
  return `if this node belongs to that cluster, start it with --cluster ${clusterName}`;
}

const START_ONCE = "if a development server reloads your module, start the node only once, on " +
  "first use, and store the promise on globalThis: see docs/reference/library.md in this package";

/** For a data directory that a node of the same process uses. */
export const SECOND_START_FIX: readonly string[] = [
  "another node in this process uses the directory: await its stop(), or use another data " +
  "directory",
  START_ONCE,
];

/** Message and fix for a directory that a command has not finished. */
type CutShort = [message: string, fix: Words[]];

function cutShort(path: string, command: string, args: string): CutShort {
  const state = command === "recover apply"
    ? "the directory may be partly converted"
    : "the directory is incomplete";
  return [
    `Cannot use "${path}": raft ${command} was interrupted, and ${state}`,
    [byCommand("run it again", `raft ${command} ${args}`)],
  ];
}

/** For a directory that is neither of its old cluster any more nor of the new one yet. */
export function recoveryCutShort(path: string, id: NodeId, clusterId: ClusterId): CutShort {
  return cutShort(path, "recover apply", `--data ${path} --id ${id} --confirm ${clusterId}`);
}

/** For a directory that was being prepared to rejoin. */
export function rejoinCutShort(path: string): CutShort {
  return cutShort(path, "recover rejoin", `--data ${path}`);
}

/** For a directory that was being filled from a backup. */
export function restoreCutShort(path: string): CutShort {
  const [message, fix] = cutShort(path, "snapshot restore", `FILE --data ${path} --id N`);
  const fromBackups = `raft backup restore DIR|URL [--file NAME] --data ${path} --id N`;
  return [message, [...fix, byCommand("or, for a backup destination", fromBackups)]];
}

// Recovery of what is left of a cluster.

/** For a directory that no cluster can be recovered from. */
export const OTHER_SOURCE_FIX = "recover from another member: raft recover plan DIR…";

/** For a recovery that would make a second cluster of a node that can go on by itself. */
export function startAsItIsFix(path: string, id: NodeId): string {
  return `start it: raft start --id ${id} --data ${path}`;
}

/** For a recovery that was not confirmed with `wanted`, the id of the cluster or its name. */
export function confirmRecovery(
  { path, confirm, wanted }: Readonly<Record<"path" | "confirm" | "wanted", string>>,
): string {
  return confirm === ""
    ? `recovery permanently abandons the old cluster: pass --confirm with the cluster's ${wanted}`
    : `--confirm ${confirm} does not match the cluster in "${path}": expected its ${wanted}`;
}

/** What to do before a recovery is confirmed, and how that is done. */
export function confirmRecoveryFix(path: string, id: NodeId, clusterId: ClusterId): string[] {
  return [
    "do not recover if the other voters are running, or can be restarted with their data",
    "otherwise compare the remaining data directories first: raft recover plan DIR…",
    "only if the other voters are permanently lost: raft recover apply --data " +
    `${shellText(path)} --id ${id} --confirm ${clusterId}`,
  ];
}

/** For a cluster whose revisions are used up. */
export const NO_REVISIONS_FIX =
  "copy the keys to a new cluster, without their history: raft export, then raft import";

/** For a directory that rejoins its cluster while it becomes the start of a new one. */
export const RECOVERING_FIX = "run raft recover apply again";

/** For a sound directory that is to forget what its node has promised. */
export const REJOIN_UNNEEDED_FIX = "start the node without a repair, or add --force to rejoin " +
  "anyway; if the node is stuck at an entry that other nodes have applied, add --force " +
  "--keep-nothing to fetch all data from them again";

/** For a directory that has no room beside it for a copy of what is good. */
export const REJOIN_ROOM_FIX: readonly string[] = [
  "free some disk space",
  "or fetch all data from the other members again: --keep-nothing",
];

/** For a data directory that belongs to the node `owner`. */
export function otherNodeFix(owner: NodeId): Words[] {
  return [
    {
      program: `to start node ${owner}, set nodeId to ${owner}`,
      command: `to start node ${owner}, use --id ${owner}`,
    },
    {
      program: "otherwise set dataPath to this node's own data directory",
      command: "otherwise use this node's own data directory: --data DIR",
    },
  ];
}

/** For a data directory that belongs to the cluster `owner`. */
export function otherClusterFix(owner: string): Words[] {
  return [
    {
      program: `to use cluster "${owner}", set clusterName to that name, or omit it`,
      command: `to use cluster "${owner}", pass --cluster '${owner}', or omit both the flag and ` +
        "RAFT_CLUSTER",
    },
    {
      program: "otherwise use a separate data directory for this cluster",
      command: "otherwise use a separate data directory for this cluster: --data DIR",
    },
  ];
}

/** What to do about an address that cannot be listened on, by the system's word for the reason. */
export const LISTEN_FIX: ReadonlyMap<string, Words> = new Map<string, Words>([
  ["EADDRINUSE", {
    program: "another process, possibly a running node, listens on this address: choose another " +
      `port (0 selects a free port); or ${START_ONCE}`,
    command: "another process, possibly a running node, listens on this address: choose another " +
      "address; stop that process only if this node replaces it",
  }],
  ["EADDRNOTAVAIL", {
    program: "listen on an address of this machine, and advertise the address that other nodes " +
      "connect to",
    command: "listen on an address of this machine (ip address lists them); if other nodes " +
      "connect through a forwarded port, pass that address as --advertise",
  }],
  ["EACCES", "ports below 1024 require privileges: choose a higher port"],
]);

// Who belongs to a cluster.

/** For a node on an empty directory that was not told how its cluster forms. */
export function noFormation(id: NodeId, path: string): Words {
  const what = `Cannot start node ${id}, because the data directory "${path}" does not belong to ` +
    "a cluster yet";
  return {
    program: `${what}: set formation.kind to "bootstrap" for a new single-node cluster, "peers" ` +
      'for a new multi-node cluster, or "join" for an existing cluster',
    command: `${what}: pass --bootstrap, --peers or --join`,
  };
}

/** For such a node, which may have forgotten where its data are. */
export const FORMATION_FIX: readonly Words[] = [
  {
    program: "if this node was a member before, its data is in another directory: check dataPath",
    command: "to create a single-node cluster: --bootstrap; to join an existing cluster: --join " +
      "HOST:PORT",
  },
  {
    program: "if this node is new, set the formation option (see Formation)",
    command: "if this node was a member before, its data is in another directory: --data DIR",
  },
];

/** For a node that the members have never heard of. */
export const UNKNOWN_MEMBER_FIX =
  "check its id, and that every node was started with the same --peers; a new node joins " +
  "with raft start --join";

/** For nodes that take each other for members of another cluster. */
export const WRONG_CLUSTER_FIX: Words = {
  program: "check the addresses, and that clusterName and formation are the same on every node",
  command: "check the addresses, and that the cluster name and --peers are the same on every node",
};

/** For a node that was sent to another cluster than the one it was started for. */
export const WRONG_JOIN_FIX: Words = {
  program: "check formation.endpoints and clusterName",
  command: "check --join and --cluster",
};

/** For a node that met members of other clusters only; `whose` says whose members it looks for. */
export function findMembersFix(id: NodeId, whose: string): Words {
  const what = `use the current addresses of members of ${whose}`;
  return {
    program: `${what}: formation { kind: "join", endpoints: ["HOST:PORT"], learner: false }`,
    command: `${what}: raft start --id ${id} --data DIR --join HOST:PORT`,
  };
}

/** For a node whose cluster knows it no more: how it comes back. */
export function joinAnewFix(id: NodeId, member: Address): Words[] {
  return [
    "keep the old data directory: it may contain data that no other node has",
    startJoining("to join again, with an empty directory", {
      id,
      data: "NEW_DIR",
      join: member,
    }),
  ];
}

/** For a node that was started as a witness and added as a server, or the other way round. */
export function otherKindFix(id: NodeId, member: Address, isWitness: boolean): readonly Words[] {
  const before = `to join as ${isWitness ? "the witness" : "a server"}, with an empty directory`;
  return [
    ...keepingKind({ isWitness }, [startJoining(before, { id, data: "NEW_DIR", join: member })]),
    byCommand("if it was added with the wrong role, remove it first", `raft member remove ${id}`),
  ];
}

/** For a node whose cluster is over, and has a new one in its place; `why` it may matter still. */
export function joinSuccessorFix(id: NodeId, member: Address, why: string): Words[] {
  return [
    `keep the old data directory: ${why}`,
    startJoining("to join the new cluster, with an empty directory", {
      id,
      data: "NEW",
      join: member,
    }),
  ];
}

/** For a node that was removed, and had the address `own`. */
export function removedFix(id: NodeId, member: Address, own: Address): Words {
  return startJoining("to add it again", { id, data: "NEW", join: member, listen: own });
}

/** An id for a new member: above these, as one in a gap may have been removed not long ago. */
export function freeId(ids: readonly NodeId[]): NodeId {
  return Math.max(0, ...ids) + 1;
}

/** How a node is started anew, on an empty directory, with all else as it is now. */
export interface NewStart {
  /** An id that the cluster does not have; `NEW` where nobody knows one. */
  readonly id: NodeId | "NEW";
  /** A path that is not in use. */
  readonly data: string;
  readonly clusterName: string;
  /** Where others reach it, and where it listens. */
  readonly address: Address;
  readonly listen: Address;
  /** The other words of its command line. */
  readonly flags: readonly string[];
  /** Its certificate names another id. */
  readonly needsCertificate: boolean;
}

/** The steps of such a start, behind what `before` says; `how` names nodes of the cluster. */
function startAnew(
  before: string,
  start: NewStart & { readonly how: readonly ["join" | "peers", string] },
): Words[] {
  const { id, data, clusterName, address, listen, how } = start;
  const words = [
    ...["--id", String(id), "--data", data, `--${how[0]}`, how[1], "--listen", listen],
    ...(address === listen ? [] : ["--advertise", address]),
    ...(clusterName === "" ? [] : ["--cluster", clusterName]),
    // As `raft tls issue` names the directory of a node.
    ...start.flags.map((flag, at, flags) =>
      flags[at - 1]?.startsWith("--tls-") ? flag.replace(/\bnode-\d+(?=\/|$)/, `node-${id}`) : flag
    ),
  ];
  const formation = how[0] === "join"
    ? `{ kind: "join", endpoints: ["${how[1]}"], learner: false }`
    : `of the kind "peers" with ${how[1]}`;
  const certify = byCommand(
    `${before}; first issue a certificate for the new id, on the machine that has ca.key`,
    `raft tls issue ${id} --san ${shellText(hostOf(address))}`,
  );
  const then = start.needsCertificate ? "then, with that certificate" : before;
  const options = `${id === "NEW" ? "a new nodeId" : `nodeId ${id}`}, dataPath "${data}", ` +
    `clusterName "${clusterName}" and formation ${formation}`;
  return [...(start.needsCertificate ? [certify] : []), {
    ...startWithOptions(then, options),
    command: `${then}: raft start ${words.map(shellText).join(" ")}`,
  }];
}

/** A member whose id or address another data directory wants. */
export interface Holder {
  readonly id: NodeId;
  readonly address: Address;
  readonly isUp: boolean;
}

/** What is said first to who wants the id or the address of a member. */
export function whereItRuns({ id, address, isUp }: Holder): string {
  return isUp
    ? `Node ${id} is running at ${address}`
    : `Node ${id} is registered at ${address} and is unreachable`;
}

/** For a node with the id of `holder`; `instance` says which directory that has, where known. */
export function idInUse(holder: Holder, instance = ""): string {
  const lost =
    ": a node that lost its data must not reuse its id, because it has no record of its votes";
  return `${whereItRuns(holder)}; it is registered with another data ` +
    `directory${instance && ` (${instance})`}${holder.isUp ? "" : lost}`;
}

/**
 * For a node that wants the id or the address of `holder`, in the cluster that answers at `member`.
 * No command here ends a node that is up.
 */
export function idInUseFix(
  holder: Holder,
  { member, start }: { readonly member: Address; readonly start: NewStart },
): Words[] {
  const { id, isUp } = holder;
  const how = ["join", member] as const;
  const own = `start it with the original data directory of node ${id}, which may have been ` +
    "moved or not mounted";
  const lost = `only if node ${id} is permanently down and its data directory is lost`;
  if (!isUp && holder.address === start.address) {
    // Where it belongs this one runs, so it is not merely out of reach.
    const at = `-e ${shellText(member)}`;
    const program = `${lost}: remove member ${id} with changeMembership`;
    const replace = `raft member replace ${id} ${start.id} ${shellText(start.address)} ${at}`;
    const then = "then, with an empty directory";
    return [
      own,
      { program, command: `${lost}: ${replace}` },
      ...startAnew(then, { ...start, how }),
      {
        program: `or, instead of a new id, reuse the id: remove member ${id} first`,
        command: `or, if node ${id} is permanently lost, reuse its id instead of replacing it: ` +
          `raft member remove ${id} ${at}`,
      },
      ...startAnew(then, { ...start, id, needsCertificate: false, how }),
    ];
  }
  // The member's own address is no place for another node, but where this one listens may be.
  const isOwn = start.listen !== holder.address &&
    !/^(?:0\.0\.0\.0|::)$/.test(hostOf(start.listen));
  const address = isOwn ? start.listen : "HOST:PORT";
  const place = holder.address === start.address ? { address, listen: address } : {};
  const free = `if this is a new node, use the free id ${start.id}`;
  const asNew = startAnew(free, { ...start, ...place, how });
  if (isUp) return asNew;
  return [...asNew, `if this is node ${id} at a new address, ${own}`, {
    program:
      `${lost}: remove member ${id} with changeMembership, after the new node has become a voter`,
    command: `${lost}, remove it after the new node has become a voter: raft help member remove`,
  }];
}

/** Where a member is, before anything is done to it. */
function lookFirst(id: NodeId, member: Address): Words {
  const look = `first check where node ${id} runs and whether it is reachable`;
  return {
    program: `${look}: statusOfAll() of a client of ${member}`,
    command: `${look}: raft status -e ${shellText(member)}`,
  };
}

/** How a node takes the place of one of which nobody knows here whether it runs. */
function replaceIfLost(id: NodeId, member: Address): Words[] {
  const lost = `only if node ${id} is permanently down and its data directory is lost`;
  return [{
    program: `${lost}: remove member ${id} with changeMembership`,
    command: `${lost}: raft member replace ${id} NEW HOST:PORT -e ${shellText(member)}`,
  }, startJoining("then, with an empty directory", { id: "NEW", data: "DIR", join: member })];
}

/** For a node whose id is known with another data directory, of which it knows no more. */
export function lostDirectoryFix(id: NodeId, member: Address): Words[] {
  return [
    lookFirst(id, member),
    startJoining("if it is running, this node needs its own id and an empty directory", {
      id: "NEW",
      data: "DIR",
      join: member,
    }),
    "if the original data directory was only moved or is not mounted, start the node with " +
    "that directory",
    ...replaceIfLost(id, member),
  ];
}

/** For a node that founded the cluster `clusterId` at `path`, and is a member of another one. */
export function mistakenFounderFix(
  id: NodeId,
  { member, path, clusterId }: {
    readonly member: Address;
    readonly path: string;
    readonly clusterId: ClusterId;
  },
): Words[] {
  return [
    `mount or find the original data directory of node ${id}, and start the node with it`,
    lookFirst(id, member),
    ...replaceIfLost(id, member),
    byCommand(
      "if you intended a new cluster, use an empty directory and an id or address that the " +
        "other cluster does not use; or, to keep the data that was written here",
      `raft recover apply --data ${shellText(path)} --id ${id} --confirm ${clusterId}`,
    ),
  ];
}

/** A cluster, as people tell it from others. */
interface NamedCluster {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
}

/** For a node of the cluster `own` that was told to be with those at `addresses`, of `other`. */
export function twoClusters(
  own: NamedCluster & { readonly nodeId: NodeId; readonly path: string },
  other: NamedCluster & { readonly addresses: readonly Address[] },
): Words {
  const say = (by: string): string =>
    `Node ${own.nodeId} belongs to cluster "${own.clusterName}" (${own.clusterId}) according ` +
    `to its data directory "${own.path}", but ${by} points to ${other.addresses.join(", ")} ` +
    `in cluster "${other.clusterName}" (${other.clusterId}): the two clusters do not share ` +
    "data";
  return { program: say("the formation option"), command: say("--join or --peers") };
}

/** For such a node whose own cluster is the one that is meant. */
export const OWN_CLUSTER_FIX: Words = {
  program: 'to keep this node in its current cluster, start it with formation { kind: "existing" }',
  command: "to keep this node in its current cluster, start it without --join and --peers " +
    "(RAFT_JOIN, RAFT_PEERS)",
};

/** For a node of the cluster `own` that cannot ask one which it was told to be with, and why. */
export function untrustedNamed(own: NamedCluster, reason: string): Words {
  const say = (by: string, without: string): string =>
    `This node stays in cluster "${own.clusterName}" (${own.clusterId}); ${by} points to a ` +
    `node whose cluster cannot be checked (${reason}); fix that TLS error to allow the check; ` +
    `or, if this node is already in the right cluster, stop the check: start it ${without}`;
  return {
    program: say("the formation option", 'with formation { kind: "existing" }'),
    command: say("--join or --peers", "without --join and --peers (RAFT_JOIN, RAFT_PEERS)"),
  };
}

/** For such a node whose member `id` should be where the other cluster answers. */
export function strayMemberFix(id: NodeId, address: Address): string {
  return `node ${id} of this cluster is registered at ${address}: if it was started there with ` +
    "the wrong data directory, restart it with its own, and keep both directories";
}

/** For such a node whose cluster was restored or recovered from the other one. */
export const FORMER_CLUSTER_FIX = "this cluster was restored or recovered to replace the other " +
  "cluster: let clients write to only one of them; to use this cluster, stop the nodes of the " +
  "other cluster and keep their data directories";

/** How such a node gets into the other cluster. */
export interface WayOver {
  readonly start: NewStart;
  /** A member of the other cluster; all of them, as a list, while that has not formed. */
  readonly how: readonly ["join" | "peers", string];
  /** Who is known there at the address of this node; null for nobody. */
  readonly holder: Holder | null;
}

/**
 * For such a node where the other cluster is meant. `served` is its own cluster where that goes on
 * to serve, and may hold something: nothing of it is deleted or written over.
 */
export function otherClusterMeantFix(
  { start, how, holder }: WayOver,
  served: { readonly clusterId: ClusterId; readonly isAlone: boolean } | null,
): Words[] {
  const meant = "to move to the other cluster,";
  const stop = served?.isAlone === false ? "every node of this cluster" : "this node";
  const before = served === null
    ? `${meant} join it with an empty directory`
    : `then stop ${stop}, keep the old data, and join with an empty directory`;
  const join = holder === null ? startAnew(before, { ...start, how }) : [
    `${before}; the other cluster reports: ${whereItRuns(holder)}`,
    ...idInUseFix(holder, { member: how[1], start }),
  ];
  if (served === null) return join;
  const file = `cluster-${served.clusterId.slice(0, 8)}.snapshot`;
  return [
    byCommand(
      `${meant} redirect the clients that write here, and save this cluster's data`,
      `raft snapshot save ${file} -e ${shellText(start.address)}`,
    ),
    ...join,
    byCommand(
      "keys are not copied automatically, and an import overwrites keys with the same name; " +
        "review them first",
      `raft export --snapshot ${file}`,
    ),
  ];
}

/** For endpoints of several clusters, of which `endpoint` is one. */
export function severalClustersFix(endpoint: Address): Words[] {
  const founded = "on an empty directory has created a new cluster: if that was a mistake, " +
    "restart the node with its original data directory, and keep the new directory too";
  return [
    {
      program: "check each endpoint separately: connect a client to only that endpoint, and call " +
        "status()",
      command: `check each endpoint separately: raft status -e ${endpoint}`,
    },
    {
      program: `a node that was started with formation.kind "bootstrap" ${founded}`,
      command: `a node that was started with --bootstrap ${founded}`,
    },
    "otherwise list endpoints of only one cluster",
  ];
}

// Members of a running cluster.

/** How the address of a member is changed, and nothing else of it. */
export function setAddressFix(id: NodeId, address: Address): Words {
  return {
    program: 'to change only its address: changeMembership with the action "setAddress"',
    command: `to change only its address: ${setAddress(id, address)}`,
  };
}

function setAddress(id: NodeId, address: Address): string {
  return `raft member set ${id} --address ${address}`;
}

/** For a node that the others dial at an address which it has left. */
export function movedFix(id: NodeId, address: Address): string {
  return `the leader normally updates the address; otherwise run ${setAddress(id, address)}; if ` +
    "there is no leader, restart all nodes with their current addresses in --peers";
}

/** For a learner that is to vote before it has what the others have. */
export function notCaughtUpFix(id: NodeId): Words {
  return {
    program: `wait until node ${id} has caught up, or promote it in a separate change`,
    command: `wait for it (raft wait member ${id} caught-up), or promote it in a separate change`,
  };
}

/** For a member that keeps its cluster from the next format, as its status says it. */
export const HOLDS_FORMAT = "it was started with --hold-format: restart it without that setting";

/** The same for an error that comes of it. */
export function holdsFormatFix(id: NodeId): Words {
  return {
    program: `start node ${id} without holdFormat`,
    command: `start node ${id} without --hold-format`,
  };
}

/** Why a member that is away keeps the cluster from the next format or version. */
export const UNREACHED = "it is not connected: start it; remove it only if it is gone for good";

/** Why a member keeps the cluster from the next version of its state machine. */
export const HOLDS_VERSION =
  "it was started with --hold-version (holdVersion in a program): restart it without that setting";

/** For a program that lacks a version which is in force. */
export const NEWER_MACHINE_FIX: readonly Words[] = [
  "start the node with the release that the other nodes run: the active state machine " +
  "version cannot be downgraded",
];

/** For a program whose older rules were deleted too early; `where` names who has their data. */
export function olderRulesFix(where: string): Words[] {
  return [
    "run a release that still supports the older state machine version",
    {
      program:
        `then, after the newer version is active, take a snapshot on ${where}: triggerSnapshot()`,
      command: `then, after the newer version is active, take a snapshot on ${where}: ` +
        "raft snapshot trigger ID",
    },
  ];
}

/** What is known of the members that are not stuck at an entry. */
export interface PastEntry {
  /** They have applied it. */
  readonly passed: readonly NodeId[];
  /** They have not said that they are stuck. */
  readonly unknown: readonly NodeId[];
}

/** Whether any node has got past the entry at which one is stuck, and what follows from that. */
export function stuckAdvice({ passed, unknown }: PastEntry): string {
  const have = (ids: readonly NodeId[]): string => ids.length === 1 ? "has" : "have";
  if (passed.length > 0) {
    const advice = `${namedNodes(passed, "Node")} ${have(passed)} got past that entry, and its ` +
      "result may have been returned to a client: restart each stuck node with code that " +
      "applies the entry in the same way";
    // Where those are stuck by now as well, nobody has a state to hand to one that rejoins.
    if (!passed.some((id) => unknown.includes(id))) return advice;
    return `${advice}. If a node is still stuck with that code, stop it and repair it, with the ` +
      "command line: raft recover rejoin --force --keep-nothing --data DIR";
  }
  if (unknown.length > 0) {
    return `Whether ${namedNodes(unknown)} ${have(unknown)} got past that entry is not known: ` +
      "find out before you change what the entry does";
  }
  // What a node had applied before its last start is stored nowhere.
  return "No node has got past that entry: restart the nodes one at a time with code that can " +
    "apply it. If the nodes applied the entry before their last restart, with an earlier " +
    "release of your code, the new code must produce the same result";
}

/** The alarm about nodes that are stuck at one entry. */
export function stuckMessage(
  ids: readonly NodeId[],
  { reason, ...past }: PastEntry & { readonly reason: string },
): string {
  return `${namedNodes(ids, "Node")} ${isOrAre(ids.length)} stuck. ${reason}. ${stuckAdvice(past)}`;
}

/** Ends a warning about changed state machine code. Released clients match it: do not reword it. */
export const OTHER_CODE_FIX =
  "if the rules have changed, go back and make the change a new version of machineVersions; if " +
  'not, machineVersions = { oldest: 1, newest: 1 } says so; "raft rehearse" tells which it is';

/** The command that ends the need of a member's log and snapshot for older rules. */
export function endNeedFix(ids: readonly NodeId[]): string {
  return ids.map((id) => `raft snapshot trigger ${id}`).join("; ");
}

/** For a disk without room for more of the log. */
export function diskFullFix(id: NodeId): Words[] {
  const replace = `or add a node with more disk space, and remove node ${id} only after the new ` +
    "node has become a voter";
  return [
    `free space on the disk of node ${id}, or enlarge the disk: the node resumes ` +
    "automatically within seconds",
    "do not delete files in its data directory",
    { program: replace, command: `${replace}: raft help member replace` },
  ];
}

/** For a disk that has bytes to spare, and takes no more files. */
export function noInodesFix(id: NodeId): string {
  return `the disk of node ${id} is out of inodes (see df -i): delete files of other programs, ` +
    "even small ones";
}

/** For a node that runs on although its data directory is gone, as its status says it. */
export const PUT_IT_BACK = "put it back, or back up (raft snapshot save FILE) and replace the node";

/** The same for a command that it refuses. */
export function directoryGoneFix(id: NodeId): Words[] {
  const save = "or save the node's data before the process exits";
  const replace = "only after the data is saved, stop the node and replace it";
  return [
    "put the directory back, if it still exists: the node resumes automatically within seconds",
    byCommand(save, "raft snapshot save FILE"),
    {
      program: replace,
      command: `${replace}: raft member replace ${id} NEW HOST:PORT, or, for a single-node ` +
        `cluster, raft snapshot restore FILE --data NEW_DIR --id ${id}`,
    },
  ];
}

/** For a page of a node that nobody may see. */
export const NO_TOKEN = "This page requires a token or an operator certificate: start the node " +
  "with --http-token FILE, or with --http-tls";

/** For a page of a node that is asked for over TLS, and why the certificate does not open it. */
export function operatorWanted(reason: string): string {
  return `This page requires an operator certificate: ${reason}`;
}

/** For a page of a node that is asked for without the token. */
export const TOKEN_WANTED =
  "This page requires the token from --http-token, in the header Authorization: Bearer TOKEN";

/** For a store that has so many bytes of its quota. */
export function quotaUse(usedBytes: number, quotaBytes: number): string {
  const [unit, name] = quotaBytes < 10 * 2 ** 10
    ? [1, "bytes"]
    : quotaBytes < 10 * 2 ** 20
    ? [2 ** 10, "KiB"]
    : [2 ** 20, "MiB"];
  const [used, quota] = [usedBytes, quotaBytes].map((bytes) => Math.round(bytes / unit));
  return `the store has ${used} ${name}, and its quota is ${quota} ${name}`;
}

/** What the status says of a store that is full, or nearly so. */
export function quotaNote(state: string, use: string): string {
  return `${state}: ${use}; delete unused keys, or raise the quota: raft quota set SIZE`;
}

/** For a store that is full; `bytesToFree` have to go before something is written again. */
export function quotaFix(bytesToFree: number): Words[] {
  const more = "if the nodes have enough memory, raise the quota";
  const bytes = `${counted(bytesToFree, "byte")}`;
  const free = "or delete unused keys" +
    (bytesToFree === 0 ? "" : ` to free at least ${bytes}`);
  return [
    { program: `${more}: setQuota() of a KeyValueClient`, command: `${more}: raft quota set SIZE` },
    { program: free, command: `${free}; count them first: raft del --prefix PREFIX --dry-run` },
  ];
}

/** For a client that has all that one may have by this option of a node. */
export function allowMoreFix(option: string): Words {
  const flag = option.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  const fix = "or start the nodes with a larger";
  return { program: `${fix} ${option}`, command: `${fix} --${flag}` };
}

/** For an answer that is none of the key-value store. */
export const OTHER_MACHINE_FIX: Words = {
  program: "if the cluster runs a custom state machine, use propose() and query() of the client",
  command: "if the cluster runs a custom state machine, use raft propose and raft query",
};

/** For a cluster in which too many nodes lack something. */
export const SEE_STATUS_FIX: Words = {
  program: "check the status of each node: statusOfAll() of a client",
  command: "check the status of each node: raft status",
};

/** For a node whose state differs from that of a majority since the entry `index`. */
export function deviationMessage(id: NodeId, index: Index, whatRuns = ""): string {
  return `${
    deviation(id, index)
  }${whatRuns}. Stop it, run "raft recover rejoin --data DIR" on its data ` +
    "directory, and start it again";
}

/** The same for who reads at that node. */
export function deviatingRead(id: NodeId, index: Index): Words {
  return {
    program: `Cannot serve the read: ${deviation(id, index)}. Stop it, repair its data directory ` +
      "from the other members, and start it again; with the command line: raft recover rejoin " +
      "--data DIR",
    command: `Cannot serve the read: ${deviationMessage(id, index)}`,
  };
}

function deviation(id: NodeId, index: Index): string {
  return `The state of node ${id} has diverged from the majority of the voters since entry ` +
    `${index}, so the node rejects client requests`;
}

/**
 * For diverged states if no majority shows which is correct. No node is marked as diverged then, so
 * a rejoin without `--keep-nothing` would reuse the wrong snapshot.
 */
export const UNDECIDED_DEVIATION_FIX =
  'determine which state is correct. Stop each node with a wrong state, run "raft recover ' +
  'rejoin --force --keep-nothing --data DIR", and start it again';

// Certificates.

/** For a node whose certificate is not its own, or not valid. */
export function certificateFix(id: NodeId): Words {
  if (id === ANY_ID) return HOST_CERTIFICATE_FIX;
  return byCommand(
    `give the node a certificate with the common name node-${id}, or one that is valid for ` +
      "its advertised host",
    `raft tls issue ${id} --san HOST`,
  );
}

/** The same for a node that gets its id from its cluster. */
const HOST_CERTIFICATE_FIX: Words = byCommand(
  "give the node a certificate that contains no node id and is valid for its advertised host",
  "raft tls host HOST",
);

/** The command that renews the certificate of a node with this id, or of this host. */
export function renewalCommand(holder: NodeId | string): string {
  if (typeof holder === "string") return `raft tls host ${shellText(holder)} --renew`;
  return holder === ANY_ID ? renewalCommand("HOST") : `raft tls issue ${holder} --renew`;
}

/** For who was told to encrypt, and has no certificate yet. */
export const MAKE_CERTIFICATES_FIX: Words = byCommand(
  "if you have no certificates yet, issue them on the machine that has ca.key",
  "raft tls client NAME; for a node: raft tls issue ID --san HOST",
);

/** For a certificate that ends soon. */
export function certificateRenewalFix(holder: NodeId | string): string {
  return `renew it on the machine that has ca.key ("${renewalCommand(holder)}"); the node ` +
    "reloads the files automatically";
}

/** For who meets a certificate that is not valid at the time that this machine shows. */
export function clockFix(nowMs: number): string {
  const time = `${new Date(nowMs).toISOString().slice(0, -5)}Z`;
  return `the clock of this machine may be wrong: it shows ${time}; correct it if necessary`;
}

/** For a node whose certificate, or an authority above it, is not valid now. */
export function certificateDatesFix(
  holder: NodeId | string,
  { hasExpired, isOfAuthority, nowMs }: {
    readonly hasExpired: boolean;
    readonly isOfAuthority: boolean;
    readonly nowMs: number;
  },
): Words[] {
  if (!hasExpired) return [clockFix(nowMs)];
  const own = byCommand(
    "renew the certificate on the machine that has ca.key",
    renewalCommand(holder),
  );
  return [isOfAuthority ? EXPIRED_AUTHORITY_FIX : own, clockFix(nowMs)];
}

/** For an authority that has ended. */
export const EXPIRED_AUTHORITY_FIX: Words = byCommand(
  "renew the CA certificate, and copy it to every node and client",
  "raft tls ca --renew",
);

/** For an authority that ends soon. */
export const AUTHORITY_RENEWAL_FIX =
  'renew it, and copy it to every node and client: "raft tls ca --renew"';

/** For a token that is sent without TLS. */
export const PLAIN_TOKEN_FIX = "enable HTTPS (--http-tls), listen on a loopback address, or pass " +
  "--insecure if the network is trusted";

/** For a node whose name leads to loopback alone, and that other machines are to reach. */
export function ownNameFix(name: string): string {
  return `map ${name} to this machine's network address in /etc/hosts, and restart the node`;
}

/** For a node that takes connections from other machines without knowing whose. */
export const PLAIN_FIX = "give the node certificates (--tls-dir, option tls), or allow plaintext " +
  "if the network is trusted (--insecure, option insecure)";

/** For whoever speaks no TLS to a node that wants it. */
export const TLS_ONLY = "this node takes encrypted connections only: give a certificate " +
  "(--tls-dir, option tls)";

/** For whoever speaks TLS to a node that has none. */
export const NO_TLS = "this node does not use TLS: connect without a certificate, or give the " +
  "node one (--tls-dir, option tls)";

/** For a client without a certificate, at a cluster with access rules. */
export const SHOW_CERTIFICATE_FIX: Words = {
  program: "connect with a certificate: the option tls",
  command: "connect with a certificate: --tls-dir DIR",
};

/** For nodes that have access rules, and take no certificate by which a client could be known. */
export const NODES_WITHOUT_TLS_FIX: Words = {
  program: "restart the nodes with certificates: the option tls of Raft.start",
  command: "restart the nodes with certificates: raft start --tls-dir DIR",
};

/** For a client that no access rule allows what it asks. */
export function allowFix({ name, may }: { readonly name: string; readonly may: string }): Words {
  return {
    program: `ask an operator to use setAccess to let "${name}" ${may} this prefix`,
    command: "ask an operator to grant access (the rules do not restrict operators): " +
      `raft access allow ${name} ${may} PREFIX`,
  };
}

// Files of other users.

/** A text as one word of a shell. */
export function shellText(path: string): string {
  if (/^[\w%+=:,./@-]+$/.test(path)) return path;
  return `'${path.replace(/\p{Cc}/gu, "?").replaceAll("'", "'\\''")}'`;
}

/** For a data directory with files that the user of its node cannot use. */
export function foreignFilesFix(
  { path, user, owner, closedAbove, linked, hasHardLinks }: {
    readonly path: string;
    readonly user: { readonly userId: number; readonly groupId: number };
    /** Whose the directory is; null where it is that user's. */
    readonly owner: string | null;
    /** The folders above it that the user may not enter. */
    readonly closedAbove: readonly string[];
    /** Where symbolic links lead to such files: chown -R follows none. */
    readonly linked: readonly string[];
    readonly hasHardLinks: boolean;
  },
): string[] {
  const give = (paths: readonly string[]): string =>
    `chown -R ${user.userId}:${user.groupId} ${paths.map(shellText).join(" ")}`;
  const letIn = closedAbove.length === 0
    ? ""
    : ` && chmod a+x ${closedAbove.map(shellText).join(" ")}`;
  return [
    ...(hasHardLinks
      ? [
        "some files are hard links, possibly to files outside the directory: remove those " +
        "that do not belong to the node",
      ]
      : []),
    // Its node may be running, and would lose its files.
    ...(owner === null ? [`restore their ownership, as root: ${give([path])}`] : [
      `if the node runs as ${owner}, run this command as that user`,
      `if the node should run as user ${user.userId}, change the owner (as root): ` +
      `${give([path])}${letIn}`,
    ]),
    ...(linked.length === 0 ? [] : [
      "symbolic links point outside the directory; only if all their targets belong to the " +
      `node, change their owner (as root): ${give(linked)}`,
    ]),
  ];
}

/** For a data directory that root has made where no user's directory was around it. */
export function rootsDirectoryNote(path: string): string {
  return "the directory belongs to root; if the node runs as another user, first run: chown -R " +
    `USER: ${shellText(path)}`;
}

/** For root, in a user's data directory with links to what is not that user's. */
export function foreignLinksFix(userId: number): string[] {
  return [
    `run this as that user: sudo -u '#${userId}' raft …`,
    `or check the link targets (ls -li), and make user ${userId} the owner of those that ` +
    "belong to the node",
  ];
}

// The API of etcd.

/** What there is here in place of calls of etcd's that are left out. */
export const ETCD_LEFT_OUT = {
  downgrade: "to run an older release, follow docs/guides/upgrades-and-restarts.md",
  members: "change the membership with raft member or raft start --join",
  snapshot: "save a backup with raft snapshot save FILE",
  users:
    "clients are identified by their certificates; see raft help tls client and raft help access",
};
/** What is left out. */
export type EtcdLeftOut = keyof typeof ETCD_LEFT_OUT;

const FROM_ETCD_COPY = "copy the directory that holds member/ to COPY, then " +
  "etcd --data-dir COPY --force-new-cluster, and raft import --from-etcd 127.0.0.1:2379";

/** How keys get here from the data directory of an etcd, whose files only an etcd reads. */
export const ETCD_DIRECTORY_FIX: readonly Words[] = [
  byCommand("import the keys while that etcd is running", "raft import --from-etcd HOST:PORT"),
  byCommand("or, if that etcd is stopped", FROM_ETCD_COPY),
];

/** The same from a database: that of a member has no checksum, and may lack the last writes. */
export const ETCD_DATABASE_FIX: readonly string[] = [
  "if the file is a snapshot: etcdutl snapshot restore FILE --data-dir DIR, then " +
  "etcd --data-dir DIR, and raft import --from-etcd 127.0.0.1:2379",
  `if it is member/snap/db of a data directory: ${FROM_ETCD_COPY}`,
];

/** For clients without a certificate, which have none of the flags of `raft`. */
export const ETCD_WAY_IN = "etcd clients need https:// and a certificate, see raft help tls client";

/** What to do where a file is no incident. */
export const NO_INCIDENT_FIX: Words = {
  program: "save one with the command line: raft incident save FILE",
  command: "save one: raft incident save FILE",
};
