/**
 * The programs behind `-- CMD`: signals reach them with all that they start, and nothing else.
 *
 * @module
 */
import type { HostProcess, ProcessGroup, SignalName } from "../../../base/runtime/process.ts";
import { FileError } from "../../../base/runtime/runtime.ts";

/** How to start a {@linkcode Child}. */
export interface ChildOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** What is added to the environment of this process, or taken away where it is undefined. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** What it reads: the standard input of this process, or these bytes and then the end. */
  readonly input: "inherit" | Uint8Array;
}

const NOT_EXECUTABLE = 126;
const NOT_FOUND = 127;

/** Signals by which somebody wants a program to end. */
export const ENDING_SIGNALS: readonly SignalName[] = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"];

/** What is passed on to the child, as it is. */
const FORWARDED = ["SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2"] as const;

/** What a terminal sends, to all that belong to it. */
const FROM_TERMINAL = ["SIGINT", "SIGQUIT", "SIGWINCH", "SIGCONT"] as const;

/**
 * Passes the signals of this process on until the returned function is called.
 *
 * @param isAtTerminal Whether the child hears by itself what its terminal sends.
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
    // Ctrl-Z where standard input comes from elsewhere: a group without a terminal does not stop by
    // SIGTSTP. What lets this process go on is a SIGCONT, which is passed on.
    releases.push(host.onSignal("SIGTSTP", () => {
      send("SIGSTOP");
      host.suspend();
    }));
  }
  return () => releases.forEach((release) => release());
}

/**
 * Starts a program. While it runs, it gets the signals that this process gets; on a terminal Ctrl-C
 * and Ctrl-Z do what they always do.
 *
 * `ended` never rejects. It resolves to 126 if the program cannot be executed, and to 127 if the
 * program does not exist, as in a shell.
 */
export function startChild(host: HostProcess, options: ChildOptions): ProcessGroup {
  // Before it runs: a signal that ends this process alone would leave it behind.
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
    outOfReach: () => group.outOfReach(),
  };
}
