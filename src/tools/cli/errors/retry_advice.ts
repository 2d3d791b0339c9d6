/**
 * The report of a failed write that has a `--request-id`. The exit code describes this attempt,
 * which may be the first. If it is a retry, an earlier attempt may still be applied, so the report
 * must not suggest that the write is safe to send without the id.
 *
 * @module
 */
import { type Applied, RaftError } from "../../../base/errors.ts";
import { parseRequestId } from "../../../core/state_machine/exactly_once/command_id.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import { ExitCode } from "./exit_codes.ts";

/** The fields of an error report that the advice reads or changes. */
interface AttemptReport {
  readonly exit: ExitCode;
  readonly applied: Applied;
  readonly why: readonly string[];
  readonly fix: readonly string[];
  readonly requestId?: string;
}

/** The failures that reject an attempt before the cluster has looked up its id. */
const REJECTIONS: readonly ExitCode[] = [
  ExitCode.unreachable,
  ExitCode.noQuorum,
  ExitCode.denied,
  ExitCode.refused,
];

/** Adds the retry rule to the report of a rejected attempt. Returns other reports unchanged. */
export function withRetryAdvice<Report extends AttemptReport>(
  report: Report,
  { error, requestId }: { readonly error: Error; readonly requestId: string | undefined },
): Report {
  if (requestId === undefined || !isRejectedAttempt(error, report.exit)) return report;
  // The program prints an id only after an unknown outcome, so this was not the first attempt.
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

/** True if an error leaves the outcome of earlier attempts with the same id open. */
function isRejectedAttempt(error: Error, exit: ExitCode): boolean {
  return error instanceof RaftError && error.applied === "no" && REJECTIONS.includes(exit) &&
    error.code !== "too_large" && error.reasonCode !== "request_id_reused";
}
