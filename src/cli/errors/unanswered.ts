/** Error messages and advice for a request that no node could serve. */
import type { ProbeFailure, ProbeFailureCode } from "../../client/pending/probe_failure.ts";

/** `messagePrefix` starts the error message. */
export interface NoResponseAdvice {
  readonly messagePrefix: string;
  readonly fix: readonly string[];
}

/**
 * Describes why a node did not respond. It omits the node's address, because the caller prints it.
 */
export function describeFailure(failure: ProbeFailure | null): string {
  if (failure === null) return "no response";
  const { code, detail } = failure;
  return code === "uninitialized" ? `not ready: This node has no id yet: ${detail}` : detail;
}

export function explainNoResponse(
  codes: readonly (ProbeFailureCode | undefined)[],
): NoResponseAdvice {
  if (codes.includes("cluster_not_on_port")) {
    return {
      messagePrefix: "no node serves the requested cluster",
      fix: [
        "select an existing cluster with --cluster NAME or RAFT_CLUSTER",
        "if the cluster is still starting, wait longer: --timeout 1m",
      ],
    };
  }
  if (codes.includes("not_ready") || codes.includes("uninitialized")) {
    return {
      messagePrefix: "no node is ready",
      fix: [
        "if the node has just started, wait longer: --timeout 1m",
        "the node's log shows what it is waiting for",
      ],
    };
  }
  if (codes.includes("wrong_protocol")) {
    return {
      messagePrefix: "no Raft node responded",
      fix: [
        "this port belongs to another program, or is a node's --api, --http or --etcd port: " +
        "use the node's --listen address",
      ],
    };
  }
  return {
    messagePrefix: "no endpoint responded",
    fix: [
      "check the addresses: -e HOST:PORT,… or RAFT_ENDPOINTS",
      "if no node is running there, start one (see raft help start); for a local test cluster: " +
      "raft demo",
    ],
  };
}
