/**
 * Operations that only the leader carries out: commands (propose_operation.ts), the question who
 * leads, and what operators ask for.
 *
 * A change of the members or a transfer has no id by which it would be done once. So where its
 * answer was lost it is not sent again, for meanwhile somebody else may have asked for something
 * that it would undo. Its outcome is unknown then; membership.ts looks at the cluster for it.
 *
 * @module
 */
import {
  ChangeInProgressError,
  NoQuorumError,
  type RaftError,
  UnknownOutcomeError,
} from "../../base/errors.ts";
import type { Address, NodeId, Term } from "../../base/types.ts";
import type {
  AdminAnswer,
  AdminRequest,
  ClientAnswer,
  ErrorAnswer,
  SnapshotAnswer,
  StatusAnswer,
} from "../../core/wire/messages/client_messages.ts";
import type { SendFailure, Unnumbered } from "../connections/client_connection.ts";
import { answerError } from "../connections/answer_error.ts";
import { Operation, type OperationOptions } from "./operation.ts";

/** Hints to other nodes that one request follows before it waits for a round of the finder. */
const HINTS_FOLLOWED_MAX = 3;

/** An operation for the leader. */
export abstract class LeaderOperation<Outcome> extends Operation<Outcome> {
  #hintsFollowed = 0;

  /** Sends to the leader, if one is known. */
  place(_nowMs: number): boolean {
    const { finder } = this.host;
    const { leader } = finder;
    if (leader === null) return false;
    if (!leader.isDown) return this.sendTo(leader);
    finder.dismiss(leader);
    return false;
  }

  /** The node that was asked refuses for a reason that may pass: there, or at another node. */
  protected goOn(answer: ErrorAnswer): void {
    this.refusal = answer;
    switch (answer.code) {
      case "notLeader":
        return this.#redirect(answer);
      case "overloaded":
      case "changeInProgress":
        return this.waitForNextRound();
      default:
        return this.lookElsewhere();
    }
  }

  /** The leader cannot serve now, or is none any more: looks for another. */
  protected lookElsewhere(): void {
    if (this.endpoint !== null) this.host.finder.dismiss(this.endpoint);
    this.retry();
  }

  /** The node that was asked does not lead. */
  #redirect(hint: { leaderId: NodeId; leaderAddress: Address | "" }): void {
    if (this.endpoint !== null) this.host.finder.follow(this.endpoint, hint);
    this.#hintsFollowed++;
    if (this.#hintsFollowed <= HINTS_FOLLOWED_MAX) return this.retry();
    this.#hintsFollowed = 0;
    this.waitForNextRound();
  }
}

/** Who leads. */
export interface Leader {
  /** The id of the leader. */
  readonly id: NodeId;
  /** Where its peers and clients reach it. */
  readonly address: Address;
  /** The term that it leads. */
  readonly term: Term;
}

/** What the leader says of itself and the cluster. */
export interface LeaderStatus extends Leader {
  /** Its status; where it cannot be reached from here, that of a node which follows it. */
  readonly status: StatusAnswer;
  /** Where this client reaches the node with that status. */
  readonly reachedAt: Address;
}

/** The question who leads, answered by the leader itself. */
export class FindLeaderOperation extends LeaderOperation<LeaderStatus> {
  readonly message = { type: "status" as const, requestId: 0 };

  /** The status of the node that is taken for the leader. */
  answered(status: ClientAnswer): void {
    const { endpoint } = this;
    if (status.type !== "statusAnswer" || endpoint === null) return this.lookElsewhere();
    this.host.finder.learnStatus(endpoint, status);
    const leads = status.role === "leader";
    if (!leads && (endpoint.direct === null || status.leaderId === 0)) return this.lookElsewhere();
    const { nodeId, leaderId, term } = status;
    const id = leads ? nodeId : leaderId;
    const member = status.members.find((other) => other.id === id);
    // One that was restored from a backup says its own a moment later.
    const address = member?.address || endpoint.address;
    const reachedAt = leads ? address : endpoint.address;
    this.succeed({ id, address, term, status, reachedAt });
  }

  protected giveUpError(): RaftError {
    return this.wasAnybodyThere
      ? new NoQuorumError(`No leader within ${this.elapsed}`, this.causedBy())
      : this.notAppliedError("no leader is known");
  }
}

/** What only the leader takes. */
export type LeaderRequest = Exclude<AdminRequest, { readonly type: "triggerSnapshot" }>;

/** What it answers. */
export type LeaderRequestAnswer = Exclude<AdminAnswer, SnapshotAnswer>;

/** A request of an operator for the leader. */
export class LeaderRequestOperation extends LeaderOperation<LeaderRequestAnswer> {
  readonly message: Unnumbered<LeaderRequest>;
  /** For messages: `the change`. */
  readonly #subject: string;

  /** Creates the operation. */
  constructor(
    options: OperationOptions<LeaderRequestAnswer> & {
      readonly request: Unnumbered<LeaderRequest>;
      readonly subject: string;
    },
  ) {
    super(options);
    this.message = options.request;
    this.#subject = options.subject;
  }

  /** The answer of the leader. */
  answered(answer: ClientAnswer, atMs: number): void {
    switch (answer.type) {
      case "membershipAnswer":
      case "transferAnswer":
        this.host.finder.confirmed(atMs);
        return this.succeed(answer);
      case "errorAnswer":
        return this.#refused(answer);
      default:
        this.failForeign(answer, "unknown");
    }
  }

  /** The attempt has no answer. */
  override failed(failure: SendFailure): void {
    if (failure.sent) this.#lost(failure.reason);
    else super.failed(failure);
  }

  protected override isInDoubt(isSent: boolean): boolean {
    return isSent;
  }

  protected giveUpError(): RaftError {
    if (this.refusal?.code === "changeInProgress") {
      const message = `Another membership change is still in progress after ${this.elapsed}`;
      return new ChangeInProgressError(message, this.causedBy());
    }
    return this.notAppliedError(`${this.#subject} was not performed`);
  }

  #refused(answer: ErrorAnswer): void {
    this.endpoint?.noteAnswer();
    if (answer.applied === "unknown") return this.#lost(answer.message);
    const error = answerError(answer, () => this.causedBy());
    if (error !== null) this.fail(error);
    else this.goOn(answer);
  }

  #lost(reason: string): void {
    if (this.endpoint !== null) this.host.finder.dismiss(this.endpoint);
    const message = `The outcome of ${this.#subject} is unknown: ${reason}`;
    this.fail(new UnknownOutcomeError(message, this.causedBy()));
  }
}
