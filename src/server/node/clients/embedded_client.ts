/**
 * A cluster client that runs in a node's process. It connects to its own node through an in-memory
 * pipe, and to the leader over the network. It uses the normal client protocol, so it behaves like
 * a remote client.
 *
 * @module
 */
import { joinAddress } from "../../../base/address.ts";
import { RaftClient } from "../../../client/raft_client.ts";
import { deriveRuntime } from "../../../base/runtime/derive_runtime.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  Network,
  Runtime,
} from "../../../base/runtime/runtime.ts";
import type { Address, ClusterId } from "../../../base/types.ts";
import { FrameDecoder } from "../../../wire/format/frame.ts";
import { decodeHelloFrame } from "../../../wire/messages/hello_codec.ts";
import { ClientService, type ServedNode } from "./client_service.ts";
import { VersionedClient, type VersionedNode } from "./versioned_client.ts";

/** The client's address in logs and in `raft sql ps`. */
export const EMBEDDED_ADDRESS = "this process";

export interface EmbeddingNode extends ServedNode {
  readonly address: Address;
  readonly clusterId: ClusterId | "";
}

interface EmbeddingOptions {
  /** Returns the current node, if its state machine declares versions. */
  readonly versioned?: (() => VersionedNode) | undefined;
  /** Default: {@linkcode localNetwork}. */
  readonly network?: Network;
}

/**
 * Returns a client that connects to a node in the same process. The caller must close the client.
 */
export function createEmbeddedClient(
  runtime: Runtime,
  node: EmbeddingNode,
  { versioned, network = localNetwork(runtime, node) }: EmbeddingOptions = {},
): RaftClient {
  const inside = deriveRuntime(runtime, { network });
  const { address, clusterId } = node;
  const options = { runtime: inside, endpoints: [address], nearest: address, clusterId };
  return versioned === undefined
    ? new RaftClient(options)
    : new VersionedClient(options, versioned);
}

/** Returns a network that connects to `node` in memory, until `close` is called. */
export function localNetwork(runtime: Runtime, node: EmbeddingNode): Network & { close(): void } {
  const service = new ClientService(runtime, { node, warn: () => {} });
  const { network, clock } = runtime;
  let isClosed = false;
  return {
    listen: (options) => network.listen(options),
    connect: (options) =>
      joinAddress(options) === node.address && !isClosed
        ? Promise.resolve(connectLocal(clock, service))
        : network.connect(options),
    close: () => {
      isClosed = true;
      service.close();
    },
  };
}

function connectLocal(clock: Clock, service: ClientService): ByteStream {
  const [clientEnd, serverEnd] = PipeEnd.pair(clock);
  const decoder = new FrameDecoder();
  let handler: ByteStreamHandler | null = null;
  serverEnd.start({
    data: (chunk) => {
      if (handler !== null) return handler.data(chunk);
      decoder.push(chunk);
      const frame = decoder.next();
      if (frame === null) return;
      const hello = decodeHelloFrame(frame);
      handler = service.accept({ stream: serverEnd, hello, bufferedBytes: decoder.takeRest() });
    },
    closed: (error) => handler?.closed(error),
  });
  return clientEnd;
}

class PipeEnd implements ByteStream {
  readonly remoteAddress = EMBEDDED_ADDRESS;
  readonly #clock: Clock;
  #otherEnd: PipeEnd = this;
  #handler: ByteStreamHandler | null = null;
  /** Chunks that have not been delivered to the handler yet. */
  #pendingChunks: Uint8Array[] = [];
  #pendingBytes = 0;
  #isPaused = false;
  #isDeliveryScheduled = false;
  /** True if the other end has closed. The remaining chunks are still delivered. */
  #isOtherEndClosed = false;
  #isClosed = false;

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  static pair(clock: Clock): [PipeEnd, PipeEnd] {
    const [one, two] = [new PipeEnd(clock), new PipeEnd(clock)];
    one.#otherEnd = two;
    two.#otherEnd = one;
    return [one, two];
  }

  get writeBufferedBytes(): number {
    return this.#otherEnd.#pendingBytes;
  }

  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
    this.#scheduleDelivery();
  }

  write(bytes: Uint8Array): boolean {
    if (!this.#isClosed) this.#otherEnd.#receiveChunk(bytes);
    // The other end keeps the buffer, so the caller must not reuse it.
    return false;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#scheduleDelivery();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // Otherwise the other end would wait for its write buffer to drain.
    this.#pendingChunks = [];
    this.#pendingBytes = 0;
    this.#scheduleDelivery();
    this.#otherEnd.#isOtherEndClosed = true;
    this.#otherEnd.#scheduleDelivery();
  }

  destroy(): void {
    this.close();
  }

  #receiveChunk(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.#pendingChunks.push(bytes);
    this.#pendingBytes += bytes.length;
    this.#scheduleDelivery();
  }

  /** Delivers after the pending events, as a real socket would. */
  #scheduleDelivery(): void {
    if (this.#isDeliveryScheduled || this.#handler === null) return;
    this.#isDeliveryScheduled = true;
    this.#clock.defer(() => {
      this.#isDeliveryScheduled = false;
      this.#deliver();
    });
  }

  #deliver(): void {
    const handler = this.#handler;
    while (
      handler !== null && !this.#isClosed && !this.#isPaused && this.#pendingChunks.length > 0
    ) {
      const chunk = this.#pendingChunks.shift()!;
      this.#pendingBytes -= chunk.length;
      handler.data(chunk);
    }
    const isOver = this.#isClosed || (this.#isOtherEndClosed && this.#pendingChunks.length === 0);
    if (handler === null || !isOver) return;
    this.#isClosed = true;
    this.#handler = null;
    handler.closed(null);
  }
}
