/**
 * Decodes input that arrives in chunks, by the rule of text/decode_text.ts.
 *
 * @module
 */
import { joinBytes } from "../base/bytes.ts";
import {
  BYTE_ORDER_MARKS,
  HAS_NUL,
  invalidIn,
  markedEncoding,
  strictDecoder,
} from "../base/text/decode_text.ts";
import { orElse } from "../base/or_else.ts";

/**
 * Larger chunks are split. A script's inserts from one chunk may be sent as one request, so this
 * also limits the size of that request.
 */
const CHUNK_BYTES_MAX = 64 * 1024;

const LINE_BREAK = /\r\n?|\n/g;

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
type Decoder = ReturnType<typeof strictDecoder>;

/** Creates the error for input that is not text. `reason` is a sentence without its subject. */
export type Refusal = (reason: string, line: number) => Error;

export function countLineBreaks(text: string): number {
  let count = 0;
  while (LINE_BREAK.test(text)) count += 1;
  return count;
}

/** True if only further bytes can show whether the input starts with a byte order mark. */
function isPartialMark(bytes: Uint8Array): boolean {
  return BYTE_ORDER_MARKS.some(({ mark }) =>
    bytes.length < mark.length && bytes.every((byte, at) => byte === mark[at])
  );
}

/** Reads until it is certain whether the input has a byte order mark. `all` is the whole input. */
async function peekStart(
  chunks: Chunks,
): Promise<{ readonly start: Uint8Array; readonly all: AsyncIterable<Uint8Array> }> {
  const rest = (async function* () {
    yield* chunks;
  })();
  let start: Uint8Array = new Uint8Array();
  while (isPartialMark(start)) {
    const { value, done } = await rest.next();
    if (done) break;
    start = joinBytes([start, value]);
  }
  async function* all(): AsyncGenerator<Uint8Array, void> {
    try {
      yield start;
      yield* rest;
    } finally {
      // Closes the input even if the caller stops after `start`.
      await rest.return();
    }
  }
  return { start, all: all() };
}

/** Returns null if the bytes are invalid. The decoder holds an incomplete last character. */
function decodePart(decoder: Decoder, bytes: Uint8Array): string | null {
  return orElse(() => decoder.decode(bytes, { stream: true }), null);
}

/** Returns the text before the first invalid byte. */
function decodeValidPart(decoder: Decoder, bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) {
    const next = decodePart(decoder, Uint8Array.of(byte));
    if (next === null) break;
    text += next;
  }
  return text;
}

/**
 * Yields the text without its byte order mark. If a part of the input is not text, it yields all
 * text before that part, and then throws the result of `refuse`.
 */
export async function* decodeChunks(
  chunks: Chunks,
  { encoding, refuse }: { readonly encoding?: string | undefined; readonly refuse: Refusal },
): AsyncGenerator<string, void> {
  const { start, all } = await peekStart(chunks);
  // A decoder's error has no position. The second decoder, which is in the same state, finds it.
  const decoder = strictDecoder(start, encoding);
  const locator = strictDecoder(start, encoding);
  let line = 1;
  let endsWithCr = false;
  for await (const chunk of all) {
    for (let at = 0; at < chunk.length; at += CHUNK_BYTES_MAX) {
      const bytes = chunk.subarray(at, at + CHUNK_BYTES_MAX);
      const isValid = decodePart(decoder, bytes) !== null;
      const decoded = isValid ? decodePart(locator, bytes)! : decodeValidPart(locator, bytes);
      const text = decoded.split("\0", 1)[0]!;
      yield text;
      line += countLineBreaks(text);
      if (endsWithCr && text.startsWith("\n")) line -= 1;
      if (text !== "") endsWithCr = text.endsWith("\r");
      if (text.length < decoded.length) throw refuse(HAS_NUL, line);
      if (!isValid) throw refuse(invalidIn(decoder.encoding), line);
    }
  }
  const endsWithinCharacter = orElse(() => decoder.decode(), null) === null;
  if (endsWithinCharacter) throw refuse(invalidIn(decoder.encoding), line);
}

/**
 * Converts input that has a byte order mark to UTF-8 without one. Other input is unchanged, for
 * callers that decode each record on its own.
 */
export async function* markedToUtf8(
  chunks: AsyncIterable<Uint8Array>,
  refuse: Refusal,
): AsyncGenerator<Uint8Array, void> {
  const { start, all } = await peekStart(chunks);
  if (markedEncoding(start) === undefined) return yield* all;
  const encoder = new TextEncoder();
  for await (const text of decodeChunks(all, { refuse })) yield encoder.encode(text);
}
