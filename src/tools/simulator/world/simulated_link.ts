/**
 * A one-way network link from one host to another.
 *
 * Each packet is delayed by the link's latency. While the link is cut, packets are held, which
 * models TCP retransmission. They arrive some time after the link is restored. A packet that TCP
 * does not retransmit (a reset) is lost.
 *
 * Cutting one direction also blocks the acknowledgements for the opposite direction. The sender in
 * that direction notices this because its send buffer fills up.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Prng } from "../prng.ts";
import { drawLatencyMs, type Latency, wholeSteps } from "./latency.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";

/** A packet in transit on a link. */
export interface Packet {
  /** Called when the packet reaches the other host. */
  arrive(): void;
  /**
   * Called if the link is cut when the packet is due. Returns true to retransmit the packet later,
   * or false to drop it.
   */
  hold(): boolean;
}

/** Options for {@linkcode SimulatedLink}. */
export interface SimulatedLinkOptions {
  readonly scheduler: SimulatedScheduler;
  readonly prng: Prng;
  readonly faults: NetworkFaults;
  readonly loopback: boolean;
}

/** A one-way network link between two hosts. */
export class SimulatedLink {
  readonly #options: SimulatedLinkOptions;
  #held: Packet[] = [];
  #cut = false;
  #stalledUntilMs = 0;
  /** Overrides the network's latency for this link. Null means no override. */
  latency: Latency | null = null;
  /**
   * The bandwidth, in bytes per millisecond. A packet waits until earlier packets have been
   * transmitted.
   */
  bytesPerMs = Infinity;
  #busyUntilMs = 0;

  /** Creates a link that is not cut. */
  constructor(options: SimulatedLinkOptions) {
    this.#options = options;
  }

  /** True while the link is cut and delivers no packets. */
  get isCut(): boolean {
    return this.#cut;
  }

  /** Stops delivering packets. Packets that are already in transit are held too. */
  cut(): void {
    assert(!this.#options.loopback, "the link of a host to itself is never cut");
    this.#cut = true;
  }

  /** Restores a cut link. Held packets arrive after a retransmission delay. */
  mend(): void {
    this.#cut = false;
    const held = this.#held;
    this.#held = [];
    for (const packet of held) {
      this.#send(packet, drawLatencyMs(this.#options.prng, this.#options.faults.retransmitLatency));
    }
  }

  /** Delays all packets that are sent during the next `durationMs` until that time has passed. */
  stall(durationMs: number): void {
    assert(durationMs >= 0, () => `durationMs ${durationMs} is not negative`);
    const { nowMs } = this.#options.scheduler;
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, nowMs + durationMs);
  }

  /**
   * Returns a random arrival time for a packet of size `bytes` that is sent now. Assumes that the
   * link is not cut in the meantime.
   */
  drawArrivalMs(bytes = 0): number {
    const { scheduler, prng, faults, loopback } = this.#options;
    const latency = loopback ? faults.loopbackLatency : this.latency ?? faults.latency;
    let leavesMs = Math.max(scheduler.nowMs, this.#stalledUntilMs);
    if (this.bytesPerMs !== Infinity) {
      leavesMs = Math.max(leavesMs, this.#busyUntilMs) + wholeSteps(bytes / this.bytesPerMs);
      this.#busyUntilMs = leavesMs;
    }
    return leavesMs + drawLatencyMs(prng, latency);
  }

  /** Sends a packet. `arrivalMs` must be a result of {@linkcode drawArrivalMs}, or a later time. */
  send(packet: Packet, arrivalMs: number = this.drawArrivalMs()): void {
    const { nowMs } = this.#options.scheduler;
    assert(arrivalMs >= nowMs, () => `arrival at ${arrivalMs} ms is not in the past`);
    this.#send(packet, arrivalMs - nowMs);
  }

  #send(packet: Packet, delayMs: number): void {
    this.#options.scheduler.schedule(() => {
      if (!this.#cut) packet.arrive();
      else if (packet.hold()) this.#held.push(packet);
    }, delayMs);
  }
}

/** One message on a connection, as passed to a {@linkcode FrameFault}. */
export interface ObservedFrame {
  /** The name of the sending host. */
  readonly from: string;
  /** The name of the receiving host. */
  readonly to: string;
  /** The bytes of the frame, including its segment table. Do not modify them. */
  readonly bytes: Uint8Array;
}

/**
 * The fault to apply to one frame of a connection. TCP never drops, duplicates or reorders data.
 * These faults model bugs in the layers above TCP, which Raft must also tolerate.
 */
export type FrameVerdict =
  | { readonly kind: "deliver" }
  | { readonly kind: "drop" }
  | { readonly kind: "duplicate" }
  /** Holds the frame back for `delayMs`, so that frames sent during that time arrive before it. */
  | { readonly kind: "delay"; readonly delayMs: number };

/**
 * Decides which fault to apply to a frame. It is not called for the first frame of a connection,
 * which is the handshake.
 */
export type FrameFault = (frame: ObservedFrame) => FrameVerdict;

/** The latencies and fault settings of a network. You can change the fields during a run. */
export interface NetworkFaults {
  /** The one-way latency between two hosts. */
  latency: Latency;
  /** The one-way latency within a host. */
  loopbackLatency: Latency;
  /** The delay before TCP retransmits held packets after a cut link is restored. */
  retransmitLatency: Latency;
  /** How long TCP retransmits before the connection fails with `ETIMEDOUT`, in milliseconds. */
  retransmitTimeoutMs: number;
  /** How long `close` waits for the other side to close, in milliseconds. */
  lingerMs: number;
  /**
   * The combined size of the kernel send and receive buffers for one direction of a connection, in
   * bytes.
   */
  socketBufferBytes: number;
  /** The probability that a received chunk is split at a random position. */
  splitChance: number;
  /** The probability that several buffered chunks are delivered as one chunk. */
  joinChance: number;
  /** The probability that a data packet resets its connection instead of arriving. */
  resetChance: number;
  /**
   * A hook that injects faults into whole frames, or null. A change affects only new connections.
   */
  frameFault: FrameFault | null;
}

/**
 * Returns the settings of a fast network without faults. Tests enable the faults that they need.
 */
export function calmNetwork(): NetworkFaults {
  return {
    latency: { minMs: 0.25, typicalMs: 0.5, tailChance: 0.01, tailMs: 5 },
    loopbackLatency: { minMs: 0.03125, typicalMs: 0.0625, tailChance: 0, tailMs: 0 },
    retransmitLatency: { minMs: 1, typicalMs: 200, tailChance: 0.1, tailMs: 1000 },
    retransmitTimeoutMs: 900_000,
    lingerMs: 2000,
    socketBufferBytes: 256 * 1024,
    splitChance: 0.05,
    joinChance: 0.5,
    resetChance: 0,
    frameFault: null,
  };
}
