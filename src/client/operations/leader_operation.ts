/**
 * Client operations that must be sent to the leader: commands (see propose_operation.ts), the
 * leader lookup, and admin requests.
 *
 * The cluster cannot deduplicate admin requests. If the response is lost, the request is not
 * retried, because a retry could undo another client's change. Instead, membership.ts polls the
 * cluster for the outcome.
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
  AdminRequest,
  AdminResponse,
  ClientResponse,
  ErrorResponse,
  SnapshotResponse,
  StatusResponse,
} from "../../wire/messages/client_messages.ts";
import type { SendFailure, UnnumberedRequest } from "../connections/client_connection.ts";
import { responseError } from "../connections/response_error.ts";
import { Operation, type OperationOptions } from "./operation.ts";

/** A request follows this many redirects before it waits for the next probing round. */
const HINTS_FOLLOWED_MAX = 3;

export abstract class LeaderOperation<Outcome> extends Operation<Outcome> {
  #leaderHintsFollowed = 0;

  dispatch(_nowMs: number): boolean {
    const { leaderFinder } = this.host;
    const { leader } = leaderFinder;
    if (leader === null) return false;
    if (!leader.isDown) return this.sendTo(leader);
    leaderFinder.forgetIfLeader(leader);
    return false;
  }

  /** Retries after a temporary error response. */
  protected retryAfterError(answer: ErrorResponse): void {
    this.lastRefusal = answer;
    switch (answer.code) {
      case "notLeader":
        return this.#followLeaderHint(answer);
      case "overloaded":
        return this.waitForCapacity();
      case "changeInProgress":
        return this.waitForNextRound();
      default:
        return this.retryElsewhere();
    }
  }

  protected retryElsewhere(): void {
    if (this.endpoint !== null) this.host.leaderFinder.forgetIfLeader(this.endpoint);
    this.retry();
  }

  #followLeaderHint(hint: { leaderId: NodeId; leaderAddress: Address | "" }): void {
    if (this.endpoint !== null) this.host.leaderFinder.followHint(this.endpoint, hint);
    this.#leaderHintsFollowed++;
    if (this.#leaderHintsFollowed <= HINTS_FOLLOWED_MAX) return this.retry();
    this.#leaderHintsFollowed = 0;
    this.waitForNextRound();
  }
}

/** The leader of a cluster. */
export interface Leader {
  /** The node id of the leader. */
  readonly id: NodeId;
  /** The address at which peers and clients reach the leader. */
  readonly address: Address;
  /** The term in which the node is the leader. */
  readonly term: Term;
}

export interface LeaderStatus extends Leader {
  /** The status of a follower if this client cannot reach the leader directly. */
  readonly status: StatusResponse;
  /** The address at which this client reaches the node that sent `status`. */
  readonly dialedAddress: Address;
}

/** Finds the leader, and confirms the result with a status request. */
export class FindLeaderOperation extends LeaderOperation<LeaderStatus> {
  readonly message = { type: "status" as const, correlationId: 0 };

  responded(status: ClientResponse): void {
    const { endpoint } = this;
    if (status.type !== "statusAnswer" || endpoint === null) return this.retryElsewhere();
    this.host.leaderFinder.learnStatus(endpoint, status);
    const leads = status.role === "leader";
    if (!leads && (endpoint.directEndpoint === null || status.leaderId === 0)) {
      return this.retryElsewhere();
    }
    const { nodeId, leaderId, term } = status;
    const id = leads ? nodeId : leaderId;
    const member = status.members.find((other) => other.id === id);
    // A node that was just restored from a backup has no address in the member list yet.
    const address = member?.address || endpoint.address;
    this.succeed({ id, address, term, status, dialedAddress: endpoint.address });
  }

  protected giveUpError(): RaftError {
    return this.reachedAnyNode
      ? new NoQuorumError(`No leader within ${this.elapsedText}`, this.errorOptions())
      : this.notAppliedError("no leader is known");
  }
}

export type LeaderRequest = Exclude<AdminRequest, { readonly type: "triggerSnapshot" }>;

export type LeaderResult = Exclude<AdminResponse, SnapshotResponse>;

export class LeaderRequestOperation extends LeaderOperation<LeaderResult> {
  readonly message: UnnumberedRequest<LeaderRequest>;
  /** The name of the request in error messages, such as `the change`. */
  readonly #requestDescription: string;

  constructor(
    options: OperationOptions<LeaderResult> & {
      readonly request: UnnumberedRequest<LeaderRequest>;
      readonly subject: string;
    },
  ) {
    super(options);
    this.message = options.request;
    this.#requestDescription = options.subject;
  }

  responded(answer: ClientResponse, atMs: number): void {
    switch (answer.type) {
      case "membershipAnswer":
      case "transferAnswer":
        this.host.leaderFinder.onRequestServed(atMs);
        return this.succeed(answer);
      case "errorAnswer":
        return this.#onErrorResponse(answer);
      default:
        this.failUnexpected(answer, "unknown");
    }
  }

  override failed(failure: SendFailure): void {
    if (failure.sent) this.#failWithUnknownOutcome(failure.reason);
    else super.failed(failure);
  }

  protected override isInDoubt(isSent: boolean): boolean {
    return isSent;
  }

  protected giveUpError(): RaftError {
    if (this.lastRefusal?.code === "changeInProgress") {
      // The cause may also be a leadership transfer, or an upgrade that the leader cannot store.
      const message = `The leader still postponed the change after ${this.elapsedText}. ` +
        `It responded: "${this.lastRefusal.message}"`;
      return new ChangeInProgressError(message, this.errorOptions());
    }
    return this.notAppliedError(`${this.#requestDescription} was not performed`);
  }

  #onErrorResponse(answer: ErrorResponse): void {
    this.endpoint?.noteResponse();
    if (answer.applied === "unknown") return this.#failWithUnknownOutcome(answer.message);
    const error = responseError(answer, () => this.errorOptions());
    if (error !== null) this.fail(error);
    else this.retryAfterError(answer);
  }

  #failWithUnknownOutcome(reason: string): void {
    if (this.endpoint !== null) this.host.leaderFinder.forgetIfLeader(this.endpoint);
    const message = `The outcome of ${this.#requestDescription} is unknown: ${reason}`;
    this.fail(new UnknownOutcomeError(message, this.errorOptions()));
  }
}
