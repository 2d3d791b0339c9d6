/**
 * Recovery must make data durable before it trusts it. The page cache can hold unsynced writes of a
 * killed process, or pages that the kernel marked clean after a failed sync.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HardStateFile } from "../../../../src/core/storage/directory/hard_state_file.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { readRange, syncLog } from "../../../../src/tools/testing/log_contract.ts";
import { DATA_PATH, LogMachine } from "./simulated_log_machine.ts";
import { appendTestEntries } from "./append_durably.ts";

const OPTIONS = { path: DATA_PATH, segmentBytes: 64 * 1024, create: true };
const STATE_PATH = `${DATA_PATH}/hard_state`;

/** Each seed gives a different disk state after the power loss. */
const SEEDS = 20;

type Ending = "kill before the sync" | "failed sync";

/** Appends entries whose sync never succeeds. */
async function leaveUnsynced(machine: LogMachine, ending: Ending): Promise<void> {
  await machine.run(async () => {
    const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
    await appendTestEntries(log, { firstIndex: 1, count: 3, term: 1 });
    log.append(createBatch({ firstIndex: 4, count: 2, term: 1 }));
    if (ending === "failed sync") {
      machine.disk.failNextSync();
      await assert.rejects(syncLog(log));
    } else {
      // The write happens immediately. The kill interrupts the sync.
      log.sync(() => {});
    }
  });
}

describe("recovery of unsynced data", () => {
  for (const ending of ["kill before the sync", "failed sync"] as const) {
    it(`makes the recovered entries durable after a ${ending}`, async () => {
      for (let seed = 1; seed <= SEEDS; seed += 1) {
        const machine = await LogMachine.started(`${ending} ${seed}`);
        await leaveUnsynced(machine, ending);
        machine.restartProcess();
        let trusted = 0;
        await machine.run(async () => {
          const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
          trusted = log.lastIndex;
        });
        assert.ok(trusted >= 3, `entries up to 3 were synced, found ${trusted}`);
        await machine.rebootAndRun(async (runtime) => {
          const log = await SegmentedLog.open(runtime, OPTIONS);
          assert.equal(log.lastIndex, trusted);
          await readRange(log, 1, trusted);
        });
      }
    });

    it(`makes the recovered hard state durable after a ${ending}`, async () => {
      for (let seed = 1; seed <= SEEDS; seed += 1) {
        const machine = await LogMachine.started(`hard state ${ending} ${seed}`);
        await machine.run(async () => {
          await HardStateFile.create(machine.runtime!, STATE_PATH);
          const file = await HardStateFile.open(machine.runtime!, STATE_PATH);
          if (ending === "failed sync") machine.disk.failNextSync();
          const saved = file.save({ currentTerm: 7, votedFor: 2 });
          if (ending === "failed sync") await assert.rejects(saved);
        });
        machine.restartProcess();
        let trusted = 0;
        await machine.run(async () => {
          const file = await HardStateFile.open(machine.runtime!, STATE_PATH);
          trusted = file.state.currentTerm;
        });
        await machine.rebootAndRun(async (runtime) => {
          const file = await HardStateFile.open(runtime, STATE_PATH);
          assert.equal(file.state.currentTerm, trusted);
        });
      }
    });
  }
});
