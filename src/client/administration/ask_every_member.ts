/**
 * One question to every member at the same time, those that the first answers name included.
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
import type { ClientAnswer, StatusAnswer } from "../../core/wire/messages/client_messages.ts";
import { type NodeStatus, nodeStatusOf } from "../../core/wire/messages/node_status.ts";
import type {
  ConnectionRequest,
  OutgoingRequest,
  SendFailure,
} from "../connections/client_connection.ts";
import type { Endpoint } from "../connections/endpoint.ts";
import { type ProbeFailure, probeFailureOf } from "../pending/probe_failure.ts";
import type { OperationHost, Place, Settle } from "../operations/operation.ts";
import type { Abortable } from "../pending/abort_watch.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { formatSpan } from "../pending/request_report.ts";

/** What one member of the cluster said of itself, or why it said nothing. */
export interface MemberStatus {
  /** Where it was asked. */
  readonly address: Address;
  /** The id of the node there; null where it is not known. */
  readonly id: NodeId | null;
  /** Null where no node named it as a member. */
  readonly voter: boolean | null;
  /** Its answer, or null. */
  readonly status: NodeStatus | null;
  /** What happened instead, or null. */
  readonly error: RaftError | null;
  /** The reason for `error`, with a code; null if the node reported its status. */
  readonly failure: ProbeFailure | null;
  /** How long its answer took, dialing included where there was no connection; else null. */
  readonly roundTripMs: number | null;
  /**
   * How far the clock of its machine is ahead of the one here, in milliseconds, below 0 where it is
   * behind; up to half of `roundTripMs` off. Null where it did not tell.
   */
  readonly clockAheadMs: number | null;
  /**
   * The id, 0 where it is not known.
   *
   * @deprecated Use `id`.
   * @ignore
   */
  readonly nodeId: NodeId;
}

/** How long after the others a member may answer that the leader does not reach either, in ms. */
const GONE_PATIENCE_MS = 250;

/** How often the leader is asked again whether it has one to those that are silent. */
const LEADER_ASKED_MS = 1_000;

/** The state of the questions to all. */
class Survey implements Abortable {
  readonly #host: OperationHost;
  readonly #startedMs: number;
  readonly #deadlineMs: number;
  readonly #patienceMs: number;
  readonly #signal: AbortSignal | null;
  readonly #outcome: Settle<MemberStatus[]>;
  readonly #results = new Map<Endpoint, MemberStatus | null>();
  readonly #timer: EarliestTimer;
  /** The leader of the highest term that answered, and its last answer. */
  #leader: { readonly endpoint: Endpoint; readonly status: StatusAnswer } | null = null;
  #leaderAskedMs = 0;
  /** When the last answer came; null before the first. */
  #heardMs: number | null = null;
  #openCount = 0;
  #isAsking = false;
  #isAborted = false;

  constructor(
    { host, timeoutMs, signal }: Place,
    { patienceMs, settle }: { patienceMs: number; settle: Settle<MemberStatus[]> },
  ) {
    this.#host = host;
    this.#startedMs = host.clock.nowMs();
    this.#deadlineMs = this.#startedMs + timeoutMs;
    this.#patienceMs = patienceMs;
    this.#signal = signal ?? null;
    this.#outcome = settle;
    this.#timer = new EarliestTimer(host.clock, () => this.#checkSilent());
  }

  /** Asks everybody, unless nobody wants to know any more. */
  start(): void {
    const signal = this.#signal;
    if (signal?.aborted === true) return this.#outcome.reject(new AbortedError(signal, "no"));
    if (signal !== null) this.#host.aborts.add(signal, this);
    this.#host.processHold.enter();
    this.askNew();
  }

  /** Answers that still come are not waited for. */
  aborted(signal: AbortSignal): void {
    this.#isAborted = true;
    this.#end();
    this.#outcome.reject(new AbortedError(signal, "no"));
  }

  /** Asks everybody who was not asked before; ends where everybody has answered. */
  askNew(): void {
    this.#isAsking = true;
    for (const endpoint of [...this.#host.directory.values()]) {
      if (!this.#results.has(endpoint)) this.#ask(endpoint);
    }
    this.#isAsking = false;
    if (this.#openCount > 0) return this.#checkSilent();
    this.#end();
    this.#outcome.resolve(this.#byNode());
  }

  #end(): void {
    this.#timer.clear();
    this.#host.processHold.leave();
    if (this.#signal !== null) this.#host.aborts.remove(this.#signal, this);
  }

  #ask(endpoint: Endpoint): void {
    this.#results.set(endpoint, null);
    this.#openCount++;
    this.#question(endpoint);
  }

  #question(endpoint: Endpoint): void {
    const askedMs = this.#host.clock.nowMs();
    this.#send(endpoint, {
      answered: (answer) => this.#onAnswer(endpoint, answer, askedMs),
      failed: (failure) => {
        if (failure.isDismissed === true && !this.#host.isClosed) this.#question(endpoint);
        else this.#onFailure(endpoint, failure);
      },
    });
  }

  #send(endpoint: Endpoint, to: Pick<ConnectionRequest, "answered" | "failed">): void {
    const message: OutgoingRequest = { type: "status", requestId: 0 };
    const deadlineMs = this.#deadlineMs;
    if (endpoint.connect().send({ message, deadlineMs, connectByMs: deadlineMs, ...to })) return;
    to.failed({ kind: "unreachable", sent: false, reason: "too many requests" });
  }

  #onAnswer(endpoint: Endpoint, answer: ClientAnswer, askedMs: number): void {
    const nowMs = this.#host.clock.nowMs();
    const roundTripMs = nowMs - askedMs;
    this.#heardMs = nowMs;
    if (answer.type === "statusAnswer") {
      this.#host.finder.learnStatus(endpoint, answer);
      this.#noteLeader(endpoint, answer);
      const { wallTimeMs } = answer;
      const clockAheadMs = wallTimeMs === undefined
        ? null
        : Math.round(wallTimeMs + roundTripMs / 2 - this.#host.clock.wallMs());
      this.#settle(endpoint, {
        status: nodeStatusOf(answer),
        error: null,
        failure: null,
        roundTripMs,
        clockAheadMs,
      });
    } else {
      const message = answer.type === "errorAnswer"
        ? answer.message
        : `Unexpected response of type "${answer.type}"`;
      const error = new InternalError(message, "no");
      const failure: ProbeFailure = { code: "other", detail: message };
      this.#settle(endpoint, { status: null, error, failure, roundTripMs, clockAheadMs: null });
    }
  }

  #onFailure(endpoint: Endpoint, sendFailure: SendFailure): void {
    const { kind, reason } = sendFailure;
    const failure = probeFailureOf(sendFailure);
    const message = `Cannot get the status of ${endpoint.address}: ${reason}`;
    const error = kind === "denied" ? new DeniedError(message) : new UnreachableError(message);
    this.#settle(endpoint, { status: null, error, failure, roundTripMs: null, clockAheadMs: null });
  }

  #settle(
    endpoint: Endpoint,
    result: Pick<MemberStatus, "status" | "error" | "failure" | "roundTripMs" | "clockAheadMs">,
  ): void {
    // One that was not waited for may answer later.
    if (this.#isAborted || this.#results.get(endpoint) !== null) return;
    const { address, nodeId, voter } = endpoint;
    this.#results.set(endpoint, { address, id: nodeId || null, nodeId, voter, ...result });
    this.#openCount--;
    if (!this.#isAsking) this.askNew();
  }

  #noteLeader(endpoint: Endpoint, status: StatusAnswer): void {
    if (status.role !== "leader" || status.term < (this.#leader?.status.term ?? 0)) return;
    this.#leader = { endpoint, status };
    this.#leaderAskedMs = this.#host.clock.nowMs();
  }

  /** Ends the wait for those that are silent, once each has had its time. */
  #checkSilent(): void {
    if (this.#heardMs === null || this.#isAsking || this.#openCount === 0) return;
    const nowMs = this.#host.clock.nowMs();
    const slowestMs = this.#heardMs - this.#startedMs;
    const silent = [...this.#results].flatMap(([endpoint, result]) =>
      result === null ? endpoint : []
    );
    let earliestMs = Infinity;
    const late = silent.filter((endpoint) => {
      const patienceMs = this.#isGone(endpoint)
        ? slowestMs + GONE_PATIENCE_MS
        : Math.max(this.#patienceMs, 2 * slowestMs);
      const dueMs = this.#startedMs + patienceMs;
      if (dueMs > nowMs) earliestMs = Math.min(earliestMs, dueMs);
      return dueMs <= nowMs;
    });
    if (late.length < silent.length) {
      this.#askLeaderAgain(nowMs);
      this.#timer.arm(Math.min(earliestMs, nowMs + LEADER_ASKED_MS, this.#deadlineMs));
    }
    const reason = `no response within ${formatSpan(nowMs - this.#startedMs)}`;
    for (const endpoint of late) {
      this.#onFailure(endpoint, {
        kind: "unreachable",
        sent: true,
        reason,
        reasonCode: "no_response",
      });
    }
  }

  /** Whether the leader has no connection to the node there either. */
  #isGone({ address, nodeId }: Endpoint): boolean {
    const there =
      this.#leader?.status.members.filter((member) =>
        member.address === address || member.id === nodeId
      ) ?? [];
    // One that is gone may have an heir at its address.
    return there.length > 0 && !there.some(({ reachable }) => reachable);
  }

  /** It may have lost its connection to them meanwhile. */
  #askLeaderAgain(nowMs: number): void {
    if (this.#leader === null || nowMs - this.#leaderAskedMs < LEADER_ASKED_MS) return;
    const { endpoint } = this.#leader;
    this.#leaderAskedMs = nowMs;
    this.#send(endpoint, {
      answered: (answer) => {
        if (answer.type !== "statusAnswer" || this.#openCount === 0) return;
        this.#noteLeader(endpoint, answer);
        this.#checkSilent();
      },
      failed: () => {},
    });
  }

  /** One element a node, where two addresses lead to it the one that answered. */
  #byNode(): MemberStatus[] {
    const byNode = new Map<string, MemberStatus>();
    for (const [endpoint, result] of this.#results) {
      if (result === null) continue;
      const { nodeId, voter } = endpoint;
      const key = nodeId === 0 ? endpoint.address : String(nodeId);
      if (byNode.get(key)?.status) continue;
      byNode.set(key, { ...result, id: nodeId || null, nodeId, voter });
    }
    for (const { id, address, voter, reason } of this.#host.directory.displaced) {
      if (byNode.has(String(id))) continue;
      const error = new UnreachableError(`Cannot get the status of ${address}: ${reason}`);
      const failure: ProbeFailure = { code: "address_reused", detail: reason };
      const silence = { status: null, error, failure, roundTripMs: null, clockAheadMs: null };
      byNode.set(String(id), { address, id, nodeId: id, voter, ...silence });
    }
    return [...byNode.values()].sort((a, b) =>
      a.nodeId - b.nodeId || (a.address < b.address ? -1 : 1)
    );
  }
}

/** See {@linkcode RaftClient.statusOfAll}. */
export function askEveryMember(place: Place, patienceMs: number): Promise<MemberStatus[]> {
  return new Promise((resolve, reject) =>
    new Survey(place, { patienceMs, settle: { resolve, reject } }).start()
  );
}
