/**
 * Encodes and decodes the messages between peers. The most frequent messages use the hand-written
 * fast path in peer_hot_codec.ts. All others use field tables (see struct_codec.ts).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type {
  AppendEntriesAccepted,
  AppendEntriesRequest,
  AppendEntriesResponse,
  InstallSnapshotRequest,
  Message,
} from "../consensus/messages.ts";
import { ProtocolError } from "../../base/errors.ts";
import type { Index, Term } from "../../base/types.ts";
import { ByteBuilder } from "../../wire/format/byte_builder.ts";
import { sealFrame, verifyFrame } from "../../wire/format/frame.ts";
import * as layouts from "../../wire/format/generated/layouts.ts";
import { ReadIndexResponse_Which as ReadWhich } from "../../wire/format/generated/tags.ts";
import {
  bool,
  checked,
  choice,
  type Codec,
  data,
  type FieldEncoding,
  group,
  id,
  integer,
  named,
  optional,
  struct,
  text,
  uint16,
  uint32,
  unionCodec,
  type UnionEncodings,
  unionMember,
  unionTagField,
  type UnionValue,
} from "../../wire/format/struct_codec.ts";
import { viewFramed } from "../../wire/format/struct_view.ts";
import { buildFramed } from "../../wire/format/struct_writer.ts";
import type { Handshake } from "../../wire/messages/hello.ts";
import { fillHandshake, readHandshake } from "../../wire/messages/hello_codec.ts";
import {
  type AppendEntriesFrame,
  checkAppendEntries,
  encodeKeepalive,
  type Keepalive,
  keepaliveFromWire,
  readAppendAccepted,
  readAppendEntries,
  readKeepalive,
  writeAppendAccepted,
  writeAppendEntries,
} from "./peer_hot_codec.ts";

/** A message that the consensus core does not see. The sender does not wait for a response. */
export type DriverMessage = UnionValue<typeof DRIVER_MESSAGES, { readonly term: Term }>;

export type StateHashMessage = Extract<DriverMessage, { readonly type: "stateHash" }>;
export type StuckMessage = Extract<DriverMessage, { readonly type: "stuck" }>;
export type RulesNotice = Extract<DriverMessage, { readonly type: "rulesNotice" }>;
export type WallClockMessage = Extract<DriverMessage, { readonly type: "wallClock" }>;

/** The hashes of a node's replicated state. */
export type StateHashes = Omit<Body<StateHashMessage>, "index" | "deviatesSince">;

/** A Raft RPC from the consensus core, or a message from the driver. */
export type PeerPayload = Message | DriverMessage;

/** A decoded message from a peer. AppendEntries still has its raw, unverified log records. */
export type PeerFrame =
  | Exclude<Message, AppendEntriesRequest>
  | AppendEntriesFrame
  | DriverMessage;

const SNAPSHOT_STATUSES = ["receiving", "installed", "refused"] as const;

type Body<Message> = Omit<Message, "type" | "term">;

const RESPONSE_LAYOUT = layouts.peerAppendEntriesResponseLayout;
const RESPONSE_TAG = unionTagField(RESPONSE_LAYOUT);

/** A property that the union tag implies. */
const constant = <Value>(value: Value): FieldEncoding<Value> => () => ({
  read: () => value,
  write: () => {},
});

const RESPONSE_FIELDS = {
  readSequence: integer,
  session: uint32,
  promiseMs: uint16,
  storageFull: bool,
};
const ACCEPTED = unionMember(
  RESPONSE_LAYOUT,
  "accepted",
  group<Body<AppendEntriesAccepted>>({
    ...RESPONSE_FIELDS,
    accepted: constant(true as const),
    matchIndex: integer,
    ageToken: uint32,
    isApplyBehind: optional(bool, false),
  }),
);
const REJECTED = unionMember(
  RESPONSE_LAYOUT,
  "rejected",
  group({
    ...RESPONSE_FIELDS,
    accepted: constant(false as const),
    prevLogIndex: integer,
    hintIndex: integer,
    hintTerm: integer,
  }),
);
const RESPONSE: Codec<Body<AppendEntriesResponse>> = {
  size: RESPONSE_LAYOUT,
  read: (struct) => (RESPONSE_TAG.read(struct) === ACCEPTED.tag ? ACCEPTED : REJECTED).read(struct),
  write: (struct, response) => {
    const message = response as AppendEntriesResponse;
    RESPONSE_TAG.write(struct, message.accepted ? ACCEPTED.tag : REJECTED.tag);
    if (message.accepted) ACCEPTED.write(struct, message);
    else REJECTED.write(struct, message);
  },
};

const readIndex: FieldEncoding<Index | null> = (scope, name) => {
  const tag = unionTagField(layouts.peerReadIndexResponseLayout);
  const { read, write } = integer(scope, name);
  return {
    read: (struct) => tag.read(struct) === ReadWhich.READ_INDEX ? read(struct) : null,
    write: (struct, index) => {
      tag.write(struct, index === null ? ReadWhich.UNAVAILABLE : ReadWhich.READ_INDEX);
      write(struct, index ?? 0);
    },
  };
};

/** These forms omit the last word of the struct, because its `trailing` field is absent. */
const SHORT_STATE_HASH = { dataWords: 4, pointers: 0 } as const;
const SHORT_STUCK = { dataWords: 2, pointers: 1 } as const;

const trailing =
  (field: FieldEncoding<number>): FieldEncoding<number | undefined> => (scope, name) => {
    const { read, write } = optional(field, 0)(scope, name);
    return { read, write: (struct, value) => value !== undefined && write(struct, value) };
  };

const snapshotId = checked(id, (value) => {
  if (value === "") throw new ProtocolError("Cannot use a snapshot without an id");
});

const MESSAGE_TAG = unionTagField(layouts.peerPeerMessageLayout);
/** The schema reserves this message, which only protocol version 12 had. */
const RESERVED = unionMember(layouts.peerPeerMessageLayout, "leaderRecord", struct({}));
const KEEPALIVE = unionMember(
  layouts.peerPeerMessageLayout,
  "signOfLife",
  struct({
    receivedBytes: integer,
    intervalMs: uint32,
    acceptance: uint16,
    diskScale: uint16,
    leaderPriority: uint16,
    connectedVoters: uint16,
    declinesLeadership: bool,
    isOverdrawn: bool,
    lacksMemory: bool,
  }),
);

const DRIVER_MESSAGES = {
  /**
   * Unsigned 32-bit hashes of the sender's replicated state after it applied entry `index`. Nodes
   * compare them to detect divergence.
   */
  stateHash: struct({
    index: integer,
    /** The hash of the deduplication cache and the sessions. */
    tables: uint32,
    /** The version of the algorithm for `tables`. Only hashes of the same version are compared. */
    tablesVersion: uint32,
    /** The hash of the state machine's state, or 0 if the state machine provides no hash. */
    machine: uint32,
    /** The version of the algorithm for `machine`, or 0 if the state machine provides no hash. */
    machineVersion: uint32,
    /** The index at which the sender's state diverged from the majority, or 0 if it has not. */
    deviatesSince: integer,
    /** See `WriteHistory.origin`. Omitted if it is 0. */
    origin: trailing(uint32),
  }, ({ origin }) => origin === undefined ? SHORT_STATE_HASH : layouts.peerStateHashLayout),
  /** Reports that the sender's state machine threw at entry `index`. */
  stuck: struct({
    index: integer,
    /** Describes the entry, its sender and the exception. */
    reason: text,
    /** A node that is known to have applied the entry, or 0. */
    passedBy: integer,
    /** If the write hash differs at `index`: the expected hash, plus 1. */
    recordedHash: trailing(integer),
  }, ({ recordedHash }) => recordedHash === undefined ? SHORT_STUCK : layouts.peerStuckLayout),
  /** The leader reports to the witness whether the cluster has access rules. */
  rulesNotice: struct({ hasRules: bool }),
  /** The sender's wall clock. The receiver responds with its own, unless this is a response. */
  wallClock: struct({ wallMs: integer, isResponse: bool }),
};

/**
 * The codec for all messages except handshakes and keepalives. It includes the fast-path messages,
 * because another build may send them in a different layout.
 */
const MESSAGES = unionCodec<PeerFrame, { term: number }>(layouts.peerPeerMessageLayout, {
  ...DRIVER_MESSAGES as UnionEncodings<DriverMessage, { term: number }>,
  requestVoteRequest: struct({
    lastLogIndex: integer,
    lastLogTerm: integer,
    preVote: bool,
    leadershipTransfer: bool,
  }),
  requestVoteResponse: struct({ voteGranted: bool, preVote: bool }),
  appendEntriesRequest: struct({
    prevLogIndex: integer,
    prevLogTerm: integer,
    leaderCommit: integer,
    readSequence: integer,
    session: uint32,
    provenToken: uint32,
    isNotice: bool,
    entryCount: uint32,
    records: named("entries", data),
  }),
  appendEntriesResponse: struct(RESPONSE),
  readIndexRequest: struct({
    readId: integer,
  }),
  readIndexResponse: struct({
    readId: integer,
    readIndex,
  }),
  timeoutNow: group({}),
  installSnapshotRequest: struct({
    snapshotId,
    lastIncludedIndex: integer,
    lastIncludedTerm: integer,
    totalBytes: integer,
    offset: integer,
    dataChecksum: uint32,
    session: uint32,
    data: data,
  }),
  installSnapshotResponse: struct({
    snapshotId,
    lastIncludedIndex: integer,
    storedBytes: integer,
    session: uint32,
    status: choice(SNAPSHOT_STATUSES),
  }),
}, { term: integer });

const NO_RECORDS: readonly Uint8Array[] = [];

/**
 * Appends the frame of `message` to `target`.
 *
 * @param records The encoded entries of an AppendEntries request. They are copied, so prefer
 * `encodeAppendEntries` for large batches.
 */
export function writePeerMessage(
  target: ByteBuilder,
  message: PeerPayload | Handshake,
  records: readonly Uint8Array[] = NO_RECORDS,
): void {
  // If you add a field to these two messages, update both peer_hot_codec.ts and the field table.
  if (message.type === "appendEntriesRequest") {
    return writeAppendEntries(target, { message, records });
  }
  assert(records.length === 0, 'a "{}" message has unexpected records', message.type);
  if (message.type === "appendEntriesResponse" && message.accepted && !message.storageFull) {
    return writeAppendAccepted(target, message);
  }
  const frame = buildFramed(layouts.peerPeerMessageLayout, (root) => {
    if (message.type === "hello" || message.type === "helloReply") fillHandshake(root, message);
    else MESSAGES.write(root, message);
  });
  sealFrame(frame);
  target.append(frame);
}

export function encodePeerMessage(
  message: PeerPayload | Handshake | Keepalive,
  records: readonly Uint8Array[] = NO_RECORDS,
): Uint8Array {
  if (message.type === "signOfLife") return encodeKeepalive(message);
  const target = new ByteBuilder(256);
  writePeerMessage(target, message, records);
  return target.take();
}

/**
 * Decodes one complete frame. The `records` of an AppendEntries request are a view of the frame.
 *
 * @throws {ProtocolError} If the message is invalid. The caller must then close the connection.
 */
export function decodePeerFrame(frame: Uint8Array): PeerFrame | Handshake | Keepalive {
  verifyFrame(frame);
  return readAppendEntries(frame) ?? readAppendAccepted(frame) ??
    readKeepalive(frame) ?? readAnyLayout(frame);
}

function readAnyLayout(frame: Uint8Array): PeerFrame | Handshake | Keepalive {
  const root = viewFramed(frame, layouts.peerPeerMessageLayout);
  const tag = MESSAGE_TAG.read(root);
  if (tag === KEEPALIVE.tag) return keepaliveFromWire(KEEPALIVE.read(root));
  if (tag === RESERVED.tag) throw new ProtocolError(`The message type ${tag} is reserved`);
  const message = readHandshake(root) ?? MESSAGES.read(root);
  if (message.type === "appendEntriesRequest") return checkAppendEntries(message);
  if (message.type === "installSnapshotRequest") checkSnapshotChunk(message);
  return message;
}

function checkSnapshotChunk({ offset, data, totalBytes }: InstallSnapshotRequest): void {
  if (offset + data.length <= totalBytes) return;
  throw new ProtocolError(
    `A chunk of ${data.length} bytes at offset ${offset} does not fit a snapshot of ` +
      `${totalBytes} bytes`,
  );
}
