/**
 * Runs a command for each change that `raft watch` receives. At most one child process runs at a
 * time.
 *
 * @module
 */
import type { HostProcess, ProcessGroup } from "../../../../base/runtime/process.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { KvChange } from "../../../../core/wire/messages/kv_messages.ts";
import { startChild } from "../../child/child.ts";
import type { CommandResult } from "../../command.ts";
import { changeInput } from "./change_fields.ts";
import type { ChangeReaction } from "./change_printer.ts";

/**
 * The ways to handle changes that arrive while the command is running:
 *
 * - `queue`: run the command once for each change, in order.
 * - `latest`: wait for the command to exit, then run it for the newest change only.
 * - `restart`: terminate the command, then run it for the newest change.
 */
export const EXEC_MODES = ["queue", "latest", "restart"] as const;

export type ExecMode = (typeof EXEC_MODES)[number];

/** The time between SIGTERM and SIGKILL for a child process that does not exit. */
const STOP_MS = 10_000;

/**
 * True if the exit code means that the command is not executable (126) or was not found (127).
 * Running it again would not help.
 */
export function isUnrunnable(exit: number): boolean {
  return exit === 126 || exit === 127;
}

export interface ChangeRunnerOptions {
  readonly host: HostProcess;
  readonly clock: Clock;
  readonly command: readonly string[];
  readonly mode: ExecMode;
  /** True to include the key's previous value in the command's input. */
  readonly withPrevious: boolean;
  /** Called with the exit code after each run, unless the runner stopped that run. */
  readonly ended: (exit: number) => void;
}

export class ChangeRunner implements ChangeReaction {
  readonly #options: ChangeRunnerOptions;
  /** The change to run the command for next, or null if no change is pending. */
  #next: KvChange | null = null;
  #child: ProcessGroup | null = null;
  /**
   * True if the current child process is being stopped on purpose. Its exit code is then not
   * reported.
   */
  #isStopping = false;
  #work: Promise<void> | null = null;
  /** The exit code of the last run that was not stopped. */
  #exit = 0;

  constructor(options: ChangeRunnerOptions) {
    this.#options = options;
  }

  /** True if the command cannot be executed. */
  get isOver(): boolean {
    return isUnrunnable(this.#exit);
  }

  /** Schedules a run for the change. In `queue` mode, waits for that run to finish. */
  async take(change: KvChange): Promise<void> {
    const { mode } = this.#options;
    this.#next = change;
    if (mode === "restart") this.#makeRoom();
    this.#work ??= this.#run();
    if (mode === "queue") await this.#work;
  }

  /**
   * In `restart` mode, terminates the command. It would otherwise keep running, because no further
   * change will arrive.
   */
  breakOff(): void {
    if (this.#options.mode !== "restart") return;
    this.#next = null;
    this.#makeRoom();
  }

  /**
   * Waits for the current and pending runs to finish. The result has the exit code of the last run.
   */
  async end(): Promise<CommandResult> {
    await this.#work;
    return { document: { exit: this.#exit }, exit: this.#exit, isPrinted: true };
  }

  /**
   * Drops the pending change. The running command is not signalled here, because this process's
   * signals are already forwarded to it.
   */
  stop(): void {
    this.#next = null;
    this.#isStopping = true;
  }

  kill(): void {
    this.#child?.signal("SIGKILL");
  }

  async #run(): Promise<void> {
    const { host, command, withPrevious, ended } = this.#options;
    for (let change = this.#next; change !== null && !this.isOver; change = this.#next) {
      this.#next = null;
      this.#child = startChild(host, { command, ...changeInput(change, withPrevious) });
      const exit = await this.#child.ended;
      this.#child = null;
      if (!this.#isStopping) ended(this.#exit = exit);
      this.#isStopping = false;
    }
    this.#work = null;
  }

  /** Sends SIGTERM to the child process, and SIGKILL if it has not exited after `STOP_MS`. */
  #makeRoom(): void {
    const child = this.#child;
    if (child === null || this.#isStopping) return;
    this.#isStopping = true;
    const { clock } = this.#options;
    child.signal("SIGTERM");
    const timer = clock.setTimer(() => child.signal("SIGKILL"), STOP_MS);
    void child.ended.then(() => clock.clearTimer(timer));
  }
}
