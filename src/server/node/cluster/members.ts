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
import { certificateFix } from "../../../base/advice/security_advice.ts";
import { minFormatForKind } from "../../startup/decide_kind.ts";
import { movedFix, WRONG_CLUSTER_FIX } from "../advice/membership_advice.ts";
import type { MembershipView } from "../../../core/consensus/consensus.ts";
import { allMembers, isSameMembers, memberOf } from "../../../core/consensus/quorum.ts";
import { DeniedError } from "../../../base/errors.ts";
import { MEMBERS_MAX } from "../../../base/limits.ts";
import { syncLog } from "../../../core/storage/log/log.ts";
import type { PeerAddress } from "../../../core/transport/transport.ts";
import {
  type Address,
  configurationOf,
  type Format,
  type Index,
  type InstanceId,
  type MachineVersion,
  machineVersionOf,
  type Member,
  type NodeId,
  type Removal,
  removalCause,
} from "../../../base/types.ts";
import type { Hello, HelloReply } from "../../../wire/messages/hello.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { EarlierCluster, Identity } from "../../../wire/messages/storage_codec.ts";
import { declarationOf } from "../options/derived_options.ts";
import { outdatedReleaseMessage, type ViewState } from "./hello_policy.ts";
import type { Formation } from "./formation.ts";
import type { IdentityWriter } from "./identity_writer.ts";
import type { JoinOutcome } from "./join.ts";
import { idInUseError } from "./new_start.ts";
import type { PeerAddresses } from "./peer_addresses.ts";
import { removedError } from "./removed_error.ts";
import type { SupersededCluster } from "./superseded_cluster.ts";
import { UntrustedPeers } from "./untrusted_peers.ts";
import type { Dependencies } from "../dependencies.ts";

interface ProvisionalPeer extends PeerAddress {
  readonly instanceId: InstanceId | "";
  readonly configurationIndex: Index;
}

type Deps =
  & Dependencies<"runtime" | "logger" | "options" | "directory" | "storage">
  & Dependencies<"port" | "transport" | "driver" | "ownAddress" | "fail">
  & {
    readonly identityWriter: IdentityWriter;
    readonly peerAddresses: PeerAddresses;
    readonly superseded: SupersededCluster;
    /** Called after the known members or the connections to them have changed. */
    readonly onChanged: () => void;
  };

export class Members {
  readonly #deps: Deps;
  readonly #provisionalPeers = new Map<NodeId, ProvisionalPeer>();
  /** Disconnected provisional peers that have a member's id but a different data directory. */
  readonly #disconnectedProvisionalPeers = new Map<NodeId, ProvisionalPeer>();
  /** The peers that reject this node because they have another data directory registered for it. */
  readonly #rejectingPeers = new Set<NodeId>();
  readonly #untrustedPeers: UntrustedPeers;
  #formation: Formation | null = null;
  #isJoining = false;
  /** True while a join request is in progress. */
  #isRequestingJoin = false;
  #isLeaving = false;
  /** The outdated registered address of this node that was last logged, or "". */
  #loggedStaleAddress: Address = "";
  /** The members last passed to the identity writer, which may not have written them yet. */
  #queuedMembers: readonly Member[] | null = null;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#untrustedPeers = new UntrustedPeers(deps.options.nodeId);
  }

  forming(formation: Formation): void {
    this.#formation = formation;
  }

  /** The node accepts no peers from this call until its join request succeeds. */
  joining(): void {
    this.#isJoining = true;
    this.#isRequestingJoin = true;
  }

  /** Durably stores the result of an accepted join request. */
  async saveJoin(outcome: JoinOutcome): Promise<void> {
    const { clusterId, clusterName, configurationIndex: joinIndex } = outcome;
    const { machineKind = this.#deps.directory.identity.machineKind } = outcome;
    await this.#deps.identityWriter.save({ clusterId, clusterName, joinIndex, machineKind });
    this.#isRequestingJoin = false;
  }

  /** True if this node is joining and its log has no configuration that includes it yet. */
  get isJoinPending(): boolean {
    return this.#isJoining && !(this.membership?.hasJoined ?? false);
  }

  /** Null until the Raft core has started. */
  get membership(): MembershipView | null {
    return this.#deps.driver()?.consensus.membership ?? null;
  }

  /** The members in the latest configuration. Empty until the Raft core has started. */
  get all(): readonly Member[] {
    const view = this.membership;
    return view === null ? [] : allMembers(view.latest.configuration);
  }

  /** Like `all`, but a removed member stays until its removal is committed. */
  get known(): readonly Member[] {
    const committed = this.membership?.committed?.configuration;
    return committed === undefined ? this.all : [...this.all, ...allMembers(committed)];
  }

  /** True if the latest configuration includes this node. */
  get isMember(): boolean {
    const view = this.membership;
    // The log of a rejoining node may list its id with the previous data directory.
    return view !== null && !this.isJoinPending &&
      memberOf(view.latest.configuration, this.#deps.options.nodeId) !== null;
  }

  /** Returns "" for a reserved member slot, and null for an unknown id. */
  instanceOf(id: NodeId): InstanceId | "" | null {
    if (this.membership === null && this.#formation !== null) return this.#formation.instanceOf(id);
    return this.#find(id)?.instanceId ?? null;
  }

  isKnown(id: NodeId): boolean {
    if (this.membership === null && this.#formation !== null) return this.#formation.isListed(id);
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
    return committed === null ? undefined : removalCause(committed.configuration, id);
  }

  /** How up to date this node's view of the membership is. */
  get viewState(): ViewState {
    const view = this.membership;
    const { isJoinPending } = this;
    // The log may not have reached the configuration that added this node yet.
    const { joinIndex } = this.#deps.directory.identity;
    const phase = isJoinPending ? "joining" : view === null ? "forming" : "running";
    // Report no configuration during a join request, because the response may contain a later
    // `joinIndex` than the stored one.
    const hidesIndex = isJoinPending && this.#isRequestingJoin;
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
  recordHello(hello: Hello): Promise<void> | null {
    const { nodeId: id, instanceId, address, configurationIndex } = hello;
    const view = this.membership;
    if (view === null) return this.#formation?.saveInstance(id, instanceId) ?? null;
    const known = this.#find(id);
    // If a newer configuration has changed the member's address, connect back to the new one.
    const hasMoved = known?.address !== address && configurationIndex > view.latest.index;
    if (known?.instanceId === instanceId && splitAddress(address) !== null) {
      this.#deps.peerAddresses.onAdvertised(id, address);
    }
    const isProvisional = known?.instanceId !== instanceId || hasMoved;
    const isFull = this.#provisionalPeers.size >= MEMBERS_MAX && !this.#provisionalPeers.has(id);
    if (!isProvisional || isFull || splitAddress(address) === null) return null;
    this.#provisionalPeers.set(id, { id, address, instanceId, configurationIndex });
    this.applyConfiguration();
    return null;
  }

  /** Throws a DeniedError if a peer responded with an unexpected data directory. */
  checkInstance(peer: NodeId, instanceId: InstanceId | ""): void {
    // Restore a provisional peer after a reconnect. Its own connection to this node may still be
    // open, in which case it sends no new hello.
    const lost = this.#provisionalPeers.has(peer)
      ? undefined
      : this.#disconnectedProvisionalPeers.get(peer);
    if (lost?.instanceId === instanceId && lost.configurationIndex > this.viewState.latestIndex) {
      this.#provisionalPeers.set(peer, lost);
    }
    const known = this.#provisionalPeers.get(peer)?.instanceId ?? this.instanceOf(peer);
    if (known === null || known === instanceId) return;
    throw new DeniedError(
      `Node ${peer} responded with another data directory (${instanceId || "none"}) than the ` +
        `registered one (${known || "none yet"}): a node whose data was lost or replaced must ` +
        "not reuse its id",
    );
  }

  /** The format and the state machine version in this node's latest configuration. */
  get activeVersions(): { readonly format: Format; readonly machineVersion: MachineVersion } {
    const configuration = this.membership?.latest.configuration ??
      configurationOf([], minFormatForKind(declarationOf(this.#deps.options).machineKind));
    return { format: configuration.format, machineVersion: machineVersionOf(configuration) };
  }

  /** Throws a DeniedError if a peer's release is too old to read or apply the log. */
  checkRelease(peer: NodeId, reply: HelloReply): void {
    const older = outdatedReleaseMessage({ ...reply, nodeId: peer }, this.activeVersions);
    if (older !== null) throw new DeniedError(older);
  }

  /** Called after a peer has accepted this node's handshake. */
  connected(peer: NodeId): void {
    this.#deps.peerAddresses.onConnected(peer);
    this.#deps.onChanged();
    this.#deps.superseded.onAcceptedBy(peer);
    this.#rejectingPeers.delete(peer);
    this.#untrustedPeers.markTrusted(peer);
  }

  /** Stops the node if certificate errors show that it can never connect. */
  onDialFailed(peer: NodeId, error: Error): void {
    const formation = this.membership === null ? this.#formation : null;
    const { nodeId } = this.#deps.options;
    const others = this.all.map(({ id }) => id).filter((id) => id !== nodeId);
    const failure = this.#untrustedPeers.onDialFailed(peer, error, {
      ids: formation?.peerIds ?? others,
      isForming: formation !== null,
    });
    if (failure !== null) this.#deps.fail(failure);
  }

  /** Drops a disconnected provisional peer, which reconnects if it is still running. */
  onPeerLost(peer: NodeId): void {
    this.#deps.peerAddresses.onDisconnected(peer);
    const provisional = this.#provisionalPeers.get(peer);
    if (provisional === undefined) return;
    this.#provisionalPeers.delete(peer);
    const isReplacing = ![null, provisional.instanceId].includes(this.instanceOf(peer));
    if (isReplacing) this.#disconnectedProvisionalPeers.set(peer, provisional);
    this.applyConfiguration();
  }

  /** Stops the node if a peer's rejection shows that continuing could harm the cluster. */
  onRejectedBy(peer: NodeId, reply: HelloReply): void {
    if (reply.refusal === "removedMember") {
      // The member slot of a joining node may have been reserved again. The node repeats its join
      // request, and the leader decides.
      if (this.isJoinPending) return;
      if (this.#isMemberAfter(reply.configurationIndex)) return;
      return this.onRemoved(`reported by node ${peer}`, reply.removal);
    }
    const isUncertified = reply.refusal === "wrongCertificate";
    const isWrongCluster = reply.refusal === "wrongCluster" || reply.refusal === "formerCluster";
    if (reply.refusal !== "wrongInstance" && !isWrongCluster && !isUncertified) return;
    // Ignore rejections from an old or alternative address, which another node may be using.
    if (!this.#deps.peerAddresses.isAtKnownAddress(peer)) return;
    const mayBeOtherNode = isUncertified || reply.refusal === "wrongCluster";
    if (mayBeOtherNode && this.#deps.peerAddresses.hasAlternatives(peer)) return;
    if (this.membership !== null) {
      if (reply.refusal === "wrongInstance") this.#warnRejected(peer, reply);
      const { configuration } = this.membership.latest;
      const error = this.#deps.superseded.onRejectedBy(peer, reply, configuration);
      if (error !== null) this.#deps.fail(error);
      return;
    }
    const { options: { nodeId }, fail } = this.#deps;
    const { reason } = reply;
    const what = `Peer ${peer} rejected this node`;
    if (isUncertified || reply.refusal === "formerCluster") {
      const fix = [WRONG_CLUSTER_FIX, ...(isUncertified ? [certificateFix(nodeId)] : [])];
      fail(new DeniedError(`${what}: ${reason}`, { fix }));
    } else if (!this.#isLeaving) {
      // The cluster cannot bootstrap without this peer, so it is safe to delay the stop for a
      // better error message.
      this.#isLeaving = true;
      const member = this.addressOf(peer) || reply.address;
      const refusal = { what, reason, member, isOtherCluster: isWrongCluster };
      void idInUseError(this.#deps, refusal).then((error) => fail(error));
    }
  }

  get notes(): Note[] {
    const refusing = [...this.#rejectingPeers].filter((id) => this.isKnown(id)).map((id) =>
      `node ${id} refuses this node, because it has this node registered with another data ` +
      `directory: check that node ${id} was started with its own data directory`
    );
    const untrusted = [...this.#untrustedPeers.reasons].filter(([id]) => this.isKnown(id)).map((
      [id, why],
    ) => `node ${id}: ${why}`);
    return [...refusing, ...untrusted].map((message) => ({ code: "peer_refused", message }));
  }

  /**
   * Applies the membership from the log to the transport and the identity file. Stops the node if
   * it was removed.
   */
  applyConfiguration(): void {
    const view = this.membership;
    if (view === null || this.#isLeaving) return;
    const { options: { nodeId }, transport, onChanged } = this.#deps;
    const peers = new Map<NodeId, PeerAddress>();
    // Do not dial a reserved member slot, because a node at that address is not the member yet.
    for (const { id, address, instanceId } of this.#deps.driver()!.consensus.peers) {
      if (instanceId === "" || id === nodeId) continue;
      peers.set(id, { id, address: this.#deps.peerAddresses.dialAddress(id, address) });
    }
    this.#deps.peerAddresses.retainPeers(new Set(peers.keys()));
    for (const [id, provisional] of this.#provisionalPeers) {
      if (logListsPeer(view, provisional)) this.#provisionalPeers.delete(id);
      else peers.set(id, provisional);
    }
    peers.delete(nodeId);
    transport.setPeers([...peers.values()]);
    if (view.isRemoved) {
      this.onRemoved("recorded in this node's log", this.removalOf(nodeId));
      return;
    }
    this.#saveMembers(view);
    this.#checkAddress(view);
    onChanged();
  }

  #find(id: NodeId): Member | null {
    const view = this.membership;
    if (view === null) {
      const { members } = this.#deps.directory.identity;
      return members.find((member) => member.id === id) ?? null;
    }
    const { latest, committed } = view;
    return memberOf(latest.configuration, id) ??
      (committed === null ? null : memberOf(committed.configuration, id));
  }

  /** Returns true if this node is a member in a configuration newer than `configurationIndex`. */
  #isMemberAfter(configurationIndex: Index): boolean {
    const view = this.membership;
    return view !== null && view.hasJoined && this.isMember &&
      view.latest.index > configurationIndex;
  }

  /** The first configuration that includes this node also marks it as initialized (`born`). */
  #saveMembers({ committed, latest, hasJoined }: MembershipView): void {
    const { identity } = this.#deps.directory;
    if (!hasJoined) return;
    const { configuration } = identity.born && committed !== null ? committed : latest;
    const saved = this.#queuedMembers ?? identity.members;
    // At each start, a restored node replays a configuration in which it has no address yet.
    const address = saved.find(({ id }) => id === identity.nodeId)?.address ?? "";
    const members = allMembers(configuration).map((member) =>
      member.id === identity.nodeId && member.address === "" ? { ...member, address } : member
    );
    if (identity.born && isSameMembers(saved, members)) return;
    if (memberOf(configuration, identity.nodeId) === null) return;
    // Sync the log first. After a crash, an initialized node whose log lacks this configuration
    // would appear to have been removed.
    if (!identity.born) this.#deps.identityWriter.delayUntil(() => syncLog(this.#deps.storage.log));
    this.#queuedMembers = members;
    this.#deps.identityWriter.save({ members, born: true, replaces: [] });
  }

  /**
   * Advises checking the peer first, because one peer is more likely to be wrong than all others.
   */
  #warnRejected(peer: NodeId, { reason }: HelloReply): void {
    if (this.#rejectingPeers.has(peer)) return;
    this.#rejectingPeers.add(peer);
    this.#deps.logger.warn("A peer has this node registered with another data directory", {
      event: "instance_mismatch",
      peer,
      reason,
      fix: `check that node ${peer} was started with its own data directory`,
    });
  }

  #checkAddress({ latest }: MembershipView): void {
    const { options: { nodeId }, logger } = this.#deps;
    const address = this.#deps.ownAddress();
    const known = memberOf(latest.configuration, nodeId)?.address ?? "";
    if (known === "" || known === address) this.#loggedStaleAddress = "";
    else if (known !== this.#loggedStaleAddress) {
      this.#loggedStaleAddress = known;
      logger.warn(
        "This node is registered at another address, and peers still connect to that address",
        { event: "address_mismatch", known, address, fix: movedFix(nodeId, address) },
      );
    }
  }

  /** Records the removal and stops the node. `how` describes how the removal was detected. */
  onRemoved(how: string, removal?: Removal): void {
    if (this.#isLeaving) return;
    const level = this.#deps.options.isLeaving?.() ? "info" : "error";
    this.#deps.logger[level]("This node was removed from the cluster", { event: "removed", how });
    const cause = removal === "operator" ? { isRemovedByOperator: true } as const : {};
    this.#stopAsRemoved({ removed: true, ...cause }, removal);
  }

  /** Stops a node that bootstrapped by mistake while it was a member of `earlierCluster`. */
  stopWrongBootstrap(earlierCluster: EarlierCluster): void {
    // Also set `removed`, so that an older build refuses to start on this directory too.
    if (!this.#isLeaving) this.#stopAsRemoved({ removed: true, earlierCluster });
  }

  /** Records durably that an operator has retired the cluster. The caller stops the node. */
  async saveRetired(): Promise<void> {
    this.#isLeaving = true;
    await this.#deps.identityWriter.save({ removed: true, isRetired: true });
  }

  #stopAsRemoved(why: Partial<Identity>, removal?: Removal): void {
    this.#isLeaving = true;
    const { directory, identityWriter, fail } = this.#deps;
    identityWriter.save(why).then(() => fail(removedError(directory, removal)), () => {});
  }
}

/** Returns true if the log now lists a provisional peer with its data directory and address. */
function logListsPeer({ latest }: MembershipView, provisional: ProvisionalPeer): boolean {
  const known = memberOf(latest.configuration, provisional.id);
  if (known === null || known.instanceId !== provisional.instanceId) return false;
  return known.address === provisional.address || latest.index >= provisional.configurationIndex;
}
