/**
 * Decides which requests belong to a _migration_: a schema change, and the rest of its transaction.
 * A migration's default limits grow with the database. All other requests keep the ordinary limits,
 * because a runaway statement blocks every write until it reaches one.
 *
 * @module
 */
import { classifyMigration } from "../text/migration_statement.ts";
import { classifyHead, isBegin } from "../text/statement_head.ts";
import { findStatement } from "../text/tokenizer.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import type { Migration, PipelineCall, ServiceParts, Stream } from "./service_parts.ts";

const MIB = 1024 * 1024;
/** A migration gets the ordinary time of a request for each such amount of data. */
const BYTES_PER_TIMEOUT = 256 * MIB;
/** The limits stop growing at this size of the database. */
const SCALED_BYTES_MAX = 4096 * MIB;
/** Reading more of a request's text would block the node for too long. */
const SCANNED_LENGTH_MAX = 256 * 1024;
/** Most statements need no tokenizer. */
const ORDINARY_START = /^(?:select|insert|update|delete) /i;
const MIGRATION_WORD = /\b(?:create|alter|drop|vacuum|reindex|analyze|pragma)\b/i;

/** Call it when a request arrives. It sets the stream's migration for that request. */
export function updateMigration(call: PipelineCall, stream: Stream, parts: ServiceParts): void {
  const statements = statementsOf(call, stream);
  let isMigration = stream.migration !== null;
  let continues: Migration["continues"] = isMigration ? "unless_committed" : "no";
  let scannedLength = 0;
  for (const sql of statements) {
    if (ORDINARY_START.test(sql)) continue;
    if (scannedLength > SCANNED_LENGTH_MAX) break;
    scannedLength += sql.length;
    const kind = classifyMigration(sql);
    const mayRun = kind === "check" || call.caller.may !== "read";
    if (kind !== null && mayRun) {
      isMigration ||= kind === "schema" || statements.length === 1;
      if (kind === "schema") continues = "yes";
    } else if (isMigration && isTransactionBoundary(sql)) continues = "no";
  }
  if (isMigration) {
    stream.migration = { ...stream.migration ?? limitsOfMigration(parts), continues };
  }
}

/** Call it after a request has run. */
export function endMigrationIfDone(stream: Stream, hasCommitted: boolean): void {
  const continues = stream.migration?.continues;
  const isSameTransaction = continues === "yes" ||
    (continues === "unless_committed" && !hasCommitted);
  if (!isSameTransaction || stream.state !== "writing") stream.migration = null;
}

/** Includes the statements of scripts, and the texts that earlier requests have stored. */
function statementsOf({ pipeline }: PipelineCall, stream: Stream): readonly string[] {
  const { statements, withheldTexts } = pipeline;
  if (withheldTexts === undefined) return statements;
  let lengthLeft = SCANNED_LENGTH_MAX;
  return statements.flatMap((known, at) => {
    const withheld = withheldTexts.get(at);
    if (withheld === undefined) return known;
    const sql = withheld.sql || (stream.shownSql?.get(withheld.sqlId) ?? "");
    if (!withheld.isScript) return sql;
    const script = sql.slice(0, lengthLeft);
    lengthLeft -= script.length;
    return stream.migration !== null || MIGRATION_WORD.test(script) ? splitScript(script) : "";
  });
}

function splitScript(script: string): string[] {
  const statements: string[] = [];
  for (let span = findStatement(script, 0); span; span = findStatement(script, span.next)) {
    statements.push(script.slice(span.start, span.end));
  }
  return statements;
}

function isTransactionBoundary(sql: string): boolean {
  const head = classifyHead(sql);
  return isBegin(head) || head === "commit" || head === "rollback";
}

function limitsOfMigration(parts: ServiceParts): Omit<Migration, "continues"> {
  const { statementTimeoutMs, transactionBytes, hasDefaultTimeout, hasDefaultSize } = parts.limits;
  const bytes = Math.min(parts.machine.databaseBytes, SCALED_BYTES_MAX);
  const scaledMs = statementTimeoutMs * Math.ceil(bytes / BYTES_PER_TIMEOUT);
  // The committer checks the disks too, but only after SQLite has done all the work.
  const diskBytes = parts.pagesMax().change * PAGE_BYTES;
  const scaledBytes = Math.max(transactionBytes, Math.min(2 * bytes, diskBytes));
  return {
    statementTimeoutMs: hasDefaultTimeout ? scaledMs : statementTimeoutMs,
    addedTransactionMs: hasDefaultTimeout ? scaledMs : 0,
    transactionBytes: hasDefaultSize ? scaledBytes : transactionBytes,
    isLimitedByDisks: hasDefaultSize === true && diskBytes <= scaledBytes,
  };
}
