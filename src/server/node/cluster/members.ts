/**
 * One node's view of the cluster membership. It comes from the initial members during bootstrap,
 * from the leader's response during a join, and from the log after that. It decides who may
 * connect, which peers to dial, and whether this node was removed.
 *
 * A lagging node must not reject members that are not in its log yet, because one of them may be
 * the leader. So it accepts, and connects back to, a peer whose configuration is newer than its
 * own. Such a peer is "provisional" until the local log lists it.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import { certificateFix } from "../../../base/security_advice.ts";
import { oldestFormatOf } from "../../startup/decide_kind.ts";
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
  type Index,
  type InstanceId,
  type MachineVersion,
  machineVersionOf,
  type Member,
  type NodeId,
  type Removal,
  removalOf,
} from "../../../base/types.ts";
import type { Hello, HelloReply } from "../../../core/wire/messages/hello.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import type { EarlierCluster, Identity } from "../../../core/wire/messages/storage_codec.ts";
import { declarationOf } from "../options/derived_options.ts";
import { olderProgramMessage, type ViewState } from "./hello_policy.ts";
import type { ThisNode } from "../this_node.ts";
import type { Formation } from "./formation.ts";
import { IdentityWriter } from "./identity_writer.ts";
import type { JoinOutcome } from "./join.ts";
import { idInUseError } from "./new_start.ts";
import { PeerAddresses } from "./peer_addresses.ts";
import { removedError } from "./removed_error.ts";
import { SupersededCluster } from "./superseded_cluster.ts";
import { UntrustedPeers } from "./untrusted_peers.ts";

interface Provisional extends PeerAddress {
  readonly instanceId: InstanceId | "";
  readonly configurationIndex: Index;
}

export class Members {
  readonly #node: ThisNode;
  readonly #provisional = new Map<NodeId, Provisional>();
  /** Disconnected provisional peers that have a member's id but a different data directory. */
  readonly #lostProvisional = new Map<NodeId, Provisional>();
  readonly #supersededCluster: SupersededCluster;
  /** The peers that reject this node because they have another data directory registered for it. */
  readonly #refusing = new Set<NodeId>();
  readonly #untrusted: UntrustedPeers;
  #formation: Formation | null = null;
  #isJoining = false;
  /** True while a join request is in progress. */
  #isRequesting = false;
  #isLeaving = false;
  readonly #writer: IdentityWriter;
  readonly addresses: PeerAddresses;
  /** The outdated registered address of this node that was last logged, or "". */
  #wrongAddress: Address = "";

  constructor(node: ThisNode) {
    this.#node = node;
    this.#supersededCluster = new SupersededCluster(node);
    this.addresses = new PeerAddresses(node, () => this.follow());
    this.#writer = new IdentityWriter(node);
    this.#untrusted = new UntrustedPeers(node.options.nodeId);
  }

  forming(formation: Formation): void {
    this.#formation = formation;
  }

  /** The node accepts no peers from this call until its join request succeeds. */
  joining(): void {
    this.#isJoining = true;
    this.#isRequesting = true;
  }

  /** Durably stores the result of an accepted join request. */
  async joined(outcome: JoinOutcome): Promise<void> {
    const { clusterId, clusterName, configurationIndex: joinIndex } = outcome;
    const { machineKind = this.#node.identity.machineKind } = outcome;
    await this.#writer.save((before) => ({
      ...before,
      clusterId,
      clusterName,
      joinIndex,
      machineKind,
    }));
    this.#isRequesting = false;
  }

  /** True if this node is joining and its log has no configuration that includes it yet. */
  get isJoinPending(): boolean {
    return this.#isJoining && !(this.membership?.hasJoined ?? false);
  }

  /** Null until the Raft core has started. */
  get membership(): MembershipView | null {
    return this.#node.running?.consensus.membership ?? null;
  }

  /** The members in the latest configuration. Empty until the Raft core has started. */
  get all(): readonly Member[] {
    const view = this.membership;
    return view === null ? [] : allMembers(view.latest.configuration);
  }

  /** True if the latest configuration includes this node. */
  get isMember(): boolean {
    const view = this.membership;
    // The log of a rejoining node may list its id with the previous data directory.
    return view !== null && !this.isJoinPending &&
      memberOf(view.latest.configuration, this.#node.options.nodeId) !== null;
  }

  /** Returns "" for a reserved member slot, and null for an unknown id. */
  instanceOf(id: NodeId): InstanceId | "" | null {
    if (this.membership === null && this.#formation !== null) return this.#formation.instanceOf(id);
    return this.#find(id)?.instanceId ?? null;
  }

  isKnown(id: NodeId): boolean {
    if (this.membership === null && this.#formation !== null) return this.#formation.lists(id);
    return this.#find(id) !== null;
  }

  /** Returns "" if the node is unknown. */
  addressOf(id: NodeId): Address | "" {
    const isForming = this.membership === null && this.#formation !== null;
    return isForming ? this.#formation!.addressOf(id) : this.#find(id)?.address ?? "";
  }

  /** Returns the cause of the last committed removal of `id`, if it is recorded. */
  removalOf(id: NodeId): Removal | undefined {
    const committed = this.membership?.committed ?? null;
    return committed === null ? undefined : removalOf(committed.configuration, id);
  }

  /** How up to date this node's view of the membership is. */
  get standing(): ViewState {
    const view = this.membership;
    const { isJoinPending } = this;
    // The log may not have reached the configuration that added this node yet.
    const { joinIndex } = this.#node.directory.identity;
    const phase = isJoinPending ? "joining" : view === null ? "forming" : "running";
    // Report no configuration during a join request, because the response may contain a later
    // `joinIndex` than the stored one.
    const hidesIndex = isJoinPending && this.#isRequesting;
    return {
      phase,
      latestIndex: hidesIndex ? 0 : Math.max(view?.latest.index ?? 0, joinIndex),
      committedIndex: view?.committed?.index ?? null,
    };
  }

  /**
   * Records a peer whose hello has passed the checks. If this returns a promise, the reply must
   * wait for it.
   */
  accepted(hello: Hello): Promise<void> | null {
    const { nodeId: id, instanceId, address, configurationIndex } = hello;
    const view = this.membership;
    if (view === null) return this.#formation?.record(id, instanceId) ?? null;
    const known = this.#find(id);
    // If a newer configuration has changed the member's address, connect back to the new one.
    const hasMoved = known?.address !== address && configurationIndex > view.latest.index;
    if (known?.instanceId === instanceId && splitAddress(address) !== null) {
      this.addresses.advertised(id, address);
    }
    const isProvisional = known?.instanceId !== instanceId || hasMoved;
    const isFull = this.#provisional.size >= MEMBERS_MAX && !this.#provisional.has(id);
    if (!isProvisional || isFull || splitAddress(address) === null) return null;
    this.#provisional.set(id, { id, address, instanceId, configurationIndex });
    this.follow();
    return null;
  }

  /** Throws a DeniedError if a peer responded with an unexpected data directory. */
  checkInstance(peer: NodeId, instanceId: InstanceId | ""): void {
    // Restore a provisional peer after a reconnect. Its own connection to this node may still be
    // open, in which case it sends no new hello.
    const lost = this.#provisional.has(peer) ? undefined : this.#lostProvisional.get(peer);
    if (lost?.instanceId === instanceId && lost.configurationIndex > this.standing.latestIndex) {
      this.#provisional.set(peer, lost);
    }
    const known = this.#provisional.get(peer)?.instanceId ?? this.instanceOf(peer);
    if (known === null || known === instanceId) return;
    throw new DeniedError(
      `Node ${peer} responded with another data directory (${instanceId || "none"}) than the ` +
        `registered one (${known || "none yet"}): a node whose data was lost or replaced must ` +
        "not reuse its id",
    );
  }

  /** The format and the state machine version in this node's latest configuration. */
  get inForce(): { readonly format: Format; readonly machineVersion: MachineVersion } {
    const configuration = this.membership?.latest.configuration ??
      configurationOf([], oldestFormatOf(declarationOf(this.#node.options).machineKind));
    return { format: configuration.format, machineVersion: machineVersionOf(configuration) };
  }

  /** Throws a DeniedError if a peer's release is too old to read or apply the log. */
  checkRelease(peer: NodeId, reply: HelloReply): void {
    const older = olderProgramMessage({ ...reply, nodeId: peer }, this.inForce);
    if (older !== null) throw new DeniedError(older);
  }

  /** Upgrades the format in the identity file. Call this before writing that format to the log. */
  async saveFormat(format: Format): Promise<void> {
    if (this.#node.directory.identity.formatVersion >= format) return;
    await this.#writer.save((before) => ({ ...before, formatVersion: format }));
  }

  /** Called after a peer has accepted this node's handshake. */
  connected(peer: NodeId): void {
    this.addresses.reached(peer);
    this.#node.owner.membersChanged();
    this.#supersededCluster.accepted(peer);
    this.#refusing.delete(peer);
    this.#untrusted.reached(peer);
  }

  /** Stops the node if certificate errors show that it can never connect. */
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

  /** Drops a disconnected provisional peer, which reconnects if it is still running. */
  lost(peer: NodeId): void {
    this.addresses.lost(peer);
    const provisional = this.#provisional.get(peer);
    if (provisional === undefined) return;
    this.#provisional.delete(peer);
    const isReplacing = ![null, provisional.instanceId].includes(this.instanceOf(peer));
    if (isReplacing) this.#lostProvisional.set(peer, provisional);
    this.follow();
  }

  /** Stops the node if a peer's rejection shows that continuing could harm the cluster. */
  refused(peer: NodeId, reply: HelloReply): void {
    if (reply.refusal === "removedMember") {
      // The member slot of a joining node may have been reserved again. The node repeats its join
      // request, and the leader decides.
      if (this.isJoinPending) return;
      if (this.#isMemberAfter(reply.configurationIndex)) return;
      return this.leave(`reported by node ${peer}`, reply.removal);
    }
    const isUncertified = reply.refusal === "wrongCertificate";
    const isWrongCluster = reply.refusal === "wrongCluster" || reply.refusal === "formerCluster";
    if (reply.refusal !== "wrongInstance" && !isWrongCluster && !isUncertified) return;
    // Ignore rejections from an old or alternative address, which another node may be using.
    if (!this.addresses.isAtKnown(peer)) return;
    if (
      ["wrongCluster", "wrongCertificate"].includes(reply.refusal) && this.addresses.hasOthers(peer)
    ) return;
    if (this.membership !== null) {
      if (reply.refusal === "wrongInstance") this.#warnRejected(peer, reply);
      const { configuration } = this.membership.latest;
      const error = this.#supersededCluster.rejected(peer, reply, configuration);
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
      // The cluster cannot bootstrap without this peer, so it is safe to delay the stop for a
      // better error message.
      this.#isLeaving = true;
      const member = this.addressOf(peer) || reply.address;
      const refusal = { what, reason, member, isOtherCluster: isWrongCluster };
      void idInUseError(this.#node, refusal).then((error) => owner.fail(error));
    }
  }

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

  /**
   * Applies the membership from the log to the transport and the identity file. Stops the node if
   * it was removed.
   */
  follow(): void {
    const view = this.membership;
    if (view === null || this.#isLeaving) return;
    const { options: { nodeId }, transport, owner } = this.#node;
    const peers = new Map<NodeId, PeerAddress>();
    // Do not dial a reserved member slot, because a node at that address is not the member yet.
    for (const { id, address, instanceId } of this.#node.running!.consensus.peers) {
      if (instanceId === "" || id === nodeId) continue;
      peers.set(id, { id, address: this.addresses.of(id, address) });
    }
    this.addresses.keep(new Set(peers.keys()));
    for (const [id, provisional] of this.#provisional) {
      if (isCaughtUp(view, provisional)) this.#provisional.delete(id);
      else peers.set(id, provisional);
    }
    peers.delete(nodeId);
    transport.setPeers([...peers.values()]);
    if (view.isRemoved) {
      this.leave("recorded in this node's log", this.removalOf(nodeId));
      return;
    }
    this.#saveMembers(view);
    this.#checkAddress(view);
    owner.membersChanged();
  }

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

  /** Returns true if this node is a member in a configuration newer than `configurationIndex`. */
  #isMemberAfter(configurationIndex: Index): boolean {
    const view = this.membership;
    if (view === null || !view.hasJoined) return false;
    return this.isMember && view.latest.index > configurationIndex;
  }

  /** The first configuration that includes this node also marks it as initialized (`born`). */
  #saveMembers({ committed, latest, hasJoined }: MembershipView): void {
    const { identity } = this.#node.directory;
    if (!hasJoined) return;
    const { configuration } = identity.born && committed !== null ? committed : latest;
    const members = allMembers(configuration);
    if (identity.born && isSameMembers(identity.members, members)) return;
    if (memberOf(configuration, identity.nodeId) === null) return;
    // Sync the log first. After a crash, an initialized node whose log lacks this configuration
    // would appear to have been removed.
    if (!identity.born) this.#writer.waitFor(() => syncLog(this.#node.storage.log));
    this.#writer.save((before) => ({ ...before, members, born: true, replaces: [] }));
  }

  /** Records in the identity file that this node's state has diverged since entry `index`. */
  markDiverged(index: Index): void {
    if (this.#node.directory.identity.deviatesSince > 0) return;
    this.#writer.save((before) => ({ ...before, deviatesSince: index })).catch(() => {});
  }

  /** For a witness. A failed write stops the node. */
  saveHasRules(hasRules: boolean | undefined): void {
    if (this.#writer.isClosed) return;
    this.#writer.save((before) => ({ ...before, hasRules })).catch(() => {});
  }

  /**
   * Stores the longest promise (not to vote for another leader) that a leader may still rely on
   * after this node restarts.
   */
  savePromise(promiseMs: number): void {
    if (this.#writer.isClosed) return;
    this.#writer.save((before) => ({ ...before, promiseMs })).catch(() => {});
  }

  saveRecoveries(recoveries: Identity["recoveries"]): void {
    if (this.#writer.isClosed) return;
    this.#writer.save((before) => ({ ...before, recoveries })).catch(() => {});
  }

  /** Stops the address rotation, and waits for pending writes to the identity file. */
  settled(): Promise<void> {
    this.addresses.close();
    return this.#writer.settled();
  }

  /**
   * Advises checking the peer first, because one peer is more likely to be wrong than all others.
   */
  #warnRejected(peer: NodeId, { reason }: HelloReply): void {
    if (this.#refusing.has(peer)) return;
    this.#refusing.add(peer);
    this.#node.logger.warn("A peer has this node registered with another data directory", {
      event: "instance_mismatch",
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
        { event: "address_mismatch", known, address, fix: movedFix(nodeId, address) },
      );
    }
  }

  /** Records the removal and stops the node. `how` describes how the removal was detected. */
  leave(how: string, removal?: Removal): void {
    if (this.#isLeaving) return;
    const level = this.#node.options.isLeaving?.() ? "info" : "error";
    this.#node.logger[level]("This node was removed from the cluster", { event: "removed", how });
    const cause = removal === "operator" ? { isRemovedByOperator: true } as const : {};
    this.#end({ removed: true, ...cause }, removal);
  }

  /** Stops a node that bootstrapped by mistake while it was a member of `earlierCluster`. */
  belongsTo(earlierCluster: EarlierCluster): void {
    // Also set `removed`, so that an older build refuses to start on this directory too.
    if (!this.#isLeaving) this.#end({ removed: true, earlierCluster });
  }

  /** Records that an operator recovered or restored cluster `clusterId` from this cluster. */
  succeededBy(clusterId: ClusterId): void {
    this.#supersededCluster.successorId = clusterId;
  }

  saveForkRevision(forkRevision: Index | undefined): Promise<void> {
    return this.#writer.save((before) => ({ ...before, forkRevision }));
  }

  /** Records durably that an operator has retired the cluster. The caller stops the node. */
  async saveRetired(): Promise<void> {
    this.#isLeaving = true;
    await this.#writer.save((before) => ({ ...before, removed: true, isRetired: true }));
  }

  #end(why: Partial<Identity>, removal?: Removal): void {
    this.#isLeaving = true;
    const { directory, owner } = this.#node;
    const saved = this.#writer.save((before) => ({ ...before, ...why }));
    saved.then(() => owner.fail(removedError(directory, removal)), () => {});
  }
}

/** Returns true if the log now lists a provisional peer with its data directory and address. */
function isCaughtUp({ latest }: MembershipView, provisional: Provisional): boolean {
  const known = memberOf(latest.configuration, provisional.id);
  if (known === null || known.instanceId !== provisional.instanceId) return false;
  return known.address === provisional.address || latest.index >= provisional.configurationIndex;
}
