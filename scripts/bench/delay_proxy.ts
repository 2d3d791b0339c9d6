/**
 * A proxy that delays messages between nodes and preserves their order.
 *
 * @module
 */
import { connect, createServer, type Server, type Socket } from "node:net";
import { FrameDecoder } from "../../src/wire/format/frame.ts";
import { decodeHelloFrame } from "../../src/wire/messages/hello_codec.ts";

/** The delay in milliseconds for data from the node with this id. */
type Delay = (dialerId: number) => number;

/** Forwards a connection. If the dialer is a node, its data and the close are delayed. */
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
 * Forwards connections from `port` to `target`. Only data from a dialing node is delayed. Nodes
 * send only on connections that they dialed, so each peer message is delayed exactly once.
 */
export class DelayProxy {
  readonly #sockets = new Set<Socket>();
  readonly #server: Server = createServer({ noDelay: true });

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
      proxy.#track(dialer);
      proxy.#track(node);
    });
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host: "127.0.0.1", port }, () => resolve(proxy));
    });
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => this.#sockets.delete(socket));
  }

  /** Stops listening, like a dead process. Open connections close when the target exits. */
  refuse(): void {
    this.#server.close();
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
