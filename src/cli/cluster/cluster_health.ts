/**
 * Checks the health of a cluster by requesting the status of every member (a "survey") and then
 * performing a linearizable read.
 *
 * @module
 */
import type { MemberStatus } from "../../client/administration/probe_members.ts";
import { confirmQuorum, reserveReadTime } from "../../client/health/check_health.ts";
import { unknownVerdict } from "../../client/health/verdict.ts";
import type { StatusOfAllOptions } from "../../client/raft_client.ts";
import type { HealthVerdict } from "../../wire/messages/health_verdict.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { buildClusterView, type ClusterView } from "./cluster_view.ts";
import { probeTimeouts } from "./probe_timeouts.ts";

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
 * Surveys the members, and returns the cluster's health. If no node responds, the status is
 * `unknown`. If access was also denied, this function throws.
 */
export async function checkHealth(
  context: CommandContext,
  timeouts: StatusOfAllOptions = reserveReadTime(probeTimeouts(context)),
): Promise<HealthCheck> {
  const cluster = await context.cluster();
  let probes: readonly MemberStatus[];
  let view: ClusterView;
  try {
    probes = await cluster.statusOfAll(timeouts);
    view = buildClusterView(probes);
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.exit === ExitCode.denied) throw error;
    return { verdict: unknownVerdict(error.message, error.fix), view: null, failures: error.why };
  }
  return { verdict: await confirmVerdict(context, { view, probes, timeouts }), view, failures: [] };
}

interface ProbeRound {
  readonly view: ClusterView;
  readonly probes: readonly MemberStatus[];
  readonly timeouts: StatusOfAllOptions;
}

/** Returns the health verdict. If the statuses show a quorum, a linearizable read confirms it. */
export async function confirmVerdict(
  context: CommandContext,
  { view: { state }, probes, timeouts }: ProbeRound,
): Promise<HealthVerdict> {
  const remainingMs = context.remainingMs();
  return await confirmQuorum(await context.cluster(), { state, probes, timeouts, remainingMs });
}
