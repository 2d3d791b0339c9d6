/**
 * The interface through which a node exchanges messages with its peers.
 *
 * # Contract
 *
 * A message may be lost at any time without notification, but is never altered. Messages to one
 * peer arrive in order, except that small messages may overtake large ones.
 *
 * No method blocks, waits or throws.
 *
 * @module
 */
import type { AppendEntriesRequest } from "../consensus/messages.ts";
import type { ByteStream, ByteStreamHandler } from "../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { FrameDecoder } from "../../wire/format/frame.ts";
import type { Hello, HelloReply } from "../../wire/messages/hello.ts";
import type { PeerFrame, PeerPayload } from "./peer_codec.ts";
import type { Keepalive } from "./peer_hot_codec.ts";

export interface PeerAddress {
  readonly id: NodeId;
  readonly address: Address;
}

/** Traffic counters for one peer, over all its connections. */
export interface PeerCounts {
  /** The bytes of messages sent, excluding handshakes and keepalives. */
  sentBytes: number;
  receivedBytes: number;
  /** The number of messages dropped because there was no established connection. */
  droppedCount: number;
  /** Collects the round-trip times of heartbeats. */
  readonly roundTrips: { add(durationMs: number): void };
}

/** An incoming connection whose hello (handshake request) has been read. */
export interface InboundConnection {
  readonly stream: ByteStream;
  readonly hello: Hello;
  /** Holds any bytes that arrived after the hello. */
  readonly decoder: FrameDecoder;
  /** Routes all further data on the stream to `handler`. */
  readonly handOver: (handler: ByteStreamHandler) => void;
}

/** The callbacks through which a transport notifies the node. */
export interface TransportHandler {
  /** Called just before the hello is sent on a new connection. */
  hello(peer: NodeId): Hello;
  /**
   * Delivers a message from a peer that has completed the handshake. Its log records are not
   * verified yet. Throw a ProtocolError for an invalid message to close the connection.
   */
  message(from: NodeId, frame: PeerFrame): void;
  /**
   * Called when `peer` accepts the handshake. Messages can be sent from the next event loop
   * iteration on. Throw to close the connection if the peer has the wrong identity.
   */
  connected(peer: NodeId, reply: HelloReply): void;
  /** Called when the connection to `peer` ends. Unanswered messages may have been lost. */
  lost(peer: NodeId): void;
  /**
   * Called if the process of `peer` is down: there is no connection to or from it, and its address
   * refuses connections. Called again for each refused dial.
   */
  peerDown(peer: NodeId): void;
  /** Called when an extra heartbeat is sent ahead of entries in flight (bulk_lane.ts). */
  sentAhead?(peer: NodeId, message: AppendEntriesRequest): void;
  /** Called if `peer` rejects the handshake. The transport keeps redialing. */
  refused(peer: NodeId, reply: HelloReply): void;
  /** Reports a failed connection or dial, for logging. */
  failed(peer: NodeId, error: Error): void;
}

export interface SendWatcher {
  /** Called for each message that is queued on an established connection. */
  recordSent(to: NodeId, message: PeerPayload): void;
}

export interface Transport {
  /** Returns what the peer has reported in its latest keepalive, or null if it is not connected. */
  stateOf?(peer: NodeId): Partial<Keepalive> | null;
  watcher?: SendWatcher | null;
  /** Sets the peers to stay connected to, and disconnects from all others. */
  setPeers(peers: readonly PeerAddress[]): void;
  /**
   * Queues a message, or drops it if there is no established connection. `records` are the entries
   * of an AppendEntries request.
   */
  send(to: NodeId, message: PeerPayload, records: readonly Uint8Array[]): void;
  /** Sends the queued messages, batched into one socket write per connection. */
  flush(): void;
  isConnected(peer: NodeId): boolean;
  /** Returns the latest handshake response from `peer`, or null if there was none. */
  peerReply(peer: NodeId): HelloReply | null;
  close(): void;
}
