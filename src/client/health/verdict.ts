/**
 * Assesses the health of a cluster, as a pure function of the nodes' statuses. This is the only
 * place that does so. The CLI, the HTTP pages and the metrics just render the result.
 *
 * @module
 */
import { credentialFlags, withSqlStore, withTlsFlags } from "../../base/advice/tls_advice.ts";
import type { HealthFinding, HealthVerdict } from "../../wire/messages/health_verdict.ts";
import { nodeStatusFromWire, type WireStatus } from "../../wire/messages/node_status.ts";
import { stuckEntries } from "../administration/cluster_alarms.ts";
import { WAIT_FOR_LEADER } from "./health_advice.ts";
import { action, blocksDeployment, canCommit, finding, OUTAGES } from "./finding.ts";
import { memberFindings, unreadyFindings } from "./member_findings.ts";
import { reportedFindings } from "./reported_findings.ts";
import { type ClusterState, clusterStateOf } from "./cluster_state.ts";
import { dependsOnSilentVoters, failuresTolerated } from "./tolerance.ts";
import { writabilityFindings } from "./write_findings.ts";

const SEVERITIES: readonly HealthFinding["severity"][] = ["critical", "warning", "info"];

/**
 * Derives the health verdict, with its findings, from the state of the cluster.
 *
 * @param state Null if no node responded.
 * @param readError The error message of a failed linearizable read, if the caller tried one.
 */
export function assessCluster(state: ClusterState | null, readError?: string): HealthVerdict {
  if (state === null) {
    return unknownVerdict("no node responded", [
      "check the addresses, and that the nodes are running",
    ]);
  }
  const blockers = writabilityFindings(state);
  if (readError !== undefined) {
    // The read error would only repeat the alarm of a stuck node.
    const why = stuckEntries(state.statuses).length > 0 ? "" : `: ${readError}`;
    blockers.unshift(
      finding("leader_unconfirmed", `a linearizable read failed${why}`, {
        actions: [WAIT_FOR_LEADER],
      }),
    );
  }
  const assessed = { ...state, canCommit: canCommit(blockers) };
  const findings = [...blockers, ...reportedFindings(assessed), ...memberFindings(assessed)];
  if (!findings.some(blocksDeployment)) {
    findings.push(...unreadyFindings(state));
  }
  findings.sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
  // Only a node with TLS reports a revocation list.
  const usesTls = state.statuses.some(({ revocations }) => revocations !== undefined);
  const secret = state.statuses.find((status) => status.secret !== undefined)?.secret;
  const tlsFlags = usesTls ? credentialFlags(secret) : [];
  const runsSql = state.statuses.some((status) => status.runsSql);
  const isEmbedded = state.statuses.some((status) => status.isEmbedded);
  const isOutage = blockers.some(({ code }) => OUTAGES.includes(code));
  const isDegraded = findings.some(({ severity }) => severity !== "info");
  return {
    status: isOutage ? "no_quorum" : isDegraded ? "degraded" : "healthy",
    canWrite: blockers.length === 0 &&
      !findings.some(({ code }) =>
        code === "store_full" || code === "sql_unavailable" || code === "majority_stuck"
      ),
    failuresTolerated: blockers.length > 0 ? 0 : failuresTolerated(state),
    findings: findings.map((found) => withClusterFlags(found, { tlsFlags, runsSql, isEmbedded })),
  };
}

/**
 * Like `assessCluster`, for an observer that confirms the quorum with no read. A paused node keeps
 * its connections for several election timeouts, so they prove no leader and no quorum.
 */
export function assessWithoutRead(state: ClusterState | null): HealthVerdict {
  const verdict = assessCluster(state);
  if (state === null || !dependsOnSilentVoters(state)) return verdict;
  return { ...verdict, status: "unknown", canWrite: null, failuresTolerated: null };
}

/** Adds the cluster's flags to a finding's start commands, or omits them for embedded nodes. */
function withClusterFlags(
  found: HealthFinding,
  { tlsFlags, runsSql, isEmbedded }: {
    readonly tlsFlags: readonly string[];
    readonly runsSql: boolean;
    readonly isEmbedded: boolean;
  },
): HealthFinding {
  const actions = found.actions.map((one) => {
    if (!one.command) return one;
    if (isEmbedded && one.code === "start_node") return { ...one, command: null };
    const command = runsSql ? withSqlStore(one.command) : one.command;
    return { ...one, command: withTlsFlags(command, tlsFlags) };
  });
  return { ...found, actions };
}

/**
 * Derives the cluster's health verdict from the status of one node. The result covers that node's
 * connections, but not faults that only another node can report.
 */
export function assessFromNode(
  reported: Omit<WireStatus, "type" | "correlationId">,
): HealthVerdict {
  const status = nodeStatusFromWire(reported);
  const failure = { code: "not_ready", detail: "it belongs to no cluster", isEmpty: true } as const;
  const empty = (status.emptyMembers ?? []).map((id) => ({
    address: "",
    id,
    status: null,
    failure,
  }));
  const own = { address: "", id: status.nodeId, status, failure: null };
  return assessCluster(clusterStateOf([own, ...empty]));
}

/** Returns the health verdict `unknown`, with `steps` as its suggested actions. */
export function unknownVerdict(
  message: string,
  steps: readonly string[],
): HealthVerdict {
  const actions = steps.map((step) => action("check_client_access", step));
  const findings = [finding("no_response", message, { actions })];
  return { status: "unknown", canWrite: null, failuresTolerated: null, findings };
}
