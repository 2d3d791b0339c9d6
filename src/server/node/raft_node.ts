/**
 * The lifecycle of a node: it opens its storage, starts its parts, serves requests and shuts down.
 * node_parts.ts creates and connects the parts. Applications use the node through {@linkcode Raft}.
 *
 * @module
 */
import { AssertionError } from "../../base/assert.ts";
import {
  checkFreshness,
  checkMemberChanges,
  checkNumber,
  checkObject,
  checkTarget,
} from "../../base/checks.ts";
import { NoQuorumError, ShutdownError } from "../../base/errors.ts";
import { STOP_TIMEOUT_MS } from "../../base/limits.ts";
import type { PeerCertificate, Runtime } from "../../base/runtime/runtime.ts";
import {
  type Address,
  ANY_ID,
  type Index,
  type LogTimeMs,
  type MemberChangeRequest,
  type NodeId,
} from "../../base/types.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import type { PagesRead } from "../../core/black_box/pages.ts";
import { NO_ACTIVITY } from "../../core/driver/activity.ts";
import { restoreState } from "../../core/driver/apply/restore_state.ts";
import { nodeStart } from "../../core/driver/observer.ts";
import { LINEARIZABLE, READ_POINT } from "../../core/driver/requests/reads.ts";
import type {
  LeaderHint,
  MembershipOutcome,
  MembershipRequest,
  ProposalSink,
  QuerySink,
  RaftStatus,
  RecordingReader,
  TransferResult,
  WatchSink,
} from "../../core/driver/requests/requests.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import {
  makeRequestId,
  REQUEST_ID_RANDOM_BYTES,
} from "../../core/state_machine/exactly_once/command_id.ts";
import { acquireMachine } from "../../core/state_machine/machine_reuse.ts";
import { noSqlStoreError, onlySqlError } from "../../core/state_machine/state_machine_advice.ts";
import type {
  SnapshotReader,
  StoredSnapshot,
} from "../../core/storage/snapshots/snapshot_store.ts";
import type { RaftStorage } from "../../core/storage/stores.ts";
import type {
  Consistency,
  QueryFreshness,
  WireEvent,
} from "../../core/wire/messages/client_messages.ts";
import type { Caller, Hello, HelloReply } from "../../core/wire/messages/hello.ts";
import type { NodeActivity, NodeUsage } from "../../core/wire/messages/node_activity.ts";
import { awaitQuery } from "./awaited_requests.ts";
import type { AuditedClient, AuditLog } from "./clients/audit_log.ts";
import type { ServedNode } from "./clients/client_service.ts";
import { createEmbeddedClient } from "./clients/embedded_client.ts";
import type { VersionedNode } from "./clients/versioned_client.ts";
import { checkJoiner } from "./cluster/machine_versions.ts";
import { chooseAddress } from "./cluster/own_address.ts";
import { mayRemoveItself } from "./cluster/replacement.ts";
import { RemovedError } from "./cluster/removed_error.ts";
import { isHoldingUpgrade } from "./cluster/upgrade_holds.ts";
import { optionsFor, witnessHasNoState } from "./cluster/witness_node.ts";
import { awaitCompleteState } from "./complete_state.ts";
import type { Gateway, GatewayOpeners } from "./gateway.ts";
import { handOverAndDrain } from "./hand_over.ts";
import { NodeParts } from "./node_parts.ts";
import { nodeReadings, nodeStatus } from "./node_report.ts";
import { checkNodeOptions } from "./options/check_options.ts";
import type { NodeOptions } from "./options/node_options.ts";
import { WaitLimiter, type WaitOptions } from "./wait_limiter.ts";
import type { Port } from "./port/port.ts";
import type { NodeEmitter } from "./status/node_events.ts";
import type { Readiness } from "./status/readiness.ts";
import { openKeptRecording } from "./storage/kept_recording.ts";
import { NodeMachine } from "./storage/node_machine.ts";
import { openBlackBox } from "./storage/open_black_box.ts";
import { closeStorage, openStorage } from "./storage/open_storage.ts";
import { type Running, ThisNode } from "./this_node.ts";

/** The reason why a node stopped. */
export interface StopReason {
  /** The error that stopped the node, or null if it was stopped on request. */
  readonly error: Error | null;
}

/** The options for stopping a node. */
export interface StopOptions {
  /**
   * If true, the node stops gracefully: a leader first transfers leadership, and accepted requests
   * finish before the connections close. Default: true.
   */
  readonly handOver?: boolean;
  /**
   * The time limit for the graceful stop, in milliseconds. After that, the node stops regardless.
   * Default: 3000, or 4500 with the start option `leaveOnStop`.
   */
  readonly timeoutMs?: number;
}

export class RaftNode implements ServedNode {
  readonly stopped: Promise<StopReason>;
  readonly limiter: WaitLimiter;
  /** Null if the application's event listeners are not set up. */
  emitter: NodeEmitter | null = null;
  /** Returns a client that outlives this node. A graceful stop waits for its requests. */
  outerClient: () => RaftClient | null = () => null;
  readonly #node: ThisNode;
  readonly #parts: NodeParts;
  /** The graceful phase of a stop. Null until it begins. */
  #leaving: Promise<void> | null = null;
  #ending: Promise<void> | null = null;
  #isStopAnnounced = false;
  /** Aborted when the shutdown begins. */
  readonly #stopping = new AbortController();
  /** The reason for the shutdown, for the errors of the embedded client. */
  #endNote = "";
  #client: RaftClient | null = null;
  #resolveStopped: (reason: StopReason) => void = () => {};
  /** Releases the state machine, so that another node can use it. */
  #endService: () => void = () => {};
  /** Null if the state machine has no resources to open and close. */
  readonly #machine: Pick<NodeMachine, "open" | "close"> | null;

  private constructor(port: Port, options: NodeOptions, storage: RaftStorage) {
    this.stopped = new Promise((resolve) => this.#resolveStopped = resolve);
    this.#node = new ThisNode({
      options,
      storage,
      port,
      stopping: this.#stopping.signal,
      stopped: this.stopped,
      owner: {
        membersChanged: () => {
          this.#parts.waiters.check();
          // The transport marks a connection as established only after this callback returns.
          this.#node.clock.defer(() => this.#parts.ownAddress.check());
        },
        fail: (error) => void this.#end(error),
      },
    });
    this.#parts = new NodeParts(this.#node, this);
    this.#machine = this.#parts.persistent ?? NodeMachine.of(this.#parts, storage.directory);
    this.limiter = new WaitLimiter(this.#node.clock);
    port.offer(this.#parts.peers);
  }

  static async start(
    port: Port,
    options: NodeOptions,
    gateways: GatewayOpeners = {},
  ): Promise<RaftNode> {
    checkNodeOptions(options);
    const { runtime } = port;
    // Check the certificate first, so that a wrong certificate leaves the data directory untouched.
    await port.certificate?.open();
    const etcd = options.etcd && gateways.etcd ? await gateways.etcd(port, options.etcd) : null;
    let api: Gateway | null = null;
    let storage: RaftStorage;
    try {
      if (options.api && gateways.api) api = await gateways.api(port, options.api);
      storage = await openStorage(runtime, options);
    } catch (error) {
      etcd?.stop();
      api?.stop();
      throw error;
    }
    const raft = new RaftNode(port, optionsFor(storage.directory, options), storage);
    const node = raft.#node;
    const parts = raft.#parts;
    if (etcd !== null) {
      port.offer(etcd);
      node.etcdAddress = etcd.address;
    }
    if (api !== null) {
      port.offer(api);
      node.apiAddress = api.address;
    }
    try {
      const openMachine = raft.#machine?.open.bind(raft.#machine);
      raft.#endService = await acquireMachine(parts.stateMachine, openMachine);
      const { logger } = node;
      const { gate, persistent } = parts;
      parts.startPosition = await restoreState(runtime, storage, { gate, persistent, logger });
      await parts.rules.load(parts.startPosition.index);
      await parts.peers.code.begin();
      parts.blackBox = await openBlackBox(node);
      const resumedIndex = persistent?.resumed?.meta.lastIncludedIndex;
      await options.observer?.opened({ ...nodeStart(storage), resumedIndex });
      await port.listen((hello) => raft.helloReply(hello));
      await chooseAddress(node);
      await parts.peers.ownProcess.checkRecordedAddress();
      const neighbours = { own: node.address, all: () => parts.nodeAddresses() };
      await Promise.all([port, etcd, api].map((one) => one?.follow(neighbours)));
      raft.#serve(etcd, api);
    } catch (error) {
      await raft.#end(null);
      throw error;
    }
    return raft;
  }

  /** Accepts clients, and then bootstraps, joins or resumes the cluster. */
  #serve(etcd: Gateway | null, api: Gateway | null): void {
    const { address, logger, options, port } = this.#node;
    const { access, init, services, store } = this.#parts;
    port.certificate?.reachedAt(address);
    port.offer(this.#parts.clientService());
    if (etcd !== null && store !== null) {
      this.#parts.etcd = etcd;
      etcd.serve({ node: this.#node, requests: this, store, access });
      logger.info("etcd v3 API listening", { event: "etcd_listening", etcd: etcd.address });
    }
    if (api !== null) {
      this.#parts.api = api;
      api.serve({ node: this.#node, requests: this, store, access });
      logger.info("HTTP API listening", { event: "api_listening", api: api.address });
    }
    const { version = "", earlierEvents = [] } = options;
    logger.note("started", "Started", { version, address });
    for (const { name, message, fields } of earlierEvents) logger.note(name, message, fields);
    init.begin();
    for (const service of services) service.onListening?.();
  }

  get nodeId(): NodeId {
    return this.#node.options.nodeId;
  }

  get address(): Address {
    return this.#node.address;
  }

  /** Its network uses TLS if the node has a certificate. */
  get runtime(): Runtime {
    return this.#node.runtime;
  }

  /** True from the start of the shutdown, which follows the graceful phase of a stop. */
  get isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }

  get etcdAddress(): Address | null {
    return this.#node.etcdAddress;
  }

  get apiAddress(): Address | null {
    return this.#node.apiAddress;
  }

  get clusterId(): string {
    return this.#node.identity.clusterId;
  }

  get logTimeMs(): LogTimeMs {
    return this.#node.logTimeMs;
  }

  newCommandId(): Uint8Array {
    const random = this.#node.runtime.random.fill(new Uint8Array(REQUEST_ID_RANDOM_BYTES));
    return makeRequestId(this.logTimeMs, random);
  }

  /** Null after the shutdown has begun, because the node receives no more updates. */
  get leader(): LeaderHint | null {
    return this.#ending === null ? this.#node.leader : null;
  }

  get appliedIndex(): Index {
    return this.#running?.driver.appliedIndex ?? 0;
  }

  afterApplied(listener: () => void): void {
    this.#node.afterApplied.add(listener);
  }

  ready(readiness: Readiness, options: WaitOptions = {}): Promise<void> {
    const waiter = {};
    return this.limiter.within(options, {
      begin: () => this.#parts.waiters.wait(readiness, waiter),
      applied: "no",
      expired: (timeoutMs) => {
        const why = this.status().notes.join("; ") || "no leader is known";
        return new NoQuorumError(
          `Not ready after ${timeoutMs} ms, waiting for "${readiness}": ${why}`,
        );
      },
      end: () => this.#parts.waiters.forget(waiter),
    });
  }

  /** Takes four parameters to avoid allocating an object per request. */
  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    correlationId: number,
  ): void {
    if (this.#running === null) sink.proposalFailed(correlationId, this.#parts.init.notFormed());
    else if (this.#parts.calls !== null) sink.proposalFailed(correlationId, onlySqlError());
    else this.#running.driver.propose({ commandId, command, sink, correlationId });
  }

  queryTo(
    query: Uint8Array,
    freshness: QueryFreshness,
    sink: QuerySink,
    correlationId: number,
  ): void {
    if (this.#running === null) {
      return sink.queryFailed(correlationId, this.#parts.init.notFormed());
    }
    if (this.#parts.calls !== null && query !== READ_POINT) {
      return sink.queryFailed(correlationId, onlySqlError());
    }
    const arrivedAtMs = this.#node.clock.nowMs();
    this.#running.driver.query({ query, sink, correlationId, arrivedAtMs }, freshness);
  }

  watchTo(
    watch: Uint8Array,
    freshness: QueryFreshness,
    sink: WatchSink,
    correlationId: number,
  ): void {
    if (this.#running === null) sink.watchFailed(correlationId, this.#parts.init.notFormed());
    else if (this.#parts.calls !== null) sink.watchFailed(correlationId, onlySqlError());
    else this.#running.driver.watch(watch, freshness, sink, correlationId);
  }

  call(request: Uint8Array, caller: Caller | null): Promise<Uint8Array> {
    if (this.#running === null) return Promise.reject(this.#parts.init.notFormed());
    const { consensus, driver } = this.#running;
    return this.#parts.calls?.call(request, caller) ??
      Promise.reject(consensus.isWitness ? driver.leaderContact.notLeader() : noSqlStoreError());
  }

  /** Cancels all watches of `sink` if `correlationId` is null. */
  cancelWatch(sink: WatchSink, correlationId: number | null): void {
    this.#running?.driver.watches.cancel(sink, correlationId);
  }

  requestProgress(sink: WatchSink): void {
    this.#running?.driver.watches.requestProgress(sink);
  }

  /** On the leader, applies all changes atomically, and resolves after they are committed. */
  async changeMembership(
    request: Omit<MembershipRequest, "changes"> & {
      readonly changes: readonly MemberChangeRequest[];
    },
  ): Promise<MembershipOutcome> {
    checkObject("the request", request, "an object with changes");
    const changes = checkMemberChanges(request.changes);
    if (this.#running === null) throw this.#parts.init.notFormed();
    const { consensus, driver } = this.#running;
    if (!request.force && consensus.isLeader) {
      this.#parts.replacement.checkSpare(this.#running, changes);
      this.#parts.replacement.checkNewWitness(this.#running, changes);
      await this.#parts.ownAddress.checkNew(changes);
    }
    checkJoiner(this.#node, this.#running, { ...request, changes });
    const isAutomatic = request.isAutomatic === true || mayRemoveItself(this.#node, changes);
    const configurationIndex = await driver.changeMembership({ ...request, changes, isAutomatic });
    const joiner = changes.find(({ id }) => id === ANY_ID);
    const given = this.#parts.members.all.find(({ instanceId }) =>
      instanceId === joiner?.instanceId
    );
    return { configurationIndex, ...(given !== undefined && { givenId: given.id }) };
  }

  /** If the snapshot cannot be written, this throws a StorageError and the node keeps running. */
  async triggerSnapshot(): Promise<StoredSnapshot> {
    return await this.#withState().driver.snapshotTaker.trigger();
  }

  /**
   * Unless `consistency` is "stale", the snapshot contains every write that was acknowledged before
   * the call. The caller must close the reader.
   */
  async openSnapshot(consistency: Consistency = "linearizable"): Promise<SnapshotReader> {
    checkFreshness({ consistency });
    const running = this.#withState();
    if (consistency === "stale") await awaitCompleteState(this.#node, running);
    else await awaitQuery(this, READ_POINT, LINEARIZABLE);
    return await running.driver.snapshotFaults.openNewest();
  }

  /** Resolves when this node could serve a query with this freshness. */
  async awaitReadPoint(freshness: QueryFreshness): Promise<void> {
    this.#withState();
    await awaitQuery(this, READ_POINT, freshness);
  }

  /** Opens the snapshot and log entries that this node retains for `raft rehearse`. */
  async openRecording(version: number): Promise<RecordingReader> {
    const { commitIndex } = this.#withState().driver;
    return await openKeptRecording(this.#node.storage, { version, commitIndex });
  }

  /** Returns pages of the flight recorder. */
  readBlackBox(fromRange: number): PagesRead {
    return this.#parts.blackBox?.read(fromRange) ?? { bytes: new Uint8Array(0), nextStretch: 0 };
  }

  /** Returns the events after the cursor `after`, waiting up to `waitMs` for new ones. */
  eventsSince(after: number, waitMs: number): Promise<readonly WireEvent[]> {
    return this.#node.logger.since(after, waitMs);
  }

  auditLogOf(client: AuditedClient): AuditLog {
    return this.#parts.access.auditLogOf(client);
  }

  mayReadEverything(certificate: PeerCertificate): boolean {
    return this.#parts.access.mayReadEverything(certificate);
  }

  status(): RaftStatus {
    return nodeStatus(this.#parts);
  }

  /** Excludes process memory and CPU time, which `options.usage` provides. */
  activity(): NodeActivity {
    return this.#running?.driver.activity() ?? NO_ACTIVITY;
  }

  usage(): NodeUsage {
    return this.#parts.usage.read();
  }

  readings(): NodeReadings {
    return nodeReadings(this.#parts);
  }

  async renewCertificate(): Promise<boolean> {
    return await this.#node.port.certificate?.renew() ?? false;
  }

  /** Undefined if the state machine declares no versions. */
  get versioned(): (() => VersionedNode) | undefined {
    const { gate } = this.#parts;
    const own = { gate, node: this.#node, limiter: this.limiter };
    return gate.activeVersion.isVersioned ? () => own : undefined;
  }

  /** The embedded client, which is created lazily and closed with the node. */
  get client(): RaftClient {
    if (this.#client?.isClosed === false) return this.#client;
    const { versioned } = this;
    this.#client = createEmbeddedClient(this.#node.runtime, this, { versioned });
    // A client that is created after the shutdown would otherwise never be closed.
    if (this.#ending !== null) this.#client.close(this.#endNote);
    return this.#client;
  }

  helloReply(hello: Hello): HelloReply {
    this.#parts.forks.onHandshake(hello);
    return this.#parts.peers.reply(hello);
  }

  /** With null, the target is the voter with the most up-to-date log. See `Raft`. */
  async transferLeadership(target: NodeId | null = null): Promise<TransferResult> {
    checkTarget(target);
    if (this.#running === null) throw this.#parts.init.notFormed();
    const chosen = this.#parts.acceptance.targetFor(this.#running, target);
    const { driver } = this.#running;
    const transfer = () => driver.transferLeadership(chosen);
    return await (this.#parts.calls?.whilePaused(transfer) ?? transfer());
  }

  get holdsUpgrade(): boolean {
    return isHoldingUpgrade(this.#node);
  }

  announceStop(): void {
    if (this.#isStopAnnounced || this.#ending !== null) return;
    this.#isStopAnnounced = true;
    this.#node.logger.note("stopping", "Stopping");
  }

  /** A second call can shorten the graceful phase with its own options. */
  async stop({ handOver = true, timeoutMs = STOP_TIMEOUT_MS }: StopOptions = {}): Promise<void> {
    checkNumber("timeoutMs", timeoutMs, { min: 0 });
    // Record the event first, while subscribers are still connected.
    this.announceStop();
    if (handOver && this.#ending === null) await this.#drainWithin(timeoutMs);
    await this.#end(null);
  }

  async #drainWithin(timeoutMs: number): Promise<void> {
    if (this.#running === null) return;
    const { clock } = this.#node;
    let expire: () => void = () => {};
    const expired = new Promise<void>((resolve) => expire = resolve);
    const timer = clock.setTimer(expire, timeoutMs);
    this.#leaving ??= handOverAndDrain(
      this.#parts,
      this.#running,
      this.outerClient() ?? this.#client,
    );
    await Promise.race([this.#leaving, expired, this.stopped]);
    clock.clearTimer(timer);
  }

  get #running(): ThisNode["running"] {
    return this.#node.running;
  }

  /** Throws on a witness or an uninitialized node. */
  #withState(): Running {
    if (this.#node.identity.isWitness === true) throw witnessHasNoState(this.nodeId);
    if (this.#running === null) throw this.#parts.init.notFormed();
    return this.#running;
  }

  #end(error: Error | null): Promise<void> {
    return this.#ending ??= this.#tearDown(error);
  }

  async #tearDown(error: Error | null): Promise<void> {
    this.#endNote = error === null ? "its node was stopped" : `its node failed: ${error.message}`;
    if (error !== null && !(error instanceof RemovedError && this.#node.options.isLeaving?.())) {
      this.#node.logger.error("Node is stopping because of an error", {
        event: "failed",
        ...failureFields(error),
      });
    }
    this.#stopping.abort();
    this.#parts.init.close();
    for (const service of this.#parts.services) service.close?.();
    this.#running?.driver.stop(error);
    this.emitter?.changed("leader");
    const { options, port, storage, transport } = this.#node;
    options.stopping?.();
    port.stopServices();
    // Release pending event subscriptions, because they would keep the process alive.
    this.#node.logger.close();
    this.#client?.close(this.#endNote);
    await this.#parts.members.settled();
    transport.close();
    if (this.#running === null) await this.#parts.init.settled();
    if (this.#parts.blackBox !== null) await this.#parts.blackBox.close(error);
    if (this.#parts.calls !== null) await this.#parts.calls.close();
    const machineFailure = this.#machine === null ? null : await this.#machine.close();
    const failure = await closeStorage(storage, port) ?? machineFailure;
    this.#endService();
    const reason = error ?? failure;
    this.#resolveStopped({ error: reason });
    this.#parts.waiters.fail(reason ?? new ShutdownError("The node was stopped"));
  }
}

/** A failed assertion gets an explanation, because its own text helps only developers. */
function failureFields(error: Error): Readonly<Record<string, string>> {
  if (!(error instanceof AssertionError)) return { reason: error.message };
  return {
    reason: `An internal check failed, which is a bug in raft (${error.message})`,
    fix: "restart the node, and report the bug with this log and the version number",
  };
}
