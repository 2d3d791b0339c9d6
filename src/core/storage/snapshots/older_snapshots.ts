/**
 * Retention of older snapshots and the log entries after them, so that a rehearsal has more
 * commands to replay. They are not loaded at startup and are never sent to followers.
 */
import { OLDER_SNAPSHOTS_MAX } from "../../../base/limits.ts";
import {
  type Index,
  MACHINE_VERSION_MIN,
  type MachineVersion,
  machineVersionOf,
} from "../../../base/types.ts";
import type { Log } from "../log/log.ts";
import type { StoredSnapshot } from "./snapshot_store.ts";

export interface RetainedHistory {
  readonly snapshots: readonly StoredSnapshot[];
  /** The log retains the entries after this index. */
  readonly index: Index;
}

const snapshotIndex = ({ meta }: StoredSnapshot): Index => meta.lastIncludedIndex;

/**
 * Returns the longest history that fits into `bytesMax`, or null. It includes some intermediate
 * snapshots, at which the history will start after older data is dropped.
 *
 * @param snapshots Oldest first.
 * @param index The last index that the new snapshot covers.
 */
export function historyWithin(
  snapshots: readonly StoredSnapshot[],
  { log, index, bytesMax }: { readonly log: Log; readonly index: Index; readonly bytesMax: number },
): RetainedHistory | null {
  if (bytesMax === 0 || log.firstIndexWithin === undefined) return null;
  const usable = snapshots.filter((one) =>
    snapshotIndex(one) >= log.firstIndex - 1 && snapshotIndex(one) < index
  );
  for (const start of [...log.firstIndex === 1 ? [0] : [], ...usable.map(snapshotIndex)]) {
    const kept = usable.filter((one) => snapshotIndex(one) >= start);
    const fits = (): boolean => {
      const leftBytes = kept.reduce((left, { totalBytes }) => left - totalBytes, bytesMax);
      return leftBytes >= 0 && log.firstIndexWithin!(index, leftBytes) <= start + 1;
    };
    while (kept.length > OLDER_SNAPSHOTS_MAX) kept.splice(positionToEvict(kept, index), 1);
    if (fits()) return { snapshots: kept, index: start };
  }
  return null;
}

/**
 * Returns the position of the snapshot, other than the first, whose removal leaves the smallest
 * gap.
 */
function positionToEvict(snapshots: readonly StoredSnapshot[], index: Index): number {
  const indexes = [...snapshots.map(snapshotIndex), index];
  const gaps = snapshots.slice(1).map((_, at) => indexes[at + 2]! - indexes[at]!);
  return gaps.indexOf(Math.min(...gaps)) + 1;
}

/**
 * Returns the oldest of `snapshots` (oldest first) from which a state machine that supports only
 * `version` and later can replay the log, or else the newest. Returns null if there is no snapshot,
 * or if the log can be replayed from index 1.
 */
export function earliestReplayStart(
  snapshots: readonly StoredSnapshot[],
  { firstIndex, version }: { readonly firstIndex: Index; readonly version: MachineVersion },
): StoredSnapshot | null {
  const newest = snapshots.at(-1) ?? null;
  if (newest === null || (firstIndex === 1 && version <= MACHINE_VERSION_MIN)) return null;
  return snapshots.find(({ meta }) =>
    meta.lastIncludedIndex >= firstIndex - 1 && meta.clusterId === newest.meta.clusterId &&
    machineVersionOf(meta.configuration) >= version
  ) ?? newest;
}
