/**
 * Connects to a node and performs the handshake (a hello and its reply), with a timeout for each
 * step.
 *
 * @module
 */
import { REMOTE_TLS_ONLY } from "../../base/advice/wire_advice.ts";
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
import { FrameDecoder, HELLO_FRAME_BYTES_MAX } from "../format/frame.ts";
import {
  type Hello,
  type HelloReply,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
} from "../messages/hello.ts";
import { decodeHelloReplyFrame } from "../messages/hello_codec.ts";
import { nameProblem } from "../security/node_identity.ts";
import { isTlsRefusal, writeTlsRefusal } from "./tls_refusal.ts";
import { refuseUnsupportedRelease } from "./unsupported_release.ts";

export interface DialOptions {
  readonly address: Address;
  /** The timeout for establishing the connection. */
  readonly timeoutMs: number;
  /** If omitted, the caller must enforce its own timeout with `abandon`. */
  readonly replyTimeoutMs?: number;
  /**
   * Called after connecting. Returns the hello, and any messages that need not wait for its reply.
   * Returning null closes the connection, and `result` never settles.
   */
  readonly handshake: () => Uint8Array | null;
}

/** A connection whose handshake response has arrived. The response may be a refusal. */
export interface DialedConnection {
  readonly stream: ByteStream;
  readonly reply: HelloReply;
  /** Holds any bytes that arrived after the handshake response. */
  readonly decoder: FrameDecoder;
  /** Routes all further data to `handler`. Must be called immediately. */
  readonly handOver: (handler: ByteStreamHandler) => void;
}

/**
 * Builds the handshake message with which a client connects. A `targetNodeId` of 0 accepts any node
 * at the address.
 */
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
 * Throws if the reply reports a TLS failure, or if the peer's certificate does not match the node
 * id in the reply. With TLS 1.3, the peer checks our certificate only after our side of the TLS
 * handshake has completed, so its rejection arrives in the reply.
 */
function checkPeerTls({ certificate = null }: ByteStream, reply: HelloReply): void {
  if (isTlsRefusal(reply)) {
    const { reason, reasonCode } = reply;
    const message = reasonCode === "tls_required" ? REMOTE_TLS_ONLY : reason;
    throw new NetworkError("ETLSCERTIFICATE", message, { reasonCode });
  }
  const { nodeId } = reply;
  if (certificate === null || nodeId === 0) return;
  const problem = nameProblem(certificate, nodeId);
  if (problem === null) return;
  throw new NetworkError(
    "ETLSCERTIFICATE",
    `Cannot verify the peer that claims to be node ${nodeId}: ${problem}`,
  );
}

/** One attempt to connect to a node and complete the handshake. It starts on construction. */
export class Dial {
  /** Rejects with a NetworkError or a RaftError. Never settles if the dial is abandoned first. */
  readonly result: Promise<DialedConnection>;
  /** The time at which the hello was sent. Null until then. */
  reachedAtMs: number | null = null;
  readonly #runtime: DialingRuntime;
  readonly #options: DialOptions;
  /** Set to null after the connection attempt ends, because a needless abort costs microseconds. */
  #connectAborter: AbortController | null = new AbortController();
  #isAbandoned = false;
  readonly #decoder = new FrameDecoder();
  #stream: ByteStream | null = null;
  #timer: TimerHandle | null = null;
  #hasReply = false;
  #resolveConnection: (connection: DialedConnection) => void = () => {};
  /** The error for which this side is closing the connection. */
  #failure: unknown = null;
  #handler: ByteStreamHandler | null = null;

  constructor(runtime: DialingRuntime, options: DialOptions) {
    this.#runtime = runtime;
    this.#options = options;
    this.#decoder.frameBytesMax = HELLO_FRAME_BYTES_MAX;
    this.result = new Promise((resolve, reject) => {
      this.#resolveConnection = resolve;
      const fail = (error: unknown): void => {
        if (!this.#isAbandoned) reject(error);
      };
      this.#connect().then((stream) => {
        const handshake = this.#isAbandoned ? null : options.handshake();
        if (handshake === null) stream.destroy();
        else this.#sendHello(stream, handshake, fail);
      }).catch(fail);
    });
  }

  /** Cancels the dial and closes its connection, if any. */
  abandon(how: "close" | "destroy" = "destroy"): void {
    this.#isAbandoned = true;
    this.#connectAborter?.abort();
    this.#stream?.[how]();
  }

  async #connect(): Promise<ByteStream> {
    const { address, timeoutMs } = this.#options;
    const target = splitAddress(address);
    if (target === null) throw new InvalidRequestError(`"${address}" is not HOST:PORT`);
    const { signal } = this.#connectAborter!;
    try {
      const { network } = this.#runtime;
      return await network.connect({ ...target, timeoutMs, signal, refusal: writeTlsRefusal });
    } finally {
      this.#connectAborter = null;
    }
  }

  #sendHello(stream: ByteStream, handshake: Uint8Array, fail: (error: unknown) => void): void {
    const { clock } = this.#runtime;
    const { replyTimeoutMs } = this.#options;
    this.#stream = stream;
    this.reachedAtMs = clock.nowMs();
    stream.start({
      data: (chunk) => {
        if (this.#handler !== null) this.#handler.data(chunk);
        else this.#readReply(stream, chunk);
      },
      closed: (error) => {
        this.#stopTimer();
        if (this.#handler !== null) this.#handler.closed(error);
        else fail(this.#failure ?? error ?? new NetworkError("EPIPE", "the connection was closed"));
      },
    });
    stream.write(handshake);
    if (replyTimeoutMs === undefined) return;
    this.#timer = clock.setTimer(() => {
      const reason = `no handshake response within ${replyTimeoutMs} ms`;
      this.#failure = new NetworkError("ETIMEDOUT", reason);
      stream.destroy();
    }, replyTimeoutMs);
  }

  /** Bytes after the handshake response stay in the decoder until the handover. */
  #readReply(stream: ByteStream, chunk: Uint8Array): void {
    const decoder = this.#decoder;
    try {
      decoder.push(chunk);
      const frame = this.#hasReply ? null : decoder.next();
      if (frame === null) return;
      const received = decodeHelloReplyFrame(frame);
      checkPeerTls(stream, received);
      const reply = refuseUnsupportedRelease(received);
      this.#hasReply = true;
      this.#stopTimer();
      const handOver = (next: ByteStreamHandler): void => void (this.#handler = next);
      this.#resolveConnection({ stream, reply, decoder, handOver });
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
