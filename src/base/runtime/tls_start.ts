/**
 * Distinguishes TLS from plaintext by the first byte of a connection, for ports that may receive
 * both.
 *
 * @module
 */

/** The first byte of every TLS connection. No plaintext message of this project starts with it. */
const TLS_HANDSHAKE = 0x16;

export function beginsWithTls(first: Uint8Array): boolean {
  return first[0] === TLS_HANDSHAKE;
}
