import { describe, it } from "node:test";
import { REPLAY_SEEDS, seedsOf } from "../../kit/slice.ts";
import { runReplay } from "./replay_run.ts";
import { DEPLOYMENTS, runWitnessEdit } from "./witness_edit_run.ts";

describe("restarts of a typed state machine in the simulator", () => {
  for (const seed of seedsOf(REPLAY_SEEDS)) {
    it(`raise an alarm only for an edited handler with seed ${seed}`, () => runReplay(seed));
    const deployment = DEPLOYMENTS[seed % DEPLOYMENTS.length]!;
    it(`keep acknowledged state with a witness with seed ${seed}`, () =>
      runWitnessEdit(seed, deployment));
  }
});
