/**
 * A running node, as the parts of this system see it: the service for clients, the command line and
 * {@linkcode Raft}, which is what a program is given. It opens what the node keeps, puts its parts
 * together, answers for it by {@linkcode Requests}, and ends it.
 *
 * @module
 */
import { AssertionError } from "../../base/assert.ts";
import type { BlackBox } from "../../core/black_box/black_box.ts";
import type { PagesRead } from "../../core/black_box/pages.ts";
import {
  checkFreshness,
  checkMemberChanges,
  checkNumber,
  checkObject,
  checkTarget,
} from "../../base/checks.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { Consensus } from "../../core/consensus/consensus.ts";
import { allMembers, isVoter } from "../../core/consensus/quorum.ts";
import type { ConsensusOptions } from "../../core/consensus/state.ts";
import { NO_ACTIVITY } from "../../core/driver/activity.ts";
import { NOTHING_APPLIED } from "../../core/driver/apply/apply_loop.ts";
import { restoreState } from "../../core/driver/apply/restore_state.ts";
import { DriverLoop } from "../../core/driver/driver_loop.ts";
import type { AppliedPosition } from "../../core/driver/inbox.ts";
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
import { NoQuorumError, ShutdownError } from "../../base/errors.ts";
import { STOP_PATIENCE_MS } from "../../base/limits.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import type { PeerCertificate, TimerHandle } from "../../base/runtime/runtime.ts";
import { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import {
  makeRequestId,
  REQUEST_ID_RANDOM_BYTES,
} from "../../core/state_machine/exactly_once/command_id.ts";
import { KeyValueStore } from "../../core/state_machine/key_value/key_value_store.ts";
import { beginService } from "../../core/state_machine/machine_service.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type {
  SnapshotReader,
  StoredSnapshot,
} from "../../core/storage/snapshots/snapshot_store.ts";
import type { RaftStorage } from "../../core/storage/stores.ts";
import type { GreetedConnection } from "../../core/transport/transport.ts";
import {
  type Address,
  ANY_ID,
  type Index,
  type LogTimeMs,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type MemberChangeRequest,
  type NodeId,
} from "../../base/types.ts";
import type {
  Consistency,
  QueryFreshness,
  ToldEvent,
} from "../../core/wire/messages/client_messages.ts";
import type { Hello, HelloReply } from "../../core/wire/messages/hello.ts";
import type { NodeActivity } from "../../core/wire/messages/node_activity.ts";
import { awaitAnswer } from "./awaited_requests.ts";
import { AccessControl } from "./clients/access_control.ts";
import { ClientService, type ServedNode } from "./clients/client_service.ts";
import { createEmbeddedClient } from "./clients/embedded_client.ts";
import { Birth } from "./cluster/birth.ts";
import { ForkWatch } from "./cluster/fork_watch.ts";
import { checkJoiner } from "./cluster/machine_versions.ts";
import { Members } from "./cluster/members.ts";
import { NamedNodes } from "./cluster/named_nodes.ts";
import { checkAdvertised, chooseAddress, OwnAddress } from "./cluster/own_address.ts";
import { RemovedError } from "./cluster/removed_error.ts";
import { Replacement } from "./cluster/replacement.ts";
import { isHoldingUpgrade, warnOfIdleHolds } from "./cluster/upgrade_holds.ts";
import { retireNode } from "./cluster/retire_node.ts";
import { optionsFor, witnessHasNoState } from "./cluster/witness_node.ts";
import type { Gateway, OpenGateway } from "./gateway.ts";
import { Patience, type WaitOptions } from "./patience.ts";
import { PeerService } from "./peers/peer_service.ts";
import { clientService, type Port, type Service } from "./port/port.ts";
import {
  checkNodeOptions,
  heartbeatsPerAnswerOf,
  type NodeBackups,
  type NodeOptions,
  programWordOf,
} from "./options/node_options.ts";
import { CatchUp } from "./status/catch_up.ts";
import type { NodeNews } from "./status/node_events.ts";
import { backupStatus, formingStatus, readRaft, runningStatus } from "./status/raft_status.ts";
import { type Readiness, ReadinessWaiters } from "./status/readiness.ts";
import { StoreRoom } from "./status/store_room.ts";
import { WitnessWatch } from "./status/witness_watch.ts";
import { watchDirectory } from "./storage/directory_watch.ts";
import { openKeptRecording } from "./storage/kept_recording.ts";
import { openBlackBox } from "./storage/open_black_box.ts";
import { closeStorage, openStorage } from "./storage/open_storage.ts";
import { cleanQuarantine } from "./storage/quarantine_cleaner.ts";
import {
  isAloneFromBirth,
  notePromises,
  owedMsOf,
  promiseMsOf,
} from "./storage/remembered_promises.ts";
import { watchWitnessDisk } from "./storage/witness_disk_watch.ts";
import { type NodeOwner, type Running, ThisNode } from "./this_node.ts";

/** Why a node stopped: null where it was asked to. */
export interface StopReason {
  /** The error that stopped it, or null. */
  readonly error: Error | null;
}

/** How a node is to stop. */
export interface StopOptions {
  /**
   * Whether a leader first has another node lead, and what was taken is answered before connections
   * end; true unless given.
   */
  readonly handOver?: boolean;
  /** The most milliseconds for that: then the node stops in any case; 3000 unless given. */
  readonly timeoutMs?: number;
}

/** One node. */
export class RaftNode implements ServedNode {
  /** Resolves when the node has stopped, with the error that stopped it, if any. */
  readonly stopped: Promise<StopReason>;
  /** Ends the waits of the program. */
  readonly patience: Patience;
  /** Tells the program what changes; null for nobody. */
  news: NodeNews | null = null;
  readonly #node: ThisNode;
  readonly #stateMachine: StateMachine;
  readonly #gate: CommandGate;
  readonly #access: AccessControl;
  readonly #clients: ClientService;
  readonly #peers: PeerService;
  readonly #waiters: ReadinessWaiters;
  /** Where the state machine stands when the node begins to take part. */
  #startPosition: AppliedPosition = NOTHING_APPLIED;
  readonly #members: Members;
  readonly #birth: Birth;
  readonly #catchUp: CatchUp;
  readonly #named: NamedNodes;
  readonly #forks: ForkWatch;
  /** Null where the state machine is another one than the key-value store. */
  readonly #storeRoom: StoreRoom | null;
  readonly #ownAddress: OwnAddress;
  readonly #witnessWatch: WitnessWatch;
  readonly #replacement: Replacement;
  /** Resolves when leadership is handed over, and what was taken is answered. */
  #leaving: Promise<void> | null = null;
  #ending: Promise<void> | null = null;
  #isStopAnnounced = false;
  /** Ends what waits for others as soon as the node ends. */
  readonly #stopping = new AbortController();
  /** Why it ends, for those who ask its client. */
  #endNote = "";
  #client: RaftClient | null = null;
  #resolveStopped: (reason: StopReason) => void = () => {};
  /** The journal lacks the latest members. */
  #areMembersUntold = true;
  /** The version of the state machine that is no news. */
  #toldVersion = MACHINE_VERSION_MIN;
  /** Answers clients of etcd; null where nobody is to. */
  #etcd: Gateway | null = null;
  /** Null where nobody takes any here. */
  #backups: NodeBackups | null = null;
  /** Null where it keeps none. */
  #blackBox: BlackBox | null = null;
  /** Lets another node have the state machine. */
  #endService: () => void = () => {};

  private constructor(port: Port, options: NodeOptions, storage: RaftStorage) {
    const node = new ThisNode({ options, storage, port, owner: this.#owner });
    this.#node = node;
    this.#stateMachine = options.stateMachine ??
      Object.assign(new KeyValueStore(), { dropsState: true });
    this.#gate = new CommandGate(this.#stateMachine);
    const machine = this.#stateMachine;
    this.#storeRoom = machine instanceof KeyValueStore ? new StoreRoom(node, machine) : null;
    this.#access = new AccessControl({
      clock: node.clock,
      logger: node.logger,
      machine: this.#gate.access,
      members: () => this.#members.all,
      hasTls: port.certificate !== null,
      sessionOwner: (session) => this.#gate.sessionOwner(session),
    });
    this.#clients = new ClientService(port.runtime, {
      node: this,
      limitReports: port.limitReports,
      memory: port.memory,
      access: this.#access,
      retire: (request) =>
        retireNode(node, { request, members: this.#members, backups: this.#backups }),
      warn: (text) => node.logger.warn(text),
    });
    this.patience = new Patience(node.clock);
    this.#waiters = new ReadinessWaiters((readiness) => this.#isReady(readiness));
    this.stopped = new Promise((resolve) => this.#resolveStopped = resolve);
    this.#members = new Members(node);
    this.#ownAddress = new OwnAddress(node, this.#members);
    this.#witnessWatch = new WitnessWatch(node, {
      status: () => this.status(),
      peers: () => this.#peers.readings,
    });
    this.#replacement = new Replacement(node);
    this.#birth = new Birth(node, this.#members, () => {
      this.#run();
      this.#beginBackups();
    });
    this.#catchUp = new CatchUp(node, this.#birth);
    this.#named = new NamedNodes(node, { members: this.#members, isBlank: () => this.#isBlank });
    this.#peers = new PeerService(node, this.#members, this.#birth);
    this.#forks = new ForkWatch(node, {
      succeededBy: (clusterId) => this.#members.succeededBy(clusterId),
      atDestination: () => this.#backups?.otherClusters ?? [],
      signal: this.#stopping.signal,
    });
    this.#peers.answered = (peer, reply) => {
      this.#named.memberAnswered(peer, reply);
      this.#forks.met(reply);
    };
    port.offer(this.#peers);
  }

  /** Starts a node on a port where others may offer services too; see `Raft.start`. */
  static async start(
    port: Port,
    options: NodeOptions,
    gateways: { readonly etcd?: OpenGateway } = {},
  ): Promise<RaftNode> {
    checkNodeOptions(options);
    const { runtime } = port;
    // One that is not this node's is to leave no trace in the data directory.
    await port.certificate?.open();
    const etcd = options.etcd && gateways.etcd ? await gateways.etcd(port, options.etcd) : null;
    const storage = await openStorage(runtime, options).catch((error) => {
      etcd?.stop();
      throw error;
    });
    const node = new RaftNode(port, optionsFor(storage.directory, options), storage);
    if (etcd !== null) {
      port.offer(etcd);
      node.#node.etcdAddress = etcd.address;
    }
    try {
      node.#endService = await beginService(node.#stateMachine);
      const parts = { gate: node.#gate, logger: node.#node.logger };
      node.#startPosition = await restoreState(runtime, storage, parts);
      await node.#peers.code.begin();
      node.#blackBox = await openBlackBox(node.#node);
      await options.observer?.opened(nodeStart(storage));
      await port.listen((hello) => node.helloReply(hello));
      await chooseAddress(node.#node);
      await node.#peers.ownProcess.checkRecordedAddress();
      const neighbours = { own: node.address, all: () => node.#nodeAddresses() };
      await Promise.all([port.follow(neighbours), etcd?.follow(neighbours)]);
      port.certificate?.reachedAt(node.address);
      port.offer(node.#clientService());
      node.#answerEtcd(etcd);
      const { version = "" } = options;
      node.#node.logger.note("started", "Started", { version, address: node.address });
      for (const { name, message, fields } of options.earlierEvents ?? []) {
        node.#node.logger.note(name, message, fields);
      }
      node.#birth.begin();
      node.#named.begin();
      void cleanQuarantine(node.#node, node.#stopping.signal);
      void checkAdvertised(node.#node, node.#stopping.signal);
    } catch (error) {
      await node.#end(null);
      throw error;
    }
    return node;
  }

  /** The id of this node. */
  get nodeId(): NodeId {
    return this.#node.options.nodeId;
  }

  /** Where others reach this node. */
  get address(): Address {
    return this.#node.address;
  }

  /** Where it answers etcd's API; null for nowhere. */
  get etcdAddress(): Address | null {
    return this.#node.etcdAddress;
  }

  /** The cluster that this node belongs to. */
  get clusterId(): string {
    return this.#node.identity.clusterId;
  }

  /** The log time of this node. */
  get logTimeMs(): LogTimeMs {
    return this.#node.logTimeMs;
  }

  /** An id for a command that has none. */
  newCommandId(): Uint8Array {
    const random = this.#node.runtime.random.fill(new Uint8Array(REQUEST_ID_RANDOM_BYTES));
    return makeRequestId(this.logTimeMs, random);
  }

  /** Who leads, as this node knows it; null once it stops, for then it hears of nothing. */
  get leader(): LeaderHint | null {
    return this.#ending === null ? this.#node.leader : null;
  }

  /** The last entry that the state machine has applied. */
  get appliedIndex(): Index {
    return this.#running?.driver.appliedIndex ?? 0;
  }

  /** Has a function be called whenever entries were applied. */
  afterApplied(tell: () => void): void {
    this.#node.afterApplied.add(tell);
  }

  /** Resolves when the node has come so far; see `Raft`. */
  ready(readiness: Readiness, options: WaitOptions = {}): Promise<void> {
    const waiter = {};
    return this.patience.within(options, {
      begin: () => this.#waiters.wait(readiness, waiter),
      applied: "no",
      expired: (timeoutMs) => {
        const why = this.status().notes.join("; ") || "no leader is known";
        return new NoQuorumError(
          `Not ready after ${timeoutMs} ms, waiting for "${readiness}": ${why}`,
        );
      },
      end: () => this.#waiters.forget(waiter),
    });
  }

  /**
   * Takes a command; see {@linkcode Requests}. Four parameters, as one object a request would cost
   * more than the call.
   */
  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    requestId: number,
  ): void {
    if (this.#running === null) sink.proposalFailed(requestId, this.#birth.notFormed());
    else this.#running.driver.propose({ commandId, command, sink, requestId });
  }

  /** Takes a query. */
  queryTo(
    query: Uint8Array,
    freshness: QueryFreshness,
    sink: QuerySink,
    requestId: number,
  ): void {
    if (this.#running === null) {
      sink.queryFailed(requestId, this.#birth.notFormed());
      return;
    }
    const askedAtMs = this.#node.clock.nowMs();
    this.#running.driver.query({ query, sink, requestId, askedAtMs }, freshness);
  }

  /** Takes a watch. */
  watchTo(
    watch: Uint8Array,
    freshness: QueryFreshness,
    sink: WatchSink,
    requestId: number,
  ): void {
    if (this.#running === null) sink.watchFailed(requestId, this.#birth.notFormed());
    else this.#running.driver.watch(watch, freshness, sink, requestId);
  }

  /** Ends a watch of a sink, or all of them. */
  cancelWatch(sink: WatchSink, requestId: number | null): void {
    this.#running?.driver.watches.cancel(sink, requestId);
  }

  /** Has the watches of a sink be told how far they are. */
  askProgress(sink: WatchSink): void {
    this.#running?.driver.watches.askProgress(sink);
  }

  /**
   * Changes the members, all at once; resolves when that is committed. Only a leader takes it.
   *
   * @throws {RaftError} Whose `applied` says what is known of the change.
   */
  async changeMembership(
    request: Omit<MembershipRequest, "changes"> & {
      readonly changes: readonly MemberChangeRequest[];
    },
  ): Promise<MembershipOutcome> {
    checkObject("the request", request, "an object with changes");
    const changes = checkMemberChanges(request.changes);
    if (this.#running === null) throw this.#birth.notFormed();
    const { consensus, driver } = this.#running;
    if (!request.force && consensus.isLeader) {
      this.#replacement.checkHeir(this.#running, changes);
      this.#replacement.checkNewWitness(this.#running, changes);
      await this.#ownAddress.checkNew(changes);
    }
    checkJoiner(this.#node, this.#running, { ...request, changes });
    const configurationIndex = await driver.changeMembership({ ...request, changes });
    const asking = changes.find(({ id }) => id === ANY_ID);
    const given = this.#members.all.find(({ instanceId }) => instanceId === asking?.instanceId);
    return { configurationIndex, ...(given !== undefined && { givenId: given.id }) };
  }

  /**
   * Takes a snapshot of what is applied at this node, and lets its log forget what it covers.
   *
   * @throws {RaftError} If the cluster has not formed, or nothing was applied yet.
   * @throws {StorageError} If the snapshot could not be written; the node goes on without it.
   */
  async triggerSnapshot(): Promise<StoredSnapshot> {
    return await this.#withState().driver.taker.trigger();
  }

  /**
   * Opens a snapshot of what this node has applied, to save it elsewhere; with all that was
   * acknowledged before, unless `consistency` is stale. The caller closes it.
   *
   * @throws {RaftError} If no quorum confirms that, or nothing was applied yet.
   * @throws {StorageError} If the snapshot could not be written or read; the node goes on.
   */
  async openSnapshot(consistency: Consistency = "linearizable"): Promise<SnapshotReader> {
    checkFreshness({ consistency });
    const { driver } = this.#withState();
    if (consistency !== "stale") await awaitAnswer(this, READ_POINT, LINEARIZABLE);
    return await driver.trouble.openNewest();
  }

  /** Opens what it keeps, for a rehearsal; see {@linkcode Requests}. */
  async openRecording(version: number): Promise<RecordingReader> {
    const { commitIndex } = this.#withState().driver;
    return await openKeptRecording(this.#node.storage, { version, commitIndex });
  }

  /** Pages of its black box, from a stretch on; see {@linkcode Requests}. */
  readBlackBox(fromStretch: number): PagesRead {
    return this.#blackBox?.read(fromStretch) ?? { bytes: new Uint8Array(0), nextStretch: 0 };
  }

  /** What has happened; see {@linkcode Requests}. */
  eventsSince(after: number, waitMs: number): Promise<readonly ToldEvent[]> {
    return this.#node.logger.since(after, waitMs);
  }

  /** Whether one who shows this certificate may read all that there is. */
  mayReadEverything(certificate: PeerCertificate): boolean {
    return this.#access.mayReadEverything(certificate);
  }

  /** How things stand, as this node sees them. */
  status(): RaftStatus {
    if (this.#running === null) return formingStatus(this.#node, this.#birth);
    const status = runningStatus(this.#node, this.#running, {
      notes: [
        ...this.#forks.notes,
        ...this.#peers.cloneAlarm.notes,
        ...this.#members.notes,
        ...this.#named.notes,
        ...this.#storeRoom?.notes ?? [],
        ...this.#replacement.notes,
        ...this.#backups?.notes ?? [],
      ],
      warnings: this.#peers.code.notes,
      watch: this.#witnessWatch,
    });
    const forkedClusterIds = this.#forks.clusterIds;
    const replacements = this.#replacement.pending;
    return {
      ...status,
      ...(forkedClusterIds.length > 0 && { forkedClusterIds }),
      ...(replacements.length > 0 && { replacements }),
      ...(this.#backups && { backup: backupStatus(this.#backups) }),
    };
  }

  /**
   * What it is doing; see {@linkcode Requests}. So far that is what the driver knows. Of a process
   * `options.usage?.()` has `residentBytes` and `cpuSeconds`, where `raft start` runs the node.
   */
  activity(): NodeActivity {
    return this.#running?.driver.activity() ?? NO_ACTIVITY;
  }

  /** What it has counted since its start, for metrics. */
  readings(): NodeReadings {
    const { log, snapshots } = this.#node.storage;
    const running = this.#running;
    const store = this.#stateMachine instanceof KeyValueStore ? this.#stateMachine : null;
    return {
      status: this.status(),
      raft: running && readRaft(running),
      ...(this.#catchUp.lacksData && { lacksData: true }),
      log: log.usage ?? null,
      snapshotBytes: snapshots.latest?.totalBytes ?? 0,
      clientConnections: this.#clients.connectionCount + (this.#etcd?.connectionCount ?? 0),
      limitRefusals: this.#node.port.limitReports.counts,
      quota: store && store.quota,
      deniedRequests: this.#access.deniedCount,
      keys: store && store.keyCount,
      leases: store && store.leaseCount,
      watches: this.#gate.watches,
      peers: this.#peers.readings,
      etcdCalls: this.#etcd?.calls ?? [],
      certificate: this.#node.port.certificate?.readings ?? null,
      ...(this.#backups && { backups: this.#backups.readings }),
    };
  }

  /** Reads the certificate again; see `Raft`. */
  async renewCertificate(): Promise<boolean> {
    return await this.#node.port.certificate?.renew() ?? false;
  }

  /** A client of the cluster in this process; see `Raft`. It is closed with the node. */
  get client(): RaftClient {
    if (this.#client?.isClosed === false) return this.#client;
    const gate = this.#gate;
    const { patience } = this;
    const versioned = gate.inForce.isTold ? { gate, node: this.#node, patience } : undefined;
    this.#client = createEmbeddedClient(this.#node.runtime, this, { versioned });
    // It would find the others without this node, and nobody would close it.
    if (this.#ending !== null) this.#client.close(this.#endNote);
    return this.#client;
  }

  /** Judges the hello of a client, for the part that serves clients. */
  helloReply(hello: Hello): HelloReply {
    this.#forks.met(hello);
    return this.#peers.reply(hello);
  }

  /**
   * Has another node lead; only the leader can, and it takes no commands meanwhile.
   *
   * @param target The id of a voter, or null for the one whose log is furthest.
   * @returns Who leads now; where this node is the target and leads, it is that.
   * @throws {NotLeaderError} If this node does not lead.
   * @throws {RefusedError} If `target` is no voter, or did not take over in an election timeout.
   * @throws {LeadershipLostError} If this node stepped down and heard of no leader in that time.
   */
  async transferLeadership(target: NodeId | null = null): Promise<TransferResult> {
    checkTarget(target);
    if (this.#running === null) throw this.#birth.notFormed();
    return await this.#running.driver.transferLeadership(target);
  }

  /** Whether this node holds back an upgrade of the format or of the state machine version. */
  get holdsUpgrade(): boolean {
    return isHoldingUpgrade(this.#node);
  }

  /** Records the event `stopping`, once. */
  announceStop(): void {
    if (this.#isStopAnnounced || this.#ending !== null) return;
    this.#isStopAnnounced = true;
    this.#node.logger.note("stopping", "Stopping");
  }

  /** Stops; see `Raft`. Who calls it again may hurry it. */
  async stop({ handOver = true, timeoutMs = STOP_PATIENCE_MS }: StopOptions = {}): Promise<void> {
    checkNumber("timeoutMs", timeoutMs, { min: 0 });
    // Now, while there are connections to tell it on.
    this.announceStop();
    if (handOver && this.#ending === null) await this.#leaveOfficeWithin(timeoutMs);
    await this.#end(null);
  }

  /** Gives up to leave office when the time is over, and where the node stops by itself. */
  async #leaveOfficeWithin(timeoutMs: number): Promise<void> {
    if (this.#running === null) return;
    const { clock } = this.#node;
    let expire: () => void = () => {};
    const patience = new Promise<void>((resolve) => expire = resolve);
    const timer = clock.setTimer(expire, timeoutMs);
    this.#leaving ??= this.#leaveOffice(this.#running);
    await Promise.race([this.#leaving, patience, this.stopped]);
    clock.clearTimer(timer);
  }

  /**
   * Finishes and hands over, unless nobody is there any more to lead or to confirm: nodes of one
   * program are often stopped together.
   */
  #leaveOffice(running: Running): Promise<void> {
    const { clock, timing, transport } = this.#node;
    const { voters } = running.consensus.configuration;
    const others = voters.filter(({ id }) => id !== this.nodeId);
    return new Promise((resolve) => {
      let timer: TimerHandle | null = null;
      const look = (): void => {
        timer = null;
        if (others.some(({ id }) => transport.isConnected(id))) {
          timer = clock.setTimer(look, timing.heartbeatMs);
        } else resolve();
      };
      if (others.length > 0) look();
      this.#finishAndHandOver(running).then(() => {
        if (timer !== null) clock.clearTimer(timer);
        resolve();
      });
    });
  }

  /**
   * Answers what its program asked, has another node lead, and answers everything it took. Clients
   * of etcd take a refusal for the last word, so the driver serves until they have left; the others
   * are sent away once there is a leader to find.
   */
  async #finishAndHandOver({ consensus, driver }: Running): Promise<void> {
    const etcdLeft = this.#etcd?.leave();
    await this.#client?.settled();
    if (consensus.isLeader) await driver.transferLeadership(null).catch(() => {});
    const clientsLeft = this.#clients.leave().then((streams) => this.#node.port.linger(streams));
    await etcdLeft;
    await Promise.all([driver.drain(), clientsLeft]);
  }

  /** Serves clients, unless the program has a service of its own. */
  #clientService(): Service {
    const { serveClient } = this.#node.options;
    if (serveClient !== undefined) return clientService(serveClient);
    const clients = this.#clients;
    const serve = ({ stream, hello, decoder, handOver }: GreetedConnection): void =>
      handOver(clients.accept({ stream, hello, bufferedBytes: decoder.takeRest() }));
    return { ...clientService(serve), stop: () => clients.close() };
  }

  /** Wherever nodes of its cluster are, or were said to be. */
  #nodeAddresses(): Address[] {
    const { formation, otherAddresses = [] } = this.#node.options;
    const members = this.#members.all;
    const first = members.length === 0
      ? [...this.#birth.members, ...this.#node.identity.members]
      : [];
    const known = [...members, ...first, ...otherAddresses];
    const asked = formation.kind === "join" && !this.#members.isMember ? formation.endpoints : [];
    return [...known.map(({ address }) => address), ...asked].filter((address) => address !== "");
  }

  #answerEtcd(etcd: Gateway | null): void {
    const store = this.#stateMachine;
    if (etcd === null || !(store instanceof KeyValueStore)) return;
    this.#etcd = etcd;
    etcd.serve({ node: this.#node, requests: this, store, access: this.#access });
    this.#node.logger.info("etcd v3 API listening", { etcd: etcd.address });
  }

  get #running(): ThisNode["running"] {
    return this.#node.running;
  }

  /** What runs, for a request that takes a state; throws where there is none. */
  #withState(): Running {
    if (this.#node.identity.isWitness === true) throw witnessHasNoState(this.nodeId);
    if (this.#running === null) throw this.#birth.notFormed();
    return this.#running;
  }

  /** Whether what is applied has never held a key; of another state machine: anything. */
  get #isBlank(): boolean {
    const machine = this.#stateMachine;
    if (machine instanceof KeyValueStore && machine.hasNeverHadKey) return true;
    return this.#startPosition.index === 0 &&
      this.#running?.driver.applyLoop.hasFedMachine === false;
  }

  get #owner(): NodeOwner {
    return {
      membersChanged: () => {
        this.#waiters.check();
        // A connection stands only once it was told.
        this.#node.clock.defer(() => this.#ownAddress.check());
      },
      fail: (error) => void this.#end(error),
    };
  }

  #run(): void {
    const { clock, identity, logger, options, runtime, storage, timing, transport } = this.#node;
    const contents = this.#birth.contents();
    const owesNothing = this.#birth.hasFormed || isAloneFromBirth(this.nodeId, contents);
    const owedMs = owesNothing ? 0 : owedMsOf(identity, timing);
    const consensus = this.#createCore({
      nodeId: this.nodeId,
      instanceId: identity.instanceId,
      isWitness: identity.isWitness,
      hasJoined: identity.born,
      joinIndex: identity.joinIndex,
      ...storage.hardState.state,
      ...contents,
      ...(options.tracer === undefined ? {} : { tracer: options.tracer }),
      promiseMs: promiseMsOf(timing),
      mayHavePromised: owedMs > 0,
      heartbeatsPerAnswer: heartbeatsPerAnswerOf(timing),
      ...programWordOf(options),
    });
    const driver = new DriverLoop({
      // What may be chosen of a driver, with the defaults of its times; and the stores.
      ...options,
      ...timing,
      ...storage,
      clock,
      random: runtime.random,
      logger,
      limitReports: this.#node.port.limitReports,
      consensus,
      transport,
      owedMs,
      gate: this.#gate,
      clusterId: this.clusterId,
      lastTimestampMs: contents.lastTimestampMs,
      appliedPosition: this.#startPosition,
      deviatesSince: identity.deviatesSince,
      node: {
        roleChanged: () => {
          this.#ownAddress.check();
          this.#waiters.check();
          this.news?.changed("leader");
        },
        membersChanged: () => this.#followMembers(),
        applied: () => {
          for (const tell of this.#node.afterApplied) tell();
          if (this.#areMembersUntold) this.#tellMembers();
        },
        saveFormat: (format) => this.#members.saveFormat(format),
        deviates: (index) => this.#members.deviates(index),
        alarmed: () => this.news?.changed("alarm"),
        failed: (error) => void this.#end(error),
      },
    });
    this.#node.running = { consensus, driver, gate: this.#gate };
    this.#toldVersion = this.#members.inForce.machineVersion;
    this.#members.follow();
    this.#witnessWatch.follow();
    this.#replacement.begin();
    warnOfIdleHolds(this.#node, this.#node.running);
    this.#catchUp.begin();
    driver.start();
    const { stopped } = this;
    notePromises({ ...timing, clock, identity, members: this.#members, stopped });
    const { directory } = storage;
    watchDirectory({ clock, directory, stopped, changed: (loss) => driver.placeChanged(loss) });
    const { witness } = driver;
    if (witness !== null) {
      const { signal } = this.#stopping;
      watchWitnessDisk({ clock, directory, signal, report: (fault) => witness.diskChecked(fault) });
    }
    this.#peers.begin(this.#node.running);
    this.#waiters.check();
    this.news?.changed("members");
  }

  #createCore(options: ConsensusOptions): Consensus {
    const { clusterId, instanceId } = this.#node.identity;
    const { timing: { heartbeatMs, electionTimeoutMs }, options: { version = "" } } = this.#node;
    const { nodeId } = this;
    const owner = { nodeId, clusterId, instanceId, version, heartbeatMs, electionTimeoutMs };
    return this.#blackBox?.createCore(options, owner) ?? new Consensus(options);
  }

  #beginBackups(): void {
    const { identity, logger, options } = this.#node;
    if (options.backups === undefined || identity.isWitness === true) return;
    this.#backups = options.backups({
      cluster: { clusterName: identity.clusterName, clusterId: identity.clusterId },
      logger,
      stopping: this.#stopping.signal,
      leads: () => this.leader?.id === this.nodeId,
      formerClusterIds: identity.formerClusterIds,
      membership: () => {
        const { index, configuration } = this.#running!.consensus.membership.latest;
        const members = allMembers(configuration)
          .map(({ id, address }) => ({ id, address, isWitness: id === configuration.witness }));
        return { index, members };
      },
      confirmedMembership: () => {
        const { configuration } = this.#running!.consensus.membership.latest;
        const { instanceId, joinIndex } = this.#node.identity;
        const isMember = allMembers(configuration).some((one) => one.instanceId === instanceId);
        return isMember && this.leader !== null ? { configuration, sinceIndex: joinIndex } : null;
      },
      openSnapshot: () => this.openSnapshot(),
    });
    void this.#forks.watch();
  }

  /** The configuration has changed. */
  #followMembers(): void {
    this.#members.follow();
    this.#witnessWatch.follow();
    this.#areMembersUntold = true;
    this.#tellMembers();
    this.news?.changed("members");
    // Format or version may have risen since they answered.
    this.#node.transport.recheck((id, reply) => this.#members.checkProgram(id, reply));
  }

  /** Remembers who belongs to the cluster, once that is for good. */
  #tellMembers(): void {
    const { latest, committed } = this.#running!.consensus.membership;
    const { index, configuration } = latest;
    if (index !== committed?.index || configuration.votersOld.length > 0) return;
    this.#areMembersUntold = false;
    const { drained, format } = configuration;
    const members = allMembers(configuration).map(({ id, address }) => {
      const kind = id === configuration.witness && { witness: true };
      const spare = configuration.spares?.includes(id) === true && { spare: true };
      return { id, address, voter: isVoter(configuration, id), ...kind, ...spare };
    });
    this.#node.logger.note("members", "Cluster membership updated", {
      index,
      members,
      drained,
      format,
    });
    const machineVersion = machineVersionOf(configuration);
    if (machineVersion <= this.#toldVersion) return;
    this.#toldVersion = machineVersion;
    const fields = { event: "machine_version", machineVersion, index };
    this.#node.logger.info("State machine version upgraded", fields);
  }

  #isReady(readiness: Readiness): boolean {
    if (readiness === "listening") return true;
    return readiness === "joined" ? this.#members.isMember : this.leader !== null;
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
    this.#birth.close();
    this.#named.close();
    this.#witnessWatch.close();
    this.#replacement.close();
    this.#running?.driver.stop(error);
    this.news?.changed("leader");
    const { options, port, storage, transport } = this.#node;
    options.stopping?.();
    port.stopServices();
    // Whoever waits for events here would keep the process alive.
    this.#node.logger.close();
    this.#client?.close(this.#endNote);
    await this.#members.settled();
    transport.close();
    if (this.#blackBox !== null) await this.#blackBox.close(error);
    const failure = await closeStorage(storage, port);
    this.#endService();
    const reason = error ?? failure;
    this.#resolveStopped({ error: reason });
    this.#waiters.fail(reason ?? new ShutdownError("The node was stopped"));
  }
}

/** The log fields for the error that stops a node. An assertion's text is only for developers. */
function failureFields(error: Error): Readonly<Record<string, string>> {
  if (!(error instanceof AssertionError)) return { reason: error.message };
  return {
    reason: `An internal check failed, which is a bug in raft (${error.message})`,
    fix: "restart the node, and report the bug with this log and the version number",
  };
}
