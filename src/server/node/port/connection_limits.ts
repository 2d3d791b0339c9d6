/**
 * Limits the connections of a node on all its ports: in total, for all clients, and per remote
 * address. A process without free file descriptors cannot open the next log segment, and may spin
 * on failing accepts. So the node rejects connections before that point.
 *
 * Clients cannot lock out peers and operators:
 *
 * - A part of the limit is reserved for the ranks above `client` (connection_rank.ts). If that part
 *   is used up, a new connection replaces one of a lower rank.
 * - A connection has no claim to its slot before its handshake, or after it was rejected. It is
 *   closed if a new connection needs the slot. Some slots are always left for handshakes.
 *
 * A node that is short of memory admits fewer clients.
 *
 * If nodes of several clusters share a port, half of the client slots are reserved for them in
 * equal parts. A flood of connections to one cluster then cannot lock out the others.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { cliText } from "../../../base/advice.ts";
import { raiseLimitFix } from "../../../core/driver/driver_advice.ts";
import { assert } from "../../../base/assert.ts";
import {
  ADDRESS_CONNECTIONS_SHARE,
  CONNECTIONS_MAX,
  FORWARDER_FILES_RESERVED,
  HANDSHAKE_CONNECTIONS_SHARE,
  MEMBERS_MAX,
  PEER_CONNECTIONS_SHARE,
  RESERVED_FILES_MIN,
  RESERVED_FILES_SHARE,
} from "../../../base/limits.ts";
import type { LimitReports } from "../../../core/driver/limit_reports.ts";
import type { Logger } from "../../../base/logger.ts";
import { type MemoryBudgets, NO_BUDGETS } from "../../../base/runtime/memory_budgets.ts";
import type { ByteStream } from "../../../base/runtime/runtime.ts";
import { type Rank, RANKS } from "./connection_rank.ts";

/** A lower connection limit causes a warning. Also the minimum of the default per-address limit. */
const FEW_CONNECTIONS = 512;

/** The approximate memory of an idle connection. */
const CONNECTION_BYTES = 10 * 1024;
/** With fewer connections, the node does not read its memory gauge for each new one. */
const UNCHECKED_CONNECTIONS = 128;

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

interface ConnectionCaps {
  readonly connectionsMax: number;
  /** The connections above this number can only be handshakes. */
  readonly admittedMax: number;
  readonly clientsMax: number;
}

interface ConnectionSlot {
  /** The set that holds the connection: that of its rank, its host's handshakes, or the rejected. */
  group: Set<ByteStream>;
  /** Set if the connection counts as a client of that node. */
  clients: ServedClients | null;
  refusal: string | null;
}

/** Counts the client connections of one node. */
export class ServedClients {
  count = 0;
  readonly #countsByHost = new Map<string, number>();

  countFrom(host: string): number {
    return this.#countsByHost.get(host) ?? 0;
  }

  add(host: string, change: 1 | -1): void {
    this.count += change;
    const count = this.countFrom(host) + change;
    if (count === 0) this.#countsByHost.delete(host);
    else this.#countsByHost.set(host, count);
  }
}

export class ConnectionLimits {
  readonly #bounds: ConnectionBounds;
  readonly #logger: Logger;
  readonly #reports: LimitReports;
  readonly #budgets: MemoryBudgets;
  readonly #slots = new Map<ByteStream, ConnectionSlot>();
  /** Each of these sets lists its oldest connection first. */
  readonly #byRank: Readonly<Record<Rank, Set<ByteStream>>> = {
    client: new Set(),
    forwarder: new Set(),
    operator: new Set(),
    peer: new Set(),
  };
  readonly #rejected = new Set<ByteStream>();
  /** The connections that have not completed their handshake, by host. */
  readonly #handshakes = new Map<string, Set<ByteStream>>();
  /** The client counts of each node, if several nodes share the port. */
  readonly #sharingNodes = new Set<ServedClients>();
  /** The connections that this node has opened to forward requests. */
  #outboundCount = 0;
  #openFilesMax: number | null = null;
  #limit: ConnectionCaps;
  /** The number of connections rejected in the current overload, or 0. */
  #rejectedCount = 0;
  /** The client limit that applied at the last rejection. */
  #limitAtOverload = 0;

  constructor(
    bounds: ConnectionBounds,
    logger: Logger,
    reports: LimitReports,
    budgets: MemoryBudgets = NO_BUDGETS,
  ) {
    this.#budgets = budgets;
    this.#bounds = bounds;
    this.#logger = logger;
    this.#reports = reports;
    this.#limit = computeLimits(bounds, Infinity);
  }

  get streams(): Iterable<ByteStream> {
    return this.#slots.keys();
  }

  has(stream: ByteStream): boolean {
    return this.#slots.has(stream);
  }

  setOpenFileLimit(openFilesMax: number | null): void {
    this.#openFilesMax = openFilesMax;
    this.#adjustOutbound(0);
    const { connectionsMax } = this.#limit;
    if (connectionsMax >= FEW_CONNECTIONS || !this.#isShortOfFiles) return;
    this.#logger.warn("Connection limit reduced because the open file limit is low", {
      event: "connection_limit_reduced",
      connectionsMax,
      fix: RAISE_LIMIT,
    });
  }

  /** Reserves client slots for another node that shares the port. */
  addSharingNode(clients: ServedClients): void {
    this.#sharingNodes.add(clients);
  }

  removeSharingNode(clients: ServedClients): void {
    this.#sharingNodes.delete(clients);
  }

  /**
   * Counts a new connection, and closes another one if that is necessary. Returns false if the
   * caller must close the new connection instead.
   *
   * @param clients Given for a port that serves only clients. The connection is then admitted or
   *   rejected immediately; see `exceededLimit`.
   */
  track(stream: ByteStream, clients?: ServedClients): boolean {
    const host = hostOf(stream.remoteAddress);
    const handshakes = this.#handshakes.get(host) ?? new Set();
    this.#handshakes.set(host, handshakes.add(stream));
    this.#slots.set(stream, { group: handshakes, clients: null, refusal: null });
    if (clients !== undefined) this.admit(stream, "client", clients);
    let surplus: ByteStream;
    if (this.#slots.size > this.#limit.connectionsMax) {
      if (this.exceededLimit(stream) === null) this.#recordOverload();
      surplus = this.#evictionCandidate(stream);
    } else if (handshakes.size > this.#perAddressMax + MEMBERS_MAX) {
      this.#refuseHost(host);
      surplus = idlest(handshakes, stream) ?? stream;
    } else return true;
    if (surplus === stream) this.untrack(stream);
    else this.#evict(surplus);
    return surplus !== stream;
  }

  /** Returns the reason for rejecting a connection, or counts it in its rank and returns null. */
  admit(stream: ByteStream, rank: Rank, clients: ServedClients): string | null {
    const slot = this.#slots.get(stream);
    // An evicted connection can still deliver data that it had received.
    if (slot === undefined) return limitReason(this.#limit.connectionsMax);
    const host = hostOf(stream.remoteAddress);
    slot.refusal = rank === "client" ? this.#clientRefusal(host, clients) : this.#evictIfFull(rank);
    this.#moveToGroup(stream, slot.refusal === null ? this.#byRank[rank] : this.#rejected);
    if (slot.refusal === null && rank === "client") {
      slot.clients = clients;
      clients.add(host, 1);
    }
    return slot.refusal;
  }

  /** Returns the limit that a connection exceeds, or null. */
  exceededLimit(stream: ByteStream): string | null {
    return this.#slots.get(stream)?.refusal ?? null;
  }

  /** Takes the rank away from a connection that is closing, because it was rejected. */
  reject(stream: ByteStream): void {
    this.#moveToGroup(stream, this.#rejected);
  }

  /** True if the node rejects new clients from every address. */
  isFull(clients: ServedClients): boolean {
    const { size } = this.#byRank.operator;
    // Operators do not count towards the client limit, so a status request does not change it.
    return this.#admittedCount - size >= this.#clientsMax(clients) ||
      this.#admittedCount >= this.#limit.admittedMax;
  }

  /** Returns the reason if only the limit per address rejects new clients from the same host. */
  addressLimitOf({ remoteAddress }: ByteStream, clients: ServedClients): string | null {
    const host = hostOf(remoteAddress);
    const isLimited = clients.countFrom(host) >= this.#perAddressMax && !this.isFull(clients);
    return isLimited ? this.#hostLimitReason(host) : null;
  }

  untrack(stream: ByteStream): void {
    this.#moveToGroup(stream, null);
    this.#checkOverloadEnd();
  }

  /**
   * Counts a connection that forwards requests to the leader. There is one for each client name, so
   * they need the file descriptors of clients. Returns false if none is left.
   */
  reserveOutbound(): boolean {
    const { connectionsMax } = this.#limit;
    this.#adjustOutbound(1);
    const limit = this.#limit;
    if (limit.connectionsMax === connectionsMax || this.#admittedCount <= limit.clientsMax) {
      return true;
    }
    this.#recordOverload();
    this.#adjustOutbound(-1);
    return false;
  }

  releaseOutbound(): void {
    this.#adjustOutbound(-1);
  }

  /** Suppresses the "Accepting new connections again" message during shutdown. */
  close(): void {
    this.#rejectedCount = 0;
  }

  #adjustOutbound(change: number): void {
    this.#outboundCount += change;
    const files = this.#openFilesMax;
    const excess = Math.max(0, this.#outboundCount - FORWARDER_FILES_RESERVED);
    this.#limit = computeLimits(this.#bounds, files === null ? Infinity : fdBudget(files) - excess);
  }

  get #admittedCount(): number {
    return RANKS.reduce((sum, rank) => sum + this.#byRank[rank].size, 0);
  }

  #clientsMax(clients: ServedClients): number {
    // `isFull` counts the connections of other nodes too, but they must not use the clients' memory.
    const nodeCount = this.#byRank.peer.size + this.#byRank.forwarder.size;
    const allMax = Math.min(this.#limit.clientsMax, this.#allClientsMax + nodeCount);
    return allMax - this.#reservedForOthers(clients);
  }

  #clientRefusal(host: string, clients: ServedClients): string | null {
    if (this.isFull(clients)) {
      const clientsMax = this.#clientsMax(clients);
      this.#recordOverload(clientsMax);
      return limitReason(clientsMax);
    }
    return clients.countFrom(host) >= this.#perAddressMax ? this.#refuseHost(host) : null;
  }

  /** Returns a reason if there is no room. The newest connection of the lowest rank is closed. */
  #evictIfFull(rank: Rank): string | null {
    const { admittedMax } = this.#limit;
    if (this.#admittedCount < admittedMax) return null;
    this.#recordOverload();
    const lower = RANKS.slice(0, RANKS.indexOf(rank)).find((one) => this.#byRank[one].size > 0);
    if (lower === undefined) return rank === "peer" ? null : limitReason(admittedMax);
    this.#evict([...this.#byRank[lower]].at(-1)!);
    return null;
  }

  /** Prefers a rejected connection, and then a handshake from the host that has the most. */
  #evictionCandidate(newest: ByteStream): ByteStream {
    for (const stream of this.#rejected) return stream;
    let most = new Set<ByteStream>();
    for (const one of this.#handshakes.values()) if (one.size > most.size) most = one;
    return idlest(most, newest) ?? newest;
  }

  #evict(stream: ByteStream): void {
    this.#moveToGroup(stream, null);
    stream.destroy();
  }

  /** With null, forgets the connection. */
  #moveToGroup(stream: ByteStream, group: Set<ByteStream> | null): void {
    const slot = this.#slots.get(stream);
    if (slot === undefined) return;
    const host = hostOf(stream.remoteAddress);
    slot.group.delete(stream);
    if (this.#handshakes.get(host)?.size === 0) this.#handshakes.delete(host);
    slot.clients?.add(host, -1);
    slot.clients = null;
    if (group === null) this.#slots.delete(stream);
    else slot.group = group.add(stream);
  }

  get #isShortOfFiles(): boolean {
    return this.#limit.connectionsMax < (this.#bounds.connectionsMax ?? CONNECTIONS_MAX);
  }

  /** The limit for all clients, which the free memory may lower. */
  get #allClientsMax(): number {
    const { clientsMax } = this.#limit;
    if (this.#slots.size < UNCHECKED_CONNECTIONS) return clientsMax;
    const bytes = this.#budgets.availableBytes("idleConnections");
    return Math.min(clientsMax, Math.floor(bytes / CONNECTION_BYTES));
  }

  get #perAddressMax(): number {
    const clientsMax = this.#allClientsMax;
    const share = Math.floor(clientsMax * ADDRESS_CONNECTIONS_SHARE);
    return this.#bounds.connectionsPerAddress ??
      Math.max(share, Math.min(clientsMax, FEW_CONNECTIONS));
  }

  /** Returns the number of unused slots that are reserved for other nodes on the port. */
  #reservedForOthers(clients: ServedClients): number {
    const share = Math.floor(this.#allClientsMax / (2 * this.#sharingNodes.size));
    let reserved = 0;
    for (const other of this.#sharingNodes) {
      if (other !== clients) reserved += Math.max(0, share - other.count);
    }
    return reserved;
  }

  #hostLimitReason(host: string): string {
    return `${host} has reached the limit of ${this.#perAddressMax} client connections per address`;
  }

  #refuseHost(host: string): string {
    const reason = this.#hostLimitReason(host);
    const fix = `close some, ${cliText(raiseLimitFix("connectionsPerAddress"))}`;
    this.#reports.reportRejection("connections_per_address", { client: host, reason, fix });
    return `${reason}: ${fix}`;
  }

  /** Logs only the first rejection of an overload, because rejected clients keep retrying. */
  #recordOverload(clientsMax = this.#limit.clientsMax): void {
    this.#reports.countRejection("connections");
    this.#limitAtOverload = clientsMax;
    this.#rejectedCount += 1;
    if (this.#rejectedCount > 1) return;
    const openFilesMax = this.#openFilesMax;
    this.#logger.error("Connection limit reached, rejecting new connections", {
      event: "connection_limit_reached",
      connectionsMax: this.#limit.connectionsMax,
      clientsMax: this.#allClientsMax,
      ...(openFilesMax === null ? {} : { openFilesMax }),
      fix: this.#overloadFix,
    });
  }

  get #overloadFix(): string {
    if (this.#allClientsMax < this.#limit.clientsMax) return "raise the node's memory limit";
    return this.#isShortOfFiles ? RAISE_LIMIT : "check which clients open so many connections";
  }

  #checkOverloadEnd(): void {
    const refusedCount = this.#rejectedCount;
    // End the overload only at 75% of the limit, so that one client cannot flood the log.
    if (refusedCount === 0 || this.#slots.size > this.#limitAtOverload * 0.75) return;
    this.#rejectedCount = 0;
    this.#logger.info("Accepting new connections again", {
      event: "connection_limit_ended",
      refusedCount,
    });
  }
}

/** Returns the oldest connection that has sent nothing, or else the oldest. Skips `newest`. */
function idlest(handshakes: ReadonlySet<ByteStream>, newest: ByteStream): ByteStream | undefined {
  let oldest: ByteStream | undefined;
  for (const stream of handshakes) {
    if (stream === newest) continue;
    if (stream.hasTlsStarted !== true) return stream;
    oldest ??= stream;
  }
  return oldest;
}

function limitReason(max: number): string {
  return `the node has reached its limit of ${max} connections: close some, or use another node`;
}

/** Returns the number of file descriptors that connections may use. */
function fdBudget(openFilesMax: number): number {
  const reserved = Math.max(RESERVED_FILES_MIN, openFilesMax * RESERVED_FILES_SHARE);
  return openFilesMax === Infinity ? Infinity : Math.floor(openFilesMax - reserved);
}

function computeLimits(bounds: ConnectionBounds, files: number): ConnectionCaps {
  const connectionsMax = Math.max(1, Math.min(bounds.connectionsMax ?? CONNECTIONS_MAX, files));
  const reserved = Math.min(MEMBERS_MAX, Math.floor(connectionsMax * PEER_CONNECTIONS_SHARE));
  const clientsMax = connectionsMax - reserved;
  assert(clientsMax >= 1, () => `the limit of ${connectionsMax} leaves no client connection`);
  const admittedMax = connectionsMax - Math.ceil(reserved * HANDSHAKE_CONNECTIONS_SHARE);
  return { connectionsMax, admittedMax, clientsMax };
}
