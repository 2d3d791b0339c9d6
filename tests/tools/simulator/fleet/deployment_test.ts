/** A failing seed prints its timeline and the command that replays it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { runDeployment } from "../../../../src/tools/simulator/fleet/deployment.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { DEPLOYMENT_SEEDS, HASTY_SEEDS, seedsOf } from "../../../kit/slice.ts";

async function passes(seed: number, isHasty: boolean): Promise<void> {
  const { result, lines } = (await runDeployment({ seed, isHasty }, { drain }))!;
  assert.ok(
    result.isOk,
    [`replay: raft simulate ${result.replay?.join(" ")}`, ...lines].join("\n"),
  );
  assert.equal(result.undecidedKeys, 0);
  const replaced = Object.entries(result.faults).filter(([kind]) => kind.startsWith("replaced_"));
  assert.ok(replaced.reduce((sum, [, count]) => sum + count, 0) >= 3, "machines were replaced");
}

describe("runDeployment", () => {
  for (const seed of seedsOf(DEPLOYMENT_SEEDS)) {
    it(`replaces every machine and loses nothing in seed ${seed}`, () => passes(seed, false));
  }

  for (const seed of seedsOf(HASTY_SEEDS)) {
    it(`halts safely if machines are replaced too fast in seed ${seed}`, () => passes(seed, true));
  }

  for (const seed of seedsOf({ whole: 2, slice: 0 })) {
    it(`replays seed ${seed} exactly, with or without microtask draining`, async () => {
      const options = { seed, isHasty: seed % 2 === 0 };
      assert.deepEqual(await runDeployment(options), await runDeployment(options, { drain }));
    });
  }

  it("stops early on request", async () => {
    const breathe = () => Promise.resolve(true);
    assert.equal(await runDeployment({ seed: 1, isHasty: false }, { drain, breathe }), null);
  });
});
