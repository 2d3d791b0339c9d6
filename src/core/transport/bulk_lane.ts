/**
 * The second connection to one peer, for large messages. Small ones do not wait for them: on a slow
 * line heartbeats behind a value of 8 MB would come too late, and what a kernel has taken cannot be
 * overtaken on the same connection.
 *
 * Entries stay in order. While some are under way here, all that come after them go here as well. A
 * heartbeat among them is said twice: here in its place, and on the first connection at once. That
 * one claims no more than what comes before the entries here, so the follower can say yes to it. So
 * promises, reads and ages rest on messages that were answered, never on bytes that arrive.
 *
 * The connection is dialed when it is needed, and closed when it was not for a while. Where it does
 * not come about, everything goes on the first one. If it breaks, both end: what was sent on either
 * may be lost. A peer of protocol version 2 takes one connection only: with it, a large value on a
 * slow line can still cost an election.
 *
 * @module
 */
import type { AppendEntriesRequest, InstallSnapshotRequest } from "../consensus/messages.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Index, Term } from "../../base/types.ts";
import type { Hello } from "../wire/messages/hello.ts";
import { PeerConnection, type PeerConnectionOwner } from "./peer_connection.ts";
import type { PeerAddress, PeerCounts, TransportHandler } from "./transport.ts";

/** A message of which the next one of its kind must not come before it. */
export type OrderedMessage = AppendEntriesRequest | InstallSnapshotRequest;

/**
 * Bytes here may be under way for that silence divided by this: a quarter of an election timeout.
 */
const DELAYS_PER_SILENCE = 12;

/** Among entries, a heartbeat goes ahead so many times in the silence that ends a connection. */
const AHEAD_PER_SILENCE = 30;

/** The connection is closed where nothing went over it for so many times that silence. */
const UNUSED_SILENCES = 5;

/** What a lane works with: that of the link, but for who hears of it where it breaks. */
export interface BulkLaneOptions {
  readonly runtime: Runtime;
  readonly peer: PeerAddress;
  readonly counts: PeerCounts;
  /** A connection that shows no sign of life for so long is given up, in milliseconds. */
  readonly silenceMs: number;
  /** With more under way on the first connection, entries go here. */
  readonly unreceivedBytesMax: number;
  readonly handler: Pick<TransportHandler, "hello" | "wentAhead">;
  /** What was sent here may be lost. */
  readonly broken: (error: Error) => void;
}

/** The large messages to one peer. */
export class BulkLane implements PeerConnectionOwner {
  readonly #options: BulkLaneOptions;
  #connection: PeerConnection | null = null;
  /** What waits for the connection to stand. */
  #held: { readonly message: OrderedMessage; readonly records: readonly Uint8Array[] }[] = [];
  /** Where held messages go if it does not come about. */
  #first: PeerConnection | null = null;
  /** No other dial before this moment. */
  #refusedUntilMs = -Infinity;
  #usedAtMs = 0;
  /** Why the connection ends, where that is known. */
  #failure: Error | null = null;
  /** What comes before the entries that are under way here, in the log of that term's leader. */
  #start: { readonly leaderTerm: Term; readonly index: Index; readonly term: Term } | null = null;
  /** The latest heartbeat that went ahead of entries: its round, and when. */
  #aheadRound = 0;
  #aheadAtMs = -Infinity;

  /** Creates a lane without a connection. */
  constructor(options: BulkLaneOptions) {
    this.#options = options;
  }

  /** Whether a message goes here; `bytes` is what its entries take. */
  takes(first: PeerConnection, message: OrderedMessage, bytes: number): boolean {
    if (this.#start !== null && this.#isThrough) this.#start = null;
    const { silenceMs, unreceivedBytesMax } = this.#options;
    // On a quick line more is on its way at any time, and is there as soon.
    const quickBytes = first.bytesPerMs * silenceMs / DELAYS_PER_SILENCE;
    const isLarge = (message.type === "installSnapshotRequest" && !isOneSmallPiece(message)) ||
      (bytes > 0 && first.unreceivedBytes + bytes > Math.max(unreceivedBytesMax, quickBytes));
    if (this.#start === null && !isLarge) return false;
    if (this.#connection !== null) return true;
    return first.givesSigns && this.#nowMs >= this.#refusedUntilMs;
  }

  /** Queues a message. */
  send(first: PeerConnection, message: OrderedMessage, records: readonly Uint8Array[]): void {
    this.#first = first;
    const nowMs = this.#nowMs;
    if (this.#isThrough && nowMs - this.#usedAtMs > this.#options.silenceMs / 3) {
      this.#connection?.rested();
    }
    this.#usedAtMs = nowMs;
    if (message.type === "appendEntriesRequest") this.#sendAhead(first, message);
    this.#connection ??= this.#dial();
    const isOpen = this.#connection.isStanding && this.#held.length === 0;
    if (isOpen) this.#connection.send(message, records);
    else this.#held.push({ message, records });
  }

  /** Writes what was queued. */
  flush(): void {
    this.#connection?.flush();
  }

  /** Gives up a connection that may be half open, and closes one that nobody needs. */
  checkSilence(): void {
    const { silenceMs } = this.#options;
    const connection = this.#connection;
    if (connection !== null && !connection.isStanding && connection.ageMs > silenceMs / 3) {
      connection.abandon();
      this.#fallBack();
    }
    connection?.checkSilence(silenceMs);
    if (!this.#isThrough || this.#nowMs - this.#usedAtMs < UNUSED_SILENCES * silenceMs) return;
    this.#connection?.close();
    this.#forget();
  }

  /** The first connection has ended: what waits here is void. */
  reset(): void {
    this.#connection?.abandon();
    this.#forget();
    this.#refusedUntilMs = -Infinity;
  }

  /** Sends what was written, and ends the lane for good. */
  close(): void {
    this.#connection?.close();
    this.#forget();
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionReached(): Hello {
    const { handler, peer } = this.#options;
    return { ...handler.hello(peer.id), role: "bulk" };
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionAnswered(connection: PeerConnection): void {
    // What was held follows as soon as the connection stands.
    this.#options.runtime.clock.defer(() => {
      if (connection === this.#connection && connection.isStanding) this.#release(connection);
    });
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionFailed(_connection: PeerConnection, error: Error): void {
    this.#failure = error;
  }

  /** See {@linkcode PeerConnectionOwner}. */
  connectionEnded(connection: PeerConnection): void {
    const failure = this.#failure ?? new Error("The connection for large messages was closed");
    if (connection.wasAccepted) {
      this.#forget();
      this.#options.broken(failure);
      return;
    }
    this.#fallBack();
  }

  get #nowMs(): number {
    return this.#options.runtime.clock.nowMs();
  }

  /** Whether the peer has received everything that was sent here. */
  get #isThrough(): boolean {
    const connection = this.#connection;
    return connection !== null && connection.isStanding && this.#held.length === 0 &&
      connection.unreceivedBytes <= 0;
  }

  #dial(): PeerConnection {
    const { runtime, peer, counts, silenceMs } = this.#options;
    const delayMsMax = silenceMs / DELAYS_PER_SILENCE;
    return new PeerConnection({ runtime, peer, counts, owner: this, delayMsMax });
  }

  /** A heartbeat that overtakes what is under way here. */
  #sendAhead(first: PeerConnection, message: AppendEntriesRequest): void {
    // Only the log of one leader is sure to hold what was before.
    if (this.#start?.leaderTerm !== message.term) {
      const { term: leaderTerm, prevLogIndex: index, prevLogTerm: term } = message;
      this.#start = { leaderTerm, index, term };
    }
    const { silenceMs, handler, peer } = this.#options;
    const isDue = message.entries === null || message.readSequence !== this.#aheadRound ||
      this.#nowMs - this.#aheadAtMs >= silenceMs / AHEAD_PER_SILENCE;
    if (!isDue) return;
    this.#aheadRound = message.readSequence;
    this.#aheadAtMs = this.#nowMs;
    const { index: prevLogIndex, term: prevLogTerm } = this.#start;
    const heartbeat = { ...message, prevLogIndex, prevLogTerm, entries: null };
    handler.wentAhead?.(peer.id, heartbeat);
    first.send(heartbeat, []);
  }

  /** The connection does not come about: what was held goes the way of all others. */
  #fallBack(): void {
    this.#refusedUntilMs = this.#nowMs + this.#options.silenceMs;
    this.#release(this.#first);
    this.#forget();
  }

  #release(connection: PeerConnection | null): void {
    const held = this.#held;
    this.#held = [];
    for (const { message, records } of held) connection?.send(message, records);
    connection?.flush();
  }

  #forget(): void {
    this.#connection = null;
    this.#held = [];
    this.#start = null;
    this.#failure = null;
  }
}

/** The most bytes of a file that holds up nothing behind it. */
const SMALL_PIECE_BYTES_MAX = 16 * 1024;

/** Whether a file comes whole and unasked, as the base of a witness does. */
function isOneSmallPiece({ data, totalBytes }: InstallSnapshotRequest): boolean {
  return data.length === totalBytes && totalBytes <= SMALL_PIECE_BYTES_MAX;
}
