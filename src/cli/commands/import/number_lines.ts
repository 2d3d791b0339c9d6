/**
 * Splits a byte stream into numbered lines, with bounded memory use.
 *
 * @module
 */
import { IMPORT_LINE_BYTES_MAX } from "../../../base/limits.ts";
import { LINE_END, splitLines } from "../../terminal.ts";

/** One line of the input, without its line terminator. */
export interface NumberedLine {
  /** Starts at 1. */
  readonly number: number;
  /** Empty if `fault` is set. */
  readonly text: string;
  readonly fault: string | null;
  /** Offset of the line's end from the start of the input. */
  readonly endBytes: number;
}

/**
 * Yields each line with its number. It skips blank lines but counts them, and stops after a line
 * longer than `IMPORT_LINE_BYTES_MAX`.
 */
export async function* numberLines(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<NumberedLine, void> {
  let endBytes = 0;
  let number = 0;
  for await (const bytes of splitLines(chunks, IMPORT_LINE_BYTES_MAX)) {
    number += 1;
    endBytes += bytes.length;
    const isTooLong = bytes.length > IMPORT_LINE_BYTES_MAX && bytes.at(-1) !== LINE_END;
    const text = isTooLong ? null : decodeUtf8Line(bytes);
    const fault = isTooLong
      ? `it is longer than ${IMPORT_LINE_BYTES_MAX} bytes`
      : "it is not UTF-8";
    if (text?.trim() !== "") {
      yield { number, text: text ?? "", fault: text === null ? fault : null, endBytes };
    }
  }
}

function decodeUtf8Line(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes).replace(/\r?\n$/, "");
  } catch {
    return null;
  }
}
