/**
 * Tests the data directory lock with a crash or a competing process at every file system call. Two
 * processes must never hold the lock at once, and a dead process must not keep it. The files are in
 * memory for speed; file_lock_test.ts uses the disk.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { LockedError } from "../../../src/base/runtime/runtime.ts";
import {
  type HeldFileLock,
  type LockContender,
  type LockFiles,
  takeFileLock,
} from "../../../src/adapters/files/file_lock.ts";
import type { KernelLock } from "../../../src/adapters/files/kernel_lock.ts";
import { ownIdentity, type ProcessIdentity } from "../../../src/adapters/files/lock_record.ts";
import { printCounts } from "../../kit/counted.ts";

/** A point in a file system call: before it, halfway through a write, or after it. */
type Progress = "not done" | "half done" | "done";

/** Thrown to abort the work of a crashed process. */
class Crash extends Error {}

class MemoryDirectory {
  readonly #names = new Map<string, { readonly inode: number; text: string }>();
  readonly #open = new Map<number, { text: string }>();
  #last = 0;

  get texts(): Map<string, string> {
    return new Map([...this.#names].map(([path, { text }]) => [path, text]));
  }

  inodeOf(path: string): number {
    return this.#find(path).inode;
  }

  /** A sync does nothing, because these tests do not simulate power loss. */
  readonly calls: Readonly<Record<keyof LockFiles, (...parameters: never[]) => unknown>> = {
    readdirSync: () => [...this.#names.keys()].map((path) => path.slice(DIRECTORY.length + 1)),
    readFileSync: (path: string) => this.#find(path).text,
    createFileSync: (path: string) => {
      this.#open.set(this.#last + 1, this.#create(path));
      return this.#last;
    },
    writeSync: (descriptor: number, text: string) => {
      this.#open.get(descriptor)!.text = text;
    },
    fsyncSync: () => {},
    closeSync: (descriptor: number) => void this.#open.delete(descriptor),
    linkSync: (from: string, to: string) => {
      if (this.#names.has(to)) throw Object.assign(new Error(to), { code: "EEXIST" });
      this.#names.set(to, this.#find(from));
    },
    unlinkSync: (path: string) => void this.#names.delete((this.#find(path), path)),
    rmSync: (path: string) => void this.#names.delete(path),
    renameSync: (from: string, to: string) => {
      this.#names.set(to, this.#find(from));
      this.#names.delete(from);
    },
  };

  #create(path: string): { readonly inode: number; text: string } {
    const file = { inode: this.#last += 1, text: "" };
    this.#names.set(path, file);
    return file;
  }

  #find(path: string): { readonly inode: number; text: string } {
    const file = this.#names.get(path);
    if (file === undefined) throw Object.assign(new Error(path), { code: "ENOENT" });
    return file;
  }
}

const DIRECTORY = "/data";
const PATH = `${DIRECTORY}/LOCK`;

/** Called at each point of each file system call of one process. Points are numbered from 0. */
type OnInstant = (number: number, progress: Progress) => void;

/** A simulated process that tries to acquire the lock. */
class Contender {
  readonly name: string;
  readonly #machine: Machine;
  /** The inodes on which this process holds a kernel lock. */
  readonly locked = new Set<number>();
  onInstant: OnInstant | null = null;
  instants = 0;
  alive = true;
  /** Set from a successful `take` until `release` begins. */
  held: HeldFileLock | null = null;

  constructor(name: string, machine: Machine) {
    this.name = name;
    this.#machine = machine;
  }

  /** Returns false if another process holds the lock, or if this one crashes during the call. */
  take(): boolean {
    try {
      const held = takeFileLock(PATH, this.#starter());
      if (this.alive) this.held = held;
    } catch (error) {
      if (this.alive && !(error instanceof LockedError)) throw error;
    }
    this.#machine.checkHolders();
    return this.held !== null;
  }

  release(): void {
    const { held } = this;
    this.held = null;
    try {
      held?.release();
    } catch (error) {
      if (this.alive) throw error;
    }
  }

  /** Crashes the process, which then makes no further calls. */
  die(): void {
    this.alive = false;
    this.held = null;
    this.locked.clear();
  }

  #starter(): LockContender {
    const identity: ProcessIdentity = { ...ownIdentity(), startTime: this.name };
    const common = { files: this.#files(), holdSocket: () => null, closedSocket: null };
    if (this.#machine.hasKernelLock) {
      // Each process has its own PID namespace, so only the kernel lock shows which are alive.
      const alone = { ...identity, pidNamespace: this.name };
      return { ...common, identity: alone, kernelLock: this.#kernelLock(), isAlive: () => false };
    }
    const isAlive = ({ startTime }: ProcessIdentity) => this.#machine.isAlive(startTime);
    return { ...common, identity, kernelLock: null, isAlive };
  }

  #files(): LockFiles {
    const { calls } = this.#machine.directory;
    const get = (_: unknown, name: string) => (...parameters: unknown[]) => {
      const body = calls[name as keyof LockFiles] as (...all: unknown[]) => unknown;
      this.#instant("not done");
      if (name.startsWith("write")) {
        const [file, text] = parameters as [unknown, string];
        body(file, text.slice(0, text.length / 2));
        this.#instant("half done");
      }
      const result = body(...parameters);
      this.#instant("done");
      return result;
    };
    return new Proxy({}, { get }) as LockFiles;
  }

  #kernelLock(): KernelLock {
    return {
      hold: (path) => {
        this.#checkAlive();
        const inode = this.#machine.directory.inodeOf(path);
        this.locked.add(inode);
        return () => void this.locked.delete(inode);
      },
      isHeld: (path) => {
        this.#checkAlive();
        return this.#machine.isLocked(this.#machine.directory.inodeOf(path));
      },
    };
  }

  #instant(progress: Progress): void {
    this.#checkAlive();
    const number = this.instants;
    this.instants += 1;
    this.onInstant?.(number, progress);
    this.#checkAlive();
  }

  #checkAlive(): void {
    if (!this.alive) throw new Crash(`${this.name} is dead`);
  }
}

/** A data directory and the processes that use it. */
class Machine {
  readonly directory = new MemoryDirectory();
  readonly hasKernelLock: boolean;
  readonly #starters: Contender[] = [];

  constructor(hasKernelLock: boolean) {
    this.hasKernelLock = hasKernelLock;
  }

  start(): Contender {
    const starter = new Contender(`process ${this.#starters.length + 1}`, this);
    this.#starters.push(starter);
    return starter;
  }

  isAlive(name: string): boolean {
    return this.#starters.some((starter) => starter.name === name && starter.alive);
  }

  isLocked(inode: number): boolean {
    return this.#starters.some(({ locked }) => locked.has(inode));
  }

  get holders(): Contender[] {
    return this.#starters.filter(({ held }) => held !== null);
  }

  checkHolders(): void {
    const names = this.holders.map(({ name }) => name);
    assert.ok(names.length <= 1, `${names.join(" and ")} hold the lock`);
  }

  /** Asserts that a held lock excludes other processes, and that a free lock can be acquired. */
  checkLock(context: string): void {
    this.checkHolders();
    const [holder] = this.holders;
    if (holder !== undefined) {
      assert.equal(this.start().take(), false, `${context}: ${holder.name} holds it`);
      holder.release();
    }
    for (let round = 1; round <= 2; round += 1) {
      const next = this.start();
      assert.equal(next.take(), true, `${context}: the lock is free in round ${round}`);
      next.release();
    }
    const left = this.directory.texts;
    const isGeneration = (path: string): boolean => /^.data.LOCK\.[0-9]+$/.test(path);
    const names = [...left.keys()];
    assert.equal(names.filter(isGeneration).length, 1, `${context}: found ${names.join(", ")}`);
    // A temporary file may remain only if its owner cannot be checked.
    for (const [path, text] of left) {
      const isLegible = text.endsWith("\n") && !this.hasKernelLock;
      assert.ok(isGeneration(path) || !isLegible, `${context}: ${path} has ${text}`);
    }
  }
}

/** The initial states. Each function returns the holder of the lock, if any. */
const setups: Readonly<Record<string, (machine: Machine) => Contender | null>> = {
  "a new directory": () => null,
  "a released lock": (machine) => {
    const before = machine.start();
    before.take();
    before.release();
    return null;
  },
  "a lock whose holder died": (machine) => {
    const before = machine.start();
    before.take();
    before.die();
    return null;
  },
  "a lock that is held": (machine) => {
    const holder = machine.start();
    holder.take();
    return holder;
  },
};

/** The concurrent actions of other processes. */
const others: Readonly<Record<string, (machine: Machine, holder: Contender | null) => void>> = {
  "the holder releases the lock": (_, holder) => holder?.release(),
  "the holder dies": (_, holder) => holder?.die(),
  "another process starts": (machine) => void machine.start().take(),
  "another process acquires and releases the lock": (machine) => {
    const other = machine.start();
    other.take();
    other.release();
  },
  "one process dies with the lock, and another starts": (machine, holder) => {
    holder?.die();
    const other = machine.start();
    other.take();
    other.die();
    machine.start().take();
  },
  "two processes acquire and release the lock, and a third keeps it": (machine, holder) => {
    holder?.release();
    for (const keeps of [false, false, true]) {
      const other = machine.start();
      other.take();
      if (!keeps) other.release();
    }
  },
};

/** Runs `body` for each initial state, with and without kernel locks. */
function forEachSetup(
  body: (start: () => [Machine, Contender | null], name: string) => void,
): void {
  for (const hasKernelLock of [false, true]) {
    for (const [name, setup] of Object.entries(setups)) {
      const start = (): [Machine, Contender | null] => {
        const machine = new Machine(hasKernelLock);
        return [machine, setup(machine)];
      };
      body(start, `${name}${hasKernelLock ? ", with the kernel's locks" : ""}`);
    }
  }
}

/** Runs `body` once per point, and calls `act` at that point. Returns the number of points. */
function atEachInstant(
  body: (onInstant: OnInstant) => void,
  act: (progress: Progress) => void,
): number {
  for (let at = 0;; at += 1) {
    let isReached = false;
    body((number, progress) => {
      if (number !== at || isReached) return;
      isReached = true;
      act(progress);
    });
    if (!isReached) return at;
  }
}

test("lock is free after a crash at any point of acquiring or releasing it", () => {
  let instants = 0;
  forEachSetup((start, name) => {
    let starter: Contender;
    instants += atEachInstant((onInstant) => {
      const [machine, holder] = start();
      starter = machine.start();
      starter.onInstant = onInstant;
      starter.take();
      starter.release();
      holder?.release();
      machine.checkLock(`${name}, instant ${starter.instants}`);
    }, () => starter.die());
  });
  printCounts("the lock's holder dies", { instants });
  assert.ok(instants > 150, `${instants} instants`);
});

test("lock has at most one holder if other processes interleave with any step of an acquisition", () => {
  let instants = 0;
  forEachSetup((start, name) => {
    for (const [what, act] of Object.entries(others)) {
      let [machine, holder]: [Machine | null, Contender | null] = [null, null];
      instants += atEachInstant((onInstant) => {
        [machine, holder] = start();
        const starter = machine.start();
        starter.onInstant = onInstant;
        starter.take();
        starter.onInstant = null;
        machine.checkLock(`${name}, ${what} at instant ${starter.instants}`);
      }, () => act(machine!, holder));
    }
  });
  printCounts("other processes act during an acquisition", { instants });
  assert.ok(instants > 700, `${instants} instants`);
});

test("lock has at most one holder if a process starts at any point of a release", () => {
  let instants = 0;
  for (const hasKernelLock of [false, true]) {
    for (const dies of [false, true]) {
      let machine: Machine;
      let holder: Contender;
      instants += atEachInstant((onInstant) => {
        machine = new Machine(hasKernelLock);
        holder = machine.start();
        holder.take();
        holder.instants = 0;
        holder.onInstant = onInstant;
        holder.release();
        machine.checkLock(`given back${dies ? ", and dead" : ""}`);
      }, () => {
        const starter = machine.start();
        starter.take();
        if (dies) holder.die();
      });
    }
  }
  printCounts("a process starts during a release", { instants });
  assert.ok(instants >= 20, `${instants} instants`);
});
