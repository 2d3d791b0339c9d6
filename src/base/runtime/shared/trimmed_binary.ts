/**
 * Our trimmed binary rejects `BUN_BE_BUN`, so hidden arguments start its child processes.
 *
 * @module
 */
import process from "node:process";
import { childProcess, paths } from "../lazy_builtins.ts";
import { restoreJitThresholds } from "./engine_settings.ts";

const SCRIPT_ARGUMENT = "--internal-script";
const FORK_ARGUMENT = "--internal-fork";
let isTrimmed = false;

/** Returns true if this is a child process, which then runs its code instead of the CLI. */
export function startTrimmedBinary(): boolean {
  isTrimmed = true;
  Reflect.set(globalThis, Symbol.for("raft.scriptArgument"), SCRIPT_ARGUMENT);
  const [, , argument, file, ...args] = process.argv;
  if (!file || (argument !== SCRIPT_ARGUMENT && argument !== FORK_ARGUMENT)) return false;
  restoreJitThresholds(true);
  if (argument === SCRIPT_ARGUMENT) new Function(process.env["SCRIPT"] ?? "")();
  else runForkedModule(paths.resolve(file), args);
  return true;
}

function runForkedModule(file: string, args: readonly string[]): void {
  supportFork();
  process.argv.splice(0, Infinity, process.execPath, file, ...args);
  const bun = Reflect.get(globalThis, "Bun");
  bun.main = bun.resolveSync(file, "/");
  void import(bun.main);
}

/** A user's module may call `fork` of node:child_process, which Bun implements with `BUN_BE_BUN`. */
export function supportFork(): void {
  if (!isTrimmed) return;
  type Options = {
    file: string;
    args: string[];
    execArgv?: string[];
    env?: Record<string, string>;
  };
  const prototype = childProcess.ChildProcess.prototype as unknown as { spawn(of: Options): void };
  const { spawn } = prototype;
  prototype.spawn = function (options): void {
    const { BUN_BE_BUN, ...env } = options.env ?? {};
    if (!BUN_BE_BUN || options.file !== process.execPath) return spawn.call(this, options);
    const execArgv = options.execArgv ?? process.execArgv;
    const fileAt = options.args.findIndex((word, at) =>
      at > 0 && !word.startsWith("-") && word !== execArgv[at - 1]
    );
    const flags = options.args.slice(1, fileAt).map((word) => JSON.stringify(word));
    env["BUN_OPTIONS"] = [env["BUN_OPTIONS"] ?? "", ...flags].join(" ");
    const args = [options.file, FORK_ARGUMENT, ...options.args.slice(fileAt)];
    // Bun reads its own copy of the environment.
    const key = Object.getOwnPropertySymbols(options).find((key) => key.description === "bunEnv")!;
    return spawn.call(this, { ...options, args, env, [key]: env });
  };
}
