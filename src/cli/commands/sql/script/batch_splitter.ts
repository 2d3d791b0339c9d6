/**
 * Decides which statements of a script share a request. The statements of one request are a _batch_.
 *
 * A batch of several statements never commits: it has only queries, or lies within a transaction.
 * If its response is lost, the user therefore still knows what has been committed.
 *
 * The limits on time and result size apply to a whole request. The server therefore _pauses_ a slow
 * or large batch between two statements, and the rest goes into the next batch.
 *
 * @module
 */
import { classifyMigration } from "../../../../stores/sql/text/migration_statement.ts";
import { isReadOnlyQuery } from "../../../../stores/sql/text/only_reads.ts";
import { orElse } from "../../../../base/or_else.ts";
import { argumentsFor, type Parameters } from "../sql_parameters.ts";
import type { SqlStream } from "../sql_stream.ts";
import { isValidText, type Statement } from "../statement_reader.ts";

/** The leader looks for schema changes only in this much text of a request. */
const BATCH_LENGTH_MAX = 256 * 1024;
const BATCH_STATEMENTS_MAX = 4_096;
const SHAPES_MAX = 1_000;
const SHAPE_LENGTH_MAX = 1_000;
const STRING_LITERAL = /'[^']*'/g;
const LITERAL_OR_PUNCTUATION = /'[^']*'|[^a-z']+/gi;
const READS_OR_RETURNS_ROWS = /\b(SELECT|RETURNING)\b/i;
const DATA_KEYWORDS = ["SELECT", "VALUES", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE"];
const SCHEMA_KEYWORDS = ["CREATE", "ALTER", "DROP"];

/** True for the inserts that make up most of a dump. They are quick, and return no rows. */
export function isPlainInsert({ keyword, text }: Statement): boolean {
  // String literals are removed, so that words in the data do not count as keywords.
  return keyword === "INSERT" && !READS_OR_RETURNS_ROWS.test(text.replace(STRING_LITERAL, ""));
}

/** Statements that differ only in their values have the same shape. */
function shapeOf({ text }: Statement): string {
  return text.slice(0, SHAPE_LENGTH_MAX).replace(LITERAL_OR_PUNCTUATION, "");
}

interface SplitterOptions {
  readonly stream: () => SqlStream;
  readonly parameters: Parameters;
  /** While this returns true, only plain inserts share a request. */
  readonly needsSingleResults: () => boolean;
}

export class BatchSplitter {
  readonly #options: SplitterOptions;
  /** Each statement may send all parameters. */
  readonly #parametersLength: number;
  /**
   * The shapes that have run. The first statement of a shape runs alone, because it may never end.
   * The output before it is then already printed, and a timeout names its line.
   */
  readonly #knownShapes = new Set<string>();
  #statementsMax = BATCH_STATEMENTS_MAX;
  #finished = 0;

  constructor(options: SplitterOptions) {
    this.#options = options;
    this.#parametersLength = [...options.parameters.values()].join("").length;
  }

  /** The caller must run each batch, and call `advance`, before it takes the next one. */
  *split(statements: readonly Statement[]): Generator<Statement[], void> {
    let start = 0;
    while (start < statements.length) {
      const batch = statements.slice(start, this.#endOfBatch(statements, start));
      yield batch;
      start += this.#finished;
      if (this.#knownShapes.size === SHAPES_MAX) this.#knownShapes.clear();
      this.#knownShapes.add(shapeOf(batch[0]!));
      // The statements after a pause are sent again, so a batch should not be much longer than that.
      // If none has run, the first one needs a response to itself.
      const hasPaused = this.#finished < batch.length;
      const statementsMax = 2 * (hasPaused ? this.#finished : this.#statementsMax);
      this.#statementsMax = Math.max(1, Math.min(statementsMax, BATCH_STATEMENTS_MAX));
    }
  }

  /** Records how many statements of the current batch have run. */
  advance(finished: number): void {
    this.#finished = finished;
  }

  #endOfBatch(statements: readonly Statement[], start: number): number {
    const endMax = Math.min(statements.length, start + this.#statementsMax);
    let length = 0;
    let end = start;
    for (; end < endMax; end += 1) {
      length += statements[end]!.text.length + this.#parametersLength;
      if (length > BATCH_LENGTH_MAX || !this.#canShare(statements[end]!)) break;
    }
    return Math.max(end, start + 1);
  }

  #canShare(statement: Statement): boolean {
    const { isInTransaction, hasExtensions } = this.#options.stream();
    if (!this.#canSend(statement)) return false;
    if (isInTransaction && isPlainInsert(statement)) return true;
    if (!hasExtensions || this.#options.needsSingleResults()) return false;
    if (!this.#knownShapes.has(shapeOf(statement))) return false;
    return isInTransaction ? fitsBatch(statement) : isReadOnlyQuery(statement.text);
  }

  /** Invalid text or a missing parameter would also fail the statements before this one. */
  #canSend(statement: Statement): boolean {
    const args = orElse(() => argumentsFor(statement.text, this.#options.parameters), null);
    return args !== null && isValidText(statement);
  }
}

/** False for the statements that control a transaction, and for pragmas. */
function fitsBatch({ keyword, text }: Statement): boolean {
  if (DATA_KEYWORDS.includes(keyword)) return true;
  // With `IF NOT EXISTS`, a statement gets the limits of a migration only if it is alone.
  return SCHEMA_KEYWORDS.includes(keyword) && classifyMigration(text) !== "conditional_schema";
}
