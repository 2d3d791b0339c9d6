/**
 * Reads the input of a rehearsal from a data directory or a backup. It does not take the directory
 * lock, and it modifies no file.
 *
 * A data directory does not store the commit index, so the last few entries may never have been
 * committed. They are still useful, because they are commands from real clients.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../../core/storage/storage_advice.ts";
import { BadDataError, StorageError } from "../../base/errors.ts";
import { REHEARSAL_READS_MAX } from "../../base/limits.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import {
  refuseWitness,
  refuseWitnessSnapshot,
} from "../../core/storage/directory/witness_files.ts";
import {
  findSnapshots,
  readDirectoryIdentity,
} from "../../server/inspection/directory_contents.ts";
import { LogView } from "../../server/inspection/log_view.ts";
import { readEntries } from "../../server/inspection/log_walk.ts";
import { earliestReplayStart } from "../../core/storage/snapshots/older_snapshots.ts";
import {
  readBackup,
  readBackupInfo,
  readSnapshotState,
} from "../../core/storage/snapshots/snapshot_file.ts";
import { snapshotPath } from "../../core/storage/snapshots/snapshot_format.ts";
import type { StoredSnapshot } from "../../core/storage/snapshots/snapshot_store.ts";
import { describeLogGap } from "../../core/storage/stores.ts";
import { openIfExists } from "../../core/storage/sync_file.ts";
import type { MachineVersion } from "../../base/types.ts";
import { type RecordedSnapshot, Recording } from "./recording.ts";
import type { Spool } from "./spool.ts";

/** Reads a backup file as a recording that has a snapshot and no entries. */
export async function recordBackup(
  runtime: Runtime,
  { path, spool }: Omit<DirectorySource, "version">,
): Promise<Recording> {
  const { meta } = await readBackupInfo(runtime, path);
  refuseWitnessSnapshot(path, meta);
  const recording = new Recording(`the backup ${path}`, meta.lastIncludedIndex);
  recording.snapshot = { meta, bytes: await spool.storeAsync(readBackup(runtime, path)) };
  recording.isBackup = true;
  return recording;
}

/** `version` is the oldest state machine version that the rehearsed code supports. */
interface DirectorySource {
  readonly path: string;
  readonly version: MachineVersion;
  readonly spool: Spool;
}

/**
 * Reads the oldest usable snapshot and the entries after it. The node may be running.
 *
 * @throws {BadDataError} If the path is not a data directory, or its data is corrupt.
 */
export async function recordDirectory(
  runtime: Runtime,
  source: DirectorySource,
): Promise<Recording> {
  refuseWitness(source.path, await readDirectoryIdentity(runtime, source.path));
  for (let count = 0; count < REHEARSAL_READS_MAX; count += 1) {
    const view = await LogView.open(runtime, source.path);
    const recording = await recordFromLogView(view, source).finally(() => view.close());
    if (recording !== null) return recording;
  }
  throw new StorageError(
    `Cannot read "${source.path}": the node deletes snapshots and entries faster than they can ` +
      "be read",
    { fix: ["use a copy of the directory, or try again under lower load"] },
  );
}

/** Returns null if the running node deleted the snapshot or entries during the read. */
async function recordFromLogView(
  view: LogView,
  { path, version, spool }: DirectorySource,
): Promise<Recording | null> {
  const found = await findSnapshots(view.runtime, path);
  const newest = found.findLast(({ name }) => name.state === "snapshot");
  if (newest?.error) throw newest.error;
  const snapshots = found.flatMap(({ snapshot }) => snapshot ?? []);
  const firstIndex = view.segments[0]?.firstIndex ?? 1;
  const gap = describeLogGap({ firstIndex }, newest?.snapshot?.meta ?? null);
  if (gap !== null) {
    throw new BadDataError(`Cannot use the log of "${path}": it ${gap}`, DAMAGED_DIRECTORY_FIX);
  }
  const start = earliestReplayStart(snapshots, { firstIndex, version });
  const from = start?.meta.lastIncludedIndex ?? 0;
  const recording = new Recording(`the data directory ${path}`, from);
  if (start !== null) {
    recording.snapshot = await readSnapshot(view.runtime, start, { path, spool });
    if (recording.snapshot === null) return null;
  }
  for await (const entry of readEntries(view, { from, to: Infinity })) {
    if (entry.index === from) {
      // If the terms differ, a snapshot from the leader has made this log obsolete.
      if (entry.term !== start?.meta.lastIncludedTerm) break;
    } else if (entry.index !== recording.lastIndex + 1) return null;
    else if (!recording.add(entry, entry.payload)) break;
  }
  return recording;
}

async function readSnapshot(
  runtime: Runtime,
  { meta, totalBytes }: StoredSnapshot,
  { path, spool }: Omit<DirectorySource, "version">,
): Promise<RecordedSnapshot | null> {
  const file = await openIfExists(runtime, snapshotPath(path, meta, "snapshot"));
  if (file === null) return null;
  try {
    return { meta, bytes: await spool.storeAsync(readSnapshotState(file, totalBytes)) };
  } finally {
    await file.close();
  }
}
