/**
 * Operations that any node can carry out. They change nothing, so they are sent again whatever
 * happened to an attempt. The connection does not fail a query that may be blocking its node, so
 * such a query is not sent again.
 *
 * @module
 */
import { OverloadedError, type RaftError, RefusedError } from "../../base/errors.ts";
import type {
  ClientAnswer,
  ErrorAnswer,
  QueryFreshness,
  QueryOutcome,
  QueryRequest,
} from "../../core/wire/messages/client_messages.ts";
import type { SendFailure, Unnumbered } from "../connections/client_connection.ts";
import type { Endpoint } from "../connections/endpoint.ts";
import { answerError } from "../connections/answer_error.ts";
import { Operation, type OperationOptions } from "./operation.ts";

/** Which node a read goes to. */
export interface ReadRoute {
  /** The only endpoint to ask, or null for any. */
  readonly pinned: Endpoint | null;
  /** Where among the endpoints to start, to spread reads over all; null to prefer the leader. */
  readonly turn: number | null;
}

/** What nearly every read has tried; nothing is allocated for that. */
const NONE: readonly Endpoint[] = [];

/** An operation for any node. */
export abstract class ReadOperation<Outcome> extends Operation<Outcome> {
  readonly #route: ReadRoute;
  /** The endpoints that failed this read in the round `#triedRound` of the finder. */
  #tried: readonly Endpoint[] = NONE;
  #triedRound = 0;

  constructor(options: OperationOptions<Outcome> & { readonly route: ReadRoute }) {
    super(options);
    this.#route = options.route;
  }

  /** Sends to the pinned endpoint, to the next in turn, or to one that is at hand. */
  place(): boolean {
    if (this.#triedRound !== this.host.finder.round) {
      this.#tried = NONE;
      this.#triedRound = this.host.finder.round;
    }
    const endpoint = this.choose();
    return endpoint !== null && this.sendTo(endpoint);
  }

  /** The attempt has no answer. */
  override failed(failure: SendFailure): void {
    if (failure.kind === "deadline") this.giveUp();
    else this.tryAnother();
  }

  /** The node that was asked cannot serve: another can, or the same one later. */
  protected tryAnother(): void {
    if (this.endpoint !== null) this.#tried = [...this.#tried, this.endpoint];
    this.retry();
  }

  protected refused(answer: ErrorAnswer): void {
    this.endpoint?.noteAnswer();
    if (this.endpoint !== null && !this.#canServe(this.endpoint)) {
      if (this.#route.pinned === null) return this.tryAnother();
      const message =
        `Node ${this.endpoint.nodeId} is the witness and has no data to read: send the read to ` +
        "a server";
      return this.fail(new RefusedError(message, [], this.causedBy()));
    }
    const error = answerError(answer, () => this.causedBy());
    if (error !== null) return this.fail(error);
    this.refusal = answer;
    const isLeaderInDoubt = answer.code !== "overloaded" && answer.code !== "tooStale";
    if (isLeaderInDoubt && this.endpoint !== null) this.host.finder.dismiss(this.endpoint);
    this.tryAnother();
  }

  protected override get onlyEndpoint(): Endpoint | null {
    return this.#route.pinned;
  }

  /** Whom to ask next; null where nobody is left to ask in this round. */
  protected choose(): Endpoint | null {
    const { pinned, turn } = this.#route;
    if (pinned !== null) return this.#isChoice(pinned) ? pinned : null;
    if (turn !== null) return this.#chooseInTurn(turn);
    const { nearest } = this.host.directory;
    if (nearest !== null && nearest.isOpen && this.#isChoice(nearest)) return nearest;
    return this.chooseOpen();
  }

  /** One that is connected, the leader first. */
  protected chooseOpen(): Endpoint | null {
    const { leader } = this.host.finder;
    if (leader !== null && leader.isOpen && this.#isChoice(leader)) return leader;
    for (const endpoint of this.host.directory.values()) {
      if (endpoint.isOpen && this.#isChoice(endpoint)) return endpoint;
    }
    return null;
  }

  #chooseInTurn(turn: number): Endpoint | null {
    const choices = [...this.host.directory.values()].filter((other) => this.#isChoice(other));
    return choices[turn % choices.length] ?? null;
  }

  #isChoice(endpoint: Endpoint): boolean {
    return !endpoint.isDown && !this.#tried.includes(endpoint) &&
      (this.#canServe(endpoint) || endpoint === this.#route.pinned);
  }

  /** A witness tells of itself, and nothing else. */
  #canServe({ isWitness }: Endpoint): boolean {
    return !isWitness || ["status", "activity", "events"].includes(this.message.type);
  }
}

/** A query on its way. */
export class QueryOperation extends ReadOperation<QueryOutcome> {
  readonly message: Unnumbered<QueryRequest>;

  /** Creates the operation. */
  constructor(
    options: OperationOptions<QueryOutcome> & QueryFreshness & {
      readonly route: ReadRoute;
      readonly query: Uint8Array;
    },
  ) {
    super(options);
    const { consistency, maxAgeMs } = options;
    const query = options.host.slab.keep(options.query);
    this.message = { type: "query", requestId: 0, consistency, maxAgeMs, query };
  }

  /** The answer of a node. */
  answered(answer: ClientAnswer, atMs: number): void {
    switch (answer.type) {
      case "queryAnswer": {
        const { servedBy, index, ageMs } = answer;
        this.host.finder.confirmed(atMs);
        const result = this.host.slab.detach(answer.result);
        return this.succeed({ result, servedBy, index, ageMs });
      }
      case "errorAnswer":
        return this.refused(answer);
      default:
        this.failForeign(answer);
    }
  }

  override failed(failure: SendFailure): void {
    if (failure.isRunning !== true) return super.failed(failure);
    const message = `The query timed out after ${this.elapsed}: the state machine of node ` +
      `${this.endpoint?.nodeId} is still running this query or another slow query`;
    this.fail(new OverloadedError(message, this.causedBy()));
  }

  protected giveUpError(): RaftError {
    return this.notAppliedError("the read did not complete");
  }
}
