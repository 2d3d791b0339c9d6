/**
 * Steps in which a data directory is taken and made, for whoever makes one.
 *
 * @module
 */
import { NO_REVISIONS_FIX, SECOND_START_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, RefusedError } from "../../../base/errors.ts";
import { INDEX_LEAP } from "../../../base/limits.ts";
import { parentDirectory } from "../../../base/runtime/file_path.ts";
import {
  FileError,
  type FileLock,
  type FileSystem,
  LockedError,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import { type Index, INTEGER_MAX } from "../../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import type { Log } from "../log/log.ts";
import { checkLinks } from "./foreign_files.ts";
import type { HardState } from "./hard_state_store.ts";
import { HardStateFile } from "./hard_state_file.ts";

/** The directories in a data directory. */
export const SUBDIRECTORIES = ["log", "spare", "snapshots"] as const;

/** Marks a directory that is being made for a new node. */
export const CREATING_MARK = "creating";
/** Marks one that is being made from a snapshot. */
export const RESTORING_MARK = "restoring";
/** Marks one that is being set up for its node to rejoin. */
export const REJOINING_MARK = "rejoining";

/** Takes the lock of the data directory at `path`, or says who has it. */
export async function takeLock(files: FileSystem, path: string): Promise<FileLock> {
  // Whoever changes a directory comes by here first.
  await checkLinks(files, path);
  try {
    return await files.lock(`${path}/lock`);
  } catch (error) {
    if (!(error instanceof LockedError)) throw error;
    const holder = error.holderPid === null ? "another process" : `process ${error.holderPid}`;
    const fix = error.isOwn
      ? SECOND_START_FIX
      : [`stop ${holder}, or specify another data directory`];
    throw new BadDataError(`Cannot use "${path}": it is locked by ${holder}`, fix, {
      cause: error,
    });
  }
}

/** The names in a directory but for those that one may have that is taken for empty. */
export function strangeNames(names: readonly string[]): string[] {
  return names.filter((name) =>
    !/^(?:lost\+found$|lock|newcomer(?:\.new)?$|black_box$)/.test(name)
  );
}

/** Marks a data directory, durably, as one in which something is not complete. */
export async function setMark(files: FileSystem, path: string, mark: string): Promise<void> {
  await (await files.open(`${path}/${mark}`, "write")).close();
  await files.syncDirectory(path);
}

/** Takes the mark away from a directory that is complete. */
export async function removeMark(files: FileSystem, path: string, mark: string): Promise<void> {
  await files.remove(`${path}/${mark}`);
  await files.syncDirectory(path);
}

/** Makes the directories in a data directory, empty and durable. */
export async function makeSubdirectories(files: FileSystem, path: string): Promise<void> {
  for (const name of SUBDIRECTORIES) await files.makeDirectory(`${path}/${name}`);
  for (const name of SUBDIRECTORIES) {
    const directory = `${path}/${name}`;
    const found = await files.readDirectory(directory);
    for (const file of found) await files.remove(`${directory}/${file}`);
    if (found.length > 0) await files.syncDirectory(directory);
  }
  await files.syncDirectory(path);
}

/**
 * What is said of a directory above the data that this process cannot have changed: one that it may
 * not open, or on a file system that is read-only or has no such sync.
 */
const NOT_OURS_TO_SYNC: readonly string[] = ["EACCES", "EPERM", "EROFS", "EINVAL", "ENOTSUP"];

/** Makes the names on the way to a directory durable, as far as this user may. */
export async function syncAncestors(files: FileSystem, path: string): Promise<void> {
  assert(path !== "", "the path is empty");
  let directory = path;
  for (let parent = parentDirectory(directory); parent !== directory;) {
    try {
      await files.syncDirectory(parent);
    } catch (error) {
      if (!(error instanceof FileError) || !NOT_OURS_TO_SYNC.includes(error.code)) throw error;
    }
    directory = parent;
    parent = parentDirectory(directory);
  }
}

/** Makes the hard state of a data directory, durably; replaces what was there. */
export async function makeHardState(
  runtime: Runtime,
  path: string,
  state: HardState,
): Promise<void> {
  await HardStateFile.create(runtime, `${path}/hard_state`);
  const file = await HardStateFile.open(runtime, `${path}/hard_state`);
  try {
    await file.save(state);
  } finally {
    await file.close();
  }
}

/** What an identity says of a node that has taken part in nothing yet. */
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

/** What is kept of a cluster for one that takes its place, verified. */
export interface KeptState {
  readonly snapshotFile: string | null;
  readonly log: Log | null;
}

/**
 * The index that the last entry of a cluster gets in one that takes its place: 10^12 higher, so
 * that 1524 becomes 1000000001524.
 *
 * An index is a revision to clients, and the number of a lease or a session. The old cluster may
 * have given out any number of them that a backup, or the one member that is left, does not know.
 * Given out again they would stand for something else: a put on condition of a revision that its
 * client saw before would replace what somebody else has written.
 *
 * @param lastIndex The last entry that is kept of the old cluster.
 * @param above A revision that must not be given out again either: of another cluster that began
 * with the same state.
 * @throws {RefusedError} If there are too few numbers left.
 */
export function leapFrom(lastIndex: Index, above: Index = 0): Index {
  const leaps = Math.max(1, Math.floor((above - lastIndex) / INDEX_LEAP) + 1);
  const index = lastIndex + leaps * INDEX_LEAP;
  // What is written next needs numbers as well.
  if (index <= INTEGER_MAX - INDEX_LEAP) return index;
  throw new RefusedError(
    `Cannot start a new cluster above revision ${Math.max(lastIndex, above)}: the revision ` +
      "numbers are exhausted",
    [`revisions would continue from ${index}, and the largest possible revision is ${INTEGER_MAX}`],
    { fix: [NO_REVISIONS_FIX] },
  );
}
