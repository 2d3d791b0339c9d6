/**
 * Injects a crash at every disk call of each operation on a data directory, and at every call of
 * its recovery. See tests/kit/crash_points.ts for the invariants.
 * `scripts/simulation/enumerate_crashes.ts` tries more consecutive crashes.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { printCounts } from "../../kit/counted.ts";
import { exploreCrashes } from "../../kit/crash_points.ts";
import { logOperations } from "./log/log_crash_operations.ts";
import { newcomerOperations } from "../../server/repair/bootstrap_crash_operations.ts";
import { rejoining } from "../../server/repair/rejoin_crash_operation.ts";
import { repairing } from "../../server/repair/repair_crash_operation.ts";
import { storeOperations } from "./store_crash_operations.ts";
import { sliceOf } from "../../kit/slice.ts";

const CRASHES_IN_A_ROW = 2;

const operations = [
  ...logOperations,
  ...storeOperations,
  rejoining,
  repairing,
  ...newcomerOperations,
];

describe("crash points", () => {
  for (const operation of sliceOf(operations, { oneIn: 11 })) {
    it(`lose no acknowledged data: ${operation.name}`, async () => {
      const counts = await exploreCrashes(operation, { crashesMax: CRASHES_IN_A_ROW });
      printCounts(`crash points, up to ${CRASHES_IN_A_ROW} in a row: ${operation.name}`, {
        "calls to the disk": counts.calls,
        "instants of them and of recoveries": counts.instants,
        "crashes": counts.crashes,
        "different disks, each recovered": counts.states,
      });
      assert.ok(counts.calls > 20, `only ${counts.calls} calls`);
      assert.ok(counts.states > 10, `only ${counts.states} states`);
    });
  }
});
