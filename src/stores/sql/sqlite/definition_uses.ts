/**
 * Lists the statements that make SQLite look up the columns of a view or a trigger.
 *
 * @module
 */
import { orElse } from "../../../base/or_else.ts";
import { readQualifiedName, skipToken } from "../text/read_tokens.ts";
import { quoteName, Tokenizer, unquote } from "../text/tokenizer.ts";
import type { Connection } from "./connection.ts";

const TRIGGER_EVENT = /^(delete|insert|update)$/i;
/** The list omits generated columns, which an `UPDATE` cannot set. */
const FIND_COLUMN = "SELECT name FROM pragma_table_info(?, ?) LIMIT 1";

/** `sql` is the stored text. SQLite has checked its syntax, and has removed the object's schema. */
export function usesOf(connection: Connection, objectSchema: string, sql: string): string[] {
  const tokens = new Tokenizer(sql);
  skipToken(tokens, "create");
  if (skipToken(tokens, "view")) return [`SELECT * FROM ${objectSchema}.${tokens.next()}`];

  let event = tokens.next();
  while (event !== "" && !TRIGGER_EVENT.test(event)) event = tokens.next();
  const columns: string[] = [];
  while (skipToken(tokens, "of") || skipToken(tokens, ",")) columns.push(unquote(tokens.next()));
  skipToken(tokens, "on");
  const target = readQualifiedName(tokens);
  // A temporary trigger can belong to a table of either schema.
  const schema = objectSchema === "temp" ? target.schema : objectSchema;
  const table = (schema === null ? "" : `${quoteName(schema)}.`) + quoteName(target.name);

  if (/delete/i.test(event)) return [`DELETE FROM ${table}`];
  if (/insert/i.test(event)) return [`INSERT INTO ${table} DEFAULT VALUES`];
  if (columns.length === 0) {
    // The query fails for a view whose table does not exist yet.
    const found = orElse(() => connection.queryRow(FIND_COLUMN, target.name, schema), []);
    columns.push(...found.map(String));
  }
  return columns.map((column) => `UPDATE ${table} SET ${quoteName(column)} = NULL`);
}
