/**
 * The code of a state machine, of which a rehearsal makes many machines. One of them is used at a
 * time, so code that keeps its state in a module, or is one object, can be rehearsed too.
 *
 * @module
 */
import { isSameBytes, joinBytes } from "../../base/bytes.ts";
import { checkMethods } from "../../base/checks.ts";
import { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import { beginSnapshot, type ToldMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type { Format, MachineVersion, MachineVersions } from "../../base/types.ts";
import { Surroundings } from "./surroundings.ts";

/** Makes a machine in its first state. */
export type MachineMaker = () => StateMachine | Promise<StateMachine>;

/** A machine behind its gate. */
export interface Replica {
  readonly machine: ToldMachine;
  readonly gate: CommandGate;
}

/** The snapshot of a machine alone, without the tables of its gate. */
export interface MachineSnapshot {
  readonly bytes: Uint8Array;
  readonly format: Format;
  readonly version: MachineVersion;
}

/** How machines are made, and whether nothing else goes on in this process meanwhile. */
interface Making {
  readonly make: MachineMaker;
  readonly isAlone: boolean;
}

const METHODS = ["apply", "query", "takeSnapshot", "restoreSnapshot"];

export class MachineCode {
  /** Those that it can act as. */
  readonly versions: MachineVersions;
  readonly #make: (surroundings: Surroundings) => ReturnType<MachineMaker>;
  /** The state that every machine is made with; null where they differ, or cannot tell it. */
  #first: Uint8Array | null = null;

  private constructor({ make, isAlone }: Making, { gate }: Replica) {
    this.#make = (surroundings) => isAlone ? surroundings.during(make) : surroundings.around(make);
    this.versions = gate.inForce.versions;
  }

  /**
   * Looks at what is made, before any machine has been used.
   *
   * @param name That of the option, for errors.
   * @throws {InvalidRequestError} If that is no state machine.
   */
  static async of(name: string, making: Making): Promise<MachineCode> {
    const machine = await making.make();
    checkMethods(`what ${name} gives`, machine, METHODS);
    const replica = { machine, gate: new CommandGate(machine) };
    const code = new MachineCode(making, replica);
    const other = await code.make(new Surroundings("later"));
    try {
      const first = snapshotOf(replica).bytes;
      if (isSameBytes(first, snapshotOf(other).bytes)) code.#first = first;
    } catch {
      // The first run says what it throws.
    }
    return code;
  }

  /** A machine into which a snapshot is restored next. */
  async make(surroundings: Surroundings): Promise<Replica> {
    const machine = await this.#make(surroundings);
    return { machine, gate: new CommandGate(machine) };
  }

  /** A machine for the first entry of all: one that shares its state with others is set back. */
  async makeFirst(surroundings: Surroundings): Promise<Replica> {
    const replica = await this.make(surroundings);
    const first = this.#first;
    if (first !== null && !isSameBytes(first, snapshotOf(replica).bytes)) {
      await replica.machine.restoreSnapshot(copiesOf([first]), ...replica.gate.inForce.told);
    }
    return replica;
  }

  /** A machine that has read a snapshot. */
  async makeFrom({ bytes, format, version }: MachineSnapshot): Promise<Replica> {
    const replica = await this.make(new Surroundings("still"));
    const { gate, machine } = replica;
    gate.inForce.restore(version);
    gate.useFormat(format);
    await machine.restoreSnapshot(copiesOf([bytes]), ...gate.inForce.told);
    return replica;
  }
}

/** Takes a snapshot, always at the same time of day: it may say when it was taken. */
export function snapshotOf({ machine, gate: { format, inForce } }: Replica): MachineSnapshot {
  const chunks = new Surroundings("still").around(() =>
    drawAll(beginSnapshot(machine, ...inForce.told))
  );
  return { bytes: joinBytes(chunks), format, version: inForce.version };
}

/** Copies of the chunks of a snapshot, whose memory a machine may use again. */
export function drawAll(chunks: Iterator<Uint8Array, void>): Uint8Array[] {
  const all: Uint8Array[] = [];
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
    all.push(next.value.slice());
  }
  return all;
}

/** Chunks that a machine may keep, and write to. */
export async function* copiesOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array, void> {
  for (const chunk of chunks) yield chunk.slice();
}
