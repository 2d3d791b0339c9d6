/**
 * Opens state machines outside a node, each in its own temporary directory. Tests, simulations and
 * rehearsals use it.
 *
 * @module
 */
import type { Runtime } from "../base/runtime/runtime.ts";
import type { TemporaryFiles } from "../base/runtime/temporary_files.ts";
import {
  closeMachine,
  hasLifecycle,
  openMachine,
} from "../core/state_machine/machine_lifecycle.ts";
import {
  isPersistent,
  type PersistentStateMachine,
} from "../core/state_machine/persistent_state_machine.ts";
import type { StateMachine } from "../core/state_machine/state_machine.ts";

export class TemporaryMachines {
  readonly #files: TemporaryFiles;
  readonly #loadRuntime: () => Promise<Runtime>;
  /** The directory of each open state machine, or null if it needs none. */
  readonly #openMachineDirectories = new Map<StateMachine, string | null>();
  /** The last save of each open persistent state machine. */
  readonly #lastSaves = new Map<StateMachine, Promise<unknown>>();
  /** The persistent state machines that use `context.files`, and so can run on a simulated disk. */
  readonly fileUsers: WeakSet<StateMachine> = new WeakSet();

  /** `loadRuntime` is called only for a persistent state machine. */
  constructor(files: TemporaryFiles, loadRuntime: () => Promise<Runtime>) {
    this.#loadRuntime = loadRuntime;
    this.#files = files;
  }

  /** Does nothing if the state machine is already open. Returns its argument. */
  async open<Machine extends StateMachine>(machine: Machine): Promise<Machine> {
    if (!isPersistent(machine) || this.#openMachineDirectories.has(machine)) {
      return this.openSync(machine);
    }
    const { files, clock } = await this.#loadRuntime();
    const { fileUsers } = this;
    const dataPath = this.#files.makeDirectory();
    this.#openMachineDirectories.set(machine, dataPath);
    await machine.openFiles({
      dataPath,
      get files() {
        fileUsers.add(machine);
        return files;
      },
      clock,
      save: () => this.#save(machine),
      reportDamage: (error) => {
        throw error;
      },
    });
    this.#lastSaves.set(machine, Promise.resolve());
    return machine;
  }

  /** The files are never opened again, but a state machine may need saves to limit its memory. */
  #save(machine: PersistentStateMachine): Promise<void> {
    const previous = this.#lastSaves.get(machine);
    const saved = previous?.then(() => machine.saveState(Uint8Array.of(0))) ??
      Promise.reject(new Error("Cannot save a state machine that is not open"));
    const settled = saved.catch(() => {});
    if (previous !== undefined) this.#lastSaves.set(machine, settled);
    return saved;
  }

  /** Like `open`, for a state machine that is not persistent. */
  openSync<Machine extends StateMachine>(machine: Machine): Machine {
    if (!hasLifecycle(machine) || this.#openMachineDirectories.has(machine)) return machine;
    const path = machine.openState === undefined ? null : this.#files.makeDirectory();
    try {
      if (path !== null) openMachine(machine, path);
    } catch (error) {
      this.#files.removeDirectory(path!);
      throw error;
    }
    this.#openMachineDirectories.set(machine, path);
    return machine;
  }

  /** Closes the state machine if it is open, and deletes its directory. */
  async close(machine: StateMachine): Promise<void> {
    const path = this.#openMachineDirectories.get(machine);
    if (path === undefined) return;
    this.#openMachineDirectories.delete(machine);
    try {
      if (!isPersistent(machine)) return closeMachine(machine);
      const saving = this.#lastSaves.get(machine);
      this.#lastSaves.delete(machine);
      await saving;
      await machine.closeFiles();
    } finally {
      if (path !== null) this.#files.removeDirectory(path);
    }
  }

  /** Closes every open state machine, and then throws the first error. */
  async closeAll(): Promise<void> {
    const errors: unknown[] = [];
    for (const machine of this.#openMachineDirectories.keys()) {
      try {
        await this.close(machine);
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Runs `work` and then calls `closeAll`. An error from `work` takes precedence. */
  async closeAfter<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    let result: Result;
    try {
      result = await work();
    } catch (error) {
      try {
        await this.closeAll();
      } catch {
        // The first error is the cause.
      }
      throw error;
    }
    await this.closeAll();
    return result;
  }
}
