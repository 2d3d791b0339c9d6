/**
 * The wire from one host to another, in one direction.
 *
 * Model: a packet takes as long as the latency says. While the wire is cut, TCP keeps sending it
 * again, so it is held and arrives some time after the wire is mended; what TCP does not send
 * again (a reset) is lost. A cut in one direction also holds back the acknowledgements of the
 * other, which is how a sender learns of it: its buffer fills up.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Prng } from "../prng.ts";
import { drawLatencyMs, type Latency, wholeSteps } from "./latency.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";

/** Something that travels and may be held up. */
export interface Packet {
  /** Called at its arrival on the other side. */
  arrive(): void;
  /** Called when it meets a cut wire; false if it is then lost and not sent again. */
  hold(): boolean;
}

/** What {@linkcode SimulatedLink} is made of. */
export interface SimulatedLinkOptions {
  readonly scheduler: SimulatedScheduler;
  readonly prng: Prng;
  readonly faults: NetworkFaults;
  readonly loopback: boolean;
}

/** One direction between two hosts. */
export class SimulatedLink {
  readonly #options: SimulatedLinkOptions;
  #held: Packet[] = [];
  #cut = false;
  #stalledUntilMs = 0;
  /** Takes the place of the network's latency on this link. */
  latency: Latency | null = null;
  /** How many bytes pass in a millisecond: what comes behind others waits for them. */
  bytesPerMs = Infinity;
  #busyUntilMs = 0;

  /** Creates a whole link. */
  constructor(options: SimulatedLinkOptions) {
    this.#options = options;
  }

  /** Whether nothing passes. */
  get isCut(): boolean {
    return this.#cut;
  }

  /** Lets nothing pass from now on; what is on its way and not yet there is held too. */
  cut(): void {
    assert(!this.#options.loopback, "the link of a host to itself is never cut");
    this.#cut = true;
  }

  /** Lets everything pass again; what was held arrives when TCP sends it again. */
  mend(): void {
    this.#cut = false;
    const held = this.#held;
    this.#held = [];
    for (const packet of held) {
      this.#send(packet, drawLatencyMs(this.#options.prng, this.#options.faults.retransmitLatency));
    }
  }

  /** Delays everything that is sent from now on until `durationMs` have passed. */
  stall(durationMs: number): void {
    assert(durationMs >= 0, () => `durationMs ${durationMs} is not negative`);
    const { nowMs } = this.#options.scheduler;
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, nowMs + durationMs);
  }

  /** When a packet of so many bytes that leaves now arrives, if nothing happens to the wire. */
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

  /** Sends a packet; `arrivalMs` is a draw of {@linkcode drawArrivalMs}, or later. */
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

/** One message on a connection, as {@linkcode FrameFault} sees it. */
export interface ObservedFrame {
  /** The host that sent it. */
  readonly from: string;
  /** The host that shall get it. */
  readonly to: string;
  /** The frame, its segment table included. It must not be changed. */
  readonly bytes: Uint8Array;
}

/**
 * What happens to one whole frame of a connection. TCP does none of this: it stands for a defect
 * in the layers above, and Raft has to survive it as well.
 */
export type FrameVerdict =
  | { readonly kind: "deliver" }
  | { readonly kind: "drop" }
  | { readonly kind: "duplicate" }
  /** The frame overtakes nothing and is overtaken by what is sent in the next `delayMs`. */
  | { readonly kind: "delay"; readonly delayMs: number };

/** Decides over each frame but the first of a connection, which is the hello. */
export type FrameFault = (frame: ObservedFrame) => FrameVerdict;

/** The manners of a network. The fields may be changed in the middle of a run. */
export interface NetworkFaults {
  /** How long bytes travel one way between two hosts. */
  latency: Latency;
  /** How long bytes travel within a host. */
  loopbackLatency: Latency;
  /** How long after a link is mended TCP sends again what was held up. */
  retransmitLatency: Latency;
  /** How long TCP sends again before it gives up with `ETIMEDOUT`. */
  retransmitTimeoutMs: number;
  /** How long `close` waits for the other side. */
  lingerMs: number;
  /** How many bytes the two kernels hold for one direction of a connection. */
  socketBufferBytes: number;
  /** How often a chunk is cut in two at a random place. */
  splitChance: number;
  /** How often chunks that wait are handed over as one. */
  joinChance: number;
  /** How often a packet breaks its connection instead of arriving. */
  resetChance: number;
  /** Decides over whole frames, or null. Connections that exist keep what they had. */
  frameFault: FrameFault | null;
}

/** A fast and faithful network: what it does wrong is switched on by the test. */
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
