/**
 * The open Hrana streams and their batons. A baton is a secret that is valid for one request. Every
 * node forwards requests to the leader, so a baton works through any node.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { type Random, randomHexId } from "../../../base/runtime/runtime.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import { IN_TRANSACTION } from "../protocol/pipeline.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import type { SqlReport } from "../protocol/sql_process.ts";
import { BATON_INVALID, STREAM_EXPIRED } from "./service_advice.ts";
import type { Worker } from "./process_pool.ts";
import type { PipelineCall } from "./service_parts.ts";

const encoder = new TextEncoder();
const CLOSED_START = responseJsonPrefix(null);
const RESPONSE_END = encoder.encode("}");

export interface Task {
  /** Null if no client waits for the report. */
  call: PipelineCall | null;
  readonly stream: Stream | null;
  readonly mayWrite: boolean;
  /** Set for a task of the service itself. The argument is null if the process has exited. */
  readonly finished?: (report: SqlReport | null) => void;
}

export interface Stream {
  readonly number: number;
  /** Empty if the stream ends with its first request. */
  readonly secret: string;
  readonly caller: ServiceCaller;
  readonly worker: Worker<Task>;
  state: SqlReport["stream"];
  /** When the state last changed, or the stream last committed. */
  stateSinceMs: number;
  /** Null while a request is in progress. */
  baton: string | null;
  lastReplyAtMs: number;
}

export class Streams {
  /** The streams that outlive their first request, by their secret. */
  readonly bySecret: Map<string, Stream> = new Map();
  readonly #random: Random;
  #lastStreamNumber = 0;
  #batonCount = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  create({ caller, pipeline }: PipelineCall, worker: Worker<Task>): Stream {
    const stream: Stream = {
      number: ++this.#lastStreamNumber,
      secret: pipeline.closesStream ? "" : randomHexId(this.#random),
      caller,
      worker,
      state: "idle",
      stateSinceMs: 0,
      baton: null,
      lastReplyAtMs: 0,
    };
    if (!pipeline.closesStream) this.bySecret.set(stream.secret, stream);
    return stream;
  }

  /** Uses up the baton. */
  redeemBaton(baton: string, { name, may }: ServiceCaller): Stream | SqlFailure {
    const stream = this.bySecret.get(baton.split(".", 1)[0]!);
    if (stream === undefined) return STREAM_EXPIRED;
    const isOwner = stream.caller.name === name && stream.caller.may === may;
    if (stream.baton !== baton || !isOwner) return BATON_INVALID;
    stream.baton = null;
    return stream;
  }

  /** Returns the pipeline response, with the next baton unless the request closed the stream. */
  buildResponse(stream: Stream, report: SqlReport): Uint8Array {
    if (report.stream === "closed") return joinBytes([CLOSED_START, report.body, RESPONSE_END]);
    const suffix = report.stream === "idle" ? "" : IN_TRANSACTION;
    stream.baton = `${stream.secret}.${++this.#batonCount}${suffix}`;
    return joinBytes([responseJsonPrefix(stream.baton), report.body, RESPONSE_END]);
  }

  /** Considers only the streams whose last reply was before `beforeMs`. */
  longestIdle(beforeMs: number): Stream | null {
    let found: Stream | null = null;
    for (const stream of this.bySecret.values()) {
      const isIdle = stream.state === "idle" && stream.baton !== null;
      if (isIdle && stream.lastReplyAtMs < (found?.lastReplyAtMs ?? beforeMs)) found = stream;
    }
    return found;
  }

  remove(stream: Stream): void {
    stream.state = "closed";
    this.bySecret.delete(stream.secret);
  }
}

function responseJsonPrefix(baton: string | null): Uint8Array {
  return encoder.encode(`{"baton":${JSON.stringify(baton)},"base_url":null,"results":`);
}
