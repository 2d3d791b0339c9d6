/**
 * Proposes one command to the leader, and retries it according to retry_rule.ts.
 *
 * @module
 */
import {
  AbortedError,
  AnswerForgottenError,
  type RaftError,
  SessionExpiredError,
  UnknownOutcomeError,
} from "../../base/errors.ts";
import { type CodedReason, codedReasonOf } from "../../base/reason_codes.ts";
import type { Bytes } from "../../base/types.ts";
import type { ClientResponse, ErrorResponse } from "../../wire/messages/client_messages.ts";
import type { SendFailure } from "../connections/client_connection.ts";
import type { ProposeOutcome } from "../proposer.ts";
import { retryError } from "../retry_error.ts";
import { CommandAttempts } from "../retry_rule.ts";
import { responseError } from "../connections/response_error.ts";
import { LeaderOperation } from "./leader_operation.ts";
import type { OperationOptions } from "./operation.ts";

export class ProposeOperation extends LeaderOperation<ProposeOutcome> {
  readonly message: {
    readonly type: "propose";
    correlationId: number;
    commandId: Uint8Array;
    readonly command: Uint8Array;
  };
  readonly #attempts: CommandAttempts;
  readonly #hasIdempotencyKey: boolean;

  /** If `commandId` is null, an id is generated just before the first attempt. */
  constructor(
    options: OperationOptions<ProposeOutcome> & {
      readonly command: Uint8Array;
      readonly commandId: Uint8Array | null;
      readonly isRetry: boolean;
      readonly hasKey: boolean;
    },
  ) {
    super(options);
    const { slab } = options.host;
    const givenId = options.commandId === null ? null : slab.copy(options.commandId);
    this.#attempts = new CommandAttempts(givenId, options.isRetry);
    this.#hasIdempotencyKey = options.hasKey;
    this.message = {
      type: "propose",
      correlationId: 0,
      commandId: givenId ?? NO_ID,
      command: slab.retainRequest(options.command),
    };
  }

  override dispatch(nowMs: number): boolean {
    if (this.#attempts.needsId && this.host.leaderFinder.leader !== null) {
      this.#assignNewCommandId(nowMs);
    }
    return super.dispatch(nowMs);
  }

  /**
   * The previous id may be based on a very old log time from another node. The leader would reject
   * it as expired, and if that response were lost, the outcome would be unknown.
   */
  handshakeDone(): void {
    if (this.#attempts.mayReplaceId) this.#assignNewCommandId(this.host.clock.nowMs());
  }

  responded(answer: ClientResponse, atMs: number): void {
    switch (answer.type) {
      case "proposeAnswer":
        this.host.leaderFinder.onRequestServed(atMs);
        this.succeed({
          index: answer.index,
          term: answer.term,
          duplicate: answer.duplicate,
          result: this.host.slab.retainResult(answer.result),
          commandId: this.message.commandId as Bytes,
        });
        return;
      case "errorAnswer":
        this.#onErrorResponse(answer);
        return;
      default:
        this.#attempts.recordLostResponse();
        this.failUnexpected(answer, "unknown");
    }
  }

  override failed(failure: SendFailure): void {
    if (failure.sent) this.#attempts.recordLostResponse();
    super.failed(failure);
  }

  override fail(error: RaftError): void {
    const attempts = this.#attempts;
    if (!attempts.isInDoubt) {
      return super.fail(
        retryError(error, { attempts, signal: this.signal, hasKey: this.#hasIdempotencyKey }),
      );
    }
    const keepsError = attempts.outcomeOf(error) !== "unknown" ||
      error instanceof UnknownOutcomeError || error instanceof SessionExpiredError ||
      error instanceof AbortedError;
    super.fail(keepsError ? error : this.#unknownOutcomeError(error.message, codedReasonOf(error)));
  }

  protected override isInDoubt(isSent: boolean): boolean {
    return isSent || this.#attempts.isInDoubt;
  }

  protected override get commandId(): Uint8Array | null {
    return this.#attempts.id;
  }

  protected giveUpError(): RaftError {
    if (this.#attempts.isInDoubt) {
      return this.#unknownOutcomeError(`no response within ${this.elapsedText}`);
    }
    return this.notAppliedError("the command was not applied");
  }

  #onErrorResponse(answer: ErrorResponse): void {
    this.endpoint?.noteResponse();
    switch (this.#attempts.recordRejection(answer)) {
      case "retry":
        return this.retryAfterError(answer);
      case "renew":
        this.host.setLogTime(answer.logTimeMs);
        return this.retry();
      case "fail":
        return this.fail(this.#finalError(answer));
    }
  }

  #finalError(answer: ErrorResponse): RaftError {
    const cause = this.errorOptions();
    if (answer.code === "sessionExpired") {
      const applied = this.#attempts.isInDoubt ? "unknown" : "no";
      return new SessionExpiredError(answer.message, applied, cause);
    }
    if (answer.applied === "yes") return new AnswerForgottenError(answer.message, cause);
    return responseError(answer, () => cause)!;
  }

  #assignNewCommandId(nowMs: number): void {
    this.message.commandId = this.host.newCommandId(nowMs);
    this.#attempts.useId(this.message.commandId);
  }

  #unknownOutcomeError(reason: string, coded: CodedReason = {}): UnknownOutcomeError {
    const message = `The command may have been applied: ${reason}`;
    return new UnknownOutcomeError(message, { ...this.errorOptions(), ...coded });
  }
}

const NO_ID = new Uint8Array(16);
