/**
 * The contents that a core starts from: the log and the newest snapshot, which must fit together.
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
import { decodeConfiguration, type Identity } from "../wire/messages/storage_codec.ts";

/** For a node that waits to be told of a configuration: it neither votes nor campaigns. */
const NOBODY: IndexedConfiguration = { index: 0, configuration: configurationOf([], FORMAT_MIN) };

/** What a core starts from. */
export interface LogContents {
  readonly baseIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  /** What is known to be committed: what the snapshot covers. */
  readonly commitIndex: Index;
  readonly lastTimestampMs: LogTimeMs;
  readonly termRuns: readonly TermRun[];
  readonly configurations: readonly IndexedConfiguration[];
}

/** What a core starts from, of a log that goes on from the snapshot and is as it was opened. */
export function logContents(
  log: Log,
  { snapshot, isJoining, isOnDisk }: {
    readonly snapshot: SnapshotMeta | null;
    readonly isJoining: boolean;
    /** Whether the log is that of the data directory, and none that the program was given. */
    readonly isOnDisk: boolean;
  },
): LogContents {
  const { lastIndex } = log;
  const base = baseOf(log, snapshot);
  const isEmpty = lastIndex < log.firstIndex;
  const configurations = configurationsOf(log, snapshot);
  if (isJoining && configurations.length === 0) configurations.push(NOBODY);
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
 * Whether a configuration of the log or the snapshot has this node, and is none of a membership
 * before the one that it was last taken in for: it need not ask to join.
 */
export function knowsMember(
  { configurations }: LogContents,
  { nodeId, instanceId, joinIndex }: Pick<Identity, "nodeId" | "instanceId" | "joinIndex">,
): boolean {
  return configurations.some(({ index, configuration }) =>
    index >= joinIndex && memberOf(configuration, nodeId)?.instanceId === instanceId
  );
}

/**
 * The last entry that is sent to nobody once there is this snapshot, though the log may have it; 0
 * for none. Who lacks it gets the snapshot: so nobody needs an older version of the state machine
 * than that of the snapshot, also where the log is too short ever to forget its beginning.
 */
export function lastUnsentIndex({ configuration, configurationIndex }: SnapshotMeta): Index {
  return machineVersionOf(configuration) > MACHINE_VERSION_MIN ? configurationIndex : 0;
}

/**
 * The entry that the core takes as the one before its first. The first entry held serves where its
 * predecessor's term is not known any more.
 */
function baseOf(
  log: Log,
  snapshot: SnapshotMeta | null,
): { readonly baseIndex: Index; readonly baseTerm: Term } {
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

/** The terms of the entries behind `baseIndex`. */
function termRunsAfter(log: Log, baseIndex: Index): TermRun[] {
  const firstIndex = baseIndex + 1;
  if (firstIndex > log.lastIndex) return [];
  const behind = log.recovery.termRuns.filter((run) => run.firstIndex > firstIndex);
  return [{ term: termAt(log, firstIndex), firstIndex }, ...behind];
}

/** The configuration of the snapshot, and those of the log behind it. */
function configurationsOf(log: Log, snapshot: SnapshotMeta | null): IndexedConfiguration[] {
  const isEmpty = log.lastIndex < log.firstIndex;
  const covered = snapshot?.lastIncludedIndex ?? 0;
  const inLog = (isEmpty ? [] : log.recovery.configurations)
    .filter(({ index }) => index > covered && index <= log.lastIndex)
    .map(({ index, payload }) => ({ index, configuration: decodeConfiguration(payload) }));
  if (snapshot === null) return inLog;
  const { configurationIndex: index, configuration } = snapshot;
  return [{ index, configuration }, ...inLog];
}
