/**
 * Removes bearer tokens from error texts, which may quote a misplaced argument.
 *
 * @module
 */

/** Every token starts with the encoding of `{"alg":"ES256","typ":"raft+jwt"}`. */
const TOKEN = /eyJhbGciOiJFUzI1NiIsInR5cCI6InJhZnQrand0In0[\w.-]*/g;

export function redactTokens(text: string): string {
  return text.replace(TOKEN, "TOKEN");
}
