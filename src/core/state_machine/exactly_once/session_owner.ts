/**
 * Binds a session to the client that opened it, if that client presents a certificate.
 *
 * Session and sequence numbers are easy to guess, so one client could read another client's cached
 * results. The leader therefore replaces half of the session's nonce with a digest of the client's
 * name, and rejects commands for that session from other clients.
 *
 * @module
 */
import { getUint32BigEndian, putUint32BigEndian } from "../../../base/bytes.ts";
import { digestOfBytes } from "../command_digest.ts";
import {
  isSessionCommand,
  readSessionCommandId,
  SESSION_NONCE_BYTES,
} from "../../../wire/messages/command_id.ts";

const OWNER_OFFSET = SESSION_NONCE_BYTES / 2;

/** Hashes a client's name to the 32-bit id that marks it as the owner of a session. */
export function ownerIdFor(name: string): number {
  return digestOfBytes(new TextEncoder().encode(name)) >>> 0;
}

export function ownerIdInNonce(nonce: Uint8Array): number {
  return getUint32BigEndian(nonce, OWNER_OFFSET);
}

/** If `id` opens a session, returns a copy with the owner in its nonce. Otherwise returns `id`. */
export function withOwner(id: Uint8Array, name: string): Uint8Array {
  if (!isSessionCommand(id) || readSessionCommandId(id)?.session !== 0) return id;
  const owned = id.slice();
  putUint32BigEndian(owned, id.length - SESSION_NONCE_BYTES + OWNER_OFFSET, ownerIdFor(name));
  return owned;
}
