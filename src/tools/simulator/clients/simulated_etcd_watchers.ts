/**
 * Clients of etcd's API that watch the keys of a simulated cluster. Each has several watches on one
 * stream. Where that ends it goes on at another node, behind what it was told, as those clients do
 * which know nothing but the revisions in what they get.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { type ByteStream, NetworkError } from "../../../base/runtime/runtime.ts";
import { keyRange, prefixRange } from "../../../core/state_machine/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import type { KeyValue } from "../../../core/wire/etcd/key_value_messages.ts";
import { type Event, WatchRequest, WatchResponse } from "../../../core/wire/etcd/watch_messages.ts";
import type { KvChange, KvEntry, KvKeys } from "../../../core/wire/messages/kv_messages.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { describeChange, WatchRule } from "../checkers/watch_rule.ts";
import { ETCD_PORT } from "../cluster/simulated_cluster.ts";
import { EtcdCall } from "./etcd_call.ts";
import { hire, type PartyOptions, pause, type Worker } from "./workload.ts";

const encoder = new TextEncoder();
/** What each watches: all, a prefix that many write below, a key. */
const RANGES: readonly KvKeys[] = [
  prefixRange(encoder.encode("")),
  prefixRange(encoder.encode("key-")),
  keyRange(encoder.encode("t/2")),
];
const CONNECT_TIMEOUT_MS = 1_000;
const RETRY_PAUSE_MS_MAX = 500;
/** How long a stream lasts at most before its client cuts it. */
const LASTS_MS_MAX = 8_000;
const SLOW_PAUSE_MS_MAX = 800;
/** What a slow client lets a node send before it has read. */
const SLOW_WINDOW_BYTES = 500;

/** A watch, which outlives the streams. */
interface Watched {
  readonly keys: KvKeys;
  readonly prevKv: boolean;
  /** Null until it has begun. */
  rule: WatchRule | null;
  /** The revision from which it goes on; 0 where it begins with what comes after now. */
  next: Index;
}

/** One such client. */
export class SimulatedEtcdWatcher {
  /** How many streams it began, and how many changes it was told. */
  calledCount = 0;
  answeredCount = 0;
  readonly #options: PartyOptions;
  readonly #worker: Worker;
  readonly #watched: readonly Watched[];
  readonly #isSlow: boolean;
  /** The stream of now. */
  #call: EtcdCall<WatchRequest, WatchResponse> | null = null;
  /** Its watches by their ids. */
  #byId = new Map<bigint, Watched>();
  /** The largest revision that was told on it. */
  #heardRevision: Index = 0;

  /** Creates the client and sets it to work. */
  constructor(name: string, options: PartyOptions) {
    this.#options = options;
    this.#worker = hire(name, options);
    const { prng } = this.#worker;
    this.#watched = RANGES.map((keys) => ({ keys, prevKv: prng.chance(0.5), rule: null, next: 0 }));
    this.#isSlow = prng.chance(0.3);
    this.#work().catch(options.found);
  }

  /** Whether it knows everything that it is to know: nothing before all nodes keep a history. */
  get idle(): boolean {
    if (this.#options.chronicle.historyFrom === null) return true;
    return this.#watched.every(({ rule }) => rule !== null && rule.next === null);
  }

  /** What it was not told; empty where nothing is missing. */
  get unfinished(): string {
    if (this.idle) return "";
    const missing = this.#watched.map(({ rule }) => rule?.next ?? null);
    const next = missing.find((change) => change !== null) ?? null;
    const what = next === null ? "confirmation of its watches" : `"${describeChange(next)}"`;
    return `${this.#worker.name} is waiting for ${what}; `;
  }

  async #work(): Promise<void> {
    const { prng, runtime } = this.#worker;
    for (;;) {
      const host = hostOf(prng.pick(this.#options.endpoints));
      const address = { host, port: ETCD_PORT, timeoutMs: CONNECT_TIMEOUT_MS };
      try {
        await this.#watchOn(await runtime.network.connect(address));
      } catch (error) {
        if (!(error instanceof NetworkError)) throw error;
      }
      await pause(this.#worker, RETRY_PAUSE_MS_MAX);
    }
  }

  /** Watches until the stream ends, whoever ends it. */
  async #watchOn(stream: ByteStream): Promise<void> {
    const { prng, runtime: { clock } } = this.#worker;
    this.calledCount += 1;
    this.#byId = new Map();
    this.#heardRevision = 0;
    await new Promise<void>((resolve) => {
      const call = new EtcdCall(stream, {
        path: "etcdserverpb.Watch/Watch",
        request: WatchRequest,
        response: WatchResponse,
        ...(this.#isSlow ? { windowBytes: SLOW_WINDOW_BYTES } : {}),
        answered: (response) => this.#answered(response),
        ended: () => resolve(),
      });
      this.#call = call;
      this.#createNext();
      clock.setTimer(() => call.cut(), prng.range(1, LASTS_MS_MAX));
    });
  }

  #createNext(): void {
    const watched = this.#watched[this.#byId.size];
    if (watched === undefined) return;
    const { keys: { key, end: rangeEnd }, prevKv, next: startRevision } = watched;
    const createRequest = { key, rangeEnd, prevKv, startRevision, progressNotify: true };
    this.#call!.send({ createRequest });
  }

  #answered(response: WatchResponse): void {
    const { header, watchId, created, canceled, events } = response;
    const { revision } = header!;
    if (created) this.#begun(watchId, revision);
    else if (watchId === -1n) this.#toldProgress(revision);
    else if (canceled) this.#cancelled(watchId, response);
    else {
      const watched = this.#byId.get(watchId)!;
      if (events.length === 0) this.#checkProgress(revision);
      for (const event of events) watched.rule!.told(changeOf(event, watched.rule!.next));
      this.answeredCount += events.length;
      this.#checkTold(watched, revision);
      watched.next = revision + 1;
      this.#doSomething();
    }
    this.#heardRevision = Math.max(this.#heardRevision, revision);
  }

  #begun(watchId: bigint, revision: Index): void {
    const { chronicle } = this.#options;
    const watched = this.#watched[this.#byId.size]!;
    this.#byId.set(watchId, watched);
    const { keys, prevKv: withPrevious, next } = watched;
    const from = revision + 1;
    // Without a leader it may begin behind what its node knows. The first entry changes nothing,
    // and stands for the time before all changes.
    const last = Math.max(chronicle.lastIndex, 1) + 1;
    if (from > last) this.#fail(`began at ${from}, but should have begun at ${last} or earlier`);
    if (next === 0) watched.next = from;
    const { name } = this.#worker;
    const range = { name, keys, from: watched.next, initial: false, withPrevious };
    watched.rule ??= new WatchRule(chronicle, range);
    this.#createNext();
  }

  /** Everything up to this revision was told to all watches of the stream. */
  #toldProgress(revision: Index): void {
    this.#checkProgress(revision);
    for (const watched of this.#byId.values()) {
      this.#checkTold(watched, revision);
      watched.next = revision + 1;
    }
  }

  #checkProgress(revision: Index): void {
    if (revision >= this.#heardRevision) return;
    this.#fail(
      `received a progress notification for revision ${revision}, which is older than ` +
        `${this.#heardRevision}`,
    );
  }

  #checkTold({ rule, next: from }: Watched, revision: Index): void {
    if (revision + 1 < from) this.#fail(`was set back from ${from} to ${revision + 1}`);
    const { next } = rule!;
    if (next === null || next.revision > revision) return;
    this.#fail(
      `received a progress notification for revision ${revision}, but missed ` +
        `"${describeChange(next)}"`,
    );
  }

  /** The history has passed it: it begins anew, on another stream. */
  #cancelled(watchId: bigint, { compactRevision, cancelReason }: WatchResponse): void {
    const watched = this.#byId.get(watchId)!;
    if (compactRevision <= watched.next) {
      this.#fail(`lost its watch from ${watched.next} on: ${compactRevision} ${cancelReason}`);
    }
    watched.rule = null;
    watched.next = 0;
    this.#call!.cut();
  }

  /** Asks how far it is, or is busy for a while. */
  #doSomething(): void {
    const { prng, runtime: { clock } } = this.#worker;
    const call = this.#call!;
    if (prng.chance(0.2)) call.send({ progressRequest: {} });
    if (!this.#isSlow || !prng.chance(0.3)) return;
    call.isReading = false;
    clock.setTimer(() => call.isReading = true, prng.range(1, SLOW_PAUSE_MS_MAX));
  }

  #fail(what: string): never {
    throw new PropertyViolation("Watch", `${this.#worker.name} ${what}`);
  }
}

/** A change as the chronicle has it: clients of etcd cannot tell why a key went. */
function changeOf({ type, kv, prevKv }: Event, wanted: KvChange | null): KvChange {
  const gone = wanted?.op === "expire" ? "expire" : "delete";
  const previous = prevKv === undefined ? null : entryOf(prevKv);
  return { op: type === "PUT" ? "put" : gone, ...entryOf(kv!), previous };
}

function entryOf({ key, value, modRevision: revision, lease, ...counts }: KeyValue): KvEntry {
  const bytes = { key: new Uint8Array(key), value: new Uint8Array(value) };
  return { ...bytes, ...counts, revision, leaseId: Number(lease) };
}
