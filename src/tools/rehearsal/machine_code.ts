/**
 * Creates the state machine instances that a rehearsal needs from one release of the application's
 * code.
 *
 * Only one instance is in use at a time. A rehearsal therefore also works with code that keeps its
 * state in module variables, or whose factory always returns the same object.
 *
 * @module
 */
import { isSameBytes, joinBytes } from "../../base/bytes.ts";
import { checkMethods } from "../../base/checks.ts";
import { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import { beginSnapshot, type ToldMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type { Format, MachineVersion, MachineVersions } from "../../base/types.ts";
import { FakeGlobals } from "./fake_globals.ts";

/** Creates a state machine in its initial state. */
export type MachineMaker = () => StateMachine | Promise<StateMachine>;

/**
 * A state machine and the `CommandGate` that adds deduplication and versions, as on a real node.
 */
export interface Replica {
  readonly machine: ToldMachine;
  readonly gate: CommandGate;
}

/** A snapshot of the state machine only, without the deduplication tables of its `CommandGate`. */
export interface MachineSnapshot {
  readonly bytes: Uint8Array;
  readonly format: Format;
  readonly version: MachineVersion;
}

/** `isAlone` is true if nothing else runs in this process. See `RehearsalOptions.isAlone`. */
interface Factory {
  readonly make: MachineMaker;
  readonly isAlone: boolean;
}

const METHODS = ["apply", "query", "takeSnapshot", "restoreSnapshot"];

export class MachineCode {
  readonly versions: MachineVersions;
  readonly #make: (globals: FakeGlobals) => ReturnType<MachineMaker>;
  /** The initial snapshot. Null if it differs between new instances, or if taking it throws. */
  #initial: Uint8Array | null = null;

  private constructor({ make, isAlone }: Factory, { gate }: Replica) {
    this.#make = (globals) => isAlone ? globals.during(make) : globals.around(make);
    this.versions = gate.inForce.versions;
  }

  /**
   * Must be called before any instance has been used, because it saves the initial state.
   *
   * @param name The option that supplied the factory, for error messages.
   * @throws {InvalidRequestError} If the factory does not return a state machine.
   */
  static async of(name: string, factory: Factory): Promise<MachineCode> {
    const machine = await factory.make();
    checkMethods(`what ${name} gives`, machine, METHODS);
    const replica = { machine, gate: new CommandGate(machine) };
    const code = new MachineCode(factory, replica);
    const other = await code.make(new FakeGlobals("later"));
    try {
      const first = snapshotOf(replica).bytes;
      if (isSameBytes(first, snapshotOf(other).bytes)) code.#initial = first;
    } catch {
      // The first run will report the exception.
    }
    return code;
  }

  /** Does not reset the state. The caller must restore a snapshot into the instance. */
  async make(globals: FakeGlobals): Promise<Replica> {
    const machine = await this.#make(globals);
    return { machine, gate: new CommandGate(machine) };
  }

  /**
   * Creates an instance in the initial state. Restores the initial snapshot if instances share
   * their state.
   */
  async makeInitial(globals: FakeGlobals): Promise<Replica> {
    const replica = await this.make(globals);
    const first = this.#initial;
    if (first !== null && !isSameBytes(first, snapshotOf(replica).bytes)) {
      await replica.machine.restoreSnapshot(copiesOf([first]), ...replica.gate.inForce.args);
    }
    return replica;
  }

  async makeFrom({ bytes, format, version }: MachineSnapshot): Promise<Replica> {
    const replica = await this.make(new FakeGlobals("still"));
    const { gate, machine } = replica;
    gate.inForce.restore(version);
    gate.useFormat(format);
    await machine.restoreSnapshot(copiesOf([bytes]), ...gate.inForce.args);
    return replica;
  }
}

/** Fixes the clock, because a state machine may write the current time into its snapshots. */
export function snapshotOf({ machine, gate: { format, inForce } }: Replica): MachineSnapshot {
  const chunks = new FakeGlobals("still").around(() =>
    readChunks(beginSnapshot(machine, ...inForce.args))
  );
  return { bytes: joinBytes(chunks), format, version: inForce.version };
}

/** Copies each chunk, because the state machine may reuse its buffer. */
export function readChunks(chunks: Iterator<Uint8Array, void>): Uint8Array[] {
  const all: Uint8Array[] = [];
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
    all.push(next.value.slice());
  }
  return all;
}

/** Yields copies of the chunks, so that the state machine may retain or modify them. */
export async function* copiesOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array, void> {
  for (const chunk of chunks) yield chunk.slice();
}
