import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { runStages } from "../../scripts/test_runner/scheduler.ts";
import { oneFailed, onePassed, type Stage } from "../../scripts/test_runner/stage.ts";

const context = { root: ".", scratch: ".", coverage: { kind: "slice", number: 0 } } as const;
const schedule = { context, jobs: 2, onEnd: () => {} };

/** A stage whose parts record when they start and end. */
function recording(events: string[], parts: readonly string[], rest: Partial<Stage> = {}): Stage {
  return {
    name: parts[0]!,
    summary: "",
    tier: "quick",
    parts: () =>
      parts.map((part) => async () => {
        events.push(`+${part}`);
        await nextTurn();
        events.push(`-${part}`);
        return onePassed();
      }),
    ...rest,
  };
}

describe("runStages", () => {
  it("runs at most two parts of the stages at a time, and starts them in order", async () => {
    const events: string[] = [];
    await runStages([recording(events, ["a", "b"]), recording(events, ["c"])], schedule);
    assert.deepEqual(events.slice(0, 3), ["+a", "+b", "-a"]);
    assert.deepEqual(events.filter((event) => event.startsWith("+")), ["+a", "+b", "+c"]);
  });

  it("counts a part that is often idle as half a job", async () => {
    const events: string[] = [];
    const idle = recording(events, ["a", "b"], { isOftenIdle: true });
    await runStages([idle, recording(events, ["c", "d"])], schedule);
    assert.deepEqual(events.slice(0, 4), ["+a", "+b", "+c", "-a"]);
  });

  it("reports a stage once, with the results of all its parts", async () => {
    const ended: [string, number][] = [];
    await runStages([recording([], ["a", "b", "c"])], {
      ...schedule,
      onEnd: ({ name }, { passed }) => ended.push([name, passed]),
    });
    assert.deepEqual(ended, [["a", 3]]);
  });

  it("reports a failed part of a stage even if a later part passes", async () => {
    const parts = () => [oneFailed("Broken"), onePassed()].map((one) => () => Promise.resolve(one));
    const results = await runStages([recording([], ["a"], { parts })], schedule);
    assert.deepEqual([results.get("a")?.passed, results.get("a")?.failed], [1, 1]);
  });

  it("starts a stage after its dependencies, even if they failed", async () => {
    const events: string[] = [];
    const throwing = async () => {
      await nextTurn();
      events.push("-first");
      throw new Error("Broken");
    };
    const results = await runStages([
      recording(events, ["last"], { after: ["first"] }),
      recording(events, ["first"], { parts: () => [throwing] }),
    ], schedule);
    assert.deepEqual(events, ["-first", "+last", "-last"]);
    assert.equal(results.get("first")?.failed, 1);
    assert.match(results.get("first")?.output ?? "", /Broken/);
  });

  it("fails instead of waiting for a stage that has no parts", async () => {
    await assert.rejects(runStages([recording([], ["a"], { parts: () => [] })], schedule));
  });
});
