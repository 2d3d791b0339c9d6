/**
 * The interfaces between an HTTP connection and its request handlers. A request is either a gRPC
 * call, which needs HTTP/2, or a plain HTTP request.
 *
 * @module
 */
import type { BytesOrText } from "../../../base/types.ts";
import type { LimitReports } from "../../../core/driver/limit_reports.ts";
import type { ByteStreamHandler, Clock, PeerCertificate } from "../../../base/runtime/runtime.ts";
import type { LargeRequests } from "../../node/port/large_requests.ts";

export interface HttpClient {
  /** `HOST:PORT`. */
  readonly remoteAddress: string;
  /** Null if the connection is not encrypted. */
  readonly certificate: PeerCertificate | null;
}

/** No method throws or blocks. */
interface IncomingRequest {
  readonly client: HttpClient;
  /** Excludes the query string. */
  readonly path: string;
  /** `name` must be in lower case. */
  header(name: string): string | null;
  /**
   * False if the client reads too slowly. A streaming handler must then stop sending until
   * `drained` is called.
   */
  readonly canAcceptMore: boolean;
  /**
   * The handler sets this if the response may never end, as with a watch. `dismiss` does not wait
   * for such a request. The request is also cancelled if the client closes its sending side, unless
   * the listener has a `filler`, because that looks the same as a disconnect.
   */
  isLongLived?: boolean;
}

export interface GrpcCall extends IncomingRequest {
  /** Call this once, before the handler returns. */
  listen(listener: GrpcListener): void;
  /**
   * Sends `message` followed by `rest` as one message. The `rest` chunks are not copied, so calls
   * can share them. The caller must not modify the bytes afterwards.
   */
  send(message: Uint8Array, rest?: readonly Uint8Array[]): void;
  /** Ends the call with a gRPC status, which is 0 for success. Call it once. */
  finish(status: number, message?: string): void;
  /** Records the call's metrics. Null if the call is not measured. */
  tally: Tally | null;
}

export interface Tally {
  /** The call adds the sizes of its messages to these counters. */
  readonly traffic: { sentBytes: number; receivedBytes: number };
  /** Called once, with the final gRPC status. */
  end(status: number): void;
}

/** The methods must not throw. */
export interface GrpcListener {
  /** The listener may keep the bytes, because they are never modified. */
  message(bytes: Uint8Array): void;
  /** Called when the client has finished sending. */
  ended(): void;
  /**
   * Called if the client cancels or disconnects. No events follow, and nothing more can be sent.
   */
  cancelled(): void;
  /** Called when `canAcceptMore` becomes true again. */
  drained(): void;
}

export interface ExchangeListener extends Pick<GrpcListener, "cancelled" | "drained"> {
  /** Called before the node ends an HTTP/1.1 request to close the connection. It may respond. */
  stopping?(reason: string): void;
  /** Called repeatedly after an HTTP/1.1 client has closed its sending side, instead of a 503. */
  halfClosed?(): void;
  /**
   * Text that clients ignore between the writes of a streaming response. HTTP/1.1 sends it to a
   * client that has closed its sending side, because only a write reveals a disconnect then.
   */
  readonly filler?: string;
}

/** A list of chunks avoids concatenating a large body. */
export type ResponseBody = BytesOrText | readonly Uint8Array[];

/** A part of an HTTP/1.1 body that is encoded only after the client has read the earlier parts. */
export interface LazyChunk {
  /** The size after encoding. */
  readonly length: number;
  /** The memory that the chunk uses until then. */
  readonly heldBytes: number;
  encode(): Uint8Array;
}

export type BodyPart = BytesOrText | LazyChunk;

export interface HttpExchange extends IncomingRequest {
  /** In upper case. */
  readonly method: string;
  /** Excludes the `?`. */
  readonly query: string;
  /** Rejects if the body is too large or the client disconnects. */
  body(): Promise<Uint8Array>;
  respond(status: number, contentType: string, body: ResponseBody): void;
  /** Starts a streaming response, which continues until `end` is called. */
  beginStream(status: number, contentType: string): void;
  write(body: ResponseBody): void;
  end(): void;
  listen(listener: ExchangeListener): void;
}

export interface HttpResponse {
  readonly status: number;
  /** Includes the charset. */
  readonly contentType: string;
  readonly body: string;
}

export const TEXT_TYPE = "text/plain; charset=utf-8";

export const JSON_TYPE = "application/json; charset=utf-8";

/** The methods must not throw. */
export interface HttpHandler {
  grpc(call: GrpcCall): void;
  http(exchange: HttpExchange): void;
}

export interface HttpOptions {
  readonly handler: HttpHandler;
  readonly clock: Clock;
  readonly limitReports: LimitReports;
  /**
   * Called once when the connection has ended. `fault` describes the client's error, unless there
   * was none or it was reported to `limitReports`.
   */
  readonly closed: (fault: string | null) => void;
  readonly received?: () => void;
  /** Called if an HTTP/2 connection serves only one request, because its client resends requests. */
  readonly onResendingClient?: () => void;
  /** Returns true if all connections together have reached their memory limit. Default: false. */
  readonly isMemoryFull?: () => boolean;
  /** Admits large request bodies. Default: all are admitted at once. */
  readonly largeRequests?: LargeRequests;
  /** The output buffer that an HTTP/1.1 connection retains between responses. Default: 64 KiB. */
  readonly idleBufferBytes?: number | undefined;
  /** Counts what HTTP/1.1 sends, because JSON can be several times as large as the data in it. */
  readonly responses?: { add(bytes: number): void } | undefined;
  /** Limits the concurrent calls of an HTTP/2 connection. Default: only their number is limited. */
  readonly streamsBytesMax?: number | undefined;
  /**
   * While this returns false, new HTTP/2 connections are dropped before the handshake, so that gRPC
   * clients retry on another node. Default: true.
   */
  readonly acceptsCalls?: () => boolean;
  /** Formats the errors that HTTP/1.1 reports without the handler. Default: plain text. */
  readonly errorPage?: (status: number, reason: string, request: HttpExchange) => HttpResponse;
  /** Called when the socket has closed, which can be some time after `closed`. */
  readonly onSocketClosed?: () => void;
}

/** The server side of an HTTP/1.1 or HTTP/2 connection. */
export interface HttpProtocol extends ByteStreamHandler {
  /** Approximate memory use, excluding the socket's write buffer. */
  readonly heldBytes: number;
  /** The part of `heldBytes` that is unread data of streaming responses. */
  readonly unreadBytes: number;
  /** The part of `heldBytes` that is unread data of any response. */
  readonly unsentBytes: number;
  /** Responds to the complete requests that have arrived, and then closes the connection. */
  halfClosed(): void;
  /**
   * Stops accepting requests, completes the pending responses, and closes the connection.
   * Bidirectional streams end with status 14 (UNAVAILABLE).
   */
  stop(): void;
  /**
   * Notifies the client to connect elsewhere, without losing requests. Requests that it sends
   * before it receives the notice are served for up to STOP_GRACE_MS. After that, endless calls end
   * with `reason`.
   */
  drain(reason: string): void;
  /**
   * Disconnects a client that is no longer allowed, for example because its certificate expired.
   * Incomplete requests are rejected, and endless calls end. All other requests get their
   * responses, however long that takes.
   */
  dismiss(reason: string): void;
  /** Announces `dismiss`. HTTP/1.1 then closes the connection with the next response. */
  closeAfterResponse?(): void;
}
