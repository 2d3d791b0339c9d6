/**
 * The state of the consensus core. The fields are grouped as in Ongaro's TLA+ specification:
 * server, log, candidate and leader variables.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import {
  type Configuration,
  type Format,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type MachineVersions,
  type NodeId,
  type Term,
  type TermRun,
} from "../../base/types.ts";
import type { Role } from "./effects.ts";
import type { Capabilities } from "./input.ts";
import { LogView } from "./log_view.ts";
import { type IndexedConfiguration, Membership } from "./membership.ts";
import { Outbox } from "./outbox.ts";
import { isVoter, memberOf } from "./quorum.ts";
import {
  AgeProofState,
  CandidateState,
  ChangeState,
  FollowerState,
  HealthState,
  LeaderState,
  LeaseState,
  ReadQueue,
  type Transfer,
} from "./state_groups.ts";
import { type Tracer, Tracing } from "./tracing.ts";

/** The persisted state and the settings from which a core starts. */
export interface ConsensusOptions {
  readonly nodeId: NodeId;
  /**
   * Identifies the node's data directory. A member with the same node id but another instance id is
   * a different node. May be omitted if node ids are never reused.
   */
  readonly instanceId?: InstanceId;
  /**
   * True if the log has ever contained a configuration that includes this node, even if that entry
   * no longer exists. Default: false.
   */
  readonly hasJoined?: boolean;
  /**
   * The index of the configuration that added this node, from the join response. Earlier
   * configurations may list the same id and data directory, but they refer to a previous
   * membership. Default: 0.
   */
  readonly joinIndex?: Index;
  readonly currentTerm: Term;
  readonly votedFor: NodeId;
  /**
   * The index just before the first entry: the last index of the snapshot, or 0 without a snapshot.
   */
  readonly baseIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  readonly termRuns: readonly TermRun[];
  /**
   * The configuration of the snapshot, followed by all configurations in the log in ascending
   * order.
   */
  readonly configurations: readonly IndexedConfiguration[];
  /**
   * The initial commit index, normally `baseIndex`. The commit index is not persisted, because the
   * leader sends it again and a stored value could disagree with the log.
   */
  readonly commitIndex: Index;
  /** Receives every state transition, for a model checker. Default: no tracing. */
  readonly tracer?: Tracer;
  /**
   * With each response to a leader, this node promises not to vote for this many milliseconds (its
   * election timeout). Default: 0, which disables lease reads.
   */
  readonly promiseMs?: number;
  /**
   * True if the node may have made a lease promise before it stopped. It then does not vote for the
   * duration of that promise after startup, even if lease reads are now disabled.
   */
  readonly mayHavePromised?: boolean;
  /**
   * A caught-up follower responds to only one in this many heartbeats. Default: 1 (every heartbeat,
   * as in the paper).
   */
  readonly heartbeatsPerAnswer?: number;
  /** The newest data format that this node can read. Default: `FORMAT_MIN`. */
  readonly formatMax?: Format;
  /** True to postpone data format upgrades of the cluster. Default: false. */
  readonly holdsFormat?: boolean;
  /** The versions that the state machine supports. Default: only the first version. */
  readonly machineVersions?: MachineVersions | undefined;
  /** True to postpone state machine version upgrades of the cluster. Default: false. */
  readonly holdsVersion?: boolean | undefined;
  /** True if this node is a witness, which has no state machine (witness.ts). Default: false. */
  readonly isWitness?: boolean | undefined;
}

/** The complete state of a core. Only the functions in this folder may read or modify it. */
export class ConsensusState {
  readonly nodeId: NodeId;
  readonly isWitness: boolean;
  readonly heartbeatsPerAnswer: number;
  readonly #instanceId: InstanceId;
  #joinIndex: Index;
  #hasJoined: boolean;

  // Server variables.
  currentTerm: Term;
  /** The candidate for which this node voted in `currentTerm`, or 0 if it has not voted. */
  votedFor: NodeId;
  role: Role = "follower";
  /** The leader of `currentTerm`, or null if it is unknown. */
  leaderId: NodeId | null = null;
  /** The unfinished leadership transfer that this node started, or null. */
  transfer: Transfer | null = null;

  // Log variables.
  readonly log: LogView;
  readonly membership: Membership;
  /** The data formats and state machine versions that this node and its connected peers support. */
  readonly capabilities: Capabilities;
  readonly peerCapabilities = new Map<NodeId, Capabilities>();
  commitIndex: Index;
  /** The highest index that the driver has been allowed to apply. */
  appliableIndex: Index;

  // Role-specific variables.
  readonly follower = new FollowerState();
  readonly candidate = new CandidateState();
  readonly leader = new LeaderState();

  // Extensions of the paper's algorithm.
  readonly reads = new ReadQueue();
  readonly lease = new LeaseState();
  readonly ageProof = new AgeProofState();
  readonly change = new ChangeState();
  readonly health = new HealthState();

  readonly outbox: Outbox;
  /** Null unless a tracer is configured. */
  readonly tracing: Tracing | null;

  constructor(options: ConsensusOptions) {
    this.nodeId = options.nodeId;
    this.isWitness = options.isWitness ?? false;
    this.currentTerm = options.currentTerm;
    this.votedFor = options.votedFor;
    this.log = new LogView(options);
    this.#instanceId = options.instanceId ?? "";
    this.#joinIndex = options.joinIndex ?? 0;
    this.membership = new Membership(options.configurations, options.commitIndex);
    this.#hasJoined = options.hasJoined === true || this.#instanceId === "" ||
      this.#hasOwn(options.configurations);
    this.capabilities = {
      instanceId: this.#instanceId,
      formatMax: options.formatMax ?? FORMAT_MIN,
      holdsFormat: options.holdsFormat ?? false,
      machineVersions: options.machineVersions,
      holdsVersion: options.holdsVersion,
    };
    this.commitIndex = options.commitIndex;
    this.appliableIndex = options.commitIndex;
    this.tracing = options.tracer === undefined ? null : new Tracing(this, options.tracer);
    this.outbox = new Outbox(this.tracing);
    this.lease.promiseMs = options.promiseMs ?? 0;
    this.heartbeatsPerAnswer = options.heartbeatsPerAnswer ?? 1;
    this.lease.promised = options.mayHavePromised ?? false;
  }

  /**
   * True if this node may start an election. Its state must not have diverged. It must be a voter
   * in the latest committed configuration or in a later one.
   *
   * "A server that is not part of its own latest configuration should still start new elections, as
   * it might still be needed until the C_new entry is committed" (dissertation §4.2.2). It may be
   * the only node that has that entry. Its self-vote counts only if it is a voter in the latest
   * configuration.
   */
  get mayCampaign(): boolean {
    return this.hasJoined && !this.health.stateDiverged &&
      this.membership.held.some(({ configuration }) =>
        isVoter(configuration, this.nodeId) && this.isIn(configuration)
      );
  }

  /**
   * True if the log has ever contained a configuration with this node's id and instance id.
   *
   * A node that reuses an id replays configurations that list the previous owner of the id. It must
   * not vote based on those, because it lacks the entries that the previous owner acknowledged. A
   * member slot without an instance id does not count either, because it may have belonged to the
   * previous owner.
   */
  get hasJoined(): boolean {
    this.noteJoining();
    return this.#hasJoined;
  }

  /**
   * Updates `hasJoined`. Called for each `Effects` record, so that the value after a truncation
   * does not depend on whether the getter was called before.
   */
  noteJoining(): void {
    this.#hasJoined ||= this.#hasOwn(this.membership.held);
  }

  /**
   * False for a witness, which serves no clients and becomes leader only to transfer leadership.
   */
  get hasStateMachine(): boolean {
    return !this.isWitness;
  }

  /**
   * True if `configuration` includes this node. A member with the same id but another data
   * directory does not count.
   */
  isIn(configuration: Configuration): boolean {
    const own = memberOf(configuration, this.nodeId);
    if (own === null) return false;
    return [own.instanceId, this.#instanceId].includes("") || own.instanceId === this.#instanceId;
  }

  /**
   * True if this node is the leader and has committed an entry of its own term (§8 and Figure 8).
   */
  get committedInTerm(): boolean {
    return this.role === "leader" && this.commitIndex >= this.leader.termStartIndex;
  }

  /**
   * Sets the index of the configuration that added this node, while the node is still joining.
   * Configurations before `index` refer to a previous membership.
   */
  setJoinIndex(index: Index): void {
    assert(!this.hasJoined, () => `node ${this.nodeId} has joined before ${index}`);
    this.#joinIndex = index;
  }

  /** Returns the private fields for a checkpoint, in the form of constructor options. */
  save(): Pick<ConsensusOptions, "instanceId" | "joinIndex" | "hasJoined"> {
    return { instanceId: this.#instanceId, joinIndex: this.#joinIndex, hasJoined: this.#hasJoined };
  }

  #hasOwn(configurations: readonly IndexedConfiguration[]): boolean {
    return configurations.some(({ index, configuration }) =>
      index >= this.#joinIndex &&
      memberOf(configuration, this.nodeId)?.instanceId === this.#instanceId
    );
  }
}
