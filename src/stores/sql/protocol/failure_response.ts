/**
 * Turns the failure of a whole request into a response that keeps the client's stream usable.
 * Several drivers treat an HTTP error as final, or keep sending the baton that was rejected.
 *
 * The node that received the request builds the response, because there may be no leader.
 *
 * @module
 */
import {
  type Baton,
  decodeBaton,
  encodeBaton,
  encodeSession,
  IN_TRANSACTION,
  NEW_BATON,
  storedSqlBit,
} from "./baton.ts";
import { isEndedOnPurpose } from "./ended_transaction.ts";
import { forEachStatement, hasArguments, type Json, parsePipeline } from "./pipeline.ts";
import type { SqlFailure } from "./sql_call.ts";
import {
  classifyHead,
  isValidBegin,
  mayBegin,
  type StatementHead,
} from "../text/statement_head.ts";
import { findStatement } from "../text/tokenizer.ts";
import { BEGIN_FAILURES, TransactionGuard } from "./transaction_guard.ts";

/** Splitting more text of scripts would block the node for too long. */
const SCRIPT_LENGTH_MAX = 1024 * 1024;
export const NO_ROWS: object = {
  cols: [],
  rows: [],
  "affected_row_count": 0,
  "last_insert_rowid": null,
};
/** With more results, the errors have only their code, so that the response stays small. */
const EXPLAINED_RESULTS_MAX = 1_000;
/** No valid pipeline has more requests. */
const RESULTS_MAX = 100_000;

/**
 * These failures also fail `store_sql`, so that the driver closes its stream. Otherwise a later,
 * retryable error could hide a possible commit or an invalid request.
 */
const FINAL_CODES: readonly string[] = ["OUTCOME_UNKNOWN", "BATON_INVALID", "BAD_REQUEST"];

const ROLLBACK_DESCRIPTION = { params: [], cols: [], "is_explain": false, "is_readonly": true };

const encoder = new TextEncoder();

/**
 * Converts the failure of a whole request to a response that keeps the client's stream usable.
 * Returns null if the request is not a pipeline, or both opens and closes its stream.
 */
export function failureResponse(call: Uint8Array, failure: SqlFailure): Uint8Array | null {
  const pipeline = parsePipeline(call);
  if (pipeline === null || pipeline.requests.length > RESULTS_MAX) return null;
  const { requests } = pipeline;
  const closesStream = requests.some((request) => request?.type as unknown === "close");
  if (closesStream && pipeline.baton === null) return null;
  const baton = decodeBaton(pipeline.baton);
  const { id, session } = baton ?? NEW_BATON;
  const wasInTransaction = pipeline.baton?.endsWith(IN_TRANSACTION) === true;
  const guard = new TransactionGuard(wasInTransaction ? "lost" : session.guard);
  guard.beginFailure = session.beginFailure;
  const wasBlocking = guard.isBlocking;
  const verdicts = new Set<string>();
  const storedBegins = requests.reduce((mask, request) => {
    const { type, sql, sql_id: sqlId } = (request ?? {}) as Record<string, unknown>;
    const storesBegin = type === "store_sql" && typeof sql === "string" && mayBegin(sql);
    return storesBegin && typeof sqlId === "number" ? mask | storedSqlBit(sqlId) : mask;
  }, session.storedBegins);
  for (const head of statementHeads(requests, storedBegins)) {
    const verdict = guard.admit(head);
    if (verdict === "run") guard.recordFailure(head, false);
    if (verdict === "fail" && guard.beginFailure !== null) {
      const original = guard.takeFailure();
      if (failure.code !== "OUTCOME_UNKNOWN") failure = original;
    }
    verdicts.add(verdict);
  }
  // A rollback needs no leader, because the client's next baton cannot continue the transaction.
  // After BATON_INVALID, another request may have received a baton that can.
  const { code } = failure;
  const isContested = code === "BATON_INVALID" && wasInTransaction;
  const onlyRollsBack = wasBlocking && verdicts.size === 0
    ? requests.some(describesRollback)
    : verdicts.size === 1 && verdicts.has("succeed");
  // A lone BEGIN commits nothing, so its outcome is never unknown.
  const cause = code === "OUTCOME_UNKNOWN" ? "UNAVAILABLE" : code;
  const beginFailure = BEGIN_FAILURES.find((one) => one === cause) ?? null;
  const mayPostpone = !wasInTransaction && (beginFailure !== null || code === "STREAM_EXPIRED");
  const beginAt = mayPostpone ? findLoneBegin(requests) : -1;
  if (beginAt >= 0) {
    guard.state = "lost";
    guard.beginFailure = beginFailure;
  }
  // `@libsql/client` closes its stream if `store_sql` or `close_sql` fails. The `ROLLBACK TO` of a
  // nested transaction would then fail, and hide the cause. So only the statements report the loss.
  const sparesStoredSql = wasBlocking && verdicts.size > 0 && !FINAL_CODES.includes(code);
  // A stream that the leader still has would keep a text whose id the client uses again.
  const isStreamGone = wasInTransaction || code === "STREAM_EXPIRED";
  const isSpared = (request: Json): boolean => {
    const type: unknown = request?.type;
    return sparesStoredSql && (type === "store_sql" || (type === "close_sql" && isStreamGone));
  };
  const isLocal = beginAt >= 0 || (onlyRollsBack && !isContested);
  const responses = requests.map((request, at) => {
    if (isSpared(request)) return { type: request!.type };
    return isLocal ? localResponse(request, at < beginAt ? wasBlocking : guard.isBlocking) : null;
  });
  const hasFailed = responses.includes(null);
  const results = requests.map((request, at) => {
    if (!hasFailed || isSpared(request)) return { type: "ok", response: responses[at] };
    const message = at < EXPLAINED_RESULTS_MAX ? `${code}: ${failure.message}` : code;
    return { type: "error", error: { code, message } };
  });
  // The stream stays bound to its local state until the client has seen that the state is lost.
  const showsLoss = hasFailed && rejectsBaton(failure);
  const nextSession = encodeSession({
    ...session,
    guard: guard.state,
    beginFailure: guard.beginFailure,
    storedBegins,
    hasLocalState: (session.hasLocalState || requests.some(isSpared)) && !showsLoss,
  });
  const isUnchanged = baton !== null && !wasInTransaction && nextSession === encodeSession(session);
  // The leader needs the id to report its reason to the rest of the transaction too.
  const keepsId = !showsLoss || isEndedOnPurpose(code, failure.message);
  const nextBaton = (isUnchanged ? pipeline.baton : null) ??
    encodeBaton(keepsId ? id : NEW_BATON.id, nextSession, false);
  const response = { baton: closesStream ? null : nextBaton, "base_url": null, results };
  return encoder.encode(JSON.stringify(response));
}

/** True if the call belongs to a lost transaction, and neither rolls back nor begins again. */
export function continuesLostTransaction(call: Uint8Array, { session }: Baton): boolean {
  const guard = new TransactionGuard(session.guard);
  const heads = statementHeads(parsePipeline(call)?.requests ?? [], 0);
  const verdicts = heads.map((head) => guard.admit(head));
  return !verdicts.includes("run") && (verdicts.includes("fail") || guard.isBlocking);
}

function rejectsBaton({ code }: SqlFailure): boolean {
  return code === "STREAM_EXPIRED" || code === "BATON_INVALID";
}

function statementHeads(requests: readonly Json[], storedBegins: number): StatementHead[] {
  const heads: StatementHead[] = [];
  let freeLength = SCRIPT_LENGTH_MAX;
  forEachStatement(requests, (sql, step, source) => {
    const id: unknown = source?.sql_id;
    const isStoredBegin = sql === "" && typeof id === "number" && storedBegins & storedSqlBit(id);
    if (isStoredBegin) return void heads.push("begin_other");
    if (step !== null || sql === "") return void heads.push(classifyHead(sql));
    const start = sql.slice(0, freeLength);
    freeLength -= start.length;
    for (let span = findStatement(start, 0); span; span = findStatement(start, span.next)) {
      heads.push(classifyHead(start.slice(span.start, span.end)));
    }
    if (start.length === sql.length) return;
    // Assume the worst about the rest of the script, unless it ends with a COMMIT.
    heads.push(mayBegin(sql) ? "begin_other" : "other");
    if (/;\s*commit[\s;]*$/i.test(sql.slice(-100))) heads.push("commit");
  });
  return heads;
}

/** Returns the position of a valid `BEGIN` that is alone apart from autocommit probes, or -1. */
function findLoneBegin(requests: readonly Json[]): number {
  const [request, ...others] = requests.filter((one) => one?.type as unknown !== "get_autocommit");
  if (others.length > 0 || localResponse(request, true) === null) return -1;
  let isValid: boolean | undefined;
  forEachStatement([request], (sql, _, source) => {
    isValid ??= isValidBegin(sql) && !hasArguments(source);
  });
  return isValid ? requests.indexOf(request) : -1;
}

/** Some drivers prepare their `ROLLBACK`, and do not send it if that fails. */
function describesRollback(request: Json): boolean {
  const { type, sql } = (request ?? {}) as Record<string, unknown>;
  return type === "describe" && typeof sql === "string" && classifyHead(sql) === "rollback";
}

/** Returns null if the request needs a leader. Its statements must only begin or roll back. */
function localResponse(request: Json, isInTransaction: boolean): object | null {
  const type: unknown = request?.type;
  if (type === "close" || type === "close_sql" || type === "sequence") return { type };
  if (type === "execute") return { type, result: NO_ROWS };
  if (type === "get_autocommit") return { type, "is_autocommit": !isInTransaction };
  if (describesRollback(request)) return { type, result: ROLLBACK_DESCRIPTION };
  const steps: unknown = request?.batch?.steps;
  if (type !== "batch" || !Array.isArray(steps) || steps[0]?.condition) return null;
  const skipsProbe = isInTransaction && steps[1]?.condition?.type === "is_autocommit";
  const results = skipsProbe ? [NO_ROWS, null] : [NO_ROWS];
  if (steps.length !== results.length) return null;
  return { type, result: { "step_results": results, "step_errors": results.map(() => null) } };
}
