/**
 * The old files that a node puts aside by itself, in `replaced-…/` of its data directory.
 *
 * An empty file in such a folder says why and when, by its name: `damaged-at-MS`, `removed-at-MS`.
 * A name outlives whatever overwrites contents. Folders without one are an operator's, and do not
 * count towards the limit. quarantine_cleaner.ts deletes the data of both kinds if space is short.
 *
 * # What a crash leaves
 *
 * A directory that becomes a newcomer's is first marked as removed, if its identity can be read.
 * Then its files are moved, `newcomer` and `creating` are made, and last the identity is moved,
 * which is the commit point. Before that no node starts in it, and doing it again completes it.
 *
 * One whose identity is damaged and that takes its id again has its files moved, gets the mark
 * `rejoining`, and then its new identity, which is the commit point: rejoin_directory.ts completes
 * it. The damaged identity is put aside behind that, and lost where a crash comes between.
 *
 * @module
 */
import { BadDataError } from "../../../base/errors.ts";
import { ASIDES_MAX } from "../../../base/limits.ts";
import {
  FileError,
  type FileSystem,
  randomHexId,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import type { ClusterId } from "../../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import {
  CREATING_MARK,
  REJOINING_MARK,
  removeMark,
  setMark,
  SUBDIRECTORIES,
  takeLock,
} from "../directory/directory_steps.ts";
import {
  identityPath,
  readIdentity,
  readIdentityBytes,
  writeIdentity,
} from "../directory/identity_file.ts";
import { writeNewcomer } from "../directory/newcomer_file.ts";
import { replaceFile } from "../directory/replace_file.ts";
import { NewerFormatError } from "../storage_errors.ts";
import { asideName, moveFiles } from "./rejoin_directory.ts";

/** Why files were put aside. */
type AsideReason = "damaged" | "removed";

const NOTE = /^(damaged|removed)-at-(\d+)$/;

/** A folder with files that were put aside. */
interface Aside {
  readonly name: string;
  readonly reason: AsideReason;
  /** When, in milliseconds since 1970. */
  readonly atMs: number;
  /** Whether the identity has come into it. */
  readonly hasIdentity: boolean;
}

/** The folders that the node has made by itself, the newest first. */
export async function findAsides(files: FileSystem, path: string): Promise<Aside[]> {
  const found: Aside[] = [];
  for (const name of await files.readDirectory(path)) {
    if (!name.startsWith(asideName(""))) continue;
    const names = await files.readDirectory(`${path}/${name}`).catch(unless("ENOTDIR")) ?? [];
    // What was cut short has a note of each attempt, and is for damage if one of them was.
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
export interface Quarantined {
  readonly path: string;
  readonly bytes: number;
  /** Null if the identity is missing or damaged. */
  readonly clusterId: ClusterId | "" | null;
  /** True if the state differed from that of the majority, which may have been wrong. */
  readonly hasDiverged: boolean;
}

/** The names that replacement, self-repair and rejoin give to their folders. */
const QUARANTINE_NAME = /^replaced-(?:[0-9a-f]{32}|unknown\d+)$/;

/** The folders in a data directory that hold quarantined data, the oldest first. */
export async function listQuarantined(runtime: Runtime, path: string): Promise<Quarantined[]> {
  const { files } = runtime;
  const names = (await files.readDirectory(path)).filter((name) => QUARANTINE_NAME.test(name));
  if (names.length === 0) return [];
  const times = new Map((await findAsides(files, path)).map(({ name, atMs }) => [name, atMs]));
  // A folder without a time was made by an operator, and comes last.
  const timeOf = (name: string): number => times.get(name) ?? Number.MAX_SAFE_INTEGER;
  const found: Quarantined[] = [];
  for (const name of names.sort((a, b) => timeOf(a) - timeOf(b))) {
    const folder = `${path}/${name}`;
    let bytes = 0;
    for (const part of SUBDIRECTORIES.map((one) => `${folder}/${one}`)) {
      const inPart = await files.readDirectory(part).catch(unless("ENOENT", "ENOTDIR")) ?? [];
      for (const file of inPart) bytes += await files.size(`${part}/${file}`) ?? 0;
    }
    if (bytes === 0) continue;
    const identity = await readIfIntact(runtime, folder);
    const hasDiverged = (identity?.deviatesSince ?? 0) > 0;
    found.push({ path: folder, bytes, clusterId: identity?.clusterId ?? null, hasDiverged });
  }
  return found;
}

/**
 * Deletes the log and the snapshots in a quarantine folder. The identity and the note stay, because
 * they limit self-repair to once a day.
 */
export async function deleteQuarantinedData(files: FileSystem, path: string): Promise<void> {
  for (const name of await files.readDirectory(path)) {
    if (!SUBDIRECTORIES.some((folder) => folder === name)) continue;
    await removeFiles(files, `${path}/${name}`, () => true);
    await files.removeDirectory?.(`${path}/${name}`).catch(unless(...NOT_REMOVABLE));
  }
}

/** The identity in a folder, or null if it is missing or damaged. */
async function readIfIntact(runtime: Runtime, path: string): Promise<Identity | null> {
  if (await runtime.files.size(identityPath(path)) === null) return null;
  return await readIdentity(runtime, path).catch((error) => {
    if (error instanceof BadDataError) return null;
    throw error;
  });
}

/**
 * Makes the folder `name` for what is to be put aside, and removes those beyond the bound: first
 * those without data, then the oldest. Data of another cluster may be the only copy, and stays.
 */
export async function beginAside(
  runtime: Runtime,
  path: string,
  { name, reason }: Pick<Aside, "name" | "reason">,
): Promise<void> {
  const { files, clock } = runtime;
  const [filled, blank]: [Aside[], Aside[]] = [[], []];
  const own = await readIfIntact(runtime, path);
  for (const aside of await findAsides(files, path)) {
    if (aside.name === name) continue;
    const old = await readIfIntact(runtime, `${path}/${aside.name}`);
    if (own !== null && old?.born && old.clusterId !== own.clusterId) continue;
    (await isBlank(runtime, path, aside) ? blank : filled).push(aside);
  }
  for (const old of [...filled, ...blank].slice(ASIDES_MAX - 1)) {
    await removeAside(files, `${path}/${old.name}`);
  }
  await files.makeDirectory(`${path}/${name}`);
  await files.syncDirectory(path);
  // It may be one whose removal a killed process has left: that must not come back under this note.
  await files.syncDirectory(`${path}/${name}`);
  await setMark(files, `${path}/${name}`, `${reason}-at-${Math.floor(clock.wallMs())}`);
}

/** Whether its node was removed before it took part, as is one that starts slowly, each time. */
async function isBlank(runtime: Runtime, path: string, aside: Aside): Promise<boolean> {
  if (aside.reason !== "removed") return false;
  // Its removal was cut short.
  if (!aside.hasIdentity) return true;
  try {
    const { born, replaces } = await readIdentity(runtime, `${path}/${aside.name}`);
    return !born && replaces.length === 0;
  } catch (error) {
    if (error instanceof BadDataError) return false;
    throw error;
  }
}

/**
 * The identity goes when all else is gone, and the notes last: so what a crash leaves is removed
 * the next time, and mixes with nothing. What somebody else has put there stays, with its folder.
 */
async function removeAside(files: FileSystem, path: string): Promise<void> {
  await deleteQuarantinedData(files, path);
  await removeFiles(files, path, (name) => OWN_FILES.includes(name));
  await removeFiles(files, path, (name) => name === "identity");
  await removeFiles(files, path, (name) => NOTE.test(name));
  await files.removeDirectory?.(path).catch(unless(...NOT_REMOVABLE));
}

/** What systems say of a folder that is not empty or a link, and of a file that is a folder. */
const NOT_REMOVABLE: readonly string[] = ["ENOTEMPTY", "EEXIST", "ENOTDIR", "EISDIR", "EPERM"];

/** Removes some files of a folder, durably. */
async function removeFiles(
  files: FileSystem,
  path: string,
  which: (name: string) => boolean,
): Promise<void> {
  for (const name of (await files.readDirectory(path)).filter(which)) {
    await files.remove(`${path}/${name}`).catch(unless(...NOT_REMOVABLE));
  }
  await files.syncDirectory(path);
}

/** Throws an error again, unless it is that of a file and has one of these codes. */
function unless(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof FileError) || !codes.includes(error.code)) throw error;
  };
}

/** The files that belong to an instance, besides its identity. */
const OWN_FILES: readonly string[] = ["hard_state", "state-machine"];

/**
 * Puts all that a data directory holds aside, and makes it that of a newcomer which founds nothing.
 *
 * @param path The data directory; its node is a member no more, or its identity is damaged.
 * @returns Where the old files are.
 */
export async function makeNewcomer(
  runtime: Runtime,
  path: string,
  { clusterId, reason }: { readonly clusterId: ClusterId; readonly reason: AsideReason },
): Promise<string> {
  const { files, random } = runtime;
  const lock = await takeLock(files, path);
  try {
    const aside = await putAside(runtime, path, reason);
    await writeNewcomer(files, path, {
      instanceId: randomHexId(random),
      knownClusterId: clusterId,
      founders: [],
      isWritten: false,
      restores: false,
    });
    await setMark(files, path, CREATING_MARK);
    if ((await files.readDirectory(path)).includes(REJOINING_MARK)) {
      await removeMark(files, path, REJOINING_MARK);
    }
    await files.rename(identityPath(path), identityPath(aside));
    await files.syncDirectory(aside);
    await files.syncDirectory(path);
    return aside;
  } finally {
    await lock.release();
  }
}

/**
 * Puts all that a data directory holds aside, and begins to make it that of a member which rejoins.
 *
 * @param path The data directory, whose identity is damaged.
 * @returns Where the old files are.
 */
export async function makeSuccessor(
  runtime: Runtime,
  path: string,
  identity: Identity,
): Promise<string> {
  const { files } = runtime;
  const lock = await takeLock(files, path);
  try {
    const aside = await putAside(runtime, path, "damaged");
    const bytes = await readIdentityBytes(runtime, path);
    await setMark(files, path, REJOINING_MARK);
    await writeIdentity(runtime, path, identity);
    await replaceFile(files, aside, { name: "identity", bytes });
    return aside;
  } finally {
    await lock.release();
  }
}

/**
 * A crash has cut {@linkcode makeSuccessor} short behind the new identity, and the damaged one is
 * lost: an empty one says that its folder is complete.
 */
export async function completeAsides(files: FileSystem, path: string): Promise<void> {
  for (const { name, hasIdentity } of await findAsides(files, path)) {
    if (hasIdentity || !name.startsWith(asideName("unknown"))) continue;
    await setMark(files, `${path}/${name}`, "identity");
  }
}

/** Moves all but the identity; returns where to. */
async function putAside(runtime: Runtime, path: string, reason: AsideReason): Promise<string> {
  const { files } = runtime;
  // What a killed process left may be seen and yet not be durable.
  await files.syncDirectory(path);
  const name = await retire(runtime, path);
  const aside = `${path}/${name}`;
  await beginAside(runtime, path, { name, reason });
  for (const name of SUBDIRECTORIES) await moveFiles(files, path, { aside, name });
  for (const name of OWN_FILES) {
    await files.rename(`${path}/${name}`, `${aside}/${name}`).catch(unless("ENOENT"));
  }
  await files.syncDirectory(aside);
  return aside;
}

/** Sees to it that no node starts with the identity; names its folder, at each attempt alike. */
async function retire(runtime: Runtime, path: string): Promise<string> {
  try {
    const identity = await readIdentity(runtime, path);
    if (!identity.removed) await writeIdentity(runtime, path, { ...identity, removed: true });
    return asideName(identity.instanceId);
  } catch (error) {
    if (!(error instanceof BadDataError) || error instanceof NewerFormatError) throw error;
  }
  // Nothing tells one damaged identity from another: it goes where one was begun, or none is.
  const unknown = asideName("unknown");
  const asides = await findAsides(runtime.files, path);
  const begun = asides.find(({ name, hasIdentity }) => name.startsWith(unknown) && !hasIdentity);
  if (begun !== undefined) return begun.name;
  for (let number = 1;; number += 1) {
    const name = `${unknown}${number}`;
    if (await runtime.files.size(identityPath(`${path}/${name}`)) === null) return name;
  }
}
