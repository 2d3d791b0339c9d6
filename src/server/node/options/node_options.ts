/**
 * The options that applications start a node with.
 *
 * @module
 */
import type { ProcessUsage } from "../../../base/runtime/process.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { NodeSettings } from "../../../core/driver/driver_options.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { HardStateStore } from "../../../core/storage/directory/hard_state_store.ts";
import type { Log } from "../../../core/storage/log/log.ts";
import type { ObjectStore } from "../../../core/storage/snapshots/object_store.ts";
import type { TlsSource } from "../../../core/transport/credentials.ts";
import type { ConnectionBounds } from "../port/connection_limits.ts";
import type { NodeWiring } from "./node_wiring.ts";

/**
 * How a node without identity gets one. A node that has one keeps its cluster, and starts at once;
 * if the nodes named here turn out to belong to another, its log and the notes of its status say
 * so. One that is its cluster's only member, and has never had a key (with a state machine of your
 * own: a command), then stops with a `DeniedError`.
 */
export type ClusterFormation =
  /** This node alone is a new cluster. */
  | { readonly kind: "bootstrap" }
  /** The listed nodes, this one included, are a new cluster; each must be up once. */
  | {
    readonly kind: "peers";
    readonly peers: readonly { readonly id: NodeId; readonly address: Address }[];
  }
  /**
   * It asks the members at these addresses to be taken in, as a learner that becomes a voter once
   * it has caught up, or that stays a learner.
   */
  | {
    readonly kind: "join";
    readonly endpoints: readonly Address[];
    readonly learner: boolean;
  }
  /** It must have an identity already. */
  | { readonly kind: "existing" };

/** Where and how a node answers programs that speak the v3 API of etcd. */
export interface EtcdOptions {
  /** The name or address to listen on; `0.0.0.0` or `::` for all of the machine. */
  readonly host: string;
  /** From 1 to 65535; 0 has the system choose. */
  readonly port: number;
  /**
   * How often watches that have nothing to tell say how far they are, in milliseconds, where their
   * clients want that; 600,000 unless given.
   */
  readonly watchProgressMs?: number;
  /** The most bytes of a write; 9,437,184 unless given, the most that the log takes. */
  readonly maxRequestBytes?: number;
  /**
   * The buffer that all watches share for the changes that they missed. The simulator lowers it.
   *
   * @ignore
   */
  readonly missedBytesMax?: number;
  /**
   * What the process takes, for its metrics.
   *
   * @deprecated Use `usage` of the node's options.
   * @ignore
   */
  readonly usage?: () => ProcessUsage;
}

/** How a node is started: the options of `Raft.start`. */
export interface NodeOptions extends NodeSettings, ConnectionBounds, NodeWiring {
  /** The world around the node; that of the runtime at hand unless given. */
  readonly runtime?: Runtime;
  /** A positive integer, unique in the cluster, the same for the life of the data directory. */
  readonly nodeId: NodeId;
  /**
   * The data directory; created where it does not exist. A relative one begins at the working
   * directory all the time: a program that changes that later gives an absolute one.
   */
  readonly dataPath: string;
  /** Where to listen. */
  readonly listen: { readonly host: string; readonly port: number };
  /** Where others reach this node; `listen` unless given. */
  readonly advertise?: Address;
  /**
   * Where its cluster knows the node, where `advertise` or `listen` say otherwise: it keeps that
   * address if it is reached there.
   */
  readonly knownAs?: Address;
  /**
   * Where members may be if they are not at the addresses that the cluster knows: with an id one
   * member, without one any. Whoever else answers there counts for nothing.
   */
  readonly otherAddresses?: readonly { readonly id?: NodeId; readonly address: Address }[];
  /**
   * Encryption: each side of a connection proves who it is. A node's certificate has the common
   * name `node-N`, or is valid for the host of its address. Files are read again where they change.
   * Plain unless given.
   */
  readonly tls?: TlsSource | undefined;
  /**
   * With `tls`: takes connections without it too, and dials so where the other side has none: for a
   * cluster that is being moved to TLS, node by node.
   */
  readonly tlsOptional?: boolean;
  /**
   * Says that nobody else reaches the network: without `tls`, a node that listens for other
   * machines logs a warning unless this is true.
   */
  readonly insecure?: boolean;
  /**
   * Where to answer programs that speak the v3 API of etcd, as HTTP/2 and JSON; nowhere unless
   * given. Only with the key-value store. Certificates and rules hold as on the node's own port.
   */
  readonly etcd?: EtcdOptions | undefined;
  /** A name for people; nodes with another name do not join each other. */
  readonly clusterName?: string;
  /** How the node comes to its cluster; one that has a cluster keeps that. */
  readonly formation: ClusterFormation;
  /**
   * Whether the node joins as the cluster's witness: a vote without a state machine, so that two
   * servers outlive the loss of one. Its data directory stays a witness's; `stateMachine` is not
   * used, and requests go to the servers.
   */
  readonly witness?: boolean;
  /**
   * What the commands are for; the key-value store unless given. It serves one node at a time; one
   * that has served before begins anew.
   */
  readonly stateMachine?: StateMachine;
  /**
   * Lease reads; off unless given. With them on, a node promises its leader to elect nobody for an
   * election timeout after each message, and a leader with the promises of a quorum answers reads
   * of the consistency `lease` without a message. They are linearizable as long as no clock runs a
   * tenth faster than another. A node that starts keeps what it promised before, also where its
   * `electionTimeoutMs` is shorter now or lease reads are off.
   */
  readonly leaseReads?: boolean;
  /**
   * Keeps the cluster from the next format of its data, so that the nodes can go back to the
   * program that ran before; off unless given. It gets that format once every node reads it and
   * none holds it back, and then older programs can neither open the data nor take part.
   */
  readonly holdFormat?: boolean;
  /**
   * Keeps the cluster from the next version of its state machine, so that the release can be
   * undone; off unless given. See `VersionedStateMachine`.
   */
  readonly holdVersion?: boolean;
  /** The size that the files of the log grow to, in bytes; the first has a sixteenth of it. */
  readonly segmentBytes?: number;
  /**
   * With so many bytes under way to a peer that it has not received, large messages and entries go
   * on a second connection, so that heartbeats do not wait for them; UNRECEIVED_BYTES_MAX unless
   * given.
   */
  readonly unreceivedBytesMax?: number;
  /**
   * The most bytes of the black box, in which the node keeps what `raft incident save` collects:
   * 4 MiB unless given, at least 256 KiB, or 0 for none.
   */
  readonly blackBoxBytes?: number;
  /** Keeps the black box in the data directory too, so that it outlasts a crash; off by default. */
  readonly savesBlackBox?: boolean;
  /**
   * Brings a log of the application's own; one in files of the data directory unless given.
   *
   * It is called at each start, while nobody else can use the data directory, and must bring back
   * the log of the last time: a node whose log is gone is refused. Commands that look at a stopped
   * node, such as `raft log verify`, know files alone.
   */
  readonly openLog?: (directory: DataDirectory) => Promise<Log>;
  /** Brings the place of term and vote; the same holds as for `openLog`. */
  readonly openHardState?: (directory: DataDirectory) => Promise<HardStateStore>;
  /** Brings the place of the snapshots; the same holds as for `openLog`. */
  readonly openSnapshots?: (directory: DataDirectory) => Promise<ObjectStore>;
  /**
   * Takes log lines. Unless given there are none, and the console is told what ends the node, what
   * a listener throws, the first alarm, and the first warning of other code.
   */
  readonly logger?: Logger;
  /**
   * The version that the node tells its peers and clients. With a state machine that says no
   * `machineVersions` it stands for the code: the node warns where another one has written its log,
   * or runs on a peer.
   */
  readonly version?: string;
}

/**
 * Options that name a state machine.
 *
 * @ignore
 * @deprecated {@linkcode NodeOptions} are the same, with the key-value store unless it is given.
 */
export interface RaftOptions extends NodeOptions {
  /** What the commands are for. */
  readonly stateMachine: StateMachine;
}

/** The options of `Raft.start`: {@linkcode NodeOptions}, of which `listen` may be left out. */
export interface StartOptions extends Omit<NodeOptions, "listen"> {
  /**
   * Where to listen, as `HOST:PORT` or in its two parts; port 0 is one that the system chooses.
   * Unless given it is the address that `formation.peers` has for this node.
   */
  readonly listen?: Address | NodeOptions["listen"];
}
