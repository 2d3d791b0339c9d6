/**
 * Error messages and advice for a request that no node could serve. Either no node responded, or
 * the nodes that responded are not ready or belong to other clusters.
 *
 * @module
 */
import type { ProbeFailure, ProbeFailureCode } from "../../../client/pending/probe_failure.ts";

/** A summary of the problem (`what`), which starts the error message, and the suggested fixes. */
export interface Unanswered {
  readonly what: string;
  readonly fix: readonly string[];
}

/**
 * Describes why a node did not respond. The text omits the node's address, because the caller
 * prints it.
 */
export function describeFailure(failure: ProbeFailure | null): string {
  if (failure === null) return "no response";
  const { code, detail } = failure;
  return code === "uninitialized" ? `not ready: This node has no id yet: ${detail}` : detail;
}

/** Returns the summary and the advice that match the failure codes of the endpoints. */
export function unanswered(codes: readonly (ProbeFailureCode | undefined)[]): Unanswered {
  if (codes.includes("cluster_not_on_port")) {
    return {
      what: "no node serves the requested cluster",
      fix: [
        "select an existing cluster with --cluster NAME or RAFT_CLUSTER",
        "if the cluster is still starting, wait longer: --timeout 1m",
      ],
    };
  }
  if (codes.includes("not_ready") || codes.includes("uninitialized")) {
    return {
      what: "no node is ready",
      fix: [
        "if the node has just started, wait longer: --timeout 1m",
        "the node's log shows what it is waiting for",
      ],
    };
  }
  if (codes.includes("wrong_protocol")) {
    return {
      what: "no Raft node responded",
      fix: [
        "this port belongs to another program, or is a node's --http or --etcd port: use the " +
        "node's --listen address",
      ],
    };
  }
  return {
    what: "no endpoint responded",
    fix: [
      "check the addresses: -e HOST:PORT,… or RAFT_ENDPOINTS",
      "if no node is running there, start one (see raft help start); for a local test cluster: " +
      "raft demo",
    ],
  };
}
