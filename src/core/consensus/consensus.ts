/**
 * The consensus core: the Raft algorithm as a deterministic function of its inputs. It performs no
 * I/O, reads no clock and uses no randomness.
 *
 * The driver calls {@linkcode Consensus.step} for each input. It then calls `takeEffects` once, and
 * performs the effects in the order specified in effects.ts.
 *
 * The core stores no entry payloads, because reading them would make it asynchronous. A proposal
 * only reserves indexes, and a send effect only specifies a range of entries, which the driver
 * reads.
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
import { type Checkpoint, loadState, optionsFromCheckpoint, saveState } from "./checkpoint.ts";
import { advanceAppliableIndex, maybeCommit } from "./commit.ts";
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
import { captureForInvariants, checkStateInvariants, checkStepInvariants } from "./invariants.ts";
import { stepTransferLeadership, stepTransferTimer } from "./leadership_transfer.ts";
import type { IndexedConfiguration } from "./membership.ts";
import {
  isCaughtUp,
  isUp,
  maybeUpgrade,
  stepChangeMembership,
  stepSetRevocations,
} from "./membership_change.ts";
import type { AppendEntriesRequest, Message } from "./messages.ts";
import { isOutOfSpace, stepPropose } from "./own_entries.ts";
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
  stepStorageSpace,
  stepStorageStalled,
} from "./unfit_to_lead.ts";
import { versionToTry, versionWaits } from "./version_upgrade.ts";
import { handOverToServer } from "./witness.ts";
import { activateWitnessIfNeeded } from "./witness_replication.ts";
import { serversAwaitedByFullWitness } from "./witness_space.ts";

interface FollowerStatus {
  readonly id: NodeId;
  readonly matchIndex: Index;
  readonly recentlyActive: boolean;
}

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
  /** Empty unless this node is the leader. */
  readonly followers: readonly FollowerStatus[];
  readonly transferTarget: NodeId | null;
  /** On the leader: the members that block the next data format upgrade. */
  readonly formatWaits: readonly UpgradeWait[];
  /** The members whose disk is full. A node that is not the leader can only list itself. */
  readonly withoutRoom: readonly NodeId[];
  /** Present only on the leader. `isCalled` is true if the witness is active. */
  readonly witness?: { readonly isCalled: boolean; readonly isFull: boolean };
}

export interface MembershipView {
  /** The configuration in effect: the latest one in the log, even if it is not committed. */
  readonly latest: IndexedConfiguration;
  readonly committed: IndexedConfiguration | null;
  /** True if the log has ever contained a configuration that includes this node. */
  readonly hasJoined: boolean;
  /** True if this node was a member, and the latest configuration is committed and excludes it. */
  readonly isRemoved: boolean;
}

export class Consensus {
  readonly nodeId: NodeId;
  readonly #state: ConsensusState;
  /** The highest data format that the driver knows of (`Effects.format`). */
  #formatReported: Format;

  constructor(options: ConsensusOptions) {
    this.#state = new ConsensusState(options);
    this.nodeId = this.#state.nodeId;
    this.#formatReported = this.#state.membership.formatSeen;
    this.#state.tracing?.traceTransition("InitState");
    this.#state.outbox.arm("election");
    if (this.#state.lease.promised) this.#state.outbox.arm("promise");
    reportSoftState(this.#state);
    checkStateInvariants(this.#state);
  }

  /** The new core takes ownership of the checkpoint's data, so do not reuse the checkpoint. */
  static resume(checkpoint: Checkpoint): Consensus {
    const core = new Consensus(optionsFromCheckpoint(checkpoint));
    core.takeEffects();
    loadState(core.#state, checkpoint);
    core.#formatReported = checkpoint.membership.formatSeen;
    return core;
  }

  get isWitness(): boolean {
    return this.#state.isWitness;
  }

  get isLeader(): boolean {
    return this.#state.role === "leader";
  }

  /** True if this node leads, and would refuse a command for lack of space. */
  get isOutOfSpace(): boolean {
    return this.isLeader && isOutOfSpace(this.#state);
  }

  /** The servers without which this leader refuses commands, because the witness is full. */
  get serversAwaitedByFullWitness(): NodeId[] {
    return serversAwaitedByFullWitness(this.#state);
  }

  get term(): Term {
    return this.#state.currentTerm;
  }

  get leaderId(): NodeId | null {
    return this.#state.leaderId;
  }

  get commitIndex(): Index {
    return this.#state.commitIndex;
  }

  /** True if this node is the leader and has committed an entry of its term. */
  get committedInTerm(): boolean {
    return this.#state.committedInTerm;
  }

  /** The caller must still check that the lease has not expired. */
  get mayUseLease(): boolean {
    return mayUseLease(this.#state);
  }

  /** The leader's latest proven `ageToken` (see confirmation.ts), or 0. */
  get provenToken(): number {
    return this.isLeader ? this.#state.ageProof.provenToken : 0;
  }

  get lastIndex(): Index {
    return this.#state.log.lastIndex;
  }

  get lastTerm(): Term {
    return this.#state.log.lastTerm;
  }

  /** Returns null if the entry is compacted or not in the log yet. */
  termAt(index: Index): Term | null {
    const { log } = this.#state;
    return index < log.baseIndex || index > log.lastIndex ? null : log.term(index);
  }

  get durableIndex(): Index {
    return this.#state.log.durableIndex;
  }

  get baseIndex(): Index {
    return this.#state.log.baseIndex;
  }

  lastTermRuns(countMax: number): readonly TermRun[] {
    return this.#state.log.lastTermRuns(countMax);
  }

  /**
   * Compacting up to this index removes no entries that a reachable follower still needs. The
   * driver ignores this limit if the log grows to a multiple of its normal size.
   *
   * A witness never compacts its log (witness.ts, rule 2).
   */
  get compactableIndex(): Index {
    const { appliableIndex, leader, log } = this.#state;
    if (this.isWitness) return log.baseIndex;
    let index = appliableIndex;
    for (const progress of leader.progress.values()) {
      if (!progress.isUp || progress.mode === "probe" || progress.removalIndex !== null) continue;
      if (!progress.isServer) continue;
      // A follower that installs a snapshot needs the entries after that snapshot next.
      index = Math.min(index, progress.mode === "snapshot" ? 0 : progress.matchIndex);
    }
    return Math.max(index, log.baseIndex);
  }

  get configuration(): Configuration {
    return this.#state.membership.latest.configuration;
  }

  /** Changes whenever {@linkcode Consensus.membership} or {@linkcode Consensus.peers} does. */
  get membershipVersion(): number {
    return this.#state.membership.version;
  }

  get membership(): MembershipView {
    const state = this.#state;
    const { latest, latestCommitted: committed, isChanging } = state.membership;
    const { hasJoined } = state;
    return {
      latest,
      committed,
      hasJoined,
      isRemoved: hasJoined && !isChanging && !state.isMemberOf(latest.configuration),
    };
  }

  get outgoingVoters(): NodeId[] {
    return this.#state.membership.outgoingVoters;
  }

  get peers(): Member[] {
    return knownPeers(this.#state);
  }

  /** Called if a joining node receives a new response to its join request. */
  setJoinIndex(index: Index): void {
    this.#state.setJoinIndex(index);
  }

  /** The effects accumulate until `takeEffects` is called. */
  step(input: Input): void {
    const state = this.#state;
    const before = captureForInvariants(state);
    this.#dispatch(input);
    checkStateInvariants(state);
    checkStepInvariants(before, state);
  }

  takeEffects(): Effects {
    const { membership, outbox } = this.#state;
    this.#state.updateHasJoined();
    if (this.isWitness && this.isLeader) handOverToServer(this.#state);
    replicate(this.#state);
    if (membership.formatSeen > this.#formatReported) {
      this.#formatReported = membership.formatSeen;
      outbox.effects.format = this.#formatReported;
    }
    const effects = this.#state.outbox.take();
    this.#state.tracing?.ready(effects);
    return effects;
  }

  /** Call this right after `takeEffects`, and serialize the result before the next step. */
  checkpoint(): Checkpoint {
    return saveState(this.#state);
  }

  /** Traces an extra heartbeat that the transport sent ahead of queued entries. */
  traceExtraHeartbeat(to: NodeId, message: AppendEntriesRequest): void {
    this.#state.tracing?.sent(to, message);
  }

  /** Returns the members that block the upgrade to that state machine version. */
  versionWaits(version: MachineVersion = machineVersionOf(this.configuration) + 1): UpgradeWait[] {
    return versionWaits(this.#state, version);
  }

  /** On the leader: the version whose upgrade waits only for a successful trial run, or null. */
  get versionToTry(): MachineVersion | null {
    return versionToTry(this.#state);
  }

  /** On the leader: true if the member has responded within one or two election timeouts. */
  isUp(id: NodeId): boolean {
    return isUp(this.#state, id);
  }

  isCaughtUp(id: NodeId): boolean {
    return isCaughtUp(this.#state, id);
  }

  /** The members whose state machine lags. A node that is not the leader can only list itself. */
  get applyBehind(): NodeId[] {
    return membersApplyBehind(this.#state);
  }

  /** On the leader: the members that have lost entries which they had acknowledged. */
  get rolledBack(): NodeId[] {
    const followers = [...this.#state.leader.progress];
    return followers.filter(([, { isRolledBack }]) => isRolledBack).map(([id]) => id);
  }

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

  #dispatch(input: Input): void {
    const state = this.#state;
    switch (input.type) {
      case "message":
        return this.#stepMessage(input.from, input.message);
      case "propose":
        return stepPropose(state, input);
      case "setRevocations":
        return stepSetRevocations(state, input);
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
        return stepStorageSpace(state, input.isFull);
      case "applyLag":
        return stepApplyLag(state, input.isBehind);
      case "stateDeviates":
        return stepStateDiverged(state);
      case "stateAgrees":
        state.health.stateDiverged = false;
        return;
      case "statesCompared":
        state.capabilities = { ...state.capabilities, awaitsEqualStates: !input.areEqual };
        return maybeUpgrade(state);
      case "versionTried": {
        const { version, hasPassed } = input;
        state.capabilities = { ...state.capabilities, trial: { version, hasPassed } };
        return maybeUpgrade(state);
      }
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
    assert(from !== state.nodeId, "node {} received a message from itself", from);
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
    // Ignore a stale expiry. An earlier input in this batch has reset or canceled the timer.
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
    state.log.onSynced(sequence);
    state.tracing?.synced();
    // The sync completed, so storage works and this node may become leader again.
    state.health.storageStalled = false;
    advanceAppliableIndex(state);
    if (state.role === "leader") maybeCommit(state);
    if (state.follower.acknowledgementDue) acknowledge(state);
  }
}
