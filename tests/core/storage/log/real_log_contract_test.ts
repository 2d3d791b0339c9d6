import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { logContract, type LogWorld } from "../../../../src/tools/testing/log_contract.ts";
import { createRealDirectory } from "../real_log_directory.ts";

const SEGMENT_BYTES = 64 * 1024;

async function createRealWorld(): Promise<LogWorld> {
  const { path, runtime, failNextSync, dispose } = await createRealDirectory();
  const open = () =>
    SegmentedLog.open(runtime, { path, segmentBytes: SEGMENT_BYTES, create: true });
  return {
    open,
    restart: async (log) => {
      await log.close();
      return open();
    },
    failNextSync: () => failNextSync(),
    run: (body) => body(),
    dispose,
  };
}

logContract({ name: "SegmentedLog on a real disk", createWorld: createRealWorld });
