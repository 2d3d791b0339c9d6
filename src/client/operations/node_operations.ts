/**
 * Client operations that address a single node: status, events and triggering a snapshot.
 *
 * @module
 */
import { type RaftError, UnknownOutcomeError } from "../../base/errors.ts";
import type {
  ClientAnswer,
  EventsAnswer,
  EventsRequest,
  SnapshotAnswer,
  StatusAnswer,
} from "../../core/wire/messages/client_messages.ts";
import { ACTIVITY_PROTOCOL } from "../../core/wire/messages/hello.ts";
import type { SendFailure, Unnumbered } from "../connections/client_connection.ts";
import type { OperationOptions } from "./operation.ts";
import { ReadOperation, type ReadRoute } from "./read_operation.ts";

export class StatusOperation extends ReadOperation<StatusAnswer> {
  readonly message: { type: "status" | "activity"; requestId: number };
  readonly #type: "status" | "activity";

  constructor(
    options: OperationOptions<StatusAnswer> & {
      readonly route: ReadRoute;
      readonly activity: boolean;
    },
  ) {
    super(options);
    this.#type = options.activity ? "activity" : "status";
    this.message = { type: this.#type, requestId: 0 };
  }

  override place(): boolean {
    this.message.type = this.#type;
    const isPlaced = super.place();
    if (isPlaced && this.endpoint?.isOpen === true) this.greeted();
    return isPlaced;
  }

  /** A node that is too old for `activity` would close the connection. */
  greeted(): void {
    if (this.endpoint!.protocol < ACTIVITY_PROTOCOL) this.message.type = "status";
  }

  answered(answer: ClientAnswer): void {
    const { endpoint } = this;
    if (answer.type !== "statusAnswer" || endpoint === null) return this.tryAnother();
    this.host.finder.learnStatus(endpoint, answer);
    this.succeed(answer);
  }

  override get isForCluster(): boolean {
    return false;
  }

  protected giveUpError(): RaftError {
    return this.notAppliedError("no status was received");
  }
}

export class EventsOperation extends ReadOperation<EventsAnswer> {
  readonly message: Unnumbered<EventsRequest>;

  constructor(
    options: OperationOptions<EventsAnswer> & Pick<EventsRequest, "after" | "waitMs"> & {
      readonly route: ReadRoute;
    },
  ) {
    super(options);
    const { after, waitMs } = options;
    this.message = { type: "events", requestId: 0, after, waitMs };
  }

  answered(answer: ClientAnswer): void {
    if (answer.type === "eventsAnswer") this.succeed(answer);
    else if (answer.type === "errorAnswer") this.refused(answer);
    else this.failForeign(answer);
  }

  protected giveUpError(): RaftError {
    return this.notAppliedError("no events were received");
  }
}

/** The request is safe to retry. */
export class TriggerSnapshotOperation extends ReadOperation<SnapshotAnswer> {
  readonly message = { type: "triggerSnapshot" as const, requestId: 0 };
  #isSent = false;

  answered(answer: ClientAnswer): void {
    if (answer.type === "snapshotAnswer") this.succeed(answer);
    else if (answer.type === "errorAnswer") this.refused(answer);
    else this.failForeign(answer);
  }

  override failed(failure: SendFailure): void {
    this.#isSent ||= failure.sent;
    super.failed(failure);
  }

  protected override isInDoubt(isSent: boolean): boolean {
    return isSent || this.#isSent;
  }

  protected giveUpError(): RaftError {
    if (!this.#isSent) return this.notAppliedError("no snapshot was taken");
    const message =
      `The snapshot did not complete within ${this.elapsed}: it may still be in progress`;
    return new UnknownOutcomeError(message, this.causedBy());
  }
}
