/**
 * A reader of bytes as numbered lines, in bounded memory.
 *
 * @module
 */
import { IMPORT_LINE_BYTES_MAX } from "../../../../base/limits.ts";
import { LINE_END, splitLines } from "../../terminal.ts";

/** A line without its end. */
export interface NumberedLine {
  /** From 1 on. */
  readonly number: number;
  /** What it says; empty where it is at fault. */
  readonly text: string;
  /** Why it cannot be read, or null. */
  readonly fault: string | null;
  /** The bytes up to its end, those of the lines before included. */
  readonly endBytes: number;
}

/**
 * The lines in pieces of bytes; one that is empty does not count. A line that is too long is the
 * last.
 */
export async function* numberLines(
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<NumberedLine, void> {
  let endBytes = 0;
  let number = 0;
  for await (const bytes of splitLines(pieces, IMPORT_LINE_BYTES_MAX)) {
    number += 1;
    endBytes += bytes.length;
    const isTooLong = bytes.length > IMPORT_LINE_BYTES_MAX && bytes.at(-1) !== LINE_END;
    const text = isTooLong ? null : decode(bytes);
    const fault = isTooLong
      ? `it is longer than ${IMPORT_LINE_BYTES_MAX} bytes`
      : "it is not UTF-8";
    if (text?.trim() !== "") {
      yield { number, text: text ?? "", fault: text === null ? fault : null, endBytes };
    }
  }
}

function decode(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes).replace(/\r?\n$/, "");
  } catch {
    return null;
  }
}
