/**
 * The part of the startup decision in which empty nodes that use discovery agree on the initial
 * members of a new cluster.
 *
 * 1. Each node proposes the `expect` nodes with the lowest instance ids.
 * 2. A node durably commits to the list after every listed node has proposed the same list for some
 *    time. The delay gives DNS time to settle, and gives a running cluster time to connect to the
 *    node.
 * 3. The cluster is created after every listed node has committed. For a restore, the first listed
 *    node restores the backup and the others join that node.
 *
 * A node commits to only one list at a time. Two clusters can therefore form only from two disjoint
 * sets of empty nodes that never see each other.
 *
 * @module
 */
import { isSameMembers } from "../../core/consensus/quorum.ts";
import { majorityOf } from "../../base/majority.ts";
import {
  type Address,
  ANY_ID,
  type InstanceId,
  type Member,
  SPARE_FORMAT,
} from "../../base/types.ts";
import type { BootstrapState } from "../../wire/messages/bootstrap_state.ts";
import type { ClusterOrigin } from "./choose_origin.ts";
import { type StartupDecision, type StartupReason, wait } from "./startup_decision.ts";
import type { EmptyNodeFacts, Probe } from "./startup_facts.ts";

/** Another node with an empty data directory. */
interface UninitializedPeer extends BootstrapState {
  readonly address: Address;
  readonly isConfigured: boolean;
}

interface BootstrapPlan {
  readonly origin: ClusterOrigin;
  readonly address: Address;
  readonly expect: number;
}

/**
 * Returns this node's next step in the agreement. The caller must have checked that no cluster is
 * running and that there is no other reason to wait.
 */
export function agreeOnMembers(facts: EmptyNodeFacts, plan: BootstrapPlan): StartupDecision {
  const { directory: { own }, probes } = facts;
  if (own.isWritten) {
    // A commitment to restore cannot be completed if the backup is gone. A commitment to start
    // empty reaches this point only after another cluster has been seen, and is withdrawn.
    if (own.restores && plan.origin === "backup") return completeAgreement(facts);
    return own.restores ? wait({ code: "no_backup" }) : { action: "withdraw" };
  }
  for (const probe of probes) {
    const obstacle = probe.source === "recorded" ? null : waitReasonFromProbe(probe, own, plan);
    if (obstacle !== null) return wait(obstacle);
  }
  return proposeInitialMembers(facts, plan);
}

/**
 * Returns the next step for a committed node, which waits until all listed nodes have committed.
 */
export function completeAgreement(facts: EmptyNodeFacts): StartupDecision {
  const { own } = facts.directory;
  const peers = emptyPeers(facts);
  const lacking = membersNotYetAgreed(own, peers.filter(({ isWritten }) => isWritten));
  if (own.restores) {
    const isReplaced = ({ address, instanceId }: Member): boolean =>
      peers.some((peer) => peer.address === address && peer.instanceId !== instanceId);
    if (lacking.some(isReplaced)) return { action: "withdraw" };
    const first = own.founders[0]!;
    if (first.instanceId !== own.instanceId) {
      return wait({ code: "others_create", addresses: [first.address] });
    }
  }
  if (lacking.length > 0) {
    return wait({ code: "members_not_agreed", addresses: addressesOf(lacking) });
  }
  return own.restores ? { action: "restore" } : { action: "bootstrap", members: "agreed" };
}

function waitReasonFromProbe(
  { address, result }: Probe,
  own: BootstrapState,
  plan: BootstrapPlan,
): StartupReason | null {
  if (result.kind === "other_name") {
    return { code: "other_name", address, clusterName: result.clusterName };
  }
  if (result.kind === "forming") return { code: "peer_not_ready", address };
  if (result.kind !== "empty" && result.kind !== "joining") return null;
  if (result.nodeId !== ANY_ID) return { code: "peer_not_ready", address };
  if (result.kind === "joining") return null;
  if (result.address === "") return { code: "peer_not_ready", address };
  if (result.state.instanceId === own.instanceId) return { code: "copied_directory", address };
  // If any node sees a backup, the cluster must not start empty.
  const seesBackup = result.state.restores && plan.origin === "empty";
  return seesBackup ? { code: "backups_differ", address } : null;
}

function proposeInitialMembers(facts: EmptyNodeFacts, plan: BootstrapPlan): StartupDecision {
  const { own } = facts.directory;
  const restores = plan.origin === "backup";
  const peers = emptyPeers(facts);
  const members = committedMemberList(peers) ?? chooseMembers(facts, { ...plan, peers });
  if ("code" in members) return wait(members);
  const addresses = addressesOf(members);
  if (restores ? members.length > plan.expect : members.length !== plan.expect) {
    return wait({ code: "expect_differs", addresses });
  }
  if (!includesInstance(members, own.instanceId)) return wait({ code: "others_create", addresses });
  if (new Set(addresses).size < members.length) {
    return wait({ code: "duplicate_address", addresses });
  }
  // A rival proposes a disjoint list of members. It has connected to this node, but this node's
  // discovery does not return it yet.
  const rival = peers.find(({ isConfigured, founders }) =>
    !isConfigured && founders.length > 0 &&
    !founders.some(({ instanceId }) => includesInstance(members, instanceId))
  );
  if (rival !== undefined) {
    return wait({ code: "others_create", addresses: addressesOf(rival.founders) });
  }
  const lacking = membersNotYetAgreed({ ...own, founders: members, restores }, peers);
  const firstFormat = Math.min(
    ...members.map(({ instanceId }) =>
      [own, ...peers].find((node) => node.instanceId === instanceId)?.formatMax ?? SPARE_FORMAT
    ),
  );
  const newer = firstFormat > SPARE_FORMAT && { firstFormat };
  return { action: "propose", members, lacking, restores, ...newer };
}

/**
 * Returns the list that other nodes have committed to, or null if there is none. Prefers a list
 * whose members have not committed to a different list.
 */
function committedMemberList(peers: readonly UninitializedPeer[]): readonly Member[] | null {
  const committed = peers.filter(({ isWritten }) => isWritten);
  const canComplete = ({ founders }: UninitializedPeer): boolean =>
    committed.every((other) =>
      isSameMembers(other.founders, founders) || !includesInstance(founders, other.instanceId)
    );
  return (committed.find(canComplete) ?? committed[0])?.founders ?? null;
}

function chooseMembers(
  { directory: { own }, probes }: EmptyNodeFacts,
  { origin, address, expect, peers }: BootstrapPlan & {
    readonly peers: readonly UninitializedPeer[];
  },
): readonly Member[] | StartupReason {
  const configured = probes.filter(({ source, result }) =>
    source === "configured" && result.kind !== "self"
  );
  // A node that is known only from an inbound connection may belong to another installation. It is
  // a candidate only if too few addresses are configured, as with a single seed address.
  const needsInbound = configured.length + 1 < expect;
  const candidates = [
    { instanceId: own.instanceId, address },
    ...peers.filter(({ isConfigured }) => isConfigured || needsInbound),
  ];
  // `--restore-after` has expired for the unreachable addresses, so a majority is enough.
  const hasGivenUp = origin === "backup" &&
    configured.some(({ result }) => result.kind === "unreachable");
  const needed = hasGivenUp ? majorityOf(expect) : expect;
  if (candidates.length < needed) {
    return { code: "too_few_nodes", found: addressesOf(candidates), needed };
  }
  return candidates.sort((a, b) => a.instanceId < b.instanceId ? -1 : 1).slice(0, expect)
    .sort(byAddress)
    .map(({ address, instanceId }, at) => ({ id: at + 1, address, instanceId }));
}

/** Returns the other empty nodes. A node that responds at several addresses is listed once. */
function emptyPeers({ probes, directory: { own } }: EmptyNodeFacts): UninitializedPeer[] {
  const peers = new Map<InstanceId, UninitializedPeer>();
  for (const { source, result } of probes) {
    if (result.kind !== "empty" || result.nodeId !== ANY_ID) continue;
    const { instanceId } = result.state;
    if (instanceId === own.instanceId) continue;
    const isConfigured = source === "configured" || peers.get(instanceId)?.isConfigured === true;
    peers.set(instanceId, { ...result.state, address: result.address, isConfigured });
  }
  return [...peers.values()];
}

/** Returns the members in this node's proposal that do not yet propose the same list and origin. */
function membersNotYetAgreed(own: BootstrapState, peers: readonly UninitializedPeer[]): Member[] {
  const agrees = ({ instanceId }: Member): boolean =>
    instanceId === own.instanceId ||
    peers.some((peer) =>
      peer.instanceId === instanceId && peer.restores === own.restores &&
      isSameMembers(peer.founders, own.founders)
    );
  return own.founders.filter((member) => !agrees(member));
}

function includesInstance(members: readonly Member[], instanceId: InstanceId): boolean {
  return members.some((member) => member.instanceId === instanceId);
}

/** Natural order: 10.0.0.9 comes before 10.0.0.10. */
function byAddress(a: Pick<Member, "address">, b: Pick<Member, "address">): number {
  const [one, other] = [a, b].map(({ address }) =>
    address.replace(/\d+/g, (digits) => digits.padStart(5, "0"))
  );
  return one! < other! ? -1 : 1;
}

function addressesOf(nodes: readonly Pick<Member, "address">[]): Address[] {
  return nodes.toSorted(byAddress).map(({ address }) => address);
}
