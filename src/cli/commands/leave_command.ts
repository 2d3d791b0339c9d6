/**
 * `raft leave`: a node hands over, and gives its place up.
 *
 * @module
 */
import { hostOf, isLoopbackHost } from "../../address.ts";
import { leaveCluster } from "../../client/administration/leave_cluster.ts";
import { integer, optional, settings } from "../../config/settings.ts";
import { UsageError } from "../../config/usage_error.ts";
import type { Address, NodeId } from "../../types.ts";
import {
  explainChange,
  memberChange,
  membersOf,
  requireMember,
  witnessNotes,
} from "../cluster/member_change.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { typedAgain } from "../line/typed_again.ts";

/** The node at the only endpoint; refuses where that may be another one the next time. */
async function nodeAtEndpoint(context: CommandContext): Promise<NodeId> {
  const { endpoints } = context.reach;
  const listIds = `see the ids: ${typedAgain(context, ["member ls"])}`;
  if (endpoints.length > 1) {
    throw new UsageError(`Cannot tell which node is to leave: there are several endpoints`, {
      why: [`the endpoints are ${endpoints.join(", ")}`],
      fix: ["name it: raft leave ID, or raft leave -e HOST:PORT", listIds],
    });
  }
  const endpoint = endpoints[0]!;
  const cluster = await context.cluster();
  const { nodeId, members } = await cluster.status({ endpoint, timeoutMs: context.remainingMs() });
  const address = members.find(({ id }) => id === nodeId)?.address ?? endpoint;
  if (await leadsOnlyTo(context, { endpoint, address })) return nodeId;
  throw new UsageError(`Cannot tell which node is to leave: ${endpoint} may lead to several`, {
    why: [`node ${nodeId} has answered there, whose own address is ${address}`],
    fix: [`if that one is meant: ${typedAgain(context, [`leave ${nodeId}`])}`, listIds],
  });
}

/** Whether an endpoint is this machine, or that of a member: no name of all, and no balancer. */
async function leadsOnlyTo(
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

/** `raft leave [ID]` */
export const leave = declareCommand({
  name: "leave",
  confirms: true,
  isWrite: true,
  summary: "Have a node hand over and give its place up, to a spare if there is one",
  description: "Without ID it is the node at the endpoint, of which there must be one only. If " +
    "it leads it hands over first. A spare that has caught up gets its vote in the same change. " +
    "Refused (exit 10) for the last voter, or if the others that are up would be no quorum.\n\n" +
    "The node stops (exit 8) when it hears of it. One that is started again with --find comes " +
    "back as a spare with a new id. raft start --leave-on-stop does the same at each stop.",
  examples: {
    "raft leave": "the node on this machine",
    "raft leave -e 10.0.0.3:7238": "the node there",
    "raft leave 3": "node 3, also if it is down",
  },
  arguments: settings({
    id: optional(integer({ placeholder: "ID", summary: "The member that leaves", min: 1 })),
  }),
  async run(context, { arguments: { id: named } }) {
    const id = named ?? await nodeAtEndpoint(context);
    const membership = await membersOf(context);
    const { address, voter } = requireMember(membership, id);
    const { clock } = await context.runtime();
    const options = { id, membership, clock, timeoutMs: context.remainingMs() };
    const { heir, configurationIndex } = await leaveCluster(await context.cluster(), options)
      .catch((error) => {
        throw explainChange(error, { membership, changes: [memberChange("remove", id)] });
      });
    const vote = heir !== null
      ? `: node ${heir} has its vote`
      : voter
      ? ": the cluster has one voter less"
      : "";
    return {
      document: { id, address, heir, configurationIndex },
      text: `node ${id} at ${address} has left${vote}`,
      notes: heir === null ? witnessNotes(membership, id) : [],
    };
  },
});
