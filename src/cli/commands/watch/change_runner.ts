/**
 * Runs a command for each change that `raft watch` receives. At most one child process runs at a
 * time.
 *
 * @module
 */
import type { HostProcess, ProcessGroup } from "../../../base/runtime/process.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import type { KvChange } from "../../../wire/key_value/kv_messages.ts";
import { startChild } from "../../child/child.ts";
import type { CommandResult } from "../../command.ts";
import { type ChildInput, childInputForChange, childInputForEmptyRange } from "./change_fields.ts";
import type { ChangeHandler } from "./change_printer.ts";

/**
 * The ways to handle changes that arrive while the command is running:
 *
 * - `queue`: run the command for each change, in order. A failed run is repeated until it
 *   succeeds, and later changes wait.
 * - `latest`: wait for the command to exit, then run it for the newest change only. A failed run
 *   is repeated until it succeeds or a newer change replaces it.
 * - `restart`: terminate the command, then run it for the newest change. If the command fails on
 *   its own, the watch ends, so that its supervisor notices.
 */
export const EXEC_MODES = ["queue", "latest", "restart"] as const;

export type ExecMode = (typeof EXEC_MODES)[number];

/** The time between SIGTERM and SIGKILL. */
const STOP_MS = 10_000;

/** The delay before a failed run is repeated. It doubles after each failure. */
const RETRY_MS_FIRST = 1_000;
const RETRY_MS_MAX = 30_000;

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
  /** Called after a failed run, if the watch continues. `retryMs` is null if no retry follows. */
  readonly onFailure: (exit: number, retryMs: number | null) => void;
  /** Called when `isOver` becomes true. */
  readonly onOver: (exit: number) => void;
}

export class ChangeRunner implements ChangeHandler {
  readonly #options: ChangeRunnerOptions;
  #pendingRun: ChildInput | null = null;
  #retryTimer: TimerHandle | null = null;
  #retryMs = RETRY_MS_FIRST;
  /** True after the watch has ended. A failed run is then not repeated. */
  #isEnding = false;
  #child: ProcessGroup | null = null;
  /** True if the child is being stopped on purpose. Its exit code is then not reported. */
  #isStopping = false;
  #runLoopPromise: Promise<void> | null = null;
  /** The exit code of the last run that was not stopped. */
  #lastExitCode = 0;
  /** Resolves the promise of `untilSuccess`. */
  #onOutcome: ((hasSucceeded: boolean) => void) | null = null;

  constructor(options: ChangeRunnerOptions) {
    this.#options = options;
  }

  get isOver(): boolean {
    const exit = this.#lastExitCode;
    return this.#options.mode === "restart" ? exit !== 0 : isUnrunnable(exit);
  }

  async handle(change: KvChange): Promise<void> {
    const { mode, withPrevious } = this.#options;
    this.#retryMs = RETRY_MS_FIRST;
    this.#requestRun(childInputForChange(change, withPrevious));
    if (mode === "queue" && !await this.hasSucceeded()) await this.untilSuccess();
  }

  async hasSucceeded(): Promise<boolean> {
    await this.#runLoopPromise;
    return this.#lastExitCode === 0;
  }

  untilSuccess(): Promise<boolean> {
    if (this.isOver || this.#isEnding) return Promise.resolve(false);
    return new Promise((resolve) => this.#onOutcome = resolve);
  }

  stopRetrying(): void {
    this.#isEnding = true;
    this.#cancelRetry();
    this.#onOutcome?.(false);
  }

  handleEmptyRange(revision: Index): void {
    this.#requestRun(childInputForEmptyRange(revision));
  }

  /** In `restart` mode, only the next change would otherwise terminate the command. */
  abort(): void {
    if (this.#options.mode !== "restart") return;
    this.#pendingRun = null;
    this.#stopChild();
  }

  async end(): Promise<CommandResult> {
    this.stopRetrying();
    await this.#runLoopPromise;
    return { document: { exit: this.#lastExitCode }, exit: this.#lastExitCode, isPrinted: true };
  }

  /** Does not signal the command, because this process's signals are already forwarded to it. */
  stop(): void {
    this.#pendingRun = null;
    this.stopRetrying();
    this.#isStopping = true;
  }

  kill(): void {
    this.#child?.signal("SIGKILL");
  }

  #requestRun(run: ChildInput): void {
    if (this.isOver) return;
    this.#cancelRetry();
    this.#pendingRun = run;
    if (this.#options.mode === "restart") this.#stopChild();
    this.#runLoopPromise ??= this.#runPending();
  }

  async #runPending(): Promise<void> {
    const { host, command, variables } = this.#options;
    for (let run = this.#pendingRun; run !== null && !this.isOver; run = this.#pendingRun) {
      this.#pendingRun = null;
      const environment = { ...variables, ...run.environment };
      this.#child = startChild(host, { command, environment, input: run.input });
      const exit = await this.#child.ended;
      this.#child = null;
      if (!this.#isStopping) this.#onExit(run, exit);
      this.#isStopping = false;
    }
    this.#runLoopPromise = null;
  }

  #onExit(run: ChildInput, exit: number): void {
    const { clock, onFailure, onOver } = this.#options;
    this.#lastExitCode = exit;
    if (exit === 0 || this.isOver) this.#onOutcome?.(exit === 0);
    if (exit === 0) return;
    if (this.isOver) return onOver(exit);
    const isRetried = this.#pendingRun === null && !this.#isEnding;
    if (!isRetried) return onFailure(exit, null);
    onFailure(exit, this.#retryMs);
    this.#retryTimer = clock.setTimer(() => this.#requestRun(run), this.#retryMs);
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }

  #cancelRetry(): void {
    if (this.#retryTimer !== null) this.#options.clock.clearTimer(this.#retryTimer);
    this.#retryTimer = null;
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
