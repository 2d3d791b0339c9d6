/**
 * Encodes key changes as etcd watch events.
 *
 * Thousands of watches may receive the same change. Each event is therefore encoded once, and all
 * messages share those bytes after a small prefix of their own.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import type { LeaseIds } from "../../../../core/state_machine/lease_ids.ts";
import { type Event, WatchResponse } from "../../../../wire/etcd/watch_messages.ts";
import type { KvChange } from "../../../../wire/key_value/kv_messages.ts";
import { encodeMessage } from "../../../../wire/protobuf/binary.ts";
import type { Sendable } from "../../../../wire/protobuf/message_type.ts";
import type { SharedFields } from "../etcd_calls.ts";
import { etcdKeyValue } from "../key_value/key_value_requests.ts";

/** A new block of encoded events starts after this size is reached. */
const BLOCK_BYTES = 64 * 1024;

interface EventBytes {
  readonly block: Uint8Array;
  readonly start: number;
  readonly end: number;
}

const cache = new WeakMap<KvChange, EventBytes>();

export class WatchEvents implements SharedFields<WatchResponse> {
  readonly #changes: readonly KvChange[];
  readonly #leaseIds: LeaseIds;

  /** The changes must not be modified afterwards. */
  constructor(changes: readonly KvChange[], leaseIds: LeaseIds) {
    this.#changes = changes;
    this.#leaseIds = leaseIds;
  }

  get value(): Sendable<WatchResponse> {
    return { events: this.#changes.map((change) => eventOf(change, this.#leaseIds)) };
  }

  /** Events that are adjacent in a block are returned as one chunk. */
  get chunks(): readonly Uint8Array[] {
    const chunks: Uint8Array[] = [];
    let { block, start, end } = this.#encodedEventAt(0);
    for (let index = 1; index < this.#changes.length; index += 1) {
      const next = this.#encodedEventAt(index);
      if (next.block !== block || next.start !== end) {
        chunks.push(block.subarray(start, end));
        ({ block, start } = next);
      }
      ({ end } = next);
    }
    chunks.push(block.subarray(start, end));
    return chunks;
  }

  #encodedEventAt(index: number): EventBytes {
    const known = cache.get(this.#changes[index]!);
    if (known !== undefined) return known;
    this.#encodeAndCacheBlock(index);
    return cache.get(this.#changes[index]!)!;
  }

  /** Encodes and caches consecutive uncached changes as one block. */
  #encodeAndCacheBlock(first: number): void {
    const events: Uint8Array[] = [];
    let bytes = 0;
    for (let index = first; index < this.#changes.length && bytes < BLOCK_BYTES; index += 1) {
      const change = this.#changes[index]!;
      if (cache.has(change)) break;
      const event = encodeMessage(WatchResponse, { events: [eventOf(change, this.#leaseIds)] });
      events.push(event);
      bytes += event.length;
    }
    const block = events.length === 1 ? events[0]! : joinBytes(events);
    let start = 0;
    for (const [index, { length }] of events.entries()) {
      cache.set(this.#changes[first + index]!, { block, start, end: start + length });
      start += length;
    }
  }
}

function eventOf(change: KvChange, leaseIds: LeaseIds): Sendable<Event> {
  const { op, key, revision, previous } = change;
  const prevKv = previous === null ? undefined : etcdKeyValue(previous, leaseIds);
  return op === "put"
    ? { type: "PUT", kv: etcdKeyValue(change, leaseIds), prevKv }
    : { type: "DELETE", kv: { key, modRevision: revision }, prevKv };
}
