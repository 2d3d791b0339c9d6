/**
 * One run of a node: it opens the storage, creates and connects the parts, serves requests and
 * shuts down. Applications use the node through {@linkcode Raft}.
 *
 * @module
 */
import { hostOf, joinAddress, splitAtPort } from "../../base/address.ts";
import { AssertionError } from "../../base/assert.ts";
import {
  checkFreshness,
  checkMemberChanges,
  checkNumber,
  checkObject,
  checkTransferTarget,
} from "../../base/checks.ts";
import { NoQuorumError, ShutdownError } from "../../base/errors.ts";
import { STOP_TIMEOUT_MS } from "../../base/limits.ts";
import { pause } from "../../base/runtime/pause.ts";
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
import type { BlackBox } from "../../core/black_box/black_box.ts";
import type { PagesRead } from "../../core/black_box/pages.ts";
import { isWildcard } from "../../core/config/address.ts";
import { NO_ACTIVITY } from "../../core/driver/activity.ts";
import type { DriverLoop } from "../../core/driver/driver_loop.ts";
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
import { Journal } from "../../core/observability/journal.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import {
  makeRequestId,
  REQUEST_ID_RANDOM_BYTES,
} from "../../core/state_machine/exactly_once/command_id.ts";
import { noSqlStoreError, onlySqlError } from "../../core/state_machine/state_machine_advice.ts";
import type {
  SnapshotReader,
  StoredSnapshot,
} from "../../core/storage/snapshots/snapshot_store.ts";
import type { RaftStorage } from "../../core/storage/stores.ts";
import { TcpTransport } from "../../core/transport/tcp_transport.ts";
import type { InboundConnection } from "../../core/transport/transport.ts";
import type {
  Consistency,
  QueryFreshness,
  WireEvent,
} from "../../core/wire/messages/client_messages.ts";
import type { Caller, CallOptions, Hello, HelloReply } from "../../core/wire/messages/hello.ts";
import type { NodeActivity, NodeUsage } from "../../core/wire/messages/node_activity.ts";
import { awaitQuery } from "./awaited_requests.ts";
import { BackupService } from "./backup_service.ts";
import { AccessControl } from "./clients/access_control.ts";
import type { AuditedClient, AuditLog } from "./clients/audit_log.ts";
import { ClientService, type ServedNode } from "./clients/client_service.ts";
import { createEmbeddedClient } from "./clients/embedded_client.ts";
import { ActiveRules } from "./clients/active_rules.ts";
import type { VersionedNode } from "./clients/versioned_client.ts";
import { BootstrapGuard } from "./cluster/bootstrap_guard.ts";
import { CodeWarnings } from "./cluster/code_warnings.ts";
import { ForkWatch } from "./cluster/fork_watch.ts";
import { IdentityWriter } from "./cluster/identity_writer.ts";
import { Initialization } from "./cluster/initialization.ts";
import { checkJoiner } from "./cluster/machine_versions.ts";
import { Members } from "./cluster/members.ts";
import { ConfiguredPeers } from "./cluster/configured_peers.ts";
import { AddressUpdater } from "./cluster/address_updater.ts";
import { PeerAddresses } from "./cluster/peer_addresses.ts";
import { RemovedError } from "./cluster/removed_error.ts";
import { mayRemoveItself, Replacement } from "./cluster/replacement.ts";
import { retireNode } from "./cluster/retire_node.ts";
import { RevisionFloor } from "./cluster/revision_floor.ts";
import { SupersededCluster } from "./cluster/superseded_cluster.ts";
import { isHoldingUpgrade, warnIgnoredHolds } from "./cluster/upgrade_holds.ts";
import { optionsFor, witnessHasNoState } from "./cluster/witness_node.ts";
import { awaitCompleteState } from "./complete_state.ts";
import { createDriver } from "./create_driver.ts";
import type { Dependencies } from "./dependencies.ts";
import type { Gateway, GatewayOpeners, ServingNode } from "./gateway.ts";
import { handOverAndDrain } from "./hand_over.ts";
import { isOperatorCall } from "../../core/wire/messages/operator_call.ts";
import { LeaderRunner } from "./leader_runner.ts";
import { checkNodeOptions } from "./options/check_options.ts";
import { timingOf } from "./options/derived_options.ts";
import type { NodeOptions } from "./options/node_options.ts";
import { CloneAlarm } from "./peers/clone_alarm.ts";
import { OwnProcess } from "./peers/own_process.ts";
import { PeerProcesses } from "./peers/peer_processes.ts";
import { PeerService } from "./peers/peer_service.ts";
import { clientService, type Port } from "./port/port.ts";
import { AcceptanceWatch } from "./status/acceptance_watch.ts";
import { CatchUp } from "./status/catch_up.ts";
import { MembershipEvents } from "./status/membership_events.ts";
import type { NodeEmitter } from "./status/node_events.ts";
import { QuotaWatch } from "./status/quota_watch.ts";
import { nodeStatus, raftReadings, type StatusSource } from "./status/raft_status.ts";
import { type Readiness, ReadinessWaiters } from "./status/readiness.ts";
import { RecoveryHistory } from "./status/recovery_history.ts";
import { UsageMeter } from "./status/usage_meter.ts";
import { WitnessWatch } from "./status/witness_watch.ts";
import { watchDirectory } from "./storage/directory_watch.ts";
import { openKeptRecording } from "./storage/kept_recording.ts";
import { NodeMachine } from "./storage/node_machine.ts";
import { openBlackBox } from "./storage/open_black_box.ts";
import { closeStorage, openStorage } from "./storage/open_storage.ts";
import { cleanQuarantine } from "./storage/quarantine_cleaner.ts";
import { savePromiseLater } from "./storage/remembered_promises.ts";
import { watchWitnessDisk } from "./storage/witness_disk_watch.ts";
import { TaskScope } from "./task_scope.ts";
import { WaitLimiter, type WaitOptions } from "./wait_limiter.ts";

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

interface Resources {
  readonly storage: RaftStorage;
  readonly etcd: Gateway | null;
  readonly api: Gateway | null;
}

export class RaftNode implements ServedNode {
  readonly stopped: Promise<StopReason>;
  readonly limiter: WaitLimiter;
  readonly nodeId: NodeId;
  /** Its network uses TLS if the node has a certificate. */
  readonly runtime: Runtime;
  readonly etcdAddress: Address | null;
  readonly apiAddress: Address | null;
  readonly status: () => RaftStatus;
  /** Undefined if the state machine declares no versions. */
  readonly versioned: (() => VersionedNode) | undefined;
  /** Null if the application's event listeners are not set up. */
  emitter: NodeEmitter | null = null;
  /** Returns a client that outlives this node. A graceful stop waits for its requests. */
  outerClient: () => RaftClient | null = () => null;
  /** These never change. A part can use only those that it declares. */
  readonly #deps: Dependencies<
    "runtime" | "clock" | "logger" | "options" | "timing" | "directory" | "storage"
  >;
  readonly #port: Port;
  readonly #etcd: Gateway | null;
  readonly #api: Gateway | null;
  readonly #gateways: readonly Gateway[];
  readonly #tasks: TaskScope;
  /** Aborted when the shutdown begins. */
  readonly #signal: AbortSignal;
  readonly #applyListeners = new Set<() => void>();
  readonly #machine: NodeMachine;
  readonly #transport: TcpTransport;
  readonly #identityWriter: IdentityWriter;
  readonly #peerAddresses: PeerAddresses;
  readonly #members: Members;
  readonly #init: Initialization;
  readonly #addressUpdater: AddressUpdater;
  readonly #replacement: Replacement;
  readonly #codeWarnings: CodeWarnings;
  readonly #ownProcess: OwnProcess;
  readonly #peers: PeerService;
  readonly #forkWatch: ForkWatch;
  readonly #backups: BackupService;
  readonly #accessRules: ActiveRules;
  readonly #access: AccessControl;
  readonly #clientService: ClientService;
  readonly #readyWaiters: ReadinessWaiters;
  readonly #usageMeter: UsageMeter;
  readonly #catchUp: CatchUp;
  readonly #acceptanceWatch: AcceptanceWatch;
  readonly #witnessWatch: WitnessWatch;
  readonly #history: RecoveryHistory;
  readonly #configuredPeers: ConfiguredPeers;
  /** Null unless the store has a service on the leader. */
  readonly #leaderRunner: LeaderRunner | null;
  /** The same runner if the service accepts calls, otherwise null. */
  readonly #calls: LeaderRunner | null;
  /** Null until the node has bootstrapped, joined or resumed a cluster. */
  #driver: DriverLoop | null = null;
  /** The registered address, if it differs from the configured one and still reaches this node. */
  #keptAddress: Address | null = null;
  /** Null if the flight recorder is disabled. */
  #blackBox: BlackBox | null = null;
  /** The graceful phase of a stop. Null until it begins. */
  #gracefulStop: Promise<void> | null = null;
  #shutdown: Promise<void> | null = null;
  #isStopAnnounced = false;
  /** The reason for the shutdown, for the errors of the embedded client. */
  #stopReasonText = "";
  #client: RaftClient | null = null;
  #resolveStopped: (reason: StopReason) => void = () => {};

  /** Each part receives the earlier parts that it uses, and reaches later ones by callbacks. */
  private constructor(port: Port, options: NodeOptions, { storage, etcd, api }: Resources) {
    const runtime = this.runtime = port.runtime;
    const { clock } = runtime;
    const { directory } = storage;
    const logger = port.limitReports.logger = new Journal(options.logger, clock);
    const timing = timingOf(options);
    const basics = this.#deps = { runtime, clock, logger, options, timing, directory, storage };
    this.stopped = new Promise((resolve) => this.#resolveStopped = resolve);
    this.limiter = new WaitLimiter(clock);
    const timers = this.#tasks = new TaskScope(clock);
    const signal = this.#signal = timers.newSignal();
    const afterApplied = this.#applyListeners;
    const startedAtMs = clock.nowMs();
    const uptimeMs = (): number => Math.floor(clock.nowMs() - startedAtMs);
    const driver = (): DriverLoop | null => this.#driver;
    const ownAddress = (): Address => this.address;
    const fail = (error: Error): void => void this.#tearDownOnce(error);
    this.nodeId = options.nodeId;
    this.#port = port;
    this.#etcd = etcd;
    this.#api = api;
    this.#gateways = [etcd, api].filter((gateway) => gateway !== null);
    this.etcdAddress = etcd?.address ?? null;
    this.apiAddress = api?.address ?? null;

    // The state machine.
    const { store, gate } = this.#machine = new NodeMachine(basics);
    const versioned = { gate, limiter: this.limiter, clock, driver };
    this.versioned = gate.activeVersion.isVersioned ? () => versioned : undefined;

    // The membership.
    const transport = this.#transport = new TcpTransport({
      runtime,
      nodeId: options.nodeId,
      livenessMs: 3 * timing.electionTimeoutMs,
      unreceivedBytesMax: options.unreceivedBytesMax,
      ownState: () => ({ acceptance: port.acceptance, diskBytes: this.#usageMeter.diskBytes }),
      countsOf: (peer) => this.#peers.countsOf(peer),
      get handler(): PeerService {
        return peers;
      },
    });
    const { found: discovery } = options;
    const network = { discovery, port, transport, ownAddress };
    const identityWriter = this.#identityWriter = new IdentityWriter({ ...basics, fail });
    const changed = (): void => this.#members.applyConfiguration();
    const peerAddresses = new PeerAddresses({ clock, options, discovery, transport, changed });
    this.#peerAddresses = peerAddresses;
    const superseded = new SupersededCluster({ ...basics, discovery, driver });
    const members = this.#members = new Members({
      ...basics,
      ...network,
      driver,
      fail,
      identityWriter,
      peerAddresses,
      superseded,
      onChanged: () => {
        this.#readyWaiters.check();
        // The transport marks a connection as established only after this callback returns.
        clock.defer(() => this.#addressUpdater.updateNext());
      },
    });
    const cluster = { ...basics, ...network, driver, members, peerAddresses };
    const probing = () => ({ timers, signal: timers.newSignal(), fail });
    const done = (): void => this.#startDriver();
    const init = this.#init = new Initialization({ ...cluster, ...probing(), done });
    const hasNeverHadData = (): boolean =>
      store?.hasNeverHadKey === true ||
      (this.#machine.startPosition.index === 0 &&
        driver()?.applyLoop.hasAppliedToMachine === false);
    this.#configuredPeers = new ConfiguredPeers({
      ...cluster,
      ...probing(),
      afterApplied,
      hasNeverHadData,
    });
    this.#addressUpdater = new AddressUpdater({ ...cluster, signal });
    this.#replacement = new Replacement({ ...basics, discovery, transport, timers, driver });

    // Forks and backups.
    const blackBox = (): BlackBox | null => this.#blackBox;
    const history = this.#history = new RecoveryHistory({ ...cluster, identityWriter, blackBox });
    const forkRevision = (): Index => this.#backups.schedule?.forkRevision ?? 0;
    const client = (): RaftClient => this.client;
    const forks = this.#forkWatch = new ForkWatch({
      ...basics,
      signal,
      driver,
      ownAddress,
      onSuccessor: (clusterId) => superseded.successorId = clusterId,
      clustersAtDestination: () => this.#backups.schedule?.otherClusters ?? [],
      floor: store &&
        new RevisionFloor({ ...basics, driver, store, identityWriter, forkRevision, client }),
    });
    const backupDeps = { ...basics, signal, afterApplied, forks, history };
    this.#backups = new BackupService({ ...backupDeps, requests: this });

    // Client connections.
    const machine = gate.store.access;
    const rules = this.#accessRules = new ActiveRules({ ...cluster, identityWriter }, machine);
    const access = this.#access = new AccessControl({
      clock,
      logger,
      machine,
      rules,
      members: () => members.all,
      hasTls: port.certificate !== null,
      sessionOwner: (session) => gate.sessionOwner(session),
    });
    port.rankMaxOf = (certificate) => access.maxRankFor(certificate);
    const record = (): Promise<void> => history.retireOwnCluster(forks.otherAddresses);
    this.#clientService = new ClientService(runtime, {
      node: this,
      port,
      access,
      retire: (request) =>
        retireNode({ ...basics, fail, members, backups: this.#backups.schedule, record }, request),
      warn: (event, text) => logger.warn(text, { event }),
    });

    // Peer connections.
    const codeWarnings = this.#codeWarnings = new CodeWarnings({ ...basics, transport });
    const alarm = new CloneAlarm({ clock, logger });
    this.#ownProcess = new OwnProcess({ ...basics, ...probing(), port, driver, uptimeMs, alarm });
    const peers: PeerService = this.#peers = new PeerService({
      ...cluster,
      init,
      history,
      codeWarnings,
      ownProcess: this.#ownProcess,
      processes: new PeerProcesses({ ...basics, ...probing(), transport, driver, alarm }),
      bootstrapGuard: new BootstrapGuard({ ...basics, driver, ownAddress, members }),
      etcdUrl: () => this.#etcdUrlOf(this.nodeId),
      onReply: (peer, reply) => {
        this.#configuredPeers.memberReplied(peer, reply);
        forks.onHandshake(reply);
        // The transport marks the connection as established only after this callback returns.
        if (port.certificate !== null) clock.defer(() => rules.notifyWitness());
      },
      onRulesNotice: (notice) => rules.onNotice(notice),
    });
    port.addService(peers);

    // The work that a state machine does on the leader.
    const service = gate.store.calls ?? gate.store.agenda;
    this.#leaderRunner = service &&
      new LeaderRunner({ ...basics, driver, fail, access }, gate.store);
    this.#calls = gate.store.calls && this.#leaderRunner;

    // The status.
    this.#readyWaiters = new ReadinessWaiters((readiness) => {
      if (readiness === "listening") return true;
      return readiness === "joined" ? members.isMember : this.leader !== null;
    });
    this.#usageMeter = new UsageMeter({ ...basics, transport, driver }, store);
    this.#catchUp = new CatchUp({ ...basics, driver, init });
    this.#acceptanceWatch = new AcceptanceWatch({ ...basics, port, transport, timers, driver });
    const status = this.status = (): RaftStatus =>
      nodeStatus({ ...cluster, uptimeMs, init, sources, codeWarnings, witnessWatch });
    const witnessWatch = new WitnessWatch({ ...basics, transport, timers, driver, status, peers });
    this.#witnessWatch = witnessWatch;
    // The status lists the notes in this order.
    const sources: readonly StatusSource[] = [
      forks,
      alarm,
      members,
      this.#configuredPeers,
      store === null ? {} : new QuotaWatch({ logger, afterApplied, driver }, store),
      gate.store.calls ?? {},
      this.#replacement,
      this.#acceptanceWatch,
      peers,
      this.#backups,
      this.#leaderRunner ?? {},
      this.#machine.persistent?.damageAlarm ?? {},
    ];
  }

  static async start(
    port: Port,
    options: NodeOptions,
    gateways: GatewayOpeners = {},
  ): Promise<RaftNode> {
    checkNodeOptions(options);
    // Check the certificate first, so that a wrong certificate leaves the data directory untouched.
    await port.certificate?.open();
    const etcd = options.etcd && gateways.etcd ? await gateways.etcd(port, options.etcd) : null;
    let api: Gateway | null = null;
    let storage: RaftStorage;
    try {
      if (options.api) api = await gateways.api?.(port, options.api, options.stateMachine) ?? null;
      storage = await openStorage(port.runtime, options);
    } catch (error) {
      etcd?.stop();
      api?.stop();
      throw error;
    }
    const raft = new RaftNode(port, optionsFor(storage.directory, options), { storage, etcd, api });
    try {
      await raft.#open();
    } catch (error) {
      await raft.#tearDownOnce(null);
      throw error;
    }
    return raft;
  }

  /** Restores the state and listens. */
  async #open(): Promise<void> {
    const { options, storage } = this.#deps;
    await this.#machine.open();
    const { persistent, startPosition } = this.#machine;
    await this.#accessRules.load(startPosition.index);
    await this.#codeWarnings.checkAtStart();
    this.#blackBox = await openBlackBox(this.#deps);
    const resumedIndex = persistent?.resumed?.meta.lastIncludedIndex;
    await options.observer?.opened({ ...nodeStart(storage), resumedIndex });
    await this.#port.listen((hello) => this.helloReply(hello));
    this.#keptAddress = await this.#addressUpdater.addressToKeep();
    await this.#ownProcess.checkRecordedAddress({ hasResponded: this.#keptAddress !== null });
    const nodeAddresses = { own: this.address, all: () => this.#nodeAddresses() };
    await Promise.all([this.#port, ...this.#gateways].map((one) => one.follow(nodeAddresses)));
    this.#serve();
  }

  /** Accepts clients, and then bootstraps, joins or resumes the cluster. */
  #serve(): void {
    const { logger, options: { serveClient, version = "", earlierEvents = [] } } = this.#deps;
    const { address, etcdAddress: etcd, apiAddress: api } = this;
    this.#port.certificate?.setAdvertised(address);
    const serve = ({ stream, hello, decoder, handOver }: InboundConnection): void =>
      handOver(this.#clientService.accept({ stream, hello, bufferedBytes: decoder.takeRest() }));
    this.#port.addService(clientService(serveClient ?? serve));
    const host: ServingNode = {
      ...this.#deps,
      port: this.#port,
      driver: () => this.#driver,
      ownAddress: () => address,
      etcdUrlOf: (member) => this.#etcdUrlOf(member),
      requests: this,
      store: this.#machine.store,
      access: this.#access,
    };
    this.#etcd?.serve(host);
    if (etcd !== null) logger.info("etcd v3 API listening", { event: "etcd_listening", etcd });
    this.#api?.serve(host);
    if (api !== null) logger.info("HTTP API listening", { event: "api_listening", api });
    logger.recordEvent("started", "Started", { version, address });
    for (const { name, message, fields } of earlierEvents) {
      logger.recordEvent(name, message, fields);
    }
    this.#init.begin();
    this.#history.report();
    this.#configuredPeers.start();
    void cleanQuarantine({ ...this.#deps, signal: this.#signal, driver: () => this.#driver });
    void this.#addressUpdater.checkAdvertised();
  }

  /** Returns the node addresses from the membership and from the start options. */
  #nodeAddresses(): Address[] {
    const { formation, otherAddresses = [] } = this.#deps.options;
    const members = this.#members.all;
    const first = members.length === 0
      ? [...this.#init.members, ...this.#deps.directory.identity.members]
      : [];
    const known = [...members, ...first, ...otherAddresses];
    const asked = formation.kind === "join" && !this.#members.isMember ? formation.endpoints : [];
    return [...known.map(({ address }) => address), ...asked].filter((address) => address !== "");
  }

  /** Called after the node has bootstrapped, joined or resumed its cluster. */
  #startDriver(): void {
    const { clock, directory, logger, options, timing } = this.#deps;
    const identityWriter = this.#identityWriter;
    let savedMark = directory.identity.deviatesSince;
    const driver: DriverLoop = this.#driver = createDriver({
      ...this.#deps,
      port: this.#port,
      transport: this.#transport,
      init: this.#init,
      machine: this.#machine,
      blackBox: this.#blackBox,
      callbacks: {
        roleChanged: () => {
          this.#accessRules.roleChanged();
          this.#leaderRunner?.update();
          this.#addressUpdater.updateNext();
          this.#notifyApplication("leader");
        },
        membersChanged: () => {
          this.#members.applyConfiguration();
          this.#witnessWatch.scheduleCheck();
          this.#accessRules.notifyWitness();
          membershipEvents.configurationChanged();
          this.emitter?.scheduleCheck("members");
          // The format or the state machine version may have been upgraded since the handshakes.
          this.#transport.recheckHandshakes((id, reply) => this.#members.checkRelease(id, reply));
        },
        appended: (batch) => this.#accessRules.appended(batch),
        truncated: (lastIndexKept) => this.#accessRules.truncated(lastIndexKept),
        applied: () => {
          this.#accessRules.applied();
          this.#leaderRunner?.update();
          for (const listener of this.#applyListeners) listener();
          membershipEvents.logIfCommitted();
        },
        saveFormat: async (formatVersion) => {
          if (directory.identity.formatVersion >= formatVersion) return;
          await identityWriter.save({ formatVersion });
        },
        diverged: (deviatesSince) => {
          if (deviatesSince !== savedMark) void identityWriter.save({ deviatesSince });
          savedMark = deviatesSince;
        },
        alarmRaised: () => {
          // The driver's constructor raises a stored alarm again.
          if (this.#driver?.stateComparison.mayHaveDiverged) {
            this.#machine.persistent?.requireRebuild();
          }
          // A node that has diverged starts to refuse requests only after this callback.
          if (this.#leaderRunner !== null) clock.defer(() => this.#leaderRunner!.update());
          this.emitter?.scheduleCheck("alarm");
        },
        failed: (error) => void this.#tearDownOnce(error),
      },
    });
    const membershipEvents = new MembershipEvents(driver.consensus, logger);
    this.#members.applyConfiguration();
    this.#witnessWatch.scheduleCheck();
    this.#replacement.start(driver);
    warnIgnoredHolds({ logger, options, afterApplied: this.#applyListeners }, driver);
    this.#catchUp.start();
    driver.start();
    this.#forkWatch.start();
    this.#history.save();
    this.#acceptanceWatch.start(driver);
    if (this.#calls !== null) void this.#usageMeter.watchDisks(driver, this.#signal);
    const { stopped } = this;
    savePromiseLater({ ...timing, clock, identity: directory.identity, identityWriter, stopped });
    watchDirectory({ clock, directory, stopped }, driver);
    const report = driver.witness?.setWriteFault.bind(driver.witness);
    if (report) watchWitnessDisk({ clock, directory, signal: this.#signal, report });
    this.#peers.start(driver);
    this.#notifyApplication("members");
    this.#backups.start(driver);
  }

  #notifyApplication(change: "leader" | "members"): void {
    this.#readyWaiters.check();
    this.emitter?.scheduleCheck(change);
  }

  /** A wildcard listen host is replaced with the node's advertised host. */
  #etcdUrlOf(member: NodeId): string | null {
    if (member !== this.nodeId) return this.#transport.peerReply(member)?.etcdUrl ?? null;
    const listens = this.etcdAddress === null ? null : splitAtPort(this.etcdAddress);
    if (listens === null) return null;
    const scheme = this.#port.certificate === null ? "http" : "https";
    const host = isWildcard(this.etcdAddress!) ? hostOf(this.address) : listens.host;
    return `${scheme}://${joinAddress({ host, port: listens.port })}`;
  }

  get address(): Address {
    return this.#keptAddress ?? this.#deps.options.advertise ?? this.#port.address;
  }

  /** True from the start of the shutdown, which follows the graceful phase of a stop. */
  get isStopping(): boolean {
    return this.#signal.aborted;
  }

  get clusterId(): string {
    return this.#deps.directory.identity.clusterId;
  }

  get logTimeMs(): LogTimeMs {
    return this.#driver?.logTimeMs ?? 1;
  }

  newCommandId(): Uint8Array {
    const random = this.runtime.random.fill(new Uint8Array(REQUEST_ID_RANDOM_BYTES));
    return makeRequestId(this.logTimeMs, random);
  }

  /** Null after the shutdown has begun, because the node receives no more updates. */
  get leader(): LeaderHint | null {
    const leader = this.#shutdown === null ? this.#driver?.leaderContact.leader ?? null : null;
    // A node that was just restored from a backup has not registered its address yet.
    const isUnknown = leader?.id === this.nodeId && leader.address === "";
    return isUnknown ? { ...leader, address: this.address } : leader;
  }

  get appliedIndex(): Index {
    return this.#driver?.appliedIndex ?? 0;
  }

  afterApplied(listener: () => void): void {
    this.#applyListeners.add(listener);
  }

  ready(readiness: Readiness, options: WaitOptions = {}): Promise<void> {
    const waiter = {};
    return this.limiter.runLimited(options, {
      begin: () => this.#readyWaiters.wait(readiness, waiter),
      applied: "no",
      timeoutError: (timeoutMs) => {
        const why = this.status().notes.join("; ") || "no leader is known";
        return new NoQuorumError(
          `Not ready after ${timeoutMs} ms, waiting for "${readiness}": ${why}`,
        );
      },
      end: () => this.#readyWaiters.forget(waiter),
    });
  }

  /** Takes four parameters to avoid allocating an object per request. */
  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    correlationId: number,
  ): void {
    if (this.#driver === null) sink.proposalFailed(correlationId, this.#init.notFormedError());
    else if (this.#calls !== null) sink.proposalFailed(correlationId, onlySqlError());
    else this.#driver.propose({ commandId, command, sink, correlationId });
  }

  queryTo(
    query: Uint8Array,
    freshness: QueryFreshness,
    sink: QuerySink,
    correlationId: number,
  ): void {
    if (this.#driver === null) return sink.queryFailed(correlationId, this.#init.notFormedError());
    if (this.#calls !== null && query !== READ_POINT) {
      return sink.queryFailed(correlationId, onlySqlError());
    }
    const arrivedAtMs = this.#deps.clock.nowMs();
    this.#driver.query({ query, sink, correlationId, arrivedAtMs }, freshness);
  }

  watchTo(
    watch: Uint8Array,
    freshness: QueryFreshness,
    sink: WatchSink,
    correlationId: number,
  ): void {
    if (this.#driver === null) sink.watchFailed(correlationId, this.#init.notFormedError());
    else if (this.#calls !== null) sink.watchFailed(correlationId, onlySqlError());
    else this.#driver.watch(watch, freshness, sink, correlationId);
  }

  call(request: Uint8Array, caller: Caller | null, options?: CallOptions): Promise<Uint8Array> {
    if (this.#driver === null) return Promise.reject(this.#init.notFormedError());
    const { consensus, leaderContact } = this.#driver;
    const runner = isOperatorCall(request) ? this.#leaderRunner : this.#calls;
    return runner?.call(request, caller, options) ??
      Promise.reject(consensus.isWitness ? leaderContact.notLeader() : noSqlStoreError());
  }

  /** Cancels all watches of `sink` if `correlationId` is null. */
  cancelWatch(sink: WatchSink, correlationId: number | null): void {
    this.#driver?.watches.cancel(sink, correlationId);
  }

  requestProgress(sink: WatchSink): void {
    this.#driver?.watches.requestProgress(sink);
  }

  /** On the leader, applies all changes atomically, and resolves after they are committed. */
  async changeMembership(
    request: Omit<MembershipRequest, "changes"> & {
      readonly changes: readonly MemberChangeRequest[];
    },
  ): Promise<MembershipOutcome> {
    checkObject("the request", request, "an object with changes");
    const changes = checkMemberChanges(request.changes);
    const driver = this.#requireDriver();
    if (!request.force && driver.isLeader) {
      this.#replacement.checkSpare(driver, changes);
      this.#replacement.checkNewWitness(driver, changes);
      await this.#addressUpdater.checkNewAddresses(changes);
    }
    checkJoiner(this.#deps, driver, { ...request, changes });
    const isAutomatic = request.isAutomatic === true || mayRemoveItself(this.#transport, changes);
    const configurationIndex = await driver.changeMembership({ ...request, changes, isAutomatic });
    const joiner = changes.find(({ id }) => id === ANY_ID);
    const given = this.#members.all.find(({ instanceId }) => instanceId === joiner?.instanceId);
    return { configurationIndex, ...(given !== undefined && { givenId: given.id }) };
  }

  /** If the snapshot cannot be written, this throws a StorageError and the node keeps running. */
  async triggerSnapshot(): Promise<StoredSnapshot> {
    return await this.#requireServer().snapshotTaker.trigger();
  }

  /**
   * Unless `consistency` is "stale", the snapshot contains every write that was acknowledged before
   * the call. The caller must close the reader.
   */
  async openSnapshot(consistency: Consistency = "linearizable"): Promise<SnapshotReader> {
    checkFreshness({ consistency });
    const driver = this.#requireServer();
    const signal = this.#signal;
    if (consistency === "stale") await awaitCompleteState({ ...this.#deps, signal }, driver);
    else await awaitQuery(this, READ_POINT, LINEARIZABLE);
    return await driver.snapshotFaults.openNewest();
  }

  /** Resolves when this node could serve a query with this freshness. */
  async awaitReadPoint(freshness: QueryFreshness): Promise<void> {
    this.#requireServer();
    await awaitQuery(this, READ_POINT, freshness);
  }

  /** Opens the snapshot and log entries that this node retains for `raft rehearse`. */
  async openRecording(version: number): Promise<RecordingReader> {
    const { commitIndex } = this.#requireServer();
    return await openKeptRecording(this.#deps.storage, { version, commitIndex });
  }

  /** Returns pages of the flight recorder. */
  readBlackBox(fromRange: number): PagesRead {
    return this.#blackBox?.read(fromRange) ?? { bytes: new Uint8Array(0), nextStretch: 0 };
  }

  /** Returns the events after the cursor `after`, waiting up to `waitMs` for new ones. */
  eventsSince(after: number, waitMs: number): Promise<readonly WireEvent[]> {
    return this.#deps.logger.eventsSince(after, waitMs);
  }

  auditLogOf(client: AuditedClient): AuditLog {
    return this.#access.auditLogOf(client);
  }

  mayReadEverything(certificate: PeerCertificate): boolean {
    return this.#access.mayReadEverything(certificate);
  }

  /** Excludes process memory and CPU time, which `options.usage` provides. */
  activity(): NodeActivity {
    return this.#driver?.activity() ?? NO_ACTIVITY;
  }

  usage(): NodeUsage {
    return this.#usageMeter.read();
  }

  readings(): NodeReadings {
    const { storage } = this.#deps;
    const { schedule } = this.#backups;
    const { gate, store } = this.#machine;
    return {
      status: this.status(),
      raft: this.#driver && raftReadings(this.#driver),
      ...(this.#catchUp.lacksData && { lacksData: true }),
      log: storage.log.usage ?? null,
      snapshotBytes: storage.snapshots.latest?.totalBytes ?? 0,
      clientConnections: this.#clientService.connectionCount + (this.#etcd?.connectionCount ?? 0) +
        (this.#api?.connectionCount ?? 0),
      limitRefusals: this.#port.limitReports.rejectionCounts,
      quota: store && store.quota,
      deniedRequests: this.#access.deniedCount,
      keys: store && store.keyCount,
      leases: store && store.leaseCount,
      watches: gate.store.watches,
      sql: this.#calls?.readings,
      peers: this.#peers.readings,
      etcdCalls: this.#etcd?.calls ?? [],
      certificate: this.#port.certificate?.readings ?? null,
      ...(schedule && { backups: schedule.readings }),
    };
  }

  async renewCertificate(): Promise<boolean> {
    return await this.#port.certificate?.reload() ?? false;
  }

  /** The embedded client, which is created lazily and closed with the node. */
  get client(): RaftClient {
    if (this.#client?.isClosed === false) return this.#client;
    const { versioned } = this;
    this.#client = createEmbeddedClient(this.runtime, this, { versioned });
    // A client that is created after the shutdown would otherwise never be closed.
    if (this.#shutdown !== null) this.#client.close(this.#stopReasonText);
    return this.#client;
  }

  helloReply(hello: Hello): HelloReply {
    this.#forkWatch.onHandshake(hello);
    return this.#peers.reply(hello);
  }

  /** With null, the target is the voter with the most up-to-date log. See `Raft`. */
  async transferLeadership(target: NodeId | null = null): Promise<TransferResult> {
    checkTransferTarget(target);
    const driver = this.#requireDriver();
    const chosen = this.#acceptanceWatch.transferTarget(driver, target);
    const transfer = () => driver.transferLeadership(chosen);
    return await (this.#calls?.whilePaused(transfer) ??
      this.#leaderRunner?.afterPreparing(transfer) ?? transfer());
  }

  get holdsUpgrade(): boolean {
    const configuration = this.#driver?.consensus.configuration;
    return configuration !== undefined && isHoldingUpgrade(this.#deps.options, configuration);
  }

  announceStop(): void {
    if (this.#isStopAnnounced || this.#shutdown !== null) return;
    this.#isStopAnnounced = true;
    this.#deps.logger.recordEvent("stopping", "Stopping");
  }

  /** A second call can shorten the graceful phase with its own options. */
  async stop({ handOver = true, timeoutMs = STOP_TIMEOUT_MS }: StopOptions = {}): Promise<void> {
    checkNumber("timeoutMs", timeoutMs, { min: 0 });
    // Record the event first, while subscribers are still connected.
    this.announceStop();
    if (handOver && this.#shutdown === null) await this.#drainWithin(timeoutMs);
    await this.#tearDownOnce(null);
  }

  async #drainWithin(timeoutMs: number): Promise<void> {
    if (this.#driver === null) return;
    const ending = new AbortController();
    const expired = pause(timeoutMs, { clock: this.runtime.clock, signal: ending.signal });
    this.#gracefulStop ??= handOverAndDrain({
      ...this.#deps,
      port: this.#port,
      transport: this.#transport,
      clients: this.#clientService,
      gateways: this.#gateways,
      acceptance: this.#acceptanceWatch,
      calls: this.#calls,
      leaderRunner: this.#leaderRunner,
      client: this.outerClient() ?? this.#client,
      timeoutMs,
    }, this.#driver);
    const archiveWaitMs = Math.min(1_000, timeoutMs / 2);
    const flushed = this.#backups.schedule?.flushAfter(this.#gracefulStop, archiveWaitMs);
    await Promise.race([flushed ?? this.#gracefulStop, expired, this.stopped]);
    ending.abort();
  }

  /** Throws on a witness or an uninitialized node. */
  #requireServer(): DriverLoop {
    if (this.#deps.directory.identity.isWitness === true) throw witnessHasNoState(this.nodeId);
    return this.#requireDriver();
  }

  #requireDriver(): DriverLoop {
    if (this.#driver === null) throw this.#init.notFormedError();
    return this.#driver;
  }

  #tearDownOnce(error: Error | null): Promise<void> {
    return this.#shutdown ??= this.#tearDown(error);
  }

  async #tearDown(error: Error | null): Promise<void> {
    this.#stopReasonText = error === null
      ? "its node was stopped"
      : `its node failed: ${error.message}`;
    if (error !== null && !(error instanceof RemovedError && this.#deps.options.isLeaving?.())) {
      this.#deps.logger.error("Node is stopping because of an error", {
        event: "failed",
        ...failureFields(error),
      });
    }
    this.#tasks.close();
    void this.#leaderRunner?.close();
    this.#driver?.stop(error);
    this.emitter?.scheduleCheck("leader");
    const { options, storage } = this.#deps;
    options.stopping?.();
    this.#peers.stop();
    for (const gateway of this.#gateways) gateway.stop();
    this.#clientService.close();
    // Release pending event subscriptions, because they would keep the process alive.
    this.#deps.logger.close();
    this.#client?.close(this.#stopReasonText);
    this.#peerAddresses.close();
    await this.#identityWriter.close();
    this.#transport.close();
    if (this.#driver === null) await this.#init.awaitWrites();
    if (this.#blackBox !== null) await this.#blackBox.close(error);
    if (this.#calls !== null) await this.#calls.close();
    const machineFailure = await this.#machine.close();
    const failure = await closeStorage(storage, this.#port) ?? machineFailure;
    this.#machine.release();
    const reason = error ?? failure;
    this.#resolveStopped({ error: reason });
    this.#readyWaiters.fail(reason ?? new ShutdownError("The node was stopped"));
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
