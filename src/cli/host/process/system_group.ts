/**
 * Runs a child program so that a signal reaches the program and all of its descendants.
 *
 * Normally each child gets its own Unix session. Such a session has no controlling terminal, so
 * `sudo` cannot prompt for a password and Ctrl-Z cannot suspend the child.
 *
 * An interactive child on Linux therefore stays in the process group of this process. Its
 * descendants are identified by an inherited environment variable, or by their parent pids because
 * `sudo` hides the variable.
 *
 * For Windows, see windows_group.ts.
 *
 * @module
 */
import type { ChildProcess } from "node:child_process";
import process from "node:process";
import { isatty } from "node:tty";
import { orElse } from "../../../base/or_else.ts";
import { childProcess, fs, os } from "../../../base/runtime/lazy_builtins.ts";
import { isWindows } from "../../../base/runtime/platform.ts";
import type {
  GroupOptions,
  NamedProcess,
  ProcessGroup,
  SignalName,
} from "../../../base/runtime/process.ts";
import { fileError, systemErrorCode } from "../../../adapters/system_error.ts";
import { type ForeignFunction, loadFunction } from "../../../adapters/foreign.ts";
import { extraStdio, type Inheritance, withInheritedHangup } from "./inheritance.ts";
import { rejectBatchFile, windowsGroup, withBatchFileAdvice } from "./windows_group.ts";

/** The environment variable that marks an interactive child and its descendants. */
const MARK = "RAFT_CHILD_OF";

/** True if this process runs at a terminal that its child processes should share. */
export function isAtTerminal(): boolean {
  // A detached process on Windows has no console, so it cannot even write to the terminal.
  if (isWindows()) return isatty(0) || isatty(1) || isatty(2);
  return isatty(0) && readProcess("self") !== null;
}

interface GroupProcess extends NamedProcess {
  readonly isLive: boolean;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
}

/**
 * Returns the running processes of the group `id`, which is a session id or a `MARK` variable.
 * Returns null if there is no /proc.
 *
 * The search uses the session because `timeout` and shell jobs change their process group. A daemon
 * starts a new session, so it is not included.
 */
function findGroupProcesses(id: string): GroupProcess[] | null {
  const own = readProcess("self");
  if (own === null) return null;
  const isMark = id.startsWith(MARK);
  const session = isMark ? own.session : Number(id);
  // /proc can belong to another pid namespace, whose numbers mean nothing to `getsid`.
  const candidates = processIds().filter((pid) => own.pid !== process.pid || mayBeIn(session, pid));
  const members = readProcesses(candidates).filter((found) => found.session === session);
  if (!isMark) return members;
  const marker = parseInt(id.slice(MARK.length + 1));
  const marked = members.filter(({ pid, parent }) =>
    parent === marker || hasInEnvironment(String(pid), id)
  );
  return withDescendants(marked, members);
}

/** `pid_t getsid(pid_t pid)` */
function loadGetsid(): ForeignFunction | null {
  return loadFunction("getsid", ["i32"]);
}

/** False if the process is known to be in another session. This is far cheaper than /proc. */
function mayBeIn(session: number, pid: number): boolean {
  const found = loadGetsid()?.(pid) ?? -1;
  return found === session || found === -1;
}

export function prepareSystemGroups(): void {
  // Reading a property loads the module.
  void childProcess.spawn;
  if (process.platform === "linux") loadGetsid();
}

function processIds(): number[] {
  return fs.readdirSync("/proc").map(Number).filter(Number.isInteger);
}

function readProcesses(pids: readonly number[]): GroupProcess[] {
  return pids.flatMap((pid) => readProcess(String(pid)) ?? []).filter(({ isLive }) => isLive);
}

function withDescendants(
  some: readonly GroupProcess[],
  others: readonly GroupProcess[],
): GroupProcess[] {
  const found = new Map(some.map((one) => [one.pid, one]));
  for (const pid of found.keys()) {
    for (const other of others) if (other.parent === pid) found.set(other.pid, other);
  }
  return [...found.values()];
}

/**
 * Parses /proc/PID/stat. The name in parentheses may contain any character. Zombies are detected
 * because PID 1 in a container may never reap them.
 */
function readProcess(name: string): GroupProcess | null {
  try {
    const text = fs.readFileSync(`/proc/${name}/stat`, "latin1");
    const end = text.lastIndexOf(")");
    const [state, parent, group, session] = text.slice(end + 2).split(" ");
    return {
      pid: parseInt(text),
      name: text.slice(text.indexOf("(") + 1, end),
      isLive: !/[ZX]/.test(state!),
      parent: Number(parent),
      group: Number(group),
      session: Number(session),
    };
  } catch {
    // The process has exited.
    return null;
  }
}

function hasInEnvironment(name: string, line: string): boolean {
  // The read fails if the process belongs to another user, or has exited.
  const text = orElse(() => fs.readFileSync(`/proc/${name}/environ`, "latin1"), "");
  return text.split("\0").includes(line);
}

/** Returns "refused" if the process belongs to another user. */
function sendSignal(pid: number, signal: SignalName | 0): "sent" | "refused" | "gone" {
  try {
    process.kill(pid, signal);
    return "sent";
  } catch (error) {
    return systemErrorCode(error) === "EPERM" ? "refused" : "gone";
  }
}

/** Sends a signal to all processes of the group that `startSystemGroup` gave this id. */
export function signalGroup(id: string, signal: SignalName): void {
  if (id === "") return;
  const group = Number(id);
  // Signal the whole process group in one call, so that no process can fork between two signals.
  if (!Number.isNaN(group)) sendSignal(-group, signal);
  for (const member of findGroupProcesses(id) ?? []) {
    if (member.group !== group) sendSignal(member.pid, signal);
  }
}

function isGroupAlive(id: string): boolean {
  if (id === "") return false;
  const members = findGroupProcesses(id);
  return members === null ? sendSignal(-Number(id), 0) !== "gone" : members.length > 0;
}

function startError(program: string, error: unknown): Error {
  const failure = fileError({ verb: "run", path: program, error });
  return isWindows() ? withBatchFileAdvice(failure) : failure;
}

/** Starts a command so that it can be signaled together with all processes that it starts. */
export function startSystemGroup(options: GroupOptions, inheritance: Inheritance): ProcessGroup {
  const { command, environment, input } = options;
  const [program = "", ...args] = withInheritedHangup(command, inheritance);
  const isAttached = input === "inherit" && isAtTerminal();
  const value = `${process.pid}-${Math.floor(performance.timeOrigin + performance.now())}`;
  let child: ChildProcess;
  try {
    if (isWindows()) rejectBatchFile(program);
    child = childProcess.spawn(program, args, {
      // On Windows, a child that is not detached ends with this process.
      detached: !isAttached && !isWindows(),
      windowsHide: isWindows() && !isAtTerminal(),
      env: { ...process.env, ...environment, ...(isAttached ? { [MARK]: value } : {}) },
      stdio: [
        input === "inherit" ? "inherit" : "pipe",
        "inherit",
        "inherit",
        ...extraStdio(inheritance),
      ],
    });
  } catch (error) {
    // Run a script that has no `#!` line with /bin/sh, as shells do.
    if (systemErrorCode(error) === "ENOEXEC" && program.includes("/")) {
      return startSystemGroup({ ...options, command: ["/bin/sh", program, ...args] }, inheritance);
    }
    const ended = Promise.reject(startError(program, error));
    return { id: "", ended, isAlive: () => false, signal: () => {}, otherUserProcesses: () => [] };
  }
  const id = child.pid === undefined ? "" : isAttached ? `${MARK}=${value}` : String(child.pid);
  const ended = new Promise<number>((resolve, reject) => {
    child.once("error", (error) => reject(startError(program, error)));
    child.once("exit", (code, signal) => resolve(code ?? 128 + os.constants.signals[signal!]));
  });
  // The child may exit without reading its input.
  child.stdin?.on("error", () => {});
  if (input !== "inherit") child.stdin?.end(input);
  if (isWindows()) return windowsGroup(child, ended);
  return {
    id,
    ended,
    isAlive: () => isGroupAlive(id),
    signal: (name) => signalGroup(id, name),
    otherUserProcesses: () => {
      const isLive = child.pid !== undefined && child.exitCode === null &&
        child.signalCode === null;
      const members = id === "" ? null : findGroupProcesses(id);
      // On a terminal, `sudo` runs its command in a new session, so search all sessions.
      const others = members === null ? [] : withDescendants(members, readProcesses(processIds()));
      // Some systems hide the processes of other users.
      const isHidden = isLive && !others.some(({ pid }) => pid === child.pid);
      return [...(isHidden ? [{ pid: child.pid!, name: command[0]! }] : []), ...others]
        .filter(({ pid }) => sendSignal(pid, 0) === "refused");
    },
  };
}
