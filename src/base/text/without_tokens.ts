/**
 * Removes bearer tokens, backup keys and cluster secrets from error texts, which may quote a
 * misplaced argument.
 *
 * @module
 */

/** Every token starts with the encoding of `{"alg":"ES256","typ":"raft+jwt"}`. */
const TOKEN = /eyJhbGciOiJFUzI1NiIsInR5cCI6InJhZnQrand0In0[\w.-]*/g;

/** A secret age key, which decrypts backups. */
const BACKUP_KEY = /AGE-SECRET-KEY-[\w-]*/gi;

const CLUSTER_SECRET = /raft_secret_1_\w+/gi;

/** Replaces each access token, secret backup key and cluster secret with a placeholder. */
export function redactTokens(text: string): string {
  return text.replace(TOKEN, "TOKEN").replace(BACKUP_KEY, "SECRET_KEY")
    .replace(CLUSTER_SECRET, "SECRET");
}

export function containsBackupKey(text: string): boolean {
  return text.search(BACKUP_KEY) !== -1;
}

/** True if `text` contains a backup key or a cluster secret. */
export function containsSecret(text: string): boolean {
  return containsBackupKey(text) || text.search(CLUSTER_SECRET) !== -1;
}
