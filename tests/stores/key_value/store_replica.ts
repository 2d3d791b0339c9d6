/** A key-value store that tests access with decoded commands, queries and results. */
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import type { ApplyContext } from "../../../src/core/state_machine/state_machine.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand, KvQuery, KvResult } from "../../../src/wire/key_value/kv_messages.ts";
import { allChunks, asyncChunks } from "../../core/state_machine/async_chunks.ts";

export const LIST_ALL = {
  type: "list",
  prefix: new Uint8Array(0),
  after: new Uint8Array(0),
  limit: 0,
  withValues: true,
} as const;

export class StoreReplica {
  store: KeyValueStore = new KeyValueStore();
  index = 0;
  nowMs = 0;

  get context(): ApplyContext {
    return { index: this.index, term: 1, logTimeMs: this.nowMs };
  }

  apply(command: KvCommand): KvResult {
    return this.applyBytes(encodeKvCommand(command));
  }

  applyBytes(command: Uint8Array): KvResult {
    this.index += 1;
    return decodeKvResult(this.store.apply(command, this.context));
  }

  /** Runs a query. Without `logTimeMs`, the store receives no query context. */
  query(query: KvQuery, logTimeMs?: number): KvResult {
    const context = logTimeMs === undefined ? undefined : { logTimeMs };
    return decodeKvResult(this.store.query(encodeKvQuery(query), context));
  }

  snapshot(): Uint8Array[] {
    return allChunks(this.store.takeSnapshot());
  }

  /** Replaces the store with a new one that is restored from a snapshot. */
  async restart(): Promise<void> {
    const snapshot = this.snapshot();
    this.store = new KeyValueStore();
    await this.store.restoreSnapshot(asyncChunks(snapshot));
  }
}
