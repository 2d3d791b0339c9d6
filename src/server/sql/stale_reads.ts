/**
 * Sends SQL requests as stale reads, which any server can answer without a quorum.
 *
 * During a rolling upgrade, a request can reach a leader before release 0.6, which cannot parse a
 * stale read. If the request only reads, it is then sent again as an ordinary one.
 *
 * @module
 */
import { encodeStaleCall } from "../../core/wire/messages/stale_call.ts";
import { everyText, readPipeline } from "../../stores/sql/protocol/pipeline.ts";
import {
  decodeFailure,
  encodeFailure,
  type SqlFailure,
} from "../../stores/sql/protocol/sql_call.ts";
import { onlyReads } from "../../stores/sql/text/only_reads.ts";
import type { CallSender } from "./send_call.ts";
import { isUnparsedPipeline } from "../../base/legacy_text.ts";

const ONLY_QUERIES: SqlFailure = {
  code: "DENIED",
  message:
    "A stale request cannot write, and a stale transaction needs a leader of release 0.6 or " +
    "later. Use a URL without /stale/, or the default consistency.",
};

/**
 * Wraps a sender so that it sends each request as a stale read. The node that runs a request
 * refuses its writes. A `maxAgeMs` of 0 allows any age.
 */
export function withStaleReads(sender: CallSender, maxAgeMs: number): CallSender {
  return {
    isReadOnly: true,
    async call(request, signal): Promise<Uint8Array> {
      const reply = await sender.call(encodeStaleCall(request, maxAgeMs), signal);
      // A current leader returns the same error for a malformed request. The error therefore proves
      // an old leader only if the request is valid.
      const isOldLeader = isUnparsedCall(reply) && readPipeline(request) !== null;
      if (!isOldLeader) return reply;
      // An ordinary request may write, so this function must refuse writes itself.
      return requestOnlyReads(request)
        ? await sender.call(request, signal)
        : encodeFailure(ONLY_QUERIES);
    },
  };
}

/** True if the leader has rejected the call without running it, because it could not parse it. */
export function isUnparsedCall(reply: Uint8Array): boolean {
  return isUnparsedPipeline(decodeFailure(reply)?.message ?? "");
}

/** True if no statement of the request can write, or begins or ends a transaction. */
export function requestOnlyReads(request: Uint8Array): boolean {
  const pipeline = readPipeline(request);
  return pipeline !== null && everyText(pipeline.statements, onlyReads);
}
