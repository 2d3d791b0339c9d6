/**
 * The access rule that grants SQL. An access rule normally grants the keys with a certain prefix.
 * SQL has no keys, so its permission is stored as a rule for one reserved prefix. That rule grants
 * no key.
 *
 * @module
 */
import { isSameBytes } from "../../base/bytes.ts";

export const SQL_RULE_PREFIX = "\0raft/sql";

const PREFIX_BYTES = new TextEncoder().encode(SQL_RULE_PREFIX);

/** True if the access rule has the prefix that is reserved for SQL. */
export function isSqlRule({ prefix }: { readonly prefix: Uint8Array }): boolean {
  return isSameBytes(prefix, PREFIX_BYTES);
}

/**
 * True if the access rule applies to SQL. A rule for the empty prefix grants everything, including
 * SQL. Any other rule must have exactly the reserved prefix: a shorter one, such as `\0raft`, does
 * not grant SQL.
 */
export function grantsSql(rule: { readonly prefix: Uint8Array }): boolean {
  return rule.prefix.length === 0 || isSqlRule(rule);
}
