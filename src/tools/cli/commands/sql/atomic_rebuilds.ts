/**
 * Adds a transaction around the statements of a script that rebuild a table (find_rebuild.ts).
 *
 * SQLite ignores `PRAGMA foreign_keys` inside a transaction, and with foreign keys on, `DROP TABLE`
 * cannot remove a table that has children. The added transaction therefore follows SQLite's own
 * procedure: it turns foreign keys off before `BEGIN`, and checks them before `COMMIT` unless the
 * script has turned them off itself. Afterwards, it applies the script's last setting.
 *
 * @module
 */
import type { Clock } from "../../../../base/runtime/runtime.ts";
import { decodeCell } from "../../../../stores/sql/protocol/statement_result.ts";
import { RESET_FOREIGN_KEYS } from "../../../../stores/sql/text/pragmas.ts";
import { quoteString } from "../../../../stores/sql/text/tokenizer.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import {
  changesRows,
  changesSchema,
  findRebuilds,
  fitsTransaction,
  foreignKeysSetBy,
  type Rebuild,
  tableUseOf,
} from "./find_rebuild.ts";
import { type JoinedStatements, readAhead } from "./read_ahead.ts";
import { SplitRebuildGuard } from "./split_rebuilds.ts";
import type { CallOptions, SqlStream } from "./sql_stream.ts";
import type { Statement } from "./statement_reader.ts";

const COUNT_VIOLATIONS = "SELECT count(*) FROM pragma_foreign_key_check WHERE lower(parent) NOT IN";
const COUNT_REFERENCES = "SELECT count(*) FROM sqlite_schema child, " +
  "pragma_foreign_key_list(child.name) link WHERE child.type = 'table' AND lower(link.[table]) IN";
const ROLLBACK_TIMEOUT_MS = 5_000;

type Batches = AsyncGenerator<Statement[], void>;

interface Session {
  readonly stream: SqlStream;
  readonly clock: Clock;
  readonly callOptions: () => CallOptions;
}

/**
 * Yields the statements of `input`. The caller must run each batch before it takes the next one. If
 * the caller stops early, an added transaction is rolled back.
 */
export async function* withAtomicRebuilds(
  input: AsyncIterable<Statement[]>,
  session: Session,
): Batches {
  const planner = new RebuildPlanner(session);
  const needsMore = (batch: readonly Statement[]): boolean => planner.needsMore(batch);
  for await (const joined of readAhead(input, session.clock, needsMore)) yield* planner.run(joined);
}

/** Splits before and after each statement that can begin or end a transaction. */
function* splitAtTransactions(statements: readonly Statement[]): Generator<Statement[], void> {
  let start = 0;
  for (const [at, statement] of statements.entries()) {
    if (fitsTransaction(statement)) continue;
    if (at > start) yield statements.slice(start, at);
    yield [statement];
    start = at + 1;
  }
  if (start < statements.length) yield statements.slice(start);
}

/** Returns the setting of foreign keys that the script expects before each statement, and after all. */
function foreignKeySettings(statements: readonly Statement[], initial: boolean): boolean[] {
  const settings = [initial];
  for (const statement of statements) {
    settings.push(foreignKeysSetBy(statement) ?? settings.at(-1)!);
  }
  return settings;
}

/**
 * Extends each rebuild over its neighbors, such as its indexes and triggers. That stops at a query,
 * whose output could block, and at a change of rows that may need the actions of foreign keys.
 */
function extendRebuilds(
  rebuilds: readonly Rebuild[],
  statements: readonly Statement[],
  areKeysOn: readonly boolean[],
): Rebuild[] {
  const canJoin = (at: number): boolean => {
    const statement = statements[at];
    if (statement === undefined) return false;
    if (changesRows(statement)) return !areKeysOn[at];
    return changesSchema(statement) || statement.keyword === "PRAGMA";
  };
  const extended: Rebuild[] = [];
  for (let { first, last } of rebuilds) {
    const previous = extended.at(-1);
    const previousLast = previous?.last ?? -1;
    while (first > previousLast && canJoin(first - 1)) first -= 1;
    if (first <= previousLast) first = extended.pop()!.first;
    last = Math.max(last, previousLast);
    while (canJoin(last + 1)) last += 1;
    extended.push({ first, last });
  }
  return extended;
}

/** Returns the tables that the statements drop, and neither create nor replace. */
function discardedTables(statements: readonly Statement[]): string[] {
  const uses = statements.map(tableUseOf);
  const added = new Set(uses.map(({ adds }) => adds));
  const dropped = uses.flatMap(({ adds, removes }) => adds === undefined ? removes ?? [] : []);
  return dropped.filter((table) => !added.has(table));
}

class RebuildPlanner {
  readonly #session: Session;
  readonly #guard: SplitRebuildGuard;

  constructor(session: Session) {
    this.#session = session;
    this.#guard = new SplitRebuildGuard(session.stream);
  }

  /** True if the statements after `batch` can decide how it must run. */
  needsMore(batch: readonly Statement[]): boolean {
    if (batch.some((one) => this.#guard.followsCommittedCopy(one))) return true;
    if (this.#session.stream.isInTransaction && batch.every(fitsTransaction)) return false;
    return batch.some((one) => changesSchema(one) || tableUseOf(one).copies !== undefined);
  }

  async *run(input: JoinedStatements): Batches {
    this.#guard.expect(input);
    for (const part of splitAtTransactions(input.statements)) {
      for await (const batch of this.#addTransactions(part)) yield* this.#guard.check(batch);
    }
  }

  async *#addTransactions(statements: Statement[]): Batches {
    const rebuilds = this.#session.stream.isInTransaction ? [] : findRebuilds(statements);
    if (rebuilds.length === 0) return yield statements;
    const areKeysOn = foreignKeySettings(statements, await this.#run("PRAGMA foreign_keys") === 1);
    let start = 0;
    for (const { first, last } of extendRebuilds(rebuilds, statements, areKeysOn)) {
      yield statements.slice(start, first);
      start = last + 1;
      yield* this.#inTransaction(statements.slice(first, start), areKeysOn.slice(first, start + 1));
    }
    yield statements.slice(start);
  }

  /** `areKeysOn` is the result of `foreignKeySettings` for these statements. */
  async *#inTransaction(statements: Statement[], areKeysOn: readonly boolean[]): Batches {
    const { stream } = this.#session;
    const turnsKeysOff = areKeysOn.includes(false) || await this.#mayRemoveParent(statements);
    const needsCheck = turnsKeysOff &&
      statements.some((one, at) => changesRows(one) && areKeysOn[at]);
    const setKeys = (isOn: boolean): string => `PRAGMA foreign_keys = ${isOn ? "ON" : "OFF"}`;
    const wereKeysSet = stream.session?.pragmas.has("foreign_keys") ?? true;
    const areKeysSet = wereKeysSet || statements.some((one) => foreignKeysSetBy(one) !== null);
    // A script that has not set the pragma may drop a parent table (drop_table.ts).
    const unchecked = areKeysSet ? [] : discardedTables(statements);
    const countViolations = `${COUNT_VIOLATIONS} (${unchecked.map(quoteString)})`;
    let isCommitted = false;
    try {
      if (turnsKeysOff) await this.#run(setKeys(false));
      await this.#run("BEGIN IMMEDIATE");
      const oldViolations = needsCheck ? await this.#countOldViolations(countViolations) : null;
      yield statements.map((statement) => ({ ...statement, isLast: false, isInRebuild: true }));
      if (oldViolations !== null && await this.#run(countViolations) > oldViolations) {
        throw new CommandFailure("The rebuild of a table would violate a foreign key", {
          exit: ExitCode.condition,
          applied: "no",
          why: ["no ON DELETE or ON UPDATE action runs during a rebuild"],
          fix: ["correct or delete the rows before the rebuild"],
        });
      }
      // The caller sends this statement, because it reports what has been committed.
      const commit = { text: "COMMIT", keyword: "COMMIT", isLast: false, isInRebuild: true };
      yield [{ ...statements.at(-1)!, ...commit }];
      isCommitted = true;
    } finally {
      // The prompt continues after an error. These calls ignore Ctrl-C, and their own failures.
      const undo = { timeoutMs: ROLLBACK_TIMEOUT_MS, cannotCommit: true };
      if (!isCommitted) await stream.run(["ROLLBACK"], undo);
      const restoreKeys = wereKeysSet ? setKeys(areKeysOn[0]!) : RESET_FOREIGN_KEYS;
      if (!isCommitted && turnsKeysOff) await stream.run([restoreKeys], undo);
    }
    if (areKeysSet) await this.#run(setKeys(areKeysOn.at(-1)!));
    else if (turnsKeysOff) await this.#run(RESET_FOREIGN_KEYS);
  }

  /** True if the statements remove a table that has children, or replace one that may get some. */
  async #mayRemoveParent(statements: readonly Statement[]): Promise<boolean> {
    const removed = new Set<string>();
    for (const { adds, removes } of statements.map(tableUseOf)) {
      if (adds !== undefined && removed.has(adds)) return true;
      if (removes !== undefined) removed.add(removes);
    }
    return await this.#run(`${COUNT_REFERENCES} (${[...removed].map(quoteString)})`) > 0;
  }

  /** Returns null if a foreign key has no parent key. SQLite then cannot check the database. */
  async #countOldViolations(query: string): Promise<number | null> {
    try {
      return await this.#run(query);
    } catch (error) {
      if (error instanceof Error && error.message.includes("foreign key mismatch")) return null;
      throw error;
    }
  }

  /** Returns the first value of the result as a number. */
  async #run(sql: string): Promise<number> {
    const { stream, callOptions } = this.#session;
    const { results, failure } = await stream.run([sql], { ...callOptions(), cannotCommit: true });
    if (failure !== null) throw failure;
    const cell = results[0]!.rows[0]?.[0];
    return cell === undefined ? 0 : Number(decodeCell(cell));
  }
}
