/**
 * The versions of a state machine (types.ts) that it takes to apply what a node keeps.
 *
 * @module
 */
import { APPEND_BYTES_MAX } from "../limits.ts";
import {
  EntryKind,
  type Index,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type MachineVersions,
} from "../types.ts";
import { decodeConfiguration } from "../wire/messages/storage_codec.ts";
import type { Log } from "./log/log.ts";
import { recordEnd, recordKind } from "./log/record.ts";
import type { SnapshotMeta } from "./snapshots/snapshot_format.ts";

/**
 * From the version of the snapshot, or without one from that of the first entry for the machine, to
 * the last one in the log; null where any machine will do.
 *
 * @param log As it was opened; unless `isExact` no entry is read, and the first may be any.
 */
export async function neededVersions(
  log: Log,
  snapshot: SnapshotMeta | null,
  { isExact }: { readonly isExact: boolean },
): Promise<MachineVersions | null> {
  const raises = log.recovery.configurations
    .filter(({ index }) => index <= log.lastIndex)
    .map(({ index, payload }) => ({
      index,
      version: machineVersionOf(decodeConfiguration(payload)),
    }));
  const last = raises.at(-1)?.version ?? MACHINE_VERSION_MIN;
  if (snapshot !== null) {
    const oldest = machineVersionOf(snapshot.configuration);
    return { oldest, newest: Math.max(oldest, last) };
  }
  const first = isExact ? await firstForMachine(log) : log.firstIndex;
  // A cluster that has formed from a list has the first version until its leader raises it.
  if (first === null) return last === MACHINE_VERSION_MIN ? null : { oldest: last, newest: last };
  const oldest = raises.findLast(({ index }) => index < first)?.version ?? MACHINE_VERSION_MIN;
  return { oldest, newest: last };
}

/** The index of the first command or tick; null where there is none. */
async function firstForMachine(log: Log): Promise<Index | null> {
  const { lastIndex } = log;
  for (let index = log.firstIndex; index <= lastIndex;) {
    const { bytes } = await log.read({ firstIndex: index, lastIndex, bytesMax: APPEND_BYTES_MAX });
    for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset), index += 1) {
      const kind = recordKind(bytes, offset);
      if (kind === EntryKind.command || kind === EntryKind.tick) return index;
    }
  }
  return null;
}
