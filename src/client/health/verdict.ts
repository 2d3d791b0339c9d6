/**
 * The one decision about the health of a cluster. It is a pure function of the nodes' statuses.
 * The commands, the HTTP pages and the metrics only render its result.
 *
 * @module
 */
import type {
  FindingCode,
  HealthFinding,
  HealthVerdict,
} from "../../core/wire/messages/health_verdict.ts";
import { nodeStatusOf, type ToldStatus } from "../../core/wire/messages/node_status.ts";
import { action, finding } from "./finding.ts";
import { memberFindings } from "./member_findings.ts";
import { reportedFindings } from "./reported_findings.ts";
import { type ClusterState, readSurvey } from "./survey.ts";
import { failuresTolerated } from "./tolerance.ts";
import { writeFindings } from "./write_findings.ts";

/** With one of these, the status is `no_quorum`: reads fail as well as writes. */
const OUTAGES: readonly FindingCode[] = [
  "no_leader",
  "no_quorum",
  "leader_unconfirmed",
  "all_stuck",
];

const SEVERITIES: readonly HealthFinding["severity"][] = ["critical", "warning", "info"];

/**
 * The verdict on a cluster.
 *
 * @param state The result of `readSurvey`; null if no node responded.
 * @param readError Why a linearizable read failed, if the observer tried one.
 */
export function assessCluster(state: ClusterState | null, readError?: string): HealthVerdict {
  if (state === null) {
    return unknownVerdict("no node responded", [
      "check the addresses, and that the nodes are running",
    ]);
  }
  const blockers = writeFindings(state);
  const reported = reportedFindings(state);
  if (readError !== undefined) {
    // The error of a stuck node would repeat its alarm.
    const why = reported.some(({ code }) => code === "stuck") ? "" : `: ${readError}`;
    blockers.unshift(finding("leader_unconfirmed", `a linearizable read failed${why}`));
  }
  const findings = [...blockers, ...reported, ...memberFindings(state)].sort((a, b) =>
    SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)
  );
  const isOutage = blockers.some(({ code }) => OUTAGES.includes(code));
  const isDegraded = findings.some(({ severity }) => severity !== "info");
  return {
    status: isOutage ? "no_quorum" : isDegraded ? "degraded" : "healthy",
    canWrite: blockers.length === 0 && !findings.some(({ code }) => code === "store_full"),
    failuresTolerated: blockers.length > 0 ? 0 : failuresTolerated(state),
    findings,
  };
}

/**
 * The verdict from the status of one node, which probes no other node. The node knows its own
 * connections, but not the faults that only another node can report.
 */
export function assessFromNode(told: Omit<ToldStatus, "type" | "requestId">): HealthVerdict {
  const status = nodeStatusOf(told);
  return assessCluster(readSurvey([{ address: "", id: status.nodeId, status, failure: null }]));
}

/** The verdict of an observer that has no status of any node. */
export function unknownVerdict(message: string, steps: readonly string[]): HealthVerdict {
  const actions = steps.map((step) => action("check_client_access", step));
  const findings = [finding("no_response", message, { actions })];
  return { status: "unknown", canWrite: null, failuresTolerated: null, findings };
}
