/**
 * Fetches the status directly from one member, for information that the leader does not have.
 *
 * @module
 */
import type { ClusterMember } from "../../../client/administration/membership.ts";
import { RaftError } from "../../../base/errors.ts";
import type { NodeStatus } from "../../../core/wire/messages/node_status.ts";
import type { CommandContext } from "../command.ts";
import { STATUS_WAIT_MS } from "../../../client/health/check_health.ts";

/** Returns null if the member is down or this client cannot reach it. */
export async function fetchMemberStatus(
  context: CommandContext,
  { id, address, reachable }: ClusterMember,
): Promise<NodeStatus | null> {
  if (!reachable) return null;
  const cluster = await context.cluster();
  const timeoutMs = Math.max(1, Math.min(STATUS_WAIT_MS, context.remainingMs() / 4));
  try {
    const status = await cluster.status({ endpoint: address, timeoutMs });
    return status.nodeId === id ? status : null;
  } catch (error) {
    if (error instanceof RaftError) return null;
    throw error;
  }
}
