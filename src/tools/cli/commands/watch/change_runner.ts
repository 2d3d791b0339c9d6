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
import { childInputForChange } from "./change_fields.ts";
import type { ChangeHandler } from "./change_printer.ts";

/**
 * The ways to handle changes that arrive while the command is running:
 *
 * - `queue`: run the command once for each change, in order.
 * - `latest`: wait for the command to exit, then run it for the newest change only.
 * - `restart`: terminate the command, then run it for the newest change.
 */
export const EXEC_MODES = ["queue", "latest", "restart"] as const;

export type ExecMode = (typeof EXEC_MODES)[number];

/** The time between SIGTERM and SIGKILL. */
const STOP_MS = 10_000;

/**
 * True if the exit code means that the command is not executable (126) or was not found (127). A
 * retry would then not help.
 */
export function isUnrunnable(exit: number): boolean {
  return exit === 126 || exit === 127;
}

export interface ChangeRunnerOptions {
  readonly host: HostProcess;
  readonly clock: Clock;
  readonly command: readonly string[];
  /** Variables for every run, in addition to those that describe the change. */
  readonly variables: Readonly<Record<string, string>>;
  readonly mode: ExecMode;
  readonly withPrevious: boolean;
  /** Called after each run, unless the runner stopped that run. */
  readonly ended: (exit: number) => void;
}

export class ChangeRunner implements ChangeHandler {
  readonly #options: ChangeRunnerOptions;
  #pendingChange: KvChange | null = null;
  #child: ProcessGroup | null = null;
  /** True if the child is being stopped on purpose. Its exit code is then not reported. */
  #isStopping = false;
  #runLoopPromise: Promise<void> | null = null;
  /** The exit code of the last run that was not stopped. */
  #lastExitCode = 0;

  constructor(options: ChangeRunnerOptions) {
    this.#options = options;
  }

  get isOver(): boolean {
    return isUnrunnable(this.#lastExitCode);
  }

  async handle(change: KvChange): Promise<void> {
    const { mode } = this.#options;
    this.#pendingChange = change;
    if (mode === "restart") this.#stopChild();
    this.#runLoopPromise ??= this.#runPendingChanges();
    if (mode === "queue") await this.#runLoopPromise;
  }

  /** In `restart` mode, only the next change would otherwise terminate the command. */
  abort(): void {
    if (this.#options.mode !== "restart") return;
    this.#pendingChange = null;
    this.#stopChild();
  }

  async end(): Promise<CommandResult> {
    await this.#runLoopPromise;
    return { document: { exit: this.#lastExitCode }, exit: this.#lastExitCode, isPrinted: true };
  }

  /** Does not signal the command, because this process's signals are already forwarded to it. */
  stop(): void {
    this.#pendingChange = null;
    this.#isStopping = true;
  }

  kill(): void {
    this.#child?.signal("SIGKILL");
  }

  async #runPendingChanges(): Promise<void> {
    const { host, command, variables, withPrevious, ended } = this.#options;
    for (
      let change = this.#pendingChange;
      change !== null && !this.isOver;
      change = this.#pendingChange
    ) {
      this.#pendingChange = null;
      const { environment, input } = childInputForChange(change, withPrevious);
      this.#child = startChild(host, {
        command,
        environment: { ...variables, ...environment },
        input,
      });
      const exit = await this.#child.ended;
      this.#child = null;
      if (!this.#isStopping) ended(this.#lastExitCode = exit);
      this.#isStopping = false;
    }
    this.#runLoopPromise = null;
  }

  #stopChild(): void {
    const child = this.#child;
    if (child === null || this.#isStopping) return;
    this.#isStopping = true;
    const { clock } = this.#options;
    child.signal("SIGTERM");
    const timer = clock.setTimer(() => child.signal("SIGKILL"), STOP_MS);
    void child.ended.then(() => clock.clearTimer(timer));
  }
}
