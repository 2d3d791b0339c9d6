/**
 * The facts about a Hrana pipeline request that decide where it runs and whether it can be sent
 * again. The process that runs the request validates the rest.
 *
 * @module
 */
import { isTooComplex } from "./json_shape.ts";

/** A baton ends with this text if its stream is in a transaction. */
export const IN_TRANSACTION = ".t";

const BEGIN = /^begin(?: (?:deferred|immediate|exclusive))?(?: transaction(?: readonly)?)?;?$/i;
const READ = /^\s*(?:select|values|begin|rollback)\b/i;
const COMMIT = /^\s*(?:commit|end)\b/i;
const WRITE = /^\s*(?:insert|update|delete|replace|create|drop|alter|begin\s+immediate)\b/i;

const decoder = new TextDecoder();

export interface Pipeline {
  readonly baton: string | null;
  /** True if the stream ends with this request. */
  readonly closesStream: boolean;
  /** True if the request runs at most one statement. */
  readonly isSingleStatement: boolean;
  /** The text of each statement. It is empty if it is unknown, or may contain several statements. */
  readonly statements: readonly string[];
}

type Json = { readonly [key: string]: Json } | null | undefined;

/** Returns null if the call is not a JSON object with a list of requests. */
export function readPipeline(call: Uint8Array): Pipeline | null {
  if (isTooComplex(call)) return null;
  let body: { readonly baton?: unknown; readonly requests?: unknown } | null;
  try {
    body = JSON.parse(decoder.decode(call));
  } catch {
    return null;
  }
  const { baton = null, requests } = body ?? {};
  if (!Array.isArray(requests) || (baton !== null && typeof baton !== "string")) return null;
  const statements: string[] = [];
  let stored: Map<unknown, unknown> | undefined;
  let closesStream = false;
  const add = (step: Json): void => {
    const sql = step?.stmt?.sql ?? stored?.get(step?.stmt?.sql_id);
    // A BEGIN that may be skipped or rejected proves nothing about the next statement.
    statements.push(
      typeof sql !== "string" || (stepMightNotRun(step) && BEGIN.test(sql)) ? "" : sql,
    );
  };
  for (const request of requests as Json[]) {
    const type: unknown = request?.type;
    const steps = request?.batch?.steps;
    if (type === "close") closesStream = true;
    else if (type === "execute") add(request);
    else if (type === "sequence") statements.push("");
    else if (type === "batch" && Array.isArray(steps)) steps.forEach(add);
    else if (type === "store_sql") {
      stored ??= new Map();
      stored.set(request?.sql_id, stored.has(request?.sql_id) ? "" : request?.sql);
    }
  }
  const isSingleStatement = statements.length <= 1 &&
    !requests.some((one) => one?.type === "sequence");
  return { baton, closesStream, isSingleStatement, statements };
}

function stepMightNotRun(step: Json): boolean {
  const { sql, args, named_args: namedArgs } = step?.stmt ?? {};
  return Boolean(step?.condition || !sql || args?.length || namedArgs?.length);
}

/** A guess that saves a round trip to a process. A wrong guess affects only the waiting time. */
export function probablyWrites({ statements: [first = ""] }: Pipeline): boolean {
  return WRITE.test(first);
}

export function hasBaton(call: Uint8Array): boolean {
  return typeof readPipeline(call)?.baton === "string";
}

/** False only if the call certainly commits no change. */
export function mayCommit(call: Uint8Array): boolean {
  const pipeline = readPipeline(call);
  if (pipeline === null) return true;
  const { baton, statements } = pipeline;
  const wasOpen = baton?.endsWith(IN_TRANSACTION) === true;
  if (statements.every((sql) => READ.test(sql) || (!wasOpen && COMMIT.test(sql)))) return false;
  // An error can roll a transaction back, so only its next statement is certain to be inside it.
  const begins = BEGIN.test(statements[0]!);
  const [next = "", ...later] = statements.slice(begins ? 1 : 0);
  return !((wasOpen || begins) && later.length === 0 && WRITE.test(next));
}
