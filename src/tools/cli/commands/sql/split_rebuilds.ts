/**
 * Stops a script before it takes the rows out of a table that it is rebuilding, unless the copy and
 * the return of those rows are in the same transaction. Otherwise, a write of another client could
 * be lost, or a reader could find the table empty.
 *
 * A rebuild is _split_ if the script has a `COMMIT` or a `VACUUM` between its steps, or if a part of
 * it has not been read in time (read_ahead.ts).
 *
 * @module
 */
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { positionOf } from "./dot_commands.ts";
import { fitsTransaction, type TableUse, tableUseOf } from "./find_rebuild.ts";
import type { JoinedStatements } from "./read_ahead.ts";
import type { SqlStream } from "./sql_stream.ts";
import type { Statement } from "./statement_reader.ts";

const COMMITS = ["COMMIT", "END"];

interface Copy {
  readonly position: string;
  /** The tables that have received the rows, directly or from each other. */
  readonly targets: Set<string>;
  /** If true, other clients may have written to the original since. */
  isCommitted: boolean;
}

export class SplitRebuildGuard {
  readonly #stream: SqlStream;
  /** The latest copy of each table. */
  readonly #copies = new Map<string, Copy>();
  readonly #temporaryTables = new Set<string>();
  /** The tables that the script has added under a new name, such as staging tables. */
  readonly #newTables = new Set<string>();
  /** The other tables that the script has removed. A table that takes such a name is not new. */
  readonly #replacedTables = new Set<string>();
  #input: JoinedStatements = { statements: [], isEnd: false };
  #uses: readonly TableUse[] = [];
  /** The position in `#input` of the next statement. */
  #next = 0;

  constructor(stream: SqlStream) {
    this.#stream = stream;
  }

  /** True if the statement takes rows out of a table whose copy is committed. */
  followsCommittedCopy(statement: Statement): boolean {
    const { removes, deletesFrom } = tableUseOf(statement);
    return this.#copies.get(removes ?? deletesFrom ?? "")?.isCommitted ?? false;
  }

  /** Announces the statements that `check` receives next. */
  expect(input: JoinedStatements): void {
    this.#input = input;
    this.#uses = input.statements.map(tableUseOf);
    this.#next = 0;
  }

  /** Yields the statements of `batch` that may run, and throws if that is not all of them. */
  *check(batch: Statement[]): Generator<Statement[], void> {
    for (const [at, statement] of batch.entries()) {
      const isAddedCommit = statement.isInRebuild && statement.keyword === "COMMIT";
      if (isAddedCommit) continue;
      const use = this.#uses[this.#next++]!;
      const table = use.removes ?? use.deletesFrom;
      const why = table === undefined ? null : this.#findSplit(table, statement, use);
      if (why !== null) {
        yield batch.slice(0, at);
        const action = use.removes === undefined ? "delete from" : "remove";
        throw new CommandFailure(
          `Refused to ${action} the table "${table}" on ${positionOf(statement)}`,
          {
            exit: ExitCode.refused,
            applied: "no",
            why: [why],
            fix: [
              "put the copy and all later steps between BEGIN and COMMIT",
              "if other tables refer to a table that you drop, first run PRAGMA foreign_keys = OFF",
            ],
          },
        );
      }
      this.#record(statement, use);
    }
    yield batch;
    if (this.#stream.isInTransaction) return;
    for (const copy of this.#copies.values()) copy.isCommitted = true;
  }

  /** Returns the reason why `statement` must not take rows out of `table`, or null if it may. */
  #findSplit(table: string, statement: Statement, use: TableUse): string | null {
    const copy = this.#copies.get(table);
    if (copy === undefined || this.#temporaryTables.has(table)) return null;
    const untilReturn = this.#statementsUntilReturn(table, copy);
    if (untilReturn === null) {
      // A script that moves some rows to an existing table, such as an archive, is no rebuild.
      const movesRows = use.hasCondition &&
        ![...copy.targets].some((target) => this.#newTables.has(target));
      if (this.#input.isEnd || movesRows) return null;
    } else this.#copies.delete(table);

    if (copy.isCommitted) {
      return `its copy on ${copy.position} is in another transaction, so it may lack newer writes`;
    }
    if (this.#newTables.has(table)) return null;
    const isScriptTransaction = this.#stream.isInTransaction && !statement.isInRebuild;
    if (untilReturn === null) {
      if (isScriptTransaction) return null;
      return `it was copied on ${copy.position}, and the unread input may put its rows back`;
    }
    const isAtomic = isScriptTransaction
      ? !untilReturn.some(({ keyword }) => COMMITS.includes(keyword))
      : statement.isInRebuild && untilReturn.every(fitsTransaction);
    return isAtomic ? null : "its rows return in another transaction, so clients would miss them";
  }

  /** Returns null if no statement that has been read refills or replaces `table`. */
  #statementsUntilReturn(table: string, { targets }: Copy): Statement[] | null {
    for (let at = this.#next; at < this.#uses.length; at++) {
      const { adds, removes, fills, copies = [] } = this.#uses[at]!;
      const isRenamedToIt = adds === table && removes !== undefined;
      const isRefilled = fills === table && copies.some((source) => targets.has(source));
      if (isRenamedToIt || isRefilled) return this.#input.statements.slice(this.#next, at);
    }
    return null;
  }

  #record(statement: Statement, use: TableUse): void {
    const { copies = [], fills, removes, adds } = use;
    if (removes !== undefined) {
      this.#copies.delete(removes);
      if (!this.#newTables.delete(removes)) this.#replacedTables.add(removes);
    }
    if (adds !== undefined && !use.mayExist && !this.#replacedTables.has(adds)) {
      this.#newTables.add(adds);
    }
    if (use.isTemporary) this.#temporaryTables.add(adds!);
    if (fills === undefined) return;
    for (const [table, { targets }] of this.#copies) {
      if (table !== fills && copies.some((source) => targets.has(source))) targets.add(fills);
    }
    for (const source of copies.filter((table) => table !== fills)) {
      // A script can copy most rows first, and the rest in the transaction that removes the table.
      const targets = new Set(this.#copies.get(source)?.targets).add(fills);
      this.#copies.set(source, { position: positionOf(statement), targets, isCommitted: false });
    }
  }
}
