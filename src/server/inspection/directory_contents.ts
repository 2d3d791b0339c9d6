/**
 * Reads the identity, hard state, snapshots and lock holder of a data directory, without taking the
 * lock or writing anything.
 *
 * @module
 */
import { NO_DIRECTORY_FIX, UNINITIALIZED_FIX } from "../../core/storage/storage_advice.ts";
import { BadDataError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import { type File, FileError, type LockHolder, type Runtime } from "../../base/runtime/runtime.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { refuseEtcdDirectory } from "../../core/storage/directory/etcd_directory.ts";
import {
  type HardStateReading,
  readHardState,
} from "../../core/storage/directory/hard_state_file.ts";
import { readIdentity } from "../../core/storage/directory/identity_file.ts";
import { BOOTSTRAP_FILE } from "../../core/storage/directory/bootstrap_file.ts";
import { readSnapshotInfo } from "../../core/storage/snapshots/snapshot_file.ts";
import {
  parseSnapshotName,
  type SnapshotName,
} from "../../core/storage/snapshots/snapshot_format.ts";
import type { StoredSnapshot } from "../../core/storage/snapshots/snapshot_store.ts";
import { isFileMissing } from "../../core/storage/storage_errors.ts";
import { openIfExists } from "../../core/storage/sync_file.ts";
import type { LogSummary, StoredConfiguration } from "./log_summary.ts";

const READS_MAX = 5;
const READ_PAUSE_MS = 10;

export interface FoundSnapshot {
  readonly fileName: string;
  /** The state `snapshot` means that the file is complete. */
  readonly name: SnapshotName;
  readonly fileBytes: number;
  /** Null if the file is incomplete, or if its header or trailer is invalid. */
  readonly snapshot: StoredSnapshot | null;
  readonly error: BadDataError | null;
}

export function directoryLockHolder(runtime: Runtime, path: string): Promise<LockHolder | null> {
  return runtime.files.lockHolder(`${path}/lock`);
}

/**
 * Reads the identity file like `readIdentity`, but throws a helpful BadDataError if `path` is not a
 * data directory.
 */
export async function readDirectoryIdentity(runtime: Runtime, path: string): Promise<Identity> {
  try {
    return await readIdentity(runtime, path);
  } catch (error) {
    if (!isFileMissing(error)) throw error;
    await refuseEtcdDirectory(runtime.files, path);
    if ((await listDirectoryOrEmpty(runtime, path)).includes(BOOTSTRAP_FILE)) {
      throw new BadDataError(
        `Cannot find any data in "${path}": its node has no id yet, and is waiting to join a ` +
          "cluster",
        [UNINITIALIZED_FIX],
        { cause: error },
      );
    }
    throw new BadDataError(
      `"${path}" is not a data directory: it has no "identity" file`,
      [NO_DIRECTORY_FIX],
      { cause: error },
    );
  }
}

/**
 * Reads the copies of the hard state from a data directory, without taking its lock. Retries
 * briefly if a copy is invalid, because a running node may be writing it.
 */
export async function readHardStateCopies(
  runtime: Runtime,
  path: string,
): Promise<HardStateReading> {
  const file = await runtime.files.open(`${path}/hard_state`, "read");
  try {
    for (let count = 1;; count += 1) {
      const reading = await readHardState(file);
      const isIntact = reading.copies.every(({ found }) => typeof found !== "string");
      if (isIntact || count === READS_MAX) return reading;
      await sleep(runtime.clock, READ_PAUSE_MS);
    }
  } finally {
    await file.close();
  }
}

/** Lists the files in `snapshots/` in ascending order of index. */
export async function findSnapshots(runtime: Runtime, path: string): Promise<FoundSnapshot[]> {
  const directory = `${path}/snapshots`;
  const found: FoundSnapshot[] = [];
  for (const fileName of await listDirectoryOrEmpty(runtime, directory)) {
    const name = parseSnapshotName(fileName);
    if (name === null) continue;
    const file = await openIfExists(runtime, `${directory}/${fileName}`);
    // A newer snapshot replaced this file after the directory was listed.
    if (file === null) continue;
    found.push({
      fileName,
      name,
      ...await inspectSnapshotFile(file, name).finally(() => file.close()),
    });
  }
  return found;
}

export function newestSnapshot(found: readonly FoundSnapshot[]): StoredSnapshot | null {
  return found.findLast(({ snapshot }) => snapshot !== null)?.snapshot ?? null;
}

export function latestConfiguration(
  log: Pick<LogSummary, "configuration">,
  found: readonly FoundSnapshot[],
): StoredConfiguration | null {
  const meta = newestSnapshot(found)?.meta;
  const { configuration } = log;
  if (meta === undefined) return configuration;
  if (configuration !== null && configuration.index > meta.configurationIndex) return configuration;
  return { index: meta.configurationIndex, configuration: meta.configuration };
}

async function listDirectoryOrEmpty(runtime: Runtime, directory: string): Promise<string[]> {
  try {
    return await runtime.files.readDirectory(directory);
  } catch (error) {
    // An empty subdirectory may have been omitted when the data directory was moved.
    if (error instanceof FileError && error.code === "ENOENT") return [];
    throw error;
  }
}

async function inspectSnapshotFile(
  file: File,
  name: SnapshotName,
): Promise<Pick<FoundSnapshot, "fileBytes" | "snapshot" | "error">> {
  const fileBytes = await file.size();
  if (name.state !== "snapshot") return { fileBytes, snapshot: null, error: null };
  try {
    return { fileBytes, snapshot: await readSnapshotInfo(file, name), error: null };
  } catch (error) {
    if (error instanceof BadDataError) return { fileBytes, snapshot: null, error };
    throw error;
  }
}
