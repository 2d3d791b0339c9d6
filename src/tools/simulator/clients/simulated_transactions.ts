/**
 * Simulated clients that run multi-key transactions and read key ranges at older revisions. The
 * results are compared with the reference model.
 *
 * @module
 */
import { prefixRange } from "../../../client/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvCompare,
  type KvKeys,
  type KvOperation,
  type KvRange,
  type KvTransaction,
  PLAIN_RANGE,
} from "../../../wire/key_value/kv_messages.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { isSameMessage, toSortedJson } from "../checkers/watch_rule.ts";
import { isExpectedError } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import { MixedClient, type MixedOptions, pauseRandomly, proposeUntilKnown } from "./workload.ts";

const KEYS = ["t/1", "t/2", "t/3", "t/4"] as const;
const PREFIXES = ["t/", "t/", "t/1", ""] as const;
const READ_CHANCE = 0.5;
const RETRIES_MAX = 2;
const QUOTA_CHANCE = 0.1;
const LEASE_CHANCE = 0.1;
/** The maximum number of revisions by which a read goes back. */
const PAST_MAX = 80;
const DEPTH_MAX = 2;
/** Two such values do not fit into one watch message, so the node must split a revision. */
const LARGE_BYTES = 40_000;
const LARGE_CHANCE = 0.15;

const encoder = new TextEncoder();

export class SimulatedTransactions extends MixedClient {
  stopping = false;
  idle = false;

  constructor(name: string, options: MixedOptions) {
    super(name, options);
    this.#runRequestLoop().catch(options.found);
  }

  async #runRequestLoop(): Promise<void> {
    const { worker } = this;
    const { historyMax, quotaBytes, pauseMs } = this.options;
    let isBounded = historyMax === null;
    while (!this.stopping) {
      if (quotaBytes !== null && worker.prng.chance(QUOTA_CHANCE)) {
        // A permanent quota would block the writes of all clients after the store is full.
        await this.#propose({ type: "setQuota", quotaBytes: worker.prng.pick([0, quotaBytes]) });
      }
      if (worker.prng.chance(LEASE_CHANCE)) await this.#grantLease();
      if (worker.prng.chance(READ_CHANCE)) await this.#readRandomRange();
      else if (isBounded) await this.#runRandomTransaction();
      else {
        const bounds = { changesMax: historyMax!, bytesMax: Number.MAX_SAFE_INTEGER };
        isBounded = await this.#propose({ type: "keepHistory", ...bounds }) !== null;
      }
      await pauseRandomly(worker, pauseMs);
    }
    worker.client.close();
    this.idle = true;
  }

  async #runRandomTransaction(): Promise<void> {
    const answer = await this.#propose(drawTransaction(this.worker.prng, [...KEYS], 0));
    if (answer === null) return;
    const wanted = this.options.referenceStore.resultAt(answer.index);
    if (isSameMessage(answer.result, wanted)) return;
    const resultText = toSortedJson(answer.result);
    throw new PropertyViolation(
      "Transaction",
      `the transaction at entry ${answer.index} returned ${resultText}, expected ` +
        toSortedJson(wanted!),
    );
  }

  /**
   * Uses an etcd id close to the current log index, so that it may collide with another lease's id.
   */
  async #grantLease(): Promise<void> {
    const { prng } = this.worker;
    const etcdId = BigInt(this.options.referenceStore.lastIndex + prng.range(-20, 20)) || -1n;
    await this.#propose({ type: "leaseGrantAs", ttlMs: prng.range(1, 20_000), etcdId });
  }

  async #propose(command: KvCommand): Promise<{ index: Index; result: object } | null> {
    this.calledCount += 1;
    const outcome = await proposeUntilKnown(this.worker, encodeKvCommand(command), {
      retries: this.worker.prng.range(0, RETRIES_MAX),
      label: command.type,
      observations: this.options.observations,
    });
    if (typeof outcome === "string") return null;
    this.answeredCount += 1;
    return { index: outcome.index, result: decodeKvResult(outcome.result) };
  }

  async #readRandomRange(): Promise<void> {
    const { prng, client } = this.worker;
    const { observations, endpoints } = this.options;
    const { committedIndex } = observations.quorumRule;
    const keys = prefixRange(encoder.encode(prng.pick(PREFIXES)));
    const isPast = prng.chance(0.7) && this.options.referenceStore.lastIndex > 0;
    const { lastIndex } = this.options.referenceStore;
    const revision = isPast ? Math.max(1, lastIndex - prng.range(0, PAST_MAX)) : 0;
    const endpoint = prng.pick(endpoints);
    this.calledCount += 1;
    try {
      const { index, servedBy, result } = await client.query(
        encodeKvQuery({ ...PLAIN_RANGE, keys, revision }),
        prng.chance(0.7) ? { endpoint } : {},
      );
      const label = `range of revision ${revision}`;
      observations.onRead({ committedIndex, index, servedBy, label });
      this.answeredCount += 1;
      this.#checkRange({ keys, revision, index, servedBy }, decodeKvResult(result));
    } catch (error) {
      if (!isExpectedError(error)) throw error;
    }
  }

  #checkRange(
    request: { keys: KvKeys; revision: Index; index: Index; servedBy: number },
    result: ReturnType<typeof decodeKvResult>,
  ): void {
    const { keys, revision, index, servedBy } = request;
    const { firstHistoryRevision } = this.options.referenceStore;
    // A cluster with an older data format has no history, so it rejects the read as invalid.
    if (
      result.type === "invalid" && (firstHistoryRevision === null || index < firstHistoryRevision)
    ) return;
    if (result.type === "compacted") {
      return this.options.referenceStore.checkCompacted(revision, result);
    }
    const entries = this.options.referenceStore.rangeAt(keys, revision === 0 ? index : revision);
    const wanted = { entries, revision: this.options.referenceStore.lastRevisionAt(index) };
    const found = result.type === "range"
      ? { entries: result.entries, revision: result.revision }
      : result;
    if (isSameMessage(found, wanted)) return;
    const foundText = toSortedJson(found);
    throw new PropertyViolation(
      "Older revisions",
      `node ${servedBy} returned ${foundText} for revision ${revision} at index ${index}, ` +
        `expected ${toSortedJson(wanted)}`,
    );
  }
}

/**
 * Generates a random transaction that writes each of `keys` at most once, whichever branches are
 * taken.
 */
function drawTransaction(prng: Prng, keys: string[], depth: number): KvTransaction {
  const draw = (): KvOperation[] => {
    const left = keys.filter(() => prng.chance(0.7));
    // Several keys get the same value, so that readers can detect a partly applied transaction.
    const value = prng.chance(LARGE_CHANCE)
      ? new Uint8Array(LARGE_BYTES).fill(prng.range(0, 255))
      : encoder.encode(String(prng.range(1, 999_999)));
    const steps = left.map((key) => drawWrite(prng, key, value));
    if (prng.chance(0.3)) steps.splice(prng.range(0, steps.length), 0, drawRange(prng));
    if (depth < DEPTH_MAX && prng.chance(0.2)) {
      steps.push(drawTransaction(prng, keys.filter((key) => !left.includes(key)), depth + 1));
    }
    return steps;
  };
  const compares = Array.from({ length: prng.range(0, 2) }, () => drawCompare(prng));
  return { type: "transaction", compares, then: draw(), else: draw() };
}

function drawWrite(prng: Prng, key: string, value: Uint8Array): KvOperation {
  const name = encoder.encode(key);
  const returnPrevious = prng.chance(0.3);
  if (prng.chance(0.25)) {
    return { type: "delete", keys: { key: name, end: new Uint8Array(0) }, returnPrevious };
  }
  return { type: "put", key: name, value, returnPrevious, keepValue: false, keepLease: false };
}

function drawRange(prng: Prng): KvRange {
  return { ...PLAIN_RANGE, keys: prefixRange(encoder.encode(prng.pick(PREFIXES))), revision: 0 };
}

function drawCompare(prng: Prng): KvCompare {
  const key = encoder.encode(prng.pick(KEYS));
  const keys = prng.chance(0.2)
    ? prefixRange(encoder.encode("t/"))
    : { key, end: new Uint8Array(0) };
  const relation = prng.pick(["=", "!=", "<", ">"] as const);
  if (prng.chance(0.2)) {
    return { keys, relation, target: "value", operand: encoder.encode(String(prng.range(1, 9))) };
  }
  const target = prng.pick(["version", "createRevision", "revision", "lease"] as const);
  return { keys, relation, target, operand: target === "version" ? prng.range(0, 3) : 0 };
}
