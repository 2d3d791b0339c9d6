/**
 * Selects the requests that a follower tries to run. Safety does not depend on this choice, because
 * a follower's processes cannot write, and the follower forwards a request that keeps a stream.
 *
 * @module
 */
import { type Baton, decodeBaton, isBound, NEW_BATON } from "./baton.ts";
import { type Pipeline, readPipeline } from "./pipeline.ts";
import { SQL_REQUEST_BYTES_MAX } from "./sql_limits.ts";
import { classifyHead, isBegin } from "./statement_head.ts";
import { Tokenizer } from "./tokenizer.ts";

/** A larger request is almost always a write, which the follower need not parse. */
const READ_BYTES_MAX = 256 * 1024;
const ENDS = ["commit", "rollback"];

/** Returns null if the request belongs on the leader. A follower itself refuses a stale write. */
export function readForFollower(
  call: Uint8Array,
  isStale: boolean,
): { pipeline: Pipeline; baton: Baton } | null {
  if (call.length > (isStale ? SQL_REQUEST_BYTES_MAX : READ_BYTES_MAX)) return null;
  const pipeline = readPipeline(call);
  const baton = pipeline && decodeBaton(pipeline.baton);
  if (pipeline === null || baton === null || isBound(baton)) return null;
  const { statements, closesStream, storedTexts } = pipeline;
  const heads = statements.map(classifyHead);
  if (!closesStream && heads.some(isBegin) && !ENDS.includes(heads.at(-1)!)) return null;
  if (isStale) return { pipeline, baton };
  // Another id makes the leader roll back the transaction that the stream has lost.
  if (baton.id !== NEW_BATON.id || (storedTexts !== undefined && !closesStream)) return null;
  const others = closesStream && heads[0] === "begin_read_only"
    ? statements.filter((_, at) => at > 0 && !ENDS.includes(heads[at]!))
    : statements;
  return others.length > 0 && others.every(isPlainQuery) ? { pipeline, baton } : null;
}

function isPlainQuery(sql: string): boolean {
  // Some pragmas, such as `data_version`, have another value on each server.
  if (/pragma_/i.test(sql)) return false;
  const head = classifyHead(sql);
  if (head !== "other") return head === "read";
  return /^with$/i.test(new Tokenizer(sql).next()) && !/\b(into|update|delete)\b/i.test(sql);
}
