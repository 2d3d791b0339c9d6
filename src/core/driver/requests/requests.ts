/**
 * The request interface of a running node. It is used by applications in the same process, by the
 * client service and by the gateways. `Raft` implements {@linkcode Requests}.
 *
 * Commands and queries can arrive several hundred thousand times per second. To avoid allocating a
 * closure or a promise for each one, results go to a callback object (a _sink_) and are matched by
 * request id. For the same reason, `proposeTo` and `queryTo` take four positional parameters.
 *
 * @module
 */
import type { RaftError } from "../../../base/errors.ts";
import type { NamedWatch } from "../../state_machine/machine_watches.ts";
import type { SnapshotReader, StoredSnapshot } from "../../storage/snapshots/snapshot_store.ts";
import type {
  Address,
  Format,
  Index,
  InstanceId,
  LogTimeMs,
  MachineVersions,
  MemberChange,
  NodeId,
  Term,
} from "../../../base/types.ts";
import type {
  Consistency,
  ProposalOutcome,
  QueryFreshness,
  QueryOutcome,
  StatusAnswer,
  ToldEvent,
} from "../../wire/messages/client_messages.ts";
import type { NodeActivity } from "../../wire/messages/node_activity.ts";
import type { WatchLine } from "./unread_news.ts";

/** The current leader, as far as a node knows. */
export interface LeaderHint {
  readonly id: NodeId;
  /** Empty if only the leader's id is known. */
  readonly address: Address | "";
}

/**
 * Checks a client's permissions against the node's applied state. The checks return an error, or
 * null if the request is allowed. They run before a command is appended to the log, and just before
 * the node responds to a query.
 */
export interface RequestJudge {
  /**
   * True if access rules apply to this client. Entries that are not applied yet may change those
   * rules.
   */
  readonly isByRules: boolean;
  /**
   * Returns the command id to store in the log. For a command that opens a session, the id includes
   * the client's identity.
   */
  ownId(id: Uint8Array): Uint8Array;
  /** Returns an error if the client may not run this command. */
  commandError(id: Uint8Array, command: Uint8Array): RaftError | null;
  /** Returns an error if the client may not run this query. */
  queryError(query: Uint8Array): RaftError | null;
  /**
   * Returns an error if the client may not have this watch. Called again whenever the access rules
   * change.
   */
  watchError(watch: Uint8Array): RaftError | null;
}

/**
 * The fields common to all sinks. A sink is a callback object that receives the results of
 * requests.
 */
interface Sink {
  /** Checks the client's permissions. If omitted or null, the client may do everything. */
  readonly judge?: RequestJudge | null;
}

/**
 * Receives the results of commands. There is exactly one call for each `requestId`. The calls may
 * be synchronous or come later, in any order. The methods must not throw or block.
 */
export interface ProposalSink extends Sink {
  /** Identifies the client for round-robin scheduling under load. Default: the sink itself. */
  readonly client?: object;
  /** The client's name or address, for per-client limits. If omitted, no such limit applies. */
  readonly clientName?: string | undefined;
  /**
   * Called after the command was applied. The node may reuse `outcome` and its result bytes after
   * this call.
   */
  proposalApplied(requestId: number, outcome: ProposalOutcome): void;
  /** Called if the command failed. `error.applied` indicates whether it may have been applied. */
  proposalFailed(requestId: number, error: RaftError): void;
}

/** Receives the results of queries. The rules of {@linkcode ProposalSink} apply. */
export interface QuerySink extends Sink {
  /** Identifies the client for round-robin scheduling under load. Default: the sink itself. */
  readonly client?: object;
  /**
   * Called before a query that can block the process indefinitely. Returns false if the client has
   * disconnected, in which case the query fails without being run.
   */
  beforeBlockingQuery?(): boolean;
  /**
   * Called with the query's result. The node may reuse `outcome` and its result bytes after this
   * call.
   */
  queryAnswered(requestId: number, outcome: QueryOutcome<Uint8Array>): void;
  /** Called if the query failed without a result. */
  queryFailed(requestId: number, error: RaftError): void;
}

/**
 * Receives the events of watches. The methods must not throw, block, or open a watch on the node.
 */
export interface WatchSink extends Sink {
  /**
   * The client's name or address, for the per-client watch limit. If omitted, that limit does not
   * apply.
   */
  readonly clientName?: string | undefined;
  /**
   * True if the sink can accept more events now (backpressure). Withheld events are delivered
   * later, provided that the history still has them.
   */
  readonly takesMore: boolean;
  /** The connection that buffers this sink's unread events. Omitted if events are not buffered. */
  readonly line?: WatchLine | undefined;
  /**
   * Delivers one result of the state machine to several watches of this sink. It may be their final
   * result. The node may reuse `watches` after this call. The sink may keep `result` but must not
   * modify it, because other sinks receive the same object.
   */
  watchTold(watches: readonly NamedWatch[], result: Uint8Array): void;
  /**
   * Delivers a progress notification to all started watches of this sink at once. Returns false if
   * the sink needs an explicit list of watches instead.
   */
  watchesTold?(result: Uint8Array): boolean;
  /** Called when a watch ends with an error. */
  watchFailed(requestId: number, error: RaftError): void;
}

/** The result of a committed membership change. */
export interface MembershipOutcome {
  /** The log index of the resulting configuration. */
  readonly configurationIndex: Index;
  /** The assigned node id. Set only if a joining node asked the cluster to choose its id. */
  readonly givenId?: NodeId;
}

/** A set of membership changes that take effect atomically. */
export interface MembershipRequest {
  readonly changes: readonly MemberChange[];
  /** If true, makes the change even if the reachable voters would not form a quorum afterwards. */
  readonly force: boolean;
  /** The members that this node has already reached at their new addresses. */
  readonly reached?: readonly NodeId[];
  /**
   * True if the members use discovery. A reachable member may then take an address that another
   * member had.
   */
  readonly isFound?: boolean;
  /**
   * For `rejoin`: the ids of the previous data directories with which the member may be registered.
   */
  readonly replaces?: readonly InstanceId[];
  /**
   * For a join request: the index of the configuration that added this node earlier. If the node is
   * not a member any more, it was removed on purpose and is not added again. Default: 0.
   */
  readonly joinIndex?: Index;
  /** For a join request: the newest data format that the node supports. */
  readonly formatMax?: Format;
  /**
   * For a join request: the versions that the node's state machine supports, if it declares any.
   */
  readonly machineVersions?: MachineVersions | undefined;
  /** For `demote`: true if the demotion is temporary, so that the members are listed as drained. */
  readonly isDrain?: boolean;
  /** For `rejoin`: true if the data directory belongs to a witness. */
  readonly isWitness?: boolean;
}

/** The result of a successful leadership transfer. */
export interface TransferResult {
  /** The id of the new leader. */
  readonly leaderId: NodeId;
  /** The term of the new leader. */
  readonly term: Term;
}

/** Reads a node's snapshot and the committed entries after it, for a rehearsal. */
export interface RecordingReader {
  /** Null if the entries start at the beginning of the log. */
  readonly snapshot: SnapshotReader | null;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /**
   * Reads whole log records starting at `index`. Rejects with a `NotFoundError` if that entry has
   * been compacted.
   */
  read(index: Index): Promise<Uint8Array>;
}

/** The status response without its wire protocol fields. */
export type RaftStatus = Omit<StatusAnswer, "type" | "requestId">;

/** The operations that a running node offers to its callers. No method throws or blocks. */
export interface Requests {
  /** The id of this node. */
  readonly nodeId: NodeId;
  /** The current leader, or null if the node knows of none. */
  readonly leader: LeaderHint | null;
  /** The node's current log time, which is needed to create command ids. */
  readonly logTimeMs: LogTimeMs;
  /**
   * Submits a command. `commandId` (16 bytes) and `command` may be views into a receive buffer that
   * the caller never modifies again. The node holds the views until the command is appended. It
   * copies any bytes that it needs longer, because a view keeps its whole buffer in memory.
   */
  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    requestId: number,
  ): void;
  /** Submits a query. `query` may be a view into a receive buffer, as in {@linkcode proposeTo}. */
  queryTo(query: Uint8Array, freshness: QueryFreshness, sink: QuerySink, requestId: number): void;
  /**
   * Opens a watch that delivers changes to `sink` until it ends or is cancelled. It replaces an
   * open watch with the same `requestId`. `watch` may be a view into a receive buffer, as in
   * {@linkcode proposeTo}.
   */
  watchTo(watch: Uint8Array, freshness: QueryFreshness, sink: WatchSink, requestId: number): void;
  /**
   * Cancels one watch of `sink`, or all of them if `requestId` is null. The sink receives no
   * further calls for them.
   */
  cancelWatch(sink: WatchSink, requestId: number | null): void;
  /**
   * Requests a progress notification for each watch of `sink`. A watch that is up to date receives
   * it immediately. Without this call, progress is reported automatically, but with a delay if
   * there are few changes.
   */
  askProgress(sink: WatchSink): void;
  /** Changes the membership atomically. Resolves after the change is committed. */
  changeMembership(
    request: MembershipRequest,
  ): Promise<MembershipOutcome>;
  /** Transfers leadership to `target`, or to the most up-to-date voter if `target` is null. */
  transferLeadership(target: NodeId | null): Promise<TransferResult>;
  /** Takes a snapshot of the node's applied state. */
  triggerSnapshot(): Promise<StoredSnapshot>;
  /**
   * Opens a snapshot of the node's applied state for a backup. Unless `consistency` is stale, the
   * snapshot includes every write that was acknowledged before the call. The caller must close the
   * reader.
   */
  openSnapshot(consistency: Consistency): Promise<SnapshotReader>;
  /**
   * Opens the node's retained snapshot and log for a rehearsal. `version` is the oldest state
   * machine version that the rehearsed code supports.
   */
  openRecording(version: number): Promise<RecordingReader>;
  /** Returns the node's current view of itself and the cluster. */
  status(): RaftStatus;
  /**
   * Returns the node's current activity. The node records it only while this method is called
   * regularly.
   */
  activity(): NodeActivity;
  /**
   * Reads pages of the flight recorder, starting at the range numbered `fromStretch`. `nextStretch`
   * is the range to request next, or 0 if there are no more.
   */
  readBlackBox(fromStretch: number): { readonly bytes: Uint8Array; readonly nextStretch: number };
  /**
   * Returns the events with a number greater than `after`. If there are none, waits up to `waitMs`
   * for one.
   */
  eventsSince(after: number, waitMs: number): Promise<readonly ToldEvent[]>;
}
