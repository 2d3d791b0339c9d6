/**
 * Shutdown of a node that runs with --leave-on-stop. The node leaves its cluster before it stops.
 * If it cannot leave, it logs the reason and stops as a member. A node that postpones an upgrade
 * (--hold-format or --hold-version) gives up only its vote, because its removal would let the
 * upgrade proceed.
 *
 * @module
 */
import { leaveBeforeStop } from "../../client/leave/leave_before_stop.ts";
import { STOP_TIMEOUT_MS } from "../../base/limits.ts";
import { stoppedHolderAdvice } from "../node/cluster/hold_advice.ts";
import { RemovedError } from "../node/cluster/removed_error.ts";
import type { Logger } from "../../core/observability/logger.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { SPARE_FORMAT } from "../../base/types.ts";
import { stayedMemberFix } from "./leave_advice.ts";
import type { Raft } from "./raft.ts";

const STOP_RESERVE_MS_MIN = 1_000;

interface LeaveOnStopOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Covers both leaving and stopping. */
  readonly timeoutMs: number;
}

export async function leaveOnStop(
  node: Raft,
  { clock, logger, timeoutMs }: LeaveOnStopOptions,
): Promise<void> {
  // Other members that stop at the same time must not rely on this node.
  node.announceStop();
  // The node stops as soon as it learns of its removal, which closes its client.
  const stopped = new AbortController();
  void node.stopped.then(() => stopped.abort());
  const reserveMs = stopReserveMs(timeoutMs);
  const { holdsUpgrade } = node;
  // Older formats do not support spares.
  const staysVoter = holdsUpgrade && node.status().format < SPARE_FORMAT;
  const failure = staysVoter ? null : await leaveBeforeStop(node.client, {
    id: node.nodeId,
    staysSpare: holdsUpgrade,
    clock,
    timeoutMs: timeoutMs - reserveMs,
    signal: stopped.signal,
  }).then(() => null, (error: Error) => error);
  // The other half of the reserved time is for closing files.
  await node.stop({ timeoutMs: reserveMs / 2 });
  const { error } = await node.stopped;
  if (holdsUpgrade && !(error instanceof RemovedError)) {
    return logger.warn("Stopping without leaving the cluster", {
      ...stoppedHolderAdvice(node.nodeId),
    });
  }
  if (error instanceof RemovedError || failure === null) return logger.info("Left the cluster");
  logger.warn("Stopping without leaving the cluster", {
    reason: failure.message,
    fix: stayedMemberFix(node.nodeId),
  });
}

function stopReserveMs(timeoutMs: number): number {
  const wantedMs = Math.max(STOP_RESERVE_MS_MIN, timeoutMs / 4);
  return Math.min(wantedMs, timeoutMs / 2, 2 * STOP_TIMEOUT_MS);
}
