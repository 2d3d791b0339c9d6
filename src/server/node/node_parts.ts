/**
 * Creates the parts of a node and connects them. raft_node.ts decides when they start and stop.
 *
 * @module
 */
import type { Address } from "../../base/types.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import type { BlackBox } from "../../core/black_box/black_box.ts";
import { NOTHING_APPLIED } from "../../core/driver/apply/apply_loop.ts";
import { PersistentState } from "../../core/driver/persistent/persistent_state.ts";
import type { AppliedPosition } from "../../core/driver/inbox.ts";
import { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import { DEDUPLICATION_LIMITS } from "../../core/state_machine/exactly_once/deduplication.ts";
import { KeyValueStore } from "../../core/state_machine/key_value/key_value_store.ts";
import { isServed } from "../../core/state_machine/leader_service.ts";
import { agendaOf } from "../../core/state_machine/machine_agenda.ts";
import { isPersistent } from "../../core/state_machine/persistent_state_machine.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type { InboundConnection } from "../../core/transport/transport.ts";
import { AgendaService } from "./agenda_service.ts";
import { BackupService } from "./backup_service.ts";
import { CallService } from "./call_service.ts";
import { AccessControl } from "./clients/access_control.ts";
import { ClientService, type ServedNode } from "./clients/client_service.ts";
import { RulesInForce } from "./clients/rules_in_force.ts";
import { Initialization } from "./cluster/initialization.ts";
import { ForkWatch } from "./cluster/fork_watch.ts";
import { Members } from "./cluster/members.ts";
import { NamedNodes } from "./cluster/named_nodes.ts";
import { checkAdvertised, OwnAddress } from "./cluster/own_address.ts";
import { Replacement } from "./cluster/replacement.ts";
import { retireNode } from "./cluster/retire_node.ts";
import { RevisionFloor } from "./cluster/revision_floor.ts";
import { warnIgnoredHolds } from "./cluster/upgrade_holds.ts";
import { createRunning } from "./create_running.ts";
import type { Gateway } from "./gateway.ts";
import type { NodeService } from "./node_service.ts";
import { PeerService } from "./peers/peer_service.ts";
import { clientService, type Service } from "./port/port.ts";
import { AcceptanceWatch } from "./status/acceptance_watch.ts";
import { CatchUp } from "./status/catch_up.ts";
import { MembershipEvents } from "./status/membership_events.ts";
import type { NodeEmitter } from "./status/node_events.ts";
import { ReadinessWaiters } from "./status/readiness.ts";
import { RecoveryHistory } from "./status/recovery_history.ts";
import { QuotaWatch } from "./status/quota_watch.ts";
import { UsageMeter } from "./status/usage_meter.ts";
import { WitnessWatch } from "./status/witness_watch.ts";
import { storageService } from "./storage/storage_service.ts";
import type { ThisNode } from "./this_node.ts";

interface PartsOwner extends ServedNode {
  readonly emitter: NodeEmitter | null;
  readonly client: RaftClient;
}

export class NodeParts {
  readonly node: ThisNode;
  readonly stateMachine: StateMachine;
  /** The state machine if it is the key-value store, otherwise null. */
  readonly store: KeyValueStore | null;
  readonly gate: CommandGate;
  /** Undefined unless the state machine keeps its files across restarts. */
  readonly persistent: PersistentState | undefined;
  readonly rules: RulesInForce;
  readonly access: AccessControl;
  readonly clients: ClientService;
  readonly waiters: ReadinessWaiters;
  readonly members: Members;
  readonly ownAddress: OwnAddress;
  readonly witnessWatch: WitnessWatch;
  readonly replacement: Replacement;
  readonly init: Initialization;
  readonly catchUp: CatchUp;
  readonly peers: PeerService;
  readonly forks: ForkWatch;
  readonly backups: BackupService;
  readonly usage: UsageMeter;
  readonly acceptance: AcceptanceWatch;
  /** Null unless the state machine has a service on the leader. */
  readonly calls: CallService | null;
  /** The node calls the hooks and lists the status notes in this order. */
  readonly services: readonly NodeService[];
  /** The position up to which the state machine was restored at startup. */
  startPosition: AppliedPosition = NOTHING_APPLIED;
  /** Null if the flight recorder is disabled. */
  blackBox: BlackBox | null = null;
  /** Null unless the node serves etcd's API. */
  etcd: Gateway | null = null;
  /** Null unless the node serves the HTTP API. */
  api: Gateway | null = null;
  readonly #agenda: AgendaService | null;
  readonly #owner: PartsOwner;
  readonly #membershipEvents: MembershipEvents;

  constructor(node: ThisNode, owner: PartsOwner) {
    const { clock, logger, options, port } = node;
    this.node = node;
    this.#owner = owner;
    this.stateMachine = options.stateMachine ??
      Object.assign(new KeyValueStore(), { dropsState: true });
    this.store = this.stateMachine instanceof KeyValueStore ? this.stateMachine : null;
    const idsMax = options.requestIdsMax ?? DEDUPLICATION_LIMITS.idsMax;
    this.gate = new CommandGate(this.stateMachine, { limits: { ...DEDUPLICATION_LIMITS, idsMax } });
    const kept = { gate: this.gate, storage: node.storage, clock, logger };
    this.persistent = isPersistent(this.stateMachine)
      ? new PersistentState(this.stateMachine, kept)
      : undefined;
    const storeQuota = this.store && new QuotaWatch(node, this.store);
    this.usage = new UsageMeter(node, this.store);
    const members = new Members(node);
    this.members = members;
    const rules = new RulesInForce(node, members, this.gate.access);
    this.rules = rules;
    const history = new RecoveryHistory(node, { members, blackBox: () => this.blackBox });
    this.access = new AccessControl({
      clock,
      logger,
      machine: this.gate.access,
      rules,
      members: () => members.all,
      hasTls: port.certificate !== null,
      sessionOwner: (session) => this.gate.sessionOwner(session),
    });
    port.rankMaxOf = (certificate) => this.access.rankMaxOf(certificate);
    this.clients = new ClientService(port.runtime, {
      node: owner,
      limitReports: port.limitReports,
      memory: port.memory,
      connections: port.connections,
      addressLimitOf: (stream) => port.connections.addressLimitOf(stream, port.clients),
      access: this.access,
      retire: (request) =>
        retireNode(node, {
          request,
          members,
          backups: this.backups.schedule,
          record: () => history.retireOwn(this.forks.otherAddresses),
        }),
      warn: (event, text) => logger.warn(text, { event }),
    });
    this.waiters = new ReadinessWaiters((readiness) => {
      if (readiness === "listening") return true;
      return readiness === "joined" ? members.isMember : owner.leader !== null;
    });
    this.ownAddress = new OwnAddress(node, members);
    this.witnessWatch = new WitnessWatch(node, {
      status: () => owner.status(),
      peers: () => this.peers.readings,
    });
    this.replacement = new Replacement(node);
    this.init = new Initialization(node, members, () => this.#startDriver());
    this.catchUp = new CatchUp(node, this.init);
    const named = new NamedNodes(node, { members, isBlank: () => this.#isBlank });
    this.peers = new PeerService(node, members, { init: this.init, history });
    this.forks = new ForkWatch(node, {
      succeededBy: (clusterId) => members.succeededBy(clusterId),
      atDestination: () => this.backups.schedule?.otherClusters ?? [],
      floor: this.store && new RevisionFloor(node, {
        store: this.store,
        save: (floor) => members.saveForkRevision(floor),
        recorded: () => this.backups.schedule?.forkRevision ?? 0,
        client: () => owner.client,
      }),
    });
    this.peers.onReply = (peer, reply) => {
      named.memberReplied(peer, reply);
      this.forks.onHandshake(reply);
      // The transport marks the connection as established only after this callback returns.
      if (port.certificate !== null) clock.defer(() => rules.notifyWitness());
    };
    this.peers.onRulesNotice = (notice) => rules.receive(notice);
    this.backups = new BackupService(node, owner, { forks: this.forks, history });
    this.#membershipEvents = new MembershipEvents(node, members);
    this.acceptance = new AcceptanceWatch(node);
    const agenda = agendaOf(this.stateMachine);
    this.#agenda = agenda && new AgendaService(node, agenda);
    this.calls = isServed(this.stateMachine) ? new CallService(node, this.stateMachine) : null;
    this.services = [
      this.forks,
      this.peers.cloneAlarm,
      history,
      this.#membershipEvents,
      members,
      { onCoreCreated: () => this.#followConfiguration() },
      named,
      storeQuota ?? {},
      this.witnessWatch,
      this.replacement,
      { onCoreCreated: (running) => warnIgnoredHolds(node, running) },
      this.catchUp,
      this.acceptance,
      storageService(node, members),
      { onListening: () => void checkAdvertised(node) },
      this.peers,
      { onDriverStarted: () => this.#notifyApplication("members") },
      this.backups,
      this.#agenda ?? {},
      this.calls ?? {},
    ];
  }

  clientService(): Service {
    const { serveClient } = this.node.options;
    if (serveClient !== undefined) return clientService(serveClient);
    const serve = ({ stream, hello, decoder, handOver }: InboundConnection): void =>
      handOver(this.clients.accept({ stream, hello, bufferedBytes: decoder.takeRest() }));
    return { ...clientService(serve), stop: () => this.clients.close() };
  }

  /** Returns the node addresses from the membership and from the start options. */
  nodeAddresses(): Address[] {
    const { formation, otherAddresses = [] } = this.node.options;
    const members = this.members.all;
    const first = members.length === 0 ? [...this.init.members, ...this.node.identity.members] : [];
    const known = [...members, ...first, ...otherAddresses];
    const asked = formation.kind === "join" && !this.members.isMember ? formation.endpoints : [];
    return [...known.map(({ address }) => address), ...asked].filter((address) => address !== "");
  }

  /** True if the store has never had a key, or the state machine has never applied a command. */
  get #isBlank(): boolean {
    if (this.store?.hasNeverHadKey) return true;
    return this.startPosition.index === 0 &&
      this.node.running?.driver.applyLoop.hasAppliedToMachine === false;
  }

  /** Called after the node has bootstrapped, joined or resumed its cluster. */
  #startDriver(): void {
    const { node, members } = this;
    const running = createRunning(node, {
      init: this.init,
      gate: this.gate,
      persistent: this.persistent,
      blackBox: this.blackBox,
      appliedPosition: this.startPosition,
      callbacks: {
        roleChanged: () => {
          this.rules.roleChanged();
          this.#agenda?.update();
          this.calls?.update();
          this.ownAddress.check();
          this.#notifyApplication("leader");
        },
        membersChanged: () => {
          this.#followConfiguration();
          this.rules.notifyWitness();
          this.#membershipEvents.configurationChanged();
          this.#owner.emitter?.changed("members");
          // The format or the state machine version may have been upgraded since the handshakes.
          node.transport.recheck((id, reply) => members.checkRelease(id, reply));
        },
        appended: (batch) => this.rules.appended(batch),
        truncated: (lastIndexKept) => this.rules.truncated(lastIndexKept),
        applied: () => {
          this.rules.applied();
          this.#agenda?.update();
          this.calls?.update();
          for (const listener of node.afterApplied) listener();
          this.#membershipEvents.logIfCommitted();
        },
        saveFormat: (format) => members.saveFormat(format),
        diverged: (index) => members.markDiverged(index),
        alarmRaised: () => {
          if (node.running?.driver.stateComparison.isInDoubt) this.persistent?.distrust();
          // A node that has diverged starts to refuse requests only after this callback.
          if (this.#agenda !== null) node.clock.defer(() => this.#agenda!.update());
          if (this.calls !== null) node.clock.defer(() => this.calls!.update());
          this.#owner.emitter?.changed("alarm");
        },
        failed: (error) => node.owner.fail(error),
      },
    });
    node.running = running;
    for (const service of this.services) service.onCoreCreated?.(running);
    running.driver.start();
    for (const service of this.services) service.onDriverStarted?.(running);
  }

  #followConfiguration(): void {
    this.members.follow();
    this.witnessWatch.follow();
  }

  #notifyApplication(change: "leader" | "members"): void {
    this.waiters.check();
    this.#owner.emitter?.changed(change);
  }
}
