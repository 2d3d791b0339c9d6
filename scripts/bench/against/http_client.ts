/**
 * A lightweight HTTP/1.1 client for this project's HTTP API and for etcd's JSON gateway. Each
 * request in flight has its own persistent connection. It does not support TLS.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { connect, type Socket } from "node:net";
import type { KeyValueCallbacks, KeyValueConnection } from "../own_load.ts";

interface Dialect {
  /** Each method returns the method with the path, and the body. */
  put(key: Buffer, value: Buffer): readonly [string, string];
  get(key: Buffer): readonly [string, string];
}

export const RAFT_DIALECT: Dialect = {
  put: (key, value) => [`PUT /v1/kv/${key}`, value.toString("latin1")],
  get: (key) => [`GET /v1/kv/${key}`, ""],
};

export const ETCD_DIALECT: Dialect = {
  put: (key, value) => [
    "POST /v3/kv/put",
    `{"key":"${key.toString("base64")}","value":"${value.toString("base64")}"}`,
  ],
  get: (key) => ["POST /v3/kv/range", `{"key":"${key.toString("base64")}"}`],
};

interface Line {
  readonly socket: Socket;
  arrived: string;
  pending: { readonly answer: KeyValueCallbacks; readonly bodyBytesMin: number } | null;
}

export class HttpClient implements KeyValueConnection {
  readonly #address: string;
  readonly #dialect: Dialect;
  readonly #lines = new Set<Line>();
  #idle: Line[] = [];

  constructor(address: string, dialect: Dialect) {
    this.#address = address;
    this.#dialect = dialect;
  }

  /** The connections are opened during the warm-up. */
  connected(): Promise<void> {
    return Promise.resolve();
  }

  put(key: Uint8Array, value: Uint8Array, answer: KeyValueCallbacks): void {
    const request = this.#dialect.put(Buffer.from(key), Buffer.from(value));
    this.#send(request, { answer, bodyBytesMin: 0 });
  }

  /** The response is not decoded. If it is shorter than a value, the key was not found. */
  get(key: Uint8Array, valueBytes: number, answer: KeyValueCallbacks): void {
    this.#send(this.#dialect.get(Buffer.from(key)), { answer, bodyBytesMin: valueBytes });
  }

  close(): void {
    for (const { socket } of this.#lines) socket.destroy();
  }

  #send([start, body]: readonly [string, string], pending: Line["pending"]): void {
    const line = this.#idle.pop() ?? this.#open();
    line.pending = pending;
    const headers = `Host: ${this.#address}\r\nContent-Length: ${body.length}\r\n`;
    line.socket.write(`${start} HTTP/1.1\r\n${headers}\r\n${body}`, "latin1");
  }

  #open(): Line {
    const [host, port] = this.#address.split(":");
    const socket = connect({ host: host!, port: Number(port), noDelay: true });
    const line: Line = { socket, arrived: "", pending: null };
    this.#lines.add(line);
    socket.on("data", (chunk: Buffer) => this.#read(line, chunk));
    socket.on("error", () => {});
    socket.on("close", () => {
      this.#lines.delete(line);
      this.#idle = this.#idle.filter((other) => other !== line);
      line.pending?.answer.failed(new Error("The connection ended"));
    });
    return line;
  }

  #read(line: Line, chunk: Buffer): void {
    const text = line.arrived += chunk.toString("latin1");
    const headEnd = text.indexOf("\r\n\r\n");
    if (headEnd < 0) return;
    const bodyBytes = text.length - headEnd - 4;
    const length = /\r\ncontent-length: (\d+)/i.exec(text)?.[1];
    if (length === undefined ? !text.endsWith("\r\n0\r\n\r\n") : bodyBytes < Number(length)) return;
    const { answer, bodyBytesMin } = line.pending!;
    line.arrived = "";
    line.pending = null;
    this.#idle.push(line);
    if (text.startsWith("HTTP/1.1 20") && bodyBytes >= bodyBytesMin) answer.succeeded();
    else answer.failed(new Error(`Unexpected response: ${text}`));
  }
}
