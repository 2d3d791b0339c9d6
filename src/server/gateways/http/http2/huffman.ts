/**
 * The reader of texts in the Huffman code of RFC 7541, section 5.2.
 *
 * @module
 */
import { toByteString } from "../../../../core/state_machine/byte_string.ts";
import { HUFFMAN_LENGTHS } from "./header_tables.ts";
import { ErrorCode, Http2Error } from "./http2_error.ts";

/** The codes of one length: consecutive numbers, for bytes in ascending order. */
interface CodeGroup {
  readonly bits: number;
  readonly firstCode: number;
  readonly symbols: readonly number[];
}

const BITS_MIN = 5;
const groups: readonly CodeGroup[] = groupCodes();

/** What stands for a byte. */
interface Code {
  readonly symbol: number;
  readonly bits: number;
}

/** The code that each byte begins with, if it has all of it: so with nearly every letter. */
const shortCodes: readonly (Code | null)[] = Array.from({ length: 256 }, (_, first) => {
  const code = longCode(((first << 24) | 0xff_ffff) >>> 0);
  return code !== null && code.bits <= 8 ? code : null;
});
const ALL_ONES = 0xffff_ffff;
/** Longer texts get memory of their own. */
const scratch = new Uint8Array(1024);

function groupCodes(): CodeGroup[] {
  const found: CodeGroup[] = [];
  let code = 0;
  for (let bits = BITS_MIN; bits <= 30; bits += 1) {
    const symbols = HUFFMAN_LENGTHS.flatMap((length, symbol) => length === bits ? [symbol] : []);
    if (symbols.length > 0) found.push({ bits, firstCode: code, symbols });
    code = (code + symbols.length) * 2;
  }
  return found;
}

/** The code at the beginning of 32 bits; null where they begin with the one that is none. */
function longCode(ahead: number): Code | null {
  for (const { bits, firstCode, symbols } of groups) {
    const place = (ahead >>> (32 - bits)) - firstCode;
    if (place < symbols.length) return { symbol: symbols[place]!, bits };
  }
  return null;
}

/** The text whose code is `bytes` from `start` to `end`. Throws an {@linkcode Http2Error}. */
export function readHuffman(bytes: Uint8Array, start: number, end: number): string {
  const lengthMax = Math.floor(8 * (end - start) / BITS_MIN);
  const text = lengthMax <= scratch.length ? scratch : new Uint8Array(lengthMax);
  const byteAt = (at: number): number => at < end ? bytes[at]! : 0xff;
  let length = 0;
  for (let bit = 8 * start; bit < 8 * end;) {
    const at = bit >>> 3;
    const first = (byteAt(at) << 24) | (byteAt(at + 1) << 16) | (byteAt(at + 2) << 8) |
      byteAt(at + 3);
    const ahead = ((first << (bit & 7)) | (byteAt(at + 4) >>> (8 - (bit & 7)))) >>> 0;
    const left = 8 * end - bit;
    // The last byte is filled with the beginning of the longest code: ones.
    if (ahead === ALL_ONES && left < 8) break;
    const code = shortCodes[ahead >>> 24] ?? longCode(ahead);
    if (code === null || code.bits > left) {
      throw new Http2Error(
        ErrorCode.compression,
        "Cannot read the headers: a Huffman-coded string is incomplete",
      );
    }
    text[length] = code.symbol;
    length += 1;
    bit += code.bits;
  }
  return toByteString(text.subarray(0, length));
}
