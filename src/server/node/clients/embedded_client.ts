/**
 * A client of the cluster in the process of a node. It asks its own node without a socket, and goes
 * to the leader over the network where only that one can answer: so it finds what a client from
 * outside finds, with the same outcomes and errors.
 *
 * @module
 */
import { joinAddress } from "../../../base/address.ts";
import { RaftClient } from "../../../client/raft_client.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  Runtime,
} from "../../../base/runtime/runtime.ts";
import type { Address, ClusterId } from "../../../base/types.ts";
import { FrameDecoder } from "../../../core/wire/format/frame.ts";
import { decodeHelloFrame } from "../../../core/wire/messages/hello_codec.ts";
import { ClientService, type ServedNode } from "./client_service.ts";
import { VersionedClient, type VersionedNode } from "./versioned_client.ts";

/** A node as its own client sees it. */
export interface EmbeddingNode extends ServedNode {
  readonly address: Address;
  readonly clusterId: ClusterId | "";
}

/** Creates a client of the cluster of this node; whoever asks for it closes it. */
export function createEmbeddedClient(
  runtime: Runtime,
  node: EmbeddingNode,
  { versioned }: { readonly versioned?: VersionedNode | undefined } = {},
): RaftClient {
  const service = new ClientService(runtime, { node, warn: () => {} });
  const { network } = runtime;
  const inside: Runtime = {
    name: runtime.name,
    version: runtime.version,
    files: runtime.files,
    clock: runtime.clock,
    random: runtime.random,
    network: {
      listen: (options) => network.listen(options),
      connect: (options) =>
        joinAddress(options) === node.address
          ? Promise.resolve(connectInside(runtime.clock, service))
          : network.connect(options),
    },
  };
  const { address, clusterId } = node;
  const options = { runtime: inside, endpoints: [address], nearest: address, clusterId };
  return versioned === undefined
    ? new RaftClient(options)
    : new VersionedClient(options, versioned);
}

/** A connection to a service in this process. */
function connectInside(clock: Clock, service: ClientService): ByteStream {
  const [here, there] = PipeEnd.pair(clock);
  const decoder = new FrameDecoder();
  let handler: ByteStreamHandler | null = null;
  there.start({
    data: (chunk) => {
      if (handler !== null) return handler.data(chunk);
      decoder.push(chunk);
      const frame = decoder.next();
      if (frame === null) return;
      const hello = decodeHelloFrame(frame);
      handler = service.accept({ stream: there, hello, bufferedBytes: decoder.takeRest() });
    },
    closed: (error) => handler?.closed(error),
  });
  return here;
}

/** One end of a connection that never leaves the process: what is written here arrives there. */
class PipeEnd implements ByteStream {
  readonly remoteAddress = "this process";
  readonly #clock: Clock;
  /** Where bytes go. */
  #other: PipeEnd = this;
  #handler: ByteStreamHandler | null = null;
  /** What has arrived and was not taken. */
  #arrived: Uint8Array[] = [];
  #arrivedBytes = 0;
  #isPaused = false;
  #isScheduled = false;
  /** The other end is closed: nothing follows what has arrived. */
  #isEnding = false;
  #isClosed = false;

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  static pair(clock: Clock): [PipeEnd, PipeEnd] {
    const [one, two] = [new PipeEnd(clock), new PipeEnd(clock)];
    one.#other = two;
    two.#other = one;
    return [one, two];
  }

  get writeBufferedBytes(): number {
    return this.#other.#arrivedBytes;
  }

  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
    this.#schedule();
  }

  write(bytes: Uint8Array): boolean {
    if (!this.#isClosed) this.#other.#arrive(bytes);
    // The other end has them now.
    return false;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // Nobody takes it any more: the other end is not to wait until somebody has.
    this.#arrived = [];
    this.#arrivedBytes = 0;
    this.#schedule();
    this.#other.#end();
  }

  destroy(): void {
    this.close();
  }

  #arrive(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.#arrived.push(bytes);
    this.#arrivedBytes += bytes.length;
    this.#schedule();
  }

  #end(): void {
    this.#isEnding = true;
    this.#schedule();
  }

  /** Hands over behind the events that are ready now, as a socket does. */
  #schedule(): void {
    if (this.#isScheduled || this.#handler === null) return;
    this.#isScheduled = true;
    this.#clock.defer(() => {
      this.#isScheduled = false;
      this.#deliver();
    });
  }

  #deliver(): void {
    const handler = this.#handler;
    while (handler !== null && !this.#isClosed && !this.#isPaused && this.#arrived.length > 0) {
      const chunk = this.#arrived.shift()!;
      this.#arrivedBytes -= chunk.length;
      handler.data(chunk);
    }
    const isOver = this.#isClosed || (this.#isEnding && this.#arrived.length === 0);
    if (handler === null || !isOver) return;
    this.#isClosed = true;
    this.#handler = null;
    handler.closed(null);
  }
}
