/**
 * Converts a node's error response into the error that the caller receives.
 *
 * @module
 */
import {
  AnswerForgottenError,
  DeniedError,
  InternalError,
  InvalidRequestError,
  NotFoundError,
  type RaftError,
  type RaftErrorOptions,
  RefusedError,
  RequestExpiredError,
  SessionExpiredError,
  TooLargeError,
} from "../../base/errors.ts";
import { codedReasonOf } from "../../base/reason_codes.ts";
import type { ErrorResponse } from "../../wire/messages/client_messages.ts";
import { isTemporary } from "../retry_rule.ts";

/**
 * Converts a node's error response to the error for the caller. Returns null if a retry may
 * succeed, either later or on another node.
 *
 * @param causedBy Builds the cause lazily, because most error responses are retried.
 */
export function responseError(
  answer: ErrorResponse,
  causedBy: () => ErrorOptions,
): RaftError | null {
  const { code, message, fix } = answer;
  if (isTemporary(code)) return null;
  const options = (): RaftErrorOptions => ({ ...causedBy(), ...codedReasonOf(answer), fix });
  switch (code) {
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
    case "requestExpired":
      return new RequestExpiredError(message, options());
    case "answerForgotten":
      return new AnswerForgottenError(message, options());
  }
}
