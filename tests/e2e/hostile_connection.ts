/**
 * A raw connection on which a test can send arbitrary bytes to a node.
 *
 * @module
 */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { FrameDecoder } from "../../src/wire/format/frame.ts";
import { decodeClientMessage } from "../../src/wire/messages/client_codec.ts";
import type { ClientMessage } from "../../src/wire/messages/client_messages.ts";
import { FORMAT_MAX } from "../../src/base/types.ts";
import type { Hello, HelloReply } from "../../src/wire/messages/hello.ts";
import { plainHello } from "../kit/plain_messages.ts";
import { encodeClient } from "../wire/wire_samples.ts";

/** The handshake of a client that knows nothing about the cluster. */
export const clientHello: Hello = { ...plainHello, formatMax: FORMAT_MAX };

/** Encodes a handshake message. Peers and clients use the same encoding. */
export function helloBytes(hello: Hello): Uint8Array {
  return encodeClient({ type: "hello", hello });
}

export class HostileConnection {
  expectsFrames = true;
  /** The local `HOST:PORT`, as it appears in the node's log. */
  readonly localAddress: string;
  /** Resolves when the connection closes. */
  readonly closed: Promise<void>;
  isClosed = false;
  readonly #socket: Socket;
  readonly #messages: ClientMessage[] = [];
  readonly #decoder = new FrameDecoder();
  #arrived: () => void = () => {};

  private constructor(socket: Socket) {
    this.#socket = socket;
    this.localAddress = `127.0.0.1:${socket.localPort}`;
    socket.on("data", (chunk: Uint8Array) => this.#receive(chunk));
    // A reset counts as a normal close.
    socket.on("error", () => {});
    this.closed = new Promise((resolve) => {
      socket.once("close", () => {
        this.isClosed = true;
        this.#arrived();
        resolve();
      });
    });
  }

  static open(address: string): Promise<HostileConnection> {
    const [host, port] = address.split(":");
    const socket = connect({ host: host!, port: Number(port) });
    return new Promise((resolve, reject) => {
      socket.once("error", reject);
      socket.once("connect", () => {
        socket.off("error", reject);
        resolve(new HostileConnection(socket));
      });
    });
  }

  write(bytes: Uint8Array | string): void {
    this.#socket.write(bytes);
  }

  /** Closes only the sending side. */
  end(): void {
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  async nextMessage(): Promise<ClientMessage> {
    while (this.#messages.length === 0) {
      assert.ok(!this.isClosed, "the node closed the connection");
      await new Promise<void>((resolve) => this.#arrived = resolve);
    }
    return this.#messages.shift()!;
  }

  async handshake(hello: Hello): Promise<HelloReply> {
    this.write(helloBytes(hello));
    const message = await this.nextMessage();
    assert.equal(message.type, "helloReply");
    return (message as { readonly reply: HelloReply }).reply;
  }

  #receive(chunk: Uint8Array): void {
    if (!this.expectsFrames) return;
    this.#decoder.push(chunk);
    for (let frame = this.#decoder.next(); frame !== null; frame = this.#decoder.next()) {
      this.#messages.push(decodeClientMessage(frame));
    }
    this.#arrived();
  }
}
