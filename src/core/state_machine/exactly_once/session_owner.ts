/**
 * The owner of a session. The numbers of sessions and of their commands are easy to guess, and
 * whoever repeats a command gets its answer. So where a client has shown a certificate, half of the
 * nonce that its session was opened with is a digest of the name there: the leader puts it there
 * before the command gets into the log, and takes the commands of the session from nobody else.
 *
 * @module
 */
import { getUint32BigEndian, putUint32BigEndian } from "../../../base/bytes.ts";
import { digestOfBytes } from "../content_hash.ts";
import { isSessionCommand, readSessionCommandId, SESSION_NONCE_BYTES } from "./command_id.ts";

const OWNER_OFFSET = SESSION_NONCE_BYTES / 2;

/** The digest of the name of a client. */
export function ownerOf(name: string): number {
  return digestOfBytes(new TextEncoder().encode(name)) >>> 0;
}

/** The owner that a nonce names. */
export function ownerIn(nonce: Uint8Array): number {
  return getUint32BigEndian(nonce, OWNER_OFFSET);
}

/** An id that opens a session, with its owner; any other id as it is. */
export function withOwner(id: Uint8Array, name: string): Uint8Array {
  if (!isSessionCommand(id) || readSessionCommandId(id)?.session !== 0) return id;
  const owned = id.slice();
  putUint32BigEndian(owned, id.length - SESSION_NONCE_BYTES + OWNER_OFFSET, ownerOf(name));
  return owned;
}
