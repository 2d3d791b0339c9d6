/**
 * Advice that a node sends over a connection, and the texts with which the receiver reports it.
 *
 * @module
 */

/** Ends a warning about changed state machine code. Clients match it: do not reword it. */
export const OTHER_CODE_FIX =
  "if the rules have changed, go back and make the change a new version of machineVersions; if " +
  'not, machineVersions = { oldest: 1, newest: 1 } says so; "raft rehearse" tells which it is';

/** Replaces {@linkcode OTHER_CODE_FIX} for a typed state machine. Clients match it too. */
export const TYPED_CODE_FIX =
  "if a handler, a schema or the initial state has changed, restore it and make the change below " +
  ".version(2); otherwise pass { versions: { oldest: 1, newest: 1 } } to defineStateMachine; " +
  '"raft rehearse" shows whether the behavior differs';

/** Rejects a plaintext connection. */
export const TLS_ONLY = "this node takes encrypted connections only: give a certificate " +
  "(--tls-dir, option tls)";

/** What the dialing side reports after it has received {@linkcode TLS_ONLY}. */
export const REMOTE_TLS_ONLY =
  "the remote node requires TLS: connect with a secret or a certificate " +
  "(--tls-dir, option tls)";

/** Marks a text as received, because "this node" in it means the sender. */
export function markAsRemoteText(text: string): string {
  return `the remote node responded: ${text}`;
}
