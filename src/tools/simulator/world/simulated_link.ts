/**
 * A one-way network link from one host to another.
 *
 * While the link is cut, packets are held, which models TCP retransmission. A reset is not
 * retransmitted, so it is lost. Cutting one direction also blocks the acknowledgements for the
 * opposite direction, whose send buffer then fills up.
 */
import { assert } from "../../../base/assert.ts";
import type { Prng } from "../prng.ts";
import { ceilToTimeStep, drawLatencyMs, type Latency } from "./latency.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";

export interface Packet {
  /** Called when the packet reaches the other host. */
  arrive(): void;
  /**
   * Called if the link is cut. Returns true to retransmit the packet later, or false to drop it.
   */
  hold(): boolean;
}

export interface SimulatedLinkOptions {
  readonly scheduler: SimulatedScheduler;
  readonly prng: Prng;
  readonly faults: NetworkFaults;
  readonly loopback: boolean;
}

export class SimulatedLink {
  readonly #options: SimulatedLinkOptions;
  #heldPackets: Packet[] = [];
  #isCut = false;
  #stalledUntilMs = 0;
  /** Overrides the network's latency for this link. */
  latency: Latency | null = null;
  /** The bandwidth. A packet waits until earlier packets have been transmitted. */
  bytesPerMs = Infinity;
  #busyUntilMs = 0;

  constructor(options: SimulatedLinkOptions) {
    this.#options = options;
  }

  get isCut(): boolean {
    return this.#isCut;
  }

  /** Packets that are already in transit are held too. */
  cut(): void {
    assert(!this.#options.loopback, "cannot cut a loopback link");
    this.#isCut = true;
  }

  /** Restores a cut link. Held packets arrive after a retransmission delay. */
  mend(): void {
    this.#isCut = false;
    const held = this.#heldPackets;
    this.#heldPackets = [];
    for (const packet of held) {
      this.#send(packet, drawLatencyMs(this.#options.prng, this.#options.faults.retransmitLatency));
    }
  }

  /** Holds new packets until `durationMs` has passed. */
  stall(durationMs: number): void {
    assert(durationMs >= 0, () => `durationMs ${durationMs} is negative`);
    const { nowMs } = this.#options.scheduler;
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, nowMs + durationMs);
  }

  /** Returns a random arrival time for a packet that is sent now. */
  drawArrivalMs(bytes = 0): number {
    const { scheduler, prng, faults, loopback } = this.#options;
    const latency = loopback ? faults.loopbackLatency : this.latency ?? faults.latency;
    let leavesMs = Math.max(scheduler.nowMs, this.#stalledUntilMs);
    if (this.bytesPerMs !== Infinity) {
      leavesMs = Math.max(leavesMs, this.#busyUntilMs) + ceilToTimeStep(bytes / this.bytesPerMs);
      this.#busyUntilMs = leavesMs;
    }
    return leavesMs + drawLatencyMs(prng, latency);
  }

  /** `arrivalMs` must be a result of {@linkcode drawArrivalMs}, or a later time. */
  send(packet: Packet, arrivalMs: number = this.drawArrivalMs()): void {
    const { nowMs } = this.#options.scheduler;
    assert(arrivalMs >= nowMs, () => `arrival at ${arrivalMs} ms is in the past`);
    this.#send(packet, arrivalMs - nowMs);
  }

  #send(packet: Packet, delayMs: number): void {
    this.#options.scheduler.schedule(() => {
      if (!this.#isCut) packet.arrive();
      else if (packet.hold()) this.#heldPackets.push(packet);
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
 * The fault to apply to one frame. TCP never drops, duplicates or reorders data, so these faults
 * model bugs in the layers above it.
 */
export type FrameVerdict =
  | { readonly kind: "deliver" }
  | { readonly kind: "drop" }
  | { readonly kind: "duplicate" }
  /** Later frames can overtake the delayed frame. */
  | { readonly kind: "delay"; readonly delayMs: number };

/** Chooses the fault for each frame of a connection, except for the handshake. */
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
  /** The combined size of the kernel send and receive buffers for one direction. */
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

export function healthyNetwork(): NetworkFaults {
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
