/**
 * Runs JavaScript text in a child process of the current runtime. The script needs no file, so this
 * also works in an application that was bundled or compiled. script_host.ts is the child's side.
 *
 * @module
 */
import { IS_TESTED_BUN } from "../supported_versions.ts";
import { joinBytes, plainBytes } from "../../base/bytes.ts";
import { orElse } from "../../base/or_else.ts";
import { childProcess, fs, paths } from "../../base/runtime/lazy_builtins.ts";

export interface ScriptOptions {
  /** Identifies the process in the output of `ps`. */
  readonly name: string;
  /** The file that the script works on. Its folder is the working and the temporary directory. */
  readonly file: string;
  readonly args: readonly string[];
  /** The bundle of script_watchdog.ts. A script that calls `guardProcess` needs it. */
  readonly watchdog?: string;
  /** The folder that contains `proc` and `sys`. Without it, the watchdog ignores the node's limit. */
  readonly systemRoot?: string | undefined;
  /** Open files that the script inherits. */
  readonly descriptors?: readonly number[] | undefined;
  /** The caller may keep the chunk. */
  onData(chunk: Uint8Array): void;
  /** Called once, after the last chunk. After a bus error, the reason is `SIGBUS` everywhere. */
  onExit(reason: string): void;
}

export interface ScriptProcess {
  /** The writes of one event-loop turn share a system call. */
  write(bytes: Uint8Array): void;
  kill(): void;
  /** 0 on systems other than Linux. */
  residentBytes?(): number;
}

/** Other variables, such as `NODE_OPTIONS`, could make the child load the application's code. */
const INHERITED = ["PATH", "HOME", "TZ", "LD_LIBRARY_PATH", "DENO_DIR"];
/** Windows limits a variable to 32,767 characters, and Linux to 128 KiB. */
const PART_LENGTH = 30_000;
const REASON_LENGTH_MAX = 1_000;
/** The exit code that corresponds to SIGBUS. */
const WINDOWS_IN_PAGE_ERROR = 0xc0000006;
/**
 * By default, `bun -e` compiles on the main thread. Bun exits on an unknown setting, so only the
 * tested minor version receives this one.
 */
const JIT_SETTINGS = { "BUN_JSC_useConcurrentJIT": "1" };

const { process, Deno: deno } = globalThis as unknown as {
  readonly process: typeof import("node:process");
  readonly Deno?: { readonly build: { readonly standalone?: boolean } };
};

/**
 * Bun serves further descriptors as sockets, which need half the CPU time of stdin and stdout. Each
 * direction has its own socket, because unread input would cause a reset that discards output.
 */
const [INPUT, OUTPUT] = IS_TESTED_BUN && process.platform === "linux" ? [3, 4] : [0, 1];

/** trimmed_binary.ts sets this, because our binary supports neither `-e` nor `BUN_BE_BUN`. */
const ownArgument: string | undefined = Reflect.get(globalThis, Symbol.for("raft.scriptArgument"));

/** An executable built with Deno or Node can only run its application, and needs this program. */
function externalRuntime(): "deno" | "node" | null {
  if ("Bun" in globalThis) return null;
  if (deno !== undefined) return deno.build.standalone === true ? "deno" : null;
  const sea = process.getBuiltinModule("node:sea") as { isSea(): boolean } | undefined;
  return "pkg" in process || sea?.isSea() ? "node" : null;
}

/** Returns the name of a program that scripts need, if it is not in `PATH`. */
export function missingRuntime(): string | null {
  const name = externalRuntime();
  return name !== null && childProcess.spawnSync(name, ["--version"]).status !== 0 ? name : null;
}

function evalCommand(): [program: string, ...args: string[]] {
  const program = externalRuntime() ?? process.execPath;
  if ("Bun" in globalThis) {
    // /proc/self/exe still works after an upgrade has replaced the binary.
    const self = process.platform === "linux" ? "/proc/self/exe" : program;
    return ownArgument ? [self, ownArgument] : [self, "--expose-gc", "-e"];
  }
  if (deno !== undefined) return [program, "eval", "--no-config", "--v8-flags=--expose-gc"];
  return [program, "--no-warnings", "--expose-gc", "-e"];
}

/** The child evaluates `SCRIPT`, which joins the parts of the actual script. */
function scriptVariables(script: string): Record<string, string> {
  const parts: Record<string, string> = {};
  for (let at = 0; at < script.length; at += PART_LENGTH) {
    parts[`SCRIPT_FROM_${at}`] = script.slice(at, at + PART_LENGTH);
  }
  const joined = Object.keys(parts).map((name) => `process.env.${name}`).join(" + ");
  return { ...parts, SCRIPT: `eval(${joined})` };
}

/** Runs `script` in a child process. Never throws. A failure to start is reported to `onExit`. */
export function startScript(script: string, options: ScriptOptions): ScriptProcess {
  try {
    return spawnScript(script, options);
  } catch (error) {
    setTimeout(() => options.onExit(String(error)), 0);
    return { write: () => {}, kill: () => {} };
  }
}

/** Describes an exit by the child's error output. Of Bun's crash banner, it keeps only the cause. */
function exitReason(errors: string, code: number | null, signal: string | null): string {
  const [, panic] = /^panic(?:\(.*?\))?: (.*)/m.exec(errors) ?? [];
  // Bun's crash handler does not end the process with the original signal on every system.
  const isBusError = signal === "SIGBUS" || panic?.startsWith("Bus error") ||
    code === WINDOWS_IN_PAGE_ERROR;
  if (isBusError) return "SIGBUS";
  return panic ?? (errors.trim() || (signal ?? `Exit code ${code}`));
}

function spawnScript(script: string, options: ScriptOptions): ScriptProcess {
  const [program, ...args] = evalCommand();
  const file = paths.resolve(options.file);
  const inherited = INHERITED.map((name) => [name, process.env[name]]).filter(([, value]) => value);
  const { descriptors = [] } = options;
  const pipes: ("pipe" | "ignore")[] = INPUT === 0
    ? ["pipe", "pipe", "pipe"]
    : ["ignore", "ignore", "pipe", "pipe", "pipe"];
  const child = childProcess.spawn(program, [...args, "eval(process.env.SCRIPT)", options.name], {
    cwd: paths.dirname(file),
    stdio: [...pipes, ...descriptors],
    env: {
      ...Object.fromEntries(inherited),
      ...IS_TESTED_BUN && JIT_SETTINGS,
      ...scriptVariables(script),
      SCRIPT_FILE: file,
      SCRIPT_ARGS: JSON.stringify(options.args),
      SCRIPT_PIPES: JSON.stringify([INPUT, OUTPUT]),
      SCRIPT_DESCRIPTORS: JSON.stringify(descriptors.map((_, at) => pipes.length + at)),
      SCRIPT_PARENT: String(process.pid),
      ...options.watchdog && { SCRIPT_WATCHDOG: options.watchdog },
      ...options.systemRoot && { SCRIPT_SYSTEM_ROOT: options.systemRoot },
      TMPDIR: paths.dirname(file),
      // Windows ignores `TMPDIR`.
      TMP: paths.dirname(file),
      // These make a compiled executable act as the plain runtime.
      ...ownArgument ? { BUN_OPTIONS: "--expose-gc" } : { BUN_BE_BUN: "1" },
      ELECTRON_RUN_AS_NODE: "1",
      DENO_NO_UPDATE_CHECK: "1",
    },
  });
  let errors = "";
  let hasExited = false;
  const exit = (reason: string): void => {
    if (hasExited) return;
    hasExited = true;
    options.onExit(reason);
  };
  child.on("error", (error) => child.pid === undefined && exit(error.message));
  // The streams are missing if the process could not be started.
  const input = child.stdio?.[INPUT] as typeof child.stdin;
  const output = child.stdio?.[OUTPUT] as typeof child.stdout;
  child.on("close", (code, signal) => {
    const report = (): void => exit(exitReason(errors, code, signal));
    // This event waits only for the standard streams.
    if (output !== child.stdout && output?.destroyed === false) output.on("close", report);
    else report();
  });
  for (const stream of [input, output, child.stderr]) stream?.on("error", () => {});
  output?.on("data", (chunk) => options.onData(plainBytes(chunk)));
  child.stderr?.on("data", (chunk) => errors = (errors + chunk).slice(0, REASON_LENGTH_MAX));
  const queue: Uint8Array[] = [];
  const flush = (): void => void input?.write(joinBytes(queue.splice(0)));
  return {
    write(bytes): void {
      if (!hasExited && queue.push(bytes) === 1) setImmediate(flush);
    },
    kill(): void {
      if (child.pid !== undefined) child.kill("SIGKILL");
    },
    residentBytes(): number {
      const status = orElse(() => fs.readFileSync(`/proc/${child.pid}/status`, "utf8"), "");
      return 1024 * Number(/^VmRSS:\s*(\d+)/m.exec(status)?.[1] ?? 0);
    },
  };
}
