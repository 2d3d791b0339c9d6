/**
 * Converts keys and values to text for the key browser, and the names in its requests to bytes.
 *
 * The escaped text of a key is lossless, so it also identifies the key in a URL, and an operator can
 * type it. Two different keys never get the same text.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { InvalidRequestError } from "../../../base/errors.ts";
import { escapeBytes, unescapeBytes } from "../../../base/text/escaped_text.ts";
import { Sha256 } from "../../../base/crypto/sha256.ts";
import type { KeyLink, ShownValue } from "../../../wire/pages/live_keys.ts";

/** A request must have space for two escaped names. The id of a longer name has a digest. */
const SPELLED_BYTES_MAX = 256;

/** Such an id spells the first levels of the name, and continues with `\#` and the digest. */
const DIGEST_ID = /(^|\/)\\#/;

/** The total size of the long names that are remembered by their digest. */
const REMEMBERED_BYTES_MAX = 8 * 1024 * 1024;

const TRAIL_LEVELS_MAX = 8;
const SLASH = 0x2f;

/** In these scripts, a joiner selects the shape of a letter. In the others, it is invisible. */
const JOINING_SCRIPTS = "Arab Beng Deva Gujr Guru Knda Mlym Mong Orya Sinh Syrc Taml Telu".split(
  " ",
);
const JOINING_CHARACTERS = JOINING_SCRIPTS.map((script) => `\\p{scx=${script}}`).join("");

/**
 * Backslashes, invisible characters, and spaces at either end of a level. The group matches what
 * is not escaped: a whole emoji, and a joiner after a letter whose shape it selects.
 */
const ESCAPED_IN_KEYS = new RegExp(
  String
    .raw`(\p{RGI_Emoji}|(?<=[[\p{L}\p{M}]&&[${JOINING_CHARACTERS}]&&\P{scx=Latn}&&\P{DI}])\p{Join_C})|[\\\p{C}\p{DI}]|(?! )\p{Z}|(?<=^|/) | (?=/|$)`,
  "gv",
);

/** Invalid bytes, and characters that are not text or that reorder it. Line breaks are kept. */
const ESCAPED_IN_VALUES = /(?![\n\t])[\p{Cc}\p{Cs}\p{Bidi_Control}]/gu;

const encoder = new TextEncoder();

function hexEscape(character: string): string {
  return Array.from(unescapeBytes(character), (byte) => `\\x${byte.toString(16).padStart(2, "0")}`)
    .join("");
}

/** Formats a key as printable text with `\xNN` escapes, which `parseKeyText` reverses. */
export function keyText(key: Uint8Array): string {
  return escapeBytes(key).replace(
    ESCAPED_IN_KEYS,
    (match: string, kept?: string) => kept ?? (match === "\\" ? "\\\\" : hexEscape(match)),
  );
}

/** Formats at most `bytesMax` bytes of a key, followed by an ellipsis if the key is longer. */
export function keyLabel(key: Uint8Array, bytesMax = SPELLED_BYTES_MAX): string {
  const head = truncateUtf8(key, bytesMax);
  return keyText(head) + (head.length < key.length ? "…" : "");
}

/** The inverse of `keyText`. */
export function parseKeyText(text: string): Uint8Array {
  return joinBytes(
    text.split(/(\\x[0-9a-fA-F]{2}|\\\\?)/).map((part, position) => {
      if (position % 2 === 0) return encoder.encode(part);
      if (part === "\\") {
        throw new InvalidRequestError(
          "Invalid escape in the key: write a backslash as \\\\, and any other byte as \\xNN",
        );
      }
      return part === "\\\\" ? encoder.encode("\\") : Uint8Array.of(parseInt(part.slice(2), 16));
    }),
  );
}

/** Returns at most `bytesMax` bytes, without splitting a UTF-8 character. */
function truncateUtf8(bytes: Uint8Array, bytesMax: number): Uint8Array {
  let end = bytesMax;
  while (end > bytesMax - 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end -= 1;
  return bytes.subarray(0, end);
}

/** Escapes a value for display, and truncates it after `bytesMax` bytes. */
export function shownValue(value: Uint8Array, bytesMax: number): ShownValue {
  const head = truncateUtf8(value, bytesMax);
  const raw = escapeBytes(head);
  const text = raw.replace(ESCAPED_IN_VALUES, hexEscape);
  const isTruncated = head.length < value.length;
  return { text, bytes: value.length, isTruncated, isEscaped: text !== raw };
}

/** Formats at most `bytesMax` bytes of a value, and marks a truncation and escaped bytes. */
export function valueLabel(value: Uint8Array, bytesMax: number): string {
  const { text, isTruncated, isEscaped } = shownValue(value, bytesMax);
  return `${text}${isTruncated ? "…" : ""}${isEscaped ? " (escaped)" : ""}`;
}

export class KeyNames {
  /** Least recently listed first. An id grants no access, because each request is authorized. */
  readonly #keysByDigest = new Map<string, Uint8Array>();
  #cachedKeyBytes = 0;

  /** `shown` is the part of the key that the label displays. */
  linkTo(key: Uint8Array, shown: Uint8Array = key): KeyLink {
    return {
      id: key.length > SPELLED_BYTES_MAX ? this.#cacheKeyByDigest(key) : keyText(key),
      label: keyLabel(shown),
    };
  }

  /** Returns links to the last levels of `key` that end with a slash, outermost first. */
  breadcrumbs(key: Uint8Array): KeyLink[] {
    const trail: KeyLink[] = [];
    for (let end = lastSegmentStart(key); end > 0 && trail.length < TRAIL_LEVELS_MAX;) {
      const start = lastSegmentStart(key.subarray(0, end - 1));
      // The outermost link also shows the levels that have no link of their own.
      const shownFrom = trail.length === TRAIL_LEVELS_MAX - 1 ? 0 : start;
      trail.unshift(this.linkTo(key.subarray(0, end), key.subarray(shownFrom, end)));
      end = start;
    }
    return trail;
  }

  /** @throws {InvalidRequestError} If the id is malformed or no longer remembered. */
  keyForId(id: string): Uint8Array {
    if (!DIGEST_ID.test(id)) return parseKeyText(id);
    const key = this.#keysByDigest.get(id);
    if (key !== undefined) return key;
    throw new InvalidRequestError("This link to a long key has expired");
  }

  #cacheKeyByDigest(key: Uint8Array): string {
    const sum = new Sha256();
    sum.update(key);
    const levels = key.subarray(0, lastSegmentStart(key.subarray(0, SPELLED_BYTES_MAX)));
    const id = `${keyText(levels)}\\#${sum.digest()}`;
    if (!this.#keysByDigest.delete(id)) this.#cachedKeyBytes += key.length;
    this.#keysByDigest.set(id, key.slice());
    for (const [oldest, { length }] of this.#keysByDigest) {
      if (this.#cachedKeyBytes <= REMEMBERED_BYTES_MAX) break;
      this.#keysByDigest.delete(oldest);
      this.#cachedKeyBytes -= length;
    }
    return id;
  }
}

/** Returns the position after the last slash, or 0. */
export function lastSegmentStart(key: Uint8Array): number {
  return key.lastIndexOf(SLASH) + 1;
}
