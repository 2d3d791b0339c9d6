/** Log operations for the crash point tests. */
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import type { CrashOperation } from "../../../kit/crash_points.ts";
import {
  checkFound,
  emptyTimelines,
  growing,
  GROWN_SEGMENT_BYTES,
  openLog,
  readLog,
  runScript,
  type Script,
  scripts,
} from "./log_script.ts";
import { DATA_PATH } from "./simulated_log_machine.ts";
import { appendTestEntries } from "./append_durably.ts";

export const logOperations: readonly CrashOperation[] = [
  ...Object.entries(scripts).map(([name, script]) => logOperation(name, script)),
  logOperation("grow the segments", growing, GROWN_SEGMENT_BYTES),
];

function logOperation(name: string, script: Script, segmentBytes?: number): CrashOperation {
  return {
    name,
    prepare: makeDataDirectory,
    run: async (runtime, promise) => {
      const timelines = emptyTimelines();
      promise(() => JSON.stringify(timelines));
      await runScript(await openLog(runtime, segmentBytes), script, timelines);
    },
    recover: async (runtime) => {
      const log = await openLog(runtime, segmentBytes);
      return async () => JSON.stringify(await readLog(log));
    },
    check: (found, promise) => checkFound(JSON.parse(found), JSON.parse(promise)),
    resume: async (runtime) => {
      const log = await openLog(runtime, segmentBytes);
      await appendTestEntries(log, { firstIndex: log.lastIndex + 1, count: 1, term: 99 });
      return JSON.stringify(await readLog(log));
    },
  };
}

/** Creates the data directory, because the log does not create it. */
export async function makeDataDirectory({ files }: Runtime): Promise<void> {
  await files.makeDirectory(DATA_PATH);
  await files.syncDirectory("/");
}
