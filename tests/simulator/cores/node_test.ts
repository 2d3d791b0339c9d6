import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Effects, TimerChange } from "../../../src/consensus/effects.ts";
import { configurationOf } from "../../../src/simulator/cores/log.ts";
import { CoreNode } from "../../../src/simulator/cores/node.ts";

describe("CoreNode", () => {
  for (const freezesEffects of [true, false]) {
    const mode = freezesEffects ? "with" : "without";
    it(`detects an addition to a record of effects that was taken, ${mode} freezing`, () => {
      const node = new CoreNode({ id: 1, configuration: configurationOf([1, 2]), freezesEffects });
      const takeEffects = node.core.takeEffects.bind(node.core);
      let taken: Effects | undefined;
      node.core.takeEffects = () => taken = takeEffects();
      node.perform();
      assert.throws(() => {
        (taken!.timers as TimerChange[]).push({ timer: "election", armed: true });
        node.perform();
      }, { name: freezesEffects ? "TypeError" : "AssertionError" });
    });
  }
});
