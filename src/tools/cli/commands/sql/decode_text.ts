/**
 * Decodes a script or a CSV file that arrives in chunks. Invalid bytes become lone surrogates, so
 * that the caller can report their line.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import { escapeBytes, LOST_BYTES, REPLACEMENT } from "../../../../base/runtime/escaped_text.ts";

/** Limits the number of statements in one chunk, and thus the size of a batch. */
const CHUNK_BYTES_MAX = 64 * 1024;

/** Returns the text, and the number of bytes used. The next chunk may continue the other bytes. */
type Decode = (bytes: Uint8Array, isEnd: boolean) => [string, number];

const decodeUtf8: Decode = (bytes, isEnd) => {
  const start = bytes.findLastIndex((byte) => byte >> 6 !== 0b10);
  const end = !isEnd && start >= bytes.length - 3 && bytes[start]! >= 0x80 ? start : bytes.length;
  return [escapeBytes(bytes.subarray(0, end)), end];
};

function utf16Decoder(isLittleEndian: boolean): Decode {
  return (bytes, isEnd) => {
    if (isEnd) return [bytes.length > 0 ? LOST_BYTES : "", bytes.length];
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    const length = bytes.length >> 1;
    const units = Array.from({ length }, (_, at) => view.getUint16(2 * at, isLittleEndian));
    const text = String.fromCharCode(...units).replace(/[\ud800-\udbff]$/, "");
    return [text, 2 * text.length];
  };
}

/** Without a byte order mark, UTF-16 is recognized by the zero byte of its first character. */
function chooseDecoder([first, second]: Uint8Array, encoding: string): Decode {
  if ((first === 0xff && second === 0xfe) || second === 0) return utf16Decoder(true);
  if ((first === 0xfe && second === 0xff) || first === 0) return utf16Decoder(false);
  const decoder = new TextDecoder(encoding);
  if ((first === 0xef && second === 0xbb) || decoder.encoding === "utf-8") return decodeUtf8;
  return (bytes, isEnd) => {
    const text = decoder.decode(bytes, { stream: !isEnd });
    return [text.replaceAll(REPLACEMENT, LOST_BYTES), bytes.length];
  };
}

/** A byte order mark overrides `encoding`, and stays in the text. */
export async function* decodeText(
  chunks: AsyncIterable<Uint8Array>,
  encoding: string = "utf-8",
): AsyncGenerator<string, void> {
  let decode: Decode | undefined;
  let held: Uint8Array = new Uint8Array();
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += CHUNK_BYTES_MAX) {
      const bytes = joinBytes([held, chunk.subarray(at, at + CHUNK_BYTES_MAX)]);
      if (bytes.length >= 2) decode ??= chooseDecoder(bytes, encoding);
      const [text, end] = decode?.(bytes, false) ?? ["", 0];
      held = bytes.slice(end);
      yield text;
    }
  }
  yield (decode ?? decodeUtf8)(held, true)[0];
}
