/**
 * The error reports for where no node serves a client: none answers, or those that do are not
 * ready, or have other clusters than the one that is wanted.
 *
 * @module
 */
import type { ProbeFailure, ProbeFailureCode } from "../../client/connections/probe_failure.ts";

/** What is wrong, to go in front of what became of the request, and the way out. */
export interface Unanswered {
  readonly what: string;
  readonly fix: readonly string[];
}

/** Why a node did not respond, for a line that already names its address. */
export function describeFailure(failure: ProbeFailure | null): string {
  if (failure === null) return "no answer";
  const { code, detail } = failure;
  return code === "uninitialized" ? `not ready: This node has no id yet: ${detail}` : detail;
}

/** Chooses the report by the failures of the endpoints. */
export function unanswered(codes: readonly (ProbeFailureCode | undefined)[]): Unanswered {
  if (codes.includes("cluster_not_on_port")) {
    return {
      what: "no node has the cluster that is wanted",
      fix: [
        "name one that is there: --cluster NAME; without the flag RAFT_CLUSTER counts",
        "is it being started? wait longer: --timeout 1m",
      ],
    };
  }
  if (codes.includes("not_ready") || codes.includes("uninitialized")) {
    return {
      what: "no node is ready",
      fix: ["was it just started? wait longer: --timeout 1m", "its log says what it waits for"],
    };
  }
  if (codes.includes("wrong_protocol")) {
    return {
      what: "no node answered",
      fix: [
        "another program listens there, or --http or --etcd of a node: name the address that it " +
        "has for --listen",
      ],
    };
  }
  return {
    what: "no endpoint answered",
    fix: [
      "check the addresses: -e HOST:PORT,… or RAFT_ENDPOINTS",
      "does no node run there? start it: raft help start; no cluster yet? try one: raft demo",
    ],
  };
}
