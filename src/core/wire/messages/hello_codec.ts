/**
 * Encodes and decodes the handshake messages, which are the same for peers and clients.
 *
 * @module
 */
import { getUint32 } from "../../../base/bytes.ts";
import { ProtocolError } from "../../../base/errors.ts";
import type { MachineVersions } from "../../../base/types.ts";
import { rootOffset, sealFrame, verifyFrame } from "../format/frame.ts";
import {
  clientClientMessageLayout,
  peerClonePairLayout,
  peerHelloLayout,
  peerHelloReplyLayout,
  peerNodeProcessLayout,
} from "../format/generated/layouts.ts";
import {
  bool,
  choice,
  type Field,
  formatMax,
  id,
  integer,
  optional,
  optionalStruct,
  structAt,
  structOf,
  text,
  uint16,
} from "../format/struct_codec.ts";
import { type StructView, viewFramed } from "../format/struct_view.ts";
import { buildFramed, type StructWriter } from "../format/struct_writer.ts";
import {
  type Caller,
  type ClonePair,
  type Handshake,
  type Hello,
  HELLO_MAGIC_FIRST,
  HELLO_MAGIC_SECOND,
  HELLO_REFUSALS,
  type HelloReply,
  type NodeProcess,
} from "./hello.ts";
import { legacyHandshakeCode } from "./legacy_text.ts";
import { BOOTSTRAP_STATE } from "./bootstrap_state.ts";
import { reasonCodeField } from "./reason_fields.ts";

/**
 * Handshake messages have the same layout in the peer and client root structs. This file uses the
 * client layout, because every client includes it anyway.
 */
const ROOT = clientClientMessageLayout;
/** The union tags are the same in both root structs. */
const HELLO_TAG = 0;
const HELLO_REPLY_TAG = 1;

const ROLES = ["peer", "client", "bulk"] as const;
const FORWARDINGS = ["none", "wanted", "done"] as const;

const CALLER_ROLES = ["nobody", "noRole", "reader", "writer", "operator"] as const;

const caller: Field<Caller | undefined> = {
  read: (struct) => {
    const role = callerRole.read(struct);
    if (role === "nobody") return undefined;
    return { name: struct.text(4), role: role === "noRole" ? null : role };
  },
  write: (struct, value) => {
    if (value === undefined) return;
    callerRole.write(struct, value.role ?? "noRole");
    struct.text(4, value.name);
  },
};
const callerRole = choice(44, CALLER_ROLES);

/** The oldest and newest state machine version, as two UInt16 values. 0 means no versions. */
const machineVersions = (byte: number): Field<MachineVersions | undefined> => ({
  read: (struct) => {
    const oldest = struct.uint16(byte);
    return oldest === 0 ? undefined : { oldest, newest: struct.uint16(byte + 2) };
  },
  write: (struct, value) => {
    struct.uint16(byte, value?.oldest ?? 0);
    struct.uint16(byte + 2, value?.newest ?? 0);
  },
});

const NODE_PROCESS = structOf<NodeProcess>(peerNodeProcessLayout, {
  id: id(0),
  uptimeMs: integer(0),
});

const CLONE_PAIR = structOf<ClonePair>(peerClonePairLayout, {
  earlierId: id(0),
  laterId: id(1),
  earlierAddress: text(2),
  laterAddress: text(3),
  isConfirmed: bool(0),
});

const HELLO = structOf<Hello>(peerHelloLayout, {
  protocolMin: uint16(8),
  protocolMax: uint16(10),
  role: choice(12, ROLES),
  clusterId: id(0),
  clusterName: text(1),
  nodeId: integer(16),
  instanceId: id(2),
  address: text(3),
  targetNodeId: integer(24),
  configurationIndex: integer(32),
  formatMax: formatMax(14),
  holdsFormat: bool(320),
  forwarding: choice(42, FORWARDINGS),
  caller,
  machineVersions: machineVersions(46),
  holdsVersion: optional(bool(321), false),
  code: optional(text(5), ""),
  process: optionalStruct(6, NODE_PROCESS),
  cloneNotice: optionalStruct(7, CLONE_PAIR),
  cloneAck: optionalStruct(8, CLONE_PAIR),
  dialedAddress: optional(text(9), ""),
});

const HELLO_REPLY = structOf<HelloReply>(peerHelloReplyLayout, {
  refusal: choice(0, HELLO_REFUSALS),
  protocol: uint16(2),
  reason: text(0),
  clusterId: id(1),
  clusterName: text(2),
  nodeId: integer(8),
  instanceId: id(3),
  address: text(4),
  logTimeMs: integer(16),
  version: text(5),
  configurationIndex: integer(24),
  formatMax: formatMax(4),
  holdsFormat: bool(48),
  etcdUrl: {
    read: (struct) => struct.text(6) || undefined,
    write: (struct, value) => value !== undefined && struct.text(6, value),
  },
  machineVersions: machineVersions(32),
  holdsVersion: optional(bool(49), false),
  code: optional(text(7), ""),
  newcomer: optionalStruct(8, BOOTSTRAP_STATE),
  process: optionalStruct(9, NODE_PROCESS),
  cloneNotice: optionalStruct(10, CLONE_PAIR),
  cloneAck: optionalStruct(11, CLONE_PAIR),
  reasonCode: reasonCodeField(12, (struct) => legacyHandshakeCode(struct.text(0))),
});

/** Thrown if the dialer sends a rejection instead of a `Hello`, because it distrusts this node. */
export class RefusedByDialerError extends ProtocolError {}

/**
 * Decodes the first frame of an inbound connection.
 *
 * @throws {ProtocolError} If the frame is not a valid `Hello`.
 */
export function decodeHelloFrame(frame: Uint8Array): Hello {
  const tag = readTag(frame);
  if (tag === HELLO_TAG) return readHello(viewFramed(frame, ROOT).struct(0));
  if (tag === HELLO_REPLY_TAG) {
    const { reason } = HELLO_REPLY.read(viewFramed(frame, ROOT).struct(0));
    throw new RefusedByDialerError(`The connecting peer rejected this node: ${reason}`);
  }
  throw new ProtocolError(`Unexpected first message of type ${tag}: expected a handshake`);
}

/**
 * Decodes the first frame received on an outbound connection.
 *
 * @throws {ProtocolError} If the frame is not a valid `HelloReply`.
 */
export function decodeHelloReplyFrame(frame: Uint8Array): HelloReply {
  const tag = readTag(frame);
  if (tag === HELLO_REPLY_TAG) return HELLO_REPLY.read(viewFramed(frame, ROOT).struct(0));
  throw new ProtocolError(`Unexpected message of type ${tag}: expected the handshake reply`);
}

function readTag(frame: Uint8Array): number {
  verifyFrame(frame);
  return getUint32(frame, rootOffset(frame) + 4) & 0xffff;
}

/** The resulting frame is valid for both peers and clients. */
export function encodeHandshake(message: Handshake): Uint8Array {
  const frame = buildFramed(ROOT, (root) => fillHandshake(root, message));
  sealFrame(frame);
  return frame;
}

export function fillHandshake(root: StructWriter, message: Handshake): void {
  if (message.type === "helloReply") {
    root.uint16(4, HELLO_REPLY_TAG);
    return structAt(0, HELLO_REPLY).write(root, message.reply);
  }
  root.uint16(4, HELLO_TAG);
  const struct = root.struct(0, HELLO.size);
  struct.uint32(0, HELLO_MAGIC_FIRST);
  struct.uint32(4, HELLO_MAGIC_SECOND);
  HELLO.write(struct, message.hello);
}

/** Returns null for any other message type. */
export function readHandshake(root: StructView): Handshake | null {
  const tag = root.uint16(4);
  if (tag === HELLO_TAG) return { type: "hello", hello: readHello(root.struct(0)) };
  if (tag !== HELLO_REPLY_TAG) return null;
  return { type: "helloReply", reply: HELLO_REPLY.read(root.struct(0)) };
}

function readHello(struct: StructView): Hello {
  if (struct.uint32(0) !== HELLO_MAGIC_FIRST || struct.uint32(4) !== HELLO_MAGIC_SECOND) {
    throw new ProtocolError("Invalid handshake: it does not start with the Raft magic number");
  }
  const hello = HELLO.read(struct);
  const { protocolMin, protocolMax } = hello;
  if (protocolMin < 1 || protocolMin > protocolMax) {
    throw new ProtocolError(
      `Invalid protocol version range in the handshake: ${protocolMin} to ${protocolMax}`,
    );
  }
  return hello;
}
