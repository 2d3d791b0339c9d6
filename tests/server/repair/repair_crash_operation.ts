/**
 * Crash test operation: an operator cuts a damaged tail off the log. If a crash interrupts the cut,
 * the operator runs it again.
 */
import assert from "node:assert/strict";
import { BadDataError } from "../../../src/base/errors.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import type { SegmentedLog } from "../../../src/core/storage/log/segmented_log.ts";
import { cutTail } from "../../../src/server/repair/cut_tail.ts";
import { payloadFillByte } from "../../../src/tools/testing/log_batches.ts";
import type { CrashOperation } from "../../kit/crash_points.ts";
import { INTACT_ENTRIES, writeDamagedLog } from "../../core/storage/log/damaged_log.ts";
import { openLog } from "../../core/storage/log/log_script.ts";
import { DATA_PATH } from "../../core/storage/log/simulated_log_machine.ts";
import { appendTestEntries } from "../../core/storage/log/append_durably.ts";

const DIRECTORY = { path: DATA_PATH, nodeId: 4, segmentBytes: 64 * 1024 };
const TERM = 5;
/** The byte that fills the removed entry, except for the flipped bits. */
const LOST_BYTE = payloadFillByte(INTACT_ENTRIES + 1, TERM);
const LOST_BYTES = 100 - 1;

const cut = (runtime: Runtime) => cutTail(runtime, DATA_PATH, { shouldCut: () => true });

/** Opens the log. If it is still damaged, repeats the cut first. */
async function openRepaired(runtime: Runtime): Promise<SegmentedLog> {
  try {
    return await openLog(runtime);
  } catch (error) {
    assert.ok(error instanceof BadDataError, String(error));
    await cut(runtime);
    return await openLog(runtime);
  }
}

/** True if a file in `cut/` holds a complete copy of the removed entry. */
async function isTailSaved({ files }: Runtime): Promise<boolean> {
  for (const name of await files.readDirectory(`${DATA_PATH}/cut`)) {
    const file = await files.open(`${DATA_PATH}/cut/${name}`, "read");
    const bytes = new Uint8Array(await file.size());
    await file.read(bytes, 0);
    await file.close();
    if (bytes.filter((byte) => byte === LOST_BYTE).length >= LOST_BYTES) return true;
  }
  return false;
}

/** After any crash, the log has exactly the intact entries, and the cut tail has a full copy. */
export const repairing: CrashOperation = {
  name: "cut a damaged tail off the log",
  prepare: async (runtime) => {
    const directory = await openDataDirectory(runtime, DIRECTORY);
    await writeDamagedLog(runtime, { directory, term: TERM });
    await directory.close();
  },
  run: async (runtime, promise) => {
    promise(() => String(INTACT_ENTRIES));
    assert.notEqual(await cut(runtime), null);
  },
  recover: async (runtime) => {
    const log = await openRepaired(runtime);
    const { lastIndex } = log;
    await log.close();
    return async () => `${lastIndex} ${await isTailSaved(runtime) ? "kept" : "gone"}`;
  },
  check: (found, promise) => assert.equal(found, `${promise} kept`),
  resume: async (runtime) => {
    const log = await openRepaired(runtime);
    const firstIndex = log.lastIndex + 1;
    await appendTestEntries(log, { firstIndex, count: 1, term: TERM + 1 });
    await log.close();
    return `${firstIndex} kept`;
  },
};
