/** Checks the guarantees of timers, effects and live queries during crashes and partitions. */
import { describe, it } from "node:test";
import { AGENDA_SEEDS, seedsOf } from "../../kit/slice.ts";
import { runLedger } from "./ledger_run.ts";

describe("timers, effects and live queries in the simulator", () => {
  for (const seed of seedsOf(AGENDA_SEEDS)) {
    it(`keep their guarantees with seed ${seed}`, async () => void await runLedger(seed));
  }
});
