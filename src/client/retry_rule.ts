/**
 * The retry rule, which ensures that a command is applied at most once and that its reported
 * outcome is true. The client, the HTTP API and the etcd gateway all follow it.
 *
 * 1. Every attempt of a command has the same id, so the cluster deduplicates the attempts.
 * 2. An attempt is _in doubt_ if it was sent and the sender cannot prove that it was not applied.
 * 3. If the cluster rejects the timestamp of an id, the sender generates a new id. It does so only
 *    if no attempt is in doubt and the caller did not choose the id.
 * 4. The outcome of a failed command is unknown if an attempt is in doubt, or if the caller may
 *    have sent the same id before. A rejection proves nothing about other attempts.
 *
 * This module does no I/O. The sender chooses the node and the time of each attempt.
 *
 * @module
 */
import type { Applied } from "../base/errors.ts";
import { REQUEST_WINDOW_MS } from "../base/limits.ts";
import type { CodedReason } from "../base/reason_codes.ts";
import {
  isSessionCommand,
  readSessionCommandId,
  requestIssueTimeMs,
} from "../wire/messages/command_id.ts";
import type { ErrorCode, ErrorResponse } from "../wire/messages/client_messages.ts";

const RENEWALS_MAX = 3;

const TEMPORARY_CODES = [
  "changeInProgress",
  "leadershipLost",
  "noQuorum",
  "notLeader",
  "overloaded",
  "shutdown",
  "tooStale",
] as const;

/** True if the same request may succeed later, or on another node. */
export function isTemporary(code: ErrorCode): code is typeof TEMPORARY_CODES[number] {
  return (TEMPORARY_CODES as readonly ErrorCode[]).includes(code);
}

/** A node's error response to one attempt. */
export type AttemptRejection = Pick<ErrorResponse, "code" | "applied" | "logTimeMs">;

/** The attempts of one command. */
export class CommandAttempts {
  readonly isIdGiven: boolean;
  #commandId: Uint8Array | null;
  /** True if an earlier call with the same id may have been applied. */
  #isRetry: boolean;
  #isOutcomeUnknown = false;
  #idRenewalCount = 0;

  /** `isRetry` is false for a given id only if the caller knows that the id is new. */
  constructor(givenId: Uint8Array | null, isRetry: boolean = givenId !== null) {
    this.isIdGiven = givenId !== null;
    this.#commandId = givenId;
    this.#isRetry = isRetry;
  }

  /** Null while the command waits for a generated id. */
  get id(): Uint8Array | null {
    return this.#commandId;
  }

  /** True if the sender must generate an id and call `useId` before the next attempt. */
  get needsId(): boolean {
    return this.#commandId === null;
  }

  get mayReplaceId(): boolean {
    return !this.isIdGiven && !this.#isOutcomeUnknown;
  }

  get isInDoubt(): boolean {
    return this.#isOutcomeUnknown;
  }

  useId(id: Uint8Array): void {
    this.#commandId = id;
  }

  /** Records an attempt that was sent, and whose response was lost or is no longer awaited. */
  recordLostResponse(): void {
    this.#isOutcomeUnknown = true;
  }

  /**
   * Records a rejected attempt, and returns the next step. After `renew`, the sender must generate
   * the new id from the log time of the rejection.
   */
  recordRejection({ code, applied, logTimeMs }: AttemptRejection): "retry" | "renew" | "fail" {
    const id = this.#commandId!;
    // The command ids of a session contain no timestamp.
    const isFromFuture = code === "invalidRequest" && !isSessionCommand(id) &&
      logTimeMs + REQUEST_WINDOW_MS < requestIssueTimeMs(id);
    // An id that is in the future now was also in the future for every earlier call.
    if (isFromFuture) this.#isRetry = false;
    if (isFromFuture || code === "requestExpired") {
      if (!this.mayReplaceId || this.#idRenewalCount >= RENEWALS_MAX) return "fail";
      this.#idRenewalCount += 1;
      this.#commandId = null;
      return "renew";
    }
    // For an expired session, `applied` describes earlier attempts and not this one.
    if (applied === "unknown" && code !== "sessionExpired") this.#isOutcomeUnknown = true;
    return isTemporary(code) && applied !== "yes" ? "retry" : "fail";
  }

  /** Returns the outcome to report if the command ends with this error. */
  outcomeOf({ applied, reasonCode }: CodedReason & { readonly applied: Applied }): Applied {
    if (applied !== "no") return applied;
    if (this.#isOutcomeUnknown) return "unknown";
    if (!this.#isRetry) return "no";
    // If the id is malformed or belongs to another command, the earlier calls were rejected too.
    const id = this.#commandId;
    const isMalformed = id !== null && isSessionCommand(id) && readSessionCommandId(id) === null;
    return isMalformed || reasonCode === "request_id_reused" ? "no" : "unknown";
  }
}
