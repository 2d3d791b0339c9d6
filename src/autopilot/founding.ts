/**
 * The rules by which a newcomer, a node without an id, joins a cluster, founds one, or waits.
 *
 * 1. Where a cluster of its name answers, it joins that. It remembers it, and founds none from then
 *    on: not when that cluster has lost its quorum, and not when it is gone.
 * 2. It founds only where every address that it has heard of answers, each as a newcomer of its
 *    name that remembers no cluster. One that is silent may be a member with data.
 * 3. The founders are the first N of those by their instance ids. It writes them down when each of
 *    them names the same, and that has lasted for a while: a name may resolve late or in part, and
 *    members of a cluster greet whoever they find.
 * 4. It writes down one list, ever. The cluster is founded when each of the N has written down the
 *    same; its id follows from their data directories.
 *
 * So no data directory founds two clusters, and two clusters take 2N newcomers of which neither
 * half hears anything of the other.
 *
 * @module
 */
import { NO_NODE_FIX, SILENT_ADDRESS_FIX } from "../advice.ts";
import { counted } from "../counted.ts";
import { deriveClusterId } from "../node/cluster/cluster_id.ts";
import { isSameMembers } from "../consensus/quorum.ts";
import { type Address, ANY_ID, type ClusterId, type InstanceId, type Member } from "../types.ts";
import type { HelloReply } from "../wire/messages/hello.ts";
import type { Newcomer } from "../wire/messages/newcomer.ts";
import type { Sighting } from "./envoy.ts";

/** What a newcomer knows. */
export interface FoundingFacts {
  readonly clusterName: string;
  /** How many found a cluster; null for a node that only joins. */
  readonly expect: number | null;
  /** Where the others reach it. */
  readonly address: Address;
  /** What it has stored. */
  readonly own: Newcomer;
  /** Of every address that it has heard of, but its own. */
  readonly sightings: readonly Sighting[];
  /** Why it could not look up where the nodes are; null where it could. */
  readonly failure: string | null;
}

/** What a newcomer does next. */
export type FoundingStep =
  | { readonly type: "join"; readonly clusterId: ClusterId }
  /** It names these founders; it may write them down once they agree, and that has lasted. */
  | {
    readonly type: "propose";
    readonly founders: readonly Member[];
    readonly lacking: readonly Member[];
  }
  /** All have written the same down. */
  | { readonly type: "found" }
  | { readonly type: "wait"; readonly reason: string };

const FOUNDER_GONE =
  "if that data directory is gone for good, empty those of all: they hold no data";

/** Another newcomer. */
type Peer = Newcomer & { readonly address: Address };

/** What follows from one look at all others. */
export function nextFoundingStep(facts: FoundingFacts): FoundingStep {
  const { clusterName, own, sightings } = facts;
  const replies = sightings.flatMap(({ reply }) =>
    reply?.clusterName === clusterName ? [reply] : []
  );
  const clusterIds = replies.map(({ clusterId }) => clusterId).filter((id) => id !== "");
  if (own.isWritten && clusterIds.includes(clusterIdOf(clusterName, own.founders))) {
    return { type: "found" };
  }
  // Rule 1.
  if (clusterIds[0] !== undefined) return { type: "join", clusterId: clusterIds[0] };
  if (own.knownClusterId !== "") return wait(clusterGone(own.knownClusterId));
  if (facts.expect === null) return wait(facts.failure ?? "no node of the cluster answers");
  const peers = peersOf(replies, own.instanceId);
  // Rule 4.
  if (own.isWritten) return awaitFounders(own, peers);
  // Rule 2.
  const obstacle = facts.failure ?? sightings.map((one) => obstacleOf(one, facts)).find(Boolean);
  return obstacle ? wait(obstacle) : propose(facts, { peers, expect: facts.expect });
}

/** The id of the cluster of these founders: no others have it, even at the same addresses. */
export function clusterIdOf(clusterName: string, founders: readonly Member[]): ClusterId {
  const named = founders.map(({ id, address, instanceId }) => ({
    id,
    address: `${address}/${instanceId}`,
  }));
  return deriveClusterId(clusterName, named);
}

/** Each other newcomer once, at however many addresses it answers. */
function peersOf(replies: readonly HelloReply[], own: InstanceId): Peer[] {
  const peers = new Map<InstanceId, Peer>();
  for (const { newcomer, address } of replies) {
    if (newcomer === undefined || newcomer.instanceId === own) continue;
    peers.set(newcomer.instanceId, { ...newcomer, address });
  }
  return [...peers.values()];
}

/** Why nothing may be founded while this is at an address; null where it may. */
function obstacleOf(sighting: Sighting, facts: FoundingFacts): string | null {
  const { address, reply } = sighting;
  if (reply === null) {
    return `${address} does not answer, and may be a member of a cluster: ` +
      `${SILENT_ADDRESS_FIX} (${sighting.reason})`;
  }
  const { newcomer, clusterName } = reply;
  if (clusterName !== facts.clusterName) {
    return `${address} is a node of cluster "${clusterName}", not of "${facts.clusterName}"`;
  }
  if (newcomer === undefined) {
    // A learner or a witness without an id waits for the cluster that the others found.
    const onlyJoins = reply.nodeId === ANY_ID && reply.instanceId !== "";
    return onlyJoins ? null : `${address} founds no cluster: ${reply.reason}`;
  }
  if (newcomer.knownClusterId !== "") {
    return `${address} remembers a cluster; ${clusterGone(newcomer.knownClusterId)}`;
  }
  if (reply.address === "") return `${address} does not know yet where it is reached`;
  const isCopy = newcomer.instanceId === facts.own.instanceId && reply.address !== facts.address;
  return isCopy ? `${address} has a copy of this data directory: empty one of the two` : null;
}

/** Rule 3. */
function propose(
  { own, address }: FoundingFacts,
  { peers, expect }: { readonly peers: readonly Peer[]; readonly expect: number },
): FoundingStep {
  const all = [{ ...own, address }, ...peers];
  const bound = peers.filter(({ isWritten }) => isWritten);
  // A list with one who has written another is never founded.
  const isOpen = ({ founders }: Peer): boolean =>
    bound.every((other) =>
      isSameMembers(other.founders, founders) ||
      !founders.some(({ instanceId }) => instanceId === other.instanceId)
    );
  const written = (bound.find(isOpen) ?? bound[0])?.founders;
  if (written === undefined && all.length < expect) {
    return wait(`it has found ${counted(all.length, "node")} of ${expect}: ${placesOf(all)}`);
  }
  const first = all.sort((a, b) => a.instanceId < b.instanceId ? -1 : 1).slice(0, expect);
  const founders = written ?? first.sort(byAddress)
    .map(({ address, instanceId }, at) => ({ id: at + 1, address, instanceId }));
  if (founders.length !== expect) {
    return wait(
      `${placesOf(founders)} expect ${founders.length} founders, and this node ${expect}`,
    );
  }
  if (!founders.some(({ instanceId }) => instanceId === own.instanceId)) {
    return wait(`${placesOf(founders)} found the cluster, which this node joins then`);
  }
  if (new Set(founders.map(({ address }) => address)).size < expect) {
    return wait(`two nodes say that they are at one address: ${placesOf(founders)}`);
  }
  const lacking = lackingOf({ ...own, founders }, peers);
  return { type: "propose", founders, lacking };
}

/** It has written its list: the others have to, and one that restores has to be there. */
function awaitFounders(own: Newcomer, peers: readonly Peer[]): FoundingStep {
  const [first] = own.founders;
  if (own.restores && first!.instanceId !== own.instanceId) {
    return wait(
      `${first!.address} restores a backup, and this node joins it then; ${FOUNDER_GONE}`,
    );
  }
  const lacking = lackingOf(own, peers.filter(({ isWritten }) => isWritten));
  if (lacking.length === 0) return { type: "found" };
  return wait(
    `it founds the cluster with ${placesOf(own.founders)}, and ${placesOf(lacking)} has not ` +
      `agreed yet; ${FOUNDER_GONE}`,
  );
}

/** The other founders that do not name the same. */
function lackingOf(own: Newcomer, peers: readonly Peer[]): Member[] {
  const agrees = ({ instanceId }: Member): boolean =>
    instanceId === own.instanceId ||
    peers.some((peer) =>
      peer.instanceId === instanceId && peer.restores === own.restores &&
      isSameMembers(peer.founders, own.founders)
    );
  return own.founders.filter((founder) => !agrees(founder));
}

function clusterGone(clusterId: ClusterId): string {
  return `no node of cluster ${clusterId} answers, and no other is founded in its place: ` +
    NO_NODE_FIX;
}

/** In the order in which people count: 10.0.0.9 before 10.0.0.10. */
function byAddress(a: Pick<Member, "address">, b: Pick<Member, "address">): number {
  const [one, other] = [a, b].map(({ address }) =>
    address.replace(/\d+/g, (n) => n.padStart(5, "0"))
  );
  return one! < other! ? -1 : 1;
}

/** Their addresses, for people. */
export function placesOf(nodes: readonly Pick<Member, "address">[]): string {
  return nodes.toSorted(byAddress).map(({ address }) => address).join(", ");
}

function wait(reason: string): FoundingStep {
  return { type: "wait", reason };
}
