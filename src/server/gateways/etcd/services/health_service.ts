/**
 * The health service of gRPC, by which load balancers and some clients choose a server. A node
 * serves while it has a leader, whichever service is asked for.
 *
 * @module
 */
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import {
  HealthCheckRequest,
  HealthCheckResponse,
} from "../../../../core/wire/etcd/cluster_messages.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import {
  type EtcdCalls,
  type RequestStream,
  type ResponseStream,
  stream,
  unary,
} from "../etcd_calls.ts";

/** In the numbers of that service. */
const SERVING = 1;
const NOT_SERVING = 2;

/** How often a watch looks whether there is a leader, in milliseconds. */
const LOOK_MS = 500;
/**
 * After how many looks without one it says so. Calls wait for an election here, but a client that
 * hears from all nodes that they do not serve fails them at once.
 */
const LEADERLESS_LOOKS = 6;

/** The calls of the service. */
export const HEALTH_CALLS: EtcdCalls = {
  unary: {
    "grpc.health.v1.Health/Check": unary({
      request: HealthCheckRequest,
      response: HealthCheckResponse,
      answer: ({ node }) =>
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

/** Tells the status at once, and then whenever it is another. */
function watchHealth(
  node: EtcdNode,
  responses: ResponseStream<{ readonly status: number }>,
): RequestStream<unknown> {
  let told: number | null = null;
  // Who comes while there is no leader is told so.
  let leaderless = LEADERLESS_LOOKS;
  let timer: TimerHandle | null = null;
  const look = (): void => {
    timer = node.clock.setTimer(look, LOOK_MS);
    leaderless = node.leader === null ? leaderless + 1 : 0;
    const status = leaderless < LEADERLESS_LOOKS ? SERVING : NOT_SERVING;
    if (status === told || (told !== null && !responses.takesMore)) return;
    told = status;
    responses.send({ status });
  };
  return {
    message: () => {
      if (timer === null) look();
    },
    ended: () => {},
    cancelled: () => {
      if (timer !== null) node.clock.clearTimer(timer);
    },
    drained: () => {},
  };
}
