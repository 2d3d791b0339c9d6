/** For crashes, see crash_points_test.ts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { StorageError } from "../../../src/base/errors.ts";
import { SegmentedLog } from "../../../src/core/storage/log/segmented_log.ts";
import { readRange, syncLog } from "../../../src/tools/testing/log_contract.ts";
import { DATA_PATH, LogMachine } from "./log/simulated_log_machine.ts";
import { appendTestEntries } from "./log/append_durably.ts";

const OPTIONS = { path: DATA_PATH, segmentBytes: 64 * 1024, create: true };

const appendOne = (log: SegmentedLog, firstIndex: number, payloadBytes: number) =>
  appendTestEntries(log, { firstIndex, count: 1, term: 1, payloadBytes });

describe("SegmentedLog on a full disk", () => {
  it("fails, and recovers all durable entries once space is free", async () => {
    const machine = await LogMachine.started(1, { capacityBytes: 150_000 });
    let durable = 0;
    await machine.run(async () => {
      const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
      const fill = async () => {
        for (let index = 1; index < 100; index += 1) {
          await appendOne(log, index, 5_000);
          durable = index;
        }
      };
      await assert.rejects(fill(), StorageError);
      await assert.rejects(syncLog(log), StorageError);
      await log.close();
    });
    assert.ok(durable >= 20 && durable < 40, `${durable} entries are durable`);
    machine.disk.faults.capacityBytes = Infinity;
    await machine.rebootAndRun(async (runtime) => {
      const log = await SegmentedLog.open(runtime, OPTIONS);
      assert.equal(log.lastIndex, durable);
      await readRange(log, 1, durable);
      await log.close();
    });
  });
});

describe("SegmentedLog.firstIndexWithin", () => {
  it("returns the first index that fits in the given number of file bytes", async () => {
    const machine = await LogMachine.started(1);
    await machine.run(async () => {
      const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
      // Each segment holds six entries, so segments start at 1, 7, 13 and 19.
      for (let index = 1; index <= 20; index += 1) {
        await appendOne(log, index, 10_000);
      }
      const { segmentBytes } = OPTIONS;
      assert.equal(log.usage.segments, 4);
      assert.equal(log.firstIndexWithin(20, 0), 19);
      assert.equal(log.firstIndexWithin(20, segmentBytes - 1), 19);
      assert.equal(log.firstIndexWithin(20, segmentBytes), 13);
      assert.equal(log.firstIndexWithin(14, segmentBytes), 7);
      assert.equal(log.firstIndexWithin(20, 9 * segmentBytes), 1);
      await log.close();
    });
  });
});
