/**
 * Results that come item by item, such as the entries of a log.
 *
 * @module
 */
import type { OutputStream } from "../../../base/runtime/process.ts";
import { formatField, formatJson, type JsonObject, NoSuchFieldError, readField } from "./json.ts";

/** How items are printed. */
export interface ItemOptions {
  readonly format: "text" | "json" | "table";
  /** Print this field alone. */
  readonly field: string | undefined;
}

/** One of many things that a command prints; only the form that is asked for is made. */
export interface Item {
  readonly document: () => JsonObject;
  readonly line: () => string;
}

/** How many characters of items are written at once. */
const ITEMS_TEXT_MAX = 64 * 1024;

/**
 * Prints a result that comes item by item and may be larger than memory: a line of text, a JSON
 * document or one field of it for each. As a table it is lines of text. Items that do not have the
 * field are left out; that none has it is an error.
 */
export class ItemPrinter {
  readonly #output: OutputStream;
  readonly #options: ItemOptions;
  #text = "";
  #hasField = false;
  #missing: NoSuchFieldError | null = null;

  /** Prints nothing yet. */
  constructor(output: OutputStream, options: ItemOptions) {
    this.#output = output;
    this.#options = options;
  }

  /** Whether a `flush` is due before the next item. */
  get isFull(): boolean {
    return this.#text.length >= ITEMS_TEXT_MAX;
  }

  /** Whether nobody reads any more: the rest need not be made. */
  get isAbandoned(): boolean {
    return this.#output.readerIsGone;
  }

  /** Takes an item, of which only the form that is asked for is made. */
  add(item: Item): void {
    const { field, format } = this.#options;
    if (field !== undefined) this.#addField(item.document(), field);
    else if (format === "json") this.#text += formatJson(item.document(), false);
    else this.#text += `${item.line()}\n`;
  }

  /** Writes what was taken; resolves when more may come. */
  async flush(): Promise<void> {
    if (this.#missing !== null && !this.#hasField) throw this.#missing;
    const text = this.#text;
    this.#text = "";
    await this.#output.write(text);
  }

  #addField(document: JsonObject, field: string): void {
    try {
      this.#text += formatField(readField(document, field));
      this.#hasField = true;
    } catch (error) {
      if (!(error instanceof NoSuchFieldError)) throw error;
      this.#missing ??= error;
    }
  }
}
