/** Opens a data directory whose folders are on different file systems. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, StorageError } from "../../../../src/base/errors.ts";
import { FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { ONE_FILE_SYSTEM_FIX } from "../../../../src/core/storage/storage_advice.ts";
import { appendTestEntries } from "./append_durably.ts";
import { DATA_PATH, LogMachine } from "./simulated_log_machine.ts";

function openLog(runtime: Runtime, create = false): Promise<SegmentedLog> {
  return SegmentedLog.open(runtime, { path: DATA_PATH, segmentBytes: 65_536, create });
}

async function machineWithLog(): Promise<LogMachine> {
  const machine = await LogMachine.started("layout");
  await machine.run(async (runtime) => {
    const log = await openLog(runtime, true);
    await appendTestEntries(log, { firstIndex: 1, count: 3, term: 1 });
    await log.close();
  });
  return machine;
}

function listFolders({ disk }: LogMachine): string[][] {
  return [disk.list("/data/log"), disk.list("/data/spare")];
}

async function assertOpens(runtime: Runtime): Promise<void> {
  const log = await openLog(runtime);
  assert.equal(log.lastIndex, 3);
  await log.close();
}

describe("The layout of a data directory", () => {
  it("is refused without a change if a spare cannot be renamed into the log", async () => {
    const machine = await machineWithLog();
    const before = listFolders(machine);
    machine.disk.faults.onCall = ({ kind, path }) =>
      kind === "rename" ? new FileError("EXDEV", path, "Cannot rename across devices") : "ok";
    await machine.run((runtime) =>
      assert.rejects(openLog(runtime), (error) => {
        // A BadDataError would make the autopilot consider a repair.
        assert.ok(error instanceof StorageError);
        assert.deepEqual(error.fix, [ONE_FILE_SYSTEM_FIX]);
        return true;
      })
    );
    assert.deepEqual(listFolders(machine), before);
  });

  it("is accepted if the disk is too full for the test file", async () => {
    const machine = await machineWithLog();
    machine.disk.faults.onCall = ({ kind, path }) =>
      kind === "open" && path.endsWith(".spare") ? new FileError("ENOSPC", path, "Full") : "ok";
    await machine.run(assertOpens);
  });

  it("has no test file left after a crash during the test and another start", async () => {
    for (let call = 1; call <= 10; call += 1) {
      const machine = await machineWithLog();
      await machine.runWithCrash({ call, kind: "kill" }, assertOpens);
      await machine.run(assertOpens);
      assert.ok(!listFolders(machine).flat().includes("0.spare"));
    }
  });

  it("is refused at the first start if a disk is mounted at the log folder", async () => {
    const machine = await LogMachine.started("first start");
    await machine.run(async (runtime) => {
      await runtime.files.makeDirectory("/data/log/lost+found");
      await assert.rejects(
        openDataDirectory(runtime, { path: DATA_PATH, nodeId: 1 }),
        (error) => error instanceof BadDataError && error.fix.includes(ONE_FILE_SYSTEM_FIX),
      );
    });
    assert.deepEqual(machine.disk.list(DATA_PATH), ["log"]);
  });
});
