/**
 * The stop of a node that was started with --leave-on-stop: it gives its place up first. Whatever
 * keeps it from that is said, and it stops all the same.
 *
 * @module
 */
import { leaveCluster, type LeaveOutcome } from "../../../client/administration/leave_cluster.ts";
import type { Raft } from "../../../library/raft.ts";
import { STOP_PATIENCE_MS } from "../../../limits.ts";
import { RemovedError } from "../../../node/cluster/removed_error.ts";
import type { Logger } from "../../../observability/logger.ts";
import type { Clock } from "../../../runtime/runtime.ts";

/** What a node leaves with. */
interface Leaving {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The time for all of it, in milliseconds. */
  readonly timeoutMs: number;
}

/** Half of the time is for the leave, a quarter for what every stop does, the rest for the disk. */
export async function leaveOnStop(
  node: Raft,
  { clock, logger, timeoutMs }: Leaving,
): Promise<void> {
  // A node that hears of its removal stops at once, and its client with it.
  const stopped = new AbortController();
  void node.stopped.then(() => stopped.abort());
  const outcome = await leave(node, { clock, timeoutMs: timeoutMs / 2, signal: stopped.signal })
    .catch((error: Error) => error);
  await node.stop({ timeoutMs: Math.min(STOP_PATIENCE_MS, timeoutMs / 4) });
  const { error } = await node.stopped;
  if (error instanceof RemovedError || !(outcome instanceof Error)) {
    return logger.info("Has left its cluster");
  }
  logger.warn("Stops without leaving its cluster", {
    reason: outcome.message,
    fix: `if it does not come back, and is still a member: raft leave ${node.nodeId}`,
  });
}

async function leave(
  { client, nodeId: id }: Raft,
  { clock, timeoutMs, signal }: Omit<Leaving, "logger"> & { readonly signal: AbortSignal },
): Promise<LeaveOutcome> {
  const endMs = clock.nowMs() + timeoutMs;
  const membership = await client.members({ timeoutMs, signal });
  const leftMs = endMs - clock.nowMs();
  return await leaveCluster(client, { id, membership, clock, signal, timeoutMs: leftMs });
}
