/**
 * The types for defining etcd API methods. Each service declares its methods in a table. The gRPC
 * and JSON front ends both look up methods in `ServedCalls`, which also collects their metrics.
 *
 * @module
 */
import { type CallReadings, DurationHistogram } from "../../../core/observability/node_readings.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { MessageType, Sendable } from "../../../core/wire/protobuf/message_type.ts";
import type { Tally } from "../http/calls.ts";
import type { EtcdClient } from "./cluster/etcd_client.ts";
import type { Stopping } from "./stopping.ts";

/** An RPC with one request and one response. */
export interface UnaryCall<Request = unknown, Response = unknown> {
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  /**
   * The method's paths in the JSON gateway, relative to `/v3/`. If absent, the method is available
   * only over gRPC.
   */
  readonly json?: readonly string[];
  /** True if the call waits for other clients, as a lock does, and so may block indefinitely. */
  readonly isEndless?: boolean;
  /**
   * A fast path for decoding the most common form of the request. It must produce the same value as
   * the generic decoder, and returns null for any other form.
   */
  readonly readUsual?: (bytes: Uint8Array) => Request | null;
  /**
   * Handles a request from either gRPC or JSON. Throws or rejects with an {@linkcode EtcdError} or
   * a `RaftError`. May return null and respond through `reply` instead, because a promise makes a
   * get about 10% slower.
   */
  answer(
    client: EtcdClient,
    request: Request,
    reply: Reply<Response>,
  ): Promise<Sendable<Response>> | null;
}

/** Receives the response to a unary call. Its methods do not throw. */
export interface Reply<Response> extends Wait {
  /** Sends the response, given either as an object or as encoded protobuf bytes. */
  send(response: Sendable<Response> | Uint8Array): void;
  fail(error: Error): void;
}

/** Passes the promise's result or error to `reply`. */
export function sendWhenThere<Response>(
  answer: Promise<Sendable<Response>>,
  reply: Reply<Response>,
): void {
  answer.then((response) => reply.send(response), (error: Error) => reply.fail(error));
}

/**
 * Tracks whether a client is still waiting for a response. It is a cheaper alternative to an
 * `AbortController`.
 */
export class Wait {
  /** True if the client has stopped waiting. */
  aborted = false;
  #controller: AbortController | null = null;

  /**
   * A signal that is aborted when the client stops waiting. It is created lazily, because most
   * calls never need it.
   */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.aborted) this.#controller.abort();
    return this.#controller.signal;
  }

  abort(): void {
    this.aborted = true;
    this.#controller?.abort();
  }
}

/** A bidirectional streaming RPC. */
export interface StreamCall<Request = unknown, Response = unknown> {
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  readonly json?: readonly string[];
  /** Starts the call, and returns the handler for its incoming messages. */
  open(client: EtcdClient, stream: ResponseStream<Response>): RequestStream<Request>;
}

/**
 * Fields that many responses share, both as an object and in encoded form. This avoids encoding the
 * same fields for every recipient.
 */
export interface SharedFields<Response> {
  readonly value: Sendable<Response>;
  /**
   * The protobuf encoding of the fields, as a sequence of chunks. The bytes must not be modified.
   */
  readonly pieces: readonly Uint8Array[];
}

/** The sending side of a streaming call. */
export interface ResponseStream<Response> {
  /** False while the client is not reading fast enough (backpressure). See {@linkcode GrpcCall}. */
  readonly takesMore: boolean;
  /** The largest message that the client is known to accept, in bytes. */
  readonly messageBytesMax: number;
  /**
   * Sends a message. The fields in `shared` are appended, so their field numbers must be higher
   * than those in `response`.
   */
  send(response: Sendable<Response>, shared?: SharedFields<Response>): void;
  /** Ends the call. Pass null for success. Only the first call has an effect. */
  finish(error: Error | null): void;
}

/** Receives the incoming messages and events of a streaming call. Its methods must not throw. */
export interface RequestStream<Request> {
  message(request: Request): void;
  ended(): void;
  cancelled(): void;
  drained(): void;
}

/**
 * A table of etcd API methods, keyed by gRPC path without the leading slash, such as
 * `etcdserverpb.KV/Range`.
 */
export interface EtcdCalls {
  // deno-lint-ignore no-explicit-any -- Each call has types of its own.
  readonly unary?: Readonly<Record<string, UnaryCall<any, any>>>;
  // deno-lint-ignore no-explicit-any -- See above.
  readonly streams?: Readonly<Record<string, StreamCall<any, any>>>;
}

/** The number of gRPC status codes. */
const STATUSES = 17;

/** The metrics of one method on this node: status codes, bytes transferred and durations. */
class CallTally implements Tally {
  readonly traffic: Tally["traffic"] = { sentBytes: 0, receivedBytes: 0 };
  readonly #clock: Clock | null;
  readonly #durations = new DurationHistogram();
  #begun = 0;
  /** The number of finished calls, indexed by gRPC status code. */
  readonly #ended: number[] = Array.from({ length: STATUSES }, () => 0);

  /** If `clock` is null, durations are not measured. */
  constructor(clock: Clock | null) {
    this.#clock = clock;
  }

  /**
   * Counts the start of a call. The caller must call `end()` on the returned object when the call
   * finishes.
   */
  begin(): Tally {
    this.#begun += 1;
    const clock = this.#clock;
    if (clock === null) return this;
    const begunAtMs = clock.nowMs();
    const end = (status: number): void => {
      this.#durations.add(clock.nowMs() - begunAtMs);
      this.end(status);
    };
    return { traffic: this.traffic, end };
  }

  /** Counts a finished call under its gRPC status code. */
  end(status: number): void {
    this.#ended[status]! += 1;
  }

  /** Returns the current values of the counters. */
  read(): Omit<CallReadings, "service" | "method" | "isStream"> {
    const durations = this.#clock === null ? null : this.#durations.read();
    return { ...this.traffic, begun: this.#begun, ended: [...this.#ended], durations };
  }
}

/** A method's handler, together with its metrics on this node. */
export type ServedCall =
  | { readonly unary: UnaryCall; readonly stream: null; readonly tally: CallTally }
  | { readonly unary: null; readonly stream: StreamCall; readonly tally: CallTally };

/** The lookup tables for the etcd API methods that a node serves. */
export class ServedCalls {
  /** The methods by gRPC path, such as `/etcdserverpb.KV/Range`. */
  readonly grpc: ReadonlyMap<string, ServedCall>;
  /** The methods by JSON gateway path, relative to `/v3/`. */
  readonly json: ReadonlyMap<string, ServedCall>;

  /**
   * If `clock` is given, durations are measured for unary calls, except for calls that may block
   * indefinitely.
   */
  constructor({ unary: unaries = {}, streams = {} }: EtcdCalls, clock: Clock | null = null) {
    const grpc = new Map<string, ServedCall>();
    for (const [path, unary] of Object.entries(unaries)) {
      const tally = new CallTally(unary.isEndless === true ? null : clock);
      grpc.set(`/${path}`, { unary, stream: null, tally });
    }
    for (const [path, stream] of Object.entries(streams)) {
      grpc.set(`/${path}`, { unary: null, stream, tally: new CallTally(null) });
    }
    const json = new Map<string, ServedCall>();
    for (const served of grpc.values()) {
      for (const path of (served.unary ?? served.stream).json ?? []) json.set(path, served);
    }
    this.grpc = grpc;
    this.json = json;
  }

  /** Returns the metrics of each method that has been called at least once. */
  read(): readonly CallReadings[] {
    return [...this.grpc].flatMap(([path, { stream, tally }]) => {
      const counted = tally.read();
      if (counted.begun === 0) return [];
      const [, service = "", method = ""] = path.split("/");
      return [{ service, method, isStream: stream !== null, ...counted }];
    });
  }
}

/** The context that all calls on one connection share. */
export interface Answering {
  readonly client: EtcdClient;
  readonly calls: ServedCalls;
  /**
   * Signals that the node is shutting down. Streams then end with an error that makes clients
   * switch to another node. Unary calls still get their responses.
   */
  readonly stopping: Stopping;
}

/**
 * Returns `call` unchanged. It exists so that the compiler infers the request and response types.
 */
export function unary<Request, Response>(
  call: UnaryCall<Request, Response>,
): UnaryCall<Request, Response> {
  return call;
}

/**
 * Returns the streaming `call` unchanged, so that the compiler infers the request and response
 * types.
 */
export function stream<Request, Response>(
  call: StreamCall<Request, Response>,
): StreamCall<Request, Response> {
  return call;
}
