/**
 * Runs the command line of this process on the real runtime.
 *
 * @module
 */
import type { HostProcess } from "../base/runtime/process.ts";
import { catalogue } from "./catalogue.ts";
import type { ProgramVersion } from "./command.ts";
import { LineSession } from "./line_session.ts";

export async function runCommandLine(host: HostProcess, program: ProgramVersion): Promise<void> {
  const session = new LineSession({
    host,
    catalogue,
    program,
    detectRuntime: async () => (await import("../adapters/detect.ts")).detectRuntime(),
    detectDialingRuntime: async () => (await import("../adapters/detect.ts")).detectCliRuntime(),
    connect: async (options) => (await import("./cluster_client.ts")).connectCluster(options),
    checkClientDates: async (runtime, files) =>
      (await import("./certificate_dates.ts")).checkClientDates(runtime, files),
  });
  const { exit } = await session.run(host.arguments, { print: true });
  host.setExitCode(exit);
}
