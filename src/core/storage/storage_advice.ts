/** Advice texts for data directory errors: damage, recovery and file ownership. */
import { cliOnlyAdvice, type Words } from "../../base/advice.ts";
import { NEW_SERVER_FIX, START_ONCE } from "../../base/advice/server_advice.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import type { ClusterId, NodeId } from "../../base/types.ts";
import {
  flagsText,
  rescueCopyFlags,
  SECRET_FILE_FLAG,
  startFlagsText,
} from "../../base/advice/tls_advice.ts";

const MOUNT_FIX = "if the data directory was moved, is not mounted or is not readable, fix that " +
  "and start the node again";

export const ONE_FILE_SYSTEM_FIX = "keep the whole data directory on one file system: to use " +
  "another disk, move the data directory there, not a folder in it";

export const REPAIR_FIX = "if the other members are a majority, the cluster stays available and " +
  "loses no acknowledged write: repair this node from them (raft recover rejoin --data DIR)";

export const REPAIR_OR_REPLACE_FIX: Words = {
  program: "if the other members are a majority, the cluster stays available and loses no " +
    "acknowledged write: replace this node, or repair it from them, with the command line: " +
    "raft recover rejoin --data DIR",
  command: `${REPAIR_FIX}, or replace it (raft member replace OLD NEW HOST:PORT)`,
};

export const DAMAGED_DIRECTORY_FIX: readonly Words[] = [
  MOUNT_FIX,
  {
    program: "otherwise list all damaged files, with the command line: raft log verify DIR",
    command: "otherwise list all damaged files: raft log verify DIR",
  },
  "keep this node stopped, and keep its data directory: an older copy or an empty directory " +
  "would lack votes and acknowledged writes",
  REPAIR_OR_REPLACE_FIX,
  NEW_SERVER_FIX,
];

/** A rejoin is impossible without the identity file, because no other file names the member. */
export const DAMAGED_IDENTITY_FIX: readonly Words[] = [
  MOUNT_FIX,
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
    manualId: "member",
  },
  cliOnlyAdvice(
    "if there is no quorum without this node, compare the data directories of the other nodes",
    "raft recover plan DIR…",
  ),
  cliOnlyAdvice(
    "only if no other data directory is left, restore a backup (later writes are lost)",
    "raft backup restore DIR|URL --data NEW_DIR --id ID",
  ),
  cliOnlyAdvice("or restore a snapshot file", "raft snapshot restore FILE --data NEW_DIR --id ID"),
  NEW_SERVER_FIX,
];

export const EARLIER_POINT_FIX: Words = {
  program: "or restore an earlier point into an empty directory, with restoreBackup({ at })",
  command:
    "or restore an earlier point: raft backup restore DIR|URL --at INDEX --data NEW_DIR --id ID",
};

export const NO_DIRECTORY_FIX = "use the data directory with which the node was started";

/** Advice for a data directory whose node has no id yet. */
export const UNINITIALIZED_FIX = "the node's log shows what it is waiting for";

export const SECOND_START_FIX: readonly string[] = [
  "another node in this process uses the directory: await its stop(), or use another data " +
  "directory",
  START_ONCE,
];

type Interruption = [message: string, fix: Words[]];

function interruptedCommandAdvice(path: string, command: string, args: string): Interruption {
  const state = command === "recover apply"
    ? "the directory may be partly converted"
    : "the directory is incomplete";
  return [
    `Cannot use "${path}": raft ${command} was interrupted, and ${state}`,
    [cliOnlyAdvice("run it again", `raft ${command} ${args}`)],
  ];
}

/** Returns the error message and advice for a directory whose recovery was interrupted. */
export function recoveryInterrupted(path: string, id: NodeId, clusterId: ClusterId): Interruption {
  return interruptedCommandAdvice(
    path,
    "recover apply",
    `--data ${shellQuote(path)} --id ${id} --confirm ${clusterId}`,
  );
}

/** Returns the error message and advice for a directory whose rejoin was interrupted. */
export function rejoinInterrupted(path: string): Interruption {
  return interruptedCommandAdvice(path, "recover rejoin", `--data ${shellQuote(path)}`);
}

/** Returns the error message and advice for a directory whose restore was interrupted. */
export function restoreInterrupted(path: string): Interruption {
  const [message, fix] = interruptedCommandAdvice(
    path,
    "snapshot restore",
    `FILE --data ${shellQuote(path)} --id N`,
  );
  const fromBackups = `raft backup restore DIR|URL [--file NAME] --data ${shellQuote(path)} --id N`;
  return [message, [...fix, cliOnlyAdvice("or, for a backup destination", fromBackups)]];
}

/** Advice for a directory that cannot be used to recover a cluster. */
export const OTHER_SOURCE_FIX = "recover from another member: raft recover plan DIR…";

/**
 * Returns the advice to simply start a node that is a quorum by itself. A recovery would create a
 * second cluster.
 */
export function justStartFix(path: string, id: NodeId, flags: readonly string[]): Words {
  const rest = startFlagsText([...rescueCopyFlags(path), ...flags]);
  return {
    program: `start it with nodeId ${id} and formation { kind: "existing" }`,
    command: `start it: raft start --id ${id} --data ${shellQuote(path)}${rest}`,
  };
}

/**
 * Returns the advice for a node that was started without the TLS that it requires. `file` records
 * that TLS is required, and `flags` are the TLS flags of the last run.
 */
export function tlsRequiredFix(file: string, flags: readonly string[]): Words[] {
  const usesSecret = flags.includes(SECRET_FILE_FLAG);
  const credential = usesSecret ? "the cluster secret" : "its certificate";
  const how = usesSecret ? " set RAFT_SECRET, or add" : "";
  const disable = `to disable TLS, first restart every node with ${credential} and with`;
  const replace = usesSecret
    ? cliOnlyAdvice(
      "if the secret is lost, give all nodes a new one; the data is not encrypted",
      "raft secret new",
    )
    : cliOnlyAdvice(
      "if all certificates are lost, create a new CA and issue new ones; the data is not encrypted",
      "raft tls ca",
    );
  return [
    {
      program: `start the node with ${credential}: the option tls`,
      command: `start the node with ${credential}:${how}${flagsText(flags)}`,
    },
    { program: `${disable} tlsOptional: true`, command: `${disable} --tls-optional` },
    replace,
    "or, to give every client that reaches this node full access, delete this file and start " +
    `again: ${shellQuote(file)}`,
  ];
}

/** Returns the error for a missing or wrong `--confirm`. `wanted` describes the expected value. */
export function confirmRecoveryMessage(
  { path, confirm, wanted }: Readonly<Record<"path" | "confirm" | "wanted", string>>,
): string {
  return confirm === ""
    ? `recovery permanently abandons the old cluster: pass --confirm with the cluster's ${wanted}`
    : `--confirm ${confirm} does not match the cluster in "${path}": expected its ${wanted}`;
}

/** Returns advice on what to check before a recovery, and how to confirm it. */
export function confirmRecoveryFix(path: string, id: NodeId, clusterId: ClusterId): string[] {
  return [
    "do not recover if the other voters are running, or can be restarted with their data",
    "otherwise compare the remaining data directories first: raft recover plan DIR…",
    "only if the other voters are permanently lost: raft recover apply --data " +
    `${shellQuote(path)} --id ${id} --confirm ${clusterId}`,
  ];
}

export const NO_REVISIONS_FIX =
  "copy the keys to a new cluster, without their history: raft export, then raft import";

/** Advice for an attempt to rejoin with a directory whose recovery is unfinished. */
export const RECOVERING_FIX = "run raft recover apply again";

export const REJOIN_UNNEEDED_FIX = "start the node without a repair, or add --force to rejoin " +
  "anyway; if the node is stuck at an entry that other nodes have applied, add --force " +
  "--keep-nothing to fetch all data from them again";

/** Advice for a rejoin that lacks the disk space to copy the intact data. */
export const REJOIN_SPACE_FIX: readonly string[] = [
  "free some disk space",
  "or fetch all data from the other members again: --keep-nothing",
];

/** Returns the advice for a data directory that belongs to another node, `owner`. */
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

/** Returns the advice for a data directory that belongs to another cluster, `owner`. */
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

/** Returns the advice for a data directory with files that the node's OS user cannot access. */
export function foreignFilesFix(
  { path, user, owner, closedAbove, linked, hasHardLinks }: {
    readonly path: string;
    readonly user: { readonly userId: number; readonly groupId: number };
    /** The owner of the directory, or null if `user` owns it. */
    readonly owner: string | null;
    /** The parent directories that `user` may not enter. */
    readonly closedAbove: readonly string[];
    /** Symlink targets with inaccessible files. `chown -R` does not follow symlinks. */
    readonly linked: readonly string[];
    readonly hasHardLinks: boolean;
  },
): string[] {
  const chown = (paths: readonly string[]): string =>
    `chown -R ${user.userId}:${user.groupId} ${paths.map(shellQuote).join(" ")}`;
  const chmod = closedAbove.length === 0
    ? ""
    : ` && chmod a+x ${closedAbove.map(shellQuote).join(" ")}`;
  return [
    ...(hasHardLinks
      ? [
        "some files are hard links, possibly to files outside the directory: remove those " +
        "that do not belong to the node",
      ]
      : []),
    // Suggest running as the owner first. That user's node may be running, and a chown would take
    // away its access.
    ...(owner === null ? [`restore their ownership, as root: ${chown([path])}`] : [
      `if the node runs as ${owner}, run this command as that user`,
      `if the node should run as user ${user.userId}, change the owner (as root): ` +
      `${chown([path])}${chmod}`,
    ]),
    ...(linked.length === 0 ? [] : [
      "symbolic links point outside the directory; only if all their targets belong to the " +
      `node, change their owner (as root): ${chown(linked)}`,
    ]),
  ];
}

/**
 * Returns the advice for root, if a user's data directory links to files that the user does not
 * own.
 */
export function foreignLinksFix(userId: number): string[] {
  return [
    `run this as that user: sudo -u '#${userId}' raft …`,
    `or check the link targets (ls -li), and make user ${userId} the owner of those that ` +
    "belong to the node",
  ];
}

/** Returns the advice for a snapshot file that cannot be used because it is encrypted. */
export function encryptedSnapshotFix(path: string): Words[] {
  return [`decrypt it first: age -d -i KEY_FILE -o plain.snapshot ${shellQuote(path)}`, {
    program: "or restore it from its destination: call restoreBackup() with file and key",
    command: "or restore it from its destination: raft backup restore DIR|URL --file NAME " +
      "--backup-key KEY_FILE --data DIR --id N",
  }];
}
