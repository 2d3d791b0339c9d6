/**
 * One side of a simulated TCP connection.
 *
 * Written bytes go into the kernel buffer until it is full, and the rest is queued in the process.
 * Reading frees buffer space at the sender. Chunk boundaries are unrelated to the writes. A stream
 * either delivers every byte in order or fails. It ends as on the real runtimes:
 *
 * - `close` sends the queued bytes and then a FIN. It discards incoming data until the peer's FIN
 *   arrives or the linger timeout expires.
 * - A side that receives a FIN ends immediately, but still sends its queued bytes and a FIN.
 * - `destroy` and a killed process send a FIN, or an RST if there is unread data. An RST discards
 *   the data that the peer has not read yet.
 * - After a power loss, nothing is sent. The peer notices only after it writes: it receives an RST
 *   if the host is up again, or fails with ETIMEDOUT.
 */
import { assert } from "../../../base/assert.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  NetworkError,
  type PeerCertificate,
} from "../../../base/runtime/runtime.ts";
import type { Prng } from "../prng.ts";
import { FrameSplitter } from "./frame_splitter.ts";
import { drawLatencyMs } from "./latency.ts";
import type { FrameFault, NetworkFaults, Packet, SimulatedLink } from "./simulated_link.ts";
import type { CrashKind, SimulatedProcess } from "./simulated_process.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";

const READ_BYTES_MAX = 64 * 1024;

const PROBE_FIRST_MS = 200;

const PROBE_MAX_MS = 30_000;

type Segment = { readonly kind: "bytes"; readonly bytes: Uint8Array } | {
  readonly kind: "fin" | "reset";
};

/** Writes up to this size are copied immediately, like a write that fits into the kernel buffer. */
const COPIED_BYTES_MAX = 4 * 1024;

export interface SimulatedStreamOptions {
  readonly scheduler: SimulatedScheduler;
  readonly owner: SimulatedProcess;
  readonly prng: Prng;
  readonly faults: NetworkFaults;
  readonly host: { readonly name: string; readonly up: boolean };
  readonly link: SimulatedLink;
  readonly remoteAddress: string;
  readonly remoteHost: string;
}

export class SimulatedStream implements ByteStream {
  readonly remoteAddress: string;
  certificate: PeerCertificate | null = null;
  readonly #options: SimulatedStreamOptions;
  #peer: SimulatedStream | null = null;
  #handler: ByteStreamHandler | null = null;
  /** A closed side sends and receives nothing. */
  #closed = false;
  /** True after `close` or `destroy`. The handler gets no more data. */
  #closing = false;
  /** The argument for the handler's `closed` callback. Null until the connection ends. */
  #closeResult: { readonly error: Error | null } | null = null;
  /** True after a reset in the network. */
  #wasReset = false;
  /** True after the network silently dropped the connection. */
  #isBlackholed = false;

  // State for sending. `#outstandingBytes` were sent, but the peer has not read them yet.
  #sendQueue: Uint8Array[] = [];
  #sendQueueBytes = 0;
  #outstandingBytes = 0;
  #segmentsInFlight: Segment[] = [];
  #lastArrivalMs = 0;
  #finWanted = false;
  #finSent = false;
  /** True if the peer has closed. This side finishes as soon as it has sent its own FIN. */
  #peerClosed = false;
  #heldSinceMs: number | null = null;
  #unackedSinceMs: number | null = null;
  readonly #splitter: FrameSplitter | null;
  readonly #frameFault: FrameFault | null;
  #frameCount = 0;
  /**
   * True if this side has ever sent a writer's buffer without copying it. The peer must then copy
   * chunks before delivery.
   */
  #hasSentUncopiedBuffer = false;
  readonly #packet: Packet = {
    arrive: () => this.#deliverNextSegment(),
    hold: () => this.#holdNextSegment(),
  };

  // State for receiving.
  #receiveQueue: Uint8Array[] = [];
  #finReceived = false;
  #readPaused = false;
  #isDeliveryScheduled = false;
  readonly #deliveryCallback = (): void => this.#deliverChunk();

  constructor(options: SimulatedStreamOptions) {
    this.#options = options;
    this.remoteAddress = options.remoteAddress;
    this.#frameFault = options.faults.frameFault;
    this.#splitter = this.#frameFault === null ? null : new FrameSplitter();
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get hostName(): string {
    return this.#options.host.name;
  }

  get owner(): SimulatedProcess {
    return this.#options.owner;
  }

  /** The number of written bytes that are not in the kernel buffer yet. */
  get writeBufferedBytes(): number {
    return this.#sendQueueBytes + (this.#splitter?.pendingBytes ?? 0);
  }

  pairWith(peer: SimulatedStream): void {
    assert(peer !== this, "a stream was connected to itself");
    assert(this.#peer === null, "the stream is already connected");
    this.#peer = peer;
  }

  start(handler: ByteStreamHandler): void {
    assert(this.#handler === null, "start was called twice");
    this.#handler = handler;
    if (this.#closeResult === null) this.#scheduleDelivery(0);
    else this.#notifyClosed();
  }

  /** Returns true if the caller may reuse the buffer immediately. */
  write(bytes: Uint8Array): boolean {
    if (this.#closed || this.#finWanted || !this.#options.owner.alive) return true;
    const isCopied = bytes.length <= COPIED_BYTES_MAX;
    const sent = isCopied ? bytes.slice() : bytes;
    this.#hasSentUncopiedBuffer ||= !isCopied;
    if (this.#splitter === null) this.#enqueue(sent);
    else {
      for (const { bytes: part, isFrame } of this.#splitter.push(sent)) {
        if (isFrame) this.#writeFrame(part);
        else this.#enqueue(part);
      }
    }
    return isCopied;
  }

  pause(): void {
    this.#readPaused = true;
  }

  resume(): void {
    this.#readPaused = false;
    this.#scheduleDelivery(0);
  }

  close(): void {
    if (this.#closed || this.#closing || !this.#options.owner.alive) return;
    this.#closing = true;
    this.#finWanted = true;
    this.#drainSendQueue();
    if (!this.#closed) this.#startLingerTimer();
    this.#scheduleDelivery(0);
  }

  /** Unsent bytes are lost. */
  destroy(): void {
    if (this.#closed || !this.#options.owner.alive) return;
    this.#closing = true;
    this.#sendFinOrRst();
    this.#finishClose(null);
  }

  failWithCode(code: string): void {
    if (this.#closed) return;
    const message = `Connection with "${this.remoteAddress}" broke: ${code}`;
    this.#finishClose(new NetworkError(code, message));
  }

  /**
   * Simulates a reset in the network. This side fails after `delayMs`, or on its next write if
   * `delayMs` is null.
   */
  injectReset(delayMs: number | null): void {
    this.#wasReset = true;
    this.#segmentsInFlight = [];
    if (delayMs === null) return;
    this.#options.scheduler.schedule(() => this.failWithCode("ECONNRESET"), delayMs);
  }

  /**
   * Silently drops all packets to this side. The peer notices when its retransmissions time out.
   */
  blackhole(): void {
    this.#isBlackholed = true;
    (this.#peer as SimulatedStream).#segmentsInFlight = [];
  }

  crash(kind: CrashKind): void {
    assert(!this.#options.owner.alive, "the process is still alive");
    if (this.#closed) return;
    if (kind === "kill") this.#sendFinOrRst();
    this.#closeAndDropBuffers();
  }

  #writeFrame(frame: Uint8Array): void {
    const faulty = this.#frameCount > 0;
    this.#frameCount++;
    if (!faulty || this.#frameFault === null) return this.#enqueue(frame);
    const { host, remoteHost, scheduler } = this.#options;
    const verdict = this.#frameFault({ from: host.name, to: remoteHost, bytes: frame });
    if (verdict.kind === "drop") return;
    if (verdict.kind === "delay") {
      scheduler.schedule(() => {
        if (!this.#closed && !this.#finWanted) this.#enqueue(frame);
      }, verdict.delayMs);
      return;
    }
    this.#enqueue(frame);
    if (verdict.kind === "duplicate") this.#enqueue(frame.slice());
  }

  #enqueue(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    const space = this.#options.faults.socketBufferBytes - this.#outstandingBytes;
    if (this.#sendQueue.length === 0 && bytes.length <= space) return this.#send(bytes);
    this.#sendQueue.push(bytes);
    this.#sendQueueBytes += bytes.length;
    this.#drainSendQueue();
  }

  #drainSendQueue(): void {
    if (this.#closed) return;
    let space = this.#options.faults.socketBufferBytes - this.#outstandingBytes;
    let taken = 0;
    for (; taken < this.#sendQueue.length && space > 0; taken++) {
      const bytes = this.#sendQueue[taken] as Uint8Array;
      const part = bytes.length <= space ? bytes : bytes.subarray(0, space);
      this.#send(part);
      this.#sendQueueBytes -= part.length;
      space -= part.length;
      if (part === bytes) continue;
      this.#sendQueue[taken] = bytes.subarray(part.length);
      break;
    }
    this.#sendQueue.splice(0, taken);
    assert(this.#sendQueueBytes >= 0, () => `waitingBytes ${this.#sendQueueBytes} is negative`);
    if (this.#sendQueue.length === 0 && this.#finWanted && !this.#finSent) this.#sendFin();
  }

  #send(bytes: Uint8Array): void {
    this.#transmit({ kind: "bytes", bytes });
    this.#outstandingBytes += bytes.length;
  }

  #sendFin(): void {
    this.#finSent = true;
    this.#transmit({ kind: "fin" });
    if (this.#peerClosed) this.#finishClose(null);
  }

  /** Limits the time for sending the queued bytes and receiving the peer's FIN. */
  #startLingerTimer(): void {
    const { owner, faults } = this.#options;
    owner.schedule(() => {
      if (this.#closed) return;
      if (!this.#finSent) this.#sendFinOrRst();
      this.#finishClose(null);
    }, faults.lingerMs);
  }

  #transmit(segment: Segment): void {
    const link = this.#options.link;
    const bytes = segment.kind === "bytes" ? segment.bytes.length : 0;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, link.drawArrivalMs(bytes));
    this.#segmentsInFlight.push(segment);
    link.send(this.#packet, this.#lastArrivalMs);
  }

  /** Arrival events are not tied to a specific packet, so the packets stay in order. */
  #deliverNextSegment(): void {
    const segment = this.#segmentsInFlight.shift();
    this.#heldSinceMs = null;
    if (segment === undefined) return;
    const { prng, faults, link } = this.#options;
    const peer = this.#peer as SimulatedStream;
    const mayBreak = segment.kind === "bytes" && faults.resetChance > 0;
    if (!mayBreak || !prng.chance(faults.resetChance)) return peer.#receive(segment);
    this.injectReset(drawLatencyMs(prng, link.latency ?? faults.latency));
    peer.injectReset(0);
  }

  #holdNextSegment(): boolean {
    if (this.#segmentsInFlight[0]?.kind === "reset") {
      this.#segmentsInFlight.shift();
      return false;
    }
    this.#startHoldTimer();
    return true;
  }

  #startHoldTimer(): void {
    if (this.#heldSinceMs !== null || this.#closed) return;
    const { scheduler, faults } = this.#options;
    const sinceMs = scheduler.nowMs;
    this.#heldSinceMs = sinceMs;
    scheduler.schedule(() => {
      if (this.#heldSinceMs === sinceMs) this.failWithCode("ETIMEDOUT");
    }, faults.retransmitTimeoutMs);
  }

  #receive(segment: Segment): void {
    const peer = this.#peer as SimulatedStream;
    if (this.#isBlackholed) return peer.#startRetransmitTimeout();
    if (this.#closed) {
      if (segment.kind !== "bytes") return;
      if (this.#options.host.up) this.#sendRst();
      else peer.#startRetransmitting();
      return;
    }
    if (this.#wasReset) return;
    if (segment.kind === "bytes") this.#receiveQueue.push(segment.bytes);
    else if (segment.kind === "fin") this.#finReceived = true;
    else return this.failWithCode("ECONNRESET");
    if (this.#isDeliveryScheduled) return;
    this.#isDeliveryScheduled = true;
    this.#options.owner.deliver(this.#deliveryCallback);
  }

  #sendRst(): void {
    const peer = this.#peer as SimulatedStream;
    this.#options.link.send({ arrive: () => peer.failWithCode("ECONNRESET"), hold: () => false });
  }

  /** Starts the retransmission timeout after the network silently dropped data from this side. */
  #startRetransmitTimeout(): void {
    if (this.#unackedSinceMs !== null || this.#closed) return;
    const { scheduler, faults } = this.#options;
    this.#unackedSinceMs = scheduler.nowMs;
    scheduler.schedule(() => this.failWithCode("ETIMEDOUT"), faults.retransmitTimeoutMs);
  }

  /** Retransmits to a powered-off host until it is back or the timeout expires. */
  #startRetransmitting(): void {
    if (this.#unackedSinceMs !== null || this.#closed) return;
    this.#unackedSinceMs = this.#options.scheduler.nowMs;
    this.#scheduleRetransmit(PROBE_FIRST_MS);
  }

  #scheduleRetransmit(delayMs: number): void {
    const { scheduler, faults, link } = this.#options;
    const peer = this.#peer as SimulatedStream;
    scheduler.schedule(() => {
      if (this.#closed) return;
      const waitedMs = scheduler.nowMs - (this.#unackedSinceMs ?? 0);
      if (waitedMs >= faults.retransmitTimeoutMs) return this.failWithCode("ETIMEDOUT");
      if (!link.isCut && peer.#options.host.up) peer.#sendRst();
      this.#scheduleRetransmit(Math.min(2 * delayMs, PROBE_MAX_MS));
    }, delayMs);
  }

  #scheduleDelivery(delayMs: number): void {
    if (this.#isDeliveryScheduled || this.#closed) return;
    this.#isDeliveryScheduled = true;
    this.#options.owner.schedule(this.#deliveryCallback, delayMs);
  }

  /** Delivers one chunk per event, as a real event loop does. */
  #deliverChunk(): void {
    this.#isDeliveryScheduled = false;
    if (this.#closed) return;
    if (this.#closing) return this.#discardReceived();
    if (this.#handler === null || this.#readPaused || this.#closeResult !== null) return;
    if (this.#receiveQueue.length === 0) {
      if (this.#finReceived) this.#onPeerFin();
      return;
    }
    const chunk = this.#takeChunk();
    assert(chunk.length > 0, "the chunk is empty");
    this.#sendWindowUpdate(chunk.length);
    if (this.#receiveQueue.length > 0 || this.#finReceived) {
      this.#scheduleDelivery(
        drawLatencyMs(this.#options.prng, this.#options.faults.loopbackLatency),
      );
    }
    this.#handler.data(chunk);
  }

  /** Chunk boundaries are random, and the reader owns the returned buffer. */
  #takeChunk(): Uint8Array {
    const { prng, faults } = this.#options;
    const first = this.#receiveQueue[0] as Uint8Array;
    let length = Math.min(first.length, READ_BYTES_MAX);
    if (this.#receiveQueue.length > 1 && prng.chance(faults.joinChance)) {
      length = 0;
      for (const bytes of this.#receiveQueue) length += bytes.length;
      length = Math.min(length, READ_BYTES_MAX);
    }
    if (length > 1 && prng.chance(faults.splitChance)) length = prng.range(1, length - 1);
    if (length === first.length) {
      this.#receiveQueue.shift();
      return (this.#peer as SimulatedStream).#hasSentUncopiedBuffer ? first.slice() : first;
    }
    const chunk = new Uint8Array(length);
    let filled = 0;
    while (filled < length) {
      const bytes = this.#receiveQueue[0] as Uint8Array;
      const part = bytes.subarray(0, length - filled);
      chunk.set(part, filled);
      filled += part.length;
      if (part.length === bytes.length) this.#receiveQueue.shift();
      else this.#receiveQueue[0] = bytes.subarray(part.length);
    }
    return chunk;
  }

  /**
   * Models a TCP window update. A packet is simulated only if the sender has queued data or the
   * link is cut.
   */
  #sendWindowUpdate(bytes: number): void {
    const peer = this.#peer as SimulatedStream;
    const link = this.#options.link;
    if (!link.isCut && peer.#sendQueue.length === 0) {
      peer.#outstandingBytes -= bytes;
      return;
    }
    link.send({
      arrive: () => {
        peer.#outstandingBytes -= bytes;
        peer.#heldSinceMs = null;
        peer.#drainSendQueue();
      },
      hold: () => {
        peer.#startHoldTimer();
        return true;
      },
    });
  }

  /** Discards incoming data after `close`, so that the peer can reach its FIN. */
  #discardReceived(): void {
    for (const bytes of this.#receiveQueue) this.#sendWindowUpdate(bytes.length);
    this.#receiveQueue = [];
    if (!this.#finReceived) return;
    if (this.#finSent) this.#finishClose(null);
    else this.#peerClosed = true;
  }

  /** Reports the close to the handler before sending the queued bytes and a FIN. */
  #onPeerFin(): void {
    this.#finWanted = true;
    this.#peerClosed = true;
    this.#setCloseResult(null);
    this.#drainSendQueue();
    if (!this.#closed) this.#startLingerTimer();
  }

  #sendFinOrRst(): void {
    const isReset = this.#receiveQueue.length > 0 || this.#sendQueue.length > 0 ||
      this.#options.prng.chance(0.25);
    this.#transmit({ kind: isReset || this.#finSent ? "reset" : "fin" });
  }

  #closeAndDropBuffers(): void {
    this.#closed = true;
    this.#sendQueue = [];
    this.#sendQueueBytes = 0;
    this.#receiveQueue = [];
  }

  #finishClose(error: Error | null): void {
    if (this.#closed) return;
    this.#closeAndDropBuffers();
    this.#setCloseResult(error);
  }

  #setCloseResult(error: Error | null): void {
    if (this.#closeResult !== null) return;
    this.#closeResult = { error: this.#closing ? null : error };
    if (this.#handler !== null) this.#notifyClosed();
  }

  #notifyClosed(): void {
    const handler = this.#handler;
    const end = this.#closeResult;
    assert(handler !== null && end !== null, "the stream has no handler, or has not ended");
    this.#options.owner.schedule(() => handler.closed(end.error), 0);
  }
}
