/**
 * The printer of the changes that `raft watch` gets.
 *
 * @module
 */
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { KvChange } from "../../../../core/wire/messages/kv_messages.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import type { ItemPrinter } from "../../format/item_printer.ts";
import { type JsonObject, NoSuchFieldError, readField } from "../../format/json.ts";
import { changeDocument, changeLine } from "./change_fields.ts";

/** What is done with the changes of a watch; only one that runs programs has any to stop. */
export interface ChangeReaction {
  /** Whether no more changes are wanted. */
  readonly isOver: boolean;
  /** Takes a change; resolves when the next one may come. */
  take(change: KvChange): Promise<void>;
  /** The watch was cut short: nothing goes on that only the next change would have ended. */
  breakOff?(): void;
  /** There will be no more; resolves when all is done that was begun. */
  end(): Promise<CommandResult>;
  /** Begins nothing more: somebody wants it to end. */
  stop?(): void;
  /** Leaves nothing behind: this process ends at once. */
  kill?(): void;
}

/** Every field that a change may have. */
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

/** Prints changes; those that come together share a write. */
export class ChangePrinter implements ChangeReaction {
  readonly #clock: Clock;
  readonly #withPrevious: boolean;
  readonly #items: ItemPrinter;
  readonly #hadReader: boolean;
  #isFlushDue = false;
  #failure: unknown = null;

  /** Creates the printer; refuses a field that no change has. */
  constructor(context: CommandContext, clock: Clock, withPrevious: boolean) {
    const { field } = context.globals;
    if (field !== undefined) readField(ALL_FIELDS, field);
    this.#clock = clock;
    this.#withPrevious = withPrevious;
    this.#items = context.items();
    this.#hadReader = !this.#items.isAbandoned;
  }

  /** Whether nobody reads any more; who never had a reader waits for something to come. */
  get isOver(): boolean {
    return this.#hadReader && this.#items.isAbandoned;
  }

  /** Takes a change; resolves when the next one may come. */
  async take(change: KvChange): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    this.#items.add({
      document: () => changeDocument(change, this.#withPrevious),
      line: () => changeLine(change),
    });
    if (this.#items.isFull) return await this.#flush();
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#clock.defer(() => this.#flush().catch((error: unknown) => this.#failure = error));
  }

  /** Prints what was taken. */
  async end(): Promise<CommandResult> {
    await this.#flush();
    return { document: {}, isPrinted: true };
  }

  async #flush(): Promise<void> {
    this.#isFlushDue = false;
    try {
      await this.#items.flush();
    } catch (error) {
      // Not every change has every field.
      if (!(error instanceof NoSuchFieldError)) throw error;
    }
  }
}

/** Collects changes into one document. */
export class ChangeCollector implements ChangeReaction {
  /** It takes all. */
  readonly isOver = false;
  readonly #changes: JsonObject[] = [];
  readonly #withPrevious: boolean;

  /** Creates one without changes. */
  constructor(withPrevious: boolean) {
    this.#withPrevious = withPrevious;
  }

  /** Takes a change. */
  take(change: KvChange): Promise<void> {
    this.#changes.push(changeDocument(change, this.#withPrevious));
    return Promise.resolve();
  }

  /** The document. */
  end(): Promise<CommandResult> {
    return Promise.resolve({ document: { changes: this.#changes } });
  }
}
