/**
 * Checks the health of a cluster by requesting the status of every member (a "survey") and then
 * performing a linearizable read.
 *
 * @module
 */
import { AbortedError, DeniedError, InvalidRequestError, RaftError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { HealthVerdict } from "../../wire/messages/health_verdict.ts";
import type { MemberStatus } from "../administration/probe_members.ts";
import type { RequestOptions } from "../proposer.ts";
import type { RaftClient, StatusOfAllOptions } from "../raft_client.ts";
import { type ClusterState, clusterStateOf } from "./cluster_state.ts";
import { assessCluster } from "./verdict.ts";

/**
 * The default wait for an unresponsive member after other members have responded. A dead member
 * must not delay the result for the others.
 */
export const STATUS_WAIT_MS = 1_500;

/**
 * Any response to this empty query proves that a quorum still confirms the leader, whatever the
 * state machine.
 */
const PROBE = new Uint8Array();

/** The fraction of the remaining time that the status requests may use. */
const PROBE_SHARE = 0.75;

/**
 * Limits the wait for statuses, so that an unresponsive member cannot use up the time for the
 * linearizable read.
 */
export function reserveReadTime(times: StatusOfAllOptions): StatusOfAllOptions {
  const shareMs = Math.ceil(times.timeoutMs! * PROBE_SHARE);
  return { ...times, patienceMs: Math.min(times.patienceMs ?? Infinity, shareMs) };
}

/** Probes all members, confirms the quorum with a read, and returns the health verdict. */
export async function checkClusterHealth(
  cluster: RaftClient,
  { clock, timeoutMs, signal }: RequestOptions & { clock: Clock; timeoutMs: number },
): Promise<HealthVerdict> {
  const endMs = clock.nowMs() + timeoutMs;
  const timeouts = reserveReadTime({ timeoutMs, signal, patienceMs: STATUS_WAIT_MS });
  const probes = await cluster.statusOfAll(timeouts);
  const state = clusterStateOf(probes);
  if (state === null) return assessCluster(null);
  const remainingMs = Math.max(1, endMs - clock.nowMs());
  return await confirmQuorum(cluster, { state, probes, timeouts, remainingMs });
}

interface ClusterSurvey {
  readonly state: ClusterState;
  readonly probes: readonly MemberStatus[];
  readonly timeouts: StatusOfAllOptions;
  readonly remainingMs: number;
}

/**
 * Returns the health verdict. If the statuses show a quorum, a linearizable read confirms it first.
 */
export async function confirmQuorum(
  cluster: Pick<RaftClient, "query">,
  { state, probes, timeouts: { patienceMs, signal }, remainingMs }: ClusterSurvey,
): Promise<HealthVerdict> {
  const verdict = assessCluster(state);
  if (verdict.status === "no_quorum") return verdict;
  const slowestMs = Math.max(...probes.map(({ roundTripMs }) => roundTripMs ?? 0));
  const timeoutMs = Math.min(remainingMs, Math.max(patienceMs ?? Infinity, 2 * slowestMs));
  try {
    await cluster.query(PROBE, { timeoutMs, consistency: "linearizable", ...signal && { signal } });
  } catch (error) {
    if (!(error instanceof RaftError) || (error instanceof AbortedError && signal)) throw error;
    // A node rejects a query only after a quorum has confirmed the leader.
    const isRejected = error instanceof InvalidRequestError || error instanceof DeniedError;
    if (!isRejected) return assessCluster(state, error.message);
  }
  return verdict;
}
