/**
 * The probes `/health` and `/readyz`, which the HTTP port and the API port both serve.
 *
 * The status code of `/health` is for load balancers: 200 if this node serves clients, otherwise
 * 503. A witness never serves clients. The body is the cluster's health as this node sees it.
 *
 * `/readyz` is for orchestrators. It does not require a leader, because starting the nodes one
 * after another would deadlock. A node is ready if it accepts connections, is neither stuck nor
 * diverged, and has its cluster's data (see node/status/catch_up.ts).
 *
 * @module
 */
import { liveLeader } from "../../client/connections/live_leader.ts";
import { assessFromNode, unknownVerdict } from "../../client/health/verdict.ts";
import { type VerdictFields, verdictFields } from "../../client/health/verdict_text.ts";
import type { NodeReadings } from "../../core/driver/node_readings.ts";
import { isFromWitness } from "../../wire/messages/node_status.ts";
import { type HttpResponse, JSON_TYPE, TEXT_TYPE } from "./http/calls.ts";
import { publicStatus } from "./public_status.ts";

/** The readings of a running node, or the reason why no node is running. */
export type ProbedNode = NodeReadings | string;

export const STARTING = "the node is starting: it is loading its data from disk";

const RESTORING = "the node is restoring a snapshot from the leader";
const WITNESS = "this node is a witness and does not serve clients";
const STUCK = "the node is stuck at a log entry that it cannot apply: see /health";
const DIVERGED = "the state of the node has diverged from the majority: see /health";

export function healthPage(node: ProbedNode): HttpResponse {
  if (typeof node === "string") return jsonPage(503, verdictFields(unknownVerdict(node, [])));
  return jsonPage(canServeClients(node) ? 200 : 503, healthDocument(node));
}

export function readinessPage(node: ProbedNode): HttpResponse {
  if (typeof node === "string") return probePage(node);
  if (node.lacksData) return probePage("the node has not caught up with its cluster yet");
  return probePage(node.raft?.isStuck ? STUCK : node.raft?.deviates ? DIVERGED : null);
}

/**
 * Returns the text response of a probe: `ok` if `failure` is null, and else the failure with status
 * 503.
 */
export function probePage(failure: string | null): HttpResponse {
  const body = `${failure ?? "ok"}\n`;
  return { status: failure === null ? 200 : 503, contentType: TEXT_TYPE, body };
}

export function jsonPage(status: number, document: unknown): HttpResponse {
  return { status, contentType: JSON_TYPE, body: `${JSON.stringify(document)}\n` };
}

function canServeClients({ status, raft }: NodeReadings): boolean {
  return raft !== null && liveLeader(status) !== 0 && !isFromWitness(status) && !raft.deviates &&
    !raft.isStuck && !raft.isRestoring;
}

/** Adds this node's own reasons for not serving clients to the cluster's health. */
function healthDocument({ status, raft }: NodeReadings): VerdictFields {
  const fields = verdictFields(assessFromNode(publicStatus(status)));
  const own = [...raft?.isRestoring ? [RESTORING] : [], ...isFromWitness(status) ? [WITNESS] : []];
  const isDegraded = fields.status === "healthy" && raft?.isRestoring;
  return {
    ...fields,
    status: isDegraded ? "degraded" : fields.status,
    reasons: [...fields.reasons, ...own],
  };
}
