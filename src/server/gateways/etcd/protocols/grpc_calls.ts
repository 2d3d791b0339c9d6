/**
 * The gRPC front end of the etcd API.
 *
 * @module
 */
import { ProtocolError } from "../../../../base/errors.ts";
import { GRPC_MESSAGE_BYTES_MAX } from "../../../../base/limits.ts";
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import { decodeMessage, encodeChunks, encodeMessage } from "../../../../wire/protobuf/binary.ts";
import type { MessageType, Sendable } from "../../../../wire/protobuf/message_type.ts";
import type { GrpcCall, GrpcListener } from "../../http/calls.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { toEtcdError } from "../cluster/refusal.ts";
import {
  type CallContext,
  type RequestStream,
  type ResponseStream,
  ResponseWait,
  sendWhenReady,
  type ServedCalls,
  type SharedFields,
  type StreamCall,
  type UnaryCall,
  type UnaryReply,
} from "../etcd_calls.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import type { ShutdownSignal } from "../stopping.ts";

/** How often a stream with the `hasleader` header checks for a leader. */
const LEADER_CHECK_MS = 1_000;
/** Such a stream ends after this many consecutive checks without a leader. */
const LEADERLESS_CHECKS = 3;

export function handleGrpc(call: GrpcCall, { client, calls, stopping }: CallContext): void {
  const served = calls.byGrpcPath.get(call.path);
  if (served !== undefined) call.tally = served.tally.begin();
  const requiresLeader = call.header("hasleader") === "true";
  if (served?.unary === null) {
    call.isLongLived = true;
    const answer = new StreamHandler(call, client, served.stream);
    call.listen(answer);
    return answer.begin(stopping, requiresLeader);
  }
  if (requiresLeader && client.node.leader === null) return finishCall(call, etcdError("noLeader"));
  if (served === undefined) return finishCall(call, unknownMethodError(call.path, calls));
  call.isLongLived = served.unary.isLongLived === true;
  call.listen(new UnaryHandler(call, client, served.unary));
}

/** Clients use this standard gRPC error to detect which features a server supports. */
function unknownMethodError(path: string, calls: ServedCalls): EtcdError {
  const [, service = "", method = ""] = path.split("/");
  const isKnown = [...calls.byGrpcPath.keys()].some((known) => known.startsWith(`/${service}/`));
  return new EtcdError(
    GRPC_STATUS.unimplemented,
    isKnown ? `unknown method ${method} for service ${service}` : `unknown service ${service}`,
  );
}

class UnaryHandler extends ResponseWait implements GrpcListener, UnaryReply<unknown> {
  readonly #call: GrpcCall;
  readonly #client: EtcdClient;
  readonly #unary: UnaryCall;
  #hasRequest = false;

  constructor(call: GrpcCall, client: EtcdClient, unary: UnaryCall) {
    super();
    this.#call = call;
    this.#client = client;
    this.#unary = unary;
  }

  message(bytes: Uint8Array): void {
    // Ignore any messages after the first.
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    const { fastDecode, request: type } = this.#unary;
    const request = fastDecode?.(bytes) ?? readRequest(this.#call, type, bytes);
    if (request === null) return;
    try {
      const answer = this.#unary.handle(this.#client, request, this);
      if (answer !== null) sendWhenReady(answer, this);
    } catch (error) {
      this.fail(error as Error);
    }
  }

  ended(): void {
    if (!this.#hasRequest) {
      this.#call.finish(GRPC_STATUS.internal, "The call has no request message");
    }
  }

  cancelled(): void {
    this.#hasRequest = true;
    this.abort();
  }

  drained(): void {}

  send(response: Sendable<unknown> | Uint8Array): void {
    if (this.aborted) return;
    try {
      if (response instanceof Uint8Array) this.#call.send(response);
      else {
        const [first, ...rest] = encodeChunks(this.#unary.response, response);
        this.#call.send(first!, rest);
      }
    } catch (error) {
      return this.fail(error as Error);
    }
    finishCall(this.#call, null);
  }

  fail(error: Error): void {
    if (!this.aborted) finishCall(this.#call, error);
  }
}

class StreamHandler implements GrpcListener, ResponseStream<unknown> {
  readonly #call: GrpcCall;
  readonly #client: EtcdClient;
  readonly #stream: StreamCall;
  /** Null before the stream starts and after it ends. */
  #requests: RequestStream<unknown> | null = null;
  #isFinished = false;
  #cleanup: () => void = () => {};

  constructor(call: GrpcCall, client: EtcdClient, stream: StreamCall) {
    this.#call = call;
    this.#client = client;
    this.#stream = stream;
  }

  begin(stopping: ShutdownSignal, requiresLeader: boolean): void {
    const stop = (): void => this.#abortStream(etcdError("stopped"));
    const unlisten = stopping.listen(stop);
    const endChecks = requiresLeader ? this.#startLeaderLossCheck() : null;
    this.#cleanup = (): void => {
      unlisten();
      endChecks?.();
    };
    const requests = this.#stream.open(this.#client, this);
    if (!this.#isFinished) this.#requests = requests;
    if (stopping.hasBegun) stop();
  }

  message(bytes: Uint8Array): void {
    if (this.#requests === null) return;
    const request = readRequest(this.#call, this.#stream.request, bytes);
    if (request !== null) this.#requests.message(request);
    else this.cancelled();
  }

  ended(): void {
    this.#requests?.ended();
  }

  cancelled(): void {
    const requests = this.#requests;
    this.#end();
    requests?.cancelled();
  }

  drained(): void {
    this.#requests?.drained();
  }

  get canAcceptMore(): boolean {
    return this.#call.canAcceptMore;
  }

  /**
   * Only etcd's own client sends `client-api-version`, and that client has no message size limit.
   */
  get messageBytesMax(): number {
    return this.#call.header("client-api-version") === null ? GRPC_MESSAGE_BYTES_MAX : Infinity;
  }

  send(response: Sendable<unknown>, shared?: SharedFields<unknown>): void {
    if (this.#isFinished) return;
    this.#call.send(encodeMessage(this.#stream.response, response), shared?.chunks);
  }

  finish(error: Error | null): void {
    if (this.#isFinished) return;
    this.#end();
    finishCall(this.#call, error);
  }

  #abortStream(error: EtcdError): void {
    const requests = this.#requests;
    this.finish(error);
    requests?.cancelled();
  }

  /**
   * Ends the stream after several seconds without a leader. Returns a function that stops the
   * check.
   *
   * The delay is needed because etcd's Go client abandons a watch on a "no leader" error, and a
   * client may reconnect here during an election.
   */
  #startLeaderLossCheck(): () => void {
    const { node } = this.#client;
    let leaderless = 0;
    let timer: TimerHandle;
    const check = (): void => {
      leaderless = node.leader === null ? leaderless + 1 : 0;
      if (leaderless === LEADERLESS_CHECKS) return this.#abortStream(etcdError("noLeader"));
      timer = node.clock.setTimer(check, LEADER_CHECK_MS);
    };
    timer = node.clock.setTimer(check, LEADER_CHECK_MS);
    return () => node.clock.clearTimer(timer);
  }

  #end(): void {
    this.#isFinished = true;
    this.#requests = null;
    this.#cleanup();
  }
}

function finishCall(call: GrpcCall, error: Error | null): void {
  if (error === null) return call.finish(GRPC_STATUS.ok);
  const { status, message } = toEtcdError(error);
  call.finish(status, message);
}

/** Ends the call and returns null if the request is malformed. */
function readRequest<Request>(
  call: GrpcCall,
  type: MessageType<Request>,
  bytes: Uint8Array,
): Request | null {
  try {
    return decodeMessage(type, bytes);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    call.finish(GRPC_STATUS.internal, error.message);
    return null;
  }
}
