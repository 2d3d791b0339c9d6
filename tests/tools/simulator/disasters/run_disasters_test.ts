/** A failing seed prints its timeline and the command that replays it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { runDisasters } from "../../../../src/tools/simulator/disasters/run_disasters.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { DISASTER_SEEDS, seedsOf } from "../../../kit/slice.ts";

/** A restored cluster is lost after its first backup was written, but before it was verified. */
const UNVERIFIED_FIRST_BACKUP_SEED = 4948215;

describe("runDisasters", () => {
  for (const seed of [...seedsOf(DISASTER_SEEDS), UNVERIFIED_FIRST_BACKUP_SEED]) {
    it(`keeps every invariant in seed ${seed}`, async () => {
      const { result, lines } = (await runDisasters(seed, { drain }))!;
      const replay = `replay: raft simulate ${result.replay?.join(" ")}`;
      assert.ok(result.isOk, [replay, ...lines].join("\n"));
    });
  }

  for (const seed of seedsOf({ whole: 2, slice: 0 })) {
    it(`replays seed ${seed} exactly`, async () => {
      assert.deepEqual(await runDisasters(seed), await runDisasters(seed, { drain }));
    });
  }

  it("stops early and returns null if the `breathe` callback asks it to stop", async () => {
    assert.equal(await runDisasters(1, { drain, breathe: () => Promise.resolve(true) }), null);
  });
});
