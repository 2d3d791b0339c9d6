/**
 * Stubs for unsupported etcd API calls. Each error explains what to use instead.
 *
 * @module
 */
import type { EtcdLeftOut } from "../etcd_advice.ts";
import { ETCD_LEFT_OUT } from "../etcd_advice.ts";
import { Empty } from "../../../../core/wire/etcd/cluster_messages.ts";
import { stream, type StreamCall, unary, type UnaryCall } from "../etcd_calls.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";

export function leftOut(what: EtcdLeftOut, ...json: readonly string[]): UnaryCall {
  const answer = (): Promise<never> => Promise.reject(leftOutError(what));
  return unary({ request: Empty, response: Empty, json, answer }) as UnaryCall;
}

export function leftOutStream(what: EtcdLeftOut, ...json: readonly string[]): StreamCall {
  return stream({
    request: Empty,
    response: Empty,
    json,
    open: (_, answer) => {
      answer.finish(leftOutError(what));
      return { message: () => {}, ended: () => {}, cancelled: () => {}, drained: () => {} };
    },
  }) as StreamCall;
}

function leftOutError(what: EtcdLeftOut): EtcdError {
  return new EtcdError(
    GRPC_STATUS.unimplemented,
    `etcdserver: not supported: ${ETCD_LEFT_OUT[what]}`,
  );
}
