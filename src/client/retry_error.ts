/**
 * Builds the error for a command that the caller sent with an explicit command id.
 *
 * Such a command is a retry, so its outcome starts as unknown (see retry_rule.ts). If the error
 * reported `applied: "no"`, the caller would send a new command, and the cluster could apply both.
 *
 * @module
 */
import {
  AbortedError,
  DeniedError,
  InvalidRequestError,
  NotLeaderError,
  RaftError,
  SessionExpiredError,
  ShutdownError,
  UnknownOutcomeError,
  withCommandId,
} from "../base/errors.ts";
import { codedReasonOf } from "../base/reason_codes.ts";
import { CommandAttempts } from "./retry_rule.ts";

/**
 * An internal option of `RaftClient.propose`. If true, an error describes only this attempt.
 * Sessions set it because their ids are new, and the CLI because its exit codes describe the
 * attempt.
 */
export const reportsAttemptOnly: unique symbol = Symbol("reportsAttemptOnly");

/** An internal option of `RaftClient.propose` for lease renewals, which must not wait in a backlog. */
export const isUrgent: unique symbol = Symbol("isUrgent");

export interface AttemptOptions {
  readonly [isUrgent]?: boolean;
  readonly [reportsAttemptOnly]?: boolean;
}

interface RetryableCommand {
  readonly commandId: Uint8Array;
  readonly signal?: AbortSignal | null | undefined;
  /** True if the id comes from the option `idempotencyKey`. */
  readonly hasKey?: boolean;
}

/** Converts the error of one attempt into an error that also accounts for the earlier attempts. */
export function retryError(
  error: RaftError,
  { attempts, signal, hasKey }: Omit<RetryableCommand, "commandId"> & {
    readonly attempts: CommandAttempts;
  },
): RaftError {
  if (attempts.outcomeOf(error) === error.applied) return error;
  // An idempotency key is also sent with the first attempt, and an invalid command was invalid in
  // any earlier attempt too. If a schema depends on the date, the leader looks up the id first.
  if (hasKey && error instanceof InvalidRequestError) return error;
  return withCommandId(withUnknownOutcome(error, signal), attempts.id!);
}

/** Rethrows the error of an attempt, converted by `retryError` if it is a `RaftError`. */
export function throwRetryError(thrown: unknown, { commandId, ...retry }: RetryableCommand): never {
  if (!(thrown instanceof RaftError)) throw thrown;
  throw retryError(thrown, { attempts: new CommandAttempts(commandId), ...retry });
}

/** Preserves the error class if the caller needs it to decide how to continue. */
function withUnknownOutcome(error: RaftError, signal: RetryableCommand["signal"]): RaftError {
  const options = { cause: error.cause };
  if (error instanceof NotLeaderError) {
    return new NotLeaderError(error.leaderId, error.leaderAddress, "unknown");
  }
  if (error instanceof AbortedError && signal) return new AbortedError(signal, "unknown", options);
  if (error instanceof SessionExpiredError) {
    return new SessionExpiredError(error.message, "unknown", options);
  }
  // These errors are permanent. As an `UnknownOutcomeError`, they would make a retry loop spin.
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
    fix: [...error.fix, "retry with the same commandId or idempotencyKey, not as a new command"],
    attemptError: error,
  });
}
