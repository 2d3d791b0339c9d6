/**
 * Answers a call of gRPC that has one request and one answer.
 *
 * @module
 */
import { ProtocolError } from "../../../errors.ts";
import { decodeMessage, encodePieces } from "../../../wire/protobuf/binary.ts";
import type { MessageType } from "../../../wire/protobuf/message_type.ts";
import type { GrpcCall, GrpcListener } from "../../http/calls.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { etcdErrorOf } from "../cluster/refusal.ts";
import { type UnaryCall, Wait } from "../etcd_calls.ts";
import { GRPC_STATUS } from "../etcd_error.ts";

export class UnaryAnswer implements GrpcListener {
  protected readonly call: GrpcCall;
  protected readonly client: EtcdClient;
  readonly #unary: UnaryCall;
  readonly #wait = new Wait();
  #isAsked = false;

  /** Creates it for a call that has begun. */
  constructor(call: GrpcCall, client: EtcdClient, unary: UnaryCall) {
    this.call = call;
    this.client = client;
    this.#unary = unary;
  }

  /** The request. */
  message(bytes: Uint8Array): void {
    // Whatever follows the request is none.
    if (this.#isAsked) return;
    this.#isAsked = true;
    const request = readRequest(this.call, this.#unary.request, bytes);
    if (request !== null) void this.#answer(request);
  }

  /** Nothing follows. */
  ended(): void {
    if (!this.#isAsked) this.call.finish(GRPC_STATUS.internal, "The call has no request");
  }

  /** Nobody waits for the answer any more. */
  cancelled(): void {
    this.#isAsked = true;
    this.#wait.abort();
  }

  /** There is nothing more to send. */
  drained(): void {}

  async #answer(request: unknown): Promise<void> {
    const wait = this.#wait;
    let failure: Error | null = null;
    try {
      const response = await this.#unary.answer(this.client, request, wait);
      if (wait.aborted) return;
      const [first, ...rest] = encodePieces(this.#unary.response, response);
      this.call.send(first!, rest);
    } catch (error) {
      failure = error as Error;
    }
    if (!wait.aborted) finishCall(this.call, failure);
  }
}

/** Ends a call; `error` is null where all went well. */
export function finishCall(call: GrpcCall, error: Error | null): void {
  if (error === null) return call.finish(GRPC_STATUS.ok);
  const { status, message } = etcdErrorOf(error);
  call.finish(status, message);
}

/** Reads a request; ends the call and returns null where it is none. */
export function readRequest<Request>(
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
