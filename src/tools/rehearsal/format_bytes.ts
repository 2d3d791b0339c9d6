/**
 * Formats commands, results and snapshots for a rehearsal report, each as one short line.
 *
 * @module
 */
import { toText } from "../../base/runtime/escaped_text.ts";
import type { StepResult } from "./machine_run.ts";

/** `BEFORE_BYTES` of the shown bytes precede the first difference. */
const SHOWN_BYTES = 160;
const BEFORE_BYTES = 40;

/**
 * Formats bytes as text if possible, otherwise as hexadecimal. A long value is shortened to the
 * part around its first difference from `other`.
 */
export function shown(value: StepResult, other: StepResult = ""): string {
  if (typeof value === "string") return `(${escaped(value)})`;
  if (value.length === 0) return "(no bytes)";
  let start = 0;
  if (typeof other !== "string" && Math.max(value.length, other.length) > SHOWN_BYTES) {
    while (start < value.length && value[start] === other[start]) start += 1;
    start = Math.max(0, start - BEFORE_BYTES);
  }
  const end = characterAt(value, Math.min(value.length, start + SHOWN_BYTES));
  const part = value.subarray(characterAt(value, start), end);
  const text = toText(part);
  const hex = Array.from(part, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const line = text === null ? `hex:${hex}` : escaped(text);
  if (part.length === value.length) return line;
  return `${start > 0 ? "…" : ""}${line}${end < value.length ? "…" : ""} (${value.length} bytes)`;
}

/** Returns the offset at which the UTF-8 character containing `bytes[offset]` starts. */
function characterAt(bytes: Uint8Array, offset: number): number {
  let at = offset;
  while (at > Math.max(0, offset - 3) && ((bytes[at] ?? 0) & 0xc0) === 0x80) at -= 1;
  return at;
}

/** Escapes control characters for printing in a terminal. */
export function escaped(text: string): string {
  return text.replace(
    /\p{Cc}/gu,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}
