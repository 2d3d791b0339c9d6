/**
 * A statement that violates a constraint normally changes nothing. With SQLite's conflict resolution
 * `FAIL`, it keeps the changes before the violation, and its error does not show that.
 *
 * @module
 */
import { wordsOf } from "../../../../stores/sql/text/read_tokens.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { type CallOptions, type SendCall, SqlStream } from "../sql_stream.ts";

const LIST_DEFINITIONS = "SELECT sql FROM sqlite_schema WHERE sql LIKE '%fail%'";
const BEFORE_FAIL = ["insert or", "update or", "on conflict", "raise ("];
const MAY_HAVE_KEPT = "the statement may have committed its changes up to the error, because " +
  "OR FAIL, ON CONFLICT FAIL and RAISE(FAIL) keep them";

/** Corrects `applied` in the failure of a statement that ran outside a transaction. */
export async function withKeptChanges(
  failure: CommandFailure,
  { sql, send, options }: { sql: string; send: SendCall; options: CallOptions },
): Promise<CommandFailure> {
  const violatesConstraint = failure.exit === ExitCode.condition;
  if (!violatesConstraint) return failure;
  if (!usesFail(sql) && !await schemaMayUseFail(send, options)) return failure;
  const why = [...failure.why, MAY_HAVE_KEPT];
  return new CommandFailure(failure.message, { ...failure, why, applied: "unknown" });
}

/** Opens its own stream, because the last statement of a script closes the script's stream. */
async function schemaMayUseFail(send: SendCall, options: CallOptions): Promise<boolean> {
  const stream = new SqlStream(send);
  const { results, failure } = await stream.run([LIST_DEFINITIONS], { ...options, closes: true });
  if (failure !== null) return true;
  return results[0]!.rows.some(([sql]) => sql?.type === "text" && usesFail(sql.value));
}

function usesFail(sql: string): boolean {
  return wordsOf(sql).some((word, at, words) =>
    word === "fail" && BEFORE_FAIL.includes(`${words[at - 2]} ${words[at - 1]}`)
  );
}
