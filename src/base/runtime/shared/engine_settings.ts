/**
 * Tunes Bun's allocator and JIT compiler for long-running processes: nodes and benchmarks. It does
 * not apply to Node or Deno, which use a different engine.
 *
 * Bun reads these settings from the environment before any JavaScript runs, so the process
 * re-executes itself with the variables set. cli.ts loads this module first, to avoid loading the
 * rest of the code twice.
 *
 * Pooling buffers would avoid the same page faults, but it requires knowing when the last view of a
 * buffer is dropped. That is known only for outgoing data (see `ByteBuilder.sendTo`).
 *
 * @module
 */
import process from "node:process";
import { setTimeout } from "node:timers";
import { hasUnreadableWords } from "./exact_words.ts";
import { heapSettings } from "./heap_settings.ts";

/** Default values for engine environment variables. A value set by the user takes precedence. */
export const ENGINE_SETTINGS: Readonly<Record<string, string>> = Object.fromEntries([
  // Return freed memory to the OS only after it has been unused for this many milliseconds. With
  // the default of 100 ms, a busy node reacquires the memory after each garbage collection, at the
  // cost of one page fault per 4 KiB.
  ["MIMALLOC_PURGE_DELAY", "10000"],
  // Do not return the gaps between live allocations, because they would be returned without the
  // delay above.
  ["MIMALLOC_PURGE_HOLES", "0"],
  // Optimize a function after a tenth of the default number of calls. An idle node calls a function
  // only ten times per second, and would otherwise run slow code for minutes. (Fewer heartbeats
  // would save more CPU, but would delay failure detection.) The threshold for the baseline JIT is
  // twice the default, so that compilation does not slow down startup.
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
 * How long after startup the binary keeps its JIT thresholds raised, in milliseconds. Most CLI
 * commands exit sooner, so compiling their code would be wasted work. See `--compile-jit-policy` in
 * scripts/release/compile_binary.ts.
 */
const RELUCTANCE_MS = 1_000;

/** The virtual directories from which a compiled Bun binary loads its modules. */
const BINARY_ROOTS = ["/$bunfs/", "B:/~BUN/", "B:\\~BUN\\"];

/** Declares Bun's `process.execve`, which some type definitions lack. */
interface Executing {
  execve(
    file: string,
    words: readonly string[],
    environment: Readonly<Record<string, string | undefined>>,
  ): void;
}

/** Types for the JIT API of the `Bun` global. */
interface Compiling {
  readonly unsafe: {
    /** Multiplies by `scale` the number of calls after which a function is compiled. */
    setJITPolicy(scale: number): void;
  };
}

/** True if this process is the compiled binary. */
export function isCompiled(): boolean {
  return BINARY_ROOTS.some((root) => process.argv[1]?.startsWith(root) === true);
}

/** True if the command line contains the given argument. */
function hasWord(word: string): boolean {
  // Arguments after `--` belong to a child command.
  const end = process.argv.indexOf("--");
  return (end < 0 ? process.argv : process.argv.slice(0, end)).includes(word);
}

/**
 * True if this process may be a node or a benchmark. All arguments are searched, because flags can
 * precede the subcommand.
 */
function mayLast(): boolean {
  return hasWord("start") || hasWord("bench");
}

/**
 * Removes the settings from the environment, so that child processes do not inherit them. A child
 * may be another Bun version, which exits on an unknown setting.
 */
function forget(settings: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(settings)) {
    if (process.env[name] === value) delete process.env[name];
  }
}

/**
 * Re-executes the compiled binary on Linux with the engine settings, if it may be a long-running
 * process. A false positive, such as a key named `start`, costs a client only a few milliseconds.
 *
 * Returns only if the process was not re-executed, for example because the settings are already
 * present or execve failed.
 */
export function applyEngineSettings(): void {
  if (!mayLast() || !isCompiled() || process.platform !== "linux") return;
  // The settings trade memory for speed, and a witness should stay small. Check the flag and the
  // variable, because the data directory is not known yet.
  if (hasWord("--witness") || ["1", "true"].includes(process.env["RAFT_WITNESS"] ?? "")) return;
  const heap = hasWord("start") ? heapSettings(process.constrainedMemory()) : {};
  const settings = { ...ENGINE_SETTINGS, ...heap };
  if (Object.keys(settings).every((name) => process.env[name] !== undefined)) {
    return forget(settings);
  }
  // Invalid UTF-8 in the arguments or the environment would be silently corrupted by the
  // re-execution.
  if (hasUnreadableWords()) return;
  // Suppress Bun's warning that execve is experimental.
  const unheard = (): void => {};
  process.on("warning", unheard);
  try {
    const command = [process.argv0, ...process.argv.slice(2)];
    const environment = { ...settings, ...process.env };
    (process as unknown as Executing).execve(process.execPath, command, environment);
  } catch {
    // The binary may have been moved. Continue without the settings, which are only an
    // optimization.
    process.off("warning", unheard);
  }
}

/**
 * Restores the normal JIT thresholds in the compiled binary after `RELUCTANCE_MS`. A node or a
 * benchmark restores them immediately, because a function that first runs with raised thresholds
 * would keep them.
 */
export function endReluctanceToCompile(): void {
  if (!isCompiled()) return;
  const { Bun } = globalThis as unknown as { Bun: Compiling };
  const compileAsUsual = (): void => Bun.unsafe.setJITPolicy(1);
  if (mayLast()) compileAsUsual();
  else setTimeout(compileAsUsual, RELUCTANCE_MS).unref();
}
