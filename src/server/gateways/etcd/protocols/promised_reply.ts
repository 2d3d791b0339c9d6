/**
 * Adapts a unary call to a promise of the decoded response, also for fast-path handlers that call
 * `send` directly.
 *
 * @module
 */
import { decodeMessage } from "../../../../wire/protobuf/binary.ts";
import type { Sendable } from "../../../../wire/protobuf/message_type.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { ResponseWait, type UnaryCall } from "../etcd_calls.ts";

export class PromisedReply<Request, Response> extends ResponseWait {
  readonly #call: UnaryCall<Request, Response>;
  #resolve: (response: Sendable<Response>) => void = () => {};
  #reject: (error: Error) => void = () => {};

  /** Create one instance per request. */
  constructor(call: UnaryCall<Request, Response>) {
    super();
    this.#call = call;
  }

  run(client: EtcdClient, request: Request): Promise<Sendable<Response>> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      this.#call.handle(client, request, this)?.then(resolve, reject);
    });
  }

  /** Implements {@linkcode Reply}. */
  send(response: Sendable<Response> | Uint8Array): void {
    if (!(response instanceof Uint8Array)) return this.#resolve(response);
    this.#resolve(decodeMessage(this.#call.response, response) as Sendable<Response>);
  }

  fail(error: Error): void {
    this.#reject(error);
  }
}
