/**
 * Entry point of the `raft` executable, which runs a node or acts as a client.
 *
 * @module
 */
import {
  applyEngineSettings,
  restoreJitThresholds,
} from "./src/cli/host/process/engine_settings.ts";
import { disableTracing } from "./src/base/runtime/tracing.ts";
import { exitOnSignalsIfFirstProcess } from "./src/cli/host/process/first_process.ts";
import { sourceVersion } from "./src/cli/host/process/source_version.ts";
import { startTrimmedBinary } from "./src/cli/host/modules/trimmed_binary.ts";
import { exitOnUncaughtErrors } from "./src/cli/host/process/uncaught_errors.ts";
import { exitIfRuntimeUnsupported } from "./src/cli/host/process/unsupported_runtime.ts";

/**
 * Defined at build time (see scripts/build/build_constants.ts). Undefined if the CLI runs from
 * source.
 */
declare const RAFT_BUILD_VERSION: string | undefined;
declare const RAFT_BUILD_COMMIT: string | undefined;
/** True in a binary without Bun's command line (see scripts/release/compile_binary.ts). */
declare const RAFT_BUILD_TRIMMED: boolean | undefined;

async function runCommandLine(): Promise<void> {
  exitIfRuntimeUnsupported();
  // Call this before importing the rest of the CLI. It may re-execute the process with new JavaScript
  // engine settings, and every module would then be loaded twice.
  applyEngineSettings();
  restoreJitThresholds();
  exitOnUncaughtErrors();
  exitOnSignalsIfFirstProcess();
  disableTracing();

  const { main } = await import("./src/cli/main.ts");
  const { SystemProcess } = await import("./src/cli/host/system_process.ts");

  await main(new SystemProcess(), {
    version: typeof RAFT_BUILD_VERSION === "string"
      ? RAFT_BUILD_VERSION
      : sourceVersion(import.meta.url),
    commit: typeof RAFT_BUILD_COMMIT === "string" ? RAFT_BUILD_COMMIT : "unknown",
    library: (entry) => entry === "client" ? import("./client.ts") : import("./mod.ts"),
  });
}

const isTrimmed = typeof RAFT_BUILD_TRIMMED === "boolean" && RAFT_BUILD_TRIMMED;
const isChildProcess = isTrimmed && startTrimmedBinary();
if (!isChildProcess) await runCommandLine();
