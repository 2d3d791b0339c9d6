/**
 * Files and directories by node:fs, for Node, Deno and Bun alike: as fast as the native calls of
 * Deno and Bun.
 *
 * @module
 */
import * as fs from "node:fs";
import { readdir, rename, rmdir, stat, statfs, unlink } from "node:fs/promises";
import { promisify } from "node:util";
import {
  type DirectoryOwners,
  type File,
  FileError,
  type FileLock,
  type FileSystem,
  type LockHolder,
} from "../runtime.ts";
import { readOwners } from "./directory_owners.ts";
import { acquireFileLock, findLockHolder, type KernelLock } from "./file_lock.ts";
import { createFile, createFolders } from "./owned_folder.ts";
import { explain, fileError, systemErrorCode } from "./system_error.ts";
import { mayGiveAway } from "./this_user.ts";
import { checkReachable } from "./working_directory.ts";

/** New files are for their owner only: they hold other people's data. */
const FILE_MODE = 0o600;
/** New directories likewise. */
const DIRECTORY_MODE = 0o700;

/** What fsync says of a directory where it is for files only. */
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

/** What a path leads to where it leads to nothing. */
const NOWHERE: readonly string[] = ["ENOENT", "ENOTDIR"];
/** Device and inode may have 64 bits. */
const EXACT = { bigint: true } as const;

/** Makes a file or a directory durable, off the loop; `done` gets what the system says. */
export type SyncCall = (descriptor: number, done: (error: Error | null) => void) => void;

/** What a runtime has of its own for files. */
export interface SystemFileCalls {
  /**
   * The fastest way to write on this runtime: writes some of `parts` at `position` and returns how
   * many bytes it wrote.
   */
  readonly writeParts: (
    descriptor: number,
    parts: readonly Uint8Array[],
    position: number,
  ) => number;
  /** Loads the kernel's own file lock; null where this runtime does not reach it. */
  readonly loadKernelLock: () => Promise<KernelLock | null>;
  /**
   * Extends a file to `bytes` and reserves room for all of them, where this runtime reaches that;
   * resolves to false where that failed, for whatever reason, or cannot be done.
   */
  readonly reserveRoom?: (descriptor: number, bytes: number) => Promise<boolean>;
  /** Tells the system that a range of a file need not stay in its memory, likewise. */
  readonly forgetPages?: (descriptor: number, start: number, bytes: number) => void;
  /** Takes the place of fsync and fdatasync, where those of this runtime do not flush the drive. */
  readonly sync?: SyncCall;
}

/** The file system of this machine. */
export class SystemFileSystem implements FileSystem {
  readonly #calls: SystemFileCalls;

  /** Creates the file system for one runtime. */
  constructor(calls: SystemFileCalls) {
    this.#calls = calls;
  }

  /** Opens a file; a new one is for its owner only. */
  async open(
    path: string,
    mode: "read" | "write" | "create",
    { staysOwn = false, isForGroup = false } = {},
  ): Promise<File> {
    const open = async (): Promise<number> => {
      if (mode !== "read" && !staysOwn && mayGiveAway()) {
        try {
          return await createFile(path, FILE_MODE, { isForGroup });
        } catch (error) {
          // One that is there keeps its owner.
          if (mode === "create" || systemErrorCode(error) !== "EEXIST") throw error;
        }
      }
      return await openFile(path, OPEN_FLAGS[mode], FILE_MODE);
    };
    const descriptor = await explain({ verb: "open", path }, open);
    return new SystemFile(this.#calls, { descriptor, path });
  }

  /** The names in a directory, ascending by code unit. */
  async readDirectory(path: string): Promise<string[]> {
    const names = await explain({ verb: "read the directory", path }, () => readdir(path));
    return names.sort((left, right) => left < right ? -1 : left > right ? 1 : 0);
  }

  /** Creates a directory and those above it; a new one is for its owner only. */
  async makeDirectory(path: string): Promise<void> {
    const create = () => createFolders(path, DIRECTORY_MODE);
    await explain({ verb: "create the directory", path }, create);
  }

  /** Replaces `to` by `from` in one step. */
  async rename(from: string, to: string): Promise<void> {
    checkReachable(to);
    await explain({ verb: `rename to "${to}" the file`, path: from }, () => rename(from, to));
  }

  /** Removes a file. */
  async remove(path: string): Promise<void> {
    await explain({ verb: "remove", path }, () => unlink(path));
  }

  /** Removes a directory that is empty. */
  async removeDirectory(path: string): Promise<void> {
    await explain({ verb: "remove", path }, () => rmdir(path));
  }

  /** The size of a file in bytes, or null where there is none. */
  async size(path: string): Promise<number | null> {
    checkReachable(path);
    try {
      return (await stat(path)).size;
    } catch (error) {
      if (systemErrorCode(error) === "ENOENT") return null;
      throw fileError({ verb: "read the size of", path, error });
    }
  }

  /** Device, inode, size and times; that of the last change is one which no copy can keep. */
  async stamp(path: string): Promise<string | null> {
    const found = await stat(path, EXACT).catch(() => null);
    if (found === null || found.ino === 0n) return null;
    return `${found.dev} ${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}`;
  }

  /** What statfs says is there for programs without privileges. */
  async freeBytes(path: string): Promise<number | null> {
    const { blocks, bavail, bsize } = await explain(
      { verb: "read the free space of", path },
      () => statfs(path),
    );
    // Some file systems without blocks of their own say zero of everything.
    return blocks > 0 ? bavail * bsize : null;
  }

  /** File systems that allocate inodes on demand report a total of zero. */
  async lacksInodes(path: string): Promise<boolean> {
    const found = await statfs(path).catch(() => null);
    return found !== null && found.files > 0 && found.ffree === 0;
  }

  /**
   * fsync of a directory. Windows has no such call: its file systems log names themselves. Nor have
   * some network file systems and those of programs, where names are as durable as they get.
   */
  async syncDirectory(path: string): Promise<void> {
    if (process.platform === "win32") return;
    const open = () => openFile(path, fs.constants.O_RDONLY);
    const descriptor = await explain({ verb: "open the directory", path }, open);
    try {
      await promisify(this.#calls.sync ?? fs.fsync)(descriptor);
    } catch (error) {
      if (!NO_DIRECTORY_SYNC.includes(systemErrorCode(error))) {
        throw fileError({ verb: "sync the directory", path, error });
      }
    } finally {
      fs.close(descriptor);
    }
  }

  /** Takes the lock at `path`; file_lock.ts says how. */
  async lock(path: string): Promise<FileLock> {
    checkReachable(path);
    return await acquireFileLock(path, await this.#calls.loadKernelLock());
  }

  /** Looks at the lock at `path`. */
  async lockHolder(path: string): Promise<LockHolder | null> {
    checkReachable(path);
    return await findLockHolder(path, await this.#calls.loadKernelLock());
  }

  /** Looks whose the directory at `path` is, and what is in it. */
  async owners(path: string, isWanted: (name: string) => boolean): Promise<DirectoryOwners | null> {
    checkReachable(path);
    return await readOwners(path, isWanted);
  }
}

/** The most parts that one vectored write takes; Linux refuses more than 1024. */
const VECTOR_PARTS_MAX = 1024;

/** One system call for all parts: the fastest on Node and Bun. */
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
 * One system call a part: the fastest on Deno, whose vectored write copies. The first part, which
 * says what the others are, comes last: a process that ends in between leaves nothing that claims
 * to be whole. Writes all of them.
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
    writeWhole(descriptor, part, at);
    at += part.length;
  }
  writeWhole(descriptor, first, position);
  return at - position;
}

/** Writes all of `bytes`, also where the system takes a part of them at a time. */
function writeWhole(descriptor: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length;) {
    const count = fs.writeSync(descriptor, bytes, done, bytes.length - done, position + done);
    if (count === 0) throw Object.assign(new Error("the system wrote 0 bytes"), { code: "EIO" });
    done += count;
  }
}

/** An open file. */
export class SystemFile implements File {
  readonly path: string;
  readonly #descriptor: number;
  readonly #calls: SystemFileCalls;
  /** Which file this is, as the system said last; asked again where the path leads elsewhere. */
  #own: Pick<fs.BigIntStats, "dev" | "ino"> | null = null;

  /** Takes over an open descriptor. */
  constructor(
    calls: SystemFileCalls,
    opened: { readonly descriptor: number; readonly path: string },
  ) {
    this.#calls = calls;
    this.#descriptor = opened.descriptor;
    this.path = opened.path;
  }

  /** Writes all bytes of `parts` from `position` on, also where the system takes a part of them. */
  write(parts: readonly Uint8Array[], position: number): void {
    let rest = parts.filter((part) => part.length > 0);
    let at = position;
    while (rest.length > 0) {
      const written = this.#writeSome(rest, at);
      at += written;
      rest = withoutFirstBytes(rest, written);
    }
  }

  /** Writes all of `bytes` on the runtime's thread pool. */
  async writeAside(bytes: Uint8Array, position: number): Promise<void> {
    let done = 0;
    // An empty write also reaches the system: write_probe.ts depends on that.
    do {
      done += await new Promise<number>((resolve, reject) => {
        const left = bytes.length - done;
        fs.write(this.#descriptor, bytes, done, left, position + done, (error, count) => {
          if (!error && (count > 0 || left === 0)) resolve(count);
          else reject(this.#error("write", error ?? new Error("the system wrote 0 bytes")));
        });
      });
    } while (done < bytes.length);
  }

  /**
   * fdatasync, on the runtime's thread pool: on the thread of the loop it would cost less, and a
   * disk that stalls would stop the timers.
   */
  sync(done: (error: Error | null) => void): void {
    (this.#calls.sync ?? fs.fdatasync)(this.#descriptor, (error) => {
      done(error ? this.#error("sync", error) : null);
    });
  }

  /** Reads into `target` until it is full or the file ends. */
  async read(target: Uint8Array, position: number): Promise<number> {
    let filled = 0;
    while (filled < target.length) {
      const count = await this.#readSome(target.subarray(filled), position + filled);
      if (count === 0) break;
      filled += count;
    }
    return filled;
  }

  /** The size in bytes. */
  async size(): Promise<number> {
    const what = { verb: "read the size of", path: this.path };
    return (await explain(what, () => readStatus(this.#descriptor))).size;
  }

  /** Cuts or extends with zeros to `bytes`. */
  truncate(bytes: number): Promise<void> {
    const what = { verb: "truncate", path: this.path };
    return explain(what, () => truncateFile(this.#descriptor, bytes));
  }

  /** Reserves room for the first `bytes`, on the thread of the caller. */
  async reserve(bytes: number): Promise<boolean> {
    return await this.#calls.reserveRoom?.(this.#descriptor, bytes) ?? false;
  }

  /** Tells the system that `bytes` from `start` on need not stay in its memory. */
  forget(start: number, bytes: number): void {
    this.#calls.forgetPages?.(this.#descriptor, start, bytes);
  }

  /**
   * By device and inode, which no other file gets as long as this one is open. Some file systems
   * have none, and say 0 of every file.
   */
  async isInPlace(): Promise<boolean | null> {
    try {
      const { dev, ino } = await stat(this.path, EXACT);
      if (this.#own?.ino !== ino || this.#own.dev !== dev) this.#own = await this.#exactStatus();
      if (this.#own.ino === 0n) return null;
      return this.#own.ino === ino && this.#own.dev === dev;
    } catch (error) {
      return NOWHERE.includes(systemErrorCode(error)) ? false : null;
    }
  }

  /** Closes the descriptor. */
  close(): Promise<void> {
    return explain({ verb: "close", path: this.path }, () => closeFile(this.#descriptor));
  }

  #exactStatus(): Promise<fs.BigIntStats> {
    return new Promise((resolve, reject) => {
      fs.fstat(this.#descriptor, EXACT, (error, status) => error ? reject(error) : resolve(status));
    });
  }

  #writeSome(parts: readonly Uint8Array[], position: number): number {
    let written: number;
    try {
      written = this.#calls.writeParts(this.#descriptor, parts, position);
    } catch (error) {
      throw this.#error("write", error);
    }
    if (written > 0) return written;
    throw new FileError("EIO", this.path, `Cannot write "${this.path}": the system wrote 0 bytes`);
  }

  #readSome(target: Uint8Array, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.read(this.#descriptor, target, 0, target.length, position, (error, count) => {
        if (error) reject(this.#error("read", error));
        else resolve(count);
      });
    });
  }

  #error(verb: string, error: unknown): FileError {
    return fileError({ verb, path: this.path, error });
  }
}

/** What is left of `parts` when their first `bytes` bytes are written. */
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
