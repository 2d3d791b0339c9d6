/**
 * Sends a call to the leader's SQL service, and decides what a lost reply means for the caller.
 *
 * @module
 */
import { RaftError } from "../../base/errors.ts";
import { type RequestOptions, sendCall } from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import type { Raft } from "../library/raft.ts";
import { readForFollower } from "../../stores/sql/protocol/follower_pipeline.ts";
import { hasBoundBaton, mayCommit } from "../../stores/sql/protocol/pipeline.ts";
import { encodeFailure, type SqlFailure } from "../../stores/sql/protocol/sql_call.ts";
import { SQL_REQUEST_BYTES_MAX } from "../../stores/sql/protocol/sql_limits.ts";

/** How often a read is sent if its replies are lost. */
const ATTEMPTS_MAX = 4;

const NO_LEADER_CODES: readonly string[] = [
  "no_quorum",
  "overloaded",
  "shutdown",
  "unreachable",
  "too_stale",
];

const CANCELLED: SqlFailure = {
  code: "UNAVAILABLE",
  message: "The request was cancelled, because its client has gone. Nothing was committed",
};

/** Waits for a leader that accepts the call, and resolves with its reply. */
export interface CallSender {
  /** True if no call can commit, whatever its statements are. */
  readonly isReadOnly?: boolean;
  /** `signal` asks the leader to cancel the call, which still settles with its true outcome. */
  call(request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array>;
}

/** `timeoutMs` limits only the wait for a leader. */
export function createCallSender(
  target: Pick<RaftClient, typeof sendCall> | Raft,
  options: Pick<RequestOptions, "timeoutMs">,
): CallSender {
  const client = sendCall in target ? target : target.client;
  const isRead = (request: Uint8Array): boolean => readForFollower(request, false) !== null;
  return {
    call: (request, signal) => client[sendCall](request, { ...options, signal }, { isRead }),
  };
}

/**
 * Resolves with the reply, which may be a `SqlFailure`. Rejects with a `RaftError` if the cluster
 * refuses the client's certificate, or does not run the SQL store. After `signal` is aborted, the
 * call is never sent again.
 */
export async function deliverCall(
  sender: CallSender,
  call: Uint8Array,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  if (call.length > SQL_REQUEST_BYTES_MAX) {
    const message = `The request has ${call.length} bytes, and the limit is ` +
      `${SQL_REQUEST_BYTES_MAX}: send the statements in several requests within one transaction`;
    return encodeFailure({ code: "REQUEST_TOO_LARGE", message });
  }
  for (let attempt = 1;; attempt += 1) {
    if (signal?.aborted) return encodeFailure(CANCELLED);
    try {
      return await sender.call(call, signal);
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      if (error.applied !== "no") {
        const failure = lostReplyFailure(sender, call, error);
        if (failure !== null) return encodeFailure(failure);
        if (attempt < ATTEMPTS_MAX) continue;
      } else if (signal?.aborted) return encodeFailure(CANCELLED);
      else if (!NO_LEADER_CODES.includes(error.code)) throw error;
      const message = `No leader completed the request (${error.message}). Nothing was ` +
        "committed: retry the transaction, and check the cluster's health";
      return encodeFailure({ code: "UNAVAILABLE", message });
    }
  }
}

/** Returns null if the call can safely be sent again. */
function lostReplyFailure(
  sender: CallSender,
  call: Uint8Array,
  error: RaftError,
): SqlFailure | null {
  const lost = `The leader's response was lost (${error.message})`;
  if (!sender.isReadOnly && mayCommit(call)) {
    const message = `${lost}. The request may have been committed, or may still commit: retry it ` +
      "only if a unique key keeps it from being applied twice";
    return { code: "OUTCOME_UNKNOWN", message };
  }
  const message = `${lost}. Nothing was committed: retry the transaction from its start`;
  return hasBoundBaton(call) ? { code: "STREAM_EXPIRED", message } : null;
}
