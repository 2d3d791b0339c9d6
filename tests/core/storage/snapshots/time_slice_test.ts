/** Tests how background work shares the CPU. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { TimeSlice } from "../../../../src/core/storage/snapshots/snapshot_writer.ts";

/** Returns the sleeps after slices of 2 ms, which follow one wait for the disk. */
async function sleepsAfterWait(waitMs: number, sliceCount: number): Promise<number[]> {
  let nowMs = 0;
  const sleeps: number[] = [];
  const clock = {
    nowMs: () => nowMs,
    defer: (callback: () => void) => queueMicrotask(callback),
    setTimer(callback: () => void, delayMs: number) {
      sleeps.push(delayMs);
      nowMs += delayMs;
      queueMicrotask(callback);
    },
  };
  const slice = new TimeSlice(clock as never);
  await slice.waitFor(Promise.resolve().then(() => void (nowMs += waitMs)));
  for (let count = 0; count < sliceCount; count += 1) {
    nowMs += 2;
    await slice.sleep();
  }
  return sleeps;
}

describe("TimeSlice", () => {
  it("sleeps twice as long as it works", async () => {
    assert.deepEqual(await sleepsAfterWait(0, 3), [4, 4, 4]);
  });

  it("counts a wait for the disk as sleep, but only once", async () => {
    assert.deepEqual(await sleepsAfterWait(6, 3), [2, 4]);
  });
});
