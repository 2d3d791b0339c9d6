/**
 * Uses the simulator to find a state machine bug that appears only after a crash. The simulator
 * runs whole clusters on virtual time, with crashes, network partitions and disk failures that a
 * seed determines. The program prints the failure, and then shows that the fixed state machine
 * passes.
 *
 * Usage: npx tsx simulated_machine.ts
 */
import { type ApplyContext, joinChunks, type StateMachine } from "raft";
import { type Prng, simulateStateMachine, StateMachineSimulationError } from "raft/testing";

const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/**
 * Sells theatre seats. The command `buy` returns the number of a new seat. The command `return`
 * frees the seat that was sold first.
 */
class Seats implements StateMachine {
  sold = new Set<number>();
  next = 1;

  apply(command: Uint8Array, _context: ApplyContext): Uint8Array {
    if (decode(command) === "return") {
      const [first] = this.sold;
      return encode(first !== undefined && this.sold.delete(first));
    }
    const seat = this.next;
    this.next += 1;
    this.sold.add(seat);
    return encode(seat);
  }

  query(): Uint8Array {
    return encode([...this.sold]);
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode([...this.sold]);
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.sold = new Set(JSON.parse(decode(await joinChunks(chunks))));
    // The deliberate bug: this value is correct only if no seat has been returned.
    this.next = this.sold.size + 1;
  }
}

/** Fixes the bug in `Seats` by storing the next seat number in the snapshot. */
class MendedSeats extends Seats {
  override *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode({ sold: [...this.sold], next: this.next });
  }

  override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { sold, next } = JSON.parse(decode(await joinChunks(chunks)));
    this.sold = new Set(sold);
    this.next = next;
  }
}

const trial = {
  createCommand: (prng: Prng) => new TextEncoder().encode(prng.chance(0.3) ? "return" : "buy"),
  queries: [new Uint8Array(0)],
  seeds: 3,
};

try {
  await simulateStateMachine({ ...trial, createMachine: () => new Seats() });
} catch (error) {
  if (!(error instanceof StateMachineSimulationError)) throw error;
  console.log(`${error.message}\n`);
}

const { operations, faults } = await simulateStateMachine({
  ...trial,
  createMachine: () => new MendedSeats(),
  check: ({ sold, next }) => {
    if (Math.max(0, ...sold) >= next) throw new Error(`Seat ${next} would be sold twice`);
  },
});
console.log(`Fixed: all nodes agree after ${operations} operations. Injected faults:`, faults);
