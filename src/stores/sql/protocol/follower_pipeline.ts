/**
 * Predicts from its text whether a follower can answer a SQL request. The request must only read,
 * and must leave no state on the server, such as an open transaction. follower_reads.ts checks for
 * such state after the run. Without `isStale`, an accepted request must be unable to write even on
 * the leader, because direct_read.ts may send it twice.
 *
 * A _pipeline_ is the list of statements in one request. A _stream_ is one SQL client's session,
 * and its _baton_ is the token with which a request continues it. The _head_ of a statement is its
 * kind according to its first words, such as "read" or "commit".
 *
 * @module
 */
import { type Baton, decodeBaton, isBound, NEW_BATON } from "./baton.ts";
import { everyText, type Pipeline, readPipeline } from "./pipeline.ts";
import { SQL_REQUEST_BYTES_MAX } from "./sql_limits.ts";
import { classifyHead, isBegin } from "../text/statement_head.ts";
import { isReadOnlyQuery } from "../text/only_reads.ts";

/** A larger request is almost always a write, which the follower need not parse. */
const READ_BYTES_MAX = 256 * 1024;
const TRANSACTION_ENDS = ["commit", "rollback"];

/**
 * Parses a request that a follower can run. Returns null if the request belongs on the leader.
 * `isStale` marks a request that accepts outdated data. A write in such a request fails on every
 * node, so it is no reason to forward.
 */
export function parseFollowerRead(
  call: Uint8Array,
  isStale: boolean,
): { pipeline: Pipeline; baton: Baton } | null {
  if (call.length > (isStale ? SQL_REQUEST_BYTES_MAX : READ_BYTES_MAX)) return null;
  // A malformed pipeline or baton is parsed as null, and the leader reports the error.
  const pipeline = readPipeline(call);
  if (pipeline === null) return null;
  const baton = decodeBaton(pipeline.baton);
  // A stream is "bound" if it has a transaction or other state that only the leader holds.
  if (baton === null || isBound(baton)) return null;

  const { statements, closesStream, storedTexts } = pipeline;
  const heads = statements.map(classifyHead);
  const leavesTransactionOpen = !closesStream && heads.some(isBegin) &&
    !TRANSACTION_ENDS.includes(heads.at(-1)!);
  if (leavesTransactionOpen) return null;
  // A stale request must also work without a leader, so the follower at least tries it. Any other
  // read needs a ReadIndex from the leader, so forwarding it does not reduce availability. The checks
  // below therefore accept only the common forms of a read.
  if (isStale) return { pipeline, baton };

  // If a node has reported a transaction as lost, the baton is no longer bound, but keeps its id.
  // The leader may still have that transaction open, and rolls it back when it receives the id.
  const hasLostTransaction = baton.id !== NEW_BATON.id;
  if (hasLostTransaction) return null;
  // A client can store SQL texts in its stream, to which later requests refer by number.
  const storesSqlForLater = storedTexts !== undefined && !closesStream;
  if (storesSqlForLater) return null;
  // Closing the stream ends the transaction even if the final statement is skipped or fails.
  const isReadOnlyTransaction = closesStream && heads[0] === "begin_read_only";
  const queries = isReadOnlyTransaction ? withoutBeginAndEnd(statements, heads) : statements;
  return queries.length > 0 && everyText(queries, isPlainQuery) ? { pipeline, baton } : null;
}

function withoutBeginAndEnd(statements: readonly string[], heads: readonly string[]): string[] {
  return statements.filter((_, at) => at > 0 && !TRANSACTION_ENDS.includes(heads[at]!));
}

function isPlainQuery(sql: string): boolean {
  // Tables such as `pragma_data_version` differ between servers, so the leader must read them.
  return !/pragma_/i.test(sql) && isReadOnlyQuery(sql);
}
