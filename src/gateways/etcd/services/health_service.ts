/**
 * The health service of gRPC, by which load balancers and some clients choose a server.
 *
 * @module
 */
import { HealthCheckRequest, HealthCheckResponse } from "../../../wire/etcd/cluster_messages.ts";
import { type EtcdCalls, unary } from "../etcd_calls.ts";

/** In the numbers of that service. */
const SERVING = 1;
const NOT_SERVING = 2;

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
};
