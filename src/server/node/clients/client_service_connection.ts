/**
 * One client on a node: requests in, answers out, in any order.
 *
 * Nothing is allocated for an answer: it is encoded from an object that the connection reuses,
 * into a buffer that one socket write empties, with the last answer that the client waits for, or
 * else at the end of the turn.
 *
 * What a client can cost is bounded. More than CLIENT_REQUESTS_MAX unanswered requests, or what
 * comes behind CLIENT_REQUEST_BYTES_MAX of them, are refused as overload. While more than
 * WATCH_UNREAD_BYTES_MAX wait to be sent, what its watches find stays in the history of the state
 * machine. While more than {@linkcode PAUSE_BYTES} of answers wait to be sent, nothing more is
 * read. Reads that were taken before and would add to more than {@linkcode REFUSE_READS_BYTES} are
 * answered as overload. Beyond WRITE_BUFFER_BYTES_MAX the client is cut off.
 *
 * A query of a custom state machine can block the process, which then looks dead to the client. So a
 * query notice is written first: see wire/messages/query_notice.ts.
 *
 * A client that is dismissed gets the answers that are under way, and no others. Two errors for
 * request 0 say so, which older clients pass over: after the first, with `applied` unknown, it asks
 * and watches on another connection; the last, with `applied` no, says that what has no answer was
 * not taken.
 *
 * @module
 */
import { commandWords } from "../../../base/advice.ts";
import { splitAtPort } from "../../../base/address.ts";
import { assert } from "../../../base/assert.ts";
import type {
  ProposalSink,
  QuerySink,
  Requests,
  WatchSink,
} from "../../../core/driver/requests/requests.ts";
import type { WatchLine } from "../../../core/driver/requests/unread_news.ts";
import {
  AnswerForgottenError,
  DeniedError,
  InternalError,
  NotLeaderError,
  OverloadedError,
  ProtocolError,
  RaftError,
  RefusedError,
  saidOf,
  ShutdownError,
  TooLargeError,
} from "../../../base/errors.ts";
import {
  CLIENT_REQUEST_BYTES_MAX,
  CLIENT_REQUESTS_MAX,
  EVENTS_WAIT_MS_MAX,
  EXPIRED_PATIENCE_MS,
  FRAME_BYTES_MAX,
  WATCH_UNREAD_BYTES_MAX,
  WRITE_BUFFER_BYTES_MAX,
} from "../../../base/limits.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import { codedReasonOf } from "../../../base/reason_codes.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  TimerHandle,
} from "../../../base/runtime/runtime.ts";
import type { NamedWatch } from "../../../core/state_machine/machine_watches.ts";
import type { Hello } from "../../../core/wire/messages/hello.ts";
import { ByteBuilder } from "../../../core/wire/format/byte_builder.ts";
import { FrameDecoder } from "../../../core/wire/format/frame.ts";
import {
  decodeClientMessage,
  writeClientMessage,
} from "../../../core/wire/messages/client_codec.ts";
import {
  type AdminAnswer,
  type AdminRequest,
  type BackupAnswer,
  type ClientMessage,
  type ErrorAnswer,
  type EventsAnswer,
  type EventsRequest,
  EVERY_WATCH,
  type ProposalOutcome,
  type ProposeAnswer,
  type ProposeRequest,
  type QueryAnswer,
  type QueryOutcome,
  type QueryRequest,
  type ReadBlackBoxRequest,
  type RetireAnswer,
  type RetireRequest,
} from "../../../core/wire/messages/client_messages.ts";
import { queryNotice } from "../../../core/wire/messages/query_notice.ts";
import { describeReceiveFailure } from "../../../core/wire/receive_failure.ts";
import type { Holder } from "../port/memory_limit.ts";
import type { ClientJudge } from "./access_control.ts";
import { BackupSession } from "./backup_session.ts";
import { errorCodeOf, snapshotError } from "./error_code.ts";
import { ForwardedError, type LeaderRequests } from "./forwarder.ts";

/** Above this many bytes of answers that wait to be sent, no requests are read. */
export const PAUSE_BYTES: number = WRITE_BUFFER_BYTES_MAX / 4;

/** Below this many bytes, requests are read again. */
const RESUME_BYTES: number = WRITE_BUFFER_BYTES_MAX / 8;

/** Above this many bytes, reads that were taken before are refused. */
export const REFUSE_READS_BYTES: number = WRITE_BUFFER_BYTES_MAX / 2;

/** The largest answer of a state machine that fits into a frame with what surrounds it. */
const RESULT_BYTES_MAX: number = FRAME_BYTES_MAX - 1024;

/** Shorter commands are not weighed: as many as may be unanswered have a few MiB. */
const HEAVY_COMMAND_BYTES = 1024;

/** Answers are written before the end of the turn when so many bytes of them stand ready. */
const FLUSH_BYTES = 1024 * 1024;
/** News of watches sooner: what was written as soon as it came needs no memory of its own. */
const FLUSH_NEWS_BYTES = 32 * 1024;

/** A type whose fields can be set. */
type Mutable<Type> = { -readonly [Key in keyof Type]: Type[Key] };

const NOTHING = new Uint8Array(0);

/** Where so much of a request has come and the rest has not, the client is shown life. */
const LARGE_REQUEST_BYTES = 64 * 1024;
/** How often, in milliseconds: a client doubts a node that is silent for a second. */
const SHOW_LIFE_MS = 250;

/** How often is looked whether a client that is dismissed has all its answers, in milliseconds. */
const DISMISSED_CHECK_MS = 10;

/** What only operators do, for the error of others. */
const MANAGED = { transferLeadership: "leadership", triggerSnapshot: "snapshots" } as const;

/** What a connection is made of. */
export interface ClientServiceConnectionOptions {
  readonly stream: ByteStream;
  readonly clock: Clock;
  readonly node: Requests;
  /** The node itself, or its forwarder if the client asked for forwarding. */
  readonly leaderRequests: LeaderRequests;
  /** Takes what the client is refused as it meets a limit. */
  readonly limitReports: LimitReports;
  /** The name in the client's certificate; null for none. */
  readonly callerName: string | null;
  /** Says what the client may not do; null for one who may do everything. */
  readonly judge: ClientJudge | null;
  /** Retires the node; such requests are refused unless given. */
  readonly retire?: ((request: RetireRequest) => Promise<RetireAnswer>) | undefined;
  /** What the client can read and apply, by its hello. */
  readonly program: Pick<Hello, "formatMax" | "machineVersions">;
  /** Whether the client knows that an answer to request 0 answers nothing. */
  readonly isShownLife: boolean;
  /** Whether it knows an answer that is for all of its watches; it does not unless given. */
  readonly isToldForAll?: boolean;
  /** Much of a request has come and not its end, or much of an answer is not read. */
  readonly holdsMuch: () => void;
  /** Reading stopped; the owner calls `resumeIfDrained` from time to time. */
  readonly paused: (connection: ClientServiceConnection) => void;
  /** The connection is over, once; `complaint` says what the client did wrong, if anything. */
  readonly closed: (connection: ClientServiceConnection, complaint: string | null) => void;
}

/** The node's side of one client. */
export class ClientServiceConnection
  implements ByteStreamHandler, ProposalSink, QuerySink, WatchSink, Holder {
  /** Asked by the node. */
  readonly judge: ClientJudge | null;
  readonly #options: ClientServiceConnectionOptions;
  readonly #stream: ByteStream;
  readonly #node: Requests;
  readonly #leader: LeaderRequests;
  readonly #decoder = new FrameDecoder();
  readonly #builder = new ByteBuilder();
  readonly #backup: BackupSession;
  readonly #proposeAnswer: Mutable<ProposeAnswer> = {
    type: "proposeAnswer",
    requestId: 0,
    index: 0,
    term: 0,
    duplicate: false,
    result: NOTHING,
  };
  readonly #queryAnswer: Mutable<QueryAnswer> = {
    type: "queryAnswer",
    requestId: 0,
    servedBy: 0,
    index: 0,
    ageMs: 0,
    result: NOTHING,
  };
  readonly #flushDeferred = (): void => {
    this.#isFlushScheduled = false;
    this.#flush();
  };
  /** Whose share of what all clients have its requests count for; see {@linkcode WatchSink}. */
  readonly clientName: string | undefined;
  #unansweredCount = 0;
  /** The bytes of long commands that are unanswered, by request. */
  readonly #heavy = new Map<number, number>();
  #heavyBytes = 0;
  /** Requests are being taken: those that are answered at once share a write. */
  #isTaking = false;
  #isFlushScheduled = false;
  #isPaused = false;
  #isClosed = false;
  #shownLifeAtMs = -Infinity;
  /** True if the last message written to the stream is a query notice. */
  #isNoticeLast = false;
  /** What requests are refused with once the client is dismissed; null before. */
  #dismissal: ShutdownError | null = null;
  #dismissedTimer: TimerHandle | null = null;
  /** How many of the unanswered requests wait for events: those are not under way. */
  #eventWaitsCount = 0;

  /** Creates the connection of a client whose hello was accepted. */
  constructor(options: ClientServiceConnectionOptions) {
    this.judge = options.judge;
    this.#options = options;
    this.#stream = options.stream;
    this.#node = options.node;
    this.#leader = options.leaderRequests;
    // A program that asks its own node has no address.
    this.clientName = options.callerName || splitAtPort(options.stream.remoteAddress)?.host;
    this.#backup = new BackupSession(options.node);
  }

  /** `HOST:PORT` of the client. */
  get remoteAddress(): string {
    return this.#stream.remoteAddress;
  }

  /** Bytes arrived. */
  data(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    this.#decoder.push(chunk);
    this.#handleFrames();
    if (this.#decoder.partialBytes < LARGE_REQUEST_BYTES) return;
    this.#options.holdsMuch();
    this.#showLife();
  }

  /** See {@linkcode Holder}, as for the next one. */
  get heldBytes(): number {
    // A frame that goes on has up to twice the room that it needs so far.
    const { partialBytes } = this.#decoder;
    return 2 * partialBytes + this.#heavyBytes + this.#stream.writeBufferedBytes;
  }

  cut(): void {
    this.#end(null);
    this.#stream.destroy();
  }

  /** The client is gone; answers that are still to come are dropped. */
  closed(_error: Error | null): void {
    this.#end(null);
  }

  /** Sends what is answered, then closes. */
  close(): void {
    if (this.#isClosed) return;
    this.#flush();
    this.#stream.close();
    this.#end(null);
  }

  /**
   * Takes no further request, ends the watches, and closes once all answers are sent. Without a
   * `complaint` it is for no fault of the client's.
   */
  dismiss(reason: string, complaint: string | null = reason): void {
    if (this.#isClosed || this.#dismissal !== null) return;
    const { clock } = this.#options;
    this.#dismissal = new ShutdownError(`Closing the connection: ${reason}`);
    this.#tellDismissed("unknown");
    this.#node.cancelWatch(this, null);
    const endMs = clock.nowMs() + EXPIRED_PATIENCE_MS;
    const look = (): void => {
      const isAnswered = this.#unansweredCount === this.#eventWaitsCount;
      const isDone = isAnswered && this.unreadBytes === 0 && !this.#backup.isUnderWay;
      if (!isDone && clock.nowMs() < endMs) {
        this.#dismissedTimer = clock.setTimer(look, DISMISSED_CHECK_MS);
        return;
      }
      if (isAnswered) this.#tellDismissed("no");
      this.#flush();
      this.#stream.close();
      this.#end(complaint);
    };
    look();
  }

  #tellDismissed(applied: "unknown" | "no"): void {
    if (!this.#options.isShownLife) return;
    writeClientMessage(this.#builder, { ...this.#errorAnswer(0, this.#dismissal!), applied });
    this.#flushSoon();
  }

  /** Reads again if the client has read enough; otherwise reports `paused` again. */
  resumeIfDrained(): void {
    if (this.#isClosed || !this.#isPaused) return;
    if (this.#stream.writeBufferedBytes > RESUME_BYTES) {
      this.#options.paused(this);
      return;
    }
    this.#isPaused = false;
    this.#handleFrames();
    // Requests that were held back may have filled the buffer again.
    if (!this.#isPaused && !this.#isClosed) this.#stream.resume();
  }

  /** A command of this client was applied: its answer goes out with the next write. */
  proposalApplied(requestId: number, outcome: ProposalOutcome): void {
    this.#unansweredCount--;
    if (this.#heavyBytes > 0) this.#forgetHeavy(requestId);
    if (this.#isClosed) return;
    if (outcome.result.length > RESULT_BYTES_MAX) {
      this.#writeError(requestId, new AnswerForgottenError(`Applied, but ${tooLarge(outcome)}`));
      return;
    }
    const answer = this.#proposeAnswer;
    answer.requestId = requestId;
    answer.index = outcome.index;
    answer.term = outcome.term;
    answer.duplicate = outcome.duplicate;
    answer.result = outcome.result;
    writeClientMessage(this.#builder, answer);
    answer.result = NOTHING;
    this.#scheduleFlush();
  }

  /** A command has no normal answer: the client is told what is known of it. */
  proposalFailed(requestId: number, error: RaftError): void {
    this.#unansweredCount--;
    if (this.#heavyBytes > 0) this.#forgetHeavy(requestId);
    this.#writeError(requestId, error);
  }

  /** Sends a query notice. Queries that run back to back share one. */
  beforeBlockingQuery(): boolean {
    if (this.#options.isShownLife && !this.#isNoticeLast && !this.#isClosed) {
      writeClientMessage(this.#builder, queryNotice(this.#node.nodeId));
      this.#flush();
      this.#isNoticeLast = true;
    }
    return !this.#isClosed;
  }

  /** A query was answered. A client that does not read gets large answers as overload. */
  queryAnswered(requestId: number, outcome: QueryOutcome<Uint8Array>): void {
    this.#unansweredCount--;
    if (this.#isClosed) return;
    if (outcome.result.length > RESULT_BYTES_MAX) {
      this.#writeError(
        requestId,
        new TooLargeError(`Cannot send the response: ${tooLarge(outcome)}`, {
          fix: ["request less data at once"],
        }),
      );
      return;
    }
    const waitingBytes = this.#stream.writeBufferedBytes + this.#builder.length;
    if (waitingBytes + outcome.result.length > REFUSE_READS_BYTES && waitingBytes > 0) {
      const message = `Cannot send the response yet: this client has not read ${waitingBytes} ` +
        "bytes of earlier responses";
      this.#writeError(requestId, new OverloadedError(message));
      return;
    }
    const answer = this.#queryAnswer;
    answer.requestId = requestId;
    answer.servedBy = outcome.servedBy;
    answer.index = outcome.index;
    answer.ageMs = outcome.ageMs;
    answer.result = outcome.result;
    writeClientMessage(this.#builder, answer);
    answer.result = NOTHING;
    this.#scheduleFlush();
  }

  /** A query was not answered. */
  queryFailed(requestId: number, error: RaftError): void {
    this.#unansweredCount--;
    this.#writeError(requestId, error);
  }

  /** Whether the client reads what its watches find. */
  get takesMore(): boolean {
    return this.unreadBytes < WATCH_UNREAD_BYTES_MAX;
  }

  /** See {@linkcode WatchSink}. */
  get line(): WatchLine {
    return this;
  }

  /** See {@linkcode WatchLine}. */
  get unreadBytes(): number {
    return this.#isClosed ? 0 : this.#stream.writeBufferedBytes + this.#builder.length;
  }

  /** Some watches of this client have something to tell. */
  watchTold(watches: readonly NamedWatch[], result: Uint8Array): void {
    const [first, ...others] = watches;
    if (this.#isClosed || first === undefined) return;
    writeClientMessage(this.#builder, {
      type: "watchAnswer",
      requestId: first.requestId,
      servedBy: this.#node.nodeId,
      others: others.map(({ requestId }) => requestId),
      result,
    });
    if (this.#builder.length >= FLUSH_NEWS_BYTES) this.#flush();
    else this.#flushSoon();
  }

  /** All watches are told how far they are. */
  watchesTold(result: Uint8Array): boolean {
    if (this.#options.isToldForAll !== true) return false;
    this.watchTold([{ requestId: EVERY_WATCH }], result);
    return true;
  }

  /** A watch has ended. */
  watchFailed(requestId: number, error: RaftError): void {
    this.#writeError(requestId, error);
  }

  /**
   * A large request takes long on a slow line, and so does whatever its client asks behind it to
   * see whether this node is there: an answer to nothing tells that it is.
   */
  #showLife(): void {
    const { clock, isShownLife } = this.#options;
    if (!isShownLife || this.#isClosed) return;
    const nowMs = clock.nowMs();
    if (nowMs - this.#shownLifeAtMs < SHOW_LIFE_MS) return;
    this.#shownLifeAtMs = nowMs;
    const answer = { requestId: 0, servedBy: 0, index: 0, ageMs: 0, result: NOTHING };
    writeClientMessage(this.#builder, { type: "queryAnswer", ...answer });
    this.#scheduleFlush();
  }

  #handleFrames(): void {
    this.#isTaking = true;
    try {
      while (!this.#isPaused && !this.#isClosed) {
        const frame = this.#decoder.next();
        if (frame === null) return;
        this.#handle(decodeClientMessage(frame));
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#cutOff(describeReceiveFailure(error));
    } finally {
      this.#isTaking = false;
    }
  }

  #handle(message: ClientMessage): void {
    if (this.#dismissal !== null && "requestId" in message) {
      if (message.type === "cancelWatch") return;
      // The pieces of a snapshot that was opened are one answer.
      const isUnderWay = message.type === "readSnapshot" && this.#backup.isUnderWay;
      if (!isUnderWay) return this.#writeError(message.requestId, this.#dismissal);
    }
    switch (message.type) {
      case "propose":
        return this.#propose(message);
      case "query":
        return this.#query(message);
      case "watch":
        return this.#node.watchTo(message.watch, message, this, message.requestId);
      case "cancelWatch":
        return this.#node.cancelWatch(this, message.requestId);
      case "events":
        return this.#administer(message.requestId, () => this.#tellEvents(message));
      case "readBlackBox":
        return this.#tellBlackBox(message);
      case "status":
      case "activity":
        writeClientMessage(this.#builder, {
          ...this.#node.status(),
          activity: message.type === "activity" ? this.#node.activity() : null,
          type: "statusAnswer",
          requestId: message.requestId,
        });
        return this.#scheduleFlush();
      case "changeMembership":
        return this.#administer(
          message.requestId,
          () => this.#perform(message),
          this.judge?.membershipError(message.changes),
        );
      case "transferLeadership":
      case "triggerSnapshot":
        return this.#administer(
          message.requestId,
          () => this.#perform(message),
          this.judge?.operatorError(MANAGED[message.type]),
        );
      case "retire":
        return this.#retire(message);
      case "openSnapshot":
        return this.#serveBackup(message, () => this.#backup.open(message));
      case "openRecording":
        return this.#serveBackup(message, () => this.#backup.openRecording(message));
      case "readEntries":
        return this.#serveBackup(message, () => this.#backup.readEntries(message));
      case "readSnapshot":
        return this.#serveBackup(message, () => this.#backup.read(message));
      default:
        throw new ProtocolError(
          `Unexpected "${message.type}" message from a client: expected a request`,
        );
    }
  }

  #propose(request: ProposeRequest): void {
    const { requestId, commandId, command } = request;
    if (!this.#admit(requestId)) return;
    if (command.length >= HEAVY_COMMAND_BYTES && !this.#admitHeavy(requestId, command)) return;
    this.#leader.proposeTo(this.judge?.ownId(commandId) ?? commandId, command, this, requestId);
  }

  #admitHeavy(requestId: number, { length }: Uint8Array): boolean {
    if (this.#heavyBytes > CLIENT_REQUEST_BYTES_MAX) {
      const reason = `${this.#heavyBytes} bytes of commands are in flight on this connection, ` +
        `and the limit is ${CLIENT_REQUEST_BYTES_MAX}`;
      const fix = "wait for responses before sending more";
      const client = this.clientName ?? "";
      this.#options.limitReports.refused("bytes_in_flight", { client, reason, fix });
      this.proposalFailed(requestId, new OverloadedError(`${reason}: ${fix}`));
      return false;
    }
    this.#forgetHeavy(requestId);
    this.#heavy.set(requestId, length);
    this.#heavyBytes += length;
    return true;
  }

  #forgetHeavy(requestId: number): void {
    const bytes = this.#heavy.get(requestId);
    if (bytes === undefined) return;
    this.#heavy.delete(requestId);
    this.#heavyBytes -= bytes;
  }

  #query(request: QueryRequest): void {
    if (!this.#admit(request.requestId)) return;
    this.#node.queryTo(request.query, request, this, request.requestId);
  }

  /**
   * Does what the client may do unless there is an error for it. What operators ask for is rare:
   * here a promise a request costs nothing that counts.
   */
  #administer(
    requestId: number,
    perform: () => Promise<AdminAnswer | BackupAnswer | EventsAnswer | RetireAnswer>,
    denied: DeniedError | null = null,
  ): void {
    if (denied !== null) return this.#writeError(requestId, denied);
    if (!this.#admit(requestId)) return;
    perform().then((answer) => {
      this.#unansweredCount--;
      if (this.#isClosed) return;
      writeClientMessage(this.#builder, answer);
      this.#scheduleFlush();
    }, (error) => {
      this.#unansweredCount--;
      if (error instanceof RaftError) return this.#writeError(requestId, error);
      // A defect: the client is told, and it must not go unnoticed here.
      this.#writeError(requestId, new InternalError(String(error), "unknown"));
      throw error;
    });
  }

  /** Each request checks the access rules again, because they may change during a download. */
  #serveBackup(request: { requestId: number }, perform: () => Promise<BackupAnswer>): void {
    this.#administer(request.requestId, perform, this.judge?.snapshotError());
  }

  #retire(request: RetireRequest): void {
    const { requestId } = request;
    const { retire } = this.#options;
    if (retire === undefined) {
      return this.#writeError(requestId, new RefusedError("This node cannot be retired", []));
    }
    this.#administer(requestId, () => retire(request), this.judge?.operatorError("the membership"));
  }

  async #tellEvents({ requestId, after, waitMs }: EventsRequest): Promise<EventsAnswer> {
    const node = this.#node;
    this.#eventWaitsCount++;
    try {
      const events = await node.eventsSince(after, Math.min(waitMs, EVENTS_WAIT_MS_MAX));
      if (this.#dismissal !== null) throw this.#dismissal;
      return { type: "eventsAnswer", requestId, nodeId: node.nodeId, events };
    } finally {
      this.#eventWaitsCount--;
    }
  }

  /** Answered at once, so that a client which asks much and reads nothing is paused in time. */
  #tellBlackBox({ requestId, fromStretch }: ReadBlackBoxRequest): void {
    const { bytes, nextStretch } = this.#node.readBlackBox(fromStretch);
    if (bytes.length > RESULT_BYTES_MAX) {
      const message = `Cannot send ${bytes.length} bytes at once: the limit is ${RESULT_BYTES_MAX}`;
      return this.#writeError(requestId, new TooLargeError(message));
    }
    writeClientMessage(this.#builder, { type: "blackBoxData", requestId, nextStretch, bytes });
    this.#scheduleFlush();
  }

  async #perform(request: AdminRequest): Promise<AdminAnswer> {
    const { requestId } = request;
    switch (request.type) {
      case "changeMembership": {
        // Only a node that joins names its data directory: the leader must know what it can read.
        const isJoining = request.changes.some(({ instanceId }) => instanceId !== "");
        const { formatMax, machineVersions } = this.#options.program;
        const outcome = await this.#leader.changeMembership(
          isJoining ? { ...request, formatMax, machineVersions } : request,
        );
        return { type: "membershipAnswer", requestId, ...outcome };
      }
      case "transferLeadership": {
        const target = request.target === 0 ? null : request.target;
        const { leaderId, term } = await this.#leader.transferLeadership(target);
        return { type: "transferAnswer", requestId, leaderId, term };
      }
      case "triggerSnapshot": {
        const { nodeId } = this.#node;
        const { meta } = await this.#node.triggerSnapshot().catch((error) => {
          throw snapshotError(error, nodeId);
        });
        return { type: "snapshotAnswer", requestId, index: meta.lastIncludedIndex };
      }
    }
  }

  #admit(requestId: number): boolean {
    if (this.#unansweredCount < CLIENT_REQUESTS_MAX) {
      this.#unansweredCount++;
      return true;
    }
    const message =
      `This connection has reached the limit of ${CLIENT_REQUESTS_MAX} requests in flight`;
    this.#writeError(requestId, new OverloadedError(message));
    return false;
  }

  #writeError(requestId: number, error: RaftError): void {
    if (this.#isClosed) return;
    writeClientMessage(this.#builder, this.#errorAnswer(requestId, error));
    this.#scheduleFlush();
  }

  #errorAnswer(requestId: number, error: RaftError): ErrorAnswer {
    if (error instanceof ForwardedError) return { ...error.answer, requestId };
    const hint = error instanceof NotLeaderError
      ? { id: error.leaderId ?? 0, address: error.leaderAddress ?? "" }
      : this.#node.leader;
    const said = saidOf(error);
    return {
      type: "errorAnswer",
      requestId,
      code: errorCodeOf(error),
      applied: error.applied,
      message: commandWords(said.message),
      leaderId: hint?.id ?? 0,
      leaderAddress: hint?.address ?? "",
      logTimeMs: this.#node.logTimeMs,
      why: error instanceof RefusedError ? error.why : [],
      fix: said.fix,
      isDenied: error instanceof DeniedError,
      lacks: error instanceof RefusedError ? error.lacks : "nothing",
      ...codedReasonOf(error),
    };
  }

  #scheduleFlush(): void {
    assert(this.#unansweredCount >= 0, "{} requests are unanswered", this.#unansweredCount);
    // Nothing more can come into this write: the client goes on while others are answered.
    const isLast = this.#unansweredCount === 0 && !this.#isTaking;
    if (isLast || this.#builder.length >= FLUSH_BYTES) this.#flush();
    else this.#flushSoon();
  }

  /** Writes what stands ready at the end of the turn. */
  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    Promise.resolve().then(this.#flushDeferred);
  }

  #flush(): void {
    if (this.#isClosed || this.#builder.length === 0) return;
    this.#isNoticeLast = false;
    this.#builder.sendTo(this.#stream);
    const waitingBytes = this.#stream.writeBufferedBytes;
    if (waitingBytes > WATCH_UNREAD_BYTES_MAX) this.#options.holdsMuch();
    if (waitingBytes > WRITE_BUFFER_BYTES_MAX) {
      this.#cutOff(`the client is not reading its responses: ${waitingBytes} bytes are buffered`);
    } else if (waitingBytes > PAUSE_BYTES && !this.#isPaused) {
      this.#isPaused = true;
      this.#stream.pause();
      this.#options.paused(this);
    }
  }

  #cutOff(complaint: string): void {
    if (this.#isClosed) return;
    this.#end(complaint);
    this.#stream.destroy();
  }

  #end(complaint: string | null): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#dismissedTimer !== null) this.#options.clock.clearTimer(this.#dismissedTimer);
    this.#backup.close();
    this.#node.cancelWatch(this, null);
    this.#options.closed(this, complaint);
  }
}

function tooLarge({ result }: { readonly result: Uint8Array }): string {
  return `the state machine returned ${result.length} bytes, and the limit is ${RESULT_BYTES_MAX}`;
}
