/**
 * Decodes a SQL script or a CSV file that arrives in chunks. The first bytes can select the
 * encoding. If a chunk ends within a character, those bytes are held until the next chunk.
 *
 * Invalid bytes do not throw here, because only the caller knows their line. They become lone
 * surrogates, which valid text never contains, so the caller can find and report them.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import { escapeBytes, LOST_BYTES, REPLACEMENT } from "../../../../base/runtime/escaped_text.ts";

/**
 * Larger chunks are split. A script's inserts from one chunk may be sent as one request, so this
 * also limits the size of that request.
 */
const CHUNK_BYTES_MAX = 64 * 1024;

const UTF8_MARK_START = [0xef, 0xbb];
const UTF16_MARK = 0xfeff;
/** The encoding is chosen from this many bytes. */
const SIGNATURE_BYTES = 2;
const UTF8_CHARACTER_BYTES_MAX = 4;
const TRAILING_HIGH_SURROGATE = /[\ud800-\udbff]$/;

interface Decoded {
  readonly text: string;
  /** The number of decoded bytes. The rest may start a character that the next chunk completes. */
  readonly usedBytes: number;
}

/** `isEnd` marks one extra call after the last chunk, with only the bytes that are still held. */
type Decode = (bytes: Uint8Array, isEnd: boolean) => Decoded;

function isContinuationByte(byte: number): boolean {
  return byte >> 6 === 0b10;
}

/** Excludes the last character if it may be incomplete. */
function completeUtf8Length(bytes: Uint8Array): number {
  const lastStart = bytes.findLastIndex((byte) => !isContinuationByte(byte));
  // No character starts here: the bytes are empty or invalid, and no later chunk can complete them.
  if (lastStart < 0) return bytes.length;
  const isAscii = bytes[lastStart]! < 0x80;
  const hasFullLength = bytes.length - lastStart >= UTF8_CHARACTER_BYTES_MAX;
  return isAscii || hasFullLength ? bytes.length : lastStart;
}

function decodeUtf8(bytes: Uint8Array, isEnd: boolean): Decoded {
  const usedBytes = isEnd ? bytes.length : completeUtf8Length(bytes);
  return { text: escapeBytes(bytes.subarray(0, usedBytes)), usedBytes };
}

function utf16Decoder(isLittleEndian: boolean): Decode {
  return (bytes, isEnd) => {
    // At the end, only an incomplete character can remain. The lone surrogate `LOST_BYTES` marks
    // it.
    if (isEnd) return { text: bytes.length > 0 ? LOST_BYTES : "", usedBytes: bytes.length };
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    const length = Math.floor(bytes.length / 2);
    const units = Array.from({ length }, (_, at) => view.getUint16(2 * at, isLittleEndian));
    // A high surrogate is the first half of a character, so it is held until the second half
    // arrives.
    const text = String.fromCharCode(...units).replace(TRAILING_HIGH_SURROGATE, "");
    return { text, usedBytes: 2 * text.length };
  };
}

/** Without a byte order mark, UTF-16 is recognized by the zero high byte of its first character. */
function looksLikeUtf16(bytes: Uint8Array, isLittleEndian: boolean): boolean {
  const firstUnit = new DataView(bytes.buffer, bytes.byteOffset).getUint16(0, isLittleEndian);
  return firstUnit === UTF16_MARK || firstUnit <= 0xff;
}

function chooseDecoder(start: Uint8Array, encoding: string): Decode {
  for (const isLittleEndian of [true, false]) {
    if (looksLikeUtf16(start, isLittleEndian)) return utf16Decoder(isLittleEndian);
  }
  const decoder = new TextDecoder(encoding);
  const hasUtf8Mark = UTF8_MARK_START.every((byte, at) => start[at] === byte);
  if (hasUtf8Mark || decoder.encoding === "utf-8") return decodeUtf8;
  return (bytes, isEnd) => {
    // This decoder holds incomplete characters itself. It turns invalid bytes into U+FFFD
    // (`REPLACEMENT`), which must become a lone surrogate (`LOST_BYTES`).
    const text = decoder.decode(bytes, { stream: !isEnd });
    return { text: text.replaceAll(REPLACEMENT, LOST_BYTES), usedBytes: bytes.length };
  };
}

/**
 * Decodes chunks of bytes to text. A byte order mark overrides `encoding`, and stays in the text.
 */
export async function* decodeText(
  chunks: AsyncIterable<Uint8Array>,
  encoding: string = "utf-8",
): AsyncGenerator<string, void> {
  let decode: Decode | undefined;
  let held: Uint8Array = new Uint8Array();
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += CHUNK_BYTES_MAX) {
      const bytes = joinBytes([held, chunk.subarray(at, at + CHUNK_BYTES_MAX)]);
      if (bytes.length >= SIGNATURE_BYTES) decode ??= chooseDecoder(bytes, encoding);
      const { text, usedBytes } = decode?.(bytes, false) ?? { text: "", usedBytes: 0 };
      held = bytes.slice(usedBytes);
      yield text;
    }
  }
  // No decoder was chosen if the whole input is shorter than `SIGNATURE_BYTES`.
  yield (decode ?? decodeUtf8)(held, true).text;
}
