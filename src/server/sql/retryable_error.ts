/**
 * Decides whether the error of a SQL driver or an ORM proves that nothing was committed.
 *
 * Drivers wrap the server's error in their own, so an error is a tree of causes. A retry is safe if
 * every leaf has a retryable code, and no error in the tree suggests a lost response. An unfamiliar
 * error is therefore never retried. Messages are not searched for codes, because they can quote SQL
 * and parameters that contain the same words. The message of a leaf can only prevent a retry.
 *
 * A _stream_ is a SQL session on the server, and a _baton_ is the token that continues it.
 *
 * @module
 */
import { isEndedOnPurpose } from "../../stores/sql/protocol/ended_transaction.ts";

/**
 * The server's codes for a temporary failure that has committed nothing. `BATON_INVALID` is absent,
 * because another request may have used the baton, and committed the transaction.
 */
const RETRYABLE_CODES: readonly string[] = [
  "STREAM_EXPIRED",
  "UNAVAILABLE",
  "QUEUE_TIMEOUT",
  "OVERLOADED",
  "TOO_MANY_STREAMS",
];

/**
 * These match aborts and network errors, after which a COMMIT may have succeeded unseen.
 * `TypeError` is included because a failed `fetch` throws it.
 */
const INTERRUPTION_NAME = /^(Abort|Aborted|Timeout|Fetch|Network|Type)Error$/;
const INTERRUPTION_CODE = /^(E[A-Z]+|UND_ERR_\w+|ABORT_ERR)$/;

interface DriverError {
  readonly name?: string;
  readonly message?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  /** Set by `AggregateError`. */
  readonly errors?: unknown;
  /** These two are set by `SuppressedError`: the error of a cleanup, and the error before it. */
  readonly error?: unknown;
  readonly suppressed?: unknown;
  /** These three are set by Prisma. */
  readonly meta?: { readonly driverAdapterError?: unknown };
  readonly kind?: unknown;
  readonly originalMessage?: string;
}

/**
 * True if the error is temporary and its request has certainly committed nothing. `wrappers` holds
 * the outer errors that were already visited, to detect a cycle of causes.
 */
export function isSafeToRetry(thrown: unknown, wrappers: readonly unknown[] = []): boolean {
  if (typeof thrown !== "object" || thrown === null || wrappers.includes(thrown)) return false;
  if (mayHaveCommitted(thrown)) return false;
  const causes = causesOf(thrown);
  if (causes.length === 0) return isTemporary(thrown);
  return causes.every((cause) => isSafeToRetry(cause, [...wrappers, thrown]));
}

function isTemporary(error: DriverError): boolean {
  const code = codeOf(error);
  const message = String(error.originalMessage ?? error.message);
  return RETRYABLE_CODES.includes(code) && !isEndedOnPurpose(code, message);
}

function mayHaveCommitted(error: DriverError): boolean {
  const { name = "" } = error;
  const code = codeOf(error);
  if (INTERRUPTION_NAME.test(name) || INTERRUPTION_CODE.test(code)) return true;
  // If @tursodatabase/serverless loses the response to a COMMIT, it sends ROLLBACK on a new stream,
  // and throws only the error of that ROLLBACK. A new stream never fails with STREAM_EXPIRED.
  // Any other code from this driver may therefore hide a successful COMMIT.
  const isFromServerless = name === "DatabaseError" && "rawCode" in error;
  if (isFromServerless) return code !== "STREAM_EXPIRED";
  return code === "OUTCOME_UNKNOWN";
}

function causesOf({ cause, errors, error, suppressed, meta }: DriverError): unknown[] {
  const wrapped = suppressed === undefined ? errors : [error, suppressed];
  const causes = [cause, wrapped, meta?.driverAdapterError].flat();
  return causes.filter((one) => one !== undefined && one !== null);
}

function codeOf({ code, kind, originalMessage = "" }: DriverError): string {
  // Prisma keeps only the message of a LibsqlError, which the driver always starts with the code.
  if (kind === "sqlite") return /^(\w+): /.exec(originalMessage)?.[1] ?? "";
  return typeof code === "string" ? code : "";
}
