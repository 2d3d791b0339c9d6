/**
 * The lock of a data directory: one live process at a time, and no lock that outlives its process.
 *
 * The lock at `DATA/LOCK` is a row of files `DATA/LOCK.1`, `DATA/LOCK.2` and so on, its
 * *generations*. The newest one, the highest number, is the one that counts. It names the process
 * that made it: pid, start time, boot id, pid namespace. Whoever wants the lock looks at the newest
 * generation. If its process lives and has not given it back, the answer is a LockedError. If not,
 * the next generation is made, and who makes it has the lock.
 *
 * A generation appears complete or not at all: its content is written to `DATA/LOCK.new-…`, synced,
 * and then given its name by link(2), which fails where the name exists.
 *
 * **Two starters at once.** Both see generation 4 stale, both link generation 5; link lets one of
 * them through. The other looks again, sees a live process and is refused.
 *
 * **A slow starter.** It saw 4 stale and fell asleep; meanwhile 5 was made, went stale, 6 was made,
 * and 5 was cleaned away. It wakes up and links 5. So after its link everybody looks once more:
 * only the newest holds. It sees 6, removes its 5 and begins anew.
 *
 * **Why nobody is wrong.** The newest generation is never removed, only outnumbered, so the highest
 * number never falls. Who made n and then saw n newest knows that nothing higher ever was. Later
 * n + 1 takes somebody who saw n newest and its process gone. Somebody who looked before n was made
 * can only make a number up to n: that name is taken, or it is lower and its maker finds out.
 *
 * **Giving back** therefore does not remove the file but replaces it, by rename, by one that says
 * so. One file of that kind stays behind in the directory.
 *
 * **Crashes.** Before the link: a `LOCK.new-…` file stays, which a later holder removes. After it:
 * a generation whose process is gone. After a loss of power names may be missing, or a generation
 * that was given back may be unreadable: then no process lives that could hold it, so unreadable
 * counts as gone.
 *
 * **Who lives** is decided by lock_record.ts, and better, where this runtime reaches it, by
 * the kernel: a holder keeps its generation locked by flock(2). That also finds a process in
 * another container, whose pid means nothing here. Where there is no such lock, a holder keeps a
 * socket beside its generation, which its record names (lock_record.ts as well). Nobody else ever
 * holds a socket of that name: one that was found to be gone stays so. A file that the holder
 * touches now and then would not do: nobody could tell a paused holder from a dead one.
 *
 * @module
 */
import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import { orElse } from "../../or_else.ts";
import { type FileLock, LockedError, type LockHolder } from "../runtime.ts";
import {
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
import { fileError, systemErrorCode } from "./system_error.ts";

/** How often a starter tries again when another one was faster; that one lives, as a rule. */
const ATTEMPTS_MAX = 16;

const FILE_MODE = 0o600;

/** No error if it does not exist. */
const FORCE = { force: true };

/**
 * The kernel's lock on files, where a runtime reaches it: flock(2). All calls are synchronous and
 * throw what the system says.
 *
 * The kernel drops such a lock when its holder dies, however it dies, and sees it from every
 * container on the machine; a process id means nothing outside its own container.
 */
export interface KernelLock {
  /**
   * Opens the file at `path` and locks it exclusively, as nobody else has seen it yet.
   *
   * @returns What closes the file and so drops the lock; null where this file system has no locks.
   */
  hold(path: string): (() => void) | null;
  /** Whether somebody holds the file at `path`; null where that cannot be told here. */
  isHeld(path: string): boolean | null;
}

/**
 * The kernel's lock by a call on open files, which does not wait.
 *
 * @param lock Whether it is held now; null where that cannot be told.
 */
export function lockByDescriptor(
  lock: (descriptor: number, kind: "exclusive" | "shared") => boolean | null,
): KernelLock {
  return {
    hold(path) {
      const descriptor = fs.openSync(path, fs.constants.O_RDWR);
      if (lock(descriptor, "exclusive") === true) return () => fs.closeSync(descriptor);
      fs.closeSync(descriptor);
      return null;
    },

    isHeld(path) {
      const descriptor = fs.openSync(path, fs.constants.O_RDONLY);
      try {
        // Shared, so that two processes that look at once do not take each other for the holder.
        const isFree = lock(descriptor, "shared");
        return isFree === null ? null : !isFree;
      } finally {
        fs.closeSync(descriptor);
      }
    },
  };
}

/** Who wants a lock, and what it sees of the world. */
export interface LockStarter {
  readonly kernelLock: KernelLock | null;
  readonly own: ProcessIdentity;
  readonly files: LockFiles;
  /** Whether another process runs. */
  isAlive(other: ProcessIdentity): boolean;
  /** Holds a socket; see lock_record.ts. */
  holdSocket(path: string): (() => void) | null;
  /** The name of a socket that nobody holds any more, or null. */
  readonly goneSocket: string | null;
}

/** The calls to the file system that a lock is made of. */
export type LockFiles =
  & Pick<
    typeof fs,
    | ("readdirSync" | "readFileSync" | "writeSync" | "fsyncSync" | "closeSync")
    | ("linkSync" | "unlinkSync" | "rmSync" | "renameSync")
  >
  & { readonly createFileSync: typeof createFileSync };

/** A lock that was taken; giving it back more than once does nothing. */
export interface HeldFileLock {
  /** Gives it back. */
  release(): void;
}

/** Takes the lock at `path`, or rejects with a LockedError or a FileError. */
export async function acquireFileLock(
  path: string,
  kernelLock: KernelLock | null,
): Promise<FileLock> {
  const held = takeFileLock(path, await thisProcess(path, kernelLock));
  return { release: async () => held.release() };
}

/** The same at once, for any process; throws a LockedError or a FileError. */
export function takeFileLock(path: string, starter: LockStarter): HeldFileLock {
  try {
    return new LockAttempt(path, starter).acquire();
  } catch (error) {
    if (error instanceof LockedError) throw error;
    throw fileError({ verb: "lock", path, error });
  }
}

/** This process as a starter that has looked at the socket of the newest generation. */
async function thisProcess(path: string, kernelLock: KernelLock | null): Promise<LockStarter> {
  const own = ownIdentity();
  const isOtherAlive = (other: ProcessIdentity) => isAlive(other, own);
  const files = { ...fs, createFileSync };
  const parts = { kernelLock, own, files, isAlive: isOtherAlive, holdSocket };
  const starter: LockStarter = { ...parts, goneSocket: null };
  const socket = new LockAttempt(path, starter).newestSocket();
  if (socket === null || await isSocketHeld(join(dirname(path), socket))) return starter;
  return { ...starter, goneSocket: socket };
}

/** Who holds the lock at `path`, or null; takes nothing. Rejects with a FileError. */
export async function findLockHolder(
  path: string,
  kernelLock: KernelLock | null,
): Promise<LockHolder | null> {
  try {
    return new LockAttempt(path, await thisProcess(path, kernelLock)).holder();
  } catch (error) {
    if (systemErrorCode(error) === "ENOENT") return null;
    throw fileError({ verb: "inspect the lock", path, error });
  }
}

/** One starter's way to the lock. */
class LockAttempt {
  readonly #path: string;
  readonly #directory: string;
  /** What the names of all files of this lock start with. */
  readonly #prefix: string;
  readonly #starter: LockStarter;

  constructor(path: string, starter: LockStarter) {
    this.#path = path;
    this.#directory = dirname(path);
    this.#prefix = `${basename(path)}.`;
    this.#starter = starter;
  }

  acquire(): HeldFileLock {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const newest = this.#newestGeneration();
      if (newest > 0) this.#refuseIfHeld(newest);
      const lock = this.#claim(newest + 1);
      if (lock === null) continue;
      try {
        this.#cleanUp(newest + 1);
      } catch {
        // Leftovers harm nobody, and the next holder tries again.
      }
      return lock;
    }
    throw new LockedError(this.#path, null);
  }

  /** Who holds the newest generation, or null. */
  holder(): LockHolder | null {
    const newest = this.#newestGeneration();
    if (newest === 0) return null;
    try {
      this.#refuseIfHeld(newest);
      return null;
    } catch (error) {
      if (error instanceof LockedError) return { pid: error.holderPid };
      throw error;
    }
  }

  /** The name of the socket that the newest generation tells of, or null. */
  newestSocket(): string | null {
    try {
      return this.#read(this.#newestGeneration())?.socket ?? null;
    } catch {
      // There is none, or whoever looks next says what is wrong.
      return null;
    }
  }

  #read(generation: number): LockRecord | null {
    return parseLockRecord(this.#starter.files.readFileSync(this.#pathOf(generation), "utf8"));
  }

  /** The highest number, or 0 where there is none. */
  #newestGeneration(): number {
    return Math.max(0, ...this.#names().map((name) => this.#generationOf(name) ?? 0));
  }

  #names(): string[] {
    const names = this.#starter.files.readdirSync(this.#directory);
    return names.filter((name) => name.startsWith(this.#prefix));
  }

  #generationOf(name: string): number | null {
    const digits = name.slice(this.#prefix.length);
    return /^[1-9][0-9]{0,14}$/.test(digits) ? Number(digits) : null;
  }

  #temporaryPath(): string {
    return `${this.#path}.new-${this.#starter.own.pid}-${new SystemRandom().uint32()}`;
  }

  #pathOf(generation: number): string {
    return `${this.#path}.${generation}`;
  }

  #refuseIfHeld(generation: number): void {
    const path = this.#pathOf(generation);
    try {
      const record = this.#read(generation);
      if (record?.released) return;
      if (this.#isHeld(path, record)) {
        throw new LockedError(this.#path, record?.pid ?? null, { isOwn: this.#isOwn(path) });
      }
    } catch (error) {
      // Outnumbered and cleaned away since it was listed: the claim below finds that out.
      if (error instanceof LockedError) throw error;
      if (systemErrorCode(error) !== "ENOENT") throw fileError({ verb: "read", path, error });
    }
  }

  #isHeld(path: string, record: LockRecord | null): boolean {
    if (this.#starter.kernelLock !== null && (record === null || record.kernelLock)) {
      const isHeld = this.#starter.kernelLock.isHeld(path);
      if (isHeld !== null) return isHeld;
    }
    return record !== null && (this.#starter.isAlive(record) || this.#holdsSocket(record));
  }

  /** Whether a process that cannot be looked at from here may hold its socket still. */
  #holdsSocket({ socket, bootId, pidNamespace }: LockRecord): boolean {
    const { own, goneSocket } = this.#starter;
    if (socket === null || bootId !== own.bootId || pidNamespace === own.pidNamespace) return false;
    return socket !== goneSocket;
  }

  /** Makes `generation`; null where somebody else made it, or a higher one. */
  #claim(generation: number): HeldFileLock | null {
    const path = this.#pathOf(generation);
    const { temporary, drop } = this.#writeTemporary();
    try {
      if (this.#link(temporary, path)) {
        if (this.#newestGeneration() === generation) return this.#held(path, drop);
        // The newest one's holder may have cleaned it away already.
        this.#starter.files.rmSync(path, { force: true });
      }
    } catch (error) {
      drop?.();
      throw error;
    } finally {
      this.#starter.files.unlinkSync(temporary);
    }
    drop?.();
    return null;
  }

  /** A complete generation without its name, already under the kernel's lock. */
  #writeTemporary(): { temporary: string; drop: (() => void) | null } {
    const temporary = this.#temporaryPath();
    const descriptor = this.#starter.files.createFileSync(temporary, FILE_MODE);
    let drop: (() => void) | null = null;
    try {
      drop = this.#starter.kernelLock?.hold(temporary) ?? null;
      const kernelLock = drop !== null;
      let socket: string | null = null;
      if (!kernelLock) {
        const path = `${this.#path}.socket-${new SystemRandom().uint32()}`;
        drop = this.#starter.holdSocket(path);
        if (drop !== null) socket = basename(path);
      }
      const record = { ...this.#starter.own, kernelLock, socket, released: false };
      this.#starter.files.writeSync(descriptor, formatLockRecord(record));
      this.#starter.files.fsyncSync(descriptor);
      return { temporary, drop };
    } catch (error) {
      drop?.();
      this.#starter.files.unlinkSync(temporary);
      throw error;
    } finally {
      this.#starter.files.closeSync(descriptor);
    }
  }

  #held(path: string, drop: (() => void) | null): HeldFileLock {
    let released = false;
    const release = (): void => {
      if (released) return;
      released = true;
      const record = { ...this.#starter.own, kernelLock: false, socket: null, released: true };
      const temporary = this.#temporaryPath();
      try {
        // The directory may have been replaced meanwhile, by one that somebody else holds.
        if (!this.#isOwn(path)) return;
        const descriptor = this.#starter.files.createFileSync(temporary, FILE_MODE);
        try {
          this.#starter.files.writeSync(descriptor, formatLockRecord(record));
        } finally {
          this.#starter.files.closeSync(descriptor);
        }
        this.#starter.files.renameSync(temporary, path);
      } catch (error) {
        // The directory was removed, and the lock with it.
        if (systemErrorCode(error) !== "ENOENT") {
          throw fileError({ verb: "release the lock", path, error });
        }
      } finally {
        drop?.();
      }
    };
    return { release };
  }

  /** Whether this process holds the generation at `path`, and not that which it is a copy of. */
  #isOwn(path: string): boolean {
    const record = parseLockRecord(this.#starter.files.readFileSync(path, "utf8"));
    const { own: { pid, startTime }, kernelLock } = this.#starter;
    if (record?.pid !== pid || record.startTime !== startTime) return false;
    return !record.kernelLock || kernelLock?.isHeld(path) !== false;
  }

  /** Removes what earlier holders and crashed starters left behind. */
  #cleanUp(newest: number): void {
    for (const name of this.#names()) {
      const path = join(this.#directory, name);
      const generation = this.#generationOf(name);
      if (generation === null ? this.#isAbandoned(path) : generation < newest) {
        const socket = generation === null ? null : this.#read(generation)?.socket ?? null;
        if (socket !== null) this.#starter.files.rmSync(join(this.#directory, socket), FORCE);
        this.#starter.files.rmSync(path, { force: true });
      }
    }
  }

  /** Whether an unnamed generation was left by a process that can be seen to be gone. */
  #isAbandoned(path: string): boolean {
    if (!path.startsWith(`${this.#path}.new-`)) return false;
    // The file may be gone or unreadable. An empty text parses as no record.
    const text = orElse(() => this.#starter.files.readFileSync(path, "utf8"), "");
    const record = parseLockRecord(text);
    // Another container's starter may be at work right now: only those that can be seen.
    if (record === null || record.pidNamespace !== this.#starter.own.pidNamespace) return false;
    return !this.#starter.isAlive(record);
  }

  /** Gives the file at `from` a second name; false where the name is taken. */
  #link(from: string, to: string): boolean {
    try {
      this.#starter.files.linkSync(from, to);
      return true;
    } catch (error) {
      if (systemErrorCode(error) === "EEXIST") return false;
      throw error;
    }
  }
}
