/** Nothing is lost while members change, leadership moves and nodes crash, all at the same time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SEED as seed, valuesOf } from "../kit/slice.ts";
import { runChaos } from "./kit/chaos.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";

/** How often something is done; `scripts/chaos.ts` does more of all of this. */
const times = (whole: number, slice: number): number => valuesOf({ whole, slice }).numRuns;

describe("chaos", () => {
  it("keeps every acknowledged write", { timeout: TEST_TIMEOUT_MS }, async () => {
    const wanted = { joining: times(2, 1), transfers: times(4, 1), kills: times(4, 2) };
    const installations = times(2, 1);
    const report = await runChaos({
      ...wanted,
      installations,
      seed: `chaos ${seed}`,
      killEveryMs: 4_000,
      leastMs: 0,
      snapshotEvery: 50,
      writes: 2,
      pauseMs: 20,
    });
    const { kills, transfers, elections, snapshots, writes, increments } = report;
    assert(kills >= wanted.kills, `${kills} crashes`);
    assert.equal(transfers, wanted.transfers);
    assert(elections > transfers, `${elections} elections`);
    assert(snapshots.taken >= 3, `${snapshots.taken} snapshots were taken`);
    assert(snapshots.installed >= installations, `${snapshots.installed} were installed`);
    assert(writes.applied > 0 && increments.applied > 0, JSON.stringify({ writes, increments }));
  });
});
