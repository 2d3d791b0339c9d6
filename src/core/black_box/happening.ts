/**
 * The happenings that a black box holds: what a core was told, what it did, and a little of the
 * node around it. No entry's bytes are among them, as the core never sees any.
 *
 * @module
 */
import type { Checkpoint } from "../consensus/checkpoint.ts";
import type { Role, RoundPromised, Send, TimerChange } from "../consensus/effects.ts";
import type { Input } from "../consensus/input.ts";
import type { ConsensusOptions } from "../consensus/state.ts";
import type {
  ClusterId,
  Configuration,
  Index,
  InstanceId,
  NodeId,
  Term,
  TermRun,
} from "../../base/types.ts";

/** The node that a black box is of. */
export interface BoxOwner {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly instanceId: InstanceId;
  /** Of its program. */
  readonly version: string;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

/** The first happening of a stretch, with what its core starts from; its standing follows. */
export type Beginning =
  & BoxOwner
  & { readonly type: "begin"; readonly wallMs: number }
  & (
    /** The node has just started. */
    | { readonly options: ConsensusOptions; readonly checkpoint?: undefined }
    | { readonly checkpoint: Checkpoint; readonly options?: undefined }
  );

/** How a core stands: each part is told where a stretch begins, and where it has changed. */
export type Standing =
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
    /** The last ones. Until more is told, further entries are of the last one's term. */
    readonly termRuns: readonly TermRun[];
  }
  | {
    readonly type: "members";
    readonly index: Index;
    readonly configuration: Configuration;
  };

/** What a core has done with the inputs of a turn; `effects` comes last. */
export type Output =
  | Standing
  /**
   * Whether entries went out, and how many, the input `sent` tells. `isRepeated`: not the core's,
   * but a heartbeat that the transport sent ahead of large entries.
   */
  | { readonly type: "send"; readonly send: Send; readonly isRepeated?: true }
  | { readonly type: "read"; readonly readId: number; readonly readIndex: Index }
  | ({ readonly type: "promised" } & RoundPromised)
  /** The entries behind this one gave way to those of a leader. */
  | { readonly type: "truncated"; readonly lastIndexKept: Index }
  /** A snapshot of the leader, up to this entry, replaced the log. */
  | { readonly type: "installed"; readonly index: Index }
  /** A request has ended: `result` is `done`, or the core's word for why not. */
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
    /** More may be applied now. */
    readonly isAppliable: boolean;
    readonly timers: readonly TimerChange[];
  };

/** An event of the node's journal, without its words; or `stopped`, its last one. */
export interface BoxEvent {
  readonly type: "event";
  readonly event: string;
  readonly peer?: NodeId;
  readonly node?: NodeId;
  readonly index?: Index;
  readonly durationMs?: number;
  /** Of `stopped`, where the node failed: the code of the error, and the system's behind it. */
  readonly code?: string;
  readonly systemCode?: string;
}

/** Something that a black box holds. */
export type Happening =
  | Beginning
  | { readonly type: "input"; readonly input: Input }
  | { readonly type: "joinedAnew"; readonly index: Index }
  | Output
  /** The core threw at the last input, or as its effects were taken. */
  | { readonly type: "broke"; readonly at: "input" | "effects" }
  | BoxEvent
  /** The time of day has moved by so much more than the monotonic clock, and is this now. */
  | { readonly type: "clock"; readonly jumpMs: number; readonly wallMs: number };
