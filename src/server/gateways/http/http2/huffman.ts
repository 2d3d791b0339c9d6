/**
 * Decoder for HPACK's Huffman-coded strings (RFC 7541, section 5.2).
 *
 * @module
 */
import { toByteString } from "../../../../base/text/byte_string.ts";
import { HUFFMAN_LENGTHS } from "./header_tables.ts";
import { ErrorCode, Http2Error } from "./http2_error.ts";

/**
 * All codes of one bit length. They are consecutive numbers from `firstCode`, assigned to `symbols`
 * in ascending order.
 */
interface CodeGroup {
  readonly bits: number;
  readonly firstCode: number;
  readonly symbols: readonly number[];
}

const BITS_MIN = 5;
const groups: readonly CodeGroup[] = groupCodes();

interface Code {
  readonly symbol: number;
  readonly bits: number;
}

/** Maps the next 8 input bits to their code. Null if the code is longer, which is rare. */
const shortCodes: readonly (Code | null)[] = Array.from({ length: 256 }, (_, first) => {
  const code = decodeLongCode(((first << 24) | 0xff_ffff) >>> 0);
  return code !== null && code.bits <= 8 ? code : null;
});
const ALL_ONES = 0xffff_ffff;
/** Reusable output buffer. Longer strings allocate their own. */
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

/**
 * Decodes the first code in the 32 bits of `ahead`. Returns null for the end-of-string (EOS) code.
 */
function decodeLongCode(ahead: number): Code | null {
  for (const { bits, firstCode, symbols } of groups) {
    const index = (ahead >>> (32 - bits)) - firstCode;
    if (index < symbols.length) return { symbol: symbols[index]!, bits };
  }
  return null;
}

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
    // Stop at the padding: the last byte is filled with 1 bits, the prefix of the EOS code.
    if (ahead === ALL_ONES && left < 8) break;
    const code = shortCodes[ahead >>> 24] ?? decodeLongCode(ahead);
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
