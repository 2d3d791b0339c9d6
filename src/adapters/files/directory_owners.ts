/**
 * Inspects the owners and access rights of the entries of a directory.
 *
 * Access is tested by attempting it, because mode bits ignore supplementary groups, ACLs and
 * capabilities. A root process instead derives the rights of the directory's owner from the mode
 * bits.
 *
 * @module
 */
import * as fs from "node:fs";
import { access, lstat, open, readdir, realpath, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { DIRECTORY_DEPTH_MAX } from "../../base/limits.ts";
import {
  type DirectoryOwners,
  type FileOwner,
  type OwnedEntry,
  ROOT_ID,
} from "../../base/runtime/runtime.ts";
import { systemErrorCode } from "../system_error.ts";
import { thisUser } from "./this_user.ts";

const READ = 0o4;
const WRITE = 0o2;
/** The write permission bits for group and others. */
const SHARED = 0o022;

/**
 * Returns the owners of a directory and of the wanted files in it. Implements `FileSystem.owners`.
 */
export async function readOwners(
  path: string,
  isWanted: (name: string) => boolean,
): Promise<DirectoryOwners | null> {
  if (process.platform === "win32") return null;
  const self = thisUser();
  const status = await stat(path).catch(systemErrorCode);
  if (status === "EACCES" && self !== null) {
    const blockedParents = await findInaccessibleAncestors(resolve(path));
    const unseen = { path: resolve(path), owner: null, names: null, entries: [] };
    return blockedParents.length === 0
      ? null
      : { ...unseen, user: self, isRoot: false, closedAbove: blockedParents };
  }
  if (typeof status === "string" || !status.isDirectory()) return null;
  const owner = { userId: status.uid, groupId: status.gid };
  const isRoot = self?.userId === ROOT_ID;
  const user = isRoot ? owner : self ?? owner;
  const walk = new OwnershipWalk(await realpath(path).catch(() => resolve(path)), { user, isRoot });
  const names = await readdir(path).catch(() => null);
  await walk.add(".", 0);
  for (const name of names?.filter(isWanted) ?? []) await walk.add(name, 1);
  return { path: walk.path, owner, user, isRoot, closedAbove: [], names, entries: walk.entries };
}

async function findInaccessibleAncestors(path: string): Promise<string[]> {
  if (dirname(path) === path || !await isAccessDenied(lstat(path))) return [];
  return [...await findInaccessibleAncestors(dirname(path)), dirname(path)];
}

function isAccessDenied(call: Promise<unknown>): Promise<boolean> {
  return call.then(() => false, (error) => systemErrorCode(error) === "EACCES");
}

type ProcessUser = Pick<DirectoryOwners, "user" | "isRoot">;

class OwnershipWalk {
  readonly path: string;
  readonly entries: OwnedEntry[] = [];
  readonly #accessingUser: ProcessUser;

  constructor(path: string, subject: ProcessUser) {
    this.path = path;
    this.#accessingUser = subject;
  }

  /** Adds an entry recursively. Skips entries that have been deleted or are inaccessible. */
  async add(name: string, depth: number): Promise<void> {
    const path = join(this.path, name);
    const own = await lstat(path).catch(() => null);
    if (own === null) return;
    const isLink = own.isSymbolicLink();
    const status = isLink ? await stat(path).catch(() => null) : own;
    const isFolder = status?.isDirectory() === true;
    this.entries.push({
      name,
      isFolder,
      userId: status?.uid ?? null,
      leadsTo: isLink ? await realpath(path).catch(() => null) : null,
      hasOtherNames: status?.isFile() === true && status.nlink > 1,
      ...await this.#accessRights(path, status),
    });
    if (!isFolder || depth === 0 || depth === DIRECTORY_DEPTH_MAX) return;
    for (const inner of await readdir(path).catch(() => [])) {
      await this.add(`${name}/${inner}`, depth + 1);
    }
  }

  async #accessRights(path: string, status: fs.Stats | null): Promise<AccessRights> {
    const { user, isRoot } = this.#accessingUser;
    const isOrdinary = status !== null && (status.isFile() || status.isDirectory());
    if (!isOrdinary || status.uid === user.userId) return ALL_RIGHTS;
    if (isRoot) return user.userId === ROOT_ID ? ALL_RIGHTS : rightsByMode(status, user);
    if (status.isFile()) {
      const mayOpen = async (flags: string) =>
        !await isAccessDenied(open(path, flags).then((file) => file.close()));
      return { mayRead: await mayOpen("r"), mayWrite: await mayOpen("r+") };
    }
    // Check the mode bits first, because Deno's access() ignores supplementary groups and needs
    // permission to read the user id.
    const mayWrite = (status.mode & SHARED) !== 0 || thisUser() === null ||
      !await isAccessDenied(access(path, fs.constants.W_OK));
    return { mayRead: !await isAccessDenied(readdir(path)), mayWrite };
  }
}

type AccessRights = Pick<OwnedEntry, "mayRead" | "mayWrite">;

const ALL_RIGHTS: AccessRights = { mayRead: true, mayWrite: true };

function rightsByMode({ gid, mode }: fs.Stats, user: FileOwner): AccessRights {
  const bits = gid === user.groupId ? mode >> 3 : mode;
  return { mayRead: (bits & READ) !== 0, mayWrite: (bits & WRITE) !== 0 };
}
