/**
 * Proposes one command. Retries reuse the command id, so the cluster applies the command at most
 * once. After an attempt may have been applied, a later rejection does not prove that the command
 * failed.
 *
 * If the cluster rejects the id as expired, the operation generates a new id, but only if no
 * earlier attempt may have been applied. An id that the caller supplied is never replaced. A retry
 * by the caller starts with an unknown outcome (see retry_error.ts).
 *
 * @module
 */
import {
  AbortedError,
  AnswerForgottenError,
  InvalidRequestError,
  type RaftError,
  RequestExpiredError,
  SessionExpiredError,
  UnknownOutcomeError,
} from "../../base/errors.ts";
import { REQUEST_WINDOW_MS } from "../../base/limits.ts";
import { type CodedReason, codedReasonOf } from "../../base/reason_codes.ts";
import {
  isSessionCommand,
  requestIssueTimeMs,
} from "../../core/state_machine/exactly_once/command_id.ts";
import type { Bytes } from "../../base/types.ts";
import type { ClientResponse, ErrorResponse } from "../../core/wire/messages/client_messages.ts";
import type { SendFailure } from "../connections/client_connection.ts";
import type { ProposeOutcome } from "../proposer.ts";
import { retryError } from "../retry_error.ts";
import { responseError } from "../connections/response_error.ts";
import { LeaderOperation } from "./leader_operation.ts";
import type { OperationOptions } from "./operation.ts";

const RENEWALS_MAX = 3;

export class ProposeOperation extends LeaderOperation<ProposeOutcome> {
  readonly message: {
    readonly type: "propose";
    requestId: number;
    commandId: Uint8Array;
    readonly command: Uint8Array;
  };
  readonly #isIdGiven: boolean;
  /** True if an earlier call may have sent the same id. */
  readonly #isRetry: boolean;
  #hasId: boolean;
  #renewals = 0;
  /** True if an attempt was sent and may have been applied. */
  #isUnknown = false;

  /** If `commandId` is null, an id is generated just before the first attempt. */
  constructor(
    options: OperationOptions<ProposeOutcome> & {
      readonly command: Uint8Array;
      readonly commandId: Uint8Array | null;
      readonly isRetry: boolean;
    },
  ) {
    super(options);
    this.#isIdGiven = options.commandId !== null;
    this.#isRetry = options.isRetry;
    this.#hasId = this.#isIdGiven;
    const { slab } = options.host;
    this.message = {
      type: "propose",
      requestId: 0,
      commandId: options.commandId === null ? NO_ID : slab.copy(options.commandId),
      command: slab.keep(options.command),
    };
  }

  override dispatch(nowMs: number): boolean {
    if (!this.#hasId && this.host.finder.leader !== null) this.#renewId(nowMs);
    return super.dispatch(nowMs);
  }

  /**
   * The previous id may be based on a very old log time from another node. The leader would reject
   * it as expired, and if that response were lost, the outcome would be unknown.
   */
  handshakeDone(): void {
    if (!this.#isIdGiven && !this.#isUnknown) this.#renewId(this.host.clock.nowMs());
  }

  responded(answer: ClientResponse, atMs: number): void {
    switch (answer.type) {
      case "proposeAnswer":
        this.host.finder.confirmed(atMs);
        this.succeed({
          index: answer.index,
          term: answer.term,
          duplicate: answer.duplicate,
          result: this.host.slab.detach(answer.result),
          commandId: this.message.commandId as Bytes,
        });
        return;
      case "errorAnswer":
        this.#refused(answer);
        return;
      default:
        this.#isUnknown = true;
        this.failUnexpected(answer, "unknown");
    }
  }

  override failed(failure: SendFailure): void {
    if (failure.sent) this.#isUnknown = true;
    super.failed(failure);
  }

  /** If an earlier attempt may have been applied, the outcome stays unknown despite a rejection. */
  override fail(error: RaftError): void {
    const isSettled = !this.#isUnknown || error.applied === "yes" ||
      error instanceof UnknownOutcomeError || error instanceof SessionExpiredError ||
      error instanceof AbortedError;
    const failure = isSettled ? error : this.#unknownError(error.message, codedReasonOf(error));
    if (!this.#isRetry) return super.fail(failure);
    super.fail(retryError(failure, { commandId: this.message.commandId, signal: this.signal }));
  }

  protected override isInDoubt(isSent: boolean): boolean {
    return isSent || this.#isUnknown;
  }

  protected override get commandId(): Uint8Array | null {
    return this.#hasId ? this.message.commandId : null;
  }

  protected giveUpError(): RaftError {
    if (this.#isUnknown) return this.#unknownError(`no response within ${this.elapsed}`);
    return this.notAppliedError("the command was not applied");
  }

  #refused(answer: ErrorResponse): void {
    this.endpoint?.noteResponse();
    if (this.#isIdRejected(answer)) return this.#expired(answer);
    if (answer.code === "sessionExpired") {
      const applied = this.#isUnknown ? "unknown" : "no";
      return this.fail(new SessionExpiredError(answer.message, applied, this.causedBy()));
    }
    if (answer.code === "answerForgotten" || answer.applied === "yes") {
      return this.fail(new AnswerForgottenError(answer.message, this.causedBy()));
    }
    if (answer.applied === "unknown") this.#isUnknown = true;
    const error = responseError(answer, () => this.causedBy());
    if (error !== null) this.fail(error);
    else this.retryAfter(answer);
  }

  /** True if the id was rejected because its timestamp is too old or too far in the future. */
  #isIdRejected(answer: ErrorResponse): boolean {
    if (answer.code === "requestExpired") return true;
    // The command ids of a session contain no timestamp.
    if (isSessionCommand(this.message.commandId)) return false;
    const issuedMs = requestIssueTimeMs(this.message.commandId);
    return answer.code === "invalidRequest" && answer.logTimeMs + REQUEST_WINDOW_MS < issuedMs;
  }

  /** The id is replaced only if the cluster cannot have applied it earlier. */
  #expired(answer: ErrorResponse): void {
    this.host.setLogTime(answer.logTimeMs);
    if (this.#isIdGiven && !this.#isUnknown && answer.code === "invalidRequest") {
      // An id that is in the future now was also in the future for every earlier attempt.
      return super.fail(new InvalidRequestError(answer.message, this.causedBy()));
    }
    if (this.#isUnknown || this.#isIdGiven || this.#renewals >= RENEWALS_MAX) {
      return this.fail(new RequestExpiredError(answer.message, this.causedBy()));
    }
    // No attempt with this id was applied, and none ever will be.
    this.#renewals++;
    const nowMs = this.host.clock.nowMs();
    this.#renewId(nowMs);
    this.retry(nowMs);
  }

  #renewId(nowMs: number): void {
    this.message.commandId = this.host.newCommandId(nowMs);
    this.#hasId = true;
  }

  #unknownError(reason: string, coded: CodedReason = {}): UnknownOutcomeError {
    const message = `The command may have been applied: ${reason}`;
    return new UnknownOutcomeError(message, { ...this.causedBy(), ...coded });
  }
}

const NO_ID = new Uint8Array(16);
