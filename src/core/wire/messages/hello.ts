/**
 * The first message on every connection, the same for peers and clients, and its answer.
 *
 * @module
 */
import type { ReasonCode } from "../../../base/reason_codes.ts";
import {
  type Address,
  type ClusterId,
  type Code,
  type Format,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type MachineVersions,
  type NodeId,
} from "../../../base/types.ts";
import type { Newcomer } from "./newcomer.ts";

/** The first eight bytes of a hello read "RAFT2026"; this is "RAFT" as a little-endian number. */
export const HELLO_MAGIC_FIRST = 0x54464152;
/** "2026" as a little-endian number. */
export const HELLO_MAGIC_SECOND = 0x36323032;

/** The protocol versions that this build speaks. */
export const PROTOCOL_VERSION_MIN = 1;
/**
 * The newest protocol version that this build speaks. A union member or an enum value that a node
 * does not know ends its connection: so nothing new is sent before both sides speak its version.
 */
export const PROTOCOL_VERSION_MAX = 10;

/** The protocol version from which on a leader lets a member rejoin on another data directory. */
export const REJOIN_PROTOCOL = 2;

/** The protocol version from which on peers tell each other hashes of their states. */
export const STATE_HASH_PROTOCOL = 2;

/**
 * The protocol version from which on whoever accepts a connection says on it that it is there, and
 * takes a second one of a peer for large messages.
 */
export const SIGN_OF_LIFE_PROTOCOL = 3;

/** The protocol version from which on a node hands requests on to the leader if it is asked to. */
export const FORWARDING_PROTOCOL = 4;

/** The protocol version from which on a node takes watches. */
export const WATCH_PROTOCOL = 5;

/** The protocol version from which on a node tells what has happened to it. */
export const EVENTS_PROTOCOL = 5;

/** The protocol version from which on a node tells what it is doing. */
export const ACTIVITY_PROTOCOL = 6;

/** The protocol version from which on a node tells its peers that it is stuck. */
export const STUCK_PROTOCOL = 7;

/** The protocol version from which on a node hands out its entries, for a rehearsal. */
export const RECORDING_PROTOCOL = 7;

/** The protocol version from which on one answer tells all watches of a client how far they are. */
export const EVERY_WATCH_PROTOCOL = 8;

/** The protocol version from which on a leader knows what a witness is. */
export const WITNESS_PROTOCOL = 8;

/** The protocol version from which on a leader gives ids, takes spares, and suspends a vote. */
export const SPARE_PROTOCOL = 9;

/** The protocol version from which on a node hands out its black box. */
export const BLACK_BOX_PROTOCOL = 9;

/** The first protocol version in which a node can be retired. */
export const RETIRE_PROTOCOL = 10;

/** What a node says of its state machine when it greets. */
export interface MachineWord {
  /** The versions that it can act as; left out where it says none. */
  readonly machineVersions?: MachineVersions | undefined;
  /** The cluster is to keep the version that it has; left out where it is not. */
  readonly holdsVersion?: boolean | undefined;
  /** Its code; left out for the key-value store, and where nothing tells it. */
  readonly code?: Code | undefined;
}

/** One run of a node. Copies of a data directory share an instance id, but not a process id. */
export interface NodeProcess {
  /** Random, chosen at each start. */
  readonly id: string;
  /** The time since that start, on the monotonic clock of the process. */
  readonly uptimeMs: number;
}

/** Two processes with the same node id and instance id, in the order in which they started. */
export interface ClonePair {
  /** The id of the process that keeps running. */
  readonly earlierId: string;
  /** The id of the process that must exit. */
  readonly laterId: string;
  /** The address that the earlier process advertises. */
  readonly earlierAddress: Address;
  /** The address that the later process advertises. */
  readonly laterAddress: Address;
  /** True if both processes have acknowledged the pair, which proves that both were running. */
  readonly isConfirmed: boolean;
}

/** The handshake fields that detect clones. Clients and older nodes send none of them. */
export interface CloneFields {
  /** The process of the sender. */
  readonly process?: NodeProcess | undefined;
  /** Two processes that the sender has seen with the identity of the receiver. */
  readonly cloneNotice?: ClonePair | undefined;
  /** Acknowledges a notice of the receiver, with the order that the sender has recorded. */
  readonly cloneAck?: ClonePair | undefined;
}

/**
 * What becomes of a client's commands, changes of members and transfers at a node that does not
 * lead: refused, with the leader's address; handed on, as the client `wanted` because it cannot
 * reach the leader; or refused as that was `done` already, by the node that dials.
 */
export type Forwarding = "none" | "wanted" | "done";

/** What a certificate lets somebody do, whatever the rules of the cluster. */
export type Role = "reader" | "writer" | "operator";

/** Whose requests they are, by the certificate of that client. */
export interface Caller {
  /** The common name. */
  readonly name: string;
  /** Null where it names none: then the rules of the cluster decide alone. */
  readonly role: Role | null;
}

/** Who dials, and what it takes the other side for. */
export interface Hello extends MachineWord, CloneFields {
  readonly protocolMin: number;
  readonly protocolMax: number;
  /**
   * `peer` is another node of the cluster; `bulk` as well, on its second connection, for large
   * messages; `client` sends requests.
   */
  readonly role: "peer" | "client" | "bulk";
  /** The cluster that the dialer belongs to or wants; empty where it does not know. */
  readonly clusterId: ClusterId | "";
  /** The name that people gave the cluster, for error messages; may be empty. */
  readonly clusterName: string;
  /** The dialer's id, 0 for a client. */
  readonly nodeId: NodeId;
  /** The dialer's data directory, empty for a client. */
  readonly instanceId: InstanceId | "";
  /** Where the dialer is reached, empty for a client. */
  readonly address: Address | "";
  /** The id that the dialer expects to reach, 0 for any. */
  readonly targetNodeId: NodeId;
  /** The index of the latest configuration that the dialer holds; 0 for a client or for none. */
  readonly configurationIndex: Index;
  /** The newest format that the dialer reads. */
  readonly formatMax: Format;
  /** The cluster is to keep its format, for the dialer's sake. */
  readonly holdsFormat: boolean;
  /** See {@linkcode Forwarding}; `none` for a peer. */
  readonly forwarding: Forwarding;
  /** With `done`: whose requests they are; left out for one who has shown no certificate. */
  readonly caller?: Caller;
  /** The address that a discovery probe has dialed, as the dialer's configuration has it. */
  readonly dialedAddress?: Address | undefined;
}

/** Why a connection is refused. */
export type HelloRefusal =
  | "none"
  | "wrongCluster"
  | "wrongInstance"
  | "wrongNode"
  | "unknownMember"
  | "noCommonVersion"
  | "tooManyConnections"
  | "notReady"
  | "removedMember"
  /** The cluster of the dialer lost its quorum, and this one took its place. */
  | "formerCluster"
  /** The dialer is not who it says, by its certificate; programs without TLS never hear it. */
  | "wrongCertificate";

/** The answer to a hello: who answers, and whether it accepts. */
export interface HelloReply extends MachineWord, CloneFields {
  /** `none` where the connection is accepted. */
  readonly refusal: HelloRefusal;
  /** What is wrong and how to mend it, for people; empty where accepted. */
  readonly reason: string;
  /** The reason for programs, if a code is more specific than `refusal`. */
  readonly reasonCode?: ReasonCode | undefined;
  /** The version to speak. */
  readonly protocol: number;
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly nodeId: NodeId;
  readonly instanceId: InstanceId | "";
  readonly address: Address | "";
  /** The log time of the answering node, for request ids. */
  readonly logTimeMs: number;
  /** The version of the program, for `raft status`. */
  readonly version: string;
  /** With `removedMember`: the committed configuration that the dialer is not part of; else 0. */
  readonly configurationIndex: Index;
  /** The newest format that the answering node reads. */
  readonly formatMax: Format;
  /** The cluster is to keep its format, for the answering node's sake. */
  readonly holdsFormat: boolean;
  /** Where the answering node serves the API of etcd, for its clients; left out for nowhere. */
  readonly etcdUrl?: string;
  /** What a node that has no id yet says of itself; left out by any other. */
  readonly newcomer?: Newcomer | undefined;
}

/** Refuses a hello, and says nothing of whoever answers. */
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

/** What opens a connection: a hello, and the answer to it. */
export type Greeting =
  | { readonly type: "hello"; readonly hello: Hello }
  | { readonly type: "helloReply"; readonly reply: HelloReply };
