/**
 * Sends SQL requests as stale reads, which any server can answer without a quorum.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import { encodeStaleCall } from "../../core/wire/messages/stale_call.ts";
import { readPipeline } from "../../stores/sql/protocol/pipeline.ts";
import { decodeFailure } from "../../stores/sql/protocol/sql_call.ts";
import { parseStatement } from "../../stores/sql/sqlite/statement.ts";
import type { CallSender } from "./send_call.ts";

/** The node that runs a request refuses its writes. A `maxAgeMs` of 0 allows any age. */
export function withStaleReads(sender: CallSender, maxAgeMs: number): CallSender {
  return {
    async call(request, signal): Promise<Uint8Array> {
      const reply = await sender.call(encodeStaleCall(request, maxAgeMs), signal);
      // A leader before release 0.6 has no stale reads, and would not refuse a write.
      const isUnsupported = decodeFailure(reply)?.code === "BAD_REQUEST" && onlyReads(request);
      return isUnsupported ? await sender.call(request, signal) : reply;
    },
  };
}

/** True if no statement of the request can write, or begins or ends a transaction. */
export function onlyReads(request: Uint8Array): boolean {
  const isRead = (sql: string): boolean => {
    const { kind, writes } = parseStatement(sql);
    return !writes && kind !== "begin" && kind !== "end" && !/pragma_optimize/i.test(sql);
  };
  return orElse(() => readPipeline(request)?.statements.every(isRead) === true, false);
}
