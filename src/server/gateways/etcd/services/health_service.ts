/**
 * The standard gRPC health service. A node reports SERVING while it has a leader. The service name
 * in the request is ignored.
 *
 * @module
 */
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import { HealthCheckRequest, HealthCheckResponse } from "../../../../wire/etcd/cluster_messages.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import {
  type EtcdCalls,
  type RequestStream,
  type ResponseStream,
  stream,
  unary,
} from "../etcd_calls.ts";

/** `ServingStatus` values from the gRPC health protocol. */
const SERVING = 1;
const NOT_SERVING = 2;

const CHECK_MS = 500;
/**
 * A health watch reports NOT_SERVING after this many checks without a leader. The delay covers a
 * normal election, because a client fails its calls if all nodes report NOT_SERVING.
 */
const LEADERLESS_CHECKS = 6;

export const HEALTH_CALLS: EtcdCalls = {
  unary: {
    "grpc.health.v1.Health/Check": unary({
      request: HealthCheckRequest,
      response: HealthCheckResponse,
      handle: ({ node }) =>
        Promise.resolve({ status: node.leader === null ? NOT_SERVING : SERVING }),
    }),
  },
  streams: {
    "grpc.health.v1.Health/Watch": stream({
      request: HealthCheckRequest,
      response: HealthCheckResponse,
      open: ({ node }, responses) => watchHealth(node, responses),
    }),
  },
};

function watchHealth(
  node: EtcdNode,
  responses: ResponseStream<{ readonly status: number }>,
): RequestStream<unknown> {
  let lastSent: number | null = null;
  // A watch that opens without a leader reports NOT_SERVING immediately.
  let leaderless = LEADERLESS_CHECKS;
  let timer: TimerHandle | null = null;
  const check = (): void => {
    timer = node.clock.setTimer(check, CHECK_MS);
    leaderless = node.leader === null ? leaderless + 1 : 0;
    const status = leaderless < LEADERLESS_CHECKS ? SERVING : NOT_SERVING;
    if (status === lastSent || (lastSent !== null && !responses.canAcceptMore)) return;
    lastSent = status;
    responses.send({ status });
  };
  return {
    message: () => {
      if (timer === null) check();
    },
    ended: () => {},
    cancelled: () => {
      if (timer !== null) node.clock.clearTimer(timer);
    },
    drained: () => {},
  };
}
