/**
 * A request of a caller, from its start to its one outcome, over as many attempts as that takes.
 * This is what all have in common; where an attempt goes, and whether there is another one, each
 * kind of operation knows.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import {
  AbortedError,
  DeniedError,
  InternalError,
  NoQuorumError,
  OverloadedError,
  type RaftError,
  ShutdownError,
  StaleReadError,
  UnreachableError,
} from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { LogTimeMs } from "../../base/types.ts";
import type { ClientAnswer, ErrorAnswer } from "../../core/wire/messages/client_messages.ts";
import type {
  ConnectionRequest,
  OutgoingRequest,
  SendFailure,
} from "../connections/client_connection.ts";
import type { Endpoint, EndpointDirectory } from "../connections/endpoint.ts";
import type { LeaderFinder } from "../connections/leader_finder.ts";
import type { Abortable, AbortWatch } from "../pending/abort_watch.ts";
import type { ByteSlab } from "../pending/byte_slab.ts";
import type { ProcessHold } from "../pending/process_hold.ts";
import { formatSpan, RequestReport, unreachedLeader } from "../pending/request_report.ts";

/** What an operation needs of the client it belongs to. */
export interface OperationHost {
  readonly clock: Clock;
  readonly finder: LeaderFinder;
  readonly directory: EndpointDirectory;
  /** The caller closed the client. */
  readonly isClosed: boolean;
  /** That it did, and why, for people. */
  readonly endNote: string;
  /** Which cluster the endpoints lead to is known: requests may go out. */
  readonly isClusterKnown: boolean;
  /** Where copies for the caller come from. */
  readonly slab: ByteSlab;
  /** Who is ended by a signal. */
  readonly aborts: AbortWatch;
  /** Who is waited for by the process. */
  readonly processHold: ProcessHold;
  /** The operation cannot be sent now; `place` is called again when that may have changed. */
  wait(operation: Operation): void;
  /** The operation has its outcome. */
  finished(operation: Operation): void;
  /** A new id for a command, from the cluster's log time as far as it is known. */
  newCommandId(nowMs: number): Uint8Array;
  /** What a node says that the log time is. */
  setLogTime(logTimeMs: LogTimeMs): void;
  /** Takes an operation, and carries it to its outcome. */
  start(operation: Operation): void;
}

/** Who takes the outcome of an operation. */
export interface Settle<Outcome> {
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: Error) => void;
}

/** What every operation starts with. */
export interface OperationOptions<Outcome> {
  readonly host: OperationHost;
  readonly timeoutMs: number;
  readonly settle: Settle<Outcome>;
  /** Ends the operation where it is aborted. */
  readonly signal?: AbortSignal | undefined;
  /** Whether the process lives until the outcome; it does by default. */
  readonly isAwaited?: boolean;
  /** Bytes that the caller asks to keep until the outcome, for the limit on them; 0 by default. */
  readonly bytes?: number;
}

/** Where an operation is carried out, and until when. */
export type Place = Pick<OperationOptions<never>, "host" | "timeoutMs" | "signal">;

/** Starts an operation, and waits for its outcome; for those that are rare. */
export function perform<Outcome>(
  { host, timeoutMs, signal }: Place,
  create: (options: OperationOptions<Outcome>) => Operation,
): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    host.start(create({ host, timeoutMs, signal, settle: { resolve, reject } }));
  });
}

/** The common part of commands and reads. */
export abstract class Operation<Outcome = never> implements ConnectionRequest, Abortable {
  /** What is sent. */
  abstract readonly message: OutgoingRequest;
  /** When the operation is given up, in the clock's milliseconds. */
  deadlineMs: number;
  /** When it started. */
  readonly startedMs: number;
  /** The bytes it keeps. */
  readonly bytes: number;
  /** What may end it, or null. */
  readonly signal: AbortSignal | null;
  /** Whether the process lives until the outcome. */
  readonly isAwaited: boolean;
  /** Not to be sent before the finder's round has this number. */
  heldUntilRound = 0;
  /** How many started before it. */
  order = Infinity;
  /** Whether it had its turn. */
  isUnderWay = false;
  protected readonly host: OperationHost;
  /** Where the current or last attempt went. */
  protected endpoint: Endpoint | null = null;
  /** The last refusal that waiting may mend. */
  protected refusal: Pick<ErrorAnswer, "code" | "message"> | null = null;
  readonly #settle: Settle<Outcome>;
  #attempts = 0;
  #isFinished = false;

  /** Creates the operation; `start` sends it. */
  constructor(options: OperationOptions<Outcome>) {
    this.host = options.host;
    this.bytes = options.bytes ?? 0;
    this.signal = options.signal ?? null;
    this.isAwaited = options.isAwaited ?? true;
    this.#settle = options.settle;
    this.startedMs = options.host.clock.nowMs();
    this.deadlineMs = this.startedMs + options.timeoutMs;
  }

  /** Whether it goes on until somebody ends it. */
  get isLasting(): boolean {
    return false;
  }

  /** Sends the request if somebody is there to take it now; false if it has to wait. */
  abstract place(nowMs: number): boolean;

  /** The normal answer, or another one. */
  abstract answered(answer: ClientAnswer, atMs: number): void;

  /** The attempt has no answer. */
  failed(failure: SendFailure): void {
    if (failure.kind === "deadline") this.giveUp();
    else this.retry();
  }

  /** The id of the command, null for anything else. */
  protected get commandId(): Uint8Array | null {
    return null;
  }

  /** The error for the caller of an operation whose time ran out. */
  protected abstract giveUpError(): RaftError;

  /** Tries for the first time, or again. */
  retry(nowMs: number = this.host.clock.nowMs()): void {
    if (this.#isOver(nowMs)) this.giveUp();
    else if (!this.place(nowMs)) this.host.wait(this);
  }

  /** Tries again in the finder's next round, not earlier. */
  protected waitForNextRound(): void {
    this.heldUntilRound = this.host.finder.round + 1;
    if (this.#isOver(this.host.clock.nowMs())) this.giveUp();
    else this.host.wait(this);
  }

  /** The time ran out, or the client was closed. */
  giveUp(): void {
    this.fail(this.host.isClosed ? new ShutdownError(this.host.endNote) : this.giveUpError());
  }

  /** The caller wants no outcome any more. */
  aborted(signal: AbortSignal): void {
    const isSent = this.endpoint?.withdraw(this) === true;
    const applied = this.isInDoubt(isSent) ? "unknown" : "no";
    this.fail(new AbortedError(signal, applied, this.causedBy()));
  }

  /** Whether this may have changed something; `isSent` says that the last attempt was sent. */
  protected isInDoubt(_isSent: boolean): boolean {
    return false;
  }

  /** The operation has its outcome. */
  protected succeed(outcome: Outcome): void {
    this.#finish();
    this.#settle.resolve(outcome);
  }

  /** The outcome is an error. */
  fail(error: RaftError): void {
    this.#finish();
    this.#settle.reject(error);
  }

  /** The answer is of a type that is none for this request. */
  protected failForeign({ type }: ClientAnswer, applied: "no" | "unknown" = "no"): void {
    this.fail(new InternalError(`Unexpected response of type "${type}"`, applied, this.causedBy()));
  }

  #finish(): void {
    assert(!this.#isFinished, "an operation has one outcome");
    this.#isFinished = true;
    this.host.finished(this);
  }

  /** Hands the request to the connection of `endpoint`. */
  protected sendTo(endpoint: Endpoint): boolean {
    if (this.isForCluster && !this.host.isClusterKnown) return false;
    if (!endpoint.connect().send(this)) {
      this.heldUntilRound = this.host.finder.round + 1;
      return false;
    }
    this.endpoint = endpoint;
    this.#attempts++;
    return true;
  }

  /** An operation for one endpoint alone waits for a connection to it as long as it may. */
  get connectByMs(): number {
    return this.onlyEndpoint === null ? 0 : this.deadlineMs;
  }

  /** Whether the cluster is to answer, be it by one node, and not a node for itself. */
  get isForCluster(): boolean {
    return this.onlyEndpoint === null;
  }

  /** The only endpoint that may serve the operation, or null for any. */
  protected get onlyEndpoint(): Endpoint | null {
    return null;
  }

  /** Whether any endpoint answered anything since the operation started. */
  protected get wasAnybodyThere(): boolean {
    for (const endpoint of this.#candidates) {
      if (endpoint.isOpen || endpoint.answeredMs >= this.startedMs) return true;
    }
    return false;
  }

  /** How long the operation has taken, for people. */
  protected get elapsed(): string {
    return formatSpan(this.host.clock.nowMs() - this.startedMs);
  }

  /** The cause of this operation's error: what was seen. */
  causedBy(): { cause: RequestReport } {
    return {
      cause: new RequestReport({
        observations: this.onlyEndpoint === null
          ? this.host.directory.observations()
          : [this.onlyEndpoint.observation],
        commandId: this.commandId,
        attempts: this.#attempts,
        elapsedMs: this.host.clock.nowMs() - this.startedMs,
      }),
    };
  }

  /** The error where nothing was applied: overloaded, no quorum, denied or out of reach. */
  protected notAppliedError(subject: string): RaftError {
    const cause = this.causedBy();
    if (this.refusal?.code === "overloaded") {
      // The node has said which of its limits was met.
      const message = `The cluster is busy, so ${subject}. ` +
        `The node responded: "${this.refusal.message}"`;
      return new OverloadedError(message, cause);
    }
    if (this.refusal?.code === "tooStale") {
      return new StaleReadError(`No node has sufficiently recent data: ${subject}`, cause);
    }
    if (this.wasAnybodyThere) {
      const leader = unreachedLeader(cause.cause.observations);
      const what = leader === null
        ? "No leader or no quorum"
        : `Cannot reach the leader, node ${leader.id} at ${leader.address}`;
      return new NoQuorumError(`${what}: ${subject}; ${cause.cause.why[0]}`, cause);
    }
    for (const { denial } of this.#candidates) {
      if (denial !== null) return new DeniedError(`Refused: ${denial}`, cause);
    }
    // Whoever sees the message alone has typed an address that is wrong, or forgotten to start it.
    const seen = cause.cause.observations.map(({ address, text }) => `${address} ${text}`);
    const message = `No endpoint responded within ${this.elapsed}: ${subject}; ${seen.join(", ")}`;
    return new UnreachableError(message, cause);
  }

  get #candidates(): Iterable<Endpoint> {
    return this.onlyEndpoint === null ? this.host.directory.values() : [this.onlyEndpoint];
  }

  #isOver(nowMs: number): boolean {
    return this.host.isClosed || nowMs >= this.deadlineMs;
  }
}
