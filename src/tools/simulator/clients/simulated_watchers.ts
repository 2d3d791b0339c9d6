/**
 * Simulated clients that watch keys through `KeyValueClient`, as applications do. Some clients
 * consume events slowly.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import type { KeyValueWatch, WatchOptions } from "../../../client/key_value/key_value_watch.ts";
import { RevisionCompactedError } from "../../../base/errors.ts";
import { prefixRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { describeChange, WatchRule } from "../checkers/watch_rule.ts";
import { isExpectedError } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import type { KvChange } from "../../../wire/key_value/kv_messages.ts";
import { MixedClient, type MixedOptions, pauseRandomly } from "./workload.ts";

/** Covers all keys, and both frequently and rarely written prefixes. */
const PREFIXES = ["", "", "key-", "t/", "t/1", "lock/"] as const;
const KEY = "t/2";
const CHANGES_MAX = 60;
const SLOW_PAUSE_MS_MAX = 800;
const RETRY_PAUSE_MS_MAX = 1_000;
const WATCH_MS_MAX = 10_000;
/** The maximum number of revisions in the past at which a watch starts. */
const PAST_MAX = 80;

const encoder = new TextEncoder();

/** `initial` first delivers the existing keys, and `onward` resumes after the previous watch. */
type StartMode = "now" | "initial" | "past" | "onward";
const START_MODES: readonly StartMode[] = ["now", "initial", "past", "onward", "onward"];

/**
 * A client that runs one watch after another until the simulation ends. `calledCount` is the number
 * of watches started. `answeredCount` is the number of changes received.
 */
export class SimulatedWatcher extends MixedClient {
  readonly #store: KeyValueClient;
  readonly #isSlowReader: boolean;
  #watchRule: WatchRule | null = null;
  /** The previous watch's prefix (null for the single key) and last complete revision. */
  #previousWatch: { readonly prefix: string | null; readonly revision: Index } | null = null;

  constructor(name: string, options: MixedOptions) {
    super(name, options);
    this.#store = new KeyValueClient(this.worker.client);
    this.#isSlowReader = this.worker.prng.chance(0.3);
    this.#runWatchLoop().catch(options.found);
  }

  /** True if the watch has received all its changes, or if the history is not enabled yet. */
  get idle(): boolean {
    if (this.options.referenceStore.firstHistoryRevision === null) return true;
    return this.#watchRule !== null && this.#watchRule.expectedChange === null;
  }

  get unfinished(): string {
    if (this.idle) return "";
    const next = this.#watchRule?.expectedChange;
    const what = next ? `"${describeChange(next)}"` : "confirmation of its watch";
    return `${this.worker.name} is waiting for ${what}; `;
  }

  async #runWatchLoop(): Promise<void> {
    for (;;) {
      const { prng } = this.worker;
      const mode = prng.pick(START_MODES);
      const isOnward = mode === "onward" && this.#previousWatch !== null;
      const prefix = isOnward
        ? this.#previousWatch!.prefix
        : prng.chance(0.2)
        ? null
        : prng.pick(PREFIXES);
      const from = isOnward
        ? this.#previousWatch!.revision + 1
        : this.#drawStartRevision(mode, prng);
      const options = {
        ...(mode === "initial" ? { initial: true } : from === null ? {} : { from }),
        withPrevious: prng.chance(0.5),
      };
      this.calledCount += 1;
      const watch = prefix === null
        ? this.#store.watch(KEY, options)
        : this.#store.watchPrefix(prefix, options);
      try {
        await this.#consumeWatch(watch, prefix, options);
      } catch (error) {
        if (!isExpectedError(error)) throw error;
        if (error instanceof RevisionCompactedError) this.#previousWatch = null;
      }
      watch.close();
      this.#watchRule = null;
      await pauseRandomly(this.worker, RETRY_PAUSE_MS_MAX);
    }
  }

  #drawStartRevision(mode: StartMode, prng: Prng): Index | null {
    const { lastIndex, firstHistoryRevision } = this.options.referenceStore;
    if (mode !== "past" || firstHistoryRevision === null) return null;
    return Math.max(firstHistoryRevision, lastIndex - prng.range(0, PAST_MAX));
  }

  /** Checks a random number of changes, and then closes the watch. */
  async #consumeWatch(
    watch: KeyValueWatch,
    prefix: string | null,
    options: WatchOptions,
  ): Promise<void> {
    const { referenceStore, observations } = this.options;
    const { committedIndex } = observations.quorumRule;
    const { name, prng, runtime } = this.worker;
    const { initial = false, withPrevious = false } = options;
    const keys = prefix === null
      ? singleKeyRange(encoder.encode(KEY))
      : prefixRange(encoder.encode(prefix));
    await watch.ready();
    // The timer ensures that a watch on rarely written keys also ends.
    runtime.clock.setTimer(() => watch.close(), prng.range(1, WATCH_MS_MAX));
    const present = initial ? await readInitialKeys(watch) : [];
    if (present === null) return;
    const fromRevision = options.from ?? watch.revision + 1;
    if (options.from === undefined) this.#checkStartRevision(fromRevision, committedIndex);
    this.#watchRule = new WatchRule(referenceStore, {
      name,
      keys,
      fromRevision,
      initial,
      withPrevious,
    });
    for (const change of present) this.#watchRule.onChange(change);
    for (let left = prng.range(1, CHANGES_MAX); left > 0; left -= 1) {
      const { value: change } = await watch.next();
      if (change === undefined) break;
      this.#watchRule.onChange(change);
      this.answeredCount += 1;
      if (this.#isSlowReader && prng.chance(0.3)) {
        await pauseRandomly(this.worker, SLOW_PAUSE_MS_MAX);
      }
    }
    watch.close();
    this.#previousWatch = { prefix, revision: watch.revision };
  }

  /**
   * A watch without `from` must start after every change committed before the request, and must not
   * skip any future change.
   */
  #checkStartRevision(from: Index, committedIndex: Index): void {
    const { changes, lastIndex } = this.options.referenceStore;
    const early = changes.findLast(({ revision }) => revision <= committedIndex);
    if (from <= lastIndex + 1 && from > (early?.revision ?? 0)) return;
    throw new PropertyViolation(
      "Watch",
      `${this.worker.name} began at ${from}, but should have begun after ${early?.revision} and ` +
        `no later than ${lastIndex + 1}`,
    );
  }
}

/** Collects the existing keys that a watch delivers first. Returns null if it is closed early. */
async function readInitialKeys(watch: KeyValueWatch): Promise<KvChange[] | null> {
  const present: KvChange[] = [];
  while (watch.revision === 0) {
    const { value: change } = await watch.next();
    if (change === undefined) return null;
    present.push(change);
  }
  return present;
}
