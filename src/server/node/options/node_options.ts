/**
 * The options that a node is started with. They are checked before anything is opened: a typo in
 * `formation.kind` would found a cluster of its own on each node, and a pause that is no number
 * ends no election.
 *
 * @module
 */
import { splitAtPort } from "../../../base/address.ts";
import {
  checkAddress,
  checkList,
  checkMethods,
  checkNames,
  checkNumber,
  checkObject,
  checkText,
  checkWord,
  invalid,
  type KnownOptions,
  type NumberRange,
} from "../../../base/checks.ts";
import { knownOptions, tellOfTls } from "../../../client/known_options.ts";
import type { Tracer } from "../../../core/consensus/tracing.ts";
import type { NodeSettings } from "../../../core/driver/driver_options.ts";
import { InvalidRequestError } from "../../../base/errors.ts";
import {
  BLACK_BOX_BYTES_MAX,
  BLACK_BOX_BYTES_MIN,
  ELECTION_TIMEOUT_MS_DEFAULT,
  ELECTION_TIMEOUT_MS_MAX,
  ENTRY_BYTES_MAX,
  ETCD_WATCH_PROGRESS_MS,
  ETCD_WATCH_PROGRESS_MS_MIN,
  HEARTBEAT_MS_DEFAULT,
  MACHINE_VERSION_MAX,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  SEGMENT_BYTES_STEP,
} from "../../../base/limits.ts";
import type { LogFields, Logger } from "../../../core/observability/logger.ts";
import type { BackupReadings } from "../../../core/observability/node_readings.ts";
import type { ProcessUsage } from "../../../base/runtime/process.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { KeyValueStore } from "../../../core/state_machine/key_value/key_value_store.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import { versionsOf } from "../../../core/state_machine/versioned_state_machine.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { HardStateStore } from "../../../core/storage/directory/hard_state_store.ts";
import type { Log } from "../../../core/storage/log/log.ts";
import type { ObjectStore } from "../../../core/storage/snapshots/object_store.ts";
import type { SnapshotReader } from "../../../core/storage/snapshots/snapshot_store.ts";
import { checkTlsSource, type TlsSource } from "../../../core/transport/credentials.ts";
import type { GreetedConnection } from "../../../core/transport/transport.ts";
import {
  type Address,
  type Code,
  type Configuration,
  type Format,
  FORMAT_MAX,
  FORMAT_MIN,
  MACHINE_VERSION_MIN,
  type NodeId,
} from "../../../base/types.ts";
import type { Hello, MachineWord } from "../../../core/wire/messages/hello.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import type { ConnectionBounds } from "../port/connection_limits.ts";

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

/** How a node is started: the options of `Raft.start`. */
export interface NodeOptions extends NodeSettings, ConnectionBounds {
  /** The world around the node; that of the runtime at hand unless given. */
  readonly runtime?: Runtime;
  /**
   * The memory and the processor time that its process takes; it cannot tell unless given.
   *
   * @ignore
   */
  readonly usage?: () => ProcessUsage;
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
  /**
   * The newest format that this node reads; what this program reads unless given. A smaller one
   * makes it behave like an older program, for tests of upgrades.
   *
   * @ignore
   */
  readonly formatMax?: number;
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
    readonly named: NonNullable<NodeOptions["otherAddresses"]>;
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

/**
 * The options with the address to listen on in its parts.
 *
 * @throws {InvalidRequestError} If there is none, or it cannot be meant.
 */
export function withListen(options: StartOptions): NodeOptions {
  checkObject("the options", options);
  const { listen, formation, nodeId } = options;
  if (typeof listen === "object") return options as NodeOptions;
  checkNumber("nodeId", nodeId, { min: 1, isInteger: true });
  checkFormation(formation);
  const peers = formation.kind === "peers" ? formation.peers : [];
  const address = listen ?? peers.find(({ id }) => id === nodeId)?.address;
  const parts = typeof address === "string" ? splitAtPort(address) : null;
  if (parts !== null) return { ...options, listen: { host: parts.host, port: parts.port } };
  throw invalid("listen", address, `HOST:PORT, or node ${nodeId} in formation.peers`);
}

/** How long a node waits for what. */
export interface RaftTiming {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly leaseReads: boolean;
}

/** The newest format that a node with these options reads. */
export function formatMaxOf({ formatMax }: Pick<NodeOptions, "formatMax">): Format {
  return formatMax ?? FORMAT_MAX;
}

/** What a node with these options says that it can read and apply, and what it holds back. */
export function programWordOf(
  options: Pick<
    NodeOptions,
    "witness" | "formatMax" | "holdFormat" | "holdVersion" | "stateMachine"
  >,
): Pick<Hello, "formatMax" | "holdsFormat"> & MachineWord {
  if (options.witness === true) {
    // It stores the entries of any version.
    const machineVersions = { oldest: MACHINE_VERSION_MIN, newest: MACHINE_VERSION_MAX };
    return {
      formatMax: formatMaxOf(options),
      holdsFormat: options.holdFormat ?? false,
      machineVersions,
    };
  }
  const machineVersions = versionsOf(options.stateMachine);
  return {
    formatMax: formatMaxOf(options),
    holdsFormat: options.holdFormat ?? false,
    ...(machineVersions && { machineVersions }),
    ...(options.holdVersion === true && { holdsVersion: true }),
  };
}

/** The timing that the options mean. */
export function timingOf(options: NodeOptions): RaftTiming {
  return {
    heartbeatMs: options.heartbeatMs ?? HEARTBEAT_MS_DEFAULT,
    electionTimeoutMs: options.electionTimeoutMs ?? ELECTION_TIMEOUT_MS_DEFAULT,
    leaseReads: options.leaseReads ?? false,
  };
}

/**
 * How many heartbeats a follower at rest is sent for each that it answers: two, where the leader
 * still hears it three times in an election timeout.
 */
export function heartbeatsPerAnswerOf({ heartbeatMs, electionTimeoutMs }: RaftTiming): number {
  return electionTimeoutMs >= 6 * heartbeatMs ? 2 : 1;
}

const PORT_MAX = 65_535;
const MACHINE_METHODS = ["apply", "query", "takeSnapshot", "restoreSnapshot"];
const LOGGER_METHODS = ["debug", "info", "warn", "error"];
const OPENERS = ["openLog", "openHardState", "openSnapshots"] as const;

/** The options that are numbers and may be left out. */
type NumberOption = {
  [Name in keyof NodeOptions]-?: NonNullable<NodeOptions[Name]> extends number ? Name : never;
}[Exclude<keyof NodeOptions, "nodeId">];

const COUNT: NumberRange = { min: 1, isInteger: true };

/** What each of them may be: the compiler asks for that of a new one. */
const RANGES: Readonly<Record<NumberOption, NumberRange>> = {
  heartbeatMs: { min: 1, max: ELECTION_TIMEOUT_MS_MAX },
  electionTimeoutMs: { min: 1, max: ELECTION_TIMEOUT_MS_MAX },
  segmentBytes: { min: SEGMENT_BYTES_MIN, max: SEGMENT_BYTES_MAX, isInteger: true },
  connectionsMax: COUNT,
  connectionsPerAddress: COUNT,
  watchesPerClient: COUNT,
  sessionsPerClient: COUNT,
  leasesPerClient: COUNT,
  snapshotEvery: { min: 1 },
  snapshotBytes: { min: 1 },
  trailingEntries: { min: 0 },
  trailingBytes: { min: 0 },
  rehearsalBytes: { min: 0 },
  witnessStoreBytes: { min: 1 },
  appendBytesMax: { min: 1 },
  tailCacheBytesMax: { min: 0 },
  unreceivedBytesMax: { min: 0 },
  blackBoxBytes: { min: 0, max: BLACK_BOX_BYTES_MAX, isInteger: true },
  formatMax: { min: FORMAT_MIN, isInteger: true },
};

/** The other options: the compiler asks for a new one. */
const OTHERS: Readonly<Record<Exclude<keyof NodeOptions, NumberOption>, true>> = {
  runtime: true,
  usage: true,
  nodeId: true,
  dataPath: true,
  listen: true,
  advertise: true,
  knownAs: true,
  otherAddresses: true,
  tls: true,
  tlsOptional: true,
  insecure: true,
  etcd: true,
  clusterName: true,
  formation: true,
  witness: true,
  stateMachine: true,
  leaseReads: true,
  holdFormat: true,
  holdVersion: true,
  savesBlackBox: true,
  openLog: true,
  openHardState: true,
  openSnapshots: true,
  logger: true,
  version: true,
  code: true,
  commandLine: true,
  found: true,
  isLeaving: true,
  earlierEvents: true,
  backups: true,
  serveClient: true,
  tracer: true,
  stopping: true,
  observer: true,
};

const START = knownOptions("Raft.start", {
  names: [...Object.keys(OTHERS), ...Object.keys(RANGES), "port"],
});
const ETCD = knownOptions("etcd", {
  names: [
    "host",
    "port",
    "watchProgressMs",
    "maxRequestBytes",
    "missedBytesMax",
    "usage",
  ] satisfies (keyof EtcdOptions)[],
});
const LISTEN = knownOptions("listen", { names: ["host", "port"] });
const PEER = knownOptions("a peer", { names: ["id", "address"] });
const FORMATIONS: Readonly<Record<ClusterFormation["kind"], KnownOptions>> = {
  bootstrap: knownOptions('formation "bootstrap"', { names: ["kind"] }),
  peers: knownOptions('formation "peers"', { names: ["kind", "peers"] }),
  join: knownOptions('formation "join"', { names: ["kind", "endpoints", "learner"] }),
  existing: knownOptions('formation "existing"', { names: ["kind"] }),
};

/**
 * Warns of options that a program gives and no node takes.
 *
 * @throws {InvalidRequestError} If they are no object.
 */
export function checkStartNames(options: Pick<NodeOptions, "etcd">): void {
  checkNames(options, START);
  if (typeof options.etcd === "object") checkNames(options.etcd ?? {}, ETCD);
}

/**
 * Refuses options that cannot be meant.
 *
 * @throws {InvalidRequestError} If there is one; the message names it.
 */
export function checkNodeOptions(options: NodeOptions): void {
  const { nodeId, dataPath, listen, advertise, clusterName, version } = options;
  checkNumber("nodeId", nodeId, { min: 1, isInteger: true });
  checkText("dataPath", dataPath);
  if (dataPath === "") throw invalid("dataPath", dataPath, "the path of a directory");
  checkText("listen.host", listen?.host);
  checkNumber("listen.port", listen.port, { min: 0, max: PORT_MAX, isInteger: true });
  // Who lets the system choose the port, for a node that nobody else dials, may say so here too.
  const isChosen = listen.port === 0 && String(advertise).endsWith(":0");
  if (advertise !== undefined && !isChosen) checkAddress("advertise", advertise);
  if (clusterName !== undefined) checkText("clusterName", clusterName);
  if (version !== undefined) checkText("version", version);
  checkNames(listen, LISTEN);
  if (options.tls !== undefined) {
    checkTlsSource(options.tls);
    tellOfTls(options.tls);
  }
  if (options.etcd !== undefined) checkEtcd(options);
  checkFormation(options.formation);
  checkNumbers(options);
  for (const other of options.otherAddresses ?? []) {
    checkObject("otherAddresses", other, 'objects such as { address: "10.0.0.1:7238" }');
    checkNames(other, PEER);
    const { id = 1, address } = other;
    checkNumber("an id of otherAddresses", id, { min: 1, isInteger: true });
    checkAddress("an address of otherAddresses", address);
  }
  const { stateMachine, logger } = options;
  if (stateMachine !== undefined) checkMethods("stateMachine", stateMachine, MACHINE_METHODS);
  versionsOf(stateMachine);
  if (logger !== undefined) checkMethods("logger", logger, LOGGER_METHODS);
  const given = OPENERS.filter((name) => options[name] !== undefined);
  checkMethods("the options", options, given);
}

function checkEtcd({ etcd, stateMachine }: NodeOptions): void {
  checkObject("etcd", etcd, 'an object such as { host: "127.0.0.1", port: 2379 }');
  checkText("etcd.host", etcd?.host);
  checkNumber("etcd.port", etcd?.port, { min: 0, max: PORT_MAX, isInteger: true });
  const { watchProgressMs = ETCD_WATCH_PROGRESS_MS, maxRequestBytes = ENTRY_BYTES_MAX } = etcd!;
  checkNumber("etcd.watchProgressMs", watchProgressMs, { min: ETCD_WATCH_PROGRESS_MS_MIN });
  checkNumber("etcd.maxRequestBytes", maxRequestBytes, { min: 1, max: ENTRY_BYTES_MAX });
  if (stateMachine === undefined || stateMachine instanceof KeyValueStore) return;
  throw new InvalidRequestError(
    "Cannot serve etcd's API with this state machine: the API requires the built-in " +
      "key-value store",
  );
}

function checkFormation(formation: ClusterFormation): void {
  checkObject("formation", formation, 'an object such as { kind: "bootstrap" }');
  checkWord("formation.kind", formation.kind, ["bootstrap", "peers", "join", "existing"]);
  checkNames(formation, FORMATIONS[formation.kind]);
  if (formation.kind === "join") {
    checkList("formation.endpoints", formation.endpoints);
    for (const endpoint of formation.endpoints) checkAddress("formation.endpoints", endpoint);
  }
  if (formation.kind !== "peers") return;
  const { peers } = formation;
  checkList("formation.peers", peers);
  for (const peer of peers) {
    checkObject("a peer", peer, 'an object such as { id: 1, address: "10.0.0.1:7238" }');
    checkNames(peer, PEER);
    const { id, address } = peer;
    checkNumber("the id of a peer", id, { min: 1, isInteger: true });
    checkAddress("the address of a peer", address);
  }
  const twice = peers.find(({ id }, at) => peers.findIndex((peer) => peer.id === id) !== at);
  if (twice === undefined) return;
  throw new InvalidRequestError(`Cannot use formation.peers: node ${twice.id} is listed twice`);
}

function checkNumbers(options: NodeOptions): void {
  const numbers = { ...options, ...timingOf(options) };
  for (const [name, range] of Object.entries(RANGES)) {
    const value = numbers[name as NumberOption];
    if (value !== undefined) checkNumber(name, value, range);
  }
  const { segmentBytes = SEGMENT_BYTES_STEP, heartbeatMs, electionTimeoutMs } = numbers;
  if (segmentBytes % SEGMENT_BYTES_STEP !== 0) {
    throw new InvalidRequestError(
      `Cannot use segmentBytes ${segmentBytes}: expected a multiple of ${SEGMENT_BYTES_STEP}`,
    );
  }
  const { blackBoxBytes = 0 } = options;
  if (blackBoxBytes > 0 && blackBoxBytes < BLACK_BOX_BYTES_MIN) {
    throw invalid(
      "blackBoxBytes",
      blackBoxBytes,
      `at least ${BLACK_BOX_BYTES_MIN}, or 0 to disable the flight recorder`,
    );
  }
  if (electionTimeoutMs > heartbeatMs) return;
  throw new InvalidRequestError(
    `Cannot use electionTimeoutMs ${electionTimeoutMs} with heartbeatMs ${heartbeatMs}: the ` +
      "election timeout must be several times the heartbeat interval",
  );
}
