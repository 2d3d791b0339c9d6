/**
 * The state of one core, in the groups of Ongaro's TLA+ specification: server, log, candidate and
 * leader variables.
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

/** What a core starts from: what was durable when the node stopped. */
export interface ConsensusOptions {
  readonly nodeId: NodeId;
  /**
   * The data directory of the node: a member with the same id and another one is somebody else.
   * Left out where ids are never used again.
   */
  readonly instanceId?: InstanceId;
  /**
   * Whether it is known, even where the log holds it no more, that the log has had a configuration
   * with this node; false unless given.
   */
  readonly hasJoined?: boolean;
  /**
   * The configuration that took this node in, as it was told: what earlier ones say of it is of an
   * earlier membership, which its directory may have had under the same id. 0 unless given.
   */
  readonly joinIndex?: Index;
  readonly currentTerm: Term;
  readonly votedFor: NodeId;
  /** The entry before the first one of the log: 0, or the last one that a snapshot covers. */
  readonly baseIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  readonly termRuns: readonly TermRun[];
  /** Every configuration in the log, ascending, with the one of the snapshot before them. */
  readonly configurations: readonly IndexedConfiguration[];
  /**
   * What is known to be committed: the base, for commitment is not stored. A leader tells it again,
   * and a second truth could disagree with the log.
   */
  readonly commitIndex: Index;
  /** Takes every transition, for a model checker; none unless given. */
  readonly tracer?: Tracer;
  /**
   * What this node promises with each answer to a leader: to elect nobody for so many milliseconds,
   * its election timeout. 0, lease reads off, unless given.
   */
  readonly promiseMs?: number;
  /**
   * Whether it may have promised something before it stopped, with lease reads on or off now: then
   * it elects nobody for as long after its start.
   */
  readonly mayHavePromised?: boolean;
  /**
   * A follower that has everything answers one of so many heartbeats. 1 unless given: each, as in
   * the paper.
   */
  readonly heartbeatsPerAnswer?: number;
  /** The newest format that this node reads; the first one unless given. */
  readonly formatMax?: Format;
  /** Keeps the cluster from its next format; it does not unless given. */
  readonly holdsFormat?: boolean;
  /** The versions of its state machine; the first one alone unless given. */
  readonly machineVersions?: MachineVersions | undefined;
  /** Keeps the cluster from the next of them; it does not unless given. */
  readonly holdsVersion?: boolean | undefined;
  /** It has no state machine: see witness.ts. A server unless given. */
  readonly isWitness?: boolean | undefined;
}

/** All that a core knows. The functions of this folder read and change it; nothing else does. */
export class ConsensusState {
  readonly nodeId: NodeId;
  readonly isWitness: boolean;
  readonly heartbeatsPerAnswer: number;
  readonly #instanceId: InstanceId;
  #joinIndex: Index;
  #hasJoined: boolean;

  // Server variables.
  currentTerm: Term;
  /** Who got this node's vote in `currentTerm`, or 0. */
  votedFor: NodeId;
  role: Role = "follower";
  /** Who leads `currentTerm`, once a message of it as leader was seen. */
  leaderId: NodeId | null = null;
  /** The transfer of leadership that this node began as leader. */
  transfer: Transfer | null = null;

  // Log variables.
  readonly log: LogView;
  readonly membership: Membership;
  /** The formats that this node reads and wants, and those of the peers that it is connected to. */
  readonly capabilities: Capabilities;
  readonly peerCapabilities = new Map<NodeId, Capabilities>();
  commitIndex: Index;
  /** The index that was last given out as appliable. */
  appliableIndex: Index;

  // Variables of one role.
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
  /** Tells every transition to a tracer, where there is one. */
  readonly tracing: Tracing | null;

  /** Creates a follower from what was durable. */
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
   * Whether this node may stand for election: its state is not known to be wrong, and it has a
   * vote in the configuration in effect, or in one that no committed one has replaced yet. "A
   * server that is not part of its own latest configuration should still start new elections, as
   * it might still be needed until the C_new entry is committed" (dissertation §4.2.2): it may be
   * the only one that holds that entry. Its own vote counts by the configuration in effect only.
   */
  get mayCampaign(): boolean {
    return this.hasJoined && !this.health.stateDiverged &&
      this.membership.held.some(({ configuration }) =>
        isVoter(configuration, this.nodeId) && this.isIn(configuration)
      );
  }

  /**
   * Whether the log has had a configuration with this node. One that joins under an id which was
   * used before replays the configurations of its predecessor: until it meets its own, it must not
   * vote in its place (it knows nothing of what the predecessor acknowledged). Its own names its
   * data directory; a place that was made for whoever comes may have been its predecessor's.
   */
  get hasJoined(): boolean {
    this.noteJoining();
    return this.#hasJoined;
  }

  /** Called for each record of effects, so that what a truncation leaves depends on no reader. */
  noteJoining(): void {
    this.#hasJoined ||= this.#hasOwn(this.membership.held);
  }

  /** False for a witness. Such a node serves no clients, and leads only to hand over. */
  get hasStateMachine(): boolean {
    return !this.isWitness;
  }

  /** Whether this node, and no other data directory under its id, is a member. */
  isIn(configuration: Configuration): boolean {
    const own = memberOf(configuration, this.nodeId);
    if (own === null) return false;
    return [own.instanceId, this.#instanceId].includes("") || own.instanceId === this.#instanceId;
  }

  /** Whether the leader has committed an entry of its own term (§8; Figure 8 of the paper). */
  get committedInTerm(): boolean {
    return this.role === "leader" && this.commitIndex >= this.leader.termStartIndex;
  }

  /**
   * This node, whose log has had no configuration with it, is a member again or still: what
   * configurations before `index` say of it is of an earlier membership.
   */
  setJoinIndex(index: Index): void {
    assert(!this.hasJoined, () => `node ${this.nodeId} has joined before ${index}`);
    this.#joinIndex = index;
  }

  /** For a checkpoint: what it keeps to itself, as the constructor takes it. */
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
