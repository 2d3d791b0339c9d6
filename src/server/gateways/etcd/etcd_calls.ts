/**
 * The calls of etcd's API: what one is made of here. Each service declares its own in a table; who
 * reads gRPC and who reads JSON both find them among those that a node serves, and count them.
 *
 * @module
 */
import { type CallReadings, DurationHistogram } from "../../../core/observability/node_readings.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { MessageType, Sendable } from "../../../core/wire/protobuf/message_type.ts";
import type { Tally } from "../http/calls.ts";
import type { EtcdClient } from "./cluster/etcd_client.ts";
import type { Stopping } from "./stopping.ts";

/** A call with one request and one answer. */
export interface UnaryCall<Request = unknown, Response = unknown> {
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  /** Where the JSON gateway has it, behind `/v3/`; nowhere unless given. */
  readonly json?: readonly string[];
  /** Whether it waits for other clients, which may take for ever. */
  readonly isEndless?: boolean;
  /** Reads the usual request faster than its table does, to the same value; null for any other. */
  readonly readUsual?: (bytes: Uint8Array) => Request | null;
  /**
   * Answers every request, however it has come; throws or rejects with an {@linkcode EtcdError} or
   * a `RaftError`. Returns null where it tells `reply` itself: a promise adds a tenth to a get.
   */
  answer(
    client: EtcdClient,
    request: Request,
    reply: Reply<Response>,
  ): Promise<Sendable<Response>> | null;
}

/** Where the one answer to a call goes. No method throws. */
export interface Reply<Response> extends Wait {
  /** Takes the response, or its binary form. */
  send(response: Sendable<Response> | Uint8Array): void;
  fail(error: Error): void;
}

/** Tells a reply what comes of a promise. */
export function sendWhenThere<Response>(
  answer: Promise<Sendable<Response>>,
  reply: Reply<Response>,
): void {
  answer.then((response) => reply.send(response), (error: Error) => reply.fail(error));
}

/** A client's wait for its answer. */
export class Wait {
  /** Whether the client waits no more. */
  aborted = false;
  #controller: AbortController | null = null;

  /** The same, for who has to be told. It is made on demand: most calls are too short for it. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.aborted) this.#controller.abort();
    return this.#controller.signal;
  }

  /** The client waits no more. */
  abort(): void {
    this.aborted = true;
    this.#controller?.abort();
  }
}

/** A call in which both sides send any number of messages. */
export interface StreamCall<Request = unknown, Response = unknown> {
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  readonly json?: readonly string[];
  /** Begins it; what comes goes to what it returns. */
  open(client: EtcdClient, stream: ResponseStream<Response>): RequestStream<Request>;
}

/** Fields that many messages have in common, in both forms: who sends one makes no other. */
export interface SharedFields<Response> {
  readonly value: Sendable<Response>;
  /** In binary form, in order. Nobody writes to these bytes. */
  readonly pieces: readonly Uint8Array[];
}

/** Takes what is sent in a call. */
export interface ResponseStream<Response> {
  /** Whether the client reads; see {@linkcode GrpcCall}. */
  readonly takesMore: boolean;
  /** The most bytes of a message that the client is known to take. */
  readonly messageBytesMax: number;
  /** Sends a message; `shared` has more of its fields, behind all others by their numbers. */
  send(response: Sendable<Response>, shared?: SharedFields<Response>): void;
  /** Ends the call, once; null where all went well. */
  finish(error: Error | null): void;
}

/** Takes what comes in a call. No method throws. */
export interface RequestStream<Request> {
  message(request: Request): void;
  ended(): void;
  cancelled(): void;
  drained(): void;
}

/** The calls of some services by their path without the first slash: `etcdserverpb.KV/Range`. */
export interface EtcdCalls {
  // deno-lint-ignore no-explicit-any -- Each call has types of its own.
  readonly unary?: Readonly<Record<string, UnaryCall<any, any>>>;
  // deno-lint-ignore no-explicit-any -- See above.
  readonly streams?: Readonly<Record<string, StreamCall<any, any>>>;
}

/** How many statuses gRPC has. */
const STATUSES = 17;

/** The calls of one method at a node: how they end, their bytes, and how long they take. */
class CallTally implements Tally {
  readonly traffic: Tally["traffic"] = { sentBytes: 0, receivedBytes: 0 };
  readonly #clock: Clock | null;
  readonly #durations = new DurationHistogram();
  #begun = 0;
  /** How many have ended, by the number of their status. */
  readonly #ended: number[] = Array.from({ length: STATUSES }, () => 0);

  /** Without a clock they are not timed. */
  constructor(clock: Clock | null) {
    this.#clock = clock;
  }

  /** Counts one that begins; its end is to be told to what this returns. */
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

  /** One has ended. */
  end(status: number): void {
    this.#ended[status]! += 1;
  }

  /** What was counted so far. */
  read(): Omit<CallReadings, "service" | "method" | "isStream"> {
    const durations = this.#clock === null ? null : this.#durations.read();
    return { ...this.traffic, begun: this.#begun, ended: [...this.#ended], durations };
  }
}

/** A call as one node serves it. */
export type ServedCall =
  | { readonly unary: UnaryCall; readonly stream: null; readonly tally: CallTally }
  | { readonly unary: null; readonly stream: StreamCall; readonly tally: CallTally };

/** The calls that a node serves. */
export class ServedCalls {
  /** By their paths in gRPC: `/etcdserverpb.KV/Range`. */
  readonly grpc: ReadonlyMap<string, ServedCall>;
  /** By those in JSON, behind `/v3/`. */
  readonly json: ReadonlyMap<string, ServedCall>;

  /** Serves these, none of which was counted yet; a clock times those that end by themselves. */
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

  /** What was counted so far, for each method that was called. */
  read(): readonly CallReadings[] {
    return [...this.grpc].flatMap(([path, { stream, tally }]) => {
      const counted = tally.read();
      if (counted.begun === 0) return [];
      const [, service = "", method = ""] = path.split("/");
      return [{ service, method, isStream: stream !== null, ...counted }];
    });
  }
}

/** What the calls of one connection are answered with. */
export interface Answering {
  readonly client: EtcdClient;
  readonly calls: ServedCalls;
  /**
   * Begins when the node stops: streams are cancelled then, and end with an error that has clients
   * go on elsewhere. Calls with one answer still get it.
   */
  readonly stopping: Stopping;
}

/** Declares a call, so that the compiler knows the types of its request and its response. */
export function unary<Request, Response>(
  call: UnaryCall<Request, Response>,
): UnaryCall<Request, Response> {
  return call;
}

/** The same for a stream. */
export function stream<Request, Response>(
  call: StreamCall<Request, Response>,
): StreamCall<Request, Response> {
  return call;
}
