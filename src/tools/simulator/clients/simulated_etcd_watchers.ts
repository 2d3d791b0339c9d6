/**
 * Simulated clients that watch keys through the etcd API. Each client has several watches on one
 * gRPC stream.
 *
 * After the stream ends, the client reconnects to a random node and resumes each watch after the
 * last revision that it received. Like a simple etcd client, it relies only on the revisions in the
 * responses.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { type ByteStream, NetworkError } from "../../../base/runtime/runtime.ts";
import { prefixRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import type { KeyValue } from "../../../wire/etcd/key_value_messages.ts";
import { type Event, WatchRequest, WatchResponse } from "../../../wire/etcd/watch_messages.ts";
import type { KvChange, KvEntry, KvKeys } from "../../../wire/key_value/kv_messages.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { describeChange, WatchRule } from "../checkers/watch_rule.ts";
import { ETCD_PORT } from "../cluster/simulated_cluster.ts";
import { EtcdCall } from "./etcd_call.ts";
import { MixedClient, type MixedOptions, pauseRandomly } from "./workload.ts";

const encoder = new TextEncoder();
/** All keys, a frequently written prefix, and a single key. */
const RANGES: readonly KvKeys[] = [
  prefixRange(encoder.encode("")),
  prefixRange(encoder.encode("key-")),
  singleKeyRange(encoder.encode("t/2")),
];
const CONNECT_TIMEOUT_MS = 1_000;
const RETRY_PAUSE_MS_MAX = 500;
const STREAM_MS_MAX = 8_000;
const SLOW_PAUSE_MS_MAX = 800;
const SLOW_WINDOW_BYTES = 500;

/** The state of a watch, which is preserved across reconnections. */
interface WatchState {
  readonly keys: KvKeys;
  readonly prevKv: boolean;
  /** Null until a node has confirmed the watch. */
  rule: WatchRule | null;
  /** The revision from which the watch resumes, or 0 to watch only future changes. */
  nextRevision: Index;
}

/**
 * `calledCount` is the number of streams opened. `answeredCount` is the number of events received.
 */
export class SimulatedEtcdWatcher extends MixedClient {
  readonly #watchedRanges: readonly WatchState[];
  readonly #isSlowReader: boolean;
  #watchCall: EtcdCall<WatchRequest, WatchResponse> | null = null;
  #watchesById = new Map<bigint, WatchState>();
  /** The highest revision received on the current stream. */
  #seenRevision: Index = 0;

  constructor(name: string, options: MixedOptions) {
    super(name, options);
    const { prng } = this.worker;
    this.#watchedRanges = RANGES.map((keys) => ({
      keys,
      prevKv: prng.chance(0.5),
      rule: null,
      nextRevision: 0,
    }));
    this.#isSlowReader = prng.chance(0.3);
    this.#runWatchLoop().catch(options.found);
  }

  /** True if every watch has received all its changes, or if the history is not enabled yet. */
  get idle(): boolean {
    if (this.options.referenceStore.firstHistoryRevision === null) return true;
    return this.#watchedRanges.every(({ rule }) => rule !== null && rule.expectedChange === null);
  }

  get unfinished(): string {
    if (this.idle) return "";
    const missing = this.#watchedRanges.map(({ rule }) => rule?.expectedChange ?? null);
    const next = missing.find((change) => change !== null) ?? null;
    const what = next === null ? "confirmation of its watches" : `"${describeChange(next)}"`;
    return `${this.worker.name} is waiting for ${what}; `;
  }

  async #runWatchLoop(): Promise<void> {
    const { prng, runtime } = this.worker;
    for (;;) {
      const host = hostOf(prng.pick(this.options.endpoints));
      const address = { host, port: ETCD_PORT, timeoutMs: CONNECT_TIMEOUT_MS };
      try {
        await this.#watchOn(await runtime.network.connect(address));
      } catch (error) {
        if (!(error instanceof NetworkError)) throw error;
      }
      await pauseRandomly(this.worker, RETRY_PAUSE_MS_MAX);
    }
  }

  async #watchOn(stream: ByteStream): Promise<void> {
    const { prng, runtime: { clock } } = this.worker;
    this.calledCount += 1;
    this.#watchesById = new Map();
    this.#seenRevision = 0;
    await new Promise<void>((resolve) => {
      const call = new EtcdCall(stream, {
        path: "etcdserverpb.Watch/Watch",
        request: WatchRequest,
        response: WatchResponse,
        ...(this.#isSlowReader ? { windowBytes: SLOW_WINDOW_BYTES } : {}),
        onResponse: (response) => this.#onResponse(response),
        onEnd: () => resolve(),
      });
      this.#watchCall = call;
      this.#createNextWatch();
      clock.setTimer(() => call.abort(), prng.range(1, STREAM_MS_MAX));
    });
  }

  #createNextWatch(): void {
    const watched = this.#watchedRanges[this.#watchesById.size];
    if (watched === undefined) return;
    const { keys: { key, end: rangeEnd }, prevKv, nextRevision: startRevision } = watched;
    const createRequest = { key, rangeEnd, prevKv, startRevision, progressNotify: true };
    this.#watchCall!.send({ createRequest });
  }

  #onResponse(response: WatchResponse): void {
    const { header, watchId, created, canceled, events } = response;
    const { revision } = header!;
    if (created) this.#onCreated(watchId, revision);
    else if (watchId === -1n) this.#onProgress(revision);
    else if (canceled) this.#onCancelled(watchId, response);
    else {
      const watched = this.#watchesById.get(watchId)!;
      if (events.length === 0) this.#checkProgress(revision);
      for (const event of events) {
        watched.rule!.onChange(toKvChange(event, watched.rule!.expectedChange));
      }
      this.answeredCount += events.length;
      this.#checkCaughtUp(watched, revision);
      watched.nextRevision = revision + 1;
      this.#maybeRequestProgressOrPause();
    }
    this.#seenRevision = Math.max(this.#seenRevision, revision);
  }

  #onCreated(watchId: bigint, revision: Index): void {
    const { referenceStore } = this.options;
    const watched = this.#watchedRanges[this.#watchesById.size]!;
    this.#watchesById.set(watchId, watched);
    const { keys, prevKv: withPrevious, nextRevision } = watched;
    const from = revision + 1;
    // Check against the cluster's last index, because a watch on a node without a leader may start
    // later than that node's own state. Revision 1 is always allowed: the first entry changes no
    // key, and represents the time before all changes.
    const last = Math.max(referenceStore.lastIndex, 1) + 1;
    if (from > last) this.#fail(`began at ${from}, but should have begun at ${last} or earlier`);
    if (nextRevision === 0) watched.nextRevision = from;
    const { name } = this.worker;
    const range = { name, keys, fromRevision: watched.nextRevision, initial: false, withPrevious };
    watched.rule ??= new WatchRule(referenceStore, range);
    this.#createNextWatch();
  }

  /**
   * After a progress notification for the whole stream, every watch must have all changes up to
   * `revision`.
   */
  #onProgress(revision: Index): void {
    this.#checkProgress(revision);
    for (const watched of this.#watchesById.values()) {
      this.#checkCaughtUp(watched, revision);
      watched.nextRevision = revision + 1;
    }
  }

  #checkProgress(revision: Index): void {
    if (revision >= this.#seenRevision) return;
    this.#fail(
      `received a progress notification for revision ${revision}, which is older than ` +
        `${this.#seenRevision}`,
    );
  }

  #checkCaughtUp({ rule, nextRevision: from }: WatchState, revision: Index): void {
    if (revision + 1 < from) this.#fail(`was set back from ${from} to ${revision + 1}`);
    const { expectedChange } = rule!;
    if (expectedChange === null || expectedChange.revision > revision) return;
    this.#fail(
      `received a progress notification for revision ${revision}, but missed ` +
        `"${describeChange(expectedChange)}"`,
    );
  }

  /** A node may cancel a watch only because its next revision was compacted. */
  #onCancelled(watchId: bigint, { compactRevision, cancelReason }: WatchResponse): void {
    const watched = this.#watchesById.get(watchId)!;
    if (compactRevision <= watched.nextRevision) {
      this.#fail(
        `lost its watch from ${watched.nextRevision} on: ${compactRevision} ${cancelReason}`,
      );
    }
    watched.rule = null;
    watched.nextRevision = 0;
    this.#watchCall!.abort();
  }

  #maybeRequestProgressOrPause(): void {
    const { prng, runtime: { clock } } = this.worker;
    const call = this.#watchCall!;
    if (prng.chance(0.2)) call.send({ progressRequest: {} });
    if (!this.#isSlowReader || !prng.chance(0.3)) return;
    call.isReading = false;
    clock.setTimer(() => call.isReading = true, prng.range(1, SLOW_PAUSE_MS_MAX));
  }

  #fail(what: string): never {
    throw new PropertyViolation("Watch", `${this.worker.name} ${what}`);
  }
}

/**
 * Converts an etcd event to the reference model's format. The etcd API does not distinguish an
 * expiry from a delete, so the expected change decides between them.
 */
function toKvChange({ type, kv, prevKv }: Event, wanted: KvChange | null): KvChange {
  const gone = wanted?.op === "expire" ? "expire" : "delete";
  const previous = prevKv === undefined ? null : toKvEntry(prevKv);
  return { op: type === "PUT" ? "put" : gone, ...toKvEntry(kv!), previous };
}

function toKvEntry({ key, value, modRevision: revision, lease, ...counts }: KeyValue): KvEntry {
  const bytes = { key: new Uint8Array(key), value: new Uint8Array(value) };
  return { ...bytes, ...counts, revision, leaseId: Number(lease) };
}
