/**
 * Parses the text parts of a request: percent-encoded keys, the query string, entity tags and
 * `Idempotency-Key`.
 *
 * Decoded text is a byte string, with one character per byte, because keys need not be UTF-8. Paths
 * are never normalized, so `a//b` and `a/../b` are keys like any other.
 *
 * @module
 */
import type { Index } from "../../../base/types.ts";
import { requestIdFromText } from "../../../client/idempotency_key.ts";
import { invalidRequest } from "./problems.ts";

const REVISION_TAG = /^(?:W\/)?"?([1-9]\d*)(?:-(?:gzip|deflate|br|zstd))?"?$/;
const UNRESERVED = /[\w.~/-]/;

export function percentDecode(text: string): string {
  if (!text.includes("%")) return text;
  return text.replace(/%([\da-f]{2})?/gi, (_, digits?: string) => {
    if (digits !== undefined) return String.fromCharCode(parseInt(digits, 16));
    throw invalidRequest(
      'The URL has a "%" that is not followed by two hexadecimal digits',
      "write a percent sign as %25",
    );
  });
}

export function percentEncode(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) {
    const character = String.fromCharCode(byte);
    text += UNRESERVED.test(character)
      ? character
      : `%${byte.toString(16).padStart(2, "0").toUpperCase()}`;
  }
  return text;
}

/** A plus sign is a space, as in HTML forms and in the URL libraries of most languages. */
export function parseQueryString(query: string): Map<string, string> {
  const parameters = new Map<string, string>();
  for (const pair of query.replaceAll("+", " ").split("&")) {
    if (pair === "") continue;
    const equals = pair.includes("=") ? pair.indexOf("=") : pair.length;
    const name = percentDecode(pair.slice(0, equals));
    if (parameters.has(name)) throw invalidRequest(`The parameter "${name}" appears twice`);
    parameters.set(name, percentDecode(pair.slice(equals + 1)));
  }
  return parameters;
}

export function entityTag(revision: Index): string {
  return `"${revision}"`;
}

/**
 * Returns the revisions in a list of entity tags. It skips tags that this API never issues, because
 * they match no key.
 *
 * A compressing proxy marks a tag as weak or appends the encoding, but the revision still identifies
 * the stored value. The quotes are optional, because shells often remove them.
 */
export function etagRevisions(tags: string): Index[] {
  return (tags.match(/(?:W\/)?"[^"]*"|[^\s,]+/g) ?? [])
    .map((tag) => Number(REVISION_TAG.exec(tag)?.[1]))
    .filter(Number.isSafeInteger);
}

/** Implements the comparison of `If-Match` and `If-None-Match` for a key that exists. */
export function matchesRevision(tags: string, revision: Index): boolean {
  return tags === "*" || etagRevisions(tags).includes(revision);
}

/**
 * Converts an `Idempotency-Key` header to a request id. The header may be quoted, because the IETF
 * draft defines it as a structured string.
 */
export function parseIdempotencyKey(idempotencyKey: string): Uint8Array {
  return requestIdFromText(/^"(.+)"$/.exec(idempotencyKey)?.[1] ?? idempotencyKey);
}
