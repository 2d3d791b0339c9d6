import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import type { Prng } from "../../../../src/tools/simulator/prng.ts";
import { simulateStateMachine } from "../../../../src/tools/simulator/simulate_state_machine.ts";
import { FileLedger, LEDGER_TEST } from "../../../kit/file_ledger.ts";
import { FILE_TRIAL_SEEDS, seedsOf } from "../../../kit/slice.ts";
import { FILE_TRIALS } from "./file_trials.ts";

/** Ignores the padding that fills log segments, without which no follower needs a snapshot. */
class ShortLedger extends FileLedger {
  override apply(command: Uint8Array): Uint8Array {
    if (command[0]! < 16) void this.context.save();
    return super.apply(command.subarray(0, 4));
  }
}

function createCommand(prng: Prng): Uint8Array {
  return joinBytes([
    LEDGER_TEST.createCommand(prng),
    new Uint8Array(prng.chance(0.1) ? 30_000 : 0),
  ]);
}

function release(oldest: number, newest: number): () => FileLedger {
  return () => {
    const ledger = new ShortLedger();
    const upgrade = (): void => void ledger.apply(Uint8Array.of(255));
    return Object.assign(ledger, { machineVersions: { oldest, newest }, upgrade });
  };
}

describe("A node with a persistent state machine", () => {
  for (const [name, run] of Object.entries(FILE_TRIALS)) {
    for (const seed of seedsOf(FILE_TRIAL_SEEDS)) {
      it(`discards files ${name}, seed ${seed}`, () => run(seed));
    }
  }

  for (const seed of seedsOf({ whole: 12, slice: 1 })) {
    it(`matches a reference model under random faults, seed ${seed}`, async () => {
      const machines = seed % 2 === 0
        ? { createMachine: () => new ShortLedger() }
        : { earlierReleases: [release(1, 1)], createMachine: release(1, 2) };
      await simulateStateMachine({ ...LEDGER_TEST, ...machines, createCommand, seed, seeds: 1 });
    });
  }
});

describe("simulateStateMachine", () => {
  it("detects a save without a sync", async () => {
    const createMachine = () => Object.assign(new ShortLedger(), { syncEntries: async () => {} });
    // Listing the faults stops the simulator from shrinking the failed run.
    const faults = Array.from({ length: 100 }, (_, at) => at + 1);
    await assert.rejects(simulateStateMachine({ ...LEDGER_TEST, createMachine, faults }), {
      name: "StateMachineSimulationError",
    });
  });
});
