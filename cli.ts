/**
 * Entry point of the `raft` executable, which runs a node or acts as a client.
 *
 * @module
 */
import {
  applyEngineSettings,
  restoreJitThresholds,
} from "./src/base/runtime/shared/engine_settings.ts";
import { exitOnUncaughtErrors } from "./src/base/runtime/shared/uncaught_errors.ts";
import { exitIfRuntimeUnsupported } from "./src/base/runtime/shared/unsupported_runtime.ts";

/**
 * Defined at build time (see scripts/build/build_constants.ts). Undefined if the CLI runs from
 * source.
 */
declare const RAFT_BUILD_VERSION: string | undefined;
declare const RAFT_BUILD_COMMIT: string | undefined;

exitIfRuntimeUnsupported();
// Call this before importing the rest of the CLI. It may re-execute the process with new JavaScript
// engine settings, and every module would then be loaded twice.
applyEngineSettings();
restoreJitThresholds();
exitOnUncaughtErrors();

const { main } = await import("./src/tools/cli/main.ts");
const { SystemProcess } = await import("./src/base/runtime/shared/system_process.ts");

await main(new SystemProcess(), {
  version: typeof RAFT_BUILD_VERSION === "string" ? RAFT_BUILD_VERSION : "0.0.0-source",
  commit: typeof RAFT_BUILD_COMMIT === "string" ? RAFT_BUILD_COMMIT : "unknown",
  library: (entry) => entry === "client" ? import("./client.ts") : import("./mod.ts"),
});
