import { spawn } from "node:child_process";
import process from "node:process";

export interface CommandResult {
  /** Null if the command was killed or could not start. */
  code: number | null;
  /** Standard output and standard error, interleaved in arrival order. */
  output: string;
  /** A phrase such as "exit 1", "SIGKILL" or "no end after 600 s". */
  ending: string;
}

export interface CommandOptions {
  cwd: string;
  env?: Readonly<Record<string, string>>;
  /** The command is killed after this time, so that a hang becomes a failure. */
  timeoutMs?: number;
}

/** Much longer than any stage takes, even on a busy machine. */
const commandTimeoutMsDefault = 30 * 60 * 1000;

/** On Windows, the children of a JavaScript runtime end with it instead. */
const hasProcessGroups = process.platform !== "win32";

/** The pids of running commands, which are killed if the test suite is interrupted. */
const running = new Set<number>();

/**
 * Removes the `RAFT_*` variables, so that a developer's cluster settings do not affect the tests.
 * Also removes the variables that select seeds, because the caller sets them.
 */
function childEnvironment(extra: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) =>
    !/^(?:RAFT_|TEST_(?:SLICE|ROUND|LONG|SHARD)$)/.test(name)
  );
  return { ...Object.fromEntries(inherited), ...extra };
}

/** Kills a command and its children. Each command has its own process group. */
function killGroup(pid: number): void {
  try {
    process.kill(hasProcessGroups ? -pid : pid, "SIGKILL");
  } catch {
    // The group has already exited.
  }
}

export function killRunningCommands(): void {
  for (const pid of running) killGroup(pid);
}

/**
 * Runs a command and collects its output. If the command cannot start, this function does not
 * throw: `code` is null and `ending` has the reason.
 */
export function runCommand(
  command: readonly string[],
  options: CommandOptions,
): Promise<CommandResult> {
  const timeoutMs = options.timeoutMs ?? commandTimeoutMsDefault;
  const [program = "", ...programArguments] = command;
  return new Promise((resolve) => {
    const chunks: Uint8Array[] = [];
    let timedOut = false;
    const child = spawn(program, programArguments, {
      cwd: options.cwd,
      env: childEnvironment(options.env),
      stdio: ["ignore", "pipe", "pipe"],
      detached: hasProcessGroups,
    });
    const pid = child.pid;
    if (pid !== undefined) running.add(pid);
    const timer = setTimeout(() => {
      timedOut = true;
      if (pid !== undefined) killGroup(pid);
    }, timeoutMs);
    child.stdout.on("data", (chunk: Uint8Array) => chunks.push(chunk));
    child.stderr.on("data", (chunk: Uint8Array) => chunks.push(chunk));
    const finish = (code: number | null, ending: string): void => {
      clearTimeout(timer);
      if (pid !== undefined) running.delete(pid);
      resolve({ code, output: Buffer.concat(chunks).toString("utf8"), ending });
    };
    child.on("error", (error) => finish(null, `Cannot run ${program}: ${error.message}`));
    child.on("close", (code, signal) => {
      if (timedOut) finish(null, `no end after ${timeoutMs / 1000} s`);
      else finish(code, signal ?? `exit ${code}`);
    });
  });
}
