/**
 * `raft leave`: removes a node from the cluster gracefully. If the node is the leader, it transfers
 * leadership first.
 *
 * @module
 */
import { hostOf, isLoopbackHost } from "../../base/address.ts";
import { leaveCluster } from "../../client/leave/leave_cluster.ts";
import { integer, optional, settings } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { Address, NodeId } from "../../base/types.ts";
import {
  explainChangeError,
  fetchMembership,
  memberChange,
  requireMember,
  witnessNotes,
} from "../cluster/member_change.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { commandHint } from "../line/suggested_command.ts";

/** Throws if the endpoints may lead to several nodes, because the wrong node could be removed. */
async function nodeAtEndpoint(context: CommandContext): Promise<NodeId> {
  const { endpoints } = context.connection;
  const listIds = `list the node ids: ${commandHint(context, ["member ls"])}`;
  if (endpoints.length > 1) {
    throw new UsageError("Cannot determine which node should leave: there are several endpoints", {
      why: [`the endpoints are ${endpoints.join(", ")}`],
      fix: ["specify the node: raft leave ID, or raft leave -e HOST:PORT", listIds],
    });
  }
  const endpoint = endpoints[0]!;
  const cluster = await context.cluster();
  const { nodeId, members } = await cluster.status({ endpoint, timeoutMs: context.remainingMs() });
  const address = members.find(({ id }) => id === nodeId)?.address ?? endpoint;
  if (await routesOnlyTo(context, { endpoint, address })) return nodeId;
  throw new UsageError(
    `Cannot determine which node should leave: ${endpoint} may route to several nodes`,
    {
      why: [`node ${nodeId} responded at that endpoint, but its own address is ${address}`],
      fix: [`to remove that node: ${commandHint(context, [`leave ${nodeId}`])}`, listIds],
    },
  );
}

/**
 * True if `endpoint` resolves only to loopback or to the IP addresses of `address`. False for a
 * load balancer.
 */
async function routesOnlyTo(
  context: CommandContext,
  { endpoint, address }: { readonly endpoint: Address; readonly address: Address },
): Promise<boolean> {
  if (endpoint === address) return true;
  const { routes } = (await context.runtime()).network;
  const lookUp = async (at: Address): Promise<readonly string[]> =>
    await routes?.lookUp(hostOf(at)).catch(() => []) ?? [];
  const there = await lookUp(endpoint);
  if (there.length === 0 || there.every(isLoopbackHost)) return there.length > 0;
  const own = await lookUp(address);
  return there.every((host) => own.includes(host));
}

export const leave = declareCommand({
  name: "leave",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Remove a node gracefully; a standby node takes over its vote",
  description: "Without ID, the node at the only endpoint leaves. A leader transfers leadership " +
    "first. The command is refused (exit 10) for the last voter, or if the remaining reachable " +
    "voters would not be a quorum.\n\n" +
    "The node exits with code 8, and can rejoin only with an empty data directory.",
  examples: {
    "raft leave": "remove the node on this machine",
    "raft leave -e 10.0.0.3:7238": "remove the node at this address",
    "raft leave 3": "remove node 3, even if it is unreachable",
  },
  arguments: settings({
    id: optional(
      integer({ placeholder: "ID", summary: "The id of the member that leaves", min: 1 }),
    ),
  }),
  async run(context, { arguments: { id: named } }) {
    const id = named ?? await nodeAtEndpoint(context);
    const membership = await fetchMembership(context);
    const { address, voter } = requireMember(membership, id);
    const { clock } = await context.runtime();
    const options = { id, membership, clock, timeoutMs: context.remainingMs() };
    const { spareId, configurationIndex } = await leaveCluster(await context.cluster(), options)
      .catch((error) => {
        throw explainChangeError(error, { membership, changes: [memberChange("remove", id)] });
      });
    const vote = spareId !== null
      ? `: node ${spareId} replaces it as a voter`
      : voter
      ? ": the cluster has one fewer voter"
      : "";
    return {
      document: { id, address, heir: spareId, configurationIndex },
      text: `node ${id} at ${address} has left the cluster${vote}`,
      notes: spareId === null ? witnessNotes(membership, id) : [],
    };
  },
});
