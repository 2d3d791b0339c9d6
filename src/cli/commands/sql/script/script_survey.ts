/**
 * Collects what must be known about a whole script before its first statement runs.
 *
 * @module
 */
import { wordsOf } from "../../../../stores/sql/text/read_tokens.ts";
import { mayWrite, NestedTransactions, pragmaSetBy, turnsOn } from "./nested_transactions.ts";
import type { Statement } from "../statement_reader.ts";

export class ScriptSurvey {
  readonly transactions: NestedTransactions;
  /** The names of tables are in lower case. */
  readonly droppedTables: Set<string> = new Set();
  readonly referencedTables: Set<string> = new Set();
  readonly setPragmas: Set<string> = new Set();
  turnsKeysOff = false;
  /** False if the script has foreign keys off from its first write to its end, as a dump does. */
  reliesOnKeys = false;
  #statementCount = 0;
  #hasWrite = false;
  /** Excludes the record of a migration, which precedes the pragmas of its file. */
  #hasUserWrite = false;

  constructor(areKeysOn: boolean) {
    this.transactions = new NestedTransactions(areKeysOn);
  }

  get needsTransaction(): boolean {
    return this.#statementCount > 1 && this.#hasWrite;
  }

  add(statement: Statement): void {
    const { keyword, text, isAdded } = statement;
    if (!this.#hasUserWrite && mayWrite(statement)) {
      this.#hasWrite = true;
      this.#hasUserWrite = !isAdded;
    }
    // A dot command that fails before the first write cannot leave a part of the script applied.
    if (this.#hasWrite || !keyword.startsWith(".")) this.#statementCount += 1;
    this.transactions.translate(statement);
    this.reliesOnKeys ||= this.#hasUserWrite && this.transactions.areKeysOn;
    const pragma = pragmaSetBy(statement);
    if (pragma !== null) this.setPragmas.add(pragma.name);
    this.turnsKeysOff ||= pragma?.name === "foreign_keys" && !turnsOn(pragma);
    if (keyword === "CREATE" || keyword === "ALTER" || keyword === "DROP") this.#addNames(text);
  }

  #addNames(definition: string): void {
    const words = wordsOf(definition);
    if (words[0] === "drop" && words[1] === "table") this.droppedTables.add(words.at(-1)!);
    for (const [at, word] of words.entries()) {
      if (words[at - 1] === "references") this.referencedTables.add(word);
    }
  }
}
