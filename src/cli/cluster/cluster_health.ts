/**
 * The health of a cluster, by the picture that its members give of it, and by a read that proves
 * it.
 *
 * @module
 */
import { isOfTwoClusters, TWO_CLUSTERS_FIX } from "../../advice.ts";
import type { MemberStatus } from "../../client/administration/ask_every_member.ts";
import type { StatusOfAllOptions } from "../../client/raft_client.ts";
import { DeniedError, InvalidRequestError, RaftError } from "../../errors.ts";
import {
  type ClusterView,
  drainedNote,
  isStuck,
  type MemberView,
  viewCluster,
} from "./cluster_view.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { surveyTimes } from "./survey_times.ts";

/** How well the cluster is. */
export interface Health {
  readonly status: "healthy" | "degraded" | "no_quorum" | "unknown";
  readonly reasons: readonly string[];
}

/** A follower that is so many entries behind is worth a word. */
const LAG_MAX = 100_000;

/** How long a leader may be without a majority before its word is doubted, in milliseconds. */
const CONTACT_AGE_MS_MAX = 10_000;

function memberReasons({ members }: ClusterView): string[] {
  const troubles = members.flatMap(({ trouble }) => trouble === null ? [] : [trouble]);
  const behind = members.filter(({ lag }) => lag !== null && lag > LAG_MAX).map(({ id, lag }) =>
    `node ${id} is ${lag} entries behind`
  );
  return [...troubles, ...behind];
}

/**
 * One drained node is maintenance: its vote is away for a while. Where others were forgotten before
 * it, so that a single vote is left, each write is on one disk that counts.
 */
function votesLost({ drained, voters }: ClusterView): string[] {
  if (drained.length < 2 || voters.count > 1) return [];
  return [
    `one voter is left, and ${drained.length} nodes are drained: if it fails, nobody can write`,
  ];
}

/** How many voters answer. */
export function votersText({ reachable, count, needed }: ClusterView["voters"]): string {
  if (count === 1) return `the only voter ${reachable === 1 ? "answers" : "does not answer"}`;
  const answer = reachable === 1 ? "answers" : "answer";
  return `${reachable} of ${count} voters ${answer}, ${needed} are needed`;
}

/**
 * Judges the picture.
 *
 * @param view The cluster.
 */
export function judgeHealth(view: ClusterView): Health {
  const { voters, leader, leaderContactAgeMs } = view;
  const alarms = [...view.alarmMessages, ...view.witness?.risks ?? []];
  const drained = view.drained.map(drainedNote);
  // A flag that names another cluster takes nothing from this one: scripts that wait for it go on.
  const others = view.notes.filter(isOfTwoClusters).filter((one) =>
    !one.includes(TWO_CLUSTERS_FIX)
  );
  const notes = view.notes.filter((note) => !isOfTwoClusters(note));
  const troubles = [...alarms, ...votesLost(view), ...memberReasons(view), ...notes];
  const reasons = [...troubles, ...drained, ...others, ...view.newcomers];
  if (leader === null) {
    return { status: "no_quorum", reasons: [NO_LEADER, votersText(voters), ...reasons] };
  }
  if (leaderContactAgeMs !== null && leaderContactAgeMs > CONTACT_AGE_MS_MAX) {
    const age = `leader ${leader.id} heard from no majority for ${leaderContactAgeMs}ms`;
    return { status: "no_quorum", reasons: [age, ...reasons] };
  }
  if (isAllStuck(view)) return { status: "no_quorum", reasons: [ALL_STUCK, ...reasons] };
  return { status: troubles.length === 0 ? "healthy" : "degraded", reasons };
}

const NO_LEADER = "no leader";
const ALL_STUCK = "every voter that answers is stuck: nobody can write";

/** Whether no voter is left that could serve. */
export function isAllStuck(view: ClusterView): boolean {
  const able = ({ id, voter, reachable }: MemberView) =>
    voter && reachable && !isStuck(view, id) && id !== view.witness?.id;
  return view.stuck.length > 0 && !view.members.some(able);
}

/** The exit codes of `raft health`. */
export const HEALTH_EXITS: Readonly<Record<Health["status"], ExitCode>> = {
  "healthy": ExitCode.ok,
  "degraded": ExitCode.condition,
  "no_quorum": ExitCode.noQuorum,
  "unknown": ExitCode.unreachable,
};

/** What was seen and what it means. */
export interface HealthCheck extends Health {
  /** The cluster, or null where nobody answered. */
  readonly view: ClusterView | null;
}

/** Any answer of any state machine proves that a majority still confirms the leader. */
const PROBE = new Uint8Array();

/**
 * Asks every member how it is, and proves the leader by a linearizable read. Only a refusal of this
 * client is an error: silence is an answer here.
 */
export async function checkHealth(
  context: CommandContext,
  times: StatusOfAllOptions = surveyTimes(context),
): Promise<HealthCheck> {
  const cluster = await context.cluster();
  let statuses: readonly MemberStatus[];
  let view: ClusterView;
  try {
    statuses = await cluster.statusOfAll(times);
    view = viewCluster(statuses);
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.exit === ExitCode.denied) throw error;
    return { status: "unknown", reasons: [error.message, ...error.why], view: null };
  }
  const judged = judgeHealth(view);
  const health = isLedElsewhere(view)
    ? { status: "degraded" as const, reasons: judged.reasons.filter((why) => why !== NO_LEADER) }
    : judged;
  if (health.status === "no_quorum") return { ...health, view };
  try {
    const timeoutMs = readTimeoutMs(context, statuses, times.patienceMs);
    await cluster.query(PROBE, { timeoutMs, consistency: "linearizable" });
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    // The question is refused, which is judged when it is about to be answered.
    if (error instanceof InvalidRequestError || error instanceof DeniedError) {
      return { ...health, view };
    }
    // The error would repeat the alarm.
    const why = view.stuck.length > 0 ? "" : `: ${error.message}`;
    const reasons = [`a linearizable read failed${why}`, ...health.reasons];
    return { status: "no_quorum", reasons, view };
  }
  return { ...health, view };
}

/**
 * Whether a node hears a leader that this client does not, as behind a load balancer: then the read
 * tells whether the cluster works.
 */
function isLedElsewhere({ leader, isLed }: ClusterView): boolean {
  return leader === null && isLed;
}

/** The time for the read: as long as a status may take, or as a slow line makes it. */
function readTimeoutMs(
  context: CommandContext,
  statuses: readonly MemberStatus[],
  patienceMs = Infinity,
): number {
  const slowestMs = Math.max(...statuses.map(({ roundTripMs }) => roundTripMs ?? 0));
  return Math.min(context.remainingMs(), Math.max(patienceMs, 2 * slowestMs));
}
