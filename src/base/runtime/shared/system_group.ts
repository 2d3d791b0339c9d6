/**
 * Programs that are signalled with all that they have started, by node:child_process.
 *
 * Usually each has a session of its own, to which a terminal does not belong: `sudo` could not ask
 * for a password there, nor the terminal stop it by Ctrl-Z. Where somebody types, on Linux, a
 * program therefore stays in the group of this process, as every other command does, and what it
 * starts is known by a variable that it inherits, or by its parents: `sudo` hides the variable.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { type ChildProcess, spawn } from "node:child_process";
import * as fs from "node:fs";
import { constants } from "node:os";
import process from "node:process";
import { isatty } from "node:tty";
import type { GroupOptions, NamedProcess, ProcessGroup, SignalName } from "../process.ts";
import { fileError, systemErrorCode } from "./system_error.ts";

/** The variable that marks what belongs together. */
const MARK = "RAFT_CHILD_OF";

/** Whether somebody types what this process and its children read. */
export function isAtTerminal(): boolean {
  return isatty(0) && readProcess("self") !== null;
}

/** A process, as its line in /proc says. */
interface Member extends NamedProcess {
  readonly works: boolean;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
}

/**
 * Who belongs together and still works: a session, or those in the session of this process that
 * have the mark or descend from who has given it. A daemon leaves its session, and so is none of
 * them; `timeout` and the jobs of a shell leave the group alone. Null where nobody can say: only
 * Linux has /proc.
 */
function findMembers(id: string): Member[] | null {
  const own = readProcess("self");
  if (own === null) return null;
  const isMark = id.startsWith(MARK);
  const session = isMark ? own.session : Number(id);
  const members = readProcesses().filter((found) => found.session === session);
  if (!isMark) return members;
  const marker = parseInt(id.slice(MARK.length + 1));
  const marked = members.filter(({ pid, parent }) =>
    parent === marker || hasInEnvironment(String(pid), id)
  );
  return withDescendants(marked, members);
}

/** All processes that still work. */
function readProcesses(): Member[] {
  return fs.readdirSync("/proc")
    .flatMap((name) => /^\d+$/.test(name) ? readProcess(name) ?? [] : [])
    .filter(({ works }) => works);
}

/** Some processes, and those among `others` that descend from them. */
function withDescendants(some: readonly Member[], others: readonly Member[]): Member[] {
  const found = new Map(some.map((one) => [one.pid, one]));
  for (const pid of found.keys()) {
    for (const other of others) if (other.parent === pid) found.set(other.pid, other);
  }
  return [...found.values()];
}

/**
 * What the line of a process in /proc says: its number, its name in brackets, which may hold
 * anything, its state, its parent, its group and its session. One that has ended stays there until
 * its parent has heard of that, which some that run as the first process of a container never do.
 */
function readProcess(name: string): Member | null {
  try {
    const text = fs.readFileSync(`/proc/${name}/stat`, "latin1");
    const end = text.lastIndexOf(")");
    const [state, parent, group, session] = text.slice(end + 2).split(" ");
    return {
      pid: parseInt(text),
      name: text.slice(text.indexOf("(") + 1, end),
      works: !/[ZX]/.test(state!),
      parent: Number(parent),
      group: Number(group),
      session: Number(session),
    };
  } catch {
    // It has ended meanwhile.
    return null;
  }
}

function hasInEnvironment(name: string, line: string): boolean {
  try {
    return fs.readFileSync(`/proc/${name}/environ`, "latin1").split("\0").includes(line);
  } catch {
    // It belongs to somebody else, or has ended meanwhile.
    return false;
  }
}

/** Sends a signal; programs of other users refuse it. Signal 0 only asks. */
function send(pid: number, signal: SignalName | 0): "sent" | "refused" | "gone" {
  try {
    process.kill(pid, signal);
    return "sent";
  } catch (error) {
    return systemErrorCode(error) === "EPERM" ? "refused" : "gone";
  }
}

/** Sends a signal to all who belong together. */
export function signalGroup(id: string, signal: SignalName): void {
  if (id === "") return;
  const group = Number(id);
  // At once, so that nobody there starts another one in between.
  if (!Number.isNaN(group)) send(-group, signal);
  for (const member of findMembers(id) ?? []) if (member.group !== group) send(member.pid, signal);
}

function isGroupAlive(id: string): boolean {
  if (id === "") return false;
  const members = findMembers(id);
  return members === null ? send(-Number(id), 0) !== "gone" : members.length > 0;
}

/** Starts the program; see {@linkcode GroupOptions}. */
export function startSystemGroup(options: GroupOptions): ProcessGroup {
  const { command: [program = "", ...words], environment, input } = options;
  const staysHere = input === "inherit" && isAtTerminal();
  const value = `${process.pid}-${Math.floor(performance.timeOrigin + performance.now())}`;
  let child: ChildProcess;
  try {
    child = spawn(program, words, {
      detached: !staysHere,
      env: { ...process.env, ...environment, ...(staysHere ? { [MARK]: value } : {}) },
      stdio: [input === "inherit" ? "inherit" : "pipe", "inherit", "inherit"],
    });
  } catch (error) {
    // A script without a first line that names its interpreter is one for sh, as in every shell.
    if (systemErrorCode(error) === "ENOEXEC" && program.includes("/")) {
      return startSystemGroup({ ...options, command: ["/bin/sh", program, ...words] });
    }
    const ended = Promise.reject(fileError({ verb: "run", path: program, error }));
    return { id: "", ended, isAlive: () => false, signal: () => {}, outOfReach: () => [] };
  }
  const id = child.pid === undefined ? "" : staysHere ? `${MARK}=${value}` : String(child.pid);
  const ended = new Promise<number>((resolve, reject) => {
    child.once("error", (error) => reject(fileError({ verb: "run", path: program, error })));
    child.once("exit", (code, signal) => resolve(code ?? 128 + constants.signals[signal!]));
  });
  // It need not read what it is given.
  child.stdin?.on("error", () => {});
  if (input !== "inherit") child.stdin?.end(Buffer.from(input));
  return {
    id,
    ended,
    isAlive: () => isGroupAlive(id),
    signal: (name) => signalGroup(id, name),
    outOfReach: () => {
      const works = child.pid !== undefined && child.exitCode === null && child.signalCode === null;
      const members = id === "" ? null : findMembers(id);
      // At a terminal sudo gives its program a session of its own.
      const others = members === null ? [] : withDescendants(members, readProcesses());
      // Not every system shows the processes of other users.
      const isHidden = works && !others.some(({ pid }) => pid === child.pid);
      return [...(isHidden ? [{ pid: child.pid!, name: program }] : []), ...others]
        .filter(({ pid }) => send(pid, 0) === "refused");
    },
  };
}
