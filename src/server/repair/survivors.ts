/**
 * Chooses the data directory from which to recover a cluster that has lost its quorum. This takes
 * no lock and changes nothing.
 *
 * The best directory is the undamaged one with the most up-to-date log (§5.4.1 of the Raft paper).
 * If every majority of the voters includes a survivor, no acknowledged write is lost. Otherwise the
 * lost voters may have committed an unknown number of writes that no survivor has.
 *
 * A witness has no state machine data, so its directory is never chosen, and entries that only the
 * witness has are lost. It does count when checking whether the survivors still form a quorum.
 */
import { hasQuorum, majority } from "../../core/consensus/quorum.ts";
import { counted } from "../../base/text/counted.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import {
  type Configuration,
  configurationOf,
  FORMAT_MIN,
  type Index,
  type Member,
  type NodeId,
  type Term,
} from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import {
  directoryLockHolder,
  latestConfiguration,
  newestSnapshot,
  readDirectoryIdentity,
} from "../inspection/directory_contents.ts";
import type { StoredConfiguration } from "../inspection/log_summary.ts";
import { type DirectoryReport, verifyDirectory } from "../inspection/verify_directory.ts";

export interface SurvivingDirectory {
  readonly path: string;
  readonly identity: Identity;
  readonly term: Term;
  readonly votedFor: NodeId;
  /** The last entry that is known to be intact, in the log or the snapshot. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly snapshotIndex: Index;
  readonly configuration: StoredConfiguration | null;
  /** A directory with any damage is never chosen. */
  readonly problems: readonly string[];
  /** Why the directory cannot be chosen even if it is intact. */
  readonly excluded: string | null;
  /** If true, the contents may still change. */
  readonly isInUse: boolean;
}

export interface RecoveryPlan {
  /** The directory to recover from, or null if none is usable. */
  readonly keep: SurvivingDirectory | null;
  /** The witness, if it has entries that `keep` lacks. */
  readonly witnessAhead: SurvivingDirectory | null;
  /** The configuration from the most up-to-date log. */
  readonly configuration: StoredConfiguration | null;
  /** True if the usable directories form a quorum, so no recovery is needed. */
  readonly hasQuorum: boolean;
  /** True if the recovery may lose acknowledged writes. */
  readonly mayLose: boolean;
  /** The voters for which no usable directory was given. */
  readonly missing: readonly NodeId[];
}

/** Verifies a surviving data directory, and returns the facts that a recovery plan needs. */
export async function readSurvivor(
  runtime: Runtime,
  path: string,
  onProgress: (doneBytes: number, totalBytes: number) => void = () => {},
): Promise<SurvivingDirectory> {
  const identity = await readDirectoryIdentity(runtime, path);
  const report = await verifyDirectory(runtime, path, { isThorough: true, onProgress });
  const { log, snapshots, hardState } = report;
  const snapshot = newestSnapshot(snapshots)?.meta;
  const snapshotIndex = snapshot?.lastIncludedIndex ?? 0;
  const isLonger = log.lastSoundIndex > snapshotIndex;
  return {
    path,
    identity,
    term: hardState?.currentTerm ?? 0,
    votedFor: hardState?.votedFor ?? 0,
    lastIndex: isLonger ? log.lastSoundIndex : snapshotIndex,
    lastTerm: isLonger ? log.lastSoundTerm : snapshot?.lastIncludedTerm ?? 0,
    snapshotIndex,
    configuration: latestConfiguration(log, snapshots),
    problems: report.problems
      .filter(({ isHarmless }) => isHarmless !== true)
      .map(({ segment, message }) => `${segment}: ${message}`),
    excluded: exclusionReason(identity),
    isInUse: await directoryLockHolder(runtime, path) !== null,
  };
}

/**
 * Chooses the surviving directory to recover from, and reports whether writes may be lost. All
 * survivors must belong to the same cluster, and no member may appear twice.
 */
export function planRecovery(survivors: readonly SurvivingDirectory[]): RecoveryPlan {
  const usable = survivors.filter(({ problems, excluded, configuration }) =>
    problems.length === 0 && excluded === null && configuration !== null
  );
  const isWitness = ({ identity }: SurvivingDirectory): number =>
    Number(identity.isWitness ?? false);
  const sorted = usable.toSorted((a, b) =>
    b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || isWitness(a) - isWitness(b)
  );
  const keep = sorted.find((survivor) => !isWitness(survivor));
  if (keep === undefined) {
    const nothing = { keep: null, witnessAhead: null, configuration: null };
    return { ...nothing, hasQuorum: false, mayLose: true, missing: [] };
  }
  // Use the newest configuration even if it is a witness's. The chosen server may have lost its
  // vote.
  const newest = sorted[0]!;
  const { configuration } = newest.configuration!;
  const { voters, votersOld } = configuration;
  const isGiven = (member: Member): boolean =>
    usable.some(({ identity }) =>
      identity.nodeId === member.id && identity.instanceId === member.instanceId
    );
  const given = new Set([...voters, ...votersOld].filter(isGiven).map(({ id }) => id));
  const halves = votersOld.length === 0 ? [voters] : [voters, votersOld];
  const missing = new Set(halves.flat().map(({ id }) => id).filter((id) => !given.has(id)));
  const areQuorum = hasQuorum(configuration, (id) => given.has(id));
  const witnessAhead = newest === keep ? null : newest;
  return {
    keep,
    witnessAhead,
    configuration: newest.configuration,
    hasQuorum: areQuorum,
    mayLose: witnessAhead !== null && !areQuorum ||
      halves.every((half) => hasMajorityOutside(half, given)),
    missing: [...missing].toSorted((a, b) => a - b),
  };
}

/** Returns the sorted ids of all voters, including the old voters of a joint configuration. */
export function votersOf({ voters, votersOld }: Configuration): NodeId[] {
  const ids = new Set([...voters, ...votersOld].map(({ id }) => id));
  return [...ids].toSorted((a, b) => a - b);
}

function hasMajorityOutside(half: readonly Member[], given: ReadonlySet<NodeId>): boolean {
  return half.filter(({ id }) => !given.has(id)).length >= majority(half.length);
}

function exclusionReason(identity: Identity): string | null {
  const { removed, born, recovery, earlierCluster, isRetired } = identity;
  if (recovery !== null) return "recover apply was interrupted in this directory: run it again";
  if (earlierCluster !== null) {
    return "it was bootstrapped by mistake: its node is a member of cluster " +
      `${earlierCluster.clusterId}`;
  }
  if (isRetired) return "its cluster was retired";
  if (removed) return "it was removed from the cluster";
  return born ? null : "it never joined the cluster";
}

/**
 * Whether the other members could repair a node. If they cannot, its data may be the only copy and
 * must not be discarded.
 */
export interface RepairPeers {
  /** True if this node is known to be the only voter. */
  readonly isAlone: boolean;
  readonly areMajority: boolean;
  /** Text that states how many other voters exist and how many are needed. */
  readonly quorumText: string;
}

/**
 * Determines whether the other voters form a quorum from which this directory can be repaired.
 * Returns null if the identity is unreadable, or if the directory is already prepared to rejoin and
 * so has nothing to lose.
 */
export function repairPeersOf({ identity, log, snapshots }: DirectoryReport): RepairPeers | null {
  if (identity === null || identity.replaces.length > 0) return null;
  const { nodeId, members } = identity;
  const stored = latestConfiguration(log, snapshots);
  // The identity lists only the initial members, so it is the last resort.
  const configuration = stored?.configuration ?? configurationOf(members, FORMAT_MIN);
  if (configuration.voters.length === 0) {
    const quorumText =
      "it has no readable membership configuration, so the other members are unknown";
    return { isAlone: false, areMajority: false, quorumText };
  }
  const halves = [configuration.voters, configuration.votersOld].filter(({ length }) => length > 0);
  const source = stored === null
    ? "its identity file"
    : `the configuration at index ${stored.index}`;
  const quorumsText = halves.map((half) => describeQuorum(half, nodeId)).join(", and ");
  return {
    isAlone: halves.flat().every(({ id }) => id === nodeId),
    areMajority: hasQuorum(configuration, (id) => id !== nodeId),
    quorumText: `${quorumsText}, according to ${source}`,
  };
}

function describeQuorum(voters: readonly Member[], nodeId: NodeId): string {
  const others = voters.filter(({ id }) => id !== nodeId).length;
  const count = counted(voters.length, "voter");
  return `without node ${nodeId}, ${others} of ${count} would be left, and ` +
    `${majority(voters.length)} must agree to readmit it`;
}
