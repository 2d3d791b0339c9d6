/**
 * Builds the repair advice for a damaged or unreadable data directory.
 *
 * @module
 */
import { cliText } from "../../../base/advice.ts";
import { COPY_SETTINGS_FIX } from "../../../base/advice/server_advice.ts";
import { DAMAGED_IDENTITY_FIX } from "../../../core/storage/storage_advice.ts";
import { RefusedError } from "../../../base/errors.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import { latestConfiguration } from "../../../server/inspection/directory_contents.ts";
import type { Problem } from "../../../core/storage/problem.ts";
import type { DirectoryReport } from "../../../server/inspection/verify_directory.ts";
import { type RepairPeers, repairPeersOf } from "../../../server/repair/survivors.ts";
import { shellPath } from "../../bytes_text.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { fileFailureForCode } from "../../errors/file_failure.ts";

/** A problem that must be fixed before the rest of the directory can be diagnosed or repaired. */
export interface BlockingProblem {
  readonly problem: Problem;
  /** A phrase that follows the directory's path in a message, such as "is damaged". */
  readonly verdict: string;
  readonly exit: ExitCode;
  readonly fix: readonly string[];
}

export function findBlockingProblem(
  { problems }: Pick<DirectoryReport, "problems">,
): BlockingProblem | null {
  const newer = problems.find(({ kind }) => kind === "newer_format");
  if (newer !== undefined) {
    return {
      problem: newer,
      verdict: "uses a newer format",
      exit: ExitCode.badData,
      fix: ["use the newer raft version that wrote this directory: this version cannot read it"],
    };
  }
  const unreadable = problems.find(({ kind }) => kind === "unreadable");
  if (unreadable !== undefined) return unreadableObstacle(unreadable);
  const identity = problems.find(({ segment }) => segment === "identity");
  if (identity === undefined) return null;
  return {
    problem: identity,
    verdict: "is damaged",
    exit: ExitCode.badData,
    fix: DAMAGED_IDENTITY_FIX.map(cliText),
  };
}

/** An unreadable file may be intact, so it is not reported as damage. */
function unreadableObstacle(problem: Problem): BlockingProblem {
  const failure = fileFailureForCode(problem.code ?? "");
  const exit = failure?.exit ?? ExitCode.failed;
  return {
    problem,
    verdict: "cannot be read completely",
    // The directory itself exists, so a missing file inside it counts as bad data.
    exit: exit === ExitCode.notFound ? ExitCode.badData : exit,
    fix: [
      ...(failure?.fix ?? []).filter((step) => step !== COPY_SETTINGS_FIX),
      "then try again; if the disk has failed permanently and the other nodes have a quorum, " +
      "replace this node: raft member replace OLD NEW HOST:PORT",
      COPY_SETTINGS_FIX,
    ],
  };
}

/** Returns the recovery options for a node that the other members cannot repair. */
function noQuorumAdvice(path: string, { isAlone }: RepairPeers): string[] {
  return [
    ...(isAlone ? [] : [
      "if the quorum is lost, recover from another member's data directory: raft recover " +
      "plan DIR…, then raft recover apply",
    ]),
    "if only the end of the log is damaged, see what truncating it would lose: raft log " +
    `repair ${shellPath(path)} --truncate-tail`,
    "otherwise restore a backup, which loses all later writes: raft backup restore DIR|URL " +
    "--data NEW_DIR --id N, or raft snapshot restore FILE --data NEW_DIR --id N",
    "if this directory's member list is outdated and the cluster has a quorum, replace this " +
    "node: raft member replace OLD NEW HOST:PORT",
    COPY_SETTINGS_FIX,
  ];
}

/**
 * Returns an error if the other members have no quorum without this node, and so cannot repair it.
 *
 * `isForced` overrides the check unless the node is the only voter, because the stored member list
 * may be out of date.
 */
export function rejoinRefusal(
  report: DirectoryReport,
  { path, isForced }: { readonly path: string; readonly isForced: boolean },
): RefusedError | null {
  const peers = repairPeersOf(report);
  if (peers === null || peers.areMajority) return null;
  const { isAlone, quorumText } = peers;
  if (isForced && !isAlone) return null;
  const reason = isAlone
    ? "the node is the only voter, and may hold the only copy of the data"
    : "according to the member list in this directory, the other nodes have no quorum without it";
  return new RefusedError(`The node in "${path}" cannot rejoin: ${reason}`, [quorumText], {
    fix: [
      ...noQuorumAdvice(path, peers),
      ...(isAlone
        ? []
        : ["if you are sure that the other nodes have a quorum without it, add --force"]),
    ],
  });
}

/** Returns a note if the rejoin of this node leaves one server as the only voter beside a witness. */
export function oneCopyNotes({ identity, log, snapshots }: DirectoryReport): string[] {
  const configuration = latestConfiguration(log, snapshots)?.configuration;
  if (identity === null || configuration?.witness === undefined) return [];
  const others = votingServers(configuration).filter(({ id }) => id !== identity.nodeId);
  if (others.length !== 1 || identity.isWitness) return [];
  return [
    `the data has only one copy until node ${identity.nodeId} has caught up: node ` +
    `${others[0]!.id} acknowledges writes alone, without the witness`,
  ];
}

function harmlessDamageAdvice(problems: readonly Problem[]): string[] {
  return [
    "no log entry, vote or snapshot is affected: the node can start with this directory",
    ...(problems.some(({ segment }) => segment === "hard_state")
      ? ["the node repairs the hard state (term and vote) when it starts"]
      : []),
    ...(problems.some(({ kind }) => kind === "bad_database")
      ? ["start or restart the node, which rebuilds its SQL database; then run: raft health"]
      : []),
    ...(problems.some(({ segment, kind }) => segment !== "hard_state" && kind !== "bad_database")
      ? [
        "the node deletes the affected log file after later snapshots; to take one now: raft " +
        "snapshot trigger",
      ]
      : []),
    "raft did not write the changed bytes: check the disk and memory for hardware faults (see " +
    "dmesg)",
  ];
}

export function directoryAdvice(report: DirectoryReport, path: string): readonly string[] {
  const { problems, log, holder } = report;
  if (problems.length === 0) return [];
  const obstacle = findBlockingProblem(report);
  if (obstacle !== null) return obstacle.fix;
  if (problems.every(({ isHarmless }) => isHarmless === true)) {
    return harmlessDamageAdvice(problems);
  }
  const keep = [
    ...(holder === null ? [] : report.identity?.isWitness ? ["stop the node"] : [
      "the node still serves the data that it has loaded: save a backup (raft snapshot save " +
      "FILE), then stop the node",
    ]),
    "do not empty the directory or replace it with an older copy: the node would lose votes " +
    "and writes that it has acknowledged",
  ];
  const peers = repairPeersOf(report);
  if (peers !== null && !peers.areMajority) {
    return [
      ...keep,
      "according to the member list in this directory, the other nodes have no quorum, so they " +
      `cannot repair this node: ${peers.quorumText}`,
      ...noQuorumAdvice(path, peers),
    ];
  }
  return [
    ...keep,
    "if the cluster has a quorum, repair this node from the other nodes: raft recover rejoin " +
    `--data ${shellPath(path)}`,
    "or replace it with a new node: raft member replace OLD NEW HOST:PORT",
    COPY_SETTINGS_FIX,
    "if the quorum is lost, compare the data directories first: raft recover plan DIR…",
    ...(log.tail.state === "damaged" && problems.every(({ index = 0 }) => index > log.lastIndex)
      ? [`as a last resort: raft log repair ${shellPath(path)} --truncate-tail`]
      : []),
  ];
}
