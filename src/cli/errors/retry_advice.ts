/**
 * Adds retry advice to the error report of a failed write that has a `--request-id`.
 *
 * The exit code describes only the current attempt. If that attempt is a retry, an earlier attempt
 * may still be applied. The report must therefore not suggest that the write is safe to send
 * without the id.
 *
 * @module
 */
import { type Applied, RaftError } from "../../base/errors.ts";
import { parseRequestId } from "../../wire/messages/command_id.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import { ExitCode } from "./exit_codes.ts";

interface AttemptReport {
  readonly exit: ExitCode;
  readonly applied: Applied;
  readonly why: readonly string[];
  readonly fix: readonly string[];
  readonly requestId?: string;
}

/** These failures reject an attempt before the cluster has looked up its request id. */
const REJECTIONS: readonly ExitCode[] = [
  ExitCode.unreachable,
  ExitCode.noQuorum,
  ExitCode.denied,
  ExitCode.refused,
];

/** Adds the advice to retry with the same request id, if this attempt of a write was rejected. */
export function withRetryAdvice<Report extends AttemptReport>(
  report: Report,
  { error, requestId }: { readonly error: Error; readonly requestId: string | undefined },
): Report {
  if (requestId === undefined || !isRejectedAttempt(error, report.exit)) return report;
  // The CLI prints a generated id only after an unknown outcome, so such an id indicates a retry.
  const isRetry = parseRequestId(requestId) !== null;
  return {
    ...report,
    applied: isRetry ? "unknown" : report.applied,
    why: [
      ...report.why,
      "this attempt was not applied, but an earlier one with the same id may have been",
    ],
    fix: [
      ...report.fix,
      `retry with the same --request-id ${shellWord(toBytes(requestId))}, so that the write is ` +
      "not applied twice",
    ],
    requestId,
  };
}

function isRejectedAttempt(error: Error, exit: ExitCode): boolean {
  return error instanceof RaftError && error.applied === "no" && REJECTIONS.includes(exit) &&
    error.code !== "too_large" && error.reasonCode !== "request_id_reused";
}
