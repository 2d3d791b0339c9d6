/**
 * Client sessions. A command of a session is applied only once, however late it is retried, even
 * across leader changes, restarts and snapshots. Outside a session, the cluster deduplicates a
 * command for only 15 minutes of log time.
 *
 * Each command has a sequence number, and also carries the lowest sequence number that still awaits
 * its response. The cluster therefore caches each result exactly as long as the client may need it.
 *
 * @module
 */
import { checkOptions, copyBytes, isBytes } from "../base/checks.ts";
import {
  AbortedError,
  InvalidRequestError,
  OverloadedError,
  SessionExpiredError,
  ShutdownError,
} from "../base/errors.ts";
import { REQUESTS_QUEUED_MAX, SESSION_RESULTS_MAX } from "../base/limits.ts";
import type { Clock, TimerHandle } from "../base/runtime/runtime.ts";
import {
  COMMAND_ID_BYTES,
  isSessionCommand,
  makeSessionCommandId,
  readSessionCommandId,
  SessionControl,
} from "../wire/messages/command_id.ts";
import type { Index } from "../base/types.ts";
import type { QueryOutcome } from "../wire/messages/client_messages.ts";
import { OPTIONS, warnAboutOptions } from "./known_options.ts";
import type { Abortable, AbortWatch } from "./pending/abort_watch.ts";
import { Fifo } from "../base/collections/fifo.ts";
import { formatElapsed } from "./pending/request_report.ts";
import type {
  ProposeOptions,
  ProposeOutcome,
  Proposer,
  QueryOptions,
  RequestOptions,
} from "./proposer.ts";
import { type AttemptOptions, reportsAttemptOnly } from "./retry_error.ts";
import { type OpenWatch, openWatch, type WatchOpener, type WatchReader } from "./watch_opener.ts";

const KEEP_ALIVES_PER_TIMEOUT = 3;

export interface SessionCommandOptions extends ProposeOptions, AttemptOptions {
  /** If true, the pending command keeps the process alive. Default: true. */
  readonly isAwaited?: boolean;
}

/** The services that the client provides to its sessions. */
export interface SessionHost extends Proposer {
  readonly clock: Clock;
  readonly aborts: AbortWatch;
  /** The default timeout of a command. */
  readonly timeoutMs: number;
  propose(command: Uint8Array, options?: SessionCommandOptions): Promise<ProposeOutcome>;
  query(query: Uint8Array, options?: QueryOptions): Promise<QueryOutcome>;
  readonly [openWatch]: WatchOpener;
  /** Called after the session has closed or expired. */
  ended(session: Session): void;
}

interface Waiter extends Abortable {
  /** Wakes the command because it may be sent, has timed out, or the session has ended. */
  wake(): void;
}

/**
 * A client session, opened by `RaftClient.openSession`. It sends keep-alives until it is closed.
 * You can use it instead of a client wherever a {@linkcode Proposer} is expected.
 *
 * @example Increment exactly once, even if the connection fails
 * ```ts
 * import { KeyValueClient } from "raft";
 *
 * await using session = await client.openSession();
 * const { value } = await new KeyValueClient(session).increment("visits", { timeoutMs: 60_000 });
 * ```
 */
export class Session implements Proposer {
  /** The session id, which is the index of the log entry that opened the session. */
  readonly number: Index;
  readonly #host: SessionHost;
  readonly #keepAliveIntervalMs: number;
  /** The sequence numbers of the pending commands, in ascending order. */
  readonly #pendingSequences = new Fifo<number>();
  /**
   * Commands wait here because the cluster caches only `SESSION_RESULTS_MAX` results per session.
   */
  readonly #waitingCommands = new Fifo<Waiter>();
  #lastSequence = 0;
  /** True if a command has succeeded since the keep-alive timer last fired. */
  #wasUsedThisInterval = true;
  #keepAliveTimer: TimerHandle | null = null;
  #endReason: "expired" | "closed" | null = null;
  #endMessage = "";

  /**
   * Wraps a session that the cluster has opened.
   *
   * @ignore
   */
  constructor(
    host: SessionHost,
    options: { readonly number: Index; readonly sessionTimeoutMs: number },
  ) {
    this.#host = host;
    this.number = options.number;
    this.#keepAliveIntervalMs = options.sessionTimeoutMs / KEEP_ALIVES_PER_TIMEOUT;
    this.#scheduleKeepAlive();
  }

  /** True if the cluster has reported that the session expired. Open a new session to continue. */
  get isExpired(): boolean {
    return this.#endReason === "expired";
  }

  /**
   * Proposes a command and retries it until the timeout. The cluster applies the command at most
   * once. A command that fails with an unknown outcome is never applied after a later command of
   * this session. If too many commands are in flight, further commands are queued in order.
   *
   * @param options If `commandId` is set, it must be the id of an earlier command of this session.
   * @throws {SessionExpiredError} If the session has expired.
   * @throws {RaftError} If the command failed or its outcome is unknown. See `applied`.
   */
  async propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    checkOptions(options);
    if (options.idempotencyKey !== undefined) {
      throw new InvalidRequestError(
        "Cannot use idempotencyKey in a session, because the session assigns command ids itself: " +
          "send this command through the RaftClient or the Raft node",
      );
    }
    if (options.commandId !== undefined) {
      // Rejecting a retry with `applied: "no"` would make the caller send the command twice.
      if (this.#hasIssuedCommandId(options.commandId)) return await this.#send(command, options);
      throw new InvalidRequestError(
        "Cannot use commandId in a session: the session assigns command ids itself",
      );
    }
    this.#checkOpen();
    try {
      if (this.#waitingCommands.size === 0 && !this.#isWindowFull) {
        return await this.#sendWithNextSequence(command, options);
      }
      const taken = copyBytes("the command", command);
      return await this.#sendWithNextSequence(taken, await this.#waitInQueue(options));
    } finally {
      this.#wakeNextCommand();
    }
  }

  #hasIssuedCommandId(commandId: Uint8Array): boolean {
    if (!isBytes(commandId) || commandId.length !== COMMAND_ID_BYTES) return false;
    const id = isSessionCommand(commandId) ? readSessionCommandId(commandId) : null;
    return id?.session === this.number && id.sequence >= 1 && id.sequence <= this.#lastSequence;
  }

  get #isWindowFull(): boolean {
    const lowestUnanswered = this.#pendingSequences.first ?? Infinity;
    return this.#lastSequence + 1 - lowestUnanswered >= SESSION_RESULTS_MAX;
  }

  /** Waits in the queue. Returns the command's options with the remaining timeout. */
  async #waitInQueue(options: ProposeOptions): Promise<ProposeOptions> {
    const { clock, aborts } = this.#host;
    const timeoutMs = options.timeoutMs ?? this.#host.timeoutMs;
    const { signal } = options;
    const endMs = clock.nowMs() + timeoutMs;
    if (this.#waitingCommands.size >= REQUESTS_QUEUED_MAX) {
      throw new OverloadedError(
        `The session's queue is full with ${this.#waitingCommands.size} commands: await responses before ` +
          "you send more",
      );
    }
    if (signal?.aborted !== true) {
      const { promise: turn, resolve: wake } = Promise.withResolvers<void>();
      const waiter: Waiter = { wake, aborted: () => wake() };
      this.#waitingCommands.add(waiter);
      if (signal) aborts.add(signal, waiter);
      // Each waiter needs its own timer, because the commands ahead may have longer timeouts.
      const timer = clock.setTimer(wake, timeoutMs);
      await turn;
      clock.clearTimer(timer);
      // Leave the queue only now, so that a new command cannot overtake this one while it wakes up.
      this.#waitingCommands.delete(waiter);
      if (signal) aborts.remove(signal, waiter);
    }
    this.#checkOpen();
    if (signal?.aborted === true) throw new AbortedError(signal, "no");
    const leftMs = endMs - clock.nowMs();
    if (leftMs > 0) return { ...options, timeoutMs: leftMs };
    const timeoutText = formatElapsed(timeoutMs);
    throw new OverloadedError(
      `The command was not sent within ${timeoutText} because ${SESSION_RESULTS_MAX} ` +
        "commands of this session are in progress: increase the timeout, or await responses " +
        "before you send more",
    );
  }

  /** Wakes the first queued command if there is capacity. That command then wakes the next one. */
  #wakeNextCommand(): void {
    if (!this.#isWindowFull) this.#waitingCommands.first?.wake();
  }

  async #sendWithNextSequence(
    command: Uint8Array,
    options: ProposeOptions,
  ): Promise<ProposeOutcome> {
    const session = this.number;
    const sequence = this.#lastSequence += 1;
    this.#pendingSequences.add(sequence);
    const lowestUnanswered = this.#pendingSequences.first ?? sequence;
    const commandId = makeSessionCommandId({ session, sequence, lowestUnanswered });
    const sent = this.#send(command, { ...options, commandId, [reportsAttemptOnly]: true });
    this.#wakeNextCommand();
    try {
      return await sent;
    } finally {
      // Whatever the outcome, the cluster may now drop the cached result.
      this.#pendingSequences.delete(sequence);
    }
  }

  /** Runs a read-only query. See {@linkcode Proposer.query}. */
  query(query: Uint8Array, options: QueryOptions = {}): Promise<QueryOutcome> {
    return this.#host.query(query, options);
  }

  /**
   * Starts a watch through the session's client.
   *
   * @ignore
   */
  [openWatch](reader: WatchReader, options: QueryOptions): OpenWatch {
    return this.#host[openWatch](reader, options);
  }

  /**
   * Closes the session, so that the cluster drops it and its cached results. If the cluster does
   * not respond in time, the session expires later.
   */
  async close(options: RequestOptions = {}): Promise<void> {
    warnAboutOptions(options, OPTIONS.request);
    if (this.#endReason !== null) return;
    this.stop();
    await this.#sendControlCommand(SessionControl.close, options).catch(() => {});
  }

  /** Closes the session at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Ends the session locally, without notifying the cluster.
   *
   * @param why The error message for further commands.
   *
   * @ignore
   */
  stop(why: string = "The session was closed"): void {
    if (this.#endReason === null) this.#endMessage = why;
    this.#endSession("closed");
  }

  #checkOpen(): void {
    if (this.#endReason === "closed") throw new ShutdownError(this.#endMessage);
    if (this.#endReason !== "expired") return;
    throw new SessionExpiredError("The session has expired: the command was not sent", "no");
  }

  async #send(command: Uint8Array, options: SessionCommandOptions): Promise<ProposeOutcome> {
    try {
      const outcome = await this.#host.propose(command, options);
      this.#wasUsedThisInterval = true;
      return outcome;
    } catch (error) {
      if (error instanceof SessionExpiredError) this.#endSession("expired");
      throw error;
    }
  }

  #sendControlCommand(
    control: SessionControl,
    options: SessionCommandOptions,
  ): Promise<ProposeOutcome> {
    const id = { session: this.number, sequence: 0, lowestUnanswered: 0 };
    const commandId = makeSessionCommandId(id);
    return this.#send(Uint8Array.of(control), { ...options, commandId });
  }

  #endSession(end: "expired" | "closed"): void {
    if (this.#endReason !== null) return;
    this.#endReason = end;
    if (this.#keepAliveTimer !== null) this.#host.clock.clearTimer(this.#keepAliveTimer);
    this.#keepAliveTimer = null;
    this.#host.ended(this);
    for (const waiter of this.#waitingCommands.toArray()) waiter.wake();
  }

  #scheduleKeepAlive(): void {
    this.#keepAliveTimer = this.#host.clock.setTimer(() => {
      this.#scheduleKeepAlive();
      const wasUsed = this.#wasUsedThisInterval;
      this.#wasUsedThisInterval = false;
      if (wasUsed) return;
      // The next keep-alive acts as the retry, and `#send` handles an expired session.
      const options = { timeoutMs: this.#keepAliveIntervalMs, isAwaited: false };
      this.#sendControlCommand(SessionControl.keepAlive, options).catch(() => {});
    }, this.#keepAliveIntervalMs);
    this.#host.clock.unref?.(this.#keepAliveTimer);
  }
}
