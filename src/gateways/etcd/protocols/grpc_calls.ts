/**
 * Answers calls of gRPC by the catalogue of etcd's API.
 *
 * @module
 */
import { GRPC_MESSAGE_BYTES_MAX } from "../../../limits.ts";
import type { TimerHandle } from "../../../runtime/runtime.ts";
import { encodeMessage } from "../../../wire/protobuf/binary.ts";
import type { Sendable } from "../../../wire/protobuf/message_type.ts";
import type { GrpcCall, GrpcListener } from "../../http/calls.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import type {
  Answering,
  RequestStream,
  ResponseStream,
  ServedCalls,
  SharedFields,
  StreamCall,
} from "../etcd_calls.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import type { Stopping } from "../stopping.ts";
import { finishCall, readRequest, UnaryAnswer } from "./unary_answer.ts";

/** How often a stream that wants a leader checks that there is one, in milliseconds. */
const LEADER_CHECK_MS = 1_000;
/** After how many checks without one it ends. */
const LEADERLESS_CHECKS = 3;

/** Answers a call that has begun. */
export function answerGrpc(call: GrpcCall, { client, calls, stopping }: Answering): void {
  const served = calls.grpc.get(call.path);
  if (served !== undefined) call.tally = served.tally.begin();
  const wantsLeader = call.header("hasleader") === "true";
  if (served?.unary === null) {
    call.isEndless = true;
    const answer = new StreamAnswer(call, client, served.stream);
    call.listen(answer);
    return answer.begin(stopping, wantsLeader);
  }
  if (wantsLeader && client.node.leader === null) return finishCall(call, etcdError("noLeader"));
  if (served === undefined) return finishCall(call, unknownError(call.path, calls));
  call.isEndless = served.unary.isEndless === true;
  call.listen(new UnaryAnswer(call, client, served.unary));
}

/** Says what there is not, as gRPC does elsewhere: clients find out by it what a server can do. */
function unknownError(path: string, calls: ServedCalls): EtcdError {
  const [, service = "", method = ""] = path.split("/");
  const isKnown = [...calls.grpc.keys()].some((known) => known.startsWith(`/${service}/`));
  return new EtcdError(
    GRPC_STATUS.unimplemented,
    isKnown ? `unknown method ${method} for service ${service}` : `unknown service ${service}`,
  );
}

/** A call in which both sides send any number of messages. */
class StreamAnswer implements GrpcListener, ResponseStream<unknown> {
  readonly #call: GrpcCall;
  readonly #client: EtcdClient;
  readonly #stream: StreamCall;
  /** Null before it has begun, and when it is over. */
  #requests: RequestStream<unknown> | null = null;
  #isOver = false;
  #forget: () => void = () => {};

  constructor(call: GrpcCall, client: EtcdClient, stream: StreamCall) {
    this.#call = call;
    this.#client = client;
    this.#stream = stream;
  }

  begin(stopping: Stopping, wantsLeader: boolean): void {
    const stop = (): void => this.#abandon(etcdError("stopped"));
    const forgetStop = stopping.listen(stop);
    const endChecks = wantsLeader ? this.#checkLeader() : null;
    this.#forget = (): void => {
      forgetStop();
      endChecks?.();
    };
    const requests = this.#stream.open(this.#client, this);
    if (!this.#isOver) this.#requests = requests;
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

  get takesMore(): boolean {
    return this.#call.takesMore;
  }

  /** Only etcd's own client says which version of the API it knows, and that one has no limit. */
  get messageBytesMax(): number {
    return this.#call.header("client-api-version") === null ? GRPC_MESSAGE_BYTES_MAX : Infinity;
  }

  send(response: Sendable<unknown>, shared?: SharedFields<unknown>): void {
    if (this.#isOver) return;
    this.#call.send(encodeMessage(this.#stream.response, response), shared?.pieces);
  }

  finish(error: Error | null): void {
    if (this.#isOver) return;
    this.#end();
    finishCall(this.#call, error);
  }

  /** Ends it from this side while the service goes on. */
  #abandon(error: EtcdError): void {
    const requests = this.#requests;
    this.finish(error);
    requests?.cancelled();
  }

  /**
   * Ends the stream where there is no leader for long. Not before: etcd's client for Go gives up a
   * watch that hears of it, and one whose node has failed comes here while the others elect.
   */
  #checkLeader(): () => void {
    const { node } = this.#client;
    let leaderless = 0;
    let timer: TimerHandle;
    const check = (): void => {
      leaderless = node.leader === null ? leaderless + 1 : 0;
      if (leaderless === LEADERLESS_CHECKS) return this.#abandon(etcdError("noLeader"));
      timer = node.clock.setTimer(check, LEADER_CHECK_MS);
    };
    timer = node.clock.setTimer(check, LEADER_CHECK_MS);
    return () => node.clock.clearTimer(timer);
  }

  #end(): void {
    this.#isOver = true;
    this.#requests = null;
    this.#forget();
  }
}
