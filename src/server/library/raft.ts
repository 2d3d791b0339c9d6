/**
 * The public `Raft` class: a node that is embedded in an application.
 *
 * @module
 */
import { checkObject, checkOptions, copyBytes, isBytes } from "../../base/checks.ts";
import type { MembershipOutcome, TransferOutcome } from "../../client/administration/membership.ts";
import { OPTIONS, warnOfOptions } from "../../client/known_options.ts";
import {
  clusterClient,
  type ProposeOptions,
  type ProposeOutcome,
  type Proposer,
  type QueryOptions,
} from "../../client/proposer.ts";
import type {
  ChangeMembershipOptions,
  RaftClient,
  StatusOptions,
  TransferOptions,
} from "../../client/raft_client.ts";
import { throwRetryError } from "../../client/retry_error.ts";
import { type WithDefinition, withMachine } from "../../client/typed_machine/definition_option.ts";
import type {
  LeaderHint,
  MembershipRequest,
  ProposalSink,
  QuerySink,
} from "../../core/driver/requests/requests.ts";
import { NoQuorumError, UnknownOutcomeError } from "../../base/errors.ts";
import type { Logger } from "../../core/observability/logger.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import { detectRuntime } from "../../base/runtime/detect.ts";
import type { Clock, PeerCertificate, Runtime } from "../../base/runtime/runtime.ts";
import type {
  SnapshotReader,
  StoredSnapshot,
} from "../../core/storage/snapshots/snapshot_store.ts";
import type { Address, Index, LogTimeMs, MemberChangeRequest, NodeId } from "../../base/types.ts";
import type {
  Consistency,
  QueryFreshness,
  QueryOutcome,
} from "../../core/wire/messages/client_messages.ts";
import type { WireEvent } from "../../core/wire/messages/client_messages.ts";
import type { Hello, HelloReply } from "../../core/wire/messages/hello.ts";
import { type NodeStatus, nodeStatusOf } from "../../core/wire/messages/node_status.ts";
import { awaitProposal, awaitQuery } from "../node/awaited_requests.ts";
import type { WaitOptions } from "../node/wait_limiter.ts";
import { Port } from "../node/port/port.ts";
import { RaftNode, type StopOptions, type StopReason } from "../node/raft_node.ts";
import { checkStartNames, withListen } from "../node/options/check_options.ts";
import type { NodeOptions, RaftOptions, StartOptions } from "../node/options/node_options.ts";
import { openEtcdPort } from "./gateways.ts";
import { type GroupOptions, sharedPortOf, withPort } from "./raft_port.ts";
import {
  type ListenerOptions,
  NodeEmitter,
  type RaftEventName,
  type RaftEvents,
  type RaftListener,
} from "../node/status/node_events.ts";
import type { Readiness } from "../node/status/readiness.ts";

/**
 * A Raft node that runs in your process.
 *
 * Its methods act on this node only. Commands and membership changes succeed if this node is the
 * leader, and reject with a `NotLeaderError` otherwise. To reach the leader from any node, use
 * {@linkcode Raft.client}, or pass the node to a `KeyValueClient`.
 *
 * @example A single-node cluster in one process
 * ```ts
 * import { KeyValueClient, Raft } from "raft";
 *
 * await using raft = await Raft.start({
 *   nodeId: 1,
 *   dataPath: "data/1",
 *   listen: { host: "127.0.0.1", port: 0 },
 *   formation: { kind: "bootstrap" },
 * });
 * raft.addEventListener("leader", ({ isOwn }) => console.log(isOwn ? "leader" : "follower"));
 * await raft.ready("leader");
 * await new KeyValueClient(raft).put("greeting", "hello");
 * ```
 */
export class Raft extends EventTarget implements Proposer {
  readonly #node: RaftNode;
  readonly #events: NodeEmitter;

  private constructor(node: RaftNode, world: { readonly clock: Clock; readonly logger: Logger }) {
    super();
    this.#node = node;
    this.#events = new NodeEmitter(node, world, (event) => this.dispatchEvent(event));
    node.emitter = this.#events;
  }

  /**
   * Starts a node: opens the data directory, listens, and serves clients. The cluster may not have
   * formed yet when this resolves. Use {@linkcode Raft.ready} to wait for it.
   *
   * @throws {InvalidRequestError} If an option is invalid.
   * @throws {BadDataError} If the data directory is damaged or in use.
   * @throws {DeniedError} If the data directory belongs to another node or cluster.
   * @throws {NetworkError} If the node cannot listen on the address.
   * @example
   * ```ts
   * import { Raft } from "raft";
   *
   * // Start each of the three nodes with the same list of peers.
   * const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${7228 + 10 * id}` }));
   * const start = (nodeId: number) =>
   *   Raft.start({ nodeId, dataPath: `data/${nodeId}`, formation: { kind: "peers", peers } });
   *
   * // With TLS. Each directory has ca.crt, node.crt and node.key, created by "raft tls issue".
   * const startSecured = (nodeId: number) =>
   *   Raft.start({
   *     nodeId,
   *     dataPath: `data/${nodeId}`,
   *     formation: { kind: "peers", peers },
   *     tls: { directory: `tls/node-${nodeId}` },
   *   });
   * ```
   */
  static start(options: StartOptions): Promise<Raft>;
  /**
   * Starts a node on a port that it shares with nodes of other clusters. See {@linkcode RaftPort}.
   */
  static start(options: GroupOptions): Promise<Raft>;
  /** Starts a node whose `stateMachine` is the result of `defineStateMachine`. */
  static start(options: WithDefinition<StartOptions | GroupOptions>): Promise<Raft>;
  /**
   * @deprecated Pass the runtime as the `runtime` option.
   *
   * @ignore
   */
  static start(runtime: Runtime, options: RaftOptions): Promise<Raft>;
  static async start(
    first: StartOptions | GroupOptions | WithDefinition<StartOptions | GroupOptions> | Runtime,
    second?: NodeOptions,
  ): Promise<Raft> {
    const input = withMachine<StartOptions | GroupOptions>(second ?? first as StartOptions);
    checkStartNames(input);
    if ("port" in input && input.port !== undefined) return await Raft.#startGroup(input);
    const options = withListen(input as StartOptions);
    const given = second === undefined ? options.runtime : first as Runtime;
    // The caller may have passed `detectRuntime()` without `await`.
    const runtime = await (given ?? detectRuntime());
    return await Raft.#startOn(new Port(runtime, options), options);
  }

  static async #startGroup(input: GroupOptions): Promise<Raft> {
    const options = withPort(input);
    const shared = sharedPortOf(input.port);
    return await shared.start(options, (port) => Raft.#startOn(port, options));
  }

  static async #startOn(port: Port, options: NodeOptions): Promise<Raft> {
    const node = await RaftNode.start(port, options, { etcd: openEtcdPort });
    if (options.logger === undefined) void node.stopped.then(reportFailure);
    return new Raft(node, { clock: port.runtime.clock, logger: options.logger ?? console });
  }

  /** The id of this node. */
  get nodeId(): NodeId {
    return this.#node.nodeId;
  }

  /** The address at which peers and clients connect to this node. */
  get address(): Address {
    return this.#node.address;
  }

  /** The address at which this node serves the etcd v3 API, or null if that API is disabled. */
  get etcdAddress(): Address | null {
    return this.#node.etcdAddress;
  }

  /**
   * The id of this node's cluster. Empty until the cluster has formed.
   *
   * @deprecated Use the `cluster` field of {@linkcode Raft.status}.
   *
   * @ignore
   */
  get clusterId(): string {
    return this.#node.clusterId;
  }

  /**
   * The current leader as known to this node, or null. The address is empty if only the leader's id
   * is known.
   *
   * @deprecated Use the `leader` field of {@linkcode Raft.status}, or the `leader` event.
   *
   * @ignore
   */
  get leader(): LeaderHint | null {
    return this.#node.leader;
  }

  /**
   * Returns this node's events with a sequence number greater than `after`.
   *
   * @ignore
   */
  eventsSince(after: number): Promise<readonly WireEvent[]> {
    return this.#node.eventsSince(after, 0);
  }

  /**
   * True if a client with this certificate may read all data.
   *
   * @ignore
   */
  mayReadEverything(certificate: PeerCertificate): boolean {
    return this.#node.mayReadEverything(certificate);
  }

  /** Resolves when the node has stopped, with the error that stopped it, if any. */
  get stopped(): Promise<StopReason> {
    return this.#node.stopped;
  }

  /**
   * A client for the whole cluster. It connects to this node in memory, and sends requests that
   * need the leader to the current leader.
   *
   * All callers share this client, so do not close it. It is closed when the node stops.
   */
  get client(): RaftClient {
    return this.#node.client;
  }

  /** True if this node considers itself the leader. The value can be out of date. */
  get isLeader(): boolean {
    return this.leader?.id === this.nodeId;
  }

  /**
   * Subscribes to this node's events: leader changes, membership changes, applied entries and
   * alarms.
   *
   * Alarms that are already active are also reported. For the other event types, only new events
   * are reported, so use {@linkcode Raft.status} for the current state. An exception in a listener
   * is logged and does not affect the node.
   *
   * @example
   * ```ts
   * raft.addEventListener("leader", ({ leader, isOwn }) => {
   *   console.log(isOwn ? "this node is the leader" : `leader: ${leader?.id ?? "none"}`);
   * });
   * // Stop the node if its state machine fails. The cluster then loses this node's vote.
   * raft.addEventListener("alarm", ({ isOwn, isStuck }) => isOwn && isStuck && raft.stop());
   * ```
   */
  override addEventListener<Name extends RaftEventName>(
    type: Name,
    listener: RaftListener<RaftEvents[Name]> | null,
    options?: ListenerOptions,
  ): void {
    this.#events.watch(type);
    super.addEventListener(type, listener && this.#events.guarded(listener), options);
  }

  /** Removes a listener that was added with `addEventListener`. */
  override removeEventListener<Name extends RaftEventName>(
    type: Name,
    listener: RaftListener<RaftEvents[Name]> | null,
    options?: ListenerOptions,
  ): void {
    super.removeEventListener(type, listener && this.#events.guarded(listener), options);
  }

  /**
   * Resolves when the node has reached the given stage: it is listening, it is a member of a
   * cluster (`joined`), or it knows the leader (`leader`, the default).
   *
   * @throws {NoQuorumError} If the node does not reach that stage within the timeout.
   * @throws {Error} If the node stops first: the error that stopped it, or a ShutdownError.
   * @example
   * ```ts
   * await raft.ready("leader", { timeoutMs: 10_000 });
   * ```
   */
  ready(readiness: Readiness = "leader", options: WaitOptions = {}): Promise<void> {
    if (typeof options === "object") warnOfOptions(options, OPTIONS.request);
    return this.#node.ready(readiness, options);
  }

  /**
   * Proposes a command on this node, and resolves after this node has applied it. If another node
   * may be the leader, use {@linkcode Raft.client} instead.
   *
   * @param command The command, encoded in your state machine's format.
   * @throws {NotLeaderError} If this node is not the leader.
   * @throws {RaftError} For other failures. Its `applied` field shows whether the command may have
   *   been applied.
   * @example
   * ```ts
   * import { NotLeaderError } from "raft";
   *
   * const command = new TextEncoder().encode("a command for your state machine");
   * try {
   *   const { result } = await raft.propose(command);
   * } catch (error) {
   *   if (!(error instanceof NotLeaderError)) throw error;
   *   console.log(`retry at ${error.leaderAddress}`);
   * }
   * ```
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeOutcome>;
  /**
   * @deprecated Pass the command id as the `commandId` option.
   *
   * @ignore
   */
  propose(command: Uint8Array, commandId?: Uint8Array): Promise<ProposeOutcome>;
  async propose(
    command: Uint8Array,
    given: ProposeOptions | Uint8Array = {},
  ): Promise<ProposeOutcome> {
    const node = this.#node;
    const options: ProposeOptions = isBytes(given) ? { commandId: given } : given;
    checkOptions(options, OPTIONS.propose);
    const taken = copyBytes("the command", command);
    const commandId = copyBytes("the command id", options.commandId ?? node.newCommandId());
    const outcome = node.limiter.within(options, {
      begin: () => awaitProposal(node, taken, commandId),
      applied: "unknown",
      expired: (timeoutMs) => timeoutError("The command", timeoutMs),
      commandId,
    });
    if (!isBytes(options.commandId)) return await outcome;
    return await outcome.catch((error) =>
      throwRetryError(error, { commandId, signal: options.signal })
    );
  }

  /**
   * Queries this node's state machine. It works on the leader and on followers. The read is
   * linearizable by default.
   *
   * @throws {RaftError} If the query fails, for example because no quorum confirms in time that
   *   this node is up to date.
   * @example
   * ```ts
   * const query = new TextEncoder().encode("a query for your state machine");
   * const { result } = await raft.query(query, { consistency: "stale" });
   * ```
   */
  async query(
    query: Uint8Array,
    options: Omit<QueryOptions, "endpoint" | "spread"> = {},
  ): Promise<QueryOutcome> {
    checkOptions(options, OPTIONS.query);
    const { consistency = "linearizable", maxAgeMs = 0 } = options;
    const taken = copyBytes("the query", query);
    return await this.#node.limiter.within(options, {
      begin: () => awaitQuery(this.#node, taken, { consistency, maxAgeMs }),
      applied: "no",
      expired: (timeoutMs) =>
        new NoQuorumError(`The query did not complete within ${timeoutMs} ms`),
    });
  }

  /**
   * Applies the membership changes atomically, and resolves after they are committed. This node
   * must be the leader. Use `raft.client` to change the membership from any node.
   *
   * @throws {NotLeaderError} If this node is not the leader.
   * @throws {RaftError} For other failures. Its `applied` field shows whether the change may have
   *   taken effect.
   * @example
   * ```ts
   * // A learner becomes a voter once it has caught up.
   * await raft.changeMembership([{ action: "promote", id: 1 }]);
   * ```
   */
  changeMembership(
    changes: readonly MemberChangeRequest[],
    options?: ChangeMembershipOptions,
  ): Promise<MembershipOutcome>;
  /**
   * @deprecated Pass the array of changes as the first argument, and the options as the second.
   *
   * @ignore
   */
  changeMembership(request: MembershipRequest): Promise<MembershipOutcome>;
  async changeMembership(
    input: readonly MemberChangeRequest[] | MembershipRequest,
    options: ChangeMembershipOptions = {},
  ): Promise<MembershipOutcome> {
    checkOptions(options, OPTIONS.changeMembership);
    checkObject("the changes", input, "an array");
    const { force = false, isDrain = false } = options;
    const request = "changes" in input ? input : { changes: input, force, isDrain };
    return await this.#node.limiter.within(options, {
      begin: () => this.#node.changeMembership(request),
      applied: "unknown",
      expired: (timeoutMs) => timeoutError("The membership change", timeoutMs),
    });
  }

  /**
   * @deprecated Use only `index` in the result: the last log entry that the snapshot covers.
   *
   * @ignore
   */
  triggerSnapshot(): Promise<{ readonly index: Index } & StoredSnapshot>;
  /**
   * Takes a snapshot of this node's applied state, so that the log entries up to that point can be
   * compacted.
   *
   * @returns The index of the last log entry that the snapshot covers.
   * @throws {RaftError} If the cluster has not formed, or no entry has been applied yet.
   * @throws {StorageError} If the snapshot could not be written. The node keeps running.
   * @example
   * ```ts
   * const { index } = await raft.triggerSnapshot();
   * ```
   */
  triggerSnapshot(options?: WaitOptions): Promise<{ readonly index: Index }>;
  triggerSnapshot(
    options: WaitOptions = {},
  ): Promise<{ readonly index: Index } & StoredSnapshot> {
    return this.#node.limiter.within(options, {
      known: OPTIONS.request,
      begin: async () => {
        const stored = await this.#node.triggerSnapshot();
        return { ...stored, index: stored.meta.lastIncludedIndex };
      },
      applied: "unknown",
      expired: (timeoutMs) => timeoutError("The snapshot", timeoutMs),
    });
  }

  /**
   * Transfers leadership to `target`, or by default to the voter with the most up-to-date log.
   * Commands are not accepted during the transfer. This node must be the leader. Use `raft.client`
   * to transfer leadership from any node.
   *
   * @returns The new leader. If this node is both the leader and the target, it stays the leader.
   * @throws {NotLeaderError} If this node is not the leader.
   * @throws {RefusedError} If `target` is not a voter, or did not take over within an election
   *   timeout.
   * @throws {LeadershipLostError} If this node stepped down and learned of no new leader within
   *   that time.
   * @example
   * ```ts
   * const { leaderId } = await raft.transferLeadership({ target: raft.nodeId });
   * ```
   */
  transferLeadership(options?: TransferOptions): Promise<TransferOutcome>;
  /**
   * @deprecated Pass the target as the `target` option.
   *
   * @ignore
   */
  transferLeadership(target?: NodeId | null): Promise<TransferOutcome>;
  transferLeadership(input: TransferOptions | NodeId | null = {}): Promise<TransferOutcome> {
    const options = typeof input === "object" ? input ?? {} : { target: input };
    return this.#node.limiter.within(options, {
      known: OPTIONS.transferLeadership,
      begin: () => this.#node.transferLeadership(options.target ?? null),
      applied: "unknown",
      expired: (timeoutMs) => timeoutError("The leadership transfer", timeoutMs),
    });
  }

  /**
   * Returns the status of this node and its view of the cluster.
   *
   * With `activity`, the status also includes the node's current activity. The node records
   * activity only while it is requested at least every 5 seconds.
   * @example
   * ```ts
   * const { role, appliedIndex, commitIndex, notes } = raft.status();
   * console.log(`${role}, ${commitIndex - appliedIndex} entries behind`, ...notes);
   * ```
   */
  status(options: Pick<StatusOptions, "activity"> = {}): NodeStatus {
    warnOfOptions(options, OPTIONS.status);
    const { activity = false } = options;
    const status = this.#node.status();
    return nodeStatusOf(activity ? { ...status, activity: this.#node.activity() } : status);
  }

  /**
   * Reloads the certificate from the files in the `tls` option. New connections use the new
   * certificate.
   *
   * The node also checks the files automatically every few seconds. If they are invalid, it logs
   * the problem and keeps the previous certificate.
   *
   * @returns True if the certificate has changed.
   * @throws {RaftError} If the files are unreadable or invalid.
   * @example
   * ```ts
   * if (await raft.renewCertificate()) console.log("loaded a new certificate");
   * ```
   */
  renewCertificate(): Promise<boolean> {
    return this.#node.renewCertificate();
  }

  /**
   * Stops the node: responds to pending requests, closes the connections, and unlocks the data
   * directory.
   *
   * A leader first transfers leadership, to minimize disruption. The transfer normally takes
   * milliseconds, and is abandoned after `timeoutMs`. You can call `stop` again to speed up a
   * shutdown that is in progress.
   * @example
   * ```ts
   * process.once("SIGTERM", () => raft.stop({ timeoutMs: 5_000 }));
   * ```
   */
  stop(options: StopOptions = {}): Promise<void> {
    warnOfOptions(options, OPTIONS.stop);
    return this.#node.stop(options);
  }

  /**
   * Notifies the other members that this node is about to stop.
   *
   * @ignore
   */
  announceStop(): void {
    this.#node.announceStop();
  }

  /**
   * True if this node postpones a format or version upgrade. Removing the node would let the
   * upgrade proceed.
   *
   * @ignore
   */
  get holdsUpgrade(): boolean {
    return this.#node.holdsUpgrade;
  }

  /** Stops the node at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /**
   * Lets clients such as `KeyValueClient` accept a node and use its cluster client.
   *
   * @ignore
   */
  get [clusterClient](): Proposer {
    return this.client;
  }

  /**
   * @deprecated Read the log time from {@linkcode Raft.status}.
   *
   * @ignore
   */
  get logTimeMs(): LogTimeMs {
    return this.#node.logTimeMs;
  }

  /**
   * Returns the node's counters since startup, for metrics.
   *
   * @ignore
   */
  readings(): NodeReadings {
    return this.#node.readings();
  }

  /**
   * @deprecated Use `raft.client.openSnapshot` to read a snapshot.
   *
   * @ignore
   */
  openSnapshot(consistency: Consistency = "linearizable"): Promise<SnapshotReader> {
    return this.#node.openSnapshot(consistency);
  }

  /**
   * @ignore
   * @deprecated Use {@linkcode Raft.propose}.
   */
  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    requestId: number,
  ): void {
    this.#node.proposeTo(commandId, command, sink, requestId);
  }

  /**
   * @ignore
   * @deprecated Use {@linkcode Raft.query}.
   */
  queryTo(
    query: Uint8Array,
    freshness: QueryFreshness,
    sink: QuerySink,
    requestId: number,
  ): void {
    this.#node.queryTo(query, freshness, sink, requestId);
  }

  /**
   * @deprecated Not needed, because the node handles client handshakes itself.
   *
   * @ignore
   */
  helloReply(hello: Hello): HelloReply {
    return this.#node.helloReply(hello);
  }
}

/** Prints a fatal error if the application has configured no logger. */
function reportFailure({ error }: StopReason): void {
  if (error !== null) console.error("The node has failed and stopped:", error);
}

function timeoutError(what: string, timeoutMs: number): UnknownOutcomeError {
  return new UnknownOutcomeError(
    `${what} did not complete within ${timeoutMs} ms: it may still take effect`,
  );
}
