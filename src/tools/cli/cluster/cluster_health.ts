/**
 * Checks the health of a cluster by requesting the status of every member (a "survey") and then
 * performing a linearizable read.
 *
 * @module
 */
import type { MemberStatus } from "../../../client/administration/probe_members.ts";
import { assessCluster, unknownVerdict } from "../../../client/health/verdict.ts";
import type { StatusOfAllOptions } from "../../../client/raft_client.ts";
import { DeniedError, InvalidRequestError, RaftError } from "../../../base/errors.ts";
import type { HealthVerdict } from "../../../core/wire/messages/health_verdict.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { type ClusterView, viewCluster } from "./cluster_view.ts";
import { surveyTimes } from "./probe_timeouts.ts";

export const HEALTH_EXITS: Readonly<Record<HealthVerdict["status"], ExitCode>> = {
  "healthy": ExitCode.ok,
  "degraded": ExitCode.condition,
  "no_quorum": ExitCode.noQuorum,
  "unknown": ExitCode.unreachable,
};

export interface HealthCheck {
  readonly verdict: HealthVerdict;
  /** Null if no node responded. */
  readonly view: ClusterView | null;
  /** The error for each address if no node responded. Otherwise empty. */
  readonly failures: readonly string[];
}

/**
 * Any response to this empty query proves that a quorum still confirms the leader, whatever the
 * state machine.
 */
const PROBE = new Uint8Array();

/** The fraction of the remaining time that the status requests may use. */
const PROBE_SHARE = 0.75;

/** Keeps an unresponsive member from using up the time for the linearizable read. */
export function reserveReadTime(times: StatusOfAllOptions): StatusOfAllOptions {
  const shareMs = Math.ceil(times.timeoutMs! * PROBE_SHARE);
  return { ...times, patienceMs: Math.min(times.patienceMs ?? Infinity, shareMs) };
}

/**
 * If no node responds, the status is `unknown`. If access was also denied, this function throws.
 */
export async function checkHealth(
  context: CommandContext,
  times: StatusOfAllOptions = reserveReadTime(surveyTimes(context)),
): Promise<HealthCheck> {
  const cluster = await context.cluster();
  let probes: readonly MemberStatus[];
  let view: ClusterView;
  try {
    probes = await cluster.statusOfAll(times);
    view = viewCluster(probes);
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.exit === ExitCode.denied) throw error;
    return { verdict: unknownVerdict(error.message, []), view: null, failures: error.why };
  }
  return { verdict: await confirmVerdict(context, { view, probes, times }), view, failures: [] };
}

interface ProbeRound {
  readonly view: ClusterView;
  readonly probes: readonly MemberStatus[];
  readonly times: StatusOfAllOptions;
}

/** If the statuses show a quorum, a linearizable read confirms it. */
export async function confirmVerdict(
  context: CommandContext,
  { view: { state }, probes, times }: ProbeRound,
): Promise<HealthVerdict> {
  const verdict = assessCluster(state);
  if (verdict.status === "no_quorum") return verdict;
  const cluster = await context.cluster();
  const slowestMs = Math.max(...probes.map(({ roundTripMs }) => roundTripMs ?? 0));
  const wantedMs = Math.max(times.patienceMs ?? Infinity, 2 * slowestMs);
  try {
    const timeoutMs = Math.min(context.remainingMs(), wantedMs);
    await cluster.query(PROBE, { timeoutMs, consistency: "linearizable" });
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    // A node rejects a query only after a quorum has confirmed the leader.
    const isRejected = error instanceof InvalidRequestError || error instanceof DeniedError;
    if (!isRejected) return assessCluster(state, error.message);
  }
  return verdict;
}
