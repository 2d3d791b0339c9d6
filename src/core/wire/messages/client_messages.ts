/**
 * The messages between clients and nodes, as data. `requestId` pairs an answer with its request on
 * one connection; answers come in any order.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import type { Lack } from "../../../base/errors.ts";
import type { CodedReason } from "../../../base/reason_codes.ts";
import type {
  Address,
  Bytes,
  ClusterId,
  Index,
  InstanceId,
  LogTimeMs,
  MemberAction,
  MemberChange,
  NodeId,
  SnapshotId,
  Term,
} from "../../../base/types.ts";
import type { Greeting } from "./hello.ts";
import type { ToldStatus } from "./node_status.ts";

export type { MemberAction, MemberChange };

/**
 * How fresh a read must be. `linearizable`: it knows of every write that was acknowledged before it
 * was asked, which a majority confirms. `lease`: the same, and a leader that holds a lease answers
 * without asking the majority. `stale`: what the node that answers has applied.
 */
export type Consistency = "linearizable" | "lease" | "stale";

/** How fresh a query must be. */
export interface QueryFreshness {
  /** Which writes the answer must know of. */
  readonly consistency: Consistency;
  /** For a stale read: the oldest state that is good enough, in milliseconds; 0 for any. */
  readonly maxAgeMs: number;
}

/** How a command was applied. */
export interface ProposalOutcome {
  /** Where in the log the command stands. */
  readonly index: Index;
  /** The term of its entry. */
  readonly term: Term;
  /** True if the command had been applied before and this is its first answer. */
  readonly duplicate: boolean;
  /** What the state machine answered. */
  readonly result: Uint8Array;
}

/**
 * How a query was answered.
 *
 * @typeParam Content What its bytes are: {@linkcode Bytes}, unless somebody else made them.
 */
export interface QueryOutcome<Content extends Uint8Array = Bytes> {
  /** What the state machine answered. */
  readonly result: Content;
  /** The node that answered. */
  readonly servedBy: NodeId;
  /** The last index that was applied there when it answered. */
  readonly index: Index;
  /** For a stale read, milliseconds since the state there held all that was committed; else 0. */
  readonly ageMs: number;
}

/** The fields that every request and response has. */
interface Envelope<Type extends string> {
  readonly type: Type;
  /** Chosen by the client and repeated in the response. For a watch, it identifies the watch. */
  readonly requestId: number;
}

/** A command for the state machine. */
export interface ProposeRequest extends Envelope<"propose"> {
  /** 16 bytes that name the command (exactly_once/command_id.ts): a retry repeats them. */
  readonly commandId: Uint8Array;
  readonly command: Uint8Array;
}

/** A read-only query for the state machine of the node that is asked. */
export interface QueryRequest extends Envelope<"query">, QueryFreshness {
  readonly query: Uint8Array;
}

/** A question about the node that is asked. */
export type StatusRequest = Envelope<"status">;

/** The same with what the node is doing, from protocol version 6 on. */
export type ActivityRequest = Envelope<"activity">;

/** Has the node that is asked tell what changes, from protocol version 5 on. */
export interface WatchRequest extends Envelope<"watch">, QueryFreshness {
  /** What the state machine gets: what to watch, and from where on. */
  readonly watch: Uint8Array;
}

/** Ends the watch with this `requestId`; answers that were under way still come. */
export type CancelWatchRequest = Envelope<"cancelWatch">;

/** The request of an answer that tells all watches of a connection how far they are. */
export const EVERY_WATCH = 0;

/** What a watch has to tell; any number of these follow one request. */
export interface WatchAnswer extends Envelope<"watchAnswer"> {
  /** The node that answers. */
  readonly servedBy: NodeId;
  /** More watches of the connection that are told the same, by their request ids. */
  readonly others: readonly number[];
  /** What the state machine says. */
  readonly result: Uint8Array;
}

/** Asks a node what has happened, from protocol version 5 on. */
export interface EventsRequest extends Envelope<"events"> {
  /** Only events with a larger number. */
  readonly after: number;
  /** How long the node waits for one where there is none. */
  readonly waitMs: number;
}

/** Something that happened to a node or its cluster, as the node tells it. */
export interface ToldEvent {
  /** Ascends, also over restarts of the node. */
  readonly number: number;
  readonly ageMs: number;
  /** For programs, such as `leader`. */
  readonly name: string;
  /** For people. */
  readonly message: string;
  /** What belongs to it, as a JSON object. */
  readonly details: string;
}

/** What has happened, in order. */
export interface EventsAnswer {
  readonly type: "eventsAnswer";
  readonly requestId: number;
  /** The node that answers. */
  readonly nodeId: NodeId;
  readonly events: readonly ToldEvent[];
}

/** Reads some of the black box of the node that is asked, from protocol version 9 on. */
export interface ReadBlackBoxRequest extends Envelope<"readBlackBox"> {
  /** Only stretches with at least this number. */
  readonly fromStretch: number;
}

/** The pages of whole stretches (black_box/pages.ts). */
export interface BlackBoxDataAnswer extends Envelope<"blackBoxData"> {
  /** What to ask for next; 0 where these were the last. */
  readonly nextStretch: number;
  readonly bytes: Uint8Array;
}

/** The command was applied, now or (a retry) before. */
export type ProposeAnswer = Envelope<"proposeAnswer"> & ProposalOutcome;

/** The answer of a query. */
export type QueryAnswer = Envelope<"queryAnswer"> & QueryOutcome<Uint8Array>;

/** A node's view of itself and the cluster: {@linkcode NodeStatus} says what the fields mean. */
export type StatusAnswer = ToldStatus;

/** The error codes. A position is the value on the wire, so add new codes only at the end. */
export const ERROR_CODES = [
  "notLeader",
  "overloaded",
  "noQuorum",
  "leadershipLost",
  "requestExpired",
  "tooLarge",
  "invalidRequest",
  "shutdown",
  "tooStale",
  "internal",
  "refused",
  "changeInProgress",
  "answerForgotten",
  "notFound",
  "sessionExpired",
] as const;

/** Why a request has no answer. */
export type ErrorCode = typeof ERROR_CODES[number];

/** The request was not answered. */
export interface ErrorAnswer extends Envelope<"errorAnswer">, CodedReason {
  readonly code: ErrorCode;
  readonly applied: "no" | "yes" | "unknown";
  readonly message: string;
  /** Whom to ask instead, 0 where unknown. */
  readonly leaderId: NodeId;
  readonly leaderAddress: Address | "";
  /** The node's log time, for a new request id. */
  readonly logTimeMs: LogTimeMs;
  /** The facts behind a refusal, for people, a line each. */
  readonly why: readonly string[];
  /** How to mend it, for people, a line each; may be empty. */
  readonly fix: readonly Words[];
  /** With `refused`: whoever asked may not do this. */
  readonly isDenied?: boolean;
  /** With `refused`: what there would have to be. */
  readonly lacks?: Lack;
}

/** Changes of the members, all at once; only a leader takes it. */
export interface ChangeMembershipRequest extends Envelope<"changeMembership"> {
  /** At least one. */
  readonly changes: readonly MemberChange[];
  /** Also where too few of the voters that would be left are up to form a quorum. */
  readonly force: boolean;
  /** With `rejoin`: the data directories that the member may be known by; empty otherwise. */
  readonly replaces?: readonly InstanceId[];
  /** Of a node that asks to join: the configuration that took it in before; 0 unless given. */
  readonly joinIndex?: Index;
  /** With `demote`: for a while only, so that the members are listed as drained. */
  readonly isDrain?: boolean;
  /** With `rejoin`: the data directory is that of a witness. */
  readonly isWitness?: boolean;
}

/** The change is committed. */
export interface MembershipAnswer extends Envelope<"membershipAnswer"> {
  /** The index of the configuration that holds now. */
  readonly configurationIndex: Index;
  /** The id of a data directory that has asked for any; left out elsewhere. */
  readonly givenId?: NodeId | undefined;
}

/** The leader is to hand leadership over. */
export interface TransferLeadershipRequest extends Envelope<"transferLeadership"> {
  /** To whom; 0 for the follower that is furthest. */
  readonly target: NodeId;
}

/** Another node leads. */
export interface TransferAnswer extends Envelope<"transferAnswer"> {
  readonly leaderId: NodeId;
  readonly term: Term;
}

/** The node that is asked is to take a snapshot. */
export type TriggerSnapshotRequest = Envelope<"triggerSnapshot">;

/** A snapshot was taken. */
export interface SnapshotAnswer extends Envelope<"snapshotAnswer"> {
  /** The last entry that it covers. */
  readonly index: Index;
}

/** Retires the node that receives it: the node records that durably, responds, and stops. */
export interface RetireRequest extends Envelope<"retire"> {
  /** A node of another cluster refuses. */
  readonly clusterId: string;
}

/** The node is retired. */
export interface RetireAnswer extends Envelope<"retireAnswer"> {
  /** Why the backup destination was not marked; empty if it was, or if the node has none. */
  readonly backupFailure: string;
}

/** Opens a snapshot of what the node that is asked has applied, for this connection. */
export interface OpenSnapshotRequest extends Envelope<"openSnapshot"> {
  /** Linearizable (and lease): with all that was acknowledged before; stale: as it is. */
  readonly consistency: Consistency;
}

/** A snapshot is open. */
export interface SnapshotOpenedAnswer extends Envelope<"snapshotOpened"> {
  readonly nodeId: NodeId;
  readonly snapshotId: SnapshotId;
  readonly clusterId: ClusterId;
  /** The last entry that it covers, and its term. */
  readonly index: Index;
  readonly term: Term;
  /** The length of the file. */
  readonly totalBytes: number;
}

/** Reads some bytes of the snapshot that is open on this connection. */
export interface ReadSnapshotRequest extends Envelope<"readSnapshot"> {
  readonly offset: number;
}

/** Bytes of a snapshot file. */
export interface SnapshotDataAnswer extends Envelope<"snapshotData"> {
  readonly offset: number;
  /** SNAPSHOT_SEND_BYTES_MAX bytes; fewer only at the end, none behind it. */
  readonly data: Uint8Array;
}

/** Opens a snapshot that the node has anyway, and the committed entries behind it. */
export interface OpenRecordingRequest extends Envelope<"openRecording"> {
  /** The oldest version of the state machine that the client has rules for. */
  readonly version: number;
}

/** A snapshot and entries are open. */
export interface RecordingOpenedAnswer extends Envelope<"recordingOpened"> {
  readonly nodeId: NodeId;
  /** The length of the snapshot's file; 0 where the entries begin with the first of all. */
  readonly snapshotBytes: number;
  /** The entry behind the snapshot, and the last one. */
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /** The log time of now. */
  readonly logTimeMs: number;
}

/** Reads some of the entries that are open on this connection. */
export interface ReadEntriesRequest extends Envelope<"readEntries"> {
  readonly index: Index;
}

/** Whole records: APPEND_BYTES_MAX bytes at most, or one that is larger. */
export interface EntriesDataAnswer extends Envelope<"entriesData"> {
  readonly data: Uint8Array;
}

/** What a backup or a rehearsal asks for. */
export type BackupRequest =
  | OpenSnapshotRequest
  | ReadSnapshotRequest
  | OpenRecordingRequest
  | ReadEntriesRequest;

/** The answers to {@linkcode BackupRequest}. */
export type BackupAnswer =
  | SnapshotOpenedAnswer
  | SnapshotDataAnswer
  | RecordingOpenedAnswer
  | EntriesDataAnswer;

/** What operators ask for, beside the status. */
export type AdminRequest =
  | ChangeMembershipRequest
  | TransferLeadershipRequest
  | TriggerSnapshotRequest;

/** The answers to {@linkcode AdminRequest}. */
export type AdminAnswer = MembershipAnswer | TransferAnswer | SnapshotAnswer;

/** What a client sends. */
export type ClientRequest =
  | ProposeRequest
  | QueryRequest
  | WatchRequest
  | CancelWatchRequest
  | EventsRequest
  | ReadBlackBoxRequest
  | StatusRequest
  | ActivityRequest
  | RetireRequest
  | AdminRequest
  | BackupRequest;

/** What a node answers. */
export type ClientAnswer =
  | ProposeAnswer
  | QueryAnswer
  | WatchAnswer
  | EventsAnswer
  | BlackBoxDataAnswer
  | StatusAnswer
  | RetireAnswer
  | AdminAnswer
  | BackupAnswer
  | ErrorAnswer;

/** Every message of a client connection, the hello included. */
export type ClientMessage =
  | Greeting
  | ClientRequest
  | ClientAnswer;
