/**
 * The streams that the leader knows, the processes that have them, and their batons. Every node
 * forwards requests to the leader, so a baton works through any node.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { joinBytes } from "../../../base/bytes.ts";
import { type Random, randomHexId } from "../../../base/runtime/runtime.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import { type Baton, encodeBaton, NEW_BATON, secretOf } from "../protocol/baton.ts";
import { responseStart } from "../protocol/sql_call.ts";
import type { SqlReport } from "../protocol/sql_process.ts";
import type { Stream, Worker } from "./service_parts.ts";

const encoder = new TextEncoder();
const RESPONSE_END = encoder.encode("}");

export function isInTransaction({ state }: Stream): boolean {
  return state === "reading" || state === "writing";
}

export function newStream(caller: ServiceCaller): Stream {
  return {
    caller,
    worker: null,
    number: 0,
    state: "detached",
    stateSinceMs: 0,
    storedSql: "",
    secret: "",
    batonId: null,
    lastReplyAtMs: 0,
    lastStatementAtMs: 0,
    isTooLarge: false,
    round: 0,
    transaction: null,
    migration: null,
  };
}

export class Streams {
  /** The streams with a transaction, temporary objects or stored SQL, by their secret. */
  readonly bound: Map<string, Stream> = new Map();
  readonly #random: Random;
  #lastStreamNumber = 0;
  #batonCount = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Uses up the baton, and returns its stream. */
  redeemBaton(baton: Baton, { name, may }: ServiceCaller): Stream | "unknown" | "invalid" {
    const stream = this.bound.get(secretOf(baton));
    if (stream === undefined) return "unknown";
    const isOwner = stream.caller.name === name && stream.caller.may === may;
    if (stream.batonId !== baton.id || !isOwner) return "invalid";
    stream.batonId = null;
    return stream;
  }

  attach(stream: Stream, worker: Worker): void {
    assert(stream.worker === null, "stream {} is in two processes", stream.number);
    stream.worker = worker;
    stream.number = ++this.#lastStreamNumber;
    worker.streams.add(stream);
  }

  detach(stream: Stream): void {
    stream.worker?.streams.delete(stream);
    stream.worker = null;
  }

  bind(stream: Stream): void {
    stream.secret = randomHexId(this.#random);
    this.bound.set(stream.secret, stream);
  }

  unbind(stream: Stream): void {
    this.bound.delete(stream.secret);
    stream.secret = "";
  }

  remove(stream: Stream): void {
    stream.state = "closed";
    this.detach(stream);
    this.unbind(stream);
  }

  /** Returns the pipeline response, with the next baton unless the request closed the stream. */
  buildResponse(stream: Stream, { stream: state, session, body, response }: SqlReport): Uint8Array {
    if (state === "closed") return response ?? encodeResponse(null, body);
    stream.batonId = stream.secret === "" ? NEW_BATON.id : `${stream.secret}.${++this.#batonCount}`;
    const baton = encodeBaton(stream.batonId, session, state === "reading" || state === "writing");
    return encodeResponse(baton, body);
  }

  /** Considers only the streams without a transaction whose last reply was before `beforeMs`. */
  longestIdle(beforeMs: number): Stream | null {
    let found: Stream | null = null;
    for (const stream of this.bound.values()) {
      const isIdle = !isInTransaction(stream) && stream.batonId !== null;
      if (isIdle && stream.lastReplyAtMs < (found?.lastReplyAtMs ?? beforeMs)) found = stream;
    }
    return found;
  }
}

/** The response for a receipt. Its baton lacks the stream's secret, which must not enter the log. */
export function receiptResponse({ stream: state, session, body, response }: SqlReport): Uint8Array {
  if (state === "closed") return response ?? encodeResponse(null, body);
  const baton = encodeBaton(NEW_BATON.id, session, state === "reading" || state === "writing");
  return encodeResponse(baton, body);
}

function encodeResponse(baton: string | null, results: Uint8Array): Uint8Array {
  return joinBytes([encoder.encode(responseStart(baton)), results, RESPONSE_END]);
}
