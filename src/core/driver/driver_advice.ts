/** Advice for requests that a running node rejects: disk faults, limits, and diverged state. */
import { cliOnlyAdvice, type Words } from "../../base/advice.ts";
import { NEW_SERVER_FIX } from "../../base/advice/server_advice.ts";
import type { Index, NodeId } from "../../base/types.ts";

/** Returns the advice for a node that holds back the upgrade of the data format. */
export function holdsFormatFix(id: NodeId): Words {
  return {
    program: `start node ${id} without holdFormat`,
    command: `start node ${id} without --hold-format`,
  };
}

/** Returns the advice for a node whose disk is full. */
export function diskFullFix(id: NodeId): Words[] {
  const replace = `or add a node with more disk space, and remove node ${id} only after the new ` +
    "node has become a voter";
  return [
    `free space on the disk of node ${id}, or enlarge the disk or its quota: the node resumes ` +
    "automatically within seconds",
    "do not delete files in its data directory, but move any replaced-* folder to another volume",
    { program: replace, command: `${replace}: raft help member replace` },
    NEW_SERVER_FIX,
  ];
}

/** Returns the advice for a node whose disk has no free inodes. */
export function noInodesFix(id: NodeId): string {
  return `the disk of node ${id} is out of inodes (see df -i): delete files of other programs, ` +
    "even small ones";
}

/** Advice in the status of a running node whose data directory is missing. */
export const DIR_MISSING_FIX =
  "put it back, or back up (raft snapshot save FILE) and replace the node";

/** Returns the advice for a running node whose data directory has disappeared. */
export function directoryGoneFix(id: NodeId): Words[] {
  const save = "or save the node's data before the process exits";
  const replace = "only after the data is saved, stop the node and replace it";
  return [
    "put the directory back, if it still exists: the node resumes automatically within seconds",
    cliOnlyAdvice("if only a snapshot is lost, take a new one", `raft snapshot trigger ${id}`),
    cliOnlyAdvice(save, "raft snapshot save FILE"),
    {
      program: replace,
      command: `${replace}: raft member replace ${id} NEW HOST:PORT, or, for a single-node ` +
        `cluster, raft snapshot restore FILE --data NEW_DIR --id ${id}`,
      manualId: "member",
    },
    NEW_SERVER_FIX,
  ];
}

/** Returns the advice to raise the limit that `option` sets. */
export function raiseLimitFix(option: string): Words {
  const flag = option.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  const fix = "or start the nodes with a larger";
  return { program: `${fix} ${option}`, command: `${fix} --${flag}` };
}

/** Advice for a problem that affects many nodes, such as full disks. */
export const SEE_STATUS_FIX: Words = {
  program: "check the status of each node: statusOfAll() of a client",
  command: "check the status of each node: raft status",
};

/** Precedes the advice to rejoin, for a typed state machine. */
export const SAME_CODE_FIX = ". If the node runs other code than the majority, first restart it " +
  "with their code. If the alarm remains, repair the node";

/** Returns the alarm for a node whose state has diverged, with the steps to repair it. */
export function divergenceMessage(id: NodeId, index: Index, details = ""): string {
  return `${divergenceSummary(id, index)}${details}. If the other voters have a quorum, stop it, ` +
    'run "raft recover rejoin --data DIR" on its data directory, and start it again';
}

/** Returns the error message for a read on a node whose state has diverged. */
export function divergedReadMessage(id: NodeId, index: Index): Words {
  return {
    program:
      `Cannot serve the read: ${
        divergenceSummary(id, index)
      }. If the other voters have a quorum, ` +
      "stop it, repair its data directory from the other members, and start it again; with the " +
      "command line: raft recover rejoin --data DIR",
    command: `Cannot serve the read: ${divergenceMessage(id, index)}`,
  };
}

function divergenceSummary(id: NodeId, index: Index): string {
  return `The state of node ${id} has diverged from the majority of the voters since entry ` +
    `${index}, so the node rejects client requests`;
}

/**
 * Advice for the replicas of a typed state machine that differ without a majority. A rejoin is not
 * enough, because the node may replay the commands that caused the difference.
 */
export const COPY_STATE_FIX = "stop all writes, make the node with the correct state the leader " +
  'with "raft transfer N", and run "raft snapshot save FILE". Then stop all ' +
  'nodes, run "raft snapshot restore FILE --data NEW_DIR --id N", start that node, and let the ' +
  "others join it with empty data directories";

/**
 * Advice for diverged states if no majority shows which state is correct. In that case no node is
 * marked as diverged, so a rejoin without `--keep-nothing` would reuse the wrong snapshot.
 */
export const UNDECIDED_STATE_FIX =
  "determine which state is correct. If the other voters have a quorum, " +
  'stop each node with a wrong state, run "raft recover ' +
  'rejoin --force --keep-nothing --data DIR", and start it again';
