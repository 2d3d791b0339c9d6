/**
 * A command on its way. It is sent again under its id, which has it applied once. Once an attempt
 * may have been applied, only an answer of success settles it.
 *
 * An id that the cluster calls expired is replaced by a new one where no attempt is in doubt; one
 * that the caller gave never is. A retry by the caller starts with an unknown outcome: see
 * retry_error.ts.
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
import type { ClientAnswer, ErrorAnswer } from "../../core/wire/messages/client_messages.ts";
import type { SendFailure } from "../connections/client_connection.ts";
import type { ProposeOutcome } from "../proposer.ts";
import { retryError } from "../retry_error.ts";
import { answerError } from "../connections/answer_error.ts";
import { LeaderOperation } from "./leader_operation.ts";
import type { OperationOptions } from "./operation.ts";

/** New ids for one command that the cluster called expired, before that is an error. */
const RENEWALS_MAX = 3;

/** A command on its way. */
export class ProposeOperation extends LeaderOperation<ProposeOutcome> {
  readonly message: {
    readonly type: "propose";
    requestId: number;
    commandId: Uint8Array;
    readonly command: Uint8Array;
  };
  /** The id came from the caller, so nothing may replace it. */
  readonly #isIdGiven: boolean;
  /** True if an earlier call may have sent the same id. */
  readonly #isRetry: boolean;
  #hasId: boolean;
  #renewals = 0;
  /** An attempt was sent and not answered for certain: only an answer of success settles it. */
  #isUnknown = false;

  /** Creates the operation; without `commandId` an id is made when it is first sent. */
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

  /** Sends to the leader, with an id that has not changed since the first attempt. */
  override place(nowMs: number): boolean {
    if (!this.#hasId && this.host.finder.leader !== null) this.#renewId(nowMs);
    return super.place(nowMs);
  }

  /**
   * The node has said what the log time is. The id may have been made by what another one knew,
   * which can be old by any time: it would be refused as expired, and where an answer is lost
   * meanwhile nobody could tell what became of the command.
   */
  greeted(): void {
    if (!this.#isIdGiven && !this.#isUnknown) this.#renewId(this.host.clock.nowMs());
  }

  /** The answer of the leader. */
  answered(answer: ClientAnswer, atMs: number): void {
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
        this.failForeign(answer, "unknown");
    }
  }

  /** The attempt has no answer. */
  override failed(failure: SendFailure): void {
    if (failure.sent) this.#isUnknown = true;
    super.failed(failure);
  }

  /** Rejects; where an attempt may have been applied, a later refusal proves nothing. */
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

  #refused(answer: ErrorAnswer): void {
    this.endpoint?.noteAnswer();
    if (this.#isIdOff(answer)) return this.#expired(answer);
    if (answer.code === "sessionExpired") {
      const applied = this.#isUnknown ? "unknown" : "no";
      return this.fail(new SessionExpiredError(answer.message, applied, this.causedBy()));
    }
    if (answer.code === "answerForgotten" || answer.applied === "yes") {
      return this.fail(new AnswerForgottenError(answer.message, this.causedBy()));
    }
    if (answer.applied === "unknown") this.#isUnknown = true;
    const error = answerError(answer, () => this.causedBy());
    if (error !== null) this.fail(error);
    else this.goOn(answer);
  }

  /** Whether the id is refused for the time in it: too old, or from a clock that ran ahead. */
  #isIdOff(answer: ErrorAnswer): boolean {
    if (answer.code === "requestExpired") return true;
    // The id of a session has no time in it.
    if (isSessionCommand(this.message.commandId)) return false;
    const issuedMs = requestIssueTimeMs(this.message.commandId);
    return answer.code === "invalidRequest" && answer.logTimeMs + REQUEST_WINDOW_MS < issuedMs;
  }

  /** The cluster will never apply this id, and may have applied it before. */
  #expired(answer: ErrorAnswer): void {
    this.host.setLogTime(answer.logTimeMs);
    if (this.#isIdGiven && !this.#isUnknown && answer.code === "invalidRequest") {
      // What is of the future now was so whenever it was sent before: it was never applied.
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

/** Stands for an id that is not made yet. */
const NO_ID = new Uint8Array(16);
