/**
 * Splits a byte stream into numbered lines, with bounded memory use.
 *
 * @module
 */
import { IMPORT_LINE_BYTES_MAX } from "../../../../base/limits.ts";
import { LINE_END, splitLines } from "../../terminal.ts";

/** One line of the input, without its line terminator. */
export interface NumberedLine {
  /** Line number, starting at 1. */
  readonly number: number;
  /** The decoded line. Empty if `fault` is set. */
  readonly text: string;
  /** The reason why the line cannot be decoded, or null. */
  readonly fault: string | null;
  /** Offset of the line's end from the start of the input. */
  readonly endBytes: number;
}

/**
 * Yields the lines of the input. Blank lines are skipped, but they count in the numbering. Stops
 * after a line that is longer than `IMPORT_LINE_BYTES_MAX`.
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
