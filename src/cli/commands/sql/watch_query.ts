/**
 * `raft sql --watch`: subscribes to a `SELECT`, and prints its result again whenever it changes.
 *
 * @module
 */
import { Subscription } from "../../../client/subscription.ts";
import { watchOpenerOf } from "../../../client/watch_opener.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { decodeLiveResult, encodeSqlSubscription } from "../../../server/sql/subscribe_sql.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { readOptions } from "../../key_value_requests.ts";
import { onTimeout } from "../../output/repeated_view.ts";
import { onStopSignals, signalExitCode } from "../../terminal.ts";
import { currentMode, type Display, printResult } from "./print_rows.ts";
import { argumentsFor, type Parameters } from "./sql_parameters.ts";
import { isValidText, type Statement } from "./statement_reader.ts";

export type StatementBatches = AsyncIterable<Statement[]> | Statement[][];

export async function watchQuery(
  context: CommandContext,
  input: StatementBatches,
  { display, parameters }: { readonly display: Display; readonly parameters: Parameters },
): Promise<CommandResult> {
  const sql = await readSingleStatement(input);
  const query = encodeSqlSubscription({ sql, args: argumentsFor(sql, parameters) });
  const open = watchOpenerOf(await context.cluster());
  const { clock } = await context.runtime();
  const live = new Subscription(open, { query, decode: decodeLiveResult }, readOptions(context));
  // An empty line follows each result. Otherwise a change to zero rows could print nothing at all.
  // JSON and `--field` are formats for scripts, and get no separator.
  const needsSeparator = currentMode(context, display) !== "json" &&
    context.globals.field === undefined;
  let exit = 0;
  const releases = [
    // The output pipe has closed, as after `| head`.
    context.host.onReaderGone(() => live.close()),
    onStopSignals(context, (signal) => {
      exit = signalExitCode(signal);
      live.close();
    }),
  ];
  try {
    let next = await live.next();
    // The cluster has responded, so the CLI must not report that it is still waiting.
    context.stopWaitingNotice();
    // From now on, `--timeout` ends the watch successfully. Before the first result, a timeout must
    // be an error instead, so this timer did not start earlier.
    releases.push(onTimeout(context, clock, () => live.close()));
    for (; !next.done; next = await live.next()) {
      await printResult(context, next.value, display);
      if (needsSeparator) await context.write("\n");
    }
    return { document: {}, isPrinted: true, exit };
  } finally {
    live.close();
    for (const release of releases) release();
  }
}

async function readSingleStatement(input: StatementBatches): Promise<string> {
  let statements: Statement[] = [];
  for await (const batch of input) {
    statements = statements.concat(batch);
    if (statements.length > 1) break;
  }
  if (statements.length === 1 && isValidText(statements[0]!)) return statements[0]!.text;
  throw new UsageError("--watch needs exactly one SELECT statement, as UTF-8 text", {
    fix: ['for example: raft sql --watch "SELECT count(*) FROM notes"'],
  });
}
