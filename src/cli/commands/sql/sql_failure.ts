/**
 * Maps the failures of the SQL store to exit codes and advice.
 *
 * @module
 */
import type { SqlFailure } from "../../../stores/sql/protocol/sql_call.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, type CommandFailureOptions, ExitCode } from "../../errors/exit_codes.ts";
import { namesWritableSchema } from "../../../base/message_text.ts";

/** The error of one statement, or the failure of a whole request. */
export interface SqlError {
  readonly code: string;
  readonly message: string;
}

const EXITS: Readonly<Record<string, ExitCode>> = {
  BAD_REQUEST: ExitCode.usage,
  BATON_INVALID: ExitCode.noQuorum,
  STREAM_EXPIRED: ExitCode.noQuorum,
  STATEMENT_TIMEOUT: ExitCode.refused,
  KILLED: ExitCode.refused,
  DENIED: ExitCode.denied,
  DATABASE_NOT_EMPTY: ExitCode.refused,
  REQUEST_TOO_LARGE: ExitCode.refused,
  TRANSACTION_TOO_LARGE: ExitCode.refused,
  TOO_MANY_STREAMS: ExitCode.noQuorum,
  OVERLOADED: ExitCode.noQuorum,
  OUTCOME_UNKNOWN: ExitCode.unknownOutcome,
  QUEUE_TIMEOUT: ExitCode.noQuorum,
  UNAVAILABLE: ExitCode.noQuorum,
  SQLITE_NOMEM: ExitCode.refused,
  SQLITE_FULL: ExitCode.refused,
} satisfies Record<SqlFailure["code"], ExitCode>;

/** Any other error of a statement means that its SQL is invalid. */
const STATEMENT_EXITS: readonly (readonly [RegExp, ExitCode])[] = [
  [/^SQLITE_CONSTRAINT/, ExitCode.condition],
  [/^SQLITE_(AUTH|READONLY|PERM)/, ExitCode.denied],
  [/^SQLITE_(CORRUPT|NOTADB|IOERR)/, ExitCode.badData],
  [/^SQLITE_TOOBIG|TOO_LARGE$/, ExitCode.refused],
];

const RETRY_SAFELY = "repeat the change only if it is idempotent or inserts a unique key: it can " +
  "still commit after you have read the data";
const IMPORT_INSTEAD = "to load a dump, run: raft sql import FILE";
const ALLOW_DROP = "another table references these rows; to drop the table anyway, first run " +
  "PRAGMA foreign_keys = OFF in the same script or session, outside a transaction";

export const LARGE_SCRIPT_FIXES: readonly string[] = [
  "to run and commit each statement as it arrives, add --autocommit",
  "to load a dump, run: raft sql import FILE",
];

const FIXES: Readonly<Record<string, string[]>> = {
  DATABASE_NOT_EMPTY: ["save the current data with raft sql export FILE, then add --force"],
  OUTCOME_UNKNOWN: [RETRY_SAFELY],
};

/** A failure with the server's error code, which also starts the message. */
class SqlCommandFailure extends CommandFailure {
  readonly sqlCode: string;

  constructor({ code, message }: SqlError, options: CommandFailureOptions) {
    super(`${code}: ${message}`, options);
    this.sqlCode = code;
  }
}

export function hasSqlCode(failure: unknown, code: string): failure is SqlCommandFailure {
  return failure instanceof SqlCommandFailure && failure.sqlCode === code;
}

export function sqlFailure({ code, message }: SqlError, sql: string = ""): CommandFailure {
  const dropFix = /^drop\b/i.test(sql) && message.startsWith("FOREIGN KEY") ? [ALLOW_DROP] : [];
  const exit = EXITS[code] ?? STATEMENT_EXITS.find(([codes]) => codes.test(code))?.[1];
  return new SqlCommandFailure({ code, message }, {
    exit: exit ?? ExitCode.usage,
    applied: exit === ExitCode.unknownOutcome ? "unknown" : "no",
    fix: FIXES[code] ?? (namesWritableSchema(message) ? [IMPORT_INSTEAD] : dropFix),
    isRetryable: exit === ExitCode.noQuorum,
  });
}

/** Adds advice if a statement has exceeded a limit of the transaction around its script. */
export function withScriptSizeAdvice(failure: CommandFailure): CommandFailure {
  const exceedsLimit = ["TRANSACTION_TOO_LARGE", "RESPONSE_TOO_LARGE"]
    .some((code) => hasSqlCode(failure, code));
  if (!exceedsLimit) return failure;
  const fix = [...failure.fix, ...LARGE_SCRIPT_FIXES];
  return new CommandFailure(failure.message, { ...failure, fix });
}

export function interruptedFailure(outcome: string): CommandFailure {
  return new CommandFailure(`Interrupted: ${outcome}`, { exit: ExitCode.failed, applied: "no" });
}

/**
 * Converts any error to a `CommandFailure`. It replaces the general advice for an unknown outcome,
 * which applies only to keys.
 */
export function asFailure(cause: unknown): CommandFailure {
  if (cause instanceof CommandFailure) return cause;
  const report = toErrorReport(cause, { isWrite: true, name: "sql" });
  const fix = report.exit === ExitCode.unknownOutcome ? [RETRY_SAFELY] : report.fix;
  return new CommandFailure(report.message, { ...report, fix, isRetryable: report.retryable });
}
