/**
 * Requests the status of all members concurrently, including newly discovered members.
 *
 * @module
 */
import {
  AbortedError,
  DeniedError,
  InternalError,
  type RaftError,
  UnreachableError,
} from "../../base/errors.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { ClientResponse, StatusResponse } from "../../wire/messages/client_messages.ts";
import { type NodeStatus, nodeStatusFromWire } from "../../wire/messages/node_status.ts";
import type {
  ConnectionRequest,
  OutgoingRequest,
  SendFailure,
} from "../connections/client_connection.ts";
import type { Endpoint } from "../connections/endpoint.ts";
import { type ProbeFailure, probeFailureOf } from "../pending/probe_failure.ts";
import type { CallContext, OperationHost, PromiseResolvers } from "../operations/operation.ts";
import type { Abortable } from "../pending/abort_watch.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { formatElapsed } from "../pending/request_report.ts";

/** The status of one cluster member, or the reason why it could not be obtained. */
export interface MemberStatus {
  /** The address to which the status request was sent. */
  readonly address: Address;
  /** The id of the node at that address, or null if it is unknown. */
  readonly id: NodeId | null;
  /** True for a voter, false for a learner. Null if no response listed the node as a member. */
  readonly voter: boolean | null;
  /** The status that the node reported, or null if the request failed. */
  readonly status: NodeStatus | null;
  /** The error if the request failed, or null. */
  readonly error: RaftError | null;
  /** The reason for `error`, with a code; null if the node reported its status. */
  readonly failure: ProbeFailure | null;
  /** The response time in milliseconds, including connecting. Null without a response. */
  readonly roundTripMs: number | null;
  /**
   * How many milliseconds the node's system clock is ahead of the local clock. Accurate to half of
   * `roundTripMs`. Null if the node did not report its time.
   */
  readonly clockAheadMs: number | null;
}

/** The extra wait, after the last response, for a member that the leader cannot reach. */
const UNREACHABLE_WAIT_MS = 250;

/** How often to ask the leader again which members it can reach, while responses are missing. */
const LEADER_POLL_MS = 1_000;

const EMPTY = { status: null, error: null, failure: null, roundTripMs: null, clockAheadMs: null };

class StatusRound implements Abortable {
  readonly #host: OperationHost;
  readonly #startedMs: number;
  readonly #deadlineMs: number;
  readonly #waitMs: number;
  readonly #signal: AbortSignal | null;
  readonly #promiseResolvers: PromiseResolvers<MemberStatus[]>;
  readonly #results = new Map<Endpoint, MemberStatus | null>();
  readonly #timer: EarliestTimer;
  /** The leader with the highest term that has responded, and its latest status. */
  #leader: { readonly endpoint: Endpoint; readonly status: StatusResponse } | null = null;
  #leaderPolledMs = 0;
  #lastResponseAtMs: number | null = null;
  #pendingProbeCount = 0;
  #isSending = false;
  #isAborted = false;

  constructor(call: CallContext, waitMs: number, settle: PromiseResolvers<MemberStatus[]>) {
    const { host, timeoutMs, signal } = call;
    this.#host = host;
    this.#startedMs = host.clock.nowMs();
    this.#deadlineMs = this.#startedMs + timeoutMs;
    this.#waitMs = waitMs;
    this.#signal = signal ?? null;
    this.#promiseResolvers = settle;
    this.#timer = new EarliestTimer(host.clock, () => this.#checkTimeouts());
  }

  start(): void {
    const signal = this.#signal;
    if (signal?.aborted === true) {
      return this.#promiseResolvers.reject(new AbortedError(signal, "no"));
    }
    if (signal !== null) this.#host.abortWatch.add(signal, this);
    this.#host.processHold.enter();
    this.probeNewEndpoints();
  }

  aborted(signal: AbortSignal): void {
    this.#isAborted = true;
    this.#releaseResources();
    this.#promiseResolvers.reject(new AbortedError(signal, "no"));
  }

  /** Requests the status of each new endpoint. Resolves if no response is outstanding. */
  probeNewEndpoints(): void {
    this.#isSending = true;
    for (const endpoint of [...this.#host.directory.values()]) {
      if (!this.#results.has(endpoint)) this.#probe(endpoint);
    }
    this.#isSending = false;
    if (this.#pendingProbeCount > 0) return this.#checkTimeouts();
    this.#releaseResources();
    this.#promiseResolvers.resolve(this.#resultsPerNode());
  }

  #releaseResources(): void {
    this.#timer.clear();
    this.#host.processHold.leave();
    if (this.#signal !== null) this.#host.abortWatch.remove(this.#signal, this);
  }

  #probe(endpoint: Endpoint): void {
    this.#results.set(endpoint, null);
    this.#pendingProbeCount++;
    this.#requestStatus(endpoint);
  }

  #requestStatus(endpoint: Endpoint): void {
    const sentMs = this.#host.clock.nowMs();
    this.#send(endpoint, {
      responded: (answer) => this.#onResponse(endpoint, answer, sentMs),
      failed: (failure) => {
        if (failure.isDismissed === true && !this.#host.isClosed) this.#requestStatus(endpoint);
        else this.#onFailure(endpoint, failure);
      },
    });
  }

  #send(endpoint: Endpoint, to: Pick<ConnectionRequest, "responded" | "failed">): void {
    const message: OutgoingRequest = { type: "status", correlationId: 0 };
    const deadlineMs = this.#deadlineMs;
    if (endpoint.connect().send({ message, deadlineMs, connectByMs: deadlineMs, ...to })) return;
    to.failed({ kind: "unreachable", sent: false, reason: "too many requests" });
  }

  #onResponse(endpoint: Endpoint, answer: ClientResponse, sentMs: number): void {
    const nowMs = this.#host.clock.nowMs();
    const roundTripMs = nowMs - sentMs;
    this.#lastResponseAtMs = nowMs;
    if (answer.type === "statusAnswer") {
      this.#host.leaderFinder.learnStatus(endpoint, answer);
      this.#noteLeader(endpoint, answer);
      const { wallTimeMs } = answer;
      const clockAheadMs = wallTimeMs === undefined
        ? null
        : Math.round(wallTimeMs + roundTripMs / 2 - this.#host.clock.wallMs());
      this.#recordProbeResult(endpoint, {
        status: nodeStatusFromWire(answer),
        roundTripMs,
        clockAheadMs,
      });
    } else {
      const message = answer.type === "errorAnswer"
        ? answer.message
        : `Unexpected response of type "${answer.type}"`;
      const error = new InternalError(message, "no");
      const failure: ProbeFailure = { code: "other", detail: message };
      this.#recordProbeResult(endpoint, { error, failure, roundTripMs });
    }
  }

  #onFailure(endpoint: Endpoint, sendFailure: SendFailure): void {
    const { kind, reason } = sendFailure;
    const failure = probeFailureOf(sendFailure);
    const message = `Cannot get the status of ${endpoint.address}: ${reason}`;
    const error = kind === "denied" ? new DeniedError(message) : new UnreachableError(message);
    this.#recordProbeResult(endpoint, { error, failure });
  }

  #recordProbeResult(
    endpoint: Endpoint,
    result: Partial<Pick<MemberStatus, keyof typeof EMPTY>>,
  ): void {
    // Ignore a late result from an endpoint that has already timed out.
    if (this.#isAborted || this.#results.get(endpoint) !== null) return;
    const { address, nodeId, voter } = endpoint;
    this.#results.set(endpoint, {
      address,
      id: nodeId || null,
      voter,
      ...EMPTY,
      ...result,
    });
    this.#pendingProbeCount--;
    if (!this.#isSending) this.probeNewEndpoints();
  }

  #noteLeader(endpoint: Endpoint, status: StatusResponse): void {
    if (status.role !== "leader" || status.term < (this.#leader?.status.term ?? 0)) return;
    this.#leader = { endpoint, status };
    this.#leaderPolledMs = this.#host.clock.nowMs();
  }

  /** Fails the requests that have timed out. Does nothing until one node has responded. */
  #checkTimeouts(): void {
    if (this.#lastResponseAtMs === null || this.#isSending || this.#pendingProbeCount === 0) return;
    const nowMs = this.#host.clock.nowMs();
    const slowestMs = this.#lastResponseAtMs - this.#startedMs;
    const pending = [...this.#results].flatMap(([endpoint, result]) =>
      result === null ? endpoint : []
    );
    let earliestMs = Infinity;
    const late = pending.filter((endpoint) => {
      const waitMs = this.#isUnreachableFromLeader(endpoint)
        ? slowestMs + UNREACHABLE_WAIT_MS
        : Math.max(this.#waitMs, 2 * slowestMs);
      const dueMs = this.#startedMs + waitMs;
      if (dueMs > nowMs) earliestMs = Math.min(earliestMs, dueMs);
      return dueMs <= nowMs;
    });
    if (late.length < pending.length) {
      this.#pollLeader(nowMs);
      this.#timer.arm(Math.min(earliestMs, nowMs + LEADER_POLL_MS, this.#deadlineMs));
    }
    const reason = `no response within ${formatElapsed(nowMs - this.#startedMs)}`;
    const failure = { kind: "unreachable", sent: true, reason, reasonCode: "no_response" } as const;
    for (const endpoint of late) this.#onFailure(endpoint, failure);
  }

  #isUnreachableFromLeader({ address, nodeId }: Endpoint): boolean {
    const matches =
      this.#leader?.status.members.filter((member) =>
        member.address === address || member.id === nodeId
      ) ?? [];
    // Several members can match, because a replacement may reuse the address of a failed member.
    return matches.length > 0 && !matches.some(({ reachable }) => reachable);
  }

  /** The leader may have lost its connection to a member since its last status. */
  #pollLeader(nowMs: number): void {
    if (this.#leader === null || nowMs - this.#leaderPolledMs < LEADER_POLL_MS) return;
    const { endpoint } = this.#leader;
    this.#leaderPolledMs = nowMs;
    this.#send(endpoint, {
      responded: (answer) => {
        if (answer.type !== "statusAnswer" || this.#pendingProbeCount === 0) return;
        this.#noteLeader(endpoint, answer);
        this.#checkTimeouts();
      },
      failed: () => {},
    });
  }

  /** If two addresses lead to the same node, prefers a successful result. */
  #resultsPerNode(): MemberStatus[] {
    const byNode = new Map<string, MemberStatus>();
    for (const [endpoint, result] of this.#results) {
      if (result === null) continue;
      const { nodeId, voter } = endpoint;
      const key = nodeId === 0 ? endpoint.address : String(nodeId);
      if (byNode.get(key)?.status) continue;
      byNode.set(key, { ...result, id: nodeId || null, voter });
    }
    for (const { id, address, voter, reason } of this.#host.directory.displacedMembers) {
      if (byNode.has(String(id))) continue;
      const error = new UnreachableError(`Cannot get the status of ${address}: ${reason}`);
      const failure: ProbeFailure = { code: "address_reused", detail: reason };
      byNode.set(String(id), { address, id, voter, ...EMPTY, error, failure });
    }
    return [...byNode.values()].sort((a, b) =>
      (a.id ?? 0) - (b.id ?? 0) || (a.address < b.address ? -1 : 1)
    );
  }
}

/** Requests the status of every member, and returns a status or a failure for each. */
export function probeMembers(call: CallContext, waitMs: number): Promise<MemberStatus[]> {
  return new Promise((resolve, reject) =>
    new StatusRound(call, waitMs, { resolve, reject }).start()
  );
}
