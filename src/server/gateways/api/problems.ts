/**
 * The errors of the HTTP API, and their `application/problem+json` form (RFC 9457).
 *
 * @module
 */
import { cliText } from "../../../base/advice.ts";
import { type Applied, cliFixLines, RaftError, RefusedError } from "../../../base/errors.ts";
import { redactTokens } from "../../../base/text/without_tokens.ts";
import type { Index } from "../../../base/types.ts";
import { errorCodeOf } from "../../node/clients/error_code.ts";
import { ForwardedError } from "../../node/clients/forwarder.ts";
import { isNewerCommand } from "../../../base/message_text.ts";
import { DENIED_FIX, LEASE_FIX, REFUSED_FIX } from "./api_advice.ts";

export const PROBLEM_TYPE = "application/problem+json";

const RETRY = "retry on this or another node; for a write, reuse the same Idempotency-Key";

/** Each row has the code, the HTTP status, the title, and the advice if the error has none. */
const TABLE = [
  ["invalid_request", 400, "Invalid request", "correct the request: see /v1/openapi.json"],
  ["denied", 403, "Access denied", DENIED_FIX],
  ["not_found", 404, "Not found", "see /v1/openapi.json for the routes"],
  ["method_not_allowed", 405, "Method not allowed", "use a method from the Allow header"],
  ["lease_not_found", 409, "Lease not found", LEASE_FIX],
  [
    "lock_not_acquired",
    409,
    "The lock was not acquired",
    "try again, with a parameter such as wait=30s",
  ],
  [
    "request_expired",
    409,
    "The request id has expired",
    "read the current state to find out whether the write was applied",
  ],
  [
    "answer_forgotten",
    409,
    "The write was applied, but its result is unavailable",
    "do not send the write again",
  ],
  ["compacted", 410, "Revision compacted", "list the keys again, and continue from that revision"],
  ["condition_failed", 412, "Condition failed", "read the key again, and use its current ETag"],
  ["too_large", 413, "Too large", "send or request less data"],
  [
    "request_id_reused",
    422,
    "The Idempotency-Key belongs to a different request",
    "use a new Idempotency-Key for each write, such as a UUID",
  ],
  ["overloaded", 429, "Overloaded", "send fewer requests at once, and retry"],
  ["internal", 500, "Internal error", "see the log of the node, and report this response as a bug"],
  ["wrong_state_machine", 501, "The state machine does not support this route", ""],
  ["no_quorum", 503, "No quorum", RETRY],
  ["unknown_outcome", 503, "The outcome is unknown", RETRY],
  ["too_stale", 503, "The node's state is too old", "increase maxAge, or use another node"],
  ["shutdown", 503, "The node is not serving requests", RETRY],
  ["refused", 503, "Refused", REFUSED_FIX],
  [
    "no_space",
    507,
    "The quota or the disk is full",
    "delete keys, raise the quota, or free disk space",
  ],
] as const;

export type ProblemCode = typeof TABLE[number][0];

export const PROBLEMS = Object.fromEntries(
  TABLE.map(([code, status, title, fix]) => [code, { status, title, fix }]),
) as Readonly<Record<ProblemCode, { status: number; title: string; fix: string }>>;

export interface ProblemOptions {
  /** Default: "no". */
  readonly applied?: Applied;
  readonly fix?: readonly string[];
  readonly why?: readonly string[];
  /** The current revision of the key, after a failed condition. */
  readonly revision?: Index;
  readonly keptFrom?: Index;
  /** The key with which the client can retry a write that it sent without one. */
  readonly idempotencyKey?: string;
  /** Replaces the usual status of the code. */
  readonly status?: number;
}

export class Problem extends Error {
  override readonly name = "Problem";
  readonly code: ProblemCode;
  readonly options: ProblemOptions;

  constructor(code: ProblemCode, detail: string, options: ProblemOptions = {}) {
    super(detail);
    this.code = code;
    this.options = options;
  }

  get status(): number {
    return this.options.status ?? PROBLEMS[this.code].status;
  }

  with(options: ProblemOptions): Problem {
    return new Problem(this.code, this.message, { ...this.options, ...options });
  }

  toJson(): string {
    const { code, status, message: detail } = this;
    const { applied = "no", fix = [], why = [], revision, keptFrom, idempotencyKey } = this.options;
    const text = JSON.stringify({
      type: `urn:raft:problem:${code}`,
      title: PROBLEMS[code].title,
      status,
      detail,
      code,
      applied,
      fix: fix.length > 0 ? fix : [PROBLEMS[code].fix],
      ...(why.length > 0 && { why }),
      revision,
      keptFrom,
      idempotencyKey,
    });
    return redactTokens(text);
  }
}

export function invalidRequest(detail: string, ...fix: string[]): Problem {
  return new Problem("invalid_request", detail, { fix });
}

/** Returns a problem with status 401, for a client with no credential or an invalid token. */
export function unauthenticated(detail: string, ...fix: string[]): Problem {
  return new Problem("denied", detail, { status: 401, fix });
}

export function compactedProblem(keptFrom: Index): Problem {
  const detail = `The revision has been compacted: history is available from revision ${keptFrom}`;
  return new Problem("compacted", detail, { keptFrom });
}

/** Converts an error that the HTTP layer reports before a request reaches its route. */
export function protocolProblem(status: number, detail: string): Problem {
  if (status === 503) return new Problem("shutdown", detail);
  if ([413, 414, 431].includes(status)) return new Problem("too_large", detail, { status });
  const fix = status === 408
    ? RETRY
    : "send HTTP/1.1, and percent-encode spaces and non-ASCII characters in the URL";
  return new Problem("invalid_request", detail, { status, fix: [fix] });
}

export function errorToProblem(error: unknown): Problem {
  if (error instanceof Problem) return error;
  if (!(error instanceof RaftError)) {
    return new Problem("internal", `Cannot handle the request: ${error}`, { applied: "unknown" });
  }
  const answer = error instanceof ForwardedError ? error.answer : null;
  return new Problem(codeOf(error), error.message, {
    applied: error.applied,
    fix: answer?.fix.map(cliText) ?? cliFixLines(error),
    why: error instanceof RefusedError ? error.why : answer?.why ?? [],
  });
}

/** An error has the same code whether it comes from this node or from the leader. */
function codeOf(error: RaftError): ProblemCode {
  const answer = error instanceof ForwardedError ? error.answer : null;
  switch (answer?.code ?? errorCodeOf(error)) {
    case "notLeader":
    case "noQuorum":
      return "no_quorum";
    case "leadershipLost":
      return "unknown_outcome";
    case "overloaded":
      return "overloaded";
    case "shutdown":
      // Another leader takes over from a remote leader that stops.
      return answer === null ? "shutdown" : "no_quorum";
    case "tooStale":
      return "too_stale";
    case "requestExpired":
      return "request_expired";
    case "answerForgotten":
      return "answer_forgotten";
    case "tooLarge":
      return "too_large";
    case "notFound":
      return "not_found";
    case "invalidRequest":
      // During a rolling upgrade, the leader may be too old to know the command.
      return isNewerCommand(error) ? "refused" : "invalid_request";
    case "refused": {
      if (answer?.isDenied || error.code === "denied") return "denied";
      if ((answer ?? error).reasonCode === "request_id_reused") return "request_id_reused";
      const lacks = error instanceof RefusedError ? error.lacks : answer?.lacks;
      if (lacks === "room") return "no_space";
      return lacks === "share" ? "overloaded" : "refused";
    }
    default:
      return "internal";
  }
}
