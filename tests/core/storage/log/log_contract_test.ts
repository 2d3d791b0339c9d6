import { StorageError } from "../../../../src/base/errors.ts";
import { MemoryLog } from "../../../../src/core/storage/log/memory_log.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { logContract, type LogWorld } from "../../../../src/tools/testing/log_contract.ts";
import { DATA_PATH, LogMachine } from "./simulated_log_machine.ts";

const SEGMENT_BYTES = 64 * 1024;

async function createMemoryWorld(): Promise<LogWorld> {
  let log = new MemoryLog();
  return {
    open: () => {
      log = log.crash();
      return Promise.resolve(log);
    },
    restart: () => {
      log = log.crash();
      return Promise.resolve(log);
    },
    failNextSync: () => log.failNextSync(new StorageError("Broken by a test")),
    run: (body) => body(),
    dispose: () => Promise.resolve(),
  };
}

let seed = 0;

async function createSimulatedWorld(): Promise<LogWorld> {
  seed += 1;
  const machine = new LogMachine(seed);
  const open = () => {
    const runtime = machine.runtime ?? machine.reboot();
    return SegmentedLog.open(runtime, {
      path: DATA_PATH,
      segmentBytes: SEGMENT_BYTES,
      create: true,
    });
  };
  return {
    open,
    restart: () => {
      machine.reboot();
      return open();
    },
    failNextSync: () => machine.failNextSync(),
    run: async (body) => {
      await machine.start();
      await machine.run(body);
    },
    dispose: () => Promise.resolve(),
  };
}

logContract({ name: "MemoryLog", createWorld: createMemoryWorld });
logContract({ name: "SegmentedLog on a simulated disk", createWorld: createSimulatedWorld });
