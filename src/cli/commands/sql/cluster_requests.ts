/**
 * Lists and kills the SQL requests of the whole cluster. Each server knows only the requests that it
 * runs, so the CLI connects to the followers too.
 *
 * @module
 */
import type { Address, NodeId } from "../../../base/types.ts";
import { liveLeader } from "../../../client/connections/live_leader.ts";
import { sendCall } from "../../../client/proposer.ts";
import { encodeOperatorCall, type OperatorCall } from "../../../wire/messages/operator_call.ts";
import type { Listing } from "../../../stores/sql/leader/activity.ts";
import { callLeader } from "../../cluster/operator_call.ts";
import type { CommandContext } from "../../command.ts";

const STATUS_WAIT_MS = 1_000;
const NO_LEADER = 0;

interface NodeListing extends Listing {
  readonly node: NodeId;
  readonly address: Address;
}

interface ClusterListing {
  readonly items: (Listing["items"][number] & { node: NodeId })[];
  readonly total: number;
  readonly notes: string[];
}

/**
 * Lists the leader's requests first. Without a leader, it lists those of the followers. If they
 * have none either, it still calls the leader, so that the user sees the outage as an error.
 */
export async function listRequests(context: CommandContext): Promise<ClusterListing> {
  const { listings, hasLeader, notes } = await listOnFollowers(context);
  if (hasLeader || listings.every(({ total }) => total === 0)) {
    const listing = await callLeader<Listing>(context, { action: "list_sql" });
    const cluster = await context.cluster();
    const { id, address } = await cluster.leader({ timeoutMs: context.remainingMs() });
    listings.unshift({ ...listing, node: id, address });
  } else notes.push("the cluster has no leader");
  const items = listings.flatMap(({ items, node }) => items.map((item) => ({ ...item, node })));
  return { items, total: listings.reduce((sum, { total }) => sum + total, 0), notes };
}

/**
 * Kills the request on the follower that lists it, or else on the leader. Resolves with false if
 * the request may still commit.
 */
export async function killRequest(context: CommandContext, id: string): Promise<boolean> {
  const { listings } = await listOnFollowers(context);
  const owner = listings.find(({ items }) => items.some((item) => item.id === id));
  const call = { action: "kill_sql", id };
  return await (owner
    ? callFollower<boolean>(context, owner.address, call)
    : callLeader<boolean>(context, call));
}

async function listOnFollowers(
  context: CommandContext,
): Promise<{ listings: NodeListing[]; hasLeader: boolean; notes: string[] }> {
  const cluster = await context.cluster();
  const timeoutMs = context.remainingMs();
  // An unreachable member must not use up the command's timeout, so the wait for it is short.
  const patienceMs = Math.min(STATUS_WAIT_MS, timeoutMs / 4);
  const members = await cluster.statusOfAll({ timeoutMs, patienceMs, signal: context.signal });
  const listings = await Promise.all(members.map(({ address, status }) => {
    // An unreachable member has no status, and gets a note below. The callers handle the leader.
    if (status === null || status.role === "leader") return [];
    // A witness (a voter without a database) rejects the call. It runs no reads, so a failure
    // counts as an empty list.
    return callFollower<Listing>(context, address, { action: "list_sql" })
      .then((listing) => [{ ...listing, node: status.nodeId, address }], () => []);
  }));
  return {
    listings: listings.flat(),
    hasLeader: members.some(({ status }) => status !== null && liveLeader(status) !== NO_LEADER),
    notes: members.filter(({ status }) => status === null)
      .map(({ address }) => `${address} is unreachable, so its reads may be missing`),
  };
}

async function callFollower<Reply>(
  context: CommandContext,
  endpoint: Address,
  call: OperatorCall,
): Promise<Reply> {
  const cluster = await context.cluster();
  const options = { timeoutMs: context.remainingMs(), signal: context.signal };
  // Only the leader serves such a call, unless `isLocal` addresses the receiving node itself.
  const request = encodeOperatorCall({ ...call, isLocal: true });
  return JSON.parse(
    new TextDecoder().decode(await cluster[sendCall](request, options, { endpoint })),
  );
}
