/**
 * The members of the cluster, as one node knows them: by the list while the cluster forms, by its
 * leader's word while it joins, and by the configurations of its log from then on. By them it
 * judges who may connect, says whom to dial, and notices when this node itself is a member no more.
 *
 * A node that lags must not lock out members which its log does not know yet, the leader among
 * them. So a peer of the same cluster is accepted, and dialed back, if it goes by a configuration
 * that is newer than what is known here: a _stranger_, until the log says who it is.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import { certificateFix } from "../../../base/security_advice.ts";
import { movedFix, WRONG_CLUSTER_FIX } from "../membership_advice.ts";
import type { MembershipView } from "../../../core/consensus/consensus.ts";
import { allMembers, isSameMembers, memberOf } from "../../../core/consensus/quorum.ts";
import { DeniedError } from "../../../base/errors.ts";
import { MEMBERS_MAX } from "../../../base/limits.ts";
import { syncLog } from "../../../core/storage/log/log.ts";
import type { PeerAddress } from "../../../core/transport/transport.ts";
import {
  type Address,
  type ClusterId,
  configurationOf,
  type Format,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type MachineVersion,
  machineVersionOf,
  type Member,
  type NodeId,
} from "../../../base/types.ts";
import type { Hello, HelloReply } from "../../../core/wire/messages/hello.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import type { EarlierCluster, Identity } from "../../../core/wire/messages/storage_codec.ts";
import { olderProgramMessage, type Standing } from "./hello_policy.ts";
import type { ThisNode } from "../this_node.ts";
import type { Formation } from "./formation.ts";
import { IdentityWriter } from "./identity_writer.ts";
import type { JoinOutcome } from "./join.ts";
import { idInUseError } from "./new_start.ts";
import { PeerAddresses } from "./peer_addresses.ts";
import { removedError } from "./removed_error.ts";
import { SupersededCluster } from "./superseded_cluster.ts";
import { UntrustedPeers } from "./untrusted_peers.ts";

interface Stranger extends PeerAddress {
  readonly instanceId: InstanceId | "";
  /** The latest configuration that it goes by. */
  readonly configurationIndex: Index;
}

/** The members, and this node among them. */
export class Members {
  readonly #node: ThisNode;
  readonly #strangers = new Map<NodeId, Stranger>();
  /** Strangers under the id of a member, to whom this node's own connection has ended. */
  readonly #lostStrangers = new Map<NodeId, Stranger>();
  readonly #supersededCluster: SupersededCluster;
  /** Who knows this node with another data directory, by its last word. */
  readonly #refusing = new Set<NodeId>();
  readonly #untrusted: UntrustedPeers;
  #formation: Formation | null = null;
  #isJoining = false;
  /** It asks to be taken in, for the first time or again. */
  #isAsking = false;
  #isLeaving = false;
  readonly #writer: IdentityWriter;
  /** Where they are dialed. */
  readonly addresses: PeerAddresses;
  /** The address of this node that its cluster was last found to know instead of its own. */
  #wrongAddress: Address = "";

  /** Creates the members of a node that knows what its identity says. */
  constructor(node: ThisNode) {
    this.#node = node;
    this.#supersededCluster = new SupersededCluster(node);
    this.addresses = new PeerAddresses(node, () => this.follow());
    this.#writer = new IdentityWriter(node);
    this.#untrusted = new UntrustedPeers(node.options.nodeId);
  }

  /** The cluster forms from a list. */
  forming(formation: Formation): void {
    this.#formation = formation;
  }

  /** The node asks to be taken in: it can accept nobody before that is done. */
  joining(): void {
    this.#isJoining = true;
    this.#isAsking = true;
  }

  /** The node was taken in: resolves when that is durable, and it listens from then on. */
  async joined({ clusterId, clusterName, configurationIndex }: JoinOutcome): Promise<void> {
    const joinIndex = configurationIndex;
    await this.#writer.save((before) => ({ ...before, clusterId, clusterName, joinIndex }));
    this.#isAsking = false;
  }

  /** Whether this node waits for the first configuration in its log that includes it. */
  get isUnborn(): boolean {
    return this.#isJoining && !(this.membership?.hasJoined ?? false);
  }

  /** What the log says of the members; null before the node takes part. */
  get membership(): MembershipView | null {
    return this.#node.running?.consensus.membership ?? null;
  }

  /** The members that the log knows; none before the node takes part. */
  get all(): readonly Member[] {
    const view = this.membership;
    return view === null ? [] : allMembers(view.latest.configuration);
  }

  /** Whether this node is a member, as far as it knows. */
  get isMember(): boolean {
    const view = this.membership;
    // The log of one that rejoins may know its predecessor.
    return view !== null && !this.isUnborn &&
      memberOf(view.latest.configuration, this.#node.options.nodeId) !== null;
  }

  /** The data directory that holds `id`: "" for a place that none has taken, null for no place. */
  instanceOf(id: NodeId): InstanceId | "" | null {
    if (this.membership === null && this.#formation !== null) return this.#formation.instanceOf(id);
    return this.#find(id)?.instanceId ?? null;
  }

  /** Whether `id` is a member, or one of the nodes that form the cluster. */
  isKnown(id: NodeId): boolean {
    if (this.membership === null && this.#formation !== null) return this.#formation.lists(id);
    return this.#find(id) !== null;
  }

  /** Where the cluster has a node; empty where it does not know it. */
  addressOf(id: NodeId): Address | "" {
    const isForming = this.membership === null && this.#formation !== null;
    return isForming ? this.#formation!.addressOf(id) : this.#find(id)?.address ?? "";
  }

  /** How far this node's knowledge goes, to judge hellos by. */
  get standing(): Standing {
    const view = this.membership;
    const { isUnborn } = this;
    // The log may not have come so far as the configuration that took this node in.
    const { joinIndex } = this.#node.directory.identity;
    const phase = isUnborn ? "joining" : view === null ? "forming" : "running";
    // While it asks, its membership may become one that starts later than what it knows.
    const isNobody = isUnborn && this.#isAsking;
    return {
      phase,
      latestIndex: isNobody ? 0 : Math.max(view?.latest.index ?? 0, joinIndex),
      committedIndex: view?.committed?.index ?? null,
    };
  }

  /**
   * A peer's hello is to be accepted.
   *
   * @returns When that may be told, or null for at once.
   */
  accepted(hello: Hello): Promise<void> | null {
    const { nodeId: id, instanceId, address, configurationIndex } = hello;
    const view = this.membership;
    if (view === null) return this.#formation?.heard(id, instanceId) ?? null;
    const known = this.#find(id);
    // A member that moved, which the log here does not know yet, must be answered where it is.
    const hasMoved = known?.address !== address && configurationIndex > view.latest.index;
    if (known?.instanceId === instanceId && splitAddress(address) !== null) {
      this.addresses.told(id, address);
    }
    const isStranger = known?.instanceId !== instanceId || hasMoved;
    const isFull = this.#strangers.size >= MEMBERS_MAX && !this.#strangers.has(id);
    if (!isStranger || isFull || splitAddress(address) === null) return null;
    this.#strangers.set(id, { id, address, instanceId, configurationIndex });
    this.follow();
    return null;
  }

  /** Who answers under a known id must be who it was: anybody else is not to be talked to. */
  checkInstance(peer: NodeId, instanceId: InstanceId | ""): void {
    // The connection that it dialed may still stand: then it says no second hello.
    const lost = this.#strangers.has(peer) ? undefined : this.#lostStrangers.get(peer);
    if (lost?.instanceId === instanceId && lost.configurationIndex > this.standing.latestIndex) {
      this.#strangers.set(peer, lost);
    }
    const known = this.#strangers.get(peer)?.instanceId ?? this.instanceOf(peer);
    if (known === null || known === instanceId) return;
    throw new DeniedError(
      `Node ${peer} responded with another data directory (${instanceId || "none"}) than the ` +
        `registered one (${known || "none yet"}): a node whose data was lost or replaced must ` +
        "not reuse its id",
    );
  }

  /** The format of the cluster and the version of its state machine, as far as this node knows. */
  get inForce(): { readonly format: Format; readonly machineVersion: MachineVersion } {
    const configuration = this.membership?.latest.configuration ?? configurationOf([], FORMAT_MIN);
    return { format: configuration.format, machineVersion: machineVersionOf(configuration) };
  }

  /** Whoever cannot read or apply what the log holds is not to be sent any of it. */
  checkProgram(peer: NodeId, reply: HelloReply): void {
    const older = olderProgramMessage({ ...reply, nodeId: peer }, this.inForce);
    if (older !== null) throw new DeniedError(older);
  }

  /** The log is about to hold something of `format`: resolves when the directory says so. */
  async saveFormat(format: Format): Promise<void> {
    if (this.#node.directory.identity.formatVersion >= format) return;
    await this.#writer.save((before) => ({ ...before, formatVersion: format }));
  }

  /** A peer takes this node for one of its cluster. */
  connected(peer: NodeId): void {
    this.addresses.reached(peer);
    this.#node.owner.membersChanged();
    this.#supersededCluster.accepted(peer);
    this.#refusing.delete(peer);
    this.#untrusted.reached(peer);
  }

  /** A connection with a peer did not come about. */
  failed(peer: NodeId, error: Error): void {
    const formation = this.membership === null ? this.#formation : null;
    const { nodeId } = this.#node.options;
    const others = this.all.map(({ id }) => id).filter((id) => id !== nodeId);
    const failure = this.#untrusted.failed(peer, error, {
      ids: formation?.others ?? others,
      isForming: formation !== null,
    });
    if (failure !== null) this.#node.owner.fail(failure);
  }

  /** The connection to a peer ended or failed: a stranger that is still there will dial again. */
  lost(peer: NodeId): void {
    this.addresses.lost(peer);
    const stranger = this.#strangers.get(peer);
    if (stranger === undefined) return;
    this.#strangers.delete(peer);
    const isReplacing = ![null, stranger.instanceId].includes(this.instanceOf(peer));
    if (isReplacing) this.#lostStrangers.set(peer, stranger);
    this.follow();
  }

  /** Some refusals mean that this node must not go on: going on could harm the cluster. */
  refused(peer: NodeId, reply: HelloReply): void {
    if (reply.refusal === "removedMember") {
      // Its place may be reserved anew: it asks when it hears nobody, and the leader knows.
      if (this.isUnborn) return;
      if (!this.#knowsBetter(reply.configurationIndex)) this.leave(`reported by node ${peer}`);
      return;
    }
    const isUncertified = reply.refusal === "wrongCertificate";
    const isWrongCluster = reply.refusal === "wrongCluster" || reply.refusal === "formerCluster";
    if (reply.refusal !== "wrongInstance" && !isWrongCluster && !isUncertified) return;
    // Its old address may be in use by others, and so may those where it is looked for.
    if (!this.addresses.isAtHome(peer)) return;
    if (
      ["wrongCluster", "wrongCertificate"].includes(reply.refusal) && this.addresses.hasOthers(peer)
    ) return;
    if (this.membership !== null) {
      if (reply.refusal === "wrongInstance") this.#warnOf(peer, reply);
      const { configuration } = this.membership.latest;
      const error = this.#supersededCluster.told(peer, reply, configuration);
      if (error !== null) this.#node.owner.fail(error);
      return;
    }
    const { options: { nodeId }, owner } = this.#node;
    const { reason } = reply;
    const what = `Peer ${peer} rejected this node`;
    if (isUncertified || reply.refusal === "formerCluster") {
      const fix = [WRONG_CLUSTER_FIX, ...(isUncertified ? [certificateFix(nodeId)] : [])];
      owner.fail(new DeniedError(`${what}: ${reason}`, { fix }));
    } else if (!this.#isLeaving) {
      // Without this peer the cluster never forms, so there is time to ask it who has the id.
      this.#isLeaving = true;
      const member = this.addressOf(peer) || reply.address;
      const refusal = { what, reason, member, isOtherCluster: isWrongCluster };
      void idInUseError(this.#node, refusal).then((error) => owner.fail(error));
    }
  }

  /** What is the matter with the members, for people. */
  get notes(): Note[] {
    const refusing = [...this.#refusing].map((id) =>
      [
        id,
        `node ${id} refuses this node, because it has this node registered with another data ` +
        `directory: check that node ${id} was started with its own data directory`,
      ] as const
    );
    const untrusted = [...this.#untrusted.reasons].map(([id, why]) =>
      [id, `node ${id}: ${why}`] as const
    );
    return [...refusing, ...untrusted].filter(([id]) => this.isKnown(id))
      .map(([, message]) => ({ code: "peer_refused", message }));
  }

  /** Acts on what the log knows now. */
  follow(): void {
    const view = this.membership;
    if (view === null || this.#isLeaving) return;
    const { options: { nodeId }, transport, owner } = this.#node;
    const peers = new Map<NodeId, PeerAddress>();
    // Whoever is at a place that no data directory has taken yet is not the member.
    for (const { id, address, instanceId } of this.#node.running!.consensus.peers) {
      if (instanceId === "" || id === nodeId) continue;
      peers.set(id, { id, address: this.addresses.of(id, address) });
    }
    this.addresses.keep(new Set(peers.keys()));
    for (const [id, stranger] of this.#strangers) {
      if (isCaughtUp(view, stranger)) this.#strangers.delete(id);
      else peers.set(id, stranger);
    }
    peers.delete(nodeId);
    transport.setPeers([...peers.values()]);
    if (view.isRemoved) {
      this.leave("recorded in this node's log");
      return;
    }
    this.#saveMembers(view);
    this.#checkAddress(view);
    owner.membersChanged();
  }

  /** What is latest or committed, and what the identity remembers while there is no log yet. */
  #find(id: NodeId): Member | null {
    const view = this.membership;
    if (view === null) {
      const { members } = this.#node.directory.identity;
      return members.find((member) => member.id === id) ?? null;
    }
    const { latest, committed } = view;
    return memberOf(latest.configuration, id) ??
      (committed === null ? null : memberOf(committed.configuration, id));
  }

  /** Whether this node knows of a configuration with it that is newer than one without it. */
  #knowsBetter(configurationIndex: Index): boolean {
    const view = this.membership;
    if (view === null || !view.hasJoined) return false;
    return this.isMember && view.latest.index > configurationIndex;
  }

  /** Remembers the members in the identity; with the first that include it, this node is born. */
  #saveMembers({ committed, latest, hasJoined }: MembershipView): void {
    const { identity } = this.#node.directory;
    if (!hasJoined) return;
    const { configuration } = identity.born && committed !== null ? committed : latest;
    const members = allMembers(configuration);
    if (identity.born && isSameMembers(identity.members, members)) return;
    if (memberOf(configuration, identity.nodeId) === null) return;
    // A crash that leaves a born node without that configuration would look like its removal.
    if (!identity.born) this.#writer.waitFor(() => syncLog(this.#node.storage.log));
    this.#writer.save((before) => ({ ...before, members, born: true, replaces: [] }));
  }

  /** The state of this node was found to be wrong since the entry `index`: it is remembered. */
  deviates(index: Index): void {
    if (this.#node.directory.identity.deviatesSince > 0) return;
    this.#writer.save((before) => ({ ...before, deviatesSince: index })).catch(() => {});
  }

  /** No leader counts on more than that from now on, nor after the next start: it is remembered. */
  promisesAtMost(promiseMs: number): void {
    if (this.#writer.isClosed) return;
    this.#writer.save((before) => ({ ...before, promiseMs })).catch(() => {});
  }

  /** Resolves when nothing is being written. */
  settled(): Promise<void> {
    this.addresses.close();
    return this.#writer.settled();
  }

  /** One peer is more likely to be wrong than the others: people are to look at it first. */
  #warnOf(peer: NodeId, { reason }: HelloReply): void {
    if (this.#refusing.has(peer)) return;
    this.#refusing.add(peer);
    this.#node.logger.warn("A peer has this node registered with another data directory", {
      peer,
      reason,
      fix: `check that node ${peer} was started with its own data directory`,
    });
  }

  #checkAddress({ latest }: MembershipView): void {
    const { options: { nodeId }, address, logger } = this.#node;
    const known = memberOf(latest.configuration, nodeId)?.address ?? "";
    if (known === "" || known === address) this.#wrongAddress = "";
    else if (known !== this.#wrongAddress) {
      this.#wrongAddress = known;
      logger.warn(
        "This node is registered at another address, and peers still connect to that address",
        {
          known,
          address,
          fix: movedFix(nodeId, address),
        },
      );
    }
  }

  /** This node was removed, as it was told in this way: stores that, and stops it. */
  leave(how: string): void {
    if (this.#isLeaving) return;
    const level = this.#node.options.isLeaving?.() ? "info" : "error";
    this.#node.logger[level]("This node was removed from the cluster", { how });
    this.#end({ removed: true });
  }

  /** This node is a member of another cluster, and founded this one by mistake: the same. */
  belongsTo(earlierCluster: EarlierCluster): void {
    // What another build starts in this directory must not serve either.
    if (!this.#isLeaving) this.#end({ removed: true, earlierCluster });
  }

  /** A node of that cluster has reported that an operator made it from this one. */
  succeededBy(clusterId: ClusterId): void {
    this.#supersededCluster.successorId = clusterId;
  }

  /** Records durably that an operator has retired the cluster. The caller stops the node. */
  async saveRetired(): Promise<void> {
    this.#isLeaving = true;
    await this.#writer.save((before) => ({ ...before, removed: true, isRetired: true }));
  }

  #end(why: Partial<Identity>): void {
    this.#isLeaving = true;
    const { directory, owner } = this.#node;
    const saved = this.#writer.save((before) => ({ ...before, ...why }));
    saved.then(() => owner.fail(removedError(directory)), () => {});
  }
}

/** Whether the log knows a stranger by now, where it is. */
function isCaughtUp({ latest }: MembershipView, stranger: Stranger): boolean {
  const known = memberOf(latest.configuration, stranger.id);
  if (known === null || known.instanceId !== stranger.instanceId) return false;
  return known.address === stranger.address || latest.index >= stranger.configurationIndex;
}
