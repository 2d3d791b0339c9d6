/**
 * The options of `Raft.start` that go beyond a single run of a node: discovery, self-repair,
 * backups, monitoring and shutdown.
 *
 * @module
 */
import type { Address } from "../../base/types.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type { NodeOverrides } from "../autopilot/autopilot_options.ts";
import type { BackupLocation } from "../backup/backup_location.ts";
import type { NodeOptions, StartOptions } from "../node/options/node_options.ts";
import type { RaftMonitor } from "./raft_monitor.ts";

/** Returns a new state machine in its initial state. A definition is such a function. */
export type StateMachineFactory = () => StateMachine | Promise<StateMachine>;

/** The options that `Raft.start` accepts for every node, also on a shared port. */
export interface LifecycleOptions {
  /**
   * The state machine, or a function that creates one, such as the result of `defineStateMachine`.
   * Default: the built-in key-value store.
   *
   * `discovery` and `selfRepair` require a function, because they can restart the node with an
   * empty data directory. The function is called once for each start.
   */
  readonly stateMachine?: StateMachine | StateMachineFactory | undefined;
  /** Serves the metrics and probes of this node, also while `Raft.start` is still waiting. */
  readonly monitor?: RaftMonitor | undefined;
  /**
   * If true, `stop` first removes the node from its cluster, and a spare takes over its vote. Use
   * this if the data directory does not survive a restart. A node that cannot leave safely logs the
   * reason and stops as a member. Default: false.
   */
  readonly leaveOnStop?: boolean | undefined;
  /**
   * Aborting this signal stops the node, as `stop` does. If `Raft.start` has not resolved yet, it
   * rejects with an `AbortedError`.
   */
  readonly signal?: AbortSignal | undefined;
}

/** How the nodes find each other, and how many of them vote. */
export interface DiscoveryOptions {
  /**
   * A DNS name that resolves to all nodes, a list of `HOST[:PORT]`, or the path of a file with such
   * a list. A path must contain a slash. The default port is the port in `listen`.
   */
  readonly find: string | readonly string[];
  /**
   * The number of voters to maintain. Further nodes become spares (standby nodes without a vote),
   * and a spare automatically replaces a failed voter. Default: no automatic replacement.
   */
  readonly voters?: number | undefined;
  /**
   * The number of empty nodes that bootstrap the cluster together. With 0, this node only joins an
   * existing cluster. Default: `voters`.
   */
  readonly expect?: number | undefined;
  /**
   * How long a member may be unreachable before it is replaced, in milliseconds. Requires `voters`.
   * Default: 5 minutes.
   */
  readonly replaceAfterMs?: number | undefined;
  /** If true, the node joins as a learner and never votes. Default: false. */
  readonly learner?: boolean | undefined;
  /**
   * For a witness: how long its servers must be unreachable before it joins a cluster that was
   * restored from theirs, in milliseconds. Default: `backup.restoreAfterMs`, or 5 minutes.
   */
  readonly restoreAfterMs?: number | undefined;
}

/** Scheduled backups, and what a cluster does if all of its data directories are empty. */
export interface BackupOptions extends BackupLocation {
  /** The interval between backups, in milliseconds. The leader writes them. Default: 1 hour. */
  readonly everyMs?: number | undefined;
  /**
   * The retention. `"24h,7d,4w"` keeps all backups for 24 hours, one per day for 7 days, and one per
   * week for 4 weeks. Default: keep all.
   */
  readonly keep?: string | undefined;
  /** How long to keep archived changes, in milliseconds. 0 archives none. Default: 7 days. */
  readonly archiveKeepMs?: number | undefined;
  /**
   * Makes a key-value cluster archive its changes between backups, as a SQL cluster does. The
   * archive also retains deleted values. Other state machines refuse this option. Default: false.
   */
  readonly archiveKeys?: boolean | undefined;
  /**
   * With `"latest"`, empty nodes that find no running cluster restore the latest backup and its
   * archive. Later writes are lost. Default: no automatic restore.
   */
  readonly restore?: "latest" | undefined;
  /**
   * With `restore`, allows an empty cluster if the destination has no backup. Without `restore`,
   * allows an empty cluster although the destination has backups. Default: false.
   */
  readonly allowNew?: boolean | undefined;
  /**
   * How long to wait for unreachable former members before a cluster is restored or created, in
   * milliseconds. Default: 5 minutes.
   */
  readonly restoreAfterMs?: number | undefined;
  /**
   * Starts a restore drill: empty nodes restore the latest backup of the cluster with this name,
   * which must differ from `clusterName`. The drill never contacts that cluster, and writes nothing
   * to the destination. `restore` and `allowNew` have no effect. Default: no drill.
   */
  readonly restoreFrom?: string | undefined;
}

/** The options of `Raft.start` for a node whose id you assign. */
export interface FixedIdOptions extends Omit<StartOptions, "stateMachine">, LifecycleOptions {
  /**
   * If true, a node with a corrupt data directory quarantines its files and restarts with data from
   * the other nodes, at most once a day. Default: false.
   */
  readonly selfRepair?: boolean | undefined;
  /** Enables scheduled backups. Pass the same value on every node. Requires `clusterName`. */
  readonly backup?: BackupOptions | undefined;
  /**
   * Called with the reason whenever discovery, a restore or a repair delays the start of the node.
   * Called with null when the node starts.
   */
  readonly onWait?: ((reason: string | null) => void) | undefined;
  /**
   * The hooks of `raft start`.
   *
   * @ignore
   */
  readonly cli?: CliHooks;
}

/** The options of `Raft.start` for a node that finds its cluster and gets its id from it. */
export interface DiscoveryStartOptions
  extends Omit<FixedIdOptions, "nodeId" | "formation" | "listen" | "knownAs"> {
  /** Enables discovery. Every node can then run with the same options. */
  readonly discovery: DiscoveryOptions;
  /** The address to listen on, such as `0.0.0.0:7238`. The port must not be 0. */
  readonly listen: Address | NodeOptions["listen"];
}

/**
 * The parts of a start that depend on the command line.
 *
 * @ignore
 */
export interface CliHooks {
  /** The command line without `--restore-after`, for advice to the operator. */
  readonly startCommand: string;
  /** Reads the file that `--find` names. */
  readonly readText: (path: string) => Promise<string>;
  /**
   * Called before each start of the node. Returns the options that the flags give for the current
   * content of the data directory, or null if the process was stopped.
   */
  readonly beforeNode: (overrides: NodeOverrides) => Promise<Partial<NodeOptions> | null>;
}
