/**
 * Collects the latest key changes for the live page while an authorized viewer has the page open.
 *
 * Each poll reads only the end of the key history that every node retains. The cost of a poll
 * therefore does not depend on the write rate. Under load, most changes are skipped.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import type { Proposer } from "../../../client/proposer.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import type { KvChange } from "../../../wire/key_value/kv_messages.ts";
import type { LiveChange } from "../../../wire/pages/live_view.ts";
import { keyLabel, valueLabel } from "../keys/key_names.ts";

/** The maximum number of changes shown on the page. */
const CHANGES_MAX = 20;

/** The maximum number of recent revisions that one poll reads. */
const REVISIONS_MAX = 20;

/** The minimum time between two polls. */
const POLL_MS = 1_000;

/** The maximum number of changes that one poll reads. A single revision can contain millions. */
const READ_MAX = 50;

/** The maximum total size of the keys and values that one poll reads. */
const READ_BYTES_MAX = 256 * 1024;

/** Keys and values are truncated to this length for display. */
const SHOWN_BYTES = 120;

const TIMEOUT_MS = 1_000;

export class ChangeFeed {
  readonly #store: KeyValueClient;
  readonly #clock: Clock;
  #changes: readonly LiveChange[] = [];
  /** All changes up to this revision have been read or skipped. */
  #lastReadRevision: Index = 0;
  /** The number of revisions that the next poll reads. Halved if a poll reaches the byte limit. */
  #revisionsPerPoll = REVISIONS_MAX;
  #isPolling = false;
  #polledAtMs = -Infinity;

  constructor({ client, clock }: { client: Proposer; clock: Clock }) {
    this.#store = new KeyValueClient(client);
    this.#clock = clock;
  }

  /** The latest changes, oldest first. */
  get changes(): readonly LiveChange[] {
    return this.#changes;
  }

  /** Does nothing if a poll is running or the last one was too recent. Never rejects. */
  async poll(): Promise<void> {
    const nowMs = this.#clock.nowMs();
    if (this.#isPolling || nowMs - this.#polledAtMs < POLL_MS) return;
    this.#polledAtMs = nowMs;
    this.#isPolling = true;
    try {
      const options = { consistency: "stale", timeoutMs: TIMEOUT_MS } as const;
      const { revision, keptFrom } = await this.#store.history(options);
      // The revision can go backwards after the cluster is restored from a backup.
      if (revision < this.#lastReadRevision) this.#lastReadRevision = 0;
      if (revision > this.#lastReadRevision && revision >= keptFrom) {
        const from = Math.max(
          keptFrom,
          this.#lastReadRevision + 1,
          revision - this.#revisionsPerPoll + 1,
        );
        this.#lastReadRevision = await this.#readChanges(from, revision);
      }
    } catch {
      // The next poll may reach a node that responds.
    } finally {
      this.#isPolling = false;
    }
  }

  /** Returns the last revision read, which is below `to` if a limit was reached. */
  async #readChanges(from: Index, to: Index): Promise<Index> {
    const watch = this.#store.watchPrefix("", {
      from,
      consistency: "stale",
      timeoutMs: TIMEOUT_MS,
      keepsProcess: false,
    });
    // The watch may be served by a node that does not have revision `to` yet.
    const timer = this.#clock.setTimer(() => watch.close(), TIMEOUT_MS);
    const read: LiveChange[] = [];
    let bytes = 0;
    try {
      for await (const change of watch) {
        read.push(toLiveChange(change));
        bytes += change.key.length + change.value.length;
        if (watch.revision >= to || read.length >= READ_MAX || bytes >= READ_BYTES_MAX) break;
      }
    } finally {
      this.#clock.clearTimer(timer);
    }
    const span = bytes >= READ_BYTES_MAX
      ? Math.ceil(this.#revisionsPerPoll / 2)
      : 2 * this.#revisionsPerPoll;
    this.#revisionsPerPoll = Math.min(REVISIONS_MAX, span);
    this.#changes = [...this.#changes, ...read].slice(-CHANGES_MAX);
    // If a limit was reached in the middle of a revision, skip the rest of that revision.
    return Math.max(watch.revision, read.at(-1)?.revision ?? 0);
  }
}

function toLiveChange({ op, key, value, revision }: KvChange): LiveChange {
  return {
    revision,
    operation: op,
    key: keyLabel(key, SHOWN_BYTES),
    value: op === "put" ? valueLabel(value, SHOWN_BYTES) : null,
  };
}
