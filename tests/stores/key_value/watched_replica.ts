/** A key-value store whose watches are driven as a node drives them. */
import assert from "node:assert/strict";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { KeyValueWatches } from "../../../src/stores/key_value/key_value_watches.ts";
import type {
  NamedWatch,
  WatchHandle,
  WatchReader,
} from "../../../src/core/state_machine/machine_watches.ts";
import { FORMAT_MAX, type Index } from "../../../src/base/types.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvWatch,
} from "../../../src/wire/key_value/kv_codec.ts";
import {
  type KvChange,
  type KvCommand,
  type KvWatch,
  NO_CONDITION,
} from "../../../src/wire/key_value/kv_messages.ts";
import { asyncChunks } from "../../core/state_machine/async_chunks.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
export const bytes = (text: string): Uint8Array => encoder.encode(text);

export const textOf = (content: Uint8Array): string => decoder.decode(content);

export function put(key: string, value = "v"): KvCommand {
  const what = { key: bytes(key), value: bytes(value), condition: NO_CONDITION };
  return { type: "put", ...what, returnPrevious: false };
}

export const deletePrefix = (prefix: string): KvCommand => ({
  type: "deletePrefix",
  prefix: bytes(prefix),
  dryRun: false,
});

/** A watch on all keys, starting at the current revision. */
export const EVERYTHING: KvWatch = {
  keys: prefixRange(bytes("")),
  from: 0,
  withPrevious: false,
  withoutPuts: false,
  withoutDeletes: false,
};

/** Formats a change as `9 put a=1`, with the previous value if there is one. */
export function nameOf({ op, key, value, revision, previous }: KvChange): string {
  const before = previous === null ? "" : ` was ${textOf(previous.value).slice(0, 9)}`;
  const now = op === "put" ? `=${textOf(value).slice(0, 9)}` : "";
  return `${revision} ${op} ${textOf(key)}${now}${before}`;
}

/** Accepts `capacity` messages, then applies backpressure. */
export class TestReader implements WatchReader {
  capacity = Infinity;
  /** The formatted changes that each watch received, by watch id. */
  readonly received = new Map<number, string[]>();
  readonly progress = new Map<number, Index>();
  readonly keptFrom = new Map<number, Index>();

  get takesMore(): boolean {
    return this.capacity > 0;
  }

  told(watches: readonly NamedWatch[], result: Uint8Array): void {
    const told = decodeKvResult(result);
    assert.equal(told.type, "changes");
    this.capacity -= 1;
    for (const { requestId: id } of watches) {
      assert.ok(told.revision >= (this.progress.get(id) ?? 0), "revisions do not go back");
      this.progress.set(id, told.revision);
      this.received.set(id, [...this.received.get(id) ?? [], ...told.changes.map(nameOf)]);
    }
  }

  ended(watches: readonly NamedWatch[], result: Uint8Array): void {
    const last = decodeKvResult(result);
    assert.equal(last.type, "compacted");
    for (const { requestId: id } of watches) this.keptFrom.set(id, last.keptFrom);
  }
}

export class Replica {
  readonly store = new KeyValueStore();
  index = 10;
  lastCommand = 0;
  readonly watches: KeyValueWatches = new KeyValueWatches(() => this.store.history, {
    lastCommandOf: () => this.lastCommand,
    changesPerPass: 3,
  });

  constructor() {
    this.store.useFormat(FORMAT_MAX);
  }

  /** Applies commands. Each one advances log time by 1 ms. */
  apply(...commands: KvCommand[]): void {
    for (const command of commands) {
      this.index += 1;
      this.lastCommand = this.index;
      const context = { index: this.index, term: 1, logTimeMs: this.index };
      this.store.apply(encodeKvCommand(command), context);
    }
  }

  /** Restores a snapshot of another replica. */
  async restore({ store, index }: Replica): Promise<void> {
    const chunks: Uint8Array[] = [];
    const snapshot = store.takeSnapshot();
    for (let next = snapshot.next(); next.done !== true; next = snapshot.next()) {
      chunks.push(next.value.slice());
    }
    await this.store.restoreSnapshot(asyncChunks(chunks));
    this.index = index;
    this.lastCommand = index;
  }

  /** Delivers changes until every reader has caught up or applies backpressure. */
  notify(): void {
    this.watches.follow();
    while (this.watches.catchUp());
  }

  /** Opens a watch, by default on all keys. */
  watch(watch: Partial<KvWatch>, reader: WatchReader, id = 1): WatchHandle | null {
    return this.watches.open(encodeKvWatch({ ...EVERYTHING, ...watch }), reader, id);
  }

  /** Applies the commands and returns the changes that the watch receives. */
  received(watch: Partial<KvWatch>, ...commands: KvCommand[]): string[] {
    const reader = new TestReader();
    this.watch(watch, reader);
    this.apply(...commands);
    this.notify();
    return reader.received.get(1) ?? [];
  }
}
