/**
 * The service for peer connections. It checks incoming handshakes, passes accepted connections to
 * the transport, and dispatches the transport's messages and events to the other parts of the node.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import type { AppendEntriesRequest } from "../../../core/consensus/messages.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { verifiedMessage } from "../../../core/driver/message_intake.ts";
import { HelloRefusedError } from "../../../core/transport/peer_connection.ts";
import { DurationHistogram, type PeerReadings } from "../../../core/driver/node_readings.ts";
import { clusterProblem, dialerProblem } from "../../../wire/security/node_identity.ts";
import type {
  InboundConnection,
  PeerCounts,
  TransportHandler,
} from "../../../core/transport/transport.ts";
import type { NodeId } from "../../../base/types.ts";
import {
  type Hello,
  type HelloReply,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
} from "../../../wire/messages/hello.ts";
import type { PeerFrame, RulesNotice } from "../../../core/transport/peer_codec.ts";
import { describeReceiveFailure } from "../../../wire/connection/receive_failure.ts";
import type { Initialization } from "../cluster/initialization.ts";
import type { Members } from "../cluster/members.ts";
import type { BootstrapGuard } from "../cluster/bootstrap_guard.ts";
import { declarationOf } from "../options/derived_options.ts";
import type { OwnProcess } from "./own_process.ts";
import type { PeerProcesses } from "./peer_processes.ts";
import { checkHello, commonProtocol } from "../cluster/hello_policy.ts";
import type { PortService } from "../port/port.ts";
import { codeOf, type CodeWarnings } from "../cluster/code_warnings.ts";
import type { RecoveryHistory } from "../status/recovery_history.ts";
import type { RaftStatus } from "../../../core/driver/requests/requests.ts";
import type { Dependencies } from "../dependencies.ts";
import type { PeerAddresses } from "../cluster/peer_addresses.ts";

/** A peer counts as empty for this long after its last response. Redialing is more frequent. */
const EMPTY_TTL_MS = 5_000;

type Deps =
  & Dependencies<"clock" | "logger" | "options" | "directory">
  & Dependencies<"port" | "transport" | "driver" | "ownAddress">
  & {
    readonly members: Members;
    readonly peerAddresses: PeerAddresses;
    readonly init: Pick<Initialization, "markAcceptedBy">;
    readonly history: RecoveryHistory;
    readonly codeWarnings: CodeWarnings;
    readonly ownProcess: OwnProcess;
    readonly processes: PeerProcesses;
    readonly bootstrapGuard: BootstrapGuard;
    readonly etcdUrl: () => string | null;
    /** Called with the hello reply, or rejection, of every outgoing connection. */
    readonly onReply: (peer: NodeId, reply: HelloReply) => void;
    readonly onRulesNotice: (notice: RulesNotice) => void;
  };

export class PeerService implements PortService, TransportHandler {
  readonly #deps: Deps;
  readonly #metrics = new Map<NodeId, PeerCounts & { readonly roundTrips: DurationHistogram }>();
  /** The last logged failure of each peer, so that an unreachable peer does not flood the log. */
  readonly #loggedFailures = new Map<NodeId, string>();
  /** The time at which a node without data last responded at a peer's address. */
  readonly #seenEmptyAtMs = new Map<NodeId, number>();
  /** The peers with which a TLS handshake has failed since the last successful connection. */
  readonly #mismatchedPeers = new Set<NodeId>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  countsOf(peer: NodeId): PeerCounts {
    const counts = this.#metrics.get(peer) ??
      { sentBytes: 0, receivedBytes: 0, droppedCount: 0, roundTrips: new DurationHistogram() };
    this.#metrics.set(peer, counts);
    return counts;
  }

  /** True if a peer does not use TLS, or if it and this node do not trust each other. */
  get hasTlsMismatch(): boolean {
    return this.#mismatchedPeers.size > 0;
  }

  get readings(): readonly PeerReadings[] {
    return this.#deps.members.all.flatMap(({ id }) => {
      const counts = this.#metrics.get(id);
      return counts === undefined ? [] : [{ ...counts, id, roundTrips: counts.roundTrips.read() }];
    });
  }

  hello(peer: NodeId): Hello {
    assert(this.#deps.directory.identity.clusterId !== "", "dialed a peer without a cluster id");
    return {
      ...this.#handshakeFields,
      protocolMin: PROTOCOL_VERSION_MIN,
      protocolMax: PROTOCOL_VERSION_MAX,
      role: "peer",
      targetNodeId: peer,
      forwarding: "none",
      configurationIndex: this.#deps.members.viewState.latestIndex,
      cloneNotice: this.#deps.processes.confirmedPair(peer),
      cloneAck: this.#deps.ownProcess.cloneAckFor(peer),
      recoveries: this.#deps.history.records,
    };
  }

  reply(hello: Hello): HelloReply {
    const { driver, directory: { identity }, members, options } = this.#deps;
    const etcdUrl = this.#deps.etcdUrl();
    const verdict = checkHello(hello, {
      ...identity,
      machineKind: declarationOf(options).machineKind,
      instanceOf: (id) => members.instanceOf(id),
      isMember: (id) => members.isKnown(id),
      viewState: members.viewState,
      ...members.activeVersions,
    });
    return {
      ...this.#handshakeFields,
      ...verdict,
      protocol: verdict.refusal === "none" ? commonProtocol(hello) : 0,
      logTimeMs: driver()?.logTimeMs ?? 1,
      version: options.version ?? "",
      ...(etcdUrl === null ? {} : { etcdUrl }),
      cloneAck: this.#deps.ownProcess.ackCloneNotice(hello.cloneNotice),
      removal: hello.clusterId === identity.clusterId ? members.removalOf(hello.nodeId) : undefined,
    };
  }

  /**
   * Speeds up the first election. The only voter of a cluster fires its election timer immediately.
   * In a larger cluster, a node campaigns in its turn as soon as it is connected to a quorum (see
   * `stepPeerReached` in consensus/election.ts). So this method reports the connections that were
   * established before the core existed.
   */
  start(driver: DriverLoop): void {
    const { consensus } = driver;
    const { clock, transport } = this.#deps;
    const { voters } = consensus.configuration;
    const others = voters.filter(({ id }) => id !== consensus.nodeId);
    if (others.length === 0 && voters.length === 1) {
      // The driver's first iteration arms the election timer, which would cancel an earlier expiry.
      clock.defer(() => driver.push({ type: "timer", timer: "election" }));
    }
    for (const { id: peer } of others) {
      const reply = transport.isConnected(peer) ? transport.peerReply(peer) : null;
      if (reply !== null) driver.push({ type: "peerReached", peer, formatWord: reply });
    }
  }

  /** Takes the connections of peers, and any connection whose certificate must be rejected. */
  take(connection: InboundConnection): boolean {
    const { hello } = connection;
    const problem = this.#certificateProblem(connection);
    if (problem === null && hello.role === "client") {
      this.#deps.history.receiveRetirement(connection);
      return false;
    }
    const reply = problem === null ? this.reply(hello) : this.#denialReply(hello, problem);
    if (problem === null) this.#deps.ownProcess.onHandshake(hello);
    if (reply.refusal !== "none") {
      this.#deps.port.refuse(connection, reply);
      if (hello.role === "peer" && reply.refusal === "wrongCluster") {
        this.#deps.bootstrapGuard.onForeignHello(hello);
      }
      return true;
    }
    const check = this.#deps.processes.checkForClone(hello);
    if (check === null) this.#admitPeer(connection, reply);
    // The membership may change during the check, so evaluate the hello again.
    else this.#holdUntil(connection, check, () => this.#admitPeer(connection, this.reply(hello)));
    return true;
  }

  /** Accepts the connection of a peer, unless it comes from a clone. */
  #admitPeer(connection: InboundConnection, membersReply: HelloReply): void {
    const { hello } = connection;
    const reply = membersReply.refusal === "none"
      ? { ...membersReply, ...this.#deps.processes.admitProcess(hello) }
      : membersReply;
    if (reply.refusal !== "none") return this.#deps.port.refuse(connection, reply);
    // Reply only after the peer's instance id is stored, because the peer relies on this node
    // remembering it after a crash.
    const stored = this.#deps.members.recordHello(hello);
    if (stored === null) this.#accept(connection, reply);
    else this.#holdUntil(connection, stored, () => this.#accept(connection, reply));
  }

  /** The certificate must belong to this cluster and, for a peer, match the node in the hello. */
  #certificateProblem({ hello, stream }: InboundConnection): string | null {
    const { port: { certificate }, options } = this.#deps;
    if (certificate === null) return null;
    const { nodeId: id, role } = hello;
    const shown = stream.certificate ?? null;
    if (shown === null) return options.tlsOptional === true ? null : "no certificate was presented";
    const own = certificate.facts?.own;
    const foreign = own === undefined ? null : clusterProblem(own, shown);
    if (foreign !== null || role === "client") return foreign;
    return dialerProblem(shown, { id, address: this.#deps.members.addressOf(id) || hello.address });
  }

  #denialReply(hello: Hello, problem: string): HelloReply {
    const reason =
      `Node ${this.#deps.directory.identity.nodeId} rejected the connection: ${problem}`;
    return { ...this.reply(hello), refusal: "wrongCertificate", reason, protocol: 0 };
  }

  /** This method and the following ones implement {@linkcode TransportHandler}. */
  message(from: NodeId, frame: PeerFrame): void {
    const driver = this.#deps.driver();
    if (frame.type === "stateHash" || frame.type === "stuck") {
      return driver?.checks.receive(from, frame);
    }
    if (frame.type === "wallClock") return driver?.clusterClock.receive(from, frame);
    if (frame.type === "rulesNotice") return this.#deps.onRulesNotice(frame);
    const message = verifiedMessage(frame);
    driver?.push({ type: "message", from, message });
  }

  /** Throws if this node must not use the peer. */
  connected(peer: NodeId, reply: HelloReply): void {
    const driver = this.#deps.driver();
    const { members } = this.#deps;
    this.#deps.ownProcess.onHandshake(reply);
    this.#seenEmptyAtMs.delete(peer);
    this.#mismatchedPeers.delete(peer);
    members.checkInstance(peer, reply.instanceId);
    this.#deps.processes.connected(reply);
    members.checkRelease(peer, reply);
    members.connected(peer);
    this.#deps.codeWarnings.checkPeer(peer, reply);
    this.#deps.onReply(peer, reply);
    this.#deps.logger.info("Connected to a peer", {
      event: "connected",
      peer,
      address: reply.address,
    });
    // After bootstrap, the log determines the instance ids.
    if (driver === null) this.#deps.init.markAcceptedBy(peer, reply.instanceId);
    driver?.clusterClock.connected(peer);
    // Messages sent before this connection were dropped. Make the core resend them now.
    driver?.push({ type: "connectionLost", peer });
    driver?.push({ type: "peerReached", peer, formatWord: reply });
    driver?.checks.onPeerConnected(peer);
  }

  lost(peer: NodeId): void {
    this.#deps.logger.warn("Lost the connection to a peer", { event: "disconnected", peer });
    this.#deps.driver()?.push({ type: "connectionLost", peer });
    this.#deps.driver()?.checks.onPeerLost(peer);
    this.#deps.members.onPeerLost(peer);
    this.#deps.processes.onPeerLost(peer);
  }

  /** Records in the core's trace that an extra heartbeat overtook entries in flight. */
  sentAhead(peer: NodeId, message: AppendEntriesRequest): void {
    this.#deps.driver()?.consensus.traceExtraHeartbeat(peer, message);
  }

  /** Called if no process listens at the address at which a peer is dialed. */
  peerDown(peer: NodeId): void {
    // A failure at an alternative address does not prove that the peer is down.
    if (!this.#deps.peerAddresses.isAtKnownAddress(peer)) return;
    this.#deps.driver()?.push({ type: "peerGone", peer });
  }

  refused(peer: NodeId, reply: HelloReply): void {
    this.#deps.ownProcess.onHandshake(reply);
    this.#recordEmptyPeer(peer, reply);
    this.#deps.onReply(peer, reply);
    this.#deps.members.onRejectedBy(peer, reply);
    // The reply comes from a shared port that serves only other clusters, so the peer is down.
    if (reply.refusal === "notReady" && reply.instanceId === "") this.peerDown(peer);
  }

  failed(peer: NodeId, error: Error): void {
    this.#deps.members.onPeerLost(peer);
    this.#deps.members.onDialFailed(peer, error);
    const isTlsFailure = error instanceof NetworkError && error.code.startsWith("ETLS");
    if (isTlsFailure) this.#mismatchedPeers.add(peer);
    const reason = describeReceiveFailure(error);
    if (this.#loggedFailures.get(peer) === reason) return;
    this.#loggedFailures.set(peer, reason);
    // `notReady` is normal if nodes start at the same time, and the connection is retried.
    if (error instanceof HelloRefusedError && error.refusal === "notReady") {
      this.#deps.logger.info("Waiting for a peer to become ready", {
        event: "peer_not_ready",
        peer,
        reason,
      });
    } else {
      this.#deps.logger.warn("Connection to a peer failed", {
        event: "peer_connection_failed",
        peer,
        reason,
      });
    }
  }

  get statusFields(): Partial<RaftStatus> {
    const { clock, transport } = this.#deps;
    const emptyMembers = [...this.#seenEmptyAtMs]
      .filter(([id, atMs]) => clock.nowMs() - atMs < EMPTY_TTL_MS && !transport.isConnected(id))
      .map(([id]) => id);
    return emptyMembers.length === 0 ? {} : { emptyMembers };
  }

  #recordEmptyPeer(peer: NodeId, { refusal, clusterId, reasonCode }: HelloReply): void {
    // Another node may be using an old or alternative address.
    if (!this.#deps.peerAddresses.isAtKnownAddress(peer)) return;
    const isEmpty = refusal === "notReady" && clusterId === "" &&
      reasonCode !== "cluster_not_on_port";
    if (isEmpty && this.#deps.driver() !== null) {
      this.#seenEmptyAtMs.set(peer, this.#deps.clock.nowMs());
    } else this.#seenEmptyAtMs.delete(peer);
  }

  /** The fields that a hello and a hello reply have in common. */
  get #handshakeFields() {
    const { directory: { identity }, options } = this.#deps;
    const address = this.#deps.ownAddress();
    const { clusterId, clusterName, nodeId, instanceId } = identity;
    const code = codeOf(options);
    return {
      clusterId,
      clusterName,
      nodeId,
      instanceId,
      address,
      process: this.#deps.ownProcess.processInfo,
      ...declarationOf(options),
      ...(code !== undefined && { code }),
    };
  }

  #accept(connection: InboundConnection, reply: HelloReply): void {
    const { nodeId } = connection.hello;
    this.#loggedFailures.delete(nodeId);
    this.#deps.history.add(connection.hello.recoveries);
    this.#deps.codeWarnings.checkPeer(nodeId, connection.hello);
    this.#deps.port.forgetRejection(nodeId);
    if (connection.hello.role === "peer") this.#deps.driver()?.checks.onPeerLost(nodeId);
    this.#deps.transport.accept(connection, reply);
  }

  #holdUntil(connection: InboundConnection, ready: Promise<void>, proceed: () => void): void {
    const { stream } = connection;
    let isGone = false;
    connection.handOver({
      // A peer must not send data before it has received the reply.
      data: () => stream.destroy(),
      closed: () => void (isGone = true),
    });
    ready.then(() => {
      if (!isGone) proceed();
    }, () => stream.destroy());
  }

  stop(): void {
    this.#deps.processes.close();
  }
}
