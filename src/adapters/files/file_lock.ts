/**
 * The lock on a data directory. At most one running process holds it, and it never outlives that
 * process.
 *
 * The lock `DATA/LOCK` is a sequence of files `DATA/LOCK.1`, `DATA/LOCK.2` and so on, called
 * *generations*. Only the newest generation, which has the highest number, is valid. It identifies
 * its creator by pid, start time, boot id and pid namespace. To acquire the lock, a process reads
 * the newest generation. If the creator is running and has not released it, the attempt fails with
 * a LockedError. Otherwise the process creates the next generation, and thereby holds the lock.
 *
 * A generation is created atomically. Its content is written to `DATA/LOCK.new-…` and fsynced.
 * link(2) then gives it its final name, and fails if that name exists.
 *
 * **Two concurrent processes.** Both find generation 4 stale, and both try to link generation 5.
 * Only one link succeeds. The other process retries, finds a running holder and fails.
 *
 * **A slow process.** A process finds generation 4 stale and is then paused. Meanwhile 5 is created
 * and becomes stale, 6 is created, and 5 is deleted. The slow process resumes and links 5
 * successfully. To handle this, every process lists the generations again after its link. The slow
 * process finds 6, removes its 5 and retries.
 *
 * **Correctness.** The newest generation is never removed, so the highest number never decreases.
 * If a process creates n and then finds that n is the newest, no higher generation has ever
 * existed. Creating n + 1 requires a process that finds n to be the newest and stale. A process
 * that listed the files before n existed can only try a number up to n. Either that name exists, or
 * the number is lower than n and the second listing detects it.
 *
 * **Release.** The file is not removed, because the highest number must not decrease. It is
 * atomically replaced by a record that is marked as released. One such file remains in the
 * directory.
 *
 * **Crashes.** A crash before the link leaves a `LOCK.new-…` file, which a later holder removes. A
 * crash after the link leaves a stale generation. After a power loss, files may be missing, or a
 * released generation may be unreadable. No holder can have survived a power loss, so an unreadable
 * generation counts as stale.
 *
 * **Liveness of the holder.** If flock(2) is available, the holder keeps its generation locked with
 * it. This also detects a holder in another container, whose pid is meaningless here. Otherwise,
 * lock_record.ts checks the pid, and the holder listens on a Unix socket that its record names.
 * Socket names are never reused, so a socket that was found closed stays closed. A periodically
 * touched heartbeat file would not work, because it cannot distinguish a paused holder from a dead
 * one. On Windows, a named pipe replaces the socket, and detects a reused pid (lock_pipe.ts).
 *
 * **A contender without flock** cannot test a holder in another container that uses flock. It treats
 * that generation as held until the next boot, and its error names the file to delete.
 *
 * **FUSE.** The holder locks the temporary name, and contenders test the generation's name. On many
 * FUSE mounts, two links of one file do not share their locks. The holder tests for that before it
 * writes its record, and then acts as if flock were unavailable.
 *
 * @module
 */
import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import { orElse } from "../../base/or_else.ts";
import { isWindows } from "../../base/runtime/platform.ts";
import { type FileLock, LockedError, type LockHolder } from "../../base/runtime/runtime.ts";
import { retryWhileInUseSync } from "./file_in_use.ts";
import type { KernelLock } from "./kernel_lock.ts";
import { holdPipe, isPipeHeld, isPipeName, newPipeName } from "./lock_pipe.ts";
import {
  areKnownToDiffer,
  formatLockRecord,
  holdSocket,
  isAlive,
  isSocketHeld,
  type LockRecord,
  ownIdentity,
  parseLockRecord,
  type ProcessIdentity,
} from "./lock_record.ts";
import { createFileSync } from "./owned_folder.ts";
import { SystemRandom } from "../system_clock.ts";
import { fileError, systemErrorCode } from "../system_error.ts";

/** Attempts after losing a race. Usually the second attempt finds the winner running, and fails. */
const ATTEMPTS_MAX = 16;

const FILE_MODE = 0o600;

const FORCE = { force: true };

/** A process that tries to acquire the lock, and the system calls that it uses. */
export interface LockContender {
  readonly kernelLock: KernelLock | null;
  readonly identity: ProcessIdentity;
  readonly files: LockFiles;
  isAlive(other: ProcessIdentity): boolean;
  /** Listens on a Unix socket as proof that this process is alive. See lock_record.ts. */
  holdSocket(path: string): (() => void) | null;
  /** The name of the previous holder's socket if it was found closed, otherwise null. */
  readonly closedSocket: string | null;
}

export type LockFiles =
  & Pick<
    typeof fs,
    | ("readdirSync" | "readFileSync" | "writeSync" | "fsyncSync" | "closeSync")
    | ("linkSync" | "unlinkSync" | "rmSync" | "renameSync")
  >
  & { readonly createFileSync: typeof createFileSync };

function systemLockFiles(): LockFiles {
  const retry = (verb: "remove" | "replace", path: fs.PathLike, call: () => void): void =>
    retryWhileInUseSync({ verb, path: String(path) }, call);
  return {
    ...fs,
    createFileSync,
    unlinkSync: (path) => retry("remove", path, () => fs.unlinkSync(path)),
    rmSync: (path, options) => retry("remove", path, () => fs.rmSync(path, options)),
    renameSync: (from, to) => retry("replace", to, () => fs.renameSync(from, to)),
  };
}

/** `release` is idempotent. */
export interface HeldFileLock {
  release(): void;
}

/**
 * Acquires the lock file at `path` for this process, without waiting. Rejects with a `LockedError`
 * or a `FileError`.
 */
export async function acquireFileLock(
  path: string,
  kernelLock: KernelLock | null,
): Promise<FileLock> {
  const held = takeFileLock(path, await createOwnContender(path, kernelLock));
  return { release: async () => held.release() };
}

/** Acquires the lock file at `path` for `contender`. Throws a `LockedError` or a `FileError`. */
export function takeFileLock(path: string, contender: LockContender): HeldFileLock {
  try {
    return new LockAttempt(path, contender).acquire();
  } catch (error) {
    if (error instanceof LockedError) throw error;
    throw fileError({ verb: "lock", path, error });
  }
}

/**
 * Probes the socket of the newest generation in advance, because the probe is asynchronous and
 * acquiring the lock is not.
 */
async function createOwnContender(
  path: string,
  kernelLock: KernelLock | null,
): Promise<LockContender> {
  const identity = ownIdentity();
  const isOtherAlive = (other: ProcessIdentity) => isAlive(other, identity);
  const files = systemLockFiles();
  const parts = { kernelLock, identity, files, isAlive: isOtherAlive, holdSocket };
  const starter: LockContender = { ...parts, closedSocket: null };
  const socket = new LockAttempt(path, starter).newestSocket();
  if (socket === null) return starter;
  const isHeld = isPipeName(socket)
    ? isPipeHeld(socket)
    : isSocketHeld(join(dirname(path), socket));
  return await isHeld ? starter : { ...starter, closedSocket: socket };
}

/**
 * Returns the process that holds the lock file at `path`. Returns null if the lock is free. Rejects
 * with a `FileError`.
 */
export async function findLockHolder(
  path: string,
  kernelLock: KernelLock | null,
): Promise<LockHolder | null> {
  try {
    return new LockAttempt(path, await createOwnContender(path, kernelLock)).holder();
  } catch (error) {
    if (systemErrorCode(error) === "ENOENT") return null;
    throw fileError({ verb: "inspect the lock", path, error });
  }
}

class LockAttempt {
  readonly #path: string;
  readonly #directory: string;
  /** The common prefix of the lock's file names, such as `LOCK.`. */
  readonly #fileNamePrefix: string;
  readonly #contender: LockContender;

  constructor(path: string, contender: LockContender) {
    this.#path = path;
    this.#directory = dirname(path);
    this.#fileNamePrefix = `${basename(path)}.`;
    this.#contender = contender;
  }

  acquire(): HeldFileLock {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const newest = this.#newestGeneration();
      const refusal = this.#errorIfHeld(newest);
      if (refusal !== null) throw refusal;
      const lock = this.#claimGeneration(newest + 1);
      if (lock === null) continue;
      // Leftover files are harmless.
      orElse(() => this.#removeStaleFiles(newest + 1), null);
      return lock;
    }
    throw new LockedError(this.#path, null);
  }

  holder(): LockHolder | null {
    const refusal = this.#errorIfHeld(this.#newestGeneration());
    return refusal && { pid: refusal.holderPid };
  }

  newestSocket(): string | null {
    // If the read fails, either no generation exists, or the next read will report the error.
    return orElse(() => this.#readLockRecord(this.#newestGeneration())?.socket ?? null, null);
  }

  #readLockRecord(generation: number): LockRecord | null {
    return parseLockRecord(
      this.#contender.files.readFileSync(this.#generationPath(generation), "utf8"),
    );
  }

  #newestGeneration(): number {
    return Math.max(0, ...this.#listLockFiles().map((name) => this.#parseGeneration(name) ?? 0));
  }

  #listLockFiles(): string[] {
    const names = this.#contender.files.readdirSync(this.#directory);
    return names.filter((name) => name.startsWith(this.#fileNamePrefix));
  }

  #parseGeneration(name: string): number | null {
    const digits = name.slice(this.#fileNamePrefix.length);
    return /^[1-9][0-9]{0,14}$/.test(digits) ? Number(digits) : null;
  }

  #temporaryPath(): string {
    return `${this.#path}.new-${this.#contender.identity.pid}-${new SystemRandom().uint32()}`;
  }

  #generationPath(generation: number): string {
    return `${this.#path}.${generation}`;
  }

  /** Returns null if no process holds the generation. */
  #errorIfHeld(generation: number): LockedError | null {
    if (generation === 0) return null;
    const path = this.#generationPath(generation);
    try {
      const record = this.#readLockRecord(generation);
      if (record?.released) return null;
      if (record !== null && this.#isUntestable(record)) {
        return new LockedError(this.#path, null, { untestedFile: path });
      }
      if (!this.#isHeld(path, record)) return null;
      return new LockedError(this.#path, this.#visiblePid(record), {
        isOwn: this.#isHeldByThisProcess(path),
      });
    } catch (error) {
      // After ENOENT, a newer holder has deleted this generation. `#claimGeneration` detects that case.
      if (systemErrorCode(error) === "ENOENT") return null;
      throw fileError({ verb: "read", path, error });
    }
  }

  /** Returns null for a process of another container or host, whose pid means something else here. */
  #visiblePid(record: LockRecord | null): number | null {
    const { bootId, pidNamespace } = this.#contender.identity;
    return record?.bootId === bootId && record.pidNamespace === pidNamespace ? record.pid : null;
  }

  #isHeld(path: string, record: LockRecord | null): boolean {
    const { kernelLock } = this.#contender;
    // An unreadable record must not block a start, even if the file system rejects the test.
    if (record === null) return orElse(() => kernelLock?.isHeld(path) ?? false, false);
    if (kernelLock !== null && record.kernelLock) return kernelLock.isHeld(path);
    // A closed pipe proves that the holder has exited, even if another process has its pid now.
    if (isPipeName(record.socket) && record.socket === this.#contender.closedSocket) return false;
    return this.#contender.isAlive(record) || this.#isHeldViaSocket(record);
  }

  /** True if the holder is in another pid namespace and its socket was not found closed. */
  #isHeldViaSocket(record: LockRecord): boolean {
    const { socket } = record;
    return socket !== null && socket !== this.#contender.closedSocket &&
      this.#isFromOtherContainer(record);
  }

  /** True if only flock could show whether the holder is running, and this process lacks it. */
  #isUntestable(record: LockRecord): boolean {
    return record.kernelLock && this.#contender.kernelLock === null &&
      this.#isFromOtherContainer(record);
  }

  /**
   * True if the record may have been written since the last boot, in another pid namespace. Deno
   * can read neither id unless it has all permissions.
   */
  #isFromOtherContainer({ bootId, pidNamespace }: LockRecord): boolean {
    const { identity } = this.#contender;
    const isUnknown = pidNamespace === null && globalThis.process.platform === "linux";
    const isOwnNamespace = pidNamespace === identity.pidNamespace && !isUnknown;
    return !areKnownToDiffer(bootId, identity.bootId) && !isOwnNamespace;
  }

  /** Returns null if another process created the same or a higher generation. */
  #claimGeneration(generation: number): HeldFileLock | null {
    const path = this.#generationPath(generation);
    const { temporary, drop } = this.#writeTemporaryRecord();
    try {
      if (this.#linkIfAbsent(temporary, path)) {
        if (this.#newestGeneration() === generation) return this.#createLockHandle(path, drop);
        // The holder of the newest generation may already have deleted this file.
        this.#contender.files.rmSync(path, { force: true });
      }
    } catch (error) {
      drop?.();
      throw error;
    } finally {
      this.#contender.files.unlinkSync(temporary);
    }
    drop?.();
    return null;
  }

  /** Writes the lock record to a temporary file. `drop` releases its flock or socket. */
  #writeTemporaryRecord(): { temporary: string; drop: (() => void) | null } {
    const temporary = this.#temporaryPath();
    const descriptor = this.#contender.files.createFileSync(temporary, FILE_MODE);
    let drop: (() => void) | null = null;
    try {
      drop = this.#holdKernelLock(temporary);
      const kernelLock = drop !== null;
      let socket: string | null = null;
      if (!kernelLock) {
        const listener = this.#listen();
        drop = listener.drop;
        if (drop !== null) socket = listener.name;
      }
      const record = { ...this.#contender.identity, kernelLock, socket, released: false };
      this.#contender.files.writeSync(descriptor, formatLockRecord(record));
      this.#contender.files.fsyncSync(descriptor);
      return { temporary, drop };
    } catch (error) {
      drop?.();
      this.#contender.files.unlinkSync(temporary);
      throw error;
    } finally {
      this.#contender.files.closeSync(descriptor);
    }
  }

  /**
   * Locks a temporary file with flock, and returns a function that releases it. Returns null if
   * flock is unavailable, or if a contender would not see the lock through another link.
   */
  #holdKernelLock(temporary: string): (() => void) | null {
    const drop = this.#contender.kernelLock?.hold(temporary) ?? null;
    if (drop === null) return null;
    let isUsable = false;
    try {
      isUsable = !this.#isFreeThroughLink(temporary);
    } finally {
      if (!isUsable) drop();
    }
    return isUsable ? drop : null;
  }

  /** The link must not have a generation's name, because a contender could find that one free. */
  #isFreeThroughLink(path: string): boolean {
    const { files, kernelLock } = this.#contender;
    const link = this.#temporaryPath();
    files.linkSync(path, link);
    try {
      return kernelLock?.isHeld(link) === false;
    } finally {
      files.unlinkSync(link);
    }
  }

  /** Creates the socket or the pipe that proves liveness. `drop` is null if that fails. */
  #listen(): { name: string; drop: (() => void) | null } {
    if (isWindows()) {
      const name = newPipeName();
      return { name, drop: holdPipe(name) };
    }
    const path = `${this.#path}.socket-${new SystemRandom().uint32()}`;
    return { name: basename(path), drop: this.#contender.holdSocket(path) };
  }

  #createLockHandle(path: string, drop: (() => void) | null): HeldFileLock {
    let released = false;
    const release = (): void => {
      if (released) return;
      released = true;
      const record = {
        ...this.#contender.identity,
        kernelLock: false,
        socket: null,
        released: true,
      };
      const temporary = this.#temporaryPath();
      try {
        // The data directory may have been replaced by one that another process has locked.
        if (!this.#isHeldByThisProcess(path)) return;
        const descriptor = this.#contender.files.createFileSync(temporary, FILE_MODE);
        try {
          this.#contender.files.writeSync(descriptor, formatLockRecord(record));
        } finally {
          this.#contender.files.closeSync(descriptor);
        }
        this.#contender.files.renameSync(temporary, path);
      } catch (error) {
        // Ignore ENOENT: the directory was deleted together with the lock.
        if (systemErrorCode(error) !== "ENOENT") {
          throw fileError({ verb: "release the lock", path, error });
        }
      } finally {
        drop?.();
      }
    };
    return { release };
  }

  /** If flock is in use, a mere copy of this process's lock file gives false. */
  #isHeldByThisProcess(path: string): boolean {
    const record = parseLockRecord(this.#contender.files.readFileSync(path, "utf8"));
    const { identity: { pid, startTime }, kernelLock } = this.#contender;
    if (record?.pid !== pid || record.startTime !== startTime) return false;
    return !record.kernelLock || kernelLock?.isHeld(path) !== false;
  }

  /** Removes older generations, and temporary files left by crashed processes. */
  #removeStaleFiles(newest: number): void {
    for (const name of this.#listLockFiles()) {
      const path = join(this.#directory, name);
      const generation = this.#parseGeneration(name);
      if (generation === null ? this.#isAbandonedTempFile(path) : generation < newest) {
        const socket = generation === null
          ? null
          : this.#readLockRecord(generation)?.socket ?? null;
        if (socket !== null) this.#contender.files.rmSync(join(this.#directory, socket), FORCE);
        this.#contender.files.rmSync(path, { force: true });
      }
    }
  }

  /** True if `path` is a temporary lock file whose creator is known to have exited. */
  #isAbandonedTempFile(path: string): boolean {
    if (!path.startsWith(`${this.#path}.new-`)) return false;
    // The file may be missing or unreadable. An empty string parses as null.
    const text = orElse(() => this.#contender.files.readFileSync(path, "utf8"), "");
    const record = parseLockRecord(text);
    // The creator of a file from another pid namespace cannot be checked, and may still be running.
    if (record === null || record.pidNamespace !== this.#contender.identity.pidNamespace) {
      return false;
    }
    return !this.#contender.isAlive(record);
  }

  /** Returns false if `to` already exists. */
  #linkIfAbsent(from: string, to: string): boolean {
    try {
      this.#contender.files.linkSync(from, to);
      return true;
    } catch (error) {
      if (systemErrorCode(error) === "EEXIST") return false;
      throw error;
    }
  }
}
