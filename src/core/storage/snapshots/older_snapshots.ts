/**
 * The snapshots before the newest one, which a node may keep with the log behind them so that a
 * rehearsal has more to try. No start reads them, no follower gets them, and every program removes
 * them with its next snapshot unless it is told to keep them.
 *
 * @module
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

/** What stays when a snapshot is taken. */
export interface KeptPast {
  readonly snapshots: readonly StoredSnapshot[];
  /** The log keeps the entries behind this one. */
  readonly index: Index;
}

const indexOf = ({ meta }: StoredSnapshot): Index => meta.lastIncludedIndex;

/**
 * The longest past that fits into so many bytes, snapshots and files of the log together; null
 * where none does. Some snapshots on the way stay too: they are where it will begin later.
 *
 * @param snapshots Those that there are, ascending.
 * @param index That of the snapshot that is taken now.
 */
export function pastWithin(
  snapshots: readonly StoredSnapshot[],
  { log, index, bytesMax }: { readonly log: Log; readonly index: Index; readonly bytesMax: number },
): KeptPast | null {
  if (bytesMax === 0 || log.firstIndexWithin === undefined) return null;
  const usable = snapshots.filter((one) =>
    indexOf(one) >= log.firstIndex - 1 && indexOf(one) < index
  );
  for (const start of [...log.firstIndex === 1 ? [0] : [], ...usable.map(indexOf)]) {
    const kept = usable.filter((one) => indexOf(one) >= start);
    const fits = (): boolean => {
      const leftBytes = kept.reduce((left, { totalBytes }) => left - totalBytes, bytesMax);
      return leftBytes >= 0 && log.firstIndexWithin!(index, leftBytes) <= start + 1;
    };
    while (kept.length > OLDER_SNAPSHOTS_MAX) kept.splice(leastMissed(kept, index), 1);
    if (fits()) return { snapshots: kept, index: start };
  }
  return null;
}

/** The place of the snapshot, not the first, whose neighbours are closest to each other. */
function leastMissed(snapshots: readonly StoredSnapshot[], index: Index): number {
  const indexes = [...snapshots.map(indexOf), index];
  const gaps = snapshots.slice(1).map((_, at) => indexes[at + 2]! - indexes[at]!);
  return gaps.indexOf(Math.min(...gaps)) + 1;
}

/**
 * The oldest snapshot from which a log goes on, for machines that lack the versions before
 * `version`, or else the newest; null where the log can be applied from its beginning.
 *
 * @param snapshots Those that there are, ascending.
 */
export function earliestStart(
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
