/**
 * The last changes of keys, while somebody looks who may see them. A look reads the end of the
 * history that each node keeps, so it costs the same however many changes there were since the one
 * before: under load most are left out.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import type { Proposer } from "../../../client/proposer.ts";
import { toBase64 } from "../../../base/runtime/base64.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import type { KvChange } from "../../../core/wire/messages/kv_messages.ts";
import type { LiveChange } from "../../../core/wire/messages/live_view.ts";

/** How many are shown. */
const CHANGES_MAX = 20;

/** How many revisions before the last one a look goes back at most. */
const REVISIONS_MAX = 20;

/** How often it is looked at most, in milliseconds. */
const LOOK_MS = 1_000;

/** The most changes that a look reads; one revision may have millions. */
const READ_MAX = 50;

/** The most bytes of them. */
const READ_BYTES_MAX = 256 * 1024;

/** How much of a key and a value is shown, in bytes. */
const SHOWN_BYTES = 120;

/** How long a look may take, in milliseconds. */
const TIMEOUT_MS = 1_000;

export class ChangeFeed {
  readonly #store: KeyValueClient;
  readonly #clock: Clock;
  #changes: readonly LiveChange[] = [];
  /** All changes up to here have been read, or are too many. */
  #readTo: Index = 0;
  /** How many revisions a look reads: fewer where they are large. */
  #span = REVISIONS_MAX;
  #isLooking = false;
  #lookedMs = -Infinity;

  /** Asks nobody yet. */
  constructor({ client, clock }: { client: Proposer; clock: Clock }) {
    this.#store = new KeyValueClient(client);
    this.#clock = clock;
  }

  /** The last changes, newest last. */
  get changes(): readonly LiveChange[] {
    return this.#changes;
  }

  /** Reads what is new, where it is time to; never rejects. */
  async look(): Promise<void> {
    const nowMs = this.#clock.nowMs();
    if (this.#isLooking || nowMs - this.#lookedMs < LOOK_MS) return;
    this.#lookedMs = nowMs;
    this.#isLooking = true;
    try {
      const options = { consistency: "stale", timeoutMs: TIMEOUT_MS } as const;
      const { revision, keptFrom } = await this.#store.history(options);
      // A cluster that was restored begins anew.
      if (revision < this.#readTo) this.#readTo = 0;
      if (revision > this.#readTo && revision >= keptFrom) {
        const from = Math.max(keptFrom, this.#readTo + 1, revision - this.#span + 1);
        this.#readTo = await this.#read(from, revision);
      }
    } catch {
      // The next look may find a node that answers.
    } finally {
      this.#isLooking = false;
    }
  }

  /** Reads these revisions, or as many as a look reads; returns the last one. */
  async #read(from: Index, to: Index): Promise<Index> {
    const watch = this.#store.watchPrefix("", {
      from,
      consistency: "stale",
      timeoutMs: TIMEOUT_MS,
      keepsProcess: false,
    });
    // Another node may not have the last of them yet.
    const timer = this.#clock.setTimer(() => watch.close(), TIMEOUT_MS);
    const read: LiveChange[] = [];
    let bytes = 0;
    try {
      for await (const change of watch) {
        read.push(liveChangeOf(change));
        bytes += change.key.length + change.value.length;
        if (watch.revision >= to || read.length >= READ_MAX || bytes >= READ_BYTES_MAX) break;
      }
    } finally {
      this.#clock.clearTimer(timer);
    }
    const span = bytes >= READ_BYTES_MAX ? Math.ceil(this.#span / 2) : 2 * this.#span;
    this.#span = Math.min(REVISIONS_MAX, span);
    this.#changes = [...this.#changes, ...read].slice(-CHANGES_MAX);
    // Of a revision with too many changes, the rest is left out.
    return Math.max(watch.revision, read.at(-1)?.revision ?? 0);
  }
}

function liveChangeOf({ op, key, value, revision }: KvChange): LiveChange {
  return { revision, operation: op, key: textOf(key), value: op === "put" ? textOf(value) : null };
}

/** Bytes as text for people, cut where they are many. */
function textOf(bytes: Uint8Array): string {
  const isCut = bytes.length > SHOWN_BYTES;
  const shown = isCut ? bytes.subarray(0, SHOWN_BYTES) : bytes;
  const end = isCut ? "…" : "";
  try {
    // As a part of a stream it may end within a character.
    return new TextDecoder("utf-8", { fatal: true }).decode(shown, { stream: isCut }) + end;
  } catch {
    return `base64:${toBase64(shown)}${end}`;
  }
}
