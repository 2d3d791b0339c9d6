/**
 * Entry point of the `raft` executable, which runs a node or acts as a client.
 *
 * @module
 */
import process from "node:process";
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
/** True in a binary without Bun's command line (see scripts/release/compile_binary.ts). */
declare const RAFT_BUILD_TRIMMED: boolean | undefined;

/** A trimmed binary rejects `BUN_BE_BUN`, so script_process.ts starts it with this argument. */
const SCRIPT_ARGUMENT = "--internal-script";

function runScript(script: string): void {
  restoreJitThresholds(true);
  new Function(script)();
}

async function runCommandLine(): Promise<void> {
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
}

const isTrimmed = typeof RAFT_BUILD_TRIMMED === "boolean" && RAFT_BUILD_TRIMMED;
// A global also reaches a second copy of the library that a user's state machine imports.
if (isTrimmed) Reflect.set(globalThis, Symbol.for("raft.scriptArgument"), SCRIPT_ARGUMENT);
const script = isTrimmed && process.argv[2] === SCRIPT_ARGUMENT && process.env["SCRIPT"];
if (script) runScript(script);
else await runCommandLine();
