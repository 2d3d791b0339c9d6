/**
 * The hooks through which the CLI, the autopilot and the simulator extend a node. They are not meant
 * for applications.
 *
 * @module
 */
import type { ProcessUsage } from "../../../base/runtime/process.ts";
import type { Address, Code, Configuration, NodeId } from "../../../base/types.ts";
import type { Tracer } from "../../../core/consensus/tracing.ts";
import type { LogFields, Logger } from "../../../core/observability/logger.ts";
import type { BackupReadings } from "../../../core/observability/node_readings.ts";
import type { SnapshotReader } from "../../../core/storage/snapshots/snapshot_store.ts";
import type { GreetedConnection } from "../../../core/transport/transport.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";

/**
 * The internal options of a node. `NodeOptions` inherits them because earlier releases declared them
 * there, and programs that pass them must still compile.
 *
 * @ignore
 */
export interface NodeWiring {
  /**
   * The memory and the processor time that its process takes; it cannot tell unless given.
   *
   * @ignore
   */
  readonly usage?: () => ProcessUsage;
  /**
   * The newest format that this node reads; what this program reads unless given. A smaller one
   * makes it behave like an older program, for tests of upgrades.
   *
   * @ignore
   */
  readonly formatMax?: number;
  /**
   * What stands for the code in place of `version`.
   *
   * @ignore
   */
  readonly code?: Code;
  /**
   * What `raft start` was told: the nodes that it names, also where `formation` has none as there
   * is a cluster already, and the flags that the same node would need in any other cluster.
   *
   * @ignore
   */
  readonly commandLine?: {
    readonly named: readonly { readonly id?: NodeId; readonly address: Address }[];
    readonly flags: readonly string[];
  };
  /**
   * What a node is told that finds the others by a name.
   *
   * @ignore
   */
  readonly found?: {
    /** How many voters the cluster is to have: spares get the votes that are lacking. */
    readonly voters: number;
    /** For how many milliseconds a voter is silent before it is replaced; null for never. */
    readonly replaceAfterMs: number | null;
    /** Where members were met of late that this node has no connection to. */
    readonly members: () => ReadonlyMap<NodeId, Address>;
  };
  /**
   * Whether it has asked to be removed: then that is no error.
   *
   * @ignore
   */
  readonly isLeaving?: () => boolean;
  /**
   * What has happened to its data directory before this start, for `raft events`.
   *
   * @ignore
   */
  readonly earlierEvents?: readonly {
    readonly name: string;
    readonly message: string;
    readonly fields: LogFields;
  }[];
  /**
   * Begins to look after backups; called once the node takes part, and never at a witness.
   *
   * @ignore
   */
  readonly backups?: (node: BackedUpNode) => NodeBackups;
  /**
   * Takes the connections of clients, in place of the node.
   *
   * @ignore
   */
  readonly serveClient?: (connection: GreetedConnection) => void;
  /**
   * Takes every transition of the core, for a model checker; none unless given.
   *
   * @ignore
   */
  readonly tracer?: Tracer;
  /**
   * Called when the node stops, after everything that waited was answered.
   *
   * @ignore
   */
  readonly stopping?: () => void;
}

/**
 * A server that takes part in a cluster, as whoever takes its backups sees it.
 *
 * @ignore
 */
export interface BackedUpNode {
  readonly cluster: { readonly clusterName: string; readonly clusterId: string };
  /** Its lines with the field `event` are events of the node. */
  readonly logger: Logger;
  /** Aborted when the node stops. */
  readonly stopping: AbortSignal;
  readonly leads: () => boolean;
  /** The sources of a restore or recovery. Only the node that performed it knows them. */
  readonly formerClusterIds: readonly string[];
  /** The latest configuration in the log, and its index. */
  readonly membership: () => {
    readonly index: number;
    readonly members: readonly { id: number; address: Address; isWitness: boolean }[];
  };
  /**
   * The latest configuration, and the log index since which this node has been a member. Null while
   * the node has no leader or is not in that configuration, because its log may then be outdated.
   */
  readonly confirmedMembership: () => { configuration: Configuration; sinceIndex: number } | null;
  /** Opens a snapshot with all that was acknowledged before. */
  readonly openSnapshot: () => Promise<SnapshotReader>;
}

/**
 * What a node says of its backups, in its status and its metrics.
 *
 * @ignore
 */
export interface NodeBackups {
  /** The interval between backups, in milliseconds. */
  readonly everyMs: number;
  readonly notes: readonly Note[];
  readonly readings: BackupReadings;
  /** The other clusters of this name at the backup destination that are not retired. */
  readonly otherClusters: readonly ClusterAtDestination[];
  /** Marks this cluster as retired at the backup destination. Deletes nothing. */
  retire(): Promise<void>;
}

/**
 * Another cluster of the same name that has written to the backup destination.
 *
 * @ignore
 */
export interface ClusterAtDestination {
  readonly clusterId: string;
  /** The addresses of its last recorded members. */
  readonly addresses: readonly Address[];
  /**
   * True while the destination has recent evidence that it runs at the same time as this cluster.
   * Never true after an ordinary restore.
   */
  readonly isWriting: boolean;
  readonly lastBackup: { readonly timeMs: number; readonly index: number } | null;
}
