/**
 * The record types of the flight recorder: the inputs and outputs of the consensus core, and a few
 * events of the node. Records never contain the payload of log entries, because the core never sees
 * it.
 *
 * @module
 */
import type { Checkpoint } from "../../core/consensus/checkpoint.ts";
import type { Role, RoundPromised, Send, TimerChange } from "../../core/consensus/effects.ts";
import type { Input } from "../../core/consensus/input.ts";
import type { ConsensusOptions } from "../../core/consensus/state.ts";
import type {
  ClusterId,
  Configuration,
  Index,
  InstanceId,
  NodeId,
  Term,
  TermRun,
} from "../../base/types.ts";
import type { RecoveryRecord } from "../../base/recovery_record.ts";

export interface BoxOwner {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly instanceId: InstanceId;
  /** The version of the raft software. */
  readonly version: string;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

/** The first record of a section. A replay creates the core from it. `StateRecord`s follow it. */
export type BeginRecord =
  & BoxOwner
  & { readonly type: "begin"; readonly wallMs: number }
  & (
    /** The first section after a node start has `options`. Later sections have a `checkpoint`. */
    | { readonly options: ConsensusOptions; readonly checkpoint?: undefined }
    | { readonly checkpoint: Checkpoint; readonly options?: undefined }
  );

/** One part of the core's state, recorded at the start of a section and after each change. */
export type StateRecord =
  | {
    readonly type: "role";
    readonly role: Role;
    readonly term: Term;
    readonly votedFor: NodeId;
    readonly leaderId: NodeId | null;
  }
  | {
    readonly type: "log";
    readonly baseIndex: Index;
    readonly lastIndex: Index;
    readonly commitIndex: Index;
    /**
     * The most recent term runs of the log. Entries appended later have the term of the last run,
     * until the next `log` record.
     */
    readonly termRuns: readonly TermRun[];
  }
  | {
    readonly type: "members";
    readonly index: Index;
    readonly configuration: Configuration;
  };

/** An output of the core. The `effects` record is the last output of each turn. */
export type CoreOutputRecord =
  | StateRecord
  /**
   * An outgoing message. A later `sent` input records how many entries were really sent.
   * `isRepeated` marks a heartbeat that the transport, not the core, sent ahead of large entries.
   */
  | { readonly type: "send"; readonly send: Send; readonly isRepeated?: true }
  | { readonly type: "read"; readonly readId: number; readonly readIndex: Index }
  | ({ readonly type: "promised" } & RoundPromised)
  /** The entries after `lastIndexKept` conflicted with the leader's log. */
  | { readonly type: "truncated"; readonly lastIndexKept: Index }
  /** A snapshot from the leader replaced the log. */
  | { readonly type: "installed"; readonly index: Index }
  /** A request has finished. `result` is `done`, or the core's reason code for the failure. */
  | {
    readonly type: "outcome";
    readonly of: "proposal" | "read" | "change" | "transfer";
    readonly result: string;
  }
  | {
    readonly type: "effects";
    readonly commitIndex: Index;
    readonly lastIndex: Index;
    readonly durableIndex: Index;
    /** True if more entries became ready to apply in this turn. */
    readonly isAppliable: boolean;
    readonly timers: readonly TimerChange[];
  };

/** An event from the node's journal without its text fields, or the final `stopped` event. */
export interface BoxEvent {
  readonly type: "event";
  readonly event: string;
  readonly peer?: NodeId;
  readonly node?: NodeId;
  readonly index?: Index;
  readonly durationMs?: number;
  /** Set on a `stopped` event if the node failed. */
  readonly code?: string;
  readonly systemCode?: string;
  /** Set on a `recovery` event, which every section repeats. */
  readonly recovery?: RecoveryRecord;
}

export type BoxRecord =
  | BeginRecord
  | { readonly type: "input"; readonly input: Input }
  | { readonly type: "joinedAnew"; readonly index: Index }
  | CoreOutputRecord
  /** The core threw an exception while it processed the last input, or in `takeEffects`. */
  | { readonly type: "broke"; readonly at: "input" | "effects" }
  | BoxEvent
  /** The wall clock jumped by `jumpMs` to `wallMs`. */
  | { readonly type: "clock"; readonly jumpMs: number; readonly wallMs: number };
