/**
 * The messages between clients and nodes. The tables `REQUESTS` and `RESPONSES` declare their fields
 * (see struct_codec.ts), and their types are derived from those tables. Only the types that the public
 * API refers to are written by hand.
 *
 * Responses can arrive in any order. `correlationId` matches a response to its request within one
 * connection.
 *
 * @module
 */
import { cliText, type Words } from "../../base/advice.ts";
import { assert } from "../../base/assert.ts";
import { getUint64 } from "../../base/bytes.ts";
import { counted } from "../../base/text/counted.ts";
import { type Lack, ProtocolError } from "../../base/errors.ts";
import { MEMBERS_MAX, SNAPSHOT_SEND_BYTES_MAX } from "../../base/limits.ts";
import {
  type Bytes,
  type Index,
  INTEGER_MAX,
  MEMBER_ACTIONS,
  type MemberAction,
  type MemberChange,
  type NodeId,
  type RevocationChange,
} from "../../base/types.ts";
import { clientClientMessageLayout } from "../format/generated/layouts.ts";
import { putInteger } from "../format/hot_frame.ts";
import { ID_BYTES } from "../format/id_bytes.ts";
import {
  bool,
  checked,
  choice,
  converted,
  data,
  duration,
  type FieldEncoding,
  group,
  id,
  ids,
  integer,
  list,
  named,
  omittable,
  optional,
  optionalStruct,
  struct,
  text,
  texts,
  unionCodec,
  type UnionEncodings,
  type UnionValue,
} from "../format/struct_codec.ts";
import type { Handshake } from "./hello.ts";
import type { WireStatus } from "./node_status.ts";
import { reasonCodeField } from "./reason_fields.ts";
import { REVOCATION_LIST } from "./revocation_codec.ts";
import { STATUS } from "./status_tables.ts";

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

/** An event that a node has recorded. */
export interface WireEvent {
  /** A sequence number that keeps increasing across restarts of the node. */
  readonly number: number;
  /** The time since the event, in milliseconds. */
  readonly ageMs: number;
  /** Machine-readable event name, such as `leader`. */
  readonly name: string;
  /** Human-readable description of the event. */
  readonly message: string;
  /** Additional fields, serialized as a JSON object. */
  readonly details: string;
}

/** A node's recent events, oldest first. */
export interface EventsResponse extends Envelope<"eventsAnswer"> {
  readonly nodeId: NodeId;
  readonly events: readonly WireEvent[];
}

export type StatusResponse = WireStatus;

/** The `correlationId` of a progress notification that applies to all watches of the connection. */
export const EVERY_WATCH = 0;

/** The error codes. A position is the value on the wire, so add new codes only at the end. */
const ERROR_CODES = [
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

/** The values of the `Consistency` enum, in schema order. */
export const CONSISTENCIES = ["linearizable", "lease", "stale"] as const;

const consistency: FieldEncoding<Consistency> = choice(CONSISTENCIES);

const LACKS = ["nothing", "room", "share", "upgrade"] as const;
const lacks = optional(choice(LACKS), "nothing") as FieldEncoding<Lack | undefined>;

/** Adds the checks that the schema cannot express. */
const checkedChanges = converted(
  list<MemberChange>({
    action: choice(MEMBER_ACTIONS),
    id: integer,
    address: text,
    instanceId: id,
  }),
  (changes) => {
    const { length } = changes;
    if (length > MEMBERS_MAX) {
      throw new ProtocolError(
        `Cannot make ${length} changes at once: expected at most ${MEMBERS_MAX}`,
      );
    }
    for (const { id, instanceId } of changes) {
      // Id 0 requests an automatically assigned id, which is possible only with an instance id.
      if (id >= 1 || instanceId !== "") continue;
      throw new ProtocolError(`Cannot use the member id ${id}: expected 1 or higher`);
    }
    return changes;
  },
  (changes) => {
    const { length } = changes;
    assert(
      length <= MEMBERS_MAX,
      () => `there are ${length} changes, expected at most ${MEMBERS_MAX}`,
    );
    return changes;
  },
);

const checkedCommandId = checked(data, ({ length }) => {
  if (length === ID_BYTES) return;
  throw new ProtocolError(
    `Cannot use a command id of ${counted(length, "byte")}: expected ${ID_BYTES}`,
  );
});

/**
 * Decodes concatenated 8-byte correlation ids, which schema validation treats as opaque bytes.
 *
 * @throws {ProtocolError} If an id is truncated or is not below 2^53.
 */
export function readCorrelationIds(bytes: Uint8Array): number[] {
  const ids: number[] = [];
  for (let at = 0; at < bytes.length; at += 8) {
    const id = at + 8 > bytes.length ? NaN : getUint64(bytes, at);
    if (!(id <= INTEGER_MAX)) {
      throw new ProtocolError("Cannot read correlation ids: expected 8 bytes each, below 2^53");
    }
    ids.push(id);
  }
  return ids;
}

const correlationIds = converted<Uint8Array, readonly number[]>(data, readCorrelationIds, (ids) => {
  const bytes = new Uint8Array(ids.length * 8);
  for (const [i, id] of ids.entries()) putInteger(bytes, i * 8, id);
  return bytes;
});

/**
 * Lines of advice, stored as two parallel lists: the text for CLI users and the text for library
 * users. An empty library line means that the CLI line applies to both.
 */
const advice = converted(
  group({ fix: texts, fixInProgram: omittable(texts) }),
  ({ fix, fixInProgram = [] }): readonly Words[] =>
    fix.map((command, i) => fixInProgram[i] ? { program: fixInProgram[i], command } : command),
  (lines) => ({
    fix: lines.map(cliText),
    fixInProgram: lines.every((line) => typeof line === "string")
      ? undefined
      : lines.map((line) => typeof line === "string" ? "" : line.program),
  }),
);

const snapshotBytes = converted(data, (bytes) => bytes, (bytes) => {
  assert(
    bytes.length <= SNAPSHOT_SEND_BYTES_MAX,
    () => `the chunk is too large: ${bytes.length} bytes`,
  );
  return bytes;
});

/** The fields of {@linkcode QueryFreshness}. */
const FRESHNESS = { consistency, maxAgeMs: duration };

export const REQUESTS = {
  propose: struct({
    /** The 16-byte deduplication id (see messages/command_id.ts). A retry uses the same id. */
    commandId: checkedCommandId,
    command: data,
  }),
  query: struct({ ...FRESHNESS, query: data }),
  /** A request for the leader's service. The reply is the `result` of a `queryAnswer`. */
  call: struct({
    request: data,
    /** The address of the client, if a node forwards the call. */
    origin: optional(text, ""),
  }),
  status: group({}),
  /** Requests the node's status including its recent activity. Requires protocol version 6. */
  activity: group({}),
  /** Starts a watch on the receiving node. Requires protocol version 5. */
  watch: struct({
    ...FRESHNESS,
    /** Specifies to the state machine what to watch and where to start. */
    watch: data,
  }),
  /**
   * Cancels the watch or the call with this `correlationId`. Responses that are in flight still
   * arrive, and a call always gets its response.
   */
  cancelWatch: group({}),
  /** Requests a node's recent events, with long polling. Requires protocol version 5. */
  events: struct({
    /** The node returns only events with a greater `number`. */
    after: integer,
    /** How long the node waits for a new event if it has none to return. */
    waitMs: duration,
  }),
  /** Reads a part of the receiving node's flight recorder. Requires protocol version 9. */
  readBlackBox: struct({
    /** The number of the first range of the recording to return. */
    fromStretch: integer,
  }),
  /** Applies one or more membership changes atomically. Only the leader accepts this request. */
  changeMembership: struct({
    /** Empty if and only if `revocationChange` is set. */
    changes: checkedChanges,
    /** If true, applies the changes even if the resulting voters have no reachable quorum. */
    force: bool,
    /** For `rejoin`: the member's possible previous instance ids. Empty for other actions. */
    replaces: optional(ids, [], (value) => value.length === 0),
    /** For a joining node: the index of the configuration that added it earlier, or 0. */
    joinIndex: optional(integer, 0),
    /** For `demote`: true if the demotion is temporary, so the members are listed as drained. */
    isDrain: optional(bool, false),
    /** For `remove`: true if no operator requested the removal. */
    isAutomatic: optional(bool, false),
    /** For `rejoin`: true if the data directory belongs to a witness. */
    isWitness: optional(bool, false),
    /** Changes or reads the cluster's revocation list. Requires format 14. */
    revocationChange: optionalStruct<RevocationChange>({
      add: REVOCATION_LIST,
      remove: REVOCATION_LIST,
    }),
  }),
  transferLeadership: struct({
    /** The transfer target. 0 selects the most up-to-date follower. */
    target: integer,
  }),
  triggerSnapshot: group({}),
  /** Retires the node that receives it: the node records that durably, responds, and stops. */
  retire: struct({
    /** The node rejects the request if it belongs to a different cluster. */
    clusterId: id,
  }),
  /**
   * Opens a snapshot of the receiving node's applied state for download on this connection. With
   * `linearizable` or `lease`, the snapshot includes all previously acknowledged writes. With
   * `stale`, it has the node's local state.
   */
  openSnapshot: struct({ consistency }),
  /** Reads one chunk of the snapshot that is open on this connection. */
  readSnapshot: struct({ offset: integer }),
  /** Opens an existing snapshot and the committed entries after it, for replay in a rehearsal. */
  openRecording: struct({
    /** The oldest state machine version that the client can replay. */
    version: integer,
  }),
  /** Reads a batch of the log entries that are open on this connection. */
  readEntries: struct({ index: integer }),
};

const RESPONSES = {
  /** The command was applied, either by this request or by an earlier attempt. */
  proposeAnswer: struct({
    /** The index and the term of the command's log entry. */
    index: integer,
    term: integer,
    /** True if the command was already applied. `result` is then the original result. */
    duplicate: bool,
    /** The result that the state machine returned. */
    result: data,
  }),
  queryAnswer: struct<QueryOutcome<Uint8Array>>({
    servedBy: integer,
    index: integer,
    ageMs: duration,
    result: data,
  }),
  statusAnswer: struct(STATUS),
  errorAnswer: struct({
    code: choice(ERROR_CODES),
    applied: choice(["no", "yes", "unknown"] as const),
    message: text,
    /** The leader to redirect to, or 0 if it is unknown. */
    leaderId: integer,
    /** Empty if unknown. */
    leaderAddress: text,
    /** The node's log time. The client needs it to generate a new command id. */
    logTimeMs: integer,
    /** Human-readable reasons for the rejection, one per line. */
    why: texts,
    /** Human-readable steps to fix the problem, one per line. May be empty. */
    fix: advice,
    /** For the code `refused`: true if the client does not have permission for the request. */
    isDenied: optional(bool, false),
    /** For the code `refused`: what is missing, such as free space or an upgrade of the nodes. */
    lacks,
    /** This field and the next are those of `CodedReason`. */
    reasonCode: reasonCodeField,
    reasonArgs: omittable(texts),
  }),
  /** A notification for a watch. One watch request receives any number of notifications. */
  watchAnswer: struct({
    servedBy: integer,
    /** Correlation ids of other watches on this connection to which the notification also applies. */
    others: correlationIds,
    /** The notification as encoded by the state machine. */
    result: data,
  }),
  eventsAnswer: struct<Omit<EventsResponse, "type" | "correlationId">>({
    nodeId: integer,
    events: list({ number: integer, ageMs: duration, name: text, message: text, details: text }),
  }),
  /** Flight recorder pages, always for complete ranges. See black_box/pages.ts for the format. */
  blackBoxData: struct({
    /** The `fromStretch` value for the next request, or 0 if there is no more data. */
    nextStretch: integer,
    bytes: data,
  }),
  membershipAnswer: struct({
    /** The log index of the current configuration. */
    configurationIndex: integer,
    /** Present only if the leader assigned the node id. */
    givenId: optional(integer, 0),
    /** After a `revocationChange`: the resulting list, unless it is empty. */
    revocations: omittable(REVOCATION_LIST),
  }),
  /** Identifies the new leader. */
  transferAnswer: struct({ leaderId: integer, term: integer }),
  snapshotAnswer: struct({
    /** The index of the last entry that the snapshot includes. */
    index: integer,
  }),
  retireAnswer: struct({
    /** Why the backup destination was not marked; empty if it was, or if the node has none. */
    backupFailure: text,
  }),
  snapshotOpened: struct({
    nodeId: integer,
    snapshotId: id,
    clusterId: id,
    /** The index of the last entry that the snapshot includes. */
    index: integer,
    term: integer,
    totalBytes: integer,
  }),
  snapshotData: struct({
    offset: integer,
    /** `SNAPSHOT_SEND_BYTES_MAX` bytes, or fewer at the end of the file. */
    data: snapshotBytes,
  }),
  recordingOpened: struct({
    nodeId: integer,
    /** The size of the snapshot file. 0 if there is none, because the entries start at index 1. */
    snapshotBytes: integer,
    /** The index of the first entry after the snapshot. */
    firstIndex: integer,
    lastIndex: integer,
    logTimeMs: integer,
  }),
  /** A batch of complete log records. Only a single record can exceed `APPEND_BYTES_MAX` bytes. */
  entriesData: struct({ data }),
};

type Correlated = Omit<Envelope<string>, "type">;

export type ClientRequest = UnionValue<typeof REQUESTS, Correlated>;
export type ClientResponse = UnionValue<typeof RESPONSES, Correlated>;

/** Any message on a client connection. */
export type ClientMessage = Handshake | ClientRequest | ClientResponse;

/** Includes the fast-path messages, because another build may send them in a different layout. */
export const MESSAGES = unionCodec<ClientRequest | ClientResponse, Correlated>(
  clientClientMessageLayout,
  { ...REQUESTS, ...RESPONSES } as UnionEncodings<ClientRequest | ClientResponse, Correlated>,
  { correlationId: named("requestId", integer) },
);

export function isRequest(message: ClientMessage): message is ClientRequest {
  return message.type in REQUESTS;
}

/** Selects messages by their `type`. */
type Message<Type extends ClientMessage["type"]> = Extract<ClientMessage, { readonly type: Type }>;

export type ProposeRequest = Message<"propose">;
export type QueryRequest = Message<"query">;
export type CallRequest = Message<"call">;
export type StatusRequest = Message<"status">;
export type WatchRequest = Message<"watch">;
export type CancelWatchRequest = Message<"cancelWatch">;
export type WatchResponse = Message<"watchAnswer">;
export type EventsRequest = Message<"events">;
export type ReadBlackBoxRequest = Message<"readBlackBox">;
export type ProposeResponse = Message<"proposeAnswer">;
export type QueryResponse = Message<"queryAnswer">;
export type ErrorResponse = Message<"errorAnswer">;
export type ChangeMembershipRequest = Message<"changeMembership">;
export type MembershipResponse = Message<"membershipAnswer">;
export type SnapshotResponse = Message<"snapshotAnswer">;
export type RetireRequest = Message<"retire">;
export type RetireResponse = Message<"retireAnswer">;
export type OpenSnapshotRequest = Message<"openSnapshot">;
export type OpenSnapshotResponse = Message<"snapshotOpened">;
export type ReadSnapshotRequest = Message<"readSnapshot">;
export type ReadSnapshotResponse = Message<"snapshotData">;
export type OpenRecordingRequest = Message<"openRecording">;
export type OpenRecordingResponse = Message<"recordingOpened">;
export type ReadEntriesRequest = Message<"readEntries">;
export type ReadEntriesResponse = Message<"entriesData">;

export type AdminRequest = Message<"changeMembership" | "transferLeadership" | "triggerSnapshot">;
export type AdminResponse = Message<"membershipAnswer" | "transferAnswer" | "snapshotAnswer">;

/** The responses with data for a backup or a rehearsal. */
export type BackupResponse = Message<
  "snapshotOpened" | "snapshotData" | "recordingOpened" | "entriesData"
>;

/** The result of an applied command and its position in the log. */
export type ProposalOutcome = Omit<ProposeResponse, "type" | "correlationId">;
