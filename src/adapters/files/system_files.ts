/**
 * The `FileSystem` implementation based on node:fs, which is as fast as the native file APIs of
 * Deno and Bun.
 *
 * @module
 */
import * as fs from "node:fs";
import { readdir, rename, rmdir, stat, statfs, unlink } from "node:fs/promises";
import { promisify } from "node:util";
import { parentDirectory } from "../../base/runtime/file_path.ts";
import { isWindows } from "../../base/runtime/platform.ts";
import {
  type DirectoryOwners,
  type File,
  FileError,
  type FileLock,
  type FileSystem,
  type LockHolder,
  type WriteBackWatch,
} from "../../base/runtime/runtime.ts";
import { readOwners } from "./directory_owners.ts";
import { bytesForFiles, diskBytes } from "./disk_bytes.ts";
import { retryWhileInUse } from "./file_in_use.ts";
import { acquireFileLock, findLockHolder } from "./file_lock.ts";
import type { KernelLock } from "./kernel_lock.ts";
import { type GradualRemoval, removeGradually } from "./gradual_removal.ts";
import { createFile, createFolders } from "./owned_folder.ts";
import { fileError, systemErrorCode, withFileError } from "../system_error.ts";
import { mayChown } from "./this_user.ts";
import { checkPathResolvable } from "../working_directory.ts";

/** Owner-only access, because the files contain user data. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

/** The error codes from file systems that do not support fsync on a directory. */
const NO_DIRECTORY_SYNC: readonly string[] = ["EINVAL", "EBADF", "ENOTSUP"];

const OPEN_FLAGS = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR | fs.constants.O_CREAT,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
} as const;

const openFile = promisify(fs.open);
const closeFile = promisify(fs.close);
const truncateFile = promisify(fs.ftruncate);
const readStatus = promisify(fs.fstat);

const NOT_FOUND: readonly string[] = ["ENOENT", "ENOTDIR"];
/** Device and inode numbers can have 64 bits. */
const EXACT = { bigint: true } as const;

/** Syncs a file or a directory without blocking the event loop. */
export type SyncCall = (descriptor: number, done: (error: Error | null) => void) => void;

/** The file operations that differ between runtimes. */
export interface SystemFileCalls {
  /** The runtime's fastest write call. It may write only a part, and returns the bytes written. */
  readonly writeParts: (
    descriptor: number,
    parts: readonly Uint8Array[],
    position: number,
  ) => number;
  /** Returns null if the process cannot call flock(2). */
  readonly loadKernelLock: () => KernelLock | null;
  /** Resolves to false on any failure. */
  readonly preallocate?: (descriptor: number, bytes: number) => Promise<boolean>;
  readonly dropPages?: (descriptor: number, start: number, bytes: number) => void;
  /** Without it, a large file is removed in one step. */
  readonly isOnlyDescriptor?: GradualRemoval["isOnlyDescriptor"];
  /** Replaces fsync and fdatasync on a runtime whose own calls do not flush the drive's cache. */
  readonly sync?: SyncCall;
  readonly watchWriteBacks?: (path: string) => Promise<WriteBackWatch | null>;
}

export class SystemFileSystem implements FileSystem {
  readonly #systemCalls: SystemFileCalls;

  constructor(calls: SystemFileCalls) {
    this.#systemCalls = calls;
  }

  async open(
    path: string,
    mode: "read" | "write" | "create",
    { staysOwn = false, isForGroup = false, mustExist = false } = {},
  ): Promise<File> {
    const flags = mode === "write" && mustExist ? fs.constants.O_RDWR : OPEN_FLAGS[mode];
    const mayCreate = (flags & fs.constants.O_CREAT) !== 0;
    const open = async (): Promise<number> => {
      if (mayCreate && !staysOwn && mayChown()) {
        try {
          return await createFile(path, FILE_MODE, { isForGroup });
        } catch (error) {
          // The file already exists: open it normally, and keep its owner.
          if (mode === "create" || systemErrorCode(error) !== "EEXIST") throw error;
        }
      }
      return await retryWhileInUse({ verb: "open", path }, () => openFile(path, flags, FILE_MODE));
    };
    const descriptor = await withFileError({ verb: "open", path }, open);
    return new SystemFile(this.#systemCalls, descriptor, path);
  }

  async readDirectory(path: string): Promise<string[]> {
    const names = await withFileError({ verb: "read the directory", path }, () => readdir(path));
    return names.sort((left, right) => left < right ? -1 : left > right ? 1 : 0);
  }

  async makeDirectory(path: string): Promise<void> {
    const create = () => createFolders(path, DIRECTORY_MODE);
    await withFileError({ verb: "create the directory", path }, create);
  }

  async rename(from: string, to: string): Promise<void> {
    checkPathResolvable(to);
    const replace = () => retryWhileInUse({ verb: "replace", path: to }, () => rename(from, to));
    await withFileError({ verb: `rename to "${to}" the file`, path: from }, replace);
  }

  async remove(path: string): Promise<void> {
    const access = { verb: "remove", path } as const;
    const removeName = () =>
      withFileError(access, () => retryWhileInUse(access, () => unlink(path)));
    const { isOnlyDescriptor } = this.#systemCalls;
    if (isOnlyDescriptor === undefined) return await removeName();
    const syncParent = () => this.syncDirectory(parentDirectory(path));
    await removeGradually(path, { unlink: removeName, syncParent, isOnlyDescriptor });
  }

  async removeDirectory(path: string): Promise<void> {
    const access = { verb: "remove", path } as const;
    await withFileError(access, () => retryWhileInUse(access, () => rmdir(path)));
  }

  async size(path: string): Promise<number | null> {
    checkPathResolvable(path);
    try {
      return (await stat(path)).size;
    } catch (error) {
      if (systemErrorCode(error) === "ENOENT") return null;
      throw fileError({ verb: "read the size of", path, error });
    }
  }

  /** The ctime is included because a copy cannot preserve it. */
  async stamp(path: string): Promise<string | null> {
    const found = await stat(path, EXACT).catch(() => null);
    if (found === null || found.ino === 0n) return null;
    return `${found.dev} ${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}`;
  }

  /** Counts only the space that is available to unprivileged users. */
  async freeBytes(path: string): Promise<number | null> {
    const found = await withFileError(
      { verb: "read the free space of", path },
      () => statfs(path),
    );
    // Some file systems without their own storage report zero for all values.
    return found.blocks > 0 ? diskBytes(found).freeBytes : null;
  }

  async capacityBytes(path: string): Promise<number | null> {
    const found = await withFileError({ verb: "read the size of", path }, () => statfs(path));
    return found.blocks > 0 ? bytesForFiles(found) : null;
  }

  /** File systems that allocate inodes on demand report zero for both counts. */
  async lacksInodes(path: string): Promise<boolean> {
    const found = await statfs(path).catch(() => null);
    return found !== null && found.files > 0 && found.ffree === 0;
  }

  /** Some network and FUSE file systems do not support this, and offer no stronger guarantee. */
  async syncDirectory(path: string): Promise<void> {
    if (isWindows()) return await syncWindowsDirectory(path);
    const open = () => openFile(path, fs.constants.O_RDONLY);
    const descriptor = await withFileError({ verb: "open the directory", path }, open);
    try {
      await promisify(this.#systemCalls.sync ?? fs.fsync)(descriptor);
    } catch (error) {
      if (!NO_DIRECTORY_SYNC.includes(systemErrorCode(error))) {
        throw fileError({ verb: "sync the directory", path, error });
      }
    } finally {
      fs.close(descriptor);
    }
  }

  async lock(path: string): Promise<FileLock> {
    checkPathResolvable(path);
    return await acquireFileLock(path, this.#systemCalls.loadKernelLock());
  }

  async lockHolder(path: string): Promise<LockHolder | null> {
    checkPathResolvable(path);
    return await findLockHolder(path, this.#systemCalls.loadKernelLock());
  }

  async owners(path: string, isWanted: (name: string) => boolean): Promise<DirectoryOwners | null> {
    checkPathResolvable(path);
    return await readOwners(path, isWanted);
  }
}

/**
 * Windows syncs a directory only if it is open for writing. Runtimes, file systems and permissions
 * refuse that with many different codes. The change then relies on the file system's journal.
 */
async function syncWindowsDirectory(path: string): Promise<void> {
  const descriptor = await openFile(path, fs.constants.O_RDWR).catch(() => null);
  if (descriptor === null) return;
  try {
    await promisify(fs.fsync)(descriptor);
  } catch (error) {
    const hasDiskFailed = systemErrorCode(error) === "EIO";
    if (hasDiskFailed) throw fileError({ verb: "sync the directory", path, error });
  } finally {
    fs.closeSync(descriptor);
  }
}

/** IOV_MAX on Linux. */
const VECTOR_PARTS_MAX = 1024;

/** Writes the parts with a single system call, which is fastest on Node and Bun. */
export function writeVectored(
  descriptor: number,
  parts: readonly Uint8Array[],
  position: number,
): number {
  const first = parts[0];
  if (first !== undefined && parts.length === 1) {
    return fs.writeSync(descriptor, first, 0, first.length, position);
  }
  const batch = parts.length > VECTOR_PARTS_MAX ? parts.slice(0, VECTOR_PARTS_MAX) : parts;
  return fs.writevSync(descriptor, batch, position);
}

/**
 * Writes each part separately, which is fastest on Deno, whose vectored write copies the data. The
 * first part is a header and is written last, so that a crash cannot leave a header for incomplete
 * data.
 */
export function writeEach(
  descriptor: number,
  parts: readonly Uint8Array[],
  position: number,
): number {
  const [first, ...others] = parts;
  if (first === undefined) return 0;
  let at = position + first.length;
  for (const part of others) {
    writeAll(descriptor, part, at);
    at += part.length;
  }
  writeAll(descriptor, first, position);
  return at - position;
}

function writeAll(descriptor: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length;) {
    const count = fs.writeSync(descriptor, bytes, done, bytes.length - done, position + done);
    if (count === 0) throw Object.assign(new Error("the system wrote 0 bytes"), { code: "EIO" });
    done += count;
  }
}

export class SystemFile implements File {
  readonly path: string;
  /** Null after `close`. */
  #openDescriptor: number | null;
  readonly #systemCalls: SystemFileCalls;
  /** The cached identity of the open file. It is refreshed if the path shows different values. */
  #fileIdentity: Pick<fs.BigIntStats, "dev" | "ino"> | null = null;

  constructor(calls: SystemFileCalls, descriptor: number, path: string) {
    this.#systemCalls = calls;
    this.#openDescriptor = descriptor;
    this.path = path;
  }

  /**
   * Throws after `close`, because the system reuses the number for the next file that is opened.
   */
  get #descriptor(): number {
    if (this.#openDescriptor === null) throw this.#closedError();
    return this.#openDescriptor;
  }

  write(parts: readonly Uint8Array[], position: number): void {
    let rest = parts.filter((part) => part.length > 0);
    let at = position;
    while (rest.length > 0) {
      const written = this.#writeSome(rest, at);
      at += written;
      rest = withoutFirstBytes(rest, written);
    }
  }

  async writeAside(bytes: Uint8Array, position: number): Promise<void> {
    let done = 0;
    // Make the system call even for an empty write, because write_probe.ts depends on it.
    do {
      done += await new Promise<number>((resolve, reject) => {
        const left = bytes.length - done;
        fs.write(this.#descriptor, bytes, done, left, position + done, (error, count) => {
          if (!error && (count > 0 || left === 0)) resolve(count);
          else reject(this.#toFileError("write", error ?? new Error("the system wrote 0 bytes")));
        });
      });
    } while (done < bytes.length);
  }

  /** A synchronous call would be cheaper, but a stalled disk would then block all timers. */
  sync(done: (error: Error | null) => void): void {
    if (this.#openDescriptor === null) return queueMicrotask(() => done(this.#closedError()));
    (this.#systemCalls.sync ?? fs.fdatasync)(this.#descriptor, (error) => {
      done(error ? this.#toFileError("sync", error) : null);
    });
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    let filled = 0;
    while (filled < target.length) {
      const count = await this.#readSome(target.subarray(filled), position + filled);
      if (count === 0) break;
      filled += count;
    }
    return filled;
  }

  readNow(target: Uint8Array, position: number): number {
    const descriptor = this.#descriptor;
    let filled = 0;
    try {
      while (filled < target.length) {
        const left = target.length - filled;
        const count = fs.readSync(descriptor, target, filled, left, position + filled);
        if (count === 0) break;
        filled += count;
      }
    } catch (error) {
      throw this.#toFileError("read", error);
    }
    return filled;
  }

  async size(): Promise<number> {
    const what = { verb: "read the size of", path: this.path };
    return (await withFileError(what, () => readStatus(this.#descriptor))).size;
  }

  truncate(bytes: number): Promise<void> {
    const what = { verb: "truncate", path: this.path };
    return withFileError(what, () => truncateFile(this.#descriptor, bytes));
  }

  /** The system call blocks the calling thread. */
  async reserve(bytes: number): Promise<boolean> {
    return await this.#systemCalls.preallocate?.(this.#descriptor, bytes) ?? false;
  }

  forget(start: number, bytes: number): void {
    if (this.#openDescriptor !== null) {
      this.#systemCalls.dropPages?.(this.#descriptor, start, bytes);
    }
  }

  /**
   * Device and inode numbers cannot be reused while the file is open. Some file systems report
   * inode 0 for every file.
   */
  async isInPlace(): Promise<boolean | null> {
    try {
      const { dev, ino } = await stat(this.path, EXACT);
      if (this.#fileIdentity?.ino !== ino || this.#fileIdentity.dev !== dev) {
        this.#fileIdentity = await this.#fstatBigInt();
      }
      if (this.#fileIdentity.ino === 0n) return null;
      return this.#fileIdentity.ino === ino && this.#fileIdentity.dev === dev;
    } catch (error) {
      return NOT_FOUND.includes(systemErrorCode(error)) ? false : null;
    }
  }

  async watchWriteBacks(): Promise<WriteBackWatch | null> {
    return await this.#systemCalls.watchWriteBacks?.(this.path) ?? null;
  }

  async close(): Promise<void> {
    const descriptor = this.#descriptor;
    this.#openDescriptor = null;
    await withFileError({ verb: "close", path: this.path }, () => closeFile(descriptor));
  }

  #closedError(): FileError {
    return new FileError("EBADF", this.path, `Cannot use "${this.path}": it is closed (EBADF)`);
  }

  #fstatBigInt(): Promise<fs.BigIntStats> {
    return new Promise((resolve, reject) => {
      fs.fstat(this.#descriptor, EXACT, (error, status) => error ? reject(error) : resolve(status));
    });
  }

  #writeSome(parts: readonly Uint8Array[], position: number): number {
    let written: number;
    try {
      written = this.#systemCalls.writeParts(this.#descriptor, parts, position);
    } catch (error) {
      throw this.#toFileError("write", error);
    }
    if (written > 0) return written;
    throw new FileError("EIO", this.path, `Cannot write "${this.path}": the system wrote 0 bytes`);
  }

  #readSome(target: Uint8Array, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.read(this.#descriptor, target, 0, target.length, position, (error, count) => {
        if (error) reject(this.#toFileError("read", error));
        else resolve(count);
      });
    });
  }

  #toFileError(verb: string, error: unknown): FileError {
    return fileError({ verb, path: this.path, error });
  }
}

function withoutFirstBytes(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let index = 0;
  let left = bytes;
  for (let part = parts[index]; part !== undefined && left >= part.length; part = parts[index]) {
    left -= part.length;
    index += 1;
  }
  const cut = parts[index];
  if (cut === undefined) return [];
  return [cut.subarray(left), ...parts.slice(index + 1)];
}
