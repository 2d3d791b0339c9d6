/**
 * The handshake that opens every connection, for both peers and clients. The connecting side (the
 * dialer) sends a `Hello`, and the accepting node responds with a `HelloReply`.
 *
 * @module
 */
import type { ReasonCode } from "../../base/reason_codes.ts";
import {
  type Address,
  type ClusterId,
  type Code,
  type Format,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type MachineKind,
  type MachineVersions,
  type NodeId,
  type Removal,
  type Term,
} from "../../base/types.ts";
import type { BootstrapState } from "./bootstrap_state.ts";
import type { RecoveryRecord } from "../../base/recovery_record.ts";

/** A `Hello` starts with the magic bytes "RAFT2026". This is "RAFT" as a little-endian number. */
export const HELLO_MAGIC_FIRST = 0x54464152;
/** "2026" as a little-endian number. */
export const HELLO_MAGIC_SECOND = 0x36323032;

/** The oldest version that a node may speak. It is the version of the previous release. */
export const PROTOCOL_VERSION_MIN = 13;
/** The oldest version that a client may speak. The manual of the previous release shows it. */
export const CLIENT_PROTOCOL_VERSION_MIN = 12;
/**
 * A node closes the connection if it receives an unknown union member or enum value. So a new
 * message may be sent only if both sides support the version that introduced it.
 */
export const PROTOCOL_VERSION_MAX = 13;

/** The handshake fields that describe a node's state machine. */
export interface MachineFields {
  /** Omitted by witnesses. */
  readonly machineKind?: MachineKind | undefined;
  /** Omitted if the state machine declares no versions. */
  readonly machineVersions?: MachineVersions | undefined;
  /** True if the node postpones state machine upgrades (`--hold-version`). */
  readonly holdsVersion?: boolean | undefined;
  /** A fingerprint of the state machine's code. Omitted for the key-value store, and if unknown. */
  readonly code?: Code | undefined;
}

/**
 * Identifies one run of a node. Copies of a data directory have the same instance id, but their
 * processes have different ids.
 */
export interface NodeProcess {
  /** A random id that is generated at each start. */
  readonly id: string;
  /** Measured by the process's monotonic clock. */
  readonly uptimeMs: number;
  /** Omitted until the Raft core has started. */
  readonly log?: LogState | undefined;
}

/** The last entry of a node's log, and the last entry that the node knows to be committed. */
export interface LogState {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly commitIndex: Index;
  readonly commitTerm: Term;
}

/** Two processes with the same node id and instance id. */
export interface ClonePair {
  /** The id of the process that keeps running. */
  readonly survivorId: string;
  /** The id of the process that must exit. */
  readonly cloneId: string;
  readonly survivorAddress: Address;
  readonly cloneAddress: Address;
  /** True if both processes have acknowledged the pair, which proves that both were running. */
  readonly isConfirmed: boolean;
  /** True if the clone started first, but lacks committed entries that the survivor has. */
  readonly isOutdated: boolean;
}

/**
 * The handshake fields that detect clones, which are processes that run on copies of the same data
 * directory. Clients omit them.
 */
export interface CloneFields {
  readonly process?: NodeProcess | undefined;
  /** Notifies the receiver that the sender has seen two processes with the receiver's identity. */
  readonly cloneNotice?: ClonePair | undefined;
  /** Acknowledges the receiver's `cloneNotice`, with the pair that the sender recorded. */
  readonly cloneAck?: ClonePair | undefined;
}

/**
 * Controls how a node that is not the leader handles commands, membership changes and leadership
 * transfers from this connection.
 *
 * - `none`: It rejects them and returns the leader's address.
 * - `wanted`: It forwards them to the leader, because the client cannot reach the leader.
 * - `done`: It rejects them, because the dialer is a node that has already forwarded them.
 */
export type Forwarding = "none" | "wanted" | "done";

/** The role in a client certificate. It limits the client regardless of the access rules. */
export type Role = "reader" | "writer" | "operator";

/** The identity of the client that sent a request, taken from its TLS certificate. */
export interface Caller {
  /** The certificate's common name. */
  readonly name: string;
  /** Null if the credential has no role. It then has the permissions of a writer. */
  readonly role: Role | null;
}

/** The address of the client of a call, and the signal of its departure. */
export type CallOptions = {
  address?: string | undefined;
  signal?: AbortSignal | undefined;
  /** True for an operator, and for the application that embeds the node. It is never sent. */
  isUnrestricted?: boolean | undefined;
  /** Set if the node makes the call for a live query. It is never sent. */
  liveRun?: LiveRun | undefined;
  onLate?: LateReadListener | undefined;
};

/**
 * Called at most once, if the leader should also run a follower's late read. `cancel` ends the
 * follower's own attempt.
 */
export type LateReadListener = (cancel: () => void) => void;

export interface LiveRun {
  /** The service sets this to the duration of the run, without the time that the call waited. */
  ranMs: number;
  /** If true, the response has the values by which the query finds rows, instead of its result. */
  readonly isTrace?: boolean;
}

export interface Hello extends MachineFields, CloneFields {
  readonly protocolMin: number;
  readonly protocolMax: number;
  /** `bulk` is a peer's second connection, for large messages. */
  readonly role: "peer" | "client" | "bulk";
  /** The cluster that the dialer belongs to or expects. Empty if unknown. */
  readonly clusterId: ClusterId | "";
  /** The user-chosen cluster name, for error messages. May be empty. */
  readonly clusterName: string;
  /** The dialer's node id. A client sends 0, unless it requests `HelloReply.removal`. */
  readonly nodeId: NodeId;
  /** The id of the dialer's data directory. Empty for a client. */
  readonly instanceId: InstanceId | "";
  /** The dialer's advertised address. Empty for a client. */
  readonly address: Address | "";
  /** The node id that the dialer expects to reach, or 0 for any node. */
  readonly targetNodeId: NodeId;
  /** The log index of the dialer's latest configuration. 0 if it has none or is a client. */
  readonly configurationIndex: Index;
  /** The newest data format that the dialer supports. */
  readonly formatMax: Format;
  /** True if the dialer postpones upgrades of the cluster's data format (`--hold-format`). */
  readonly holdsFormat: boolean;
  /** Always `none` for a peer. */
  readonly forwarding: Forwarding;
  /** If `forwarding` is `done`: the original client. Omitted if that client had no certificate. */
  readonly caller?: Caller;
  /** With `caller`: identifies the revocation list against which the dialer has checked that client. */
  readonly revocationDigest?: string | undefined;
  /** For a discovery probe: the dialed address, as written in the dialer's configuration. */
  readonly dialedAddress?: Address | undefined;
  /** True if a client requests one of the connections that are reserved for operators. */
  readonly isAdministrative?: boolean | undefined;
  /** From a peer: the recoveries that it knows of. From a retired node: its retirement. */
  readonly recoveries?: readonly RecoveryRecord[] | undefined;
}

/** A position is the value on the wire, so add new reasons only at the end. */
export const HELLO_REFUSALS = [
  "none",
  "wrongCluster",
  "wrongInstance",
  "wrongNode",
  "unknownMember",
  "noCommonVersion",
  "tooManyConnections",
  "notReady",
  "removedMember",
  /** The dialer's cluster lost its quorum and was replaced by the responding node's cluster. */
  "formerCluster",
  /** The dialer's certificate does not match the node that it claims to be. Sent only with TLS. */
  "wrongCertificate",
] as const;

export type HelloRefusal = typeof HELLO_REFUSALS[number];

export interface HelloReply extends MachineFields, CloneFields {
  readonly refusal: HelloRefusal;
  /** Human-readable reason for the rejection and how to fix it. Empty if accepted. */
  readonly reason: string;
  /** Machine-readable reason, if there is one that is more specific than `refusal`. */
  readonly reasonCode?: ReasonCode | undefined;
  /** The negotiated protocol version. */
  readonly protocol: number;
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly nodeId: NodeId;
  readonly instanceId: InstanceId | "";
  readonly address: Address | "";
  /** The responding node's log time. Clients need it to generate command ids. */
  readonly logTimeMs: number;
  /** The software version, shown by `raft status`. */
  readonly version: string;
  /** For `removedMember`: the index of a committed configuration without the dialer. */
  readonly configurationIndex: Index;
  /** The newest data format that the responding node supports. */
  readonly formatMax: Format;
  /** True if the responding node postpones upgrades of the data format (`--hold-format`). */
  readonly holdsFormat: boolean;
  /** Omitted if the node does not serve the etcd API. */
  readonly etcdUrl?: string;
  /** Present only if the responding node has no id yet. */
  readonly newcomer?: BootstrapState | undefined;
  /** The cause of the last removal of node `Hello.nodeId`. Omitted if none is recorded. */
  readonly removal?: Removal | undefined;
}

/** Builds a rejection that reveals nothing about the responding node. */
export function refuseHello(refusal: HelloRefusal, reason: string): HelloReply {
  return {
    refusal,
    reason,
    protocol: 0,
    clusterId: "",
    clusterName: "",
    nodeId: 0,
    instanceId: "",
    address: "",
    logTimeMs: 0,
    version: "",
    configurationIndex: 0,
    formatMax: FORMAT_MIN,
    holdsFormat: false,
  };
}

export type Handshake =
  | { readonly type: "hello"; readonly hello: Hello }
  | { readonly type: "helloReply"; readonly reply: HelloReply };
