/**
 * Derives the initial state of the consensus core from the log and the newest snapshot. The log and
 * the snapshot must be consistent with each other.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../storage/storage_advice.ts";
import { assert } from "../../base/assert.ts";
import type { IndexedConfiguration } from "../consensus/membership.ts";
import { memberOf } from "../consensus/quorum.ts";
import { BadDataError } from "../../base/errors.ts";
import type { Log } from "../storage/log/log.ts";
import type { SnapshotMeta } from "../storage/snapshots/snapshot_format.ts";
import { termAt } from "../storage/stores.ts";
import {
  configurationOf,
  FORMAT_MIN,
  type Index,
  type LogTimeMs,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type Term,
  type TermRun,
} from "../../base/types.ts";
import { decodeConfiguration, type Identity } from "../../wire/messages/storage_codec.ts";

/**
 * The configuration of a joining node that has not received one. The node cannot vote or campaign.
 */
const NO_MEMBERS: IndexedConfiguration = {
  index: 0,
  configuration: configurationOf([], FORMAT_MIN),
};

type LogBase = { readonly baseIndex: Index; readonly baseTerm: Term };

export interface LogContents extends LogBase {
  readonly lastIndex: Index;
  /** The last index in the snapshot. At startup, only these entries are known to be committed. */
  readonly commitIndex: Index;
  readonly lastTimestampMs: LogTimeMs;
  readonly termRuns: readonly TermRun[];
  readonly configurations: readonly IndexedConfiguration[];
}

/**
 * Summarizes the stored log and snapshot for starting the Raft core: indexes, terms and
 * configurations. The log must continue from the snapshot, and must be unchanged since it was
 * opened.
 */
export function logContents(
  log: Log,
  { snapshot, isJoining, isOnDisk }: {
    readonly snapshot: SnapshotMeta | null;
    readonly isJoining: boolean;
    /** False if the application supplied its own log. */
    readonly isOnDisk: boolean;
  },
): LogContents {
  const { lastIndex } = log;
  const base = findLogBase(log, snapshot);
  const isEmpty = lastIndex < log.firstIndex;
  const configurations = recoverConfigurations(log, snapshot);
  if (isJoining && configurations.length === 0) configurations.push(NO_MEMBERS);
  if (configurations.length === 0) {
    throw new BadDataError(
      "Cannot start the node: it was a cluster member, but its log contains no membership " +
        "configuration",
      isOnDisk
        ? DAMAGED_DIRECTORY_FIX
        : ["start the node with its previous log: an in-memory log is lost when its process exits"],
    );
  }
  return {
    ...base,
    lastIndex,
    commitIndex: snapshot?.lastIncludedIndex ?? 0,
    lastTimestampMs: isEmpty ? snapshot?.logTimeMs ?? 0 : log.recovery.lastTimestampMs,
    termRuns: termRunsAfter(log, base.baseIndex),
    configurations,
  };
}

/**
 * True if a stored configuration lists this node, so that it needs no join request. Ignores
 * configurations from before the node's latest join.
 */
export function hasMember(
  { configurations }: LogContents,
  { nodeId, instanceId, joinIndex }: Pick<Identity, "nodeId" | "instanceId" | "joinIndex">,
): boolean {
  return configurations.some(({ index, configuration }) =>
    index >= joinIndex && memberOf(configuration, nodeId)?.instanceId === instanceId
  );
}

/**
 * Returns the index up to which entries must not be sent to followers, or 0. A follower that lacks
 * those entries receives the snapshot instead. The entries may need an older state machine version,
 * which the follower's code may no longer support.
 */
export function lastUnsentIndex({ configuration, configurationIndex }: SnapshotMeta): Index {
  return machineVersionOf(configuration) > MACHINE_VERSION_MIN ? configurationIndex : 0;
}

/**
 * Returns the entry that precedes the core's first entry. If the term of the entry before the log
 * is unknown, the first entry in the log becomes the base.
 */
function findLogBase(log: Log, snapshot: SnapshotMeta | null): LogBase {
  const { firstIndex } = log;
  const unsent = snapshot === null ? 0 : lastUnsentIndex(snapshot);
  if (unsent >= firstIndex) return { baseIndex: unsent, baseTerm: termAt(log, unsent) };
  if (firstIndex === 1) return { baseIndex: 0, baseTerm: 0 };
  assert(snapshot !== null, () => `the log starts at ${firstIndex} without a snapshot`);
  const { lastIncludedIndex, lastIncludedTerm } = snapshot;
  if (firstIndex > lastIncludedIndex) {
    return { baseIndex: lastIncludedIndex, baseTerm: lastIncludedTerm };
  }
  return { baseIndex: firstIndex, baseTerm: termAt(log, firstIndex) };
}

function termRunsAfter(log: Log, baseIndex: Index): TermRun[] {
  const firstIndex = baseIndex + 1;
  if (firstIndex > log.lastIndex) return [];
  const later = log.recovery.termRuns.filter((run) => run.firstIndex > firstIndex);
  return [{ term: termAt(log, firstIndex), firstIndex }, ...later];
}

function recoverConfigurations(log: Log, snapshot: SnapshotMeta | null): IndexedConfiguration[] {
  const isEmpty = log.lastIndex < log.firstIndex;
  const covered = snapshot?.lastIncludedIndex ?? 0;
  const inLog = (isEmpty ? [] : log.recovery.configurations)
    .filter(({ index }) => index > covered && index <= log.lastIndex)
    .map(({ index, payload }) => ({ index, configuration: decodeConfiguration(payload) }));
  if (snapshot === null) return inLog;
  const { configurationIndex: index, configuration } = snapshot;
  return [{ index, configuration }, ...inLog];
}
