/**
 * The port of `raft start --etcd`: etcd's v3 API for programs that speak it. Without the option
 * nothing of this is loaded, and nobody listens.
 *
 * It listens before the node opens its data, so that a port that is taken is told before anything
 * is done. Who connects before the node is there is sent away, and finds another node at once; etcd
 * has its clients wait. So is who uses a node that follows and has no room for more of the log: it
 * answers no read, and a watch there would be silent for as long as that takes. An etcd ends then;
 * here the pages stay, which say how the node is.
 *
 * Clients are those of the node's own port: their certificates, roles, rules and limits are the
 * same, and their connections count with the others.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { CallReadings } from "../../../core/observability/node_readings.ts";
import type { ByteStream, Listener, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import type { AnsweringNode, Gateway } from "../../node/gateway.ts";
import type { NamedListener, Neighbours } from "../../node/port/named_listener.ts";
import type { Port } from "../../node/port/port.ts";
import type { ThisNode } from "../../node/this_node.ts";
import { JSON_TYPE } from "../http/calls.ts";
import { acceptHttp, type HttpConnection } from "../http/connection.ts";
import { GRPC_STATUS } from "../http/grpc_status.ts";
import { EtcdConnection } from "./etcd_connection.ts";
import { EtcdGateway } from "./etcd_gateway.ts";

/** What the versions of HTTP are called where TLS begins. */
const PROTOCOLS = ["h2", "http/1.1"];
/**
 * While there are pages alone, and who speaks HTTP/2 is cut off: programs that read metrics speak
 * it where they may. It is still offered, or TLS would tell clients of gRPC that the port is wrong.
 */
const PROTOCOLS_OF_PAGES = ["http/1.1", "h2"];

/** How often is looked whether the node can still follow, in milliseconds. */
const LOOK_MS = 1_000;

export class EtcdPort implements Gateway {
  readonly #port: Port;
  readonly #connections = new Map<EtcdConnection, ByteStream>();
  /** Those that began before the node was there. */
  readonly #early = new Set<HttpConnection>();
  #listener: NamedListener<Listener> | null = null;
  /** Null before the node is there. */
  #gateway: EtcdGateway | null = null;
  /** Calls are sent away, as the node cannot follow. */
  #isStuck = false;
  #timer: TimerHandle | null = null;

  private constructor(port: Port) {
    this.#port = port;
  }

  /**
   * Listens.
   *
   * @throws {NetworkError} If the address cannot be listened on.
   */
  static async open(
    port: Port,
    listen: { readonly host: string; readonly port: number },
  ): Promise<EtcdPort> {
    const opened = new EtcdPort(port);
    opened.#listener = await port.openListener(listen, {
      protocols: () => opened.#isStuck ? PROTOCOLS_OF_PAGES : PROTOCOLS,
      hearsRefused: true,
      onConnection: (stream) => opened.#accept(stream),
    });
    return opened;
  }

  /** Where it listens. */
  get address(): Address {
    assert(this.#listener !== null, "a port that was opened listens");
    return this.#listener.address;
  }

  /** Clients that are connected. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /** The calls of all clients so far. */
  get calls(): readonly CallReadings[] {
    return this.#gateway?.calls.read() ?? [];
  }

  /** Has this node answer from now on. */
  serve(node: AnsweringNode): void {
    this.#listener?.onExposed((address) => this.#port.warnOfStrangers(address));
    this.#gateway = new EtcdGateway(node);
    this.#look(node.node);
  }

  /** Listens where the node's own port does, if it has the same name. */
  async follow(neighbours: Neighbours): Promise<void> {
    await this.#listener?.follow(neighbours);
  }

  /** Wants no connection of the node's own port. */
  take(): boolean {
    return false;
  }

  /** See {@linkcode Gateway}. */
  async leave(): Promise<void> {
    void this.#listener?.close();
    const leaving = [...this.#connections.keys()].map((connection) => connection.leave());
    // Only now, so that a client which begins a stream anew does it elsewhere.
    this.#gateway?.stopping.begin();
    await Promise.all(leaving);
    await this.#port.linger([...this.#connections.values()]);
  }

  /** Listens no more; who is connected gets the answers that there are. */
  stop(): void {
    void this.#listener?.close();
    this.#gateway?.stop();
    if (this.#timer !== null) this.#port.runtime.clock.clearTimer(this.#timer);
    for (const connection of this.#connections.keys()) connection.stop();
    for (const connection of this.#early) connection.cut();
  }

  #look(node: ThisNode): void {
    const driver = node.running?.driver;
    const isStuck = driver !== undefined && driver.writer.isFull && !driver.isLeader;
    if (isStuck && !this.#isStuck) {
      node.logger.warn(
        "Disconnecting etcd clients so that they use other nodes: this node " +
          "cannot store new entries",
      );
      for (const connection of this.#connections.keys()) connection.stop();
    } else if (!isStuck && this.#isStuck) {
      node.logger.info("Serving etcd clients again");
    }
    this.#isStuck = isStuck;
    this.#timer = this.#port.runtime.clock.setTimer(() => this.#look(node), LOOK_MS);
  }

  /** The node is not there yet. Clients of HTTP/1.1 are told: a reset leaves a write in doubt. */
  #sendAway(stream: ByteStream): void {
    const { connections, limitReports, runtime: { clock } } = this.#port;
    const message = "etcdserver: the node is starting: use another node, or retry shortly";
    const body = JSON.stringify({ error: message, message, code: GRPC_STATUS.unavailable });
    const connection = acceptHttp(stream, {
      clock,
      limitReports,
      takesCalls: () => false,
      handler: {
        grpc: () => {},
        http: (exchange) => {
          void connection.stop();
          exchange.answer(503, JSON_TYPE, body);
        },
      },
      closed: () => {},
      gone: () => {
        this.#early.delete(connection);
        connections.ended(stream);
      },
    });
    this.#early.add(connection);
  }

  #accept(stream: ByteStream): void {
    const { clients, connections, memory } = this.#port;
    const isTaken = connections.began(stream) &&
      connections.refusalOfClient(stream, clients) === null;
    if (!isTaken) {
      stream.start({ data: () => {}, closed: () => connections.ended(stream) });
      return stream.destroy();
    }
    const gateway = this.#gateway;
    if (gateway === null) return this.#sendAway(stream);
    const connection = new EtcdConnection(stream, gateway, {
      closed: (complaint) => {
        if (complaint !== null) this.#port.tellOnce(stream, complaint);
      },
      memory,
      takesCalls: () => !this.#isStuck,
      // It counts as long as it takes a file, and may have memory.
      gone: () => {
        this.#connections.delete(connection);
        memory.delete(connection);
        connections.ended(stream);
      },
    });
    this.#connections.set(connection, stream);
    memory.add(connection);
  }
}
