/**
 * Encodes and decodes the handshake messages, which are the same for peers and clients.
 *
 * @module
 */
import { getUint32 } from "../../base/bytes.ts";
import { ProtocolError } from "../../base/errors.ts";
import type { MachineVersions } from "../../base/types.ts";
import { rootOffset, sealFrame, verifyFrame } from "../format/frame.ts";
import {
  clientClientMessageLayout,
  peerClonePairLayout,
  peerHelloLayout,
  peerHelloReplyLayout,
  peerLogStateLayout,
  peerNodeProcessLayout,
} from "../format/generated/layouts.ts";
import {
  bool,
  choice,
  converted,
  formatMax,
  group,
  id,
  integer,
  named,
  omittable,
  optional,
  optionalStruct,
  struct,
  structCodec,
  text,
  uint16,
  uint32,
  unionMember,
  unionTagField,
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
  type LogState,
  type NodeProcess,
} from "./hello.ts";
import { BOOTSTRAP_STATE } from "./bootstrap_state.ts";
import { reasonCodeField } from "./reason_fields.ts";
import { RECOVERIES } from "./recovery_codec.ts";

/**
 * Handshake messages have the same layout in the peer and client root structs. This file uses the
 * client layout, because every client includes it anyway.
 */
const ROOT = clientClientMessageLayout;
const TAG = unionTagField(ROOT);

const ROLES = ["peer", "client", "bulk"] as const;
const FORWARDINGS = ["none", "wanted", "done"] as const;

const REMOVALS = ["unknown", "automatic", "operator"] as const;

const CALLER_ROLES = ["nobody", "noRole", "reader", "writer", "operator"] as const;

const caller = converted(
  group({
    role: named("caller", choice(CALLER_ROLES)),
    name: named("callerName", omittable(text)),
  }),
  ({ role, name = "" }): Caller | undefined =>
    role === "nobody" ? undefined : { name, role: role === "noRole" ? null : role },
  (value) => ({
    role: value === undefined ? "nobody" as const : value.role ?? "noRole" as const,
    name: value?.name,
  }),
);

/** The oldest and newest state machine version. 0 means no versions. */
const machineVersions = optional(
  group<MachineVersions>({
    oldest: named("machineOldest", uint16),
    newest: named("machineNewest", uint16),
  }),
  { oldest: 0, newest: 0 },
  ({ oldest }) => oldest === 0,
);

const LOG_STATE = structCodec<LogState>(peerLogStateLayout, {
  lastIndex: integer,
  lastTerm: integer,
  commitIndex: integer,
  commitTerm: integer,
});

const NODE_PROCESS = structCodec<NodeProcess>(peerNodeProcessLayout, {
  id: id,
  uptimeMs: integer,
  log: optionalStruct(LOG_STATE),
});

const CLONE_PAIR = structCodec<ClonePair>(peerClonePairLayout, {
  survivorId: id,
  cloneId: id,
  survivorAddress: text,
  cloneAddress: text,
  isConfirmed: bool,
  isOutdated: bool,
});

const HELLO_FIELDS = structCodec<Hello>(peerHelloLayout, {
  protocolMin: uint16,
  protocolMax: uint16,
  role: choice(ROLES),
  clusterId: id,
  clusterName: text,
  nodeId: integer,
  instanceId: id,
  address: text,
  targetNodeId: integer,
  configurationIndex: integer,
  formatMax: formatMax,
  holdsFormat: bool,
  forwarding: choice(FORWARDINGS),
  caller,
  machineKind: optional(uint16, 0),
  machineVersions: machineVersions,
  holdsVersion: optional(bool, false),
  code: optional(text, ""),
  process: optionalStruct(NODE_PROCESS),
  cloneNotice: optionalStruct(CLONE_PAIR),
  cloneAck: optionalStruct(CLONE_PAIR),
  dialedAddress: optional(text, ""),
  isAdministrative: optional(bool, false),
  revocationDigest: optional(text, ""),
  recoveries: RECOVERIES,
});

const REPLY_FIELDS = structCodec<HelloReply>(peerHelloReplyLayout, {
  refusal: choice(HELLO_REFUSALS),
  protocol: uint16,
  reason: text,
  clusterId: id,
  clusterName: text,
  nodeId: integer,
  instanceId: id,
  address: text,
  logTimeMs: integer,
  version: text,
  configurationIndex: integer,
  formatMax: formatMax,
  holdsFormat: bool,
  etcdUrl: omittable(text),
  machineKind: optional(uint16, 0),
  machineVersions: machineVersions,
  holdsVersion: optional(bool, false),
  code: optional(text, ""),
  newcomer: optionalStruct(BOOTSTRAP_STATE),
  process: optionalStruct(NODE_PROCESS),
  cloneNotice: optionalStruct(CLONE_PAIR),
  cloneAck: optionalStruct(CLONE_PAIR),
  reasonCode: reasonCodeField,
  removal: converted(
    choice(REMOVALS),
    (value) => value === "unknown" ? undefined : value,
    (value) => value ?? "unknown",
  ),
});

const MAGIC = structCodec(peerHelloLayout, { magicFirst: uint32, magicSecond: uint32 });

const HELLO = unionMember(
  ROOT,
  "hello",
  struct<Hello>({ size: peerHelloLayout, read: readHello, write: writeHello }),
);
const HELLO_REPLY = unionMember(ROOT, "helloReply", struct(REPLY_FIELDS));

/** Thrown if the dialer sends a rejection instead of a `Hello`, because it distrusts this node. */
export class RefusedByDialerError extends ProtocolError {}

/**
 * Decodes the first frame of an inbound connection.
 *
 * @throws {ProtocolError} If the frame is not a valid `Hello`.
 */
export function decodeHelloFrame(frame: Uint8Array): Hello {
  const tag = readTag(frame);
  if (tag === HELLO.tag) return HELLO.read(viewFramed(frame, ROOT));
  if (tag === HELLO_REPLY.tag) {
    const { reason } = HELLO_REPLY.read(viewFramed(frame, ROOT));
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
  if (tag === HELLO_REPLY.tag) return HELLO_REPLY.read(viewFramed(frame, ROOT));
  throw new ProtocolError(`Unexpected message of type ${tag}: expected the handshake reply`);
}

function readTag(frame: Uint8Array): number {
  verifyFrame(frame);
  return getUint32(frame, rootOffset(frame) + ROOT.body.tagByte) & 0xffff;
}

/** The resulting frame is valid for both peers and clients. */
export function encodeHandshake(message: Handshake): Uint8Array {
  const frame = buildFramed(ROOT, (root) => fillHandshake(root, message));
  sealFrame(frame);
  return frame;
}

/** Writes a handshake request or response into the root struct of a message. */
export function fillHandshake(root: StructWriter, message: Handshake): void {
  TAG.write(root, message.type === "hello" ? HELLO.tag : HELLO_REPLY.tag);
  if (message.type === "hello") HELLO.write(root, message.hello);
  else HELLO_REPLY.write(root, message.reply);
}

/** Returns null for any other message type. */
export function readHandshake(root: StructView): Handshake | null {
  const tag = TAG.read(root);
  if (tag === HELLO.tag) return { type: "hello", hello: HELLO.read(root) };
  return tag === HELLO_REPLY.tag ? { type: "helloReply", reply: HELLO_REPLY.read(root) } : null;
}

function writeHello(struct: StructWriter, hello: Hello): void {
  MAGIC.write(struct, { magicFirst: HELLO_MAGIC_FIRST, magicSecond: HELLO_MAGIC_SECOND });
  HELLO_FIELDS.write(struct, hello);
}

function readHello(struct: StructView): Hello {
  const { magicFirst, magicSecond } = MAGIC.read(struct);
  if (magicFirst !== HELLO_MAGIC_FIRST || magicSecond !== HELLO_MAGIC_SECOND) {
    throw new ProtocolError("Invalid handshake: it does not start with the Raft magic number");
  }
  const hello = HELLO_FIELDS.read(struct);
  const { protocolMin, protocolMax } = hello;
  if (protocolMin < 1 || protocolMin > protocolMax) {
    throw new ProtocolError(
      `Invalid protocol version range in the handshake: ${protocolMin} to ${protocolMax}`,
    );
  }
  return hello;
}
