/**
 * Formats commands, results and snapshots for a rehearsal report, each as one short line.
 *
 * @module
 */
import { toText } from "../../base/text/escaped_text.ts";
import type { StepResult } from "./machine_run.ts";
import { asSpooledBytes, commonPrefixLength, type SpooledBytes } from "./spool.ts";

/** `BEFORE_BYTES` of the shown bytes precede the first difference. */
const SHOWN_BYTES = 160;
const BEFORE_BYTES = 40;
const CHARACTER_BYTES_MAX = 4;

export interface FormattedPair {
  readonly expected: string;
  readonly found: string;
}

/**
 * Formats bytes as text if possible, otherwise as hexadecimal. A long value is shortened to the
 * part around its first difference from `other`.
 */
export function formatResult(value: StepResult, other: StepResult = ""): string {
  if (typeof value === "string") return `(${escapeControlChars(value)})`;
  const prefix = typeof other === "string"
    ? 0
    : commonPrefixLength(asSpooledBytes(value), asSpooledBytes(other));
  return excerptAround(
    asSpooledBytes(value),
    Math.max(value.length, other.length) > SHOWN_BYTES ? prefix : 0,
  );
}

export function formatResultPair(expected: StepResult, found: StepResult): FormattedPair {
  return { expected: formatResult(expected, found), found: formatResult(found, expected) };
}

/** Like `formatResultPair`, but holds only the shown parts in memory. */
export function formatStatePair(expected: SpooledBytes, found: SpooledBytes): FormattedPair {
  const isLong = Math.max(expected.length, found.length) > SHOWN_BYTES;
  const prefix = isLong ? commonPrefixLength(expected, found) : 0;
  return { expected: excerptAround(expected, prefix), found: excerptAround(found, prefix) };
}

function excerptAround(value: SpooledBytes, difference: number): string {
  const { length } = value;
  if (length === 0) return "(no bytes)";
  const start = Math.max(0, difference - BEFORE_BYTES);
  // The window extends beyond the shown bytes, so that it includes whole UTF-8 characters.
  const from = Math.max(0, start - CHARACTER_BYTES_MAX);
  const window = new Uint8Array(Math.min(length, start + SHOWN_BYTES + 1) - from);
  value.read(window, from);
  const end = characterStartOffset(window, Math.min(length, start + SHOWN_BYTES) - from);
  const part = window.subarray(characterStartOffset(window, start - from), end);
  const text = toText(part);
  const hex = Array.from(part, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const line = text === null ? `hex:${hex}` : escapeControlChars(text);
  if (part.length === length) return line;
  return `${start > 0 ? "…" : ""}${line}${from + end < length ? "…" : ""} (${length} bytes)`;
}

/** Returns the offset at which the UTF-8 character containing `bytes[offset]` starts. */
function characterStartOffset(bytes: Uint8Array, offset: number): number {
  let at = offset;
  while (at > Math.max(0, offset - 3) && ((bytes[at] ?? 0) & 0xc0) === 0x80) at -= 1;
  return at;
}

/** Escapes control characters for printing in a terminal. */
export function escapeControlChars(text: string): string {
  return text.replace(
    /\p{Cc}/gu,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}
