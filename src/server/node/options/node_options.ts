/**
 * The options with which an application starts a node.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, LeaderPriority, NodeId } from "../../../base/types.ts";
import type { NodeSettings } from "../../../core/driver/driver_options.ts";
import type { Logger } from "../../../base/logger.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { HardStateStore } from "../../../core/storage/directory/hard_state_store.ts";
import type { Log } from "../../../core/storage/log/log.ts";
import type { ObjectStore } from "../../../core/storage/snapshots/object_store.ts";
import type { TlsSource } from "../../../wire/security/credentials.ts";
import type { ConnectionBounds } from "../port/connection_limits.ts";
import type { NodeWiring } from "./node_wiring.ts";

/**
 * How a node with an empty data directory creates or joins a cluster.
 *
 * A node whose data directory already belongs to a cluster stays in that cluster and starts
 * immediately. If the nodes that are named here belong to another cluster, the node reports that in
 * its log and in its status notes. It stops with a `DeniedError` instead if it is the only member
 * of its cluster and has never stored a key (or, with your own state machine, has never applied a
 * command).
 */
export type ClusterFormation =
  /** Creates a new cluster with this node as its only member. */
  | { readonly kind: "bootstrap" }
  /**
   * Creates a new cluster from the listed nodes, which must include this node. The cluster starts
   * after all of them have connected once.
   */
  | {
    readonly kind: "peers";
    readonly peers: readonly { readonly id: NodeId; readonly address: Address }[];
  }
  /**
   * Joins an existing cluster through the members at `endpoints`. The node joins as a learner and
   * becomes a voter after it has caught up. If `learner` is true, it stays a learner.
   */
  | {
    readonly kind: "join";
    readonly endpoints: readonly Address[];
    readonly learner: boolean;
  }
  /** Requires a data directory that already belongs to a cluster. */
  | { readonly kind: "existing" };

/** The options for serving the HTTP API. */
export interface ApiOptions {
  /** The host name or IP address to listen on. Use `0.0.0.0` or `::` for all interfaces. */
  readonly host: string;
  /** The port, from 1 to 65535. With 0, the operating system chooses a free port. */
  readonly port: number;
  /**
   * Additional host names that clients without TLS may use in a URL, such as the name of a load
   * balancer. IP addresses, `localhost`, `host` and the host names of the members are always
   * allowed. Other names are rejected, to prevent DNS rebinding. A node with a cluster secret also
   * lists these hosts in its certificate, so add a floating IPv4 or IPv6 address here too.
   */
  readonly allowedHosts?: readonly string[] | undefined;
  /**
   * Accepts the bearer tokens of `raft tls token` in place of a client certificate. Requires `tls`.
   * Default: true with a cluster secret, and otherwise false.
   */
  readonly tokens?: boolean | undefined;
}

/** The options for serving the etcd v3 API. */
export interface EtcdOptions {
  /** The host name or IP address to listen on. Use `0.0.0.0` or `::` for all interfaces. */
  readonly host: string;
  /** The port, from 1 to 65535. With 0, the operating system chooses a free port. */
  readonly port: number;
  /** Like {@linkcode ApiOptions.allowedHosts}. Names are checked only if `host` is loopback. */
  readonly allowedHosts?: readonly string[] | undefined;
  /**
   * The interval between progress notifications on an idle watch that requests them, in
   * milliseconds. Default: 600,000 (10 minutes).
   */
  readonly watchProgressMs?: number;
  /**
   * The maximum size of a write request, in bytes. Default: 9,437,184 (9 MiB), which is also the
   * size limit of a log entry.
   */
  readonly maxRequestBytes?: number;
  /**
   * The size in bytes of the buffer that all watches share for missed changes.
   *
   * @ignore
   */
  readonly missedBytesMax?: number;
}

/** The options of a node, as passed to `Raft.start`. */
export interface NodeOptions extends NodeSettings, ConnectionBounds, NodeWiring {
  /**
   * Provides the network, file system, clock and random numbers. Default: the implementation for
   * the current JavaScript runtime.
   */
  readonly runtime?: Runtime;
  /**
   * The id of this node: a positive integer that is unique in the cluster. It cannot change after
   * the data directory is created.
   */
  readonly nodeId: NodeId;
  /**
   * The path of the data directory, which is created if it does not exist. A relative path is
   * resolved against the working directory on every access. Use an absolute path if your
   * application changes its working directory.
   */
  readonly dataPath: string;
  /** The host and port to listen on. */
  readonly listen: { readonly host: string; readonly port: number };
  /** The address at which peers and clients reach this node. Default: the `listen` address. */
  readonly advertise?: Address;
  /**
   * The address that the cluster has registered for this node, if it differs from `advertise` or
   * `listen`. The node keeps using this address if it is still reachable there.
   */
  readonly knownAs?: Address;
  /**
   * Alternative addresses to try if a member is unreachable at its registered address. An entry
   * with an `id` applies to that member, and an entry without one applies to every member. If a
   * different node responds at such an address, it is ignored.
   */
  readonly otherAddresses?: readonly { readonly id?: NodeId; readonly address: Address }[];
  /**
   * Enables mutual TLS, usually with `{ secret }` or `{ secretFile }`. A certificate from your own
   * CA must have the common name `node-N`, where N is the node id, or be valid for the host in its
   * address. Files are reloaded when they change. Default: no encryption.
   */
  readonly tls?: TlsSource | undefined;
  /**
   * If true, a node with `tls` also accepts unencrypted connections, and connects without TLS to
   * peers that do not use it. Use this to migrate a cluster to TLS one node at a time. On a
   * network address, it requires `insecure`.
   */
  readonly tlsOptional?: boolean;
  /**
   * Allows a node without `tls`, or with `tlsOptional`, to listen on an address other than loopback.
   * Anyone who can reach that address then has full access. On Linux, it also admits the other
   * users of the machine. It has no effect on a node that requires TLS.
   */
  readonly insecure?: boolean;
  /**
   * Serves the HTTP API on a separate port. The same certificates, access rules and limits apply as
   * on the node's main port. Default: disabled.
   */
  readonly api?: ApiOptions | undefined;
  /**
   * Serves the etcd v3 API, over HTTP/2 and JSON, on a separate port. Requires the built-in
   * key-value store. The same certificates and access rules apply as on the node's main port.
   * Default: disabled.
   */
  readonly etcd?: EtcdOptions | undefined;
  /**
   * A human-readable name for the cluster. Nodes with different cluster names do not join each
   * other.
   */
  readonly clusterName?: string;
  /** How the node creates or joins its cluster, unless it already belongs to one. */
  readonly formation: ClusterFormation;
  /**
   * If true, the node joins as the cluster's witness. A witness votes but has no state machine,
   * which lets a cluster with two servers survive the loss of one. It ignores `stateMachine`, and
   * requests go to the servers. Its data directory can never be used for a server.
   */
  readonly witness?: boolean;
  /**
   * The state machine that applies the commands. Default: the built-in key-value store. An instance
   * can be used by only one node at a time. If an earlier node has used the instance, its state is
   * reset.
   */
  readonly stateMachine?: StateMachine;
  /**
   * Enables lease reads. Default: false.
   *
   * After each message from the leader, the node promises not to elect another leader for one
   * election timeout. A leader with such promises from a quorum serves reads with the consistency
   * `lease` without contacting the other nodes. These reads are linearizable as long as no clock
   * runs 10% faster than another.
   *
   * A restarted node honors its earlier promises, even if its `electionTimeoutMs` is now shorter or
   * lease reads are now disabled.
   */
  readonly leaseReads?: boolean;
  /**
   * This server's preference for leadership. Default: `"normal"`.
   *
   * In a healthy cluster, the leader transfers leadership to a voting server with a higher priority.
   * It first waits for open transactions and imports. Elections ignore the priority, so a failover
   * is never slower, and a `low` server can lead. A witness ignores this option.
   */
  readonly leaderPriority?: LeaderPriority | undefined;
  /**
   * Postpones the upgrade of the cluster's data format, so that you can still roll back to the
   * previous release. Default: false.
   *
   * The cluster upgrades the format after every node supports the new format and no node has this
   * option. After that, older releases can neither open the data nor run as members.
   */
  readonly holdFormat?: boolean;
  /**
   * Postpones the upgrade of the cluster's state machine version, so that you can still roll back
   * your release. Default: false. See `VersionedStateMachine`.
   */
  readonly holdVersion?: boolean;
  /**
   * If true, this node starts no effects of a typed state machine while it is the leader. Use this
   * for a copy of production data. Default: false.
   *
   * Commands and timers still run, and the effects that they request stay pending. The pause is not
   * stored: the effects start as soon as a node without this option is the leader.
   */
  readonly pauseEffects?: boolean;
  /**
   * Accepts that a typed state machine replays its log with another result than in the first run.
   * The value is the log index that the stuck node reports. It accepts no difference at a later
   * index. This option implies `pauseEffects`. Default: none.
   *
   * The new state can contradict results that clients have received, and finished effects can be
   * pending again with new ids. Check the state, and then restart the node without this option.
   */
  readonly acceptReplay?: number | undefined;
  /**
   * Runs a development server, whose state survives edits to the state machine. Default: false.
   *
   * `stop()` takes a snapshot, so edited handlers apply only to later commands. New top-level fields
   * of a typed state machine get their initial values. The node admits no other member. It needs a
   * data directory of its own, which then starts only with this option.
   */
  readonly dev?: boolean | undefined;
  /**
   * The time limit for each command, query or schema of a typed state machine, in milliseconds.
   * Migrations have no limit. 0 disables it. Default: 30,000.
   *
   * A query that exceeds the limit fails. A command that exceeds it leaves the node stuck.
   */
  readonly handlerTimeoutMs?: number;
  /**
   * The size of a log segment file, in bytes. The first segment has one sixteenth of this size.
   * Default: 16 MiB.
   */
  readonly segmentBytes?: number;
  /**
   * The number of bytes in flight to a peer above which large messages and entries use a second
   * connection, so that they do not delay heartbeats. Default: 256 KiB.
   */
  readonly unreceivedBytesMax?: number;
  /**
   * The size limit of the flight recorder, in bytes. It records the recent Raft activity that `raft
   * incident save` collects. Must be at least 256 KiB, or 0 to disable it. Default: 4 MiB.
   */
  readonly blackBoxBytes?: number;
  /**
   * If true, the flight recorder is also written to the data directory, so that it survives a
   * crash. Default: false.
   */
  readonly savesBlackBox?: boolean;
  /**
   * Opens your own implementation of the Raft log. Default: the log is stored in files in the data
   * directory.
   *
   * The function is called at every start, while the data directory is locked. It must return the
   * log from the previous run, because a node whose log is missing refuses to start. Commands that
   * inspect a stopped node, such as `raft log verify`, support only the default files.
   */
  readonly openLog?: (directory: DataDirectory) => Promise<Log>;
  /** Opens your own store for the current term and vote. The rules for `openLog` apply. */
  readonly openHardState?: (directory: DataDirectory) => Promise<HardStateStore>;
  /** Opens your own store for snapshots. The rules for `openLog` apply. */
  readonly openSnapshots?: (directory: DataDirectory) => Promise<ObjectStore>;
  /**
   * Receives the node's log messages. By default nothing is logged, except that the following go to
   * the console: an error that stops the node, an exception from a listener, the first alarm, and
   * the first warning that the state machine code differs.
   */
  readonly logger?: Logger;
  /**
   * The version string that the node reports to peers and clients. If the state machine declares no
   * `machineVersions`, this string also identifies its code. The node then warns if a different
   * version wrote its log or runs on a peer.
   */
  readonly version?: string;
}

/**
 * Node options with a required state machine.
 *
 * @ignore
 */
export interface RaftOptions extends NodeOptions {
  /** The state machine that applies the commands. */
  readonly stateMachine: StateMachine;
}

/**
 * The options of `Raft.start`: {@linkcode NodeOptions}, except that `listen` is optional and may be
 * a string.
 */
export interface StartOptions extends Omit<NodeOptions, "listen"> {
  /**
   * The address to listen on, as `HOST:PORT` or as an object. With port 0, the operating system
   * chooses a free port. Default: this node's address in `formation.peers`.
   */
  readonly listen?: Address | NodeOptions["listen"];
}
