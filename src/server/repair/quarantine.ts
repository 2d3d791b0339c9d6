/**
 * Quarantine of old files. During an automatic repair or replacement, a node moves its files to a
 * `replaced-…/` folder in its data directory.
 *
 * An empty "note" file in the folder records the reason and the time in its name: `damaged-at-MS`
 * or `removed-at-MS`. The name is used because it survives corruption of file contents. Folders
 * without a note were created by an operator, and do not count towards the limit on the number of
 * folders. If disk space is low, quarantine_cleaner.ts deletes the data in both kinds of folder.
 *
 * # Crash safety
 *
 * To reset a directory to an uninitialized node:
 *
 * 1. Mark the identity as removed, if it is readable.
 * 2. Move the data files.
 * 3. Create the files `newcomer` and `creating`.
 * 4. Move the identity file. This is the commit point.
 *
 * Until the commit point, no node can start in the directory, and repeating the reset completes it.
 *
 * To let a node with a damaged identity file rejoin under its old node id:
 *
 * 1. Move the data files.
 * 2. Create the marker file `rejoining`.
 * 3. Write the new identity. This is the commit point, and rejoin_directory.ts completes the
 *    rejoin.
 * 4. Save the damaged identity in the quarantine folder. A crash just before this step loses it.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import { QUARANTINES_MAX } from "../../base/limits.ts";
import {
  FileError,
  type FileSystem,
  randomHexId,
  type Runtime,
} from "../../base/runtime/runtime.ts";
import type { ClusterId } from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import {
  createMarkerFile,
  CREATING_MARK,
  REJOINING_MARK,
  removeMarkerFile,
  SUBDIRECTORIES,
  withLock,
} from "../../core/storage/directory/directory_steps.ts";
import {
  identityPath,
  readIdentity,
  readIdentityBytes,
  writeIdentity,
} from "../../core/storage/directory/identity_file.ts";
import { writeBootstrap } from "../../core/storage/directory/bootstrap_file.ts";
import { isDataFileName, listDataFiles } from "../../core/storage/directory/own_files.ts";
import { replaceFile } from "../../core/storage/directory/replace_file.ts";
import { copyTlsFlags, TLS_SETTINGS_FILE } from "../../core/storage/directory/tls_settings_file.ts";
import { findSnapshots, newestSnapshot } from "../inspection/directory_contents.ts";
import { NewerFormatError } from "../../core/storage/storage_errors.ts";
import { moveFiles, quarantineName } from "./rejoin_directory.ts";

type QuarantineReason = "damaged" | "removed";

const NOTE = /^(damaged|removed)-at-(\d+)$/;

/** A `replaced-…/` folder that the node created automatically. `atMs` is Unix time. */
interface AutomaticQuarantine {
  readonly name: string;
  readonly reason: QuarantineReason;
  readonly atMs: number;
  readonly hasIdentity: boolean;
}

/** Lists the quarantine folders that a node has created automatically, newest first. */
export async function findQuarantines(
  files: FileSystem,
  path: string,
): Promise<AutomaticQuarantine[]> {
  const found: AutomaticQuarantine[] = [];
  for (const name of await files.readDirectory(path)) {
    if (!name.startsWith(quarantineName(""))) continue;
    const names = await files.readDirectory(`${path}/${name}`).catch(ignoreFileErrors("ENOTDIR")) ??
      [];
    // Each interrupted attempt leaves its own note. The reason `damaged` takes precedence.
    const notes = names.map((one) => NOTE.exec(one)).filter((note) => note !== null);
    if (notes.length === 0) continue;
    found.push({
      name,
      reason: notes.some(([, reason]) => reason === "damaged") ? "damaged" : "removed",
      atMs: Math.max(...notes.map(([, , atMs]) => Number(atMs))),
      hasIdentity: names.includes("identity"),
    });
  }
  return found.sort((a, b) => b.atMs - a.atMs);
}

/** A folder that holds a quarantined log or snapshot. */
export interface QuarantineFolder {
  readonly path: string;
  readonly bytes: number;
  /** Null if the folder has neither an intact identity nor an intact snapshot. */
  readonly clusterId: ClusterId | "" | null;
  /** True if the node's state diverged from the majority. The majority may have been wrong. */
  readonly hasDiverged: boolean;
}

/** Matches the names of the quarantine folders of replacement, self-repair and rejoin. */
const QUARANTINE_NAME = /^replaced-(?:[0-9a-f]{32}|unknown\d+)$/;

/** Lists the quarantine folders that still hold a log or snapshots, oldest first. */
export async function listQuarantined(runtime: Runtime, path: string): Promise<QuarantineFolder[]> {
  const { files } = runtime;
  const names = (await files.readDirectory(path)).filter((name) => QUARANTINE_NAME.test(name));
  if (names.length === 0) return [];
  const times = new Map((await findQuarantines(files, path)).map(({ name, atMs }) => [name, atMs]));
  // A folder without a time was created by an operator, and sorts last.
  const timeOf = (name: string): number => times.get(name) ?? Number.MAX_SAFE_INTEGER;
  const found: QuarantineFolder[] = [];
  for (const name of names.sort((a, b) => timeOf(a) - timeOf(b))) {
    const folder = `${path}/${name}`;
    let bytes = 0;
    for (const part of SUBDIRECTORIES.map((one) => `${folder}/${one}`)) {
      const inPart = await listDataFiles(files, part);
      for (const file of inPart) bytes += await files.size(`${part}/${file}`) ?? 0;
    }
    if (bytes === 0) continue;
    const identity = await readIdentityIfIntact(runtime, folder);
    const hasDiverged = (identity?.deviatesSince ?? 0) > 0;
    const clusterId = identity?.clusterId ?? await snapshotClusterId(runtime, folder);
    found.push({ path: folder, bytes, clusterId, hasDiverged });
  }
  return found;
}

/** Apart from the identity, only a snapshot records the cluster of a directory. */
async function snapshotClusterId(runtime: Runtime, path: string): Promise<ClusterId | null> {
  return newestSnapshot(await findSnapshots(runtime, path))?.meta.clusterId ?? null;
}

/**
 * Deletes the log and the snapshots in a quarantine folder. The identity file and the note stay,
 * because they limit self-repair to once a day.
 */
export async function deleteQuarantinedData(files: FileSystem, path: string): Promise<void> {
  for (const name of await files.readDirectory(path)) {
    if (!SUBDIRECTORIES.some((folder) => folder === name)) continue;
    await removeFiles(files, `${path}/${name}`, isDataFileName);
    await files.removeDirectory?.(`${path}/${name}`).catch(ignoreFileErrors(...NOT_REMOVABLE));
  }
}

export async function readIdentityIfIntact(
  runtime: Runtime,
  path: string,
): Promise<Identity | null> {
  if (await runtime.files.size(identityPath(path)) === null) return null;
  return await readIdentity(runtime, path).catch((error) => {
    if (error instanceof BadDataError) return null;
    throw error;
  });
}

/**
 * Creates the folder `name`, and removes others to stay within `QUARANTINES_MAX`: first those without
 * data, then the oldest. Data of another cluster is never removed, because it may be the only copy.
 */
export async function beginQuarantine(
  runtime: Runtime,
  path: string,
  { name, reason }: Pick<AutomaticQuarantine, "name" | "reason">,
): Promise<void> {
  const { files, clock } = runtime;
  const [filled, blank]: [AutomaticQuarantine[], AutomaticQuarantine[]] = [[], []];
  const own = await readIdentityIfIntact(runtime, path);
  for (const folder of await findQuarantines(files, path)) {
    if (folder.name === name) continue;
    const oldPath = `${path}/${folder.name}`;
    const old = await readIdentityIfIntact(runtime, oldPath);
    const oldClusterId = old?.born ? old.clusterId : await snapshotClusterId(runtime, oldPath);
    // If this node's identity is damaged, any cluster may be another one.
    if (oldClusterId !== null && oldClusterId !== own?.clusterId) continue;
    (await hasNoUsefulData(runtime, path, folder) ? blank : filled).push(folder);
  }
  for (const old of [...filled, ...blank].slice(QUARANTINES_MAX - 1)) {
    await removeQuarantine(files, `${path}/${old.name}`);
  }
  await files.makeDirectory(`${path}/${name}`);
  await files.syncDirectory(path);
  // Files that a killed process deleted must not reappear next to the new note after a crash.
  await files.syncDirectory(`${path}/${name}`);
  await createMarkerFile(files, `${path}/${name}`, `${reason}-at-${Math.floor(clock.wallMs())}`);
}

/**
 * True if the node was removed before it joined the cluster, so the folder has no useful data. This
 * can happen repeatedly to a node that starts slowly.
 */
async function hasNoUsefulData(
  runtime: Runtime,
  path: string,
  folder: AutomaticQuarantine,
): Promise<boolean> {
  if (folder.reason !== "removed") return false;
  // The deletion of this folder was interrupted.
  if (!folder.hasIdentity) return true;
  try {
    const { born, replaces } = await readIdentity(runtime, `${path}/${folder.name}`);
    return !born && replaces.length === 0;
  } catch (error) {
    if (error instanceof BadDataError) return false;
    throw error;
  }
}

/**
 * Deletes the notes last, so that the remains after a crash are found and deleted next time.
 * Unknown files stay.
 */
async function removeQuarantine(files: FileSystem, path: string): Promise<void> {
  await deleteQuarantinedData(files, path);
  await removeFiles(files, path, (name) => [...OWN_FILES, TLS_SETTINGS_FILE].includes(name));
  await removeFiles(files, path, (name) => name === "identity");
  await removeFiles(files, path, (name) => NOTE.test(name));
  await files.removeDirectory?.(path).catch(ignoreFileErrors(...NOT_REMOVABLE));
}

/** The folder is not empty or is a symlink, or the file is actually a folder. */
const NOT_REMOVABLE: readonly string[] = ["ENOTEMPTY", "EEXIST", "ENOTDIR", "EISDIR", "EPERM"];

async function removeFiles(
  files: FileSystem,
  path: string,
  which: (name: string) => boolean,
): Promise<void> {
  for (const name of (await files.readDirectory(path)).filter(which)) {
    await files.remove(`${path}/${name}`).catch(ignoreFileErrors(...NOT_REMOVABLE));
  }
  await files.syncDirectory(path);
}

function ignoreFileErrors(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof FileError) || !codes.includes(error.code)) throw error;
  };
}

/** The top-level files that are quarantined, besides the identity. */
const OWN_FILES: readonly string[] = ["hard_state", "state-machine"];

/**
 * Resets the directory of a removed or damaged node to an uninitialized node that will not
 * bootstrap a cluster. Returns the path of the quarantine folder.
 */
export async function resetToJoiner(
  runtime: Runtime,
  path: string,
  { clusterId, reason }: { readonly clusterId: ClusterId; readonly reason: QuarantineReason },
): Promise<string> {
  const { files, random } = runtime;
  return await withLock(files, path, async () => {
    const folder = await quarantine(runtime, path, reason);
    await writeBootstrap(files, path, {
      instanceId: randomHexId(random),
      knownClusterId: clusterId,
      founders: [],
      isWritten: false,
      restores: false,
    });
    await createMarkerFile(files, path, CREATING_MARK);
    if ((await files.readDirectory(path)).includes(REJOINING_MARK)) {
      await removeMarkerFile(files, path, REJOINING_MARK);
    }
    await files.rename(identityPath(path), identityPath(folder));
    await files.syncDirectory(folder);
    await files.syncDirectory(path);
    return folder;
  });
}

/**
 * Replaces a damaged identity, so that the node can rejoin as the same member. The caller must
 * complete the rejoin (rejoin_directory.ts). Returns the path of the quarantine folder.
 */
export async function resetForRejoin(
  runtime: Runtime,
  path: string,
  identity: Identity,
): Promise<string> {
  const { files } = runtime;
  return await withLock(files, path, async () => {
    const folder = await quarantine(runtime, path, "damaged");
    const bytes = await readIdentityBytes(runtime, path);
    await createMarkerFile(files, path, REJOINING_MARK);
    await writeIdentity(runtime, path, identity);
    await replaceFile(files, folder, { name: "identity", bytes });
    return folder;
  });
}

/**
 * Finishes the quarantine folders that an interrupted reset has left without an identity file. A
 * crash in `resetForRejoin` can lose the damaged identity. An empty identity file then marks the
 * quarantine folder as complete.
 */
export async function completeQuarantines(files: FileSystem, path: string): Promise<void> {
  for (const { name, hasIdentity } of await findQuarantines(files, path)) {
    if (hasIdentity || !name.startsWith(quarantineName("unknown"))) continue;
    await createMarkerFile(files, `${path}/${name}`, "identity");
  }
}

async function quarantine(
  runtime: Runtime,
  path: string,
  reason: QuarantineReason,
): Promise<string> {
  const { files } = runtime;
  // Changes made by a killed process can be visible but not yet durable.
  await files.syncDirectory(path);
  const name = await markIdentityRemoved(runtime, path);
  const folder = `${path}/${name}`;
  await beginQuarantine(runtime, path, { name, reason });
  await copyTlsFlags(files, path, folder);
  for (const name of SUBDIRECTORIES) await moveFiles(files, path, { aside: folder, name });
  for (const name of OWN_FILES) {
    await files.rename(`${path}/${name}`, `${folder}/${name}`).catch(ignoreFileErrors("ENOENT"));
  }
  await files.syncDirectory(folder);
  return folder;
}

/** Marks the identity as removed. Returns the quarantine folder's name, the same on every retry. */
async function markIdentityRemoved(runtime: Runtime, path: string): Promise<string> {
  try {
    const identity = await readIdentity(runtime, path);
    if (!identity.removed) await writeIdentity(runtime, path, { ...identity, removed: true });
    return quarantineName(identity.instanceId);
  } catch (error) {
    if (!(error instanceof BadDataError) || error instanceof NewerFormatError) throw error;
  }
  // The instance id is unknown. Reuse the folder of an interrupted attempt, or else take a new
  // number.
  const unknown = quarantineName("unknown");
  const folders = await findQuarantines(runtime.files, path);
  const begun = folders.find(({ name, hasIdentity }) => name.startsWith(unknown) && !hasIdentity);
  if (begun !== undefined) return begun.name;
  for (let number = 1;; number += 1) {
    const name = `${unknown}${number}`;
    if (await runtime.files.size(identityPath(`${path}/${name}`)) === null) return name;
  }
}
