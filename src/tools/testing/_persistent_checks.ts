/** The contract tests for a state machine that keeps its files across restarts. */
import assert from "node:assert/strict";
import { detectRuntime, detectTemporaryFiles } from "../../adapters/detect.ts";
import { FileError, type Runtime } from "../../base/runtime/runtime.ts";
import type { PersistentStateMachine } from "../../core/state_machine/persistent_state_machine.ts";
import { declaredVersions } from "../../core/state_machine/versioned_state_machine.ts";
import { Prng } from "../simulator/prng.ts";
import { isDiskFault } from "../simulator/world/simulated_disk.ts";
import { SimulatedWorld } from "../simulator/world/simulated_runtime.ts";
import { asVersion } from "./_as_version.ts";

/** The command counts after which the state is saved. Two more commands overlap each save. */
const SAVES = [3, 8, 12];
const SEEDS_PER_CALL = 3;
const RUN_MS_MAX = 60_000;
const DATA_PATH = "simulated_state";

export interface PersistentTest {
  readonly create: () => PersistentStateMachine;
  readonly commands: readonly Uint8Array[];
  readonly queries: readonly Uint8Array[];
}

type FileEnvironment = Pick<Runtime, "files" | "clock"> & { readonly dataPath: string };

/** One run of a state machine that saves several times, and the check of the files that it left. */
class SaveRun {
  readonly #test: PersistentTest;
  /** The state after each number of commands. */
  readonly #expectedStates: unknown[] = [];
  /** The number of commands in the last save that has resolved. */
  #savedCommandCount = 0;

  constructor(test: PersistentTest) {
    this.#test = test;
  }

  async write(machine: PersistentStateMachine, environment: FileEnvironment): Promise<void> {
    assert.equal(
      await openMachine(machine, environment),
      null,
      "openFiles found a mark in an empty directory",
    );
    const applyUpTo = (count: number): void => {
      while (this.#expectedStates.length <= count) {
        this.#expectedStates.push(this.#applyAndObserve(machine, this.#expectedStates.length));
      }
    };
    for (const count of SAVES) {
      applyUpTo(count);
      const saving = machine.saveState(createSaveMark(count));
      saving.catch(() => {});
      applyUpTo(count + 2);
      await saving;
      this.#savedCommandCount = count;
    }
  }

  async checkReopened(
    machine: PersistentStateMachine,
    environment: FileEnvironment,
  ): Promise<void> {
    // A node does not open files whose first save has not finished.
    if (this.#savedCommandCount === 0) return;
    const mark = await openMachine(machine, environment);
    const count = SAVES.find((one) =>
      one >= this.#savedCommandCount && createSaveMark(one).join() === mark?.join()
    );
    assert.ok(count, "openFiles did not return the mark of the last save: is the save durable?");
    const why = "The files must contain exactly the state at the call of saveState, without the " +
      "commands that were applied during or after the save";
    assert.deepEqual(this.#observeState(machine), this.#expectedStates[count], why);
    await machine.verifyFiles?.();
    for (let next = count + 1; next < this.#expectedStates.length; next += 1) {
      assert.deepEqual(this.#applyAndObserve(machine, next), this.#expectedStates[next], why);
    }
  }

  checkInitial(machine: PersistentStateMachine): void {
    const why = "In an empty directory, openFiles must reset a used object to the initial state";
    assert.deepEqual(this.#observeState(machine), this.#expectedStates[0], why);
  }

  /** Applies the command at `index`, unless that is 0, and returns the state. */
  #applyAndObserve(machine: PersistentStateMachine, index: number): unknown {
    const command = this.#test.commands[index - 1];
    if (command) {
      asOldestVersion(machine).apply(command.slice(), { index, term: 1, logTimeMs: index });
    }
    return this.#observeState(machine);
  }

  #observeState(machine: PersistentStateMachine): unknown {
    const own = asOldestVersion(machine);
    const results = this.#test.queries.map((query) => [...own.query(query, { logTimeMs: 0 })]);
    return [results, own.stateHash?.().value, own.nextDeadlineMs?.()];
  }
}

function asOldestVersion(machine: PersistentStateMachine): ReturnType<typeof asVersion> {
  return asVersion(machine, declaredVersions(machine)?.oldest ?? null);
}

/** The marks span several disk sectors, and each is shorter than the one before. */
function createSaveMark(count: number): Uint8Array {
  return new Prng(count).fill(new Uint8Array(6_000 - 400 * count));
}

async function openMachine(
  machine: PersistentStateMachine,
  environment: FileEnvironment,
): Promise<Uint8Array | null> {
  const refused = Promise.reject(
    new Error("Cannot request a save, because this test controls when the state is saved"),
  );
  refused.catch(() => {});
  const reportDamage = (error: Error): never => {
    throw error;
  };
  return await machine.openFiles({ ...environment, save: () => refused, reportDamage }) ?? null;
}

/** Runs on the real disk, so the state machine may use any file API. */
export async function checkReopening(test: PersistentTest): Promise<void> {
  const [{ files, clock }, temporary] = [await detectRuntime(), await detectTemporaryFiles()];
  const environment = { files, clock, dataPath: temporary.makeDirectory() };
  const empty = { files, clock, dataPath: temporary.makeDirectory() };
  const run = new SaveRun(test);
  const used = test.create();
  try {
    await run.write(used, environment).finally(() => used.closeFiles());
    for (const machine of [test.create(), used]) {
      await run.checkReopened(machine, environment).finally(() => machine.closeFiles());
    }
    await openMachine(used, empty).then(() => run.checkInitial(used)).finally(() =>
      used.closeFiles()
    );
  } finally {
    for (const { dataPath } of [environment, empty]) temporary.removeDirectory(dataPath);
  }
}

/** Repeats the run on a simulated disk, with `fault` at each of its disk calls in turn. */
export async function checkFaults(test: PersistentTest, fault: "power" | "space"): Promise<void> {
  let wasHit = true;
  for (let seed = 0; wasHit; seed += 1) {
    const world = new SimulatedWorld({ seed, onError: rethrowDefect });
    const host = world.addMachine("node", { writeBackChance: 0.3 });
    const runUntilEnd = async (
      work: (environment: FileEnvironment) => Promise<void>,
    ): Promise<void> => {
      const { files, clock } = host.boot();
      let isOver = false;
      const ended = work({ files, clock, dataPath: DATA_PATH });
      ended.catch(() => {}).then(() => isOver = true);
      const untilMs = world.scheduler.nowMs + RUN_MS_MAX;
      await world.scheduler.run({ untilMs, until: () => isOver || host.runtime === null });
      assert.ok(
        isOver || host.runtime === null,
        "A call never completed: use context.files and context.clock",
      );
      host.crash("power_loss");
      if (isOver) await ended;
    };
    await runUntilEnd(async ({ files }) => {
      await files.makeDirectory(DATA_PATH);
      await files.syncDirectory(".");
    });
    let callsLeft = Math.floor(seed / SEEDS_PER_CALL);
    wasHit = false;
    host.disk.faults.onCall = ({ kind, path }) => {
      if (kind === "read" || (fault === "space" && kind !== "write")) return "ok";
      wasHit = callsLeft-- <= 0;
      if (!wasHit) return "ok";
      return fault === "power" ? "crash-after" : new FileError("ENOSPC", path, "The disk is full");
    };
    const run = new SaveRun(test);
    await runUntilEnd((environment) => run.write(test.create(), environment)).catch(rethrowDefect);
    host.disk.faults.onCall = null;
    await runUntilEnd((environment) => run.checkReopened(test.create(), environment));
  }
}

function rethrowDefect(error: unknown): void {
  if (!isDiskFault(error)) throw error;
}
