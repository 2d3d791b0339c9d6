/**
 * A node of a Raft cluster inside the consuming application: it takes part in the cluster, serves
 * clients, proposes commands, reads linearizably, and says how things stand.
 *
 * @module
 */
import { checkObject, checkOptions, isBytes, takeBytes } from "../../base/checks.ts";
import type { MembershipOutcome, TransferOutcome } from "../../client/administration/membership.ts";
import { OPTIONS, tellOfOptions } from "../../client/known_options.ts";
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
import type { ToldEvent } from "../../core/wire/messages/client_messages.ts";
import type { Hello, HelloReply } from "../../core/wire/messages/hello.ts";
import { type NodeStatus, nodeStatusOf } from "../../core/wire/messages/node_status.ts";
import { awaitAnswer, awaitProposal } from "../node/awaited_requests.ts";
import type { WaitOptions } from "../node/patience.ts";
import { Port } from "../node/port/port.ts";
import { RaftNode, type StopOptions, type StopReason } from "../node/raft_node.ts";
import { checkStartNames, withListen } from "../node/options/check_options.ts";
import type { NodeOptions, RaftOptions, StartOptions } from "../node/options/node_options.ts";
import { openEtcdPort } from "./gateways.ts";
import { type GroupOptions, sharedPortOf, withPort } from "./raft_port.ts";
import {
  type ListenerOptions,
  NodeNews,
  type RaftEventName,
  type RaftEvents,
  type RaftListener,
} from "../node/status/node_events.ts";
import type { Readiness } from "../node/status/readiness.ts";

/**
 * One node.
 *
 * What is asked of it is asked of this node alone: it takes commands and changes where it leads,
 * and rejects with a `NotLeaderError` elsewhere. Its {@linkcode Raft.client} asks the cluster, and
 * works wherever the leader is; so does a `KeyValueClient` that is given the node.
 *
 * @example A cluster of one, in process
 * ```ts
 * import { KeyValueClient, Raft } from "raft";
 *
 * await using raft = await Raft.start({
 *   nodeId: 1,
 *   dataPath: "data/1",
 *   listen: { host: "127.0.0.1", port: 0 },
 *   formation: { kind: "bootstrap" },
 * });
 * raft.addEventListener("leader", ({ isOwn }) => console.log(isOwn ? "I lead" : "I follow"));
 * await raft.ready("leader");
 * await new KeyValueClient(raft).put("greeting", "hello");
 * ```
 */
export class Raft extends EventTarget implements Proposer {
  readonly #node: RaftNode;
  readonly #news: NodeNews;

  private constructor(node: RaftNode, world: { readonly clock: Clock; readonly logger: Logger }) {
    super();
    this.#node = node;
    this.#news = new NodeNews(node, world, (event) => this.dispatchEvent(event));
    node.news = this.#news;
  }

  /**
   * Opens the data directory, listens, and serves clients. The cluster may still have to form: see
   * {@linkcode Raft.ready}.
   *
   * @throws {InvalidRequestError} If an option cannot be meant.
   * @throws {BadDataError} If the data directory is damaged or in use.
   * @throws {DeniedError} If it belongs to another node or cluster.
   * @throws {NetworkError} If the address cannot be listened on.
   * @example
   * ```ts
   * import { Raft } from "raft";
   *
   * // One of three, which each get the same list.
   * const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${7228 + 10 * id}` }));
   * const start = (nodeId: number) =>
   *   Raft.start({ nodeId, dataPath: `data/${nodeId}`, formation: { kind: "peers", peers } });
   *
   * // The same with TLS: ca.crt, node.crt and node.key of each, as "raft tls issue" makes them.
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
  /** Starts one of several nodes on a port that they share; see {@linkcode RaftPort}. */
  static start(options: GroupOptions): Promise<Raft>;
  /**
   * @ignore
   * @deprecated The runtime is one of the options.
   */
  static start(runtime: Runtime, options: RaftOptions): Promise<Raft>;
  static async start(
    first: StartOptions | GroupOptions | Runtime,
    second?: NodeOptions,
  ): Promise<Raft> {
    const asked = second ?? first as StartOptions | GroupOptions;
    checkStartNames(asked);
    if ("port" in asked && asked.port !== undefined) return await Raft.#startGroup(asked);
    const options = withListen(asked as StartOptions);
    const given = second === undefined ? options.runtime : first as Runtime;
    // Awaited in any case: who forgets that `detectRuntime` gives a promise means the same.
    const runtime = await (given ?? detectRuntime());
    return await Raft.#startOn(new Port(runtime, options), options);
  }

  static async #startGroup(asked: GroupOptions): Promise<Raft> {
    const options = withPort(asked);
    const shared = sharedPortOf(asked.port);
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

  /** Where others reach this node. */
  get address(): Address {
    return this.#node.address;
  }

  /** Where this node answers the v3 API of etcd; null for nowhere. */
  get etcdAddress(): Address | null {
    return this.#node.etcdAddress;
  }

  /**
   * The cluster that this node belongs to, empty before that has formed.
   *
   * @deprecated Use the `cluster` of {@linkcode Raft.status}.
   * @ignore
   */
  get clusterId(): string {
    return this.#node.clusterId;
  }

  /**
   * Who leads, as this node knows it; the address is empty where it knows only the id.
   *
   * @deprecated Use the `leader` of {@linkcode Raft.status}, or the event.
   * @ignore
   */
  get leader(): LeaderHint | null {
    return this.#node.leader;
  }

  /**
   * What has happened to this node behind the event with this number.
   *
   * @ignore
   */
  eventsSince(after: number): Promise<readonly ToldEvent[]> {
    return this.#node.eventsSince(after, 0);
  }

  /**
   * Whether one who shows this certificate may read all that there is.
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
   * The cluster as it is seen from here: a client that asks this node without a socket, and goes to
   * the leader, whoever that is, with what only the leader can answer. All who ask share it: leave
   * it open, it is closed with the node.
   */
  get client(): RaftClient {
    return this.#node.client;
  }

  /** Whether this node leads, as far as it knows. */
  get isLeader(): boolean {
    return this.leader?.id === this.nodeId;
  }

  /**
   * Listens to what happens in this node: who leads, who belongs to the cluster, what is applied,
   * and alarms. But for those nothing is told of what was so before: see {@linkcode Raft.status}.
   * What a listener throws is logged, and harms nothing.
   *
   * @example
   * ```ts
   * raft.addEventListener("leader", ({ leader, isOwn }) => {
   *   console.log(isOwn ? "this node leads" : `${leader?.id ?? "nobody"} leads`);
   * });
   * // A program that is to end where its state machine fails; the others lose its vote then.
   * raft.addEventListener("alarm", ({ isOwn, isStuck }) => isOwn && isStuck && raft.stop());
   * ```
   */
  override addEventListener<Name extends RaftEventName>(
    type: Name,
    listener: RaftListener<RaftEvents[Name]> | null,
    options?: ListenerOptions,
  ): void {
    this.#news.watch(type);
    super.addEventListener(type, listener && this.#news.guarded(listener), options);
  }

  /** Listens no more. */
  override removeEventListener<Name extends RaftEventName>(
    type: Name,
    listener: RaftListener<RaftEvents[Name]> | null,
    options?: ListenerOptions,
  ): void {
    super.removeEventListener(type, listener && this.#news.guarded(listener), options);
  }

  /**
   * Resolves when the node listens, takes part in a cluster (`joined`), or knows its leader, which
   * is what it is asked for unless told otherwise.
   *
   * @throws {NoQuorumError} If it has not come so far in the given time.
   * @throws {Error} What stopped the node, or a ShutdownError, where it stops before.
   * @example
   * ```ts
   * await raft.ready("leader", { timeoutMs: 10_000 });
   * ```
   */
  ready(readiness: Readiness = "leader", options: WaitOptions = {}): Promise<void> {
    // What is no object is refused by the promise.
    if (typeof options === "object") tellOfOptions(options, OPTIONS.request);
    return this.#node.ready(readiness, options);
  }

  /**
   * Proposes a command to this node, and waits until it is applied here. Where another node may
   * lead, use {@linkcode Raft.client}.
   *
   * @param command What the state machine understands.
   * @throws {NotLeaderError} If this node does not lead.
   * @throws {RaftError} Whose `applied` says what is known of the command.
   * @example
   * ```ts
   * import { NotLeaderError } from "raft";
   *
   * const command = new TextEncoder().encode("what your machine understands");
   * try {
   *   const { result } = await raft.propose(command);
   * } catch (error) {
   *   if (!(error instanceof NotLeaderError)) throw error;
   *   console.log(`ask ${error.leaderAddress}`);
   * }
   * ```
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeOutcome>;
  /**
   * @ignore
   * @deprecated The id of the command is one of the options.
   */
  propose(command: Uint8Array, commandId?: Uint8Array): Promise<ProposeOutcome>;
  async propose(
    command: Uint8Array,
    given: ProposeOptions | Uint8Array = {},
  ): Promise<ProposeOutcome> {
    const node = this.#node;
    const options: ProposeOptions = isBytes(given) ? { commandId: given } : given;
    checkOptions(options, OPTIONS.propose);
    const taken = takeBytes("the command", command);
    const commandId = takeBytes("the command id", options.commandId ?? node.newCommandId());
    const outcome = node.patience.within(options, {
      begin: () => awaitProposal(node, taken, commandId),
      applied: "unknown",
      expired: (timeoutMs) => unanswered("The command", timeoutMs),
      commandId,
    });
    if (!isBytes(options.commandId)) return await outcome;
    return await outcome.catch((error) =>
      throwRetryError(error, { commandId, signal: options.signal })
    );
  }

  /**
   * Asks the state machine of this node, leader or not; linearizable unless told otherwise.
   *
   * @throws {RaftError} If no quorum confirms in time that the answer is fresh, say.
   * @example
   * ```ts
   * const question = new TextEncoder().encode("what your machine understands");
   * const { result } = await raft.query(question, { consistency: "stale" });
   * ```
   */
  async query(
    query: Uint8Array,
    options: Omit<QueryOptions, "endpoint" | "spread"> = {},
  ): Promise<QueryOutcome> {
    checkOptions(options, OPTIONS.query);
    const { consistency = "linearizable", maxAgeMs = 0 } = options;
    const taken = takeBytes("the query", query);
    return await this.#node.patience.within(options, {
      begin: () => awaitAnswer(this.#node, taken, { consistency, maxAgeMs }),
      applied: "no",
      expired: (timeoutMs) =>
        new NoQuorumError(`The query did not complete within ${timeoutMs} ms`),
    });
  }

  /**
   * Changes the members, all at once; resolves when that is committed. Only a leader takes it:
   * `raft.client` does the same wherever the leader is.
   *
   * @throws {NotLeaderError} If this node does not lead.
   * @throws {RaftError} Whose `applied` says what is known of the change.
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
   * @ignore
   * @deprecated The changes come first, and then the options.
   */
  changeMembership(request: MembershipRequest): Promise<MembershipOutcome>;
  async changeMembership(
    asked: readonly MemberChangeRequest[] | MembershipRequest,
    options: ChangeMembershipOptions = {},
  ): Promise<MembershipOutcome> {
    checkOptions(options, OPTIONS.changeMembership);
    checkObject("the changes", asked, "an array");
    const { force = false, isDrain = false } = options;
    const request = "changes" in asked ? asked : { changes: asked, force, isDrain };
    return await this.#node.patience.within(options, {
      begin: () => this.#node.changeMembership(request),
      applied: "unknown",
      expired: (timeoutMs) => unanswered("The membership change", timeoutMs),
    });
  }

  /**
   * @ignore
   * @deprecated The result is the last entry that the snapshot covers.
   */
  triggerSnapshot(): Promise<{ readonly index: Index } & StoredSnapshot>;
  /**
   * Takes a snapshot of what is applied at this node, and lets its log forget what it covers.
   *
   * @returns The last entry that the snapshot covers.
   * @throws {RaftError} If the cluster has not formed, or nothing was applied yet.
   * @throws {StorageError} If the snapshot could not be written; the node goes on without it.
   * @example
   * ```ts
   * const { index } = await raft.triggerSnapshot();
   * ```
   */
  triggerSnapshot(options?: WaitOptions): Promise<{ readonly index: Index }>;
  triggerSnapshot(
    options: WaitOptions = {},
  ): Promise<{ readonly index: Index } & StoredSnapshot> {
    return this.#node.patience.within(options, {
      known: OPTIONS.request,
      begin: async () => {
        const stored = await this.#node.triggerSnapshot();
        return { ...stored, index: stored.meta.lastIncludedIndex };
      },
      applied: "unknown",
      expired: (timeoutMs) => unanswered("The snapshot", timeoutMs),
    });
  }

  /**
   * Hands leadership to another node, to the one whose log is furthest unless `target` is given; no
   * commands are taken meanwhile. Only the leader can: `raft.client` asks it wherever it is.
   *
   * @returns Who leads now; where this node is the target and leads, it is that.
   * @throws {NotLeaderError} If this node does not lead.
   * @throws {RefusedError} If `target` is no voter, or did not take over in an election timeout.
   * @throws {LeadershipLostError} If this node stepped down and heard of no leader in that time.
   * @example
   * ```ts
   * const { leaderId } = await raft.transferLeadership({ target: raft.nodeId });
   * ```
   */
  transferLeadership(options?: TransferOptions): Promise<TransferOutcome>;
  /**
   * @ignore
   * @deprecated The target is one of the options.
   */
  transferLeadership(target?: NodeId | null): Promise<TransferOutcome>;
  transferLeadership(asked: TransferOptions | NodeId | null = {}): Promise<TransferOutcome> {
    const options = typeof asked === "object" ? asked ?? {} : { target: asked };
    return this.#node.patience.within(options, {
      known: OPTIONS.transferLeadership,
      begin: () => this.#node.transferLeadership(options.target ?? null),
      applied: "unknown",
      expired: (timeoutMs) => unanswered("The leadership transfer", timeoutMs),
    });
  }

  /**
   * How things stand, as this node sees them; with `activity` also what it is doing, which it notes
   * while it is asked at least every 5 seconds.
   *
   * @example
   * ```ts
   * const { role, appliedIndex, commitIndex, notes } = raft.status();
   * console.log(`${role}, ${commitIndex - appliedIndex} entries behind`, ...notes);
   * ```
   */
  status(options: Pick<StatusOptions, "activity"> = {}): NodeStatus {
    tellOfOptions(options, OPTIONS.status);
    const { activity = false } = options;
    const status = this.#node.status();
    return nodeStatusOf(activity ? { ...status, activity: this.#node.activity() } : status);
  }

  /**
   * Has connections from now on see the certificate that the files of `tls` hold now. The node
   * looks at them every few seconds by itself; what cannot be used leaves what was, and is logged.
   *
   * @returns Whether it is another one than before.
   * @throws {RaftError} If the files cannot be used.
   * @example
   * ```ts
   * if (await raft.renewCertificate()) console.log("there was a new one");
   * ```
   */
  renewCertificate(): Promise<boolean> {
    return this.#node.renewCertificate();
  }

  /**
   * Stops: answers what waits, ends the connections, and gives the data directory back. A leader
   * first has another node lead, so that the cluster hardly notices; that takes milliseconds, and
   * is given up after `timeoutMs`. May be called again, to hurry it.
   *
   * @example
   * ```ts
   * process.once("SIGTERM", () => raft.stop({ timeoutMs: 5_000 }));
   * ```
   */
  stop(options: StopOptions = {}): Promise<void> {
    tellOfOptions(options, OPTIONS.stop);
    return this.#node.stop(options);
  }

  /**
   * Lets other members see that this node is about to stop.
   *
   * @ignore
   */
  announceStop(): void {
    this.#node.announceStop();
  }

  /**
   * Whether this node holds back an upgrade, so that its removal would release the hold.
   *
   * @ignore
   */
  get holdsUpgrade(): boolean {
    return this.#node.holdsUpgrade;
  }

  /** Stops, at the end of the block that holds the node by `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /**
   * For a client that is given a node where it wants a cluster.
   *
   * @ignore
   */
  get [clusterClient](): Proposer {
    return this.client;
  }

  /**
   * @ignore
   * @deprecated The status has it.
   */
  get logTimeMs(): LogTimeMs {
    return this.#node.logTimeMs;
  }

  /**
   * What it has counted since its start, for metrics.
   *
   * @ignore
   */
  readings(): NodeReadings {
    return this.#node.readings();
  }

  /**
   * @ignore
   * @deprecated `raft.client.openSnapshot` gives the bytes of a snapshot.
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
   * @ignore
   * @deprecated The node serves clients itself.
   */
  helloReply(hello: Hello): HelloReply {
    return this.#node.helloReply(hello);
  }
}

/** A node that fails must not do so in silence, where its program wants no log lines either. */
function reportFailure({ error }: StopReason): void {
  if (error !== null) console.error("The node has failed and stopped:", error);
}

function unanswered(what: string, timeoutMs: number): UnknownOutcomeError {
  return new UnknownOutcomeError(
    `${what} did not complete within ${timeoutMs} ms: it may still take effect`,
  );
}
