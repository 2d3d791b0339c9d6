/**
 * The inputs of the consensus core. The driver reports every relevant event as an `Input`.
 *
 * @module
 */
import type {
  Configuration,
  EntryKind,
  Format,
  Index,
  InstanceId,
  MachineVersions,
  MemberChange,
  NodeId,
  SnapshotId,
  Term,
} from "../../base/types.ts";
import type { Message } from "./messages.ts";

/**
 * The data formats and state machine versions that a member declares in its connection handshake.
 */
export interface Capabilities {
  /** Identifies the member's data directory. */
  readonly instanceId: InstanceId;
  /** The newest data format that the member can read. */
  readonly formatMax: Format;
  /** True if the member postpones format upgrades (`--hold-format`). */
  readonly holdsFormat: boolean;
  /** The versions that the member's state machine supports. Undefined if it declares none. */
  readonly machineVersions?: MachineVersions | undefined;
  /** True if the member postpones state machine upgrades (`--hold-version`). Default: false. */
  readonly holdsVersion?: boolean | undefined;
}

/** The timers that the core arms. The driver runs them and adds the random jitter. */
export type Timer =
  /** Followers and candidates: starts an election. Lasts between one and two election timeouts. */
  | "election"
  /**
   * Follower: expires one election timeout after the leader's last message. Until then, the
   * follower rejects vote requests (leader stickiness, §6 of the paper).
   */
  | "leaderContact"
  /**
   * Starts an early election if there is probably no leader. Voters with lower ids get shorter
   * delays. The delay grows with each attempt until a leader is elected.
   */
  | "succession"
  /** Leader: sends heartbeats. */
  | "heartbeat"
  /** Leader: checks once per election timeout that a quorum has responded (check-quorum). */
  | "quorum"
  /** Leader: sends the new commit index to the followers that have not received it yet. */
  | "commitNotice"
  /** Ends this node's lease promise not to vote. Lasts one election timeout. */
  | "promise"
  /** Aborts a leadership transfer after one election timeout. */
  | "transfer";

/** The snapshot metadata that the core needs. */
export interface SnapshotSummary {
  readonly snapshotId: SnapshotId;
  /** The last entry that the snapshot covers. */
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /** The index of the configuration that was in effect at `lastIncludedIndex`. */
  readonly configurationIndex: Index;
  readonly configuration: Configuration;
}

/** An event for the core to process. */
export type Input =
  | { readonly type: "message"; readonly from: NodeId; readonly message: Message }
  /** A batch of entries that the application proposes, to be appended in order. */
  | {
    readonly type: "propose";
    readonly kind: EntryKind;
    /** The number of entries. */
    readonly count: number;
    /** The total size of the entries. It counts towards the limit on uncommitted bytes. */
    readonly bytes: number;
    /** Opaque to the core. Returned in the resulting append or refusal. */
    readonly source: unknown;
  }
  /** A request to apply a set of membership changes atomically (§6). */
  | {
    readonly type: "changeMembership";
    readonly changes: readonly MemberChange[];
    /** Performs the change even if the reachable voters would not form a quorum afterwards. */
    readonly force: boolean;
    /**
     * For `rejoin`: the instance ids of the old data directories that the new directory may
     * replace.
     */
    readonly replaces?: readonly InstanceId[];
    /**
     * For a repeated join request: the index of the configuration that added the node. Default: 0.
     */
    readonly joinIndex?: Index;
    /** For a join request: the newest data format that the joining node can read. */
    readonly formatMax?: Format;
    /** True for a drain or undrain. `demote` then marks the members as drained. */
    readonly isDrain?: boolean;
    /** For `rejoin`: true if the rejoining node is a witness. */
    readonly isWitness?: boolean;
    /**
     * The members to which this node has no connection at their current address. They count as
     * unreachable even if they responded recently.
     */
    readonly unconnected?: readonly NodeId[];
    /** The members that have just responded to a probe at their new address. */
    readonly reached?: readonly NodeId[];
    /**
     * True if the members use discovery (`--find`). A member in `reached` may then take over the
     * address of another member.
     */
    readonly isFound?: boolean;
    /** Opaque to the core. Returned in the outcome. */
    readonly source: unknown;
  }
  | { readonly type: "timer"; readonly timer: Timer }
  /** The appends of all `Effects` records up to `sequence` are durable. */
  | { readonly type: "durable"; readonly sequence: number }
  /**
   * The driver sent the entries up to `lastIndex` in one message, for a `SendEntries` effect. If
   * `bytes` is 0, nothing could be sent, and the core retries at the next heartbeat.
   */
  | {
    readonly type: "sent";
    readonly peer: NodeId;
    /** The term in which the core issued the send effect. */
    readonly term: Term;
    readonly lastIndex: Index;
    readonly bytes: number;
  }
  /** The snapshot transfer to `peer` has ended, successfully or not. */
  | {
    readonly type: "snapshotEnded";
    readonly peer: NodeId;
    /** `term` and `session` are copied from the `SendSnapshot` effect. */
    readonly term: Term;
    readonly session: number;
  }
  /**
   * A snapshot was completely received, verified and made durable. After a crash the node now
   * starts from this snapshot, unless its log already contains the covered entries. `source` is
   * returned in the `installSnapshot` log change.
   */
  | {
    readonly type: "snapshotReceived";
    readonly snapshot: SnapshotSummary;
    readonly source: unknown;
  }
  /**
   * The state machine has restored the received snapshot at `index`. It may have applied later
   * entries too.
   */
  | { readonly type: "snapshotRestored"; readonly index: Index }
  /**
   * The driver removed the entries up to `index` from the log. They are all applied and covered by
   * a durable snapshot.
   */
  | { readonly type: "compacted"; readonly index: Index }
  /**
   * A new token for age proofs (confirmation.ts). It identifies a past time on the driver's clock,
   * and is opaque to the core.
   */
  | { readonly type: "ageToken"; readonly token: number }
  /**
   * Requests the read index for a linearizable read. `readId` must be unique since the node
   * started.
   */
  | { readonly type: "readIndex"; readonly readId: number }
  /**
   * Requests a leadership transfer to `target`. If `target` is null, the core selects the best
   * voter.
   */
  | {
    readonly type: "transferLeadership";
    readonly target: NodeId | null;
    /** Opaque to the core. Returned in the outcome. */
    readonly source: unknown;
  }
  /**
   * A log sync has been running for two election timeouts, or has failed permanently. The next
   * `durable` input clears this condition.
   */
  | { readonly type: "storageStalled" }
  /** The disk became full (the log cannot preallocate more space), or has free space again. */
  | { readonly type: "storageRoom"; readonly isFull: boolean }
  /** The state machine has started to lag, or has caught up. See apply_lag.ts. */
  | { readonly type: "applyLag"; readonly isBehind: boolean }
  /**
   * This node's state has diverged from the majority. The divergence may have been detected before
   * a restart.
   */
  | { readonly type: "stateDeviates" }
  /**
   * Unacknowledged messages to `peer` may be lost. The connection closed, or a message was dropped
   * because there was no connection. The driver steps this input before any message from a new
   * connection.
   */
  | { readonly type: "connectionLost"; readonly peer: NodeId }
  /**
   * A connection to `peer` is established. The driver steps this input after the `connectionLost`
   * input for the previous connection.
   */
  | {
    readonly type: "peerReached";
    readonly peer: NodeId;
    /**
     * The capabilities from the peer's handshake. If omitted, the peer does not enable any upgrade.
     */
    readonly formatWord?: Capabilities;
  }
  /**
   * The process of `peer` seems to have exited: its connections have closed, and nothing listens on
   * its address. This input may be repeated, and may be a false positive.
   */
  | { readonly type: "peerGone"; readonly peer: NodeId }
  /**
   * The `leaderContact` timer has expired, and it is now this node's turn for an early pre-vote
   * (election.ts). The driver may omit this input, because the election timer is the fallback.
   */
  | { readonly type: "leaderSilent" };
