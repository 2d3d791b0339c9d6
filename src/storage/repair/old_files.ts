/**
 * The old files that a node puts aside by itself, in `replaced-…/` of its data directory.
 *
 * An empty file in such a folder says why and when, by its name: `damaged-at-MS`, `removed-at-MS`.
 * A name outlives whatever overwrites contents. Folders without one are an operator's, and stay.
 *
 * # What a crash leaves
 *
 * A directory that becomes a newcomer's is first marked as removed, if its identity can be read.
 * Then its files are moved, `newcomer` and `creating` are made, and last the identity is moved,
 * which is the commit point. Before that no node starts in it, and doing it again completes it.
 *
 * @module
 */
import { BadDataError } from "../../errors.ts";
import { ASIDES_MAX } from "../../limits.ts";
import { crc32 } from "../../runtime/checksum.ts";
import { type FileSystem, randomHexId, type Runtime } from "../../runtime/runtime.ts";
import type { ClusterId } from "../../types.ts";
import { CHECKED_HEADER_BYTES } from "../checked_message.ts";
import {
  CREATING_MARK,
  REJOINING_MARK,
  removeMark,
  setMark,
  SUBDIRECTORIES,
  takeLock,
} from "../directory/directory_steps.ts";
import { identityPath, readIdentity, writeIdentity } from "../directory/identity_file.ts";
import { writeNewcomer } from "../directory/newcomer_file.ts";
import { isMissing, NewerFormatError } from "../storage_errors.ts";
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
    const names = await files.readDirectory(`${path}/${name}`).catch((): string[] => []);
    const [, reason, atMs] = names.map((one) => NOTE.exec(one)).findLast(Boolean) ?? [];
    if (reason === undefined) continue;
    const hasIdentity = names.includes("identity");
    found.push({ name, reason: reason as AsideReason, atMs: Number(atMs), hasIdentity });
  }
  return found.sort((a, b) => b.atMs - a.atMs);
}

/** Makes the folder `name` for what is about to be put aside, and removes the oldest beyond the bound. */
export async function beginAside(
  { files, clock }: Runtime,
  path: string,
  { name, reason }: Pick<Aside, "name" | "reason">,
): Promise<void> {
  const others = (await findAsides(files, path)).filter((aside) => aside.name !== name);
  for (const old of others.slice(ASIDES_MAX - 1)) await removeAside(files, `${path}/${old.name}`);
  await files.makeDirectory(`${path}/${name}`);
  await files.syncDirectory(path);
  await setMark(files, `${path}/${name}`, `${reason}-at-${Math.floor(clock.wallMs())}`);
}

/** Its note goes last, so that what a crash leaves is removed the next time. */
async function removeAside(files: FileSystem, path: string): Promise<void> {
  const names = await files.readDirectory(path);
  for (const name of names.filter((one) => !NOTE.test(one))) {
    if (!SUBDIRECTORIES.some((folder) => folder === name)) {
      if (OWN_FILES.includes(name) || name === "identity") await files.remove(`${path}/${name}`);
      continue;
    }
    for (const file of await files.readDirectory(`${path}/${name}`)) {
      await files.remove(`${path}/${name}/${file}`);
    }
    await files.removeDirectory?.(`${path}/${name}`);
  }
  for (const note of names.filter((one) => NOTE.test(one))) await files.remove(`${path}/${note}`);
  // What somebody else has put there keeps the folder.
  await files.removeDirectory?.(path).catch(() => {});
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
    const name = await retire(runtime, path);
    const aside = `${path}/${name}`;
    await beginAside(runtime, path, { name, reason });
    for (const name of SUBDIRECTORIES) await moveFiles(files, path, { aside, name });
    for (const name of OWN_FILES) {
      await files.rename(`${path}/${name}`, `${aside}/${name}`).catch((error) => {
        if (!isMissing(error)) throw error;
      });
    }
    await writeNewcomer(files, path, {
      ...{ instanceId: randomHexId(random), knownClusterId: clusterId },
      ...{ founders: [], isWritten: false, restores: false },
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

/** Sees to it that no node starts with the identity; says what its folder is called, each time alike. */
async function retire(runtime: Runtime, path: string): Promise<string> {
  try {
    const identity = await readIdentity(runtime, path);
    if (!identity.removed) await writeIdentity(runtime, path, { ...identity, removed: true });
    return asideName(identity.instanceId);
  } catch (error) {
    if (!(error instanceof BadDataError) || error instanceof NewerFormatError) throw error;
  }
  const file = await runtime.files.open(identityPath(path), "read");
  const bytes = new Uint8Array(CHECKED_HEADER_BYTES);
  await file.read(bytes, 0).finally(() => file.close());
  return asideName(`unknown${crc32(bytes).toString(16)}`);
}
