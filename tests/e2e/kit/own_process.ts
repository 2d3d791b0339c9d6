/**
 * Child processes of a test. A test signals only these, through their handles. They are killed when
 * the test process exits.
 *
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import process from "node:process";

export interface Ending {
  readonly code: number | null;
  readonly signal: string | null;
}

export interface SpawnOptions {
  readonly command: readonly string[];
  /** The file for standard output and error. Without it, they are collected in `output`. */
  readonly logPath?: string;
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** The working directory. Default: that of the tests. */
  readonly folder?: string;
}

export type SignalName = "SIGCONT" | "SIGHUP" | "SIGINT" | "SIGKILL" | "SIGSTOP" | "SIGTERM";

const running = new Set<ChildProcess>();

process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** Resolves after the process has exited and its output has been read. */
function endOf(child: ChildProcess): Promise<Ending> {
  return new Promise((resolve, reject) => {
    child.once("error", (error) => {
      running.delete(child);
      reject(error);
    });
    child.once("exit", () => running.delete(child));
    child.once("close", (code, signal) => resolve({ code, signal }));
  });
}

export class OwnProcess {
  readonly pid: number;
  /** Resolves after the process has exited and its output has been read. */
  readonly ended: Promise<Ending>;
  /** Empty if `logPath` was given. */
  readonly output: { readonly stdout: Uint8Array[]; readonly stderr: Uint8Array[] };
  readonly #child: ChildProcess;

  /** Starts the process, with its standard input left open. */
  constructor({ command, logPath, environment, folder }: SpawnOptions) {
    const [program, ...args] = command;
    const log = logPath === undefined ? "pipe" : openSync(logPath, "a");
    const child = spawn(program!, args, {
      stdio: ["pipe", log, log],
      env: { ...(environment ?? process.env) },
      cwd: folder,
    });
    if (typeof log === "number") closeSync(log);
    running.add(child);
    this.#child = child;
    this.pid = child.pid ?? 0;
    this.output = { stdout: [], stderr: [] };
    // The process may exit before it has read its input. That is not an error.
    child.stdin?.on("error", () => {});
    child.stdout?.on("data", (chunk: Uint8Array) => this.output.stdout.push(chunk));
    child.stderr?.on("data", (chunk: Uint8Array) => this.output.stderr.push(chunk));
    this.ended = endOf(child);
  }

  /** True until the process exits, even while it is paused by SIGSTOP. */
  get isRunning(): boolean {
    return running.has(this.#child);
  }

  /** Does nothing if the process has exited. */
  signal(name: SignalName): void {
    if (this.isRunning) this.#child.kill(name);
  }

  /** Writes to standard input and leaves it open. */
  write(text: string): void {
    this.#child.stdin?.write(text);
  }

  /** Writes `input` and closes standard input. */
  endInput(input: string | Uint8Array = ""): void {
    this.#child.stdin?.end(input);
  }

  /** Sends SIGKILL and waits for the exit. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.ended;
  }
}
