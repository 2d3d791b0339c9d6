/**
 * The client of a cluster: commands with exactly one of three outcomes, and reads that say how
 * fresh they are.
 *
 * @module
 */
import {
  checkAddress,
  checkBytes,
  checkFreshness,
  checkIndex,
  checkMemberChanges,
  checkNames,
  checkNumber,
  checkOptions,
  checkTarget,
  checkText,
  invalid,
  isBytes,
  type KnownOptions,
} from "../base/checks.ts";
import { InvalidRequestError, ShutdownError, TooLargeError } from "../base/errors.ts";
import { ENTRY_BYTES_MAX, SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from "../base/limits.ts";
import { detectDialingRuntime } from "../base/runtime/detect.ts";
import type { DialingRuntime, Runtime } from "../base/runtime/runtime.ts";
import {
  COMMAND_ID_BYTES,
  encodeOpenSession,
  makeOpenSessionId,
  SESSION_NONCE_BYTES,
} from "../core/state_machine/exactly_once/command_id.ts";
import { checkTlsSource, type TlsSource } from "../core/transport/credentials.ts";
import type { Address, ClusterId, Index, MemberChangeRequest, NodeId } from "../base/types.ts";
import type {
  Consistency,
  EventsAnswer,
  QueryOutcome,
  SnapshotAnswer,
} from "../core/wire/messages/client_messages.ts";
import { EVENTS_PROTOCOL } from "../core/wire/messages/hello.ts";
import { type NodeStatus, nodeStatusOf } from "../core/wire/messages/node_status.ts";
import { askEveryMember, type MemberStatus } from "./administration/ask_every_member.ts";
import {
  changeMembership,
  findLeader,
  type Membership,
  membershipOf,
  type MembershipOutcome,
  transferLeadership,
  type TransferOutcome,
} from "./administration/membership.ts";
import { openSnapshot } from "./administration/open_snapshot.ts";
import type { SnapshotDownload } from "./administration/snapshot_download.ts";
import { securedRuntime } from "./connections/secured_runtime.ts";
import { OPTIONS, tellOfTls } from "./known_options.ts";
import type { Leader } from "./operations/leader_operation.ts";
import {
  EventsOperation,
  StatusOperation,
  TriggerSnapshotOperation,
} from "./operations/node_operations.ts";
import { perform, type Place } from "./operations/operation.ts";
import { ProposeOperation } from "./operations/propose_operation.ts";
import { QueryOperation, type ReadRoute } from "./operations/read_operation.ts";
import { type RequestCounts, RequestScheduler } from "./operations/request_scheduler.ts";
import { WatchOperation } from "./operations/watch_operation.ts";
import { WatchTurns } from "./operations/watch_turns.ts";
import type { EndpointObservation } from "./pending/request_report.ts";
import {
  handOver,
  type ProposeOptions,
  type ProposeOutcome,
  type QueryOptions,
  type RequestOptions,
} from "./proposer.ts";
import { type AttemptOptions, reportsAttemptOnly } from "./retry_error.ts";
import { Session, type SessionCommandOptions } from "./session.ts";
import { type OpenWatch, openWatch, type WatchReader } from "./watch_opener.ts";

export type { ProposeOptions, QueryOptions, RequestOptions };

/** How long a request may take unless the user says otherwise, in milliseconds. */
export const CLIENT_TIMEOUT_MS = 5_000;

/** How long a session may be silent unless the user says otherwise, in milliseconds. */
const CLIENT_SESSION_TIMEOUT_MS = 60_000;

/** What a {@linkcode RaftClient} needs to know. */
export interface RaftClientOptions {
  /** Where to start: one node that lives is enough, the rest is discovered. */
  readonly endpoints: readonly Address[];
  /** The node that reads go to while it answers; by default the leader. */
  readonly nearest?: Address;
  /** The time for a request with all its attempts; 5 seconds unless given. */
  readonly timeoutMs?: number;
  /** The name of the cluster that is wanted, where nodes of several share a port. */
  readonly clusterName?: string;
  /**
   * Refuses a cluster with another name than `clusterName`, also one that has its port for itself.
   *
   * @ignore
   */
  readonly isNameRequired?: boolean;
  /** The id of the cluster that is wanted; by default that of the first node that answers. */
  readonly clusterId?: ClusterId;
  /**
   * Encryption; both sides prove who they are. Files are read anew when a node is dialed, so that a
   * new certificate is taken.
   */
  readonly tls?: TlsSource;
  /** Time, chance and the network; those of the runtime at hand unless given. */
  readonly runtime?: Runtime;
}

/** The options of {@linkcode RaftClient.openSession}. */
export interface OpenSessionOptions extends RequestOptions {
  /**
   * How long the cluster keeps the session while it hears nothing of it, in milliseconds of log
   * time; a minute unless given.
   */
  readonly sessionTimeoutMs?: number;
}

/** The options of {@linkcode RaftClient.status}. */
export interface StatusOptions extends RequestOptions {
  /** Ask this node and no other. */
  readonly endpoint?: Address;
  /**
   * Also ask what the node is doing: its election timer, messages, commits. It notes them while it
   * is asked at least every 5 seconds, and answers with what it has noted so far.
   */
  readonly activity?: boolean;
}

/** The options of {@linkcode RaftClient.statusOfAll}. */
export interface StatusOfAllOptions extends RequestOptions {
  /**
   * How long those that are silent are waited for where others have answered, or twice as long as
   * those took if that is more; the whole time unless given.
   */
  readonly patienceMs?: number;
}

/** The options of {@linkcode RaftClient.openSnapshot}. */
export interface OpenSnapshotOptions extends RequestOptions {
  /** Take it from this node and no other. */
  readonly endpoint?: Address;
  /** Stale: what the node has applied. With all that was acknowledged before unless given. */
  readonly consistency?: Consistency;
  /** The time to find a node; one that lives may take longer to write the snapshot. */
  readonly timeoutMs?: number;
  /** Ends the request, and afterwards the download: its chunks reject with an `AbortedError`. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of {@linkcode RaftClient.changeMembership}. */
export interface ChangeMembershipOptions extends RequestOptions {
  /** Also where too few of the voters that would be left are up to form a quorum. */
  readonly force?: boolean;
  /**
   * Who is demoted gives the vote away for a while only, and is listed as drained until then. A
   * spare stays one: demoted it is drained, and promoted it is so no more.
   */
  readonly isDrain?: boolean;
}

/** The options of {@linkcode RaftClient.transferLeadership}. */
export interface TransferOptions extends RequestOptions {
  /** Who is to lead; the voter that is furthest unless given. */
  readonly target?: NodeId;
}

/**
 * A client of a cluster. It keeps a connection to each node that it needs, finds the leader and
 * follows it, and sends a request again where that is safe.
 *
 * A command has one of three outcomes: its result; an error with `applied: "no"`; or an error with
 * `applied: "unknown"`, after which the same command may be proposed again with the same id without
 * being applied twice. If that retry is rejected or times out, the outcome is still `"unknown"`,
 * because the first attempt may yet be applied. Every error has a {@linkcode RequestReport} as its
 * cause.
 *
 * It may be created before its cluster is up: a request waits for a leader as long as its time
 * allows. Requests that are too many to be under way wait for their turn, in order. While one
 * waits the process lives; an open client alone does not keep it from ending.
 *
 * @example Prove who you are, to a cluster with TLS
 * ```ts
 * import { RaftClient } from "raft";
 *
 * // Made by "raft tls client alice", or by any authority: ca.crt, client.crt and client.key.
 * const tls = { directory: "tls/alice" };
 * using client = new RaftClient({ endpoints: ["10.0.0.1:7238"], tls });
 * ```
 *
 * @example Give up what nobody waits for
 * ```ts
 * import type { RaftClient } from "raft";
 *
 * export async function read(client: RaftClient, request: Request): Promise<Response> {
 *   const { result } = await client.query(new Uint8Array(), { signal: request.signal });
 *   return new Response(result);
 * }
 * ```
 *
 * @example Propose a command and tell the three outcomes apart
 * ```ts
 * import { RaftClient, RaftError } from "raft";
 *
 * using client = new RaftClient({ endpoints: [raft.address], timeoutMs: 2_000 });
 * const command = new TextEncoder().encode("what your state machine understands");
 * try {
 *   const { index, result } = await client.propose(command);
 *   console.log(`entry ${index} was applied, with an answer of ${result.length} bytes`);
 * } catch (error) {
 *   if (!(error instanceof RaftError) || error.commandId === null) throw error;
 *   if (error.applied === "no") console.log("nothing was applied");
 *   // Nobody knows. With its id it is applied once, however often it is sent.
 *   else await client.propose(command, { commandId: error.commandId });
 * }
 * ```
 */
export class RaftClient {
  readonly #scheduler: RequestScheduler;
  readonly #timeoutMs: number;
  readonly #runtime: DialingRuntime;
  readonly #sessions = new Set<Session>();
  /**
   * Takes the bytes of the next request as they are, from who has encoded them itself.
   *
   * @ignore
   */
  readonly [handOver]: { handOver(bytes: Uint8Array): void };
  /** By what they ask for: those that no node can serve must not hold up others. */
  readonly #watchTurns = new Map<string, WatchTurns>();
  #turn = 0;
  /** Begins anywhere, so that the watches of many clients are spread too. */
  #watchTurn: number | null = null;

  /**
   * Creates the client; nothing is dialed before the first request.
   *
   * @throws {InvalidRequestError} If there are no endpoints, or one is not `HOST:PORT`.
   */
  constructor(options: RaftClientOptions);
  /**
   * Creates the client.
   *
   * @deprecated Give the runtime as an option, or none: `new RaftClient({ endpoints })`.
   * @ignore
   */
  constructor(runtime: Runtime, options: RaftClientOptions);
  constructor(first: Runtime | RaftClientOptions, second?: RaftClientOptions) {
    const options = second ?? first as RaftClientOptions;
    checkNames(options, OPTIONS.client);
    const runtime = second === undefined ? options.runtime : first as Runtime;
    const { endpoints } = options;
    if (!Array.isArray(endpoints)) throw invalid("endpoints", endpoints, "an array of HOST:PORT");
    if (endpoints.length === 0) {
      throw new InvalidRequestError(
        "Cannot create a client without endpoints: expected at least one",
      );
    }
    for (const endpoint of endpoints) checkAddress("the endpoint", endpoint);
    if (options.nearest !== undefined) checkAddress("the endpoint", options.nearest);
    this.#timeoutMs = options.timeoutMs ?? CLIENT_TIMEOUT_MS;
    checkNumber("timeoutMs", this.#timeoutMs, { min: 0 });
    const { tls } = options;
    const clusterName = options.clusterName ?? "";
    const clusterId = options.clusterId ?? "";
    checkText("clusterName", clusterName);
    checkText("clusterId", clusterId);
    if (tls !== undefined) {
      checkTlsSource(tls);
      tellOfTls(tls);
    }
    this.#runtime = securedRuntime(runtime ?? detectDialingRuntime(), tls);
    this.#scheduler = new RequestScheduler(this.#runtime, {
      endpoints,
      nearest: options.nearest ?? null,
      clusterId,
      clusterName,
      isNameRequired: options.isNameRequired ?? false,
    });
    const { slab } = this.#scheduler;
    this[handOver] = { handOver: (bytes) => slab.handOver(bytes) };
  }

  /**
   * The cluster, empty until a node said hello.
   *
   * @deprecated Use the `cluster` of {@linkcode RaftClient.status}.
   * @ignore
   */
  get clusterId(): ClusterId | "" {
    return this.#scheduler.clusterId;
  }

  /** Whether it was closed: every request fails. */
  get isClosed(): boolean {
    return this.#scheduler.isClosed;
  }

  /** What was last seen at each known endpoint. */
  get observations(): readonly EndpointObservation[] {
    return this.#scheduler.directory.observations();
  }

  /**
   * How many requests have no outcome yet, and how many had theirs: for the command line, which
   * says what it waits for.
   *
   * @ignore
   */
  get requestCounts(): RequestCounts {
    return this.#scheduler.counts;
  }

  /**
   * Has a command applied by the state machine of the cluster, once.
   *
   * @throws {RaftError} Not applied, or unknown: see `applied`.
   * @example
   * ```ts
   * const command = new TextEncoder().encode("what your state machine understands");
   * const signal = AbortSignal.timeout(2_000);
   * const { index, result } = await client.propose(command, { signal });
   * ```
   */
  propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    return new Promise((resolve, reject) => {
      checkBytes("the command", command);
      if (command.length > ENTRY_BYTES_MAX - COMMAND_ID_BYTES) throw tooLarge("command", command);
      checkOptions(options, OPTIONS.propose);
      const { commandId = null, isAwaited = true } = options as SessionCommandOptions;
      // One of text would be taken for zeros, and every command after the first for a repetition.
      if (commandId !== null && !(isBytes(commandId) && commandId.length === COMMAND_ID_BYTES)) {
        throw invalid("commandId", commandId, `a Uint8Array of ${COMMAND_ID_BYTES} bytes`);
      }
      const operation = new ProposeOperation({
        host: this.#scheduler,
        timeoutMs: options.timeoutMs ?? this.#timeoutMs,
        signal: options.signal,
        isAwaited,
        bytes: command.length,
        command,
        commandId,
        isRetry: commandId !== null && (options as AttemptOptions)[reportsAttemptOnly] !== true,
        settle: { resolve, reject },
      });
      this.#scheduler.start(operation);
    });
  }

  /**
   * Opens a session, whose commands may be sent again however late and are applied once. Close it
   * when it is not needed any more, or close the client.
   *
   * @throws {RaftError} If it was not opened, or nobody answered in time.
   * @example
   * ```ts
   * import { KeyValueClient } from "raft";
   *
   * await using session = await client.openSession();
   * // Tried for a minute, through any change of the leader, and counted once.
   * await new KeyValueClient(session).increment("visits", { timeoutMs: 60_000 });
   * ```
   */
  async openSession(options: OpenSessionOptions = {}): Promise<Session> {
    checkOptions(options, OPTIONS.openSession);
    const { sessionTimeoutMs = CLIENT_SESSION_TIMEOUT_MS, ...request } = options;
    if (
      !(sessionTimeoutMs >= SESSION_TIMEOUT_MS_MIN && sessionTimeoutMs <= SESSION_TIMEOUT_MS_MAX)
    ) {
      throw new InvalidRequestError(
        `Cannot open a session with a timeout of ${sessionTimeoutMs} ms: expected ` +
          `${SESSION_TIMEOUT_MS_MIN} to ${SESSION_TIMEOUT_MS_MAX}`,
      );
    }
    const nonce = this.#runtime.random.fill(new Uint8Array(SESSION_NONCE_BYTES));
    const command = encodeOpenSession(Math.floor(sessionTimeoutMs));
    const commandId = makeOpenSessionId(nonce);
    const opening = { ...request, commandId, [reportsAttemptOnly]: true };
    const { index: number } = await this.propose(command, opening);
    this.#checkOpen();
    const session: Session = new Session({
      clock: this.#runtime.clock,
      aborts: this.#scheduler.aborts,
      timeoutMs: this.#timeoutMs,
      propose: (bytes, send) => this.propose(bytes, send),
      query: (bytes, send) => this.query(bytes, send),
      [openWatch]: (reader, send) => this[openWatch](reader, send),
      ended: (ended) => void this.#sessions.delete(ended),
    }, { number, sessionTimeoutMs });
    this.#sessions.add(session);
    return session;
  }

  /**
   * Has a query answered by the state machine of one node.
   *
   * @throws {RaftError} No node answered; nothing changed anyway.
   * @example
   * ```ts
   * const question = new TextEncoder().encode("what your state machine understands");
   * const { result } = await client.query(question);
   * // From any node, and at most half a second old.
   * const { ageMs } = await client.query(question, { consistency: "stale", maxAgeMs: 500 });
   * ```
   */
  query(query: Uint8Array, options: QueryOptions = {}): Promise<QueryOutcome> {
    return new Promise((resolve, reject) => {
      checkBytes("the query", query);
      if (query.length > ENTRY_BYTES_MAX) throw tooLarge("query", query);
      checkOptions(options, OPTIONS.query);
      checkFreshness(options);
      const operation = new QueryOperation({
        host: this.#scheduler,
        timeoutMs: options.timeoutMs ?? this.#timeoutMs,
        signal: options.signal,
        bytes: query.length,
        route: this.#route(options),
        query,
        consistency: options.consistency ?? "linearizable",
        maxAgeMs: options.maxAgeMs ?? 0,
        settle: { resolve, reject },
      });
      this.#scheduler.start(operation);
    });
  }

  /**
   * Has nodes tell a watch of the state machine, for `KeyValueClient.watch`.
   *
   * @ignore
   */
  [openWatch](reader: WatchReader, options: QueryOptions): OpenWatch {
    checkOptions(options);
    checkFreshness(options);
    const route = this.#watchRoute(options);
    const kind = `${options.endpoint} ${options.consistency === "stale"} ${!options.maxAgeMs}`;
    const turns = this.#watchTurns.get(kind) ?? new WatchTurns(this.#runtime.clock);
    this.#watchTurns.set(kind, turns);
    const operation = new WatchOperation({
      host: this.#scheduler,
      timeoutMs: options.timeoutMs ?? this.#timeoutMs,
      signal: options.signal,
      route,
      turns,
      patienceMs: options.timeoutMs === undefined ? this.#timeoutMs : 0,
      reader,
      consistency: options.consistency ?? "linearizable",
      maxAgeMs: options.maxAgeMs ?? 0,
    });
    this.#scheduler.start(operation);
    return operation;
  }

  /**
   * What one node says of itself and the cluster: the given one, or the first that answers.
   *
   * @example
   * ```ts
   * const { nodeId, role, leader } = await client.status();
   * console.log(`node ${nodeId} is a ${role}; ${leader?.id ?? "nobody"} leads`);
   * ```
   *
   * @example See what a node is doing
   * ```ts
   * const { activity } = await client.status({ endpoint: raft.address, activity: true });
   * for (const { kind, to, entries } of activity?.messages ?? []) console.log(kind, to, entries);
   * ```
   */
  async status(options: StatusOptions = {}): Promise<NodeStatus> {
    const place = this.#within(options, OPTIONS.status);
    const { activity = false } = options;
    const route = this.#route(options);
    return nodeStatusOf(
      await perform(place, (within) => new StatusOperation({ ...within, route, activity })),
    );
  }

  /**
   * What has happened to one node and its cluster, as it remembers it: for `raft events`.
   *
   * @ignore
   * @throws {InvalidRequestError} If the node is of an older version, which remembers nothing.
   */
  async events(
    options: Omit<StatusOptions, "activity"> & {
      readonly after?: number;
      readonly waitMs?: number;
    },
  ): Promise<EventsAnswer> {
    const { after = 0, waitMs = 0, ...asked } = options;
    checkIndex("after", after);
    checkNumber("waitMs", waitMs, { min: 0 });
    const route = this.#route(options);
    // A node that does not know the question ends the connection.
    if (route.pinned?.protocol === 0) await this.status(asked);
    if (route.pinned === null || route.pinned.protocol < EVENTS_PROTOCOL) {
      throw new InvalidRequestError(
        `The node at ${options.endpoint} runs a version that cannot report events`,
      );
    }
    return await perform<EventsAnswer>(
      this.#within(options),
      (within) => new EventsOperation({ ...within, route, after, waitMs }),
    );
  }

  /**
   * Asks every member, those that are discovered on the way included, once and at the same time.
   * Never rejects for a node that does not answer. One to which the leader has no connection either
   * is not waited for.
   *
   * @returns An element a node, ascending by id.
   * @example
   * ```ts
   * for (const { address, status, error } of await client.statusOfAll()) {
   *   console.log(address, status?.role ?? error?.message);
   * }
   * ```
   */
  async statusOfAll(options: StatusOfAllOptions = {}): Promise<MemberStatus[]> {
    const place = this.#within(options, OPTIONS.statusOfAll);
    this.#checkOpen();
    return await askEveryMember(place, options.patienceMs ?? place.timeoutMs);
  }

  /**
   * Who leads, as the leader itself says.
   *
   * @example
   * ```ts
   * const { id, address } = await client.leader();
   * ```
   */
  async leader(options: RequestOptions = {}): Promise<Leader> {
    const { id, address, term } = await findLeader(this.#within(options, OPTIONS.request));
    return { id, address, term };
  }

  /**
   * The members of the cluster, as the leader says them.
   *
   * @example
   * ```ts
   * const { members } = await client.members();
   * const voters = members.filter(({ voter }) => voter);
   * ```
   */
  async members(options: RequestOptions = {}): Promise<Membership> {
    return membershipOf(await findLeader(this.#within(options, OPTIONS.request)));
  }

  /**
   * Changes the members, all at once, and waits until the change is committed. A change that is
   * there already is no error. Where the answer is lost, this looks until the members are as they
   * were to be, or the time is over.
   *
   * @throws {RefusedError} If too few voters would be up afterwards, unless `force` is set.
   * @throws {NotFoundError} If a member that is to be changed does not exist.
   * @throws {ChangeInProgressError} If another change takes longer than the time for this one.
   * @throws {RaftError} Not made, or unknown: see `applied`.
   * @example
   * ```ts
   * // A learner becomes a voter once it has caught up.
   * await client.changeMembership([{ action: "promote", id: 1 }]);
   * ```
   */
  async changeMembership(
    changes: readonly MemberChangeRequest[],
    options: ChangeMembershipOptions = {},
  ): Promise<MembershipOutcome> {
    const place = this.#within(options, OPTIONS.changeMembership);
    const { force = false, isDrain = false } = options;
    return await changeMembership(place, { changes: checkMemberChanges(changes), force, isDrain });
  }

  /**
   * Hands leadership to `target`, or to the voter that is furthest, and waits until it leads.
   *
   * @throws {RaftError} It does not lead, or nobody knows: see `applied`.
   * @example
   * ```ts
   * const { leaderId } = await client.transferLeadership({ target: 1 });
   * ```
   */
  async transferLeadership(options: TransferOptions = {}): Promise<TransferOutcome> {
    const place = this.#within(options, OPTIONS.transferLeadership);
    const { target = null } = options;
    checkTarget(target);
    return await transferLeadership(place, target);
  }

  /**
   * Has one node take a snapshot of its state, the given one or the first that answers, and waits
   * until it is durable.
   *
   * @returns The last entry that the snapshot covers.
   * @example
   * ```ts
   * const { index } = await client.triggerSnapshot();
   * console.log(`what was applied up to entry ${index} is in the snapshot`);
   * ```
   */
  async triggerSnapshot(
    options: Omit<StatusOptions, "activity"> = {},
  ): Promise<{ readonly index: Index }> {
    const { index } = await perform<SnapshotAnswer>(
      this.#within(options, OPTIONS.triggerSnapshot),
      (within) => new TriggerSnapshotOperation({ ...within, route: this.#route(options) }),
    );
    return { index };
  }

  /**
   * Opens a snapshot of one node to save it here, over a connection of its own: of the given node,
   * else of the leader, or where it may be stale of any. It holds every write that was acknowledged
   * before, unless it may be stale. Close it.
   *
   * @throws {RaftError} If no node opens one.
   * @example
   * ```ts
   * const snapshot = await client.openSnapshot();
   * const parts = [];
   * for await (const part of snapshot.chunks()) parts.push(part);
   * snapshot.close();
   * const backup = new Blob(parts);
   * ```
   */
  async openSnapshot(options: OpenSnapshotOptions = {}): Promise<SnapshotDownload> {
    const place = this.#within(options, OPTIONS.openSnapshot);
    const { endpoint, consistency = "linearizable" } = options;
    checkFreshness({ consistency });
    if (endpoint !== undefined) checkAddress("the endpoint", endpoint);
    return await openSnapshot(place, this.#scheduler.context, { endpoint, consistency });
  }

  /**
   * Resolves when everything that was asked so far has its outcome, for the node that owns it.
   *
   * @ignore
   */
  settled(): Promise<void> {
    return this.#scheduler.settled();
  }

  /**
   * Closes all connections; requests that are under way fail.
   *
   * @param reason Why, for the messages of their errors; none unless given.
   */
  close(reason: string = ""): void {
    this.#scheduler.close(reason);
    for (const session of [...this.#sessions]) session.stop(this.#scheduler.endNote);
  }

  /** Closes it at the end of the block that it was declared in by `using`. */
  [Symbol.dispose](): void {
    this.close();
  }

  #checkOpen(): void {
    if (this.isClosed) throw new ShutdownError(this.#scheduler.endNote);
  }

  #within(options: RequestOptions, known?: KnownOptions): Place {
    checkOptions(options, known);
    const { timeoutMs, signal } = options;
    return { host: this.#scheduler, timeoutMs: timeoutMs ?? this.#timeoutMs, signal };
  }

  /** Watches last: each goes to another node, unless this client has one of its own. */
  #watchRoute(options: QueryOptions): ReadRoute {
    const { nearest } = this.#scheduler.directory;
    if (options.endpoint !== undefined || nearest !== null) return this.#route(options);
    this.#watchTurn = (this.#watchTurn ?? this.#runtime.random.uint32()) + 1;
    return { pinned: null, turn: this.#watchTurn };
  }

  #route(options: { readonly endpoint?: Address; readonly spread?: boolean }): ReadRoute {
    if (options.endpoint !== undefined) {
      checkAddress("the endpoint", options.endpoint);
      return { pinned: this.#scheduler.directory.named(options.endpoint), turn: null };
    }
    return options.spread === true ? { pinned: null, turn: this.#turn++ } : ANY_NODE;
  }
}

const ANY_NODE: ReadRoute = { pinned: null, turn: null };

function tooLarge(what: string, bytes: Uint8Array): TooLargeError {
  return new TooLargeError(
    `The ${what} is too large: it has ${bytes.length} bytes, expected at most ${ENTRY_BYTES_MAX}`,
    { fix: [`split the ${what} into smaller requests, or store large data elsewhere`] },
  );
}
