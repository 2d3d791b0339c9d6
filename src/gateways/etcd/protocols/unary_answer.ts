/**
 * Answers a call of gRPC that has one request and one answer.
 *
 * @module
 */
import { ProtocolError } from "../../../errors.ts";
import { decodeMessage, encodePieces } from "../../../wire/protobuf/binary.ts";
import type { MessageType, Sendable } from "../../../wire/protobuf/message_type.ts";
import type { GrpcCall, GrpcListener } from "../../http/calls.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { etcdErrorOf } from "../cluster/refusal.ts";
import { type Reply, sendWhenThere, type UnaryCall, Wait } from "../etcd_calls.ts";
import { GRPC_STATUS } from "../etcd_error.ts";

export class UnaryAnswer extends Wait implements GrpcListener, Reply<unknown> {
  readonly #call: GrpcCall;
  readonly #client: EtcdClient;
  readonly #unary: UnaryCall;
  #isAsked = false;

  /** Creates it for a call that has begun. */
  constructor(call: GrpcCall, client: EtcdClient, unary: UnaryCall) {
    super();
    this.#call = call;
    this.#client = client;
    this.#unary = unary;
  }

  /** The request. */
  message(bytes: Uint8Array): void {
    // Whatever follows the request is none.
    if (this.#isAsked) return;
    this.#isAsked = true;
    const { readUsual, request: type } = this.#unary;
    const request = readUsual?.(bytes) ?? readRequest(this.#call, type, bytes);
    if (request === null) return;
    try {
      const answer = this.#unary.answer(this.#client, request, this);
      if (answer !== null) sendWhenThere(answer, this);
    } catch (error) {
      this.fail(error as Error);
    }
  }

  /** Nothing follows. */
  ended(): void {
    if (!this.#isAsked) this.#call.finish(GRPC_STATUS.internal, "The call has no request");
  }

  /** Nobody waits for the answer any more. */
  cancelled(): void {
    this.#isAsked = true;
    this.abort();
  }

  /** There is nothing more to send. */
  drained(): void {}

  send(response: Sendable<unknown> | Uint8Array): void {
    if (this.aborted) return;
    try {
      if (response instanceof Uint8Array) this.#call.send(response);
      else {
        const [first, ...rest] = encodePieces(this.#unary.response, response);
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
