/**
 * The errors that a caller can handle. Broken invariants are assertions instead (see assert.ts).
 * The errors at the end of this file report failures of the environment, and stop the node.
 *
 * @module
 */
import { cliText, libraryText, type Words } from "./advice.ts";
import { type CodedReason, codedReasonOf, type ReasonCode } from "./reason_codes.ts";
import type { Address, Index, NodeId } from "./types.ts";

/** Indicates whether a failed request took effect. */
export type Applied = "no" | "yes" | "unknown";

/**
 * The `code` of a {@linkcode RaftError}. Later releases can add codes. A `FileError` or a
 * `NetworkError` has the code of the operating system, such as `ENOSPC`, or else `UNKNOWN`.
 */
export type RaftErrorCode =
  | "aborted"
  | "answer_forgotten"
  | "bad_data"
  | "change_in_progress"
  | "compacted"
  | "condition_failed"
  | "denied"
  | "handler_failed"
  | "internal"
  | "invalid_request"
  | "leadership_lost"
  | "lease_not_found"
  | "locked"
  | "no_quorum"
  | "not_found"
  | "not_leader"
  | "overloaded"
  | "protocol"
  | "refused"
  | "request_expired"
  | "session_expired"
  | "shutdown"
  | "state_machine_failed"
  | "storage_failed"
  | "too_large"
  | "too_stale"
  | "transfer_under_way"
  | "unknown_outcome"
  | "unreachable"
  | `E${string}`
  | "UNKNOWN";

/** Options for the constructor of a `RaftError`. */
export interface RaftErrorOptions extends ErrorOptions, CodedReason {
  /** Suggested steps to resolve the error, one per element. Default: no steps. */
  readonly fix?: readonly Words[];
}

interface ErrorText {
  readonly message: Words;
  readonly fix: readonly Words[];
}

/** Holds only the errors whose text differs between library users and CLI users. */
const errorTexts = new WeakMap<Error, ErrorText>();
const commandIds = new WeakMap<RaftError, Uint8Array>();

/**
 * The base class of all errors of this library, except {@linkcode AssertionError}, which indicates
 * a bug. Catch this class, then use `applied` and `code` to decide how to handle the error.
 *
 * @example
 * ```ts
 * import { RaftError } from "raft";
 *
 * try {
 *   await store.increment("greeting", { timeoutMs: 2_000 });
 * } catch (error) {
 *   if (!(error instanceof RaftError)) throw error;
 *   console.log(error.code, error.applied, error.message, ...error.fix);
 * }
 * ```
 */
export abstract class RaftError extends Error {
  /** A stable, machine-readable error code, such as `not_leader`. */
  abstract readonly code: RaftErrorCode;
  /**
   * Indicates whether the request took effect. After `no`, you may send it as a new request. After
   * `unknown`, retry a command with its `commandId`, so that it is applied at most once. If that
   * retry is rejected or times out, the outcome is still `unknown`.
   */
  abstract readonly applied: Applied;
  /** Suggested steps to resolve the error, one per element. May be empty. */
  readonly fix: readonly string[];
  /** A more specific reason than `code`; absent if no reason code describes the failure. */
  declare readonly reasonCode?: ReasonCode;
  /**
   * See {@linkcode CodedReason.reasonArgs}.
   *
   * @ignore
   */
  declare readonly reasonArgs?: readonly string[];

  /** Creates the error. `message` describes what failed and why. */
  constructor(message: Words = "", options: RaftErrorOptions = {}) {
    super(libraryText(message), options);
    const { fix = [] } = options;
    this.fix = fix.map(libraryText);
    Object.assign(this, codedReasonOf(options));
    const isForAll = [message, ...fix].every((words) => typeof words === "string");
    if (!isForAll) errorTexts.set(this, { message, fix });
  }

  /**
   * The 16-byte id of the failed command. Retrying the command with this id is always safe, because
   * it is applied at most once. Null if the request was not a command, or had no id yet.
   */
  get commandId(): Uint8Array | null {
    const report = this.cause as { readonly commandId?: Uint8Array | null } | null | undefined;
    return commandIds.get(this) ?? report?.commandId ?? null;
  }
}

/** Attaches a command id to an error whose `cause` is not a request report with that id. */
export function withCommandId(error: RaftError, commandId: Uint8Array): RaftError {
  commandIds.set(error, commandId);
  return error;
}

/** Returns the message and the fix of an error, with their wordings for the library and the CLI. */
export function errorText(error: Error & { readonly fix?: readonly string[] }): ErrorText {
  return errorTexts.get(error) ?? { message: error.message, fix: error.fix ?? [] };
}

/** Returns the steps that fix `error`, in the wording for users of the CLI. */
export function cliFixLines(error: Error): string[] {
  return errorText(error).fix.map(cliText);
}

/**
 * Thrown if the node is not the leader. Send the request to the leader, if one is known. A
 * `RaftClient` does this automatically.
 */
export class NotLeaderError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "NotLeaderError";
  /** The stable, machine-readable error code. */
  override readonly code = "not_leader";
  /** `unknown` for a retry with a `commandId`, because an earlier attempt may have been applied. */
  override readonly applied: "no" | "unknown";
  /** The id of the current leader, or null if it is unknown. */
  readonly leaderId: NodeId | null;
  /** The address of the current leader, or null if it is unknown. */
  readonly leaderAddress: Address | null;

  /** Creates the error with a hint about the current leader. */
  constructor(
    leaderId: NodeId | null,
    leaderAddress: Address | null,
    applied: "no" | "unknown" = "no",
  ) {
    const hint = leaderId === null ? "no leader is known" : `the leader is node ${leaderId}`;
    super(`Cannot accept the request because this node is not the leader: ${hint}`);
    this.applied = applied;
    this.leaderId = leaderId;
    this.leaderAddress = leaderAddress;
  }
}

/**
 * Thrown if the node lost leadership or stopped after it had appended the command to its log. The
 * next leader will either commit or discard the command. Retry the command with its `commandId`.
 */
export class LeadershipLostError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "LeadershipLostError";
  /** The stable, machine-readable error code. */
  override readonly code = "leadership_lost";
  /** The request may have taken effect. */
  override readonly applied = "unknown";
}

/**
 * Thrown if too many requests are already waiting in the client or in the cluster. Reduce the
 * number of concurrent requests, and retry later.
 */
export class OverloadedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "OverloadedError";
  /** The stable, machine-readable error code. */
  override readonly code = "overloaded";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * Thrown if a leadership transfer is in progress. The leader accepts no commands during a transfer.
 * Retry shortly.
 */
export class TransferUnderWayError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "TransferUnderWayError";
  /** The stable, machine-readable error code. */
  override readonly code = "transfer_under_way";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * Thrown if no leader was found in time, or a quorum did not confirm the leader. Retry after a
 * majority of the voters is running again. Reads with the consistency `stale` work without a
 * quorum.
 */
export class NoQuorumError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "NoQuorumError";
  /** The stable, machine-readable error code. */
  override readonly code = "no_quorum";
  /** The request had no effect. */
  override readonly applied = "no";
}

/** Thrown if a request is rejected because the node is stopping or the client has been closed. */
export class ShutdownError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "ShutdownError";
  /** The stable, machine-readable error code. */
  override readonly code = "shutdown";
  /** `unknown` for a retry with a `commandId`, because an earlier attempt may have been applied. */
  override readonly applied: "no" | "unknown";

  /** Creates the error. */
  constructor(
    message?: Words,
    options: RaftErrorOptions & { readonly applied?: "no" | "unknown" } = {},
  ) {
    super(message, options);
    this.applied = options.applied ?? "no";
  }
}

/** Thrown if a request or its response exceeds a size limit. Send or request less data. */
export class TooLargeError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "TooLargeError";
  /** The stable, machine-readable error code. */
  override readonly code = "too_large";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * Thrown if the command id is too old for the cluster's deduplication cache. The command will not
 * be applied from now on, but an earlier attempt may have been applied. Read the current state to
 * decide whether to send a new command.
 */
export class RequestExpiredError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "RequestExpiredError";
  /** The stable, machine-readable error code. */
  override readonly code = "request_expired";
  /** An earlier attempt may have taken effect. */
  override readonly applied = "unknown";
}

/**
 * Thrown if the command's session has expired, was closed, or never existed. The command will not
 * be applied from now on. Check `applied` to see whether an earlier attempt may have been applied.
 * Open a new session to continue.
 */
export class SessionExpiredError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "SessionExpiredError";
  /** The stable, machine-readable error code. */
  override readonly code = "session_expired";
  /** `unknown` if an earlier attempt may have been applied, otherwise `no`. */
  override readonly applied: Applied;

  /** Creates the error. Pass `no` as `applied` only if no earlier attempt can have been applied. */
  constructor(message: string, applied: "no" | "unknown", options?: RaftErrorOptions) {
    super(message, options);
    this.applied = applied;
  }
}

/**
 * Thrown if the state of every node that was contacted is older than `maxAgeMs`. Increase
 * `maxAgeMs`, or retry later.
 */
export class StaleReadError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "StaleReadError";
  /** The stable, machine-readable error code. */
  override readonly code = "too_stale";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * Thrown if a watch or a read requests a revision that is older than the retained history. Read the
 * current state, and continue from its revision.
 */
export class RevisionCompactedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "RevisionCompactedError";
  /** The stable, machine-readable error code. */
  override readonly code = "compacted";
  /** The request had no effect. */
  override readonly applied = "no";
  /** The oldest revision that is still available. */
  readonly keptFrom: Index;

  /** Creates the error. */
  constructor(keptFrom: Index, options?: RaftErrorOptions) {
    super(
      `The requested revision has been compacted: history is available from revision ${keptFrom}`,
      options,
    );
    this.keptFrom = keptFrom;
  }
}

/**
 * Thrown on a retry if the command was already applied, but its result is too large for the
 * deduplication cache or has left it. Do not send the command again.
 */
export class AnswerForgottenError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "AnswerForgottenError";
  /** The stable, machine-readable error code. */
  override readonly code = "answer_forgotten";
  /** The command took effect. */
  override readonly applied = "yes";
}

/** Thrown if an argument or an option is invalid. The message names it and the expected value. */
export class InvalidRequestError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "InvalidRequestError";
  /** The stable, machine-readable error code. */
  override readonly code = "invalid_request";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * The missing resource that caused a `RefusedError`:
 *
 * - `room`: free disk space, or free space within the quota.
 * - `share`: unused capacity within the per-client limit.
 * - `upgrade`: a newer release on all nodes.
 * - `nothing`: the request was refused for another reason.
 */
export type Lack = "nothing" | "room" | "share" | "upgrade";

/** Thrown if a request is valid but unsafe in the current state of the cluster. */
export class RefusedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "RefusedError";
  /** The stable, machine-readable error code. */
  override readonly code = "refused";
  /** The request had no effect. */
  override readonly applied = "no";
  /** The reasons for the refusal, one line of text per element. */
  readonly why: readonly string[];
  /** The missing resource that caused the refusal, or `nothing`. */
  readonly lacks: Lack;

  /** Creates the error. `message` names the refused request. */
  constructor(
    message: string,
    why: readonly string[],
    options: RaftErrorOptions & { readonly lacks?: Lack } = {},
  ) {
    super(message, options);
    this.why = why;
    this.lacks = options.lacks ?? "nothing";
  }
}

/** Thrown if another membership change is in progress. Retry after it has finished. */
export class ChangeInProgressError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "ChangeInProgressError";
  /** The stable, machine-readable error code. */
  override readonly code = "change_in_progress";
  /** The request had no effect. */
  override readonly applied = "no";
}

/** Thrown if the target of the request, such as a member, does not exist. */
export class NotFoundError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "NotFoundError";
  /** The stable, machine-readable error code. */
  override readonly code = "not_found";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * Thrown if no endpoint was reachable, so the request was never sent. Check that the addresses are
 * correct and that the nodes are running.
 */
export class UnreachableError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "UnreachableError";
  /** The stable, machine-readable error code. */
  override readonly code = "unreachable";
  /** The request had no effect. */
  override readonly applied = "no";
}

/**
 * Thrown if the request was sent but its response was lost, or if a retry with a `commandId`
 * failed. Retry a command with its `commandId`.
 */
export class UnknownOutcomeError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "UnknownOutcomeError";
  /** The stable, machine-readable error code. */
  override readonly code = "unknown_outcome";
  /** The request may have taken effect. */
  override readonly applied = "unknown";
  /**
   * The error that prevented a retry with a `commandId` from being applied, such as a
   * `NoQuorumError` or a `RefusedError`. Absent if this attempt itself may have been applied.
   */
  declare readonly attemptError?: RaftError;

  /** Creates the error. */
  constructor(
    message?: Words,
    options: RaftErrorOptions & { readonly attemptError?: RaftError } = {},
  ) {
    super(message, options);
    const { attemptError } = options;
    if (attemptError !== undefined) Object.assign(this, { attemptError });
  }
}

/**
 * Thrown if the request's `AbortSignal` was aborted before the response arrived. A command that had
 * already been sent may have been applied, so check `applied`.
 */
export class AbortedError extends RaftError {
  /** The standard name of abort errors in web APIs. */
  override readonly name = "AbortError";
  /** The stable, machine-readable error code. */
  override readonly code = "aborted";
  /** `unknown` if a request that changes state had already been sent, otherwise `no`. */
  override readonly applied: "no" | "unknown";
  /** The `reason` of the aborted signal. */
  readonly reason: unknown;

  /** Creates the error. Pass `no` as `applied` only if no request that changes state was sent. */
  constructor(signal: AbortSignal, applied: "no" | "unknown", options?: ErrorOptions) {
    const { reason } = signal;
    const why = errorMessage(reason);
    const outcome = applied === "no" ? "nothing was applied" : "it may have been applied";
    super(`The request was aborted, and ${outcome}: ${why}`, options);
    this.applied = applied;
    this.reason = reason;
  }
}

/**
 * Thrown if a node denies access to this client or node. The possible causes are:
 *
 * - The remote node belongs to a different cluster.
 * - The node id is registered with a different data directory.
 * - The member was removed from the cluster.
 * - Neither the role in the client's certificate nor the cluster's access rules allow the request.
 */
export class DeniedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "DeniedError";
  /** The stable, machine-readable error code. */
  override readonly code = "denied";
  /** `unknown` for a retry with a `commandId`, because an earlier attempt may have been applied. */
  override readonly applied: "no" | "unknown";

  /** Creates the error. */
  constructor(
    message?: Words,
    options: RaftErrorOptions & { readonly applied?: "no" | "unknown" } = {},
  ) {
    super(message, options);
    this.applied = options.applied ?? "no";
  }
}

/** Thrown if a node fails to handle the request for an unexpected reason. See the node's log. */
export class InternalError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "InternalError";
  /** The stable, machine-readable error code. */
  override readonly code = "internal";
  /** Indicates whether the request took effect, as reported by the node. */
  override readonly applied: Applied;

  /** Creates the error with the outcome that the node reported. */
  constructor(message: string, applied: Applied, options?: RaftErrorOptions) {
    super(message, options);
    this.applied = applied;
  }
}

/**
 * Thrown if bytes cannot be decoded as a valid message. If they came from the network, only that
 * connection is closed.
 */
export class ProtocolError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "ProtocolError";
  /** The stable, machine-readable error code. */
  override readonly code = "protocol";
  /** The request had no effect. */
  override readonly applied = "no";
}

/** Thrown if stored data is corrupt or the data directory is unusable. The node cannot run. */
export class BadDataError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "BadDataError";
  /** The stable, machine-readable error code. */
  override readonly code = "bad_data";
  /** The request had no effect. */
  override readonly applied = "no";

  /** Creates the error. `message` should name the file, offset and log index, if they are known. */
  constructor(message: string, fix: readonly Words[], options?: ErrorOptions & CodedReason) {
    super(message, { ...options, fix });
  }
}

/**
 * Thrown if the application's state machine fails to apply a log entry, because it threw an
 * exception or returned a value that is not bytes.
 *
 * Skipping the entry would make this replica diverge, so the node stops applying entries and raises
 * an alarm. The only member of a cluster shuts down instead. After a restart the node reaches the
 * same entry again, so restart it with a state machine that can apply the entry.
 */
export class StateMachineError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "StateMachineError";
  /** The stable, machine-readable error code. */
  override readonly code = "state_machine_failed";
  /** The entry is committed, but the state machine may have applied only part of it. */
  override readonly applied = "unknown";
  /** The log index of the entry that failed. */
  readonly index: Index;

  /** Creates the error. Pass the exception from the state machine as `options.cause`. */
  constructor(index: Index, reason: string, options?: ErrorOptions) {
    super(`Cannot apply entry ${index}: ${reason}`, options);
    this.index = index;
  }
}

/**
 * Thrown if storage fails while the node is running. The node stops.
 *
 * Two kinds of failure do not stop the node. A file that can be recreated from memory, such as a
 * snapshot or a preallocated log segment, is written again. An operation that lacks disk space or
 * file descriptors waits until they are available.
 */
export class StorageError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "StorageError";
  /** The stable, machine-readable error code. */
  override readonly code = "storage_failed";
  /** The request had no effect. */
  override readonly applied = "no";
}

/** Returns the top three stack frames of `thrown`. */
export function topStackFrames(thrown: unknown): string[] {
  const stack = (thrown as Partial<Error> | null)?.stack;
  if (typeof stack !== "string") return [];
  return stack.split("\n").map((line) => line.trim()).filter((line) => line.startsWith("at "))
    .slice(0, 3);
}

/** Returns the message of `thrown` if it is an `Error`, and otherwise `thrown` as a string. */
export function errorMessage(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

/** Returns `thrown` if it is an `Error`, or else a new `Error` with `thrown` as its message. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}
