/** Checks the guarantees of timers, effects and live queries during crashes and partitions. */
import { describe, it } from "node:test";
import { AGENDA_SEEDS, seedsOf } from "../../kit/slice.ts";
import { runBilling } from "./billing_run.ts";
import { runLedger } from "./ledger_run.ts";

/** A stale subscriber loses all of its connections, and its preferred node stays down. */
const DEAD_NODE_SEED = 1128;

describe("timers, effects and live queries in the simulator", () => {
  for (const seed of new Set([...seedsOf(AGENDA_SEEDS), DEAD_NODE_SEED])) {
    it(`keep their guarantees with seed ${seed}`, async () => void await runLedger(seed));
  }

  for (const seed of [...seedsOf(AGENDA_SEEDS)].slice(0, 6)) {
    it(`keep them if pauses interrupt handlers, with seed ${seed}`, async () => {
      await runLedger(seed, ["pause", "pause", "pause", "kill"]);
    });
  }
});

describe("retries, cancellations, pauses and a restore in the simulator", () => {
  for (const seed of seedsOf(AGENDA_SEEDS)) {
    it(`repeat no timer or charge with seed ${seed}`, async () => void await runBilling(seed));
  }
});
