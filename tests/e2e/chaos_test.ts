/** No write is lost during concurrent membership changes, leadership transfers and crashes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SEED as seed, valuesOf } from "../kit/slice.ts";
import { runChaos } from "./kit/chaos.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";

/** The count for a full or a reduced test run. `scripts/cluster/chaos.ts` uses higher counts. */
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
