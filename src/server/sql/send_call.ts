/**
 * Sends a call to the leader's SQL service, and decides what a lost reply means for the caller. A
 * call that may commit is repeated only after a leader has replied with `NOT_RUN`.
 *
 * Each attempt of such a call carries a _stamp_, which identifies that attempt. The stamp contains
 * a _ticket_: the leader's epoch and a version of the database. If the reply is lost, the sender
 * asks a _question_, which requests the outcome of the attempt with that stamp. stamp.ts has the
 * details.
 *
 * @module
 */
import { RaftError } from "../../base/errors.ts";
import { traceRequest } from "../../base/runtime/tracing.ts";
import { nextTurn } from "../../base/runtime/next_turn.ts";
import {
  type CallOrigin,
  callOrigin,
  directRead,
  type RequestOptions,
  sendCall,
} from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { decodeStaleCall } from "../../wire/messages/stale_call.ts";
import type { Raft } from "../library/raft.ts";
import { parseFollowerRead } from "../../stores/sql/protocol/follower_pipeline.ts";
import { isLeaseCall } from "../../stores/sql/protocol/lease_call.ts";
import { hasBoundBaton, mayCommit } from "../../stores/sql/protocol/pipeline.ts";
import {
  decodeFailure,
  encodeFailure,
  type SqlFailure,
} from "../../stores/sql/protocol/sql_call.ts";
import { SQL_REQUEST_BYTES_MAX } from "../../stores/sql/protocol/sql_limits.ts";
import { decodeNotRun, needsStamp } from "../../stores/sql/protocol/stamp.ts";
import { StampedAttempt } from "./stamped_attempt.ts";

/** How often a read is sent if its replies are lost. */
const LOST_READS_MAX = 4;
/** The same for a write. It is lower, because the statement itself may crash the leaders. */
const LOST_WRITES_MAX = 2;
/** Also counts the attempts that a leader refuses because of their ticket. */
const ATTEMPTS_MAX = 16;

const NO_LEADER_CODES: readonly string[] = [
  "no_quorum",
  "overloaded",
  "shutdown",
  "unreachable",
  "too_stale",
];

const CANCELLED: SqlFailure = {
  code: "UNAVAILABLE",
  message: "The request was cancelled, because its client has gone or its node is stopping. " +
    "Nothing was committed",
};

const STREAM_LOST: SqlFailure = {
  code: "STREAM_EXPIRED",
  message: "The leader's response was lost. Nothing was committed: retry the transaction from " +
    "its start",
};

/** Waits for a leader that accepts the call, and resolves with its reply. */
export interface CallSender {
  /** True if no call can commit, whatever its statements are. */
  readonly isReadOnly?: boolean;
  /** Without it, calls have no stamp, so the outcome of a lost write stays unknown. */
  readonly origin?: CallOrigin | undefined;
  /** `signal` asks the leader to cancel the call, which still settles with its true outcome. */
  call(request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array>;
}

type CallClient = Pick<RaftClient, typeof sendCall> & { readonly [callOrigin]?: CallOrigin };

/**
 * Returns a sender of SQL calls for a client or for a node in this process. `timeoutMs` limits only
 * the wait for a leader.
 */
export function createCallSender(
  target: CallClient | Raft,
  options: Pick<RequestOptions, "timeoutMs">,
): CallSender {
  const client = sendCall in target ? target : target.client;
  const origin = client[callOrigin];
  if (!(directRead in target)) {
    return {
      origin,
      call: (request, signal) => client[sendCall](request, { ...options, signal }, { isRead }),
    };
  }
  return {
    origin,
    async call(request, signal): Promise<Uint8Array> {
      if (!isRead(request)) return await client[sendCall](request, { ...options, signal });
      const reply = await target[directRead](request, { ...options, signal });
      // A full node refuses a read at once. An application that retries in a loop would then block
      // the event loop, so the node could never finish its other calls.
      if (decodeFailure(reply) !== null) await nextTurn(origin!.clock);
      return reply;
    },
  };
}

/** True if the call cannot write on any node, and a follower can probably run it. */
function isRead(call: Uint8Array): boolean {
  // `withLeaseReads` has made the same test, so the request need not be parsed again.
  if (isLeaseCall(call)) return true;
  return parseFollowerRead(decodeStaleCall(call)?.request ?? call, false) !== null;
}

/**
 * Resolves with the reply, which may be a `SqlFailure`. Rejects with a `RaftError` if the cluster
 * refuses the client's certificate, or does not run the SQL store. After `signal` is aborted, the
 * call is never sent again.
 */
export function deliverCall(
  sender: CallSender,
  call: Uint8Array,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  if (call.length > SQL_REQUEST_BYTES_MAX) {
    const message = `The request has ${call.length} bytes, and the limit is ` +
      `${SQL_REQUEST_BYTES_MAX}: send the statements in several requests within one transaction`;
    return Promise.resolve(encodeFailure({ code: "REQUEST_TOO_LARGE", message }));
  }
  const origin = sender.origin && needsStamp(call) ? sender.origin : null;
  const send = (signal?: AbortSignal) => sendAttempts(sender, call, { origin, signal });
  return origin?.writes?.run(send, signal) ?? send(signal);
}

/** `origin` is null for a call that needs no stamp. */
async function sendAttempts(
  sender: CallSender,
  call: Uint8Array,
  { origin, signal }: { origin: CallOrigin | null; signal: AbortSignal | undefined },
): Promise<Uint8Array> {
  // Each counter has its own limit. `lostCount` counts lost replies, and limits the repetition of a
  // read. `questionCount` counts the writes whose outcome had to be requested. `count` includes all
  // attempts, so that the loop also ends if leaders keep refusing the ticket.
  let lostCount = 0;
  let questionCount = 0;
  for (let count = 0; count < ATTEMPTS_MAX && questionCount < LOST_WRITES_MAX; count += 1) {
    if (signal?.aborted) return encodeFailure(CANCELLED);
    const attempt = origin && new StampedAttempt(origin, call);
    let reply: Uint8Array;
    try {
      reply = await traceRequest("sql", () => sender.call(attempt?.request ?? call, signal));
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      if (error.applied === "no") return encodeFailure(rejectionFailure(error, signal));
      const failure = lostReplyFailure(sender, call, error);
      lostCount += 1;
      if (failure === null && lostCount < LOST_READS_MAX && !attempt?.isClusterReplaced) continue;
      reply = encodeFailure(failure ?? unavailable(error.message));
    }
    if (attempt === null) return reply;
    const code = decodeFailure(reply)?.code;
    // The earlier attempt has used up the baton, but has committed nothing.
    if (code === "BATON_INVALID" && questionCount > 0) return encodeFailure(STREAM_LOST);
    if (code === "OUTCOME_UNKNOWN" && mayCommit(call)) {
      questionCount += 1;
      // The question ignores `signal`, because the CLI still reports the outcome after Ctrl-C.
      reply = await attempt.askOutcome((question) => sender.call(question));
    }
    const ticket = decodeNotRun(reply);
    if (ticket === null) return reply;
    if (attempt.isClusterReplaced) return encodeFailure(unavailable("the cluster was replaced"));
    attempt.saveTicket(ticket);
  }
  return encodeFailure(unavailable("the leader or its connection failed repeatedly"));
}

/** Throws the error if waiting for a leader would not have helped. */
function rejectionFailure(error: RaftError, signal?: AbortSignal): SqlFailure {
  if (signal?.aborted) return CANCELLED;
  if (!NO_LEADER_CODES.includes(error.code)) throw error;
  return unavailable(error.message);
}

function unavailable(reason: string): SqlFailure {
  const message = `No leader completed the request (${reason}). Nothing was committed: retry ` +
    "the transaction, and check the cluster's health";
  return { code: "UNAVAILABLE", message };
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
