/**
 * Removes bearer tokens and backup keys from error texts, which may quote a misplaced argument.
 *
 * @module
 */

/** Every token starts with the encoding of `{"alg":"ES256","typ":"raft+jwt"}`. */
const TOKEN = /eyJhbGciOiJFUzI1NiIsInR5cCI6InJhZnQrand0In0[\w.-]*/g;

/** A secret age key, which decrypts backups. */
const BACKUP_KEY = /AGE-SECRET-KEY-[\w-]*/gi;

/** Replaces each access token and each secret backup key in `text` with a placeholder. */
export function redactTokens(text: string): string {
  return text.replace(TOKEN, "TOKEN").replace(BACKUP_KEY, "SECRET_KEY");
}

export function containsBackupKey(text: string): boolean {
  return text.search(BACKUP_KEY) !== -1;
}
