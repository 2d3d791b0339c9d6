/**
 * Stands in for foreign keys in a script that runs without them. SQLite cannot switch them inside a
 * transaction, so they are off throughout if the script turns them off anywhere, or drops a table
 * that another one references.
 *
 * Where the script has them on, a statement must not miss an action such as `CASCADE`. A _guard_ is
 * a temporary trigger that fails where that action would run.
 *
 * @module
 */
import { quoteName, quoteString } from "../../../../stores/sql/text/tokenizer.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { importArguments, positionOf } from "./dot_commands.ts";
import { withFix } from "./flag_advice.ts";
import { mayWrite } from "./nested_transactions.ts";
import { LIST_DEFINITIONS, ReplaceReach } from "./replace_reach.ts";
import type { ScriptSurvey } from "./script_survey.ts";
import type { Query } from "../sql_stream.ts";
import type { Statement } from "../statement_reader.ts";

/** Has a row for each column of each foreign key. */
const LINKS = `(SELECT 'main' AS schema, name FROM main.sqlite_schema WHERE type = 'table'
    UNION ALL SELECT 'temp', name FROM temp.sqlite_schema WHERE type = 'table') child,
  pragma_foreign_key_list(child.name, child.schema) link`;
/**
 * Lists each action: its event, its parent table, and the condition under which it would run. The
 * names are in single quotes, because the server tests each trigger that has double quotes.
 */
const LIST_ACTIONS = `SELECT event, child.schema, link.[table],
    format('(%s) AND EXISTS (SELECT 1 FROM %s.%Q c WHERE %s)',
      iif(event = 'DELETE', 1, group_concat(format('OLD.%Q IS NOT NEW.%Q', p.name, p.name), ' OR ')),
      child.schema, child.name, group_concat(format('OLD.%Q = c.%Q', p.name, link.[from]), ' AND '))
  FROM ${LINKS}, pragma_table_xinfo(link.[table], child.schema) p,
    (SELECT 'DELETE' AS event UNION SELECT 'UPDATE')
  WHERE coalesce(p.name = link.[to] COLLATE NOCASE, p.pk = link.seq + 1)
    AND iif(event = 'DELETE', on_delete, on_update) <> 'NO ACTION'
  GROUP BY child.schema, child.name, link.id, event`;
const LIST_GUARDS = "SELECT name FROM temp.sqlite_schema WHERE name GLOB '_raft_guard_*'";
const FIND_VIOLATION = "SELECT [table], parent FROM pragma_foreign_key_check LIMIT 1";
const SKIP_CHECK_FIX = "to skip the check of all foreign keys, start the script with " +
  "PRAGMA foreign_keys = OFF, and do not turn them on again";
const NEEDS_ACTION = "The statement may need the action of a foreign key, but this script runs " +
  "with foreign keys off, because it turns them off or drops a referenced table. Move the " +
  "statement to a script of its own";

/** If this misses a drop, foreign keys stay on, and the server refuses it (drop_table.ts). */
export async function dropsReferencedTable(survey: ScriptSurvey, query: Query): Promise<boolean> {
  const { droppedTables, referencedTables } = survey;
  if (droppedTables.size === 0) return false;
  if (!droppedTables.isDisjointFrom(referencedTables)) return true;
  const parents = await query(`SELECT DISTINCT link.[table] FROM ${LINKS}`);
  return parents.some(([parent]) => droppedTables.has(parent!.toLowerCase()));
}

export class KeyGuards {
  readonly #query: Query;
  /** Null after a rollback, which may have restored or removed the guards. */
  #areInstalled: boolean | null = false;
  #replaceReach = new ReplaceReach([], []);

  constructor(query: Query) {
    this.#query = query;
  }

  /**
   * Makes the guards fit the next statement. `areKeysOn` is the script's setting at that statement.
   *
   * @param runEarlier Runs the statements that the caller has not sent yet.
   */
  async prepare(
    statement: Statement,
    areKeysOn: boolean,
    runEarlier: () => Promise<void>,
  ): Promise<void> {
    if (statement.keyword === "ROLLBACK") this.#areInstalled = null;
    if (!mayWrite(statement)) return;
    // A change of the schema would fail because of a guard, or would make it outdated.
    const needsGuards = areKeysOn && !["CREATE", "ALTER", "DROP"].includes(statement.keyword);
    if (needsGuards !== this.#areInstalled) {
      await runEarlier();
      await this.#remove();
      if (needsGuards) await this.#install();
    }
    if (!needsGuards || !this.#replaceReach.mayReplaceRow(writtenSql(statement))) return;
    throw new CommandFailure(`${positionOf(statement)}: ${NEEDS_ACTION}`, {
      exit: ExitCode.condition,
      why: ["it can reach a REPLACE, which deletes rows of a referenced table"],
    });
  }

  /** Removes the guards, and throws if any row violates a foreign key. */
  async finish(): Promise<void> {
    await this.#remove();
    const [violation] = await this.#query(FIND_VIOLATION).catch((failure: CommandFailure) => {
      // SQLite cannot check a foreign key whose parent columns are not unique.
      throw failure.exit === ExitCode.usage ? withFix(failure, [SKIP_CHECK_FIX]) : failure;
    });
    if (violation === undefined) return;
    const [child, parent] = violation.map(quoteName);
    throw new CommandFailure(`A row of ${child} would reference a missing row of ${parent}`, {
      exit: ExitCode.condition,
      fix: [
        "correct the script, or the rows that PRAGMA foreign_key_check already lists",
        SKIP_CHECK_FIX,
      ],
    });
  }

  async #install(): Promise<void> {
    const actions = await this.#query(LIST_ACTIONS);
    const parents = actions.filter(([event]) => event === "DELETE").map(([, , parent]) => parent!);
    this.#replaceReach = new ReplaceReach(parents, await this.#query(LIST_DEFINITIONS));
    const guards = actions.map(([event, schema, parent, condition], at) =>
      `CREATE TEMP TRIGGER _raft_guard_${at} AFTER ${event} ON ${schema}.${quoteString(parent!)}
        WHEN ${condition} BEGIN SELECT RAISE(ABORT, ${quoteString(NEEDS_ACTION)}); END`
    );
    await this.#query(guards);
    this.#areInstalled = true;
  }

  async #remove(): Promise<void> {
    if (this.#areInstalled === false) return;
    const guards = await this.#query(LIST_GUARDS);
    await this.#query(guards.map(([name]) => `DROP TRIGGER temp.${name}`));
    this.#areInstalled = false;
  }
}

function writtenSql(statement: Statement): string {
  if (statement.keyword !== ".import") return statement.text;
  return `INSERT INTO ${quoteName(importArguments(statement).table)}`;
}
