/**
 * The revocation list: a text file with the ids of revoked certificates and tokens.
 *
 * Each line has one id, and `#` starts a comment. The last line is `end`, so that a partly copied
 * file is never mistaken for a shorter list. An id has one of these forms:
 *
 * - `key:` and the SHA-256 of a public key in SPKI format. It revokes every certificate for that
 *   key. The fingerprint of a certificate would not be enough, because a renewal keeps the key, and
 *   because the holder can change the encoding of an ECDSA signature.
 * - 32 or 40 hexadecimal digits: the id of a token, or the serial number of a certificate.
 *
 * @module
 */
import { decodeText, EncodingError } from "../../base/text/decode_text.ts";
import { InvalidRequestError } from "../../base/errors.ts";

/** The name of the list in a TLS directory. */
export const REVOKED_FILE = "revoked.txt";

export const LIST_END = "end";

const ID = /^(?:key:[\da-f]{64}|[\da-f]{32}|[\da-f]{40})$/;

/** Thrown if a revocation list is unusable. */
export class RevocationListError extends InvalidRequestError {
  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`Cannot use "${path}" as a revocation list: ${reason}`, {
      ...options,
      fix: [
        `restore the whole file, and make it readable; an empty list is the single line "${LIST_END}"`,
        "if you have never used the file, do not name it; the cluster keeps its own list",
      ],
    });
  }
}

/** Returns the id in its normal form, or null. Accepts serial numbers as OpenSSL prints them. */
export function parseCredentialId(text: string): string | null {
  const id = text.toLowerCase().replace(/^serial=|(?<=\b[\da-f]{2}):/g, "");
  return ID.test(id) ? id : null;
}

function decodeList(content: Uint8Array, path: string): string {
  try {
    return decodeText(content, path);
  } catch (cause) {
    if (!(cause instanceof EncodingError)) throw cause;
    throw new RevocationListError(path, `it ${cause.reason}`, { cause });
  }
}

/**
 * Maps each id to its comment, in the order of the file.
 *
 * @throws {RevocationListError} If the list is truncated, or if a line is not an id.
 */
export function readRevocationList(content: Uint8Array, path: string): Map<string, string> {
  const entries = new Map<string, string>();
  let isComplete = false;
  for (const [index, line] of decodeList(content, path).split(/\r\n?|\n/).entries()) {
    const [entry = "", ...comment] = line.split("#");
    const text = entry.trim();
    if (text === "") continue;
    // Lines may follow an `end`, so that two lists can be concatenated.
    isComplete = text.toLowerCase() === LIST_END;
    if (isComplete) continue;
    const id = parseCredentialId(text);
    // The message omits the line, which may be a pasted token.
    if (id === null) {
      throw new RevocationListError(path, `line ${index + 1} is not a certificate or token id`);
    }
    if (!entries.has(id)) entries.set(id, comment.join("#").trim());
  }
  if (isComplete) return entries;
  throw new RevocationListError(path, `it is incomplete: its last line must be "${LIST_END}"`);
}
