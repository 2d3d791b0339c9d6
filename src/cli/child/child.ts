/**
 * Runs the command given after `--` as a child process. Signals are forwarded to the child and its
 * descendants, and to no other process.
 *
 * @module
 */
import type {
  GroupOptions,
  HostProcess,
  ProcessGroup,
  SignalName,
} from "../../base/runtime/process.ts";
import { FileError } from "../../base/runtime/runtime.ts";

const NOT_EXECUTABLE = 126;
const NOT_FOUND = 127;

export const EXIT_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"];

const FORWARDED = ["SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2"] as const;

/** Signals that a terminal sends to every process in its foreground process group. */
const FROM_TERMINAL = ["SIGINT", "SIGQUIT", "SIGWINCH", "SIGCONT"] as const;

/**
 * Forwards signals to the child until the returned function is called. If `isAtTerminal` is true,
 * the child receives terminal signals directly.
 */
export function forwardSignals(
  host: HostProcess,
  send: ProcessGroup["signal"],
  isAtTerminal: boolean,
): () => void {
  const releases = FORWARDED.map((name) => host.onSignal(name, () => send(name)));
  for (const name of FROM_TERMINAL) {
    releases.push(host.onSignal(name, () => isAtTerminal ? undefined : send(name)));
  }
  if (!isAtTerminal) {
    // Handle Ctrl-Z. SIGTSTP does not stop a process group that has no terminal, so send SIGSTOP.
    // The forwarded SIGCONT resumes the child.
    releases.push(host.onSignal("SIGTSTP", () => {
      send("SIGSTOP");
      host.suspend();
    }));
  }
  return () => releases.forEach((release) => release());
}

/**
 * Starts a child process and forwards signals to it. As in a shell, `ended` resolves to 126 if the
 * command cannot be executed, and to 127 if it does not exist.
 */
export function startChild(host: HostProcess, options: GroupOptions): ProcessGroup {
  // Install the handlers first. Otherwise a signal could terminate this process and leave the child
  // running.
  const isAtTerminal = options.input === "inherit" && host.isAtTerminal;
  const release = forwardSignals(host, (name) => group.signal(name), isAtTerminal);
  const group = host.startGroup(options);
  const ended = group.ended.catch(async (error: unknown) => {
    if (!(error instanceof FileError)) throw error;
    await host.standardError.write(`raft: ${error.message}\n`);
    return error.code === "ENOENT" ? NOT_FOUND : NOT_EXECUTABLE;
  }).finally(release);
  return {
    ended,
    id: group.id,
    isAlive: () => group.isAlive(),
    signal: (name) => group.signal(name),
    otherUserProcesses: () => group.otherUserProcesses(),
  };
}
