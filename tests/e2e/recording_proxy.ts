/**
 * A TCP proxy that records all traffic.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { connect, createServer, type Server, type Socket } from "node:net";

export interface RecordedConnection {
  /** The bytes in each direction, from the dialer's point of view. */
  readonly sent: Buffer[];
  readonly received: Buffer[];
}

export class RecordingProxy {
  readonly connections: RecordedConnection[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #server: Server;

  constructor(targetPort: number) {
    this.#server = createServer((dialer) => this.#accept(dialer, targetPort));
  }

  listen(port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen({ host: "127.0.0.1", port }, resolve);
    });
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(dialer: Socket, targetPort: number): void {
    const target = connect({ host: "127.0.0.1", port: targetPort });
    const recorded: RecordedConnection = { sent: [], received: [] };
    this.connections.push(recorded);
    this.#forward({ from: dialer, to: target, record: recorded.sent });
    this.#forward({ from: target, to: dialer, record: recorded.received });
  }

  #forward({ from, to, record }: { from: Socket; to: Socket; record: Buffer[] }): void {
    this.#sockets.add(from);
    from.setNoDelay(true);
    from.on("data", (chunk: Buffer) => {
      record.push(Buffer.from(chunk));
      to.write(chunk);
    });
    from.on("error", () => {});
    from.on("close", () => {
      this.#sockets.delete(from);
      to.destroy();
    });
  }
}
