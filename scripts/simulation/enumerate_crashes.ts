/**
 * Crashes at every call to the disk, with more crashes in a row than crash_points_test.ts tries.
 *
 * Usage: bun scripts/simulation/enumerate_crashes.ts [--operation WORD] [--crashes N]
 *
 * `--operation` selects the operations whose name contains WORD. `--crashes` limits the number of
 * consecutive crashes (default: 3). The search stops earlier if it finds no new disk state.
 */
import process from "node:process";
import { exploreCrashes } from "../../tests/kit/crash_points.ts";
import { logOperations } from "../../tests/core/storage/log/log_crash_operations.ts";
import { newcomerOperations } from "../../tests/server/repair/bootstrap_crash_operations.ts";
import { rejoining } from "../../tests/server/repair/rejoin_crash_operation.ts";
import { repairing } from "../../tests/server/repair/repair_crash_operation.ts";
import { storeOperations } from "../../tests/core/storage/store_crash_operations.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  operation: { type: "string", default: "" },
  crashes: { type: "string", default: "3" },
});
const crashesMax = readWholeNumber(values, "crashes");
for (
  const operation of [
    ...logOperations,
    ...storeOperations,
    rejoining,
    repairing,
    ...newcomerOperations,
  ]
) {
  if (!operation.name.includes(values.operation)) continue;
  const startMs = process.cpuUsage().user / 1000;
  const { calls, instants, crashes, states, crashesInARow } = await exploreCrashes(operation, {
    crashesMax,
  });
  const seconds = ((process.cpuUsage().user / 1000 - startMs) / 1000).toFixed(1);
  console.log(
    `${operation.name}: ${calls} calls, ${instants} instants, ${crashes} crashes, ` +
      `${states} different disks, up to ${crashesInARow} crashes in a row (${seconds} s)`,
  );
}
