/**
 * Limits the connections of a node: in total, for all clients, and per remote address. Peers count
 * only towards the total, so they can still connect after the client limit is reached.
 *
 * A process without free file descriptors cannot open the next log segment, and may spin on failing
 * accepts. So the node rejects connections before that point.
 *
 * If nodes of several clusters share a port, half of the client slots are reserved for them in
 * equal parts. A flood of connections to one cluster then cannot lock out the others.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { cliText } from "../../../base/advice.ts";
import { allowMoreFix } from "../../../core/driver/driver_advice.ts";
import { assert } from "../../../base/assert.ts";
import {
  ADDRESS_CONNECTIONS_SHARE,
  CONNECTIONS_MAX,
  MEMBERS_MAX,
  PEER_CONNECTIONS_SHARE,
  RESERVED_FILES_MIN,
  RESERVED_FILES_SHARE,
} from "../../../base/limits.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import type { ByteStream } from "../../../base/runtime/runtime.ts";

/** A lower connection limit causes a warning. Also the minimum of the default per-address limit. */
const FEW_CONNECTIONS = 512;

const RAISE_LIMIT = "raise the open file limit of this process (LimitNOFILE, ulimit -n)";

/** The options that limit the number of connections. */
export interface ConnectionBounds {
  /**
   * The maximum total number of connections. It is reduced if the open file limit is too low.
   * Default: 4096.
   */
  readonly connectionsMax?: number | undefined;
  /**
   * The maximum number of client connections from one address. Default: three quarters of the limit
   * for all clients, but at least 512 if that limit allows it.
   */
  readonly connectionsPerAddress?: number | undefined;
}

/** The difference between the two limits is reserved for peers. */
interface Limit {
  readonly connectionsMax: number;
  readonly clientsMax: number;
}

interface HostCounts {
  openCount: number;
  clientCount: number;
}

/** Counts the client connections of one node. */
export class ServedClients {
  count = 0;
  readonly #counts = new Map<string, number>();

  at(host: string): number {
    return this.#counts.get(host) ?? 0;
  }

  add(host: string, change: 1 | -1): void {
    this.count += change;
    const count = this.at(host) + change;
    if (count === 0) this.#counts.delete(host);
    else this.#counts.set(host, count);
  }
}

export class ConnectionLimits {
  readonly #bounds: ConnectionBounds;
  readonly #logger: Logger;
  readonly #reports: LimitReports;
  readonly #streams = new Set<ByteStream>();
  readonly #clients = new Map<ByteStream, ServedClients>();
  /** The client counts of each node, if several nodes share the port. */
  readonly #sharers = new Set<ServedClients>();
  readonly #hosts = new Map<string, HostCounts>();
  #openFilesMax: number | null = null;
  #limit: Limit;
  /** The number of connections rejected in the current overload, or 0. */
  #rejectedCount = 0;
  /** The client limit that applied at the last rejection. */
  #overloadMax = 0;

  constructor(bounds: ConnectionBounds, logger: Logger, reports: LimitReports) {
    this.#bounds = bounds;
    this.#logger = logger;
    this.#reports = reports;
    this.#limit = limitOf(bounds, null);
  }

  get streams(): Iterable<ByteStream> {
    return this.#streams;
  }

  has(stream: ByteStream): boolean {
    return this.#streams.has(stream);
  }

  allowFiles(openFilesMax: number | null): void {
    this.#openFilesMax = openFilesMax;
    this.#limit = limitOf(this.#bounds, openFilesMax);
    const { connectionsMax } = this.#limit;
    if (connectionsMax >= FEW_CONNECTIONS || !this.#isShortOfFiles) return;
    this.#logger.warn("Connection limit reduced because the open file limit is low", {
      event: "connection_limit_reduced",
      connectionsMax,
      fix: RAISE_LIMIT,
    });
  }

  /** Reserves client slots for another node that shares the port. */
  share(clients: ServedClients): void {
    this.#sharers.add(clients);
  }

  unshare(clients: ServedClients): void {
    this.#sharers.delete(clients);
  }

  /** Returns false if the new connection exceeds a limit. The caller must then close it. */
  began(stream: ByteStream): boolean {
    this.#streams.add(stream);
    const host = hostOf(stream.remoteAddress);
    const counts = this.#hosts.get(host) ?? { openCount: 0, clientCount: 0 };
    this.#hosts.set(host, counts);
    counts.openCount += 1;
    if (this.#streams.size > this.#limit.connectionsMax) {
      this.#overloaded();
      return false;
    }
    // Before its handshake, a connection may belong to a peer, so allow `MEMBERS_MAX` more.
    const clientsMax = Math.max(this.#perAddressMax, counts.clientCount);
    if (counts.openCount <= clientsMax + MEMBERS_MAX) return true;
    this.#refuseHost(host);
    return false;
  }

  /** Returns the reason for rejecting a client, or counts the client and returns null. */
  refusalOfClient(stream: ByteStream, clients: ServedClients): string | null {
    const clientsMax = this.#limit.clientsMax - this.#reservedForOthers(clients);
    if (this.#streams.size > clientsMax) {
      this.#overloaded(clientsMax);
      return `the node has reached its limit of ${clientsMax} connections: close some, or use ` +
        "another node";
    }
    const host = hostOf(stream.remoteAddress);
    const counts = this.#hosts.get(host);
    assert(counts !== undefined, () => `nobody is connected from ${host}`);
    if (clients.at(host) >= this.#perAddressMax) return this.#refuseHost(host);
    counts.clientCount += 1;
    clients.add(host, 1);
    this.#clients.set(stream, clients);
    return null;
  }

  ended(stream: ByteStream): void {
    if (!this.#streams.delete(stream)) return;
    const host = hostOf(stream.remoteAddress);
    const counts = this.#hosts.get(host)!;
    counts.openCount -= 1;
    const clients = this.#clients.get(stream);
    if (clients !== undefined) {
      this.#clients.delete(stream);
      clients.add(host, -1);
      counts.clientCount -= 1;
    }
    if (counts.openCount === 0) this.#hosts.delete(host);
    this.#checkRecovery();
  }

  /** Suppresses the "Accepting new connections again" message during shutdown. */
  close(): void {
    this.#rejectedCount = 0;
  }

  get #isShortOfFiles(): boolean {
    return this.#limit.connectionsMax < (this.#bounds.connectionsMax ?? CONNECTIONS_MAX);
  }

  get #perAddressMax(): number {
    const { clientsMax } = this.#limit;
    const share = Math.floor(clientsMax * ADDRESS_CONNECTIONS_SHARE);
    return this.#bounds.connectionsPerAddress ??
      Math.max(share, Math.min(clientsMax, FEW_CONNECTIONS));
  }

  /** Returns the number of unused slots that are reserved for other nodes on the port. */
  #reservedForOthers(clients: ServedClients): number {
    const share = Math.floor(this.#limit.clientsMax / (2 * this.#sharers.size));
    let reserved = 0;
    for (const other of this.#sharers) {
      if (other !== clients) reserved += Math.max(0, share - other.count);
    }
    return reserved;
  }

  #refuseHost(host: string): string {
    const max = this.#perAddressMax;
    const reason = `${host} has reached the limit of ${max} client connections per address`;
    const fix = `close some, ${cliText(allowMoreFix("connectionsPerAddress"))}`;
    this.#reports.refused("connections_per_address", { client: host, reason, fix });
    return `${reason}: ${fix}`;
  }

  /** Logs only the first rejection of an overload, because rejected clients keep retrying. */
  #overloaded(clientsMax = this.#limit.clientsMax): void {
    this.#reports.count("connections");
    this.#overloadMax = clientsMax;
    this.#rejectedCount += 1;
    if (this.#rejectedCount > 1) return;
    const openFilesMax = this.#openFilesMax;
    this.#logger.error("Connection limit reached, rejecting new connections", {
      event: "connection_limit_reached",
      ...this.#limit,
      ...(openFilesMax === null ? {} : { openFilesMax }),
      fix: this.#isShortOfFiles ? RAISE_LIMIT : "check which clients open so many connections",
    });
  }

  #checkRecovery(): void {
    const refusedCount = this.#rejectedCount;
    // End the overload only at 75% of the limit, so that one client cannot flood the log.
    if (refusedCount === 0 || this.#streams.size > this.#overloadMax * 0.75) return;
    this.#rejectedCount = 0;
    this.#logger.info("Accepting new connections again", {
      event: "connection_limit_ended",
      refusedCount,
    });
  }
}

function limitOf(bounds: ConnectionBounds, openFilesMax: number | null): Limit {
  const wanted = bounds.connectionsMax ?? CONNECTIONS_MAX;
  const files = openFilesMax ?? Infinity;
  const reserved = Math.max(RESERVED_FILES_MIN, files * RESERVED_FILES_SHARE);
  const allowed = files === Infinity ? wanted : Math.floor(files - reserved);
  const connectionsMax = Math.max(1, Math.min(wanted, allowed));
  const forPeers = Math.min(MEMBERS_MAX, Math.floor(connectionsMax * PEER_CONNECTIONS_SHARE));
  const clientsMax = connectionsMax - forPeers;
  assert(clientsMax >= 1, () => `${clientsMax} of ${connectionsMax} connections are for clients`);
  return { connectionsMax, clientsMax };
}
