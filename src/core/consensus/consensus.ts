/**
 * The consensus core: Raft as a function of its inputs. It does no I/O, reads no clock and draws no
 * random number; it never waits and cannot fail on the outside world.
 *
 * A driver calls {@linkcode Consensus.step} for everything that happens, then takes the effects
 * once and performs them in the order that effects.ts writes down.
 *
 * It holds no payloads: a proposal reserves indexes, a send effect names a range, and the driver
 * finds the bytes. With a storage interface to read from the core would have to wait, for files are
 * read asynchronously here.
 *
 * @module
 */
import { assert, unreachable } from "../../base/assert.ts";
import {
  type Configuration,
  type Format,
  type Index,
  type MachineVersion,
  machineVersionOf,
  type Member,
  type NodeId,
  type Term,
  type TermRun,
} from "../../base/types.ts";
import { acknowledge, receiveAppendEntriesRequest } from "./append_entries.ts";
import { membersApplyBehind, stepApplyLag } from "./apply_lag.ts";
import type { UpgradeWait } from "./change_refusal.ts";
import { type Checkpoint, loadState, optionsOf, saveState } from "./checkpoint.ts";
import { maybeCommit, offerAppliable } from "./commit.ts";
import {
  mayUseLease,
  receiveReadIndexRequest,
  receiveReadIndexResponse,
  stepReadIndex,
} from "./confirmation.ts";
import type { Effects, Role } from "./effects.ts";
import {
  receiveTimeoutNow,
  stepElectionTimer,
  stepLeaderContactTimer,
  stepLeaderSilent,
  stepPeerGone,
  stepPeerReached,
  stepPromiseTimer,
  stepQuorumTimer,
  stepSuccessionTimer,
} from "./election.ts";
import { knownPeers } from "./followers.ts";
import { formatWaits } from "./format_upgrade.ts";
import type { Input, Timer } from "./input.ts";
import {
  receiveInstallSnapshotRequest,
  receiveInstallSnapshotResponse,
  stepCompacted,
  stepSnapshotEnded,
  stepSnapshotReceived,
  stepSnapshotRestored,
} from "./install_snapshot.ts";
import { checkBasic, checkDelta, observe } from "./invariants.ts";
import { stepTransferLeadership, stepTransferTimer } from "./leadership_transfer.ts";
import type { IndexedConfiguration } from "./membership.ts";
import { isCaughtUp, isUp, maybeUpgrade, stepChangeMembership } from "./membership_change.ts";
import type { AppendEntriesRequest, Message } from "./messages.ts";
import { stepPropose } from "./own_entries.ts";
import {
  receiveAppendEntriesResponse,
  replicate,
  stepCommitNoticeTimer,
  stepConnectionLost,
  stepHeartbeatTimer,
  stepSent,
} from "./replication.ts";
import { receiveRequestVoteRequest, receiveRequestVoteResponse } from "./request_vote.ts";
import { becomeFollower, reportSoftState } from "./role.ts";
import { type ConsensusOptions, ConsensusState } from "./state.ts";
import {
  membersOutOfSpace,
  stepStateDiverged,
  stepStorageRoom,
  stepStorageStalled,
} from "./unfit_to_lead.ts";
import { versionWaits } from "./version_upgrade.ts";
import { handOverToServer } from "./witness.ts";
import { activateWitnessIfNeeded } from "./witness_replication.ts";

/** What a node knows of one follower, for people. */
interface FollowerStatus {
  readonly id: NodeId;
  readonly matchIndex: Index;
  readonly recentlyActive: boolean;
}

/** A view of the core for people and for tests. */
export interface ConsensusStatus {
  readonly nodeId: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly votedFor: NodeId;
  readonly leaderId: NodeId | null;
  readonly commitIndex: Index;
  readonly durableIndex: Index;
  readonly lastIndex: Index;
  readonly configurationIndex: Index;
  readonly configuration: Configuration;
  /** What a leader knows of the others; empty elsewhere. */
  readonly followers: readonly FollowerStatus[];
  /** Whom a leader is handing leadership to. */
  readonly transferTarget: NodeId | null;
  /** At a leader: whom the next format waits for. */
  readonly formatWaits: readonly UpgradeWait[];
  /** Whose disk is full: this node's, and at a leader those of the others. */
  readonly withoutRoom: readonly NodeId[];
  /** At a leader whose cluster has a witness: how that is; left out elsewhere. */
  readonly witness?: { readonly isCalled: boolean; readonly isFull: boolean };
}

/** Who belongs to the cluster, as one node knows it. */
export interface MembershipView {
  /** The configuration in effect. */
  readonly latest: IndexedConfiguration;
  /** The latest one that is known to be committed, or null. */
  readonly committed: IndexedConfiguration | null;
  /** The log has had a configuration with this node. */
  readonly hasJoined: boolean;
  /** This node was a member, and a committed configuration without it holds. */
  readonly isRemoved: boolean;
}

/** One node's part in the algorithm. */
export class Consensus {
  readonly #state: ConsensusState;
  /** The largest format that an effect has named, or that the node has started with. */
  #formatReported: Format;

  /** Starts as a follower, from what was durable, with the election timer armed. */
  constructor(options: ConsensusOptions) {
    this.#state = new ConsensusState(options);
    this.#formatReported = this.#state.membership.formatSeen;
    this.#state.tracing?.note("InitState");
    this.#state.outbox.arm("election");
    if (this.#state.lease.promised) this.#state.outbox.arm("promise");
    reportSoftState(this.#state);
    checkBasic(this.#state);
  }

  /** A core that goes on as the one did that the checkpoint was taken of; it uses that up. */
  static resume(checkpoint: Checkpoint): Consensus {
    const core = new Consensus(optionsOf(checkpoint));
    core.takeEffects();
    loadState(core.#state, checkpoint);
    core.#formatReported = checkpoint.membership.formatSeen;
    return core;
  }

  /** The id of this node. */
  get nodeId(): NodeId {
    return this.#state.nodeId;
  }

  /** Whether this node is a witness: see witness.ts. */
  get isWitness(): boolean {
    return this.#state.isWitness;
  }

  /** Whether this node leads. */
  get isLeader(): boolean {
    return this.#state.role === "leader";
  }

  /** The current term. */
  get term(): Term {
    return this.#state.currentTerm;
  }

  /** Who leads, as far as is known. */
  get leaderId(): NodeId | null {
    return this.#state.leaderId;
  }

  /** The largest index known to be committed. */
  get commitIndex(): Index {
    return this.#state.commitIndex;
  }

  /** Whether this node may answer reads from the promises of a quorum, while they last. */
  get mayUseLease(): boolean {
    return mayUseLease(this.#state);
  }

  /**
   * At a leader: its latest `ageToken` that is proven, so that everything committed before it was
   * made is at or below the commit index; 0 for none, and elsewhere.
   */
  get provenToken(): number {
    return this.isLeader ? this.#state.ageProof.provenToken : 0;
  }

  /** The index of the last entry, durable or not. */
  get lastIndex(): Index {
    return this.#state.log.lastIndex;
  }

  /** The term of that entry. */
  get lastTerm(): Term {
    return this.#state.log.lastTerm;
  }

  /** Every entry up to here is durable at this node. */
  get durableIndex(): Index {
    return this.#state.log.durableIndex;
  }

  /** The entry before the first one that the log holds. */
  get baseIndex(): Index {
    return this.#state.log.baseIndex;
  }

  /** The last stretches of one term in the log, at most so many, oldest first. */
  lastTermRuns(countMax: number): readonly TermRun[] {
    return this.#state.log.lastRuns(countMax);
  }

  /**
   * How far the log may be compacted, behind a snapshot, without making one necessary for a
   * follower that keeps up or is being served: no further than what it has. The driver does not
   * wait for ever: past some multiple of the entries that it keeps anyway, a slow follower gets a
   * snapshot after all. A witness drops nothing (witness.ts, rule 2).
   */
  get compactableIndex(): Index {
    const { appliableIndex, leader, log } = this.#state;
    if (this.isWitness) return log.baseIndex;
    let index = appliableIndex;
    for (const progress of leader.progress.values()) {
      if (!progress.isUp || progress.mode === "probe" || progress.removalIndex !== null) continue;
      if (!progress.isServer) continue;
      // One that installs a snapshot goes on behind it, and that is not below the base.
      index = Math.min(index, progress.mode === "snapshot" ? 0 : progress.matchIndex);
    }
    return Math.max(index, log.baseIndex);
  }

  /** The configuration in effect. */
  get configuration(): Configuration {
    return this.#state.membership.latest.configuration;
  }

  /** Changes whenever {@linkcode Consensus.membership} or {@linkcode Consensus.peers} does. */
  get membershipVersion(): number {
    return this.#state.membership.version;
  }

  /** Who belongs to the cluster. */
  get membership(): MembershipView {
    const state = this.#state;
    const { latest, latestCommitted: committed, isChanging } = state.membership;
    const { hasJoined } = state;
    return {
      latest,
      committed,
      hasJoined,
      isRemoved: hasJoined && !isChanging && !state.isIn(latest.configuration),
    };
  }

  /** The voters before an unfinished change of the voters; empty if there is none. */
  get outgoingVoters(): NodeId[] {
    return this.#state.membership.outgoingVoters;
  }

  /** Everybody to whom this node may have something to say. */
  get peers(): Member[] {
    return knownPeers(this.#state);
  }

  /** A node that was taken in, and not born, was told so again: its membership starts there. */
  setJoinIndex(index: Index): void {
    this.#state.setJoinIndex(index);
  }

  /** Takes one input. Effects gather until they are taken. */
  step(input: Input): void {
    const state = this.#state;
    const before = observe(state);
    this.#take(input);
    checkBasic(state);
    checkDelta(before, state);
  }

  /** Hands out what the steps since the last call want done. */
  takeEffects(): Effects {
    const { membership, outbox } = this.#state;
    this.#state.noteJoining();
    if (this.isWitness && this.isLeader) handOverToServer(this.#state);
    replicate(this.#state);
    if (membership.formatSeen > this.#formatReported) {
      this.#formatReported = membership.formatSeen;
      outbox.record.format = this.#formatReported;
    }
    const effects = this.#state.outbox.take();
    this.#state.tracing?.ready(effects);
    return effects;
  }

  /** All that it knows, right after its effects were taken; the next step changes it. */
  checkpoint(): Checkpoint {
    return saveState(this.#state);
  }

  /** A heartbeat was repeated on a way where it comes sooner: for trace and black box alone. */
  repeated(to: NodeId, message: AppendEntriesRequest): void {
    this.#state.tracing?.sent(to, message);
  }

  /** Whom a later version of the state machine waits for, the next one unless given. */
  versionWaits(version: MachineVersion = machineVersionOf(this.configuration) + 1): UpgradeWait[] {
    return versionWaits(this.#state, version);
  }

  /** At a leader: whether a member has answered within the last election timeout or two. */
  isUp(id: NodeId): boolean {
    return isUp(this.#state, id);
  }

  /** At a leader: whether a learner could be given a vote now. */
  isCaughtUp(id: NodeId): boolean {
    return isCaughtUp(this.#state, id);
  }

  /** The members whose state machine is behind: this node, and at a leader the others. */
  get applyBehind(): NodeId[] {
    return membersApplyBehind(this.#state);
  }

  /** What people and tests may know. */
  status(): ConsensusStatus {
    const state = this.#state;
    const witness = state.leader.progress.get(this.configuration.witness ?? 0);
    return {
      ...(witness?.witness &&
        { witness: { isCalled: witness.witness.isActive, isFull: witness.storageFull } }),
      nodeId: state.nodeId,
      role: state.role,
      term: state.currentTerm,
      votedFor: state.votedFor,
      leaderId: state.leaderId,
      commitIndex: state.commitIndex,
      durableIndex: state.log.durableIndex,
      lastIndex: state.log.lastIndex,
      configurationIndex: state.membership.latest.index,
      configuration: state.membership.latest.configuration,
      followers: [...state.leader.progress].map(([id, progress]) => ({
        id,
        matchIndex: progress.matchIndex,
        recentlyActive: progress.recentlyActive,
      })),
      transferTarget: state.role === "leader" ? state.transfer?.target ?? null : null,
      formatWaits: formatWaits(state),
      withoutRoom: membersOutOfSpace(state),
    };
  }

  #take(input: Input): void {
    const state = this.#state;
    switch (input.type) {
      case "message":
        return this.#stepMessage(input.from, input.message);
      case "propose":
        return stepPropose(state, input);
      case "changeMembership":
        return stepChangeMembership(state, input);
      case "timer":
        return this.#stepTimer(input.timer);
      case "durable":
        return this.#stepDurable(input.sequence);
      case "sent":
        return stepSent(state, input);
      case "ageToken":
        state.ageProof.latestToken = input.token;
        return;
      case "readIndex":
        return stepReadIndex(state, input.readId);
      case "transferLeadership":
        return stepTransferLeadership(state, input);
      case "storageStalled":
        return stepStorageStalled(state);
      case "storageRoom":
        return stepStorageRoom(state, input.isFull);
      case "applyLag":
        return stepApplyLag(state, input.isBehind);
      case "stateDeviates":
        return stepStateDiverged(state);
      case "connectionLost":
        return this.#stepConnectionLost(input.peer);
      case "peerReached":
        if (input.formatWord !== undefined) {
          state.peerCapabilities.set(input.peer, input.formatWord);
        }
        stepPeerReached(state, input.peer);
        return maybeUpgrade(state);
      case "peerGone":
        return stepPeerGone(state, input.peer);
      case "leaderSilent":
        return stepLeaderSilent(state);
      case "snapshotEnded":
        return stepSnapshotEnded(state, input);
      case "snapshotReceived":
        return stepSnapshotReceived(state, input);
      case "snapshotRestored":
        return stepSnapshotRestored(state, input.index);
      case "compacted":
        return stepCompacted(state, input.index);
      default:
        unreachable(input);
    }
  }

  #stepMessage(from: NodeId, message: Message): void {
    const state = this.#state;
    assert(from !== state.nodeId, "a message from node {} to itself", from);
    state.tracing?.received(from, message);
    switch (message.type) {
      case "requestVoteRequest":
        return receiveRequestVoteRequest(state, from, message);
      case "requestVoteResponse":
        return receiveRequestVoteResponse(state, from, message);
      case "appendEntriesRequest":
        return receiveAppendEntriesRequest(state, from, message);
      case "appendEntriesResponse":
        this.#adoptTerm(message.term);
        return receiveAppendEntriesResponse(state, from, message);
      case "readIndexRequest":
        return receiveReadIndexRequest(state, from, message);
      case "readIndexResponse":
        return receiveReadIndexResponse(state, message);
      case "timeoutNow":
        return receiveTimeoutNow(state, from, message);
      case "installSnapshotRequest":
        return receiveInstallSnapshotRequest(state, from, message);
      case "installSnapshotResponse":
        this.#adoptTerm(message.term);
        return receiveInstallSnapshotResponse(state, from, message);
      default:
        unreachable(message);
    }
  }

  /** "If RPC response contains term T > currentTerm: convert to follower (§5.1)." */
  #adoptTerm(term: Term): void {
    if (term > this.#state.currentTerm) becomeFollower(this.#state, term, null);
  }

  #stepTimer(timer: Timer): void {
    const state = this.#state;
    // It expired as it was armed before: an input of this record has armed it anew or canceled it.
    if (state.outbox.changesTimer(timer)) return;
    switch (timer) {
      case "election":
        return stepElectionTimer(state);
      case "leaderContact":
        return stepLeaderContactTimer(state);
      case "succession":
        return stepSuccessionTimer(state);
      case "heartbeat":
        return stepHeartbeatTimer(state);
      case "quorum":
        return stepQuorumTimer(state);
      case "commitNotice":
        return stepCommitNoticeTimer(state);
      case "promise":
        return stepPromiseTimer(state);
      case "transfer":
        return stepTransferTimer(state);
      default:
        unreachable(timer);
    }
  }

  #stepConnectionLost(peer: NodeId): void {
    const state = this.#state;
    const wasFollower = state.leader.progress.has(peer);
    state.follower.connectedPeers.delete(peer);
    state.peerCapabilities.delete(peer);
    stepConnectionLost(state, peer);
    if (wasFollower) activateWitnessIfNeeded(state);
  }

  #stepDurable(sequence: number): void {
    const state = this.#state;
    state.log.synced(sequence);
    state.tracing?.synced();
    // Storage made progress: this node may lead again.
    state.health.storageStalled = false;
    offerAppliable(state);
    if (state.role === "leader") maybeCommit(state);
    if (state.follower.acknowledgementDue) acknowledge(state);
  }
}
