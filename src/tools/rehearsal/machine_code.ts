/**
 * Creates the state machine instances that a rehearsal needs from one release of the application's
 * code.
 *
 * Only one instance is open at a time. A rehearsal therefore also works with code that keeps its
 * state in module variables, or whose factory always returns the same object.
 *
 * @module
 */
import { checkMethods } from "../../base/checks.ts";
import { REHEARSAL_MEMORY_BYTES_MAX } from "../../base/limits.ts";
import { orElse } from "../../base/or_else.ts";
import { collectGarbage } from "../../adapters/process/collect_garbage.ts";
import { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import { hasLifecycle } from "../../core/state_machine/machine_lifecycle.ts";
import {
  beginSnapshot,
  canonicalChunks,
  type VersionAwareMachine,
} from "../../core/state_machine/machine_snapshot.ts";
import { isPersistent } from "../../core/state_machine/persistent_state_machine.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type { TemporaryMachines } from "../temporary_machines.ts";
import {
  type Format,
  FORMAT_MIN,
  type MachineVersion,
  type MachineVersions,
} from "../../base/types.ts";
import { FakeGlobals } from "./fake_globals.ts";
import { chunksOf, type Spool, type SpooledBytes } from "./spool.ts";

/** Creates a state machine in its initial state. */
export type MachineMaker = () => StateMachine | Promise<StateMachine>;

/**
 * A state machine and the `CommandGate` that adds deduplication and versions, as on a real node.
 */
export interface Replica {
  readonly machine: VersionAwareMachine;
  readonly gate: CommandGate;
}

/** A snapshot of the state machine only, without the deduplication tables of its `CommandGate`. */
export interface MachineSnapshot {
  readonly bytes: SpooledBytes;
  readonly format: Format;
  readonly version: MachineVersion;
}

/** `isAlone` is true if nothing else runs in this process. See `RehearsalOptions.isAlone`. */
interface ReplicaFactory {
  readonly createMachine: MachineMaker;
  readonly isAlone: boolean;
  readonly machines: TemporaryMachines;
  readonly spool: Spool;
}

const METHODS = ["apply", "query", "takeSnapshot", "restoreSnapshot"];

export class MachineCode {
  readonly versions: MachineVersions;
  /** True if the code takes its date and randomness from the log. */
  readonly isTyped: boolean;
  readonly isSqlStore: boolean;
  readonly #factory: ReplicaFactory;
  /** The initial snapshot. Null if it differs between new instances, or if taking it throws. */
  #initialSnapshot: SpooledBytes | null = null;
  #currentReplica: Replica | null;
  /** True after any instance has produced a large snapshot. */
  #hasLargeSnapshot = false;

  private constructor(factory: ReplicaFactory, first: Replica) {
    this.#factory = factory;
    this.#currentReplica = first;
    this.versions = first.gate.activeVersion.versions;
    this.isTyped = first.gate.store.stamping !== null;
    this.isSqlStore = first.gate.store.database !== null;
  }

  /**
   * Must be called before any instance has been used, because it saves the initial state.
   *
   * @param name The option that supplied the factory, for error messages.
   * @throws {InvalidRequestError} If the factory does not return a state machine.
   */
  static async of(name: string, factory: ReplicaFactory): Promise<MachineCode> {
    const machine = await factory.createMachine();
    checkMethods(`the result of ${name}`, machine, METHODS);
    const replica = {
      machine: await factory.machines.open(machine),
      gate: new CommandGate(machine),
    };
    const code = new MachineCode(factory, replica);
    // The first run will report an exception from `takeSnapshot`.
    const bytesOf = (one: Replica) => orElse(() => code.snapshotOf(one).bytes, null);
    const first = bytesOf(replica);
    if (first === bytesOf(await code.openReplica(new FakeGlobals("later")))) {
      code.#initialSnapshot = first;
    }
    await code.closeReplica();
    return code;
  }

  /**
   * Releases the previous instance, and opens a new one. Does not reset the state, so the caller
   * must restore a snapshot into the instance.
   */
  async openReplica(globals: FakeGlobals): Promise<Replica> {
    await this.closeReplica();
    this.reclaimMemory();
    const { createMachine, isAlone, machines } = this.#factory;
    const machine =
      await (isAlone ? globals.withFakesAsync(createMachine) : globals.withFakes(createMachine));
    await globals.withFakes(() => machines.open(machine));
    return this.#currentReplica = { machine, gate: new CommandGate(machine) };
  }

  /**
   * Creates an instance in the initial state. Restores the initial snapshot if instances share
   * their state.
   */
  async openInitialReplica(globals: FakeGlobals): Promise<Replica> {
    const replica = await this.openReplica(globals);
    const first = this.#initialSnapshot;
    if (first !== null && first !== this.snapshotOf(replica).bytes) {
      await replica.machine.restoreSnapshot(
        chunksOf(first),
        ...replica.gate.activeVersion.versionArgs,
      );
    }
    return replica;
  }

  async restoreReplica(snapshot: MachineSnapshot): Promise<Replica> {
    const replica = await this.openReplica(new FakeGlobals("still"));
    await restoreMachine(replica, snapshot);
    this.reclaimMemory();
    return replica;
  }

  /** Closes the current instance, if there is one. */
  async closeReplica(): Promise<void> {
    const replica = this.#currentReplica;
    if (replica === null) return;
    this.#currentReplica = null;
    if (hasLifecycle(replica.machine) || isPersistent(replica.machine)) {
      await replica.gate.abortSnapshotCalls();
      await this.#factory.machines.close(replica.machine);
    } else if (this.#hasLargeSnapshot && this.#initialSnapshot !== null) {
      // `raft rehearse` imports the module again for each instance, and modules are never unloaded.
      // A state in module variables is freed only if it is replaced.
      const initial = {
        bytes: this.#initialSnapshot,
        format: FORMAT_MIN,
        version: this.versions.oldest,
      };
      await restoreMachine(replica, initial).catch(() => {});
    }
  }

  /**
   * Each snapshot and restore can leave several copies of the state as garbage. Call this between
   * them, so that the copies do not accumulate.
   */
  reclaimMemory(): void {
    if (this.#hasLargeSnapshot) collectGarbage();
  }

  /** Fixes the clock, because a state machine may write the current time into its snapshots. */
  snapshotOf({ machine, gate: { format, activeVersion } }: Replica): MachineSnapshot {
    const bytes = this.#spoolChunks(() => beginSnapshot(machine, ...activeVersion.versionArgs));
    this.#hasLargeSnapshot ||= bytes.length > REHEARSAL_MEMORY_BYTES_MAX;
    return { bytes, format, version: activeVersion.version };
  }

  /** Returns null if the state machine has no `canonicalState` method. */
  canonicalStateOf({ machine, gate: { activeVersion } }: Replica): SpooledBytes | null {
    if (machine.canonicalState === undefined) return null;
    return this.#spoolChunks(() => canonicalChunks(machine, ...activeVersion.versionArgs));
  }

  #spoolChunks(begin: () => Iterator<Uint8Array, void>): SpooledBytes {
    this.reclaimMemory();
    return new FakeGlobals("still").withFakes(() => this.#factory.spool.store(begin()));
  }
}

async function restoreMachine(
  { gate, machine }: Replica,
  { bytes, format, version }: MachineSnapshot,
): Promise<void> {
  gate.activeVersion.restore(version);
  gate.useFormat(format);
  await machine.restoreSnapshot(chunksOf(bytes), ...gate.activeVersion.versionArgs);
}
