/**
 * Uses the simulator to find a state machine bug that appears only after a crash. The simulator
 * runs whole clusters on virtual time, with crashes, network partitions and disk failures that a
 * seed determines. The program prints the failure, and then shows that the fixed state machine
 * passes.
 *
 * Usage: node simulated_machine.ts
 */
import { defineStateMachine } from "raft";
import { type Prng, simulateStateMachine, StateMachineSimulationError } from "raft/testing";

/** Sells theatre seats. The command `return` frees the seat that was sold first. */
const theatre = defineStateMachine({ sold: new Set<number>(), next: 1 })
  .command("return", ({ sold }) => {
    const [first] = sold;
    return first !== undefined && sold.delete(first);
  })
  .query("sold", ({ sold }) => sold);

function createFaultySeats() {
  // The deliberate bug: this variable is not in the state, so a snapshot does not contain it.
  let next = 1;
  return theatre.command("buy", ({ sold }) => {
    sold.add(next);
    return next++;
  }).create();
}

const seats = theatre.command("buy", (state) => {
  state.sold.add(state.next);
  return state.next++;
});

const trial = {
  createCommand: (prng: Prng) => prng.chance(0.3) ? seats.encode.return() : seats.encode.buy(),
  queries: [seats.encode.sold()],
  seeds: 3,
};

try {
  await simulateStateMachine({ ...trial, createMachine: createFaultySeats });
} catch (error) {
  if (!(error instanceof StateMachineSimulationError)) throw error;
  console.log(`${error.message}\n`);
}

const { operations, faults } = await simulateStateMachine({
  ...trial,
  createMachine: seats,
  check: ({ state: { sold, next } }) => {
    if (Math.max(0, ...sold) >= next) throw new Error(`Seat ${next} would be sold twice`);
  },
});
console.log(`Fixed: all nodes agree after ${operations} operations. Injected faults:`, faults);
