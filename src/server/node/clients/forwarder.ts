/**
 * Forwards leader-only requests for clients that can reach this node but not the leader, for
 * example through a load balancer or a forwarded port. A client opts in during its handshake, so
 * other clients have no overhead.
 *
 * Each request is forwarded once over a persistent connection to the leader, and the response is
 * returned unchanged. The forwarder never retries, because it does not know the client's deadline.
 * If a response is lost, the client receives an error and retries with the same command id. A
 * response also counts as lost if it is overdue and this node now knows a different leader, which
 * may be itself.
 *
 * The handshake with the leader marks the requests as forwarded, so that they are not forwarded
 * again. It also names the original caller for access control, so there is one connection per
 * caller identity. A leader that does not support this handshake rejects the connection. The client
 * is then redirected to the leader, as if it had not requested forwarding.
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
  type Applied,
  LeadershipLostError,
  NoQuorumError,
  NotLeaderError,
  OverloadedError,
  RaftError,
} from "../../../base/errors.ts";
import { PROPOSALS_WAITING_BYTES_MAX } from "../../../base/limits.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { ClientAnswer, ErrorAnswer } from "../../../core/wire/messages/client_messages.ts";
import type { Caller } from "../../../core/wire/messages/hello.ts";

/**
 * How long to wait before reconnecting to a leader that rejected a forwarding connection, in
 * milliseconds.
 */
const REFUSED_MS = 10_000;

/**
 * Interval for checking whether the leader has changed while a response is overdue, in
 * milliseconds.
 */
const LOOK_MS = 20;

/** Wraps an error response from the leader, so that it can be passed to the client unchanged. */
export class ForwardedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "ForwardedError";
  /** The machine-readable error code from the leader. */
  override readonly code: string;
  /** Whether the request was applied, as reported by the leader. */
  override readonly applied: Applied;
  /** The leader's original error response. */
  readonly answer: ErrorAnswer;

  constructor(answer: ErrorAnswer) {
    super(answer.message);
    this.code = answer.code;
    this.applied = answer.applied;
    this.answer = answer;
  }
}

/** A forwarding connection to one leader. */
interface Line {
  readonly leader: { readonly id: NodeId; readonly address: Address };
  readonly connection: ClientConnection;
  /** The time at which the leader rejected the connection, or null if it did not. */
  refusedAtMs: number | null;
  /** Number of forwarded requests that are waiting for a response. */
  waitingCount: number;
}

/** The requests that only the leader can serve. */
export type LeaderRequests = Pick<
  Requests,
  "proposeTo" | "changeMembership" | "transferLeadership"
>;

/**
 * Forwards requests to the leader. Handles them on this node if it is the leader or knows no
 * leader.
 */
class Forwarder implements LeaderRequests {
  readonly #runtime: Runtime;
  readonly #node: Requests;
  readonly #caller: Caller | null;
  #line: Line | null = null;
  /** All open connections: to the current leader, and to former leaders with pending responses. */
  readonly #connections = new Set<ClientConnection>();
  /** Total size of the forwarded commands in flight, in bytes. */
  #bytes = 0;
  #isClosed = false;

  /**
   * `caller` is the identity for all forwarded requests, or null for anonymous clients. The
   * connection is opened lazily.
   */
  constructor(runtime: Runtime, node: Requests, caller: Caller | null) {
    this.#runtime = runtime;
    this.#node = node;
    this.#caller = caller;
  }

  proposeTo(
    commandId: Uint8Array,
    command: Uint8Array,
    sink: ProposalSink,
    requestId: number,
  ): void {
    const line = this.#lineToLeader();
    if (line === null) return this.#node.proposeTo(commandId, command, sink, requestId);
    const message = { type: "propose" as const, requestId: 0, commandId, command };
    this.#send(line, message, command.length, (answer) => {
      if (answer instanceof RaftError) sink.proposalFailed(requestId, answer);
      else if (answer.type === "proposeAnswer") sink.proposalApplied(requestId, answer);
      else sink.proposalFailed(requestId, foreign(answer));
    });
  }

  async changeMembership(
    request: MembershipRequest,
  ): Promise<MembershipOutcome> {
    // Do not forward the request of a joining node. The leader must learn the node's supported
    // formats from that node's own handshake.
    const line = request.formatMax === undefined ? this.#lineToLeader() : null;
    if (line === null) return await this.#node.changeMembership(request);
    const answer = await this.#ask(line, { ...request, type: "changeMembership", requestId: 0 });
    if (answer.type !== "membershipAnswer") throw foreign(answer);
    return { configurationIndex: answer.configurationIndex };
  }

  async transferLeadership(target: NodeId | null): Promise<TransferResult> {
    const line = this.#lineToLeader();
    if (line === null) return await this.#node.transferLeadership(target);
    const message = { type: "transferLeadership" as const, requestId: 0, target: target ?? 0 };
    const answer = await this.#ask(line, message);
    if (answer.type !== "transferAnswer") throw foreign(answer);
    return { leaderId: answer.leaderId, term: answer.term };
  }

  /**
   * Closes all connections. Pending requests fail with an unknown outcome. Later requests, which
   * clean up after a disconnected client, still work: they open a connection that closes after the
   * response.
   */
  close(): void {
    this.#isClosed = true;
    this.#line = null;
    for (const connection of [...this.#connections]) connection.close();
  }

  /**
   * Returns the connection to the current leader, and opens it if necessary. Returns null if this
   * node is the leader, the leader's address is unknown, or the leader recently rejected
   * forwarding.
   */
  #lineToLeader(): Line | null {
    const { leader, nodeId } = this.#node;
    if (leader === null || leader.id === nodeId || leader.address === "") return null;
    const { id, address } = leader;
    const line = this.#line;
    if (line !== null && line.leader.id === id && line.leader.address === address) {
      const { connection, refusedAtMs } = line;
      if (refusedAtMs !== null) {
        if (this.#runtime.clock.nowMs() - refusedAtMs < REFUSED_MS) return null;
      } else if (!connection.isClosed && !connection.isForgotten) return line;
    }
    if (line !== null) endIdle(line);
    return this.#line = this.#connect({ id, address });
  }

  #connect(leader: Line["leader"]): Line {
    const { clusterId, clusterName } = this.#node.status();
    const { clock } = this.#runtime;
    const look = (): void => {
      if (!connection.isOverdue) return;
      if ((this.#node.leader?.id ?? leader.id) !== leader.id) connection.recall();
      else timer.arm(clock.nowMs() + LOOK_MS);
    };
    const timer = new EarliestTimer(clock, look);
    const connection: ClientConnection = new ClientConnection(this.#runtime, {
      address: leader.address,
      clusterId,
      clusterName,
      targetNodeId: leader.id,
      forwarding: "done",
      ...(this.#caller === null ? {} : { caller: this.#caller }),
      owner: {
        connectionOpened: () => {},
        connectionDelayed: () => {},
        connectionOverdue: look,
        connectionClosed: ({ kind }) => {
          timer.clear();
          this.#connections.delete(connection);
          if (kind === "denied") line.refusedAtMs = this.#runtime.clock.nowMs();
        },
      },
    });
    this.#connections.add(connection);
    const line: Line = { leader, connection, refusedAtMs: null, waitingCount: 0 };
    return line;
  }

  #ask(line: Line, message: OutgoingRequest): Promise<ClientAnswer> {
    return new Promise((resolve, reject) => {
      this.#send(line, message, 0, (answer) => {
        if (answer instanceof RaftError) reject(answer);
        else resolve(answer);
      });
    });
  }

  /** Sends a request without retries. `settle` receives the response or the error. */
  #send(
    line: Line,
    message: OutgoingRequest,
    bytes: number,
    settle: (answer: ClientAnswer | RaftError) => void,
  ): void {
    const done = (answer: ClientAnswer | RaftError): void => {
      this.#bytes -= bytes;
      line.waitingCount -= 1;
      settle(answer);
      // If the leader has changed or the forwarder is closed, close the connection after its last
      // response.
      if (line !== this.#line || this.#isClosed) endIdle(line);
    };
    const request: ConnectionRequest = {
      message,
      deadlineMs: Infinity,
      answered: (answer) =>
        done(answer.type === "errorAnswer" ? new ForwardedError(answer) : answer),
      failed: (failure) => done(failureError(line.leader, failure)),
    };
    const isFull = this.#bytes > 0 && this.#bytes + bytes > PROPOSALS_WAITING_BYTES_MAX;
    this.#bytes += bytes;
    line.waitingCount += 1;
    if (isFull || !line.connection.send(request)) {
      done(
        new OverloadedError(
          "Cannot forward the request to the leader: too many forwarded requests are pending",
        ),
      );
    }
  }
}

/** The forwarders of a node. Clients with the same name and role share one forwarder. */
export class Forwarders {
  readonly #runtime: Runtime;
  readonly #node: Requests;
  readonly #inUse = new Map<string, { readonly forwarder: Forwarder; count: number }>();

  constructor(runtime: Runtime, node: Requests) {
    this.#runtime = runtime;
    this.#node = node;
  }

  /** Returns the forwarder for a caller. Call `release` when the client disconnects. */
  take(caller: Caller | null): { readonly node: LeaderRequests; readonly release: () => void } {
    const key = JSON.stringify(caller);
    const used = this.#inUse.get(key) ??
      { forwarder: new Forwarder(this.#runtime, this.#node, caller), count: 0 };
    this.#inUse.set(key, used);
    used.count += 1;
    const release = (): void => {
      used.count -= 1;
      if (used.count > 0) return;
      this.#inUse.delete(key);
      used.forwarder.close();
    };
    return { node: used.forwarder, release };
  }

  /** Closes all forwarders. Pending requests fail with an unknown outcome. */
  close(): void {
    for (const { forwarder } of this.#inUse.values()) forwarder.close();
  }
}

function endIdle({ connection, waitingCount }: Line): void {
  if (waitingCount === 0) connection.close();
}

/** Converts a failure to reach the leader into the error for the client. */
function failureError({ id, address }: Line["leader"], failure: SendFailure): RaftError {
  const { kind, sent, reason } = failure;
  if (sent) {
    const message = `The request was forwarded to node ${id}, but no response arrived: ${reason}`;
    return new LeadershipLostError(message);
  }
  if (kind === "denied") return new NotLeaderError(id, address);
  const message = `Cannot forward the request to the leader, node ${id} at ${address}: ${reason}`;
  return new NoQuorumError(message);
}

function foreign({ type }: ClientAnswer): RaftError {
  return new LeadershipLostError(
    `The leader sent an unexpected "${type}" response: the outcome is unknown`,
  );
}
