/**
 * Reads the history that a node provides for `raft rehearse`. The history consists of the oldest
 * snapshot from which the log continues without a gap, and the committed entries after that
 * snapshot.
 *
 * The node writes nothing extra and does not delay compaction for a reader. If compaction removes
 * entries during the read, the reader must start again.
 *
 * @module
 */
import type { RecordingReader } from "../../../core/driver/requests/requests.ts";
import { NotFoundError } from "../../../base/errors.ts";
import { APPEND_BYTES_MAX } from "../../../base/limits.ts";
import { earliestReplayStart } from "../../../core/storage/snapshots/older_snapshots.ts";
import type { RaftStorage } from "../../../core/storage/stores.ts";
import type { Index, MachineVersion } from "../../../base/types.ts";

/**
 * Opens the node's history for replay. It starts at the earliest snapshot or entry that a state
 * machine of `version` can read. The caller must close the returned snapshot reader.
 */
export async function openKeptRecording(
  { log, snapshots }: RaftStorage,
  { version, commitIndex }: { readonly version: MachineVersion; readonly commitIndex: Index },
): Promise<RecordingReader> {
  const { latest, older = [] } = snapshots;
  const all = latest === null ? [] : [...older, latest];
  const start = earliestReplayStart(all, { firstIndex: log.firstIndex, version });
  const firstIndex = (start?.meta.lastIncludedIndex ?? 0) + 1;
  const lastIndex = Math.max(firstIndex - 1, Math.min(commitIndex, log.lastIndex));
  const snapshot = start && await snapshots.openReader(start).catch((cause) => {
    if (start === snapshots.latest || snapshots.older?.includes(start)) throw cause;
    throw new NotFoundError("Cannot open the snapshot: a newer one has replaced it");
  });
  const check = (index: Index): void => {
    if (index >= Math.max(firstIndex, log.firstIndex) && index <= lastIndex) return;
    const from = Math.max(firstIndex, log.firstIndex);
    throw new NotFoundError(
      `Cannot read entry ${index}: the node's log has only entries ${from} to ${lastIndex}`,
    );
  };
  return {
    snapshot,
    firstIndex,
    lastIndex,
    read: async (index) => {
      check(index);
      const range = { firstIndex: index, lastIndex, bytesMax: APPEND_BYTES_MAX };
      const batch = await log.read(range).finally(() => check(index));
      return batch.bytes;
    },
  };
}
