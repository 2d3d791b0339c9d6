/**
 * A cluster of whole nodes in a simulated world: the same `Raft`, segmented log, transport and
 * key-value store as in production, each on a machine of its own.
 *
 * A node that stops by itself is started again after a while, as a service manager does it; one
 * that refuses its data after bits of it have rotted stays down until they are put right.
 *
 * @module
 */
import { AssertionError } from "../../../base/assert.ts";
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { SoftState } from "../../../core/consensus/effects.ts";
import type { Tracer } from "../../../core/consensus/tracing.ts";
import type { AlarmKind } from "../../../core/driver/observer.ts";
import { BadDataError } from "../../../base/errors.ts";
import { RemovalRecordedError } from "../../../server/node/cluster/removed_error.ts";
import type {
  ClusterFormation,
  EtcdOptions,
  NodeOptions,
} from "../../../server/node/options/node_options.ts";
import { type RunningNode, startNode } from "../../../server/library/start_node.ts";
import { silentLogger } from "../../../core/observability/logger.ts";
import { hasReasonCode } from "../../../base/reason_codes.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import { verifyDirectory } from "../../../core/storage/inspection/verify_directory.ts";
import {
  NoRoomToKeepError,
  rejoinDirectory,
} from "../../../core/storage/repair/rejoin_directory.ts";
import { NoRoomError } from "../../../core/storage/storage_errors.ts";
import {
  type Address,
  type Format,
  FORMAT_MAX,
  FORMAT_MIN,
  type NodeId,
} from "../../../base/types.ts";
import { type Alarm, alarmOf, type ToldAlarm } from "../../../core/wire/messages/node_status.ts";
import { type ObservedLog, PropertyViolation } from "../checkers/raft_properties.ts";
import { SafetyCheckers } from "../checkers/safety_checkers.ts";
import type { Prng } from "../prng.ts";
import type { CrashKind } from "../world/simulated_process.ts";
import type {
  SimulatedMachine,
  SimulatedRuntime,
  SimulatedWorld,
} from "../world/simulated_runtime.ts";
import { NodeRules } from "./node_rules.ts";
import { NodeWatch } from "./node_watch.ts";
import { SimulatedMembers } from "./simulated_members.ts";
import { TappedObserver } from "./tapped_observer.ts";
import type { Timeline } from "./timeline.ts";

/** How a cluster is made. */
export interface SimulatedClusterOptions {
  /** Where the nodes live. */
  readonly world: SimulatedWorld;
  /** How many nodes form the cluster. */
  readonly nodeCount: number;
  /** Whether the last of them is a witness, which joins the others; none is unless given. */
  readonly witness?: boolean;
  /** The room of the witness, in bytes; that of a real one unless given. */
  readonly witnessStoreBytes?: number;
  /**
   * The leader's heartbeat, in milliseconds; that of a real node unless given, as with those below.
   */
  readonly heartbeatMs?: number;
  /** The election timeout, in milliseconds. */
  readonly electionTimeoutMs?: number;
  /** The size of the files of the log. */
  readonly segmentBytes?: number;
  /** Nodes take a snapshot each time that they have applied so many entries. */
  readonly snapshotEvery?: number;
  /** How many entries that a snapshot covers stay in the log. */
  readonly trailingEntries?: number;
  /** The most bytes of entries in one message. */
  readonly appendBytesMax?: number;
  /** How many bytes of the newest entries a node keeps in memory. */
  readonly tailCacheBytesMax?: number;
  /** How many bytes may be on their way to a peer before a second connection takes the next. */
  readonly unreceivedBytesMax?: number;
  /** Whether a leader with a lease answers reads without a message. */
  readonly leaseReads?: boolean;
  /** How often a node starts as an older program, as far as its data and the others allow it. */
  readonly olderChance?: number;
  /** When somebody upgrades all older ones, in milliseconds; when they have to, unless given. */
  readonly upgradeAtMs?: number | null;
  /** Whether nodes answer etcd's API: `preloadEtcdPort` was awaited then. */
  readonly answersEtcd?: boolean;
  /** Makes the state machine of a node; the key-value store unless told otherwise. */
  readonly createMachine?: (id: NodeId) => StateMachine;
  /**
   * Whether a node holds the version back, asked behind `createMachine`; none does unless given.
   *
   * @ignore
   */
  readonly holdsVersion?: (id: NodeId) => boolean;
  /**
   * Whether it is meant that a node stops with this error, or is stuck; nothing is unless given.
   *
   * @ignore
   */
  readonly explains?: (id: NodeId, what: Error | "stuck") => boolean;
  /** States that differ are a defect also where the nodes have state machines of their own. */
  readonly mustAgree?: boolean;
  /**
   * Takes a line for each start, end and change of role; nothing unless given.
   *
   * @ignore
   */
  readonly timeline?: Timeline;
  /**
   * Takes the transitions of all cores; nothing unless given.
   *
   * @ignore
   */
  readonly tracer?: Tracer | undefined;
  /**
   * The bytes of the black box that each node keeps on its disk; none unless given.
   *
   * @ignore
   */
  readonly blackBoxBytes?: number | undefined;
}

const PORT = 7238;

/** Where nodes answer etcd's API. */
export const ETCD_PORT = 2379;

const ETCD_WATCH_PROGRESS_MS = 1_000;

/**
 * The buffer for missed watch events on nodes with an odd id. It is smaller than one large value,
 * so these nodes handle a split revision as they do under load. No run fills the default buffer.
 */
const ETCD_MISSED_BYTES_MAX = 32 * 1024;

/** How long a node that stopped by itself stays down, in milliseconds. */
const RESTART_PAUSE_MS = 500;

/** How often somebody looks whether an older node is to be upgraded, in milliseconds. */
const UPGRADE_PAUSE_MS = 1_000;

/** A byte of a file that is not as it was written. */
export interface Rot {
  readonly path: string;
  readonly offset: number;
  readonly mask: number;
  /** Whether it left a zero: it may look as if it had never been written, and so hide a loss. */
  readonly mayHide: boolean;
}

/** A node and its machine. */
export interface SimulatedNode {
  /** The id of the node. */
  readonly id: NodeId;
  /** The machine that it runs on, which survives its crashes. */
  readonly machine: SimulatedMachine;
  /** Where it keeps its data: another place after it was removed, for it must forget them. */
  dataPath: string;
  /**
   * What it does, for faults.
   *
   * @ignore
   */
  readonly watch: NodeWatch;
  /**
   * What may be done to it, for faults.
   *
   * @ignore
   */
  readonly rules: NodeRules;
  /** The node of this life, once it listens. */
  running: RunningNode | null;
  /** The node was started and neither crashed nor stopped since. */
  up: boolean;
  /** Why the node stopped by itself the last time, or null. */
  lastError: Error | null;
  /** It was removed from the cluster, and stays down until it is started anew. */
  removed: boolean;
  /**
   * What has rotted on its disk and was not put right, or null.
   *
   * @ignore
   */
  rot: Rot | null;
  /** What it has promised may be lost, and it is not a voter again. */
  lost: boolean;
  /** An operator is at work on its machine. */
  inRepair: boolean;
  /** The cluster has a format that an older program does not read: there is no way back. */
  isUpgraded: boolean;
}

/** Is told what nodes do; acts on it by events of the world only, never at once. */
export interface ClusterTap {
  /** A node appended records. */
  readonly appended?: (node: SimulatedNode) => void;
  /** A node changed role, term or leader. */
  readonly roleChanged?: (node: SimulatedNode, state: SoftState) => void;
  /** The process of a node has ended, whoever ended it. */
  readonly crashed?: (node: SimulatedNode) => void;
}

/** Nodes that form one cluster. */
export class SimulatedCluster {
  /** Its nodes, by ascending id. */
  readonly nodes: readonly SimulatedNode[];
  /** The last of the nodes where that is a witness, else null. */
  readonly witness: SimulatedNode | null;
  /** The nodes that have a state machine. */
  readonly servers: readonly SimulatedNode[];
  /**
   * Adds and removes members, for faults.
   *
   * @ignore
   */
  readonly members: SimulatedMembers;
  /** What is held against all that happens in it. */
  readonly checkers: SafetyCheckers = new SafetyCheckers();
  /** What was found wrong: broken properties, failed assertions, data that is refused unharmed. */
  readonly defects: unknown[] = [];
  /** What nodes found that compared their states. */
  readonly alarms: Alarm[] = [];
  /**
   * Those who are told what nodes do.
   *
   * @ignore
   */
  readonly taps: Set<ClusterTap> = new Set();
  readonly #options: SimulatedClusterOptions;
  /** How many directories were made beyond the first of each node. */
  #directories = 0;
  readonly #prng: Prng;

  /** Creates machines that run nothing. */
  constructor(options: SimulatedClusterOptions) {
    this.#options = options;
    this.#prng = options.world.prng.fork("programs");
    this.nodes = Array.from({ length: options.nodeCount }, (_, i) => this.#createNode(i + 1));
    this.witness = options.witness === true ? this.nodes.at(-1)! : null;
    this.servers = this.nodes.filter((node) => node !== this.witness);
    this.members = new SimulatedMembers(options.world, this);
    if (this.witness === null) return;
    const facts = { witnessId: this.witness.id, logTimeRule: this.checkers.logTimeRule };
    for (const { watch } of this.nodes) watch.witnessFacts = facts;
    this.members.lose(this.witness.id);
  }

  /** Whether reads may rest on clocks. */
  get leaseReads(): boolean {
    return this.#options.leaseReads === true;
  }

  /** The addresses of the nodes. */
  get addresses(): Address[] {
    return this.nodes.map(({ id }) => this.addressOf(id));
  }

  /** Where a node listens. */
  addressOf(id: NodeId): Address {
    return `${machineName(id)}:${PORT}`;
  }

  /** The leader with the latest term, if any node leads. */
  get leader(): SimulatedNode | null {
    let leader: SimulatedNode | null = null;
    let term = 0;
    // Asked after each event: a status would take longer than the event.
    for (const node of this.nodes) {
      const { leadingTerm } = node.watch;
      if (leadingTerm <= term || !node.up || node.running?.raft.leader?.id !== node.id) continue;
      term = leadingTerm;
      leader = node;
    }
    return leader;
  }

  /** Whether every node has the first entry that a leader wrote: formation needs all of them. */
  get hasFormed(): boolean {
    return this.nodes.every((node) => node.watch.lastIndex >= 2);
  }

  /** How many nodes more may be out of action for good, counted over the whole run. */
  get spareCount(): number {
    const spare = Math.floor((this.nodes.length - 1) / 2);
    const rotten = this.nodes.filter(({ rot }) => rot !== null).length;
    return spare - rotten - this.members.missingCount;
  }

  /**
   * Whether what a node has may be the only copy, now or soon: a witness without room has the votes
   * of servers taken that are away.
   */
  mayBeOnlyCopy(node: SimulatedNode): boolean {
    const { witness } = this;
    if (witness === null || node === witness) return false;
    return this.#options.witnessStoreBytes !== undefined ||
      witness.machine.disk.faults.capacityBytes < Infinity ||
      this.nodes.some(({ running, watch }) =>
        running?.status().witness?.isFull === true || watch.configuration?.promotions.length !== 0
      );
  }

  /** Starts every node that is down, but for those that stay down: see {@linkcode staysDown}. */
  startAll(): void {
    for (const node of this.nodes) {
      if (!node.up && !staysDown(node)) this.start(node);
    }
  }

  /** Starts a node that was removed with an empty directory: it asks the others to take it in. */
  startAnew(id: NodeId): void {
    const node = this.nodes.find((one) => one.id === id);
    if (node === undefined || node.up) return;
    node.removed = false;
    // What rotted is in the directory that it leaves.
    node.rot = null;
    node.rules.startAnew();
    node.dataPath = `${DATA_PATH}-${this.#directories += 1}`;
    this.#note(`node ${id} rejoins`);
    this.start(node);
  }

  /** Sets the directory of a node that refuses it up anew, as `raft recover rejoin` does. */
  async setUpAnew({ dataPath: path }: SimulatedNode, runtime: SimulatedRuntime): Promise<void> {
    const { segmentBytes } = this.#options;
    // Many units are read without a call to the disk: the scheduler must see that it goes on.
    const onProgress = () => void runtime.process.schedule(() => {}, 0);
    const { problems } = await verifyDirectory(runtime, path, { isThorough: true, onProgress });
    const size = segmentBytes === undefined ? {} : { segmentBytes };
    const options = { path, isNeeded: problems.length > 0, onProgress, ...size };
    try {
      await rejoinDirectory(runtime, options);
    } catch (error) {
      if (!(error instanceof NoRoomToKeepError)) throw error;
      await rejoinDirectory(runtime, { ...options, keepsNothing: true });
    }
  }

  /** Starts a node whose directory was set up anew: the others take it for another instance. */
  startRejoined(node: SimulatedNode): void {
    node.rot = null;
    node.rules.startAnew();
    this.members.lose(node.id);
    this.#note(`node ${node.id} rejoins`);
    this.start(node);
  }

  /** Whether the directory that a node runs on is the voter that the leader's log knows. */
  isSeated(id: NodeId): boolean {
    const node = this.nodes.find((one) => one.id === id);
    const configuration = this.leader?.watch.configuration ?? null;
    if (configuration === null) return false;
    // Beside an odd number of servers the place of a witness is among the learners.
    const isAside = node === this.witness && configuration.voters.length % 2 === 1;
    const seated = isAside ? allMembers(configuration) : configuration.voters;
    const known = seated.find((voter) => voter.id === id);
    return known !== undefined && node?.rot === null && known.instanceId === node.rules.instanceId;
  }

  /** Starts a node on what its disk holds. */
  start(node: SimulatedNode): void {
    const { heartbeatMs, electionTimeoutMs, segmentBytes, appendBytesMax } = this.#options;
    const { snapshotEvery, trailingEntries, leaseReads, tracer } = this.#options;
    const { tailCacheBytesMax, unreceivedBytesMax, blackBoxBytes = 0 } = this.#options;
    const runtime = node.machine.boot();
    node.up = true;
    node.lastError = null;
    // A fault of the disk may end the machine without this cluster's doing.
    runtime.process.onCrash(() => {
      node.up = false;
      node.running = null;
      node.rules.ended();
      for (const tap of [...this.taps]) tap.crashed?.(node);
    });
    const isOlder = !node.isUpgraded && node !== this.witness &&
      this.#prng.chance(this.#options.olderChance ?? 0);
    const formatMax = isOlder ? this.#prng.range(FORMAT_MIN, FORMAT_MAX - 1) : FORMAT_MAX;
    if (isOlder) this.#upgradeLater(node, runtime, formatMax);
    this.#note(`node ${node.id} starts${isOlder ? " with an older binary" : ""}`);
    startNode(runtime, {
      nodeId: node.id,
      dataPath: node.dataPath,
      listen: { host: machineName(node.id), port: PORT },
      formation: this.#formation(node),
      observer: this.#observer(node, runtime),
      // Nodes fail here on purpose: the timeline tells of it.
      logger: silentLogger,
      ...(tracer === undefined ? {} : { tracer }),
      ...(heartbeatMs === undefined ? {} : { heartbeatMs }),
      ...(electionTimeoutMs === undefined ? {} : { electionTimeoutMs }),
      ...(segmentBytes === undefined ? {} : { segmentBytes }),
      ...(snapshotEvery === undefined ? {} : { snapshotEvery }),
      ...(trailingEntries === undefined ? {} : { trailingEntries }),
      ...(appendBytesMax === undefined ? {} : { appendBytesMax }),
      ...(tailCacheBytesMax === undefined ? {} : { tailCacheBytesMax }),
      ...(unreceivedBytesMax === undefined ? {} : { unreceivedBytesMax }),
      ...(leaseReads === undefined ? {} : { leaseReads }),
      ...this.#partOf(node),
      formatMax,
      blackBoxBytes,
      savesBlackBox: true,
    }).then((running) => {
      if (node.machine.runtime !== runtime) return;
      node.running = running;
      void running.stopped.then(({ error }) => {
        if (node.machine.runtime !== runtime) return;
        this.#checkRoom(node, running, error);
        this.#stopped(node, error);
      });
    }, (error) => {
      if (node.machine.runtime === runtime) this.#stopped(node, error);
    });
  }

  /** Ends a node without a word: its process, or the whole machine. */
  crash(node: SimulatedNode, kind: CrashKind): void {
    node.up = false;
    node.running = null;
    node.machine.crash(kind);
  }

  /** Starts a node after a while, if nothing else has started it by then. */
  startAfter(node: SimulatedNode, delayMs: number): void {
    this.#options.world.scheduler.schedule(() => {
      if (!node.up && !staysDown(node)) this.start(node);
    }, delayMs);
  }

  /** The logs of these nodes, or of all. */
  logs(nodes: readonly SimulatedNode[] = this.nodes): Map<NodeId, ObservedLog> {
    return new Map(nodes.map((node) => [node.id, node.watch.log]));
  }

  #createNode(id: NodeId): SimulatedNode {
    const { world } = this.#options;
    const { checkers } = this;
    const eventCount = () => world.scheduler.eventCount;
    const watch = new NodeWatch(id, checkers, eventCount);
    const rules = new NodeRules({
      nodeId: id,
      checkers,
      watch,
      nowMs: () => world.scheduler.nowMs,
      eventCount,
      configurationIndex: () => node.running?.status().configurationIndex ?? null,
      commitIndex: () => node.running?.status().commitIndex ?? null,
    });
    const node: SimulatedNode = {
      id,
      machine: world.addMachine(machineName(id)),
      dataPath: DATA_PATH,
      watch,
      rules,
      running: null,
      up: false,
      lastError: null,
      removed: false,
      rot: null,
      lost: false,
      inRepair: false,
      isUpgraded: false,
    };
    return node;
  }

  /** The options that make a node a server, or the witness. */
  #partOf(node: SimulatedNode): Partial<NodeOptions> {
    const { createMachine, holdsVersion, answersEtcd, witnessStoreBytes } = this.#options;
    if (node === this.witness) {
      return { witness: true, ...(witnessStoreBytes === undefined ? {} : { witnessStoreBytes }) };
    }
    return {
      ...(createMachine === undefined ? {} : { stateMachine: createMachine(node.id) }),
      holdVersion: holdsVersion?.(node.id) ?? false,
      ...(answersEtcd ? { etcd: etcdOptions(node.id) } : {}),
    };
  }

  #formation(node: SimulatedNode): ClusterFormation {
    if (node.dataPath === DATA_PATH && node !== this.witness) {
      const peers = this.servers.map(({ id }) => ({ id, address: this.addressOf(id) }));
      return { kind: "peers", peers };
    }
    const others = this.nodes.filter((other) => other !== node);
    const endpoints = others.map(({ id }) => this.addressOf(id));
    return { kind: "join", endpoints, learner: false };
  }

  #observer(node: SimulatedNode, runtime: SimulatedRuntime): TappedObserver {
    return new TappedObserver(node, {
      alive: () => runtime.process.alive,
      found: (error) => this.defects.push(error),
      isWhole: () => node.rot?.mayHide !== true,
      installed: (lastIncludedIndex) => {
        const what = node === this.witness ? "base" : "snapshot";
        this.#note(`node ${node.id} installs a ${what} of index ${lastIncludedIndex}`);
        node.rules.installed(lastIncludedIndex);
      },
      appended: () => {
        node.rules.appended();
        for (const tap of [...this.taps]) tap.appended?.(node);
      },
      alarmed: (alarm, kind) => this.#alarmed(node, alarm, kind),
      roleChanged: (state) => {
        this.#note(`node ${node.id} is ${describeRole(state)}`);
        for (const tap of [...this.taps]) tap.roleChanged?.(node, state);
        node.rules.roleChanged(state);
      },
    });
  }

  /** States differ, or a machine has thrown: only one that was made to can explain that. */
  #alarmed(node: SimulatedNode, alarm: ToldAlarm, kind: AlarmKind): void {
    this.#note(`node ${node.id} raises an alarm: ${alarm.message}`);
    this.alarms.push(alarmOf(alarm));
    const { createMachine, mustAgree, explains } = this.#options;
    if (createMachine !== undefined && mustAgree !== true) return;
    const isStuck = kind === "stuck";
    if (isStuck && explains?.(node.id, "stuck") === true) return;
    const property = isStuck ? "State machine" : "State comparison";
    this.defects.push(new PropertyViolation(property, alarm.message));
  }

  /** The operator upgrades an older node, at the latest when the others speak with it no more. */
  #upgradeLater(node: SimulatedNode, runtime: SimulatedRuntime, formatMax: Format): void {
    const { world, upgradeAtMs } = this.#options;
    world.scheduler.schedule(() => {
      if (node.machine.runtime !== runtime || !node.up) return;
      const isDue = world.scheduler.nowMs >= (upgradeAtMs ?? Infinity) ||
        this.nodes.some(({ running }) => (running?.status().format ?? 0) > formatMax);
      if (!isDue) return this.#upgradeLater(node, runtime, formatMax);
      node.isUpgraded = true;
      this.crash(node, "kill");
      this.startAfter(node, RESTART_PAUSE_MS);
    }, UPGRADE_PAUSE_MS);
  }

  #stopped(node: SimulatedNode, why: Error | null): void {
    this.#note(`node ${node.id} stops: ${why?.message ?? "on request"}`);
    const error = why !== null && this.#options.explains?.(node.id, why) === true ? null : why;
    if (isDefect(error)) this.defects.push(error);
    const isTooOld = !node.isUpgraded && hasReasonCode(error, "format_unsupported");
    if (isTooOld) node.isUpgraded = true;
    else if (error instanceof BadDataError && node.rot === null) {
      const message = `node ${node.id} rejects its data, although no corruption was injected: ` +
        `${error.message}`;
      this.defects.push(new PropertyViolation("Recovery", message));
    }
    node.lastError = error;
    node.removed = error instanceof RemovalRecordedError;
    this.crash(node, "kill");
    this.startAfter(node, RESTART_PAUSE_MS);
  }

  /** A node that takes part bears a full disk; one that makes its directory needs the room. */
  #checkRoom(node: SimulatedNode, running: RunningNode, error: Error | null): void {
    if (!(error instanceof NoRoomError) || running.status().configurationIndex === 0) return;
    const message = `a full disk stopped node ${node.id}: ${error.message}`;
    this.defects.push(new PropertyViolation("Room", message));
  }

  #note(text: string): void {
    this.#options.timeline?.add(text);
  }
}

/** Where a node keeps its data on its machine at first. */
const DATA_PATH = "data";

/** Whether a node is down because of what has rotted on its disk. */
export function isRefusing(node: SimulatedNode): boolean {
  return !node.up && node.rot !== null && node.lastError instanceof BadDataError;
}

/** Whether only something that is done on purpose starts a node again. */
function staysDown(node: SimulatedNode): boolean {
  return node.removed || node.inRepair || isRefusing(node);
}

/** The machine of a node. */
export function machineName(id: NodeId): string {
  return `node-${id}`;
}

function etcdOptions(id: NodeId): EtcdOptions {
  return {
    host: machineName(id),
    port: ETCD_PORT,
    watchProgressMs: ETCD_WATCH_PROGRESS_MS,
    ...(id % 2 === 1 && { missedBytesMax: ETCD_MISSED_BYTES_MAX }),
  };
}

/** An error that no fault of the world explains, or one that comes of such an error. */
function isDefect(error: unknown): boolean {
  if (error instanceof Error && error.cause !== undefined && isDefect(error.cause)) return true;
  return error instanceof AssertionError || error instanceof PropertyViolation ||
    error instanceof TypeError || error instanceof RangeError || error instanceof ReferenceError;
}

function describeRole({ role, term, leaderId }: SoftState): string {
  if (role !== "follower") return `${role} of term ${term}`;
  return leaderId === null ? `follower in term ${term}` : `follower of ${leaderId} in term ${term}`;
}
