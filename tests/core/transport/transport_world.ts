/** Simulated machines, and raw connections that tests read and write directly. */
import type { ByteStream } from "../../../src/base/runtime/runtime.ts";
import {
  type SimulatedRuntime,
  SimulatedWorld,
} from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { FrameDecoder } from "../../../src/wire/format/frame.ts";
import type { Handshake, Hello, HelloReply } from "../../../src/wire/messages/hello.ts";
import {
  decodePeerFrame,
  encodePeerMessage,
  type PeerFrame,
} from "../../../src/core/transport/peer_codec.ts";
import type { Keepalive } from "../../../src/core/transport/peer_hot_codec.ts";
import { drain } from "../../kit/microtask_drain.ts";
import { plainHello, plainReply } from "../../kit/plain_messages.ts";
import type { Message } from "../../../src/core/consensus/messages.ts";
import { pass, settle, until, type Wait } from "../../kit/waiting.ts";

export const PORT = 7238;

const CLUSTER_ID = "0123456789abcdef0123456789abcdef";

/** The instance id of a node's data directory. */
export function instanceOf(nodeId: number): string {
  return nodeId.toString(16).padStart(32, "a");
}

export function helloFrom(from: number, to: number): Hello {
  return {
    ...plainHello,
    role: "peer",
    clusterId: CLUSTER_ID,
    clusterName: "blue",
    nodeId: from,
    instanceId: instanceOf(from),
    address: `node-${from}:${PORT}`,
    targetNodeId: to,
  };
}

export function replyOf(nodeId: number, refusal: HelloReply["refusal"] = "none"): HelloReply {
  return {
    ...plainReply,
    refusal,
    reason: refusal === "none" ? "" : "not here",
    protocol: refusal === "none" ? plainReply.protocol : 0,
    clusterId: CLUSTER_ID,
    clusterName: "blue",
    nodeId,
    instanceId: instanceOf(nodeId),
    address: `node-${nodeId}:${PORT}`,
    version: "1.2.3",
  };
}

export function replyBytes(reply: HelloReply): Uint8Array {
  return encodePeerMessage({ type: "helloReply", reply });
}

/** A small message that tests identify by its `readId`. */
export function readRequest(readId: number): Message {
  return { type: "readIndexRequest", term: 1, readId };
}

export class TransportWorld {
  readonly world: SimulatedWorld;

  constructor(seed: number | string) {
    this.world = new SimulatedWorld({ seed, drain });
  }

  /** Virtual milliseconds since the start. */
  get nowMs(): number {
    return this.world.scheduler.nowMs;
  }

  /** Adds the machine `node-N` and starts a process on it. */
  boot(nodeId: number): SimulatedRuntime {
    return this.world.addMachine(`node-${nodeId}`).boot();
  }

  /** Runs the simulation until `condition` holds. Fails if that takes more than `withinMs`. */
  async until(condition: () => boolean, wait: Wait = {}): Promise<void> {
    if (!condition()) await until(this.world, condition, wait);
  }

  /** Runs the simulation for a fixed time. */
  async pass(durationMs: number): Promise<void> {
    await pass(this.world, durationMs);
  }

  /** Runs the simulation until `promise` settles. */
  async settle<Result>(promise: Promise<Result>): Promise<Result> {
    return await settle(this.world, promise);
  }
}

/** One end of a connection, controlled by the test. */
export class RawEnd {
  readonly stream: ByteStream;
  readonly received: (PeerFrame | Handshake | Keepalive)[] = [];
  receivedBytes = 0;
  isClosed = false;
  expectsFrames = true;
  readonly #decoder = new FrameDecoder();

  constructor(stream: ByteStream) {
    this.stream = stream;
    stream.start({
      data: (chunk) => {
        this.receivedBytes += chunk.length;
        if (!this.expectsFrames) return;
        this.#decoder.push(chunk);
        for (let frame = this.#decoder.next(); frame !== null; frame = this.#decoder.next()) {
          this.received.push(decodePeerFrame(frame));
        }
      },
      closed: () => void (this.isClosed = true),
    });
  }

  get types(): string[] {
    return this.received.map(({ type }) => type);
  }

  write(bytes: Uint8Array): void {
    this.stream.write(bytes);
  }
}

/** Opens a raw connection, without a handshake. */
export async function dial(runtime: SimulatedRuntime, host: string): Promise<RawEnd> {
  return new RawEnd(await runtime.network.connect({ host, port: PORT, timeoutMs: 10_000 }));
}

/** Records the accepted connections in order, and calls `onAccept` with each. */
export class RawListener {
  readonly ends: RawEnd[] = [];
  /** The time at which each connection was accepted. */
  readonly dialedAtMs: number[] = [];
  close: () => Promise<void> = () => Promise.resolve();

  get last(): RawEnd {
    return this.ends[this.ends.length - 1]!;
  }

  async listen(
    world: TransportWorld,
    runtime: SimulatedRuntime,
    onAccept: (end: RawEnd) => void = () => {},
  ): Promise<void> {
    const listener = await runtime.network.listen({
      host: "0.0.0.0",
      port: PORT,
      onConnection: (stream) => {
        const end = new RawEnd(stream);
        this.ends.push(end);
        this.dialedAtMs.push(world.nowMs);
        onAccept(end);
      },
    });
    this.close = () => listener.close();
  }
}
