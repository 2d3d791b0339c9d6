/** The handlers that output the changes that `raft watch` receives. */
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import type { KvChange } from "../../../wire/key_value/kv_messages.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import type { ItemPrinter } from "../../format/item_printer.ts";
import { type JsonObject, NoSuchFieldError, readField } from "../../format/json.ts";
import { changeDocument, changeLine } from "./change_fields.ts";

/** Only a handler that runs child processes needs the optional methods. */
export interface ChangeHandler {
  /** True if the handler accepts no more changes, so the watch should end. */
  readonly isOver: boolean;
  /** Resolves when the handler is ready for the next change. */
  handle(change: KvChange): Promise<void>;
  /** Waits for the program, and returns false if its last run has failed. */
  hasSucceeded?(): Promise<boolean>;
  /** Waits until a repeated or later run succeeds. Returns false if no run will follow. */
  untilSuccess?(): Promise<boolean>;
  /** Call this before you close the watch, because `handle` may be waiting for a retry. */
  stopRetrying?(): void;
  /** Called for a prefix or range that has no `--initial` keys, in the modes that run per state. */
  handleEmptyRange?(revision: Index): void;
  /** Called if the watch ends early. Stops a child process that would run until the next change. */
  abort?(): void;
  /** Called after the last change. Resolves after all pending work has finished. */
  end(): Promise<CommandResult>;
  /** Called on a stop signal. The handler must not start any new work. */
  stop?(): void;
  /** Kills any child process, because this process is about to exit immediately. */
  kill?(): void;
}

/** A sample change with every possible field, used to validate `--field`. */
const ALL_FIELDS: JsonObject = {
  op: "put",
  key: "",
  keyEncoding: "",
  value: "",
  encoding: "",
  revision: 1,
  createRevision: 1,
  version: 1,
  leaseId: 1,
  previous: { value: "", encoding: "", revision: 1 },
};

/** Changes that arrive together are printed in one write. */
export class ChangePrinter implements ChangeHandler {
  readonly #clock: Clock;
  readonly #withPrevious: boolean;
  readonly #itemPrinter: ItemPrinter;
  readonly #hadReader: boolean;
  #isFlushDue = false;
  #failure: unknown = null;

  constructor(context: CommandContext, clock: Clock, withPrevious: boolean) {
    const { field } = context.globals;
    if (field !== undefined) readField(ALL_FIELDS, field);
    this.#clock = clock;
    this.#withPrevious = withPrevious;
    this.#itemPrinter = context.itemPrinter();
    this.#hadReader = !this.#itemPrinter.isPipeClosed;
  }

  /**
   * True if the reader has closed the output. Stays false if the output had no reader from the
   * start, because the watch is then used only to wait for a change.
   */
  get isOver(): boolean {
    return this.#hadReader && this.#itemPrinter.isPipeClosed;
  }

  async handle(change: KvChange): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    this.#itemPrinter.add({
      document: () => changeDocument(change, this.#withPrevious),
      line: () => changeLine(change),
    });
    if (this.#itemPrinter.isFull) return await this.#flush();
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#clock.defer(() => this.#flush().catch((error: unknown) => this.#failure = error));
  }

  async end(): Promise<CommandResult> {
    await this.#flush();
    return { document: {}, isPrinted: true };
  }

  async #flush(): Promise<void> {
    this.#isFlushDue = false;
    try {
      await this.#itemPrinter.flush();
    } catch (error) {
      // Not every change has the field that `--field` names.
      if (!(error instanceof NoSuchFieldError)) throw error;
    }
  }
}

export class ChangeCollector implements ChangeHandler {
  readonly isOver = false;
  readonly #changes: JsonObject[] = [];
  readonly #withPrevious: boolean;

  constructor(withPrevious: boolean) {
    this.#withPrevious = withPrevious;
  }

  handle(change: KvChange): Promise<void> {
    this.#changes.push(changeDocument(change, this.#withPrevious));
    return Promise.resolve();
  }

  end(): Promise<CommandResult> {
    return Promise.resolve({ document: { changes: this.#changes } });
  }
}
