/**
 * Opens and closes the application's state machines in one simulation run. Their files are on the
 * real disk. A crashed node cannot close its state machine, so the simulator does that when the
 * node starts again, or when the run ends. A node opens a persistent state machine itself, on its
 * simulated disk.
 */
import { detectRuntime } from "../../base/runtime/detect.ts";
import type { TemporaryFiles } from "../../base/runtime/temporary_files.ts";
import type { NodeId } from "../../base/types.ts";
import { hasLifecycle, UnfinishedCalls } from "../../core/state_machine/machine_lifecycle.ts";
import { isPersistent } from "../../core/state_machine/persistent_state_machine.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { TemporaryMachines } from "../../core/state_machine/temporary_machines.ts";

export class NodeMachines {
  readonly #machines: TemporaryMachines;
  readonly #current = new Map<NodeId, { machine: StateMachine; calls: UnfinishedCalls }>();
  readonly #closing: Promise<void>[] = [];

  constructor(files: TemporaryFiles) {
    this.#machines = new TemporaryMachines(files, detectRuntime);
  }

  async openModel(model: StateMachine): Promise<void> {
    await this.#machines.open(model);
  }

  /** Returns the tracker for snapshots and restores, or null if `machine` is never closed. */
  open(node: NodeId, machine: StateMachine): UnfinishedCalls | null {
    this.#close(node);
    if (!hasLifecycle(machine) || isPersistent(machine)) return null;
    const calls = new UnfinishedCalls();
    this.#current.set(node, { machine: this.#machines.openNow(machine), calls });
    return calls;
  }

  /** Rejects with the first error from `closeState`. */
  closeAll(): Promise<void> {
    for (const node of this.#current.keys()) this.#close(node);
    return this.#machines.closeAfter(async () => {
      await Promise.allSettled(this.#closing);
      await Promise.all(this.#closing);
    });
  }

  #close(node: NodeId): void {
    const current = this.#current.get(node);
    if (current === undefined) return;
    this.#current.delete(node);
    const closed = current.calls.end().then(() => this.#machines.close(current.machine));
    // `closeAll` reports the error.
    closed.catch(() => {});
    this.#closing.push(closed);
  }
}
