/**
 * The calls and requests that an HTTP connection hands on, whichever version it speaks: calls of
 * gRPC, which only HTTP/2 carries, and requests for a page or a JSON answer.
 *
 * @module
 */
import type { BytesOrText } from "../../../base/types.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { ByteStreamHandler, Clock, PeerCertificate } from "../../../base/runtime/runtime.ts";

/** Who is at the other end of a connection. */
export interface HttpClient {
  /** `HOST:PORT`. */
  readonly remoteAddress: string;
  /** Null where the connection is not encrypted. */
  readonly certificate: PeerCertificate | null;
}

/** What both kinds have in common. No method throws or blocks. */
interface Incoming {
  readonly client: HttpClient;
  /** Without what stands behind a question mark. */
  readonly path: string;
  /** A header by its name in lower case; null where there is none. */
  header(name: string): string | null;
  /**
   * Whether the client reads what it is sent. One that does not is held in memory: who sends of its
   * own accord stops, and goes on when `drained` is called.
   */
  readonly takesMore: boolean;
  /** Set by whoever answers, where that may go on for ever: `dismiss` does not wait for it. */
  isEndless?: boolean;
}

/** A call of gRPC. */
export interface GrpcCall extends Incoming {
  /** Says who hears what comes; called once, before the handler returns. */
  listen(listener: GrpcListener): void;
  /**
   * Sends a message, whose `rest` may go to others as well: it is not copied where it has to wait.
   * The bytes must not be changed afterwards.
   */
  send(message: Uint8Array, rest?: readonly Uint8Array[]): void;
  /** Ends the call, once, with a status of gRPC; 0 where all went well. */
  finish(status: number, message?: string): void;
  /** Who counts it; null for nobody. */
  tally: Tally | null;
}

/** Counts one call. */
export interface Tally {
  /** Has the bytes of its messages added. */
  readonly traffic: { sentBytes: number; receivedBytes: number };
  /** It ends with this status, once. */
  end(status: number): void;
}

/** Who hears what comes in a call. No method throws. */
export interface GrpcListener {
  /** A message has arrived. Nobody writes to its bytes afterwards. */
  message(bytes: Uint8Array): void;
  /** The client has sent all that it will. */
  ended(): void;
  /** The client wants no answer any more, or is gone. Nothing follows, and nothing can be sent. */
  cancelled(): void;
  /** `takesMore` is true again. */
  drained(): void;
}

/** Who hears that the client is gone before an answer has ended, or reads again. */
export type ExchangeListener = Pick<GrpcListener, "cancelled" | "drained">;

/** A text, bytes, or bytes in pieces: one long piece would have to be put together first. */
export type AnswerBody = BytesOrText | readonly Uint8Array[];

/** A request of HTTP that is no call of gRPC. */
export interface HttpExchange extends Incoming {
  /** In capitals. */
  readonly method: string;
  /** What stands behind the question mark; empty where there is none. */
  readonly query: string;
  /** All that was sent with it; rejects where that is too much, or the client is gone. */
  body(): Promise<Uint8Array>;
  /** Answers as a whole. */
  answer(status: number, contentType: string, body: AnswerBody): void;
  /** Begins an answer that goes on until `end`. */
  begin(status: number, contentType: string): void;
  /** Sends a piece of it. */
  write(piece: string | Uint8Array): void;
  end(): void;
  /** Says who hears of its client. */
  listen(listener: ExchangeListener): void;
}

/** A whole answer to such a request. */
export interface HttpAnswer {
  readonly status: number;
  /** With its character set, as the next two have it. */
  readonly contentType: string;
  readonly body: string;
}

/** The type of an answer for people. */
export const TEXT_TYPE = "text/plain; charset=utf-8";

/** The type of an answer for programs. */
export const JSON_TYPE = "application/json; charset=utf-8";

/** Who takes them. No method throws. */
export interface HttpHandler {
  grpc(call: GrpcCall): void;
  http(exchange: HttpExchange): void;
}

/** What a connection is made of, besides its stream. */
export interface HttpOptions {
  readonly handler: HttpHandler;
  readonly clock: Clock;
  /** Takes what the client is refused as it meets a limit. */
  readonly limitReports: LimitReports;
  /**
   * The connection is over, once. `complaint` says what the client did wrong; null for nothing, or
   * where `limitReports` has heard it.
   */
  readonly closed: (complaint: string | null) => void;
  /** Something has come. */
  readonly received?: () => void;
  /** Whether all connections together hold as much as they may; never unless given. */
  readonly isCrowded?: () => boolean;
  /**
   * Whether calls are taken; always unless given. Where they are not, who speaks HTTP/2 is cut off
   * before it is greeted: clients of gRPC take another node then, and repeat what they asked for.
   */
  readonly takesCalls?: () => boolean;
  /** The stream has ended, which may take a while longer. */
  readonly gone?: () => void;
}

/** A connection that speaks one version of HTTP. It has called `closed` when it is over. */
export interface HttpProtocol extends ByteStreamHandler {
  /** About what it takes in memory, besides what the socket holds. */
  readonly heldBytes: number;
  /** Of that, what was sent in answers that go on, and waits for the client. */
  readonly unreadBytes: number;
  /**
   * Takes no new calls, finishes those that wait for an answer, and closes. Calls in which both
   * sides go on end with status 14.
   */
  stop(): void;
  /**
   * The same while the node still works, so that no request is lost: the client is told to go
   * elsewhere, and what it sends before it has heard that, within STOP_GRACE_MS, is answered too.
   * What is endless ends then, for this reason.
   */
  leave(reason: string): void;
  /**
   * The same for a client that may not stay: what has no whole request yet is refused, what is
   * endless ends, and all others get their answers, however long that takes.
   */
  dismiss(reason: string): void;
  /** That is about to happen: where a client cannot be told then, it is with its next answer. */
  dismissSoon?(): void;
}
