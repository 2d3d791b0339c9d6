/**
 * Stubs for unsupported etcd API calls. Each error explains what to use instead.
 *
 * @module
 */
import { ETCD_UNSUPPORTED, type EtcdUnsupported } from "../etcd_advice.ts";
import { Empty } from "../../../../wire/etcd/cluster_messages.ts";
import { stream, type StreamCall, unary, type UnaryCall } from "../etcd_calls.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";

/** Declares a unary call that always fails, because the etcd feature is not supported. */
export function unsupported(what: EtcdUnsupported, ...json: readonly string[]): UnaryCall {
  const handle = (): Promise<never> => Promise.reject(stubError(what));
  return unary({ request: Empty, response: Empty, json, handle }) as UnaryCall;
}

export function unsupportedStream(what: EtcdUnsupported, ...json: readonly string[]): StreamCall {
  return stream({
    request: Empty,
    response: Empty,
    json,
    open: (_, answer) => {
      answer.finish(stubError(what));
      return { message: () => {}, ended: () => {}, cancelled: () => {}, drained: () => {} };
    },
  }) as StreamCall;
}

function stubError(what: EtcdUnsupported): EtcdError {
  const message = `etcdserver: not supported: ${ETCD_UNSUPPORTED[what]}`;
  return new EtcdError(GRPC_STATUS.unimplemented, message);
}
