/**
 * Gives a node's state machine an empty directory at startup, and closes the state machine at
 * shutdown.
 *
 * @module
 */
import type { CommandGate } from "../../../core/state_machine/exactly_once/command_gate.ts";
import {
  closeMachine,
  hasLifecycle,
  openMachine,
} from "../../../core/state_machine/machine_lifecycle.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";

/** The node must hold the lock on the data directory from `open` until `close` has finished. */
export class NodeMachine {
  readonly #machine: StateMachine;
  readonly #gate: CommandGate;
  readonly #directory: DataDirectory;
  #isOpen = false;
  #hasDirectory = false;

  private constructor(machine: StateMachine, gate: CommandGate, directory: DataDirectory) {
    this.#machine = machine;
    this.#gate = gate;
    this.#directory = directory;
  }

  /** Returns null if the state machine has neither `openState` nor `closeState`. */
  static of(
    { stateMachine, gate }: { readonly stateMachine: StateMachine; readonly gate: CommandGate },
    directory: DataDirectory,
  ): NodeMachine | null {
    return hasLifecycle(stateMachine) ? new NodeMachine(stateMachine, gate, directory) : null;
  }

  async open(): Promise<void> {
    if (this.#machine.openState !== undefined) {
      const path = await this.#directory.resetMachineDirectory();
      this.#hasDirectory = true;
      openMachine(this.#machine, path);
    }
    this.#isOpen = true;
  }

  /** Returns the error from `closeState`, or null. */
  async close(): Promise<Error | null> {
    try {
      await this.#gate.endCalls();
      if (this.#isOpen) closeMachine(this.#machine);
      return null;
    } catch (error) {
      return error as Error;
    } finally {
      // A failure is harmless, because the next start deletes the files.
      if (this.#hasDirectory) await this.#directory.removeMachineDirectory().catch(() => {});
    }
  }
}
