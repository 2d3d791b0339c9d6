/**
 * A watch as the cluster sees it: a read that goes on, at one node after another. What is watched,
 * and how far somebody has got with it, is the business of its reader.
 *
 * @module
 */
import { OverloadedError, type RaftError, RefusedError } from "../../base/errors.ts";
import { CLIENT_WATCHES_BEGINNING_MAX } from "../../base/limits.ts";
import type { Bytes } from "../../base/types.ts";
import type {
  ClientAnswer,
  QueryFreshness,
  WatchRequest,
} from "../../core/wire/messages/client_messages.ts";
import { WATCH_PROTOCOL } from "../../core/wire/messages/hello.ts";
import type { CommonNews, Unnumbered } from "../connections/client_connection.ts";
import type { Endpoint } from "../connections/endpoint.ts";
import type { ProcessHold } from "../pending/process_hold.ts";
import { formatSpan } from "../pending/request_report.ts";
import type { OpenWatch, WatchReader } from "../watch_opener.ts";
import type { OperationOptions } from "./operation.ts";
import { ReadOperation, type ReadRoute } from "./read_operation.ts";
import type { WatchTurns } from "./watch_turns.ts";

/** A node that was chosen and cannot be reached gets so many rounds of the finder to be there. */
const PATIENCE_ROUNDS = 2;

/** A watch on its way; it has its outcome, which is nothing, when it is closed. */
export class WatchOperation extends ReadOperation<void> implements OpenWatch {
  readonly message: Unnumbered<WatchRequest> & { watch: Uint8Array };
  readonly #reader: WatchReader;
  readonly #turns: WatchTurns;
  readonly #patienceMs: number;
  readonly #timeoutMs: number;
  #isServed = false;
  /** What the node that serves it says to all watches; null while none does. */
  #common: CommonNews | null = null;
  /** The last of that which is no news to the reader. */
  #known: Uint8Array | null = null;
  #hasWaitedForTurn = false;
  /** The round in which a node was chosen that is not connected yet; null while there is none. */
  #chosenRound: number | null = null;

  /** Creates the operation. Once a node has served it, it is tried for ever. */
  constructor(
    options: Omit<OperationOptions<void>, "settle"> & QueryFreshness & {
      readonly route: ReadRoute;
      readonly reader: WatchReader;
      readonly turns: WatchTurns;
      /** How long it waits on after one that was ahead of it has begun, in milliseconds. */
      readonly patienceMs: number;
    },
  ) {
    const { consistency, maxAgeMs, reader } = options;
    const reject = (error: Error): void => reader.failed(error as RaftError);
    super({ ...options, isAwaited: false, settle: { resolve: () => {}, reject } });
    this.#reader = reader;
    this.#turns = options.turns;
    this.#patienceMs = options.patienceMs;
    this.#timeoutMs = options.timeoutMs;
    this.message = { type: "watch", requestId: 0, consistency, maxAgeMs, watch: NOTHING };
  }

  /** It goes on until it is closed. */
  override get isLasting(): boolean {
    return true;
  }

  /** Whom to tell that somebody waits for news. */
  get processHold(): ProcessHold {
    return this.host.processHold;
  }

  /** Looks for a node, when it is its turn. */
  override retry(nowMs: number = this.host.clock.nowMs()): void {
    this.#isServed = false;
    if (this.#hasWaitedForTurn) {
      this.deadlineMs = Math.max(this.deadlineMs, this.#turns.begunMs + this.#patienceMs);
    }
    if (nowMs >= this.deadlineMs || this.#turns.enter(this)) super.retry(nowMs);
    else this.#hasWaitedForTurn = true;
  }

  /** It ends with an error. */
  override fail(error: RaftError): void {
    this.#leaveNode();
    super.fail(error);
    this.#turns.leave(this);
  }

  /** The node that was asked cannot tell it: looks for another one. */
  protected override tryAnother(): void {
    this.#leaveNode();
    this.#reader.lost();
    super.tryAnother();
  }

  /** A node has begun it. */
  served(common: CommonNews): void {
    this.#common = common;
  }

  /** Tells the reader what was said to all watches since it has heard anything. */
  catchUp(): void {
    const result = this.#common?.result ?? null;
    if (result === null || result === this.#known) return;
    this.#known = result;
    this.#reader.told(result as Bytes);
  }

  /** What the node says to all from now on is not meant for this one. */
  #leaveNode(): void {
    this.catchUp();
    this.#common = null;
  }

  /** Ends it. */
  close(): void {
    this.#common = null;
    this.endpoint?.withdraw(this);
    this.succeed();
    this.#turns.leave(this);
  }

  /** Asks a node to go on where the last one was left. */
  protected override sendTo(endpoint: Endpoint): boolean {
    if (endpoint.isOpen && !knowsWatches(endpoint)) {
      this.#refuse(endpoint);
      return true;
    }
    this.message.watch = this.#reader.request();
    const isSent = super.sendTo(endpoint);
    if (isSent) this.#chosenRound = null;
    return isSent;
  }

  /** A node that had to be dialed has said which protocol it speaks. */
  greeted(): void {
    if (this.endpoint === null || knowsWatches(this.endpoint)) return;
    this.endpoint.withdraw(this);
    this.#refuse(this.endpoint);
  }

  /** One node that knows no watches is enough: no other serves them before it is upgraded. */
  #refuse({ nodeId, address }: Endpoint): void {
    const why = `node ${nodeId} at ${address} runs a version that does not support watches`;
    const message = `Cannot watch until every node is upgraded: ${why}`;
    this.fail(
      new RefusedError(message, [why], {
        ...this.causedBy(),
        fix: [`upgrade node ${nodeId} and any other older node, then watch again`],
      }),
    );
  }

  /** A node tells something, or does so no more. */
  answered(answer: ClientAnswer, atMs: number): void {
    switch (answer.type) {
      case "watchAnswer":
        if (!this.#isServed) this.#begun(atMs);
        this.#known = this.#common?.result ?? null;
        if (this.endpoint !== null) this.host.finder.refreshMembers(atMs, this.endpoint);
        return this.#reader.told(this.host.slab.detach(answer.result));
      case "errorAnswer":
        if (answer.code === "overloaded") this.#turns.answeredMs = atMs;
        return this.refused(answer);
      default:
        this.failForeign(answer);
    }
  }

  #begun(atMs: number): void {
    this.#isServed = true;
    this.deadlineMs = Infinity;
    this.#turns.begunMs = atMs;
    this.#turns.answeredMs = atMs;
    this.#turns.leave(this);
  }

  /**
   * One that hangs is noticed after seconds, so nothing is sent before a node is there; after a
   * moment another one that is gets the watch.
   */
  protected override choose(): Endpoint | null {
    const choice = super.choose();
    if (choice === null || choice.isOpen || this.onlyEndpoint !== null) return choice;
    choice.connect();
    const { round } = this.host.finder;
    this.#chosenRound ??= round;
    if (round < this.#chosenRound + PATIENCE_ROUNDS) return null;
    return this.chooseOpen();
  }

  protected giveUpError(): RaftError {
    const busyMs = this.#turns.busyMs(this);
    const wasBusy = busyMs > this.#timeoutMs / 2;
    // Where nothing is answered although there was time for it, that is the reason.
    const isLate = this.#hasWaitedForTurn && this.#turns.answeredMs >= this.startedMs;
    if (!(isLate || wasBusy) || this.refusal !== null) {
      return this.notAppliedError("the watch did not start");
    }
    const turns = `a client starts at most ${CLIENT_WATCHES_BEGINNING_MAX} watches at a time`;
    const why = wasBusy
      ? `this program was busy for ${formatSpan(busyMs)} while it opened many watches, and ` +
        `${turns}`
      : `${turns}, and other watches were queued first`;
    const message = `The watch did not start within ${this.elapsed} because ${why}: increase ` +
      "the timeout, or watch one prefix instead of many keys";
    return new OverloadedError(message, this.causedBy());
  }
}

/** Who does not would hang up. */
function knowsWatches({ protocol }: Endpoint): boolean {
  return protocol >= WATCH_PROTOCOL;
}

const NOTHING = new Uint8Array(0);
