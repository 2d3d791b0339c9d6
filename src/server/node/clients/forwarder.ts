/**
 * The forwarder of requests that only the leader can answer, for clients that reach this node and
 * not the leader: those behind a load balancer, say, or at the end of a forwarded port. They ask
 * for it in their hello, so nobody else pays for it.
 *
 * Each request goes on once, over one connection to the leader that is kept, and its answer comes
 * back as it is. Nothing is sent again from here, where nobody knows how long the client waits:
 * where an answer is lost the client is told so, and repeats its command under the same id. The
 * hello of that connection says that its requests were handed on, so that they go no further, and
 * by whose certificate they are to be judged: there is one for each client that has another. A
 * leader that does not know what that means refuses the connection, and the client is named the
 * leader as if it had asked for nothing.
 *
 * The answer to a command is lost as well where the leader is overdue with it, and this node
 * follows another one by now, or leads.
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

/** How long a leader that refuses such connections is not asked again, in milliseconds. */
const REFUSED_MS = 10_000;

/** While a leader is overdue, it is looked so often whether another one leads, in milliseconds. */
const LOOK_MS = 20;

/** What the leader answered in place of a result, for the client word by word. */
export class ForwardedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "ForwardedError";
  /** The word for programs. */
  override readonly code: string;
  /** What the leader said. */
  override readonly applied: Applied;
  /** The answer. */
  readonly answer: ErrorAnswer;

  /** Creates the error around the answer. */
  constructor(answer: ErrorAnswer) {
    super(answer.message);
    this.code = answer.code;
    this.applied = answer.applied;
    this.answer = answer;
  }
}

/** The connection to one leader. */
interface Line {
  readonly leader: { readonly id: NodeId; readonly address: Address };
  readonly connection: ClientConnection;
  /** When the leader refused it, in the clock's milliseconds; null where it did not. */
  refusedAtMs: number | null;
  /** Requests that were handed on and have no answer. */
  waitingCount: number;
}

/** The requests that only the leader can serve. */
export type LeaderRequests = Pick<
  Requests,
  "proposeTo" | "changeMembership" | "transferLeadership"
>;

/** Sends requests to the leader, or to this node if no other node is known to lead. */
class Forwarder implements LeaderRequests {
  readonly #runtime: Runtime;
  readonly #node: Requests;
  readonly #caller: Caller | null;
  #line: Line | null = null;
  /** Those that live: the one to the leader, and to former ones that still owe answers. */
  readonly #connections = new Set<ClientConnection>();
  /** Commands that are under way, in bytes. */
  #bytes = 0;
  #isClosed = false;

  /** Creates it without a connection, for requests of `caller`: null where nobody knows whose. */
  constructor(runtime: Runtime, node: Requests, caller: Caller | null) {
    this.#runtime = runtime;
    this.#node = node;
    this.#caller = caller;
  }

  /** Takes a command here, or hands it on. */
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

  /** Changes the members, here or at the leader. */
  async changeMembership(
    request: MembershipRequest,
  ): Promise<MembershipOutcome> {
    // A node that joins says in its own hello what it reads: the leader has to hear that from it.
    const line = request.formatMax === undefined ? this.#lineToLeader() : null;
    if (line === null) return await this.#node.changeMembership(request);
    const answer = await this.#ask(line, { ...request, type: "changeMembership", requestId: 0 });
    if (answer.type !== "membershipAnswer") throw foreign(answer);
    return { configurationIndex: answer.configurationIndex };
  }

  /** Has another voter lead. */
  async transferLeadership(target: NodeId | null): Promise<TransferResult> {
    const line = this.#lineToLeader();
    if (line === null) return await this.#node.transferLeadership(target);
    const message = { type: "transferLeadership" as const, requestId: 0, target: target ?? 0 };
    const answer = await this.#ask(line, message);
    if (answer.type !== "transferAnswer") throw foreign(answer);
    return { leaderId: answer.leaderId, term: answer.term };
  }

  /**
   * Ends every connection; whoever waits for an answer is told that it is lost. What is asked for
   * later, to tidy up behind a client that is gone, has a connection until it is answered.
   */
  close(): void {
    this.#isClosed = true;
    this.#line = null;
    for (const connection of [...this.#connections]) connection.close();
  }

  /** The way to the leader; null where this node leads, or there is no such way. */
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

  /** Sends a request, once; `settle` gets the answer, or why there is none. */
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
      // Another one leads by now, or nobody asks any more, and this was the last one to wait for.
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

/** The forwarders of one node, each for those who have the same certificate. */
export class Forwarders {
  readonly #runtime: Runtime;
  readonly #node: Requests;
  readonly #inUse = new Map<string, { readonly forwarder: Forwarder; count: number }>();

  /** Creates it without any. */
  constructor(runtime: Runtime, node: Requests) {
    this.#runtime = runtime;
    this.#node = node;
  }

  /** That of a client, which calls `release` when it is gone. */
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

  /** Whoever waits for an answer of a leader is told that it is lost. */
  close(): void {
    for (const { forwarder } of this.#inUse.values()) forwarder.close();
  }
}

function endIdle({ connection, waitingCount }: Line): void {
  if (waitingCount === 0) connection.close();
}

/** Why the leader did not answer. */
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
