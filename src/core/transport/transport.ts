/**
 * The interface by which a node talks to its peers: messages in order on each connection, or not at
 * all.
 *
 * # Contract
 *
 * A message may be lost, at any time and without a word; Raft sends again. It is never changed.
 * Those to one peer that do arrive do so in their order, but that small ones may overtake large
 * ones. `lost` tells that a connection ended, so that what was sent on it and not answered is known
 * to be in doubt.
 *
 * No method blocks, waits or throws.
 *
 * @module
 */
import type { AppendEntriesRequest } from "../consensus/messages.ts";
import type { ByteStream, ByteStreamHandler } from "../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { FrameDecoder } from "../wire/format/frame.ts";
import type { Hello, HelloReply } from "../wire/messages/hello.ts";
import type { PeerFrame, PeerWord } from "../wire/messages/peer_codec.ts";

/** A peer and where it is dialed. */
export interface PeerAddress {
  readonly id: NodeId;
  readonly address: Address;
}

/** What a transport counts of one peer, over all connections; whoever makes it reads it. */
export interface PeerCounts {
  /** Messages, without hellos and signs of life. */
  sentBytes: number;
  receivedBytes: number;
  /** Messages that were dropped as no connection stood. */
  droppedCount: number;
  /** Takes the time from a heartbeat to its answer. */
  readonly roundTrips: { add(durationMs: number): void };
}

/** A connection that somebody dialed, and whose hello was read. */
export interface GreetedConnection {
  readonly stream: ByteStream;
  readonly hello: Hello;
  /** What came behind the hello. */
  readonly decoder: FrameDecoder;
  /** Takes the stream over: what arrives from now on goes to `handler`. */
  readonly handOver: (handler: ByteStreamHandler) => void;
}

/** Receives what comes from peers, and speaks for this node. */
export interface TransportHandler {
  /** The hello for a peer, as it is when it is said. */
  hello(peer: NodeId): Hello;
  /**
   * A message of a peer that said hello, its records not yet verified. Throws a ProtocolError for
   * what cannot be: the connection is closed.
   */
  message(from: NodeId, frame: PeerFrame): void;
  /**
   * `peer` accepts: from the next turn on, what is sent goes out. Throws where the peer is not who
   * it should be: the connection is closed.
   */
  connected(peer: NodeId, reply: HelloReply): void;
  /** The connection to `peer` ended: what was sent and not answered may be lost. */
  lost(peer: NodeId): void;
  /**
   * The process of `peer` is gone: no connection with it stands, and nobody listens where it is
   * dialed. Comes again with every dial while that lasts.
   */
  gone(peer: NodeId): void;
  /** A heartbeat goes ahead of entries that are under way to `peer`: one more than was given. */
  wentAhead?(peer: NodeId, message: AppendEntriesRequest): void;
  /** `peer` answered the hello with a refusal; the transport goes on dialing. */
  refused(peer: NodeId, reply: HelloReply): void;
  /** A connection to or from `peer` failed or did not come about, for the log. */
  failed(peer: NodeId, error: Error): void;
}

/** Hears of each message that goes to a peer. It changes nothing. */
export interface SendWatcher {
  /** This message goes out, on a connection that stands. */
  sent(to: NodeId, message: PeerWord): void;
}

/** A way to send to peers. */
export interface Transport {
  /** Who wants to hear of what is sent; null or left out for nobody. */
  watcher?: SendWatcher | null;
  /** Dials these peers from now on, and no others. */
  setPeers(peers: readonly PeerAddress[]): void;
  /**
   * Queues a message for `to`, with the records that an AppendEntries carries. Dropped where no
   * connection stands.
   */
  send(to: NodeId, message: PeerWord, records: readonly Uint8Array[]): void;
  /** Sends what was queued: one socket write a connection. */
  flush(): void;
  /** Whether a connection to `peer` stands. */
  isConnected(peer: NodeId): boolean;
  /** What `peer` said of itself when it last answered a hello, or null. */
  peerReply(peer: NodeId): HelloReply | null;
  /** Ends every connection to and from peers. */
  close(): void;
}
