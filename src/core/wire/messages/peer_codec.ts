/**
 * Encodes and decodes the messages between peers. The most frequent messages use the hand-written
 * fast path in peer_hot_codec.ts. All others use field tables (see struct_codec.ts).
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type {
  AppendEntriesAccepted,
  AppendEntriesRequest,
  AppendEntriesResponse,
  InstallSnapshotRequest,
  Message,
} from "../../consensus/messages.ts";
import { ProtocolError } from "../../../base/errors.ts";
import type { Index, Term } from "../../../base/types.ts";
import { ByteBuilder } from "../format/byte_builder.ts";
import { sealFrame, verifyFrame } from "../format/frame.ts";
import * as layouts from "../format/generated/layouts.ts";
import {
  AppendEntriesResponse_Which as ResponseWhich,
  PeerMessage_Which as Which,
  ReadIndexResponse_Which as ReadWhich,
} from "../format/generated/tags.ts";
import {
  bool,
  choice,
  type Codec,
  data,
  type Field,
  group,
  id,
  integer,
  member,
  memberOf,
  optional,
  structOf,
  text,
  uint16,
  uint32,
  unionOf,
} from "../format/struct_codec.ts";
import { viewFramed } from "../format/struct_view.ts";
import { buildFramed } from "../format/struct_writer.ts";
import type { Handshake } from "./hello.ts";
import { fillHandshake, readHandshake } from "./hello_codec.ts";
import {
  type AppendEntriesFrame,
  checkedRequest,
  encodeKeepalive,
  type Keepalive,
  readAccepted,
  readAppendEntries,
  readKeepalive,
  writeAccepted,
  writeAppendEntries,
} from "./peer_hot_codec.ts";

/**
 * Unsigned 32-bit hashes of a node's replicated state, which nodes compare to detect divergence.
 */
export interface StateHashes {
  /** The hash of the deduplication cache and the sessions. */
  readonly tables: number;
  /** The version of the algorithm for `tables`. Only hashes of the same version are compared. */
  readonly tablesVersion: number;
  /** The hash of the state machine's state, or 0 if the state machine provides no hash. */
  readonly machine: number;
  /** The version of the algorithm for `machine`, or 0 if the state machine provides no hash. */
  readonly machineVersion: number;
}

/** The sender's state hashes after it applied entry `index`. */
export interface StateHashMessage extends StateHashes {
  readonly type: "stateHash";
  readonly term: Term;
  readonly index: Index;
  /** The index at which the sender's state diverged from the majority, or 0 if it has not. */
  readonly deviatesSince: Index;
}

/** Reports that the sender's state machine threw at entry `index`. */
export interface StuckMessage {
  readonly type: "stuck";
  readonly term: Term;
  readonly index: Index;
  /** Describes the entry, its sender and the exception. */
  readonly reason: string;
  /** A node that is known to have applied the entry, or 0. */
  readonly passedBy: number;
}

/** A Raft RPC from the consensus core, or a message from the driver. */
export type PeerPayload = Message | StateHashMessage | StuckMessage;

/** A decoded message from a peer. AppendEntries still has its raw, unverified log records. */
export type PeerFrame =
  | Exclude<Message, AppendEntriesRequest>
  | AppendEntriesFrame
  | StateHashMessage
  | StuckMessage;

const SNAPSHOT_STATUSES = ["receiving", "installed", "refused"] as const;

type Body<Message> = Omit<Message, "type" | "term">;

/** A constant field that selects a union member: writes `tag`, and always reads as `value`. */
const tagged = <Value>(byte: number, tag: number, value: Value): Field<Value> => ({
  read: () => value,
  write: (struct) => uint16(byte).write(struct, tag),
});

const RESPONSE_FIELDS = {
  readSequence: integer(0),
  session: uint32(20),
  promiseMs: uint16(18),
  storageFull: bool(320),
};
const ACCEPTED = structOf<Body<AppendEntriesAccepted>>(layouts.peerAppendEntriesResponseLayout, {
  ...RESPONSE_FIELDS,
  accepted: tagged(16, ResponseWhich.ACCEPTED, true as const),
  matchIndex: integer(8),
  ageToken: uint32(24),
  isApplyBehind: optional(bool(224), false),
});
const REJECTED = structOf(layouts.peerAppendEntriesResponseLayout, {
  ...RESPONSE_FIELDS,
  accepted: tagged(16, ResponseWhich.REJECTED, false as const),
  prevLogIndex: integer(8),
  hintIndex: integer(24),
  hintTerm: integer(32),
});
const RESPONSE: Codec<Body<AppendEntriesResponse>> = {
  size: layouts.peerAppendEntriesResponseLayout,
  read: (struct) => {
    return (struct.uint16(16) === ResponseWhich.ACCEPTED ? ACCEPTED : REJECTED).read(struct);
  },
  write: (struct, response) => {
    const message = response as AppendEntriesResponse;
    if (message.accepted) ACCEPTED.write(struct, message);
    else REJECTED.write(struct, message);
  },
};

const readIndex: Field<Index | null> = {
  read: (struct) => struct.uint16(8) === ReadWhich.READ_INDEX ? struct.integer(16) : null,
  write: (struct, index) => {
    uint16(8).write(struct, index === null ? ReadWhich.UNAVAILABLE : ReadWhich.READ_INDEX);
    integer(16).write(struct, index ?? 0);
  },
};

const snapshotId: Field<string> = {
  read: (struct) => {
    const snapshotId = id(0).read(struct);
    if (snapshotId === "") throw new ProtocolError("Cannot use a snapshot without an id");
    return snapshotId;
  },
  write: id(0).write,
};

const KEEPALIVE = structOf(layouts.peerSignOfLifeLayout, {
  receivedBytes: integer(0),
  intervalMs: uint32(8),
});

/**
 * The codec for all messages except handshakes and keepalives. It includes the fast-path messages,
 * because another build may send them in a different layout.
 */
const MESSAGES = unionOf<PeerFrame, { term: number }>(layouts.peerPeerMessageLayout, {
  tagByte: 4,
  common: { term: integer(8) },
  members: {
    requestVoteRequest: member(Which.REQUEST_VOTE_REQUEST, layouts.peerRequestVoteRequestLayout, {
      lastLogIndex: integer(0),
      lastLogTerm: integer(8),
      preVote: bool(128),
      leadershipTransfer: bool(129),
    }),
    requestVoteResponse: member(
      Which.REQUEST_VOTE_RESPONSE,
      layouts.peerRequestVoteResponseLayout,
      { voteGranted: bool(0), preVote: bool(1) },
    ),
    appendEntriesRequest: member(
      Which.APPEND_ENTRIES_REQUEST,
      layouts.peerAppendEntriesRequestLayout,
      {
        prevLogIndex: integer(0),
        prevLogTerm: integer(8),
        leaderCommit: integer(16),
        readSequence: integer(24),
        session: uint32(36),
        provenToken: uint32(40),
        isNotice: bool(352),
        entryCount: uint32(32),
        records: data(0),
      },
    ),
    appendEntriesResponse: memberOf(Which.APPEND_ENTRIES_RESPONSE, RESPONSE),
    readIndexRequest: member(Which.READ_INDEX_REQUEST, layouts.peerReadIndexRequestLayout, {
      readId: integer(0),
    }),
    readIndexResponse: member(Which.READ_INDEX_RESPONSE, layouts.peerReadIndexResponseLayout, {
      readId: integer(0),
      readIndex,
    }),
    timeoutNow: group(Which.TIMEOUT_NOW, {}),
    installSnapshotRequest: member(
      Which.INSTALL_SNAPSHOT_REQUEST,
      layouts.peerInstallSnapshotRequestLayout,
      {
        snapshotId,
        lastIncludedIndex: integer(0),
        lastIncludedTerm: integer(8),
        totalBytes: integer(16),
        offset: integer(24),
        dataChecksum: uint32(32),
        session: uint32(36),
        data: data(1),
      },
    ),
    installSnapshotResponse: member(
      Which.INSTALL_SNAPSHOT_RESPONSE,
      layouts.peerInstallSnapshotResponseLayout,
      {
        snapshotId,
        lastIncludedIndex: integer(0),
        storedBytes: integer(8),
        session: uint32(16),
        status: choice(20, SNAPSHOT_STATUSES),
      },
    ),
    stateHash: member(Which.STATE_HASH, layouts.peerStateHashLayout, {
      index: integer(0),
      tables: uint32(8),
      tablesVersion: uint32(12),
      machine: uint32(16),
      machineVersion: uint32(20),
      deviatesSince: integer(24),
    }),
    stuck: member(Which.STUCK, layouts.peerStuckLayout, {
      index: integer(0),
      reason: text(0),
      passedBy: integer(8),
    }),
  },
});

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
  assert(records.length === 0, 'a "{}" carries no records', message.type);
  if (message.type === "appendEntriesResponse" && message.accepted && !message.storageFull) {
    return writeAccepted(target, message);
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
  return readAppendEntries(frame) ?? readAccepted(frame) ??
    readKeepalive(frame) ?? readAnyLayout(frame);
}

function readAnyLayout(frame: Uint8Array): PeerFrame | Handshake | Keepalive {
  const root = viewFramed(frame, layouts.peerPeerMessageLayout);
  if (root.uint16(4) === Which.SIGN_OF_LIFE) {
    return { type: "signOfLife", ...KEEPALIVE.read(root.struct(0)) };
  }
  const message = readHandshake(root) ?? MESSAGES.read(root);
  if (message.type === "appendEntriesRequest") return checkedRequest(message);
  if (message.type === "installSnapshotRequest") checkChunk(message);
  return message;
}

function checkChunk({ offset, data, totalBytes }: InstallSnapshotRequest): void {
  if (offset + data.length <= totalBytes) return;
  throw new ProtocolError(
    `A chunk of ${data.length} bytes at offset ${offset} does not fit a snapshot of ` +
      `${totalBytes} bytes`,
  );
}
