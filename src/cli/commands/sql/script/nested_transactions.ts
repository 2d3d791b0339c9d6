/**
 * Translates the statements of a script, so that they keep their meaning inside the one transaction
 * that `raft sql` adds. The script's own transactions become savepoints.
 *
 * @module
 */
import { orElse } from "../../../../base/or_else.ts";
import { UsageError } from "../../../../base/usage_error.ts";
import { onlyReads } from "../../../../stores/sql/text/only_reads.ts";
import type { Pragma } from "../../../../stores/sql/text/pragmas.ts";
import { wordsOf } from "../../../../stores/sql/text/read_tokens.ts";
import { parseStatement } from "../../../../stores/sql/text/statement.ts";
import { classifyHead, isValidBegin } from "../../../../stores/sql/text/statement_head.ts";
import { positionOf } from "./dot_commands.ts";
import { addedStatement, type Statement } from "../statement_reader.ts";

const CONTROL_KEYWORDS = ["BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE"];
/** The savepoint that stands for the script's own transaction. */
const OWN = "_raft_script";
/** This changes nothing. It replaces a statement, because `-o json` prints a result for each. */
const NO_OPERATION = "PRAGMA shrink_memory";

export function mayWrite({ keyword, text }: Statement): boolean {
  if (keyword.startsWith(".")) return keyword === ".import";
  return !CONTROL_KEYWORDS.includes(keyword) && !onlyReads(text);
}

/** Returns null unless the statement gives a pragma a value. */
export function pragmaSetBy({ keyword, text }: Statement): Pragma | null {
  const pragma = keyword === "PRAGMA" ? orElse(() => parseStatement(text).pragma, null) : null;
  return pragma?.changesConnection ? pragma : null;
}

export function turnsOn({ value }: Pragma): boolean {
  return /^(on|yes|true)$/i.test(value!) || Number(value) >= 1;
}

export function unfinishedTransaction(): UsageError {
  return new UsageError("The input ends inside a transaction", {
    fix: ["end the transaction with COMMIT, or check that the input is complete"],
  });
}

export class NestedTransactions {
  /** The setting that SQLite would have after the statements so far. */
  areKeysOn: boolean;
  /** True if the script has a `VACUUM`, which SQLite can run only after the commit. */
  hasVacuum = false;
  /** The names of the open savepoints. A `BEGIN` counts as `OWN`. */
  readonly #open: string[] = [];
  #fault: UsageError | null = null;

  constructor(areKeysOn: boolean) {
    this.areKeysOn = areKeysOn;
  }

  /** Returns the statements that replace the next one of the script. */
  translate(original: Statement): Statement[] {
    const statement = { ...original, isLast: false, isNested: true };
    if (CONTROL_KEYWORDS.includes(statement.keyword)) return this.#translateControl(statement);
    const isInOwnTransaction = this.#open.length > 0;
    if (!isInOwnTransaction && isPlainVacuum(statement)) {
      this.hasVacuum = true;
      return [{ ...statement, text: NO_OPERATION }];
    }
    const pragma = pragmaSetBy(statement);
    if (pragma?.name === "foreign_keys" && !isInOwnTransaction) this.areKeysOn = turnsOn(pragma);
    // This would make SQLite forget the violations that it has deferred.
    const endsDeferral = pragma?.name === "defer_foreign_keys" && !turnsOn(pragma);
    return [endsDeferral ? { ...statement, text: NO_OPERATION } : statement];
  }

  /** Throws unless each transaction of the script has a beginning and an end. */
  checkEnd(): void {
    if (this.#fault !== null) throw this.#fault;
    if (this.#open.length > 0) throw unfinishedTransaction();
  }

  /** Leaves an invalid statement as it is, so that SQLite reports it. */
  #translateControl(statement: Statement): Statement[] {
    const { keyword, text } = statement;
    const head = classifyHead(text);
    const open = this.#open;
    const replaced = (text: string): Statement => ({ ...statement, text });
    const added = (text: string): Statement => ({ ...addedStatement(text), isNested: true });
    if (head === "begin_read_only") {
      const fix = "use BEGIN, or move the transaction to a script that only reads";
      this.#refuse(statement, "A script that writes cannot have a read-only transaction", fix);
    }
    if (keyword === "BEGIN") {
      if (open.length > 0) this.#refuse(statement, "A transaction is already open", "end it first");
      open.push(OWN);
      return [isValidBegin(text) ? replaced(`SAVEPOINT ${OWN}`) : statement];
    }
    if (head === "commit" || head === "rollback") {
      if (open.length === 0) this.#refuse(statement, `${keyword} has no BEGIN`, "remove it");
      open.length = 0;
      if (head === "commit") return [replaced(`RELEASE ${OWN}`)];
      return [replaced(`ROLLBACK TO ${OWN}`), added(`RELEASE ${OWN}`)];
    }
    const name = wordsOf(text).at(-1)!;
    if (keyword === "SAVEPOINT") {
      open.push(name);
      // The outermost savepoint begins a transaction, which a COMMIT or a ROLLBACK can end.
      return open.length === 1 ? [added(`SAVEPOINT ${OWN}`), statement] : [statement];
    }
    const depth = open.lastIndexOf(name);
    if (depth >= 0) open.length = keyword === "RELEASE" ? depth : depth + 1;
    const endsTransaction = depth === 0 && keyword === "RELEASE";
    return endsTransaction ? [statement, added(`RELEASE ${OWN}`)] : [statement];
  }

  #refuse(statement: Statement, message: string, fix: string): void {
    this.#fault ??= new UsageError(`${positionOf(statement)}: ${message}`, { fix: [fix] });
  }
}

/** Any other form, such as `VACUUM INTO`, must fail before the changes that rely on it commit. */
function isPlainVacuum({ keyword, text }: Statement): boolean {
  return keyword === "VACUUM" && /^vacuum( main)?$/.test(wordsOf(text).join(" "));
}
