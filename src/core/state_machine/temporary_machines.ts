/**
 * Opens state machines outside a node, each in its own temporary directory. Tests, simulations and
 * rehearsals use it.
 *
 * @module
 */
import type { TemporaryFiles } from "../../base/runtime/temporary_files.ts";
import { closeMachine, hasLifecycle, openMachine } from "./machine_lifecycle.ts";
import type { StateMachine } from "./state_machine.ts";

export class TemporaryMachines {
  readonly #files: TemporaryFiles;
  /** The directory of each open state machine, or null if it needs none. */
  readonly #open = new Map<StateMachine, string | null>();

  constructor(files: TemporaryFiles) {
    this.#files = files;
  }

  /** Does nothing if the state machine is already open. Returns its argument. */
  open<Machine extends StateMachine>(machine: Machine): Machine {
    if (!hasLifecycle(machine) || this.#open.has(machine)) return machine;
    const path = machine.openState === undefined ? null : this.#files.makeDirectory();
    try {
      if (path !== null) openMachine(machine, path);
    } catch (error) {
      this.#files.removeDirectory(path!);
      throw error;
    }
    this.#open.set(machine, path);
    return machine;
  }

  /** Closes the state machine if it is open, and deletes its directory. */
  close(machine: StateMachine): void {
    const path = this.#open.get(machine);
    if (path === undefined) return;
    this.#open.delete(machine);
    try {
      closeMachine(machine);
    } finally {
      if (path !== null) this.#files.removeDirectory(path);
    }
  }

  /** Closes every open state machine, and then throws the first error. */
  closeAll(): void {
    const errors: unknown[] = [];
    for (const machine of this.#open.keys()) {
      try {
        this.close(machine);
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
        this.closeAll();
      } catch {
        // The first error is the cause.
      }
      throw error;
    }
    this.closeAll();
    return result;
  }
}
