/**
 * Runs the benchmark's puts and gets through the client library. Each load slot reuses one encoded
 * request, and results are normally not decoded, so that a single process can saturate a cluster.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { handOver, type QueryOptions } from "../../../client/proposer.ts";
import { RaftClient } from "../../../client/raft_client.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Consistency } from "../../../wire/messages/client_messages.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
  type PlainGet,
  type PlainPut,
  readPlainGet,
  readPlainPut,
} from "../../../wire/key_value/kv_codec.ts";
import { NO_CONDITION } from "../../../wire/key_value/kv_messages.ts";
import type { ConnectionSettings } from "../../cluster_client.ts";
import { BENCH_KEY_BYTES, encodeBenchKey } from "./bench_keys.ts";
import type { LoadSlot } from "./load_generator.ts";

export interface BenchTargetOptions extends ConnectionSettings {
  /** Each client has its own connections. */
  readonly clients: number;
  /** The timeout for each operation. */
  readonly timeoutMs: number;
  readonly consistency: Consistency;
  readonly maxAgeMs: number;
  readonly valueBytes: number;
  /** Called for each acknowledged write. */
  readonly onAcknowledged: ((keyNumber: number, revision: number) => void) | null;
}

const LETTER_V = 118;

/** Reusable buffers for encoded commands or queries that differ only in their key. */
export class KeyedRequests {
  readonly #requestTemplate: Uint8Array;
  readonly #keyOffset: number;
  readonly #buffers: Uint8Array[] = [];

  constructor(template: Uint8Array, keyOffset: number) {
    this.#requestTemplate = template;
    this.#keyOffset = keyOffset;
  }

  /** Overwrites the slot's buffer, so its previous request must have completed. */
  forSlot(number: number, keyNumber: number): Uint8Array {
    const request = this.#buffers[number] ??= this.#requestTemplate.slice();
    encodeBenchKey(request, this.#keyOffset, keyNumber);
    return request;
  }
}

/** Returns an encoded put of `value` as a template for requests with different keys. */
export function keyedPuts(value: Uint8Array): KeyedRequests {
  const key = new Uint8Array(BENCH_KEY_BYTES);
  const put = { type: "put", key, value, condition: NO_CONDITION, returnPrevious: false } as const;
  const command = encodeKvCommand(put);
  const offsets: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
  assert(readPlainPut(command, offsets), "the put template is not encoded as a plain put");
  return new KeyedRequests(command, offsets.keyStart);
}

/** Returns an encoded get as a template for requests with different keys. */
export function keyedGets(): KeyedRequests {
  const query = encodeKvQuery({ type: "get", key: new Uint8Array(BENCH_KEY_BYTES) });
  const offsets: PlainGet = { keyStart: 0, keyEnd: 0 };
  assert(readPlainGet(query, offsets), "the get template is not encoded as a plain get");
  return new KeyedRequests(query, offsets.keyStart);
}

export class BenchTarget {
  readonly #options: BenchTargetOptions;
  readonly #clients: RaftClient[];
  readonly #putRequests: KeyedRequests;
  readonly #getRequests = keyedGets();
  readonly #queryOptions: QueryOptions;

  constructor(runtime: Runtime, options: BenchTargetOptions) {
    const { endpoints, clusterName = "", timeoutMs, tls } = options;
    const where = { endpoints, clusterName, timeoutMs };
    const secured = tls === undefined ? {} : { tls };
    this.#options = options;
    const { consistency, maxAgeMs } = options;
    // Omit the options for the default consistency level, as a typical application would.
    this.#queryOptions = consistency === "linearizable" ? {} : { consistency, maxAgeMs };
    this.#clients = Array.from(
      { length: options.clients },
      () => new RaftClient({ runtime, ...where, ...secured }),
    );
    this.#putRequests = keyedPuts(new Uint8Array(options.valueBytes).fill(LETTER_V));
  }

  /** Lets every client find the leader, so that the measurement starts with open connections. */
  async connect(): Promise<void> {
    const { timeoutMs } = this.#options;
    await Promise.all(this.#clients.map((client) => client.leader({ timeoutMs })));
  }

  put(keyNumber: number, slot: LoadSlot): void {
    const { onAcknowledged } = this.#options;
    const command = this.#putRequests.forSlot(slot.number, keyNumber);
    const proposed = this.#handOverToClient(slot, command).propose(command);
    if (onAcknowledged === null) proposed.then(slot.succeeded, slot.failed);
    else {
      proposed.then(({ result }) => {
        const answer = decodeKvResult(result);
        onAcknowledged(keyNumber, answer.type === "put" ? answer.revision : 0);
        slot.succeeded();
      }, slot.failed);
    }
  }

  get(keyNumber: number, slot: LoadSlot): void {
    const query = this.#getRequests.forSlot(slot.number, keyNumber);
    this.#handOverToClient(slot, query).query(query, this.#queryOptions).then(
      slot.succeeded,
      slot.failed,
    );
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  /**
   * Also passes ownership of the request buffer to the client, so that the buffer is not copied.
   */
  #handOverToClient({ number }: LoadSlot, request: Uint8Array): RaftClient {
    const client = this.#clients[number % this.#clients.length]!;
    client[handOver].handOver(request);
    return client;
  }
}
