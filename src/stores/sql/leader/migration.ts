/**
 * Decides which requests belong to a _migration_: a schema change, and the rest of its transaction.
 * A migration has higher default limits. All other requests keep the ordinary limits,
 * because a runaway statement blocks every write until it reaches one.
 *
 * @module
 */
import {
  classifyMigration,
  fullTextCommandOf,
  isFullTextRebuild,
} from "../text/migration_statement.ts";
import { classifyHead, isBegin } from "../text/statement_head.ts";
import { findStatement, Tokenizer } from "../text/tokenizer.ts";
import { forEachStatement, type Json, parsePipeline } from "../protocol/pipeline.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { migrationExceedsDisks } from "./service_advice.ts";
import type { Migration, PipelineCall, ServiceParts, Stream } from "./service_parts.ts";

const MIB = 1024 * 1024;
/** A migration gets this multiple of the ordinary time of a request, so 8 minutes. */
const MIGRATION_TIMEOUTS = 16;
/** The size limit stops growing at this size of the database. */
const SCALED_BYTES_MAX = 4096 * MIB;
/** Reading more of a request's text would block the node for too long. */
const SCANNED_LENGTH_MAX = 256 * 1024;
/** Most statements need no tokenizer. */
const ORDINARY_START = /^(?:select|insert|update|delete) /i;
const MIGRATION_WORD = /\b(?:create|alter|drop|vacuum|reindex|analyze|pragma|rebuild|optimize)\b/i;

/**
 * Sets the stream's migration, which has higher limits, if the request belongs to one. Call it when
 * a request arrives.
 */
export function updateMigration(call: PipelineCall, stream: Stream, parts: ServiceParts): void {
  const statements = statementsOf(call, stream);
  let isMigration = stream.migration !== null;
  let continues: Migration["continues"] = isMigration ? "unless_committed" : "no";
  let scannedLength = 0;
  let isVacuum = false;
  let bindsRebuild: boolean | undefined;
  for (const sql of statements) {
    let command = fullTextCommandOf(sql);
    if (command === "parameter") {
      bindsRebuild ??= hasRebuildArgument(call, stream);
      command = bindsRebuild ? "rebuild" : null;
    }
    if (command === null && ORDINARY_START.test(sql)) continue;
    if (scannedLength > SCANNED_LENGTH_MAX) break;
    scannedLength += sql.length;
    const kind = command === null ? classifyMigration(sql) : "schema";
    const mayRun = kind === "check" || call.caller.may !== "read";
    if (kind !== null && mayRun) {
      isMigration ||= kind === "schema" || statements.length === 1;
      if (kind === "schema") continues = "yes";
      isVacuum ||= new Tokenizer(sql).next().toLowerCase() === "vacuum";
    } else if (isMigration && isTransactionBoundary(sql)) continues = "no";
  }
  if (isMigration) {
    stream.migration = { ...stream.migration ?? limitsOfMigration(parts, isVacuum), continues };
  }
}

/**
 * Clears the stream's migration unless its transaction continues. Call it after a request has run.
 */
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

/** True if the request binds `rebuild` or `optimize` as the command of a full-text index. */
function hasRebuildArgument({ body }: PipelineCall, stream: Stream): boolean {
  let isFound = false;
  forEachStatement(parsePipeline(body)?.requests ?? [], (sql, _, source) => {
    const argument: Json = source?.args?.[0] ?? source?.named_args?.[0]?.value;
    if (!isFullTextRebuild(argument?.value)) return;
    const text = sql || (stream.shownSql?.get(source?.sql_id) ?? "");
    isFound ||= fullTextCommandOf(text) === "parameter";
  });
  return isFound;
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

function limitsOfMigration(parts: ServiceParts, isVacuum: boolean): Omit<Migration, "continues"> {
  const { statementTimeoutMs, transactionBytes, hasDefaultTimeout, hasDefaultSize } = parts.limits;
  const bytes = Math.min(parts.machine.databaseBytes, SCALED_BYTES_MAX);
  const scaledMs = statementTimeoutMs * MIGRATION_TIMEOUTS;
  // The committer checks the disks too, but only after SQLite has done all the work. Until then,
  // the migration may turn out to shrink the database to any size.
  const diskBytes = parts.sizeLimits(0).changePages * PAGE_BYTES;
  const scaledBytes = Math.max(transactionBytes, Math.min(2 * bytes, diskBytes));
  const before = parts.machine.databaseBytes / PAGE_BYTES;
  const usedPages = parts.machine.usedBytes / PAGE_BYTES;
  return {
    statementTimeoutMs: hasDefaultTimeout ? scaledMs : statementTimeoutMs,
    addedTransactionMs: hasDefaultTimeout ? scaledMs : 0,
    transactionBytes: hasDefaultSize ? scaledBytes : transactionBytes,
    isLimitedByDisks: hasDefaultSize === true && diskBytes <= scaledBytes,
    diskFailure: migrationExceedsDisks(usedPages, { before, after: isVacuum ? usedPages : before }),
  };
}
