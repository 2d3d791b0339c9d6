/**
 * The places where nodes may be reached, and what is known of them: the seeds that a client was
 * given, and the members that the cluster named.
 *
 * @module
 */
import { hostOf, splitAddress } from "../../base/address.ts";
import { MEMBERS_MAX } from "../../base/limits.ts";
import type { DialingRuntime } from "../../base/runtime/runtime.ts";
import type { Address, ClusterId, NodeId } from "../../base/types.ts";
import type { StatusAnswer } from "../../core/wire/messages/client_messages.ts";
import { FORWARDING_PROTOCOL, type HelloReply } from "../../core/wire/messages/hello.ts";
import type { StatusMember } from "../../core/wire/messages/node_status.ts";
import type { Dialer } from "../pending/process_hold.ts";
import { type EndpointObservation, formatSpan } from "../pending/request_report.ts";
import {
  ClientConnection,
  type ConnectionOwner,
  type ConnectionRequest,
  type SendFailure,
} from "./client_connection.ts";
import { heardLeader } from "./heard_leader.ts";
import { isName } from "./name_check.ts";
import { type ProbeFailure, probeFailureOf } from "../pending/probe_failure.ts";

/** The least time between two checks of an endpoint's name, in milliseconds. */
const NAME_RECHECK_MS = 1_000;

/** What all endpoints of a client share. */
export interface EndpointContext {
  readonly runtime: DialingRuntime;
  readonly clusterName: string;
  readonly isNameRequired: boolean;
  /** The cluster that is wanted; empty until one is known. */
  clusterId: ClusterId | "";
  /** An endpoint accepted the hello. */
  readonly opened: (endpoint: Endpoint, reply: HelloReply) => void;
  /** An endpoint that was silent said how it is. */
  readonly probed: (endpoint: Endpoint, status: StatusAnswer) => void;
  /** An endpoint owes the answer to a command or a query, and has been silent for long. */
  readonly overdue: (endpoint: Endpoint, heardMs: number) => void;
  /** A connection of an endpoint ended, or takes long to come about. */
  readonly closed: (endpoint: Endpoint, failure: SendFailure) => void;
}

/** One address; it has at most one connection at a time that takes requests. */
export class Endpoint {
  /** Where it is. */
  readonly address: Address;
  /** Named by the user, so never forgotten. */
  readonly isSeed: boolean;
  /** The node behind the address, 0 where unknown. */
  nodeId: NodeId = 0;
  /** Whether it is a voter, null where unknown. */
  voter: boolean | null = null;
  /** Whether the node is known to be the witness, which serves nobody. */
  isWitness = false;
  /** The last dial failed, or takes long, and nobody has looked again. */
  isDown = false;
  /** Why it refuses this client, or null. */
  denial: string | null = null;
  /** When it last answered anything, in the clock's milliseconds. */
  answeredMs = -Infinity;
  /** Whether a question about its status is under way. */
  isProbed = false;
  /** Since when no dial has led to a node, in the clock's milliseconds; null where one has. */
  unreachedSinceMs: number | null = null;
  /** Since when it is being dialed, in the clock's milliseconds; null where it is not. */
  dialedSinceMs: number | null = null;
  /** How long it took to get to the node the last time, in milliseconds. */
  dialTookMs = 0;
  /** The node that answered here last, whoever should; 0 for none. */
  metId: NodeId = 0;
  /** Of a detour: the endpoint of the same node for all that it answers itself. */
  readonly direct: Endpoint | null;
  readonly #context: EndpointContext;
  #connection: ClientConnection | null = null;
  /** Connections that the node has dismissed, and on which it still owes answers. */
  readonly #dismissed = new Set<ClientConnection>();
  /** The last status or failure. */
  #seen: Pick<EndpointObservation, "text" | "isLeader" | "failure"> = { text: "no response yet" };
  /** It knows of no configuration. */
  #waits = false;
  /** What it wants people to know. */
  #notes: readonly string[] = [];
  /** The leader that it named last, 0 for none. */
  #leaderId: NodeId = 0;
  /** The protocol that it speaks; 0 before it has said so. */
  protocol = 0;
  #detour: Endpoint | null = null;
  /** When the name may be checked again, in the clock's milliseconds. */
  #nameCheckDueMs = -Infinity;

  /** Creates the endpoint without dialing. */
  constructor(
    options: { address: Address; isSeed: boolean; context: EndpointContext; direct?: Endpoint },
  ) {
    this.address = options.address;
    this.isSeed = options.isSeed;
    this.direct = options.direct ?? null;
    this.#context = options.context;
  }

  /**
   * The way to a leader that cannot be reached from here: a second connection to this node, on
   * which it hands on what only the leader can answer. Null where it does not know how.
   */
  get detour(): Endpoint | null {
    if (this.protocol < FORWARDING_PROTOCOL) return null;
    const { address } = this;
    const context = this.#context;
    return this.#detour ??= new Endpoint({ address, isSeed: false, context, direct: this });
  }

  /** Whether requests can be sent at once. */
  get isOpen(): boolean {
    return this.#connection?.isOpen === true;
  }

  /** Whether it owes the answer to a command or a query, and has been silent for long. */
  get isOverdue(): boolean {
    return this.#connection?.isOverdue === true;
  }

  /** Another node leads: where this one is overdue, commands and queries go there. */
  recall(): void {
    this.#connection?.recall();
  }

  /** Requests under way. */
  get pendingCount(): number {
    let count = (this.#connection?.pendingCount ?? 0) + (this.#detour?.pendingCount ?? 0);
    for (const { pendingCount } of this.#dismissed) count += pendingCount;
    return count;
  }

  /** What was last seen here. */
  get observation(): EndpointObservation {
    const { address, nodeId, voter } = this;
    const reached = this.isOpen;
    const said = { waits: this.#waits, notes: this.#notes, leaderId: this.#leaderId || null };
    return { address, id: nodeId || null, nodeId, voter, reached, ...said, ...this.#seen };
  }

  /** The connection; a new one is dialed where there is none. */
  connect(): ClientConnection {
    if (this.#connection?.isForgotten === false) return this.#connection;
    this.#connection?.retire();
    const context = this.#context;
    const { runtime, clusterName, isNameRequired } = context;
    this.dialedSinceMs = runtime.clock.nowMs();
    const connection: ClientConnection = new ClientConnection(runtime, {
      address: this.address,
      get clusterId() {
        return context.clusterId;
      },
      clusterName,
      isNameRequired,
      forwarding: this.direct === null ? "none" : "wanted",
      owner: this.#ownerOf(() => connection),
    });
    return this.#connection = connection;
  }

  /** Takes a request back; returns whether the node may have received it. */
  withdraw(request: ConnectionRequest): boolean {
    return [this.#connection, ...this.#dismissed].some((one) => one?.withdraw(request));
  }

  /** Notes what the node says of itself. */
  observeStatus(status: StatusAnswer): void {
    this.nodeId = status.nodeId;
    this.isWitness = status.witness?.id === status.nodeId;
    this.answeredMs = this.#context.runtime.clock.nowMs();
    const isLeader = status.role === "leader" && !this.isWitness;
    this.#seen = { text: describeStatus(status), ...(isLeader && { isLeader }) };
    this.#waits = status.configurationIndex === 0;
    this.#notes = status.notes;
    this.#leaderId = heardLeader(status);
    // The node may have been removed, and its name given to its replacement.
    if (!isLeader && this.#leaderId === 0) this.recheckName();
  }

  /**
   * Looks the name up again, and drops the connection if the name has moved. The connection is not
   * simply redialed, because behind a proxy a name can lead to another node permanently.
   */
  recheckName(): void {
    const { clock, network: { routes } } = this.#context.runtime;
    const connection = this.#connection;
    if (routes === undefined || connection?.isOpen !== true || !isName(this.address)) return;
    if (clock.nowMs() < this.#nameCheckDueMs) return;
    this.#nameCheckDueMs = clock.nowMs() + NAME_RECHECK_MS;
    routes.lookUp(hostOf(this.address)).then((hosts) => connection.closeIfStale(hosts), () => {
      // An open connection is kept during a DNS outage.
    });
  }

  /** Notes that the node answered a request. */
  noteAnswer(): void {
    this.answeredMs = this.#context.runtime.clock.nowMs();
  }

  /** Closes the connection, if any. */
  close(): void {
    this.#detour?.close();
    this.#connection?.close();
    for (const connection of [...this.#dismissed]) connection.close();
  }

  /** Whether it is being dialed. */
  get isDialing(): boolean {
    return this.dialedSinceMs !== null || this.#detour?.isDialing === true;
  }

  /** Gives up a dial that nobody waits for. */
  abandonDial(): void {
    this.#detour?.abandonDial();
    this.#connection?.abandonDial();
  }

  /** Hears of a connection; once that is dismissed, it says nothing of the node any more. */
  #ownerOf(connection: () => ClientConnection): ConnectionOwner {
    return {
      connectionOpened: (reply) => this.#opened(reply),
      connectionProbed: (status) => this.#context.probed(this, status),
      connectionOverdue: (heardMs) => this.#context.overdue(this, heardMs),
      connectionDelayed: (failure) => this.#delayed(failure),
      connectionDismissed: (failure) => {
        if (this.#connection !== connection()) return;
        this.#dismissed.add(connection());
        this.#closed(failure);
      },
      connectionClosed: (failure) => {
        if (!this.#dismissed.delete(connection())) this.#closed(failure);
      },
    };
  }

  #opened(reply: HelloReply): void {
    this.#connection?.unref();
    this.isDown = false;
    this.denial = null;
    this.nodeId = reply.nodeId;
    this.metId = reply.nodeId;
    this.unreachedSinceMs = null;
    this.protocol = reply.protocol;
    this.answeredMs = this.#context.runtime.clock.nowMs();
    this.dialTookMs = this.answeredMs - (this.dialedSinceMs ?? this.answeredMs);
    this.dialedSinceMs = null;
    this.#seen = { text: "connected" };
    this.#context.opened(this, reply);
  }

  #delayed(failure: SendFailure): void {
    this.isDown = true;
    this.unreachedSinceMs ??= this.#context.runtime.clock.nowMs();
    this.#seen = { text: failure.reason, failure: probeFailureOf(failure) };
    this.#context.closed(this, failure);
  }

  #closed(failure: SendFailure): void {
    this.#connection = null;
    this.dialedSinceMs = null;
    this.isDown = failure.kind !== "lost";
    if (this.isDown) this.unreachedSinceMs ??= this.#context.runtime.clock.nowMs();
    this.denial = failure.kind === "denied" ? failure.reason : null;
    const text = failure.kind === "denied"
      ? `refuses this client: ${failure.reason}`
      : failure.reason;
    this.#seen = { text, failure: probeFailureOf(failure) };
    this.#context.closed(this, failure);
  }
}

/** A member whose address another one has inherited: nobody can ask it. */
interface DisplacedMember extends Pick<StatusMember, "id" | "address" | "voter"> {
  /** Who is there, for people. */
  readonly reason: string;
}

/** The endpoints, in the order of discovery. */
export class EndpointDirectory implements Dialer {
  readonly #context: EndpointContext;
  readonly #endpoints = new Map<Address, Endpoint>();
  /** The newest configuration that a status answer carried. */
  #configurationIndex = 0;
  #displaced: readonly DisplacedMember[] = [];

  /** Where reads go first, if not to the leader. */
  readonly nearest: Endpoint | null;

  /** Knows the seeds. */
  constructor(
    { endpoints, nearest }: { endpoints: readonly Address[]; nearest: Address | null },
    context: EndpointContext,
  ) {
    this.#context = context;
    for (const address of endpoints) this.#add(address, true);
    this.nearest = nearest === null ? null : this.named(nearest);
  }

  /** Every endpoint. */
  values(): IterableIterator<Endpoint> {
    return this.#endpoints.values();
  }

  /** The members that have no endpoint, as another one is at their address. */
  get displaced(): readonly DisplacedMember[] {
    return this.#displaced;
  }

  /** The endpoint at an address that the user names: added as a seed if it is new. */
  named(address: Address): Endpoint {
    return this.#endpoints.get(address) ?? this.#add(address, true);
  }

  /**
   * The endpoint that a node named as the leader.
   *
   * @returns Null where the hint is none, or leads to no address.
   */
  hinted(leaderId: NodeId, address: Address | ""): Endpoint | null {
    if (leaderId === 0) return null;
    if (address === "") return this.#byNodeId(leaderId);
    const known = this.#endpoints.get(address);
    if (known !== undefined) return known;
    if (!this.#hasRoom() || splitAddress(address) === null) return this.#byNodeId(leaderId);
    const endpoint = this.#add(address, false);
    endpoint.nodeId = leaderId;
    return endpoint;
  }

  /**
   * Learns the members from a status answer, unless a newer configuration is known, and forgets
   * those that it does not name any more.
   */
  learn(status: StatusAnswer): void {
    if (status.configurationIndex < this.#configurationIndex) return;
    if (status.members.length === 0) return;
    this.#configurationIndex = status.configurationIndex;
    const named = new Set<Address>();
    const displaced: DisplacedMember[] = [];
    for (const member of status.members) {
      const holder = this.#holderOf(member, status.members);
      if (holder === member) this.#learnMember(member, named);
      else displaced.push({ ...member, reason: `node ${holder.id} now uses its address` });
    }
    this.#displaced = displaced;
    for (const endpoint of [...this.#endpoints.values()]) {
      const member = status.members.find(({ id }) => id === endpoint.nodeId);
      if (member !== undefined) endpoint.isWitness = member.id === status.witness?.id;
      if (named.has(endpoint.address)) continue;
      endpoint.voter = member === undefined ? null : member.voter;
      if (endpoint.isSeed || endpoint.pendingCount > 0) continue;
      this.#endpoints.delete(endpoint.address);
      endpoint.close();
    }
  }

  /**
   * What was seen at each node: one observation a node, also where two addresses lead to it.
   */
  observations(): EndpointObservation[] {
    const observations: EndpointObservation[] = [];
    for (const endpoint of this.#endpoints.values()) {
      const { observation } = endpoint;
      const twin = observations.findIndex((other) =>
        observation.id !== null && other.id === observation.id
      );
      if (twin < 0) observations.push(observation);
      else if (!observations[twin]?.reached && observation.reached) {
        observations[twin] = observation;
      }
    }
    for (const { id, address, voter, reason: text } of this.#displaced) {
      if (observations.some((other) => other.id === id)) continue;
      const failure: ProbeFailure = { code: "address_reused", detail: text };
      observations.push({ address, id, nodeId: id, voter, reached: false, text, failure });
    }
    return observations;
  }

  /** Whether any endpoint is being dialed. */
  get isDialing(): boolean {
    for (const endpoint of this.#endpoints.values()) if (endpoint.isDialing) return true;
    return false;
  }

  /** Gives up the dials that nobody waits for. */
  abandonDials(): void {
    for (const endpoint of [...this.#endpoints.values()]) endpoint.abandonDial();
  }

  /** Closes every connection. */
  close(): void {
    for (const endpoint of [...this.#endpoints.values()]) endpoint.close();
  }

  /**
   * Who is at the address of a member. A spare may have inherited that of one that is down: then it
   * is who answers there, or is reached by the others, or else has come last.
   */
  #holderOf(member: StatusMember, members: readonly StatusMember[]): StatusMember {
    const there = members.filter(({ address }) => address === member.address);
    if (there.length === 1 || member.address === "") return member;
    const endpoint = this.#endpoints.get(member.address);
    return there.find(({ id }) => endpoint?.isOpen && id === endpoint.metId) ??
      there.find(({ reachable }) => reachable) ??
      there.reduce((one, other) => other.id > one.id ? other : one);
  }

  #learnMember(member: StatusMember, named: Set<Address>): void {
    if (splitAddress(member.address) === null) return;
    named.add(member.address);
    const known = this.#endpoints.get(member.address);
    if (known === undefined && !this.#hasRoom()) return;
    const endpoint = known ?? this.#add(member.address, false);
    endpoint.nodeId = member.id;
    endpoint.voter = member.voter;
    if (endpoint.metId !== member.id) endpoint.recheckName();
  }

  #add(address: Address, isSeed: boolean): Endpoint {
    const endpoint = new Endpoint({ address, isSeed, context: this.#context });
    this.#endpoints.set(address, endpoint);
    return endpoint;
  }

  #byNodeId(nodeId: NodeId): Endpoint | null {
    for (const endpoint of this.#endpoints.values()) {
      if (endpoint.nodeId === nodeId) return endpoint;
    }
    return null;
  }

  /** Members of an old and a new configuration, and as many seeds. */
  #hasRoom(): boolean {
    return this.#endpoints.size < 4 * MEMBERS_MAX;
  }
}

/** A node's status in one line: `follower, term 42, no leader for 38s`. */
function describeStatus(status: StatusAnswer): string {
  const { role, term, leaderId, leaderContactAgeMs, notes } = status;
  const parts: string[] = [status.witness?.id === status.nodeId ? "witness" : role, `term ${term}`];
  if (role === "leader") {
    if (leaderContactAgeMs >= 1000) parts.push(`no quorum for ${formatSpan(leaderContactAgeMs)}`);
  } else if (heardLeader(status) === 0) {
    parts.push(`no leader for ${formatSpan(leaderContactAgeMs)}`);
  } else {
    parts.push(`its leader is node ${leaderId}`);
  }
  return [parts.join(", "), ...notes].join("; ");
}
