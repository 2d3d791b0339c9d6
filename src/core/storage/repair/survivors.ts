/**
 * The survivors of a cluster that has lost its quorum: their data directories are read, to say
 * which of them to go on with. This takes no lock and changes nothing.
 *
 * # Which one
 *
 * The one whose log is most up to date, by the term of its last entry and then by its index (§5.4.1
 * of the paper), among those that are not damaged. A log whose last entry is of a later term holds
 * everything that was committed in earlier ones, and of two in one term the longer one holds what
 * the shorter one does. So if every majority of the voters has one of the survivors in it, nothing
 * that was acknowledged is lost. Otherwise what those that are gone acknowledged among themselves
 * may be lost, and nobody can tell how much.
 *
 * A witness has no state, so nobody goes on with its directory. It counts for a quorum, which needs
 * no recovery; in any other case what only it has is lost.
 *
 * @module
 */
import { hasQuorum, majority } from "../../consensus/quorum.ts";
import { counted } from "../../../base/counted.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import {
  type Configuration,
  configurationOf,
  FORMAT_MIN,
  type Index,
  type Member,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import {
  directoryHolder,
  latestConfiguration,
  newestSnapshot,
  readOwner,
} from "../inspection/directory_contents.ts";
import type { StoredConfiguration } from "../inspection/log_summary.ts";
import { type DirectoryReport, verifyDirectory } from "../inspection/verify_directory.ts";

/** What one directory holds. */
export interface Survivor {
  readonly path: string;
  readonly identity: Identity;
  readonly term: Term;
  /** Whom it voted for in that term, or 0. */
  readonly votedFor: NodeId;
  /** The last entry of log or snapshot, and its term; as far as nothing is in doubt. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The last entry that the newest snapshot covers, 0 for none. */
  readonly snapshotIndex: Index;
  readonly configuration: StoredConfiguration | null;
  /** What is wrong with it, for people; nobody goes on with it then. */
  readonly problems: readonly string[];
  /** Why it is no candidate although it is whole, or null. */
  readonly excluded: string | null;
  /** Whether a process uses it right now: what it holds may change. */
  readonly isInUse: boolean;
}

/** What to do. */
export interface RecoveryPlan {
  /** The one to go on with; null where none can be. */
  readonly keep: Survivor | null;
  /** The witness, where it has entries that this one lacks; else null. */
  readonly witnessAhead: Survivor | null;
  /** The configuration of the log that is most up to date; its voters decide. */
  readonly configuration: StoredConfiguration | null;
  /** Whether these directories are a quorum of it: then there is nothing to recover. */
  readonly hasQuorum: boolean;
  /** Whether acknowledged writes may be lost by it. */
  readonly mayLose: boolean;
  /** The voters of whom no usable directory was given. */
  readonly missing: readonly NodeId[];
}

/**
 * Reads everything in the directory at `path`.
 *
 * @throws {BadDataError} If it is no data directory, or its identity cannot be used.
 */
export async function readSurvivor(
  runtime: Runtime,
  path: string,
  onProgress: (doneBytes: number, totalBytes: number) => void = () => {},
): Promise<Survivor> {
  const identity = await readOwner(runtime, path);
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
    excluded: exclusionOf(identity),
    isInUse: await directoryHolder(runtime, path) !== null,
  };
}

/** Compares survivors of one cluster, each member of it given once at most. */
export function planRecovery(survivors: readonly Survivor[]): RecoveryPlan {
  const usable = survivors.filter(({ problems, excluded, configuration }) =>
    problems.length === 0 && excluded === null && configuration !== null
  );
  const isWitness = ({ identity }: Survivor): number => Number(identity.isWitness ?? false);
  const sorted = usable.toSorted((a, b) =>
    b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || isWitness(a) - isWitness(b)
  );
  const keep = sorted.find((survivor) => !isWitness(survivor));
  if (keep === undefined) {
    const nothing = { keep: null, witnessAhead: null, configuration: null };
    return { ...nothing, hasQuorum: false, mayLose: true, missing: [] };
  }
  // A witness may know that the server has lost its vote since.
  const newest = sorted[0]!;
  const { configuration } = newest.configuration!;
  const { voters, votersOld } = configuration;
  const isGiven = (member: Member): boolean =>
    usable.some(({ identity }) =>
      identity.nodeId === member.id && identity.instanceId === member.instanceId
    );
  const given = new Set([...voters, ...votersOld].filter(isGiven).map(({ id }) => id));
  const halves = votersOld.length === 0 ? [voters] : [voters, votersOld];
  const missing = new Set(
    halves.flat().map(({ id }) => id).filter((id) => !given.has(id)),
  );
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

/** The voters of a configuration, also those who are leaving, ascending. */
export function votersOf({ voters, votersOld }: Configuration): NodeId[] {
  const ids = new Set([...voters, ...votersOld].map(({ id }) => id));
  return [...ids].toSorted((a, b) => a - b);
}

function hasMajorityOutside(half: readonly Member[], given: ReadonlySet<NodeId>): boolean {
  return half.filter(({ id }) => !given.has(id)).length >= majority(half.length);
}

function exclusionOf(identity: Identity): string | null {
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
 * What the latest configuration in a data directory says of the members besides its node. Where
 * they could not mend the node, what it has may be the only copy, and must not be given up.
 */
export interface Menders {
  /** Whether this node is known to be the only voter: nobody else has what this node has stored. */
  readonly isAlone: boolean;
  /** Whether the other voters are a majority without this node. */
  readonly areMajority: boolean;
  /** How many there are and how many are needed, in words. */
  readonly numbers: string;
}

/**
 * Who could mend the node of a data directory; null where that is no question: the identity cannot
 * be read, or the directory was set up anew already and has promised nothing since.
 */
export function mendersOf({ identity, log, snapshots }: DirectoryReport): Menders | null {
  if (identity === null || identity.replaces.length > 0) return null;
  const { nodeId, members } = identity;
  const stored = latestConfiguration(log, snapshots);
  // The identity tells the founders alone, so it counts only where log and snapshots tell nothing.
  const configuration = stored?.configuration ?? configurationOf(members, FORMAT_MIN);
  if (configuration.voters.length === 0) {
    const numbers = "it has no readable membership configuration, so the other members are unknown";
    return { isAlone: false, areMajority: false, numbers };
  }
  const halves = [configuration.voters, configuration.votersOld].filter(({ length }) => length > 0);
  const source = stored === null
    ? "its identity file"
    : `the configuration at index ${stored.index}`;
  return {
    isAlone: halves.flat().every(({ id }) => id === nodeId),
    areMajority: hasQuorum(configuration, (id) => id !== nodeId),
    numbers: `${
      halves.map((half) => numbersOf(half, nodeId)).join(", and ")
    }, according to ${source}`,
  };
}

function numbersOf(voters: readonly Member[], nodeId: NodeId): string {
  const others = voters.filter(({ id }) => id !== nodeId).length;
  const count = counted(voters.length, "voter");
  return `without node ${nodeId}, ${others} of ${count} would be left, and ` +
    `${majority(voters.length)} must agree to readmit it`;
}
