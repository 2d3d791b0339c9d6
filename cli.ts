/**
 * The executable `raft`: runs a node or acts as a client.
 *
 * @module
 */
import {
  applyEngineSettings,
  endReluctanceToCompile,
} from "./src/base/runtime/shared/engine_settings.ts";
import { endAtUncaughtErrors } from "./src/base/runtime/shared/uncaught_errors.ts";
import { exitIfRuntimeUnsupported } from "./src/base/runtime/shared/unsupported_runtime.ts";

/** Set by scripts/compile.ts; not defined when this runs from source. */
declare const RAFT_BUILD_VERSION: string | undefined;
declare const RAFT_BUILD_COMMIT: string | undefined;

exitIfRuntimeUnsupported();
// Before anything is loaded: where it does something, this process begins anew.
applyEngineSettings();
endReluctanceToCompile();
endAtUncaughtErrors();

const { main } = await import("./src/tools/cli/main.ts");
const { SystemProcess } = await import("./src/base/runtime/shared/system_process.ts");

await main(new SystemProcess(), {
  version: typeof RAFT_BUILD_VERSION === "string" ? RAFT_BUILD_VERSION : "0.0.0-source",
  commit: typeof RAFT_BUILD_COMMIT === "string" ? RAFT_BUILD_COMMIT : "unknown",
  library: () => import("./mod.ts"),
});
