/**
 * Client operations that any node can serve. They change no data, so every failed attempt can be
 * retried. The exception is a query that may be blocking its node's state machine.
 *
 * @module
 */
import { OverloadedError, type RaftError, RefusedError } from "../../base/errors.ts";
import type {
  ClientResponse,
  ErrorResponse,
  QueryFreshness,
  QueryOutcome,
  QueryRequest,
} from "../../wire/messages/client_messages.ts";
import type { SendFailure, UnnumberedRequest } from "../connections/client_connection.ts";
import type { Endpoint } from "../connections/endpoint.ts";
import { responseError } from "../connections/response_error.ts";
import { Operation, type OperationOptions } from "./operation.ts";

export interface ReadRoute {
  /** The only endpoint to use, or null for any endpoint. */
  readonly pinned: Endpoint | null;
  /** A round-robin counter that spreads reads over all endpoints, or null to prefer the leader. */
  readonly roundRobinIndex: number | null;
}

export type ReadOptions<Outcome> = OperationOptions<Outcome> & { readonly route: ReadRoute };

/** A shared empty list, which avoids an allocation for each read. */
const NONE: readonly Endpoint[] = [];

export abstract class ReadOperation<Outcome> extends Operation<Outcome> {
  readonly #route: ReadRoute;
  /** The endpoints that have failed this read during probing round `#failedEndpointsRound`. */
  #failedEndpoints: readonly Endpoint[] = NONE;
  #failedEndpointsRound = 0;

  constructor(options: ReadOptions<Outcome>) {
    super(options);
    this.#route = options.route;
  }

  dispatch(): boolean {
    if (this.#failedEndpointsRound !== this.host.leaderFinder.probeRound) {
      this.#failedEndpoints = NONE;
      this.#failedEndpointsRound = this.host.leaderFinder.probeRound;
    }
    const endpoint = this.chooseEndpoint();
    return endpoint !== null && this.sendTo(endpoint);
  }

  override failed(failure: SendFailure): void {
    if (failure.kind === "deadline") this.giveUp();
    else this.tryAnotherNode();
  }

  /** The failed endpoint is skipped until the next probing round. */
  protected tryAnotherNode(): void {
    if (this.endpoint !== null) this.#failedEndpoints = [...this.#failedEndpoints, this.endpoint];
    this.retry();
  }

  protected onErrorResponse(answer: ErrorResponse): void {
    this.endpoint?.noteResponse();
    if (this.endpoint !== null && !this.#canServe(this.endpoint)) {
      if (this.#route.pinned === null) return this.tryAnotherNode();
      const message =
        `Node ${this.endpoint.nodeId} is the witness and has no data to read: send the read to ` +
        "a server";
      return this.fail(new RefusedError(message, [], this.errorOptions()));
    }
    const error = responseError(answer, () => this.errorOptions());
    if (error !== null) return this.fail(error);
    this.lastRefusal = answer;
    const isLeaderInDoubt = answer.code !== "overloaded" && answer.code !== "tooStale";
    if (isLeaderInDoubt && this.endpoint !== null) {
      this.host.leaderFinder.forgetIfLeader(this.endpoint);
    }
    this.tryAnotherNode();
  }

  protected override get pinnedEndpoint(): Endpoint | null {
    return this.#route.pinned;
  }

  /** Returns null if no endpoint is left in this probing round. */
  protected chooseEndpoint(): Endpoint | null {
    const { pinned, roundRobinIndex } = this.#route;
    if (pinned !== null) return this.isEligible(pinned) ? pinned : null;
    if (roundRobinIndex !== null) return this.#pickRoundRobinEndpoint(roundRobinIndex);
    const { nearest } = this.host.directory;
    if (nearest !== null && nearest.isOpen && this.isEligible(nearest)) return nearest;
    return this.chooseConnected();
  }

  protected chooseConnected(): Endpoint | null {
    const { leader } = this.host.leaderFinder;
    if (leader !== null && leader.isOpen && this.isEligible(leader)) return leader;
    for (const endpoint of this.host.directory.values()) {
      if (endpoint.isOpen && this.isEligible(endpoint)) return endpoint;
    }
    return null;
  }

  #pickRoundRobinEndpoint(roundRobinIndex: number): Endpoint | null {
    const choices = [...this.host.directory.values()].filter((other) => this.isEligible(other));
    return choices[roundRobinIndex % choices.length] ?? null;
  }

  protected isEligible(endpoint: Endpoint): boolean {
    return !endpoint.isDown && !this.#failedEndpoints.includes(endpoint) &&
      (this.#canServe(endpoint) || endpoint === this.#route.pinned);
  }

  /** A witness has no data, so it serves only status, activity and event requests. */
  #canServe({ isWitness }: Endpoint): boolean {
    return !isWitness || ["status", "activity", "events"].includes(this.message.type);
  }
}

export class QueryOperation extends ReadOperation<QueryOutcome> {
  readonly message: UnnumberedRequest<QueryRequest>;

  constructor(
    options: ReadOptions<QueryOutcome> & QueryFreshness & { readonly query: Uint8Array },
  ) {
    super(options);
    const { consistency, maxAgeMs } = options;
    const query = options.host.slab.retainRequest(options.query);
    this.message = { type: "query", correlationId: 0, consistency, maxAgeMs, query };
  }

  responded(answer: ClientResponse, atMs: number): void {
    if (answer.type === "errorAnswer") return this.onErrorResponse(answer);
    if (answer.type !== "queryAnswer") return this.failUnexpected(answer);
    const { servedBy, index, ageMs } = answer;
    this.host.leaderFinder.onRequestServed(atMs);
    const result = this.host.slab.retainResult(answer.result);
    this.succeed({ result, servedBy, index, ageMs });
  }

  override failed(failure: SendFailure): void {
    if (failure.isRunning !== true) return super.failed(failure);
    const message = `The query timed out after ${this.elapsedText}: the state machine of node ` +
      `${this.endpoint?.nodeId} is still running this query or another slow query`;
    this.fail(new OverloadedError(message, this.errorOptions()));
  }

  protected giveUpError(): RaftError {
    return this.notAppliedError("the read did not complete");
  }
}
