/**
 * Converts a node's error response into the error that the caller receives.
 *
 * @module
 */
import {
  DeniedError,
  InternalError,
  InvalidRequestError,
  NotFoundError,
  type RaftError,
  type RaftErrorOptions,
  RefusedError,
  SessionExpiredError,
  TooLargeError,
} from "../../base/errors.ts";
import { codedReasonOf } from "../../base/reason_codes.ts";
import type { ErrorResponse } from "../../core/wire/messages/client_messages.ts";

/**
 * Returns null if a retry may succeed, either later or on another node.
 *
 * @param causedBy Builds the cause lazily, because most error responses are retried.
 */
export function responseError(
  answer: ErrorResponse,
  causedBy: () => ErrorOptions,
): RaftError | null {
  const { message, fix } = answer;
  const options = (): RaftErrorOptions => ({ ...causedBy(), ...codedReasonOf(answer), fix });
  switch (answer.code) {
    case "tooLarge":
      return new TooLargeError(message, options());
    case "invalidRequest":
      return new InvalidRequestError(message, options());
    case "refused":
      if (answer.isDenied) return new DeniedError(message, options());
      return new RefusedError(message, answer.why, {
        ...options(),
        lacks: answer.lacks ?? "nothing",
      });
    case "notFound":
      return new NotFoundError(message, options());
    case "sessionExpired":
      return new SessionExpiredError(
        message,
        answer.applied === "no" ? "no" : "unknown",
        options(),
      );
    case "internal":
      return new InternalError(message, answer.applied, options());
    case "changeInProgress":
    case "notLeader":
    case "overloaded":
    case "noQuorum":
    case "leadershipLost":
    case "requestExpired":
    case "shutdown":
    case "tooStale":
    case "answerForgotten":
      return null;
  }
}
