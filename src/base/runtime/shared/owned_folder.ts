/**
 * A folder of somebody else's in which root makes something: that belongs to the folder's owner, so
 * that a service can go on with what was repaired by sudo.
 *
 * That owner is less trusted than root, and may put links in the place of any name, at any time. So
 * nothing changes hands by its path, but by its descriptor, and only a file that O_EXCL has just
 * made, or a folder that was just made and is still empty. It goes to the owner of the folder that
 * it is really in: what a link leads into a folder of root's stays root's.
 *
 * For that the folder is held open, and on Linux the new name is reached through its descriptor.
 * Where there is no /proc, or Deno has no permission for it, paths are compared with descriptors
 * afterwards. That finds every link, but for one that is swapped back and forth between two calls.
 *
 * @module
 */
import * as fs from "node:fs";
import { basename, dirname } from "node:path";
import { promisify } from "node:util";
import { orElse } from "../../or_else.ts";
import { ROOT_ID } from "../runtime.ts";
import { systemErrorCode } from "./system_error.ts";
import { mayGiveAway, thisUser } from "./this_user.ts";

const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_RDONLY, O_RDWR } = fs.constants;
const NEW_FILE = O_RDWR | O_CREAT | O_EXCL;

/** What is said where root cannot give: on FAT or NFS, or to a user whom its container lacks. */
const NO_OWNERS: readonly string[] = ["EPERM", "EACCES", "EINVAL", "ENOTSUP", "ENOSYS"];

/** The bits of a mode by which others than the owner write. */
const SHARED = 0o022;
/** Those by which they get to a name in a folder. */
const PASSABLE = 0o011;
const MODE_BITS = 0o777;
/** All but what everybody may. */
const PRIVATE_BITS = 0o770;

/** Device and inode may have 64 bits. */
const EXACT = { bigint: true } as const;

const openFile = promisify(fs.open);

/**
 * Makes a file that is not there, for the owner of its folder; returns its descriptor.
 *
 * @param options With `isForGroup`, the group can read the file if root shares the folder with it.
 */
export async function createFile(
  path: string,
  mode: number,
  { isForGroup = false } = {},
): Promise<number> {
  // A name with a slash at its end is that of no file, as the system will say.
  const folder = path.endsWith("/") ? null : OwnedFolder.around(path);
  if (folder === null) return await openFile(path, NEW_FILE, mode);
  try {
    const heir = isForGroup ? folder.groupHeir(mode) : undefined;
    return folder.giveFile(await openFile(folder.newPath, NEW_FILE, mode), heir);
  } finally {
    folder.close();
  }
}

/** The same at once. */
export function createFileSync(path: string, mode: number): number {
  const folder = OwnedFolder.around(path);
  if (folder === null) return fs.openSync(path, NEW_FILE, mode);
  try {
    return folder.giveFile(fs.openSync(folder.newPath, NEW_FILE, mode));
  } finally {
    folder.close();
  }
}

/**
 * Makes a file that is to take the place of another one. In a folder that only root writes to, root
 * has chosen who reads the old one, a service its key for one: the new one gets owner and mode of
 * that. Elsewhere it is for the owner of the folder.
 */
export async function createSuccessor(
  path: string,
  { of, mode }: { readonly of: string; readonly mode: number },
): Promise<number> {
  const folder = OwnedFolder.around(path);
  if (folder === null) return await openFile(path, NEW_FILE, mode);
  try {
    const before = folder.chosenByRoot(basename(of));
    if (before === null) return folder.giveFile(await openFile(folder.newPath, NEW_FILE, mode));
    const descriptor = await openFile(folder.newPath, NEW_FILE, 0o600);
    const bits = (mode & ~PRIVATE_BITS) === 0 ? PRIVATE_BITS : MODE_BITS;
    return folder.giveFile(descriptor, { ...before, mode: before.mode & bits });
  } finally {
    folder.close();
  }
}

/** Makes a folder and those above it, each for the owner of the one above; it may be there. */
export async function createFolders(path: string, mode: number): Promise<void> {
  if (mayGiveAway()) {
    // Those above may stay root's, and must not keep out a user who is given the last one.
    const above = thisUser() === null ? mode : mode | PASSABLE;
    for (const missing of missingFolders(path)) {
      await createFolder(missing, missing === path ? mode : above);
    }
  }
  // It also says what is wrong with the path.
  await fs.promises.mkdir(path, { recursive: true, mode });
}

/** Those on the way to `path` that are known not to be there, the outermost first. */
function missingFolders(path: string): string[] {
  try {
    fs.lstatSync(path);
    return [];
  } catch (error) {
    if (systemErrorCode(error) !== "ENOENT" || dirname(path) === path) return [];
    return [...missingFolders(dirname(path)), path];
  }
}

async function createFolder(path: string, mode: number): Promise<void> {
  const folder = OwnedFolder.around(path);
  try {
    await fs.promises.mkdir(folder?.newPath ?? path, { mode });
    folder?.giveFolder();
  } catch (error) {
    if (systemErrorCode(error) !== "EEXIST") throw error;
  } finally {
    folder?.close();
  }
}

/** Whom something is given to, and with which mode where that is to change. */
interface Heir {
  readonly uid: number;
  readonly gid: number;
  readonly mode?: number;
}

/** The open folder around one new name. */
export class OwnedFolder {
  /** By what the new name is reached. */
  readonly newPath: string;
  readonly #descriptor: number;
  readonly #status: fs.Stats;
  /** By what the folder is reached. */
  readonly #path: string;

  private constructor(descriptor: number, path: string) {
    this.#descriptor = descriptor;
    this.#status = fs.fstatSync(descriptor);
    this.#path = pathOfOpen(descriptor) ?? dirname(path);
    this.newPath = `${this.#path}/${basename(path)}`;
  }

  /** Null for others than root, and where the folder cannot be opened: the next call says why. */
  static around(path: string): OwnedFolder | null {
    if (!mayGiveAway()) return null;
    return orElse(
      () => new OwnedFolder(fs.openSync(dirname(path), O_RDONLY | O_DIRECTORY), path),
      null,
    );
  }

  /** Owner and mode of the file `name`, where nobody but root can have put it here; else null. */
  chosenByRoot(name: string): Required<Heir> | null {
    if (this.#status.uid !== ROOT_ID || (this.#status.mode & SHARED) !== 0) return null;
    const found = fs.lstatSync(`${this.#path}/${name}`, { throwIfNoEntry: false });
    return found?.isFile() === true ? { uid: found.uid, gid: found.gid, mode: found.mode } : null;
  }

  /** Read access for the group, if root owns the folder and only that group can also use it. */
  groupHeir(fileMode: number): Heir | undefined {
    const { uid, gid, mode } = this.#status;
    const isShared = uid === ROOT_ID && gid !== ROOT_ID && (mode & MODE_BITS) === PRIVATE_BITS;
    return isShared ? { uid, gid, mode: fileMode | fs.constants.S_IRGRP } : undefined;
  }

  /** Gives the new file away, and returns its descriptor; where that fails it is gone. */
  giveFile(descriptor: number, heir?: Heir): number {
    try {
      this.#give(descriptor, heir ?? { uid: this.#status.uid, gid: this.#status.gid });
      return descriptor;
    } catch (error) {
      fs.closeSync(descriptor);
      fs.rmSync(this.newPath, { force: true });
      throw error;
    }
  }

  /** Gives the new folder away. No call makes one and opens it: another may be in its place. */
  giveFolder(): void {
    const { uid, gid } = this.#status;
    const descriptor = fs.openSync(this.newPath, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    try {
      // An empty one is worth no more than the new one: the owner could make such a one itself.
      const isEmpty = fs.readdirSync(pathOfOpen(descriptor) ?? this.newPath).length === 0;
      if (isEmpty) this.#give(descriptor, { uid, gid });
    } finally {
      fs.closeSync(descriptor);
    }
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }

  #give(descriptor: number, { uid, gid, mode }: Heir): void {
    const made = fs.fstatSync(descriptor);
    if (made.uid !== ROOT_ID) return;
    if (uid === made.uid && gid === made.gid && mode === undefined) return;
    // Deno follows a link in spite of O_NOFOLLOW, unless it has all permissions.
    if (!leadsTo(this.newPath, descriptor) || !leadsTo(`${this.#path}/.`, this.#descriptor)) return;
    try {
      if (mode !== undefined) fs.fchmodSync(descriptor, mode);
      fs.fchownSync(descriptor, uid, gid);
    } catch (error) {
      if (!NO_OWNERS.includes(systemErrorCode(error))) throw error;
    }
  }
}

/** A path to an open folder that nobody can lead elsewhere; null where there is none. */
function pathOfOpen(descriptor: number): string | null {
  const path = `/proc/self/fd/${descriptor}`;
  // Deno would ask for the permission.
  return thisUser() !== null && leadsTo(`${path}/.`, descriptor) ? path : null;
}

/** Whether `path` names the very thing that is open, and no link to it. */
function leadsTo(path: string, descriptor: number): boolean {
  try {
    const [named, open] = [fs.lstatSync(path, EXACT), fs.fstatSync(descriptor, EXACT)];
    return named.ino === open.ino && named.dev === open.dev;
  } catch {
    return false;
  }
}
