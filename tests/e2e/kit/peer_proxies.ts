/**
 * Simulates network partitions. Each node is behind a proxy, which identifies the dialer by the
 * first message of a connection.
 *
 * @module
 */
import { connect, createServer, type Server, type Socket } from "node:net";
import { FrameDecoder } from "../../../src/wire/format/frame.ts";
import { decodeHelloFrame } from "../../../src/wire/messages/hello_codec.ts";

/** The first byte of a TLS connection. A plaintext frame starts with 0. */
const TLS_HANDSHAKE = 0x16;

export interface ProxyTarget {
  readonly id: number;
  readonly proxyPort: number;
  /** The port that the node listens on. */
  readonly port: number;
}

export interface Traffic {
  readonly chunk: Uint8Array;
  /** Node ids, or 0 for a client. */
  readonly fromId: number;
  readonly toId: number;
  /** Identifies the connection. */
  readonly connection: object;
}

/** Sees each chunk after a connection's first message. Returns false to cut that connection. */
export type TrafficFilter = (traffic: Traffic) => boolean;

class ProxiedConnection {
  readonly #dialer: Socket;
  readonly #target: ProxyTarget;
  readonly #filter: TrafficFilter;
  /** Decodes the first message, which identifies the dialer. */
  readonly #decoder = new FrameDecoder();
  readonly #arrived: Uint8Array[] = [];
  /** 0 for a client or a TLS connection. Null until the first message arrives. */
  #dialerId: number | null = null;
  #node: Socket | null = null;

  constructor(dialer: Socket, target: ProxyTarget, filter: TrafficFilter) {
    this.#dialer = dialer;
    this.#filter = filter;
    this.#target = target;
    dialer.on("error", () => this.destroy());
    dialer.on("close", () => this.destroy());
  }

  /** Waits for the first message, then forwards unless `isHeld` returns true. */
  start(isHeld: (connection: ProxiedConnection) => boolean): void {
    this.#dialer.on("data", (chunk: Uint8Array) => {
      if (this.#node !== null) {
        this.#relay(this.#node, { chunk, fromId: this.#dialerId!, toId: this.#target.id });
        return;
      }
      this.#arrived.push(chunk);
      if (this.#dialerId !== null) return;
      this.#dialerId = this.#readDialer(chunk);
      if (this.#dialerId === null) return;
      if (!isHeld(this)) this.#forward();
    });
  }

  #readDialer(chunk: Uint8Array): number | null {
    if (this.#arrived.length === 1 && chunk[0] === TLS_HANDSHAKE) return 0;
    this.#decoder.push(chunk);
    const frame = this.#decoder.next();
    return frame === null ? null : decodeHelloFrame(frame).nodeId;
  }

  /** Whether the node with this id is at either end. */
  isOf(id: number): boolean {
    return this.#dialerId === id || this.#target.id === id;
  }

  /** Pauses delivery in both directions. Data is delayed, not dropped. */
  hold(): void {
    this.#dialer.pause();
    this.#node?.pause();
  }

  release(): void {
    this.#dialer.resume();
    if (this.#node !== null) this.#node.resume();
    else if (this.#dialerId !== null) this.#forward();
  }

  destroy(): void {
    this.#dialer.destroy();
    this.#node?.destroy();
  }

  #relay(to: Socket, traffic: Omit<Traffic, "connection">): void {
    if (this.#filter({ ...traffic, connection: this })) to.write(traffic.chunk);
    else this.destroy();
  }

  #forward(): void {
    const node = connect({ host: "127.0.0.1", port: this.#target.port });
    this.#node = node;
    node.on("data", (chunk: Uint8Array) => {
      this.#relay(this.#dialer, { chunk, fromId: this.#target.id, toId: this.#dialerId! });
    });
    node.on("error", () => this.destroy());
    node.on("close", () => this.destroy());
    for (const chunk of this.#arrived.splice(0)) node.write(chunk);
  }
}

export class PeerProxies {
  filter: TrafficFilter = () => true;
  readonly #servers: Server[] = [];
  readonly #connections = new Set<ProxiedConnection>();
  #isolatedId: number | null = null;

  static async start(targets: readonly ProxyTarget[]): Promise<PeerProxies> {
    const proxies = new PeerProxies();
    await Promise.all(targets.map((target) => proxies.#listen(target)));
    return proxies;
  }

  /**
   * Holds all proxied connections to and from a node. Clients can still reach its listen address.
   */
  isolate(id: number): void {
    this.#isolatedId = id;
    for (const connection of this.#connections) if (connection.isOf(id)) connection.hold();
  }

  heal(): void {
    this.#isolatedId = null;
    for (const connection of this.#connections) connection.release();
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const connection of this.#connections) connection.destroy();
  }

  #listen(target: ProxyTarget): Promise<void> {
    const server = createServer((socket) => {
      const connection = new ProxiedConnection(socket, target, (traffic) => this.filter(traffic));
      this.#connections.add(connection);
      socket.once("close", () => this.#connections.delete(connection));
      connection.start((proxied) => this.#isolatedId !== null && proxied.isOf(this.#isolatedId));
    });
    this.#servers.push(server);
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host: "127.0.0.1", port: target.proxyPort }, resolve);
    });
  }
}
