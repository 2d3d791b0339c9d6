/**
 * The notes that explain why a server with a higher leader priority does not lead. Each includes
 * its remedy, as every note with the severity `info` must.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import type { NodeId } from "../../../base/types.ts";
import { formatDuration } from "../../../base/text/units.ts";
import type { Unfitness } from "./target_fitness.ts";

export type DeclineReason = "stopping" | "effects_paused" | "request" | "failure";

export type TargetObstacle =
  | Unfitness
  | "no_memory"
  | "unreported"
  | "declines"
  | "few_connections";

export type LeaderObstacle =
  | "diverged"
  | "archive_behind"
  | "membership_change"
  | "leader_change"
  | "import"
  | "long_work";

type Obstacle = Exclude<TargetObstacle, "declines"> | LeaderObstacle;

const OBSTACLES: Readonly<Record<Obstacle, string>> = {
  "unreachable": "it does not respond to the leader; check the node and its network",
  "not_accepting": "it accepts no new clients; check its certificate and its connection limit",
  "no_space": "its disk is full; free space on it",
  "no_memory": "it is short of memory; raise its memory limit, or delete data",
  "wrong_state": "its state machine is stuck or has diverged; follow the advice of raft health",
  "apply_behind": "its state machine is behind; wait until it has caught up",
  "log_behind": "its log is behind; wait until it has caught up",
  "unreported": "it has not reported its connections yet",
  "few_connections": "it is connected to fewer voters than the leader; check its network",
  "diverged": "the state of a member has diverged; repair that member first",
  "archive_behind": "recent changes are not archived; check the backup destination",
  "membership_change": "a membership change is in progress; wait until it has ended",
  "leader_change": "a leadership transfer or a stop is in progress; wait until it has ended",
  "import": "an import is running or has just ended; wait until 30 seconds after its end",
  "long_work": "a SQL transaction or request has been open for over a second; wait for its end, " +
    "or find it with raft sql ps",
};

export function obstacleText(id: NodeId, obstacle: Obstacle): string {
  return `node ${id} has a higher leader priority, but ${OBSTACLES[obstacle]}`;
}

/** Returns the note that a node with a higher leader priority takes over after a wait. */
export function waitText(id: NodeId, remainingMs: number, attemptCount: number): string {
  const remaining = formatDuration(Math.max(1, Math.ceil(remainingMs / 1000)) * 1000);
  const why = attemptCount === 0
    ? "if it stays healthy"
    : `because the wait has doubled after ${counted(attemptCount, "attempt")}`;
  return `node ${id} has a higher leader priority, and takes over in ${remaining} ${why}; ` +
    `to transfer leadership now: raft transfer ${id}`;
}

export function declineText(id: NodeId, reason: DeclineReason): string {
  const reasons: Record<DeclineReason, string> = {
    "stopping": "it is stopping; start it again",
    "effects_paused":
      "its effects are paused; restart it without --pause-effects and --accept-replay",
    "request": `leadership was moved from it on request; to move it back: raft transfer ${id}`,
    "failure": "it could not open its SQL database as the leader; see its log, and restart it",
  };
  return `it has a higher leader priority than the leader, but declines because ${reasons[reason]}`;
}
