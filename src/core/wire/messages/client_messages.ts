/**
 * Types of the messages between clients and nodes. Responses can arrive in any order.
 * `correlationId` matches a response to its request within one connection.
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
  Revocation,
  RevocationChange,
  SnapshotId,
  Term,
} from "../../../base/types.ts";
import type { Handshake } from "./hello.ts";
import type { WireStatus } from "./node_status.ts";

export type { MemberAction, MemberChange };

/**
 * The consistency level of a read.
 *
 * - `linearizable`: The read sees every write that was acknowledged before it started. The leader
 *   confirms this with a quorum.
 * - `lease`: The same guarantee, but a leader that holds a leader lease responds without contacting
 *   a quorum.
 * - `stale`: The read sees the local state of the responding node, which can be out of date.
 */
export type Consistency = "linearizable" | "lease" | "stale";

/** Specifies how up to date the result of a query must be. */
export interface QueryFreshness {
  /** The consistency level of the query. */
  readonly consistency: Consistency;
  /** For a stale read, the maximum age of the node's state in milliseconds. 0 means no limit. */
  readonly maxAgeMs: number;
}

/** The result of an applied command and its position in the log. */
export interface ProposalOutcome {
  /** The index of the command's log entry. */
  readonly index: Index;
  /** The term of the command's log entry. */
  readonly term: Term;
  /** True if the command was already applied. `result` is then the original result. */
  readonly duplicate: boolean;
  /** The result that the state machine returned. */
  readonly result: Uint8Array;
}

/**
 * The result of a query, with the node and state that served it.
 *
 * @typeParam Content The type of the result. It is {@linkcode Bytes} if this library allocated the
 * array.
 */
export interface QueryOutcome<Content extends Uint8Array = Bytes> {
  /** The result that the state machine returned. */
  readonly result: Content;
  /** The id of the node that served the query. */
  readonly servedBy: NodeId;
  /** The applied index of that node when it served the query. */
  readonly index: Index;
  /**
   * For a stale read, the milliseconds since the node's state was last known to include all
   * committed entries. 0 for other reads.
   */
  readonly ageMs: number;
}

interface Envelope<Type extends string> {
  readonly type: Type;
  /**
   * Matches a response or a watch event to its request on one connection. The schema calls it
   * `requestId`, but it is unrelated to the request id that deduplicates a command.
   */
  readonly correlationId: number;
}

export interface ProposeRequest extends Envelope<"propose"> {
  /** The 16-byte deduplication id (see exactly_once/command_id.ts). A retry uses the same id. */
  readonly commandId: Uint8Array;
  readonly command: Uint8Array;
}

export interface QueryRequest extends Envelope<"query">, QueryFreshness {
  readonly query: Uint8Array;
}

/** A request for the leader's service. The reply is the `result` of a `QueryResponse`. */
export interface CallRequest extends Envelope<"call"> {
  readonly request: Uint8Array;
  /** The address of the client, if a node forwards the call. */
  readonly origin?: string | undefined;
}

export type StatusRequest = Envelope<"status">;

/** Requests the node's status including its recent activity. Requires protocol version 6. */
export type ActivityRequest = Envelope<"activity">;

/** Starts a watch on the receiving node. Requires protocol version 5. */
export interface WatchRequest extends Envelope<"watch">, QueryFreshness {
  /** Specifies to the state machine what to watch and where to start. */
  readonly watch: Uint8Array;
}

/**
 * Cancels the watch or the call with this `correlationId`. Responses that are in flight still
 * arrive, and a call always gets its response.
 */
export type CancelWatchRequest = Envelope<"cancelWatch">;

/** The `correlationId` of a progress notification that applies to all watches of the connection. */
export const EVERY_WATCH = 0;

/** A notification for a watch. One watch request receives any number of notifications. */
export interface WatchResponse extends Envelope<"watchAnswer"> {
  readonly servedBy: NodeId;
  /** Correlation ids of other watches on this connection to which the notification also applies. */
  readonly others: readonly number[];
  /** The notification as encoded by the state machine. */
  readonly result: Uint8Array;
}

/** Requests a node's recent events, with long polling. Requires protocol version 5. */
export interface EventsRequest extends Envelope<"events"> {
  /** The node returns only events with a greater `number`. */
  readonly after: number;
  /** How long the node waits for a new event if it has none to return. */
  readonly waitMs: number;
}

export interface WireEvent {
  /** A sequence number that keeps increasing across restarts of the node. */
  readonly number: number;
  readonly ageMs: number;
  /** Machine-readable event name, such as `leader`. */
  readonly name: string;
  readonly message: string;
  /** Additional fields, serialized as a JSON object. */
  readonly details: string;
}

/** A node's recent events, oldest first. */
export interface EventsResponse extends Envelope<"eventsAnswer"> {
  readonly nodeId: NodeId;
  readonly events: readonly WireEvent[];
}

/** Reads a part of the receiving node's flight recorder. Requires protocol version 9. */
export interface ReadBlackBoxRequest extends Envelope<"readBlackBox"> {
  /** The number of the first range of the recording to return. */
  readonly fromStretch: number;
}

/** Flight recorder pages, always for complete ranges. See black_box/pages.ts for the format. */
export interface BlackBoxResponse extends Envelope<"blackBoxData"> {
  /** The `fromStretch` value for the next request, or 0 if there is no more data. */
  readonly nextStretch: number;
  readonly bytes: Uint8Array;
}

/** The command was applied, either by this request or by an earlier attempt. */
export type ProposeResponse = Envelope<"proposeAnswer"> & ProposalOutcome;

export type QueryResponse = Envelope<"queryAnswer"> & QueryOutcome<Uint8Array>;

export type StatusResponse = WireStatus;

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

export type ErrorCode = typeof ERROR_CODES[number];

export interface ErrorResponse extends Envelope<"errorAnswer">, CodedReason {
  readonly code: ErrorCode;
  readonly applied: "no" | "yes" | "unknown";
  readonly message: string;
  /** The leader to redirect to, or 0 if it is unknown. */
  readonly leaderId: NodeId;
  readonly leaderAddress: Address | "";
  /** The node's log time. The client needs it to generate a new command id. */
  readonly logTimeMs: LogTimeMs;
  /** Human-readable reasons for the rejection, one per line. */
  readonly why: readonly string[];
  /** Human-readable steps to fix the problem, one per line. May be empty. */
  readonly fix: readonly Words[];
  /** For the code `refused`: true if the client does not have permission for the request. */
  readonly isDenied?: boolean;
  /** For the code `refused`: what is missing, such as free space or an upgrade of the nodes. */
  readonly lacks?: Lack;
}

/** Applies one or more membership changes atomically. Only the leader accepts this request. */
export interface ChangeMembershipRequest extends Envelope<"changeMembership"> {
  /** Empty if and only if `revocationChange` is set. */
  readonly changes: readonly MemberChange[];
  /** If true, applies the changes even if the resulting voters have no reachable quorum. */
  readonly force: boolean;
  /** For `rejoin`: the member's possible previous instance ids. Empty for other actions. */
  readonly replaces?: readonly InstanceId[];
  /** For a joining node: the index of the configuration that added it earlier, or 0. */
  readonly joinIndex?: Index;
  /** For `demote`: true if the demotion is temporary, so the members are listed as drained. */
  readonly isDrain?: boolean;
  /** For `remove`: true if no operator requested the removal. */
  readonly isAutomatic?: boolean;
  /** For `rejoin`: true if the data directory belongs to a witness. */
  readonly isWitness?: boolean;
  /** Changes or reads the cluster's revocation list. Requires format 14. */
  readonly revocationChange?: RevocationChange | undefined;
}

export interface MembershipResponse extends Envelope<"membershipAnswer"> {
  /** The log index of the current configuration. */
  readonly configurationIndex: Index;
  /** Present only if the leader assigned the node id. */
  readonly givenId?: NodeId | undefined;
  /** After a `revocationChange`: the resulting list, unless it is empty. */
  readonly revocations?: readonly Revocation[] | undefined;
}

export interface TransferLeadershipRequest extends Envelope<"transferLeadership"> {
  /** The transfer target. 0 selects the most up-to-date follower. */
  readonly target: NodeId;
}

/** Identifies the new leader. */
export interface TransferResponse extends Envelope<"transferAnswer"> {
  readonly leaderId: NodeId;
  readonly term: Term;
}

export type TriggerSnapshotRequest = Envelope<"triggerSnapshot">;

export interface SnapshotResponse extends Envelope<"snapshotAnswer"> {
  /** The index of the last entry that the snapshot includes. */
  readonly index: Index;
}

/** Retires the node that receives it: the node records that durably, responds, and stops. */
export interface RetireRequest extends Envelope<"retire"> {
  /** The node rejects the request if it belongs to a different cluster. */
  readonly clusterId: string;
}

export interface RetireResponse extends Envelope<"retireAnswer"> {
  /** Why the backup destination was not marked; empty if it was, or if the node has none. */
  readonly backupFailure: string;
}

/** Opens a snapshot of the receiving node's applied state for download on this connection. */
export interface OpenSnapshotRequest extends Envelope<"openSnapshot"> {
  /**
   * With `linearizable` or `lease`, the snapshot includes all previously acknowledged writes. With
   * `stale`, it has the node's local state.
   */
  readonly consistency: Consistency;
}

export interface OpenSnapshotResponse extends Envelope<"snapshotOpened"> {
  readonly nodeId: NodeId;
  readonly snapshotId: SnapshotId;
  readonly clusterId: ClusterId;
  /** The index of the last entry that the snapshot includes. */
  readonly index: Index;
  readonly term: Term;
  readonly totalBytes: number;
}

/** Reads one chunk of the snapshot that is open on this connection. */
export interface ReadSnapshotRequest extends Envelope<"readSnapshot"> {
  readonly offset: number;
}

export interface ReadSnapshotResponse extends Envelope<"snapshotData"> {
  readonly offset: number;
  /** `SNAPSHOT_SEND_BYTES_MAX` bytes, or fewer at the end of the file. */
  readonly data: Uint8Array;
}

/** Opens an existing snapshot and the committed entries after it, for replay in a rehearsal. */
export interface OpenRecordingRequest extends Envelope<"openRecording"> {
  /** The oldest state machine version that the client can replay. */
  readonly version: number;
}

export interface OpenRecordingResponse extends Envelope<"recordingOpened"> {
  readonly nodeId: NodeId;
  /** The size of the snapshot file. 0 if there is none, because the entries start at index 1. */
  readonly snapshotBytes: number;
  /** The index of the first entry after the snapshot. */
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly logTimeMs: number;
}

/** Reads a batch of the log entries that are open on this connection. */
export interface ReadEntriesRequest extends Envelope<"readEntries"> {
  readonly index: Index;
}

/** A batch of complete log records. Only a single record can exceed `APPEND_BYTES_MAX` bytes. */
export interface ReadEntriesResponse extends Envelope<"entriesData"> {
  readonly data: Uint8Array;
}

/** The requests that download data for a backup or a rehearsal. */
export type BackupRequest =
  | OpenSnapshotRequest
  | ReadSnapshotRequest
  | OpenRecordingRequest
  | ReadEntriesRequest;

export type BackupResponse =
  | OpenSnapshotResponse
  | ReadSnapshotResponse
  | OpenRecordingResponse
  | ReadEntriesResponse;

export type AdminRequest =
  | ChangeMembershipRequest
  | TransferLeadershipRequest
  | TriggerSnapshotRequest;

export type AdminResponse = MembershipResponse | TransferResponse | SnapshotResponse;

export type ClientRequest =
  | ProposeRequest
  | QueryRequest
  | CallRequest
  | WatchRequest
  | CancelWatchRequest
  | EventsRequest
  | ReadBlackBoxRequest
  | StatusRequest
  | ActivityRequest
  | RetireRequest
  | AdminRequest
  | BackupRequest;

/** The compiler checks that this table lists every request. */
export const REQUEST_TYPES: Readonly<Record<ClientRequest["type"], true>> = {
  propose: true,
  query: true,
  call: true,
  watch: true,
  cancelWatch: true,
  events: true,
  readBlackBox: true,
  status: true,
  activity: true,
  retire: true,
  changeMembership: true,
  transferLeadership: true,
  triggerSnapshot: true,
  openSnapshot: true,
  readSnapshot: true,
  openRecording: true,
  readEntries: true,
};

export function isRequest(message: ClientMessage): message is ClientRequest {
  return message.type in REQUEST_TYPES;
}

export type ClientResponse =
  | ProposeResponse
  | QueryResponse
  | WatchResponse
  | EventsResponse
  | BlackBoxResponse
  | StatusResponse
  | RetireResponse
  | AdminResponse
  | BackupResponse
  | ErrorResponse;

/** Any message on a client connection. */
export type ClientMessage =
  | Handshake
  | ClientRequest
  | ClientResponse;
