/**
 * The first bytes of a connection, which tell TLS from plain text on a port that may hear both.
 *
 * @module
 */

/** What every connection with TLS begins with. No message of this project does. */
const TLS_HANDSHAKE = 0x16;

/** Whether the first bytes of a connection ask for TLS. */
export function beginsWithTls(first: Uint8Array): boolean {
  return first[0] === TLS_HANDSHAKE;
}
