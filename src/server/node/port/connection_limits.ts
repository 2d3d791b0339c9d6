/**
 * The limits on a node's connections: in all, of clients, and from one address. Those of peers
 * count for the first alone, and find room when clients do not.
 *
 * Where a process may open no further file, the kernel hands out no connection and keeps offering
 * it: a runtime that goes on to ask burns a processor, and the log gets no next segment either. So
 * a node ends connections before it comes to that, and leaves files for its log and its peers.
 *
 * Where nodes of several clusters share a port, half of the places for clients is dealt out evenly,
 * and is kept for those of each: who floods one cluster keeps nobody from the others.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { commandWords } from "../../../base/advice.ts";
import { allowMoreFix } from "../../../core/driver/driver_advice.ts";
import { assert } from "../../../base/assert.ts";
import {
  ADDRESS_CONNECTIONS_SHARE,
  CONNECTIONS_MAX,
  MEMBERS_MAX,
  OPEN_FILES_KEPT_MIN,
  OPEN_FILES_KEPT_SHARE,
  PEER_CONNECTIONS_SHARE,
} from "../../../base/limits.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import type { ByteStream } from "../../../base/runtime/runtime.ts";

/** Fewer than that are worth a word, and every address may have so many. */
const FEW_CONNECTIONS = 512;

const RAISE_LIMIT = "raise the open file limit of this process (LimitNOFILE, ulimit -n)";

/** What may be chosen of it. */
export interface ConnectionBounds {
  /** The most connections in all; CONNECTIONS_MAX unless given. */
  readonly connectionsMax?: number | undefined;
  /** The most of clients at one address; three quarters of those for clients unless given. */
  readonly connectionsPerAddress?: number | undefined;
}

/** The most connections, and the most while clients are still taken: the rest is for peers. */
interface Limit {
  readonly connectionsMax: number;
  readonly clientsMax: number;
}

/** The connections from one address. */
interface Neighbour {
  openCount: number;
  clientCount: number;
}

/** The clients that are connected to one node. */
export class ServedClients {
  /** How many there are. */
  count = 0;
  /** How many of each address. */
  readonly #counts = new Map<string, number>();

  /** How many are at an address. */
  at(host: string): number {
    return this.#counts.get(host) ?? 0;
  }

  /** One comes, or goes by -1. */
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
  /** Those of each node, where several share the port. */
  readonly #sharers = new Set<ServedClients>();
  readonly #neighbours = new Map<string, Neighbour>();
  #openFilesMax: number | null = null;
  #limit: Limit;
  /** How many connections were refused for their number since that began. */
  #crowdedCount = 0;
  /** How many there might be when the last of them was refused. */
  #crowdedMax = 0;

  /** Nobody is connected. */
  constructor(bounds: ConnectionBounds, logger: Logger, reports: LimitReports) {
    this.#bounds = bounds;
    this.#logger = logger;
    this.#reports = reports;
    this.#limit = limitOf(bounds, null);
  }

  /** All that stand. */
  get streams(): Iterable<ByteStream> {
    return this.#streams;
  }

  /** Whether this one stands. */
  has(stream: ByteStream): boolean {
    return this.#streams.has(stream);
  }

  /** The process may have so many files open; null where that is not known. */
  allowFiles(openFilesMax: number | null): void {
    this.#openFilesMax = openFilesMax;
    this.#limit = limitOf(this.#bounds, openFilesMax);
    const { connectionsMax } = this.#limit;
    if (connectionsMax >= FEW_CONNECTIONS || !this.#isShortOfFiles) return;
    this.#logger.warn("Connection limit reduced because the open file limit is low", {
      connectionsMax,
      fix: RAISE_LIMIT,
    });
  }

  /** One more node, with these clients, shares the port from now on. */
  share(clients: ServedClients): void {
    this.#sharers.add(clients);
  }

  /** It shares the port no more. */
  unshare(clients: ServedClients): void {
    this.#sharers.delete(clients);
  }

  /** A connection has begun; false where it is one too many, and is to end at once. */
  began(stream: ByteStream): boolean {
    this.#streams.add(stream);
    const host = hostOf(stream.remoteAddress);
    const neighbour = this.#neighbours.get(host) ?? { openCount: 0, clientCount: 0 };
    this.#neighbours.set(host, neighbour);
    neighbour.openCount += 1;
    if (this.#streams.size > this.#limit.connectionsMax) {
      this.#crowded();
      return false;
    }
    // Who has said no hello yet may be a peer, but not very many of them are.
    const clientsMax = Math.max(this.#perAddressMax, neighbour.clientCount);
    if (neighbour.openCount <= clientsMax + MEMBERS_MAX) return true;
    this.#refuseNeighbour(host);
    return false;
  }

  /** A connection is that of a client; says why it is refused, or null where it is taken. */
  refusalOfClient(stream: ByteStream, clients: ServedClients): string | null {
    const clientsMax = this.#limit.clientsMax - this.#keptFrom(clients);
    if (this.#streams.size > clientsMax) {
      this.#crowded(clientsMax);
      return `the node has reached its limit of ${clientsMax} connections: close some, or use ` +
        "another node";
    }
    const host = hostOf(stream.remoteAddress);
    const neighbour = this.#neighbours.get(host);
    assert(neighbour !== undefined, () => `nobody is connected from ${host}`);
    if (clients.at(host) >= this.#perAddressMax) return this.#refuseNeighbour(host);
    neighbour.clientCount += 1;
    clients.add(host, 1);
    this.#clients.set(stream, clients);
    return null;
  }

  /** A connection has ended. */
  ended(stream: ByteStream): void {
    if (!this.#streams.delete(stream)) return;
    const host = hostOf(stream.remoteAddress);
    const neighbour = this.#neighbours.get(host)!;
    neighbour.openCount -= 1;
    const clients = this.#clients.get(stream);
    if (clients !== undefined) {
      this.#clients.delete(stream);
      clients.add(host, -1);
      neighbour.clientCount -= 1;
    }
    if (neighbour.openCount === 0) this.#neighbours.delete(host);
    this.#relieved();
  }

  /** What ends from now on makes no place for anybody. */
  close(): void {
    this.#crowdedCount = 0;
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

  /** How many places are kept from those clients, for the clients of other nodes on the port. */
  #keptFrom(clients: ServedClients): number {
    const share = Math.floor(this.#limit.clientsMax / (2 * this.#sharers.size));
    let keptCount = 0;
    for (const other of this.#sharers) {
      if (other !== clients) keptCount += Math.max(0, share - other.count);
    }
    return keptCount;
  }

  #refuseNeighbour(host: string): string {
    const max = this.#perAddressMax;
    const reason = `${host} has reached the limit of ${max} client connections per address`;
    const fix = `close some, ${commandWords(allowMoreFix("connectionsPerAddress"))}`;
    this.#reports.refused("connections_per_address", { client: host, reason, fix });
    return `${reason}: ${fix}`;
  }

  /** Another one is refused; said once, as those who are come again and again. */
  #crowded(clientsMax = this.#limit.clientsMax): void {
    this.#reports.count("connections");
    this.#crowdedMax = clientsMax;
    this.#crowdedCount += 1;
    if (this.#crowdedCount > 1) return;
    const openFilesMax = this.#openFilesMax;
    this.#logger.error("Connection limit reached, rejecting new connections", {
      ...this.#limit,
      ...(openFilesMax === null ? {} : { openFilesMax }),
      fix: this.#isShortOfFiles ? RAISE_LIMIT : "check which clients open so many connections",
    });
  }

  #relieved(): void {
    const refusedCount = this.#crowdedCount;
    // A while before the next one is refused, so that one client that comes and goes is not news.
    if (refusedCount === 0 || this.#streams.size > this.#crowdedMax * 0.75) return;
    this.#crowdedCount = 0;
    this.#logger.info("Accepting new connections again", { refusedCount });
  }
}

/** The process may have `openFilesMax` files open; null where that is not known. */
function limitOf(bounds: ConnectionBounds, openFilesMax: number | null): Limit {
  const wanted = bounds.connectionsMax ?? CONNECTIONS_MAX;
  const files = openFilesMax ?? Infinity;
  const kept = Math.max(OPEN_FILES_KEPT_MIN, files * OPEN_FILES_KEPT_SHARE);
  const allowed = files === Infinity ? wanted : Math.floor(files - kept);
  const connectionsMax = Math.max(1, Math.min(wanted, allowed));
  const forPeers = Math.min(MEMBERS_MAX, Math.floor(connectionsMax * PEER_CONNECTIONS_SHARE));
  const clientsMax = connectionsMax - forPeers;
  assert(clientsMax >= 1, () => `${clientsMax} of ${connectionsMax} connections are for clients`);
  return { connectionsMax, clientsMax };
}
