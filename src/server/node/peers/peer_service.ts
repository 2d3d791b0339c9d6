/**
 * The peers of a node on its port: judges who dials as one, and sends the connections of those who
 * may on to the transport, which dials them as well. What comes on them, and what becomes of them,
 * is told to the parts of the node that it concerns.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { AppendEntriesRequest } from "../../../core/consensus/messages.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { verifiedMessage } from "../../../core/driver/message_intake.ts";
import { HelloRefusedError } from "../../../core/transport/peer_connection.ts";
import { DurationHistogram, type PeerReadings } from "../../../core/observability/node_readings.ts";
import { TcpTransport } from "../../../core/transport/tcp_transport.ts";
import { clusterObjection, dialerObjection } from "../../../core/transport/node_identity.ts";
import type {
  GreetedConnection,
  PeerCounts,
  TransportHandler,
} from "../../../core/transport/transport.ts";
import type { NodeId } from "../../../base/types.ts";
import {
  type Hello,
  type HelloReply,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
} from "../../../core/wire/messages/hello.ts";
import type { PeerFrame } from "../../../core/wire/messages/peer_codec.ts";
import { describeReceiveFailure } from "../../../core/wire/receive_failure.ts";
import type { Birth } from "../cluster/birth.ts";
import type { Members } from "../cluster/members.ts";
import { MistakenFounder } from "../cluster/mistaken_founder.ts";
import { programWordOf } from "../options/derived_options.ts";
import type { Running, ThisNode } from "../this_node.ts";
import { OwnProcess } from "./own_process.ts";
import { PeerProcesses } from "./peer_processes.ts";
import { CloneAlarm } from "./clone_alarm.ts";
import { commonProtocol, judgeHello } from "../cluster/hello_policy.ts";
import type { ForeignConnection, Service } from "../port/port.ts";
import { codeOf, CodeWarnings } from "../cluster/code_warnings.ts";
import type { NodeService } from "../node_service.ts";

/** Takes the connections of peers, and tells what comes on them to the parts that it concerns. */
export class PeerService implements NodeService, Service, TransportHandler {
  /** Hears what is answered where a peer is dialed, be it a refusal. */
  answered: (peer: NodeId, reply: HelloReply) => void = () => {};
  /** Knows whether peers run other code. */
  readonly code: CodeWarnings;
  /** Raised while a member runs as two processes. */
  readonly cloneAlarm: CloneAlarm;
  /** This process, which may have a clone or be one. */
  readonly ownProcess: OwnProcess;
  readonly #processes: PeerProcesses;
  readonly #node: ThisNode;
  readonly #members: Members;
  readonly #birth: Birth;
  readonly #founder: MistakenFounder;
  readonly #counts = new Map<NodeId, PeerCounts & { readonly roundTrips: DurationHistogram }>();
  /** The last failure of each peer that was logged, so that a dead one fills no log. */
  readonly #failures = new Map<NodeId, string>();

  /** Creates the service, and the transport of the node; no peer is known yet. */
  constructor(node: ThisNode, members: Members, birth: Birth) {
    this.code = new CodeWarnings(node);
    this.cloneAlarm = new CloneAlarm(node);
    this.ownProcess = new OwnProcess(node, this.cloneAlarm);
    this.#processes = new PeerProcesses(node, this.cloneAlarm);
    this.#node = node;
    this.#members = members;
    this.#birth = birth;
    this.#founder = new MistakenFounder(node, members);
    node.transport = new TcpTransport({
      runtime: node.runtime,
      nodeId: node.options.nodeId,
      silenceMs: 3 * node.timing.electionTimeoutMs,
      unreceivedBytesMax: node.options.unreceivedBytesMax,
      handler: this,
      countsOf: (peer) => {
        const counts = this.#counts.get(peer) ??
          { sentBytes: 0, receivedBytes: 0, droppedCount: 0, roundTrips: new DurationHistogram() };
        this.#counts.set(peer, counts);
        return counts;
      },
    });
  }

  /** What was counted of each peer that is a member. */
  get readings(): readonly PeerReadings[] {
    return this.#members.all.flatMap(({ id }) => {
      const counts = this.#counts.get(id);
      return counts === undefined ? [] : [{ ...counts, id, roundTrips: counts.roundTrips.read() }];
    });
  }

  /** What this node says when it dials `peer`. */
  hello(peer: NodeId): Hello {
    assert(this.#node.identity.clusterId !== "", "a node without a cluster dials nobody");
    return {
      ...this.#self,
      protocolMin: PROTOCOL_VERSION_MIN,
      protocolMax: PROTOCOL_VERSION_MAX,
      role: "peer",
      targetNodeId: peer,
      forwarding: "none",
      configurationIndex: this.#members.standing.latestIndex,
      cloneNotice: this.#processes.confirmedPair(peer),
      cloneAck: this.ownProcess.ackFor(peer),
    };
  }

  /** What this node answers, to whoever says hello. */
  reply(hello: Hello): HelloReply {
    const { etcdUrl, identity, logTimeMs, options } = this.#node;
    const members = this.#members;
    const verdict = judgeHello(hello, {
      ...identity,
      instanceOf: (id) => members.instanceOf(id),
      isMember: (id) => members.isKnown(id),
      standing: members.standing,
      ...members.inForce,
    });
    return {
      ...this.#self,
      ...verdict,
      protocol: verdict.refusal === "none" ? commonProtocol(hello) : 0,
      logTimeMs,
      version: options.version ?? "",
      ...(etcdUrl === null ? {} : { etcdUrl }),
      cloneAck: this.ownProcess.acknowledge(hello.cloneNotice),
    };
  }

  /**
   * The node takes part from now on: hurries the first election where waiting for it would serve
   * nobody. Elections need no patience where nobody else can lead: in a cluster of one, whose timer
   * expires at once, which is as safe as at any moment. Elsewhere a node stands in its turn as soon
   * as it can ask a quorum (`stepPeerReached` in consensus/election.ts). In a cluster that forms
   * connections stand before this node takes part, so the core is told of them here: whoever forms
   * last finds all the others able to vote.
   */
  onDriverStarted({ consensus, driver }: Running): void {
    const { clock, transport } = this.#node;
    const { voters } = consensus.configuration;
    const others = voters.filter(({ id }) => id !== consensus.nodeId);
    if (others.length === 0 && voters.length === 1) {
      // Not before the driver's first turn, which arms the timer and so makes an expiry void.
      clock.defer(() => driver.push({ type: "timer", timer: "election" }));
    }
    for (const { id: peer } of others) {
      const reply = transport.isConnected(peer) ? transport.peerReply(peer) : null;
      if (reply !== null) driver.push({ type: "peerReached", peer, formatWord: reply });
    }
  }

  /** See {@linkcode Service}. */
  take(connection: GreetedConnection | ForeignConnection): boolean {
    if (connection.hello === null) return false;
    const { hello } = connection;
    const objection = this.#certificateObjection(connection);
    if (objection === null && hello.role === "client") return false;
    const reply = objection === null ? this.reply(hello) : this.#deny(hello, objection);
    if (objection === null) this.ownProcess.receive(hello);
    if (reply.refusal !== "none") {
      this.#node.port.refuse(connection, reply);
      if (hello.role === "peer" && reply.refusal === "wrongCluster") this.#founder.dialed(hello);
      return true;
    }
    const check = this.#processes.check(hello);
    if (check === null) this.#admit(connection, reply);
    // The members may change during the check, so the hello is evaluated again.
    else this.#defer(connection, check, () => this.#admit(connection, this.reply(hello)));
    return true;
  }

  /** Accepts the connection of a peer, unless it comes from a clone. */
  #admit(connection: GreetedConnection, membersReply: HelloReply): void {
    const { hello } = connection;
    const reply = membersReply.refusal === "none"
      ? { ...membersReply, ...this.#processes.admit(hello) }
      : membersReply;
    if (reply.refusal !== "none") return this.#node.port.refuse(connection, reply);
    // An accepted peer may rely on being known from then on, also after a crash.
    const stored = this.#members.accepted(hello);
    if (stored === null) this.#accept(connection, reply);
    else this.#defer(connection, stored, () => this.#accept(connection, reply));
  }

  /** Why whoever dials is not who it says, or comes from another cluster, by its certificate. */
  #certificateObjection({ hello, stream }: GreetedConnection): string | null {
    const { port: { certificate }, options } = this.#node;
    if (certificate === null) return null;
    const { nodeId: id, role } = hello;
    const shown = stream.certificate ?? null;
    if (shown === null) return options.tlsOptional === true ? null : "no certificate was presented";
    const own = certificate.facts?.own;
    const foreign = own === undefined ? null : clusterObjection(own, shown);
    if (foreign !== null || role === "client") return foreign;
    return dialerObjection(shown, { id, address: this.#members.addressOf(id) || hello.address });
  }

  #deny(hello: Hello, objection: string): HelloReply {
    const reason = `Node ${this.#node.identity.nodeId} rejected the connection: ${objection}`;
    return { ...this.reply(hello), refusal: "wrongCertificate", reason, protocol: 0 };
  }

  /** A message of a peer; see {@linkcode TransportHandler}, as for all that follow. */
  message(from: NodeId, frame: PeerFrame): void {
    const driver = this.#driver;
    if (frame.type === "stateHash") {
      driver?.stuckNodes.applied(from, frame.index);
      return driver?.states.heard(from, frame);
    }
    if (frame.type === "stuck") {
      driver?.stuckNodes.heard(from, frame);
      return driver?.states.tellPast(frame.index);
    }
    const message = verifiedMessage(frame);
    driver?.push({ type: "message", from, message });
  }

  /** A peer accepts this node. */
  connected(peer: NodeId, reply: HelloReply): void {
    const driver = this.#driver;
    const members = this.#members;
    this.ownProcess.receive(reply);
    members.checkInstance(peer, reply.instanceId);
    this.#processes.connected(reply);
    members.checkProgram(peer, reply);
    members.connected(peer);
    this.code.heard(peer, reply);
    this.answered(peer, reply);
    this.#node.logger.info("Connected to a peer", {
      event: "connected",
      peer,
      address: reply.address,
    });
    // Later the log says who is known: another directory may have taken over an id.
    if (driver === null) this.#birth.accepted(peer, reply.instanceId);
    // What was sent before was dropped: the core is to send it again, now.
    driver?.push({ type: "connectionLost", peer });
    driver?.push({ type: "peerReached", peer, formatWord: reply });
    driver?.states.connected(peer);
  }

  /** The connection to a peer ended. */
  lost(peer: NodeId): void {
    this.#node.logger.warn("Lost the connection to a peer", { event: "disconnected", peer });
    this.#driver?.push({ type: "connectionLost", peer });
    this.#members.lost(peer);
    this.#processes.lost(peer);
  }

  /** A heartbeat more goes out, ahead of entries: the trace of the core shows it, too. */
  wentAhead(peer: NodeId, message: AppendEntriesRequest): void {
    this.#node.running?.consensus.repeated(peer, message);
  }

  /** Nobody listens where a peer is dialed. */
  gone(peer: NodeId): void {
    // That nobody is where it might have been says nothing of it.
    if (this.#members.addresses.isAtHome(peer)) this.#driver?.push({ type: "peerGone", peer });
  }

  /** A peer refuses this node. */
  refused(peer: NodeId, reply: HelloReply): void {
    this.ownProcess.receive(reply);
    this.answered(peer, reply);
    this.#members.refused(peer, reply);
    // Its process lives, and has nodes of other clusters alone.
    if (reply.refusal === "notReady" && reply.instanceId === "") this.gone(peer);
  }

  /** A connection to or from a peer failed: said once for a reason. */
  failed(peer: NodeId, error: Error): void {
    this.#members.lost(peer);
    this.#members.failed(peer, error);
    const reason = describeReceiveFailure(error);
    if (this.#failures.get(peer) === reason) return;
    this.#failures.set(peer, reason);
    // Nodes that are started together meet such as are not ready yet, and come again.
    if (error instanceof HelloRefusedError && error.refusal === "notReady") {
      this.#node.logger.info("Waiting for a peer to become ready", { peer, reason });
    } else this.#node.logger.warn("Connection to a peer failed", { peer, reason });
  }

  /** What drives the core; null before the node takes part. */
  get #driver(): DriverLoop | null {
    return this.#node.running?.driver ?? null;
  }

  /** What this node says of itself, whoever spoke first. */
  get #self() {
    const { identity, address, options } = this.#node;
    const { clusterId, clusterName, nodeId, instanceId } = identity;
    const code = codeOf(options);
    return {
      clusterId,
      clusterName,
      nodeId,
      instanceId,
      address,
      process: this.ownProcess.current,
      ...programWordOf(options),
      ...(code !== undefined && { code }),
    };
  }

  #accept(connection: GreetedConnection, reply: HelloReply): void {
    const { nodeId } = connection.hello;
    this.#failures.delete(nodeId);
    this.code.heard(nodeId, connection.hello);
    this.#node.port.accepted(nodeId);
    this.#node.transport.accept(connection, reply);
  }

  /** Calls `proceed` after `ready`, unless the connection has closed by then. */
  #defer(connection: GreetedConnection, ready: Promise<void>, proceed: () => void): void {
    const { stream } = connection;
    let isGone = false;
    connection.handOver({
      // A peer waits for the reply before it says anything.
      data: () => stream.destroy(),
      closed: () => void (isGone = true),
    });
    ready.then(() => {
      if (!isGone) proceed();
    }, () => stream.destroy());
  }

  /** See {@linkcode Service}. */
  stop(): void {
    this.ownProcess.close();
    this.#processes.close();
  }
}
