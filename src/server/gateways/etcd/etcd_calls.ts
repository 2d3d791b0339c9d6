/**
 * The types for defining etcd API methods. Each service declares its methods in a table. The gRPC
 * and JSON front ends both look up methods in `ServedCalls`, which also collects their metrics.
 *
 * @module
 */
import { type CallReadings, DurationHistogram } from "../../../core/driver/node_readings.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { MessageType, Sendable } from "../../../wire/protobuf/message_type.ts";
import type { Tally } from "../http/calls.ts";
import type { EtcdClient } from "./cluster/etcd_client.ts";
import type { ShutdownSignal } from "./stopping.ts";

interface Call<Request, Response> {
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  /** The paths in the JSON gateway, relative to `/v3/`. If absent, only gRPC serves the method. */
  readonly json?: readonly string[];
}

export interface UnaryCall<Request = unknown, Response = unknown> extends Call<Request, Response> {
  /** True if the call waits for other clients, as a lock does, and so may block indefinitely. */
  readonly isLongLived?: boolean;
  /** True if a repetition of the request could change the data again. Default: false. */
  isUnsafeToRepeat?(request: Request): boolean;
  /**
   * A fast path that must produce the same value as the generic decoder, or null for an uncommon
   * request.
   */
  readonly fastDecode?: (bytes: Uint8Array) => Request | null;
  /**
   * Throws or rejects with an {@linkcode EtcdError} or a `RaftError`. May return null and respond
   * through `reply` instead, because a promise makes a get about 10% slower.
   */
  handle(
    client: EtcdClient,
    request: Request,
    reply: UnaryReply<Response>,
  ): Promise<Sendable<Response>> | null;
}

/** Receives the response to a unary call. Its methods do not throw. */
export interface UnaryReply<Response> extends ResponseWait {
  /** Takes an object or encoded protobuf bytes. */
  send(response: Sendable<Response> | Uint8Array): void;
  fail(error: Error): void;
}

export function sendWhenReady<Response>(
  answer: Promise<Sendable<Response>>,
  reply: UnaryReply<Response>,
): void {
  answer.then((response) => reply.send(response), (error: Error) => reply.fail(error));
}

/**
 * Tracks whether a client is still waiting for a response. It is a cheaper alternative to an
 * `AbortController`.
 */
export class ResponseWait {
  aborted = false;
  #controller: AbortController | null = null;

  /** Created lazily, because most calls never need it. */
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
export interface StreamCall<Request = unknown, Response = unknown> extends Call<Request, Response> {
  open(client: EtcdClient, stream: ResponseStream<Response>): RequestStream<Request>;
}

/** Fields that many responses share, so that they are encoded only once. */
export interface SharedFields<Response> {
  readonly value: Sendable<Response>;
  /** The protobuf encoding of the fields. The bytes must not be modified. */
  readonly chunks: readonly Uint8Array[];
}

export interface ResponseStream<Response> {
  /** False while the client is not reading fast enough (backpressure). See {@linkcode GrpcCall}. */
  readonly canAcceptMore: boolean;
  /** The largest message that the client is known to accept, in bytes. */
  readonly messageBytesMax: number;
  /**
   * The fields in `shared` are appended, so their numbers must be higher than those in `response`.
   */
  send(response: Sendable<Response>, shared?: SharedFields<Response>): void;
  /** Pass null for success. Only the first call has an effect. */
  finish(error: Error | null): void;
}

/** Receives the incoming messages and events of a streaming call. Its methods must not throw. */
export interface RequestStream<Request> {
  message(request: Request): void;
  ended(): void;
  cancelled(): void;
  drained(): void;
}

/** Methods by gRPC path without the leading slash, such as `etcdserverpb.KV/Range`. */
export interface EtcdCalls {
  // deno-lint-ignore no-explicit-any -- Each call has types of its own.
  readonly unary?: Readonly<Record<string, UnaryCall<any, any>>>;
  // deno-lint-ignore no-explicit-any -- See above.
  readonly streams?: Readonly<Record<string, StreamCall<any, any>>>;
}

/** The number of gRPC status codes. */
const STATUSES = 17;

class CallTally implements Tally {
  readonly traffic: Tally["traffic"] = { sentBytes: 0, receivedBytes: 0 };
  readonly #clock: Clock | null;
  readonly #durations = new DurationHistogram();
  #startedCount = 0;
  /** The number of finished calls, indexed by gRPC status code. */
  readonly #finishedByStatus: number[] = Array.from({ length: STATUSES }, () => 0);

  constructor(clock: Clock | null) {
    this.#clock = clock;
  }

  /** The caller must call `end()` on the returned object when the call finishes. */
  begin(): Tally {
    this.#startedCount += 1;
    const clock = this.#clock;
    if (clock === null) return this;
    const begunAtMs = clock.nowMs();
    const end = (status: number): void => {
      this.#durations.add(clock.nowMs() - begunAtMs);
      this.end(status);
    };
    return { traffic: this.traffic, end };
  }

  end(status: number): void {
    this.#finishedByStatus[status]! += 1;
  }

  read(): Omit<CallReadings, "service" | "method" | "isStream"> {
    const durations = this.#clock === null ? null : this.#durations.read();
    return {
      ...this.traffic,
      begun: this.#startedCount,
      ended: [...this.#finishedByStatus],
      durations,
    };
  }
}

export type ServedCall =
  | { readonly unary: UnaryCall; readonly stream: null; readonly tally: CallTally }
  | { readonly unary: null; readonly stream: StreamCall; readonly tally: CallTally };

export class ServedCalls {
  /** The methods by gRPC path, such as `/etcdserverpb.KV/Range`. */
  readonly byGrpcPath: ReadonlyMap<string, ServedCall>;
  /** The methods by JSON gateway path, relative to `/v3/`. */
  readonly byJsonPath: ReadonlyMap<string, ServedCall>;

  /** If `clock` is given, durations are measured for unary calls that cannot block indefinitely. */
  constructor({ unary: unaries = {}, streams = {} }: EtcdCalls, clock: Clock | null = null) {
    const grpc = new Map<string, ServedCall>();
    for (const [path, unary] of Object.entries(unaries)) {
      const tally = new CallTally(unary.isLongLived === true ? null : clock);
      grpc.set(`/${path}`, { unary, stream: null, tally });
    }
    for (const [path, stream] of Object.entries(streams)) {
      grpc.set(`/${path}`, { unary: null, stream, tally: new CallTally(null) });
    }
    const json = new Map<string, ServedCall>();
    for (const served of grpc.values()) {
      for (const path of (served.unary ?? served.stream).json ?? []) json.set(path, served);
    }
    this.byGrpcPath = grpc;
    this.byJsonPath = json;
  }

  /** Returns the metrics of each method that has been called at least once. */
  readMetrics(): readonly CallReadings[] {
    return [...this.byGrpcPath].flatMap(([path, { stream, tally }]) => {
      const counted = tally.read();
      if (counted.begun === 0) return [];
      const [, service = "", method = ""] = path.split("/");
      return [{ service, method, isStream: stream !== null, ...counted }];
    });
  }
}

/** The context that all calls on one connection share. */
export interface CallContext {
  readonly client: EtcdClient;
  readonly calls: ServedCalls;
  /**
   * On shutdown, streams end with an error that makes clients switch to another node. Unary calls
   * still get their responses.
   */
  readonly stopping: ShutdownSignal;
}

/** Declares a unary call. It exists so that the compiler infers the request and response types. */
export function unary<Request, Response>(
  call: UnaryCall<Request, Response>,
): UnaryCall<Request, Response> {
  return call;
}

/** Declares a streaming call, so that the compiler infers the request and response types. */
export function stream<Request, Response>(
  call: StreamCall<Request, Response>,
): StreamCall<Request, Response> {
  return call;
}
