/**
 * The operations of the benchmark on the client library. Commands are encoded here, once for each
 * slot, and results are not decoded, so that one process can drive as much as a cluster takes.
 *
 * @module
 */
import { assert } from "../../../../base/assert.ts";
import { handOver, type QueryOptions } from "../../../../client/proposer.ts";
import { RaftClient } from "../../../../client/raft_client.ts";
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import type { Consistency } from "../../../../core/wire/messages/client_messages.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
  type PlainGet,
  type PlainPut,
  readPlainGet,
  readPlainPut,
} from "../../../../core/wire/messages/kv_codec.ts";
import { NO_CONDITION } from "../../../../core/wire/messages/kv_messages.ts";
import type { Reach } from "../../cluster_client.ts";
import { BENCH_KEY_BYTES, putBenchKey } from "./bench_keys.ts";
import type { LoadSlot } from "./load_generator.ts";

/** How the target is reached. */
export interface BenchTargetOptions extends Reach {
  /** How many clients, each with connections of its own. */
  readonly clients: number;
  /** The time for each operation. */
  readonly timeoutMs: number;
  readonly consistency: Consistency;
  readonly maxAgeMs: number;
  readonly valueBytes: number;
  /** Called for each write that was acknowledged. */
  readonly onAcknowledged: ((keyNumber: number, revision: number) => void) | null;
}

const LETTER_V = 118;

/** Encoded commands or queries that differ in their key alone. */
export class KeyedRequests {
  readonly #template: Uint8Array;
  readonly #keyOffset: number;
  readonly #ofSlot: Uint8Array[] = [];

  /** All of them are as `template`, which holds a key at `keyOffset`. */
  constructor(template: Uint8Array, keyOffset: number) {
    this.#template = template;
    this.#keyOffset = keyOffset;
  }

  /** The request of a slot, in the bytes of its last one, which has ended. */
  forSlot(number: number, keyNumber: number): Uint8Array {
    const request = this.#ofSlot[number] ??= this.#template.slice();
    putBenchKey(request, this.#keyOffset, keyNumber);
    return request;
  }
}

/** Puts of one value. */
export function keyedPuts(value: Uint8Array): KeyedRequests {
  const key = new Uint8Array(BENCH_KEY_BYTES);
  const put = { type: "put", key, value, condition: NO_CONDITION, returnPrevious: false } as const;
  const command = encodeKvCommand(put);
  const place: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
  assert(readPlainPut(command, place), "a put without a condition is a plain one");
  return new KeyedRequests(command, place.keyStart);
}

/** Gets. */
export function keyedGets(): KeyedRequests {
  const query = encodeKvQuery({ type: "get", key: new Uint8Array(BENCH_KEY_BYTES) });
  const place: PlainGet = { keyStart: 0, keyEnd: 0 };
  assert(readPlainGet(query, place), "a get is a plain one");
  return new KeyedRequests(query, place.keyStart);
}

/** Puts and gets on several clients. */
export class BenchTarget {
  readonly #options: BenchTargetOptions;
  readonly #clients: RaftClient[];
  readonly #puts: KeyedRequests;
  readonly #gets = keyedGets();
  readonly #freshness: QueryOptions;

  /** Creates the clients; {@linkcode connect} dials. */
  constructor(runtime: Runtime, options: BenchTargetOptions) {
    const { endpoints, clusterName = "", isNameRequired = false, timeoutMs, tls } = options;
    const where = { endpoints, clusterName, isNameRequired, timeoutMs };
    const secured = tls === undefined ? {} : { tls };
    this.#options = options;
    const { consistency, maxAgeMs } = options;
    // As a program asks: what is the default is not said.
    this.#freshness = consistency === "linearizable" ? {} : { consistency, maxAgeMs };
    this.#clients = Array.from(
      { length: options.clients },
      () => new RaftClient({ runtime, ...where, ...secured }),
    );
    this.#puts = keyedPuts(new Uint8Array(options.valueBytes).fill(LETTER_V));
  }

  /** Finds the leader with every client, so that the measurement starts on open connections. */
  async connect(): Promise<void> {
    const { timeoutMs } = this.#options;
    await Promise.all(this.#clients.map((client) => client.leader({ timeoutMs })));
  }

  /** Writes key number `keyNumber`. */
  put(keyNumber: number, slot: LoadSlot): void {
    const { onAcknowledged } = this.#options;
    const command = this.#puts.forSlot(slot.number, keyNumber);
    const proposed = this.#clientFor(slot, command).propose(command);
    if (onAcknowledged === null) proposed.then(slot.succeeded, slot.failed);
    else {
      proposed.then(({ result }) => {
        const answer = decodeKvResult(result);
        onAcknowledged(keyNumber, answer.type === "put" ? answer.revision : 0);
        slot.succeeded();
      }, slot.failed);
    }
  }

  /** Reads key number `keyNumber`. */
  get(keyNumber: number, slot: LoadSlot): void {
    const query = this.#gets.forSlot(slot.number, keyNumber);
    this.#clientFor(slot, query).query(query, this.#freshness).then(slot.succeeded, slot.failed);
  }

  /** Closes every connection. */
  close(): void {
    for (const client of this.#clients) client.close();
  }

  /** The client of a slot, which is handed the request as by a store's client. */
  #clientFor({ number }: LoadSlot, request: Uint8Array): RaftClient {
    const client = this.#clients[number % this.#clients.length]!;
    client[handOver].handOver(request);
    return client;
  }
}
