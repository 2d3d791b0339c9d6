/**
 * Runs a script that writes as one transaction. It then happens wholly or not at all, and no other
 * write falls between its statements.
 *
 * @module
 */
import { RESET_FOREIGN_KEYS } from "../../../../stores/sql/text/pragmas.ts";
import type { CommandContext } from "../../../command.ts";
import { CommandFailure } from "../../../errors/exit_codes.ts";
import { holdInput, type ScriptInput, type ScriptParts } from "./held_input.ts";
import { NestedTransactions } from "./nested_transactions.ts";
import { dropsReferencedTable, KeyGuards } from "./script_keys.ts";
import { ScriptSurvey } from "./script_survey.ts";
import { asFailure, withScriptSizeAdvice } from "../sql_failure.ts";
import { type CallOptions, queryOn, type SqlStream } from "../sql_stream.ts";
import { addedStatement, type Statement } from "../statement_reader.ts";

/** These calls ignore Ctrl-C, because the prompt continues afterwards. */
const CLEAN_UP: CallOptions = { timeoutMs: 5_000, cannotCommit: true };

interface ScriptSession {
  /** It must have no open transaction. */
  readonly stream: SqlStream;
  readonly callOptions: () => CallOptions;
  /** Runs the statements and prints their results. Rejects at the first error. */
  readonly run: (statements: readonly Statement[]) => Promise<void>;
  readonly onCommit?: () => void;
}

/** Reads the whole script, and runs it. A single statement or a read-only script runs as written. */
export async function runWholeScript(
  context: CommandContext,
  input: ScriptInput,
  session: ScriptSession,
): Promise<void> {
  const survey = new ScriptSurvey(keysSettingOf(session.stream) !== 0);
  const inspect = (statement: Statement): void => survey.add(statement);
  const parts = await holdInput(context, input, { ...session.callOptions(), inspect });
  if (!survey.needsTransaction) {
    for await (const statements of parts) await session.run(statements);
    return;
  }
  survey.transactions.checkEnd();
  const query = queryOn(session.stream, session.callOptions);
  // SQLite applies this pragma to an empty database at once, but only outside a transaction.
  const enablesAutoVacuum = survey.setPragmas.has("auto_vacuum") &&
    (await query("PRAGMA page_count"))[0]![0] === "1";
  await runTransaction(parts, survey, session);
  session.onCommit?.();
  const needsVacuum = survey.transactions.hasVacuum || enablesAutoVacuum;
  if (needsVacuum) await session.run([addedStatement("VACUUM")]);
}

/** Returns undefined if the stream has the default, which is on. */
function keysSettingOf(stream: SqlStream): number | undefined {
  return stream.session?.pragmas.get("foreign_keys");
}

async function runTransaction(
  parts: ScriptParts,
  survey: ScriptSurvey,
  { stream, callOptions, run }: ScriptSession,
): Promise<void> {
  const query = queryOn(stream, callOptions);
  const keysBefore = keysSettingOf(stream);
  const areKeysOff = keysBefore === 0 || survey.turnsKeysOff ||
    await dropsReferencedTable(survey, query);
  const guards = areKeysOff && survey.reliesOnKeys ? new KeyGuards(query) : null;
  const transactions = new NestedTransactions(keysBefore !== 0);
  const unsent: Statement[] = [];
  const runUnsent = (): Promise<void> => run(unsent.splice(0));
  let keysAfter = keysBefore;
  try {
    await query(areKeysOff ? ["PRAGMA foreign_keys = OFF", "BEGIN IMMEDIATE"] : "BEGIN IMMEDIATE");
    for await (const statements of parts) {
      for (const statement of statements) {
        if (guards !== null) await guards.prepare(statement, transactions.areKeysOn, runUnsent);
        unsent.push(...transactions.translate(statement));
      }
      await runUnsent();
    }
    await guards?.finish();
    const { failure } = await stream.run(["COMMIT"], callOptions());
    if (failure !== null) throw withScriptSizeAdvice(failure);
    if (survey.setPragmas.has("foreign_keys")) keysAfter = Number(transactions.areKeysOn);
  } catch (error) {
    await stream.run(["ROLLBACK"], CLEAN_UP);
    throw withOutcome(asFailure(error));
  } finally {
    const setKeys = keysAfter === undefined
      ? RESET_FOREIGN_KEYS
      : `PRAGMA foreign_keys = ${keysAfter}`;
    if (keysAfter !== keysSettingOf(stream)) await stream.run([setKeys], CLEAN_UP);
  }
}

function withOutcome(failure: CommandFailure): CommandFailure {
  const outcome = failure.applied === "no"
    ? "the script has changed nothing, because it is one transaction"
    : "either the whole script or none of it was committed";
  return new CommandFailure(failure.message, { ...failure, why: [...failure.why, outcome] });
}
