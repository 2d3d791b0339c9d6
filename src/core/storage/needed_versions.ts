/** Computes the state machine versions that are needed to load a snapshot and replay a log. */
import { APPEND_BYTES_MAX } from "../../base/limits.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type MachineVersions,
} from "../../base/types.ts";
import { decodeConfiguration } from "../../wire/messages/storage_codec.ts";
import type { Log } from "./log/log.ts";
import { recordEnd, recordKind } from "./log/record.ts";
import type { SnapshotMeta } from "./snapshots/snapshot_format.ts";

interface LogOutline {
  readonly configurations: readonly { index: Index; configuration: Configuration }[];
  /** The index of the first command or tick. */
  readonly firstForMachine: Index | null;
}

/**
 * Returns the range of state machine versions that is needed to replay a snapshot and a log.
 * Returns null if any version works. The range starts at the snapshot's version or, without a
 * snapshot, at the version with which the cluster started.
 */
export function versionsNeededBy(
  { configurations, firstForMachine: first }: LogOutline,
  snapshot: SnapshotMeta | null,
): MachineVersions | null {
  const upgraded = configurations.map(({ configuration }) => configuration)
    .filter((configuration) => machineVersionOf(configuration) > MACHINE_VERSION_MIN);
  const last = upgraded.at(-1)?.machineVersion ?? MACHINE_VERSION_MIN;
  if (snapshot !== null) {
    const oldest = machineVersionOf(snapshot.configuration);
    return { oldest, newest: Math.max(oldest, last) };
  }
  // Until the first upgrade, command or tick, any version works.
  if (first === null && upgraded.length === 0) return null;
  return { oldest: upgraded[0]?.firstMachineVersion ?? MACHINE_VERSION_MIN, newest: last };
}

/**
 * Returns the state machine versions that are needed to replay `log`, like
 * {@linkcode versionsNeededBy}. The log must be unchanged since it was opened. If `isExact` is
 * false, the log is assumed to contain a command and is not read.
 */
export async function neededVersions(
  log: Log,
  snapshot: SnapshotMeta | null,
  { isExact }: { readonly isExact: boolean },
): Promise<MachineVersions | null> {
  const configurations = log.recovery.configurations
    .filter(({ index }) => index <= log.lastIndex)
    .map(({ index, payload }) => ({ index, configuration: decodeConfiguration(payload) }));
  const first = isExact && snapshot === null ? await firstForMachine(log, log) : log.firstIndex;
  return versionsNeededBy({ configurations, firstForMachine: first }, snapshot);
}

/** True if entries of this kind are applied to the state machine: commands and ticks. */
export function isForMachine(kind: EntryKind): boolean {
  return kind === EntryKind.command || kind === EntryKind.tick;
}

/** Returns the index of the first command or tick in the range, or null if there is none. */
export async function firstForMachine(
  log: Log,
  { firstIndex, lastIndex }: Pick<Log, "firstIndex" | "lastIndex">,
): Promise<Index | null> {
  for (let index = firstIndex; index <= lastIndex;) {
    const { bytes } = await log.read({ firstIndex: index, lastIndex, bytesMax: APPEND_BYTES_MAX });
    for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset), index += 1) {
      if (isForMachine(recordKind(bytes, offset))) return index;
    }
  }
  return null;
}
