/**
 * The requests that a running node takes, whoever asks: an application in its process, the service
 * that answers clients, or a gateway. `Raft` implements {@linkcode Requests}.
 *
 * Commands and queries come several hundred thousand times a second. So their answers are paired
 * with them by a number, and neither side allocates a closure or a promise for one; that is also
 * why `proposeTo` and `queryTo` have four positional parameters.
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

/** The leader that a node knows. */
export interface LeaderHint {
  readonly id: NodeId;
  /** Empty where only the id is known. */
  readonly address: Address | "";
}

/**
 * Says why a client may not ask for something, by what the node has applied; null where it may. It
 * is asked before a command gets into the log, and when the node is about to answer.
 */
export interface RequestJudge {
  /** Whether there are rules, which may have changed in entries that are not applied yet. */
  readonly isByRules: boolean;
  /** The id of a command as it gets into the log: whoever opens a session is named there. */
  ownId(id: Uint8Array): Uint8Array;
  /** By a command. */
  commandError(id: Uint8Array, command: Uint8Array): RaftError | null;
  /** By a query. */
  queryError(query: Uint8Array): RaftError | null;
  /** By a watch: asked again whenever the rules change. */
  watchError(watch: Uint8Array): RaftError | null;
}

/** What all sinks have. */
interface Sink {
  /** Judges the client; left out or null for one that may do everything. */
  readonly judge?: RequestJudge | null;
}

/**
 * Takes the answers of commands: exactly one call for each `requestId`, inside the call that took
 * the command or later, in any order. No method throws or blocks.
 */
export interface ProposalSink extends Sink {
  /** Who has a turn where many wait, if that is not the sink. */
  readonly client?: object;
  /** Whose share it counts for, by name or address; nobody's unless given. */
  readonly clientName?: string | undefined;
  /** The command was applied. The outcome may be reused afterwards, and its result with it. */
  proposalApplied(requestId: number, outcome: ProposalOutcome): void;
  /** It has no normal answer; `error.applied` says what that means. */
  proposalFailed(requestId: number, error: RaftError): void;
}

/** Takes the answers of queries, under the same terms as {@linkcode ProposalSink}. */
export interface QuerySink extends Sink {
  /** Who has a turn where many wait, if that is not the sink. */
  readonly client?: object;
  /**
   * Called before a query that can block the process for any time. Returns false if the client has
   * disconnected: the query then fails without being run.
   */
  beforeBlockingQuery?(): boolean;
  /** The query was answered. The outcome may be reused afterwards, and its result with it. */
  queryAnswered(requestId: number, outcome: QueryOutcome<Uint8Array>): void;
  /** It was not answered. */
  queryFailed(requestId: number, error: RaftError): void;
}

/** Takes what watches find. No method throws, blocks, or asks the node for a watch. */
export interface WatchSink extends Sink {
  /** Whose share they count for, by name or address; nobody's unless given. */
  readonly clientName?: string | undefined;
  /** Whether it takes more now. What it does not take it is told later, as far as that is kept. */
  readonly takesMore: boolean;
  /** Where what it is told waits to be read; left out where nothing does. */
  readonly line?: WatchLine | undefined;
  /**
   * Some of its watches are told the same: what the state machine says, which may be the last word.
   * The list may be reused afterwards. The result may be kept, and is the same object for all sinks
   * that are told the same: nobody writes to it.
   */
  watchTold(watches: readonly NamedWatch[], result: Uint8Array): void;
  /** All of its watches that have begun are told how far they are; false where it wants names. */
  watchesTold?(result: Uint8Array): boolean;
  /** A watch has ended. */
  watchFailed(requestId: number, error: RaftError): void;
}

/** A change of the members that is committed. */
export interface MembershipOutcome {
  /** The configuration that holds now. */
  readonly configurationIndex: Index;
  /** The id of a data directory that has asked for any; left out elsewhere. */
  readonly givenId?: NodeId;
}

/** A change of the members, all at once. */
export interface MembershipRequest {
  readonly changes: readonly MemberChange[];
  /** Also where the voters that are up would be no quorum afterwards. */
  readonly force: boolean;
  /** Whom this node has reached at the address that they are to get. */
  readonly reached?: readonly NodeId[];
  /** The members are found by a name: who is reached may be where another one was. */
  readonly isFound?: boolean;
  /** With `rejoin`: the data directories that the member may be known by. */
  readonly replaces?: readonly InstanceId[];
  /**
   * Of a node that asks to join: the configuration that took it in before. Where it is no member
   * any more it was removed since, and is not added again. 0 unless given.
   */
  readonly joinIndex?: Index;
  /** Of a node that asks to join: the newest format that it reads. */
  readonly formatMax?: Format;
  /** With it: the versions of its state machine, where that says any. */
  readonly machineVersions?: MachineVersions | undefined;
  /** With `demote`: for a while only, so that the members are listed as drained. */
  readonly isDrain?: boolean;
  /** With `rejoin`: the data directory is that of a witness. */
  readonly isWitness?: boolean;
}

/** Who leads after a transfer. */
export interface TransferResult {
  /** The node that leads now. */
  readonly leaderId: NodeId;
  /** The term that it leads. */
  readonly term: Term;
}

/** A snapshot that a node has, and the committed entries behind it. */
export interface RecordingReader {
  /** Null where the entries begin with the first of all. */
  readonly snapshot: SnapshotReader | null;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /** Whole records from this one on; a NotFoundError where the log has forgotten it. */
  read(index: Index): Promise<Uint8Array>;
}

/** A status without the envelope of the wire. */
export type RaftStatus = Omit<StatusAnswer, "type" | "requestId">;

/** A node, as whoever wants something of it sees it. No method throws or blocks. */
export interface Requests {
  /** The id of the node. */
  readonly nodeId: NodeId;
  /** Who leads, as the node knows it; null where it knows of nobody. */
  readonly leader: LeaderHint | null;
  /** The log time of the node, for new command ids. */
  readonly logTimeMs: LogTimeMs;
  /**
   * Takes a command. `commandId` (16 bytes) and `command` may be views into a received chunk that
   * nobody writes to any more: they are kept unchanged for as long as they are needed, and copied
   * rather than kept beyond the append, as a view holds its whole chunk in memory.
   */
  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    requestId: number,
  ): void;
  /** Takes a query; `query` is a view under the same terms as in {@linkcode proposeTo}. */
  queryTo(query: Uint8Array, freshness: QueryFreshness, sink: QuerySink, requestId: number): void;
  /**
   * Tells `sink` what changes, until the watch ends or is cancelled; `watch` is a view under the
   * same terms as in {@linkcode proposeTo}. One with the id of an open watch takes its place.
   */
  watchTo(watch: Uint8Array, freshness: QueryFreshness, sink: WatchSink, requestId: number): void;
  /** Ends a watch of `sink`, with null all of them: nothing follows. */
  cancelWatch(sink: WatchSink, requestId: number | null): void;
  /**
   * Has each watch of `sink` be told how far it has heard everything, at once where it is up to
   * date: else that comes by itself, and late where little changes.
   */
  askProgress(sink: WatchSink): void;
  /** Changes the members, all at once; resolves when the change is committed. */
  changeMembership(
    request: MembershipRequest,
  ): Promise<MembershipOutcome>;
  /** Has another voter lead, with null the one whose log is furthest. */
  transferLeadership(target: NodeId | null): Promise<TransferResult>;
  /** Takes a snapshot of what is applied at the node. */
  triggerSnapshot(): Promise<StoredSnapshot>;
  /**
   * Opens a snapshot of what the node has applied, for somebody who saves it elsewhere: with all
   * that was acknowledged before, unless `consistency` is stale. The caller closes it.
   */
  openSnapshot(consistency: Consistency): Promise<SnapshotReader>;
  /** Opens what it keeps, for a rehearsal of machines that lack the versions before this one. */
  openRecording(version: number): Promise<RecordingReader>;
  /** What the node knows now of itself and the cluster. */
  status(): RaftStatus;
  /** What the node is doing, which it notes while it is asked. */
  activity(): NodeActivity;
  /** Pages of its black box, from a stretch on, and the stretch to ask for next: 0 for none. */
  readBlackBox(fromStretch: number): { readonly bytes: Uint8Array; readonly nextStretch: number };
  /** What has happened behind the event with this number; where nothing has, waits so long. */
  eventsSince(after: number, waitMs: number): Promise<readonly ToldEvent[]>;
}
