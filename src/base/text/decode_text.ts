/**
 * Turns the bytes of a user's file into text. A byte order mark selects the encoding. Without one,
 * the text is UTF-8, unless the user has named another encoding. The encoding is never guessed.
 *
 * @module
 */
import { InvalidRequestError } from "../errors.ts";
import { orElse } from "../or_else.ts";

export const BYTE_ORDER_MARKS: readonly { encoding: string; mark: readonly number[] }[] = [
  { encoding: "utf-8", mark: [0xef, 0xbb, 0xbf] },
  { encoding: "utf-16le", mark: [0xff, 0xfe] },
  { encoding: "utf-16be", mark: [0xfe, 0xff] },
];

/** Such input is valid UTF-8, but no text file has this character. */
export const HAS_NUL =
  "has a NUL character, as in binary data, UTF-32, or UTF-16 without a byte order mark";

/** Thrown if bytes are not text in their encoding. */
export class EncodingError extends InvalidRequestError {
  /** A sentence without its subject, such as "is not UTF-8". */
  readonly reason: string;

  constructor(source: string, reason: string) {
    super(`${source} ${reason}`, { fix: ["save it in UTF-8"] });
    this.reason = reason;
  }
}

/** Returns the encoding that a byte order mark at the start of `bytes` names. */
export function markedEncoding(bytes: Uint8Array): string | undefined {
  return BYTE_ORDER_MARKS.find(({ mark }) => mark.every((byte, at) => byte === bytes[at]))
    ?.encoding;
}

/** Returns a decoder that throws on invalid bytes. A byte order mark overrides `encoding`. */
export function strictDecoder(
  start: Uint8Array,
  encoding: string = "utf-8",
): InstanceType<typeof TextDecoder> {
  return new TextDecoder(markedEncoding(start) ?? encoding, { fatal: true });
}

/** Returns the reason for an error of a strict decoder. */
export function invalidIn(encoding: string): string {
  return encoding === "utf-8" ? "is not UTF-8" : `is not valid ${encoding}`;
}

/**
 * Decodes a whole file, and removes its byte order mark. `source` names the file in messages.
 *
 * @throws {EncodingError} If the content is not text.
 */
export function decodeText(content: Uint8Array, source: string): string {
  const decoder = strictDecoder(content);
  const text = orElse(() => decoder.decode(content), null);
  if (text === null) throw new EncodingError(source, invalidIn(decoder.encoding));
  if (text.includes("\0")) throw new EncodingError(source, HAS_NUL);
  return text;
}

/**
 * Decodes a file whose format tolerates invalid bytes, which become U+FFFD. Any data may surround a
 * PEM block (RFC 7468), and TypeScript accepts any bytes in the comments of `tsconfig.json`.
 */
export function decodeLeniently(content: Uint8Array): string {
  return new TextDecoder(markedEncoding(content)).decode(content);
}
