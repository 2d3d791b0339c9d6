/**
 * Runs and stops a command on Windows, which has neither process groups nor signals.
 *
 * `taskkill` ends the command and its descendants at once. It finds them by their parent pids, so it
 * misses a process whose parent has exited.
 *
 * @module
 */
import type { ChildProcess } from "node:child_process";
import process from "node:process";
import { childProcess } from "../../../base/runtime/lazy_builtins.ts";
import type { ProcessGroup, SignalName } from "../../../base/runtime/process.ts";
import { FileError } from "../../../base/runtime/runtime.ts";

/** Each of these kills the command. Other signals are ignored, because Windows cannot send them. */
const STOP_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGKILL"];
const TASKKILL_TIMEOUT_MS = 30_000;

/**
 * Throws if `program` is a Windows batch file. Some runtimes would run it in a shell, which
 * interprets characters such as `&` in the arguments. A batch file is therefore rejected on all
 * runtimes.
 */
export function rejectBatchFile(program: string): void {
  if (!/\.(?:cmd|bat)$/i.test(program)) return;
  throw new FileError("EINVAL", program, `Cannot run "${program}": it is a batch file`);
}

/**
 * Adds advice to the error of a failed start. A name such as `npm` passes `rejectBatchFile`, but
 * can mean `npm.cmd`. Its start then fails with EINVAL or ENOENT, depending on the runtime.
 */
export function withBatchFileAdvice(error: FileError): FileError {
  const { code, path, message } = error;
  if (code !== "EINVAL" && code !== "ENOENT") return error;
  const advice = `To run a .cmd or .bat file, use: cmd /c ${path}`;
  return new FileError(code, path, `${message}. ${advice}`, { cause: error });
}

/**
 * Runs `taskkill` synchronously, so that it cannot hit an unrelated process with a reused pid.
 * Windows reuses a pid only after the last handle of the process is closed. The runtime holds a
 * handle until it reports the exit, and it cannot report the exit while this call blocks.
 */
function killTree(child: ChildProcess): void {
  // With a bare name, Windows would search the working directory first.
  const taskkill = `${process.env["SystemRoot"] ?? "C:\\Windows"}\\System32\\taskkill.exe`;
  const options = { stdio: "ignore", windowsHide: true, timeout: TASKKILL_TIMEOUT_MS } as const;
  childProcess.spawnSync(taskkill, ["/t", "/f", "/pid", String(child.pid)], options);
  // Stop at least the command itself if taskkill has failed.
  child.kill("SIGKILL");
}

/** Wraps a child process on Windows as a `ProcessGroup`. A stop signal kills its process tree. */
export function windowsGroup(child: ChildProcess, ended: Promise<number>): ProcessGroup {
  // A child has no pid if it failed to start.
  const isAlive = (): boolean =>
    child.pid !== undefined && child.exitCode === null && child.signalCode === null;
  return {
    // An id would let another process kill the group. That process holds no handle, so the pid
    // might have been reused by then. The group therefore has no id.
    id: "",
    ended,
    isAlive,
    signal(name): void {
      if (isAlive() && STOP_SIGNALS.includes(name)) killTree(child);
    },
    otherUserProcesses: () => [],
  };
}
