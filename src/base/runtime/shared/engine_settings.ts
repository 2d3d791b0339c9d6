/**
 * Settings of Bun's allocator and compiler for a process that lasts: a node, or a benchmark.
 *
 * Both read them from the environment before the program's first line, so the program is executed
 * once more in its own process, with the settings. cli.ts loads this before the rest of the
 * program, which would else be loaded twice. Node and Deno have other engines.
 *
 * Buffers that are used again would save the same page faults, but somebody has to know when the
 * last view of one is gone. Of what is sent that is known: see `ByteBuilder.sendTo`.
 *
 * @module
 */
import process from "node:process";
import { setTimeout } from "node:timers";
import { hasUnreadableWords } from "./exact_words.ts";
import { heapSettings } from "./heap_settings.ts";

/** Whoever sets one of them has decided. */
export const ENGINE_SETTINGS: Readonly<Record<string, string>> = Object.fromEntries([
  // Memory that the program has freed goes back to the system when nobody has used it for so many
  // milliseconds. Usually that takes a tenth of a second, and a busy node takes it anew after each
  // collection of garbage: a page fault for every 4 KiB.
  ["MIMALLOC_PURGE_DELAY", "10000"],
  // But not the gaps between what is still in use: those go back without that delay.
  ["MIMALLOC_PURGE_HOLES", "0"],
  // After how many runs a compiled function is compiled well: a tenth of what is usual. A node at
  // rest calls a function ten times a second, and would run the worse code for minutes. (Fewer
  // heartbeats would save more, and find a leader that is gone later.) That it is compiled at all
  // takes twice as many runs as usual, so that a start does not wait for it.
  ["BUN_JSC_thresholdForJITAfterWarmUp", "1000"],
  ["BUN_JSC_thresholdForOptimizeAfterWarmUp", "100"],
  ["BUN_JSC_thresholdForOptimizeSoon", "100"],
  // The best compiler takes seconds of a node's first minute under load. It takes a sixth less,
  // for code that is as fast, where it copies fewer callees into each caller, and does not compile
  // a function a second time for a loop that runs: ours come back after some milliseconds.
  ["BUN_JSC_globalInliningPlanBudgetForFTL", "1500"],
  ["BUN_JSC_maximumFunctionForCallInlineCandidateBytecodeCostForFTL", "100"],
  ["BUN_JSC_useOSREntryToFTL", "0"],
]);

/**
 * How long the binary compiles hardly anything, in milliseconds. Most commands end sooner, and
 * would compile for nothing what they run a few hundred times; see `--compile-jit-policy` in
 * scripts/release/compile_binary.ts.
 */
const RELUCTANCE_MS = 1_000;

/** Where the modules of a compiled binary pretend to be. */
const BINARY_ROOTS = ["/$bunfs/", "B:/~BUN/", "B:\\~BUN\\"];

/** A call of Bun's process object that its types do not tell of everywhere. */
interface Executing {
  execve(
    file: string,
    words: readonly string[],
    environment: Readonly<Record<string, string | undefined>>,
  ): void;
}

/** The part of the global `Bun` that is used here. */
interface Compiling {
  readonly unsafe: {
    /** How many times as often as usual a function must run before it is compiled. */
    setJITPolicy(scale: number): void;
  };
}

/** Whether this is the compiled binary. */
export function isCompiled(): boolean {
  return BINARY_ROOTS.some((root) => process.argv[1]?.startsWith(root) === true);
}

/** Whether a word is among those of this program. */
function hasWord(word: string): boolean {
  // What stands behind `--` is another program's business.
  const end = process.argv.indexOf("--");
  return (end < 0 ? process.argv : process.argv.slice(0, end)).includes(word);
}

/** Whether this may be a node or a benchmark: its command may stand behind flags. */
function mayLast(): boolean {
  return hasWord("start") || hasWord("bench");
}

/** A program that this one starts may be another Bun, which ends at a setting that it lacks. */
function forget(settings: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(settings)) {
    if (process.env[name] === value) delete process.env[name];
  }
}

/**
 * Executes a compiled binary on Linux once more where it may last. For a key that is named like
 * such a command it costs a client some milliseconds. Returns only if nothing was done: also where
 * the settings are there, or the system refuses.
 */
export function applyEngineSettings(): void {
  if (!mayLast() || !isCompiled() || process.platform !== "linux") return;
  // They buy speed with memory, and a witness is to be small. Its data directory is not known yet.
  if (hasWord("--witness") || ["1", "true"].includes(process.env["RAFT_WITNESS"] ?? "")) return;
  const heap = hasWord("start") ? heapSettings(process.constrainedMemory()) : {};
  const settings = { ...ENGINE_SETTINGS, ...heap };
  if (Object.keys(settings).every((name) => process.env[name] !== undefined)) {
    return forget(settings);
  }
  // What is not UTF-8 would not survive: the next process could not tell it from what was meant.
  if (hasUnreadableWords()) return;
  // Bun warns that the call is experimental.
  const unheard = (): void => {};
  process.on("warning", unheard);
  try {
    const command = [process.argv0, ...process.argv.slice(2)];
    const environment = { ...settings, ...process.env };
    (process as unknown as Executing).execve(process.execPath, command, environment);
  } catch {
    // The binary was moved, say; the program works without as well.
    process.off("warning", unheard);
  }
}

/**
 * Has a compiled binary compile as usual once it has run for longer than most commands do, and a
 * node or a benchmark at once: what it ran reluctantly it would go on to compile late.
 */
export function endReluctanceToCompile(): void {
  if (!isCompiled()) return;
  const { Bun } = globalThis as unknown as { Bun: Compiling };
  const compileAsUsual = (): void => Bun.unsafe.setJITPolicy(1);
  if (mayLast()) compileAsUsual();
  else setTimeout(compileAsUsual, RELUCTANCE_MS).unref();
}
