/**
 * A session of a client with the cluster: commands that may be sent again for as long as the client
 * likes, across leader changes, restarts and snapshots, and are applied once.
 *
 * The commands of a session are numbered, and each says which numbers have all their answers, so
 * the cluster keeps an answer exactly until it is not needed any more. (A command outside of a
 * session is recognised within 15 minutes of log time.)
 *
 * @module
 */
import { checkOptions, isBytes, takeBytes } from "../base/checks.ts";
import {
  AbortedError,
  InvalidRequestError,
  OverloadedError,
  SessionExpiredError,
  ShutdownError,
} from "../base/errors.ts";
import { REQUESTS_QUEUED_MAX, SESSION_ANSWERS_MAX } from "../base/limits.ts";
import type { Clock, TimerHandle } from "../base/runtime/runtime.ts";
import {
  COMMAND_ID_BYTES,
  isSessionCommand,
  makeSessionCommandId,
  readSessionCommandId,
  SessionControl,
} from "../core/state_machine/exactly_once/command_id.ts";
import type { Index } from "../base/types.ts";
import type { QueryOutcome } from "../core/wire/messages/client_messages.ts";
import { OPTIONS, tellOfOptions } from "./known_options.ts";
import type { Abortable, AbortWatch } from "./pending/abort_watch.ts";
import { Fifo } from "../base/collections/fifo.ts";
import { formatSpan } from "./pending/request_report.ts";
import type {
  ProposeOptions,
  ProposeOutcome,
  Proposer,
  QueryOptions,
  RequestOptions,
} from "./proposer.ts";
import { type AttemptOptions, reportsAttemptOnly } from "./retry_error.ts";
import { type OpenWatch, openWatch, type WatchOpener, type WatchReader } from "./watch_opener.ts";

/** How often in its time-out a session that is not used says that it is still there. */
const KEEP_ALIVES_PER_TIMEOUT = 3;

/** How a session has its client send a command. */
export interface SessionCommandOptions extends ProposeOptions, AttemptOptions {
  /** Whether the process lives until the outcome; it does unless given. */
  readonly isAwaited?: boolean;
}

/** What a session needs of its client. */
export interface SessionHost extends Proposer {
  readonly clock: Clock;
  /** Who is ended by a signal. */
  readonly aborts: AbortWatch;
  /** The time for a command unless it has its own. */
  readonly timeoutMs: number;
  propose(command: Uint8Array, options?: SessionCommandOptions): Promise<ProposeOutcome>;
  query(query: Uint8Array, options?: QueryOptions): Promise<QueryOutcome>;
  readonly [openWatch]: WatchOpener;
  /** The session needs no end any more. */
  ended(session: Session): void;
}

/** A command that waits for its turn. */
interface Waiter extends Abortable {
  /** It is its turn, or it need not wait any more. */
  go(): void;
}

/**
 * A session; `RaftClient.openSession` opens it. It keeps itself alive until it is closed,
 * and may stand wherever a client is wanted that proposes and queries.
 *
 * @example Counting once, whatever happens to the connection
 * ```ts
 * import { KeyValueClient } from "raft";
 *
 * await using session = await client.openSession();
 * const { value } = await new KeyValueClient(session).increment("visits", { timeoutMs: 60_000 });
 * ```
 */
export class Session implements Proposer {
  /** The index of the entry that opened it. */
  readonly number: Index;
  readonly #host: SessionHost;
  readonly #intervalMs: number;
  /** The numbers of the commands without outcome, ascending. */
  readonly #unanswered = new Fifo<number>();
  /** Commands beyond those whose answers the cluster keeps, in order. */
  readonly #queue = new Fifo<Waiter>();
  #lastSequence = 0;
  /** Whether the cluster answered a command since the timer fired last. */
  #wasUsed = true;
  #timer: TimerHandle | null = null;
  #end: "expired" | "closed" | null = null;
  #endNote = "";

  /**
   * Creates the session that the entry with index `number` opened, for `RaftClient.openSession`.
   *
   * @ignore
   */
  constructor(
    host: SessionHost,
    options: { readonly number: Index; readonly sessionTimeoutMs: number },
  ) {
    this.#host = host;
    this.number = options.number;
    this.#intervalMs = options.sessionTimeoutMs / KEEP_ALIVES_PER_TIMEOUT;
    this.#arm();
  }

  /** Whether the cluster said that it has forgotten the session: open another one. */
  get isExpired(): boolean {
    return this.#end === "expired";
  }

  /**
   * Has a command applied, once, however often it must be sent until its time runs out. A command
   * that is given up as unknown is never applied after a later one of this session was. Commands
   * that are too many to be under way wait for their turn, in order.
   *
   * @param options A `commandId` must be that of an earlier command of this session.
   * @throws {SessionExpiredError} If the cluster has forgotten the session.
   * @throws {RaftError} Not applied, or unknown: see `applied`.
   */
  async propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    checkOptions(options);
    if (options.commandId !== undefined) {
      // Rejecting a retry with `applied: "no"` would make the caller send the command twice.
      if (this.#hasIssued(options.commandId)) return await this.#send(command, options);
      throw new InvalidRequestError(
        "Cannot use commandId in a session: the session assigns command ids itself",
      );
    }
    this.#checkOpen();
    try {
      if (this.#queue.size === 0 && !this.#isFull) return await this.#sendNext(command, options);
      const taken = takeBytes("the command", command);
      return await this.#sendNext(taken, await this.#turn(options));
    } finally {
      this.#letNextGo();
    }
  }

  /** Whether this is the id of an earlier command of this session. */
  #hasIssued(commandId: Uint8Array): boolean {
    if (!isBytes(commandId) || commandId.length !== COMMAND_ID_BYTES) return false;
    const id = isSessionCommand(commandId) ? readSessionCommandId(commandId) : null;
    return id?.session === this.number && id.sequence >= 1 && id.sequence <= this.#lastSequence;
  }

  /** Whether the cluster would have to keep more answers than it does. */
  get #isFull(): boolean {
    const lowestUnanswered = this.#unanswered.first ?? Infinity;
    return this.#lastSequence + 1 - lowestUnanswered >= SESSION_ANSWERS_MAX;
  }

  /** Waits for the turn of a command; returns its options with what is left of its time. */
  async #turn(options: ProposeOptions): Promise<ProposeOptions> {
    const { clock, aborts } = this.#host;
    const timeoutMs = options.timeoutMs ?? this.#host.timeoutMs;
    const { signal } = options;
    const endMs = clock.nowMs() + timeoutMs;
    if (this.#queue.size >= REQUESTS_QUEUED_MAX) {
      throw new OverloadedError(
        `The session's queue is full with ${this.#queue.size} commands: await responses before ` +
          "you send more",
      );
    }
    if (signal?.aborted !== true) {
      let go = (): void => {};
      const turn = new Promise<void>((resolve) => go = resolve);
      const waiter: Waiter = { go, aborted: go };
      this.#queue.add(waiter);
      if (signal) aborts.add(signal, waiter);
      // Those ahead of it may have far more time.
      const timer = clock.setTimer(go, timeoutMs);
      await turn;
      clock.clearTimer(timer);
      // Not earlier: whoever calls now comes behind it.
      this.#queue.delete(waiter);
      if (signal) aborts.remove(signal, waiter);
    }
    this.#checkOpen();
    if (signal?.aborted === true) throw new AbortedError(signal, "no");
    const leftMs = endMs - clock.nowMs();
    if (leftMs > 0) return { ...options, timeoutMs: leftMs };
    throw new OverloadedError(
      `The command was not sent within ${formatSpan(timeoutMs)} because ${SESSION_ANSWERS_MAX} ` +
        "commands of this session are in progress: increase the timeout, or await responses " +
        "before you send more",
    );
  }

  /** Has the first that waits go on, if there is room; that one does the same for the next. */
  #letNextGo(): void {
    if (!this.#isFull) this.#queue.first?.go();
  }

  async #sendNext(command: Uint8Array, options: ProposeOptions): Promise<ProposeOutcome> {
    const session = this.number;
    const sequence = this.#lastSequence += 1;
    this.#unanswered.add(sequence);
    const lowestUnanswered = this.#unanswered.first ?? sequence;
    const commandId = makeSessionCommandId({ session, sequence, lowestUnanswered });
    const sent = this.#send(command, { ...options, commandId, [reportsAttemptOnly]: true });
    this.#letNextGo();
    try {
      return await sent;
    } finally {
      // Whatever the outcome is, nobody will ask for the answer again.
      this.#unanswered.delete(sequence);
    }
  }

  /** Has a query answered; see {@linkcode Proposer.query}. */
  query(query: Uint8Array, options: QueryOptions = {}): Promise<QueryOutcome> {
    return this.#host.query(query, options);
  }

  /**
   * Has the client tell a watch.
   *
   * @ignore
   */
  [openWatch](reader: WatchReader, options: QueryOptions): OpenWatch {
    return this.#host[openWatch](reader, options);
  }

  /**
   * Closes the session: the cluster forgets it and its answers. Where nobody answers in time it
   * expires by itself.
   */
  async close(options: RequestOptions = {}): Promise<void> {
    tellOfOptions(options, OPTIONS.request);
    if (this.#end !== null) return;
    this.stop();
    await this.#control(SessionControl.close, options).catch(() => {});
  }

  /** Closes it at the end of the block that it was declared in by `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Takes no more commands and does not keep itself alive any more, as the client was closed.
   *
   * @param why What the errors of further commands say.
   * @ignore
   */
  stop(why: string = "The session was closed"): void {
    if (this.#end === null) this.#endNote = why;
    this.#finish("closed");
  }

  #checkOpen(): void {
    if (this.#end === "closed") throw new ShutdownError(this.#endNote);
    if (this.#end !== "expired") return;
    throw new SessionExpiredError("The session has expired: the command was not sent", "no");
  }

  async #send(command: Uint8Array, options: SessionCommandOptions): Promise<ProposeOutcome> {
    try {
      const outcome = await this.#host.propose(command, options);
      this.#wasUsed = true;
      return outcome;
    } catch (error) {
      if (error instanceof SessionExpiredError) this.#finish("expired");
      throw error;
    }
  }

  #control(control: SessionControl, options: SessionCommandOptions): Promise<ProposeOutcome> {
    const id = { session: this.number, sequence: 0, lowestUnanswered: 0 };
    const commandId = makeSessionCommandId(id);
    return this.#send(Uint8Array.of(control), { ...options, commandId });
  }

  #finish(end: "expired" | "closed"): void {
    if (this.#end !== null) return;
    this.#end = end;
    if (this.#timer !== null) this.#host.clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#host.ended(this);
    for (const waiter of this.#queue.toArray()) waiter.go();
  }

  #arm(): void {
    this.#timer = this.#host.clock.setTimer(() => {
      this.#arm();
      const wasUsed = this.#wasUsed;
      this.#wasUsed = false;
      if (wasUsed) return;
      // One that fails is followed by the next; that the session expired was noted.
      const options = { timeoutMs: this.#intervalMs, isAwaited: false };
      this.#control(SessionControl.keepAlive, options).catch(() => {});
    }, this.#intervalMs);
    this.#host.clock.unref?.(this.#timer);
  }
}
