import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RefinedUptime } from "../../../../src/cli/host/process/uptime_clock.ts";

const BOOT_WALL_MS = 1_000_000_000;
const HOUR_MS = 3_600_000;

/** Reads the clock at the true uptime `atMs`. */
function read(clock: RefinedUptime, atMs: number, { sleptMs = 0, wallStepMs = 0 } = {}): number {
  return clock.uptimeMs({
    coarseUptimeMs: atMs - atMs % 1_000,
    wallMs: BOOT_WALL_MS + atMs + wallStepMs,
    monotonicMs: atMs - sleptMs,
  });
}

describe("RefinedUptime", () => {
  it("counts milliseconds and sleep, and agrees with a process that starts later", () => {
    const clock = new RefinedUptime(BOOT_WALL_MS);
    for (const atMs of [5_300, 5_999, 6_001]) assert.equal(read(clock, atMs), atMs);
    assert.equal(read(clock, 60_250, { sleptMs: 50_000 }), 60_250);
    assert.equal(read(new RefinedUptime(clock.bootWallMs), 60_250), 60_250);
  });

  it("keeps running and counts sleep after the time is set back", () => {
    const clock = new RefinedUptime(BOOT_WALL_MS);
    read(clock, 5_300);
    assert.equal(read(clock, 5_400, { wallStepMs: -HOUR_MS }), 5_400);
    assert.equal(read(clock, 60_000, { wallStepMs: -HOUR_MS, sleptMs: 50_000 }), 59_000);
  });

  it("stays within a second of the uptime if the time is set forward", () => {
    assert.equal(read(new RefinedUptime(BOOT_WALL_MS), 5_400, { wallStepMs: HOUR_MS }), 6_000);
  });
});
