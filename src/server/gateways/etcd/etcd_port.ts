/**
 * The port that serves the etcd v3 API (`raft start --etcd`). Without that flag, this code is not
 * loaded.
 *
 * The port is opened before the data directory, so that "address in use" is reported before any
 * work is done. Until the node has started, clients are rejected so that they try another node.
 * (etcd makes its clients wait instead.)
 *
 * Clients are also rejected while the node is a follower that cannot store more log entries,
 * because it cannot serve reads or watches. etcd exits in this situation, but this port keeps
 * serving the health and metrics pages.
 *
 * etcd clients share the certificates, roles, access rules and connection limits of the node's main
 * port.
 *
 * @module
 */
import { hostOf, isLoopbackHost } from "../../../base/address.ts";
import { assert } from "../../../base/assert.ts";
import type { CallReadings } from "../../../core/driver/node_readings.ts";
import type { ByteStream, Listener, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import type { Gateway, ServingNode } from "../../node/gateway.ts";
import type { EtcdOptions } from "../../node/options/node_options.ts";
import type { NamedListener, NodeAddresses } from "../../node/port/named_listener.ts";
import type { Port } from "../../node/port/port.ts";
import { JSON_TYPE } from "../http/calls.ts";
import { HttpConnection } from "../http/connection.ts";
import { GRPC_STATUS } from "../http/grpc_status.ts";
import { EtcdConnection } from "./etcd_connection.ts";
import { EtcdGateway } from "./etcd_gateway.ts";

/** The ALPN protocols, in order of preference. */
const PROTOCOLS = ["h2", "http/1.1"];
/**
 * The ALPN order for clients that should use HTTP/1.1. HTTP/2 is still offered, because gRPC clients
 * would otherwise get a TLS error that suggests a wrong port.
 */
const PROTOCOLS_HTTP1_FIRST = ["http/1.1", "h2"];

/** The port forgets the hosts of resending clients if there are more than this. */
const RESENDING_HOSTS_MAX = 4_096;

/** How often to check whether the node can still store log entries. */
const CHECK_MS = 1_000;

export class EtcdPort implements Gateway {
  readonly #port: Port;
  readonly #options: EtcdOptions;
  readonly #connections = new Map<EtcdConnection, ByteStream>();
  /** The connections that were accepted before the node had started. */
  readonly #startupConnections = new Set<HttpConnection>();
  /** The hosts from which a client that resends requests has used HTTP/2. */
  readonly #resendingHosts = new Set<string>();
  #listener: NamedListener<Listener> | null = null;
  #nodeAddresses: NodeAddresses | null = null;
  /** Null until the node has started. */
  #gateway: EtcdGateway | null = null;
  /** True while the node is a follower that cannot store new entries. */
  #cannotStoreEntries = false;
  #storageCheckTimer: TimerHandle | null = null;

  private constructor(port: Port, options: EtcdOptions) {
    this.#port = port;
    this.#options = options;
  }

  /** @throws {NetworkError} If listening on the address fails. */
  static async open(port: Port, options: EtcdOptions): Promise<EtcdPort> {
    const opened = new EtcdPort(port, options);
    opened.#listener = await port.openListener(options, {
      protocols: (remoteAddress) => opened.#protocolsFor(hostOf(remoteAddress)),
      hearsRefused: true,
      onConnection: (stream) => opened.#accept(stream),
    });
    return opened;
  }

  get address(): Address {
    assert(this.#listener !== null, "the port has no listener");
    return this.#listener.address;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  get calls(): readonly CallReadings[] {
    return this.#gateway?.calls.readMetrics() ?? [];
  }

  serve(node: ServingNode): void {
    const { store } = node;
    assert(store !== null, "the etcd API was started without the key-value store");
    this.#gateway = new EtcdGateway({ ...node, store });
    this.#checkStorage(node);
  }

  /**
   * If this port has the same host name as the node's main port, also listens on the interfaces
   * that face the other nodes, as the main port does.
   */
  async follow(nodeAddresses: NodeAddresses): Promise<void> {
    this.#nodeAddresses = nodeAddresses;
    await this.#listener?.follow(nodeAddresses);
  }

  /** Stops listening and drains all connections while the node is still running. */
  async drain(): Promise<void> {
    void this.#listener?.close();
    const leaving = [...this.#connections.keys()].map((connection) => connection.drain());
    // End the streams only after draining has started, so that clients reopen them on another node.
    this.#gateway?.stopping.begin();
    await Promise.all(leaving);
    await this.#port.linger([...this.#connections.values()]);
  }

  /** Stops listening and closes the connections. Responses that are ready are still sent. */
  stop(): void {
    void this.#listener?.close();
    this.#gateway?.stop();
    if (this.#storageCheckTimer !== null) {
      this.#port.runtime.clock.clearTimer(this.#storageCheckTimer);
    }
    for (const connection of this.#connections.keys()) connection.stop();
    for (const connection of this.#startupConnections) connection.cut();
  }

  /**
   * While the port serves only pages, it drops HTTP/2 connections, also those of metrics scrapers.
   * A resending client needs a connection for each request, which it opens only with HTTP/1.1. Its
   * concurrent requests would otherwise fail.
   */
  #protocolsFor(host: string): readonly string[] {
    const prefersHttp1 = this.#cannotStoreEntries || this.#resendingHosts.has(host);
    return prefersHttp1 ? PROTOCOLS_HTTP1_FIRST : PROTOCOLS;
  }

  #knownHosts(): string[] {
    const members = this.#nodeAddresses?.all() ?? [];
    return [...this.#options.allowedHosts ?? [], ...members.map(hostOf)];
  }

  #checkStorage(node: Pick<ServingNode, "driver" | "logger">): void {
    const driver = node.driver();
    const isStuck = driver !== null && driver.logWriter.isFull && !driver.isLeader;
    if (isStuck && !this.#cannotStoreEntries) {
      node.logger.warn(
        "Disconnecting etcd clients so that they use other nodes: this node " +
          "cannot store new entries",
        { event: "etcd_clients_disconnected" },
      );
      for (const connection of this.#connections.keys()) connection.stop();
    } else if (!isStuck && this.#cannotStoreEntries) {
      node.logger.info("Serving etcd clients again", { event: "etcd_clients_accepted" });
    }
    this.#cannotStoreEntries = isStuck;
    this.#storageCheckTimer = this.#port.runtime.clock.setTimer(
      () => this.#checkStorage(node),
      CHECK_MS,
    );
  }

  /**
   * HTTP/1.1 clients get a 503 response, because after a connection reset they would not know
   * whether their write was applied.
   */
  #rejectDuringStartup(stream: ByteStream): void {
    const { connections, limitReports, runtime: { clock } } = this.#port;
    const message = "etcdserver: the node is starting: use another node, or retry shortly";
    const body = JSON.stringify({ error: message, message, code: GRPC_STATUS.unavailable });
    const connection = new HttpConnection(stream, {
      clock,
      limitReports,
      acceptsCalls: () => false,
      handler: {
        grpc: () => {},
        http: (exchange) => {
          void connection.stop();
          exchange.respond(503, JSON_TYPE, body);
        },
      },
      closed: () => {},
      onSocketClosed: () => {
        this.#startupConnections.delete(connection);
        connections.untrack(stream);
      },
    });
    this.#startupConnections.add(connection);
  }

  #accept(stream: ByteStream): void {
    const { clients, connections, memory } = this.#port;
    const isTaken = connections.track(stream, clients) &&
      connections.exceededLimit(stream) === null;
    if (!isTaken) {
      stream.start({ data: () => {}, closed: () => connections.untrack(stream) });
      return stream.destroy();
    }
    const gateway = this.#gateway;
    if (gateway === null) return this.#rejectDuringStartup(stream);
    const connection = new EtcdConnection(stream, gateway, {
      closed: (problem) => {
        if (problem !== null) this.#port.logOnce(stream, problem);
      },
      memory,
      // On a network address, clients and scrapers use names that the node cannot know.
      knownHosts: isLoopbackHost(this.#options.host) ? () => this.#knownHosts() : null,
      acceptsCalls: () => !this.#cannotStoreEntries,
      onResendingClient: () => {
        if (this.#resendingHosts.size >= RESENDING_HOSTS_MAX) this.#resendingHosts.clear();
        this.#resendingHosts.add(hostOf(stream.remoteAddress));
      },
      // The connection counts towards the limits until its socket is closed, because it uses a file
      // descriptor until then.
      onSocketClosed: () => {
        this.#connections.delete(connection);
        memory.delete(connection);
        connections.untrack(stream);
      },
    });
    this.#connections.set(connection, stream);
    memory.add(connection);
  }
}
