/**
 * Creates files and folders so that, if the process runs as root, they belong to the owner of the
 * parent folder. A service can then still use its data after a repair with sudo.
 *
 * That owner is less trusted than root, and can replace any name with a link at any time. Ownership
 * is therefore changed through a file descriptor and never by path. It is changed only for a file
 * just created with O_EXCL, or for a newly created folder that is still empty. The new owner is
 * taken from the actual parent folder, so a file that a link redirects into one of root's folders
 * stays owned by root.
 *
 * To ensure this, the parent folder is held open, and on Linux the new entry is created through
 * /proc/self/fd. If /proc is missing or Deno lacks the permission for it, the paths are compared
 * with the descriptors afterwards. That detects every link, except one that is swapped in and out
 * again between two calls.
 *
 * @module
 */
import * as fs from "node:fs";
import { basename, dirname } from "node:path";
import { promisify } from "node:util";
import { orElse } from "../../base/or_else.ts";
import { ROOT_ID } from "../../base/runtime/runtime.ts";
import { systemErrorCode } from "../system_error.ts";
import { mayChown, thisUser } from "./this_user.ts";

const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_RDONLY, O_RDWR } = fs.constants;
const NEW_FILE = O_RDWR | O_CREAT | O_EXCL;

/** The errors if root cannot change the owner, for example on FAT or NFS, or for an unmapped id. */
const NO_OWNERS: readonly string[] = ["EPERM", "EACCES", "EINVAL", "ENOTSUP", "ENOSYS"];

/** The write permission bits for group and others. */
const SHARED = 0o022;
/** The execute bits for group and others. */
const TRAVERSABLE = 0o011;
const MODE_BITS = 0o777;
/** The permission bits for owner and group. */
const PRIVATE_BITS = 0o770;

/** Device and inode numbers can have 64 bits. */
const EXACT = { bigint: true } as const;

const openFile = promisify(fs.open);

/**
 * Creates a new file and returns its descriptor. With `isForGroup`, a file in a root-owned folder
 * of mode 0770 is made readable by the folder's group.
 */
export async function createFile(
  path: string,
  mode: number,
  { isForGroup = false } = {},
): Promise<number> {
  // A path with a trailing slash cannot be a file. Let `open` report the error.
  const folder = path.endsWith("/") ? null : OwnedFolder.parentOf(path);
  if (folder === null) return await openFile(path, NEW_FILE, mode);
  try {
    const owner = isForGroup ? folder.groupOwner(mode) : undefined;
    return folder.chownFile(await openFile(folder.newPath, NEW_FILE, mode), owner);
  } finally {
    folder.close();
  }
}

/** Creates a new file and returns its descriptor, like `createFile`, but synchronously. */
export function createFileSync(path: string, mode: number): number {
  const folder = OwnedFolder.parentOf(path);
  if (folder === null) return fs.openSync(path, NEW_FILE, mode);
  try {
    return folder.chownFile(fs.openSync(folder.newPath, NEW_FILE, mode));
  } finally {
    folder.close();
  }
}

/**
 * Creates a file that will replace the file `of`, and returns its descriptor. If only root can
 * write to the folder, the new file gets the owner and mode of the old one. Root chose those
 * deliberately, for example so that a service can read its key.
 */
export async function createReplacement(
  path: string,
  { of, mode }: { readonly of: string; readonly mode: number },
): Promise<number> {
  const folder = OwnedFolder.parentOf(path);
  if (folder === null) return await openFile(path, NEW_FILE, mode);
  try {
    const before = folder.trustedOwnership(basename(of));
    if (before === null) return folder.chownFile(await openFile(folder.newPath, NEW_FILE, mode));
    const descriptor = await openFile(folder.newPath, NEW_FILE, 0o600);
    const bits = (mode & ~PRIVATE_BITS) === 0 ? PRIVATE_BITS : MODE_BITS;
    return folder.chownFile(descriptor, { ...before, mode: before.mode & bits });
  } finally {
    folder.close();
  }
}

/** Creates a folder and its missing parents, like `mkdir -p`. */
export async function createFolders(path: string, mode: number): Promise<void> {
  if (mayChown()) {
    // The parents may stay owned by root. Make them traversable, so that a user who is later given
    // the last folder can reach it.
    const above = thisUser() === null ? mode : mode | TRAVERSABLE;
    for (const missing of missingFolders(path)) {
      await createFolder(missing, missing === path ? mode : above);
    }
  }
  // Call mkdir in every case, because it also reports an invalid path.
  await fs.promises.mkdir(path, { recursive: true, mode });
}

/** Returns `path` and its ancestors that do not exist, outermost first. */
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
  const folder = OwnedFolder.parentOf(path);
  try {
    await fs.promises.mkdir(folder?.newPath ?? path, { mode });
    folder?.chownFolder();
  } catch (error) {
    if (systemErrorCode(error) !== "EEXIST") throw error;
  } finally {
    folder?.close();
  }
}

interface Ownership {
  readonly uid: number;
  readonly gid: number;
  readonly mode?: number;
}

/** The open parent folder of one file or folder that root is about to create. */
export class OwnedFolder {
  /** The path through which to create the new entry. */
  readonly newPath: string;
  readonly #descriptor: number;
  readonly #folderStats: fs.Stats;
  readonly #path: string;

  private constructor(descriptor: number, path: string) {
    this.#descriptor = descriptor;
    this.#folderStats = fs.fstatSync(descriptor);
    this.#path = procFdPath(descriptor) ?? dirname(path);
    this.newPath = `${this.#path}/${basename(path)}`;
  }

  /**
   * Opens the parent folder of `path`. Returns null if the process is not root, or on an error,
   * which the caller's next operation then reports.
   */
  static parentOf(path: string): OwnedFolder | null {
    if (!mayChown()) return null;
    return orElse(
      () => new OwnedFolder(fs.openSync(dirname(path), O_RDONLY | O_DIRECTORY), path),
      null,
    );
  }

  /** Returns the owner and mode of the file `name`, if only root can write to this folder. */
  trustedOwnership(name: string): Required<Ownership> | null {
    if (this.#folderStats.uid !== ROOT_ID || (this.#folderStats.mode & SHARED) !== 0) return null;
    const found = fs.lstatSync(`${this.#path}/${name}`, { throwIfNoEntry: false });
    return found?.isFile() === true ? { uid: found.uid, gid: found.gid, mode: found.mode } : null;
  }

  /** Returns an ownership that lets the folder's group read the file, if the folder qualifies. */
  groupOwner(fileMode: number): Ownership | undefined {
    const { uid, gid, mode } = this.#folderStats;
    const isShared = uid === ROOT_ID && gid !== ROOT_ID && (mode & MODE_BITS) === PRIVATE_BITS;
    return isShared ? { uid, gid, mode: fileMode | fs.constants.S_IRGRP } : undefined;
  }

  /** The default owner is that of the folder. On failure, the file is closed and deleted. */
  chownFile(descriptor: number, owner?: Ownership): number {
    try {
      this.#chown(descriptor, owner ?? { uid: this.#folderStats.uid, gid: this.#folderStats.gid });
      return descriptor;
    } catch (error) {
      fs.closeSync(descriptor);
      fs.rmSync(this.newPath, { force: true });
      throw error;
    }
  }

  /**
   * No system call creates and opens a folder atomically, so the new subfolder may have been
   * swapped for another one.
   */
  chownFolder(): void {
    const { uid, gid } = this.#folderStats;
    const descriptor = fs.openSync(this.newPath, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    try {
      // An empty folder is safe even if it was swapped in, because the owner could create one
      // anyway.
      const isEmpty = fs.readdirSync(procFdPath(descriptor) ?? this.newPath).length === 0;
      if (isEmpty) this.#chown(descriptor, { uid, gid });
    } finally {
      fs.closeSync(descriptor);
    }
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }

  #chown(descriptor: number, { uid, gid, mode }: Ownership): void {
    const made = fs.fstatSync(descriptor);
    if (made.uid !== ROOT_ID) return;
    if (uid === made.uid && gid === made.gid && mode === undefined) return;
    // Check for symbolic links, because Deno ignores O_NOFOLLOW unless it has all permissions.
    if (
      !pathMatchesDescriptor(this.newPath, descriptor) ||
      !pathMatchesDescriptor(`${this.#path}/.`, this.#descriptor)
    ) {
      return;
    }
    try {
      if (mode !== undefined) fs.fchmodSync(descriptor, mode);
      fs.fchownSync(descriptor, uid, gid);
    } catch (error) {
      if (!NO_OWNERS.includes(systemErrorCode(error))) throw error;
    }
  }
}

/** Returns the /proc/self/fd path of an open folder, which a link cannot redirect. */
function procFdPath(descriptor: number): string | null {
  const path = `/proc/self/fd/${descriptor}`;
  // Skip /proc if Deno runs with restricted permissions, because it would prompt the user.
  return thisUser() !== null && pathMatchesDescriptor(`${path}/.`, descriptor) ? path : null;
}

/** True if `path` refers directly to the open file, and is not a symbolic link to it. */
function pathMatchesDescriptor(path: string, descriptor: number): boolean {
  try {
    const [named, open] = [fs.lstatSync(path, EXACT), fs.fstatSync(descriptor, EXACT)];
    return named.ino === open.ino && named.dev === open.dev;
  } catch {
    return false;
  }
}
