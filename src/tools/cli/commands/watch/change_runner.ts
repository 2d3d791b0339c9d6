/**
 * The runner of a program for the changes of a watch, one at a time.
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

/** What becomes of changes that come while the program runs. */
export const EXEC_MODES = ["queue", "latest", "restart"] as const;

/** See {@linkcode EXEC_MODES}. */
export type ExecMode = (typeof EXEC_MODES)[number];

/** How long a program may take to end by SIGTERM before it is killed, in milliseconds. */
const STOP_MS = 10_000;

/** Whether the code says that the program never ran: it would not the next time either. */
export function isUnrunnable(exit: number): boolean {
  return exit === 126 || exit === 127;
}

/** What a {@linkcode ChangeRunner} needs. */
export interface ChangeRunnerOptions {
  readonly host: HostProcess;
  readonly clock: Clock;
  readonly command: readonly string[];
  readonly mode: ExecMode;
  /** Whether the program is told what a key held before. */
  readonly withPrevious: boolean;
  /** Told how a run has ended that was not stopped. */
  readonly ended: (exit: number) => void;
}

export class ChangeRunner implements ChangeReaction {
  readonly #options: ChangeRunnerOptions;
  /** The change that is next. */
  #next: KvChange | null = null;
  #child: ProcessGroup | null = null;
  /** It ends because it was asked to, which is nothing to tell. */
  #isStopping = false;
  #work: Promise<void> | null = null;
  /** How the last run has ended. */
  #exit = 0;

  /** Runs nothing yet. */
  constructor(options: ChangeRunnerOptions) {
    this.#options = options;
  }

  /** Whether the program cannot be run at all. */
  get isOver(): boolean {
    return isUnrunnable(this.#exit);
  }

  /** Takes a change; resolves when the next one may come. */
  async take(change: KvChange): Promise<void> {
    const { mode } = this.#options;
    this.#next = change;
    if (mode === "restart") this.#makeRoom();
    this.#work ??= this.#run();
    if (mode === "queue") await this.#work;
  }

  /** Ends a program that runs until the next change: nobody will know of that. */
  breakOff(): void {
    if (this.#options.mode !== "restart") return;
    this.#next = null;
    this.#makeRoom();
  }

  /** Waits until nothing runs, and nothing is to; the exit code is that of the last run. */
  async end(): Promise<CommandResult> {
    await this.#work;
    return { document: { exit: this.#exit }, exit: this.#exit, isPrinted: true };
  }

  /** Begins no further run; the one that is under way gets the signals of this process. */
  stop(): void {
    this.#next = null;
    this.#isStopping = true;
  }

  /** Ends what runs at once. */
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

  /** Asks the program to end, and sees to it that it does. */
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
