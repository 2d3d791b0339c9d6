import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GarbageCollector } from "../../../src/base/runtime/garbage_collector.ts";
import { ManualClock } from "../../kit/manual_clock.ts";
import { ManualMemory, MIB } from "../../kit/manual_memory.ts";

describe("GarbageCollector", () => {
  it("discards compiled code every few seconds, and only if a collection has left little memory", () => {
    const clock = new ManualClock();
    let discardCount = 0;
    const memory = Object.assign(new ManualMemory(256 * MIB), {
      discardCompiledCode: () => void (discardCount += 1),
    });
    const collector = new GarbageCollector(clock, memory);
    const counts: number[] = [];
    for (const liveMib of [200, 220, 220, 220]) {
      memory.liveBytes = () => liveMib * MIB;
      memory.garbageBytes = 30 * MIB;
      collector.collect();
      counts.push(discardCount);
      clock.advance(clock.atMs + 2_000);
    }
    assert.deepEqual(counts, [0, 1, 1, 2]);
  });
});
