/**
 * Sends SQL queries as lease reads, which a leader that holds its lease answers without contacting
 * a quorum. Any other node answers them as linearizable reads.
 *
 * @module
 */
import { parseFollowerRead } from "../../stores/sql/protocol/follower_pipeline.ts";
import { encodeLeaseCall } from "../../stores/sql/protocol/lease_call.ts";
import type { CallSender } from "./send_call.ts";
import { isUnparsedCall } from "./stale_reads.ts";

/**
 * Wraps a sender so that it sends plain reads as lease reads. Writes and interactive transactions
 * are sent unchanged.
 */
export function withLeaseReads(sender: CallSender): CallSender {
  return {
    origin: sender.origin,
    async call(request, signal): Promise<Uint8Array> {
      if (parseFollowerRead(request, false) === null) return await sender.call(request, signal);
      const reply = await sender.call(encodeLeaseCall(request), signal);
      // The request itself is valid, so only a leader before release 0.8 fails to parse the call.
      return isUnparsedCall(reply) ? await sender.call(request, signal) : reply;
    },
  };
}
