/**
 * The dial of a node: the connection, the hello, and the answer to it, each within its time.
 * Whoever dials gets the connection with that answer, and takes it over.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  type DialingRuntime,
  NetworkError,
  type TimerHandle,
} from "../../base/runtime/runtime.ts";
import { type Address, type ClusterId, FORMAT_MAX, type NodeId } from "../../base/types.ts";
import { FrameDecoder, HELLO_FRAME_BYTES_MAX } from "../wire/format/frame.ts";
import {
  type Hello,
  type HelloReply,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
} from "../wire/messages/hello.ts";
import { decodeHelloReplyFrame } from "../wire/messages/hello_codec.ts";
import { nameObjection } from "./node_identity.ts";
import { isTlsRefusal, writeTlsRefusal } from "./tls_refusal.ts";

/** Whom to dial, and what to say. */
export interface DialOptions {
  readonly address: Address;
  /** How long the connection may take, in milliseconds. */
  readonly timeoutMs: number;
  /** How long the answer to the hello may; whoever does not say so gives the dial up itself. */
  readonly answerTimeoutMs?: number;
  /**
   * What is said first, as it is when the node is reached: a hello, and what needs no answer. With
   * null the connection is closed, and nothing more is heard of it.
   */
  readonly greeting: () => Uint8Array | null;
}

/** A connection whose hello was answered; the answer may be a refusal. */
export interface AnsweredConnection {
  readonly stream: ByteStream;
  readonly reply: HelloReply;
  /** What came behind the answer. */
  readonly decoder: FrameDecoder;
  /** Takes the stream over, at once: what arrives from now on goes to `handler`. */
  readonly handOver: (handler: ByteStreamHandler) => void;
}

/** The hello of somebody who asks as a client does; `targetNodeId` 0 asks whoever is there. */
export function helloOfClient(
  { clusterId, clusterName }: { readonly clusterId: ClusterId | ""; readonly clusterName: string },
  targetNodeId: NodeId = 0,
): Hello {
  return {
    protocolMin: PROTOCOL_VERSION_MIN,
    protocolMax: PROTOCOL_VERSION_MAX,
    role: "client",
    clusterId,
    clusterName,
    nodeId: 0,
    instanceId: "",
    address: "",
    targetNodeId,
    forwarding: "none",
    configurationIndex: 0,
    formatMax: FORMAT_MAX,
    holdsFormat: false,
  };
}

/**
 * Whoever answers as a node is that one by its certificate, where it shows one; and has judged that
 * of this side, which with TLS 1.3 it does after the connection stands here.
 */
function checkAnswerer({ certificate = null }: ByteStream, reply: HelloReply): void {
  if (isTlsRefusal(reply)) {
    throw new NetworkError("ETLSCERTIFICATE", reply.reason, { reasonCode: reply.reasonCode });
  }
  const { nodeId } = reply;
  if (certificate === null || nodeId === 0) return;
  const objection = nameObjection(certificate, nodeId);
  if (objection === null) return;
  throw new NetworkError(
    "ETLSCERTIFICATE",
    `Cannot verify the peer that claims to be node ${nodeId}: ${objection}`,
  );
}

/** One try to reach a node; it begins at once. */
export class Dial {
  /**
   * The connection, once the hello was answered. Rejects with a NetworkError or a RaftError; stays
   * as it is where the dial was abandoned before.
   */
  readonly answered: Promise<AnsweredConnection>;
  /** When the node was reached, and the hello said; null before. */
  reachedAtMs: number | null = null;
  readonly #runtime: DialingRuntime;
  readonly #options: DialOptions;
  /** Calls the attempt to connect off, which takes microseconds; null once that has ended. */
  #connecting: AbortController | null = new AbortController();
  #isAbandoned = false;
  readonly #decoder = new FrameDecoder();
  #stream: ByteStream | null = null;
  #timer: TimerHandle | null = null;
  #isAnswered = false;
  #answer: (connection: AnsweredConnection) => void = () => {};
  /** Why the connection is being closed from this side. */
  #failure: unknown = null;
  /** Whoever took the connection over. */
  #handler: ByteStreamHandler | null = null;

  /** Dials. */
  constructor(runtime: DialingRuntime, options: DialOptions) {
    this.#runtime = runtime;
    this.#options = options;
    this.#decoder.frameBytesMax = HELLO_FRAME_BYTES_MAX;
    this.answered = new Promise((resolve, reject) => {
      this.#answer = resolve;
      const fail = (error: unknown): void => {
        if (!this.#isAbandoned) reject(error);
      };
      this.#connect().then((stream) => {
        const greeting = this.#isAbandoned ? null : options.greeting();
        if (greeting === null) stream.destroy();
        else this.#greet(stream, greeting, fail);
      }).catch(fail);
    });
  }

  /** Gives the dial up, and ends what it led to: nothing is heard of an answer any more. */
  abandon(how: "close" | "destroy" = "destroy"): void {
    this.#isAbandoned = true;
    this.#connecting?.abort();
    this.#stream?.[how]();
  }

  async #connect(): Promise<ByteStream> {
    const { address, timeoutMs } = this.#options;
    const target = splitAddress(address);
    if (target === null) throw new InvalidRequestError(`"${address}" is not HOST:PORT`);
    const { signal } = this.#connecting!;
    try {
      const { network } = this.#runtime;
      return await network.connect({ ...target, timeoutMs, signal, refusal: writeTlsRefusal });
    } finally {
      this.#connecting = null;
    }
  }

  #greet(stream: ByteStream, greeting: Uint8Array, fail: (error: unknown) => void): void {
    const { clock } = this.#runtime;
    const { answerTimeoutMs } = this.#options;
    this.#stream = stream;
    this.reachedAtMs = clock.nowMs();
    stream.start({
      data: (chunk) => {
        if (this.#handler !== null) this.#handler.data(chunk);
        else this.#listen(stream, chunk);
      },
      closed: (error) => {
        this.#stopTimer();
        if (this.#handler !== null) this.#handler.closed(error);
        else fail(this.#failure ?? error ?? new NetworkError("EPIPE", "the connection was closed"));
      },
    });
    stream.write(greeting);
    if (answerTimeoutMs === undefined) return;
    this.#timer = clock.setTimer(() => {
      const reason = `no handshake response within ${answerTimeoutMs} ms`;
      this.#failure = new NetworkError("ETIMEDOUT", reason);
      stream.destroy();
    }, answerTimeoutMs);
  }

  /** Waits for the answer; what comes behind it waits for whoever takes the connection over. */
  #listen(stream: ByteStream, chunk: Uint8Array): void {
    const decoder = this.#decoder;
    try {
      decoder.push(chunk);
      const frame = this.#isAnswered ? null : decoder.next();
      if (frame === null) return;
      const reply = decodeHelloReplyFrame(frame);
      checkAnswerer(stream, reply);
      this.#isAnswered = true;
      this.#stopTimer();
      const handOver = (next: ByteStreamHandler): void => void (this.#handler = next);
      this.#answer({ stream, reply, decoder, handOver });
    } catch (error) {
      this.#failure = error;
      stream.destroy();
    }
  }

  #stopTimer(): void {
    if (this.#timer !== null) this.#runtime.clock.clearTimer(this.#timer);
    this.#timer = null;
  }
}
