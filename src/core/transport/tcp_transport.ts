/**
 * The transport of a real node: the connections that it dials to each peer, one and now and then a
 * second for what is large, for what it sends; and those that peers dialed for what it receives.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import {
  FRAME_BYTES_MAX,
  SEND_WINDOW_BYTES_FIRST,
  UNRECEIVED_BYTES_MAX,
} from "../../base/limits.ts";
import {
  type ByteStream,
  NetworkError,
  type Runtime,
  type TimerHandle,
} from "../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { FrameDecoder } from "../wire/format/frame.ts";
import { type HelloReply, SIGN_OF_LIFE_PROTOCOL } from "../wire/messages/hello.ts";
import { decodePeerFrame, encodePeerMessage, type PeerWord } from "../wire/messages/peer_codec.ts";
import { PeerLink } from "./peer_link.ts";
import type {
  GreetedConnection,
  PeerAddress,
  PeerCounts,
  SendWatcher,
  Transport,
  TransportHandler,
} from "./transport.ts";

/**
 * Signs of life go out with the next heartbeat, which wakes both sides anyway, when so much has
 * passed of the silence for which a connection is given up; and without one a while later.
 */
const SIGN_DUE_SHARE = 1 / 8;
const SIGN_LATEST_SHARE = 1 / 6;

/** A connection that a peer dialed. */
interface Inbound {
  readonly stream: ByteStream;
  /** Whether the peer is told that it stands. */
  readonly isToldSigns: boolean;
  /** What came behind the hello, and what of it was told to the peer. */
  receivedBytes: number;
  toldBytes: number;
  isSignDue: boolean;
  /** The peer has dialed anew: what still comes here is void. */
  isReplaced: boolean;
}

/** With so much more received, a peer is told at once: it may hold something back. */
const TOLD_BYTES = SEND_WINDOW_BYTES_FIRST;
/** Where large messages come, it is told of less after so many milliseconds. */
const TOLD_MS_MAX = 5;

/** What a transport works with. */
export interface TcpTransportOptions {
  readonly runtime: Runtime;
  readonly nodeId: NodeId;
  /** A connection without a sign of life for this long is given up, in milliseconds. */
  readonly silenceMs: number;
  /**
   * With so many bytes under way to a peer that it has not received, large messages and entries go
   * on a second connection; UNRECEIVED_BYTES_MAX unless given.
   */
  readonly unreceivedBytesMax?: number | undefined;
  readonly handler: TransportHandler;
  /** Where is counted what goes to a peer and comes from it; nowhere unless given. */
  readonly countsOf?: (peer: NodeId) => PeerCounts;
}

/** Peers by TCP. */
export class TcpTransport implements Transport {
  watcher: SendWatcher | null = null;
  readonly #options: TcpTransportOptions;
  readonly #links = new Map<NodeId, PeerLink>();
  /** The latest connection that each peer dialed, and the latest one for its large messages. */
  readonly #inbound = new Map<NodeId, Inbound>();
  readonly #inboundBulk = new Map<NodeId, Inbound>();
  #signTimer: TimerHandle | null = null;
  /** When signs of life were last given. */
  #signsAtMs: number;
  /** How long after that they are due, and how long at the latest, in milliseconds. */
  readonly #signsDueMs: number;
  readonly #signsLatestMs: number;
  #closed = false;

  /** Creates a transport without peers. */
  constructor(options: TcpTransportOptions) {
    this.#options = options;
    this.#signsAtMs = options.runtime.clock.nowMs();
    this.#signsDueMs = options.silenceMs * SIGN_DUE_SHARE;
    this.#signsLatestMs = options.silenceMs * SIGN_LATEST_SHARE;
    this.#armSignTimer();
  }

  /**
   * Dials these peers from now on, and no others. The connection that one dialed who is none any
   * more ends too: it dials again, and hears that it was removed.
   */
  setPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Map(peers.map((peer) => [peer.id, peer]));
    wanted.delete(this.#options.nodeId);
    for (const [id, link] of this.#links) {
      if (wanted.get(id)?.address === link.address) continue;
      link.close();
      this.#links.delete(id);
      if (wanted.has(id)) continue;
      endInbound(this.#inboundBulk, id);
      endInbound(this.#inbound, id);
    }
    for (const peer of wanted.values()) {
      if (!this.#links.has(peer.id)) this.#links.set(peer.id, this.#link(peer));
    }
  }

  /** Queues a message. */
  send(to: NodeId, message: PeerWord, records: readonly Uint8Array[]): void {
    if (message.type === "appendEntriesRequest" && message.entries === null) this.#heartbeat();
    if (this.watcher !== null && this.isConnected(to)) this.watcher.sent(to, message);
    this.#links.get(to)?.send(message, records);
  }

  /** Writes what was queued. */
  flush(): void {
    for (const link of this.#links.values()) link.flush();
  }

  /** Whether a connection to `peer` stands. */
  isConnected(peer: NodeId): boolean {
    return this.#links.get(peer)?.isConnected ?? false;
  }

  /** What `peer` last answered a hello with. */
  peerReply(peer: NodeId): HelloReply | null {
    return this.#links.get(peer)?.reply ?? null;
  }

  /** The address at which `peer` is dialed, or null if it is not a peer. */
  dialedAddress(peer: NodeId): Address | null {
    return this.#links.get(peer)?.address ?? null;
  }

  /** Ends the connections that `peer` dialed. Messages that still arrive on them are dropped. */
  endAccepted(peer: NodeId): void {
    endInbound(this.#inboundBulk, peer);
    endInbound(this.#inbound, peer);
  }

  /** Ends the connection to each peer for whose answer to the hello `check` throws by now. */
  recheck(check: (peer: NodeId, reply: HelloReply) => void): void {
    for (const [id, link] of this.#links) link.recheck((reply) => check(id, reply));
  }

  /** Serves a connection that a peer dialed and that `reply` accepts. */
  accept(connection: GreetedConnection, reply: HelloReply): void {
    const { stream, hello, decoder } = connection;
    const from = hello.nodeId;
    const inbound: Inbound = {
      stream,
      isToldSigns: reply.protocol >= SIGN_OF_LIFE_PROTOCOL,
      receivedBytes: decoder.bufferedBytes,
      toldBytes: 0,
      isSignDue: false,
      isReplaced: false,
    };
    const isBulk = hello.role === "bulk";
    const kind = isBulk ? this.#inboundBulk : this.#inbound;
    // An older connection of the same peer is dead, or will be: a peer keeps one of each kind, and
    // begins with the first.
    endInbound(this.#inboundBulk, from);
    if (!isBulk) endInbound(kind, from);
    kind.set(from, inbound);
    stream.write(encodePeerMessage({ type: "helloReply", reply }));
    // The peer may have shorter timeouts: it is to know how long to wait for the next one.
    this.#giveSign(inbound);
    decoder.frameBytesMax = FRAME_BYTES_MAX;
    connection.handOver({
      data: (chunk) => {
        inbound.receivedBytes += chunk.length;
        decoder.push(chunk);
        if (!inbound.isReplaced) this.#links.get(from)?.heard(chunk.length);
        this.#receive(from, inbound, decoder);
        if (inbound.receivedBytes - inbound.toldBytes >= TOLD_BYTES) this.#giveSign(inbound);
        else if (isBulk) this.#giveSignSoon(inbound);
      },
      closed: () => {
        if (kind.get(from) === inbound) kind.delete(from);
      },
    });
    if (!isBulk) this.#links.get(from)?.hurry();
    this.#links.get(from)?.heard(inbound.receivedBytes);
    this.#receive(from, inbound, decoder);
  }

  /** Ends every connection to and from peers. */
  close(): void {
    this.#closed = true;
    if (this.#signTimer !== null) this.#options.runtime.clock.clearTimer(this.#signTimer);
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    for (const kind of [this.#inbound, this.#inboundBulk]) {
      for (const { stream } of kind.values()) stream.destroy();
      kind.clear();
    }
  }

  #link(peer: PeerAddress): PeerLink {
    const { handler, unreceivedBytesMax = UNRECEIVED_BYTES_MAX } = this.#options;
    const failed = (error: Error): void => {
      handler.failed(peer.id, error);
      // A host that is out of reach answers nothing: only one that is there refuses.
      const isRefused = error instanceof NetworkError && error.code === "ECONNREFUSED";
      if (isRefused && !this.#inbound.has(peer.id)) handler.gone(peer.id);
    };
    const counts = this.#options.countsOf?.(peer.id) ??
      { sentBytes: 0, receivedBytes: 0, droppedCount: 0, roundTrips: { add: () => {} } };
    return new PeerLink({ ...this.#options, unreceivedBytesMax, peer, counts, failed });
  }

  #receive(from: NodeId, inbound: Inbound, decoder: FrameDecoder): void {
    if (this.#closed || inbound.isReplaced) return;
    try {
      for (let frame = decoder.next(); frame !== null; frame = decoder.next()) {
        const message = decodePeerFrame(frame);
        if (message.type === "hello" || message.type === "helloReply") {
          throw new ProtocolError(`Peer ${from} sent a ${message.type} twice`);
        }
        if (message.type === "signOfLife") {
          throw new ProtocolError(
            `Peer ${from} sent an unexpected keepalive on a connection that it opened`,
          );
        }
        if (message.type === "appendEntriesRequest" && message.entryCount === 0) this.#heartbeat();
        if (message.type === "appendEntriesResponse") this.#links.get(from)?.answered(message);
        this.#options.handler.message(from, message);
      }
    } catch (error) {
      // Whatever a peer sends ends its connection at most.
      this.#options.handler.failed(from, error instanceof Error ? error : new Error(String(error)));
      inbound.stream.destroy();
    }
  }

  /** A heartbeat goes out or has come in. */
  #heartbeat(): void {
    const sinceMs = this.#options.runtime.clock.nowMs() - this.#signsAtMs;
    if (sinceMs >= this.#signsDueMs && !this.#closed) this.#giveSigns(sinceMs);
  }

  #armSignTimer(): void {
    const { clock } = this.#options.runtime;
    if (this.#signTimer !== null) clock.clearTimer(this.#signTimer);
    this.#signTimer = clock.setTimer(
      () => this.#giveSigns(clock.nowMs() - this.#signsAtMs),
      this.#signsLatestMs,
    );
  }

  /**
   * Tells every peer that knows of it that the connection which it dialed stands, and looks at
   * those that this node dialed. `sinceMs` is the time since that was done last.
   */
  #giveSigns(sinceMs: number): void {
    this.#signsAtMs += sinceMs;
    this.#armSignTimer();
    for (const inbound of this.#inbound.values()) this.#giveSign(inbound);
    for (const inbound of this.#inboundBulk.values()) this.#giveSign(inbound);
    // Where this process stood still, what came meanwhile waits to be read.
    if (sinceMs > 2 * this.#signsLatestMs) return;
    for (const link of this.#links.values()) link.checkSilence();
  }

  /** What the peer holds back must not wait for the next round of signs. */
  #giveSignSoon(inbound: Inbound): void {
    if (inbound.isSignDue) return;
    inbound.isSignDue = true;
    this.#options.runtime.clock.setTimer(() => {
      inbound.isSignDue = false;
      if (inbound.receivedBytes > inbound.toldBytes) this.#giveSign(inbound);
    }, TOLD_MS_MAX);
  }

  #giveSign(inbound: Inbound): void {
    if (!inbound.isToldSigns) return;
    const { receivedBytes } = inbound;
    inbound.toldBytes = receivedBytes;
    const intervalMs = Math.ceil(this.#signsLatestMs);
    inbound.stream.write(encodePeerMessage({ type: "signOfLife", receivedBytes, intervalMs }));
  }
}

/** Ends the connection that a peer dialed before, if there is one. */
function endInbound(kind: Map<NodeId, Inbound>, from: NodeId): void {
  const old = kind.get(from);
  if (old === undefined) return;
  old.isReplaced = true;
  kind.delete(from);
  old.stream.destroy();
}
