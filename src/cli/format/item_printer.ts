/**
 * Streaming output for results that consist of many items, such as log entries.
 *
 * @module
 */
import type { OutputStream } from "../../base/runtime/process.ts";
import { printableLines, printableStyled } from "../bytes_text.ts";
import { formatField, formatJson, type JsonObject, NoSuchFieldError, readField } from "./json.ts";

export interface ItemOptions {
  readonly format: "text" | "json" | "table";
  readonly field: string | undefined;
}

/** Both members are functions, so that only the requested format is computed. */
export interface PrintableItem {
  readonly document: () => JsonObject;
  readonly line: () => string;
}

const ITEMS_TEXT_MAX = 64 * 1024;

/**
 * Prints a result item by item, so that it may be larger than memory. With `--field`, items that
 * lack the field are skipped, and it is an error if no item has it.
 */
export class ItemPrinter {
  readonly #output: OutputStream;
  readonly #options: ItemOptions;
  #bufferedText = "";
  #hasField = false;
  #missingFieldError: NoSuchFieldError | null = null;

  constructor(output: OutputStream, options: ItemOptions) {
    this.#output = output;
    this.#options = options;
  }

  /** True if the caller should call `flush` before it adds the next item. */
  get isFull(): boolean {
    return this.#bufferedText.length >= ITEMS_TEXT_MAX;
  }

  /** True if the reader has closed the output pipe. */
  get isPipeClosed(): boolean {
    return this.#output.readerIsGone;
  }

  add(item: PrintableItem): void {
    const { field, format } = this.#options;
    if (field !== undefined) this.#addField(item.document(), field);
    else if (format === "json") this.#bufferedText += formatJson(item.document(), false);
    else this.#bufferedText += `${item.line()}\n`;
  }

  /** Resolves when the stream can accept more output. */
  async flush(): Promise<void> {
    if (this.#missingFieldError !== null && !this.#hasField) throw this.#missingFieldError;
    const text = this.#bufferedText;
    this.#bufferedText = "";
    await this.#output.write(this.#output.isTerminal ? printableStyled(text) : text);
  }

  #addField(document: JsonObject, field: string): void {
    try {
      const text = formatField(readField(document, field));
      this.#bufferedText += this.#output.isTerminal ? printableLines(text) : text;
      this.#hasField = true;
    } catch (error) {
      if (!(error instanceof NoSuchFieldError)) throw error;
      this.#missingFieldError ??= error;
    }
  }
}
