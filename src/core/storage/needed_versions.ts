/**
 * The versions of a state machine (types.ts) that it takes to apply what a node keeps.
 *
 * @module
 */
import { APPEND_BYTES_MAX } from "../../base/limits.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type MachineVersions,
} from "../../base/types.ts";
import { decodeConfiguration } from "../wire/messages/storage_codec.ts";
import type { Log } from "./log/log.ts";
import { recordEnd, recordKind } from "./log/record.ts";
import type { SnapshotMeta } from "./snapshots/snapshot_format.ts";

/** What decides it of a log. */
interface LogOutline {
  readonly configurations: readonly { index: Index; configuration: Configuration }[];
  /** The index of the first command or tick; null where there is none. */
  readonly firstForMachine: Index | null;
}

/**
 * From the version of the snapshot, or without one from that which the machines began with, to the
 * last one in the log; null where any machine will do.
 */
export function versionsNeededBy(
  { configurations, firstForMachine: first }: LogOutline,
  snapshot: SnapshotMeta | null,
): MachineVersions | null {
  const raised = configurations.map(({ configuration }) => configuration)
    .filter((configuration) => machineVersionOf(configuration) > MACHINE_VERSION_MIN);
  const last = raised.at(-1)?.machineVersion ?? MACHINE_VERSION_MIN;
  if (snapshot !== null) {
    const oldest = machineVersionOf(snapshot.configuration);
    return { oldest, newest: Math.max(oldest, last) };
  }
  // A cluster that has formed from a list has the first version until its leader raises it.
  if (first === null && raised.length === 0) return null;
  return { oldest: raised[0]?.firstMachineVersion ?? MACHINE_VERSION_MIN, newest: last };
}

/**
 * The same of a log that a node has opened.
 *
 * @param log As it was opened; unless `isExact` no entry is read, and the first may be any.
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

/** Whether an entry of this kind is given to the state machine. */
export function isForMachine(kind: EntryKind): boolean {
  return kind === EntryKind.command || kind === EntryKind.tick;
}

/** The index of the first command or tick in a stretch of the log; null where there is none. */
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
