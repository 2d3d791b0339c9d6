/**
 * Reads the lines of a script or of standard input as text, and asks for confirmations.
 *
 * @module
 */
import { HAS_NUL } from "../base/text/decode_text.ts";
import { IMPORT_LINE_BYTES_MAX } from "../base/limits.ts";
import { escapeBytes } from "../base/text/escaped_text.ts";
import type { HostProcess } from "../base/runtime/process.ts";
import { formatSize } from "../base/text/units.ts";
import { UsageError } from "../base/usage_error.ts";
import { markedToUtf8 } from "./decode_chunks.ts";
import { LINE_END, splitLines } from "./terminal.ts";

function notTextError(reason: string, line: number): UsageError {
  return new UsageError(`Cannot read the input: line ${line} ${reason}`, {
    fix: ["save it in UTF-8"],
  });
}

/**
 * Yields lines without their endings. Input without a byte order mark may hold binary keys and
 * values, so its invalid UTF-8 is escaped as in command-line arguments.
 */
export async function* readLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const utf8 = markedToUtf8(chunks, notTextError);
  let isFirst = true;
  for await (const bytes of splitLines(utf8, IMPORT_LINE_BYTES_MAX)) {
    if (bytes.length > IMPORT_LINE_BYTES_MAX && bytes.at(-1) !== LINE_END) {
      throw new UsageError(`An input line is longer than ${formatSize(IMPORT_LINE_BYTES_MAX)}`, {
        fix: ["check that the input is text, and not a binary file"],
      });
    }
    if (isFirst && bytes.subarray(0, 2).includes(0)) throw notTextError(HAS_NUL, 1);
    isFirst = false;
    yield escapeBytes(bytes).replace(/\r?\n?$/, "");
  }
}

/** Reads all lines at once, so that the caller detects unreadable input before it does any work. */
export async function readAllLines(chunks: AsyncIterable<Uint8Array>): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of readLines(chunks)) lines.push(line);
  return lines;
}

export async function askYesNo(
  { standardInput, standardError }: HostProcess,
  question: string,
): Promise<boolean> {
  await standardError.write(`${question} [y/N] `);
  for await (const line of readLines(standardInput.chunks())) return /^\s*y(es)?\s*$/i.test(line);
  await standardError.write("\n");
  return false;
}
