/**
 * Tests every crash point of an operation and of the recoveries that follow.
 *
 * The operation runs once. Before, during and after each disk call, the disk is forked: unchanged
 * for a killed process, and once for each power loss (power_losses.ts). Recovery runs on each fork
 * and is crashed in the same way, until no new disk state appears. Each state is recovered only
 * once, but it must satisfy the guarantee of every crash that leads to it.
 *
 * Checks for each state:
 * - Recovery completes and finds what was guaranteed at the first crash.
 * - The recovered data is durable: it is identical after another power loss.
 * - Changes made after the recovery are durable too.
 *
 * @module
 */
import { assert } from "../../src/base/assert.ts";
import type { Runtime } from "../../src/base/runtime/runtime.ts";
import { CrashDisk, type CrashInstant } from "./crash_disk.ts";
import { LOSE_ALL, powerLosses, type SectorSets } from "./power_losses.ts";

/** More states than this mean that recovery does not converge. */
const STATES_MAX = 200_000;

/** An operation that changes files, and its crash recovery. */
export interface CrashOperation {
  readonly name: string;
  /** Creates the initial files. They must be durable when it resolves. */
  readonly prepare?: (runtime: Runtime) => Promise<void>;
  /**
   * Runs the operation. It must first register a callback that describes what recovery may find
   * after a crash at the time of the callback.
   */
  readonly run: (runtime: Runtime, guarantee: (ask: () => string) => void) => Promise<void>;
  /** Runs startup recovery. Resolves to a function that reads all data and describes it. */
  readonly recover: (runtime: Runtime) => Promise<() => Promise<string>>;
  /** Throws unless the guarantee allows what recovery found. */
  readonly check: (found: string, guarantee: string) => void;
  /** Opens the files and makes a durable change. Returns what recovery must find afterwards. */
  readonly resume: (runtime: Runtime) => Promise<string>;
}

export interface CrashCounts {
  /** Disk calls made by the operation. */
  calls: number;
  /** Crash points of the operation and of all recoveries. */
  instants: number;
  /** At each crash point: one process kill, plus one for each power loss. */
  crashes: number;
  /** Distinct disk states, each of which was recovered. */
  states: number;
  /** The longest sequence of crashes that produced a new state. */
  crashesInARow: number;
}

interface State {
  readonly disk: CrashDisk;
  readonly depth: number;
  /** The crashes that led to this state, for error messages. */
  readonly trail: string;
  /** The guarantees that recovery from this state must satisfy. */
  readonly guarantees: Set<string>;
  /** The states that result from crashing the recovery. */
  readonly next: Set<State>;
  /** The states that a crash in this state can produce. Null until computed. */
  crashed: readonly State[] | null;
  /** What recovery found. Null until it has run. */
  found: string | null;
  /** "wanted" if a recovery ended in this state, so that further writes must be tested. */
  resume: "no" | "wanted" | "done";
}

/** Prefix of a guarantee that requires an exact match. */
const EXACTLY = "exactly: ";

export interface CrashOptions {
  /** Maximum consecutive crashes: 1 crashes only the operation, 2 also its recovery. */
  readonly crashesMax: number;
}

export async function exploreCrashes(
  operation: CrashOperation,
  options: CrashOptions = { crashesMax: 2 },
): Promise<CrashCounts> {
  return await new CrashExplorer(operation, options).explore();
}

class CrashExplorer {
  readonly #operation: CrashOperation;
  readonly #crashesMax: number;
  readonly #states = new Map<string, State>();
  readonly #waiting: State[] = [];
  readonly #counts: CrashCounts = {
    calls: 0,
    instants: 0,
    crashes: 0,
    states: 0,
    crashesInARow: 0,
  };

  constructor(operation: CrashOperation, { crashesMax }: CrashOptions) {
    assert(crashesMax >= 1, () => `crashes up to ${crashesMax}`);
    this.#operation = operation;
    this.#crashesMax = crashesMax;
  }

  async explore(): Promise<CrashCounts> {
    const { name, prepare, run } = this.#operation;
    const disk = new CrashDisk();
    await prepare?.(disk.boot("preparation"));
    disk.losePower(LOSE_ALL);
    let guarantee = (): string => {
      throw new Error(`"${name}" uses the disk before it says what it promises`);
    };
    const watch = this.#watch({ disk, depth: 1, trail: name });
    disk.onInstant = (instant) => {
      if (instant.progress === "not done") this.#counts.calls += 1;
      for (const state of watch(instant)) this.#require(state, guarantee());
    };
    await run(disk.boot("operation"), (ask) => guarantee = ask);
    disk.onInstant = null;
    for (const state of watch(null)) this.#require(state, guarantee());
    // Breadth-first search: new states are appended during the iteration.
    for (const state of this.#waiting) await this.#recover(state);
    return this.#counts;
  }

  /** Returns a function that forks the disk for every possible crash. Null means at the end. */
  #watch(
    { disk, depth, trail }: { disk: CrashDisk; depth: number; trail: string },
  ): (instant: CrashInstant | null) => readonly State[] {
    let forkedAt = -1;
    let forks: readonly State[] = [];
    return (instant) => {
      this.#counts.instants += 1;
      if (disk.changeCount !== forkedAt) {
        const where = instant === null
          ? "at its end"
          : `at ${instant.kind} "${instant.path}" (${instant.progress})`;
        // Few sector sets suffice for a partial write, because the complete write covers the rest.
        const sets = depth === 1 && instant?.progress !== "half done" ? "many" : "few";
        forks = this.#fork(disk, { depth, sets, trail: `${trail}\n  crash ${where}: ` });
        forkedAt = disk.changeCount;
      }
      this.#counts.crashes += forks.length;
      return forks;
    };
  }

  #fork(
    disk: CrashDisk,
    { depth, sets, trail }: { depth: number; sets: SectorSets; trail: string },
  ): readonly State[] {
    const killed = this.#stateOf(disk, { depth, trail: `${trail}the process is killed` });
    if (killed.crashed === null) {
      const crashed = new Set([killed]);
      for (const { disk: left, name } of powerLosses(disk, sets)) {
        crashed.add(this.#stateOf(left, { depth, trail: trail + name }));
      }
      killed.crashed = [...crashed];
    }
    return killed.crashed;
  }

  /** Returns the disk's state, and queues it for recovery if it is new. */
  #stateOf(disk: CrashDisk, { depth, trail }: { depth: number; trail: string }): State {
    const key = disk.describe();
    const known = this.#states.get(key);
    if (known !== undefined) return known;
    const state: State = {
      disk: disk.fork(),
      depth,
      trail,
      guarantees: new Set<string>(),
      next: new Set<State>(),
      found: null,
      resume: "no",
      crashed: null,
    };
    assert(this.#states.size < STATES_MAX, () => `more than ${STATES_MAX} states: ${trail}`);
    this.#states.set(key, state);
    this.#waiting.push(state);
    this.#counts.states += 1;
    this.#counts.crashesInARow = Math.max(this.#counts.crashesInARow, depth);
    return state;
  }

  /** Adds a guarantee to a state and to all states derived from it. */
  #require(first: State, guarantee: string): void {
    const waiting = [first];
    for (let state = waiting.pop(); state !== undefined; state = waiting.pop()) {
      if (state.guarantees.has(guarantee)) continue;
      state.guarantees.add(guarantee);
      if (state.found === null) continue;
      this.#check(state, guarantee);
      waiting.push(...state.next);
    }
  }

  async #recover(state: State): Promise<void> {
    const { recover } = this.#operation;
    const disk = state.disk.fork();
    const watch = this.#watch({ disk, depth: state.depth + 1, trail: state.trail });
    const isWatched = state.depth < this.#crashesMax;
    if (isWatched) {
      disk.onInstant = (instant) => {
        for (const next of watch(instant)) state.next.add(next);
      };
    }
    let found: string;
    let end: CrashDisk;
    try {
      const read = await recover(disk.boot("recovery"));
      disk.onInstant = null;
      end = disk.fork();
      found = await read();
    } catch (error) {
      throw new Error(`Recovery fails after:\n${state.trail}`, { cause: error });
    }
    state.found = found;
    for (const guarantee of state.guarantees) this.#check(state, guarantee);
    for (const next of state.next) {
      for (const guarantee of state.guarantees) this.#require(next, guarantee);
    }
    end.losePower(LOSE_ALL);
    const trail = `${state.trail}\n  recovery, then a loss of power`;
    const durable = this.#stateOf(end, { depth: state.depth, trail });
    state.next.add(durable);
    for (const guarantee of state.guarantees) this.#require(durable, guarantee);
    this.#require(durable, EXACTLY + found);
    if (durable.resume === "no") durable.resume = "wanted";
    for (const one of [state, durable]) await this.#resume(one);
  }

  #check({ found, trail }: State, guarantee: string): void {
    assert(found !== null, "the state was not recovered");
    try {
      if (!guarantee.startsWith(EXACTLY)) return this.#operation.check(found, guarantee);
      const wanted = guarantee.slice(EXACTLY.length);
      assert(found === wanted, () => `found ${found}, but recovery has found ${wanted} before`);
    } catch (error) {
      throw new Error(`A promise is broken after:\n${trail}`, { cause: error });
    }
  }

  /** Makes a change after recovery and checks that it survives a power loss. */
  async #resume(state: State): Promise<void> {
    const { resume, recover } = this.#operation;
    if (state.resume !== "wanted" || state.found === null) return;
    state.resume = "done";
    const disk = state.disk.fork();
    try {
      const wanted = await resume(disk.boot("going on"));
      disk.losePower(LOSE_ALL);
      const found = await (await recover(disk.boot("recovery")))();
      assert(found === wanted, () => `found ${found}, want ${wanted}`);
    } catch (error) {
      throw new Error(`What is done after a recovery is lost:\n${state.trail}`, { cause: error });
    }
  }
}
