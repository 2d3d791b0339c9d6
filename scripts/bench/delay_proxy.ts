/**
 * A network that is slow: what a node sends to another arrives later, in order.
 *
 * @module
 */
import { connect, createServer, type Server, type Socket } from "node:net";
import { FrameDecoder } from "../../src/core/wire/format/frame.ts";
import { decodeHelloFrame } from "../../src/core/wire/messages/hello_codec.ts";

/** How late the words of the node with this id arrive, in milliseconds. */
type Delay = (dialerId: number) => number;

/** Passes on what a dialer says, and that it has ended, later where it is a node. */
function forwardLate(dialer: Socket, node: Socket, delay: Delay): void {
  const decoder = new FrameDecoder();
  // The node id from the handshake: 0 for a client, null until the first frame is complete.
  let nodeId: number | null = null;
  const late = (step: () => void): void => {
    const delayMs = nodeId ? delay(nodeId) : 0;
    if (delayMs > 0) setTimeout(step, delayMs);
    else step();
  };
  dialer.on("data", (chunk: Uint8Array) => {
    if (nodeId === null) {
      decoder.push(chunk);
      const frame = decoder.next();
      if (frame !== null) nodeId = decodeHelloFrame(frame).nodeId;
    }
    late(() => node.write(chunk));
  });
  dialer.on("close", () => late(() => node.destroy()));
  node.on("data", (chunk: Uint8Array) => dialer.write(chunk));
  node.on("close", () => late(() => dialer.destroy()));
}

/**
 * Listens on `port` and passes connections on to `target`. Only what a node that dials says is
 * late: each node says what it has to say on the connection that it dialed, so every message from
 * node to node is late once, and clients are not.
 */
export class DelayProxy {
  readonly #sockets = new Set<Socket>();
  readonly #server: Server = createServer({ noDelay: true });

  /** Starts to listen on loopback. */
  static start(
    { port, target, delayMs }: {
      readonly port: number;
      readonly target: number;
      readonly delayMs: number | Delay;
    },
  ): Promise<DelayProxy> {
    const proxy = new DelayProxy();
    const server = proxy.#server;
    server.on("connection", (dialer) => {
      const node = connect({ host: "127.0.0.1", port: target, noDelay: true });
      forwardLate(dialer, node, typeof delayMs === "number" ? () => delayMs : delayMs);
      proxy.#keep(dialer);
      proxy.#keep(node);
    });
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host: "127.0.0.1", port }, () => resolve(proxy));
    });
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => this.#sockets.delete(socket));
  }

  /** Listens no more, as a process that is gone; its connections end with those of that process. */
  refuse(): void {
    this.#server.close();
  }

  /** Ends every connection and listens no more. */
  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
