/**
 * One question to a node, said as a client says it, on a connection of its own.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import { FRAME_BYTES_MAX } from "../../base/limits.ts";
import type { DialingRuntime, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { ByteBuilder } from "../wire/format/byte_builder.ts";
import { decodeClientMessage, writeClientMessage } from "../wire/messages/client_codec.ts";
import type { ClientMessage } from "../wire/messages/client_messages.ts";
import type { Hello, HelloReply } from "../wire/messages/hello.ts";
import { type AnsweredConnection, Dial } from "./dial.ts";

/** Whom to ask what, and for how long. */
export interface Question {
  readonly address: Address;
  readonly hello: Hello;
  /** What to ask a node that has answered the hello so; null asks nothing more. */
  readonly ask: (reply: HelloReply) => ClientMessage | null;
  /** How long the connection may take, in milliseconds. */
  readonly connectTimeoutMs: number;
  /** How long the answers may take after that, in milliseconds. */
  readonly timeoutMs: number;
  /** Ends the conversation as if its time were over. */
  readonly signal?: AbortSignal;
}

/**
 * Asks, and closes the connection.
 *
 * @returns The answers to the hello and to the question, null where none was asked.
 * @throws {NetworkError} Where the node is not reached.
 * @throws {ProtocolError} Where the time is over before, or what answers is no node.
 */
export async function askNode(
  runtime: DialingRuntime,
  { address, hello, ask, connectTimeoutMs, timeoutMs, signal }: Question,
): Promise<{ readonly reply: HelloReply; readonly answer: ClientMessage | null }> {
  let expire = (): void => {};
  const expired = new Promise<never>((_, reject) => {
    expire = () => reject(new ProtocolError(`no response within ${timeoutMs} ms`));
  });
  let timer: TimerHandle | null = null;
  const dial = new Dial(runtime, {
    address,
    timeoutMs: connectTimeoutMs,
    greeting: () => {
      timer = runtime.clock.setTimer(expire, timeoutMs);
      return bytesOf({ type: "hello", hello });
    },
  });
  const answered = dial.answered.then(async (connection) => {
    const { reply } = connection;
    const question = ask(reply);
    return { reply, answer: question === null ? null : await exchange(connection, question) };
  });
  signal?.addEventListener("abort", expire);
  // Who says nothing may not close its side either, and would keep this process for a while.
  let ending: "close" | "destroy" = "destroy";
  try {
    const answers = await Promise.race([answered, expired]);
    ending = "close";
    return answers;
  } finally {
    signal?.removeEventListener("abort", expire);
    if (timer !== null) runtime.clock.clearTimer(timer);
    dial.abandon(ending);
  }
}

/** Sends a message, and waits for the next one that comes. */
function exchange(
  { stream, decoder, handOver }: AnsweredConnection,
  question: ClientMessage,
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
    stream.write(bytesOf(question));
  });
}

function bytesOf(message: ClientMessage): Uint8Array {
  const builder = new ByteBuilder();
  writeClientMessage(builder, message);
  return builder.take();
}
