/**
 * The link to one peer: everything that this node sends to it goes out on the connection that it
 * dials, and dials again whenever that ends; what is large has a second one (bulk_lane.ts). The
 * peer's answers come on the connection that the peer dials, so no two nodes have to agree on who
 * connects to whom, and a reset has one meaning: what this node sent and was not answered is in
 * doubt. It costs a second socket a pair.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { AppendEntriesRequest, AppendEntriesResponse } from "../consensus/messages.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import type { Hello, HelloReply } from "../wire/messages/hello.ts";
import type { PeerWord } from "../wire/messages/peer_codec.ts";
import { Backoff } from "./backoff.ts";
import { BulkLane, type BulkLaneOptions } from "./bulk_lane.ts";
import { PeerConnection, type PeerConnectionOwner } from "./peer_connection.ts";
import type { TransportHandler } from "./transport.ts";

/** The first and the longest pause between dials, in milliseconds. */
const REDIAL_FIRST_MS = 50;
const REDIAL_MAX_MS = 1_000;

/** What a link works with. */
export interface PeerLinkOptions extends Omit<BulkLaneOptions, "handler" | "broken"> {
  readonly handler: Omit<TransportHandler, "message" | "gone" | "failed">;
  /** A connection failed or was refused. */
  readonly failed: (error: Error) => void;
}

/** One peer, dialed for as long as the link lives. */
export class PeerLink implements PeerConnectionOwner {
  readonly #options: PeerLinkOptions;
  readonly #backoff: Backoff;
  /** The connection that stands, or the latest that was dialed; null in a pause. */
  #connection: PeerConnection | null = null;
  /** One that was dialed before it and may still come about: whichever reaches the peer is used. */
  #hanging: PeerConnection | null = null;
  /** A way of its own for large messages. */
  readonly #bulk: BulkLane;
  #closed = false;
  #redialTimer: TimerHandle | null = null;
  /** The latest round of confirmation that the peer was sent, and the term of that. */
  #round = 0;
  #roundTerm = 0;
  /** The round whose answer is timed, 0 for none; and when it was sent. */
  #timedRound = 0;
  #timedAtMs = 0;
  /** What the peer said of itself last. */
  reply: HelloReply | null = null;

  /** Creates a link and dials. */
  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.#backoff = new Backoff(options.runtime.random, {
      firstMs: REDIAL_FIRST_MS,
      maxMs: REDIAL_MAX_MS,
    });
    this.#bulk = new BulkLane({
      ...options,
      broken: (error) => this.#connection?.fail(error),
    });
    this.#dial();
  }

  /** The address that is dialed. */
  get address(): string {
    return this.#options.peer.address;
  }

  /** Whether what is sent now goes out. */
  get isConnected(): boolean {
    return this.#connection !== null && this.#connection.isStanding;
  }

  /** Queues a message; dropped where no connection stands. */
  send(message: PeerWord, records: readonly Uint8Array[]): void {
    const connection = this.#connection;
    if (connection === null || !connection.isStanding) {
      this.#options.counts.droppedCount += 1;
      return;
    }
    if (message.type === "appendEntriesRequest") this.#timeRound(message);
    if (message.type === "appendEntriesRequest" || message.type === "installSnapshotRequest") {
      let bytes = 0;
      for (const piece of records) bytes += piece.length;
      if (this.#bulk.takes(connection, message, bytes)) {
        this.#bulk.send(connection, message, records);
        return;
      }
    }
    connection.send(message, records);
  }

  /** Writes what was queued. */
  flush(): void {
    this.#connection?.flush();
    this.#bulk.flush();
  }

  /** So many bytes have come on a connection that the peer dialed. */
  heard(bytes: number): void {
    this.#options.counts.receivedBytes += bytes;
    this.#connection?.heardElsewhere();
  }

  /** The peer has answered entries or a heartbeat. */
  answered({ term, readSequence }: AppendEntriesResponse): void {
    if (this.#timedRound === 0 || term !== this.#roundTerm) return;
    if (readSequence < this.#timedRound) return;
    this.#timedRound = 0;
    const { counts, runtime } = this.#options;
    counts.roundTrips.add(runtime.clock.nowMs() - this.#timedAtMs);
  }

  /**
   * The peer has just shown that it is there: ends a pause between dials, and does not wait for a
   * dial or a hello that may have met the machine without power, and hangs.
   */
  hurry(): void {
    const connection = this.#connection;
    if (connection === null) {
      this.#endPause();
      this.#backoff.reset();
      this.#dial();
      return;
    }
    if (connection.isStanding) return;
    if (connection.isReached) {
      if (connection.ageMs < this.#options.silenceMs / 3) return;
      connection.abandon();
    } else {
      if (connection.ageMs < REDIAL_FIRST_MS) return;
      this.#hanging?.abandon();
      this.#hanging = connection;
    }
    this.#backoff.reset();
    this.#dial();
  }

  /** Ends a connection that would not be accepted any more: `check` throws for the peer's reply. */
  recheck(check: (reply: HelloReply) => void): void {
    if (!this.isConnected || this.reply === null) return;
    try {
      check(this.reply);
    } catch (error) {
      this.#connection?.fail(error as Error);
    }
  }

  /** Gives up a connection that may be half open. */
  checkSilence(): void {
    this.#connection?.checkSilence(this.#options.silenceMs);
    this.#bulk.checkSilence();
  }

  /** Ends the link for good. */
  close(): void {
    this.#closed = true;
    this.#endPause();
    this.#hanging?.abandon();
    this.#bulk.close();
    this.#connection?.close();
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionReached(connection: PeerConnection): Hello {
    if (connection === this.#hanging) {
      // It got through before the later one.
      this.#connection?.abandon();
      this.#endPause();
      this.#connection = connection;
    } else this.#hanging?.abandon();
    this.#hanging = null;
    return this.#options.handler.hello(this.#options.peer.id);
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionAnswered(_connection: PeerConnection, reply: HelloReply): void {
    const { handler, peer } = this.#options;
    this.reply = reply;
    if (reply.refusal !== "none") return handler.refused(peer.id, reply);
    handler.connected(peer.id, reply);
    this.#backoff.reset();
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionFailed(_connection: PeerConnection, error: Error): void {
    this.#options.failed(error);
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionEnded(connection: PeerConnection): void {
    if (connection === this.#hanging) {
      this.#hanging = null;
      return;
    }
    assert(connection === this.#connection, "a connection that was given up is not heard of");
    this.#connection = null;
    this.#timedRound = 0;
    this.#bulk.reset();
    if (connection.wasAccepted) this.#options.handler.lost(this.#options.peer.id);
    // Whether the other side is gone, or the connection only, is worth to be known at once.
    this.#redial(connection.standingMs > REDIAL_MAX_MS ? 0 : this.#backoff.nextMs());
  }

  /**
   * Times one heartbeat at a time that is the first message of its round, so that no answer to an
   * earlier one is taken for its own. Not entries: their answer waits for the peer's disk.
   */
  #timeRound({ term, readSequence, entries, isNotice }: AppendEntriesRequest): void {
    if (term !== this.#roundTerm) this.#timedRound = 0;
    else if (readSequence <= this.#round) return;
    this.#roundTerm = term;
    this.#round = readSequence;
    if (this.#timedRound !== 0 || entries !== null || isNotice) return;
    this.#timedRound = readSequence;
    this.#timedAtMs = this.#options.runtime.clock.nowMs();
  }

  #dial(): void {
    const { runtime, peer, counts } = this.#options;
    this.#connection = new PeerConnection({ runtime, peer, counts, owner: this });
  }

  #redial(delayMs: number): void {
    if (this.#closed) return;
    assert(this.#redialTimer === null, "two redials at once");
    this.#redialTimer = this.#options.runtime.clock.setTimer(() => {
      this.#redialTimer = null;
      this.#dial();
    }, delayMs);
  }

  #endPause(): void {
    if (this.#redialTimer !== null) this.#options.runtime.clock.clearTimer(this.#redialTimer);
    this.#redialTimer = null;
  }
}
