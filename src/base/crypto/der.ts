/**
 * Splits bytes in DER, the binary encoding of certificates and keys, into their values.
 *
 * @module
 */

export interface DerValue {
  readonly tag: number;
  readonly content: Uint8Array;
  /** Includes the tag and the length. */
  readonly encoded: Uint8Array;
}

/**
 * Parses consecutive DER values. It never throws, because a file may be truncated, and because the
 * TLS handshake does not verify the content of each extension.
 */
export function parseDerValues(bytes: Uint8Array | undefined): readonly DerValue[] {
  const values: DerValue[] = [];
  if (bytes === undefined) return values;
  for (let at = 0; at + 2 <= bytes.length;) {
    const start = at;
    const tag = bytes[at]!;
    let length = bytes[at + 1]!;
    at += 2;
    if (length >= 0x80) {
      const end = at + length - 0x80;
      for (length = 0; at < end; at += 1) length = length * 256 + bytes[at]!;
    }
    const encoded = bytes.subarray(start, at + length);
    values.push({ tag, content: bytes.subarray(at, at + length), encoded });
    at += length;
  }
  return values;
}
