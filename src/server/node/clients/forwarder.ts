/**
 * Forwards leader-only requests for clients that can reach this node but not the leader, for
 * example through a load balancer. A client opts in during its handshake.
 *
 * The forwarder never retries, because it does not know the client's deadline. If a response is
 * lost, the client receives an error and retries with the same command id. A response also counts
 * as lost if it is overdue and this node now knows a different leader.
 *
 * The handshake with the leader prevents further forwarding. It also names the original caller for
 * access control, so there is one connection per caller identity. If the leader rejects this
 * handshake as unsupported, the client is redirected to the leader.
 *
 * @module
 */
import {
  ClientConnection,
  type ConnectionRequest,
  type OutgoingRequest,
  type SendFailure,
} from "../../../client/connections/client_connection.ts";
import { EarliestTimer } from "../../../client/pending/earliest_timer.ts";
import type {
  MembershipOutcome,
  MembershipRequest,
  ProposalSink,
  Requests,
  TransferResult,
} from "../../../core/driver/requests/requests.ts";
import {
  AbortedError,
  type Applied,
  LeadershipLostError,
  NoQuorumError,
  NotLeaderError,
  OverloadedError,
  RaftError,
} from "../../../base/errors.ts";
import { PROPOSALS_WAITING_BYTES_MAX } from "../../../base/limits.ts";
import type { Runtime, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import { NO_BUDGETS, queueBytesFor } from "../../../base/runtime/memory_budgets.ts";
import type { ClientResponse, ErrorResponse } from "../../../wire/messages/client_messages.ts";
import type { Caller, CallOptions } from "../../../wire/messages/hello.ts";
import type { Port } from "../port/port.ts";
import type { NodeCertificate } from "../port/node_certificate.ts";
import { readOrForward } from "./read_or_forward.ts";

/** Delay before reconnecting to a leader that rejected a forwarding connection. */
const REFUSED_MS = 10_000;

/** How often to check for a new leader while a response is overdue. */
const CHECK_MS = 20;

/** How long an unused forwarder stays open, for HTTP clients that connect for each request. */
const LINGER_MS = 1_000;

/** Above this number of forwarders, none lingers, because clients need the connection slots. */
const LINGERING_MAX = 32;

/** Carries the leader's error response to the client unchanged. */
export class ForwardedError extends RaftError {
  override readonly name = "ForwardedError";
  override readonly code: RaftError["code"];
  override readonly applied: Applied;
  readonly answer: ErrorResponse;

  constructor(answer: ErrorResponse) {
    super(answer.message);
    this.code = answer.code as RaftError["code"];
    this.applied = answer.applied;
    this.answer = answer;
  }
}

interface LeaderLink {
  readonly leader: { readonly id: NodeId; readonly address: Address };
  readonly connection: ClientConnection;
  /** The digest in the handshake. A change of the revocation list needs a new connection. */
  readonly revocationDigest: string | undefined;
  refusedAtMs: number | null;
  pendingCount: number;
}

/** The requests that only the leader can serve. */
export type LeaderRequests = Pick<
  Requests,
  "proposeTo" | "call" | "changeMembership" | "transferLeadership"
>;

type PortLimits = Partial<Pick<Port, "connections" | "memory">>;

interface ForwarderOptions {
  readonly runtime: Runtime;
  readonly node: Requests;
  /** The port whose limits apply. Default: no limits. */
  readonly port?: PortLimits | undefined;
  /** The node that must run all requests. Default: the leader, or this node for a read. */
  readonly target?: LeaderLink["leader"];
  /** True for the node's own requests, which no revocation can affect. Default: false. */
  readonly isOwn?: boolean;
}

/** Handles requests locally if this node is the leader or knows no leader. */
export class Forwarder implements LeaderRequests {
  readonly #options: ForwarderOptions;
  /** Null for anonymous clients. */
  readonly #caller: Caller | null;
  #leaderLink: LeaderLink | null = null;
  /** Includes connections to former leaders with pending responses. */
  readonly #connections = new Set<ClientConnection>();
  #heldBytes = 0;
  #isClosed = false;

  constructor(options: ForwarderOptions, caller: Caller | null) {
    this.#options = options;
    this.#caller = caller;
  }

  /** True if the only connection is the one to the leader, and it has no pending request. */
  get isIdle(): boolean {
    const link = this.#leaderLink;
    return link?.pendingCount === 0 && !link.connection.isClosed && this.#connections.size === 1;
  }

  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    correlationId: number,
  ): void {
    const link = this.#linkToLeader();
    if (link === null) return this.#options.node.proposeTo(commandId, command, sink, correlationId);
    const message = { type: "propose" as const, correlationId: 0, commandId, command };
    this.#send(link, message, command.length, (answer) => {
      if (answer instanceof RaftError) sink.proposalFailed(correlationId, answer);
      else if (answer.type === "proposeAnswer") sink.proposalApplied(correlationId, answer);
      else sink.proposalFailed(correlationId, wrongTypeError(answer));
    });
  }

  call(request: Uint8Array, _: Caller | null, options?: CallOptions): Promise<Uint8Array> {
    const { node, target } = this.#options;
    // Without a leader, `node.call` makes the local attempt.
    const isFollower = node.leader !== null && node.leader.id !== node.nodeId;
    if (target || !isFollower) return this.#callLeader(request, options);
    return readOrForward({
      readLocally: (onLate) =>
        node.callLocally?.(request, this.#caller, { ...options, onLate }) ?? null,
      forward: (signal) => this.#callLeader(request, { ...options, signal }),
    }, options?.signal);
  }

  async #callLeader(request: Uint8Array, options?: CallOptions): Promise<Uint8Array> {
    const { signal, address: origin } = options ?? {};
    const { node } = this.#options;
    if (signal?.aborted) throw new AbortedError(signal, "no");
    const link = this.#linkToLeader();
    if (link === null) return await node.call(request, this.#caller, options);
    const message = { type: "call" as const, correlationId: 0, request, origin };
    const cancel = (): void => link.connection.cancelCall(message);
    signal?.addEventListener("abort", cancel);
    try {
      return (await this.#request(link, message, "queryAnswer")).result;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }

  async changeMembership(request: MembershipRequest): Promise<MembershipOutcome> {
    // The leader must learn a joining node's formats from that node's own handshake.
    const link = request.formatMax === undefined ? this.#linkToLeader() : null;
    if (link === null) return await this.#options.node.changeMembership(request);
    const message = { ...request, type: "changeMembership" as const, correlationId: 0 };
    const answer = await this.#request(link, message, "membershipAnswer");
    const { configurationIndex, revocations } = answer;
    return { configurationIndex, ...(revocations && { revocations }) };
  }

  async transferLeadership(target: NodeId | null): Promise<TransferResult> {
    const link = this.#linkToLeader();
    if (link === null) return await this.#options.node.transferLeadership(target);
    const message = { type: "transferLeadership" as const, correlationId: 0, target: target ?? 0 };
    const answer = await this.#request(link, message, "transferAnswer");
    return { leaderId: answer.leaderId, term: answer.term };
  }

  /**
   * Pending requests fail with an unknown outcome. Later requests, which clean up after a
   * disconnected client, open a connection that closes after the response.
   */
  close(): void {
    this.#isClosed = true;
    this.#leaderLink = null;
    for (const connection of [...this.#connections]) connection.close();
  }

  /** Returns null if the request cannot or need not be forwarded. */
  #linkToLeader(): LeaderLink | null {
    const { node, target: leader = node.leader } = this.#options;
    if (leader === null || leader.id === node.nodeId || leader.address === "") return null;
    const { id, address } = leader;
    const link = this.#leaderLink;
    const isSameLeader = link !== null && link.leader.id === id && link.leader.address === address;
    if (isSameLeader && link.revocationDigest === this.#revocationDigest) {
      const { connection, refusedAtMs } = link;
      if (refusedAtMs !== null) {
        if (this.#options.runtime.clock.nowMs() - refusedAtMs < REFUSED_MS) return null;
      } else if (!connection.isClosed && !connection.isIdleTooLong) return link;
    }
    if (link !== null) closeIfIdle(link);
    const isAllowed = this.#options.port?.connections?.reserveOutbound() ?? true;
    return this.#leaderLink = isAllowed ? this.#connect({ id, address }) : null;
  }

  get #revocationDigest(): string | undefined {
    const { node, isOwn } = this.#options;
    return isOwn || this.#caller === null ? undefined : node.revocationDigest;
  }

  #connect(leader: LeaderLink["leader"]): LeaderLink {
    const { clusterId, clusterName } = this.#options.node.status();
    const { clock } = this.#options.runtime;
    const revocationDigest = this.#revocationDigest;
    const check = (): void => {
      if (!connection.isOverdue) return;
      if ((this.#options.node.leader?.id ?? leader.id) !== leader.id) connection.failOver();
      else timer.arm(clock.nowMs() + CHECK_MS);
    };
    const timer = new EarliestTimer(clock, check);
    const connection: ClientConnection = new ClientConnection(this.#options.runtime, {
      address: leader.address,
      clusterId,
      clusterName,
      targetNodeId: leader.id,
      forwarding: "done",
      ...(this.#caller === null ? {} : { caller: this.#caller, revocationDigest }),
      owner: {
        connectionOpened: () => {},
        connectionDelayed: () => {},
        connectionOverdue: check,
        connectionClosed: ({ kind }) => {
          timer.clear();
          this.#connections.delete(connection);
          this.#options.port?.connections?.releaseOutbound();
          if (kind === "denied") link.refusedAtMs = this.#options.runtime.clock.nowMs();
        },
      },
    });
    this.#connections.add(connection);
    const link: LeaderLink = {
      leader,
      connection,
      revocationDigest,
      refusedAtMs: null,
      pendingCount: 0,
    };
    return link;
  }

  #request<Type extends ClientResponse["type"]>(
    link: LeaderLink,
    message: OutgoingRequest,
    expected: Type,
  ): Promise<ClientResponse & { type: Type }> {
    return new Promise((resolve, reject) => {
      this.#send(link, message, message.type === "call" ? message.request.length : 0, (answer) => {
        if (answer instanceof RaftError) reject(answer);
        else if (answer.type !== expected) reject(wrongTypeError(answer));
        else resolve(answer as ClientResponse & { type: Type });
      });
    });
  }

  #send(
    link: LeaderLink,
    message: OutgoingRequest,
    bytes: number,
    settle: (answer: ClientResponse | RaftError) => void,
  ): void {
    const done = (answer: ClientResponse | RaftError): void => {
      this.#heldBytes -= bytes;
      link.pendingCount -= 1;
      settle(answer);
      if (link !== this.#leaderLink || this.#isClosed) closeIfIdle(link);
    };
    const request: ConnectionRequest = {
      message,
      deadlineMs: Infinity,
      responded: (answer) =>
        done(answer.type === "errorAnswer" ? new ForwardedError(answer) : answer),
      failed: (failure) => done(failureError(link.leader, failure)),
    };
    const memoryBytes = queueBytesFor(bytes, link.pendingCount, this.#heldBytes);
    const budgets = this.#options.port?.memory?.budgets ?? NO_BUDGETS;
    const isFull = !budgets.fits("forwarded", memoryBytes) ||
      (this.#heldBytes > 0 && this.#heldBytes + bytes > PROPOSALS_WAITING_BYTES_MAX);
    this.#heldBytes += bytes;
    link.pendingCount += 1;
    if (isFull || !link.connection.send(request)) {
      const reason = "too many forwarded requests are pending";
      done(new OverloadedError(`Cannot forward the request to the leader: ${reason}`));
    }
  }
}

interface SharedForwarder {
  readonly forwarder: Forwarder;
  clientCount: number;
  mayLinger: boolean;
  lingerTimer: TimerHandle | null;
}

/** Clients with the same name and role share one forwarder. */
export class Forwarders {
  readonly #options: ForwarderOptions;
  readonly #byCaller = new Map<string, SharedForwarder>();
  #mayLinger = false;
  #unsubscribe: (() => void) | undefined;

  constructor(runtime: Runtime, node: Requests, port?: PortLimits) {
    this.#options = { runtime, node, port };
  }

  /** Keeps idle forwarders for `LINGER_MS`, but not past a change of the revocations or the CAs. */
  withLinger(certificate: Pick<NodeCertificate, "subscribe"> | null): this {
    this.#mayLinger = true;
    this.#unsubscribe = certificate?.subscribe(() => this.#endLingering());
    return this;
  }

  /** Call `release` when the client disconnects. */
  acquire(caller: Caller | null): { readonly node: LeaderRequests; readonly release: () => void } {
    const key = JSON.stringify(caller);
    const shared = this.#byCaller.get(key) ?? {
      forwarder: new Forwarder(this.#options, caller),
      clientCount: 0,
      mayLinger: this.#mayLinger,
      lingerTimer: null,
    };
    this.#byCaller.set(key, shared);
    this.#clearLingerTimer(shared);
    shared.clientCount += 1;
    return { node: shared.forwarder, release: () => this.#release(key, shared) };
  }

  /** Pending requests fail with an unknown outcome. */
  close(): void {
    this.#mayLinger = false;
    this.#unsubscribe?.();
    this.#endLingering();
    for (const { forwarder } of this.#byCaller.values()) forwarder.close();
  }

  #release(key: string, shared: SharedForwarder): void {
    shared.clientCount -= 1;
    if (shared.clientCount > 0) return;
    // A busy forwarder closes at once, because that cancels the requests of the departed client.
    if (shared.mayLinger && shared.forwarder.isIdle && this.#byCaller.size <= LINGERING_MAX) {
      const { clock } = this.#options.runtime;
      shared.lingerTimer = clock.setTimer(() => this.#remove(key, shared), LINGER_MS);
    } else this.#remove(key, shared);
  }

  /** Also covers the forwarders in use, because a revoked client disconnects a moment later. */
  #endLingering(): void {
    for (const [key, shared] of this.#byCaller) {
      shared.mayLinger = false;
      if (shared.clientCount === 0) this.#remove(key, shared);
    }
  }

  #remove(key: string, shared: SharedForwarder): void {
    this.#clearLingerTimer(shared);
    this.#byCaller.delete(key);
    shared.forwarder.close();
  }

  #clearLingerTimer(shared: SharedForwarder): void {
    if (shared.lingerTimer !== null) this.#options.runtime.clock.clearTimer(shared.lingerTimer);
    shared.lingerTimer = null;
  }
}

function closeIfIdle({ connection, pendingCount }: LeaderLink): void {
  if (pendingCount === 0) connection.close();
}

function failureError({ id, address }: LeaderLink["leader"], failure: SendFailure): RaftError {
  const { kind, sent, reason } = failure;
  if (sent) {
    const message = `The request was forwarded to node ${id}, but no response arrived: ${reason}`;
    return new LeadershipLostError(message);
  }
  if (kind === "denied") return new NotLeaderError(id, address);
  const message = `Cannot forward the request to the leader, node ${id} at ${address}: ${reason}`;
  return new NoQuorumError(message);
}

function wrongTypeError({ type }: ClientResponse): RaftError {
  return new LeadershipLostError(
    `The leader sent an unexpected "${type}" response: the outcome is unknown`,
  );
}
