/**
 * Binds a session to the client that opened it.
 *
 * Session numbers and sequence numbers are easy to guess, and a retry returns the cached result, so
 * one client could read another client's results. To prevent this, the leader replaces half of the
 * session's nonce with a digest of the name in the client's certificate, before it appends the
 * command that opens the session. The leader then rejects commands for that session from other
 * clients. This only applies to clients that present a certificate.
 *
 * @module
 */
import { getUint32BigEndian, putUint32BigEndian } from "../../../base/bytes.ts";
import { digestOfBytes } from "../content_hash.ts";
import { isSessionCommand, readSessionCommandId, SESSION_NONCE_BYTES } from "./command_id.ts";

const OWNER_OFFSET = SESSION_NONCE_BYTES / 2;

/** Returns the owner id for a client, which is a digest of the client's name. */
export function ownerOf(name: string): number {
  return digestOfBytes(new TextEncoder().encode(name)) >>> 0;
}

/** Returns the owner id that is stored in a session's nonce. */
export function ownerIn(nonce: Uint8Array): number {
  return getUint32BigEndian(nonce, OWNER_OFFSET);
}

/**
 * If `id` opens a session, returns a copy whose nonce contains the owner id for `name`. Returns any
 * other id unchanged.
 */
export function withOwner(id: Uint8Array, name: string): Uint8Array {
  if (!isSessionCommand(id) || readSessionCommandId(id)?.session !== 0) return id;
  const owned = id.slice();
  putUint32BigEndian(owned, id.length - SESSION_NONCE_BYTES + OWNER_OFFSET, ownerOf(name));
  return owned;
}
