/**
 * Starts the child processes of the _trimmed binary_: the `raft` executable, built without the
 * parts of Bun that it does not need.
 *
 * An ordinary compiled binary acts as `bun` if the variable `BUN_BE_BUN` is set, and can then run
 * any module. The trimmed binary lacks Bun's command line, so it uses hidden arguments instead. For
 * example, `fork("job.js", ["a"])` runs `raft --internal-fork job.js a`.
 *
 * @module
 */
import process from "node:process";
import { childProcess, paths } from "../../../base/runtime/lazy_builtins.ts";
import { restoreJitThresholds } from "../process/engine_settings.ts";

/** Runs the code in the environment variable `SCRIPT`. */
const SCRIPT_ARGUMENT = "--internal-script";
/** Runs the module that the next argument names. */
const FORK_ARGUMENT = "--internal-fork";
/** The binary's own runtime flag, which `fork` passes on by default. */
const DEFAULT_FLAG = "--no-install";
/** True only in the trimmed binary, and only until `supportFork` has installed its patch. */
let needsForkSupport = false;

/** The options of the internal method `ChildProcess.spawn`, which both `fork` and `spawn` call. */
interface SpawnOptions {
  readonly file: string;
  /** For a fork: the program, the runtime's flags, the module, and the module's arguments. */
  readonly args: string[];
  /** `fork` sets this, and `spawn` does not. */
  readonly execPath?: string;
  readonly execArgv?: string[];
  readonly env?: Record<string, string>;
}

/**
 * Runs the script or forked module that a hidden argument requests, and returns true if there was
 * one. The caller must then not run the CLI. Call this first in each process of the trimmed binary.
 */
export function startTrimmedBinary(): boolean {
  needsForkSupport = true;
  // The code that starts scripts in child processes reads this, and uses it instead of `-e`.
  Reflect.set(globalThis, Symbol.for("raft.scriptArgument"), SCRIPT_ARGUMENT);
  const [argument, file, ...args] = markWorkerFork(process.argv.slice(2));
  const isChild = argument === SCRIPT_ARGUMENT || argument === FORK_ARGUMENT;
  if (!isChild || !file) return false;
  // The binary starts with delayed JIT compilation, which suits only short CLI commands.
  restoreJitThresholds(true);
  if (argument === SCRIPT_ARGUMENT) new Function(process.env["SCRIPT"] ?? "")();
  else void runForkedModule(paths.resolve(file), args);
  return true;
}

/**
 * Adds `FORK_ARGUMENT` to this process's arguments if a worker thread has forked it. The patch of
 * `supportFork` does not apply in worker threads, so such a child starts as `raft /path/job.js`.
 *
 * Every fork has an IPC channel, but a process manager may also give one to `raft start`. The first
 * argument must therefore also be an absolute path.
 */
function markWorkerFork(args: readonly string[]): readonly string[] {
  const hasIpcChannel = process.send !== undefined;
  if (!hasIpcChannel) return args;
  // Without such a word, the position is -1, and the arguments are returned unchanged.
  const fileAt = args.findIndex((word) => word !== DEFAULT_FLAG);
  return paths.isAbsolute(args[fileAt] ?? "") ? [FORK_ARGUMENT, ...args.slice(fileAt)] : args;
}

async function runForkedModule(file: string, args: readonly string[]): Promise<void> {
  supportFork();
  (await import("./path_aliases.ts")).supportPathAliases(file);
  // The module must see itself as the main program, without the hidden argument.
  process.argv.splice(0, Infinity, process.execPath, file, ...args);
  const bun = Reflect.get(globalThis, "Bun");
  bun.main = bun.resolveSync(file, "/");
  await import(bun.main);
}

/** Patches node:child_process once, so that a user's module can call `fork`. */
export function supportFork(): void {
  if (!needsForkSupport) return;
  needsForkSupport = false;
  const prototype = childProcess.ChildProcess.prototype as unknown as {
    spawn(options: SpawnOptions): void;
  };
  const { spawn } = prototype;
  prototype.spawn = function (options): void {
    return spawn.call(this, runsModuleInThisBinary(options) ? withForkArgument(options) : options);
  };
}

/**
 * True if the child is this binary, and is meant to run a module instead of the CLI. `BUN_BE_BUN`
 * shows that intent, but Bun's `fork` sets it only for a relative path. A fork of an absolute path
 * or a URL is therefore recognized by its arguments.
 */
function runsModuleInThisBinary(options: SpawnOptions): boolean {
  if (options.file !== process.execPath) return false;
  if (options.env?.["BUN_BE_BUN"]) return true;
  const isFork = options.execPath !== undefined;
  return isFork && paths.isAbsolute(options.args[modulePosition(options)] ?? "");
}

/** Returns the position of the module in `args`: 2 for `["raft", "--smol", "job.js", "a"]`. */
function modulePosition(options: SpawnOptions): number {
  const execArgv = options.execArgv ?? process.execArgv;
  return options.args.findIndex((word, at) => {
    const isProgram = at === 0;
    const isFlagOrItsValue = word.startsWith("-") || word === execArgv[at - 1];
    return !isProgram && !isFlagOrItsValue;
  });
}

/**
 * Rewrites `raft FLAGS job.js a` to `raft --internal-fork job.js a`. The trimmed binary does not
 * parse Bun's flags on its command line, so they move to the variable `BUN_OPTIONS`.
 */
function withForkArgument(options: SpawnOptions): SpawnOptions {
  const moduleAt = modulePosition(options);
  const flags = options.args.slice(1, moduleAt).map((word) => JSON.stringify(word));
  const args = [options.file, FORK_ARGUMENT, ...options.args.slice(moduleAt)];
  const env = { ...options.env };
  delete env["BUN_BE_BUN"];
  env["BUN_OPTIONS"] = [env["BUN_OPTIONS"] ?? "", ...flags].join(" ");
  // Bun reads its own copy of the environment from a symbol key, so that copy is replaced too.
  const bunEnv = Object.getOwnPropertySymbols(options).find((key) => key.description === "bunEnv")!;
  return { ...options, args, env, [bunEnv]: env };
}
