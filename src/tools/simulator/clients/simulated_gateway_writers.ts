/**
 * Simulated clients that write through the HTTP API and the etcd gateway of random nodes, so that
 * the gateways' retries run under faults.
 *
 * Each write has a unique value. The reference model therefore shows how often it was applied.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import { fromByteString, toByteString } from "../../../base/text/byte_string.ts";
import type { Applied } from "../../../base/errors.ts";
import { CHOSEN_IDS_FORMAT } from "../../../base/types.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { API_PORT, ETCD_PORT, SMALL_CHOSEN_ID_LIMITS } from "../cluster/simulated_cluster.ts";
import { MixedClient, type MixedOptions, pauseRandomly } from "./workload.ts";

const CONNECT_TIMEOUT_MS = 1_000;
/** Longer than the timeouts of both gateways. */
const RESPONSE_TIMEOUT_MS = 8_000;
const RETRIES_MAX = 2;
/** Every such write over HTTP has a key of the client's choice, and is sent twice. */
const CHOSEN_KEY_EVERY = 3;
/** The cluster must recognize a key for this long. The margin covers the drift of clocks. */
const REPEAT_WITHIN_MS = SMALL_CHOSEN_ID_LIMITS.keptMsMin / 2;
const COUNTS_ALLOWED = { no: [0], yes: [1], unknown: [0, 1] };

interface Response {
  readonly isOk: boolean;
  readonly json: Readonly<Record<string, string | undefined>>;
}

export class SimulatedGatewayWriter extends MixedClient {
  stopping = false;
  idle = false;
  /** The reported outcome of each write, by value. */
  readonly #writeOutcomes = new Map<string, Applied>();

  constructor(name: string, options: MixedOptions) {
    super(name, options);
    this.#runWriteLoop().catch(options.found);
  }

  /** @throws {PropertyViolation} If a write was applied twice, or its outcome was wrong. */
  check(): void {
    const applied = this.options.referenceStore.changesOf(fromByteString(this.worker.name))
      .map(({ value }) => toByteString(value));
    for (const [value, outcome] of this.#writeOutcomes) {
      const count = applied.filter((one) => one === value).length;
      if (COUNTS_ALLOWED[outcome].includes(count)) continue;
      throw new PropertyViolation(
        "Gateway",
        `the write "${value}" of ${this.worker.name} was reported with applied: ${outcome}, but ` +
          `the number of times that it was applied is ${count}`,
      );
    }
  }

  async #runWriteLoop(): Promise<void> {
    const { worker } = this;
    while (!this.stopping) {
      const isEtcd = worker.prng.chance(0.5);
      const value = `${isEtcd ? "etcd" : "http"} ${this.calledCount += 1}`;
      // In an earlier format, a chosen key is forgotten together with its result.
      const choosesKey = this.calledCount % CHOSEN_KEY_EVERY === 0 &&
        this.options.referenceStore.format >= CHOSEN_IDS_FORMAT;
      const outcome = isEtcd
        ? await this.#putEtcd(value)
        : choosesKey
        ? await this.#putTwice(value)
        : await this.#putHttp(value);
      if (outcome !== null) this.#writeOutcomes.set(value, outcome);
      if (outcome === "yes") this.answeredCount += 1;
      await pauseRandomly(worker, this.options.pauseMs);
    }
    worker.client.close();
    this.idle = true;
  }

  /** After an unknown outcome, retries with the key from the error. Trusts the last response. */
  async #putHttp(value: string): Promise<Applied> {
    const line = `PUT /v1/kv/${this.worker.name} HTTP/1.1`;
    let key: string | undefined;
    for (let left = RETRIES_MAX;; left -= 1) {
      const head = key === undefined ? line : `${line}\r\nIdempotency-Key: ${key}`;
      const response = await this.#sendHttpRequest(API_PORT, { head, body: value });
      if (response?.isOk) return "yes";
      const applied = (response?.json.applied ?? "unknown") as Applied;
      key ??= response?.json.idempotencyKey;
      if (applied !== "unknown" || key === undefined || left === 0) return applied;
    }
  }

  /**
   * Repeats a write with a chosen key, after other writes may have evicted its result. Returns null
   * if an attempt may have reached the log after the cluster was allowed to forget the key.
   */
  async #putTwice(value: string): Promise<Applied | null> {
    const { worker } = this;
    const { clock } = worker.runtime;
    const head = `PUT /v1/kv/${worker.name} HTTP/1.1\r\nIdempotency-Key: ${worker.name} ${value}`;
    const startMs = clock.nowMs();
    const first = await this.#sendHttpRequest(API_PORT, { head, body: value });
    if (!first?.isOk) return null;
    await pauseRandomly(worker, REPEAT_WITHIN_MS / 2);
    const second = await this.#sendHttpRequest(API_PORT, { head, body: value });
    const hasEnded = second?.isOk || second?.json.applied === "yes";
    return hasEnded && clock.nowMs() - startMs < REPEAT_WITHIN_MS ? "yes" : null;
  }

  async #putEtcd(value: string): Promise<Applied> {
    const body = JSON.stringify({ key: btoa(this.worker.name), value: btoa(value) });
    const response = await this.#sendHttpRequest(ETCD_PORT, {
      head: "POST /v3/kv/put HTTP/1.1",
      body,
    });
    if (response === null || response.json.message === "etcdserver: request timed out") {
      return "unknown";
    }
    return response.isOk ? "yes" : "no";
  }

  /** Returns null if no complete response arrived. */
  async #sendHttpRequest(
    port: number,
    request: { head: string; body: string },
  ): Promise<Response | null> {
    const { prng, runtime: { clock, network } } = this.worker;
    const host = hostOf(prng.pick(this.options.endpoints));
    let text = "";
    try {
      const stream = await network.connect({ host, port, timeoutMs: CONNECT_TIMEOUT_MS });
      const timer = clock.setTimer(() => stream.destroy(), RESPONSE_TIMEOUT_MS);
      await new Promise((closed) => {
        stream.start({ data: (chunk) => void (text += toByteString(chunk)), closed });
        stream.write(fromByteString(
          `${request.head}\r\nHost: localhost\r\nConnection: close\r\n` +
            `Content-Length: ${request.body.length}\r\n\r\n${request.body}`,
        ));
      });
      clock.clearTimer(timer);
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
    }
    const [head = "", body = ""] = text.split("\r\n\r\n");
    if (body.length !== Number(/^content-length: (\d+)/im.exec(head)?.[1])) return null;
    return { isOk: head.startsWith("HTTP/1.1 2"), json: body[0] === "{" ? JSON.parse(body) : {} };
  }
}
