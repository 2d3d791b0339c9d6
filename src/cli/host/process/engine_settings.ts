/**
 * Tunes Bun's file threads, allocator and JIT compiler for nodes and benchmarks.
 *
 * Bun reads these settings from the environment before any JavaScript runs, so the process
 * re-executes itself with the variables set. cli.ts loads this module first, to avoid loading the
 * rest of the code twice.
 *
 * Pooling buffers would avoid the same page faults, but the end of a buffer's use is known only for
 * outgoing data (see `ByteBuilder.sendTo`).
 *
 * @module
 */
import process from "node:process";
import { setTimeout } from "node:timers";
import { hasInvalidUtf8 } from "./exact_arguments.ts";
import { heapSettings, usesBuiltInStore, usesSqlStore } from "./heap_settings.ts";

/** A value set by the user takes precedence. */
export const ENGINE_SETTINGS: Readonly<Record<string, string>> = Object.fromEntries([
  // Bun has one file thread for each core, and at least two. A sync of the log must not wait for a
  // thread behind slow reads, or behind the long syncs of other files.
  ["UV_THREADPOOL_SIZE", "16"],
  // Keep freed memory for this many milliseconds. With the default of 100, a busy node reacquires
  // it after each garbage collection, at the cost of one page fault per 4 KiB.
  ["MIMALLOC_PURGE_DELAY", "10000"],
  // The gaps between live allocations would be returned to the OS without that delay.
  ["MIMALLOC_PURGE_HOLES", "0"],
  // Optimize a function after a tenth of the default number of calls. An idle node would otherwise
  // run slow code for minutes. The threshold for the baseline JIT is twice the default, so that
  // compilation does not slow down startup.
  ["BUN_JSC_thresholdForJITAfterWarmUp", "1000"],
  ["BUN_JSC_thresholdForOptimizeAfterWarmUp", "100"],
  ["BUN_JSC_thresholdForOptimizeSoon", "100"],
  // The top JIT tier (FTL) uses seconds of CPU in a node's first minute under load. Inlining less
  // and disabling on-stack replacement cut that by a sixth, and the code is just as fast. On-stack
  // replacement is not needed, because our loops return after a few milliseconds.
  ["BUN_JSC_globalInliningPlanBudgetForFTL", "1500"],
  ["BUN_JSC_maximumFunctionForCallInlineCandidateBytecodeCostForFTL", "100"],
  ["BUN_JSC_useOSREntryToFTL", "0"],
]);

/**
 * A SQL node runs its replication code only once for many statements. With the default threshold,
 * which is eight times as high, that code would reach the top JIT tier late.
 */
export const SQL_SETTINGS = { "BUN_JSC_thresholdForFTLOptimizeAfterWarmUp": "8000" } as const;

/**
 * How long the binary keeps its JIT thresholds raised. Most CLI commands exit sooner. See
 * `--compile-jit-policy` in scripts/release/compile_binary.ts.
 */
const JIT_DELAY_MS = 1_000;

/** The virtual directories from which a compiled Bun binary loads its modules. */
const BINARY_ROOTS = ["/$bunfs/", "B:/~BUN/", "B:\\~BUN\\"];

/** Declares Bun's `process.execve`, which some type definitions lack. */
interface WithExecve {
  execve(
    file: string,
    args: readonly string[],
    environment: Readonly<Record<string, string | undefined>>,
  ): void;
}

interface BunJit {
  readonly unsafe: {
    /** Multiplies by `scale` the number of calls after which a function is compiled. */
    setJITPolicy(scale: number): void;
  };
}

export function isCompiledBinary(): boolean {
  return BINARY_ROOTS.some((root) => process.argv[1]?.startsWith(root) === true);
}

function hasArgument(argument: string): boolean {
  // Arguments after `--` belong to a child command.
  const end = process.argv.indexOf("--");
  return (end < 0 ? process.argv : process.argv.slice(0, end)).includes(argument);
}

/** All arguments are searched, because flags can precede the subcommand. */
function isLongRunningCommand(): boolean {
  return hasArgument("start") || hasArgument("bench");
}

function namesInheritedFile(): boolean {
  const variables = Object.keys(process.env).filter((name) => name.startsWith("RAFT_"));
  return [...process.argv, ...variables.map((name) => process.env[name]!)]
    .some((value) => /(?:^|=)\/(?:dev|proc\/self)\/fd\/\d+$/.test(value));
}

/** Child processes must not inherit the settings: another Bun version exits on an unknown one. */
function unsetVariables(settings: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(settings)) {
    if (process.env[name] === value) delete process.env[name];
  }
}

/**
 * Re-executes the compiled binary on Linux with the engine settings. A false positive, such as a
 * key named `start`, costs a client only a few milliseconds.
 */
export function applyEngineSettings(): void {
  if (!isLongRunningCommand() || !isCompiledBinary() || process.platform !== "linux") return;
  // The settings trade memory for speed, and a witness should stay small. Check the flag and the
  // variable, because the data directory is not known yet.
  if (hasArgument("--witness") || ["1", "true"].includes(process.env["RAFT_WITNESS"] ?? "")) return;
  const heap = hasArgument("start")
    ? heapSettings(process.constrainedMemory(), usesBuiltInStore(process.argv, process.env))
    : {};
  const sql = usesSqlStore(process.argv, process.env) ? SQL_SETTINGS : {};
  const settings = { ...ENGINE_SETTINGS, ...sql, ...heap };
  if (Object.keys(settings).every((name) => process.env[name] !== undefined)) {
    return unsetVariables(settings);
  }
  // The re-execution would silently corrupt invalid UTF-8.
  if (hasInvalidUtf8()) return;
  // It would also close a pipe such as `--backup-key <(COMMAND)`.
  if (namesInheritedFile()) return;
  // The command after `--`, as in `raft lock start -- CMD`, inherits the other descriptors too.
  if (process.argv.includes("--")) return;
  // Suppress Bun's warning that execve is experimental.
  const ignore = (): void => {};
  process.on("warning", ignore);
  try {
    const command = [process.argv0, ...process.argv.slice(2)];
    const environment = { ...settings, ...process.env };
    (process as unknown as WithExecve).execve(process.execPath, command, environment);
  } catch {
    // The binary may have been moved. The settings are only an optimization.
    process.off("warning", ignore);
  }
}

/**
 * Restores the normal JIT thresholds in the compiled binary, which starts with raised ones. A short
 * command does so after a delay. A long-running process restores the thresholds immediately,
 * because a function that first runs with raised thresholds would keep them.
 */
export function restoreJitThresholds(isLongRunning: boolean = isLongRunningCommand()): void {
  if (!isCompiledBinary()) return;
  const { Bun } = globalThis as unknown as { Bun: BunJit };
  const restore = (): void => Bun.unsafe.setJITPolicy(1);
  if (isLongRunning) restore();
  else setTimeout(restore, JIT_DELAY_MS).unref();
}
