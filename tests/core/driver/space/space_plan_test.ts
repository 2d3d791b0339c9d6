import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planSpace, type SpaceSizes } from "../../../../src/core/driver/space/space_plan.ts";

const MIB = 2 ** 20;

/** By default, the snapshot has 100 MiB and the log 80 MiB. All numbers are in MiB. */
function planFor(changes: Partial<SpaceSizes>, snapshotBytes = 100) {
  const sizes = {
    freeBytes: 200,
    logFreeBytes: changes.freeBytes ?? 200,
    scratchBytes: 0,
    otherBytes: 0,
    logBytes: 80,
    segmentBytes: 16,
    historyBytes: 0,
    shrinkTargetBytes: null,
    leaderStagedBytes: 0,
    changeBytes: null,
    incomingBytes: 0,
    isBlocked: false,
    hasDatabase: true,
    nextSnapshotBytes: snapshotBytes,
    storedSnapshotBytes: snapshotBytes,
    unwrittenBytes: null,
    saveBytes: 0,
    freeableLogBytes: 0,
    backlogBytes: 0,
    hasEstimate: true,
    classifiesWrites: true,
    hasSnapshotFailed: false,
    hasShrunk: false,
    canCompact: true,
    isApplying: false,
    wouldRestrictWrites: true,
    ...changes,
  };
  const scaled = Object.entries(sizes)
    .map(([name, value]) => [name, typeof value === "number" ? value * MIB : value]);
  const snapshot = { bytesMin: snapshotBytes * MIB, bytesMax: snapshotBytes * MIB };
  return planSpace({ ...Object.fromEntries(scaled), snapshot });
}

describe("the plan for disk space", () => {
  it("takes a snapshot on a blocked node, and frees scratch only if that snapshot needs it", () => {
    const stepsAt = (freeBytes: number) => {
      const plan = planFor({ isBlocked: true, freeBytes, scratchBytes: 60 });
      return [plan.needsSnapshot, plan.releasesScratch, plan.waivedReserveBytes];
    };
    assert.deepEqual([stepsAt(120), stepsAt(90)], [[true, false, null], [true, true, null]]);
  });

  it("waives the reserve if waiting cannot help", () => {
    const isWaived = (sizes: Partial<SpaceSizes>) => planFor(sizes).waivedReserveBytes === 0;
    assert.ok(isWaived({ freeBytes: 99 }), "the snapshot does not fit");
    assert.ok(isWaived({ logFreeBytes: 50 }), "the log is on a smaller disk");
    const blocked = { freeBytes: 110, isBlocked: true, canCompact: false };
    assert.ok(isWaived(blocked), "nothing is left to compact");
    assert.ok(!isWaived({ ...blocked, isApplying: true }), "a later snapshot can compact");
  });

  it("keeps no margin on a disk that has no space for it beside the shortest log", () => {
    const margins = [80, 20].map((logBytes) => planFor({ freeBytes: 110, logBytes }).marginBytes);
    assert.deepEqual(margins, [32 * MIB, 0]);
  });

  it("finds a node overdrawn only if its log is to blame", () => {
    const isOverdrawn = (sizes: Partial<SpaceSizes>) =>
      planFor({ freeBytes: 60, ...sizes }).isOverdrawn;
    assert.ok(isOverdrawn({}));
    assert.ok(!isOverdrawn({ logBytes: 30 }), "the state has outgrown the disk");
    assert.ok(!isOverdrawn({ otherBytes: 100 }), "other files have taken the space");
    assert.ok(!isOverdrawn({ otherBytes: Infinity }), "the other files are unknown");
    assert.ok(!isOverdrawn({ shrinkTargetBytes: 30 }), "the snapshot after the shrink fits");
  });

  it("finds a node overdrawn in its last three segments, whatever has filled the disk", () => {
    const isOverdrawn = (sizes: Partial<SpaceSizes>) =>
      planFor({ freeBytes: 47, otherBytes: 400, ...sizes }).isOverdrawn;
    assert.ok(isOverdrawn({}));
    assert.ok(isOverdrawn({ otherBytes: 0, logBytes: 16, canCompact: false }));
    assert.ok(isOverdrawn({ freeBytes: 90, segmentBytes: 32 }));
    assert.ok(!isOverdrawn({ freeBytes: 48 }));
    assert.ok(!isOverdrawn({ shrinkTargetBytes: 30 }), "the snapshot after the shrink fits");
  });

  it("attempts a snapshot if nothing else shows whether it fits", () => {
    const begins = (sizes: Partial<SpaceSizes>) => planFor(sizes).beginsSnapshot;
    assert.ok(begins({ freeBytes: 120, nextSnapshotBytes: 150 }), "the state may have grown");
    assert.ok(begins({ freeBytes: 40, hasEstimate: false }), "the state may have shrunk");
    assert.ok(!begins({ freeBytes: 40 }));
  });

  it("keeps the snapshot possible after other files on a node that the leader does not protect", () => {
    const sizes = { freeBytes: 60, otherBytes: 70 };
    assert.equal(planFor(sizes).waivedReserveBytes, 0);
    assert.equal(planFor({ ...sizes, wouldRestrictWrites: false }).waivedReserveBytes, 46 * MIB);
  });

  for (const segmentBytes of [16, 64]) {
    it(`finds a typed node overdrawn one segment of ${segmentBytes} MiB before its log stops`, () => {
      const sizes = { segmentBytes, classifiesWrites: false, wouldRestrictWrites: false };
      const stateAt = (headroomBytes: number): string => {
        // The snapshot needs 1,000 MiB, and the other files have 500.
        const freeBytes = 500 + headroomBytes;
        const plan = planFor({ ...sizes, freeBytes, otherBytes: 500, logBytes: 600 }, 1_000);
        const fitsSegment = (freeBytes - segmentBytes) * MIB >= plan.waivedReserveBytes!;
        return !fitsSegment ? "stopped" : plan.isOverdrawn ? "overdrawn" : "writing";
      };
      const stopsBelow = 16 + segmentBytes;
      const states = [segmentBytes, segmentBytes - 1, 0, -1].map((at) => stateAt(stopsBelow + at));
      assert.deepEqual(states, ["writing", "overdrawn", "overdrawn", "stopped"]);
    });
  }

  it("takes a snapshot before a change that would use its space, unless it is a shrink", () => {
    assert.ok(!planFor({ changeBytes: 60 }).needsSnapshot);
    assert.ok(planFor({ changeBytes: 80 }).needsSnapshot);
    assert.ok(!planFor({ changeBytes: 80, shrinkTargetBytes: 30 }).needsSnapshot);
  });

  it("lets the leader's change finish if a snapshot would end it, and still fits afterwards", () => {
    const blocked = { isBlocked: true, freeBytes: 80, scratchBytes: 30 };
    assert.equal(planFor({ ...blocked, leaderStagedBytes: 20 }).waivedReserveBytes, 0);
    assert.ok(planFor({ ...blocked, leaderStagedBytes: 5 }).releasesScratch);
  });

  it("ends no shrink of the leader for the sake of the reserve", () => {
    const shrink = { freeBytes: 20, scratchBytes: 81, leaderStagedBytes: 5, shrinkTargetBytes: 30 };
    assert.equal(planFor(shrink).waivedReserveBytes, 0);
    assert.ok(!planFor({ ...shrink, isBlocked: true }).releasesScratch);
  });

  it("stops writes and frees scratch if a running snapshot would run out of space", () => {
    const plan = planFor({ unwrittenBytes: 50, freeBytes: 95, scratchBytes: 60 });
    assert.deepEqual([plan.needsSnapshot, plan.releasesScratch], [true, true]);
  });
});
