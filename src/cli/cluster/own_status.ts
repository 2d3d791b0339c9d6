/**
 * Contacts one member directly, for information or actions that the leader cannot provide. The
 * member may respond only at one of the user's endpoints, such as a published port.
 *
 * @module
 */
import type { ClusterMember } from "../../client/administration/membership.ts";
import type { MemberStatus } from "../../client/administration/probe_members.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { NodeStatus } from "../../wire/messages/node_status.ts";
import type { CommandContext } from "../command.ts";
import { STATUS_WAIT_MS } from "../../client/health/check_health.ts";

/** Returns null if the member is down or this client cannot reach it. */
export async function fetchMemberStatus(
  context: CommandContext,
  { id, reachable }: ClusterMember,
): Promise<NodeStatus | null> {
  if (!reachable) return null;
  return (await probeMember(context, id))?.status ?? null;
}

/** Returns an address at which the member responds, or else its advertised address. */
export async function findMemberAddress(
  context: CommandContext,
  { id, address }: ClusterMember,
): Promise<Address> {
  if (context.connection.endpoints.includes(address)) return address;
  return (await probeMember(context, id))?.address ?? address;
}

async function probeMember(context: CommandContext, id: NodeId): Promise<MemberStatus | undefined> {
  const cluster = await context.cluster();
  const timeoutMs = context.remainingMs();
  const patienceMs = Math.max(1, Math.min(STATUS_WAIT_MS, timeoutMs / 4));
  const probes = await cluster.statusOfAll({ timeoutMs, patienceMs });
  return probes.find(({ status }) => status?.nodeId === id);
}
