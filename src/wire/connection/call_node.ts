/**
 * Sends a single request to a node over a new connection, using the client protocol. The
 * connection is administrative, so that nodes can join and probe a node that is full of clients.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import { FRAME_BYTES_MAX } from "../../base/limits.ts";
import type { DialingRuntime, PeerCertificate, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { ByteBuilder } from "../format/byte_builder.ts";
import { decodeClientMessage, writeClientMessage } from "../messages/client_codec.ts";
import type { ClientMessage } from "../messages/client_messages.ts";
import type { Hello, HelloReply } from "../messages/hello.ts";
import { Dial, type DialedConnection } from "./dial.ts";

export interface NodeCall {
  readonly address: Address;
  readonly hello: Hello;
  /** Builds the request from the node's handshake response. Returning null sends no request. */
  readonly request: (reply: HelloReply) => ClientMessage | null;
  readonly connectTimeoutMs: number;
  /** The total timeout for the handshake and the response, counted after connecting. */
  readonly timeoutMs: number;
  /** Aborting fails the call in the same way as a timeout. */
  readonly signal?: AbortSignal;
}

export interface NodeCallResult {
  readonly reply: HelloReply;
  /** The response to the request, or null if no request was sent. */
  readonly answer: ClientMessage | null;
  /** The certificate that the node has presented, if any. */
  readonly certificate?: PeerCertificate | null | undefined;
}

/**
 * Connects to a node, performs the handshake, sends one request, and closes the connection.
 *
 * @throws {NetworkError} If the node is unreachable.
 * @throws {ProtocolError} If the response times out, or the other side is not a Raft node.
 */
export async function callNode(
  runtime: DialingRuntime,
  { address, hello, request, connectTimeoutMs, timeoutMs, signal }: NodeCall,
): Promise<NodeCallResult> {
  let expire = (): void => {};
  const expired = new Promise<never>((_, reject) => {
    expire = () => reject(new ProtocolError(`no response within ${timeoutMs} ms`));
  });
  let timer: TimerHandle | null = null;
  const dial = new Dial(runtime, {
    address,
    timeoutMs: connectTimeoutMs,
    handshake: () => {
      timer = runtime.clock.setTimer(expire, timeoutMs);
      return encodeMessage({ type: "hello", hello: { ...hello, isAdministrative: true } });
    },
  });
  const pending = dial.result.then(async (connection) => {
    const { reply, stream: { certificate } } = connection;
    const message = request(reply);
    const answer = message === null ? null : await sendAndReceive(connection, message);
    return { reply, answer, certificate };
  });
  signal?.addEventListener("abort", expire);
  // Destroy the socket on failure. An unresponsive node may never close its side, and a graceful
  // close would then delay the exit of this process.
  let ending: "close" | "destroy" = "destroy";
  try {
    const result = await Promise.race([pending, expired]);
    ending = "close";
    return result;
  } finally {
    signal?.removeEventListener("abort", expire);
    if (timer !== null) runtime.clock.clearTimer(timer);
    dial.abandon(ending);
  }
}

/** Sends a message and returns the next message received. */
function sendAndReceive(
  { stream, decoder, handOver }: DialedConnection,
  message: ClientMessage,
): Promise<ClientMessage> {
  decoder.frameBytesMax = FRAME_BYTES_MAX;
  return new Promise((resolve, reject) => {
    handOver({
      data: (chunk) => {
        try {
          decoder.push(chunk);
          const frame = decoder.next();
          if (frame !== null) resolve(decodeClientMessage(frame));
        } catch (error) {
          reject(error);
        }
      },
      closed: (error) => reject(error ?? new ProtocolError("the connection was closed")),
    });
    stream.write(encodeMessage(message));
  });
}

function encodeMessage(message: ClientMessage): Uint8Array {
  const builder = new ByteBuilder();
  writeClientMessage(builder, message);
  return builder.take();
}
