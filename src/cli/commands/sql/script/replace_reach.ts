/**
 * Decides whether a write can make SQLite replace a row of certain tables. Such a deletion fires no
 * trigger, so only the text of the statement and of the schema can show it.
 *
 * @module
 */
import { readQualifiedName, skipToken, wordsOf } from "../../../../stores/sql/text/read_tokens.ts";
import { Tokenizer } from "../../../../stores/sql/text/tokenizer.ts";

/** Returns the rows that `ReplaceReach` needs. */
export const LIST_DEFINITIONS = `SELECT type, tbl_name, sql
  FROM (SELECT * FROM main.sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema)
  WHERE type = 'trigger' OR type = 'table' AND instr(lower(sql), 'replace')`;

interface Write {
  /** In lower case. */
  readonly table: string;
  readonly kind: "store" | "replace" | "delete";
}

export class ReplaceReach {
  readonly #protectedTables: ReadonlySet<string>;
  /** The tables that have `ON CONFLICT REPLACE`. */
  readonly #replacingTables = new Set<string>();
  /** The writes of all triggers of each table or view. */
  readonly #triggeredWrites = new Map<string, Write[]>();

  constructor(protectedTables: readonly string[], definitions: readonly string[][]) {
    this.#protectedTables = new Set(protectedTables.map((name) => name.toLowerCase()));
    for (const [type, name, sql] of definitions) {
      const table = name!.toLowerCase();
      if (type === "trigger") {
        this.#triggeredWrites.getOrInsert(table, []).push(...writesOf(sql!));
      } else if (wordsOf(sql!).join(" ").includes("on conflict replace")) {
        this.#replacingTables.add(table);
      }
    }
  }

  mayReplaceRow(sql: string): boolean {
    const visited = new Set<string>();
    // The statements of a trigger inherit a REPLACE from the statement that has fired it.
    const reaches = ({ table, kind }: Write, isInherited: boolean): boolean => {
      const replaces = isInherited || kind === "replace" || this.#replacingTables.has(table);
      if (replaces && kind !== "delete" && this.#protectedTables.has(table)) return true;
      const visit = `${replaces} ${table}`;
      if (visited.has(visit)) return false;
      visited.add(visit);
      return (this.#triggeredWrites.get(table) ?? []).some((write) => reaches(write, replaces));
    };
    return writesOf(sql).some((write) => reaches(write, false));
  }
}

/** The result can have extra items, as for the `UPDATE OF` in the head of a trigger. */
function writesOf(sql: string): Write[] {
  const tokens = new Tokenizer(sql);
  const next = (): string => tokens.next().toLowerCase();
  const writes: Write[] = [];
  const add = (kind: Write["kind"]): void => {
    writes.push({ table: readQualifiedName(tokens).name.toLowerCase(), kind });
  };
  let previous = "";
  for (let word = next(); word !== ""; previous = word, word = next()) {
    if (word === "into") add(previous === "replace" ? "replace" : "store");
    else if (word === "from" && previous === "delete") add("delete");
    else if (word === "update") {
      const resolution = skipToken(tokens, "or") ? next() : "";
      add(resolution === "replace" ? "replace" : "store");
    }
  }
  return writes;
}
