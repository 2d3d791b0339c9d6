/**
 * The interfaces between an HTTP connection and its request handlers, for both HTTP versions. There
 * are two kinds of request: gRPC calls, which need HTTP/2, and plain HTTP requests for a page or
 * for JSON.
 *
 * @module
 */
import type { BytesOrText } from "../../../base/types.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { ByteStreamHandler, Clock, PeerCertificate } from "../../../base/runtime/runtime.ts";

/** The remote peer of a connection. */
export interface HttpClient {
  /** `HOST:PORT`. */
  readonly remoteAddress: string;
  /** The client's certificate. Null if the connection is not encrypted. */
  readonly certificate: PeerCertificate | null;
}

/** The members shared by gRPC calls and plain HTTP requests. No method throws or blocks. */
interface Incoming {
  readonly client: HttpClient;
  /** The request path, without the query string. */
  readonly path: string;
  /** Returns the value of a header, or null if it is absent. `name` must be in lower case. */
  header(name: string): string | null;
  /**
   * Backpressure: false if the client is not reading fast enough. Unread data is buffered in
   * memory, so a streaming handler must stop sending until `drained` is called.
   */
  readonly takesMore: boolean;
  /**
   * The handler sets this to true if the response may never end, as with a watch. `dismiss` does
   * not wait for such a request.
   */
  isEndless?: boolean;
}

export interface GrpcCall extends Incoming {
  /** Sets the listener for incoming messages. Call it once, before the handler returns. */
  listen(listener: GrpcListener): void;
  /**
   * Sends one message, which consists of `message` followed by `rest`. The `rest` chunks are queued
   * without copying, so several calls can share them. The caller must not modify the bytes
   * afterwards.
   */
  send(message: Uint8Array, rest?: readonly Uint8Array[]): void;
  /** Ends the call with a gRPC status, which is 0 for success. Call it once. */
  finish(status: number, message?: string): void;
  /** The metrics recorder for this call, or null if the call is not measured. */
  tally: Tally | null;
}

/** Records the metrics of one gRPC call. */
export interface Tally {
  /** Counters to which the call adds the sizes of its messages. */
  readonly traffic: { sentBytes: number; receivedBytes: number };
  /** Records the call's final gRPC status. Called once. */
  end(status: number): void;
}

/** Receives the incoming messages and events of a gRPC call. Its methods must not throw. */
export interface GrpcListener {
  /**
   * Called for each message. The bytes are never modified afterwards, so the listener may keep
   * them.
   */
  message(bytes: Uint8Array): void;
  /** Called when the client has finished sending. */
  ended(): void;
  /**
   * Called if the client cancels the call or disconnects. No further events follow, and nothing
   * more can be sent.
   */
  cancelled(): void;
  /** Called when `takesMore` becomes true again. */
  drained(): void;
}

/**
 * Is notified if the client disconnects before the response ends, or resumes reading after
 * backpressure.
 */
export type ExchangeListener = Pick<GrpcListener, "cancelled" | "drained">;

/**
 * A response body: a string, bytes, or a list of chunks. The list avoids concatenating a large
 * body.
 */
export type AnswerBody = BytesOrText | readonly Uint8Array[];

/** A plain (non-gRPC) HTTP request and its response. */
export interface HttpExchange extends Incoming {
  /** The HTTP method, in upper case. */
  readonly method: string;
  /** The query string without the `?`, or an empty string. */
  readonly query: string;
  /** Reads the whole request body. Rejects if the body is too large or the client disconnects. */
  body(): Promise<Uint8Array>;
  /** Sends a complete response. */
  answer(status: number, contentType: string, body: AnswerBody): void;
  /** Starts a streaming response, which continues until `end` is called. */
  begin(status: number, contentType: string): void;
  /** Sends one chunk of a streaming response. */
  write(piece: string | Uint8Array): void;
  end(): void;
  /** Sets the listener for cancellation and drain events. */
  listen(listener: ExchangeListener): void;
}

/** A complete response to a plain HTTP request. */
export interface HttpAnswer {
  readonly status: number;
  /** The content type including the charset, such as `TEXT_TYPE` or `JSON_TYPE`. */
  readonly contentType: string;
  readonly body: string;
}

export const TEXT_TYPE = "text/plain; charset=utf-8";

export const JSON_TYPE = "application/json; charset=utf-8";

/** Handles the requests of a connection. Its methods must not throw. */
export interface HttpHandler {
  grpc(call: GrpcCall): void;
  http(exchange: HttpExchange): void;
}

/** The dependencies and callbacks of an HTTP connection. */
export interface HttpOptions {
  readonly handler: HttpHandler;
  readonly clock: Clock;
  /** Receives a report whenever the client is rejected for exceeding a limit. */
  readonly limitReports: LimitReports;
  /**
   * Called once when the connection has ended. `complaint` describes the client's error. It is null
   * if there was no error, or if the error was already reported to `limitReports`.
   */
  readonly closed: (complaint: string | null) => void;
  /** Called whenever data arrives from the client. */
  readonly received?: () => void;
  /**
   * Returns true if all connections together have reached their memory limit. Default: always
   * false.
   */
  readonly isCrowded?: () => boolean;
  /**
   * Returns true if the node accepts gRPC calls. If it returns false, new HTTP/2 connections are
   * dropped before the handshake, so that gRPC clients retry on another node. Default: always true.
   */
  readonly takesCalls?: () => boolean;
  /** Called when the underlying socket has closed, which can be some time after `closed`. */
  readonly gone?: () => void;
}

/**
 * The server side of an HTTP/1.1 or HTTP/2 connection. It calls the `closed` callback of its
 * options when the connection ends.
 */
export interface HttpProtocol extends ByteStreamHandler {
  /** Approximate memory use in bytes, excluding the socket's write buffer. */
  readonly heldBytes: number;
  /**
   * The part of `heldBytes` that belongs to streaming responses and that the client has not read
   * yet.
   */
  readonly unreadBytes: number;
  /**
   * Stops accepting requests, completes the pending responses, and closes the connection.
   * Bidirectional streams end with status 14 (UNAVAILABLE).
   */
  stop(): void;
  /**
   * Drains the connection without losing requests, while the node is still running. The client is
   * notified to connect elsewhere. Requests that it sends before it receives the notice are still
   * served, for up to STOP_GRACE_MS. After that, endless calls such as watches end with `reason`.
   */
  leave(reason: string): void;
  /**
   * Closes the connection of a client that is no longer allowed, such as one with an expired
   * certificate. Incomplete requests are rejected, and endless calls such as watches end. All other
   * requests get their responses, however long that takes.
   */
  dismiss(reason: string): void;
  /**
   * Announces that `dismiss` will be called soon. HTTP/1.1 can notify a client only in a response,
   * so it closes the connection with the next response.
   */
  dismissSoon?(): void;
}
