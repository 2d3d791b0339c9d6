/**
 * Opens and closes the application's state machines in one simulation run. Their files are on the
 * real disk. A crashed node cannot close its state machine, so the simulator does that when the
 * node starts again, or when the run ends. A node opens a persistent state machine itself, on its
 * simulated disk.
 */
import { detectRuntime } from "../../adapters/detect.ts";
import type { TemporaryFiles } from "../../base/runtime/temporary_files.ts";
import type { NodeId } from "../../base/types.ts";
import { hasLifecycle, UnfinishedCalls } from "../../core/state_machine/machine_lifecycle.ts";
import { isPersistent } from "../../core/state_machine/persistent_state_machine.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { TemporaryMachines } from "../temporary_machines.ts";

export class NodeMachines {
  readonly #temporaryMachines: TemporaryMachines;
  readonly #machineByNode = new Map<NodeId, { machine: StateMachine; calls: UnfinishedCalls }>();
  readonly #pendingCloses: Promise<void>[] = [];

  constructor(files: TemporaryFiles) {
    this.#temporaryMachines = new TemporaryMachines(files, detectRuntime);
  }

  async openModel(model: StateMachine): Promise<void> {
    await this.#temporaryMachines.open(model);
  }

  /** Returns the tracker for snapshots and restores, or null if `machine` is never closed. */
  open(node: NodeId, machine: StateMachine): UnfinishedCalls | null {
    this.#closeMachine(node);
    if (!hasLifecycle(machine) || isPersistent(machine)) return null;
    const calls = new UnfinishedCalls();
    this.#machineByNode.set(node, { machine: this.#temporaryMachines.openSync(machine), calls });
    return calls;
  }

  /** Rejects with the first error from `closeState`. */
  closeAll(): Promise<void> {
    for (const node of this.#machineByNode.keys()) this.#closeMachine(node);
    return this.#temporaryMachines.closeAfter(async () => {
      await Promise.allSettled(this.#pendingCloses);
      await Promise.all(this.#pendingCloses);
    });
  }

  #closeMachine(node: NodeId): void {
    const current = this.#machineByNode.get(node);
    if (current === undefined) return;
    this.#machineByNode.delete(node);
    const closed = current.calls.abortAll().then(() =>
      this.#temporaryMachines.close(current.machine)
    );
    // `closeAll` reports the error.
    closed.catch(() => {});
    this.#pendingCloses.push(closed);
  }
}
