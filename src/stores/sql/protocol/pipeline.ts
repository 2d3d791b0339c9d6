/**
 * The facts about a Hrana pipeline request that decide where it runs and whether it can be sent
 * again. The process that runs the request validates the rest.
 *
 * @module
 */
import { decodeBaton, IN_TRANSACTION, isBound } from "./baton.ts";
import { isTooComplex } from "./json_shape.ts";
import { onlyReads } from "../text/only_reads.ts";
import { classifyHead, isBegin, type StatementHead } from "../text/statement_head.ts";

const decoder = new TextDecoder();

export interface Pipeline {
  readonly baton: string | null;
  /** True if the stream ends with this request. */
  readonly closesStream: boolean;
  /** True if the request runs at most one statement. */
  readonly isSingleStatement: boolean;
  /** True if the pipeline consists of one `execute` request. */
  readonly isSingleExecute: boolean;
  /** The text of each statement. It is empty if it is unknown, or may contain several statements. */
  readonly statements: readonly string[];
  /** By the index of an empty element of `statements`. Never decide a retry from these texts. */
  readonly withheldTexts: ReadonlyMap<number, WithheldText> | undefined;
  /** The SQL that the request stores, by its id. The values have not been validated. */
  readonly storedTexts: ReadonlyMap<unknown, unknown> | undefined;
}

interface WithheldText {
  /** Empty if an earlier request has stored the text under `sqlId`. */
  readonly sql: string;
  readonly sqlId: unknown;
  readonly isScript: boolean;
}

export type Json = { readonly [key: string]: Json } | null | undefined;

/** Returns null if the call is not a JSON object with a list of requests. */
export function parsePipeline(call: Uint8Array): { baton: string | null; requests: Json[] } | null {
  if (isTooComplex(call)) return null;
  try {
    const { baton = null, requests } = JSON.parse(decoder.decode(call));
    const isValid = Array.isArray(requests) && (baton === null || typeof baton === "string");
    return isValid ? { baton, requests } : null;
  } catch {
    return null;
  }
}

/**
 * Calls `visit` for each statement of the requests, and returns the SQL texts that they store.
 * `sql` is empty if the text is unknown. `step` is null for a script of several statements.
 */
export function forEachStatement(
  requests: readonly Json[],
  visit: (sql: string, step: NonNullable<Json> | null, source: Json) => void,
): Pipeline["storedTexts"] {
  let stored: Map<unknown, unknown> | undefined;
  const textOf = (source: Json): string => {
    const sql = source?.sql ?? stored?.get(source?.sql_id);
    return typeof sql === "string" ? sql : "";
  };
  const visitStep = (step: Json): void => visit(textOf(step?.stmt), step ?? {}, step?.stmt);
  for (const request of requests) {
    const type: unknown = request?.type;
    const steps = request?.batch?.steps;
    if (type === "execute") visitStep(request);
    else if (type === "sequence") visit(textOf(request), null, request);
    else if (type === "batch" && Array.isArray(steps)) steps.forEach(visitStep);
    else if (type === "store_sql") {
      stored ??= new Map();
      stored.set(request?.sql_id, stored.has(request?.sql_id) ? "" : request?.sql);
    }
  }
  return stored;
}

/**
 * Parses a call, and collects the SQL texts of its statements. Returns null if the call is not a
 * JSON object with a list of requests.
 */
export function readPipeline(call: Uint8Array): Pipeline | null {
  const parsed = parsePipeline(call);
  if (parsed === null) return null;
  const { baton, requests } = parsed;
  const statements: string[] = [];
  let hasScript = false;
  let withheldTexts: Map<number, WithheldText> | undefined;
  const storedTexts = forEachStatement(requests, (sql, step, source) => {
    hasScript ||= step === null;
    // A BEGIN that may be skipped or rejected proves nothing about the next statement.
    const isUnknown = step === null || (stepMightNotRun(step) && isBegin(classifyHead(sql)));
    if (isUnknown || sql === "") {
      withheldTexts ??= new Map();
      withheldTexts.set(statements.length, { sql, sqlId: source?.sql_id, isScript: step === null });
    }
    statements.push(isUnknown ? "" : sql);
  });
  const closesStream = requests.some((request) => request?.type as unknown === "close");
  const isSingleStatement = statements.length <= 1 && !hasScript;
  const isSingleExecute = requests.length === 1 && requests[0]?.type as unknown === "execute";
  return {
    baton,
    closesStream,
    isSingleStatement,
    isSingleExecute,
    statements,
    withheldTexts,
    storedTexts,
  };
}

function stepMightNotRun(step: Json): boolean {
  return Boolean(step?.condition || !step?.stmt?.sql || hasArguments(step.stmt));
}

export function hasArguments(statement: Json): boolean {
  const { args, named_args: namedArgs, packed_args: packedArgs } = statement ?? {};
  return Boolean(args?.length || namedArgs?.length || packedArgs);
}

/** Classifies the start of the pipeline's first statement. */
export function firstHead({ statements: [first = ""] }: Pipeline): StatementHead {
  return classifyHead(first);
}

/** True if only the leader that issued the call's baton can run the call. */
export function hasBoundBaton(call: Uint8Array): boolean {
  const baton = decodeBaton(parsePipeline(call)?.baton ?? null);
  return baton === null || isBound(baton);
}

/**
 * True if all statements pass `test`. It tests each distinct text once, because thousands of steps
 * can refer to one long stored text.
 */
export function everyText(statements: readonly string[], test: (sql: string) => boolean): boolean {
  return (statements.length > 1 ? [...new Set(statements)] : statements).every(test);
}

/**
 * False only if no statement of the call writes. Unlike `mayCommit`, it is true for a write within a
 * transaction, and false for the `COMMIT` that ends one.
 */
export function mayWrite(call: Uint8Array): boolean {
  const parsed = parsePipeline(call);
  if (parsed === null) return true;
  const texts: string[] = [];
  let hasScript = false;
  forEachStatement(parsed.requests, (sql, step) => {
    hasScript ||= step === null;
    texts.push(sql);
  });
  // Within a transaction, drivers refer to the texts that they have sent in its earlier calls.
  const isInTransaction = parsed.baton?.endsWith(IN_TRANSACTION) === true;
  return hasScript || !everyText(texts, (sql) => {
    if (sql === "") return isInTransaction;
    const head = classifyHead(sql);
    const isControl = head !== "read" && head !== "write" && head !== "other";
    return isControl || /^\s*release\s/i.test(sql) || onlyReads(sql);
  });
}

/** False only if the call certainly commits no change. */
export function mayCommit(call: Uint8Array): boolean {
  const pipeline = readPipeline(call);
  return pipeline === null || pipelineMayCommit(pipeline);
}

export function pipelineMayCommit({ baton, statements }: Pipeline): boolean {
  const wasOpen = baton?.endsWith(IN_TRANSACTION) === true;
  const isHarmless = (sql: string): boolean => {
    const head = classifyHead(sql);
    if (head === "commit") return !wasOpen;
    return isBegin(head) || head.startsWith("rollback") || onlyReads(sql);
  };
  if (everyText(statements, isHarmless)) return false;
  const heads = statements.map(classifyHead);
  // An error can roll a transaction back, so only its next statement is certain to be inside it.
  const begins = isBegin(heads[0]!) && heads[0] !== "begin_other";
  const [next, ...later] = heads.slice(begins ? 1 : 0);
  return !((wasOpen || begins) && later.length === 0 && next === "write");
}
