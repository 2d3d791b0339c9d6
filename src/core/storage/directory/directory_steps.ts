/**
 * Shared steps for locking and creating a data directory.
 *
 * @module
 */
import { NO_REVISIONS_FIX, SECOND_START_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, RefusedError } from "../../../base/errors.ts";
import { INDEX_LEAP } from "../../../base/limits.ts";
import { isDeletedFileName, parentDirectory } from "../../../base/runtime/file_path.ts";
import {
  FileError,
  type FileLock,
  type FileSystem,
  LockedError,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import { type Index, INTEGER_MAX } from "../../../base/types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import type { Log } from "../log/log.ts";
import { checkForeignLinks } from "./foreign_files.ts";
import type { HardState } from "./hard_state_store.ts";
import { HardStateFile } from "./hard_state_file.ts";
import { findLookalikes, listDataFiles } from "./own_files.ts";

export const SUBDIRECTORIES = ["log", "spare", "snapshots"] as const;

/** Marker files. Each exists while its operation on the directory is unfinished. */
export const CREATING_MARK = "creating";
export const RESTORING_MARK = "restoring";
export const REJOINING_MARK = "rejoining";
/** The content of the marker of a manual restore. An automatic restore leaves its marker empty. */
export const MANUAL_RESTORE_TEXT = "manual\n";

/** Locks the data directory at `path`. Throws a BadDataError if it is already locked. */
export async function takeLock(files: FileSystem, path: string): Promise<FileLock> {
  // Links are checked here because all code that modifies a data directory takes the lock first.
  await checkForeignLinks(files, path);
  try {
    return await files.lock(`${path}/lock`);
  } catch (error) {
    if (!(error instanceof LockedError)) throw error;
    if (error.untestedFile !== undefined) {
      const reason =
        `a process in another container may still hold the lock "${error.untestedFile}"`;
      throw new BadDataError(`Cannot use "${path}": ${reason}`, error.fix, { cause: error });
    }
    const holder = error.holderPid === null ? "another process" : `process ${error.holderPid}`;
    const target = error.holderPid === null ? "the container or node that uses it" : holder;
    const fix = error.isOwn
      ? SECOND_START_FIX
      : [`stop ${target}, or specify another data directory`];
    throw new BadDataError(`Cannot use "${path}": it is locked by ${holder}`, fix, {
      cause: error,
    });
  }
}

/** Runs `use` while holding the lock of the data directory at `path`. */
export async function withLock<Result>(
  files: FileSystem,
  path: string,
  use: () => Promise<Result>,
): Promise<Result> {
  const lock = await takeLock(files, path);
  return await use().finally(() => lock.release());
}

/** Returns the names that prevent a directory from counting as empty. */
export function unexpectedNames(names: readonly string[]): string[] {
  const harmless =
    /^(?:lock.*|lost\+found|(?:newcomer|tls_settings|tls_revoked|sql_alarm)(?:\.new)?|sql_alarm_unsaved|black_box|machine_state|write_hash|ran_with_open_log|development)$/;
  return names.filter((name) => !harmless.test(name) && !isDeletedFileName(name));
}

/**
 * Returns the entries that prevent a directory from counting as empty. Unlike
 * {@linkcode unexpectedNames}, it also checks that the harmless entries are a node's.
 */
export async function unexpectedEntries(
  files: FileSystem,
  path: string,
  names: readonly string[],
): Promise<string[]> {
  return [...unexpectedNames(names), ...await findLookalikes(files, path, names)];
}

/** Returns the marker of an unfinished creation or restore. A larger entry belongs to the user. */
export async function findUnfinishedMark(
  files: FileSystem,
  path: string,
  names: readonly string[],
): Promise<string | null> {
  for (const mark of [CREATING_MARK, RESTORING_MARK].filter((one) => names.includes(one))) {
    const bytesMax = mark === RESTORING_MARK ? MANUAL_RESTORE_TEXT.length : 0;
    if ((await files.size(`${path}/${mark}`) ?? 0) <= bytesMax) return mark;
  }
  return null;
}

export async function createMarkerFile(
  files: FileSystem,
  path: string,
  mark: string,
): Promise<void> {
  await (await files.open(`${path}/${mark}`, "write")).close();
  await files.syncDirectory(path);
}

export async function removeMarkerFile(
  files: FileSystem,
  path: string,
  mark: string,
): Promise<void> {
  await files.remove(`${path}/${mark}`);
  await files.syncDirectory(path);
}

/** Durably creates the subdirectories, and deletes the node's files in them. */
export async function resetSubdirectories(files: FileSystem, path: string): Promise<void> {
  for (const name of SUBDIRECTORIES) await files.makeDirectory(`${path}/${name}`);
  for (const name of SUBDIRECTORIES) {
    const directory = `${path}/${name}`;
    const found = await listDataFiles(files, directory);
    for (const file of found) await files.remove(`${directory}/${file}`);
    if (found.length > 0) await files.syncDirectory(directory);
  }
  await files.syncDirectory(path);
}

/**
 * These codes mean that the directory is inaccessible, is read-only or cannot be synced. This
 * process cannot have changed such a directory.
 */
const IGNORED_SYNC_CODES: readonly string[] = ["EACCES", "EPERM", "EROFS", "EINVAL", "ENOTSUP"];

/** Syncs the ancestors of `path`, so that the path survives a crash. */
export async function syncAncestors(files: FileSystem, path: string): Promise<void> {
  assert(path !== "", "the path is empty");
  let directory = path;
  for (let parent = parentDirectory(directory); parent !== directory;) {
    try {
      await files.syncDirectory(parent);
    } catch (error) {
      if (!(error instanceof FileError) || !IGNORED_SYNC_CODES.includes(error.code)) throw error;
    }
    directory = parent;
    parent = parentDirectory(directory);
  }
}

/** Durably replaces the hard state file. */
export async function makeHardState(
  runtime: Runtime,
  path: string,
  state: HardState,
): Promise<void> {
  await HardStateFile.create(runtime, `${path}/hard_state`);
  const file = await HardStateFile.open(runtime, `${path}/hard_state`);
  await file.save(state).finally(() => file.close());
}

export const NEW_IDENTITY = {
  born: false,
  removed: false,
  members: [],
  recovery: null,
  formerClusterIds: [],
  deviatesSince: 0,
  replaces: [],
  joinIndex: 0,
  promiseMs: 0,
  earlierCluster: null,
  renumberTo: 0,
} satisfies Partial<Identity>;

/** The verified data of an old cluster from which its replacement is created. */
export interface KeptState {
  /** The state machine data in the snapshot. */
  readonly state: AsyncIterable<Uint8Array> | null;
  readonly log: Log | null;
}

/**
 * Returns the index that the last kept entry of an old cluster gets in the restored or recovered
 * cluster. It is 10^12 higher, so 1524 becomes 1000000001524.
 *
 * Clients see indexes as revisions, lease ids and session ids, and the old cluster may have used
 * more indexes than were kept. If they were reused, a put that is conditional on an old revision
 * could overwrite another client's write.
 *
 * @param above A revision that must not be reused either, from another cluster that started with
 * the same state.
 * @throws {RefusedError} If too few indexes would remain.
 */
export function indexAfterRestore(lastIndex: Index, above: Index = 0): Index {
  const leaps = Math.max(1, Math.floor((above - lastIndex) / INDEX_LEAP) + 1);
  const index = lastIndex + leaps * INDEX_LEAP;
  // Leave enough indexes for future writes.
  if (index <= INTEGER_MAX - INDEX_LEAP) return index;
  throw new RefusedError(
    `Cannot start a new cluster above revision ${Math.max(lastIndex, above)}: the revision ` +
      "numbers are exhausted",
    [`revisions would continue from ${index}, and the largest possible revision is ${INTEGER_MAX}`],
    { fix: [NO_REVISIONS_FIX] },
  );
}
