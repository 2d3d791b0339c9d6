/**
 * One connection that this node dials to a peer: the dial, the hello, what is sent on it, and
 * whether it still stands.
 *
 * A connection may die without a word: a firewall forgets it, or the other machine loses its power
 * and comes back elsewhere. What the peer says on connections that it dialed proves nothing of this
 * one. So from protocol version 3 on the peer gives signs of life on it, which say how much has
 * come in there; the connection counts as dead where they stay out, or tell that nothing arrives of
 * what is sent. An older peer says nothing here: there it is taken for dead where something that is
 * answered was sent, and the peer is heard on no connection.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { DeniedError, ProtocolError } from "../../base/errors.ts";
import { HELLO_TIMEOUT_MS, WRITE_BUFFER_BYTES_MAX } from "../../base/limits.ts";
import type { ByteStream, Runtime } from "../../base/runtime/runtime.ts";
import { ByteBuilder } from "../wire/format/byte_builder.ts";
import type { FrameDecoder } from "../wire/format/frame.ts";
import {
  type Hello,
  type HelloRefusal,
  type HelloReply,
  SIGN_OF_LIFE_PROTOCOL,
} from "../wire/messages/hello.ts";
import {
  decodePeerFrame,
  encodePeerMessage,
  type PeerWord,
  writePeerMessage,
} from "../wire/messages/peer_codec.ts";
import { encodeAppendEntries, type SignOfLife } from "../wire/messages/peer_hot_codec.ts";
import { type AnsweredConnection, Dial } from "./dial.ts";
import { SendWindow } from "./send_window.ts";
import type { PeerAddress, PeerCounts } from "./transport.ts";

/** The peer has refused the hello. */
export class HelloRefusedError extends DeniedError {
  /** Why, for programs. */
  readonly refusal: HelloRefusal;

  /** Creates the error with the reason that the peer gave. */
  constructor({ refusal, reason }: HelloReply) {
    super(reason);
    this.refusal = refusal;
  }
}

/** Records from this size on are not copied into the buffer of a turn. */
const LARGE_RECORDS_BYTES = 64 * 1024;

/** How many signs of life in a row may stay out. */
const SIGNS_MISSED_MAX = 4;

/** Over how long the rate of a connection is measured at least, in milliseconds. */
const RATE_MS_MIN = 50;

/** Hears of what becomes of a connection. */
export interface PeerConnectionOwner {
  /** The peer is reached: the hello to say, as it is now. */
  connectionReached(connection: PeerConnection): Hello;
  /**
   * The peer accepts, or refuses, and the connection ends. Throws where it is not who it should be:
   * the connection is closed.
   */
  connectionAnswered(connection: PeerConnection, reply: HelloReply): void;
  /** Something went wrong, for the log; the connection ends, if it has not. */
  connectionFailed(connection: PeerConnection, error: Error): void;
  /** It is over, or never came about: called once, unless it was closed from this side. */
  connectionEnded(connection: PeerConnection): void;
}

/** What a connection works with. */
export interface PeerConnectionOptions {
  readonly runtime: Runtime;
  readonly peer: PeerAddress;
  readonly owner: PeerConnectionOwner;
  readonly counts: PeerCounts;
  /**
   * Holds back what would be under way for longer, in milliseconds, the way itself not counted; for
   * a connection whose peer gives signs. Nothing is held back unless given.
   */
  readonly delayMsMax?: number;
}

/** A connection; it is dialed as soon as it is created, and once. */
export class PeerConnection {
  readonly #options: PeerConnectionOptions;
  readonly #dialedAtMs: number;
  readonly #dial: Dial;
  /** Once the hello was answered. */
  #stream: ByteStream | null = null;
  /** When the hello was accepted, or null. */
  #acceptedAtMs: number | null = null;
  /** Whether it is over, or was given up. */
  #isOver = false;
  /** The small frames at the end of this turn's queue, joined: a flush costs one system call. */
  readonly #builder = new ByteBuilder();
  /** What comes before them. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** What was written behind the hello, and what the peer has told to have received of it. */
  #sentBytes = 0;
  #receivedBytes = 0;
  /** What the peer had received when the rate was measured last, and when that was. */
  #ratedBytes = 0;
  #ratedAtMs = 0;
  #bytesPerMs = 0;
  #window: SendWindow | null = null;
  /** Whether the peer gives signs of life here; how soon the next one comes, at the latest. */
  #givesSigns = false;
  #signIntervalMs = 0;
  /** Something that is answered was queued since the last write. */
  #isAnswerDue = false;
  /** Since when there is a reason to doubt that the connection stands; null for none. */
  #doubtedSinceMs: number | null = null;

  /** Starts to dial. */
  constructor(options: PeerConnectionOptions) {
    this.#options = options;
    const { runtime, peer, owner } = options;
    this.#dialedAtMs = runtime.clock.nowMs();
    this.#dial = new Dial(runtime, {
      address: peer.address,
      timeoutMs: HELLO_TIMEOUT_MS,
      answerTimeoutMs: HELLO_TIMEOUT_MS,
      greeting: () => {
        if (this.#isOver) return null;
        return encodePeerMessage({ type: "hello", hello: owner.connectionReached(this) });
      },
    });
    const { answered } = this.#dial;
    answered.then((connection) => this.#takeOver(connection), (error) => this.#closed(error));
  }

  /** Whether the peer has accepted it, and what is sent now goes out. */
  get isStanding(): boolean {
    return this.#acceptedAtMs !== null && !this.#isOver;
  }

  /** Whether the machine of the peer was reached: the hello is under way, or was answered. */
  get isReached(): boolean {
    return this.#dial.reachedAtMs !== null;
  }

  /** Whether the peer has ever accepted it. */
  get wasAccepted(): boolean {
    return this.#acceptedAtMs !== null;
  }

  /** Milliseconds since it was dialed. */
  get ageMs(): number {
    return this.#options.runtime.clock.nowMs() - this.#dialedAtMs;
  }

  /** Milliseconds since the peer accepted it; 0 where it did not. */
  get standingMs(): number {
    return this.#acceptedAtMs === null
      ? 0
      : this.#options.runtime.clock.nowMs() - this.#acceptedAtMs;
  }

  /** Whether the peer says on this connection what it has received. */
  get givesSigns(): boolean {
    return this.#givesSigns;
  }

  /** What was sent or queued and the peer has not told to have received, in bytes. */
  get unreceivedBytes(): number {
    return this.#sentBytes + this.#queuedBytes + this.#builder.length - this.#receivedBytes;
  }

  /** How much the peer has received in a millisecond lately, by its signs of life. */
  get bytesPerMs(): number {
    return this.#bytesPerMs;
  }

  /** Queues a message; dropped where the connection does not stand. */
  send(message: PeerWord, records: readonly Uint8Array[]): void {
    if (!this.isStanding) return;
    // A peer that is silent after a hash or a notice may be well.
    const isNotice = message.type === "appendEntriesRequest" && message.isNotice;
    if (message.type !== "stateHash" && message.type !== "stuck" && !isNotice) {
      this.#isAnswerDue = true;
    }
    let bytes = 0;
    for (const piece of records) bytes += piece.length;
    if (message.type !== "appendEntriesRequest" || bytes < LARGE_RECORDS_BYTES) {
      writePeerMessage(this.#builder, message, records);
      return;
    }
    if (this.#builder.length > 0) this.#enqueue(this.#builder.take());
    for (const part of encodeAppendEntries({ message, records })) this.#enqueue(part);
  }

  /** Writes what was queued. */
  flush(): void {
    const builder = this.#builder;
    if (this.#queue.length === 0 && builder.length === 0) return;
    if (this.#window !== null) return this.#sendWindow(this.#window);
    const queue = this.#queue;
    this.#queue = [];
    const bytes = this.#queuedBytes + builder.length;
    this.#sentBytes += bytes;
    this.#options.counts.sentBytes += bytes;
    this.#queuedBytes = 0;
    const stream = this.#stream;
    assert(stream !== null, "what is queued has a stream to go to");
    if (this.#isAnswerDue && !this.#givesSigns) {
      this.#doubtedSinceMs ??= this.#options.runtime.clock.nowMs();
    }
    this.#isAnswerDue = false;
    for (const piece of queue) stream.write(piece);
    if (builder.length > 0) builder.sendTo(stream);
    this.#checkWaiting(stream.writeBufferedBytes);
  }

  /** The peer was heard on another connection: where it gives signs, that says nothing of this. */
  heardElsewhere(): void {
    if (this.#givesSigns) return;
    this.#doubtedSinceMs = null;
  }

  /** Gives the connection up where it was doubted for `silenceMs`: it may be half open. */
  checkSilence(silenceMs: number): void {
    const sinceMs = this.#doubtedSinceMs;
    if (sinceMs === null || !this.isStanding) return;
    const silentMs = this.#options.runtime.clock.nowMs() - sinceMs;
    // The peer may have longer timeouts than this node.
    if (silentMs < Math.max(silenceMs, SIGNS_MISSED_MAX * this.#signIntervalMs)) return;
    const { id } = this.#options.peer;
    this.fail(
      new Error(
        `Peer ${id} unresponsive for ${Math.round(silentMs)} ms, reconnecting`,
      ),
    );
  }

  /** Ends the connection for a reason, of which the owner hears, as of the end. */
  fail(error: Error): void {
    this.#options.owner.connectionFailed(this, error);
    this.#stream?.destroy();
  }

  /** Nothing was sent for a while. */
  rested(): void {
    this.#window?.reset();
  }

  /** Sends what was written, and closes; the owner hears nothing more. */
  close(): void {
    this.#isOver = true;
    this.#dial.abandon("close");
  }

  /** Closes at once; the owner hears nothing more. */
  abandon(): void {
    this.#isOver = true;
    this.#dial.abandon();
  }

  #takeOver({ stream, reply, decoder, handOver }: AnsweredConnection): void {
    this.#stream = stream;
    handOver({
      data: (chunk) => {
        decoder.push(chunk);
        this.#receive(decoder);
      },
      closed: (error) => this.#closed(error),
    });
    try {
      this.#takeReply(reply);
    } catch (error) {
      this.fail(error as Error);
      return;
    }
    this.#receive(decoder);
  }

  /** Behind the answer to the hello come signs of life alone. */
  #receive(decoder: FrameDecoder): void {
    if (!this.isStanding) return;
    try {
      for (let frame = decoder.next(); frame !== null; frame = decoder.next()) {
        const message = decodePeerFrame(frame);
        if (message.type === "signOfLife" && this.#givesSigns) this.#takeSign(message);
        else throw new ProtocolError(`Peer sent a ${message.type} instead of a keepalive`);
      }
    } catch (error) {
      this.fail(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #takeReply(reply: HelloReply): void {
    const { owner, runtime } = this.#options;
    if (reply.refusal !== "none") {
      owner.connectionFailed(this, new HelloRefusedError(reply));
      owner.connectionAnswered(this, reply);
      this.#stream?.destroy();
      return;
    }
    owner.connectionAnswered(this, reply);
    this.#acceptedAtMs = runtime.clock.nowMs();
    this.#ratedAtMs = this.#acceptedAtMs;
    this.#givesSigns = reply.protocol >= SIGN_OF_LIFE_PROTOCOL;
    if (!this.#givesSigns) return;
    this.#doubtedSinceMs = this.#acceptedAtMs;
    const { delayMsMax } = this.#options;
    // To dial and to say hello took two ways there and back.
    const wayMs = (this.#acceptedAtMs - this.#dialedAtMs) / 2;
    if (delayMsMax === undefined) return;
    this.#window = new SendWindow(runtime.clock, { wayMs, delayMsMax });
  }

  #takeSign({ receivedBytes, intervalMs }: SignOfLife): void {
    this.#signIntervalMs = intervalMs;
    const isNews = receivedBytes > this.#receivedBytes || receivedBytes >= this.#sentBytes;
    // The way to the peer may be cut where the way back is not.
    if (isNews) this.#doubtedSinceMs = this.#options.runtime.clock.nowMs();
    this.#receivedBytes = receivedBytes;
    this.#measureRate();
    if (this.#window === null) return;
    this.#window.received(receivedBytes, this.#queuedBytes > 0);
    this.flush();
  }

  /** A line that has little to carry for a moment is no slower for it. */
  #measureRate(): void {
    const nowMs = this.#options.runtime.clock.nowMs();
    const passedMs = nowMs - this.#ratedAtMs;
    if (passedMs < RATE_MS_MIN) return;
    const measured = (this.#receivedBytes - this.#ratedBytes) / passedMs;
    this.#bytesPerMs = Math.max(measured, this.#bytesPerMs / 2);
    this.#ratedBytes = this.#receivedBytes;
    this.#ratedAtMs = nowMs;
  }

  #checkWaiting(bytes: number): void {
    if (bytes <= WRITE_BUFFER_BYTES_MAX) return;
    const { id } = this.#options.peer;
    this.fail(new Error(`Peer ${id} reads too slowly: closing the connection`));
  }

  /** Writes as much of the queue as may be under way. */
  #sendWindow(window: SendWindow): void {
    if (this.#builder.length > 0) this.#enqueue(this.#builder.take());
    const queue = this.#queue;
    const sentBytes = this.#sentBytes;
    let taken = 0;
    for (; taken < queue.length; taken += 1) {
      const room = window.bytes - (this.#sentBytes - this.#receivedBytes);
      const piece = queue[taken]!;
      // Only what never fits is cut.
      const wanted = piece.length <= window.bytes ? piece.length : window.bytes / 2;
      if (room < wanted) break;
      const part = piece.length <= room ? piece : piece.subarray(0, room);
      this.#stream?.write(part);
      this.#sentBytes += part.length;
      this.#queuedBytes -= part.length;
      if (part === piece) continue;
      queue[taken] = piece.subarray(room);
      break;
    }
    queue.splice(0, taken);
    if (this.#sentBytes > sentBytes) {
      this.#options.counts.sentBytes += this.#sentBytes - sentBytes;
      window.sent(this.#sentBytes, this.#sentBytes - this.#receivedBytes);
    }
    this.#checkWaiting(this.#queuedBytes);
  }

  #enqueue(piece: Uint8Array): void {
    this.#queue.push(piece);
    this.#queuedBytes += piece.length;
  }

  #closed(error: Error | null): void {
    if (this.#isOver) return;
    const { owner } = this.#options;
    this.#isOver = true;
    if (error !== null) owner.connectionFailed(this, error);
    owner.connectionEnded(this);
  }
}
