/**
 * Formats bytes for test failure messages.
 *
 * @module
 */
import { plainRequest } from "../../stores/typed/annotations.ts";

const TEXT_BYTES_MAX = 160;
const HEX_BYTES_MAX = 32;
/** Matches a control character or the replacement for invalid UTF-8. */
const CONTROL = /[\p{Cc}\ufffd]/u;

/**
 * Formats readable text as a quoted string, and other bytes as hexadecimal. Truncates long values.
 */
export function describeBytes(given: Uint8Array): string {
  const bytes = plainRequest(given);
  const text = new TextDecoder().decode(bytes.subarray(0, TEXT_BYTES_MAX));
  if (!CONTROL.test(text)) {
    return appendLengthIfTruncated(JSON.stringify(text), bytes, TEXT_BYTES_MAX);
  }
  const shown = Array.from(bytes.subarray(0, HEX_BYTES_MAX));
  const digits = shown.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
  return appendLengthIfTruncated(`<${digits}>`, bytes, HEX_BYTES_MAX);
}

function appendLengthIfTruncated(start: string, { length }: Uint8Array, shownMax: number): string {
  return length > shownMax ? `${start}… (${length} bytes)` : start;
}
