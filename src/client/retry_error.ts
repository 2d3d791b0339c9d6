/**
 * The error for a command that was sent with an id from the caller.
 *
 * Such a command is a retry, so its outcome starts as unknown. A rejection of this attempt proves
 * nothing about an earlier attempt, which may be in the log of a node. A caller that receives
 * `applied: "no"` sends a new command, and the cluster would then apply both.
 *
 * @module
 */
import {
  AbortedError,
  DeniedError,
  NotLeaderError,
  ofCommand,
  RaftError,
  SessionExpiredError,
  ShutdownError,
  UnknownOutcomeError,
} from "../base/errors.ts";
import { codedReasonOf } from "../base/reason_codes.ts";
import {
  isSessionCommand,
  readSessionCommandId,
} from "../core/state_machine/exactly_once/command_id.ts";

/**
 * An internal option of `RaftClient.propose`. If it is true, an error describes only this attempt,
 * although the command has an id. Sessions set it because their ids are new. The command line sets
 * it because its exit codes describe the attempt.
 */
export const reportsAttemptOnly: unique symbol = Symbol("reportsAttemptOnly");

/** Options that may contain {@linkcode reportsAttemptOnly}. */
export interface AttemptOptions {
  readonly [reportsAttemptOnly]?: boolean;
}

/** The id and the signal that the caller passed with a retry. */
export interface Retry {
  readonly commandId: Uint8Array;
  readonly signal?: AbortSignal | null | undefined;
}

/** Converts the error of one attempt into the error of the command with all its attempts. */
export function retryError(error: RaftError, { commandId, signal }: Retry): RaftError {
  if (error.applied !== "no") return error;
  // The cluster rejects every attempt with an id that is malformed or belongs to another command.
  const isMalformed = isSessionCommand(commandId) && readSessionCommandId(commandId) === null;
  if (isMalformed || error.reasonCode === "request_id_reused") return error;
  return ofCommand(withUnknownOutcome(error, signal), commandId);
}

/** Throws the {@linkcode retryError} of a caught value. Other values are thrown unchanged. */
export function throwRetryError(thrown: unknown, retry: Retry): never {
  throw thrown instanceof RaftError ? retryError(thrown, retry) : thrown;
}

/** Keeps the class of an error that tells the caller how to continue. */
function withUnknownOutcome(error: RaftError, signal: Retry["signal"]): RaftError {
  const options = { cause: error.cause };
  if (error instanceof NotLeaderError) {
    return new NotLeaderError(error.leaderId, error.leaderAddress, "unknown");
  }
  if (error instanceof AbortedError && signal) return new AbortedError(signal, "unknown", options);
  if (error instanceof SessionExpiredError) {
    return new SessionExpiredError(error.message, "unknown", options);
  }
  // These two repeat at once on every retry, so a loop on `UnknownOutcomeError` would never end.
  if (error instanceof ShutdownError || error instanceof DeniedError) {
    const Class = error instanceof ShutdownError ? ShutdownError : DeniedError;
    const details = { ...options, ...codedReasonOf(error), fix: error.fix };
    return new Class(error.message, { ...details, applied: "unknown" });
  }
  const message = "An earlier attempt of the command may have been applied. This attempt failed " +
    `with "${error.message}"`;
  return new UnknownOutcomeError(message, {
    ...options,
    ...codedReasonOf(error),
    fix: [...error.fix, "retry with the same commandId, not as a new command"],
    attemptError: error,
  });
}
